//! Decides for how long a voter may assume that the other site has not been promoted.
//!
//! The rules are numbered as in "Why the old site does not resume" in `docs/internals/design.md`, which has
//! the argument.
//!
//! # Invariants
//!
//! * Evidence counts from the stamp that it echoes, so a delay only shortens a confirmation.
//! * [`Sites::expire`] runs before any evidence is considered. Contact within the site therefore extends a
//!   confirmation, but never revives one.

use super::{Report, Sites};
use crate::limits::{CONFIRMATION_MS, STANDBY_ANSWER_MS};
use crate::peer_proto::{Heartbeat, OtherSite};
use crate::types::{Generation, Instant, Rule, ServerId, Zxid, mutant};
use crate::zab::Quorum;
use std::time::Duration;

pub(super) const CONFIRMATION: Duration = Duration::from_millis(CONFIRMATION_MS);
const STANDBY_ANSWER: Duration = Duration::from_millis(STANDBY_ANSWER_MS);

impl Sites {
    /// Whether the current generation is known to be the newest.
    pub(crate) fn is_confirmed(&self) -> bool {
        self.floor.is_some() && (self.confirmed_until.is_some() || !self.needs_renewal())
    }

    /// Whether the confirmation has run out since the last call to [`Sites::expire`].
    pub(crate) fn has_lapsed(&self, now: Instant) -> bool {
        self.confirmed_until.is_some_and(|until| now >= until)
            && self.needs_renewal()
            && !mutant::on("survivor-confirms")
    }

    fn needs_renewal(&self) -> bool {
        self.active().is_voter(self.me) && !mutant::on("old-site-wins")
    }

    /// Confirms the generation. Each confirmation is sufficient by itself, so the lowest floor and the latest
    /// end apply.
    pub(super) fn confirm(&mut self, floor: Zxid, until: Instant, now: Instant) {
        if now < until {
            self.floor = Some(self.floor.map_or(floor, |known| known.min(floor)));
            self.confirmed_until = self.confirmed_until.max(Some(until));
        }
    }

    /// Rule 2: this member serves under a leader that had a quorum at `contact`.
    pub(crate) fn confirm_by_leader(&mut self, contact: Instant, now: Instant) {
        self.confirm(Zxid::new(self.generation.first_epoch(), 0), contact + CONFIRMATION, now);
    }

    /// Rule 3: takes over the rest of another voter's confirmation.
    pub(super) fn confirm_by_voter(&mut self, report: &Report, now: Instant) {
        if let Some((floor, sent_after)) = report.heartbeat.floor.zip(report.sent_after) {
            let rest = report.heartbeat.evidence.valid_for;
            self.confirm(floor, sent_after + rest.min(CONFIRMATION), now);
        }
    }

    /// Rule 4: a later generation cannot start without a member of each majority of the standby site.
    pub(super) fn confirm_by_standby(&mut self, now: Instant) {
        if let Some(answered) = self.standby_answered(now) {
            let floor = self.most_advanced(self.standby()).map_or(Zxid::ZERO, |(position, _)| position.last);
            self.confirm(floor, answered + STANDBY_ANSWER, now);
        }
    }

    /// Returns a time after which a majority of the standby site was in this generation.
    ///
    /// Members without data count only in the first generation. After that, they may have lost the record of
    /// a newer generation together with their disks.
    pub(super) fn standby_answered(&self, now: Instant) -> Option<Instant> {
        self.majority_answered(self.standby(), now, |member| {
            member.generation == self.generation
                && (member.position.is_some() || self.generation == Generation::FIRST)
        })
    }

    /// Rules 1 and 5, which need only the voters of this site.
    pub(super) fn confirm_by_own_site(&mut self, now: Instant) {
        let Some(floor) = self.floor.filter(|_| self.needs_renewal()) else { return };
        let unmet_at = self.majority_answered(self.active(), now, |member| {
            member.generation == self.generation && member.other_site() == OtherSite::Unmet
        });
        if let Some(at) =
            unmet_at.filter(|_| self.other_site != OtherSite::Met && !mutant::on("promoted-site-asks"))
        {
            Rule::PromotedSiteConfirmsItself.mark();
            self.other_site = OtherSite::Unmet;
            self.confirm(floor, at + CONFIRMATION, now);
        }
        // A member that has not learned of this generation yet still counts as alive.
        if self.is_confirmed()
            && let Some(at) = self.majority_answered(self.active(), now, |_| true)
        {
            self.confirm(floor, at + CONFIRMATION, now);
        }
    }

    /// Records a message after which `from` may find a leader of this generation.
    pub(crate) fn meet(&mut self, from: ServerId) {
        if self.standby().is_voter(from) {
            self.other_site = OtherSite::Met;
        }
    }

    /// Returns the latest time after which a majority of `site` has sent heartbeats that satisfy `counts`.
    pub(super) fn majority_answered(
        &self,
        site: &Quorum,
        now: Instant,
        counts: impl Fn(&Heartbeat) -> bool,
    ) -> Option<Instant> {
        let mut times: Vec<Instant> = self
            .members
            .iter()
            .filter(|(id, report)| site.is_voter(**id) && counts(&report.heartbeat))
            .filter_map(|(id, report)| if *id == self.me { Some(now) } else { report.sent_after })
            .collect();
        times.sort_unstable();
        // A site has no groups or weights.
        times.into_iter().nth_back(site.voters().len() / 2)
    }
}
