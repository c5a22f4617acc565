//! Audit records for writes whose result is not known.
//!
//! A transaction identifies its client only by session id and xid, so only the member that the client is
//! connected to knows the user. That member normally records a write when it applies the transaction.
//! However, a write can still be committed after the member has lost its leader or has been killed. Two kinds
//! of record cover these cases:
//!
//! * [`Operation::WriteRequest`] is recorded before the write reaches the replica. With `audit.required`, the
//!   write does not proceed until this record is on disk.
//! * [`Operation::WriteUnconfirmed`] is recorded when the replica stops waiting for a write that it has proposed
//!   or forwarded.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;

use super::conn::Conn;
use super::observe::Observe;
use super::shared::Shared;
use crate::auth::Identities;
use crate::error::Code;
use crate::limits::AUDITED_PARTS_PER_RECORD;
use crate::proto::{MultiCursor, OpCode, Request as Decoded};
use crate::types::CreateMode;
use crate::types::audit_event::{AuditSubject, AuditedPart, Decision, Operation, Outcome};

/// Returns the operation under which a request with this op code is audited.
pub fn operation_of(op: OpCode) -> Operation {
    match op {
        OpCode::Create | OpCode::Create2 | OpCode::CreateContainer | OpCode::CreateTtl => Operation::Create,
        OpCode::Delete | OpCode::DeleteContainer => Operation::Delete,
        OpCode::SetData => Operation::SetData,
        OpCode::SetAcl => Operation::SetAcl,
        OpCode::Multi => Operation::Multi,
        OpCode::Reconfig => Operation::Reconfig,
        OpCode::GetData => Operation::GetData,
        OpCode::Exists => Operation::Exists,
        OpCode::GetChildren | OpCode::GetChildren2 | OpCode::GetAllChildrenNumber | OpCode::GetEphemerals => {
            Operation::GetChildren
        }
        OpCode::GetAcl => Operation::GetAcl,
        OpCode::Check => Operation::Check,
        OpCode::MultiRead => Operation::MultiRead,
        OpCode::Sync => Operation::Sync,
        OpCode::CheckWatches
        | OpCode::RemoveWatches
        | OpCode::AddWatch
        | OpCode::SetWatches
        | OpCode::SetWatches2 => Operation::Watch,
        OpCode::WhoAmI => Operation::WhoAmI,
        OpCode::CreateSession => Operation::Connect,
        OpCode::CloseSession => Operation::Close,
        OpCode::Auth | OpCode::Sasl => Operation::Authenticate,
        OpCode::Ping => Operation::Other,
    }
}

/// Describes the client for an audit record: its session, address and identities.
pub(super) fn who<'a>(conn: &Conn, identities: &'a Identities) -> AuditSubject<'a> {
    AuditSubject {
        session: Some(conn.session_id()),
        address: Some(conn.peer.ip()),
        identities,
        ..AuditSubject::default()
    }
}

/// Returns the operation under which a part of a multi is audited.
pub(super) fn part_operation(request: &Decoded<'_>) -> Operation {
    match request {
        Decoded::Create { .. } => Operation::Create,
        Decoded::Delete { .. } => Operation::Delete,
        Decoded::SetData { .. } => Operation::SetData,
        _ => Operation::Check,
    }
}

pub(super) fn mode_of(request: &Decoded<'_>) -> Option<CreateMode> {
    match request {
        Decoded::Create { flags, .. } => CreateMode::from_flags(*flags),
        _ => None,
    }
}

pub(super) fn part_of<'a>(request: &'a Decoded<'_>, code: Code) -> AuditedPart<'a> {
    AuditedPart { operation: part_operation(request), path: request.path().unwrap_or_default(), code }
}

/// Adds the path, create mode and ACL from `request` to the decision.
pub(super) fn with_request<'a>(decision: Decision<'a>, request: &'a Decoded<'_>) -> Decision<'a> {
    let acl = if let Decoded::SetAcl { acl, .. } = request { Some(acl.as_slice()) } else { None };
    Decision { path: request.path(), mode: mode_of(request), acl, ..decision }
}

