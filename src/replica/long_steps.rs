//! Requests that take several steps behind the pipeline: the parts of a long multi, and a long answer.
//!
//! # Invariants
//!
//! * One of them is under way at a time, and meanwhile the node applies and answers nothing else. Pings, proposals and
//!   acknowledgements go on.
//! * No client reads, and no watcher is told, between the first part of a multi and the check of its digest.
//! * A multi that was begun is committed: it is applied to its end, also when the role ends.

use super::applied_state::{LongMulti, LongWork, Taken, Unanswered};
use super::audit;
use super::conn::Phase;
use super::long_answer::LongAnswer;
use super::node::Node;
use super::pipeline::{Pending, Request, Source};
use super::read;
use super::shared::Shared;
use super::written::parts_written;
use crate::error::Code;
use crate::limits::OUTGOING_HARD;
use crate::proto::OpCode;
use crate::tree::Changes;
use crate::txn::{Txn, kind};
use crate::types::Now;

impl Node {
    /// Is it a multi with more parts than one step applies?
    #[inline]
    pub(super) fn is_long_multi(&self, pending: &Pending) -> bool {
        pending.parts() > self.shared.config.portion("multi-applied-at-once")
    }

    /// Decodes or applies the next portion of a multi, or ends it if none is left.
    pub(super) fn apply_portion(&mut self, shared: &Shared, mut multi: LongMulti, now: Now) {
        if multi.taken.pending.read_parts(shared.config.parts_at_once) {
            return self.applied.keep(LongWork::Multi(multi));
        }
        let pending = &multi.taken.pending;
        let (Txn::Multi(parts), 1..) = (&pending.record.txn, multi.left) else {
            return self.end_multi(shared, multi.taken, now);
        };
        let mut store = shared.store.write();
        self.applied.has_watchers = None;
        let (most, mut changes) = (shared.config.parts_at_once, self.changes(shared));
        let (done, results) = store.tree.apply_portion(&pending.record.header, parts, most, &mut changes);
        multi.left = parts.len() - done.end;
        let portion = &parts[done];
        if shared.audited() {
            audit::parts_applied(shared, pending, &mut multi.told, portion, results, &changes.all);
        }
        if results.iter().all(|(of, result)| *of != kind::ERROR && result.code == Code::Ok) {
            parts_written(shared, portion);
        }
        drop(store);
        self.delivery.collect(&changes.all);
        self.work += portion.len() as u64;
        drop(changes);
        self.applied.keep(LongWork::Multi(multi));
    }

    fn end_multi(&mut self, shared: &Shared, taken: Taken, now: Now) {
        let record = &taken.pending.record;
        let mut store = shared.store.write();
        let applied = store.tree.apply(&record.header, &record.txn, &mut Changes::unheard());
        let remembered = self.proposer.outstanding.applied(record.header.zxid);
        if !self.verify_digest(&store, record) {
            return self.forget_source(taken.pending.source);
        }
        self.delivery.begin_collected(shared);
        if shared.audited() {
            audit::applied(shared, &taken.pending, &applied, &[], None);
        }
        let unanswered = Unanswered { taken, applied, remembered };
        self.answer_behind_events(shared, &mut store, unanswered, self.work, now);
    }

    /// Between two roles: applies a portion of the multi that was begun, for nobody. False if there is none.
    pub(super) fn fast_forward_multi(&mut self) -> bool {
        let Some(LongWork::Multi(mut multi)) = self.applied.take_long() else { return false };
        if multi.taken.pending.read_parts(self.shared.config.parts_at_once) {
            self.applied.keep(LongWork::Multi(multi));
            return true;
        }
        let (shared, record) = (self.shared.clone(), &multi.taken.pending.record);
        let (mut store, mut changes) = (shared.store.write(), Changes::unheard());
        let (Txn::Multi(parts), 1..) = (&record.txn, multi.left) else {
            store.tree.apply(&record.header, &record.txn, &mut changes);
            let _ = self.verify_digest(&store, record);
            return true;
        };
        let (done, _) =
            store.tree.apply_portion(&record.header, parts, shared.config.parts_at_once, &mut changes);
        multi.left = parts.len() - done.end;
        self.work += done.len() as u64;
        drop(changes);
        self.applied.keep(LongWork::Multi(multi));
        true
    }

    /// Makes the next piece of a long answer, and queues the answer behind the last one.
    pub(super) fn resume_read(
        &mut self,
        shared: &Shared,
        request: Request,
        op: OpCode,
        mut answer: LongAnswer,
        now: Now,
    ) {
        if request.conn.unsent_pieces() > OUTGOING_HARD {
            self.drop_conn(&request.conn, "it asks for long answers and does not read them");
        }
        if request.conn.phase() == Phase::Established {
            let (store, ask) = (shared.store(), request.ask(op));
            self.work += shared.config.parts_at_once as u64;
            let outcome = answer.make_piece(shared, &store, &ask);
            if outcome == Ok(false) {
                return self.applied.keep(LongWork::Read { request, op, answer });
            }
            read::answer_in_pieces(shared, &store, &ask, outcome.map(|_| answer), now.mono);
        }
        self.finish_flight(&request.conn);
    }

    /// Nobody of this member waits any more. A multi stays, for [`Node::fast_forward_multi`].
    pub(super) fn disown_long_work(&mut self) {
        match self.applied.take_long() {
            Some(LongWork::Multi(mut multi)) => {
                self.forget_source(std::mem::replace(&mut multi.taken.pending.source, Source::Elsewhere));
                self.applied.keep(LongWork::Multi(multi));
            }
            Some(LongWork::Read { request, .. }) => self.finish_flight(&request.conn),
            None => {}
        }
    }
}
