//! Compares the effect of the `multiRead.*` limits with ZooKeeper 3.9.7, which introduced them.

use oxkeeper_core::error::Code;
use oxkeeper_core::proto::{MultiOp, OpCode, Request};

use crate::need;
use crate::support::raw_client::Wire;
use crate::support::{Kind, Server, Spec, java};

/// Returns the error and the size of each reply. The requests come in pairs: one at a limit, and one just above it.
fn replies(kind: Kind, limits: &str) -> Vec<(i32, usize)> {
    let server = Server::start(kind, &Spec::new().cfg(limits)).expect("a server");
    let mut client = Wire::connect(server.port(), 30_000).expect("a session");
    for (path, bytes) in [("/one", 1), ("/one/节点", 0), ("/large", 500_000), ("/rest", 499_994)] {
        assert_eq!(client.create(path, &vec![7; bytes], 0).expect("a reply"), 0);
    }
    let get = |path: &'static str, times| {
        vec![
            MultiOp { op: OpCode::GetData, request: Request::GetData { path: path.into(), watch: false } };
            times
        ]
    };
    let request = Request::GetChildren { path: "/one".into(), watch: false, with_stat: false };
    let list = vec![MultiOp { op: OpCode::GetChildren, request }];
    let at_limit = [
        get("/one", 1500),
        get("/missing", 1500),
        [get("/large", 6), get("/missing", 1)].concat(),
        [get("/large", 5), get("/rest", 1), list].concat(),
    ];
    let requests = at_limit.into_iter().flat_map(|parts| [parts.clone(), [get("/one", 1), parts].concat()]);
    let replies =
        requests.map(|parts| client.request(OpCode::MultiRead, &Request::MultiRead(parts)).expect("a reply"));
    // ZooKeeper appends its partial results to an error, but clients do not read them.
    replies.map(|reply| (reply.err, if reply.err == 0 { reply.body.len() } else { 0 })).collect()
}

#[test]
fn the_limits_refuse_what_zookeeper_refuses_and_only_when_they_are_set() {
    need!("the limits of multi-reads", java::classpath(Kind::Java397));
    let limits = "multiRead.maxOps=1500\nmultiRead.maxResponseBytes=3000000";
    let limited = replies(Kind::Oxkeeper, limits);
    assert_eq!(limited, replies(Kind::Java397, limits));
    assert!(
        limited.iter().map(|(err, _)| *err).eq([0, Code::BadArguments.number()].repeat(4)),
        "{limited:?}"
    );

    let off = "multiRead.maxOps=0\nmultiRead.maxResponseBytes=-1";
    let unlimited = replies(Kind::Java397, off);
    assert_eq!(replies(Kind::Oxkeeper, off), unlimited);
    assert_eq!(replies(Kind::Oxkeeper, ""), unlimited);
}
