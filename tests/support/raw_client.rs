//! A minimal blocking client for tests. It can pipeline requests, and never pings, authenticates or
//! reconnects on its own.
//!
//! It has two layers. [`Connection`] sends arbitrary bytes and returns frames exactly as they arrive, for
//! tests that send malformed requests or compare raw replies. [`Wire`] adds a session and numbers its
//! requests. Both work over any stream, such as TCP or TLS.
//!
//! Frames and headers are encoded here rather than with the server's code, so that the comparison with
//! ZooKeeper does not depend on the implementation under test.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::time::Duration;

use oxkeeper_core::jute::{Reader, Writer};
use oxkeeper_core::proto::{ConnectResponse, OpCode, Request};
use oxkeeper_core::types::Acl;

/// The xid that is reserved for `addauth` requests and their replies.
pub const AUTH_XID: i32 = -4;
/// How long a session opened by [`Wire::connect`] or [`Wire::resume`] waits for a reply.
const REPLY_TIMEOUT: Duration = Duration::from_secs(30);
/// The size of the length prefix of a frame.
const PREFIX_LEN: usize = 4;
/// The largest frame that [`Connection::receive`] accepts. It is large enough for the reply to a request of
/// `jute.maxbuffer` bytes.
const MAX_FRAME: usize = 64 << 20;

/// Which socket operations time out, and after how long.
#[derive(Clone, Copy)]
pub enum Timeout {
    /// Only reads time out.
    Read(Duration),
    /// Connecting, reads and writes all time out.
    All(Duration),
}

