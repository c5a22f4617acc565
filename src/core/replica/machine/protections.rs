//! The replica's part in the protections that members exchange bulletins about: the rule about latches, and the
//! retirement of the session secret.

use super::{Parts, Replica};
use crate::peer_proto::DoubtList;
use crate::replica::conn::ConnPhase;
use crate::replica::input::Input;
use crate::replica::latches::OWNERS_AT_ONCE;
use crate::replica::propose::Deferred;
use crate::replica::work::AT_ONCE;
use crate::types::latch::NewerSessions;
use crate::types::{Instant, Now, SessionId, Zxid};
use std::collections::BTreeSet;
use std::time::Duration;

/// The pace at which connections are closed after the secret has been retired, which is 1,000 per second.
const RENEWALS_AT_ONCE: usize = 100;
const RENEWAL_INTERVAL: Duration = Duration::from_millis(100);

/// Latches.
impl Replica {
    pub(super) fn inherit_latches(&mut self, now: Now) {
        let epoch = self.role.leader().map_or(0, |leader| leader.epoch());
        self.doubts_applied = Zxid::ZERO;
        self.latch_owners.inherit(&self.shared, &self.sessions, epoch, now.mono);
    }

    pub(super) fn latches_due(&self) -> Option<Instant> {
        [self.latch_owners.next_review, self.parked.due()].into_iter().flatten().min()
    }

    /// Updates the doubts, and submits the requests that no longer wait for one.
    pub(super) fn review_latches(&mut self, now: Now) {
        if self.role.proposes() {
            self.latch_owners.review_if_due(&self.shared, &self.sessions, now.mono);
        } else if self.latch_owners.next_review.is_some_and(|due| due <= now.mono) {
            let is_behind = self.shared.doubts.forget_ended(self.shared.store().tree.last_zxid());
            self.latch_owners.next_review = is_behind.then(|| now.mono + Duration::from_millis(20));
        }
        let Parts { mut cx, write_queue, parked, .. } = self.parts(now);
        let released = parked.release(&mut cx);
        write_queue
            .defer_first(released.into_iter().map(|request| Deferred::Client(Input::Request(request))));
    }

    /// Returns a number that changes with [`Replica::doubts`].
    pub(crate) fn doubts_version(&self) -> u64 {
        self.latch_owners.version
    }

    /// Returns the doubts for this member's learners.
    pub(crate) fn doubts(&self) -> DoubtList {
        // An owner's expiry is committed before the list without it is sent, but a relay may not have applied it.
        let applied = self.shared.store().tree.last_zxid().max(self.doubts_applied);
        DoubtList { epoch: self.latch_owners.epoch, applied, owners: self.shared.doubts.current() }
    }

    /// Takes over the doubts of this learner's leader.
    pub(crate) fn adopt_doubts(&mut self, list: &DoubtList) {
        self.shared.doubts.adopt(list, self.sessions.peek_id());
        self.doubts_applied = list.applied;
        self.latch_owners.epoch = list.epoch;
        self.latch_owners.version += 1;
        self.latch_owners.next_review = Some(AT_ONCE);
    }

    /// Takes over `list`, and also doubts the other owners, without counting any global session as newer.
    pub(crate) fn doubt_all_owners(&mut self, mut list: DoubtList) {
        let listed: BTreeSet<SessionId> = list.owners.iter().map(|(owner, _)| *owner).collect();
        let store = self.shared.store();
        let others = store.tree.latch_owners().filter(|owner| !listed.contains(owner));
        let room = OWNERS_AT_ONCE.saturating_sub(listed.len());
        list.owners.extend(others.take(room).map(|owner| (owner, NewerSessions::default())));
        drop(store);
        self.adopt_doubts(&list);
    }

    /// Takes the owners about which this leader wants to ask its learners.
    #[inline]
    pub(crate) fn take_latch_question(&mut self) -> Vec<SessionId> {
        std::mem::take(&mut self.latch_owners.question)
    }

    /// Returns how long ago this member served each of `owners`, as far as it has.
    pub(crate) fn service_ages(&self, owners: &[SessionId], now: Instant) -> Vec<(SessionId, Duration)> {
        let age = |owner| Some((owner, now.since(self.latch_owners.last_served(&self.sessions, owner)?)));
        owners.iter().copied().filter_map(age).collect()
    }

    /// Records, on a leader, that a learner served each session at most its age before `asked`.
    pub(crate) fn handle_service_ages(
        &mut self,
        asked: Instant,
        ages: &[(SessionId, Duration)],
        now: Instant,
    ) {
        for (owner, age) in ages.iter().filter(|_| self.role.proposes()) {
            if let Some(served) = asked.min(now).checked_sub(*age) {
                self.latch_owners.answered(&self.shared, *owner, served, now);
            }
        }
    }

    pub(crate) fn has_latch_owners(&self) -> bool {
        self.shared.store().tree.latch_owners().next().is_some()
    }

    /// Returns those of `sessions` that own a latch znode.
    pub(crate) fn latch_owners_among(&self, sessions: impl Iterator<Item = SessionId>) -> Vec<SessionId> {
        let store = self.shared.store();
        sessions.filter(|session| store.tree.owns_latch(*session)).collect()
    }
}

/// The retirement of the session secret.
impl Replica {
    pub(super) fn renewals_due(&self) -> Option<Instant> {
        self.shared.config.passwords.has_outdated().then_some(self.next_renewal)
    }

    /// Closes some of the connections whose passwords came from the retired secret.
    pub(super) fn renew_passwords(&mut self, now: Now) {
        if self.renewals_due().is_none_or(|due| now.mono < due) {
            return;
        }
        self.next_renewal = now.mono + RENEWAL_INTERVAL;
        if self.outdated.is_empty() {
            let outdated = self.sessions.conns().filter(|conn| conn.has_automatic_password());
            self.outdated = outdated.filter(|conn| conn.phase() != ConnPhase::Closed).cloned().collect();
            self.outdated.sort_unstable_by_key(|conn| conn.id);
        }
        if self.outdated.is_empty() {
            return self.shared.config.passwords.finish_renewal();
        }
        let conns = self.outdated.split_off(self.outdated.len().saturating_sub(RENEWALS_AT_ONCE));
        for conn in conns.iter().filter(|conn| conn.phase() != ConnPhase::Closed) {
            let why = "the session secret was retired, so its client must reconnect to get a new password";
            self.wakeups.drop_conn(&self.shared, conn, why);
        }
    }
}
