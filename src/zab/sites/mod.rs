//! Two sites: the active one votes, the standby one observes, and a promotion exchanges them.
//!
//! A promotion begins the next [`Generation`]. Members learn of it from heartbeats and store it as their accepted epoch.
//! From then on the ordinary rules of epochs keep the old site from leading them.
//!
//! # Invariants
//!
//! * The generation only grows. Two operators who promote at once begin the same one.
//! * A member votes only in a confirmed generation. It is confirmed by a majority of the standby site (a later
//!   generation would need one of them), by a member of the active site that has it confirmed, or by an operator.
//! * A confirmation holds only while the site stays alive. It is not stored, and a voter drops it as soon as it hears
//!   no majority of either site. From then on the site looks lost to an operator, who may promote the other one. A lone
//!   survivor that kept its confirmation would pass it on to members that restart, and both sites would serve.
//! * The first leader of a generation holds the floor: the end of the most advanced copy among those who confirmed it.
//!   The old voters confirm a planned switch after they have stopped, so that it loses no committed transaction.

mod lag;
mod promotion;

pub use promotion::{Promotion, PromotionReport, SiteState, Verdict};

use super::quorum::{Quorum, server_id};
use crate::config::quorum::Ensemble;
use crate::limits::{HEARTBEAT_MS, HEARTBEAT_TIMEOUT_MS, SWITCH_HEARTBEAT_MS};
use crate::peer::{Heartbeat, Lag, Position};
use crate::types::{Generation, Instant, ServerId, Zxid, invariant, mutant};
use lag::LagTracker;
use promotion::TakeOver;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const HEARTBEAT_TIMEOUT: Duration = Duration::from_millis(HEARTBEAT_TIMEOUT_MS);

/// What one member knows of both sites.
#[derive(Debug)]
pub struct Sites {
    me: ServerId,
    /// The ensemble while the first site votes, and while the second one does.
    quorums: [Quorum; 2],
    generation: Generation,
    /// `None` until the generation is confirmed.
    floor: Option<Zxid>,
    /// The last heartbeat of each member that answers, this one included, and when it came.
    members: BTreeMap<ServerId, (Heartbeat, Instant)>,
    lag: LagTracker,
    /// When this member started or entered the generation.
    entered: Instant,
    next_heartbeat: Instant,
    /// A planned switch is asked for until then.
    switch_until: Option<Instant>,
    /// An unplanned promotion that waits for this site's members to answer.
    take_over: Option<TakeOver>,
}

/// The sites as metrics and console show them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SiteStatus {
    /// The newest one that this member has heard of.
    pub generation: Generation,
    /// This member has a vote and may not use it, because nobody has confirmed the generation in time.
    pub unconfirmed: bool,
    /// What this member lacks now; `None` unless it belongs to the standby site.
    pub lag: Option<Lag>,
    /// Members of the standby site that do not answer or do not serve.
    pub standby_away: usize,
}

impl Sites {
    /// `ensemble` is the configured one, and `second` names some of its observers.
    pub fn new(
        me: ServerId,
        ensemble: &Ensemble,
        second: &BTreeSet<u64>,
        generation: Generation,
        now: Instant,
    ) -> Sites {
        Sites {
            me,
            quorums: [Quorum::new(ensemble), Quorum::new(&ensemble.promoted(second))],
            generation,
            floor: mutant::on("old-site-wins").then_some(Zxid::ZERO),
            members: BTreeMap::new(),
            lag: LagTracker::new(now),
            entered: now,
            next_heartbeat: now,
            switch_until: None,
            take_over: None,
        }
    }

    /// The newest one that this member has heard of.
    pub fn generation(&self) -> Generation {
        self.generation
    }

    /// The ensemble of this generation.
    pub fn active(&self) -> &Quorum {
        &self.quorums[usize::from(self.generation.is_of_second_site())]
    }

    /// The ensemble of the next generation.
    fn standby(&self) -> &Quorum {
        &self.quorums[usize::from(!self.generation.is_of_second_site())]
    }

    /// Would a promotion give this member a vote?
    pub fn stands_by(&self) -> bool {
        self.standby().votes(self.me)
    }

    /// Is this generation known to be the newest?
    pub fn is_confirmed(&self) -> bool {
        self.floor.is_some()
    }

