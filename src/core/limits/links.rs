//! Limits for the connections between members: their threads, and how far a learner may lag.
//!
//! # Invariants
//!
//! * Client traffic never occupies the threads or queues that are sized here.

/// Maximum bytes of proposals queued in memory for a learner that is joining. Later proposals are sent to it
/// from the log on disk instead. The value is well below `LINK_OUTBOX_BYTES`, at
/// which the link would be closed.
pub(crate) const LEARNER_QUEUE_BYTES: usize = 64 << 20;

/// The backlog, in bytes, below which a joining learner switches from the log to the live stream.
///
/// While the leader sends a range of its log, new transactions accumulate. If their total size is within this
/// limit, the leader sends them immediately, followed by NEWLEADER. Otherwise it sends another range from the
/// log.
pub(crate) const LEARNER_GAP_BYTES: u64 = 32 << 20;

/// Maximum lag of a follower, in bytes of large committed transactions that it has not acknowledged. Beyond
/// this, the leader delays the commit of further large transactions so that the follower can catch up. The
/// value equals four log batches of the maximum size (`LOG_BATCH_BYTES`), so a follower that keeps up stays
/// below the limit.
pub(crate) const FLOW_CONTROL_BYTES: usize = 8 << 20;

/// Maximum time for which flow control delays the commit of a large transaction, in milliseconds from its
/// proposal. A follower that has acknowledged nothing for this long is not waited for at all.
///
/// Even if every commit is delayed for this long, the leader still commits
/// [`OUTSTANDING_BYTES`](super::OUTSTANDING_BYTES) within each delay, which is a throughput of 40 MB/s.
pub(crate) const FLOW_CONTROL_MS: u64 = 100;

/// Maximum number of active sessions that a learner reports to the leader in one packet. Longer lists are
/// split. The leader processes a packet in one step, which takes a fraction of a millisecond at this size.
pub(crate) const TOUCHES_PER_STEP: usize = 4096;

/// Period of the timer with which a link detects that the core has stopped sending, in milliseconds. The link
/// then sends keep-alives on its own. The period is slightly longer than
/// [`PING_INTERVAL_MS`](super::PING_INTERVAL_MS), so that a healthy member sends no keep-alives.
pub const KEEP_ALIVE_TICK_MS: u64 = 125;
