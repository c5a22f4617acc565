//! Checks the replies of a standalone server. The invariants have the same numbers as in [`crate::check`].
//!
//! # Invariants
//!
//! * Replies must be checked in zxid order. Each one is compared with the reference tree at its zxid, and
//!   that tree can only move forward.

use super::client::{Client, PendingRequest};
use super::history::History;
use crate::clients::lacks_space;
use oxkeeper_core::error::Code;
use oxkeeper_core::jute::Reader;
use oxkeeper_core::jute::records::read_stat;
use oxkeeper_core::proto::{OpCode, ReplyHeader, WatcherEvent, xid};
use oxkeeper_core::tree::Tree;
use oxkeeper_core::txn::Txn;

/// A reply or watch event that a client has received.
pub struct Answer {
    pub client: usize,
    pub header: ReplyHeader,
    pub body: Vec<u8>,
}

/// Checks one reply or watch event. Returns true if it acknowledges a successful write.
pub fn answer(client: &mut Client, history: &mut History, a: &Answer) -> bool {
    if a.header.xid == xid::NOTIFICATION {
        event(client, &a.body);
        return false;
    }
    let session = client.session.as_ref().map_or(0, |(id, _)| *id);
    let sent = client.answered(&a.header);
    let tree = history.tree_at(a.header.zxid.0);
    twins(tree);
    if a.header.err == Code::SessionExpired.number() && !matches!(sent, PendingRequest::Write { .. }) {
        return false; // The client closed the session earlier, or it has just expired.
    }
    match sent {
        PendingRequest::Get { path, watch } => {
            get(client, tree, &path, watch, a);
            false
        }
        PendingRequest::Children { path } => {
            let want = tree.get(&path).map(|n| n.child_count());
            let found = (a.header.err == 0).then(|| Reader::new(&a.body).i32().expect("a count") as usize);
            assert_eq!(found, want, "I12: children of {path} at {}", a.header.zxid);
            false
        }
        PendingRequest::Write { op } => {
            written(history, session, op, a);
            a.header.err == 0
        }
        PendingRequest::Other | PendingRequest::Close => false,
    }
}

/// Checks the reply to `getData`. It must show the state at its zxid (I12), and the event for a watched
/// change must have arrived before it (I13).
fn get(client: &mut Client, tree: &Tree, path: &str, watch: bool, a: &Answer) {
    let node = tree.get(path);
    if a.header.err != 0 {
        assert_eq!(a.header.err, Code::NoNode.number(), "{path}");
        assert!(node.is_none(), "I2: {path} exists at {}", a.header.zxid);
        assert!(
            !client.watches.contains_key(path),
            "I13: {path} was deleted, but its watcher received no event"
        );
        return;
    }
    let mut r = Reader::new(&a.body);
    let data = r.buffer().expect("data");
    let stat = read_stat(&mut r).expect("a stat");
    let node = node.unwrap_or_else(|| panic!("I2: {path} does not exist at {}", a.header.zxid));
    assert_eq!((data, stat), (node.data(), node.stat()), "I12: {path} at {}", a.header.zxid);
    if let Some(seen) = client.watches.get(path) {
        assert_eq!(*seen, stat.mzxid, "I13: {path} changed, but its watcher received no event");
    }
    if watch {
        client.watches.insert(path.to_owned(), stat.mzxid);
    }
}

/// Checks that a watch event belongs to an active watch (I13), and removes that watch.
fn event(client: &mut Client, body: &[u8]) {
    let event = WatcherEvent::decode(&mut Reader::new(body)).expect("an event");
    assert!(client.watches.remove(&event.path).is_some(), "I13: {event:?} without a watch");
}

/// Checks that the reply to a write matches the transaction with the same zxid (I1, I12).
fn written(history: &History, session: i64, op: OpCode, a: &Answer) {
    if lacks_space(op, &a.header, &a.body) {
        return; // A write that is rejected because the disk is full has no transaction.
    }
    let record = history.record(a.header.zxid.0).expect("I2: a write was answered, but is not in the log");
    assert_eq!(
        record.header.client_id, session,
        "I1: {op:?} was answered with a transaction of another session"
    );
    assert_eq!(record.header.cxid, a.header.xid, "I1: {op:?} answered with another transaction");
    match record.txn {
        Txn::Error { err } => assert_eq!(a.header.err, err),
        _ => assert_eq!(a.header.err, 0),
    }
}

/// Checks that `/left` and `/right` either both exist or are both missing (I12). Clients change them only
/// together, in a multi.
fn twins(tree: &Tree) {
    let left = tree.find("/left").is_some();
    let right = tree.find("/right").is_some();
    assert_eq!(left, right, "I12: a multi was only partially applied");
}
