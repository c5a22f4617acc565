//! Simulates planned switches between two sites and the loss of a site, including the operator who promotes
//! the standby site.
//!
//! # Invariants
//!
//! * A planned switch must not lose anything, so all checkers continue with the same history.
//! * After the loss of a site, the history is truncated once, to the part that the promoted leader has. That
//!   part must include everything that a majority of the promoted site had.

use super::injected::ports;
use super::{Event, SYNC_LIMIT, TICK, World};
use crate::book::id;
use crate::check::Checks;
use crate::faults::FaultKind;
use crate::heap::{MS, SECOND, Time};
use crate::history::{self, History};
use crate::net::MemberIndex;
use oxkeeper::replica::member::MemberInput;
use oxkeeper::types::Generation;
use oxkeeper::zab::sites::{Promotion, PromotionReport, PromotionVerdict};
use std::ops::Range;

/// A promotion that is in progress.
pub struct Promoting {
    generation: Generation,
    /// How long the old site stays cut off after it has restarted, or `None` for a planned switch.
    outage: Option<Time>,
    stage: Stage,
    /// Whether a member has refused the promotion in a way that requires `--force`.
    force: bool,
    /// The member of the old site that keeps running.
    survivor: Option<MemberIndex>,
}

#[derive(Clone, Copy, PartialEq)]
enum Stage {
    /// The link between the sites is down, and the old site is about to lose power.
    CutOff,
    /// The operator repeats the promotion request until it succeeds. `held` is the number of transactions of
    /// the history that a majority of the standby site had.
    Asking { held: usize },
    /// The promoted site has established a leader.
    Promoted,
    /// The old site has restarted, but is still cut off.
    Returned,
}

impl World {
    /// Returns the members of the site that is active in `generation`, and the members of the other site.
    fn sites(&self, generation: Generation) -> (Range<MemberIndex>, Range<MemberIndex>) {
        let first = 0..self.plan.shape.voters;
        let second = self.plan.shape.voters..self.machines.len();
        if generation.is_of_second_site() { (second, first) } else { (first, second) }
    }

    /// Begins a planned switch or, if `outage` is set, the loss of the active site. Does nothing while
    /// another promotion is in progress, or if the standby site has not synchronized with a leader since the
    /// last promotion.
    pub(super) fn begin_promotion(&mut self, outage: Option<Time>) {
        let Some(epoch) = self.book.leaders.keys().next_back() else { return };
        let active = Generation::of(*epoch);
        let ready = self.sites(active).1.all(|who| self.book.members[who].current > active.first_epoch());
        let Some(generation) = active.next().filter(|_| ready && self.promotion.is_none()) else { return };
        let stage = if outage.is_some() { Stage::CutOff } else { Stage::Asking { held: 0 } };
        self.promotion = Some(Promoting { generation, outage, stage, force: false, survivor: None });
        if outage.is_some() {
            self.between_sites(|world, from, to| ports(None).for_each(|port| world.net.cut(from, to, port)));
        }
        let wait = self.rng.below(SECOND);
        self.heap.after(wait, Event::Operator);
    }

    pub(super) fn lose_site_but_one(&mut self, outage: Time) {
        self.begin_promotion(Some(outage));
        let Some(generation) = self.promotion.as_ref().map(|promotion| promotion.generation) else { return };
        let survivor = self.sites(generation).1.find(|who| Some(*who) != self.book.leader());
        self.promotion.iter_mut().for_each(|promotion| promotion.survivor = survivor);
    }

    pub(super) fn ask_once(&mut self, who: MemberIndex) {
        self.send_input(who, MemberInput::Promote(Promotion::default()));
    }

    fn between_sites(&mut self, mut each: impl FnMut(&mut World, MemberIndex, MemberIndex)) {
        let (first, second) = self.sites(Generation::FIRST);
        for (a, b) in first.flat_map(|a| second.clone().map(move |b| (a, b))) {
            each(self, a, b);
            each(self, b, a);
        }
    }

    /// Returns whether the member's site is currently without power.
    pub(super) fn is_lost(&self, who: MemberIndex) -> bool {
        let lost = |p: &Promoting| p.outage.is_some() && matches!(p.stage, Stage::Asking { .. });
        self.promotion.as_ref().is_some_and(|p| lost(p) && self.sites(p.generation).1.contains(&who))
    }

    /// Performs the operator's next step in the current promotion, and schedules the step after it.
    pub(super) fn operate(&mut self) {
        let Some(Promoting { generation, outage, stage, force, survivor }) = self.promotion else { return };
        let (new, old) = self.sites(generation);
        let mut wait = 500 * MS;
        match (stage, outage) {
            (Stage::CutOff, _) => {
                old.filter(|who| Some(*who) != survivor).for_each(|who| self.power_off(who));
                // The operator has to make sure that the old site no longer serves clients, so wait until the
                // survivor has timed out.
                if survivor.is_some() {
                    wait = 2 * Time::from(SYNC_LIMIT) * TICK;
                }
                let mut held: Vec<usize> = new.map(|who| self.held_by(who)).collect();
                held.sort_unstable();
                self.set_stage(Stage::Asking { held: held[held.len() / 2] });
            }
            // Two operators ask at the same time, possibly at the same member.
            (Stage::Asking { .. }, _) => (0..2).for_each(|_| {
                let who = new.start + self.rng.below(new.len() as u64) as usize;
                if self.machines[who].paused_until <= self.heap.now() {
                    let asked = Promotion { planned: outage.is_none(), force, dry_run: false };
                    self.send_input(who, MemberInput::Promote(asked));
                }
            }),
            (Stage::Promoted, Some(outage)) => {
                self.set_stage(Stage::Returned);
                old.for_each(|who| self.start(who));
                wait = outage;
            }
            (Stage::Promoted, None) => self.promotion = None,
            (Stage::Returned, _) => {
                self.between_sites(|world, from, to| {
                    ports(None).for_each(|port| world.net.heal(from, to, port))
                });
                self.between_sites(World::release);
                self.promotion = None;
            }
        }
        if self.promotion.is_some() {
            self.heap.after(wait, Event::Operator);
        }
    }

