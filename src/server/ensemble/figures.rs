//! Metrics of a member's part in its ensemble: elections, syncs, proposals, commits.
//!
//! # Invariants
//!
//! * What is counted here happened at this member; what a leader counts of its learners is what it
//!   sent them.
//! * Times are those of the monotonic clock, in milliseconds.

use crate::types::ServerRole;
use std::sync::Arc;
use std::time::Duration;

use tracing::{info, warn};

use crate::disk::Disk;
use crate::metrics::Metrics;
use crate::os::clock;
use crate::peer::PacketKind;
use crate::replica::member::RoleChange;
use crate::storage::LogReader;
use crate::types::{Instant, Zxid};
use crate::zab::sites::SiteStatus;

/// How often the log is reminded of a stalled disk.
const STALL_REMINDER: Duration = Duration::from_secs(30);

/// How long a member that cannot vote looks for a leader before it reports that its repair makes no progress, and how
/// often it repeats that.
const REPAIR_REMINDER: Duration = Duration::from_secs(60);

/// A disk that does not answer.
struct Stall {
    noticed: Instant,
    next_warning: Instant,
}

/// Counts what passes between a member and the world.
pub struct Figures {
    metrics: Arc<Metrics>,
    role: ServerRole,
    /// Since when nobody is served.
    away: Option<Instant>,
    /// Since when a leader is looked for.
    looking: Option<Instant>,
    /// Since when the present leader's history is learned, or its followers are waited for.
    syncing: Option<Instant>,
    /// The last commit that was counted.
    committed: Zxid,
    /// There are no data here that may be trusted.
    relearns: bool,
    /// When the log was last told that no leader is there for the repair.
    repair_reminded: Option<Instant>,
    stall: Option<Stall>,
}

impl Figures {
    /// A member that begins to look for a leader.
    pub fn new(metrics: Arc<Metrics>, now: Instant) -> Figures {
        metrics.looking_count.inc();
        let (away, looking) = (Some(now), Some(now));
        let (role, committed) = (ServerRole::Looking, Zxid::ZERO);
        Figures {
            metrics,
            role,
            away,
            looking,
            syncing: None,
            committed,
            relearns: false,
            repair_reminded: None,
            stall: None,
        }
    }

    /// The role changed, or its service began.
    pub fn role(&mut self, change: &RoleChange, now: Instant) {
        let took = |since: Option<Instant>| since.map(|since| (now - since).as_millis() as u64);
        let metrics = &self.metrics;
        self.role = change.role;
        match change.role {
            ServerRole::Stopped => (self.away, self.looking, self.syncing) = (None, None, None),
            ServerRole::Looking => {
                // A read-only server's begin is no new election.
                if self.looking.is_none() {
                    metrics.looking_count.inc();
                    (self.looking, self.syncing) = (Some(now), None);
                    self.away = self.away.or(Some(now));
                }
            }
            _ if !change.serving => {
                if let Some(ms) = took(self.looking.take()) {
                    metrics.election_time.record_ms(ms);
                    self.syncing = Some(now);
                }
            }
            role => {
                if let Some(ms) = took(self.syncing.take()) {
                    match role {
                        ServerRole::Follower => metrics.follower_sync_time.record_ms(ms),
                        ServerRole::Observer => metrics.observer_sync_time.record_ms(ms),
                        _ => {}
                    }
                }
                if let Some(ms) = took(self.away.take()) {
                    metrics.unavailable_time.record_ms(ms);
                    if role == ServerRole::Leader {
                        metrics.leader_unavailable_time.record_ms(ms);
                    }
                }
            }
        }
    }

    /// A packet of the leader, or of a learner, is handled.
    #[inline]
    pub fn received(&self, kind: PacketKind) {
        match (self.role, kind) {
            (ServerRole::Follower, PacketKind::Proposal) => {
                self.metrics.learner_proposal_received_count.inc()
            }
            (ServerRole::Follower, PacketKind::Commit) | (ServerRole::Observer, PacketKind::Inform) => {
                self.metrics.learner_commit_received_count.inc();
            }
            (ServerRole::Leader, PacketKind::Revalidate) => self.metrics.revalidate_count.inc(),
            _ => {}
        }
    }

    /// A transaction of so many bytes goes to the log: a proposal, where this member leads.
    #[inline]
    pub fn logged(&self, bytes: usize) {
        if self.role == ServerRole::Leader {
            self.metrics.proposal_count.inc();
            self.metrics.stats.proposals.record(bytes);
        }
    }

    /// The state of both sites, after a batch.
    pub fn sites(&self, sites: &SiteStatus) {
        let (own, lag) = (&self.metrics.own, sites.lag.unwrap_or_default());
        if sites.unconfirmed && own.site_unconfirmed.get() == 0 {
            warn!(
                "this member does not vote: the other site does not answer and may have been promoted; restore the \
                 connection, or run oxkeeper promote --force here if you know that it was not"
            );
        }
        own.site_generation.set(sites.generation.number().into());
        own.site_unconfirmed.set(sites.unconfirmed.into());
        own.site_lag_seconds.set((lag.millis / 1000).into());
        own.site_lag_transactions.set(lag.transactions.into());
        own.site_standby_away.set(sites.standby_away as u64);
    }

