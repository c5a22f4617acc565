//! The random writes that each server receives, and the view of the tree that is compared between servers.
//!
//! A session sends one request at a time. A reply whose xid does not match that request fails the test.

use std::collections::BTreeMap;

use oxkeeper_core::jute::Reader;
use oxkeeper_core::jute::records::{read_acls, read_stat};
use oxkeeper_core::proto::{CreateKind, MultiOp, OpCode, Request};
use oxkeeper_core::types::{Acl, Id};

use crate::support::raw_client::{AUTH_XID, Wire};
use crate::support::rng::Rng;

/// The session timeout in milliseconds. It is long enough for a session to survive a change of servers.
const SESSION_TIMEOUT: i32 = 600_000;

/// The set of operations that the oldest server in a test supports.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum OperationSet {
    /// The operations of ZooKeeper 3.4: create, set, delete, setACL and multi.
    V34,
    /// All operations of ZooKeeper 3.9.
    V39,
}

/// A session on a single connection.
pub struct Session(Wire);

impl Session {
    /// Opens a new session.
    pub fn open(port: u16) -> Session {
        Session(Wire::connect(port, SESSION_TIMEOUT).expect("a session"))
    }

    /// Resumes a session on a new connection. If the server does not know it, the resulting id is 0.
    pub fn resume(port: u16, id: i64, password: [u8; 16]) -> Session {
        Session(Wire::resume(port, SESSION_TIMEOUT, id, password).expect("a connect response"))
    }

    pub fn id(&self) -> i64 {
        self.0.session
    }

    pub fn password(&self) -> [u8; 16] {
        self.0.password
    }

    /// Sends one request and returns the error code and body of its reply.
    fn ask(&mut self, op: OpCode, request: &Request<'_>) -> (i32, Vec<u8>) {
        let reply = self.0.request(op, request).expect("a reply");
        assert_eq!(reply.xid, self.0.last_xid(), "the reply is for a different request");
        (reply.err, reply.body)
    }

    /// Authenticates with the digest scheme, so that the session can create and read znodes with restrictive
    /// ACLs.
    pub fn log_in(&mut self) {
        let reply = self.0.add_auth("digest", b"keeper:secret").expect("a reply");
        assert_eq!((reply.xid, reply.err), (AUTH_XID, 0));
    }

    /// Creates five ephemeral znodes that belong to this session.
    pub fn make_ephemerals(&mut self, seed: u64) {
        for i in 0..5 {
            let path = format!("/live-{seed}-{i}");
            let (err, _) = self.ask(OpCode::Create, &create(CreateKind::Create, &path, b"e", 1, open_acl()));
            assert_eq!(err, 0, "{path}");
        }
    }

    /// Reads the data, stat and ACL of every znode.
    pub fn view(&mut self) -> BTreeMap<String, Vec<u8>> {
        let mut found = BTreeMap::new();
        let mut todo = vec!["/".to_owned()];
        while let Some(path) = todo.pop() {
            let request = Request::GetData { path: path.as_str().into(), watch: false };
            let (err, mut node) = self.ask(OpCode::GetData, &request);
            assert_eq!(err, 0, "get {path}");
            let mut r = Reader::new(&node);
            r.buffer().expect("data");
            read_stat(&mut r).expect("a stat");
            let (err, acl) = self.ask(OpCode::GetAcl, &Request::GetAcl { path: path.as_str().into() });
            assert_eq!(err, 0, "getACL {path}");
            let list = read_acls(&mut Reader::new(&acl)).expect("an ACL");
            node.extend(format!("{list:?}").bytes());
            let request = Request::GetChildren { path: path.as_str().into(), watch: false, with_stat: false };
            let (err, children) = self.ask(OpCode::GetChildren, &request);
            assert_eq!(err, 0, "ls {path}");
            let names = Reader::new(&children).vector(|r| r.required_string("name").map(|s| s.into_owned()));
            for name in names.expect("names").unwrap_or_default() {
                todo.push(if path == "/" { format!("/{name}") } else { format!("{path}/{name}") });
            }
            found.insert(path, node);
        }
        found
    }

