//! The settings of a member, and the recovered state that it starts from.

use crate::config::Settings;
use crate::config::quorum::{Ensemble, MemberKind};
use crate::config::settings::QuorumSettings;
use crate::limits::{
    APPLY_BACKLOG_BYTES, APPLY_BACKLOG_SHARE, DISK_STALL_TIMEOUT_MS, LEARNER_GAP_BYTES, LEARNER_QUEUE_BYTES,
    PING_INTERVAL_MS, STALLED_BACKLOG_BYTES,
};
use crate::lineage::{Conflict, LineageTracker, ReadableHistory};
use crate::replica::{Divergence, RecoveredDatabase, ReplicaConfig, TreeCheck};
use crate::types::capacity::buffer_within;
use crate::types::session_secret::SecretKey;
use crate::types::{ServerId, Zxid};
use crate::zab::leader::LagLimits;
use crate::zab::quorum::Quorum;
use crate::zab::{DurableState, ElectionConfig, Membership, Proposal};
use std::collections::BTreeSet;
use std::time::Duration;

/// The settings of a member. They never change while it runs. A reconfiguration changes its [`Membership`]
/// instead.
#[derive(Clone, Debug)]
pub struct MemberConfig {
    /// This member's id, from `myid`.
    pub me: ServerId,
    /// The configuration that was active when the server started.
    pub ensemble: Ensemble,
    /// A configuration that had been proposed, and may have been committed, when the server last stopped.
    pub last_seen: Option<Ensemble>,
    /// `secondSite.servers`: the ids of the members in the second site. Empty if there is no second site.
    pub second_site: BTreeSet<u64>,
    pub replica: ReplicaConfig,
    /// `tickTime`.
    pub tick: Duration,
    /// `initLimit`, in ticks.
    pub init_limit: u32,
    /// `syncLimit`, in ticks.
    pub sync_limit: u32,
    /// The maximum interval between two rounds of pings while this member is the leader.
    pub ping_interval: Duration,
    /// `peerSilenceMs`: how long a peer may stay silent before the pre-vote may end the role. If this is `None`, only
    /// `syncLimit` applies, and a leader does not step down merely because its disk is stalled.
    pub peer_silence: Option<Duration>,
    /// `sessionLeases`. Fast failover relies on leases, so without them `peer_silence` must be `None`.
    pub uses_leases: bool,
    /// `sslQuorum`, which affects the timing of ZooKeeper learners.
    pub has_quorum_tls: bool,
    /// How long the disk may go without completing a pending operation before it is considered stalled.
    pub disk_stall_timeout: Duration,
    /// The member ends its role if the transactions queued for a stalled disk use more than this many bytes.
    pub stalled_backlog_bytes: usize,
    /// The same limit for a serving learner whose disk is slow, but has not stalled.
    pub slow_backlog_bytes: usize,
    /// `connectToLearnerMasterLimit`: how many ticks a learner may take to connect. If it is 0, `initLimit`
    /// is used.
    pub connect_limit: u32,
    /// How long an election waits for a better vote once a quorum agrees (200 ms in ZooKeeper).
    pub finalize_wait: Duration,
    /// `fastleader.minNotificationInterval`: the initial interval at which an election resends its vote.
    pub min_notification: Duration,
    /// `fastleader.maxNotificationInterval`: the limit up to which the resend interval doubles.
    pub max_notification: Duration,
    /// `leaderConnectDelayDuringRetryMs`: the maximum delay between two attempts to connect to the leader.
    pub dial_retry: Duration,
    /// `commitLogCount`: how many recent transactions are kept in memory for synchronizing learners.
    pub window: usize,
    /// `snapshotSizeFactor`. If it is negative, learners are never synchronized from the log on disk.
    pub snapshot_size_factor: f64,
    /// `forceSnapshotSync`: always synchronize learners with a snapshot.
    pub force_snapshot: bool,
    /// `leader.maxConcurrentSnapSyncs`.
    pub max_snap_syncs: usize,
    /// `leader.maxConcurrentDiffSyncs`.
    pub max_diff_syncs: usize,
    /// Limits on how far a learner may lag.
    pub pace: LagLimits,
    /// `leaderServes`: whether the leader accepts client connections.
    pub leader_serves: bool,
    /// `leader.maxTimeToWaitForEpoch`: once a new leader has waited this long for a quorum to connect, it
    /// steps down if a member that voted for it starts another election.
    pub max_epoch_wait: Option<Duration>,
    /// Whether `observerMasterPort` is set. If so, observers connect to followers, which relay the leader's
    /// transactions to them.
    pub relays: bool,
    /// `observer.reconnectDelayMs`: the maximum random delay before an observer connects.
    pub reconnect_delay: Duration,
    /// `observer.election.DelayMs`: the maximum random delay before an observer starts its next election.
    pub observer_delay: Duration,
    /// `peerType=observer`. This applies only if the configuration does not list this member.
    pub observer: bool,
    /// `multiAddress.enabled`.
    pub multi_address: bool,
    /// `standaloneEnabled`. If it is set, a reconfiguration must leave at least two voters.
    pub standalone_enabled: bool,
    pub empty_vote: EmptyVote,
    /// `emptyMemberWait`: how long an empty member waits for unresponsive voters before it votes for a new
    /// ensemble. If this is `None`, it waits until every voter has answered or the operator ends the wait.
    pub empty_wait: Option<Duration>,
    /// Whether the highest committed zxid is recorded on disk, so that it is still known after a restart.
    pub record_commits: bool,
    /// `electionHoldMs`: the maximum time for which client connections stay open while there is no leader.
    pub election_hold: Duration,
    /// The seed for random delays and shuffles, supplied by the I/O layer.
    pub seed: u64,
    /// The source of link tokens and of a new session secret. Without it, the member exchanges no bulletins.
    pub entropy: Option<SecretKey>,
    /// How long all members must have supported the automatic session secret before an existing ensemble makes one.
    pub secret_delay: Duration,
}

