//! Limits and timeouts that apply to an ensemble member in its roles as leader and learner.

/// Maximum bytes of committed transactions kept in memory for lagging learners. Older transactions are read
/// from the log on disk. This applies in addition to `commitLogCount`, because 500 transactions of the
/// maximum size would take half a gigabyte.
pub(crate) const WINDOW_BYTES: usize = 32 << 20;

/// Maximum number of learners that a leader serves at a time. Further connections are closed. Real ensembles
/// have a few dozen learners at most.
pub(crate) const LEADER_LINKS: usize = 4096;

/// Memory of a learner's committed but unapplied transactions, in bytes, above which it receives proposals
/// only as fast as it applies them. At twice as much, it disconnects its clients. The limit is the process's
/// memory limit divided by [`APPLY_BACKLOG_SHARE`], within this range. The lower end fits the writes that an
/// ensemble can have in flight.
pub(crate) const APPLY_BACKLOG_BYTES: std::ops::RangeInclusive<usize> = (16 << 20)..=(128 << 20);
pub(crate) const APPLY_BACKLOG_SHARE: u64 = 32;

/// Maximum number of times that a learner dials the same leader before it starts a new election. As in
/// ZooKeeper, the attempts take about half a second in total.
pub(crate) const DIAL_TRIES: u32 = 10;

/// How long a learner keeps retrying failed dials to a leader, in milliseconds from the first attempt. The
/// network layer makes several attempts for each dial, so [`DIAL_TRIES`] alone would keep a member dialing
/// the wrong leader for many seconds.
pub(crate) const REDIAL_LEADER_MS: u64 = 1500;

/// Maximum number of ping replies that each end of a link remembers until the leader has confirmed them.
/// Beyond it, a new reply replaces the most recent one, which only delays a confirmation.
pub(crate) const PENDING_ANSWERS: usize = 256;
/// Maximum interval between two regular rounds of a leader's pings, in milliseconds.
pub(crate) const PING_INTERVAL_MS: u64 = 100;
/// Minimum duration of a lease, in milliseconds. A lease is a member's time-limited permission to send to its
/// clients. For this long after its last confirmed contact with the leader, a member keeps answering clients,
/// however short their session timeouts are. In a healthy ensemble, that contact is at most four ping
/// intervals old.
pub(crate) const SHORTEST_LEASE_MS: u64 = 500;
/// How long a disk operation may take before the disk counts as stalled, in milliseconds. If `peerSilenceMs`
/// is greater, that value is used instead.
pub(crate) const DISK_STALL_TIMEOUT_MS: u64 = 1000;
/// Maximum bytes of transactions that may queue up for a stalled disk. When this limit is reached, the member
/// ends its role as leader or learner. A serving learner does so even if its disk is merely slow.
pub(crate) const STALLED_BACKLOG_BYTES: usize = 256 << 20;
