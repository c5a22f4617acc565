//! Limits and intervals for the server's threads (core, disk, snapshot and admin commands), for shutdown, and
//! for the service manager.
//!
//! # Invariants
//!
//! * Every queue and batch between two threads is bounded.

/// Maximum time for which the core thread sleeps, in milliseconds. It therefore checks sessions and expiry at
/// least this often.
pub(crate) const CORE_TICK_MS: u64 = 1000;

/// Maximum number of packets from another member that a link's receiving thread processes itself if the core
/// is idle. A single write then does not have to wait for another thread to wake up. Larger batches go to the
/// core thread, so that reading continues while they are processed.
pub(crate) const SUBMITTED_PACKETS: usize = 8;

/// Maximum number of transactions that the core thread of a standalone server writes to the log itself.
/// Larger batches go to the disk thread.
///
/// The value is the default of `globalOutstandingLimit`. Normally, therefore, all requests that arrive while
/// the core waits for the disk form one batch, and no handover between threads is needed.
pub(crate) const WRITTEN_BY_CORE: usize = 1000;

/// Maximum number of connections to which the core thread writes replies itself after a batch. This saves a
/// thread switch for each of a few synchronous clients. If more connections have replies, the network threads
/// write them.
pub(crate) const SENT_BY_CORE: usize = 4;

/// Maximum capacity, in entries, that the buffers for admitted changes keep once they are empty. Larger
/// buffers are freed. The value covers normal pipelined load, but not a spike such as the close of a session
/// with a million ephemerals.
pub(crate) const CHANGES_KEPT: usize = 4096;

/// Maximum number of vectors that are pooled for reuse as the operation list of a multi. It is also the
/// maximum capacity of a pooled vector. Vectors beyond either limit are freed.
pub(crate) const PARTS_KEPT: usize = 64;

/// Maximum number of path buffers from finished transactions that are pooled for reuse. Further ones are
/// freed. The value matches the number of requests in flight under full pipelined load.
pub(crate) const PATHS_KEPT: usize = 4096;

/// Maximum capacity of a pooled path buffer, in bytes. Larger buffers are freed. This limits the pool to 1
/// MiB.
pub(crate) const PATH_KEPT: usize = 256;

/// Size of the shared blocks from which requests for the core and entries for the log are allocated, in
/// bytes. Anything larger than a quarter of a block gets its own allocation.
pub(crate) const ARENA_BYTES: usize = 64 << 10;

/// Idle time after which the disk thread brings the log's durable marks up to date and checks the free disk
/// space, in milliseconds.
pub(crate) const LOG_IDLE_MS: u64 = 1000;

/// For how many times the duration of a write the log must be idle before its marks are synced. An election takes
/// fewer writes than this.
pub(crate) const SETTLE_DELAY_FACTOR: u32 = 10;

/// Upper bound of that idle time, in milliseconds. By then Linux writes the marks back by itself.
pub(crate) const SETTLE_DELAY_MAX_MS: u64 = 30_000;

/// Bytes of znodes that a snapshot encodes each time it holds the tree's read lock. A write therefore waits
/// for the lock for only a fraction of a millisecond.
pub(crate) const SNAPSHOT_STEP: usize = 128 << 10;

/// Maximum rate at which a snapshot is written, in bytes per second. It leaves disk bandwidth for the
/// transaction log.
pub(crate) const SNAPSHOT_BYTES_PER_SECOND: u64 = 64 << 20;

/// Maximum time for which a snapshot pauses before each step while the log is syncing or the core has a
/// backlog, in milliseconds. It then continues anyway, so that writes cannot starve it.
pub(crate) const SNAPSHOT_YIELD_MS: u64 = 20;

/// Number of threads for blocking work, such as four-letter words and HTTP responses. When all are busy,
/// further work waits.
pub(crate) const BLOCKING_THREADS: usize = 8;

/// How long a leader tries to transfer its leadership after SIGTERM, in milliseconds. It then shuts down
/// anyway. A transfer normally takes two round trips and one sync.
pub(crate) const HAND_OVER_MS: u64 = 1500;

