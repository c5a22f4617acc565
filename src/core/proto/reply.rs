//! Encodes the frames that the server sends: replies and watch events.
//!
//! A frame is written directly into the output buffer, and its length prefix is filled in once the body is
//! complete. A frame that has been started must be either finished or abandoned before the buffer is sent.

use crate::error::Code;
use crate::jute::{JuteError, Reader, Writer};
use crate::types::Zxid;

/// A frame in progress. It remembers the position of the length prefix until the length is known.
#[derive(Debug)]
#[must_use = "a frame that has been started must be finished or abandoned"]
pub struct FrameBuilder {
    start: usize,
}

impl FrameBuilder {
    /// Starts a frame by reserving space for its length prefix.
    pub fn begin(out: &mut Vec<u8>) -> FrameBuilder {
        let start = out.len();
        out.extend_from_slice(&[0; 4]);
        FrameBuilder { start }
    }

    /// Starts a reply by reserving space for the length prefix and writing `header`.
    pub fn reply(out: &mut Vec<u8>, header: ReplyHeader) -> FrameBuilder {
        let mut b = [0u8; 20];
        b[4..8].copy_from_slice(&header.xid.to_be_bytes());
        b[8..16].copy_from_slice(&header.zxid.0.to_be_bytes());
        b[16..20].copy_from_slice(&header.err.to_be_bytes());
        let start = out.len();
        out.extend_from_slice(&b);
        FrameBuilder { start }
    }

    /// Fills in the length prefix. Returns the size of the frame, including the prefix.
    pub fn finish(self, out: &mut [u8]) -> usize {
        self.finish_before(out, 0)
    }

    /// Like [`FrameBuilder::finish`], for a frame whose last `rest` bytes are not in `out` and will be sent
    /// separately.
    pub(crate) fn finish_before(self, out: &mut [u8], rest: usize) -> usize {
        let len = out.len() - self.start - 4 + rest;
        let n = u32::try_from(len).unwrap_or(u32::MAX).to_be_bytes();
        out[self.start..self.start + 4].copy_from_slice(&n);
        len + 4
    }

    /// Removes the unfinished frame from `out`.
    pub(crate) fn abandon(self, out: &mut Vec<u8>) {
        out.truncate(self.start);
    }
}

/// ZooKeeper's `ReplyHeader`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReplyHeader {
    /// The request's xid.
    pub xid: i32,
    /// The last zxid that the replying server has processed.
    pub zxid: Zxid,
    /// The numeric error code (see [`Code`]), or 0 on success.
    pub err: i32,
}

impl ReplyHeader {
    /// Reads the header at the start of a frame's body. Used by clients.
    pub fn decode(r: &mut Reader<'_>) -> Result<ReplyHeader, JuteError> {
        Ok(ReplyHeader { xid: r.i32()?, zxid: Zxid(r.i64()?), err: r.i32()? })
    }
}

/// Appends a reply that has no body. This is used for all errors, and for successful operations that return
/// nothing.
pub fn error_reply(out: &mut Vec<u8>, xid: i32, zxid: Zxid, code: Code) {
    FrameBuilder::reply(out, ReplyHeader { xid, zxid, err: code.number() }).finish(out);
}

/// Event types that a server sends (`Watcher.Event.EventType`).
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, PartialOrd, Ord)]
#[repr(i32)]
pub enum EventKind {
    /// A znode was created.
    Created = 1,
    /// A znode was deleted.
    Deleted = 2,
    /// The data of a znode was set.
    DataChanged = 3,
    /// A child was created or deleted.
    ChildrenChanged = 4,
}

/// ZooKeeper's `WatcherEvent`, as a client decodes it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WatcherEvent {
    /// The numeric event type (see [`EventKind`]).
    pub kind: i32,
    /// The numeric `KeeperState`. Servers always send 3 (`SyncConnected`).
    pub state: i32,
    /// The path of the znode.
    pub path: String,
}

impl WatcherEvent {
    /// Reads the body of a notification. Used by clients.
    pub fn decode(r: &mut Reader<'_>) -> Result<WatcherEvent, JuteError> {
        Ok(WatcherEvent { kind: r.i32()?, state: r.i32()?, path: r.required_string("path")?.into_owned() })
    }
}

/// Appends a watch notification.
///
/// As in ZooKeeper 3.9, `zxid` is that of the transaction that triggered the watch, or -1 for an event that
/// `setWatches` generates.
pub fn event_frame(out: &mut Vec<u8>, zxid: Zxid, kind: EventKind, path: &str) {
    const SYNC_CONNECTED: i32 = 3;
    let frame = FrameBuilder::reply(out, ReplyHeader { xid: super::xid::NOTIFICATION, zxid, err: 0 });
    let mut w = Writer::new(out);
    w.i32(kind as i32);
    w.i32(SYNC_CONNECTED);
    w.string(Some(path));
    frame.finish(out);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_follow_each_other_and_can_be_taken_back() {
        let mut out = Vec::new();
        error_reply(&mut out, 7, Zxid(9), Code::NoNode);
        assert_eq!(out.len(), 20);
        assert_eq!(&out[..4], &[0, 0, 0, 16]);
        let f = FrameBuilder::begin(&mut out);
        out.extend_from_slice(b"half");
        f.abandon(&mut out);
        assert_eq!(out.len(), 20);
        event_frame(&mut out, Zxid(3), EventKind::Deleted, "/a");
        let mut r = Reader::new(&out[24..]);
        assert_eq!(ReplyHeader::decode(&mut r).unwrap().xid, -1);
        assert_eq!(WatcherEvent::decode(&mut r), Ok(WatcherEvent { kind: 2, state: 3, path: "/a".into() }));
    }
}
