//! Bounds of a member as leader and learner.
//!
//! # Invariants
//!
//! * What others can make grow has its bound here.

/// Bytes of committed transactions kept in memory for learners that lag, beside `commitLogCount`:
/// 500 transactions of the largest size would be half a gigabyte. Past it the log on disk is read.
pub const WINDOW_BYTES: usize = 64 << 20;

/// Learners that a leader serves at a time; past it a connection is closed. Ensembles have tens.
pub const LEADER_LINKS: usize = 4096;

/// Sessions whose end a leader remembers where local sessions are enabled: what learners forwarded for
/// them before they heard of it is refused. They hear within a round trip; an expiry storm of this many
/// sessions within one is more than a server holds.
pub const LEADER_ENDED_SESSIONS: usize = 65_536;

/// A connection is held through an election for at most its session timeout divided by this. Clients give up after a
/// third (kazoo, counted from its ping) or two thirds (Java and C) of the timeout without a reply.
pub const HOLD_SHARE_OF_TIMEOUT: u32 = 4;

/// The size of the history that a member keeps unapplied for the sake of its held connections. A member that has missed
/// more than this closes them.
pub const HELD_HISTORY_BYTES: usize = 128 << 20;

/// Bytes of packets that a learner holds while its disk installs a snapshot or cuts its log; past it
/// it leaves the leader, and comes again.
pub const LEARNER_HELD_BYTES: usize = 256 << 20;

/// Time after its last confirmed contact for which a member answers even sessions with very short timeouts, ms. In a
/// healthy ensemble that contact is at most four ping intervals old.
pub const SHORTEST_LEASE_MS: u64 = 500;

/// Shortest time between two log lines about output that is held back for lack of a lease, ms.
pub const OUTPUT_HELD_LOGGED_MS: u64 = 10_000;

/// Learners that wait for a member to become the leader; past it a connection is closed.
pub const WAITING_LEARNERS: usize = 1024;

/// Packets of such a learner: it has to wait after the first one. Past it the connection is closed.
pub const WAITING_PACKETS: usize = 4;

/// Connections to a leader that are tried in one role, for about half a second as in ZooKeeper; then a
/// new election begins.
pub const DIAL_TRIES: u32 = 10;

/// Time after the first attempt to connect to a leader from which a failed dial is not repeated, ms. The network layer
/// makes several attempts for each dial, so the count alone would keep a member at a wrong leader for many seconds.
pub const REDIAL_LEADER_MS: u64 = 1500;

/// A leader that closes a connection of this age without having sent a packet is not dialled again, ms.
pub const LEADER_RESIGNED_MS: u64 = 500;

/// Half the pause before the second try to connect to a leader, ms; it doubles up to
/// `leaderConnectDelayDuringRetryMs`. The leader knows of its election at most some messages later.
pub const DIAL_FIRST_MS: u64 = 2;

/// Sessions that observers behind a follower heard of, kept until the leader's next ping; further ones are left to
/// the ping after it. A leader has that many sessions at most.
pub const RELAY_TOUCHES: usize = 1 << 20;
/// Answers to pings that one end of a link remembers until the leader has vouched for them.
pub const PENDING_ANSWERS: usize = 256;
/// The longest time between two regular rounds of a leader's pings, ms.
pub const PING_INTERVAL_MS: u64 = 100;
/// After how long without an answer a disk counts as stalled, ms, unless `peerSilenceMs` is greater.
pub const DISK_PATIENCE_MS: u64 = 1000;
/// How many times as long an established leader waits for its disk before it gives way to its followers.
pub const STALLED_LEADER_PATIENCE: u32 = 5;
/// The memory of transactions waiting for a stalled disk at which a member ends its role.
pub const STALLED_BACKLOG_BYTES: usize = 256 << 20;

/// How often a leader notes how far its learners are, for the admin server, ms: people look, not programs.
pub const LEARNERS_TOLD_MS: u64 = 250;
