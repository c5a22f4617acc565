//! Reports applied writes and refused requests to the audit trail.
//!
//! Each report is a [`Decision`], which the observer turns into an audit record. As in ZooKeeper's
//! `AuditHelper`, a successful multi gets one record for each part other than a `check`, and a failed multi
//! gets a single record.
//!
//! # Invariants
//!
//! * The replica calls this module only if auditing is enabled ([`Shared::audited`]).
//! * A decision is reported before its reply is queued, so that the connection can hold back the reply until
//!   the record is on disk.

use super::audited_write::{
    AuditedWrite, ClientWrite, mode_of, operation_of, part_of, part_operation, who, with_request,
};
use super::conn::Conn;
use super::read::ask::{IdentitySource, ReadRequest};
use super::refusal::Refusal;
use super::request::{Origin, PendingTxn, Request, TxnSource};
use super::shared::Shared;
use crate::error::Code;
use crate::limits::AUDITED_PARTS_PER_RECORD;
use crate::proto::{CreateKind, EventKind, MultiCursor, MultiOp, OpCode, Request as Decoded};
use crate::tree::{AclList, NodeChange, Tree, TxnResult};
use crate::txn::{Record, SubTxn, Txn, TxnHeader, kind};
use crate::types::SessionId;
use crate::types::audit_event::{AuditSubject, Decision, Operation, Outcome};

/// Maximum number of operations listed in the audit record of a failed multi. For a larger multi, the record
/// lists a range that includes the failed operation.
const AUDITED_PARTS: usize = 1000;

/// Returns the ACL that a `setACL` transaction is about to replace, or `None` for any other transaction.
pub(super) fn acl_before_txn(tree: &Tree, txn: &Txn) -> Option<AclList> {
    let Txn::SetAcl { path, .. } = txn else { return None };
    tree.get(path).map(|node| node.acl().clone())
}

/// Reports an applied transaction. The parts of a successful multi are reported by [`parts_applied`] instead.
pub(super) fn applied(
    shared: &Shared,
    pending: &PendingTxn,
    applied: &TxnResult,
    changes: &[NodeChange<'_>],
    acl_before: Option<&[crate::types::Acl]>,
) {
    let PendingTxn { record, source, .. } = pending;
    if let Txn::CloseSession { paths } = &record.txn {
        let listed = paths.iter().flatten().map(String::as_str);
        return ephemerals(shared, &record.header, listed, changes);
    }
    let origin = match source {
        TxnSource::Client(origin) => origin,
        TxnSource::Own => return report_server_write(shared, record, applied),
        // Only the member that the client is connected to knows the user, so that member writes the record.
        TxnSource::Remote | TxnSource::Queued | TxnSource::SessionResume(..) | TxnSource::Barrier(_) => {
            return;
        }
    };
    let Some(asked) = &origin.audited else { return };
    // Otherwise, dropping the `AuditedWrite` would report the write as unconfirmed.
    asked.set_result_recorded();
    let base = base_decision(origin, asked, &record.header);
    match &record.txn {
        Txn::Multi(_) if has_failed(&applied.parts) => {
            report_failed_multi(shared, &origin.conn, base, &asked.record, refusal_of(applied))
        }
        // `parts_applied` has already reported each part.
        Txn::Multi(_) => {}
        Txn::Error { err } => {
            let code = Code::from_number(*err).unwrap_or(Code::SystemError);
            report_failure(shared, &origin.conn, base, origin.op, &asked.record, Refusal::Request(code));
        }
        txn => {
            let request = decode_request(origin.op, &asked.record);
            report_write(shared, origin, base, txn, request.as_ref(), applied.code, acl_before);
        }
    }
}

/// Reports the parts of a multi that have just been applied.
///
/// A long multi is applied in several steps. The cursor `recorded` tracks the position in the client's request
/// from one call to the next.
pub(super) fn parts_applied(
    shared: &Shared,
    pending: &PendingTxn,
    recorded: &mut MultiCursor,
    parts: &[SubTxn],
    results: &[(i32, TxnResult)],
) {
    let header = &pending.record.header;
    let Some(origin) = pending.origin() else { return };
    // A failed multi is reported as a whole by `applied`.
    let Some(asked) = origin.audited.as_ref().filter(|_| !has_failed(results)) else { return };
    let base = base_decision(origin, asked, header);
    for (part, (_, result)) in parts.iter().zip(results) {
        let Ok(Some(MultiOp { request, .. })) = recorded.next(&asked.record) else { break };
        let operation = part_operation(&request);
        if operation != Operation::Check {
            let base =
                Decision { operation, zookeeper_logs_mode: java_records_mode(&part.txn, &request), ..base };
            report_write(shared, origin, base, &part.txn, Some(&request), result.code, None);
        }
    }
}

/// Returns a decision with the fields that all records of this transaction share: user, operation and zxid.
fn base_decision<'a>(origin: &Origin, asked: &'a AuditedWrite, header: &TxnHeader) -> Decision<'a> {
    let who = who(&origin.conn, &asked.identities);
    Decision { zxid: Some(header.zxid), ..Decision::new(who, operation_of(origin.op), Code::Ok, 0) }
}

