//! Coordinates an ensemble that spans two sites. The members of the *active* site vote, those of the
//! *standby* site observe, and a *promotion* swaps the two roles.
//!
//! Each promotion starts a new [`Generation`], which is a range of epochs. Members learn of it from
//! heartbeats, and store its first epoch as their `acceptedEpoch`. From then on, ZAB's ordinary epoch rule
//! prevents a leader of the old site from leading them.
//!
//! A generation is *confirmed* when a member knows that no later one exists. The member usually learns this
//! from other members. Each confirmation comes with a *floor*, which is the zxid that the first leader of the
//! generation must have. The floor is the last zxid of the confirming member that has the most recent
//! history.
//!
//! # Invariants
//!
//! * The generation never decreases. If two operators promote at the same time, both start the same
//!   generation.
//! * A member votes and leads only in a confirmed generation. A voter's confirmation runs out unless it is
//!   renewed (see `confirmation`), and an unplanned promotion waits for longer than that (see `promotion`).
//! * The first leader of a generation has every transaction up to the floor. In a planned switch, the old
//!   voters confirm the new generation only after they have stopped voting, so no committed transaction is
//!   lost.

mod confirmation;
mod lag;
mod promotion;
#[cfg(test)]
mod tests;

pub use promotion::SiteState;
pub use promotion::{Promotion, PromotionReport, PromotionVerdict};

use super::quorum::{Quorum, server_id};
use crate::config::quorum::Ensemble;
use crate::limits::{HEARTBEAT_MS, HEARTBEAT_TIMEOUT_MS, STANDBY_ANSWER_WAIT_MS, SWITCH_HEARTBEAT_MS};
use crate::peer_proto::{Evidence, Heartbeat, HistoryPosition, OtherSite, ReplicationLag, Stamp};
use crate::types::{Generation, Instant, Rule, ServerId, Zxid, invariant, mutant};
use lag::LagTracker;
use promotion::TakeOver;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const HEARTBEAT_TIMEOUT: Duration = Duration::from_millis(HEARTBEAT_TIMEOUT_MS);
const STANDBY_ANSWER_WAIT: Duration = Duration::from_millis(STANDBY_ANSWER_WAIT_MS);

/// A heartbeat, and what is known about its age.
#[derive(Clone, Copy, Debug)]
struct Report {
    heartbeat: Heartbeat,
    arrived: Instant,
    /// A time after which the heartbeat was sent, or `None` if it can be of any age.
    sent_after: Option<Instant>,
}

impl Report {
    fn stamp(&self) -> Stamp {
        self.heartbeat.evidence.stamp
    }
}

/// One member's view of both sites.
#[derive(Debug)]
pub(crate) struct Sites {
    me: ServerId,
    /// See [`Stamp::run`].
    run: u64,
    /// The configuration in which the first site votes, and the one in which the second site votes.
    quorums: [Quorum; 2],
    generation: Generation,
    /// The zxid that the first leader of this generation must have. It is `None` until the generation is
    /// first confirmed.
    floor: Option<Zxid>,
    /// When the confirmation of a voter runs out, or `None` if it has none.
    confirmed_until: Option<Instant>,
    other_site: OtherSite,
    /// Until when a voter may rely on the stamps that this member has echoed.
    relied_on_until: Instant,
    /// The last heartbeat of each reachable member, including this one.
    members: BTreeMap<ServerId, Report>,
    lag: LagTracker,
    /// When this member started, or entered the current generation.
    entered: Instant,
    next_heartbeat: Instant,
    /// If an operator has requested a planned switch on this member, the time at which the request expires.
    switch_until: Option<Instant>,
    /// An unplanned promotion that has not taken effect yet.
    take_over: Option<TakeOver>,
}

/// The state of the sites, for the metrics and the console.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SiteStatus {
    /// The newest generation that this member knows of.
    pub generation: Generation,
    /// Whether this member is a voter that cannot vote, because the generation has not been confirmed in
    /// time.
    pub unconfirmed: bool,
    /// How far this member currently lags. It is `None` unless the member belongs to the standby site.
    pub lag: Option<ReplicationLag>,
    /// The number of members of the standby site that are unreachable or not serving.
    pub standby_away: usize,
}

