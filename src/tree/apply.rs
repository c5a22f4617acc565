//! Applying a transaction (`DataTree.processTxn`).
//!
//! # Invariants
//!
//! * A transaction that was committed never fails the server: what cannot be done is
//!   answered by a code and changes nothing more than Java changes.
//! * A multi is applied whole or, when it carries an error, not at all.
//! * The last zxid moves when the whole transaction is in.
//! * Between the portions of a multi or a close the tree is not whole ([`Tree::is_whole`]): no other transaction and no snapshot begins.

use super::edit::NewNode;
use super::{AclList, Tree};
use crate::error::Code;
use crate::limits::{BYTES_A_UNIT, PARTS_KEPT};
use crate::proto::EventKind;
use crate::txn::{CreateTxn, SubTxn, Txn, TxnHeader, kind};
use crate::types::mode::CONTAINER_OWNER;
use crate::types::{Owner, Stat, Zxid};
use std::borrow::Cow;
use std::ops::Range;

/// What came of a transaction (`ProcessTxnResult`).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Applied {
    /// Success, or why not.
    pub code: Code,
    /// The stat that goes into the reply, for the kinds that have one.
    pub stat: Option<Stat>,
    /// For a multi: each part's kind (-1 for the parts of a failed one) and result.
    pub parts: Vec<(i32, Applied)>,
}

impl Applied {
    fn code(code: Code) -> Applied {
        Applied { code, stat: None, parts: Vec::new() }
    }

    fn stat(result: Result<Stat, Code>) -> Applied {
        match result {
            Ok(stat) => Applied { code: Code::Ok, stat: Some(stat), parts: Vec::new() },
            Err(code) => Applied::code(code),
        }
    }
}

/// How far a multi is applied.
#[derive(Debug)]
pub(super) struct MultiProgress {
    zxid: Zxid,
    /// Parts that had their turn.
    done: usize,
    failed: bool,
    after_error: bool,
    results: Applied,
}

/// How far the close of a session is applied.
#[derive(Debug)]
pub(super) struct CloseProgress {
    zxid: Zxid,
    /// How many of the paths that the transaction lists are deleted.
    listed: usize,
}

/// What one call of [`Tree::apply_close_portion`] did.
#[derive(Debug)]
pub struct ClosePortion<'t> {
    /// The listed paths that it processed.
    pub listed: &'t [String],
    /// The sum of [`delete_cost`] over all paths that it processed, listed or not.
    pub cost: usize,
    /// Whether the session has no ephemerals left.
    pub is_last: bool,
}

/// The units of work of deleting an ephemeral with its session. No request bounds the total length of these paths.
pub fn delete_cost(path: &str) -> usize {
    1 + path.len() / BYTES_A_UNIT
}

/// One change that watches may want to know of.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Change<'t> {
    /// What happened. A deletion is one change: it concerns data and child watches.
    pub kind: EventKind,
    /// To which node.
    pub path: Cow<'t, str>,
    /// The ACL that decides who may hear of it.
    pub acl: AclList,
    /// The transaction's zxid.
    pub zxid: Zxid,
}

impl Change<'_> {
    /// A copy that outlives the transaction.
    pub fn to_static(&self) -> Change<'static> {
        let path = Cow::Owned(self.path.to_string());
        Change { kind: self.kind, path, acl: self.acl.clone(), zxid: self.zxid }
    }
}

/// Changes in the order in which watches fire.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Changes<'t> {
    /// In this order.
    pub all: Vec<Change<'t>>,
    unheard: bool,
}

impl<'t> Changes<'t> {
    /// Nobody wants to know: none are collected.
    pub fn unheard() -> Changes<'t> {
        Changes { all: Vec::new(), unheard: true }
    }

    /// Does somebody want to know?
    pub(super) fn heard(&self) -> bool {
        !self.unheard
    }

    pub(super) fn push(&mut self, kind: EventKind, path: Cow<'t, str>, acl: AclList, zxid: Zxid) {
        if self.heard() {
            self.all.push(Change { kind, path, acl, zxid });
        }
    }
}

