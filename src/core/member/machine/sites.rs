//! Sends heartbeats in an ensemble with two sites, and acts on the conclusions that [`Sites`] draws from the
//! heartbeats of the other members.
//!
//! A heartbeat can contain the member's *position*: its `currentEpoch` and last zxid. A promotion uses the
//! positions to find the most recent copy of the data.
//!
//! # Invariants
//!
//! * A new generation ends the current role immediately. The generation is written to disk after that role's
//!   log writes have completed, and before the next election. Until then, heartbeats contain no position. A
//!   reported position therefore covers every transaction that this member acknowledged in earlier
//!   generations.
//! * A voter whose confirmation has run out gives up its role before it handles anything else.

use super::{Member, MemberPhase};
use crate::member::io::MemberOutput;
use crate::member::reasons::TransferError;
use crate::member::role_end::RoleEnd;
use crate::member::second_site::position;
use crate::peer_proto::Heartbeat;
use crate::types::{Generation, Now, ServerId, mutant};
use crate::zab::sites::{Promotion, PromotionReport, Sites};

impl Member {
    /// Stops serving and voting if the confirmation of the generation has run out. This precedes each input and
    /// timer, because the packets that were queued during a freeze would let the old role carry on.
    pub(super) fn check_confirmation(&mut self, now: Now) {
        let Some(sites) = self.cx.second_site.get_mut().filter(|sites| sites.has_lapsed(now.mono)) else {
            return;
        };
        sites.expire(now.mono);
        match &mut self.phase {
            MemberPhase::Electing(electing) => {
                electing.restart_election(RoleEnd::SiteUnconfirmed, &mut self.cx, now)
            }
            _ if mutant::on("lapsed-role-kept") => {}
            _ => self.end_role(RoleEnd::SiteUnconfirmed, now),
        }
    }

    /// Records that `from` has sent a notification, whose answer may direct it to the leader.
    pub(super) fn record_site_contact(&mut self, from: ServerId) {
        if let Some(sites) = self.cx.second_site.get_mut() {
            sites.meet(from);
        }
    }

    /// Handles an operator's request to make this member's site the active one.
    pub(super) fn promote(&mut self, promotion: Promotion, now: Now) {
        // The decision must be based on this member's current state, not on the state in its last heartbeat.
        self.refresh_sites(now);
        let report = if self.has_withdrawn() {
            PromotionReport::refused(
                "this member has withdrawn from the ensemble (see its log); run the command on another \
                 member",
            )
        } else {
            self.update_sites(now, |sites| sites.promote(promotion, now.mono)).unwrap_or_else(|| {
                PromotionReport::refused(
                    "no second site is configured; set secondSite.servers on every member",
                )
            })
        };
        self.cx.outbox.push(MemberOutput::Promoted(report));
    }

    /// Sends a heartbeat if one is due, or if this member's state has changed.
    pub(super) fn refresh_sites(&mut self, now: Now) {
        let accepted = Generation::of(*self.cx.promises.accepted_epoch.get());
        self.update_sites(now, |sites| {
            // A member can learn of a new generation from a leader's epoch before it receives any heartbeat
            // of that generation.
            if accepted > sites.generation() {
                sites.enter(accepted, now.mono);
            }
        });
    }

    /// Makes the other site active again if that site has the most recent data, so that no member of this
    /// site is allowed to lead.
    pub(super) fn return_votes_if_outdated(&mut self, now: Now) {
        self.update_sites(now, |sites| {
            if let Some(generation) = sites.fallback_generation(now.mono) {
                sites.enter(generation, now.mono);
            }
        });
    }

    /// Applies `change` to the site state, and then updates the role, the election and the heartbeat to
    /// match. Returns `None` if there is no second site.
    pub(super) fn update_sites<T>(&mut self, now: Now, change: impl FnOnce(&mut Sites) -> T) -> Option<T> {
        let contact = self.synchronized_with().map(|_| self.cx.replica.confirmed());
        let sites = self.cx.second_site.get_mut()?;
        let generation = sites.generation();
        let was_confirmed = sites.is_confirmed();
        let had_leader = sites.has_leader();
        sites.expire(now.mono);
        if let Some(contact) = contact {
            sites.confirm_by_leader(contact, now.mono);
        }
        let result = change(sites);
        sites.advance(now.mono);
        let affects_election = sites.is_confirmed() != was_confirmed || (sites.has_leader() && !had_leader);
        if sites.generation() != generation {
            self.enter_generation(now);
        } else if affects_election && let MemberPhase::Electing(electing) = &mut self.phase {
            // Start a new round now instead of waiting for the election to resend its notifications. After a
            // long outage, the election resends only once a minute.
            electing.restart_round(&mut self.cx, now);
        }
        if let MemberPhase::Leading(leading) = &mut self.phase
            && leading.advance_site_switch(&mut self.cx, now)
        {
            self.enter_generation(now);
        }
        self.send_heartbeat(now);
        Some(result)
    }

    /// Moves to a new generation. The voters change to the other site, which invalidates the current role or
    /// election.
    fn enter_generation(&mut self, now: Now) {
        let Some(sites) = self.cx.second_site.get() else { return };
        let cause = RoleEnd::Promoted(sites.generation());
        self.cx.transfer.answer(Err(TransferError::SitePromoted(cause.clone())), &mut self.cx.outbox);
        self.end_role(cause.clone(), now);
        self.cx.activate_site();
        if let MemberPhase::Electing(electing) = &mut self.phase {
            electing.restart_election(cause, &mut self.cx, now);
        }
    }

    fn send_heartbeat(&mut self, now: Now) {
        let has_withdrawn = self.has_withdrawn();
        let is_in_contact = !self.is_cut_off();
        let serves = is_in_contact && self.synchronized_with().is_some();
        let leads = serves && matches!(self.phase, MemberPhase::Leading(_));
        let direct = is_in_contact
            && matches!(&self.phase, MemberPhase::Learning(learning) if learning.hears_leader_directly());
        let cx = &mut self.cx;
        // A promotion chooses the most recent copy by these positions, so a member reports its position only
        // if its history can be trusted.
        let is_reliable = !has_withdrawn
            && !cx.history.state().needs_repair()
            && cx.history.voters().refusal().is_none()
            && cx.second_site.unwritten_generation(&cx.promises, cx.history.state()).is_none();
        let position = Some(position(&cx.promises)).filter(|position| is_reliable && position.epoch > 0);
        let Some(sites) = cx.second_site.get_mut() else { return };
        let own = Heartbeat { position, serves, leads, direct, ..Heartbeat::default() };
        // A member that has withdrawn sends no heartbeats, so that the other members count it as absent.
        if let Some(heartbeat) = sites.update(own, now.mono).filter(|_| !has_withdrawn) {
            for to in sites.others() {
                cx.outbox.push(MemberOutput::Heartbeat {
                    to,
                    heartbeat: Box::new(sites.with_echo(heartbeat, to)),
                });
            }
        }
    }
}
