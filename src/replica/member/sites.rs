//! A member of an ensemble with two sites: it sends heartbeats, and acts on what [`Sites`] concludes.
//!
//! # Invariants
//!
//! * A new generation ends the role at once. It is written after the log has settled and before the next election, so
//!   the position in a heartbeat covers all that this member acknowledged in earlier generations.
//! * A leader stays within the epochs of its generation.
//! * The history of an earlier generation is copied aside before a leader cuts or replaces it.

use super::{History, Member, MemberOutput, Phase, RoleEnd};
use crate::limits::HEARTBEAT_MS;
use crate::peer::{Heartbeat, Position};
use crate::types::{Generation, Now, ServerId, mutant};
use crate::zab::Membership;
use crate::zab::sites::{Promotion, PromotionReport, Sites};
use std::time::Duration;

impl Member {
    pub(super) fn hear_heartbeat(&mut self, from: ServerId, heartbeat: Heartbeat, now: Now) {
        self.change_sites(now, |sites| sites.hear(from, heartbeat, now.mono));
    }

    pub(super) fn lose_site_member(&mut self, peer: ServerId, now: Now) {
        self.change_sites(now, |sites| sites.lost(peer, now.mono));
    }

    pub(super) fn promote(&mut self, asked: Promotion, now: Now) {
        self.sites_timeout(now);
        let report = match self.phase {
            Phase::Out { .. } => {
                PromotionReport::refused("this member takes no part, see its log: run it on another one")
            }
            _ => self.change_sites(now, |sites| sites.promote(asked, now.mono)).unwrap_or_else(|| {
                PromotionReport::refused("there is no second site: set secondSite.servers at every member")
            }),
        };
        self.outbox.push(MemberOutput::Promoted(report));
    }

    /// Sends a heartbeat if one is due or the own state has changed.
    pub(super) fn sites_timeout(&mut self, now: Now) {
        let accepted = Generation::of(*self.promises.accepted.get());
        self.change_sites(now, |sites| {
            // A leader's epoch can come before any heartbeat of its generation.
            if accepted > sites.generation() {
                sites.enter(accepted, now.mono);
            }
        });
    }

    /// Runs `change`, and carries out what follows from it. `None` without a second site.
    fn change_sites<T>(&mut self, now: Now, change: impl FnOnce(&mut Sites) -> T) -> Option<T> {
        let sites = self.sites.as_deref_mut()?;
        let (generation, confirmed, led) = (sites.generation(), sites.is_confirmed(), sites.has_leader());
        let result = change(sites);
        // Done here, and not only in `Sites::update`, so that a lapsed confirmation withdraws the vote below.
        sites.expire(now.mono);
        let news = sites.is_confirmed() != confirmed || (sites.has_leader() && !led);
        if sites.generation() != generation {
            self.enter_generation(now);
        } else if news && matches!(self.phase, Phase::Looking { .. }) {
            // After a long outage the election would ask again only once a minute.
            self.begin_round(now);
        }
        self.switch_sites(now);
        self.send_heartbeat(now);
        Some(result)
    }

    fn send_heartbeat(&mut self, now: Now) {
        let (serves, leads, direct) = match &self.phase {
            Phase::Leading(leader) => (leader.is_serving(), leader.is_serving(), false),
            Phase::Learning(l) => (l.served, false, l.heard && l.master == l.leader),
            _ => (false, false, false),
        };
        let out = matches!(self.phase, Phase::Out { .. });
        let trusted = !out && !self.history.needs_repair() && self.unwritten_generation().is_none();
        let position = Some(self.position()).filter(|position| trusted && position.epoch > 0);
        let Some(sites) = &mut self.sites else { return };
        let own = Heartbeat { position, serves, leads, direct, ..Heartbeat::default() };
        if let Some(heartbeat) = sites.update(own, now.mono).filter(|_| !out) {
            sites.others().for_each(|to| self.outbox.push(MemberOutput::Heartbeat { to, heartbeat }));
        }
    }

