//! The phase between two roles: the member finishes its log, and then runs an election.
//!
//! ```text
//! role ends -> Settling -> (Replaying) -> (Reloading) -> (Pausing) -> (Accepting) -> Looking -> new role
//!                 ^
//!                 +-- there is room again -- OutOfRoom          Stopped
//! ```
//!
//! Stages in parentheses are skipped when they have nothing to do. Any stage can lead to `OutOfRoom` or `Stopped`.
//! [`History`] decides whether the member's vote counts; [`crate::zab::election`] counts the votes.
//!
//! # Invariants
//!
//! * An election begins only after the disk has answered every operation of the last role, and the tree has been
//!   brought to the end of the log. ZAB elects the member with the most recent history, so a vote must name the true end
//!   of the log, and the winner must serve exactly that history.

mod early_learners;

pub(super) use early_learners::EarlyLearners;

use super::context::Context;
use super::io::{MemberInput, MemberOutput, RoleChange};
use super::last_copy::History;
use super::role_end::{Appointment, Inheritance, RoleEnd};
use super::second_site::MustNotLead;
use crate::disk::Durable;
use crate::limits::HEARTBEAT_MS;
use crate::replica::DiskOp;
use crate::types::{Instant, Now, ServerRole, Zxid, mutant};
use crate::zab::{Claim, Proposal, Window};
use std::fmt::Display;
use std::time::Duration;

/// The shortest time without a leader before reads are served, as in ZooKeeper.
const READ_ONLY_AFTER: Duration = Duration::from_millis(2000);
const HEARTBEAT: Duration = Duration::from_millis(HEARTBEAT_MS);

#[derive(Clone, Copy, Debug)]
enum Stage {
    /// The disk is completing the operations of the last role.
    Settling,
    /// The tree is being brought to `end`, the end of the log, in several steps.
    Replaying { end: Durable<Zxid> },
    /// The disk is rebuilding the tree from the snapshot and the log.
    Reloading,
    /// The next election is delayed.
    Pausing { until: Instant },
    /// The disk is writing the first epoch of a new generation.
    Accepting,
    /// An election is running. From `read_only_at` on, reads are served without a leader.
    Looking { read_only_at: Option<Instant> },
    /// The member takes no part until the log has room again.
    OutOfRoom,
    /// The member takes no part any more, because it is shutting down or its storage has failed.
    Stopped,
}

/// Whether the tree has reached the end of the log, so that the member can look for a leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[must_use]
pub(super) enum Readiness {
    Ready,
    NotReady,
}

/// A member without a role.
#[derive(Debug)]
pub(super) struct Electing {
    stage: Stage,
    /// Why the last role ended, which decides how soon the next election begins.
    cause: RoleEnd,
    inheritance: Inheritance,
    early_learners: EarlyLearners,
}

impl Electing {
    pub fn new(cause: RoleEnd, inheritance: Inheritance) -> Electing {
        Electing { stage: Stage::Settling, cause, inheritance, early_learners: EarlyLearners::default() }
    }

    pub fn role(&self) -> ServerRole {
        if self.has_withdrawn() { ServerRole::Stopped } else { ServerRole::Looking }
    }

    pub fn is_looking(&self) -> bool {
        matches!(self.stage, Stage::Looking { .. })
    }

    /// Whether the disk or the tree is still busy with the last role.
    pub fn is_settling(&self) -> bool {
        matches!(self.stage, Stage::Settling | Stage::Replaying { .. } | Stage::Reloading)
    }

    pub fn has_withdrawn(&self) -> bool {
        matches!(self.stage, Stage::OutOfRoom | Stage::Stopped)
    }

    /// Hands over what the next role starts with.
    pub fn finish(&mut self) -> (Window, EarlyLearners) {
        (self.inheritance.window.clone(), std::mem::take(&mut self.early_learners))
    }

    pub fn handle_link(&mut self, input: MemberInput, cx: &mut Context) {
        if let Some(link) = self.early_learners.handle(input) {
            cx.outbox.hang_up(link, "too many learners wait for a leader".into());
        }
    }