/// When a member without data votes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum EmptyVote {
    /// The other voters form no quorum without this member, as in an ensemble of two.
    Immediate,
    /// With `selfRepair=false`, it votes for any voter that has data. A new ensemble still needs all voters.
    ForAnyData,
    /// It first finds out which of the other voters have data.
    AfterAllVoters,
}

impl EmptyVote {
    pub fn of(settings: &Settings, me: ServerId) -> EmptyVote {
        let QuorumSettings { ensemble, second_site, .. } = &settings.quorum;
        // For a member of the second site, use the voters that the ensemble has once that site is promoted.
        let quorum = match second_site.contains(&me.0.cast_unsigned()) {
            true => Quorum::new(&ensemble.promoted(second_site)),
            false => Quorum::new(ensemble),
        };
        let others = quorum.voters().iter().copied().filter(|id| *id != me).collect();
        match (quorum.contains_quorum(&others), settings.storage.self_repair) {
            (false, _) => EmptyVote::Immediate,
            (true, false) => EmptyVote::ForAnyData,
            (true, true) => EmptyVote::AfterAllVoters,
        }
    }
}

impl MemberConfig {
    /// Returns a base configuration with ZooKeeper's defaults, without silence detection or self-repair. See
    /// [`MemberConfig::from_settings`] for that of a server.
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
            peer_silence: None,
            uses_leases: true,
            has_quorum_tls: false,
            disk_stall_timeout: Duration::from_millis(DISK_STALL_TIMEOUT_MS),
            slow_backlog_bytes: STALLED_BACKLOG_BYTES,
            stalled_backlog_bytes: STALLED_BACKLOG_BYTES,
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
            pace: LagLimits::default(),
            leader_serves: true,
            max_epoch_wait: None,
            relays: false,
            reconnect_delay: Duration::ZERO,
            observer_delay: Duration::from_millis(200),
            observer: false,
            multi_address: false,
            standalone_enabled: true,
            empty_vote: EmptyVote::Immediate,
            empty_wait: None,
            record_commits: true,
            election_hold: Duration::from_secs(5),
            seed,
            entropy: None,
            secret_delay: Duration::ZERO,
        }
    }

    /// Returns the configuration that a server derives from these settings if it may use `memory_limit` bytes.
    pub fn from_settings(settings: &Settings, me: ServerId, memory_limit: u64, seed: u64) -> MemberConfig {
        MemberConfig::resolve(settings, me, ReplicaConfig::member(settings, me, seed), memory_limit, seed)
    }

    /// Like [`MemberConfig::from_settings`], for a server that has already resolved the settings of its replica.
    pub fn resolve(
        settings: &Settings,
        me: ServerId,
        replica: ReplicaConfig,
        memory_limit: u64,
        seed: u64,
    ) -> MemberConfig {
        let quorum = &settings.quorum;
        let millis = |ms: u32| Duration::from_millis(u64::from(ms));
        let buffer = |full| buffer_within(memory_limit, full, settings.limits.jute_maxbuffer);
        let share = usize::try_from(memory_limit / APPLY_BACKLOG_SHARE).unwrap_or(usize::MAX);
        let apply_backlog = share.clamp(*APPLY_BACKLOG_BYTES.start(), *APPLY_BACKLOG_BYTES.end());
        let replica = ReplicaConfig { apply_backlog, held_history: buffer(replica.held_history), ..replica };
        MemberConfig {
            stalled_backlog_bytes: buffer(STALLED_BACKLOG_BYTES),
            slow_backlog_bytes: buffer(STALLED_BACKLOG_BYTES),
            pace: LagLimits {
                queue: buffer(LEARNER_QUEUE_BYTES),
                gap: buffer(LEARNER_GAP_BYTES as usize) as u64,
                ..LagLimits::default()
            },
            peer_silence: quorum.peer_silence.map(millis),
            uses_leases: quorum.session_leases,
            has_quorum_tls: quorum.ssl_quorum,
            disk_stall_timeout: disk_stall_timeout(settings),
            last_seen: quorum.last_seen.clone(),
            second_site: quorum.second_site.clone(),
            init_limit: quorum.init_limit,
            sync_limit: quorum.sync_limit,
            connect_limit: quorum.connect_to_learner_master_limit,
            min_notification: millis(quorum.min_notification_interval),
            max_notification: millis(quorum.max_notification_interval),
            dial_retry: millis(quorum.leader_connect_delay_ms),
            window: settings.storage.commit_log_count as usize,
            snapshot_size_factor: quorum.snapshot_size_factor.unwrap_or(-1.0),
            force_snapshot: quorum.force_snapshot_sync,
            max_snap_syncs: quorum.max_concurrent_snap_syncs as usize,
            max_diff_syncs: quorum.max_concurrent_diff_syncs as usize,
            leader_serves: quorum.leader_serves,
            max_epoch_wait: quorum.max_time_to_wait_for_epoch.map(millis),
            relays: quorum.observer_master_port.is_some(),
            reconnect_delay: Duration::from_millis(quorum.observer_reconnect_delay_ms),
            observer_delay: Duration::from_millis(quorum.observer_election_delay_ms),
            observer: quorum.peer_type == MemberKind::Observer,
            multi_address: quorum.multi_address_enabled,
            standalone_enabled: quorum.standalone_enabled,
            empty_vote: EmptyVote::of(settings, me),
            election_hold: millis(quorum.election_hold_ms),
            secret_delay: quorum.session_secret_delay,
            empty_wait: quorum.empty_member_wait.map(millis),
            ..MemberConfig::new(me, quorum.ensemble.clone(), replica, seed)
        }
    }

    /// Returns whether this member may discard damaged or incomplete data and resynchronize from a leader.
    ///
    /// Self-repair must be enabled, and the other voters must form a quorum without this member. Otherwise the
    /// others cannot establish which transactions were committed.
    pub fn can_self_repair(settings: &Settings, me: ServerId) -> bool {
        EmptyVote::of(settings, me) == EmptyVote::AfterAllVoters
    }

    pub(super) fn membership(&self) -> Membership {
        let reconfig = self.replica.reconfig_enabled;
        Membership::new(self.me, &self.ensemble, self.last_seen.as_ref(), reconfig, self.observer)
    }

    pub(super) fn election(&self) -> ElectionConfig {
        ElectionConfig {
            me: self.me,
            is_participant: !self.observer,
            reconfig: self.replica.reconfig_enabled,
            multi_address: self.multi_address,
            finalize_wait: self.finalize_wait,
            min_interval: self.min_notification,
            max_interval: self.max_notification,
        }
    }
}

