//! A member without a leader: it lets its log settle, runs an election, and may serve reads in the meantime.
//!
//! [`History`] decides whether the member's vote counts.
//!
//! # Invariants
//!
//! * An election begins only after the disk has answered every operation of the last role, and the tree has been
//!   brought to the end of the log. Otherwise the vote could name a zxid that is not the member's last.

use super::{History, Member, MemberOutput, Phase, RoleEnd};
use crate::disk::Durable;
use crate::peer::{Notification, PeerState};
use crate::replica::DiskOp;
use crate::types::{Now, ServerId, Zxid, mutant};
use crate::zab::election::ElectionOutput;
use crate::zab::{Claim, Vote};
use std::time::Duration;

/// Shortest time of looking before reads are served, as in ZooKeeper.
const READ_ONLY_AFTER: Duration = Duration::from_millis(2000);

impl Member {
    /// Ends the role: closes its links and client connections, and asks the disk to finish its work.
    pub(super) fn end_role(&mut self, end: RoleEnd, now: Now) {
        let why = end.to_string();
        match std::mem::replace(&mut self.phase, Phase::Settling { reloading: false }) {
            Phase::Leading(leader) => {
                for link in leader.links() {
                    self.outbox.hang_up(link, why.clone());
                }
                (self.window, self.tail) = leader.into_history();
            }
            Phase::Learning(learning) => {
                self.leave_links(&learning, &why);
                self.left = Some(learning.master).filter(|_| !learning.served);
                (self.window, self.tail) = learning.learner.into_history();
            }
            other => {
                self.phase = other;
                return;
            }
        }
        self.role_end = end;
        self.election.resign();
        self.node.look(now);
        if let Some(survey) = self.history.survey() {
            survey.restart();
        }
        if let Some(divergence) = self.node.divergence() {
            self.history.suspect();
            self.outbox.disk(DiskOp::Keep(Box::new(divergence.clone())));
        }
        self.release_held(now);
        self.outbox.disk(DiskOp::Settle);
        self.tell_role(None, *self.promises.current.get(), false, why);
        if mutant::on("log-runs-on") {
            self.settled(self.promises.last, now);
        }
    }

    /// The disk has finished its work: brings the tree to the end of the log.
    pub(super) fn settled(&mut self, last: Durable<Zxid>, now: Now) {
        if !matches!(self.phase, Phase::Settling { reloading: false }) {
            return;
        }
        let end = *last.get();
        // The disk of a member without a database reports zxid -1.
        self.promises.last = last.map(|last| last.max(Zxid::ZERO));
        if mutant::on("memory-kept") {
            self.window = crate::zab::Window::new(self.config.window, self.window.end(), Vec::new());
            self.tail.clear();
            return self.look(now);
        }
        if !self.node.fast_forward(&last) {
            self.settling = Some(last);
            return;
        }
        if self.node.divergence().is_some() {
            self.history.suspect();
        }
        for proposal in std::mem::take(&mut self.tail) {
            if proposal.zxid <= end {
                self.window.push(proposal);
            }
        }
        let tree = self.node.shared().store().tree.last_zxid();
        if tree == end.max(Zxid::ZERO) && self.window.end() == tree {
            self.look(now);
        } else {
            // The tree holds transactions that the full disk never took, so it is rebuilt from the log.
            self.phase = Phase::Settling { reloading: true };
            self.outbox.disk(DiskOp::Truncate(end));
        }
    }

    /// Looks for a leader.
    pub(super) fn look(&mut self, now: Now) {
        if self.stopping {
            return self.leave(RoleEnd::Stopping, now);
        }
        if self.take_designated_role(now) {
            return;
        }
        let delay = u64::try_from(self.config.observer_delay.as_millis()).unwrap_or(u64::MAX);
        let pause = if self.membership.observes() { self.draw(delay) } else { 0 };
        let pause = match self.role_end {
            RoleEnd::Started => Duration::ZERO,
            // The election will most likely name the same leader again.
            RoleEnd::Refused(_) => self.config.tick,
            _ => Duration::from_millis(pause),
        };
        if pause.is_zero() {
            self.election_begins(now);
        } else {
            self.phase = Phase::Pausing { until: now.mono + pause };
        }
    }

    pub(super) fn election_begins(&mut self, now: Now) {
        if let Some(generation) = self.unwritten_generation() {
            self.phase = Phase::Accepting;
            return self.outbox.disk(DiskOp::Accepted(generation.first_epoch()));
        }
        let wait = READ_ONLY_AFTER.max(self.config.tick);
        let read_only_at = self.config.replica.read_only_mode.then(|| now.mono + wait);
        self.history.election_begins(&self.promises, now.mono + self.config.tick * self.config.init_limit);
        self.phase = Phase::Looking { read_only_at };
        self.decide(now);
        self.begin_round(now);
    }

    pub(super) fn begin_round(&mut self, now: Now) {
        self.election.set_quorums(self.membership.quorums());
        let claim = match self.history.claim() {
            claim if !self.is_unconfirmed() => claim,
            // The other site may have been promoted, so nobody here may be elected.
            _ if matches!(self.history, History::Empty(_) | History::Missing) => Claim::Empty,
            _ => Claim::Withheld,
        };
        self.election.look_with(claim, self.promises, now.mono);
    }