impl Sites {
    /// Creates the view of member `me`. `ensemble` is the configuration as it appears in the configuration
    /// file, and `second` lists the observers in it that form the second site. `run` must differ at each start.
    pub(crate) fn new(
        me: ServerId,
        ensemble: &Ensemble,
        second: &BTreeSet<u64>,
        generation: Generation,
        run: u64,
        now: Instant,
    ) -> Sites {
        Sites {
            me,
            run,
            quorums: [Quorum::new(ensemble), Quorum::new(&ensemble.promoted(second))],
            generation,
            floor: mutant::on("old-site-wins").then_some(Zxid::ZERO),
            confirmed_until: None,
            other_site: OtherSite::Unknown,
            // The previous process may have answered a voter just before it ended.
            relied_on_until: now + STANDBY_ANSWER_WAIT,
            members: BTreeMap::new(),
            lag: LagTracker::new(now),
            entered: now,
            next_heartbeat: now,
            switch_until: None,
            take_over: None,
        }
    }

    /// The newest generation that this member knows of.
    pub(crate) fn generation(&self) -> Generation {
        self.generation
    }

    /// The configuration of the current generation, whose voters are the active site.
    pub(crate) fn active(&self) -> &Quorum {
        &self.quorums[usize::from(self.generation.is_of_second_site())]
    }

    /// The configuration of the next generation, whose voters are the standby site.
    fn standby(&self) -> &Quorum {
        &self.quorums[usize::from(!self.generation.is_of_second_site())]
    }

    /// Whether this member belongs to the standby site, so that a promotion would make it a voter.
    pub(crate) fn is_standby(&self) -> bool {
        self.standby().is_voter(self.me)
    }

    /// Whether a member whose history ends at `position` may become leader.
    pub(crate) fn may_lead(&self, position: HistoryPosition) -> bool {
        // A member that has adopted an epoch of this generation got its history from a leader that already
        // met the floor.
        let adopted = Generation::of(position.epoch) == self.generation;
        self.is_confirmed()
            && self
                .floor
                .is_some_and(|floor| adopted || position.last >= floor || mutant::on("switch-loses-writes"))
    }

    /// Moves to a later generation, which starts out unconfirmed.
    pub(crate) fn enter(&mut self, generation: Generation, now: Instant) {
        invariant!(
            generation > self.generation,
            "generation {generation} is not later than the current generation {}",
            self.generation
        );
        // A member that has lost its data may have been in this generation before.
        let has_data = self.members.get(&self.me).is_some_and(|own| own.heartbeat.position.is_some());
        self.other_site = if has_data { OtherSite::Unmet } else { OtherSite::Unknown };
        self.confirmed_until = None;
        (self.generation, self.floor, self.switch_until) = (generation, None, None);
        self.take_over = None;
        (self.lag, self.entered) = (LagTracker::new(now), now);
    }

    /// Handles a heartbeat from another member. Senders that belong to neither site are ignored.
    pub(crate) fn handle_heartbeat(&mut self, from: ServerId, heartbeat: Heartbeat, now: Instant) {
        if !self.quorums.iter().any(|site| site.is_voter(from)) {
            return;
        }
        if heartbeat.generation > self.generation {
            self.enter(heartbeat.generation, now);
        }
        let report = Report { heartbeat, arrived: now, sent_after: self.date(&heartbeat, now) };
        Rule::UndatedHeartbeatDistrusted.mark_if(report.sent_after.is_none());
        if self.members.insert(from, report).is_none_or(|last| last.stamp().run != report.stamp().run) {
            // The sender has just started or returned, and may be unable to vote until it gets an echo.
            self.next_heartbeat = now;
        }
        if self.active().is_voter(from) {
            self.relied_on_until = now + STANDBY_ANSWER_WAIT;
        }
        if heartbeat.generation < self.generation {
            return;
        }
        if !self.active().is_voter(self.me) {
            if let Some(position) = heartbeat.position.filter(|_| heartbeat.leads) {
                self.lag.leader_is_at(position.last, now);
            }
        } else if self.active().is_voter(from) {
            if heartbeat.other_site() == OtherSite::Met {
                self.other_site = OtherSite::Met;
            }
            self.confirm_by_voter(&report, now);
        } else {
            self.meet(from);
            self.confirm_by_standby(now);
        }
    }

