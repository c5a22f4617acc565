//! Watches the peers of the current role, and acts on the [pre-vote](crate::zab::pre_vote) when they are silent.

use super::{Member, MemberPhase};
use crate::member::io::MemberOutput;
use crate::member::role_end::RoleEnd;
use crate::peer_proto::{Probe, Stance, Trust};
use crate::types::{Instant, Now, ServerId, mutant};
use crate::zab::pre_vote::Viewpoint;
use std::time::Duration;

impl Member {
    /// Returns how long the member tolerates silence, or `None` if only ZooKeeper's timeouts apply.
    fn silence_limit(&self) -> Option<Duration> {
        match &self.phase {
            MemberPhase::Electing(electing) if electing.has_withdrawn() => None,
            MemberPhase::Electing(_) | MemberPhase::Leading(_) => self.cx.timing.silence_limit,
            MemberPhase::Learning(learning) => learning.silence_limit(&self.cx),
        }
    }

    /// Returns when [`Member::watch_peers`] must be called next.
    pub(super) fn watch_due(&self) -> Option<Instant> {
        self.silence_limit().map(|limit| self.cx.pre_vote.due(limit).min(self.lease_watch.timer.due(limit)))
    }

    pub(super) fn handle_probe(&mut self, from: ServerId, probe: &Probe, now: Now) {
        // A rival's epochs and history belong to another ensemble.
        let is_news =
            !self.cx.history.voters().is_rival(from) && self.cx.pre_vote.record_probe(from, probe, now.mono);
        if is_news || self.may_join_alone(from, now) {
            // After a long outage, the election would resend its vote only once a minute. A leader replies with
            // the notification that this member needs to join it.
            self.cx.election.repeat_vote(from);
        }
        self.watch_peers(now);
        if probe.is_question {
            let probe = self.cx.pre_vote.answer(from, probe, &self.viewpoint(now));
            self.cx.outbox.push(MemberOutput::Probe { to: from, probe });
        }
    }

    pub(super) fn may_join_alone(&self, leader: ServerId, now: Now) -> bool {
        matches!(&self.phase, MemberPhase::Electing(electing) if electing.may_join_alone(leader, &self.cx, now))
    }

    /// Brings the pre-vote up to date, and ends the role or changes the vote if it calls for that.
    pub(super) fn watch_peers(&mut self, now: Now) {
        let limit = self.silence_limit();
        let view = self.viewpoint(now);
        let cx = &mut self.cx;
        let ending = match &mut self.phase {
            MemberPhase::Electing(electing) => {
                cx.pre_vote.advance(&view, None, limit);
                electing.reconsider_vote(cx, now);
                None
            }
            MemberPhase::Leading(leading) => {
                let followers = leading.followers_heard(cx, now);
                cx.pre_vote.advance(&view, leading.quorum_heard(&followers, now), limit);
                leading.set_quorum_lost(cx.pre_vote.is_silent());
                let verdict = cx.pre_vote.leader_verdict(&followers, &leading.uncounted_followers(), &view);
                verdict.map(|verdict| (cx.config.me, verdict, RoleEnd::QuorumSilent(verdict)))
            }
            MemberPhase::Learning(learning) => {
                cx.pre_vote.advance(&view, Some(learning.master_heard(cx, now)), limit);
                learning.record_rejoined_learners(cx, now.mono);
                let verdict = cx.pre_vote.learner_verdict(learning.leader(), learning.fallback(), &view);
                let master = learning.master();
                verdict.map(|verdict| (learning.leader(), verdict, RoleEnd::MasterSilent { master, verdict }))
            }
        };
        if let Some((leader, verdict, cause)) = ending {
            cx.pre_vote.abandon(leader, verdict, &view);
            // The election connection to a silent master probably still looks intact. Mark the master as lost, so
            // that the next election does not wait for its vote.
            if let RoleEnd::MasterSilent { master, .. } = cause
                && !mutant::on("silent-vote-awaited")
            {
                cx.election.lost(master, now.mono);
            }
            self.role_gave_up(cause, now);
        }
        self.watch_lease(limit, &view);
    }

    /// Sends the questions of a running inquiry that are due.
    pub(super) fn ask_voters(&mut self, now: Now) {
        if !self.cx.pre_vote.is_inquiring() {
            return;
        }
        let view = self.viewpoint(now);
        let cx = &mut self.cx;
        let has_role = matches!(view.stance, Stance::InRole { .. });
        for to in view.quorums.voters() {
            // A voter that a reconfiguration has added may not have voted yet. ZooKeeper ignores the question.
            let may_answer =
                cx.history.voters().is_native(to) || (has_role && !cx.history.voters().has_report(to));
            if to != cx.config.me
                && may_answer
                && let Some(probe) = cx.pre_vote.poll_question(to, &view)
            {
                // Even a question that is ignored has its use: it renews a connection on which nothing comes back.
                cx.outbox.push(MemberOutput::Probe { to, probe });
            }
        }
    }

    fn viewpoint(&self, now: Now) -> Viewpoint {
        let cx = &self.cx;
        let has_disk = !self.is_disk_stuck();
        let stance = match &self.phase {
            MemberPhase::Electing(electing) if has_disk => electing.stance(cx, now),
            MemberPhase::Electing(_) => Stance::Unavailable,
            MemberPhase::Leading(leading) => Stance::InRole {
                leader: cx.config.me,
                epoch: leading.established_epoch(),
                trust: Trust::Waiting,
            },
            MemberPhase::Learning(learning) => {
                let may_vote = has_disk
                    && cx.membership.quorums().is_voter(cx.config.me)
                    && !cx.history.state().abstains()
                    && cx.situation().check_conflicts().is_ok();
                let trust = if may_vote { Trust::GivenUp } else { Trust::Waiting };
                Stance::InRole { leader: learning.leader(), epoch: learning.synchronized_epoch(), trust }
            }
        };
        cx.viewpoint(stance, now.mono)
    }
}
