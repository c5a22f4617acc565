//! A minimal client session that pipelines requests and checks the order of the replies.
//!
//! Oxkeeper's own client is unsuitable here: it reconnects when a server stops answering, which would hide
//! the failures that these tests look for.

use std::collections::VecDeque;
use std::io::{self, Read as _, Write as _};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use oxkeeper_core::jute::records::read_stat;
use oxkeeper_core::jute::{Reader, Writer};
use oxkeeper_core::proto::{ConnectRequest, ConnectResponse, OpCode, ReplyHeader, Request};

/// A member that does not answer within this time is considered hung.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The expected reply to a request.
#[derive(Clone, Copy, Debug)]
pub enum Expect {
    /// The given error code, where 0 means success.
    Code(i32),
    /// A stat with the given data version.
    Version(i32),
    /// A stat with the given number of children.
    Children(i32),
    /// Any reply. For example, ZooKeeper versions differ in how they report a failed multi.
    Anything,
}

pub struct Session {
    stream: TcpStream,
    address: String,
    id: i64,
    password: Vec<u8>,
    last_zxid: i64,
    xid: i32,
    pending: VecDeque<(i32, OpCode, Expect)>,
}

impl Session {
    /// Opens a new session.
    pub fn open(address: &str, last_zxid: i64) -> Result<Session, String> {
        let (stream, response) = connect(address, 0, &[0; 16], last_zxid)?;
        Ok(Session {
            stream,
            address: address.to_owned(),
            id: response.session_id,
            password: response.password.to_vec(),
            last_zxid,
            xid: 0,
            pending: VecDeque::new(),
        })
    }

    /// Resumes the session on another member, and stops waiting for the pending replies.
    pub fn move_to(&mut self, address: &str) -> Result<(), String> {
        let (stream, response) = connect(address, self.id, &self.password, self.last_zxid)?;
        if response.session_id != self.id {
            return Err(format!("{address} reports that session {:x} has expired", self.id));
        }
        self.stream = stream;
        address.clone_into(&mut self.address);
        self.pending.clear();
        Ok(())
    }

    pub fn last_zxid(&self) -> i64 {
        self.last_zxid
    }

    /// Sends a request without waiting for its reply.
    pub fn send(&mut self, op: OpCode, request: &Request<'_>, expect: Expect) -> Result<(), String> {
        let mut record = Vec::new();
        request.encode_record(&mut record);
        self.send_record(op, &record, expect)
    }

    /// Like [`Session::send`], but for a request that is already encoded.
    pub fn send_record(&mut self, op: OpCode, record: &[u8], expect: Expect) -> Result<(), String> {
        self.xid += 1;
        let mut frame = Vec::new();
        Writer::new(&mut frame).framed(|body: &mut Vec<u8>| {
            body.extend(self.xid.to_be_bytes());
            body.extend(op.number().to_be_bytes());
            body.extend(record);
        });
        self.pending.push_back((self.xid, op, expect));
        self.stream.write_all(&frame).map_err(|e| format!("{}: {e}", self.address))
    }

    /// Reads and checks the replies to all pending requests. Returns their number.
    pub fn drain(&mut self) -> Result<usize, String> {
        let count = self.pending.len();
        while let Some((xid, op, expect)) = self.pending.pop_front() {
            self.reply(xid, expect)
                .map_err(|why| format!("{}, session {:x}, {op:?} {xid}: {why}", self.address, self.id))?;
        }
        Ok(count)
    }

    fn reply(&mut self, xid: i32, expect: Expect) -> Result<(), String> {
        let frame = read_frame(&mut self.stream).map_err(|e| format!("no reply: {e}"))?;
        let mut reader = Reader::new(&frame);
        let header = ReplyHeader::decode(&mut reader).map_err(|e| e.to_string())?;
        if header.xid != xid {
            return Err(format!("the reply to {} came first", header.xid));
        }
        if header.zxid.0 > 0 && header.zxid.0 < self.last_zxid {
            return Err(format!("the zxid went back from {:#x} to {}", self.last_zxid, header.zxid));
        }
        self.last_zxid = self.last_zxid.max(header.zxid.0);
        let stat = read_stat(&mut reader).ok();
        let version = stat.map(|stat| stat.version);
        let children = stat.map(|stat| stat.num_children);
        match expect {
            Expect::Code(code) if header.err != code => Err(format!("code {} instead of {code}", header.err)),
            Expect::Version(expected) if version != Some(expected) => {
                Err(format!("code {} and version {version:?} instead of version {expected}", header.err))
            }
            Expect::Children(expected) if children != Some(expected) => {
                Err(format!("code {} and {children:?} children instead of {expected}", header.err))
            }
            _ => Ok(()),
        }
    }
}

/// Connects to a member. Retries on failure, because a member closes the connection until it has caught up to
/// `last_zxid`.
fn connect(
    address: &str,
    id: i64,
    password: &[u8],
    last_zxid: i64,
) -> Result<(TcpStream, ConnectResponse), String> {
    let request = ConnectRequest {
        protocol_version: 0,
        last_zxid_seen: last_zxid,
        timeout: 120_000,
        session_id: id,
        password: password.to_vec(),
        read_only: Some(false),
    };
    let mut frame = Vec::new();
    request.encode(&mut frame);
    let attempt = || {
        let mut stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.set_write_timeout(Some(TIMEOUT))?;
        stream.write_all(&frame)?;
        let response = ConnectResponse::decode(&read_frame(&mut stream)?).map_err(io::Error::other)?;
        Ok::<_, io::Error>((stream, response))
    };
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match attempt() {
            Ok(connected) => return Ok(connected),
            Err(e) if Instant::now() > deadline => return Err(format!("{address} gives no session: {e}")),
            Err(_) => std::thread::sleep(Duration::from_millis(20)),
        }
    }
}

fn read_frame(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let mut frame = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut frame)?;
    Ok(frame)
}