/// Connects to `port` on the loopback interface.
pub fn dial(port: u16, timeout: Timeout) -> io::Result<TcpStream> {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let (stream, read_timeout) = match timeout {
        Timeout::Read(limit) => (TcpStream::connect(address)?, limit),
        Timeout::All(limit) => {
            let stream = TcpStream::connect_timeout(&address, limit)?;
            stream.set_write_timeout(Some(limit))?;
            (stream, limit)
        }
    };
    stream.set_read_timeout(Some(read_timeout))?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// The result of waiting for a frame.
#[derive(Debug, PartialEq)]
pub enum Received {
    /// The body of a frame.
    Frame(Vec<u8>),
    /// The connection was closed or failed, or the frame is larger than [`MAX_FRAME`].
    Closed,
    /// Nothing arrived within the timeout.
    Silence,
}

/// A stream that carries length-prefixed frames.
///
/// It never reads past the end of a frame, so a test may also read from the stream directly.
pub struct Connection<S = TcpStream> {
    stream: S,
    /// The part of the next frame that has arrived, including its prefix. It is kept when a read times out.
    partial: Vec<u8>,
}

impl Connection {
    /// Connects to `port` on the loopback interface, and sends nothing.
    pub fn open(port: u16, timeout: Timeout) -> io::Result<Connection> {
        dial(port, timeout).map(Connection::new)
    }
}

impl<S: Read + Write> Connection<S> {
    fn new(stream: S) -> Connection<S> {
        Connection { stream, partial: Vec::new() }
    }

    fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.write_all(bytes)
    }

    /// Sends bytes and ignores errors. The next [`Connection::receive`] reports a closed connection.
    pub fn send_unchecked(&mut self, bytes: &[u8]) {
        let _ = self.send(bytes);
    }

    /// Waits for the next frame.
    pub fn receive(&mut self) -> Received {
        match self.read_frame(MAX_FRAME) {
            Ok(frame) => Received::Frame(frame),
            Err(e) if matches!(e.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => Received::Silence,
            Err(_) => Received::Closed,
        }
    }

    /// Returns the body of the next frame. Fails with `UnexpectedEof` if the stream ends first.
    fn read_frame(&mut self, max_len: usize) -> io::Result<Vec<u8>> {
        self.fill(PREFIX_LEN)?;
        let prefix = self.partial.first_chunk::<PREFIX_LEN>().expect("a length prefix");
        let len = u32::from_be_bytes(*prefix) as usize;
        if len > max_len {
            return Err(io::Error::new(ErrorKind::InvalidData, format!("a frame of {len} bytes")));
        }
        self.fill(PREFIX_LEN + len)?;
        let body = self.partial[PREFIX_LEN..].to_vec();
        self.partial.clear();
        Ok(body)
    }

    /// Reads until `partial` holds at least `len` bytes.
    fn fill(&mut self, len: usize) -> io::Result<()> {
        let missing = len.saturating_sub(self.partial.len());
        // Unlike `read_exact`, `read_to_end` keeps the bytes that it read before an error.
        let read = (&mut self.stream).take(missing as u64).read_to_end(&mut self.partial)?;
        if read < missing { Err(ErrorKind::UnexpectedEof.into()) } else { Ok(()) }
    }
}

/// A reply or a watch event: the fields of its header, and the bytes after the header.
pub struct Reply {
    pub xid: i32,
    pub zxid: i64,
    pub err: i32,
    pub body: Vec<u8>,
}

impl Reply {
    /// Parses the body of a frame. Returns `None` if it is shorter than a reply header.
    pub fn parse(frame: &[u8]) -> Option<Reply> {
        let (xid, rest) = frame.split_first_chunk()?;
        let (zxid, rest) = rest.split_first_chunk()?;
        let (err, body) = rest.split_first_chunk()?;
        Some(Reply {
            xid: i32::from_be_bytes(*xid),
            zxid: i64::from_be_bytes(*zxid),
            err: i32::from_be_bytes(*err),
            body: body.to_vec(),
        })
    }
}

/// One connection with a session.
pub struct Wire<S = TcpStream> {
    connection: Connection<S>,
    xid: i32,
    pub session: i64,
    pub password: [u8; 16],
}

impl Wire {
    /// Opens a new session with a timeout of `timeout_ms`.
    pub fn connect(port: u16, timeout_ms: i32) -> io::Result<Wire> {
        Wire::resume(port, timeout_ms, 0, [0; 16])
    }

    /// Resumes a session on a new connection. If `session` is 0, opens a new session.
    pub fn resume(port: u16, timeout_ms: i32, session: i64, password: [u8; 16]) -> io::Result<Wire> {
        Wire::handshake(dial(port, Timeout::Read(REPLY_TIMEOUT))?, timeout_ms, session, password)
    }
}

impl<S: Read + Write> Wire<S> {
    /// Like [`Wire::resume`], but over a stream that is already connected. If the server rejects the session
    /// in its response, the `session` field of the result is 0.
    pub fn handshake(stream: S, timeout_ms: i32, session: i64, password: [u8; 16]) -> io::Result<Wire<S>> {
        let mut connection = Connection::new(stream);
        connection.send(&connect_frame(0, timeout_ms, session, &password, Some(false)))?;
        let frame = connection.read_frame(usize::MAX)?;
        let response = ConnectResponse::decode(&frame).map_err(|e| io::Error::other(e.to_string()))?;
        Ok(Wire { connection, xid: 0, session: response.session_id, password: response.password })
    }

    /// Returns the socket, for tests that need to act like a misbehaving client.
    pub fn stream(&mut self) -> &mut S {
        &mut self.connection.stream
    }

    /// Returns the xid of the most recent request, not counting [`Wire::add_auth`].
    pub fn last_xid(&self) -> i32 {
        self.xid
    }

    /// Appends a request to `out`, and returns its xid.
    pub fn put(
        &mut self,
        out: &mut Vec<u8>,
        op: OpCode,
        record: impl FnOnce(&mut Writer<'_, Vec<u8>>),
    ) -> i32 {
        let mut bytes = Vec::new();
        record(&mut Writer::new(&mut bytes));
        out.extend(self.next_request(op, &bytes));
        self.xid
    }

    /// Encodes a request frame with the next xid.
    fn next_request(&mut self, op: OpCode, record: &[u8]) -> Vec<u8> {
        self.xid += 1;
        request_frame(self.xid, op.number(), record)
    }

    /// Sends bytes, usually requests that were encoded with `put`.
    pub fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.connection.send(bytes)
    }

    /// Reads the next reply or watch event.
    pub fn reply(&mut self) -> io::Result<Reply> {
        let frame = self.connection.read_frame(usize::MAX)?;
        Reply::parse(&frame).ok_or_else(|| io::Error::other(format!("a reply of {} bytes", frame.len())))
    }

    fn round_trip(&mut self, frame: &[u8]) -> io::Result<Reply> {
        self.send(frame)?;
        self.reply()
    }

    /// Sends a request and waits for its reply.
    pub fn request(&mut self, op: OpCode, request: &Request<'_>) -> io::Result<Reply> {
        let mut record = Vec::new();
        request.encode_record(&mut record);
        let frame = self.next_request(op, &record);
        self.round_trip(&frame)
    }

    /// Sends a request whose record is written by `record`, and waits for its reply.
    pub fn ask(&mut self, op: OpCode, record: impl FnOnce(&mut Writer<'_, Vec<u8>>)) -> io::Result<Reply> {
        let mut frame = Vec::new();
        self.put(&mut frame, op, record);
        self.round_trip(&frame)
    }

    /// Sends an `addauth` request and waits for its reply.
    pub fn add_auth(&mut self, scheme: &str, auth: &[u8]) -> io::Result<Reply> {
        self.round_trip(&auth_frame(scheme, auth))
    }

    /// Creates a znode with the open ACL, and returns the error code.
    pub fn create(&mut self, path: &str, data: &[u8], flags: i32) -> io::Result<i32> {
        Ok(self.ask(OpCode::Create, |w| create_record(w, path, data, flags))?.err)
    }

    /// Deletes a znode and returns the error code.
    pub fn delete(&mut self, path: &str) -> io::Result<i32> {
        Ok(self.request(OpCode::Delete, &Request::Delete { path: path.into(), version: -1 })?.err)
    }

    /// Creates znodes with `bytes` of data until the server has no space for more, and returns their paths.
    pub fn fill(&mut self, bytes: usize) -> io::Result<Vec<String>> {
        let mut paths = Vec::new();
        while paths.len() * bytes < 512 << 20 {
            let path = format!("/filler-{bytes}-{}", paths.len());
            match self.create(&path, &vec![7; bytes], 0)? {
                0 => paths.push(path),
                -1 => return Ok(paths),
                code => return Err(io::Error::other(format!("{path}: error {code}"))),
            }
        }
        Err(io::Error::other("no write is refused"))
    }

    /// Returns the data of a znode, or `None` if the request fails, for example because the znode does not
    /// exist.
    pub fn get(&mut self, path: &str) -> io::Result<Option<Vec<u8>>> {
        let reply = self.ask(OpCode::GetData, |w| {
            w.string(Some(path));
            w.bool(false);
        })?;
        let data = Reader::new(&reply.body).buffer().ok().flatten().map(<[u8]>::to_vec);
        Ok(data.filter(|_| reply.err == 0))
    }

    /// Returns the sorted children of a znode, or an empty list if it does not exist.
    pub fn children(&mut self, path: &str) -> io::Result<Vec<String>> {
        let reply = self.ask(OpCode::GetChildren, |w| {
            w.string(Some(path));
            w.bool(false);
        })?;
        let mut r = Reader::new(&reply.body);
        let names = r.vector(|r| r.required_string("child").map(|s| s.into_owned()));
        let mut names = names.ok().flatten().unwrap_or_default();
        names.sort();
        Ok(names)
    }

    /// Closes the session, and checks that the server closes the connection directly after the reply.
    pub fn close(mut self) -> io::Result<()> {
        self.ask(OpCode::CloseSession, |_| {})?;
        let mut rest = Vec::new();
        self.stream().read_to_end(&mut rest)?;
        assert!(rest.is_empty(), "nothing follows the reply to closeSession");
        Ok(())
    }
}

/// Encodes a connect request. If `read_only` is `None`, the field is left out, as old clients do.
pub fn connect_frame(
    last_zxid_seen: i64,
    timeout_ms: i32,
    session: i64,
    password: &[u8],
    read_only: Option<bool>,
) -> Vec<u8> {
    let protocol_version = 0i32;
    let mut body = protocol_version.to_be_bytes().to_vec();
    body.extend(last_zxid_seen.to_be_bytes());
    body.extend(timeout_ms.to_be_bytes());
    body.extend(session.to_be_bytes());
    body.extend(length_prefixed(password));
    body.extend(read_only.map(u8::from));
    length_prefixed(&body)
}

/// Encodes a request frame. Neither the op code nor the record has to be valid.
pub fn request_frame(xid: i32, op: i32, record: &[u8]) -> Vec<u8> {
    length_prefixed(&[&xid.to_be_bytes()[..], &op.to_be_bytes(), record].concat())
}

/// Encodes an `addauth` request.
pub fn auth_frame(scheme: &str, auth: &[u8]) -> Vec<u8> {
    let auth_type = 0i32;
    let mut record = auth_type.to_be_bytes().to_vec();
    record.extend(length_prefixed(scheme.as_bytes()));
    record.extend(length_prefixed(auth));
    request_frame(AUTH_XID, OpCode::Auth.number(), &record)
}

fn length_prefixed(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u32).to_be_bytes()[..], bytes].concat()
}

/// Writes the record of a `create` request with the open ACL.
pub fn create_record(w: &mut Writer<'_, Vec<u8>>, path: &str, data: &[u8], flags: i32) {
    let acl = Acl::open();
    w.string(Some(path));
    w.buffer(Some(data));
    w.i32(1);
    w.i32(acl.perms);
    w.string(Some(&acl.id.scheme));
    w.string(Some(&acl.id.id));
    w.i32(flags);
}

/// Writes the record of a `setData` request that matches any version.
pub fn set_record(w: &mut Writer<'_, Vec<u8>>, path: &str, data: &[u8]) {
    w.string(Some(path));
    w.buffer(Some(data));
    w.i32(-1);
}
