//! Judges a learner's contact with its master, for the lease and for the pre-vote.
//!
//! An Oxkeeper leader pings often and confirms that it has a quorum, and its followers replace it if it is silent.
//! A ZooKeeper leader confirms nothing, and is replaced only after `syncLimit`. If its learners stopped serving
//! whenever it is silent, its failure would stop all reads for that long. Such a learner therefore asks the other
//! voters, and keeps serving, as ZooKeeper does, unless a quorum may be carrying on without it.

use super::{Learning, LearningStage};
use crate::peer::Trust;
use crate::replica::Contact;
use crate::replica::member::context::MemberContext;
use crate::replica::member::role_end::RoleEnd;
use crate::types::{Instant, Now, Rule, ServerId, mutant};
use crate::zab::pre_vote::{Fallback, Viewpoint};
use std::time::Duration;

/// A voter that does not answer within this time counts as down. It allows for a new connection with TLS and Kerberos.
const ABSENT_AFTER: Duration = Duration::from_secs(2);

impl Learning {
    /// Returns whether the synchronized learner's leader or relay sends only ZooKeeper's plain pings.
    pub(crate) fn follows_zookeeper(&self, cx: &MemberContext) -> bool {
        // The first ping of an Oxkeeper leader may still be in flight.
        self.stage != LearningStage::Synchronizing
            && !self.learner.has_native_leader()
            && !(cx.voters.is_native(self.leader()) && cx.voters.is_native(self.master()))
    }

    /// Returns `None` if the master's silence is not watched.
    pub(crate) fn silence_limit(&self, cx: &MemberContext) -> Option<Duration> {
        match self.stage {
            LearningStage::Synchronizing => {
                cx.timing.silence_limit.filter(|_| cx.voters.is_native(self.master()))
            }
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
        } else if self.stage != LearningStage::Synchronizing && !self.learner.has_native_leader() {
            // ZooKeeper's next ping is due half a tick after the last one.
            now.mono.min(on_link + cx.timing.half_tick)
        } else {
            on_link
        }
    }

    /// Returns the most that this learner may conclude from silence. A ZooKeeper leader may just be collecting
    /// garbage, and replacing it would disconnect every client.
    pub(crate) fn trust_after_silence(&self, cx: &MemberContext) -> Trust {
        if self.follows_zookeeper(cx) { Trust::Waiting } else { Trust::GivenUp }
    }

    pub(crate) fn fallback(&self, cx: &MemberContext) -> Fallback {
        if self.uplink.is_relayed() && !self.follows_zookeeper(cx) {
            Fallback::OtherRelay(self.master())
        } else if self.uplink.has_reached_master() {
            Fallback::KeepLink
        } else {
            Fallback::Redial
        }
    }

    /// Takes note of what the leader's pings and the voters' answers show about the other members.
    pub(crate) fn review_ensemble(&mut self, cx: &mut MemberContext, view: &Viewpoint) {
        for learner in self.learner.zookeeper_learners().unwrap_or_default() {
            cx.stranded.rejoined(*learner, view.now);
        }
        if !self.follows_zookeeper(cx) || mutant::on("zookeeper-leader-stops-reads") {
            return;
        }
        if !cx.pre_vote.is_inquiring() {
            return self.find_absent_voters(cx, view);
        }
        self.evidence
            .absent
            .extend(view.quorums.voters().into_iter().filter(|voter| cx.pre_vote.has_voted(*voter)));
        if !cx.pre_vote.may_others_serve(&self.evidence.absent, view) {
            Rule::ReadsOutliveZooKeeperLeader.mark();
            self.evidence.no_quorum_at = view.now;
        }
    }

    /// Finds the voters that are down while the master is still in contact. A missing election connection does not show
    /// that, because members open one only when they have something to send.
    fn find_absent_voters(&mut self, cx: &mut MemberContext, view: &Viewpoint) {
        let mut unconnected = view.quorums.voters();
        unconnected.retain(|voter| {
            ![cx.config.me, self.leader()].contains(voter) && !cx.voters.is_connected(*voter)
        });
        let evidence = &mut self.evidence;
        evidence.asked.retain(|voter| unconnected.contains(voter));
        evidence.absent.retain(|voter| unconnected.contains(voter));
        // Only a packet from the master shows that the answers were not lost to this member's own isolation.
        if self.last_packet < evidence.answers_due {
            return;
        }
        for voter in &unconnected {
            cx.notify(*voter, cx.election.outdated_vote(&cx.promises));
        }
        evidence.absent = std::mem::replace(&mut evidence.asked, unconnected);
        if !evidence.asked.is_empty() {
            evidence.answers_due = view.now + ABSENT_AFTER;
        }
    }

    /// Returns the last known contact with the leader, which limits how long this member may keep sending to
    /// its clients.
    pub(super) fn contact(&self, cx: &MemberContext) -> Contact {
        if self.learner.has_native_leader() {
            return self.learner.confirmed().map_or(self.earlier_contact, Contact::confirmed_at);
        }
        let usual_age =
            if self.follows_zookeeper(cx) { cx.timing.zookeeper_contact_age } else { cx.config.tick };
        Contact::heard_at(self.last_packet.max(self.evidence.no_quorum_at), usual_age)
    }

    /// Called when the role ends. Records the learners that may not have noticed the loss of the leader.
    pub(crate) fn record_stranded_learners(&self, cause: &RoleEnd, cx: &mut MemberContext, now: Now) {
        // A leader that crashes or steps down while it is in contact closes the links of all its learners.
        let was_silent = matches!(cause, RoleEnd::MasterSilent { .. })
            || cause.is_sync_timeout()
            || cx.node.contact().is_overdue(now.mono);
        if !was_silent || !self.is_serving() || self.is_observer {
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
        let mut learners = cx.voters.connected_non_native();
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