    /// Does the member learn everything anew? True: it just did.
    pub fn relearns(&mut self, relearns: bool) -> bool {
        if relearns && self.take_repair_reminder(clock::mono()) {
            warn!(
                "this member is not being repaired: it has no data that it may trust, and the other members have elected \
                 no leader. Start those that are down. If all members refused their files at the start because an older \
                 snapshot was put into version-2, stop them and run oxkeeper restore --accept-older on each"
            );
        }
        if relearns == self.relearns {
            return false;
        }
        self.relearns = relearns;
        self.metrics.own.relearning.set(u64::from(relearns));
        if !relearns {
            info!("everything is learned anew from the leader: this member votes and counts again");
        }
        !relearns
    }

    /// Whether the search for a leader has lasted for another [`REPAIR_REMINDER`].
    fn take_repair_reminder(&mut self, now: Instant) -> bool {
        let Some(looking) = self.looking else { return false };
        let is_due = now.since(self.repair_reminded.map_or(looking, |at| at.max(looking))) >= REPAIR_REMINDER;
        if is_due {
            self.repair_reminded = Some(now);
        }
        is_due
    }

    /// Reports a disk that does not answer, for as long as that lasts.
    pub fn disk_stalled(&mut self, is_stalled: bool) {
        if is_stalled {
            let now = clock::mono();
            let stall = self.stall.get_or_insert(Stall { noticed: now, next_warning: now });
            if now >= stall.next_warning {
                stall.next_warning = now + STALL_REMINDER;
                self.metrics.own.disk_stalled.set(1);
                warn!(
                    "disk: a write has not been answered; this member acknowledges nothing and cannot become the leader \
                     until it is: check the devices of dataDir and dataLogDir"
                );
            }
        } else if let Some(stall) = self.stall.take() {
            self.metrics.own.disk_stalled.set(0);
            info!(
                "disk: it answers again, {} ms after the first warning",
                (clock::mono() - stall.noticed).as_millis()
            );
        }
    }

    /// Whether the member refuses a leader that lacks committed transactions.
    pub fn refuses_leader(&self, refuses: bool) {
        self.metrics.own.leader_refused.set(refuses.into());
    }

    /// Counts the sets of damaged files that are kept. That lists directories: on a thread of its own.
    pub fn count_damaged_sets<D: Disk>(&self, log: &LogReader<D>) {
        let (metrics, log) = (Arc::clone(&self.metrics), log.clone());
        let count = move || metrics.own.damaged_sets_kept.set(u64::from(log.damaged_sets()));
        // Without a thread the next start counts them.
        let _ = std::thread::Builder::new().name("damaged sets".to_owned()).spawn(count);
    }

    /// Everything up to here is committed.
    #[inline]
    pub fn committed(&mut self, upto: Zxid) {
        if self.role == ServerRole::Leader && upto.epoch() == self.committed.epoch() {
            let more = upto.counter().saturating_sub(self.committed.counter());
            if more > 0 {
                self.metrics.commit_count.add(u64::from(more));
            }
        }
        self.committed = upto;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::ServerId;

    fn change(role: ServerRole, serving: bool) -> RoleChange {
        RoleChange { role, leader: Some(ServerId(1)), epoch: 1, serving, why: String::new() }
    }

    #[test]
    fn a_repair_without_a_leader_is_reported_once_a_minute() {
        let at = |seconds: u64| Instant::from_millis(seconds * 1000);
        let mut figures = Figures::new(Arc::new(Metrics::default()), at(0));
        let due = [59, 60, 119, 120].map(|seconds| figures.take_repair_reminder(at(seconds)));
        assert_eq!(due, [false, true, false, true]);
        figures.role(&change(ServerRole::Follower, false), at(130));
        assert!(!figures.take_repair_reminder(at(500)), "a leader is sending its snapshot");
    }

    #[test]
    fn an_election_and_a_sync_are_timed_once() {
        let metrics = Arc::new(Metrics::default());
        let at = Instant::from_millis;
        let mut figures = Figures::new(metrics.clone(), at(0));
        figures.role(&change(ServerRole::Looking, true), at(100));
        figures.role(&change(ServerRole::Follower, false), at(300));
        figures.role(&change(ServerRole::Follower, true), at(350));
        figures.received(PacketKind::Proposal);
        figures.received(PacketKind::Commit);
        figures.received(PacketKind::Inform);
        figures.logged(10);
        assert_eq!(metrics.looking_count.get(), 1);
        assert_eq!(metrics.learner_proposal_received_count.get(), 1);
        assert_eq!(metrics.learner_commit_received_count.get(), 1);
        assert_eq!(metrics.proposal_count.get(), 0, "it follows");
        figures.role(&change(ServerRole::Looking, false), at(400));
        assert_eq!(metrics.looking_count.get(), 2);
    }

    #[test]
    fn a_stalled_disk_is_shown_while_it_lasts() {
        let metrics = Arc::new(Metrics::default());
        let mut figures = Figures::new(metrics.clone(), Instant::default());
        for is_stalled in [false, true, true, false, true] {
            figures.disk_stalled(is_stalled);
            assert_eq!(metrics.own.disk_stalled.get(), u64::from(is_stalled));
        }
    }

    #[test]
    fn a_leader_counts_its_proposals_and_commits() {
        let metrics = Arc::new(Metrics::default());
        let mut figures = Figures::new(metrics.clone(), Instant::from_millis(0));
        figures.role(&change(ServerRole::Leader, false), Instant::from_millis(5));
        figures.role(&change(ServerRole::Leader, true), Instant::from_millis(6));
        figures.logged(40);
        figures.committed(Zxid::new(2, 0));
        figures.committed(Zxid::new(2, 3));
        figures.committed(Zxid::new(2, 3));
        assert_eq!((metrics.proposal_count.get(), metrics.commit_count.get()), (1, 3));
        assert_eq!(metrics.stats.proposals.read().last, 40);
    }
}
