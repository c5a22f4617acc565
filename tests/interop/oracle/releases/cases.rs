//! Fixed sequences of requests for the behavior that the random scripts leave out. Each has its own znodes,
//! which stay in the tree for the readiness report to find.

use std::io;

use oxkeeper_core::proto::{AddWatchMode, CreateKind, MultiOp, OpCode, Request};
use oxkeeper_core::types::{Acl, Id, perms};

use super::super::decode::{self, Mask};
use super::survey::Observations;
use crate::support::raw_client::Wire;
use crate::support::{Kind, Server};

type Case = fn(&mut Client, &mut Client) -> io::Result<String>;

/// The cases for every release. Each gets an anonymous client and one that has authenticated as the owner.
const CASES: &[(&str, Case)] = &[
    ("events for an unreadable znode", events_for_an_unreadable_znode),
    ("exists without permission", exists_without_permission),
    ("delete of a missing znode without permission", delete_of_a_missing_znode),
    ("create of an existing znode without permission", create_of_an_existing_znode),
    ("getAcl without permission", |anyone, owner| acl_seen_by(anyone, owner, "/acl-closed", perms::CREATE)),
    ("getAcl with READ", |anyone, owner| acl_seen_by(anyone, owner, "/acl-readable", perms::READ)),
    ("ACL with a network", |anyone, _| anyone.create("/network", acl(perms::ALL, "ip", "127.0.0.0/8"))),
    ("ACL with an IPv6 address", |anyone, _| anyone.create("/ipv6", acl(perms::ALL, "ip", "::1"))),
    ("Chinese path", |anyone, _| anyone.create("/节点", vec![Acl::open()])),
    ("path with U+007F", |anyone, _| anyone.create("/a\u{7f}", vec![Acl::open()])),
    ("path with an emoji", |anyone, _| anyone.create("/a\u{1f600}", vec![Acl::open()])),
    ("SASL without a JAAS file", sasl_without_jaas),
    ("quota usage", quota_usage),
];

/// The cases that need requests which 3.4 lacks.
const LATER_CASES: &[(&str, Case)] = &[
    ("checkWatches for another client's watch", foreign_watch),
    ("two kinds of watch on a path", two_kinds_of_watch),
    ("create2 in a multi", create2_in_a_multi),
];

pub fn observe(release: Kind, server: &Server, seen: &mut Observations) -> Result<(), String> {
    let later = if release == Kind::Java3414 { &[] } else { LATER_CASES };
    for (name, case) in CASES.iter().chain(later) {
        let run = || {
            let mut owner = Client::connect(server)?;
            owner.wire.add_auth("digest", b"owner:password")?;
            case(&mut Client::connect(server)?, &mut owner)
        };
        seen.insert((*name).to_owned(), run().map_err(|e| format!("{name}: {e}"))?);
    }
    Ok(())
}

pub fn acl(perms: i32, scheme: &str, id: &str) -> Vec<Acl> {
    vec![Acl { perms, id: Id::new(scheme, id) }]
}

/// A session whose methods describe the server's replies.
pub struct Client {
    pub wire: Wire,
}

impl Client {
    pub fn connect(server: &Server) -> io::Result<Client> {
        Ok(Client { wire: Wire::connect(server.port(), 60_000)? })
    }

    fn error(&mut self, op: OpCode, request: &Request<'_>) -> io::Result<String> {
        Ok(format!("err={}", self.wire.request(op, request)?.err))
    }

    pub fn create(&mut self, path: &str, acl: Vec<Acl>) -> io::Result<String> {
        let request =
            Request::Create { kind: CreateKind::Create, path: path.into(), data: None, acl, flags: 0 };
        self.error(OpCode::Create, &request)
    }

    /// Returns the error code and the ACL, without the stat.
    pub fn acl(&mut self, path: &str) -> io::Result<String> {
        let reply = self.wire.request(OpCode::GetAcl, &Request::GetAcl { path: path.into() })?;
        let text = decode::body(OpCode::GetAcl.number(), &reply.body, &Mask::default());
        Ok(format!("err={} {}", reply.err, text.split(" stat[").next().unwrap_or_default()))
    }

    /// Returns the events that arrive before the reply to a `sync`.
    fn events(&mut self) -> io::Result<String> {
        let mut events = Vec::new();
        let mut reply = self.wire.request(OpCode::Sync, &Request::Sync { path: "/".into() })?;
        while reply.xid == -1 {
            events.push(decode::event(&reply.body));
            reply = self.wire.reply()?;
        }
        Ok(format!("{} events: {}", events.len(), events.join(", ")))
    }
}

