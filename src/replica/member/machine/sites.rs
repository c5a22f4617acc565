//! Sends heartbeats in an ensemble with two sites, and acts on what [`Sites`] concludes from those of the others.
//!
//! # Invariants
//!
//! * A new generation ends the role at once. It is written after the log has settled and before the next election, and
//!   heartbeats carry no position until then. So the position in a heartbeat covers everything that this member
//!   acknowledged in earlier generations.

use super::{Member, Phase};
use crate::peer::Heartbeat;
use crate::replica::member::io::MemberOutput;
use crate::replica::member::role_end::RoleEnd;
use crate::replica::member::second_site::position;
use crate::types::{Generation, Now};
use crate::zab::sites::{Promotion, PromotionReport, Sites};

impl Member {
    /// Handles an operator's request to make this member's site the active one.
    pub(super) fn promote(&mut self, promotion: Promotion, now: Now) {
        // The decision must rest on this member's present state, not on that of its last heartbeat.
        self.refresh_sites(now);
        let report = if self.has_withdrawn() {
            PromotionReport::refused(
                "this member has left the ensemble (see its log): run the command on another one",
            )
        } else {
            self.update_sites(now, |sites| sites.promote(promotion, now.mono)).unwrap_or_else(|| {
                PromotionReport::refused("there is no second site: set secondSite.servers at every member")
            })
        };
        self.cx.outbox.push(MemberOutput::Promoted(report));
    }

    /// Sends a heartbeat if one is due, or if this member's state has changed.
    pub(super) fn refresh_sites(&mut self, now: Now) {
        let accepted = Generation::of(*self.cx.promises.accepted.get());
        self.update_sites(now, |sites| {
            // A leader's epoch can arrive before any heartbeat of its generation.
            if accepted > sites.generation() {
                sites.enter(accepted, now.mono);
            }
        });
    }

    /// Gives the votes back to the other site if no member here may lead, because the newest copy is over there.
    pub(super) fn return_votes_if_outdated(&mut self, now: Now) {
        self.update_sites(now, |sites| {
            if let Some(generation) = sites.way_back() {
                sites.enter(generation, now.mono);
            }
        });
    }

    /// Runs `change`, and carries out what follows from it. Returns `None` without a second site.
    pub(super) fn update_sites<T>(&mut self, now: Now, change: impl FnOnce(&mut Sites) -> T) -> Option<T> {
        let sites = self.cx.second_site.get_mut()?;
        let generation = sites.generation();
        let was_confirmed = sites.is_confirmed();
        let had_leader = sites.has_leader();
        let result = change(sites);
        // Done here, and not only in `Sites::update`, so that a lapsed confirmation withdraws the vote below.
        sites.expire(now.mono);
        let affects_election = sites.is_confirmed() != was_confirmed || (sites.has_leader() && !had_leader);
        if sites.generation() != generation {
            self.enter_generation(now);
        } else if affects_election && let Phase::Electing(electing) = &self.phase {
            // After a long outage the election repeats its notifications only once a minute.
            electing.restart_round(&mut self.cx, now);
        }
        if let Phase::Leading(leading) = &mut self.phase
            && leading.advance_site_switch(&mut self.cx, now)
        {
            self.enter_generation(now);
        }
        self.send_heartbeat(now);
        Some(result)
    }

    /// The other site votes from now on, which voids the current role or election.
    fn enter_generation(&mut self, now: Now) {
        let Some(sites) = self.cx.second_site.get() else { return };
        let cause = RoleEnd::Promoted(sites.generation());
        self.cx.transfer.answer(Err(cause.to_string()), &mut self.cx.outbox);
        self.end_role(cause.clone(), now);
        self.cx.activate_site();
        if let Phase::Electing(electing) = &mut self.phase {
            electing.restart_election(cause, &mut self.cx, now);
        }
    }

    fn send_heartbeat(&mut self, now: Now) {
        let has_withdrawn = self.has_withdrawn();
        let serves = self.serving_under().is_some();
        let leads = serves && matches!(self.phase, Phase::Leading(_));
        let direct = matches!(&self.phase, Phase::Learning(learning) if learning.hears_leader_directly());
        let cx = &mut self.cx;
        // A promotion picks the best copy by these positions, so a member reports one only if it can vouch for it.
        let is_reliable = !has_withdrawn
            && !cx.history.needs_repair()
            && cx.second_site.unwritten_generation(&cx.promises, &cx.history).is_none();
        let position = Some(position(&cx.promises)).filter(|position| is_reliable && position.epoch > 0);
        let Some(sites) = cx.second_site.get_mut() else { return };
        let own = Heartbeat { position, serves, leads, direct, ..Heartbeat::default() };
        // A member that has withdrawn stays silent, so that the others count it as absent.
        if let Some(heartbeat) = sites.update(own, now.mono).filter(|_| !has_withdrawn) {
            for to in sites.others() {
                cx.outbox.push(MemberOutput::Heartbeat { to, heartbeat });
            }
        }
    }
}