    /// When [`Electing::timeout`] has something to do.
    pub fn poll_timeout(&self, cx: &Context) -> Option<Instant> {
        match self.stage {
            Stage::Replaying { .. } => Some(Instant::default()),
            Stage::Pausing { until } => Some(until),
            Stage::Looking { read_only_at } => {
                let node = Some(cx.node.poll_timeout());
                [cx.election.poll_timeout(), cx.history.poll_timeout(), read_only_at, node]
                    .into_iter()
                    .flatten()
                    .min()
            }
            Stage::Settling | Stage::Reloading | Stage::Accepting | Stage::OutOfRoom | Stage::Stopped => None,
        }
    }

    pub fn timeout(&mut self, cx: &mut Context, now: Now) -> Readiness {
        match self.stage {
            Stage::Replaying { end } => return self.log_settled(end, cx, now),
            Stage::Pausing { until } if now.mono >= until => self.begin_election(cx, now),
            Stage::Looking { read_only_at } => self.looking_timeout(read_only_at, cx, now),
            _ => {}
        }
        Readiness::NotReady
    }
}

/// Bringing the tree to the end of the log.
impl Electing {
    /// The disk has completed or dropped everything that the last role gave it, and the log ends at `last`.
    pub fn log_settled(&mut self, last: Durable<Zxid>, cx: &mut Context, now: Now) -> Readiness {
        if !matches!(self.stage, Stage::Settling | Stage::Replaying { .. }) {
            return Readiness::NotReady;
        }
        cx.promises.last = last;
        let end = *last.get();
        let Inheritance { window, uncommitted, .. } = &mut self.inheritance;
        if mutant::on("memory-kept") {
            *window = Window::new(cx.config.window, window.end(), Vec::new());
            uncommitted.clear();
            return Readiness::Ready;
        }
        if !reconcile_node(&last, cx, now) {
            self.stage = Stage::Replaying { end: last };
            return Readiness::NotReady;
        }
        if cx.node.divergence().is_some() {
            cx.history.suspect();
        }
        for proposal in uncommitted.drain(..).filter(|proposal| proposal.zxid <= end) {
            window.push(proposal);
        }
        if cx.node.history_end() == end && window.end() == end {
            return Readiness::Ready;
        }
        // The other members can commit a transaction that the local disk had no room for. The tree is then ahead of the
        // log, and applying cannot be undone.
        self.reload(cx);
        Readiness::NotReady
    }

    fn reload(&mut self, cx: &mut Context) {
        // Truncating at the end of the log removes nothing, and rebuilds the tree from the disk.
        self.stage = Stage::Reloading;
        cx.outbox.disk(DiskOp::Truncate(*cx.promises.last.get()));
    }

    /// The node has a new tree from the disk. `recent` are the last transactions in the log.
    pub fn reloaded(&mut self, recent: Vec<Proposal>, cx: &mut Context) -> Readiness {
        self.inheritance.window = Window::new(cx.config.window, *cx.promises.last.get(), recent);
        self.inheritance.uncommitted.clear();
        // In any other stage it was the last role that asked for the reload, and `log_settled` is still to come.
        if !matches!(self.stage, Stage::Reloading) {
            return Readiness::NotReady;
        }
        cx.history.reloaded(&cx.promises);
        Readiness::Ready
    }

    /// The disk could not rebuild the tree. The member looks for a leader all the same, to get a snapshot from it.
    pub fn reload_failed(&self) -> Readiness {
        if matches!(self.stage, Stage::Reloading) { Readiness::Ready } else { Readiness::NotReady }
    }
}

/// Running the election.
impl Electing {
    /// The role that a reconfiguration assigned to this member. It can be taken once, right after the old role.
    pub fn take_designated_role(&mut self, cx: &Context) -> Option<Appointment> {
        // A member that may lack history must not skip the election, which is what would keep it from leading.
        let appointment = self.inheritance.designated.take().filter(|_| !cx.history.needs_repair())?;
        self.stage = Stage::Looking { read_only_at: None };
        Some(appointment)
    }

