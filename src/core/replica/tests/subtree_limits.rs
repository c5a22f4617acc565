//! Tests that a subtree's znode limit is enforced correctly while a long multi is only partly applied.

use super::*;
use crate::config::fair_share::{Limit, LimitAllowances, LimitSubject};

#[test]
fn the_parts_of_a_half_applied_multi_count_once() {
    let figures = LimitAllowances { znodes: Some(42), ..LimitAllowances::default() };
    let limit = Limit {
        name: "jobs".to_owned(),
        subject: LimitSubject::Path("/jobs".to_owned()),
        allowances: figures,
    };
    let mut w = ReplicaHarness::new(|config| {
        config.parts_at_once = 2;
        config.subtree_limits.set(&[limit]);
    });
    let first = w.connect();
    let second = w.connect();
    assert_eq!(w.create(&first, "/jobs", 0), 0);
    let paths: Vec<String> = (0..40).map(|n| format!("/jobs/{n}")).collect();
    let parts = paths.iter().map(|path| MultiOp { op: OpCode::Create, request: create(path, 0) });
    w.send(&first, 1, OpCode::Multi, &Request::Multi(parts.collect()));
    let is_midway = (0..1000).any(|_| {
        w.sync();
        w.replica.handle_timeout(w.now);
        !w.shared.store().tree.is_at_txn_boundary()
    });
    assert!(is_midway);

    w.send(&second, 1, OpCode::Create, &create("/jobs/fits", 0));
    w.send(&second, 2, OpCode::Create, &create("/jobs/exceeds", 0));
    w.run_until_idle();
    assert_eq!(headers(&w.frames(&second)), [(1, 0), (2, Code::QuotaExceeded.number())]);
}
