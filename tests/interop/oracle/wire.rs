//! A raw TCP connection that sends and receives frames.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::time::Duration;

/// How long to wait for a server before it is considered unresponsive.
const TIMEOUT: Duration = Duration::from_secs(20);
/// The largest frame that is accepted. It is large enough for the reply to a request of `jute.maxbuffer`
/// bytes.
const MAX_FRAME: usize = 64 << 20;

/// The result of waiting for a frame.
#[derive(Debug, PartialEq)]
pub enum Received {
    /// The body of a frame.
    Frame(Vec<u8>),
    /// The connection was closed.
    Closed,
    /// Nothing arrived within the timeout.
    Silence,
}

/// A connection to a server, with a read buffer.
pub struct Wire {
    stream: TcpStream,
    input: Vec<u8>,
    used: usize,
}

impl Wire {
    /// Connects to `port` on the loopback interface.
    pub fn open(port: u16) -> std::io::Result<Wire> {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let stream = TcpStream::connect_timeout(&address, TIMEOUT)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.set_write_timeout(Some(TIMEOUT))?;
        Ok(Wire { stream, input: Vec::new(), used: 0 })
    }

    /// Sends bytes. Errors are ignored, because the next read reports a closed connection.
    pub fn send(&mut self, bytes: &[u8]) {
        let _ = self.stream.write_all(bytes);
    }

    /// Waits for the next frame.
    pub fn frame(&mut self) -> Received {
        loop {
            let rest = &self.input[self.used..];
            if let Some(head) = rest.first_chunk::<4>() {
                let length = u32::from_be_bytes(*head) as usize;
                if length > MAX_FRAME {
                    return Received::Closed;
                }
                if let Some(body) = rest.get(4..4 + length) {
                    let body = body.to_vec();
                    self.used += 4 + length;
                    return Received::Frame(body);
                }
            }
            if self.used > 0 {
                self.input.drain(..self.used);
                self.used = 0;
            }
            let mut chunk = [0u8; 16 * 1024];
            match self.stream.read(&mut chunk) {
                Ok(0) => return Received::Closed,
                Ok(n) => self.input.extend_from_slice(&chunk[..n]),
                Err(e)
                    if matches!(e.kind(), std::io::ErrorKind::WouldBlock | std::io::ErrorKind::TimedOut) =>
                {
                    return Received::Silence;
                }
                Err(_) => return Received::Closed,
            }
        }
    }
}

/// Encodes a request frame from its header fields and its record.
pub fn request(xid: i32, op: i32, record: &[u8]) -> Vec<u8> {
    let mut frame = ((record.len() + 8) as u32).to_be_bytes().to_vec();
    frame.extend_from_slice(&xid.to_be_bytes());
    frame.extend_from_slice(&op.to_be_bytes());
    frame.extend_from_slice(record);
    frame
}

/// Encodes a connect request.
pub fn connect(seen: i64, timeout: i32, id: i64, password: &[u8], read_only: Option<bool>) -> Vec<u8> {
    let mut body = vec![0; 4];
    body.extend_from_slice(&seen.to_be_bytes());
    body.extend_from_slice(&timeout.to_be_bytes());
    body.extend_from_slice(&id.to_be_bytes());
    body.extend_from_slice(&(password.len() as u32).to_be_bytes());
    body.extend_from_slice(password);
    body.extend(read_only.map(u8::from));
    let mut frame = (body.len() as u32).to_be_bytes().to_vec();
    frame.extend_from_slice(&body);
    frame
}

/// Splits a reply into its xid, zxid, error code and record.
pub fn reply(frame: &[u8]) -> Option<(i32, i64, i32, &[u8])> {
    let (xid, rest) = frame.split_first_chunk::<4>()?;
    let (zxid, rest) = rest.split_first_chunk::<8>()?;
    let (err, rest) = rest.split_first_chunk::<4>()?;
    Some((i32::from_be_bytes(*xid), i64::from_be_bytes(*zxid), i32::from_be_bytes(*err), rest))
}
