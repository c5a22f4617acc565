//! Limits and timeouts that apply to an ensemble member in its roles as leader and learner.

/// Maximum bytes of committed transactions kept in memory for lagging learners. Older transactions are read
/// from the log on disk. This applies in addition to `commitLogCount`, because 500 transactions of the
/// maximum size would take half a gigabyte.
pub(crate) const WINDOW_BYTES: usize = 32 << 20;

/// Maximum number of learners that a leader serves at a time. Further connections are closed. Real ensembles
/// have a few dozen learners at most.
pub(crate) const LEADER_LINKS: usize = 4096;

/// Number of recently ended sessions that a leader remembers when local sessions are enabled. The oldest is
/// forgotten first.
///
/// The leader uses this list to refuse requests that a learner forwarded before it knew that the session had
/// ended. A learner finds out within one round trip, and no server holds enough sessions for this many to end
/// in that time.
pub(crate) const LEADER_ENDED_SESSIONS: usize = 65_536;

/// A member without a leader closes a client's connection while the session timeout divided by this value is
/// still left before the session can expire. ZooKeeper's clients allow themselves the same time to reconnect.
pub(crate) const RECONNECT_SHARE_OF_TIMEOUT: u32 = 3;

/// The hold of a local session also ends when the member's last confirmed contact with the ensemble is as old
/// as the session timeout divided by this value. A client that has had no reply since that contact may time
/// out from then on, because its last reply can be another third of the timeout older.
pub(crate) const LOCAL_HOLD_SHARE_OF_TIMEOUT: u32 = 3;

/// Maximum bytes of transactions that a member receives and leaves unapplied while it keeps client
/// connections open during a change of leader. A member that has missed more than this closes the
/// connections.
pub(crate) const HELD_HISTORY_BYTES: usize = 128 << 20;

/// Memory of a learner's committed but unapplied transactions, in bytes, above which it receives proposals
/// only as fast as it applies them. At twice as much, it disconnects its clients. The limit is the process's
/// memory limit divided by [`APPLY_BACKLOG_SHARE`], within this range. The lower end fits the writes that an
/// ensemble can have in flight.
pub(crate) const APPLY_BACKLOG_BYTES: std::ops::RangeInclusive<usize> = (16 << 20)..=(128 << 20);
pub(crate) const APPLY_BACKLOG_SHARE: u64 = 32;

/// Above that limit, a learner runs one step of applying for this many bytes of each proposal. Without
/// watchers, a step applies several times as much.
pub(crate) const PROPOSAL_BYTES_PER_STEP: usize = 4 << 10;

/// A learner may lag by `syncLimit`, but at least by this many milliseconds, so that a short `tickTime` does
/// not turn a burst of writes into disconnects.
pub(crate) const SHORTEST_LAG_LIMIT_MS: u64 = 5000;

/// The longest gap between two steps that counts fully as lag, in milliseconds. A learner with a backlog
/// never sleeps, so a longer gap is a pause of its process.
pub(crate) const LAG_GAP_MS: u64 = 500;

/// Maximum bytes of packets that a learner buffers while its disk installs a snapshot or truncates the log.
/// Beyond it, the learner disconnects from the leader and joins again.
pub(crate) const LEARNER_HELD_BYTES: usize = 256 << 20;

/// Minimum duration of a lease, in milliseconds. A lease is a member's time-limited permission to send to its
/// clients. For this long after its last confirmed contact with the leader, a member keeps answering clients,
/// however short their session timeouts are. In a healthy ensemble, that contact is at most four ping
/// intervals old.
pub(crate) const SHORTEST_LEASE_MS: u64 = 500;

/// Minimum interval between two log lines about output that is withheld because a lease has run out, in
/// milliseconds.
pub(crate) const OUTPUT_HELD_LOGGED_MS: u64 = 10_000;

/// Maximum number of learners that may connect to a member before it has become the leader. Further
/// connections are closed.
pub(crate) const WAITING_LEARNERS: usize = 1024;

/// Maximum number of packets that a learner may send before the member has become the leader. Beyond it, the
/// connection is closed. A correct learner sends only one and then waits for the reply.
pub(crate) const WAITING_PACKETS: usize = 4;

/// Maximum number of times that a learner dials the same leader before it starts a new election. As in
/// ZooKeeper, the attempts take about half a second in total.
pub(crate) const DIAL_TRIES: u32 = 10;

/// How long a learner keeps retrying failed dials to a leader, in milliseconds from the first attempt. The
/// network layer makes several attempts for each dial, so [`DIAL_TRIES`] alone would keep a member dialing
/// the wrong leader for many seconds.
pub(crate) const REDIAL_LEADER_MS: u64 = 1500;

/// If a leader keeps a connection open for this many milliseconds and then closes it without having sent a
/// packet, the learner does not dial that leader again. Such a leader was not merely late; it has resigned or
/// lost the election.
pub(crate) const LEADER_RESIGNED_MS: u64 = 500;

/// Half of the delay before the second attempt to connect to a leader, in milliseconds. The delay doubles
/// with each attempt, up to `leaderConnectDelayDuringRetryMs`. It starts short because a leader learns of its
/// election at most a few messages after its followers.
pub(crate) const DIAL_FIRST_MS: u64 = 2;

/// Maximum number of active sessions that a relaying follower collects from its observers between two pings
/// of the leader. Further sessions are left for a later ping. A leader is not expected to have more sessions
/// than this.
pub(crate) const RELAY_TOUCHES: usize = 1 << 20;
/// Maximum number of ping replies that each end of a link remembers until the leader has confirmed them.
/// Beyond it, a new reply replaces the most recent one, which only delays a confirmation.
pub(crate) const PENDING_ANSWERS: usize = 256;
/// Maximum interval between two regular rounds of a leader's pings, in milliseconds.
pub(crate) const PING_INTERVAL_MS: u64 = 100;
/// How long a disk operation may take before the disk counts as stalled, in milliseconds. If `peerSilenceMs`
/// is greater, that value is used instead.
pub(crate) const DISK_STALL_TIMEOUT_MS: u64 = 1000;
/// The multiple of the disk stall timeout after which a disk no longer counts as merely slow. A leader then steps
/// down if a learner needs its log, and any member stops counting on taking part in an election.
pub(crate) const LONG_DISK_STALL_FACTOR: u32 = 5;
/// Maximum bytes of transactions that may queue up for a stalled disk. When this limit is reached, the member
/// ends its role as leader or learner. A serving learner does so even if its disk is merely slow.
pub(crate) const STALLED_BACKLOG_BYTES: usize = 256 << 20;

/// Minimum interval at which a leader publishes the progress of its learners to the admin server, in
/// milliseconds. The values are meant for people to read, so they need not be more current.
pub(crate) const LEARNER_STATUS_INTERVAL_MS: u64 = 250;
/// Bytes of log that a learner with held client connections is sent instead of a smaller snapshot. A busy ensemble
/// writes this much during the few seconds of a hold.
pub(crate) const LOG_FOR_HELD_CLIENTS_BYTES: u64 = 64 << 20;
