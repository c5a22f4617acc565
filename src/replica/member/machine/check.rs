//! Verifies that a member's descriptions of its history agree with each other.

use super::Member;
use crate::types::invariant;

impl Member {
    /// Relates the epochs, the end of the log, the lineage and the committed bound. Different inputs update each
    /// of them, and elections go wrong if they drift apart. The simulator calls this after every step.
    ///
    /// # Panics
    ///
    /// Panics if they contradict each other.
    pub fn check(&self) {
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
