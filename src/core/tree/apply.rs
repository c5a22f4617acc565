//! Applies transactions to the tree (ZooKeeper's `DataTree.processTxn`).
//!
//! Most transactions are applied with a single call to [`Tree::apply`]. A large multi, or the close of a
//! session with many ephemerals, can be applied in batches first, so that the caller can do other work in
//! between. A final call to [`Tree::apply`] then completes the transaction.
//!
//! # Invariants
//!
//! * A committed transaction never makes the server fail. An operation that cannot be carried out returns an
//!   error code, and has no side effects other than those it has in ZooKeeper.
//! * A multi is applied completely, or not at all if one of its operations is an error.
//! * The last zxid advances only when the whole transaction has been applied.
//! * While a transaction is partly applied (see [`Tree::is_at_txn_boundary`]), no other transaction and no
//!   snapshot may start.

use super::edit::NewNode;
use super::view::PathBuffer;
use super::{AclList, Tree};
use crate::error::Code;
use crate::limits::{BYTES_PER_UNIT, PARTS_AT_ONCE, PARTS_KEPT};
use crate::proto::EventKind;
use crate::txn::{CreateTxn, SubTxn, Txn, TxnHeader, kind};
use crate::types::mode::CONTAINER_OWNER;
use crate::types::{Owner, Stat, Zxid};
use std::borrow::Cow;
use std::ops::Range;

/// The result of applying a transaction (ZooKeeper's `ProcessTxnResult`).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TxnResult {
    /// `Code::Ok`, or the reason why the transaction failed.
    pub code: Code,
    /// The stat to include in the reply, for operations whose reply has one.
    pub stat: Option<Stat>,
    /// For a multi, the opcode and result of each operation. If the multi failed, every opcode is -1.
    pub parts: Vec<(i32, TxnResult)>,
}

impl TxnResult {
    fn code(code: Code) -> TxnResult {
        TxnResult { code, stat: None, parts: Vec::new() }
    }

    fn stat(result: Result<Stat, Code>) -> TxnResult {
        match result {
            Ok(stat) => TxnResult { code: Code::Ok, stat: Some(stat), parts: Vec::new() },
            Err(code) => TxnResult::code(code),
        }
    }
}

/// Progress of a partly applied multi.
#[derive(Debug)]
pub(super) struct MultiProgress {
    zxid: Zxid,
    /// Number of operations processed so far.
    done: usize,
    /// Whether any operation of the multi is an error. If so, none is applied.
    failed: bool,
    /// Whether the first error has been processed.
    after_error: bool,
    results: TxnResult,
}

/// Progress of a partly applied session close.
#[derive(Debug)]
pub(super) struct CloseProgress {
    zxid: Zxid,
    /// Number of the paths listed in the transaction that have been processed.
    listed: usize,
}

/// The result of one call to [`Tree::apply_close_batch`].
#[derive(Debug)]
pub(crate) struct CloseBatch<'t> {
    /// The paths from the transaction's list that this batch processed.
    pub listed: &'t [String],
    /// The sum of [`delete_cost`] over all paths that this batch processed, including those that the
    /// transaction does not list.
    pub cost: usize,
    /// Whether the session has no ephemerals left.
    pub is_last: bool,
}

/// Returns the cost, in work units, of deleting one ephemeral node when its session closes. Long paths cost
/// more, because no request size limits the total length of a session's ephemeral paths.
pub(crate) fn delete_cost(path: &str) -> usize {
    1 + path.len() / BYTES_PER_UNIT
}

/// A change to a znode that may trigger watches.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NodeChange<'t> {
    /// The type of event. A deletion is a single change, although it triggers both data and child watches.
    pub kind: EventKind,
    /// The path of the affected node.
    pub path: Cow<'t, str>,
    /// The ACL that determines which clients may be notified.
    pub acl: AclList,
    /// The zxid of the transaction that made the change.
    pub zxid: Zxid,
}

impl NodeChange<'_> {
    /// Returns a copy that does not borrow from the transaction.
    pub(crate) fn to_static(&self) -> NodeChange<'static> {
        let path = Cow::Owned(self.path.to_string());
        NodeChange { kind: self.kind, path, acl: self.acl.clone(), zxid: self.zxid }
    }
}

/// Collects the changes that a transaction makes.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Changes<'t> {
    /// The changes, in the order in which they must trigger watches.
    pub all: Vec<NodeChange<'t>>,
    discard: bool,
}