    /// Determines [`Report::sent_after`] for a heartbeat that has just arrived.
    fn date(&self, heartbeat: &Heartbeat, now: Instant) -> Option<Instant> {
        if mutant::on("backlog-confirms") {
            return Some(now);
        }
        heartbeat.evidence.echo.filter(|echo| echo.run == self.run && echo.at <= now).map(|echo| echo.at)
    }

    /// Reports that the election connection to `peer` has closed.
    pub(crate) fn lost(&mut self, peer: ServerId) {
        self.members.remove(&peer);
        if mutant::on("reset-unconfirms") && !self.majority(self.active(), |_| true) {
            self.confirmed_until = None;
        }
    }

    /// Forgets silent members, expired requests and a confirmation that has run out. Must be called before
    /// each input, which would otherwise hide a pause of this process.
    pub(crate) fn expire(&mut self, now: Instant) {
        let me = self.me;
        self.members.retain(|id, report| *id == me || now.since(report.arrived) < HEARTBEAT_TIMEOUT);
        self.switch_until.take_if(|until| now >= *until);
        self.take_over.take_if(|take_over| take_over.has_expired(now));
        if self.has_lapsed(now) {
            Rule::SiteConfirmationLapsed.mark();
            self.confirmed_until = None;
        }
    }

    /// Renews the confirmation and continues a pending promotion. Must be called after each input.
    pub(crate) fn advance(&mut self, now: Instant) {
        self.confirm_by_own_site(now);
        self.advance_take_over(now);
    }

    /// Records this member's own state, and fills in the fields of `own` that this type maintains. Returns
    /// the heartbeat if it should be sent now.
    pub(crate) fn update(&mut self, mut own: Heartbeat, now: Instant) -> Option<Heartbeat> {
        if let Some(position) =
            own.position.filter(|position| Generation::of(position.epoch) == self.generation)
        {
            self.lag.own_log_is_at(position.last);
        }
        own.generation = self.generation;
        own.floor = self.floor.filter(|_| self.is_confirmed());
        own.lag = self.lag.at_last_contact();
        own.hears_active = own.serves || self.members_of(self.active()).next().is_some();
        own.wants_switch = self.switch_until.is_some();
        own.evidence = self.evidence(now);
        let before =
            self.members.insert(self.me, Report { heartbeat: own, arrived: now, sent_after: Some(now) });
        // Other members wait for changes of state, so those are sent immediately. Position, lag and times change
        // constantly, and wait for the next regular heartbeat.
        let state = |h: Heartbeat| {
            (
                h.position.is_some(),
                h.other_site(),
                Heartbeat { position: None, lag: None, evidence: Evidence::default(), ..h },
            )
        };
        let changed = before.is_none_or(|before| state(before.heartbeat) != state(own));
        let interval = if self.wants_switch() { SWITCH_HEARTBEAT_MS } else { HEARTBEAT_MS };
        let due = changed || now >= self.next_heartbeat;
        let next = now + Duration::from_millis(interval);
        self.next_heartbeat = if due { next } else { next.min(self.next_heartbeat) };
        due.then_some(own)
    }

    fn evidence(&self, now: Instant) -> Evidence {
        let valid_until =
            if self.is_standby() { self.relied_on_until } else { self.confirmed_until.unwrap_or(now) };
        Evidence {
            stamp: Stamp { run: self.run, at: now },
            echo: None,
            valid_for: valid_until.since(now),
            other_site: self.other_site,
        }
    }

    /// Returns this member's heartbeat with the echo for the recipient `to`.
    pub(crate) fn with_echo(&self, own: Heartbeat, to: ServerId) -> Heartbeat {
        let echo = self.members.get(&to).map(Report::stamp);
        Heartbeat { evidence: Evidence { echo, ..own.evidence }, ..own }
    }

    /// When [`Sites::update`] has to be called next.
    pub(crate) fn poll_timeout(&self) -> Instant {
        self.next_heartbeat
    }

