//! Compares the counters that ZooKeeper 3.10 adds, after the same requests.

use oxkeeper_core::proto::{CreateKind, OpCode, Request};
use oxkeeper_core::types::Acl;

use super::{Profile, rig};
use crate::need;
use crate::support::raw_client::Wire;
use crate::support::{Kind, Server, java};

fn counters(kind: Kind) -> Vec<String> {
    let server = Server::start(kind, &rig::spec(Profile::Full)).expect("a server");
    let mut client = Wire::connect(server.port(), 30_000).expect("a session");
    let create = |path: &'static str| Request::Create {
        kind: CreateKind::Ttl(600_000),
        path: path.into(),
        data: None,
        acl: vec![Acl::open()],
        flags: 5,
    };
    for (op, request) in [
        (OpCode::CreateTtl, create("/a")),
        (OpCode::CreateTtl, create("/b")),
        (OpCode::Delete, Request::Delete { path: "/a".into(), version: -1 }),
        (OpCode::GetData, Request::GetData { path: "/missing".into(), watch: false }),
        (OpCode::GetChildren2, Request::GetChildren { path: "/".into(), watch: false, with_stat: true }),
        (OpCode::Sync, Request::Sync { path: "/".into() }),
    ] {
        client.request(op, &request).expect("a reply");
    }
    // A server may count a request after it has sent the reply.
    crate::support::wait::within(std::time::Duration::from_secs(10), || {
        server.ask("mntr").contains("zk_op_count_total\t7")
    });
    let mntr = server.ask("mntr");
    let is_new = |line: &&str| line.starts_with("zk_op_count_") || line.starts_with("zk_ttl_node_");
    let mut lines: Vec<String> = mntr.lines().filter(is_new).map(str::to_owned).collect();
    lines.sort();
    lines
}

#[test]
fn operations_and_ttl_znodes_are_counted_as_in_3_10() {
    need!("the counters of 3.10", java::classpath(Kind::Java3100));
    let ours = counters(Kind::Oxkeeper);
    assert!(ours.contains(&"zk_ttl_node_created_count\t2".to_owned()), "{ours:?}");
    assert_eq!(ours, counters(Kind::Java3100));
}
