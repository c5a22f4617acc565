//! Tests which writes are accepted while the memory for znodes is full.

use super::*;
use crate::tree::znode_bytes;
use crate::types::capacity::{DataCapacity, MemoryDivision};

const EPHEMERAL: i32 = 1;
const REFUSED: i32 = -1;

fn set_capacity(w: &ReplicaHarness, bytes: u64) {
    w.shared.config().memory.configure(Some(DataCapacity(bytes)));
    w.shared.config().memory.update(&MemoryDivision::of_limit(1 << 30));
}

fn delete(path: &str) -> Request<'_> {
    Request::Delete { path: path.into(), version: -1 }
}

#[test]
fn writes_in_flight_count_and_a_delete_makes_room_at_once() {
    let mut w = ReplicaHarness::plain();
    let conn = w.connect();
    let used = w.shared.store().tree.footprint();
    set_capacity(&w, used + 2 * znode_bytes(2));
    for (xid, path) in [(1, "/a"), (2, "/b"), (3, "/c")] {
        w.send(&conn, xid, OpCode::Create, &create(path, 0));
    }
    w.run_until_idle();
    assert_eq!(headers(&w.frames(&conn)), [(1, 0), (2, 0), (3, REFUSED)]);
    for path in ["/a", "/b"] {
        assert_eq!(w.ask(&conn, OpCode::Delete, &delete(path)).0.err, 0);
    }
    assert_eq!(w.shared.store().tree.footprint(), used);
    assert_eq!(w.create(&conn, "/c", 0), 0);
}

#[test]
fn an_election_works_however_full_the_tree_is_but_a_loop_is_stopped() {
    let mut w = ReplicaHarness::plain();
    let job = w.connect();
    assert_eq!([w.create(&job, "/ha", 0), w.create(&job, "/jobs", 0)], [0, 0]);
    set_capacity(&w, 1);
    assert_eq!(w.create(&job, "/jobs/lock", EPHEMERAL), 0);
    for flags in [0, EPHEMERAL] {
        assert!((0..20).any(|n| w.create(&job, &format!("/jobs/{flags}-{n}"), flags) == REFUSED));
    }

    let elector = w.connect();
    assert_eq!(w.create(&elector, "/ha/lock", EPHEMERAL), 0);
    assert_eq!(w.create(&job, "/ha/lock", EPHEMERAL), Code::NodeExists.number());
    assert_eq!(w.create(&job, "/ha/ActiveBreadCrumb", 0), REFUSED);
    assert_eq!(w.create(&elector, "/ha/ActiveBreadCrumb", 0), 0);
    for (conn, bytes, code) in
        [(&elector, 99, 0), (&elector, 9999, REFUSED), (&job, 99, 0), (&job, 100, REFUSED)]
    {
        assert_eq!(w.ask(conn, OpCode::SetData, &set("/ha/ActiveBreadCrumb", &vec![0; bytes])).0.err, code);
    }
}

#[test]
fn a_service_registers_under_a_large_parent_after_ordinary_writes_are_refused() {
    let mut w = ReplicaHarness::plain();
    let conn = w.connect();
    set_capacity(&w, 20_000);
    assert!((0..200).any(|n| w.create(&conn, &format!("/{n}"), 0) == REFUSED));
    assert_eq!(w.create(&conn, "/service", EPHEMERAL), 0);
}

#[test]
fn a_multi_is_judged_by_its_net_effect() {
    let mut w = ReplicaHarness::new(|config| config.parts_at_once = 2);
    let conn = w.connect();
    assert_eq!(w.create(&conn, "/app", 0), 0);
    set_capacity(&w, 1);
    for (op, request, is_refused) in
        [(OpCode::Create, create("/new", 0), true), (OpCode::Delete, delete("/app"), false)]
    {
        let parts =
            [(OpCode::Create, create("/fence", 0)), (op, request), (OpCode::Delete, delete("/fence"))];
        let multi = Request::Multi(parts.map(|(op, request)| MultiOp { op, request }).into());
        let (header, body) = w.ask(&conn, OpCode::Multi, &multi);
        let first = MultiHeader::decode(&mut Reader::new(&body)).unwrap();
        assert_eq!((header.err, first.err), (0, if is_refused { REFUSED } else { 0 }));
    }
    assert!(["/app", "/new", "/fence"].iter().all(|path| w.shared.store().tree.find(path).is_none()));
}

#[test]
fn a_job_that_takes_one_lock_after_another_is_stopped() {
    let mut w = ReplicaHarness::plain();
    let job = w.connect();
    set_capacity(&w, 20_000);
    let mut parent = String::new();
    assert!((0..200).any(|_| {
        let lock = format!("{parent}/lock");
        assert_eq!(w.create(&job, &lock, EPHEMERAL), 0);
        parent.push_str("/a");
        let code = w.create(&job, &parent, 0);
        assert_eq!(w.ask(&job, OpCode::Delete, &delete(&lock)).0.err, 0);
        code == REFUSED
    }));
    assert!((21_000..22_200).contains(&w.shared.store().tree.footprint()));
}
