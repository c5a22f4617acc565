//! Checks a write against the tree and all uncommitted writes, and makes its transaction (`PrepRequestProcessor`).
//!
//! # Invariants
//!
//! * The checks run in ZooKeeper's order, because that decides which error a client sees.
//! * A failed operation still takes a zxid and logs an error transaction. The exceptions are a single operation that cannot
//!   be decoded, and a write that finds the disk full.
//! * Admission changes only [`OutstandingChanges`] and the tracker's marks of closing sessions.

mod changes;
mod close;
mod create;
mod multi;
mod reconfig;
mod room;
mod txn_pool;
mod update;

pub(super) use changes::OutstandingChanges;
pub(super) use close::OpenClose;
pub(super) use multi::OpenMulti;
pub use reconfig::Standing;
pub(super) use room::Room;
pub(super) use txn_pool::TxnPool;

use super::config::ReplicaConfig;
use super::observe::{Event, Observe};
use super::store::Store;
use super::subtree_limits::Growth;
use crate::auth::rules::rule;
use crate::auth::{AclChecks, Caller, fix_up, is_super};
use crate::error::Code;
use crate::jute::Reader;
use crate::proto::{OpCode, Request};
use crate::session::Tracker;
use crate::tree::AclList;
use crate::txn::{DIGEST_VERSION, Record, SubTxn, Txn, TxnDigest, TxnHeader, kind};
use crate::types::{Acl, Id, SessionId, Zxid, mutant, path};
use bytes::Bytes;
use changes::Mark;
use std::cell::OnceCell;

/// The state that one transaction is checked against, and the request that it is for.
pub(super) struct Admission<'a> {
    pub config: &'a ReplicaConfig,
    pub store: &'a Store,
    pub observer: &'a dyn Observe,
    pub sessions: &'a mut Tracker,
    pub outstanding: &'a mut OutstandingChanges,
    /// Memory for the transaction.
    pub txn_pool: &'a mut TxnPool,
    pub session: SessionId,
    /// The cached result of [`Admission::check_session`], so that all parts of a multi get the same one.
    pub checked: OnceCell<Result<(), Refusal>>,
    pub identities: &'a [Id],
    pub checks: &'a AclChecks,
    pub room: Room,
    /// Whether another server than the one that sent the request owns the session.
    pub moved: bool,
    /// Whether this server is the leader of an ensemble.
    pub leads: bool,
    pub xid: i32,
    pub zxid: Zxid,
    pub wall_ms: i64,
    /// Whether data may be added. False while the disk is full.
    pub growth: bool,
    /// What reconfigurations are checked against; `None` on a standalone server.
    pub standing: Option<&'a mut Standing>,
}

/// The error with which an operation is refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Refusal(pub Code);

impl From<Code> for Refusal {
    fn from(code: Code) -> Refusal {
        Refusal(code)
    }
}

/// The disk is full. This is answered without a transaction, which would itself need space.
const NO_ROOM: Refusal = Refusal(Code::SystemError);

/// The result of admission.
pub(super) enum Admitted {
    /// Log this; an error transaction carries its code in the body.
    Txn(Record),
    /// Reply this; no zxid was taken.
    Refused(Code),
    /// A multi needs more steps ([`Admission::resume`]); nothing else may be admitted before.
    Open(Box<OpenMulti>),
}

