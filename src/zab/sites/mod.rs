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
//! * A member votes only in a confirmed generation. The confirmation comes from an operator, from a member of
//!   the active site that is already confirmed, or from a majority of the standby site. Such a majority is
//!   sufficient because a later generation could not have started without one of its members.
//! * A confirmation is valid only while the active site stays alive. It is not persisted, and a voter drops
//!   it as soon as the voter can reach neither a majority of the active site nor a majority of the standby
//!   site. From then on the active site looks lost to an operator, who may promote the standby site. Suppose
//!   that the last running voter of the old site kept its confirmation after such a promotion. It would pass
//!   the confirmation to the other old voters when they restart, and both sites would serve.
//! * For the same reason, a voter takes no confirmation from heartbeats that were queued while its process
//!   was stalled.
//! * The first leader of a generation has every transaction up to the floor. In a planned switch, the old
//!   voters confirm the new generation only after they have stopped voting, so no committed transaction is
//!   lost.

mod backlog;
mod lag;
mod promotion;

pub(crate) use promotion::SiteState;
pub use promotion::{Promotion, PromotionReport, PromotionVerdict};

use super::quorum::{Quorum, server_id};
use crate::config::quorum::Ensemble;
use crate::limits::{HEARTBEAT_MS, HEARTBEAT_TIMEOUT_MS, SWITCH_HEARTBEAT_MS};
use crate::peer::{Heartbeat, HistoryPosition, ReplicationLag};
use crate::types::{Generation, Instant, ServerId, Zxid, invariant, mutant};
use backlog::Backlog;
use lag::LagTracker;
use promotion::TakeOver;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const HEARTBEAT_TIMEOUT: Duration = Duration::from_millis(HEARTBEAT_TIMEOUT_MS);

/// One member's view of both sites.
#[derive(Debug)]
pub(crate) struct Sites {
    me: ServerId,
    /// The configuration in which the first site votes, and the one in which the second site votes.
    quorums: [Quorum; 2],
    generation: Generation,
    /// The zxid that the first leader of this generation must have. It is `None` until the generation is
    /// confirmed.
    floor: Option<Zxid>,
    /// The last heartbeat of each reachable member, including this one, and when it arrived.
    members: BTreeMap<ServerId, (Heartbeat, Instant)>,
    backlog: Backlog,
    lag: LagTracker,
    /// When this member started, or entered the current generation.
    entered: Instant,
    next_heartbeat: Instant,
    /// If an operator has requested a planned switch on this member, the time at which the request expires.
    switch_until: Option<Instant>,
    /// An unplanned promotion that is waiting for fresh heartbeats from the members of this site.
    take_over: Option<TakeOver>,
}

