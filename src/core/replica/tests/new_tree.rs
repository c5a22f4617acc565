//! Tests the restriction of a new tree's built-in znodes.

use super::*;
use crate::txn::{Txn, TxnHeader, decode, kind};

fn restrict(config: &mut ReplicaConfig) {
    config.root_acl = vec![Acl { perms: perms::ALL, id: Id::new("sasl", "kafka") }];
}

/// Returns the paths whose ACLs a new leader sets after these transactions.
fn restricted_after(history: &[(Zxid, i32, Txn)]) -> Vec<String> {
    let mut w = ReplicaHarness::member(1, restrict);
    let mut tree = Tree::new(w.shared.config().tree);
    for (zxid, kind, txn) in history {
        let header = TxnHeader { client_id: 5, cxid: 1, zxid: *zxid, time: 1, kind: *kind };
        tree.apply(&header, txn, &mut Default::default());
    }
    w.replica.replace_database(RecoveredDatabase { tree, sessions: HashMap::new() }, w.now);
    w.replica.lead(7, w.now);
    let mut appends = Vec::new();
    w.replica.take_appends(&mut appends);
    let path = |txn| match txn {
        Txn::SetAcl { path, .. } => path,
        other => panic!("{other:?}"),
    };
    appends.iter().map(|append| path(decode(&append.bytes).unwrap().txn)).collect()
}

#[test]
fn the_first_client_finds_the_tree_restricted() {
    let mut w = ReplicaHarness::new(restrict);
    let conn = w.connect();
    for path in ["/a", "/zookeeper/a", "/zookeeper/quota/a"] {
        assert_eq!(w.create(&conn, path, 0), Code::NoAuth.number(), "{path}");
    }
    assert!(w.replica.divergence().is_none());
}

#[test]
fn a_leader_restricts_only_a_new_tree_and_completes_an_interrupted_restriction() {
    let set_acl = |counter, path: &str| {
        let txn = Txn::SetAcl { path: path.to_owned(), acl: vec![Acl::open()], version: 1 };
        (Zxid::new(1, counter), kind::SET_ACL, txn)
    };
    assert_eq!(restricted_after(&[]), ["/zookeeper/quota", "/zookeeper", "/"]);
    assert_eq!(restricted_after(&[set_acl(1, "/zookeeper/quota")]), ["/zookeeper", "/"]);
    assert!(restricted_after(&[set_acl(1, "/")]).is_empty());
    let session = (Zxid::new(1, 1), kind::CREATE_SESSION, Txn::CreateSession { timeout: 4000 });
    assert!(restricted_after(&[session]).is_empty());
}