impl Tree {
    /// Applies a transaction, or what portions have left of it, and appends what changed to `changes`.
    pub fn apply<'t>(&mut self, h: &TxnHeader, txn: &'t Txn, changes: &mut Changes<'t>) -> Applied {
        self.free_rests();
        let applied = match txn {
            Txn::Multi(parts) => self.apply_parts(h, parts, usize::MAX, changes).results,
            Txn::CloseSession { paths } if self.close.is_some() => {
                self.apply_close_portion(h, paths.as_deref().unwrap_or_default(), usize::MAX, changes);
                self.close = None;
                Applied::code(Code::Ok)
            }
            _ => {
                assert!(self.is_whole(), "a transaction is applied in the middle of another one");
                self.apply_one(h, h.kind, txn, changes)
            }
        };
        if h.zxid > self.last_zxid {
            self.last_zxid = h.zxid;
        }
        self.log_digest(h.zxid);
        applied
    }

    /// Applies up to `most` parts of a multi: which ones, and their results. Behind the last portion [`Tree::apply`]
    /// ends the transaction.
    pub fn apply_portion<'t>(
        &mut self,
        h: &TxnHeader,
        parts: &'t [SubTxn],
        most: usize,
        changes: &mut Changes<'t>,
    ) -> (Range<usize>, &[(i32, Applied)]) {
        let first = self.multi.as_ref().map_or(0, |multi| multi.done);
        let progress = self.apply_parts(h, parts, most, changes);
        let multi = self.multi.insert(progress);
        (first..multi.done, &multi.results.parts[first..])
    }

    /// Deletes ephemerals of the closing session until their cost reaches `most`: first those that the transaction
    /// lists, then the others. After the last portion, [`Tree::apply`] ends the transaction.
    pub fn apply_close_portion<'t>(
        &mut self,
        h: &TxnHeader,
        listed: &'t [String],
        most: usize,
        changes: &mut Changes<'t>,
    ) -> ClosePortion<'t> {
        assert!(self.multi.is_none(), "a close is applied in the middle of a multi");
        let mut progress = self.close.take().unwrap_or(CloseProgress { zxid: h.zxid, listed: 0 });
        assert_eq!(progress.zxid, h.zxid, "a close is applied in the middle of another one");
        let first = progress.listed;
        let mut cost = 0;
        while cost < most {
            let path = if let Some(path) = listed.get(progress.listed) {
                progress.listed += 1;
                Cow::Borrowed(path.as_str())
            } else if let Some(path) = self.ephemerals(h.client_id).next() {
                Cow::Owned(path)
            } else {
                break;
            };
            cost += delete_cost(&path);
            let is_listed = matches!(path, Cow::Borrowed(_));
            let deleted = self.delete(path, h.zxid, changes);
            assert!(is_listed || deleted.is_ok(), "an ephemeral cannot be found by its own path");
        }
        let is_last = progress.listed == listed.len() && self.ephemerals_of(h.client_id) == 0;
        let listed = &listed[first..progress.listed];
        self.close = Some(progress);
        ClosePortion { listed, cost, is_last }
    }

    /// Whether the tree is exactly the state after [`Tree::last_zxid`], without a part of the next transaction.
    #[inline]
    pub fn is_whole(&self) -> bool {
        self.multi.is_none() && self.close.is_none()
    }

    /// What came of a transaction is told: the memory of a multi's results serves the next one.
    pub fn take_back(&mut self, applied: Applied) {
        let mut parts = applied.parts;
        if parts.capacity() <= PARTS_KEPT && parts.capacity() > self.spare_parts.capacity() {
            parts.clear();
            self.spare_parts = parts;
        }
    }

    fn apply_one<'t>(&mut self, h: &TxnHeader, k: i32, txn: &'t Txn, changes: &mut Changes<'t>) -> Applied {
        match txn {
            Txn::Create(c) => {
                let owner = if c.ephemeral { h.client_id } else { 0 };
                let applied = self.apply_create(h, c, owner, changes);
                // The oldest create replies with the path alone.
                if k == kind::CREATE { Applied::code(applied.code) } else { applied }
            }
            Txn::CreateTtl(c, ttl) => self.apply_create(h, c, Owner::encode_ttl(*ttl), changes),
            Txn::CreateContainer(c) => self.apply_create(h, c, CONTAINER_OWNER, changes),
            Txn::Delete { path } => {
                let done = self.delete(Cow::Borrowed(path.as_str()), h.zxid, changes);
                Applied::code(done.err().unwrap_or(Code::Ok))
            }
            Txn::SetData { path, data, version } => {
                Applied::stat(self.set_data(path, data.as_deref(), *version, h.zxid, h.time, Some(changes)))
            }
            Txn::SetAcl { path, acl, version } => Applied::stat(self.set_acl(path, acl, *version)),
            Txn::CloseSession { paths } => {
                let listed = paths.as_deref().unwrap_or_default();
                self.kill_session(h.client_id, listed, h.zxid, changes);
                Applied::code(Code::Ok)
            }
            Txn::Error { err } => Applied::code(error_code(*err)),
            Txn::CreateSession { .. } | Txn::Check { .. } | Txn::Multi(_) => Applied::code(Code::Ok),
        }
    }

    fn apply_create<'t>(
        &mut self,
        h: &TxnHeader,
        c: &'t CreateTxn,
        owner: i64,
        changes: &mut Changes<'t>,
    ) -> Applied {
        let new = NewNode {
            data: c.data.as_deref(),
            acl: &c.acl,
            owner,
            parent_cversion: c.parent_cversion,
            zxid: h.zxid,
            time: h.time,
        };
        Applied::stat(self.create(&c.path, &new, changes))
    }

    fn begin_multi(&mut self, h: &TxnHeader, parts: &[SubTxn]) -> MultiProgress {
        assert!(self.close.is_none(), "a multi is applied in the middle of a close");
        let failed = parts.iter().any(|p| p.kind == kind::ERROR);
        let mut results =
            Applied { code: Code::Ok, stat: None, parts: std::mem::take(&mut self.spare_parts) };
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
        let portion = &parts[multi.done..][..most.min(parts.len() - multi.done)];
        multi.done += portion.len();
        if changes.heard() {
            changes.all.reserve(portion.len());
        }
        for part in portion {
            let (k, one) = match &part.txn {
                Txn::Error { err } => {
                    multi.after_error = true;
                    (kind::ERROR, Applied::code(error_code(*err)))
                }
                _ if multi.failed => {
                    let code = if multi.after_error { Code::RuntimeInconsistency } else { Code::Ok };
                    (kind::ERROR, Applied::code(code))
                }
                txn if in_multi(part.kind) => (part.kind, self.apply_one(h, part.kind, txn, changes)),
                // No leader makes such a part; Java stops here too.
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

/// May a transaction of this kind be part of a multi?
fn in_multi(k: i32) -> bool {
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

/// The code of an error transaction; numbers that 3.9 does not know are an unspecific error.
fn error_code(number: i32) -> Code {
    Code::from_number(number).unwrap_or(Code::SystemError)
}
