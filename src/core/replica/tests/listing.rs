//! Tests listings of parents with many children, and `setWatches` requests with many paths.

use super::*;
use crate::limits::{CHILDREN_COPIED, OUTGOING_CHUNK_BYTES, OUTGOING_HIGH_WATER, WATCHES_SET_AT_ONCE};
use crate::proto::SetWatches;

fn list(watch: bool) -> Request<'static> {
    Request::GetChildren { path: "/p".into(), watch, with_stat: true }
}

fn body(request: &Request<'_>) -> Vec<u8> {
    let mut body = Vec::new();
    let mut w = Writer::new(&mut body);
    w.i32(9);
    w.i32(OpCode::GetChildren2.number());
    request.encode_record(&mut body);
    body
}

/// Returns a server with a parent `/p` whose child names fill 12 pieces, which take three steps to encode.
fn with_large_parent() -> (ReplicaHarness, Arc<Conn>) {
    let mut w = ReplicaHarness::plain();
    let c = w.connect();
    assert_eq!(w.create(&c, "/p", 0), 0);
    for n in 0..3 * CHILDREN_COPIED {
        assert_eq!(w.create(&c, &format!("/p/n{n}"), 0), 0);
    }
    (w, c)
}

/// Returns the child names in `reply`, and the child names that `/p` currently has in the tree.
fn names(w: &ReplicaHarness, reply: &[u8]) -> (Vec<String>, Vec<String>) {
    let mut r = Reader::new(reply);
    assert_eq!(ReplyHeader::decode(&mut r).unwrap().err, 0);
    let count = r.i32().unwrap();
    let listed = (0..count).map(|_| r.required_string("name").unwrap().into_owned()).collect();
    assert_eq!(r.rest().len(), 68, "a stat follows");
    let store = w.shared.store();
    (listed, store.tree.get("/p").unwrap().children().map(str::to_owned).collect())
}

fn delete(w: &mut ReplicaHarness, c: &Arc<Conn>, path: &str) {
    assert_eq!(w.ask(c, OpCode::Delete, &Request::Delete { path: path.into(), version: -1 }).0.err, 0);
}

#[test]
fn a_long_listing_is_built_in_steps_and_shows_one_point_in_time() {
    let (mut w, c) = with_large_parent();
    let other = w.connect();
    let frame = body(&list(false));
    assert!(!prepare(&w.shared, &c, &frame), "the first step encodes only some of the pieces");
    delete(&mut w, &other, "/p/n7");
    assert_eq!(w.create(&other, "/p/new", 0), 0);
    assert!(!prepare(&w.shared, &c, &frame) && !prepare(&w.shared, &c, &frame));
    assert!(prepare(&w.shared, &c, &frame), "the changed piece has been encoded again");
    delete(&mut w, &other, "/p/n5000");
    delete(&mut w, &other, "/p/new");
    assert!(w.feed(&c, &frame));
    let reply = w.frames(&c).remove(0);
    let (listed, there) = names(&w, &reply);
    assert_eq!(listed.len(), 3 * CHILDREN_COPIED - 2);
    assert!(listed == there, "the reply lists the current children");
}

#[test]
fn encoded_names_are_shared_between_clients_and_kept_until_they_change() {
    let (mut w, c) = with_large_parent();
    let other = w.connect();
    let frame = body(&list(false));
    while !prepare(&w.shared, &c, &frame) {}
    assert!(w.feed(&c, &frame));
    assert!(prepare(&w.shared, &other, &frame), "the pieces are already encoded");
    assert!(w.feed(&other, &frame));
    let replies = [w.frames(&c), w.frames(&other)];
    assert!(replies[0] == replies[1]);
    assert!(prepare(&w.shared, &c, &frame), "the pieces outlast both replies");
    // The new parent may get the node ID of the old one.
    (0..3 * CHILDREN_COPIED).for_each(|n| delete(&mut w, &other, &format!("/p/n{n}")));
    delete(&mut w, &other, "/p");
    assert_eq!(w.create(&other, "/p", 0), 0);
    (0..2 * CHILDREN_COPIED).for_each(|n| assert_eq!(w.create(&other, &format!("/p/other{n}"), 0), 0));
    while !prepare(&w.shared, &c, &frame) {}
    assert!(w.feed(&c, &frame));
    let reply = w.frames(&c).remove(0);
    let (listed, there) = names(&w, &reply);
    assert!(listed == there, "the reply lists the current children");
}

#[test]
fn a_long_reply_is_sent_in_chunks_and_later_events_follow_it() {
    let (mut w, c) = with_large_parent();
    let other = w.connect();
    assert!(w.feed(&c, &body(&list(true))));
    delete(&mut w, &other, "/p/n7");
    assert!(
        c.outgoing_len() <= OUTGOING_HIGH_WATER + 100,
        "shared names do not count as the connection's own memory"
    );
    let mut bytes = Vec::new();
    let mut batches = 0;
    loop {
        let mut batch = Vec::new();
        let more = c.take_chunk(&mut batch, || true).unwrap().more;
        assert!(batch.len() <= OUTGOING_CHUNK_BYTES + 100);
        bytes.append(&mut batch);
        batches += 1;
        if !more {
            break;
        }
    }
    assert!(batches > 1 && c.outgoing_len() == 0);
    let mut r = Reader::new(&bytes);
    let reply = r.buffer().unwrap().unwrap().to_vec();
    assert_eq!(names(&w, &reply).0.len(), 3 * CHILDREN_COPIED);
    let event = r.buffer().unwrap().unwrap();
    assert_eq!((headers(&[event.to_vec()]), r.is_empty()), (vec![(xid::NOTIFICATION, 0)], true));
}

#[test]
fn no_names_are_encoded_for_a_client_without_read_permission() {
    let (mut w, c) = with_large_parent();
    let other = w.connect();
    let acl = vec![Acl { perms: perms::ALL, id: Id::new("ip", "10.9.9.9") }];
    let set = Request::SetAcl { path: "/p".into(), acl, version: -1 };
    assert_eq!(w.ask(&c, OpCode::SetAcl, &set).0.err, 0);
    assert!(prepare(&w.shared, &other, &body(&list(false))) && other.with_names(|names| names.is_none()));
    assert_eq!(w.ask(&other, OpCode::GetChildren2, &list(false)).0.err, Code::NoAuth.number());
}

#[test]
fn many_watches_are_restored_in_batches() {
    let mut w = ReplicaHarness::plain();
    let c = w.connect();
    assert_eq!(w.create(&c, "/there", 0), 0);
    let missing: Vec<String> = (0..3 * WATCHES_SET_AT_ONCE).map(|n| format!("/m{n}")).collect();
    let exist = missing.iter().map(|path| path.as_str().into()).chain(["/there".into()]).collect();
    let lists = SetWatches { exist, data: vec!["/gone".into()], ..SetWatches::default() };
    assert!(w.send(&c, xid::SET_WATCHES, OpCode::SetWatches, &Request::SetWatches(lists)));
    let frames = headers(&w.frames(&c));
    assert_eq!(frames, [(xid::NOTIFICATION, 0), (xid::NOTIFICATION, 0), (xid::SET_WATCHES, 0)]);
    assert_eq!(w.shared.with_watches(|watches| watches.count()), missing.len());
}
