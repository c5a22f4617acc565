//! A blocking client session for the load generator.
//!
//! Every socket has a read timeout. A server that stops responding causes an error after [`REPLY_TIMEOUT`]
//! instead of hanging the benchmark.

use std::io::{self, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::time::Duration;

use crate::wire::{self, Replies, Reply, op};

/// How long the generator waits for any one reply.
pub const REPLY_TIMEOUT: Duration = Duration::from_secs(60);

/// The requested session timeout. 40 s is the maximum that a server grants with a 2 s tick.
pub const SESSION_MS: i32 = 40_000;

/// A connected session.
pub struct Session {
    /// The socket, in blocking mode.
    pub stream: TcpStream,
    /// Splits the received bytes into frames.
    pub replies: Replies,
    id: [u8; 8],
    password: [u8; 16],
}

impl Session {
    /// Connects and opens a new session.
    pub fn open(addr: SocketAddr) -> io::Result<Self> {
        Self::open_sized(addr, 256 << 10)
    }

    /// Like [`Session::open`], but with a read buffer of `buffer` bytes.
    pub fn open_sized(addr: SocketAddr, buffer: usize) -> io::Result<Self> {
        Self::begin(TcpStream::connect(addr)?, buffer, SESSION_MS)
    }

    /// Opens a new session with the given timeout on an existing connection.
    pub fn begin(stream: TcpStream, buffer: usize, timeout_ms: i32) -> io::Result<Self> {
        let mut session =
            Self { stream, replies: Replies::with_capacity(buffer), id: [0; 8], password: [0; 16] };
        session.handshake(timeout_ms)?;
        Ok(session)
    }

    /// Closes the connection, and resumes the session on a new one. All replies must have been read.
    pub fn reconnect(&mut self) -> io::Result<()> {
        let addr = self.stream.peer_addr()?;
        self.stream.shutdown(Shutdown::Both)?;
        self.stream = TcpStream::connect(addr)?;
        self.handshake(SESSION_MS)
    }

    fn handshake(&mut self, timeout_ms: i32) -> io::Result<()> {
        self.stream.set_nodelay(true)?;
        self.stream.set_read_timeout(Some(REPLY_TIMEOUT))?;
        self.stream.write_all(&wire::reconnect(timeout_ms, self.id, self.password))?;
        loop {
            if let Some(frame) = self.replies.frame() {
                // The session id follows the protocol version and the timeout. An id of 0 means that the
                // session was refused.
                self.id = frame.get(8..16).and_then(|id| id.try_into().ok()).unwrap_or_default();
                self.password = frame.get(20..36).and_then(|bytes| bytes.try_into().ok()).unwrap_or_default();
                if self.id == [0; 8] {
                    return Err(io::Error::other("the server refused the session"));
                }
                return Ok(());
            }
            self.replies.fill(&mut self.stream)?;
        }
    }

    /// Sends one frame and waits for the next reply that is not an event.
    /// Returns ZooKeeper's error code.
    pub fn call(&mut self, frame: &[u8]) -> io::Result<i32> {
        self.stream.write_all(frame)?;
        loop {
            let reply = self.next_reply()?;
            if reply.xid != wire::XID_EVENT {
                return Ok(reply.err);
            }
        }
    }

    /// Waits for the next reply or event.
    pub fn next_reply(&mut self) -> io::Result<Reply> {
        loop {
            if let Some(reply) = self.replies.next() {
                return Ok(reply);
            }
            self.replies.fill(&mut self.stream)?;
        }
    }

    /// Like [`Session::call`], but fails on any error code that is not in `allowed`.
    pub fn expect(&mut self, frame: &[u8], allowed: &[i32]) -> io::Result<i32> {
        let err = self.call(frame)?;
        if err == 0 || allowed.contains(&err) {
            return Ok(err);
        }
        Err(io::Error::other(format!("the server answered a set-up request with error {err}")))
    }

    /// Ends the session and waits for the reply.
    pub fn close(mut self) -> io::Result<()> {
        self.call(&wire::request(1, op::CLOSE, |_| {})).map(drop)
    }
}

/// Sends many frames through one session, with at most 500 in flight, and returns how many it sent. Fails on
/// any error code that is not in `allowed`. This is used to build and remove trees.
pub fn bulk(addr: SocketAddr, frames: impl Iterator<Item = Vec<u8>>, allowed: &[i32]) -> io::Result<u64> {
    let mut session = Session::open(addr)?;
    let mut block = Vec::new();
    let mut frames = frames.peekable();
    let mut total = 0;
    while frames.peek().is_some() {
        block.clear();
        let mut sent = 0;
        for frame in frames.by_ref().take(500) {
            block.extend_from_slice(&frame);
            sent += 1;
        }
        session.stream.write_all(&block)?;
        let mut seen = 0;
        while seen < sent {
            while let Some(reply) = session.replies.next() {
                if reply.err != 0 && !allowed.contains(&reply.err) {
                    let text = format!("a bulk request was answered with error {}", reply.err);
                    return Err(io::Error::other(text));
                }
                seen += 1;
            }
            if seen < sent {
                session.replies.fill(&mut session.stream)?;
            }
        }
        total += sent;
    }
    session.close()?;
    Ok(total)
}