    /// May a member with this copy lead?
    pub fn may_lead(&self, position: Position) -> bool {
        let adopted = Generation::of(position.epoch) == self.generation;
        self.floor.is_some_and(|floor| adopted || position.last >= floor || mutant::on("switch-loses-writes"))
    }

    /// Goes on in a later generation.
    pub fn enter(&mut self, generation: Generation, now: Instant) {
        invariant!(generation > self.generation, "generation {generation} follows {}", self.generation);
        (self.generation, self.floor, self.switch_until) = (generation, None, None);
        self.take_over = None;
        (self.lag, self.entered) = (LagTracker::new(now), now);
    }

    /// Each floor is enough by itself, so the lowest one counts.
    fn confirm(&mut self, floor: Zxid) {
        self.floor = Some(self.floor.map_or(floor, |known| known.min(floor)));
    }

    /// Takes the heartbeat of another member. Only members of the two sites are heard.
    pub fn hear(&mut self, from: ServerId, heartbeat: Heartbeat, now: Instant) {
        if !self.quorums.iter().any(|site| site.votes(from)) {
            return;
        }
        // After a pause of this process, the gap has to be noticed before fresh heartbeats hide it.
        self.expire(now);
        self.members.insert(from, (heartbeat, now));
        if heartbeat.generation > self.generation {
            self.enter(heartbeat.generation, now);
        }
        if heartbeat.generation < self.generation {
            return;
        }
        if self.active().votes(self.me) {
            let floor = if self.active().votes(from) { heartbeat.floor } else { self.floor_by_standby() };
            floor.into_iter().for_each(|floor| self.confirm(floor));
        } else if let Some(position) = heartbeat.position.filter(|_| heartbeat.leads) {
            self.lag.leader_is_at(position.last, now);
        }
        self.complete_take_over(now);
    }

    /// The floor, if a majority of the standby site is in this generation. Members without data count in a new ensemble
    /// alone: later they may have lost a newer generation with their disks.
    fn floor_by_standby(&self) -> Option<Zxid> {
        let counts =
            |heartbeat: &Heartbeat| heartbeat.position.is_some() || self.generation == Generation::FIRST;
        let best = self.most_advanced(self.standby()).map_or(Zxid::ZERO, |(position, _)| position.last);
        self.majority(self.standby(), counts).then_some(best)
    }

    /// The election connection to a member is gone.
    pub fn lost(&mut self, peer: ServerId, now: Instant) {
        self.members.remove(&peer);
        self.expire(now);
    }

    /// Forgets silent members, requests whose time is over, and a confirmation that no majority backs any more.
    pub fn expire(&mut self, now: Instant) {
        let me = self.me;
        self.members.retain(|id, (_, heard)| *id == me || now.since(*heard) < HEARTBEAT_TIMEOUT);
        self.switch_until.take_if(|until| now >= *until);
        self.take_over.take_if(|take_over| take_over.has_expired(now));
        // A member that has not heard of a new generation yet is alive all the same.
        let heard: BTreeSet<ServerId> = self.members.keys().copied().chain([me]).collect();
        let is_backed = self.active().holds(&heard) || self.floor_by_standby().is_some();
        let is_kept = mutant::on("survivor-confirms") || mutant::on("old-site-wins");
        if self.active().votes(me) && !is_backed && !is_kept {
            self.floor = None;
        }
    }

    /// Takes this member's own state, and completes it. Returns it if it is to be sent now.
    pub fn update(&mut self, mut own: Heartbeat, now: Instant) -> Option<Heartbeat> {
        self.expire(now);
        // A voter goes on serving for `syncLimit` after its site has gone, so its own state proves nothing for long.
        let served = self.members.get(&self.me).is_some_and(|(before, _)| before.serves);
        let site_serves = self.majority(self.active(), |member| member.serves);
        if own.serves && (!served || site_serves || !self.active().votes(self.me)) {
            self.confirm(Zxid::new(self.generation.first_epoch(), 0));
        }
        if let Some(position) =
            own.position.filter(|position| Generation::of(position.epoch) == self.generation)
        {
            self.lag.own_log_is_at(position.last);
        }
        (own.generation, own.floor, own.lag) = (self.generation, self.floor, self.lag.at_last_contact());
        own.hears_active = own.serves || self.of(self.active()).next().is_some();
        own.wants_switch = self.switch_until.is_some();
        let before = self.members.insert(self.me, (own, now));
        // Others wait for these changes. Position and lag change all the time.
        let state = |h: Heartbeat| (h.position.is_some(), Heartbeat { position: None, lag: None, ..h });
        let changed = before.is_none_or(|(before, _)| state(before) != state(own));
        let interval = if self.wants_switch() { SWITCH_HEARTBEAT_MS } else { HEARTBEAT_MS };
        let (due, next) = (changed || now >= self.next_heartbeat, now + Duration::from_millis(interval));
        self.next_heartbeat = if due { next } else { next.min(self.next_heartbeat) };
        due.then_some(own)
    }