    /// Delays the first election of a standby member until heartbeats have shown which member of its site relays.
    pub fn await_heartbeats(&mut self, now: Now) {
        self.stage = Stage::Pausing { until: now.mono + 2 * HEARTBEAT };
    }

    /// Begins an election, at once or after a pause.
    pub fn schedule_election(&mut self, cx: &mut Context, now: Now) {
        // Observers lose their leader together. A random pause spreads out their requests to the voters.
        let spread =
            if cx.membership.observes() { cx.random.pause(cx.config.observer_delay) } else { Duration::ZERO };
        let pause = match self.cause {
            RoleEnd::Started => Duration::ZERO,
            // The election will most likely name the same leader again.
            RoleEnd::Refused(_) => cx.config.tick,
            // The others may hear this member although it cannot hear them on its quorum port. It has the longest log, so it
            // would win again and again. The pause lets them elect one of themselves.
            RoleEnd::NoQuorum(_) if !mutant::on("deaf-leader-stands-again") => 2 * cx.config.finalize_wait,
            _ => spread,
        };
        if pause.is_zero() {
            self.begin_election(cx, now);
        } else {
            self.stage = Stage::Pausing { until: now.mono + pause };
        }
    }

    pub fn begin_election(&mut self, cx: &mut Context, now: Now) {
        // A new generation is written before the member votes in it. As `acceptedEpoch` it makes the member reject every
        // leader of an earlier generation, even after a restart.
        if let Some(generation) = cx.second_site.unwritten_generation(&cx.promises, &cx.history) {
            self.stage = Stage::Accepting;
            cx.outbox.disk(DiskOp::Accepted(generation.first_epoch()));
            return;
        }
        let wait = READ_ONLY_AFTER.max(cx.config.tick);
        self.stage =
            Stage::Looking { read_only_at: cx.config.replica.read_only_mode.then(|| now.mono + wait) };
        cx.history.election_begins(&cx.promises, now.mono + cx.config.tick * cx.config.init_limit);
        update_survey(cx, now);
        begin_round(cx, now);
    }

    /// The disk has written `acceptedEpoch`.
    pub fn epoch_accepted(&mut self, cx: &mut Context, now: Now) {
        if matches!(self.stage, Stage::Accepting) {
            self.begin_election(cx, now);
        }
    }

    /// Begins a new round of the running election, if there is one.
    pub fn restart_round(&self, cx: &mut Context, now: Now) {
        if self.is_looking() {
            begin_round(cx, now);
        }
    }

    /// Begins a new round if the survey has changed what this member may vote for.
    pub fn reconsider_vote(&self, cx: &mut Context, now: Now) {
        if !self.is_looking() {
            return;
        }
        let before = cx.history.claim();
        update_survey(cx, now);
        if cx.history.claim() != before {
            begin_round(cx, now);
        }
    }

    /// The set of voters has changed, so the votes so far are void. Stages that precede the election need no restart.
    pub fn restart_election(&mut self, why: impl Display, cx: &mut Context, now: Now) {
        if matches!(self.stage, Stage::Looking { .. } | Stage::Pausing { .. }) {
            abandon_election(why, cx, now);
            self.begin_election(cx, now);
        }
    }

    /// This member has won the election but must not lead. It tries again when new heartbeats may have arrived.
    pub fn decline(&mut self, why: MustNotLead, cx: &mut Context, now: Now) {
        abandon_election(why, cx, now);
        self.stage = Stage::Pausing { until: now.mono + HEARTBEAT };
    }

