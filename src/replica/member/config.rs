//! The settings of a member, and the recovered state that it starts from.

use crate::config::quorum::Ensemble;
use crate::limits::{DISK_PATIENCE_MS, PING_INTERVAL_MS, STALLED_BACKLOG_BYTES};
use crate::replica::{Recovered, ReplicaConfig};
use crate::types::{ServerId, Zxid};
use crate::zab::leader::Pace;
use crate::zab::{ElectionConfig, Membership, Promises, Proposal};
use std::collections::BTreeSet;
use std::time::Duration;

/// The settings of a member. They never change while it runs; a reconfiguration changes its [`Membership`] instead.
#[derive(Clone, Debug)]
pub struct MemberConfig {
    /// This member's id, from `myid`.
    pub me: ServerId,
    /// The configuration that was active when the server started.
    pub ensemble: Ensemble,
    /// A configuration that had been proposed, and may have been committed, when the server last stopped.
    pub last_seen: Option<Ensemble>,
    /// `secondSite.servers`; empty without a second site.
    pub second_site: BTreeSet<u64>,
    pub replica: ReplicaConfig,
    /// `tickTime`.
    pub tick: Duration,
    /// `initLimit`, in ticks.
    pub init_limit: u32,
    /// `syncLimit`, in ticks.
    pub sync_limit: u32,
    /// The longest time between two rounds of this member's pings while it leads.
    pub ping_interval: Duration,
    /// `peerSilenceMs`. With `None`, silence is left to `syncLimit`, and a leader with a stalled disk does not give way.
    pub silence: Option<Duration>,
    /// After how long without an answer the disk counts as stalled.
    pub disk_patience: Duration,
    /// The memory of transactions waiting for a stalled disk at which the member ends its role.
    pub stalled_backlog: usize,
    /// `connectToLearnerMasterLimit`, in ticks. If it is 0, `initLimit` is used.
    pub connect_limit: u32,
    /// How long an election waits for a better vote once a quorum agrees (200 ms in ZooKeeper).
    pub finalize_wait: Duration,
    /// `fastleader.minNotificationInterval`.
    pub min_notification: Duration,
    /// `fastleader.maxNotificationInterval`.
    pub max_notification: Duration,
    /// `leaderConnectDelayDuringRetryMs`.
    pub dial_retry: Duration,
    /// `commitLogCount`.
    pub window: usize,
    /// `snapshotSizeFactor`. If it is negative, learners are never synchronized from the log on disk.
    pub snapshot_size_factor: f64,
    /// `forceSnapshotSync`.
    pub force_snapshot: bool,
    /// `leader.maxConcurrentSnapSyncs`.
    pub max_snap_syncs: usize,
    /// `leader.maxConcurrentDiffSyncs`.
    pub max_diff_syncs: usize,
    /// Limits on how far a learner may lag.
    pub pace: Pace,
    /// `leaderServes`.
    pub leader_serves: bool,
    /// `leader.maxTimeToWaitForEpoch`.
    pub disloyal_after: Option<Duration>,
    /// `observerMasterPort` is set: followers relay to observers, and observers connect to followers.
    pub relays: bool,
    /// `observer.reconnectDelayMs`: the longest random pause of an observer before it connects.
    pub reconnect_delay: Duration,
    /// `observer.election.DelayMs`: the longest random pause of an observer before its next election.
    pub observer_delay: Duration,
    /// `peerType=observer`. It counts only if the configuration does not list this member.
    pub observer: bool,
    /// `multiAddress.enabled`.
    pub multi_address: bool,
    /// `standaloneEnabled`: a reconfiguration must leave at least two voters.
    pub standalone_enabled: bool,
    /// `selfRepair`: an empty member asks the other voters for their data before it votes.
    pub self_repair: bool,
    /// `emptyMemberWait`: how long an empty member waits for silent voters before it starts a new ensemble.
    pub empty_wait: Duration,
    /// Whether the highest committed zxid is recorded on disk, so that it is still known after a restart.
    pub record_commits: bool,
    /// `electionHoldMs`: the longest time for which connections stay open without a leader.
    pub hold: Duration,
    /// Entropy from the I/O layer, for random pauses.
    pub seed: u64,
}

impl MemberConfig {
    /// Settings with ZooKeeper's defaults.
    pub fn new(me: ServerId, ensemble: Ensemble, replica: ReplicaConfig, seed: u64) -> MemberConfig {
        MemberConfig {
            me,
            ensemble,
            last_seen: None,
            second_site: BTreeSet::new(),
            tick: replica.tick,
            replica,
            init_limit: 10,
            sync_limit: 5,
            ping_interval: Duration::from_millis(PING_INTERVAL_MS),
            silence: None,
            disk_patience: Duration::from_millis(DISK_PATIENCE_MS),
            stalled_backlog: STALLED_BACKLOG_BYTES,
            connect_limit: 10,
            finalize_wait: Duration::from_millis(200),
            min_notification: Duration::from_millis(200),
            max_notification: Duration::from_millis(60_000),
            dial_retry: Duration::from_millis(100),
            window: 500,
            snapshot_size_factor: 0.33,
            force_snapshot: false,
            max_snap_syncs: 10,
            max_diff_syncs: 100,
            pace: Pace::default(),
            leader_serves: true,
            disloyal_after: None,
            relays: false,
            reconnect_delay: Duration::ZERO,
            observer_delay: Duration::from_millis(200),
            observer: false,
            multi_address: false,
            standalone_enabled: true,
            self_repair: false,
            empty_wait: Duration::ZERO,
            record_commits: false,
            hold: Duration::from_secs(5),
            seed,
        }
    }

    pub(super) fn membership(&self) -> Membership {
        let reconfig = self.replica.reconfig_enabled;
        Membership::new(self.me, &self.ensemble, self.last_seen.as_ref(), reconfig, self.observer)
    }

    pub(super) fn election(&self) -> ElectionConfig {
        ElectionConfig {
            me: self.me,
            votes: !self.observer,
            reconfig: self.replica.reconfig_enabled,
            multi_address: self.multi_address,
            finalize_wait: self.finalize_wait,
            min_interval: self.min_notification,
            max_interval: self.max_notification,
        }
    }
}

/// The condition in which recovery found a member's files.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Integrity {
    /// Nothing suggests a loss. The database may be empty.
    Intact,
    /// The end of the log was cut off, and may have been acknowledged.
    Doubtful,
    /// There is no database, and an empty one must not be created.
    Missing,
    /// The files cannot be used, and are still in place.
    Damaged,
}

/// What recovery found.
#[derive(Debug)]
pub struct MemberStart {
    /// The tree and the sessions, with exactly the transactions that are durable in the log.
    pub recovered: Recovered,
    /// Decides whether the member may vote.
    pub integrity: Integrity,
    /// The log is known to be committed at least up to here.
    pub committed: Zxid,
    /// The epochs, and the end of the log.
    pub promises: Promises,
    /// The last transactions of the log, oldest first; at most `commitLogCount` of them.
    pub window: Vec<Proposal>,
}
