//! Reports every write and every refusal to the audit trail.
//!
//! # Invariants
//!
//! * Nothing here runs unless the server audits ([`Shared::audited`]).
//! * A decision is reported before its reply is queued, so the connection can wait for the record.
//! * As in ZooKeeper's `AuditHelper`, a successful multi has a record for each part other than a check, and a failed
//!   multi has one record.

use super::audited_write::{Asked, Write, mode_of, operation_of, part_of, part_operation, who, with_request};
use super::conn::Conn;
use super::read::ask::{Ask, Holder};
use super::request::{Origin, Pending, Request, Source};
use super::shared::Shared;
use crate::error::Code;
use crate::limits::{AUDITED_PARTS, AUDITED_PARTS_PER_RECORD};
use crate::proto::{CreateKind, EventKind, MultiCursor, MultiOp, OpCode, Request as Decoded};
use crate::tree::{AclList, Applied, Change, Tree};
use crate::txn::{Record, SubTxn, Txn, TxnHeader, kind};
use crate::types::SessionId;
use crate::types::decision::{Decision, Operation, Outcome, Who};

/// The ACL that a transaction is about to replace.
pub(super) fn acl_of(tree: &Tree, txn: &Txn) -> Option<AclList> {
    let Txn::SetAcl { path, .. } = txn else { return None };
    tree.get(path).map(|node| node.acl().clone())
}

/// Reports an applied transaction. The parts of a successful multi are reported by [`parts_applied`].
pub(super) fn applied(
    shared: &Shared,
    pending: &Pending,
    applied: &Applied,
    changes: &[Change<'_>],
    acl_before: Option<&[crate::types::Acl]>,
) {
    let Pending { record, source, .. } = pending;
    if let Txn::CloseSession { paths } = &record.txn {
        let listed = paths.iter().flatten().map(String::as_str);
        return ephemerals(shared, &record.header, listed, changes);
    }
    let origin = match source {
        Source::Client(origin) => origin,
        Source::Own => return own_delete(shared, record, applied),
        // The member that the client is connected to records it.
        Source::Elsewhere | Source::Queued | Source::Resumes(..) => return,
    };
    let Some(asked) = &origin.asked else { return };
    asked.set_result_recorded();
    let base = base(origin, asked, &record.header);
    let request = || request_of(origin.op, &asked.record);
    match &record.txn {
        Txn::Multi(_) if has_failed(&applied.parts) => failed_multi(shared, origin, base, asked, applied),
        Txn::Multi(_) => {}
        Txn::Error { err } => {
            let code = Code::from_number(*err).unwrap_or(Code::SystemError);
            failed(shared, &origin.conn, base, request().as_ref(), code);
        }
        txn => done(shared, origin, base, txn, request().as_ref(), applied.code, acl_before),
    }
}

/// Reports the next applied parts of a multi. `told` is their position in the request.
pub(super) fn parts_applied(
    shared: &Shared,
    pending: &Pending,
    told: &mut MultiCursor,
    parts: &[SubTxn],
    results: &[(i32, Applied)],
    changes: &[Change<'_>],
) {
    let header = &pending.record.header;
    let Some(origin) = pending.origin() else {
        if is_portion_of_an_end(header, parts) {
            ephemerals(shared, header, parts.iter().filter_map(deleted), changes);
        }
        return;
    };
    let Some(asked) = origin.asked.as_ref().filter(|_| !has_failed(results)) else { return };
    let base = base(origin, asked, header);
    for (part, (_, result)) in parts.iter().zip(results) {
        let Ok(Some(MultiOp { request, .. })) = told.next(&asked.record) else { break };
        let operation = part_operation(&request);
        if operation != Operation::Check {
            let base = Decision { operation, mode_in_java: tells_mode(&part.txn, &request), ..base };
            done(shared, origin, base, &part.txn, Some(&request), result.code, None);
        }
    }
}

fn base<'a>(origin: &Origin, asked: &'a Asked, header: &TxnHeader) -> Decision<'a> {
    let who = who(&origin.conn, &asked.identities);
    Decision { zxid: Some(header.zxid), ..Decision::new(who, operation_of(origin.op), Code::Ok, 0) }
}