/// Returns whether a multi failed. Every result of a failed multi is an error, so it is enough to check the
/// first one.
fn has_failed(results: &[(i32, TxnResult)]) -> bool {
    results.first().is_some_and(|(of, _)| *of == kind::ERROR)
}

/// Reports a single write, or one part of a successful multi.
fn report_write(
    shared: &Shared,
    origin: &Origin,
    base: Decision<'_>,
    txn: &Txn,
    request: Option<&Decoded<'_>>,
    code: Code,
    acl_before: Option<&[crate::types::Acl]>,
) {
    let recorded = Decision { code, outcome: Outcome::of(code), ..base };
    let report = |decision: &Decision<'_>| shared.decided(Some(&origin.conn), decision);
    match txn {
        Txn::Create(new) | Txn::CreateTtl(new, _) | Txn::CreateContainer(new) => {
            let acl_after = (code == Code::Ok).then_some(new.acl.as_slice());
            let mode = request.and_then(mode_of);
            report(&Decision { mode, acl_after, ..recorded.at(&new.path) });
        }
        Txn::SetAcl { path, acl, .. } => {
            // The record contains both the ACL that the client sent and the one that was stored. They can
            // differ, for example because admission expands `auth` entries.
            let asked = match request {
                Some(Decoded::SetAcl { acl, .. }) => acl,
                _ => acl,
            };
            let acl_after = (code == Code::Ok).then_some(acl.as_slice());
            report(&Decision { acl: Some(asked), acl_before, acl_after, ..recorded.at(path) });
        }
        Txn::Delete { path } | Txn::SetData { path, .. } => report(&recorded.at(path)),
        Txn::CreateSession { .. }
        | Txn::CloseSession { .. }
        | Txn::Check { .. }
        | Txn::Error { .. }
        | Txn::Multi(_) => {}
    }
}

/// Finds the part that made an applied multi fail.
fn refusal_of(applied: &TxnResult) -> Refusal {
    let mut codes = applied.parts.iter().map(|(_, result)| result.code).enumerate();
    // The parts before the failed one have the code `Ok`, and those after it have `RuntimeInconsistency`.
    let culprit = codes.find(|(_, code)| !matches!(code, Code::Ok | Code::RuntimeInconsistency));
    let (index, code) = culprit.unwrap_or((0, Code::RuntimeInconsistency));
    Refusal::of_operation(index, code)
}

/// Reports a failed multi as a single decision, which lists at most [`AUDITED_PARTS`] parts. The list always
/// includes the part that failed.
fn report_failed_multi(shared: &Shared, conn: &Conn, base: Decision<'_>, record: &[u8], refusal: Refusal) {
    let most = match refusal {
        // The multi may have been refused because its records would flood the audit files.
        Refusal::Request(Code::ThrottledOp | Code::QuotaExceeded) => 1,
        _ => AUDITED_PARTS,
    };
    let first = (refusal.failed_part() + 1).saturating_sub(most);
    let mut cursor = MultiCursor::default();
    let ops = std::iter::from_fn(|| cursor.next(record).ok().flatten());
    let ops: Vec<_> = ops.enumerate().skip(first).take(most).collect();
    let parts: Vec<_> =
        ops.iter().map(|(index, op)| part_of(&op.request, refusal.code_of_part(*index))).collect();
    let code = refusal.code();
    shared.decided(Some(conn), &Decision { code, outcome: Outcome::of(code), parts: &parts, ..base });
}

/// Returns whether ZooKeeper's audit log would show the create mode for this part of a multi.
///
/// ZooKeeper looks up the mode by the znode's final path, so it finds none for a sequential create. It does
/// not record one for a TTL create either.
fn java_records_mode(txn: &Txn, request: &Decoded<'_>) -> bool {
    match (txn, request) {
        (_, Decoded::Create { kind: CreateKind::Ttl(_), .. }) => false,
        (Txn::Create(new) | Txn::CreateContainer(new), Decoded::Create { path, .. }) => new.path == **path,
        _ => true,
    }
}

/// Reports a failed request. The details come from the request, because an error transaction contains only
/// the code.
fn report_failure(
    shared: &Shared,
    conn: &Conn,
    base: Decision<'_>,
    op: OpCode,
    record: &[u8],
    refusal: Refusal,
) {
    let code = refusal.code();
    if op == OpCode::Multi && code != Code::MarshallingError {
        return report_failed_multi(shared, conn, base, record, refusal);
    }
    let decision = Decision { code, outcome: Outcome::of(code), ..base };
    let request = decode_request(op, record);
    shared.decided(Some(conn), &request.as_ref().map_or(decision, |request| with_request(decision, request)));
}

