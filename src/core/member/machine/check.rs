//! Verifies a member's invariants. The simulator calls this after every step; a server does not.

use super::{Member, MemberPhase};
use crate::member::last_copy::HistoryState;
use crate::replica::StorageState;
use crate::types::invariant;

impl Member {
    /// Verifies the invariants of this member and of its current role.
    ///
    /// # Panics
    ///
    /// Panics if one of them does not hold.
    pub fn check(&self) {
        self.check_history();
        match &self.phase {
            MemberPhase::Electing(electing) if electing.is_looking() => self.check_candidate(),
            MemberPhase::Electing(_) => {}
            MemberPhase::Leading(leading) => leading.check(),
            MemberPhase::Learning(learning) => learning.check(),
        }
        invariant!(
            self.storage != StorageState::Failed || self.has_withdrawn(),
            "{} takes part in the ensemble although its storage has failed",
            self.cx.config.me
        );
    }

    /// The winner of an election must serve exactly the history that it has voted with.
    fn check_candidate(&self) {
        // A full disk can leave a tree that is ahead of the log, and no older snapshot to rebuild it from. The member is
        // then suspect, and takes part in the election only to find a leader.
        if matches!(self.cx.history.state(), HistoryState::Suspect { .. }) {
            return;
        }
        let me = self.cx.config.me;
        let logged = *self.cx.promises.last_zxid.get();
        let held = self.cx.replica.history_end();
        invariant!(held == logged, "{me} votes with {logged}, but its replica's history ends at {held}");
    }

    /// Relates the epochs, the end of the log, the lineage and the committed bound. Different inputs update each
    /// of them, and elections go wrong if they drift apart.
    fn check_history(&self) {
        let me = self.cx.config.me;
        let accepted = *self.cx.promises.accepted_epoch.get();
        let current = *self.cx.promises.current_epoch.get();
        let logged = *self.cx.promises.last_zxid.get();
        let committed = self.cx.history.committed().upto();
        let described = self.cx.history.lineage().last();
        invariant!(current <= accepted, "{me} has adopted epoch {current}, but accepted only {accepted}");
        invariant!(committed <= logged, "{me} takes {committed} for committed, but its log ends at {logged}");
        // A zxid with counter 0 marks the start of an epoch, and is not a transaction.
        invariant!(
            logged <= described || logged.counter() == 0,
            "the log of {me} ends at {logged}, but its lineage at {described}"
        );
        if let Some((leader, epoch)) = self.synchronized_with() {
            invariant!(current == epoch, "{me} serves epoch {epoch} of {leader}, but has adopted {current}");
            invariant!(described.epoch() <= epoch, "{me} serves epoch {epoch}, but has logged {described}");
        }
    }
}
