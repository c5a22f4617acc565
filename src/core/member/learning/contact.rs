//! Judges a learner's contact with its master, for the lease and for the pre-vote.
//!
//! An Oxkeeper leader pings often and confirms that it has a quorum, and its followers replace it if it is silent.
//! A ZooKeeper leader confirms nothing, and is replaced only after `syncLimit`. Its learners therefore have no
//! lease and do not watch its silence: they serve for as long as a ZooKeeper learner would.

use super::{Learning, LearningStage};
use crate::member::context::MemberContext;
use crate::member::role_end::RoleEnd;
use crate::replica::Contact;
use crate::types::{Instant, Now, ServerId, mutant};
use crate::zab::pre_vote::Fallback;
use std::time::Duration;

impl Learning {
    /// Returns whether the synchronized learner's leader or relay sends only ZooKeeper's plain pings.
    fn follows_zookeeper(&self, cx: &MemberContext) -> bool {
        // A relay in the standby site is not a voter, but only Oxkeeper supports two sites.
        let is_master_native = || cx.history.voters().is_native(self.master()) || cx.second_site.is_standby();
        // The first ping of an Oxkeeper leader may still be in flight.
        self.stage != LearningStage::Synchronizing
            && !self.learner.has_native_leader()
            && !(cx.history.voters().is_native(self.leader()) && is_master_native())
    }

    /// Returns `None` if the master's silence is not watched.
    pub(crate) fn silence_limit(&self, cx: &MemberContext) -> Option<Duration> {
        match self.stage {
            LearningStage::Synchronizing => {
                cx.timing.silence_limit.filter(|_| cx.history.voters().is_native(self.master()))
            }
            _ if self.follows_zookeeper(cx) => None,
            LearningStage::CatchingUp | LearningStage::Serving => {
                self.learner.silence_limit().or(cx.timing.silence_limit)
            }
        }
    }

    /// Returns the time from which the master's silence is measured.
    pub(crate) fn master_heard(&self, cx: &MemberContext, now: Now) -> Instant {
        let on_link = self.learner.last_sign_of_life();
        if self.installing().is_some() || self.uplink.is_waiting_to_begin() {
            now.mono
        } else if self.stage == LearningStage::Synchronizing && self.uplink.has_reached_master() {
            // The link is legitimately quiet while either end waits for a disk or the KDC, or the leader for a
            // quorum. The master's answers on the election connection show that it is still at work.
            cx.pre_vote.last_support(self.master(), self.leader()).map_or(on_link, |at| at.max(on_link))
        } else {
            on_link
        }
    }

    pub(crate) fn fallback(&self) -> Fallback {
        if self.uplink.is_relayed() {
            Fallback::OtherRelay(self.master())
        } else if self.uplink.has_reached_master() {
            Fallback::KeepLink
        } else {
            Fallback::Redial
        }
    }

    /// The leader lists its ZooKeeper learners in its pings. Records that those are no longer stranded.
    pub(crate) fn record_rejoined_learners(&self, cx: &mut MemberContext, now: Instant) {
        for learner in self.learner.zookeeper_learners().unwrap_or_default() {
            cx.stranded.rejoined(*learner, now);
        }
    }

    /// Returns the last known contact with the leader, which limits how long this member may keep sending to
    /// its clients.
    pub(super) fn contact(&self, cx: &MemberContext) -> Contact {
        if self.learner.has_native_leader() {
            return self.learner.confirmed().map_or(self.earlier_contact, Contact::confirmed_at);
        }
        let contact = Contact::heard_at(self.last_packet, cx.config.tick);
        if self.follows_zookeeper(cx) && !mutant::on("zookeeper-leader-stops-reads") {
            contact.without_lease()
        } else {
            contact
        }
    }

    /// Called when the role ends. Records the learners that may not have noticed the loss of the leader.
    pub(crate) fn record_stranded_learners(&self, cause: &RoleEnd, cx: &mut MemberContext, now: Now) {
        // A leader that crashes or steps down while it is in contact closes the links of all its learners.
        let was_silent = matches!(cause, RoleEnd::MasterSilent { .. })
            || cause.is_sync_timeout()
            || (self.is_serving() && cx.replica.contact().is_overdue(now.mono));
        // A member that is still synchronizing has no list from the leader, but may win the next election.
        if !was_silent
            || self.is_observer
            || (!self.is_serving() && mutant::on("synchronizing-forgets-stranded"))
        {
            return;
        }
        let mut learners = match self.learner.zookeeper_learners() {
            Some(listed) => listed.to_vec(),
            None => self.possible_zookeeper_learners(cx),
        };
        // A leader lists every learner that has not answered a ping yet, which may include this member.
        learners.retain(|learner| *learner != cx.config.me || mutant::on("new-leader-awaits-itself"));
        cx.stranded.record(learners, self.last_packet);
    }

    /// Returns the members that may be ZooKeeper learners of a leader that does not list them.
    fn possible_zookeeper_learners(&self, cx: &MemberContext) -> Vec<ServerId> {
        let mut learners = cx.history.voters().connected_non_native();
        learners.remove(&self.leader());
        // A follower knows nothing about the observers. Waiting for one that is down would keep dead clients' locks
        // for longer than an earlier release does, but not for longer than ZooKeeper does.
        if self.follows_zookeeper(cx) {
            learners
                .extend(cx.membership.active().ensemble().observers().map(|id| ServerId(id.cast_signed())));
        }
        learners.into_iter().collect()
    }
}