    /// The recipients of heartbeats. They include observers outside both sites, which need to know the
    /// generation too.
    pub(crate) fn others(&self) -> impl Iterator<Item = ServerId> {
        self.active().ensemble().members.keys().copied().map(server_id).filter(|id| *id != self.me)
    }

    /// Whether a member of the standby site is requesting a planned switch.
    pub(crate) fn wants_switch(&self) -> bool {
        self.members_of(self.standby()).any(|(_, heartbeat)| heartbeat.wants_switch)
    }

    /// Whether a leader whose history ends at `end` may complete a planned switch. A majority of the standby
    /// site must have that history on disk, and a majority of the active site must be reachable, so that
    /// those members learn of the switch.
    pub(crate) fn may_switch(&self, end: HistoryPosition) -> bool {
        self.majority(self.standby(), |heartbeat| heartbeat.position >= Some(end))
            && self.majority(self.active(), |_| true)
    }

    /// Returns the next generation if the standby site should become active again. That is the case when no
    /// member of the active site may lead and the standby site has a more recent history.
    ///
    /// This happens when the old voters missed a planned switch and elected another leader.
    pub(crate) fn fallback_generation(&self, now: Instant) -> Option<Generation> {
        let ((own, _), (other, _)) =
            self.most_advanced(self.active()).zip(self.most_advanced(self.standby()))?;
        self.generation.next().filter(|_| {
            self.is_confirmed() && !self.may_lead(own) && other > own && self.standby_answered(now).is_some()
        })
    }

    /// Whether a member reports that it is the established leader in this generation.
    pub(crate) fn has_leader(&self) -> bool {
        self.members_of(self.active()).any(|(_, heartbeat)| heartbeat.leads)
    }

    /// Chooses the member of the standby site through which this member receives transactions. Returns `None`
    /// if this member should connect to the leader itself.
    ///
    /// A member that is connected directly to the leader is preferred, and then the one with the lowest id.
    /// `failed` is the relay that failed last. It is skipped, unless it is connected to the leader and still
    /// catching up. In that case the failure is temporary, because it can relay once it has caught up.
    pub(crate) fn relay(&self, failed: Option<ServerId>) -> Option<ServerId> {
        let usable =
            self.members_of(self.standby()).filter(|(id, h)| Some(*id) != failed || (h.direct && !h.serves));
        let (relay, _) = usable.min_by_key(|(id, heartbeat)| (!heartbeat.direct, *id))?;
        (relay != self.me).then_some(relay)
    }

    /// The state of the sites as of the last call to [`Sites::update`].
    pub(crate) fn status(&self) -> SiteStatus {
        let now = self.members.get(&self.me).map_or(self.entered, |own| own.arrived);
        let serving = self.members_of(self.standby()).filter(|(_, heartbeat)| heartbeat.serves).count();
        SiteStatus {
            generation: self.generation,
            unconfirmed: self.active().is_voter(self.me)
                && !self.is_confirmed()
                && now.since(self.entered) >= HEARTBEAT_TIMEOUT,
            lag: self.is_standby().then(|| self.lag.at(now)),
            standby_away: self.standby().voters().len() - serving,
        }
    }

    /// The reachable members of `site` that are in the current generation, with their last heartbeats.
    fn members_of<'a>(&'a self, site: &'a Quorum) -> impl Iterator<Item = (ServerId, &'a Heartbeat)> {
        let all = self.members.iter().map(|(id, report)| (*id, &report.heartbeat));
        all.filter(|(id, heartbeat)| site.is_voter(*id) && heartbeat.generation == self.generation)
    }

    /// Whether a majority of `site` is reachable, is in the current generation, and satisfies `counts`.
    fn majority(&self, site: &Quorum, counts: impl Fn(&Heartbeat) -> bool) -> bool {
        site.contains_quorum(
            &self.members_of(site).filter(|(_, heartbeat)| counts(heartbeat)).map(|(id, _)| id).collect(),
        )
    }

    fn most_advanced(&self, site: &Quorum) -> Option<(HistoryPosition, ServerId)> {
        self.members_of(site).filter_map(|(id, heartbeat)| Some((heartbeat.position?, id))).max()
    }
}