impl<'t> Changes<'t> {
    /// Creates a collector that discards all changes, for callers that have no watches to trigger.
    pub fn discarding() -> Changes<'t> {
        Changes { all: Vec::new(), discard: true }
    }

    /// Returns whether changes are being recorded.
    pub(super) fn is_recording(&self) -> bool {
        !self.discard
    }

    pub(super) fn push(&mut self, kind: EventKind, path: Cow<'t, str>, acl: AclList, zxid: Zxid) {
        if self.is_recording() {
            self.all.push(NodeChange { kind, path, acl, zxid });
        }
    }
}

impl Tree {
    /// Applies a transaction and appends the resulting changes to `changes`. If batches of this transaction
    /// have already been applied, this applies the remainder and completes it.
    pub fn apply<'t>(&mut self, h: &TxnHeader, txn: &'t Txn, changes: &mut Changes<'t>) -> TxnResult {
        // Spread the cleanup of finished snapshots over many transactions, so that no single write pays for
        // all of it.
        self.clean_up_snapshots();
        let applied = match txn {
            Txn::Multi(parts) => self.apply_parts(h, parts, usize::MAX, changes).results,
            Txn::CloseSession { paths } if self.close.is_some() => {
                self.apply_close_batch(h, paths.as_deref().unwrap_or_default(), usize::MAX, changes);
                self.close = None;
                TxnResult::code(Code::Ok)
            }
            _ => {
                assert!(self.is_at_txn_boundary(), "a transaction is applied in the middle of another one");
                self.apply_one(h, h.kind, txn, changes)
            }
        };
        if h.zxid > self.last_zxid {
            self.last_zxid = h.zxid;
        }
        self.log_digest(h.zxid);
        applied
    }

    /// Applies the next batch of at most `most` operations of a multi, and returns their index range and
    /// their results. After the last batch, the caller must complete the transaction with [`Tree::apply`].
    pub(crate) fn apply_multi_batch<'t>(
        &mut self,
        h: &TxnHeader,
        parts: &'t [SubTxn],
        most: usize,
        changes: &mut Changes<'t>,
    ) -> (Range<usize>, &[(i32, TxnResult)]) {
        let first = self.multi.as_ref().map_or(0, |multi| multi.done);
        let progress = self.apply_parts(h, parts, most, changes);
        let multi = self.multi.insert(progress);
        (first..multi.done, &multi.results.parts[first..])
    }

    /// Deletes ephemeral nodes of a closing session until their total cost reaches `most`. The paths listed
    /// in the transaction are deleted first, followed by any other ephemerals of the session. After the last
    /// batch, the caller must complete the transaction with [`Tree::apply`].
    pub(crate) fn apply_close_batch<'t>(
        &mut self,
        h: &TxnHeader,
        listed: &'t [String],
        most: usize,
        changes: &mut Changes<'t>,
    ) -> CloseBatch<'t> {
        assert!(self.multi.is_none(), "a close is applied in the middle of a multi");
        let mut progress = self.close.take().unwrap_or(CloseProgress { zxid: h.zxid, listed: 0 });
        assert_eq!(progress.zxid, h.zxid, "a close is applied in the middle of another one");
        // A long list from an Oxkeeper leader is usually in the order of the IDs too.
        self.store.prefetch(self.owners.of_session(h.client_id).take(most.min(PARTS_AT_ONCE)));
        let first = progress.listed;
        let mut cost = 0;
        let mut paths = PathBuffer::default();
        while cost < most {
            if let Some(path) = listed.get(progress.listed) {
                progress.listed += 1;
                // A listed path may no longer exist.
                let _ = self.delete(path, h.zxid, changes);
                cost += delete_cost(path);
            } else if let Some(path) = self.delete_first_ephemeral(h.client_id, &mut paths, h.zxid, changes) {
                cost += delete_cost(path);
            } else {
                break;
            }
        }
        let is_last = progress.listed == listed.len() && self.owners.first_of(h.client_id).is_none();
        let listed = &listed[first..progress.listed];
        self.close = Some(progress);
        CloseBatch { listed, cost, is_last }
    }

    /// Returns whether the tree is exactly the state after [`Tree::last_zxid`], with no later transaction
    /// partly applied.
    #[inline]
    pub fn is_at_txn_boundary(&self) -> bool {
        self.multi.is_none() && self.close.is_none()
    }

    /// Takes a result that the caller no longer needs, so that its allocation can be reused for the next
    /// multi.
    pub(crate) fn recycle_result(&mut self, applied: TxnResult) {
        let mut parts = applied.parts;
        if parts.capacity() <= PARTS_KEPT && parts.capacity() > self.spare_parts.capacity() {
            parts.clear();
            self.spare_parts = parts;
        }
    }

    #[inline(always)]
    fn apply_one<'t>(&mut self, h: &TxnHeader, k: i32, txn: &'t Txn, changes: &mut Changes<'t>) -> TxnResult {
        match txn {
            Txn::Create(c) => {
                let owner = if c.ephemeral { h.client_id } else { 0 };
                let applied = self.apply_create(h, c, owner, changes);
                // The reply to the original `create` opcode contains only the path, not the stat.
                if k == kind::CREATE { TxnResult::code(applied.code) } else { applied }
            }
            Txn::CreateTtl(c, ttl) => self.apply_create(h, c, Owner::encode_ttl(*ttl), changes),
            Txn::CreateContainer(c) => self.apply_create(h, c, CONTAINER_OWNER, changes),
            Txn::Delete { path } => {
                let done = self.delete(path, h.zxid, changes);
                TxnResult::code(done.err().unwrap_or(Code::Ok))
            }
            Txn::SetData { path, data, version } => {
                TxnResult::stat(self.set_data(path, data.as_deref(), *version, h.zxid, h.time, Some(changes)))
            }
            Txn::SetAcl { path, acl, version } => TxnResult::stat(self.set_acl(path, acl, *version)),
            Txn::CloseSession { paths } => {
                let listed = paths.as_deref().unwrap_or_default();
                self.kill_session(h.client_id, listed, h.zxid, changes);
                TxnResult::code(Code::Ok)
            }
            Txn::Error { err } => TxnResult::code(error_code(*err)),
            Txn::CreateSession { .. } | Txn::Check { .. } | Txn::Multi(_) => TxnResult::code(Code::Ok),
        }
    }

    fn apply_create<'t>(
        &mut self,
        h: &TxnHeader,
        c: &'t CreateTxn,
        owner: i64,
        changes: &mut Changes<'t>,
    ) -> TxnResult {
        let new = NewNode {
            data: c.data.as_deref(),
            acl: &c.acl,
            owner,
            parent_cversion: c.parent_cversion,
            zxid: h.zxid,
            time: h.time,
        };
        TxnResult::stat(self.create(&c.path, &new, changes))
    }

    fn begin_multi(&mut self, h: &TxnHeader, parts: &[SubTxn]) -> MultiProgress {
        assert!(self.close.is_none(), "a multi is applied in the middle of a close");
        let failed = parts.iter().any(|p| p.kind == kind::ERROR);
        let mut results =
            TxnResult { code: Code::Ok, stat: None, parts: std::mem::take(&mut self.spare_parts) };
        results.parts.reserve(parts.len());
        MultiProgress { zxid: h.zxid, done: 0, failed, after_error: false, results }
    }

    fn apply_parts<'t>(
        &mut self,
        h: &TxnHeader,
        parts: &'t [SubTxn],
        most: usize,
        changes: &mut Changes<'t>,
    ) -> MultiProgress {
        let mut multi = self.multi.take().unwrap_or_else(|| self.begin_multi(h, parts));
        assert_eq!(multi.zxid, h.zxid, "a multi is applied in the middle of another one");
        let batch = &parts[multi.done..][..most.min(parts.len() - multi.done)];
        multi.done += batch.len();
        if changes.is_recording() {
            changes.all.reserve(batch.len());
        }
        for part in batch {
            let (k, one) = match &part.txn {
                Txn::Error { err } => {
                    multi.after_error = true;
                    (kind::ERROR, TxnResult::code(error_code(*err)))
                }
                // As in ZooKeeper, the operations before the failed one report `Ok` and those after it report
                // `RuntimeInconsistency`. None of them is applied.
                _ if multi.failed => {
                    let code = if multi.after_error { Code::RuntimeInconsistency } else { Code::Ok };
                    (kind::ERROR, TxnResult::code(code))
                }
                txn if is_allowed_in_multi(part.kind) => {
                    (part.kind, self.apply_one(h, part.kind, txn, changes))
                }
                // No leader puts any other operation into a multi. ZooKeeper also stops processing the multi
                // at this point.
                _ => {
                    multi.done = parts.len();
                    break;
                }
            };
            if multi.results.code == Code::Ok {
                multi.results.code = one.code;
            }
            multi.results.parts.push((k, one));
        }
        multi
    }
}

/// Returns whether a multi may contain an operation with opcode `k`.
fn is_allowed_in_multi(k: i32) -> bool {
    matches!(
        k,
        kind::CREATE
            | kind::CREATE2
            | kind::CREATE_TTL
            | kind::CREATE_CONTAINER
            | kind::DELETE
            | kind::DELETE_CONTAINER
            | kind::SET_DATA
            | kind::CHECK
    )
}

/// Converts the number in an error transaction to a code. Numbers that ZooKeeper 3.9 does not define become
/// `SystemError`.
fn error_code(number: i32) -> Code {
    Code::from_number(number).unwrap_or(Code::SystemError)
}
