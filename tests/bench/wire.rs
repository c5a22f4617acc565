//! Encodes the few frames that the load generator sends, and splits the byte stream into replies.
//!
//! This is deliberately independent of the server's codecs, so that an encoding bug cannot hide by being
//! present on both sides. The load generator also shares the machine with the server, and has to use as
//! little CPU as possible.
//!
//! # Invariants
//!
//! * The xid of a request frame is at byte 4, so a pre-encoded block can be reused without encoding it again.
//! * [`Replies`] keeps at most one partial frame between reads.

use std::io::{self, Read};

/// Operation codes of the client protocol that the rows need.
pub mod op {
    /// `create`
    pub const CREATE: i32 = 1;
    /// `createTTL`.
    pub const CREATE_TTL: i32 = 21;
    /// `getAllChildrenNumber`.
    pub const ALL_CHILDREN_NUMBER: i32 = 104;
    /// `getEphemerals`.
    pub const EPHEMERALS: i32 = 103;
    /// `delete`
    pub const DELETE: i32 = 2;
    /// `exists`
    pub const EXISTS: i32 = 3;
    /// `getData`
    pub const GET: i32 = 4;
    /// `setData`
    pub const SET: i32 = 5;
    /// `getChildren`
    pub const CHILDREN: i32 = 8;
    /// `getChildren2`, which also returns the `Stat`.
    pub const CHILDREN2: i32 = 12;
    /// `multi`
    pub const MULTI: i32 = 14;
    /// `multiRead`
    pub const MULTI_READ: i32 = 22;
    /// `ping`
    pub const PING: i32 = 11;
    /// `setWatches`
    pub const SET_WATCHES: i32 = 101;
    /// `addWatch`
    pub const ADD_WATCH: i32 = 106;
    /// `closeSession`
    pub const CLOSE: i32 = -11;
}

/// Length of a reply header: xid, zxid, error.
pub const REPLY_HEADER: usize = 16;

/// The xid of a watch event.
pub const XID_EVENT: i32 = -1;

const XID_PING: i32 = -2;

/// The xid of `setWatches`.
pub const XID_SET_WATCHES: i32 = -8;

/// The largest reply the generator accepts, in bytes.
const MAX_REPLY: usize = 4 << 20;

/// Appends jute primitives to a byte vector.
#[derive(Default)]
pub struct Out(pub Vec<u8>);

impl Out {
    /// A 32-bit integer, big endian.
    pub fn int(&mut self, v: i32) -> &mut Self {
        self.0.extend_from_slice(&v.to_be_bytes());
        self
    }

    /// A 64-bit integer, big endian.
    pub fn long(&mut self, v: i64) -> &mut Self {
        self.0.extend_from_slice(&v.to_be_bytes());
        self
    }

    /// A boolean, one byte.
    pub fn bool(&mut self, v: bool) -> &mut Self {
        self.0.push(u8::from(v));
        self
    }

    /// A buffer or string: length, then bytes.
    pub fn buf(&mut self, v: &[u8]) -> &mut Self {
        self.int(v.len() as i32);
        self.0.extend_from_slice(v);
        self
    }

    /// The ACL `world:anyone` with all permissions, as a vector of one.
    pub fn open_acl(&mut self) -> &mut Self {
        self.int(1).int(31).buf(b"world").buf(b"anyone")
    }
}

/// Adds the length prefix to a frame body.
pub fn frame(body: &[u8]) -> Vec<u8> {
    let mut out = Out(Vec::with_capacity(body.len() + 4));
    out.buf(body);
    out.0
}

/// A request frame: length, xid, operation, then what `fill` writes.
pub fn request(xid: i32, code: i32, fill: impl FnOnce(&mut Out)) -> Vec<u8> {
    let mut body = Out::default();
    body.int(xid).int(code);
    fill(&mut body);
    frame(&body.0)
}

/// Encodes the connect request for a new session.
pub fn connect(timeout_ms: i32) -> Vec<u8> {
    reconnect(timeout_ms, [0; 8], [0; 16])
}

/// Encodes the connect request that resumes an existing session.
pub fn reconnect(timeout_ms: i32, session: [u8; 8], password: [u8; 16]) -> Vec<u8> {
    let mut b = Out::default();
    b.int(0).long(0).int(timeout_ms).long(i64::from_be_bytes(session)).buf(&password).bool(false);
    frame(&b.0)
}

pub fn ping() -> Vec<u8> {
    request(XID_PING, op::PING, |_| {})
}

/// `setWatches` with a data watch on each path. The relative zxid is `i64::MAX`, so earlier changes to the
/// data do not trigger the watches.
pub fn set_watches(paths: &[String]) -> Vec<u8> {
    request(XID_SET_WATCHES, op::SET_WATCHES, |o| {
        o.long(i64::MAX).int(paths.len() as i32);
        for path in paths {
            o.buf(path.as_bytes());
        }
        o.int(0).int(0);
    })
}

/// `multi` of one `create` per path, with the flags of `create`.
pub fn multi_create(paths: &[String], data: &[u8], flags: i32) -> Vec<u8> {
    request(0, op::MULTI, |o| {
        for path in paths {
            o.int(op::CREATE).bool(false).int(-1);
            o.buf(path.as_bytes()).buf(data).open_acl().int(flags);
        }
        o.int(-1).bool(true).int(-1);
    })
}