fn events_for_an_unreadable_znode(anyone: &mut Client, owner: &mut Client) -> io::Result<String> {
    anyone.error(OpCode::Exists, &Request::Exists { path: "/unreadable".into(), watch: true })?;
    owner.create("/unreadable", acl(perms::ALL, "auth", ""))?;
    anyone.events()
}

fn exists_without_permission(anyone: &mut Client, owner: &mut Client) -> io::Result<String> {
    owner.create("/private", acl(perms::ALL, "auth", ""))?;
    anyone.error(OpCode::Exists, &Request::Exists { path: "/private".into(), watch: false })
}

fn delete_of_a_missing_znode(anyone: &mut Client, owner: &mut Client) -> io::Result<String> {
    owner.create("/read-only", vec![Acl::read_only()])?;
    anyone.error(OpCode::Delete, &Request::Delete { path: "/read-only/missing".into(), version: -1 })
}

fn create_of_an_existing_znode(anyone: &mut Client, owner: &mut Client) -> io::Result<String> {
    owner.create("/managed", [acl(perms::ALL, "auth", ""), vec![Acl::read_only()]].concat())?;
    owner.create("/managed/child", vec![Acl::open()])?;
    anyone.create("/managed/child", vec![Acl::open()])
}

fn acl_seen_by(anyone: &mut Client, owner: &mut Client, path: &str, granted: i32) -> io::Result<String> {
    owner.create(path, [acl(perms::ALL, "auth", ""), acl(granted, "world", "anyone")].concat())?;
    anyone.acl(path)
}

fn sasl_without_jaas(anyone: &mut Client, _: &mut Client) -> io::Result<String> {
    let reply = anyone.wire.ask(OpCode::Sasl, |w| w.buffer(Some(b"token")))?;
    Ok(format!("err={} {:?}", reply.err, reply.body))
}

fn quota_usage(anyone: &mut Client, _: &mut Client) -> io::Result<String> {
    let wire = &mut anyone.wire;
    wire.create("/limited", b"", 0)?;
    wire.create("/zookeeper/quota/limited", b"", 0)?;
    wire.create("/zookeeper/quota/limited/zookeeper_limits", b"count=1,bytes=-1", 0)?;
    wire.create("/zookeeper/quota/limited/zookeeper_stats", b"count=0,bytes=0", 0)?;
    let beyond_limit = wire.create("/limited/child", b"data", 0)?;
    let usage = wire.get("/zookeeper/quota/limited/zookeeper_stats")?.unwrap_or_default();
    Ok(format!("err={beyond_limit} {}", usage.escape_ascii()))
}

fn foreign_watch(anyone: &mut Client, owner: &mut Client) -> io::Result<String> {
    const ANY_TYPE: i32 = 3;
    owner.error(OpCode::Exists, &Request::Exists { path: "/foreign".into(), watch: true })?;
    let reply = anyone.wire.ask(OpCode::CheckWatches, |w| {
        w.string(Some("/foreign"));
        w.i32(ANY_TYPE);
    })?;
    Ok(format!("err={}", reply.err))
}

fn two_kinds_of_watch(anyone: &mut Client, owner: &mut Client) -> io::Result<String> {
    owner.wire.create("/watched", b"", 0)?;
    for mode in [AddWatchMode::PersistentRecursive, AddWatchMode::Persistent] {
        anyone.error(OpCode::AddWatch, &Request::AddWatch { path: "/watched".into(), mode })?;
    }
    owner.wire.create("/watched/child", b"", 0)?;
    anyone.events()
}

fn create2_in_a_multi(anyone: &mut Client, _: &mut Client) -> io::Result<String> {
    let acl = vec![Acl::open()];
    let request =
        Request::Create { kind: CreateKind::Create2, path: "/multi".into(), data: None, acl, flags: 0 };
    let reply = anyone
        .wire
        .request(OpCode::Multi, &Request::Multi(vec![MultiOp { op: OpCode::Create2, request }]))?;
    let text = decode::body(OpCode::Multi.number(), &reply.body, &Mask::default());
    Ok(format!("err={} {}", reply.err, text.split(" stat[").next().unwrap_or_default()))
}
