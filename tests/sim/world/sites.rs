//! The loss of a site, and the operator who promotes the other one.
//!
//! # Invariants
//!
//! * A planned switch is no excuse for anything: all checkers go on with the same history.
//! * After the loss of a site the history is cut back once, to what the promoted leader holds. That is no less than what a
//!   majority of its site held.

use super::injected::ports;
use super::{Event, SYNC_LIMIT, TICK, World};
use crate::book::id;
use crate::check::Checks;
use crate::faults::What;
use crate::heap::{MS, SECOND, Time};
use crate::history::{self, History};
use crate::net::Who;
use oxkeeper::replica::member::MemberInput;
use oxkeeper::types::Generation;
use oxkeeper::zab::sites::{Promotion, PromotionReport, PromotionVerdict};
use std::ops::Range;

/// A promotion under way.
pub struct Promoting {
    generation: Generation,
    /// For how long the old site stays cut off once it is back; `None` for a planned switch.
    outage: Option<Time>,
    stage: Stage,
    /// A member has said that only `--force` helps.
    force: bool,
    /// The member of the old site that keeps running.
    survivor: Option<Who>,
}

#[derive(Clone, Copy, PartialEq)]
enum Stage {
    CutOff,
    /// A majority of the standby site `held` so many transactions of the history.
    Asking {
        held: usize,
    },
    Promoted,
    Returned,
}

impl World {
    /// The voters of a generation, and the others.
    fn sites(&self, generation: Generation) -> (Range<Who>, Range<Who>) {
        let (first, second) = (0..self.plan.shape.voters, self.plan.shape.voters..self.machines.len());
        if generation.is_of_second_site() { (second, first) } else { (first, second) }
    }

    /// Nothing happens while another promotion is under way, or before the standby site has caught up with the last one.
    pub(super) fn begin_promotion(&mut self, outage: Option<Time>) {
        let Some(epoch) = self.book.leaders.keys().next_back() else { return };
        let active = Generation::of(*epoch);
        let ready = self.sites(active).1.all(|who| self.book.pages[who].current > active.first_epoch());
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

    pub(super) fn ask_once(&mut self, who: Who) {
        self.tell(who, MemberInput::Promote(Promotion::default()));
    }

    fn between_sites(&mut self, mut each: impl FnMut(&mut World, Who, Who)) {
        let (first, second) = self.sites(Generation::FIRST);
        for (a, b) in first.flat_map(|a| second.clone().map(move |b| (a, b))) {
            each(self, a, b);
            each(self, b, a);
        }
    }

    /// Is its site without power?
    pub(super) fn is_lost(&self, who: Who) -> bool {
        let lost = |p: &Promoting| p.outage.is_some() && matches!(p.stage, Stage::Asking { .. });
        self.promotion.as_ref().is_some_and(|p| lost(p) && self.sites(p.generation).1.contains(&who))
    }

    pub(super) fn operate(&mut self) {
        let Some(Promoting { generation, outage, stage, force, survivor }) = self.promotion else { return };
        let (new, old) = self.sites(generation);
        let mut wait = 500 * MS;
        match (stage, outage) {
            (Stage::CutOff, _) => {
                old.filter(|who| Some(*who) != survivor).for_each(|who| self.die(who, true));
                // The operator makes sure that the site serves nobody.
                if survivor.is_some() {
                    wait = 2 * Time::from(SYNC_LIMIT) * TICK;
                }
                let mut held: Vec<usize> = new.map(|who| self.held_by(who)).collect();
                held.sort_unstable();
                self.set_stage(Stage::Asking { held: held[held.len() / 2] });
            }
            // Two operators at once, who may sit at the same member.
            (Stage::Asking { .. }, _) => (0..2).for_each(|_| {
                let who = new.start + self.rng.below(new.len() as u64) as usize;
                if self.machines[who].paused <= self.heap.now() {
                    let asked = Promotion { planned: outage.is_none(), force, dry_run: false };
                    self.tell(who, MemberInput::Promote(asked));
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

    fn set_stage(&mut self, stage: Stage) {
        self.promotion.iter_mut().for_each(|promotion| promotion.stage = stage);
    }

    /// How many transactions of the history are durable at a member.
    fn held_by(&self, who: Who) -> usize {
        self.history.log.partition_point(|entry| self.book.pages[who].holds(entry.zxid, entry.chain))
    }

    pub(super) fn promoted(&mut self, who: Who, report: &PromotionReport) {
        self.say(|| format!("{} is asked to promote: {report:?}", id(who)));
        if let (Some(promotion), PromotionVerdict::Refused(why)) = (&mut self.promotion, &report.verdict) {
            promotion.force |= promotion.outage.is_some() && why.contains("has the votes");
        }
    }

    /// A leader is established. The first one of a promoted site decides what is left of the history.
    pub(super) fn site_leads(&mut self, who: Who, epoch: u32) {
        let failed = self.schedule.iter().any(|fault| matches!(fault.what, What::FailPromotion { .. }));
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
                "I2: {} is promoted with {kept} transactions, its site held {held}",
                id(who)
            );
            self.sites(generation)
                .1
                .for_each(|old| self.book.pages[old].least_epoch = generation.first_epoch());
            self.cut_history(kept);
            // Like any member that stood still, it would first apply what waits in its socket: the part that is cut here.
            for member in self.sites(generation).0 {
                if self.machines[member].paused > self.heap.now() {
                    self.die(member, false);
                    self.heap.at(self.machines[member].paused, Event::Start { who: member });
                }
            }
        }
    }

    fn cut_history(&mut self, kept: usize) {
        let before = std::mem::replace(&mut self.history, History::new(self.replica.tree));
        before.log[..kept]
            .iter()
            .for_each(|entry| self.history.deliver(entry).expect("it was delivered before"));
        self.history.was_cut = true;
        self.summary.lost_with_sites += (before.log.len() - kept) as u64;
        self.checks = Checks::new(self.plan.only, self.plan.off.clone());
        self.floor = self.floor.min(history::last(&self.history.log));
        // A watch may be of a state that is gone, so the clients begin again on new connections.
        for number in 0..self.clients.len() {
            self.leave(number);
            self.clients[number].watches.clear();
        }
    }

    /// The operator completes a promotion before everything is healed.
    pub(super) fn finish_promotion(&mut self) {
        let limit = self.heap.now() + 120 * SECOND;
        while self.promotion.is_some() && self.heap.now() < limit {
            self.until(self.heap.now() + SECOND);
        }
        let stuck = self.promotion.as_ref().map(|p| format!("generation {} gets no leader", p.generation));
        self.must(stuck);
    }
}