/// `getData`, `exists` and `getChildren` share one shape: path and watch flag.
pub fn read(code: i32, path: &str, watch: bool) -> Vec<u8> {
    request(0, code, |o| {
        o.buf(path.as_bytes()).bool(watch);
    })
}

/// `addWatch` in persistent mode.
pub fn add_persistent_watch(path: &str) -> Vec<u8> {
    request(0, op::ADD_WATCH, |o| {
        o.buf(path.as_bytes()).int(0);
    })
}

/// `setData` without a version check.
pub fn set(path: &str, data: &[u8]) -> Vec<u8> {
    request(0, op::SET, |o| {
        o.buf(path.as_bytes()).buf(data).int(-1);
    })
}

/// `create` of a persistent node, open to anyone.
pub fn create(path: &str, data: &[u8]) -> Vec<u8> {
    request(0, op::CREATE, |o| {
        o.buf(path.as_bytes()).buf(data).open_acl().int(0);
    })
}

/// `delete` without a version check.
pub fn delete(path: &str) -> Vec<u8> {
    request(0, op::DELETE, |o| {
        o.buf(path.as_bytes()).int(-1);
    })
}

/// `multi` of one `setData` per path.
pub fn multi_set(paths: &[String], data: &[u8]) -> Vec<u8> {
    request(0, op::MULTI, |o| {
        for path in paths {
            o.int(op::SET).bool(false).int(-1);
            o.buf(path.as_bytes()).buf(data).int(-1);
        }
        o.int(-1).bool(true).int(-1);
    })
}

/// `multiRead` of one `getData` per path.
pub fn multi_get(paths: &[String]) -> Vec<u8> {
    request(0, op::MULTI_READ, |o| {
        for path in paths {
            o.int(op::GET).bool(false).int(-1).buf(path.as_bytes()).bool(false);
        }
        o.int(-1).bool(true).int(-1);
    })
}

/// Overwrites the xid of an encoded request frame.
pub fn put_xid(frame: &mut [u8], xid: i32) {
    if let Some(slot) = frame.get_mut(4..8) {
        slot.copy_from_slice(&xid.to_be_bytes());
    }
}

/// One reply as seen by the generator.
pub struct Reply {
    /// The xid of the request, or [`XID_EVENT`].
    pub xid: i32,
    /// ZooKeeper's error code, 0 for success.
    pub err: i32,
    /// Length of the reply body, in bytes.
    pub len: usize,
}

impl Reply {
    /// Fails unless the reply is successful, has the xid `due`, and has a body of at least `len` bytes.
    pub fn check(&self, due: i32, len: usize) -> io::Result<()> {
        if self.xid == due && self.err == 0 && self.len >= len {
            return Ok(());
        }
        let xid = self.xid;
        let err = self.err;
        let got = self.len;
        let text = format!(
            "expected a reply with xid {due} and at least {len} bytes, but got xid {xid}, error {err}, \
             {got} bytes"
        );
        Err(io::Error::other(text))
    }
}

/// Splits a byte stream into replies.
pub struct Replies {
    buf: Vec<u8>,
    start: usize,
    end: usize,
}

impl Default for Replies {
    fn default() -> Self {
        Self::with_capacity(256 << 10)
    }
}

impl Replies {
    /// Creates a reader with an initial buffer of `bytes` bytes.
    pub fn with_capacity(bytes: usize) -> Self {
        Self { buf: vec![0; bytes], start: 0, end: 0 }
    }

    /// Reads once from `source`. End of stream is an error.
    pub fn fill(&mut self, source: &mut impl Read) -> io::Result<()> {
        if self.start > 0 {
            self.buf.copy_within(self.start..self.end, 0);
            self.end -= self.start;
            self.start = 0;
        }
        if self.end == self.buf.len() {
            let doubled = self.buf.len() * 2;
            if doubled > 2 * MAX_REPLY {
                return Err(io::Error::other("a reply is larger than the generator accepts"));
            }
            self.buf.resize(doubled, 0);
        }
        let spare = self.buf.get_mut(self.end..).unwrap_or_default();
        let mut read = source.read(spare);
        // Retry if a signal such as `SIGCHLD` interrupted the read.
        while read.as_ref().is_err_and(|e| e.kind() == io::ErrorKind::Interrupted) {
            read = source.read(spare);
        }
        match read? {
            0 => Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the server closed the connection")),
            n => {
                self.end += n;
                Ok(())
            }
        }
    }

    /// Returns the next complete frame, without its length prefix.
    pub fn frame(&mut self) -> Option<&[u8]> {
        let held = self.buf.get(self.start..self.end)?;
        let (head, rest) = held.split_first_chunk::<4>()?;
        let len = u32::from_be_bytes(*head) as usize;
        let body = rest.get(..len)?;
        self.start += 4 + len;
        Some(body)
    }

    /// Returns the next complete reply.
    pub fn next(&mut self) -> Option<Reply> {
        let body = self.frame()?;
        let (xid, rest) = body.split_first_chunk::<4>()?;
        let (_zxid, rest) = rest.split_first_chunk::<8>()?;
        let (err, body) = rest.split_first_chunk::<4>()?;
        Some(Reply { xid: i32::from_be_bytes(*xid), err: i32::from_be_bytes(*err), len: body.len() })
    }
}