    /// Sends `n` random writes. Some of them are expected to fail.
    pub fn churn(&mut self, rng: &mut Rng, n: usize, stage: OperationSet) {
        for _ in 0..n {
            let path = random_path(rng);
            let data = vec![b'd'; rng.below(300)];
            let acl = [open_acl(), creator_only_acl(), vec![Acl::read_only(), creator_only_acl().remove(0)]]
                [rng.below(3)]
            .clone();
            match rng.below(if stage == OperationSet::V39 { 13 } else { 9 }) {
                0..=2 => self.ask(OpCode::Create, &create(CreateKind::Create, &path, &data, 0, acl)),
                3 => self.ask(
                    OpCode::Create,
                    &create(CreateKind::Create, &format!("{path}-"), &data, 2, open_acl()),
                ),
                4 | 5 => {
                    let request = Request::SetData { path: path.into(), data: Some(&data), version: -1 };
                    self.ask(OpCode::SetData, &request)
                }
                6 => self.ask(OpCode::Delete, &Request::Delete { path: path.into(), version: -1 }),
                7 => self.ask(OpCode::SetAcl, &Request::SetAcl { path: path.into(), acl, version: -1 }),
                8 => {
                    let parts = vec![
                        MultiOp {
                            op: OpCode::Create,
                            request: create(CreateKind::Create, &path, &data, 0, open_acl()),
                        },
                        MultiOp {
                            op: OpCode::SetData,
                            request: Request::SetData { path: "/a".into(), data: Some(b"m"), version: -1 },
                        },
                        MultiOp {
                            op: OpCode::Check,
                            request: Request::Check { path: "/a".into(), version: rng.below(9) as i32 - 1 },
                        },
                    ];
                    self.ask(OpCode::Multi, &Request::Multi(parts))
                }
                9 => self.ask(OpCode::Create2, &create(CreateKind::Create2, &path, &data, 0, acl)),
                10 => self.ask(OpCode::CreateContainer, &create(CreateKind::Container, &path, &data, 4, acl)),
                11 => self.ask(OpCode::CreateTtl, &create(CreateKind::Ttl(3_600_000), &path, &data, 5, acl)),
                _ => self.quota(rng),
            };
        }
    }

    /// Sets a quota on a top-level znode, in the way that zkCli.sh does.
    fn quota(&mut self, rng: &mut Rng) -> (i32, Vec<u8>) {
        let top = format!("/zookeeper/quota/{}", ["a", "b", "c"][rng.below(3)]);
        self.ask(OpCode::Create, &create(CreateKind::Create, &top, b"", 0, open_acl()));
        let limits = format!("{top}/zookeeper_limits");
        let stats = format!("{top}/zookeeper_stats");
        self.ask(OpCode::Create, &create(CreateKind::Create, &limits, b"count=5000,bytes=-1", 0, open_acl()));
        self.ask(OpCode::Create, &create(CreateKind::Create, &stats, b"count=0,bytes=0", 0, open_acl()))
    }
}

fn open_acl() -> Vec<Acl> {
    vec![Acl::open()]
}

fn creator_only_acl() -> Vec<Acl> {
    vec![Acl { perms: 31, id: Id::new("auth", "") }]
}

fn random_path(rng: &mut Rng) -> String {
    let mut path = format!("/{}", ["a", "b", "c", "d"][rng.below(4)]);
    for _ in 0..rng.below(3) {
        path += ["/x", "/y", "/\u{e9}\u{4e2d}", "/node"][rng.below(4)];
    }
    path
}

fn create(kind: CreateKind, path: &str, data: &[u8], flags: i32, acl: Vec<Acl>) -> Request<'static> {
    let data: &'static [u8] = Box::leak(data.to_vec().into_boxed_slice());
    Request::Create { kind, path: path.to_owned().into(), data: Some(data), acl, flags }
}
