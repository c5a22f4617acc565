//! Tests the history checker with valid histories and with one example of each kind of violation.

use std::collections::BTreeMap;

use crate::support::ensemble::check::{FinalZnode, check};
use crate::support::ensemble::history::{Act, History, Op};

fn op(client: &str, act: Act, value: &str, (begin, end): (u64, u64), zxid: i64, version: i32) -> Op {
    let end = (end > 0).then_some(end);
    let key = if act == Act::Create { value } else { "/r" }.to_owned();
    let client = client.to_owned();
    let value = value.to_owned();
    Op { client, session: 1, act, key, value, begin, end, zxid, version, failure: String::new() }
}

/// Returns a valid history: client `a` writes twice, `b` writes once with an unknown outcome, and `c` reads
/// and creates a znode.
fn valid_history() -> Vec<Op> {
    vec![
        op("a", Act::Set, "a1", (10, 20), 5, 1),
        op("b", Act::Set, "b1", (12, 0), 0, 0),
        op("a", Act::Set, "a2", (30, 40), 7, 3),
        op("c", Act::Get, "a1", (21, 22), 5, 1),
        op("c", Act::Get, "b1", (33, 34), 6, 2),
        op("c", Act::Create, "/n", (50, 60), 8, 0),
        op("c", Act::Get, "a2", (61, 62), 7, 3),
    ]
}

fn final_state(value: &str, mzxid: i64, version: i32) -> BTreeMap<String, FinalZnode> {
    let node =
        |value: &str, mzxid, czxid, version| FinalZnode { value: value.to_owned(), mzxid, czxid, version };
    BTreeMap::from([("/r".to_owned(), node(value, mzxid, 1, version)), ("/n".to_owned(), node("", 8, 8, 0))])
}

#[track_caller]
fn assert_detected(change: impl FnOnce(&mut Vec<Op>), what: &str) {
    let mut ops = valid_history();
    change(&mut ops);
    let faults = check(&History(ops), None);
    assert!(faults.iter().any(|f| f.contains(what)), "{what}: {faults:?}");
}

#[test]
fn a_valid_history_has_no_fault() {
    assert_eq!(check(&History(valid_history()), Some(&final_state("a2", 7, 3))), Vec::<String>::new());
    let mut ops = valid_history();
    ops.push(op("b", Act::Set, "b2", (70, 0), 0, 0));
    assert_eq!(check(&History(ops), Some(&final_state("b2", 9, 4))), Vec::<String>::new());
}

#[test]
fn each_defect_of_a_history_is_found() {
    assert_detected(|ops| ops[2].zxid = 5, "both acknowledged");
    assert_detected(|ops| (ops[2].zxid, ops[6].zxid) = (4, 4), "began after");
    assert_detected(|ops| ops[4].begin = 5, "had seen");
    assert_detected(|ops| ops[4].version = 4, "version");
    assert_detected(|ops| ops[1].end = Some(13), "without a transaction");
    assert_detected(|ops| drop(ops.remove(1)), "nobody wrote");
    assert_detected(|ops| (ops[3].begin, ops[3].end) = (2, Some(3)), "before it was written");
    assert_detected(|ops| ops[6].zxid = 6, "is a2");
    assert_detected(
        |ops| {
            (ops[2].version, ops[6].version) = (4, 4);
        },
        "versions nobody wrote",
    );
    assert_detected(
        |ops| {
            ops[6] = op("c", Act::Get, "b1", (61, 62), 6, 2);
        },
        "was missed",
    );
    assert_detected(
        |ops| {
            ops[1].end = Some(14);
            ops[1].failure = "BadVersion".to_owned();
        },
        "refused",
    );
}

#[test]
fn a_lost_write_is_found_at_the_end() {
    let lost = |last: &BTreeMap<String, FinalZnode>| check(&History(valid_history()), Some(last)).join("\n");
    assert!(lost(&final_state("b1", 6, 2)).contains("LOST: a2"));
    assert!(lost(&final_state("x", 7, 3)).contains("is x at the end"));
    assert!(lost(&final_state("x", 9, 4)).contains("no write of unknown outcome"));
    let mut without = final_state("a2", 7, 3);
    without.remove("/n");
    assert!(lost(&without).contains("LOST: /n was created"));
    without.remove("/r");
    assert!(lost(&without).contains("LOST: /r was written"));
}