    /// Cuts the power of a host in the lost site, and discards the contents of its socket buffers.
    ///
    /// After other crashes, the simulator still delivers that data, which ZAB must tolerate. A promotion, in
    /// contrast, relies on the operator's word that these hosts are down.
    fn power_off(&mut self, who: MemberIndex) {
        self.kill(who, true);
        for pipe in self.net.pipes.values_mut().filter(|pipe| pipe.at(pipe.end(who)).0 == who) {
            // The end of the stream stands for the reset that the restarted host sends.
            let end = pipe.end(who);
            pipe.held[end].retain(Option::is_none);
        }
        self.heap.cancel(|event| matches!(event, Event::Segment { to, .. } if *to == who));
    }

    fn set_stage(&mut self, stage: Stage) {
        self.promotion.iter_mut().for_each(|promotion| promotion.stage = stage);
    }

    /// Returns the number of transactions of the history that are durable on a member.
    fn held_by(&self, who: MemberIndex) -> usize {
        self.history.log.partition_point(|entry| self.book.members[who].holds(entry.zxid, entry.chain))
    }

    pub(super) fn promoted(&mut self, who: MemberIndex, report: &PromotionReport) {
        self.trace(|| format!("{} is asked to promote: {report:?}", id(who)));
        if let (Some(promotion), PromotionVerdict::Refused(why)) = (&mut self.promotion, &report.verdict) {
            promotion.force |= promotion.outage.is_some() && why.contains("may have been promoted since");
        }
    }

    /// Handles a newly established leader. After the loss of a site, the first leader of the promoted site
    /// determines how much of the history survives.
    pub(super) fn handle_site_leader(&mut self, who: MemberIndex, epoch: u32) {
        let failed = self.schedule.iter().any(|fault| matches!(fault.what, FaultKind::FailPromotion { .. }));
        assert!(
            !failed || Generation::of(epoch) == Generation::FIRST,
            "I3: {} leads epoch {epoch:#x} after a promotion that failed",
            id(who)
        );
        let Some(Promoting { generation, outage, stage: Stage::Asking { held }, .. }) = self.promotion else {
            return;
        };
        if Generation::of(epoch) < generation {
            return;
        }
        self.set_stage(Stage::Promoted);
        self.summary.promotions += 1;
        if outage.is_some() {
            let kept = self.held_by(who);
            assert!(
                kept >= held,
                "I2: {} is promoted with {kept} transactions, but a majority of its site had {held}",
                id(who)
            );
            self.sites(generation)
                .1
                .for_each(|old| self.book.members[old].min_epoch = generation.first_epoch());
            self.truncate_history(kept);
            // Paused members of the promoted site are restarted. When it resumes, such a member would first
            // apply the packets that are waiting in its socket, which belong to the part of the history that
            // was just discarded.
            for member in self.sites(generation).0 {
                if self.machines[member].paused_until > self.heap.now() {
                    self.kill(member, false);
                    self.heap.at(self.machines[member].paused_until, Event::Start { who: member });
                }
            }
        }
    }

    /// Discards all but the first `kept` transactions of the history, and resets the checkers and the clients
    /// to match.
    fn truncate_history(&mut self, kept: usize) {
        let before = std::mem::replace(&mut self.history, History::new(self.replica.tree));
        before.log[..kept]
            .iter()
            .for_each(|entry| self.history.deliver(entry).expect("it was delivered before"));
        self.history.was_truncated = true;
        self.summary.lost_with_sites += (before.log.len() - kept) as u64;
        self.checks = Checks::new(self.plan.only_check, self.plan.disabled_checks.clone());
        self.highest_acked = self.highest_acked.min(history::last(&self.history.log));
        // A watch may refer to state that has been discarded, so the clients drop their watches and
        // reconnect.
        for number in 0..self.clients.len() {
            self.drop_connection(number);
            self.clients[number].watches.clear();
        }
    }

    /// Runs the simulation until the current promotion is complete, so that the liveness phase can begin.
    pub(super) fn finish_promotion(&mut self) {
        let limit = self.heap.now() + 120 * SECOND;
        while self.promotion.is_some() && self.heap.now() < limit {
            self.run_until(self.heap.now() + SECOND);
        }
        let stuck = self.promotion.as_ref().map(|p| format!("generation {} gets no leader", p.generation));
        self.report_stuck(stuck);
    }
}
