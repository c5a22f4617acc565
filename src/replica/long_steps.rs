//! Operations that hold the tree for several steps: a long multi, the close of a session with many ephemerals, and a
//! long read.
//!
//! # Invariants
//!
//! * Only one is in progress at a time, and meanwhile the node applies and answers nothing else. Pings, proposals and
//!   acknowledgements continue.
//! * No client reads and no watcher is notified between the first change of a transaction and the check of its digest.
//!   This is what makes a multi or a close atomic to clients.
//! * A transaction that has begun is committed, so it is applied to its end even if the role ends.

use super::applied_state::{InProgress, LongRead, LongTxn, Taken, Unanswered};
use super::audit;
use super::budget::Budget;
use super::conn::Phase;
use super::node::Node;
use super::pipeline::{Pending, Source};
use super::read;
use super::shared::Shared;
use super::store::Store;
use super::written::{parts_written, paths_deleted};
use crate::error::Code;
use crate::limits::OUTGOING_HARD;
use crate::tree::Changes;
use crate::txn::{self, Txn, kind};
use crate::types::Now;

impl Node {
    /// Whether the transaction is too large to be applied in one step.
    #[inline]
    pub(super) fn is_long_txn(&self, store: &Store, pending: &Pending) -> bool {
        let config = &self.shared.config;
        match &pending.record.txn {
            Txn::Multi(_) => pending.parts() > config.portion("multi-applied-at-once"),
            Txn::CloseSession { paths } => {
                let ephemerals = store.tree.ephemerals_of(pending.record.header.client_id);
                // A list that had to be cut short means many paths, or very long ones.
                ephemerals > config.portion("large-session-ends-at-once")
                    || paths.as_deref().is_some_and(|paths| !txn::names_all(paths))
            }
            _ => false,
        }
    }

    /// Takes the next step of a long transaction: decodes parts, applies changes, or ends it.
    pub(super) fn resume_txn(&mut self, mut txn: LongTxn, now: Now) {
        let shared = self.shared.clone();
        if txn.is_complete {
            return self.end_txn(&shared, txn.taken, now);
        }
        if !txn.taken.pending.read_parts(shared.config.parts_at_once) {
            self.apply_portion(&shared, &mut txn);
        }
        self.applied.keep(InProgress::Txn(txn));
    }

    fn apply_portion(&mut self, shared: &Shared, txn: &mut LongTxn) {
        let pending = &txn.taken.pending;
        let header = &pending.record.header;
        let most = shared.config.parts_at_once;
        let mut store = shared.store.write();
        self.applied.has_watchers = None;
        let mut changes = self.changes(shared);
        match &pending.record.txn {
            Txn::Multi(parts) => {
                let (done, results) = store.tree.apply_portion(header, parts, most, &mut changes);
                txn.is_complete = done.end == parts.len();
                let portion = &parts[done];
                if shared.audited() {
                    audit::parts_applied(shared, pending, &mut txn.audited, portion, results, &changes.all);
                }
                if results.iter().all(|(of, result)| *of != kind::ERROR && result.code == Code::Ok) {
                    parts_written(shared, portion);
                }
                self.meter.charge(portion.len() as u64);
            }
            Txn::CloseSession { paths } => {
                let listed = paths.as_deref().unwrap_or_default();
                let portion = store.tree.apply_close_portion(header, listed, most, &mut changes);
                txn.is_complete = portion.is_last;
                if shared.audited() {
                    audit::ephemerals(
                        shared,
                        header,
                        portion.listed.iter().map(String::as_str),
                        &changes.all,
                    );
                }
                paths_deleted(shared, portion.listed);
                self.meter.charge(portion.cost as u64);
            }
            _ => unreachable!("only a multi and a close are applied in steps"),
        }
        drop(store);
        self.delivery.collect(&changes.all);
    }

    fn end_txn(&mut self, shared: &Shared, taken: Taken, now: Now) {
        let record = &taken.pending.record;
        let mut store = shared.store.write();
        let applied = store.tree.apply(&record.header, &record.txn, &mut Changes::unheard());
        let remembered = self.proposer.outstanding.applied(record.header.zxid);
        if !self.verify_digest(&store, record) {
            return self.forget_source(taken.pending.source);
        }
        self.delivery.begin_collected(shared);
        // The portions of a close have audited all there is. A multi that failed is audited here, as a whole.
        if shared.audited() && matches!(record.txn, Txn::Multi(_)) {
            audit::applied(shared, &taken.pending, &applied, &[], None);
        }
        let unanswered = Unanswered { taken, applied, remembered };
        self.answer_after_events(shared, &mut store, unanswered, Budget::NONE, now);
    }

    /// Between two roles: takes a step of the long transaction that has begun, without notifications or a reply.
    /// Returns false if there is none.
    pub(super) fn fast_forward_long_txn(&mut self) -> bool {
        let Some(InProgress::Txn(mut txn)) = self.applied.take_in_progress() else { return false };
        let shared = self.shared.clone();
        let most = shared.config.parts_at_once;
        if !txn.taken.pending.read_parts(most) {
            let record = &txn.taken.pending.record;
            let mut store = shared.store.write();
            let mut changes = Changes::unheard();
            match &record.txn {
                Txn::Multi(parts) if !txn.is_complete => {
                    let (done, _) = store.tree.apply_portion(&record.header, parts, most, &mut changes);
                    txn.is_complete = done.end == parts.len();
                    self.meter.charge(done.len() as u64);
                }
                Txn::CloseSession { paths } if !txn.is_complete => {
                    let listed = paths.as_deref().unwrap_or_default();
                    let portion = store.tree.apply_close_portion(&record.header, listed, most, &mut changes);
                    txn.is_complete = portion.is_last;
                    self.meter.charge(portion.cost as u64);
                }
                _ => {
                    store.tree.apply(&record.header, &record.txn, &mut changes);
                    store.note_session(record);
                    let _ = self.verify_digest(&store, record);
                    return true;
                }
            }
        }
        self.applied.keep(InProgress::Txn(txn));
        true
    }

    /// Builds the next piece of a long answer, and queues the answer after the last piece.
    pub(super) fn resume_read(&mut self, mut long: LongRead, now: Now) {
        let shared = self.shared.clone();
        if long.request.conn.unsent_pieces() > OUTGOING_HARD {
            self.drop_conn(&long.request.conn, "it asks for long answers and does not read them");
        }
        if long.request.conn.phase() == Phase::Established {
            let store = shared.store();
            let ask = long.request.ask(long.op, &long.checks);
            self.meter.charge(shared.config.parts_at_once as u64);
            let outcome = long.answer.make_piece(&shared, &store, &ask);
            if outcome == Ok(false) {
                return self.applied.keep(InProgress::Read(long));
            }
            read::answer_in_pieces(&shared, &store, &ask, outcome.map(|_| long.answer), now.mono);
        }
        self.finish_flight(&long.request.conn);
    }

    /// Gives up the request that waits for the operation in progress. A transaction that has begun stays, for
    /// [`Node::fast_forward_long_txn`].
    pub(super) fn disown_in_progress(&mut self) {
        match self.applied.take_in_progress() {
            Some(InProgress::Txn(mut txn)) => {
                self.forget_source(std::mem::replace(&mut txn.taken.pending.source, Source::Elsewhere));
                self.applied.keep(InProgress::Txn(txn));
            }
            Some(InProgress::Notify(unanswered)) => self.forget_source(unanswered.taken.pending.source),
            Some(InProgress::Read(long)) => self.finish_flight(&long.request.conn),
            None => {}
        }
    }
}