    /// Learns from a notification which data the sender has. This runs before the election sees the notification, so
    /// that an empty member withdraws its vote before it could help a candidate to win.
    pub(super) fn hear_voter(&mut self, from: ServerId, note: &Notification, now: Now) {
        if !self.membership.quorums().votes(from) {
            return;
        }
        self.committed.hear(from, note);
        if let Some(survey) = self.history.survey() {
            survey.hear(from, note, self.config.me, *self.promises.last.get());
            self.reconsider(now);
        }
    }

    /// Begins a new round if the survey has changed what this member may vote for.
    pub(super) fn reconsider(&mut self, now: Now) {
        if !matches!(self.phase, Phase::Looking { .. }) {
            return;
        }
        let before = self.history.claim();
        self.decide(now);
        if self.history.claim() != before {
            self.begin_round(now);
        }
    }

    fn decide(&mut self, now: Now) {
        let Some(survey) = self.history.survey() else { return };
        if let Some(warning) = survey.decide(self.config.me, &self.membership.quorums(), now.mono) {
            self.outbox.push(MemberOutput::Warning(warning));
        }
    }

    pub(super) fn looking_timeout(&mut self, now: Now) {
        self.reconsider(now);
        // An empty tree is not worth reading while the data may be elsewhere.
        let may_serve_reads = !self.is_unconfirmed()
            && self.unadopted_generation().is_none()
            && self.history.claim() != Claim::Empty;
        let Phase::Looking { read_only_at } = &mut self.phase else { return };
        let reads_are_due = read_only_at.is_some_and(|at| now.mono >= at);
        if self.history.has_waited(now.mono) {
            // Truncating at the end of the log removes nothing, and rebuilds the tree from the disk.
            self.node.look(now);
            self.phase = Phase::Settling { reloading: true };
            self.outbox.disk(DiskOp::Truncate(*self.promises.last.get()));
        } else if reads_are_due && may_serve_reads {
            *read_only_at = None;
            self.node.read_only(now);
            self.tell_role(None, *self.promises.current.get(), true, "reads are served without a leader");
        } else if reads_are_due {
            *read_only_at = Some(now.mono + self.config.tick);
        } else {
            self.node.handle_timeout(now);
        }
    }

    /// Carries out what the election wants.
    pub(super) fn work_election(&mut self, now: Now) -> bool {
        let mut worked = false;
        while let Some(output) = self.election.poll_output() {
            worked = true;
            match output {
                ElectionOutput::Send { to, note } => self.outbox.push(MemberOutput::Notify { to, note }),
                ElectionOutput::Elected { state, vote } => self.elected(state, vote, now),
                ElectionOutput::NewerConfig(ensemble) => {
                    if let Phase::Looking { .. } = self.phase {
                        self.activate(&ensemble, None, None, Zxid(-1));
                        self.election_begins(now);
                    }
                }
            }
        }
        worked
    }

    pub(super) fn elected(&mut self, state: PeerState, vote: Vote, now: Now) {
        if !matches!(self.phase, Phase::Looking { .. }) {
            return;
        }
        if state == PeerState::Leading && self.declines_to_lead(now) {
            return;
        }
        // Learners read from the leader's vote where its history ended (see `committed.rs`). A vote that came from a
        // reconfiguration, or back from another member, may name an earlier zxid.
        let zxid = if state == PeerState::Leading { *self.promises.last.get() } else { vote.zxid };
        let vote = Vote { zxid, ..vote };
        self.vote = vote;
        self.election.settle(state, vote);
        match state {
            PeerState::Leading => self.begin_leading(vote, now),
            PeerState::Following => self.begin_learning(vote, false, now),
            PeerState::Observing => self.begin_learning(vote, true, now),
            PeerState::Looking => {}
        }
    }

    /// Stops taking part in the ensemble: for good, or after [`RoleEnd::DiskFull`] until there is room.
    pub(super) fn leave(&mut self, end: RoleEnd, now: Now) {
        let why = end.to_string();
        let full = end == RoleEnd::DiskFull;
        self.role_end = end;
        self.settling = None;
        self.election.resign();
        match std::mem::replace(&mut self.phase, Phase::Out { full }) {
            Phase::Leading(leader) => {
                for link in leader.links() {
                    self.outbox.hang_up(link, why.clone());
                }
                (self.window, self.tail) = leader.into_history();
            }
            Phase::Learning(learning) => {
                self.leave_links(&learning, &why);
                (self.window, self.tail) = learning.learner.into_history();
            }
            Phase::Out { full: before } => {
                self.phase = Phase::Out { full: before && full };
                return;
            }
            _ => {}
        }
        for (link, _) in self.waiting.drain() {
            self.outbox.hang_up(link, why.clone());
        }
        if full {
            // Appends that found no room are dropped, because no role waits for them any more.
            self.outbox.disk(DiskOp::Settle);
        }
        self.node.look(now);
        self.release_held(now);
        self.tell_role(None, *self.promises.current.get(), false, why);
    }
}
