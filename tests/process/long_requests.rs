//! Sends requests that the core loop processes in several steps over a real connection.

use oxkeeper_core::jute::Reader;
use oxkeeper_core::jute::records::{read_stat, write_acls};
use oxkeeper_core::limits::{OUTGOING_HARD, PARTS_AT_ONCE, READS_PER_PART};
use oxkeeper_core::proto::{CreateKind, MultiOp, OpCode, Request};
use oxkeeper_core::types::Acl;

use crate::support::ox;
use crate::support::raw_client::Wire;
use crate::support::server::Spec;

#[test]
fn pipelined_long_reads_are_all_answered_whatever_their_reply_size() {
    let server = ox::start(&Spec::new()).expect("a server that serves");
    let mut client = Wire::connect(server.port(), 30_000).expect("a session");
    let count = 2 * READS_PER_PART * PARTS_AT_ONCE;
    let create = |n| {
        let kind = CreateKind::Create;
        let path = format!("/e{n}").into();
        let acl = vec![Acl::open()];
        MultiOp { op: OpCode::Create, request: Request::Create { kind, path, data: None, acl, flags: 1 } }
    };
    let creates = Request::Multi((0..count).map(create).collect());
    assert_eq!(client.request(OpCode::Multi, &creates).expect("a reply").err, 0);
    let mut out = Vec::new();
    let asked = [("/none", 0), ("/", count), ("/none", 0), ("/e7999", 1)];
    for (prefix, _) in asked {
        client.put(&mut out, OpCode::GetEphemerals, |w| w.string(Some(prefix)));
    }
    client.send(&out).expect("sent");
    for (prefix, paths) in asked {
        let reply = client.reply().expect("a reply");
        let listed = Reader::new(&reply.body).vector(|r| r.string()).expect("a list");
        assert_eq!(listed.map(|list| list.len()), Some(paths), "{prefix}");
    }
}

#[test]
fn a_client_that_pipelines_long_reads_gets_them_as_fast_as_it_reads() {
    let server = ox::start(&Spec::new()).expect("a server that serves");
    let mut client = Wire::connect(server.port(), 30_000).expect("a session");
    let data = vec![7; 1_000_000];
    let parts = 4;
    assert_eq!(client.create("/a", &data, 0).expect("a reply"), 0);
    let mut out = Vec::new();
    let reads = 2 * OUTGOING_HARD / (parts * data.len());
    for _ in 0..reads {
        client.put(&mut out, OpCode::MultiRead, |w| {
            for _ in 0..parts {
                w.i32(OpCode::GetData.number());
                w.bool(false);
                w.i32(-1);
                w.string(Some("/a"));
                w.bool(false);
            }
            w.i32(-1);
            w.bool(true);
            w.i32(-1);
        });
    }
    client.send(&out).expect("sent");
    // This is long enough for the server to produce all replies if it did not wait for the client to read
    // them.
    std::thread::sleep(std::time::Duration::from_secs(1));
    for _ in 0..reads {
        let reply = client.reply().expect("a reply");
        assert_eq!((reply.err, reply.body.len() / data.len()), (0, parts));
    }
}

#[test]
fn large_reads_between_writes_all_arrive_and_see_only_the_earlier_writes() {
    let server = ox::start(&Spec::new()).expect("a server that serves");
    let mut client = Wire::connect(server.port(), 30_000).expect("a session");
    let data = vec![7; 1_000_000];
    assert_eq!(client.create("/a", &data, 0).expect("a reply"), 0);
    let rounds = 2 * OUTGOING_HARD / data.len();
    let mut out = Vec::new();
    for round in 0..rounds {
        client.put(&mut out, OpCode::Create, |w| {
            w.string(Some(&format!("/a/{round}")));
            w.buffer(None);
            write_acls(w, &[Acl::open()]);
            w.i32(0);
        });
        client.put(&mut out, OpCode::GetData, |w| {
            w.string(Some("/a"));
            w.bool(false);
        });
    }
    client.send(&out).expect("sent");
    // As above, the server must not use this time to produce all replies.
    std::thread::sleep(std::time::Duration::from_secs(1));
    for round in 0..rounds {
        assert_eq!(client.reply().expect("a reply").err, 0);
        let body = client.reply().expect("a reply").body;
        let stat = read_stat(&mut Reader::new(&body[4 + data.len()..])).expect("a stat");
        assert_eq!(stat.num_children as usize, round + 1);
    }
}