/// Calls `report` with the audit decisions that must be recorded before `request` is passed to the replica. Does
/// nothing if the request is neither a write nor a `closeSession`.
pub fn describe_write(request: &Request, report: impl FnMut(&Decision<'_>)) {
    // A refused write cannot take effect, so the record of its refusal is enough.
    if request.refusal.is_some() {
        return;
    }
    let Some(op) = request.op.filter(|op| op.is_ordered() && *op != OpCode::Sync) else { return };
    let write = ClientWrite {
        conn: &request.conn,
        op,
        xid: request.xid,
        record: &request.record,
        identities: &request.identities,
    };
    write.describe(Operation::WriteRequest, report);
}

/// Reports a request that is refused without a transaction.
pub(super) fn refused(shared: &Shared, request: &Request, refusal: Refusal) {
    let Some(op) = request.op else { return };
    let base = Decision::new(who(&request.conn, &request.identities), operation_of(op), refusal.code(), 0);
    // A refused write or `sync` is always reported. Any other request is reported only for certain errors.
    if !op.is_ordered() && !base.is_audited() {
        return;
    }
    report_failure(shared, &request.conn, base, op, &request.record, refusal);
}

/// Decodes a request for its audit record. Returns `None` for a multi or a multi-read, which has no path,
/// mode or ACL of its own and can be expensive to decode.
fn decode_request(op: OpCode, record: &[u8]) -> Option<Decoded<'_>> {
    if matches!(op, OpCode::Multi | OpCode::MultiRead) { None } else { Decoded::of_record(op, record) }
}

/// Reports a read that failed, but only if it failed because access was denied.
pub(super) fn refused_read(shared: &Shared, ask: &ReadRequest<'_>, path: &str, code: Code) {
    denied_read(shared, ask, path, code, &[]);
}

fn denied_read(
    shared: &Shared,
    ask: &ReadRequest<'_>,
    path: &str,
    code: Code,
    extra: &[(&'static str, &str)],
) {
    let live;
    let identities = match ask.identity_source {
        IdentitySource::Captured(identities) => identities,
        IdentitySource::Current => {
            live = ask.conn.identities();
            &live
        }
    };
    let decision =
        Decision { extra, ..Decision::new(who(ask.conn, identities), operation_of(ask.op), code, 0) };
    if decision.is_audited() {
        shared.decided(Some(ask.conn), &if path.is_empty() { decision } else { decision.at(path) });
    }
}

/// Counts the denied parts of a request that reads many znodes.
///
/// The first [`AUDITED_PARTS_PER_RECORD`] denied parts get one record each. A final record gives the number
/// of the remaining ones.
#[derive(Debug, Default)]
pub(super) struct DeniedParts(usize);

impl DeniedParts {
    /// Reports a part that failed with `code`, if that code means that access was denied.
    pub(crate) fn refused(&mut self, shared: &Shared, part: &ReadRequest<'_>, path: &str, code: Code) {
        if Outcome::of(code) == Outcome::Denied {
            self.0 += 1;
            if self.0 <= AUDITED_PARTS_PER_RECORD {
                refused_read(shared, part, path, code);
            }
        }
    }

    /// Reports how many denied parts got no record of their own. Call this after the last part of the
    /// request.
    pub(crate) fn finish(&mut self, shared: &Shared, request: &ReadRequest<'_>) {
        let omitted = std::mem::take(&mut self.0).saturating_sub(AUDITED_PARTS_PER_RECORD);
        if omitted > 0 {
            denied_read(shared, request, "", Code::NoAuth, &[("omitted", &omitted.to_string())]);
        }
    }
}

/// Reports the ephemerals that were deleted when their session closed, in the order of deletion.
///
/// `listed` yields the paths that the transaction names. A listed path that no longer existed is reported as
/// a failed delete, as in ZooKeeper's `DataTree.deleteNodes`.
pub(super) fn ephemerals<'p>(
    shared: &Shared,
    header: &TxnHeader,
    listed: impl Iterator<Item = &'p str>,
    changes: &[NodeChange<'_>],
) {
    let session = Some(SessionId(header.client_id));
    let operation = Operation::EphemeralDelete;
    let zxid = Some(header.zxid);
    let report = |path: &str, code| {
        let who = AuditSubject { session, ..AuditSubject::default() };
        shared.decided(None, &Decision { zxid, ..Decision::new(who, operation, code, 0).at(path) });
    };
    let mut gone =
        changes.iter().filter(|change| change.kind == EventKind::Deleted).map(|c| &*c.path).peekable();
    // The tree deletes the listed paths first and in order, so a single pass matches them with the changes.
    for path in listed {
        let done = gone.next_if(|gone| *gone == path).is_some();
        report(path, if done { Code::Ok } else { Code::NoNode });
    }
    // The remaining deletions are ephemerals that the transaction did not list.
    gone.for_each(|path| report(path, Code::Ok));
}

/// Reports that the server itself deleted an empty container or an expired TTL znode, or restricted a new tree.
fn report_server_write(shared: &Shared, record: &Record, applied: &TxnResult) {
    let (operation, path, acl) = match &record.txn {
        Txn::Delete { path } => (Operation::Delete, path, None),
        Txn::SetAcl { path, acl, .. } => (Operation::SetAcl, path, Some(acl.as_slice())),
        _ => return,
    };
    let decision = Decision::new(AuditSubject::default(), operation, applied.code, 0).at(path);
    shared.decided(None, &Decision { zxid: Some(record.header.zxid), acl, acl_after: acl, ..decision });
}
