//! The end of a role: its clients go, and the tree is taken to the end of the log.
//!
//! # Invariants
//!
//! * Every request under way is taken off the counts once, whether it was answered or not.
//! * What is applied between two roles is answered to nobody.

use super::applied_state::{InProgress, LongTxn, Taken};
use super::conn::Phase;
use super::node::Node;
use super::pipeline::Entry;
use super::role_state::RoleState;
use super::tasks::Task;
use super::written::units;
use crate::disk::Durable;
use crate::tree::Changes;
use crate::types::{Zxid, mutant};
use crate::watch::Watches;

impl Node {
    /// Between two roles, when everything that was handed to the log has completed: applies what is
    /// durable, without replies, and forgets the rest. The tree is then what a restart would find. False
    /// after a step that has left something over: to be called again with the same zxid.
    pub fn fast_forward(&mut self, last: &Durable<Zxid>) -> bool {
        debug_assert!(
            matches!(self.role, RoleState::Looking),
            "only who has no role is taken to its log's end"
        );
        if self.fast_forward_long_txn() {
            return false;
        }
        let budget = self.budget_of(Task::Commits);
        let shared = self.shared.clone();
        let mut store = shared.store.write();
        while !self.meter.is_spent(budget)
            && let Some(Entry::Txn(pending)) = self.pipeline.pop_ready(*last.get())
        {
            if self.is_long_txn(&store, &pending) {
                let taken = Taken { pending, queued: None, queue: None };
                self.applied.keep(InProgress::Txn(LongTxn::new(taken)));
                return false;
            }
            let record = &pending.record;
            let before = store.tree.node_count();
            store.tree.apply(&record.header, &record.txn, &mut Changes::default());
            self.meter.charge(units(&record.txn, before.saturating_sub(store.tree.node_count())));
            store.note_session(record);
            let _ = self.verify_digest(&store, record);
        }
        if self.pipeline.is_ready(*last.get()) {
            return false;
        }
        self.pipeline.clear();
        self.proposer.restart(&store.tree, store.tree.last_zxid());
        self.applied.restart(store.tree.last_zxid());
        true
    }

    /// Ends every connection, and with them everything that clients wait for. Transactions under
    /// way stay. In order of the connections, so that equal runs stay equal.
    pub(super) fn stop_serving(&mut self, why: &'static str) {
        let mut waiting = self.pipeline.disown();
        if let RoleState::Learning(learning) = &mut self.role {
            waiting.extend(learning.stop());
        }
        for conn in &waiting {
            self.finish_flight(conn);
        }
        self.disown_in_progress();
        let mut conns: Vec<_> = std::mem::take(&mut *self.shared.conns.lock()).into_iter().collect();
        conns.sort_unstable_by_key(|(id, _)| *id);
        for (_, conn) in conns {
            if conn.phase() != Phase::Closed {
                self.drop_conn(&conn, why);
            }
        }
        self.sessions.conns.clear();
        self.delivery.end(&self.shared, &mut self.dirty_conns);
        self.forget_all_watches();
    }

    /// An empty table goes in, and the old one is freed elsewhere.
    fn forget_all_watches(&mut self) {
        let empty = Watches::with_seed(self.shared.config.tree.hash_seed);
        let watches = std::mem::replace(&mut *self.shared.watches.lock(), empty);
        self.has_unswept_watches = false;
        if mutant::on("watches-go-before-election") {
            self.meter.charge(watches.count() as u64);
        }
        // What closed connections have left is in no count.
        let entries = if watches.is_unswept() { usize::MAX } else { watches.count() };
        self.shared.discard(entries, watches);
    }
}