    /// When [`Sites::update`] is due.
    pub fn poll_timeout(&self) -> Instant {
        self.next_heartbeat
    }

    /// Who is sent heartbeats: observers outside of the sites have to know the generation as well.
    pub fn others(&self) -> impl Iterator<Item = ServerId> {
        self.active().ensemble().members.keys().copied().map(server_id).filter(|id| *id != self.me)
    }

    /// Does the standby site ask for a planned switch?
    pub fn wants_switch(&self) -> bool {
        self.of(self.standby()).any(|(_, heartbeat)| heartbeat.wants_switch)
    }

    /// May a leader whose history ends here hand over? A majority of the standby site has to hold it durably, and a
    /// majority of the active site has to hear of the switch.
    pub fn may_switch(&self, end: Position) -> bool {
        self.majority(self.standby(), |heartbeat| heartbeat.position >= Some(end))
            && self.majority(self.active(), |_| true)
    }

    /// The generation that gives the votes back, if no member of the active site may lead and the standby site has
    /// more. That happens when the old voters missed a planned switch and elected another leader.
    pub fn way_back(&self) -> Option<Generation> {
        let ((own, _), (other, _)) =
            self.most_advanced(self.active()).zip(self.most_advanced(self.standby()))?;
        self.generation
            .next()
            .filter(|_| !self.may_lead(own) && other > own && self.floor_by_standby().is_some())
    }

    /// Does a leader serve in this generation?
    pub fn has_leader(&self) -> bool {
        self.of(self.active()).any(|(_, heartbeat)| heartbeat.leads)
    }

    /// The other member of the standby site to learn through: one that learns from the leader, else the one with the
    /// lowest number. The one that `failed` last is tried again only while it is catching up itself.
    pub fn relay(&self, failed: Option<ServerId>) -> Option<ServerId> {
        let usable = self.of(self.standby()).filter(|(id, h)| Some(*id) != failed || (h.direct && !h.serves));
        let (relay, _) = usable.min_by_key(|(id, heartbeat)| (!heartbeat.direct, *id))?;
        (relay != self.me).then_some(relay)
    }

    /// As of the last [`Sites::update`].
    pub fn status(&self) -> SiteStatus {
        let now = self.members.get(&self.me).map_or(self.entered, |(_, at)| *at);
        let serving = self.of(self.standby()).filter(|(_, heartbeat)| heartbeat.serves).count();
        SiteStatus {
            generation: self.generation,
            unconfirmed: self.active().votes(self.me)
                && !self.is_confirmed()
                && now.since(self.entered) >= HEARTBEAT_TIMEOUT,
            lag: self.stands_by().then(|| self.lag.at(now)),
            standby_away: self.standby().voters().len() - serving,
        }
    }

    /// The members of a site that answer in this generation.
    fn of<'a>(&'a self, site: &'a Quorum) -> impl Iterator<Item = (ServerId, &'a Heartbeat)> {
        let all = self.members.iter().map(|(id, (heartbeat, _))| (*id, heartbeat));
        all.filter(|(id, heartbeat)| site.votes(*id) && heartbeat.generation == self.generation)
    }

    fn majority(&self, site: &Quorum, counts: impl Fn(&Heartbeat) -> bool) -> bool {
        site.holds(&self.of(site).filter(|(_, heartbeat)| counts(heartbeat)).map(|(id, _)| id).collect())
    }

    fn most_advanced(&self, site: &Quorum) -> Option<(Position, ServerId)> {
        self.of(site).filter_map(|(id, heartbeat)| Some((heartbeat.position?, id))).max()
    }
}
