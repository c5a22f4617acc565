//! Connections between members: their threads, and how far a learner may lag.
//!
//! # Invariants
//!
//! * Nothing that clients do takes up a thread or a place that is counted here.

/// Threads of the links between leader and learners. While one does the member's work for a packet that it read, the
/// other one reads and writes: more would find nothing to do.
pub const LINK_THREADS: usize = 2;

/// Threads of election connections: a handful of short messages.
pub const ELECTION_THREADS: usize = 1;

/// By how much the niceness of these threads is below that of all others, where the system allows that.
pub const PEER_PRIORITY: i32 = 5;

/// Threads of one port that may wait: for files of snapshots and logs, for resolvers and KDCs. More than connections
/// that may be saying who they are ([`PEER_HANDSHAKES`](super::PEER_HANDSHAKES)), so that a snapshot never waits behind
/// logins. They are started when they are needed.
pub const PEER_BLOCKING_THREADS: usize = 256;

/// Bytes of proposals that may wait for the connection of a learner that joins; what comes later it gets from the log on
/// disk. Far below [`LINK_OUTBOX_BYTES`](super::LINK_OUTBOX_BYTES), past which a link ends.
pub const LEARNER_QUEUE_BYTES: usize = 64 << 20;

/// What is written while a learner is sent a stretch of the log: up to so many bytes the rest follows at once, and
/// NEWLEADER behind it. More is another stretch.
pub const LEARNER_GAP_BYTES: u64 = 32 << 20;

/// Bytes of large committed transactions that a follower may lack before the next ones wait for it. Four writes of its
/// log: one that keeps up stays below.
pub const FLOW_CONTROL_BYTES: usize = 8 << 20;

/// How long after its proposal a large transaction waits for such a follower at most, ms; and for how long the follower
/// may have acknowledged nothing. [`OUTSTANDING_BYTES`](super::OUTSTANDING_BYTES) in this time are 40 MB/s.
pub const FLOW_CONTROL_MS: u64 = 100;

/// Sessions that one packet tells the leader of, and that it takes note of in one step: a fraction of a millisecond.
pub const TOUCHES_A_STEP: usize = 4096;

/// The period of the timer with which a link notices that the core sends nothing, ms. A little more than
/// [`PING_INTERVAL_MS`](super::PING_INTERVAL_MS), so that a healthy member sends no keep-alives.
pub const KEEP_ALIVE_TICK_MS: u64 = 125;

/// For how many such periods a link vouches for a core that sends nothing: four seconds.
pub const KEEP_ALIVE_TICKS: u32 = 32;
