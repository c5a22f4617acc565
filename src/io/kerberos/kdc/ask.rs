//! Sends a request to a KDC over TCP or UDP, and measures the response time.
//!
//! # Invariants
//!
//! * Every blocking operation, including DNS resolution, has the caller's timeout. The timeout applies to
//!   each operation separately.
//! * At most [`KDC_ANSWER_BYTES`] bytes of a reply are read.

use std::fmt;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream, ToSocketAddrs, UdpSocket};
use std::time::{Duration, Instant};

use super::reply::{KdcResponse, read};
use crate::kerberos::resolver;
use crate::limits::KDC_ANSWER_BYTES;

/// The transport protocol used to reach a KDC.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum KdcTransport {
    /// Each message is preceded by its 4-byte length.
    Tcp,
    /// Each message is a single datagram.
    Udp,
}

impl fmt::Display for KdcTransport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            KdcTransport::Tcp => "TCP",
            KdcTransport::Udp => "UDP",
        })
    }
}

/// The result of one request to a KDC.
#[derive(Debug)]
pub struct KdcProbeResult {
    /// The KDC's response, or the reason why there is none.
    pub answer: Result<KdcResponse, String>,
    /// The time from the start of the request to the response or the failure.
    pub elapsed: Duration,
}

/// Resolves a host name, waiting at most `limit`.
///
/// # Errors
///
/// Fails if the lookup fails, times out or returns no address.
pub fn addresses(host: &str, port: u16, limit: Duration) -> Result<Vec<SocketAddr>, String> {
    let host = host.to_owned();
    let lookup = move || (host.as_str(), port).to_socket_addrs().map(Vec::from_iter);
    match resolver::within(limit, lookup).and_then(|found| found) {
        Ok(found) if found.is_empty() => Err("the host name resolves to no address".to_owned()),
        found => found.map_err(|why| why.to_string()),
    }
}

/// Sends an encoded request to a KDC and waits for the response.
pub fn ask(kdc: SocketAddr, transport: KdcTransport, message: &[u8], limit: Duration) -> KdcProbeResult {
    let begun = Instant::now();
    let bytes = match transport {
        KdcTransport::Tcp => tcp(kdc, message, limit),
        KdcTransport::Udp => udp(kdc, message, limit),
    };
    let answer = match bytes {
        Ok(bytes) => read(&bytes)
            .ok_or_else(|| "the response is not a Kerberos message, so this is not a KDC".to_owned()),
        Err(why) if matches!(why.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut) => {
            Err(format!("no answer within {} ms", limit.as_millis()))
        }
        Err(why) => Err(why.to_string()),
    };
    KdcProbeResult { answer, elapsed: begun.elapsed() }
}

fn tcp(kdc: SocketAddr, message: &[u8], limit: Duration) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect_timeout(&kdc, limit)?;
    stream.set_read_timeout(Some(limit))?;
    stream.set_write_timeout(Some(limit))?;
    let length = u32::try_from(message.len()).map_err(|_| io::ErrorKind::InvalidInput)?;
    stream.write_all(&length.to_be_bytes())?;
    stream.write_all(message)?;
    let mut head = [0; 4];
    stream.read_exact(&mut head)?;
    let length = usize::try_from(u32::from_be_bytes(head)).unwrap_or(usize::MAX);
    if length > KDC_ANSWER_BYTES {
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            "the response is not a Kerberos message, so this is not a KDC",
        ));
    }
    let mut answer = vec![0; length];
    stream.read_exact(&mut answer)?;
    Ok(answer)
}

fn udp(kdc: SocketAddr, message: &[u8], limit: Duration) -> io::Result<Vec<u8>> {
    let any = match kdc {
        SocketAddr::V4(_) => SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)),
        SocketAddr::V6(_) => SocketAddr::from((Ipv6Addr::UNSPECIFIED, 0)),
    };
    let socket = UdpSocket::bind(any)?;
    socket.connect(kdc)?;
    socket.set_read_timeout(Some(limit))?;
    socket.send(message)?;
    let mut answer = vec![0; KDC_ANSWER_BYTES];
    let length = socket.recv(&mut answer)?;
    answer.truncate(length);
    Ok(answer)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    #[test]
    fn timeouts_and_non_kerberos_responses_are_reported() {
        let limit = Duration::from_millis(100);
        let silent = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let asked = ask(silent.local_addr().unwrap(), KdcTransport::Udp, b"?", limit);
        assert_eq!(asked.answer, Err("no answer within 100 ms".to_owned()));

        let other_service = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let address = other_service.local_addr().unwrap();
        let talk = std::thread::spawn(move || {
            let (mut stream, _) = other_service.accept().unwrap();
            let mut asked = [0; 5];
            stream.read_exact(&mut asked).unwrap();
            stream.write_all(&[0, 0, 0, 1, 9]).unwrap();
        });
        let asked = ask(address, KdcTransport::Tcp, b"?", Duration::from_secs(10));
        assert_eq!(
            asked.answer,
            Err("the response is not a Kerberos message, so this is not a KDC".to_owned())
        );
        talk.join().unwrap();
    }
}