/// All results of a failed multi are errors.
fn has_failed(results: &[(i32, Applied)]) -> bool {
    results.first().is_some_and(|(of, _)| *of == kind::ERROR)
}

/// One write that became a transaction, alone or as a part.
fn done(
    shared: &Shared,
    origin: &Origin,
    base: Decision<'_>,
    txn: &Txn,
    request: Option<&Decoded<'_>>,
    code: Code,
    acl_before: Option<&[crate::types::Acl]>,
) {
    let told = Decision { code, outcome: Outcome::of(code), ..base };
    let tell = |decision: &Decision<'_>| shared.decided(Some(&origin.conn), decision);
    match txn {
        Txn::Create(new) | Txn::CreateTtl(new, _) | Txn::CreateContainer(new) => {
            let acl_after = (code == Code::Ok).then_some(new.acl.as_slice());
            let mode = request.and_then(mode_of);
            tell(&Decision { mode, acl_after, ..told.at(&new.path) });
        }
        Txn::SetAcl { path, acl, .. } => {
            let asked = match request {
                Some(Decoded::SetAcl { acl, .. }) => acl,
                _ => acl,
            };
            let acl_after = (code == Code::Ok).then_some(acl.as_slice());
            tell(&Decision { acl: Some(asked), acl_before, acl_after, ..told.at(path) });
        }
        Txn::Delete { path } | Txn::SetData { path, .. } => tell(&told.at(path)),
        _ => {}
    }
}

/// A failed multi is one decision. It names [`AUDITED_PARTS`] parts at most, up to the one that failed.
fn failed_multi(shared: &Shared, origin: &Origin, base: Decision<'_>, asked: &Asked, applied: &Applied) {
    let codes = || applied.parts.iter().map(|(_, result)| result.code);
    let culprit = codes().enumerate().find(|(_, c)| !matches!(c, Code::Ok | Code::RuntimeInconsistency));
    let (at, code) = culprit.unwrap_or((0, Code::RuntimeInconsistency));
    let first = (at + 1).saturating_sub(AUDITED_PARTS);
    let mut cursor = MultiCursor::default();
    let ops = std::iter::from_fn(|| cursor.next(&asked.record).ok().flatten());
    let ops: Vec<_> = ops.zip(codes()).skip(first).take(AUDITED_PARTS).collect();
    let told: Vec<_> = ops.iter().map(|(op, code)| part_of(&op.request, *code)).collect();
    let decision = Decision { code, outcome: Outcome::of(code), parts: &told, ..base };
    shared.decided(Some(&origin.conn), &decision);
}

/// ZooKeeper finds the mode of a part by its final path, and records none for TTL parts.
fn tells_mode(txn: &Txn, request: &Decoded<'_>) -> bool {
    match (txn, request) {
        (_, Decoded::Create { kind: CreateKind::Ttl(_), .. }) => false,
        (Txn::Create(new) | Txn::CreateContainer(new), Decoded::Create { path, .. }) => new.path == **path,
        _ => true,
    }
}

/// Reports a failed write from its request, since an error transaction has no details.
fn failed(shared: &Shared, conn: &Conn, base: Decision<'_>, request: Option<&Decoded<'_>>, code: Code) {
    let decision = Decision { code, outcome: Outcome::of(code), ..base };
    shared.decided(Some(conn), &request.map_or(decision, |request| with_request(decision, request)));
}