    fn position(&self) -> Position {
        Position { epoch: *self.promises.current.get(), last: *self.promises.last.get() }
    }

    /// The leader's part of a planned switch: it pauses writes, and leaves once the standby site has them all.
    fn switch_sites(&mut self, now: Now) {
        let (Some(sites), Phase::Leading(leader)) = (&mut self.sites, &mut self.phase) else { return };
        let Some(next) = sites.generation().next().filter(|_| sites.wants_switch() && leader.is_serving())
        else {
            leader.resume();
            if !leader.is_paused() {
                self.release_held(now);
            }
            return;
        };
        leader.pause();
        let end = Position { epoch: leader.epoch(), last: leader.committed() };
        if (leader.is_drained() && sites.may_switch(end)) || mutant::on("switch-loses-writes") {
            sites.enter(next, now.mono);
            // Clients get their answers before their connections end.
            self.node.finish(now);
            self.enter_generation(now);
        }
    }

    fn enter_generation(&mut self, now: Now) {
        let Some(sites) = &self.sites else { return };
        let end = RoleEnd::Promoted(sites.generation());
        let why = end.to_string();
        self.transferred(Err(why.clone()));
        self.end_role(end, now);
        self.take_voters();
        if let Phase::Looking { .. } | Phase::Pausing { .. } = self.phase {
            self.election.resign();
            self.node.look(now);
            self.tell_role(None, *self.promises.current.get(), false, why);
            self.election_begins(now);
        }
    }

    /// The members of the active site vote from now on.
    pub(super) fn take_voters(&mut self) {
        let Some(sites) = &self.sites else { return };
        let ensemble = sites.active().ensemble().clone();
        self.membership = Membership::new(self.config.me, &ensemble, None, false, self.config.observer);
        self.election.set_quorums(self.membership.quorums());
        self.outbox.push(MemberOutput::NewConfig { ensemble, active: true });
        self.install_config();
    }

    /// The generation, if it has to be written. A member without trusted files writes nothing before it has a leader.
    pub(super) fn unwritten_generation(&self) -> Option<Generation> {
        let generation = self.sites.as_ref()?.generation();
        let behind = *self.promises.accepted.get() < generation.first_epoch();
        (behind && !matches!(self.history, History::Missing | History::Damaged)).then_some(generation)
    }

    /// May the other site have taken over, for all that this member knows?
    pub(super) fn is_unconfirmed(&self) -> bool {
        self.sites.as_ref().is_some_and(|sites| !sites.is_confirmed())
    }

    /// The generation, if no leader of it has brought this member's copy up yet.
    pub(super) fn unadopted_generation(&self) -> Option<Generation> {
        let generation = self.sites.as_ref()?.generation();
        (*self.promises.current.get() < generation.first_epoch()).then_some(generation)
    }

    /// This member has won an election. Returns true, and looks again soon, if it must not lead.
    pub(super) fn declines_to_lead(&mut self, now: Now) -> bool {
        let Some(sites) = &self.sites else { return false };
        let why = if *self.promises.accepted.get() >= sites.generation().last_epoch() {
            "the epochs of this generation are used up: promote the other site"
        } else if !sites.may_lead(self.position()) {
            "elected, but another member has newer transactions: start it, or see oxkeeper promote --dry-run"
        } else {
            return false;
        };
        self.election.resign();
        self.node.look(now);
        self.phase = Phase::Pausing { until: now.mono + Duration::from_millis(HEARTBEAT_MS) };
        self.tell_role(None, *self.promises.current.get(), false, why);
        self.change_sites(now, |sites| sites.way_back().map(|generation| sites.enter(generation, now.mono)));
        true
    }

    /// Clients may have seen zxids of the old site that never came here. Members refuse such a client until they have a
    /// greater zxid, so a generation begins with an empty transaction.
    pub(super) fn open_generation(&mut self, now: Now) {
        let last = *self.promises.last.get();
        if self.sites.as_ref().is_some_and(|sites| last.epoch() < sites.generation().first_epoch()) {
            self.node.propose_empty(now);
        }
    }
}
