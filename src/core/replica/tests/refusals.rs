//! Tests that a refused multi has the same reply and audit record, whatever has refused it.

use super::ensemble::TestEnsemble;
use super::policies::configure;
use super::*;
use crate::proto::ErrorCodes;
use crate::txn::{Record, Txn, TxnHeader, encode, kind};
use crate::types::audit_event::{Decision, Operation};
use crate::types::capacity::{DataCapacity, MemoryDivision};
use crate::zab::Proposal;

const LATER: Code = Code::RuntimeInconsistency;

/// Records the path and the code of each part in the audit records of failed multis.
#[derive(Default)]
struct AuditedParts(Mutex<Vec<(String, Code)>>);

impl Observe for AuditedParts {
    fn note(&self, _: &Event<'_>) {}

    fn audits(&self) -> bool {
        true
    }

    fn decided(&self, _: Option<&Conn>, decision: &Decision<'_>) {
        if decision.operation == Operation::Multi {
            self.0.lock().extend(decision.parts.iter().map(|part| (part.path.to_owned(), part.code)));
        }
    }
}

/// Returns a multi that checks the root, creates `path`, and checks the root again.
pub(super) fn multi(path: &str) -> Request<'_> {
    let check = || MultiOp { op: OpCode::Check, request: Request::Check { path: "/".into(), version: -1 } };
    Request::Multi(vec![check(), MultiOp { op: OpCode::Create, request: create(path, 0) }, check()])
}

fn audited_node(adjust: impl FnOnce(&mut ReplicaConfig)) -> (ReplicaHarness, Arc<AuditedParts>) {
    let parts = Arc::new(AuditedParts::default());
    let node = |config, recovered, now, _| Replica::new(config, recovered, now, parts.clone());
    (ReplicaHarness::build(ReplicaConfig::standalone, node, adjust), parts)
}

/// Returns the code in the header of the only queued reply, and the codes of its results.
fn reply_codes(w: &mut ReplicaHarness, conn: &Conn) -> (i32, Vec<i32>) {
    let frames = w.frames(conn);
    let [frame] = &frames[..] else { panic!("{} frames", frames.len()) };
    let mut r = Reader::new(frame);
    (ReplyHeader::decode(&mut r).unwrap().err, result_codes(r.rest()))
}

#[test]
fn a_refused_operation_looks_as_if_an_acl_had_refused_it() {
    type Cause = fn(&mut ReplicaHarness, &Arc<Conn>);
    let acl: Cause = |w, conn| {
        let acl = vec![Acl { perms: perms::READ, ..Acl::open() }];
        assert_eq!(
            w.ask(conn, OpCode::SetAcl, &Request::SetAcl { path: "/".into(), acl, version: -1 }).0.err,
            0
        );
    };
    let policy: Cause = |w, _| configure(w, "policy.a.path=/a\npolicy.a.read=world:anyone");
    let disk: Cause = |w, _| w.replica.handle_storage(StorageState::Full);
    let memory: Cause = |w, _| {
        w.shared.config().memory.configure(Some(DataCapacity(1)));
        w.shared.config().memory.update(&MemoryDivision::of_limit(1 << 30));
    };
    for (cause, code, logged) in [
        (acl, Code::NoAuth, 1),
        (policy, Code::NoAuth, 0),
        (disk, Code::SystemError, 0),
        (memory, Code::SystemError, 0),
    ] {
        for parts_at_once in [1, 1000] {
            let (mut w, audited) = audited_node(|config| config.parts_at_once = parts_at_once);
            let conn = w.connect();
            cause(&mut w, &conn);
            let before = w.shared.store().tree.last_zxid();
            w.send(&conn, 1, OpCode::Multi, &multi("/a"));
            w.run_until_idle();
            assert_eq!(reply_codes(&mut w, &conn), (0, vec![0, code.number(), LATER.number()]));
            let parts =
                [("/", Code::Ok), ("/a", code), ("/", LATER)].map(|(path, code)| (path.to_owned(), code));
            assert_eq!(*audited.0.lock(), parts);
            assert_eq!(w.shared.store().tree.last_zxid().0, before.0 + logged);
        }
    }
}

#[test]
fn a_throttled_multi_has_its_error_in_the_header_too_and_a_short_audit_record() {
    for (codes, sent) in
        [(ErrorCodes::Current, Code::ThrottledOp), (ErrorCodes::Compatible, Code::OperationTimeout)]
    {
        let (mut w, audited) = audited_node(|config| config.error_codes = codes);
        let conn = w.connect();
        let mut body = [1, OpCode::Multi.number()].map(i32::to_be_bytes).concat();
        multi("/a").encode_record(&mut body);
        let accepted = accept(&w.shared, &conn, &body, w.now.mono, w.now, false);
        let Accepted::ToCore(Input::Request(mut request)) = accepted else { panic!("{accepted:?}") };
        assert!(request.throttle());
        w.replica.handle(Input::Request(request), w.now);
        assert_eq!(
            reply_codes(&mut w, &conn),
            (sent.number(), [sent, LATER, LATER].map(Code::number).into())
        );
        assert_eq!(*audited.0.lock(), [("/".to_owned(), Code::ThrottledOp)]);
    }
}

#[test]
fn a_failed_disk_refuses_a_multi_with_results() {
    let (mut w, audited) = audited_node(|_| {});
    let conn = w.connect();
    w.replica.handle_storage(StorageState::Failed);
    w.send(&conn, 1, OpCode::Multi, &multi("/a"));
    let codes = [Code::SystemError, LATER, LATER].map(Code::number);
    assert_eq!(reply_codes(&mut w, &conn), (codes[0], codes.into()));
    assert_eq!(audited.0.lock().len(), 3);
}

#[test]
fn a_follower_derives_the_results_if_its_leader_sends_only_an_error() {
    let mut e = TestEnsemble::plain(2);
    let conn = e.connect(1);
    e.send(1, &conn, 5, OpCode::Multi, &multi("/a"));
    let follower = &mut e.members[1];
    let zxid = Zxid(follower.shared.store().tree.last_zxid().0 + 1);
    let header = TxnHeader { client_id: conn.session_id().0, cxid: 5, zxid, time: 0, kind: kind::ERROR };
    let mut bytes = Vec::new();
    encode(&Record { header, txn: Txn::Error { err: Code::SystemError.number() }, digest: None }, &mut bytes);
    follower.replica.handle_proposal(&Proposal { zxid, bytes: bytes.into() }, follower.now).unwrap();
    follower.replica.handle_committed(zxid, follower.now);
    let codes = [Code::SystemError, LATER, LATER].map(Code::number);
    assert_eq!(reply_codes(follower, &conn), (codes[0], codes.into()));
}