    fn looking_timeout(&mut self, read_only_at: Option<Instant>, cx: &mut Context, now: Now) {
        cx.election.timeout(now.mono);
        self.reconsider_vote(cx, now);
        if cx.history.has_waited(now.mono) {
            // No leader has appeared that could repair this member, so it falls back on its own log.
            cx.node.look(now);
            self.reload(cx);
        } else if read_only_at.is_none_or(|at| now.mono < at) {
            cx.node.handle_timeout(now);
        } else if may_serve_reads(cx) {
            self.stage = Stage::Looking { read_only_at: None };
            cx.node.read_only(now);
            let epoch = *cx.promises.current.get();
            let why = "reads are served without a leader".into();
            cx.report(RoleChange { role: ServerRole::Looking, leader: None, epoch, serving: true, why });
        } else {
            self.stage = Stage::Looking { read_only_at: Some(now.mono + cx.config.tick) };
        }
    }
}

/// Leaving the ensemble and returning to it.
impl Electing {
    /// Stops taking part in the ensemble: until there is room after [`RoleEnd::DiskFull`], otherwise for good.
    pub fn withdraw(&mut self, cause: RoleEnd, cx: &mut Context) {
        let may_return = cause == RoleEnd::DiskFull && !matches!(self.stage, Stage::Stopped);
        let had_withdrawn = self.has_withdrawn();
        self.stage = if may_return { Stage::OutOfRoom } else { Stage::Stopped };
        if had_withdrawn {
            return;
        }
        cx.election.resign();
        std::mem::take(&mut self.early_learners).hang_up(&cause.to_string(), &mut cx.outbox);
        if may_return {
            // This makes the disk drop the appends that found no room. No role waits for them any more.
            cx.outbox.disk(DiskOp::Settle);
        }
        self.cause = cause;
    }

    /// The log has room. A member that withdrew for lack of it takes part again.
    pub fn room_available(&mut self, cx: &mut Context) {
        if matches!(self.stage, Stage::OutOfRoom) {
            self.stage = Stage::Settling;
            cx.outbox.disk(DiskOp::Settle);
        }
    }
}

/// Takes one step of bringing the node to the end of the log. Returns true when it is there.
///
/// If this member wins the election, its whole log becomes committed. If it loses, the leader truncates what it does not
/// have itself. A node without clients applies everything now, as after a restart. One that holds clients waits.
fn reconcile_node(last: &Durable<Zxid>, cx: &mut Context, now: Now) -> bool {
    if cx.node.is_holding() && cx.node.divergence().is_some() {
        cx.node.look(now);
    }
    if cx.node.is_holding() {
        cx.node.settle_hold(last, now) && cx.node.divergence().is_none()
    } else {
        cx.node.fast_forward(last)
    }
}

fn begin_round(cx: &mut Context, now: Now) {
    cx.election.set_quorums(cx.membership.quorums());
    // While the other site may have been promoted, nobody here may be elected, so the member abstains. It still says
    // whether it has data, because the surveys of empty members depend on that.
    let claim = match cx.history {
        _ if !cx.second_site.is_unconfirmed() => cx.history.claim(),
        History::Empty(_) | History::Missing => Claim::Empty,
        _ => Claim::Withheld,
    };
    cx.election.look_with(claim, cx.promises, now.mono);
}

/// Withdraws the vote, and stops serving reads.
fn abandon_election(why: impl Display, cx: &mut Context, now: Now) {
    cx.election.resign();
    cx.node.look_unless_holding(now);
    cx.report_no_leader(ServerRole::Looking, why);
}

fn update_survey(cx: &mut Context, now: Now) {
    if let Some(survey) = cx.history.survey()
        && let Some(warning) = survey.decide(cx.config.me, &cx.membership.quorums(), now.mono)
    {
        cx.outbox.push(MemberOutput::Warning(warning));
    }
}

/// Read-only mode may show old data. It must not show writes that a promotion has given up, or an empty tree while the
/// data may be on another member.
fn may_serve_reads(cx: &Context) -> bool {
    !cx.second_site.is_unconfirmed()
        && cx.second_site.unadopted_generation(&cx.promises).is_none()
        && cx.history.claim() != Claim::Empty
}