/// If `request` is a write, describes it for the record that has to precede it.
pub fn describe_write(request: &Request, report: impl FnMut(&Decision<'_>)) {
    let Some(op) = request.op.filter(|op| op.is_ordered() && *op != OpCode::Sync) else { return };
    let write = Write {
        conn: &request.conn,
        op,
        xid: request.xid,
        record: &request.record,
        identities: &request.identities,
    };
    write.describe(Operation::WriteRequest, report);
}

/// Reports a request that is refused without a transaction.
pub(super) fn refused(shared: &Shared, request: &Request, code: Code) {
    let Some(op) = request.op else { return };
    let base = Decision::new(who(&request.conn, &request.identities), operation_of(op), code, 0);
    if !op.is_ordered() && !base.is_audited() {
        return;
    }
    failed(shared, &request.conn, base, request_of(op, &request.record).as_ref(), code);
}

/// What was asked. A multi has no path, mode or ACL of its own, and may be long: it is not read.
fn request_of(op: OpCode, record: &[u8]) -> Option<Decoded<'_>> {
    if matches!(op, OpCode::Multi | OpCode::MultiRead) { None } else { Decoded::of_record(op, record) }
}

/// A read got no answer. It is recorded only if it was denied.
pub(super) fn refused_read(shared: &Shared, ask: &Ask<'_>, path: &str, code: Code) {
    denied_read(shared, ask, path, code, &[]);
}

fn denied_read(shared: &Shared, ask: &Ask<'_>, path: &str, code: Code, extra: &[(&'static str, &str)]) {
    let live;
    let identities = match ask.holder {
        Holder::Held(identities) => identities,
        Holder::Live => {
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

/// The denied parts of one request that reads many znodes. The first [`AUDITED_PARTS_PER_RECORD`] are recorded one by
/// one, and one more record counts the rest.
#[derive(Debug, Default)]
pub(super) struct DeniedParts(usize);

impl DeniedParts {
    pub fn refused(&mut self, shared: &Shared, part: &Ask<'_>, path: &str, code: Code) {
        if Outcome::of(code) == Outcome::Denied {
            self.0 += 1;
            if self.0 <= AUDITED_PARTS_PER_RECORD {
                refused_read(shared, part, path, code);
            }
        }
    }

    /// The request has no more parts.
    pub fn finish(&mut self, shared: &Shared, request: &Ask<'_>) {
        let omitted = std::mem::take(&mut self.0).saturating_sub(AUDITED_PARTS_PER_RECORD);
        if omitted > 0 {
            denied_read(shared, request, "", Code::NoAuth, &[("omitted", &omitted.to_string())]);
        }
    }
}

/// Reports the ephemerals that were deleted with their session, in order. A path that the transaction lists but that
/// no longer existed is reported as failed (`DataTree.deleteNodes`).
pub(super) fn ephemerals<'p>(
    shared: &Shared,
    header: &TxnHeader,
    listed: impl Iterator<Item = &'p str>,
    changes: &[Change<'_>],
) {
    let session = Some(SessionId(header.client_id));
    let (operation, zxid) = (Operation::EphemeralDelete, Some(header.zxid));
    let tell = |path: &str, code| {
        let who = Who { session, ..Who::default() };
        shared.decided(None, &Decision { zxid, ..Decision::new(who, operation, code, 0).at(path) });
    };
    let mut gone =
        changes.iter().filter(|change| change.kind == EventKind::Deleted).map(|c| &*c.path).peekable();
    for path in listed {
        let done = gone.next_if(|gone| *gone == path).is_some();
        tell(path, if done { Code::Ok } else { Code::NoNode });
    }
    gone.for_each(|path| tell(path, Code::Ok));
}

/// Whether a leader of an earlier release made these deletes for a closing session with many ephemerals. The xids of
/// clients begin at 1.
fn is_portion_of_an_end(header: &TxnHeader, parts: &[SubTxn]) -> bool {
    header.client_id != 0 && header.cxid == 0 && parts.iter().all(|part| deleted(part).is_some())
}

fn deleted(part: &SubTxn) -> Option<&str> {
    if let Txn::Delete { path } = &part.txn { Some(path) } else { None }
}

/// Reports the server's own delete of a container or an expired TTL node.
fn own_delete(shared: &Shared, record: &Record, applied: &Applied) {
    if let Txn::Delete { path } = &record.txn {
        let zxid = Some(record.header.zxid);
        let decision = Decision::new(Who::default(), Operation::Delete, applied.code, 0).at(path);
        shared.decided(None, &Decision { zxid, ..decision });
    }
}