/// A client's request that changes znodes or the configuration.
pub(super) struct ClientWrite<'a> {
    pub conn: &'a Conn,
    pub op: OpCode,
    pub xid: i32,
    /// The bytes after the request header.
    pub record: &'a [u8],
    pub identities: &'a Identities,
}

impl ClientWrite<'_> {
    /// Reports the request as a decision with the operation `kind`. A multi is split into as many decisions
    /// as its parts need.
    pub(crate) fn describe(&self, kind: Operation, mut report: impl FnMut(&Decision<'_>)) {
        let cxid = format!("{:#x}", self.xid);
        let extra = [("request", operation_of(self.op).record_name()), ("cxid", cxid.as_str())];
        let decision = Decision::new(who(self.conn, self.identities), kind, Code::Ok, 0);
        let base = Decision { outcome: Outcome::Invoked, extra: &extra, ..decision };
        if self.op == OpCode::Multi {
            return self.describe_parts(base, report);
        }
        let request = Decoded::of_record(self.op, self.record);
        report(&request.as_ref().map_or(base, |request| with_request(base, request)));
    }

    /// Reports the parts of a multi, at most `AUDITED_PARTS_PER_RECORD` per decision. `check` parts are left
    /// out because they change nothing.
    fn describe_parts(&self, base: Decision<'_>, mut report: impl FnMut(&Decision<'_>)) {
        let mut cursor = MultiCursor::default();
        // A malformed multi has no effect, so it is safe to stop at the first part that cannot be decoded.
        let mut changes = std::iter::from_fn(|| cursor.next(self.record).ok().flatten())
            .map(|part| part.request)
            .filter(|request| part_operation(request) != Operation::Check)
            .fuse();
        loop {
            let requests: Vec<_> = changes.by_ref().take(AUDITED_PARTS_PER_RECORD).collect();
            if requests.is_empty() {
                return;
            }
            let parts: Vec<_> = requests.iter().map(|request| part_of(request, Code::Ok)).collect();
            report(&Decision { parts: &parts, ..base });
        }
    }
}

/// A proposed or forwarded write whose result still has to be audited.
///
/// Dropping this value before [`AuditedWrite::set_result_recorded`] was called reports the write as
/// unconfirmed. The replica can abandon a request in many places, and reporting in `Drop` covers all of them.
pub(super) struct AuditedWrite {
    /// The bytes after the request header.
    pub record: Bytes,
    /// The connection's identities when the request arrived.
    pub identities: Identities,
    conn: Arc<Conn>,
    op: OpCode,
    xid: i32,
    observer: Arc<dyn Observe>,
    has_result: AtomicBool,
}

impl AuditedWrite {
    /// Returns `None` if auditing is disabled, or for a `closeSession`, which is audited separately.
    #[inline]
    pub(crate) fn new(
        shared: &Shared,
        conn: &Arc<Conn>,
        op: OpCode,
        xid: i32,
        record: &Bytes,
        identities: &Identities,
    ) -> Option<Box<AuditedWrite>> {
        (shared.audited() && op != OpCode::CloseSession).then(|| {
            Box::new(AuditedWrite {
                record: record.clone(),
                identities: identities.clone(),
                conn: Arc::clone(conn),
                op,
                xid,
                observer: Arc::clone(&shared.observer),
                has_result: AtomicBool::new(false),
            })
        })
    }

    /// Prevents the write from being reported as unconfirmed when this value is dropped.
    pub(crate) fn set_result_recorded(&self) {
        self.has_result.store(true, Ordering::Relaxed);
    }
}

impl Drop for AuditedWrite {
    fn drop(&mut self) {
        if *self.has_result.get_mut() {
            return;
        }
        let write = ClientWrite {
            conn: &self.conn,
            op: self.op,
            xid: self.xid,
            record: &self.record,
            identities: &self.identities,
        };
        write.describe(Operation::WriteUnconfirmed, |decision| {
            self.observer.decided(Some(&self.conn), decision)
        });
    }
}

impl std::fmt::Debug for AuditedWrite {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AuditedWrite").field("op", &self.op).field("xid", &self.xid).finish_non_exhaustive()
    }
}