/// How long the server waits for requests in flight to finish after SIGTERM, in milliseconds. It then closes
/// all connections.
pub(crate) const FINISH_MS: u64 = 4000;

/// How long each final stage of a shutdown may take, in milliseconds, such as sending the last replies or
/// stopping the disk thread. The shutdown then continues with the next stage.
pub(crate) const FLUSH_MS: u64 = 1500;

/// A stopping member closes its client connections gradually if it has at least this many. With fewer, it
/// closes them all at once, because the other members can easily absorb that many reconnects.
pub const DRAIN_MIN_CONNECTIONS: usize = 32;

/// Interval at which a stopping member closes client connections, in milliseconds. It is shortened if needed
/// to finish within `shutdownDrainMs`. The other members need only a fraction of this time for a TLS
/// handshake and a Kerberos authentication.
pub const DRAIN_INTERVAL_MS: u64 = 2;

/// How long a stopping member waits for a connection to have no requests in flight before closing it anyway,
/// in milliseconds. A client that pipelines its requests may never become idle.
pub(crate) const DRAIN_BUSY_MS: u64 = 250;

/// Interval at which a stopping member checks for connections that are due to be closed, in milliseconds.
pub(crate) const DRAIN_STEP_MS: u64 = 2;

/// Maximum value of `shutdownDrainMs`. Added to [`SHUTDOWN_DEADLINE_MS`], it stays below the 15 seconds for
/// which `zkServer.sh stop` waits, and below the `TimeoutStopSec` of the systemd units.
pub const DRAIN_MAX_MS: u64 = 5000;

/// Time after SIGTERM at which the process exits even if part of the shutdown hangs, in milliseconds. A
/// member that closes its connections gradually gets `shutdownDrainMs` in addition.
pub const SHUTDOWN_DEADLINE_MS: u64 = 9000;

/// Number of keep-alives sent to the service manager's watchdog per watchdog timeout. With three, two may be
/// late without triggering the watchdog.
pub(crate) const WATCHDOG_FEEDS: u32 = 3;

/// Interval at which the server checks whether the status line for the service manager has changed, in
/// milliseconds.
pub(crate) const STATUS_POLL_MS: u64 = 1000;

/// Minimum number of status checks between two updates to the service manager when only the numbers in the
/// status have changed. This avoids flooding the service manager. A change of role is reported immediately.
pub(crate) const STATUS_POLLS_PER_UPDATE: u32 = 10;

/// Interval at which a member checks whether it is serving clients, in milliseconds. This applies only if the
/// member delays its readiness notification until it has a quorum.
pub(crate) const READY_POLL_MS: u64 = 50;

/// How long a restore waits for requests in flight to finish, in milliseconds. After it, the restore fails
/// without changing anything.
pub(crate) const RESTORE_QUIET_MS: u64 = 30_000;

/// How far a restored state's zxid is set ahead of the current zxid, if the snapshot's own zxid is not
/// already higher. The margin covers transactions that are committed while the restore is being prepared. It
/// is small compared to the four billion zxids of an epoch.
pub(crate) const RESTORE_ZXIDS: i64 = 1_000_000;

/// Bytes of queued audit records at which reads and authentications wait too, and new sessions are refused.
/// Writes already wait at [`AUDIT_QUEUE`](super::AUDIT_QUEUE).
pub(crate) const AUDIT_QUEUE_OVERFULL: usize = 8 << 20;

/// Bytes of queued audit records at which the threads that record handshakes block. The rest of the queue is
/// reserved for the core.
pub(crate) const AUDIT_QUEUE_HANDSHAKES: usize = 16 << 20;

/// Bytes of queued audit records at which even the core blocks, because the only alternatives are to lose
/// records or to run out of memory. It leaves room for the deletion of over 100,000 ephemerals.
pub(crate) const AUDIT_QUEUE_HARD: usize = 32 << 20;

/// Interval at which the sessions of clients that wait for the audit disk are marked as active, in
/// milliseconds. It is well below any practical session timeout.
pub(crate) const AUDIT_PAUSED_TOUCH_MS: u64 = 100;