/// The state of the sites, for the metrics and the console.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct SiteStatus {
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
    /// file, and `second` lists the observers in it that form the second site.
    pub(crate) fn new(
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
            backlog: Backlog::default(),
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

    /// Whether the current generation is known to be the newest.
    pub(crate) fn is_confirmed(&self) -> bool {
        self.floor.is_some()
    }

    /// Whether a member whose history ends at `position` may become leader.
    pub(crate) fn may_lead(&self, position: HistoryPosition) -> bool {
        // A member that has adopted an epoch of this generation got its history from a leader that already
        // met the floor.
        let adopted = Generation::of(position.epoch) == self.generation;
        self.floor.is_some_and(|floor| adopted || position.last >= floor || mutant::on("switch-loses-writes"))
    }

    /// Moves to a later generation, which starts out unconfirmed.
    pub(crate) fn enter(&mut self, generation: Generation, now: Instant) {
        invariant!(
            generation > self.generation,
            "generation {generation} is not later than the current generation {}",
            self.generation
        );
        (self.generation, self.floor, self.switch_until) = (generation, None, None);
        self.take_over = None;
        (self.lag, self.entered) = (LagTracker::new(now), now);
    }

    /// Confirms the generation. Each confirmation is sufficient by itself, so the lowest floor applies.
    fn confirm(&mut self, floor: Zxid) {
        self.floor = Some(self.floor.map_or(floor, |known| known.min(floor)));
    }

    /// Handles a heartbeat from another member. Senders that belong to neither site are ignored.
    pub(crate) fn handle_heartbeat(&mut self, from: ServerId, heartbeat: Heartbeat, now: Instant) {
        if !self.quorums.iter().any(|site| site.is_voter(from)) {
            return;
        }
        // If this process was paused, the loss of contact has to be noticed before fresh heartbeats hide it.
        self.expire(now);
        if heartbeat.generation > self.generation {
            self.enter(heartbeat.generation, now);
        }
        // A member of the standby site keeps old heartbeats. Without them, it would consider the active site
        // lost.
        let may_be_old = self.backlog.count(from, now) && !mutant::on("backlog-confirms");
        if may_be_old && self.active().is_voter(self.me) {
            return;
        }
        self.members.insert(from, (heartbeat, now));
        if heartbeat.generation < self.generation {
            return;
        }
        // A voter takes its confirmation from another voter or from a majority of the standby site. Any other
        // member uses the leader's heartbeats to measure its lag.
        if self.active().is_voter(self.me) {
            let floor = if self.active().is_voter(from) { heartbeat.floor } else { self.floor_by_standby() };
            floor.into_iter().for_each(|floor| self.confirm(floor));
        } else if let Some(position) = heartbeat.position.filter(|_| heartbeat.leads) {
            self.lag.leader_is_at(position.last, now);
        }
        self.complete_take_over(now);
    }

    /// Returns the floor if a majority of the standby site is in this generation.
    ///
    /// Members without data count only in the first generation. After that, they may have lost the record of
    /// a newer generation together with their disks.
    fn floor_by_standby(&self) -> Option<Zxid> {
        let counts =
            |heartbeat: &Heartbeat| heartbeat.position.is_some() || self.generation == Generation::FIRST;
        let best = self.most_advanced(self.standby()).map_or(Zxid::ZERO, |(position, _)| position.last);
        self.majority(self.standby(), counts).then_some(best)
    }

    /// Reports that the election connection to `peer` has closed.
    pub(crate) fn lost(&mut self, peer: ServerId, now: Instant) {
        self.members.remove(&peer);
        self.expire(now);
    }

    /// Forgets silent members and expired requests, and drops a confirmation that no majority supports any
    /// more.
    pub(crate) fn expire(&mut self, now: Instant) {
        let me = self.me;
        self.backlog.running(self.quorums.iter().flat_map(Quorum::voters).copied(), now);
        self.members.retain(|id, (_, heard)| *id == me || now.since(*heard) < HEARTBEAT_TIMEOUT);
        self.switch_until.take_if(|until| now >= *until);
        self.take_over.take_if(|take_over| take_over.has_expired(now));
        // A member that has not learned of the new generation yet still counts as alive.
        let heard: BTreeSet<ServerId> = self.members.keys().copied().chain([me]).collect();
        let is_backed = self.active().contains_quorum(&heard) || self.floor_by_standby().is_some();
        let is_kept = mutant::on("survivor-confirms") || mutant::on("old-site-wins");
        if self.active().is_voter(me) && !is_backed && !is_kept {
            self.floor = None;
        }
    }

    /// Records this member's own state, and fills in the fields of `own` that this type maintains. Returns
    /// the heartbeat if it should be sent now.
    pub(crate) fn update(&mut self, mut own: Heartbeat, now: Instant) -> Option<Heartbeat> {
        self.expire(now);
        // A member that serves clients has an established leader, which confirms the generation. However, a
        // voter keeps serving for `syncLimit` after the rest of its site has failed. For a voter, this
        // confirmation therefore applies only when it starts to serve, or while a majority of its site serves
        // too. After a stall, the packet that lets it start to serve may itself be old.
        let served = self.members.get(&self.me).is_some_and(|(before, _)| before.serves);
        let starts = !served && self.backlog.is_drained();
        let site_serves = self.majority(self.active(), |member| member.serves);
        if own.serves && (starts || site_serves || !self.active().is_voter(self.me)) {
            self.confirm(Zxid::new(self.generation.first_epoch(), 0));
        }
        if let Some(position) =
            own.position.filter(|position| Generation::of(position.epoch) == self.generation)
        {
            self.lag.own_log_is_at(position.last);
        }
        (own.generation, own.floor, own.lag) = (self.generation, self.floor, self.lag.at_last_contact());
        own.hears_active = own.serves || self.members_of(self.active()).next().is_some();
        own.wants_switch = self.switch_until.is_some();
        let before = self.members.insert(self.me, (own, now));
        // Other members wait for changes of state, so those are sent immediately. Position and lag change all
        // the time, and wait for the next regular heartbeat.
        let state = |h: Heartbeat| (h.position.is_some(), Heartbeat { position: None, lag: None, ..h });
        let changed = before.is_none_or(|(before, _)| state(before) != state(own));
        let interval = if self.wants_switch() { SWITCH_HEARTBEAT_MS } else { HEARTBEAT_MS };
        let due = changed || now >= self.next_heartbeat;
        let next = now + Duration::from_millis(interval);
        self.next_heartbeat = if due { next } else { next.min(self.next_heartbeat) };
        due.then_some(own)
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
    pub(crate) fn fallback_generation(&self) -> Option<Generation> {
        let ((own, _), (other, _)) =
            self.most_advanced(self.active()).zip(self.most_advanced(self.standby()))?;
        self.generation
            .next()
            .filter(|_| !self.may_lead(own) && other > own && self.floor_by_standby().is_some())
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
        let now = self.members.get(&self.me).map_or(self.entered, |(_, at)| *at);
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
        let all = self.members.iter().map(|(id, (heartbeat, _))| (*id, heartbeat));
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
