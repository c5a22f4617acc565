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

use super::Applier;
use super::in_progress::{Committed, InProgress, LongRead, LongTxn, Unanswered};
use super::written::{parts_written, paths_deleted};
use crate::error::Code;
use crate::limits::OUTGOING_HARD;
use crate::replica::conn::Phase;
use crate::replica::context::Context;
use crate::replica::work::Budget;
use crate::replica::{audit, read};
use crate::tree::Changes;
use crate::txn::{Txn, kind};

impl Applier {
    /// Takes the next step of a long transaction: decodes parts, applies changes, or ends it.
    pub(super) fn resume_txn(&mut self, cx: &mut Context<'_>, mut long: LongTxn) {
        if long.is_complete {
            return self.end_txn(cx, long.txn);
        }
        if !long.txn.pending.read_parts(cx.shared.config.parts_at_once) {
            self.apply_portion(cx, &mut long);
        }
        self.keep(InProgress::Txn(long));
    }

    fn apply_portion(&mut self, cx: &mut Context<'_>, long: &mut LongTxn) {
        let shared = cx.shared;
        let pending = &long.txn.pending;
        let header = &pending.record.header;
        let most = shared.config.parts_at_once;
        let mut store = shared.store_mut();
        self.has_watchers = None;
        let mut changes = self.changes(shared);
        match &pending.record.txn {
            Txn::Multi(parts) => {
                let (done, results) = store.tree.apply_portion(header, parts, most, &mut changes);
                long.is_complete = done.end == parts.len();
                let portion = &parts[done];
                if shared.audited() {
                    audit::parts_applied(shared, pending, &mut long.audited, portion, results, &changes.all);
                }
                if results.iter().all(|(of, result)| *of != kind::ERROR && result.code == Code::Ok) {
                    parts_written(shared, portion);
                }
                cx.meter.charge(portion.len() as u64);
            }
            Txn::CloseSession { paths } => {
                let listed = paths.as_deref().unwrap_or_default();
                let portion = store.tree.apply_close_portion(header, listed, most, &mut changes);
                long.is_complete = portion.is_last;
                if shared.audited() {
                    audit::ephemerals(
                        shared,
                        header,
                        portion.listed.iter().map(String::as_str),
                        &changes.all,
                    );
                }
                paths_deleted(shared, portion.listed);
                cx.meter.charge(portion.cost as u64);
            }
            _ => unreachable!("only a multi and a close are applied in steps"),
        }
        drop(store);
        self.delivery.collect(&changes.all);
    }

    fn end_txn(&mut self, cx: &mut Context<'_>, txn: Committed) {
        let shared = cx.shared;
        let record = &txn.pending.record;
        let mut store = shared.store_mut();
        let applied = store.tree.apply(&record.header, &record.txn, &mut Changes::unheard());
        let changes = cx.proposer.applied(record.header.zxid);
        if !self.digests.verify(shared, cx.role, &store, record) {
            return cx.abandon(txn.pending.source);
        }
        self.delivery.begin_collected(shared);
        // The steps of a close have audited all there is. A multi that failed is audited here, as a whole.
        if shared.audited() && matches!(record.txn, Txn::Multi(_)) {
            audit::applied(shared, &txn.pending, &applied, &[], None);
        }
        self.answer_after_events(cx, &mut store, Unanswered { txn, applied, changes }, Budget::NONE);
    }

    /// Builds the next piece of a long answer, and queues the answer after the last piece.
    pub(super) fn resume_read(&mut self, cx: &mut Context<'_>, mut long: LongRead) {
        let shared = cx.shared;
        if long.request.conn.unsent_pieces() > OUTGOING_HARD {
            cx.drop_conn(&long.request.conn, "it asks for long answers and does not read them");
        }
        if long.request.conn.phase() == Phase::Established {
            let store = shared.store();
            let ask = long.request.ask(long.op, &long.checks);
            cx.meter.charge(shared.config.parts_at_once as u64);
            let outcome = long.answer.make_piece(shared, &store, &ask);
            if outcome == Ok(false) {
                return self.keep(InProgress::Read(long));
            }
            read::answer_in_pieces(shared, &store, &ask, outcome.map(|_| long.answer), cx.now.mono);
        }
        cx.finish_flight(&long.request.conn);
    }

    /// Gives up the request that waits for the operation in progress. A transaction that has begun stays, for
    /// [`Applier::fast_forward`].
    pub(super) fn disown_in_progress(&mut self, cx: &mut Context<'_>) {
        match self.take_in_progress() {
            Some(InProgress::Txn(mut long)) => {
                cx.abandon(long.txn.pending.take_source());
                self.keep(InProgress::Txn(long));
            }
            Some(InProgress::Notify(unanswered)) => cx.abandon(unanswered.txn.pending.source),
            Some(InProgress::Read(long)) => cx.finish_flight(&long.request.conn),
            None => {}
        }
    }
}