/// Returns how long a disk may complete nothing before it counts as stalled.
fn disk_stall_timeout(settings: &Settings) -> Duration {
    let silence = u64::from(settings.quorum.peer_silence.unwrap_or(0));
    // `flushDelay` delays writes even on a healthy disk.
    Duration::from_millis(silence.max(DISK_STALL_TIMEOUT_MS))
        + Duration::from_millis(settings.storage.flush_delay)
}

/// The condition in which recovery found a member's files.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Integrity {
    /// There is no sign of data loss. The database may be empty.
    Intact,
    /// Recovery cut off the end of the log, and this member may already have acknowledged the removed
    /// records.
    Doubtful,
    /// The log is complete, but the tree that results from it does not match its digests.
    Diverged,
    /// There is no database, and the member must not create an empty one.
    Missing,
    /// The files are unusable. They have not been moved aside yet.
    Damaged,
}

/// The state that recovery read from disk, from which a member starts.
#[derive(Debug)]
pub struct MemberStart {
    /// The tree and the sessions, with exactly the transactions that are durable in the log.
    pub(crate) recovered: RecoveredDatabase,
    /// The condition of the files, which determines whether the member may vote.
    pub(crate) integrity: Integrity,
    /// The log is known to be committed at least up to this zxid.
    pub(crate) committed: Zxid,
    /// The evidence for [`Integrity::Diverged`].
    pub(crate) divergence: Option<Divergence>,
    /// How the tree compares with the last digest in the log.
    pub(crate) tree_check: TreeCheck,
    /// What recovery could still read of files that are [`Integrity::Damaged`].
    pub(crate) readable: Option<ReadableHistory>,
    pub(crate) lineage: LineageTracker,
    /// The conflict with another member's history that was last recorded.
    pub(crate) conflict: Option<Conflict>,
    /// The durable values of `acceptedEpoch`, `currentEpoch` and the last logged zxid.
    pub(crate) promises: DurableState,
    /// The last transactions of the log, oldest first. There are at most `commitLogCount` of them.
    pub(crate) window: Vec<Proposal>,
}