impl Admission<'_> {
    /// Admits a client's write.
    pub fn admit(&mut self, op: OpCode, record: &Bytes) -> Admitted {
        self.checks.forget_verdicts();
        if op == OpCode::Multi {
            return self.multi(record);
        }
        match Request::decode(op, &mut Reader::new(record)) {
            Err(_) => Admitted::Refused(Code::MarshallingError),
            Ok(mut request) => match self.one(&mut request, record, None) {
                Ok(SubTxn { kind, txn }) => Admitted::Txn(self.record(kind, txn)),
                Err(NO_ROOM) => Admitted::Refused(NO_ROOM.0),
                Err(Refusal(code)) => Admitted::Txn(self.failed(code)),
            },
        }
    }

    /// Admits an operation of the server itself, or of session life.
    pub fn admit_own(&mut self, kind: i32, txn: Txn) -> Record {
        self.record(kind, txn)
    }

    fn record(&self, kind: i32, txn: Txn) -> Record {
        let digest = self.outstanding.digest().map(|digest| TxnDigest { version: DIGEST_VERSION, digest });
        Record { header: self.header(kind), txn, digest }
    }

    /// An error transaction with this code.
    pub fn failed(&self, code: Code) -> Record {
        Record { header: self.header(kind::ERROR), txn: Txn::Error { err: code.number() }, digest: None }
    }

    /// Turns a refusal into an error transaction: a learner waits for one, whatever it has forwarded.
    pub fn logged_anyway(&self, admitted: Admitted) -> Admitted {
        match admitted {
            Admitted::Refused(code) => Admitted::Txn(self.failed(code)),
            other => other,
        }
    }

    fn header(&self, kind: i32) -> TxnHeader {
        TxnHeader { client_id: self.session.0, cxid: self.xid, zxid: self.zxid, time: self.wall_ms, kind }
    }

    /// Admits one operation, alone or as a part of the multi that `mark` belongs to. Takes the ACL out of `request`.
    fn one(
        &mut self,
        request: &mut Request<'_>,
        frame: &Bytes,
        mark: Option<&mut Mark>,
    ) -> Result<SubTxn, Refusal> {
        match request {
            Request::Create { kind, path, data, acl, flags } => {
                let new = create::New { kind: *kind, path, data: *data, flags: *flags };
                self.create(&new, std::mem::take(acl), frame, mark)
            }
            Request::Delete { path, version } => self.delete(path, *version, mark),
            Request::SetData { path, data, version } => self.set_data(path, *data, *version, frame, mark),
            Request::SetAcl { path, acl, version } => self.set_acl(path, std::mem::take(acl), *version, mark),
            Request::Check { path, version } => self.check(path, *version),
            Request::Reconfig { joining, leaving, members, config_id } => {
                self.reconfig(&reconfig::ReconfigRequest {
                    joining: joining.as_deref(),
                    leaving: leaving.as_deref(),
                    members: members.as_deref(),
                    config_id: *config_id,
                })
            }
            _ => Err(Code::MarshallingError.into()),
        }
    }

    /// `SessionTracker.checkSession`. A leader takes a session that it does not know for expired,
    /// unless it may be a local one of another server (`LeaderSessionTracker.checkSession`).
    fn check_session(&self) -> Result<(), Refusal> {
        *self.checked.get_or_init(|| self.look_up_session())
    }

    fn look_up_session(&self) -> Result<(), Refusal> {
        match self.sessions.get(self.session) {
            Some(s) if s.is_closing => Err(Code::SessionExpired.into()),
            Some(_) if self.moved => Err(Code::SessionMoved.into()),
            Some(_) => Ok(()),
            None if !self.leads => Err(Code::UnknownSession.into()),
            None if self.config.local_sessions && !self.is_from_here() => Ok(()),
            None => Err(Code::SessionExpired.into()),
        }
    }

    /// The owner of an ephemeral must be a global session (`checkGlobalSession`).
    fn check_owner(&self) -> Result<(), Refusal> {
        let unknown = self.leads && self.sessions.get(self.session).is_none();
        if unknown && !mutant::on("upgrade-untold") {
            return Err(Code::SessionExpired.into());
        }
        self.check_session()
    }

    /// Whether this server made the session's id.
    fn is_from_here(&self) -> bool {
        self.session.0.to_be_bytes()[0] == self.config.server_id
    }

    fn caller(&self) -> Caller<'_> {
        Caller { providers: &self.config.providers, identities: self.identities }
    }

    /// The ACL that is stored for a client's list. The most common list is not copied.
    fn fix_up(&mut self, list: Vec<Acl>) -> Result<Vec<Acl>, Refusal> {
        let acl = match list.as_slice() {
            [only] if only.id.scheme == "world" && only.id.id == "anyone" => list,
            _ => {
                let mut expansion = self.config.max_request;
                fix_up(&list, self.caller(), &mut expansion).map_err(|_| Code::InvalidAcl)?
            }
        };
        self.room.reserve_acl(self.config, &acl)?;
        Ok(acl)
    }

    /// Fails unless the ACL gives the caller the permission that `op` needs.
    fn require(&self, list: &AclList, op: OpCode) -> Result<(), Refusal> {
        if self.checks.any_of(list, rule(op).bits(), self.caller()) {
            Ok(())
        } else {
            Err(Code::NoAuth.into())
        }
    }

    fn quota(&self, path: &str, bytes: i64, count: i64) -> Result<(), Refusal> {
        let growth = Growth { znodes: count, bytes };
        let pending = &self.outstanding.growth;
        if let Some(excess) = self.config.subtree_limits.excess(&self.store.tree, pending, path, growth)
            && !is_super(self.identities)
        {
            self.observer.note(&Event::QuotaExceeded(&excess));
            return Err(Code::QuotaExceeded.into());
        }
        if !self.config.enforce_quota || mutant::on("quota-ignored") {
            return Ok(());
        }
        for excess in &self.store.tree.quota_excess(path, bytes, count) {
            self.observer.note(&Event::QuotaExceeded(excess));
            if excess.hard {
                return Err(Code::QuotaExceeded.into());
            }
        }
        Ok(())
    }

    /// Counts a write that has passed all checks against the limits of its subtrees.
    fn record_growth(&mut self, path: &str, bytes: i64, znodes: i64) {
        let growth = Growth { znodes, bytes };
        self.config.subtree_limits.record(
            &self.store.tree,
            &mut self.outstanding.growth,
            self.zxid,
            path,
            growth,
        );
    }

    fn may_grow(&self) -> Result<(), Refusal> {
        if self.growth { Ok(()) } else { Err(NO_ROOM) }
    }
}

/// The last slash must exist and the path must not contain NUL; validity is checked later,
/// after the parent's existence and ACL (`validatePathForCreate`). The root's parent is "".
fn parent_of(path: &str) -> Result<&str, Refusal> {
    match path.rfind('/') {
        Some(at) if !path.contains('\0') => Ok(&path[..at]),
        _ => Err(Code::BadArguments.into()),
    }
}

fn valid(path: &str) -> Result<(), Refusal> {
    path::validate(path).map_err(|_| Refusal(Code::BadArguments))
}

/// Checks the expected version, where -1 matches any, and returns the next one. It wraps as Java's `int` does.
fn next_version(current: i32, expected: i32) -> Result<i32, Refusal> {
    if expected != -1 && expected != current {
        return Err(Code::BadVersion.into());
    }
    Ok(current.wrapping_add(1))
}

/// A client's data, sharing its frame.
fn share(frame: &Bytes, data: Option<&[u8]>) -> Option<Bytes> {
    data.map(|d| if d.is_empty() { Bytes::new() } else { frame.slice_ref(d) })
}
