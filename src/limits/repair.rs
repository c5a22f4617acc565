//! Limits of the tools for backup, restore, comparison and ACL changes.
//!
//! # Invariants
//!
//! * Input from an archive, an ACL plan or an ensemble is checked against its limit before it is held in
//!   memory.

/// Size of the blocks into which each file in an archive is divided for checksums, in bytes. Damage can be
/// located to within one block.
pub(crate) const ARCHIVE_BLOCK: usize = 1 << 20;

/// Maximum number of files in an archive. An archive with more is rejected. Each log segment is one file, so
/// this covers months of hourly backups.
pub(crate) const ARCHIVE_MEMBERS: usize = 100_000;

/// Maximum size of an archive's manifest, in bytes. A larger one is rejected. The block checksums for a
/// terabyte of files take 12 MiB.
pub(crate) const ARCHIVE_MANIFEST_BYTES: usize = 32 << 20;

/// Default rate at which a backup reads, in bytes per second. It leaves disk and CPU capacity for the server.
/// At this rate, a million znodes of 100 bytes take half a minute.
pub(crate) const BACKUP_BYTES_PER_SECOND: u64 = 16 << 20;

/// Age up to which the data of a backup counts as current, in milliseconds. It allows for an election, and for
/// a small difference between the clocks of the members.
pub(crate) const BACKUP_CURRENT_MS: i64 = 60_000;

/// Interval at which a server notes that it is in sync, and looks for the result of a backup and for damaged
/// files, in milliseconds.
pub(crate) const DIRECTORY_CHECK_MS: u64 = 1000;

/// Share of a file system that a scheduled backup leaves free if the server keeps its data there. It is below
/// the threshold of the alert on disk space, so that the alert fires before backups stop.
pub(crate) const BACKUP_RESERVE_PERCENT: u64 = 5;

/// Upper bound of that reserve, in bytes, so that a large disk that is nearly full does not prevent backups.
pub(crate) const BACKUP_RESERVE_BYTES: u64 = 4 << 30;

/// The nice value of a backup process, so that a server on the same machine has priority.
pub(crate) const BACKUP_NICENESS: i32 = 10;

/// Number of bytes after which a backup or a restored file is synced while it is being written. As with
/// snapshots, frequent syncs keep a sync of the transaction log on the same disk from waiting behind a large
/// backlog.
pub(crate) const BACKUP_SYNC_BYTES: u64 = 256 << 10;

/// Maximum number of attempts at a backup when the server purges a file that the backup is reading. After the
/// last one, the backup fails.
pub(crate) const BACKUP_ATTEMPTS: usize = 4;

/// Number of times that a backup rereads the end of a live log segment if it finds records after a gap. If
/// the gap persists, it counts as damage.
pub(crate) const BACKUP_RESCANS: usize = 8;

/// Maximum number of operations in one multi when a subtree is restored.
pub(crate) const RESTORE_BATCH_OPS: usize = 200;

/// Maximum bytes of paths and data in one multi when a subtree is restored. The value is well below
/// `jute.maxbuffer`.
pub(crate) const RESTORE_BATCH_BYTES: usize = 256 << 10;

/// Default limit on the total number of steps by which a subtree restore advances sequence counters. The
/// operator can raise it with `--sequence-steps`. Each step adds a create and a delete to the transaction log
/// and the audit log.
pub(crate) const RESTORE_SEQUENCE_STEPS: u64 = 100_000;

/// Maximum number of attempts to restore one batch of znodes. Together they outlast an election.
pub(crate) const RESTORE_ATTEMPTS: usize = 30;

/// The pause before a batch is sent again after a lost connection, in milliseconds.
pub(crate) const RESTORE_RETRY_MS: u64 = 500;

/// Number of refused znodes after which a restore stops. So many refusals have a common cause, and each adds a
/// record to the transaction log.
pub(crate) const RESTORE_REFUSALS: usize = 100;

/// Default of `--rate` for bulk writes, in operations per second. A million znodes take 200 seconds.
pub(crate) const BULK_WRITE_RATE: u32 = 5_000;

/// Number of batches into which one second of bulk writes is divided. Smaller batches delay other clients
/// less, but each costs a sync of the log.
pub(crate) const BULK_BATCHES_PER_SECOND: usize = 100;

/// The longest pause within one series of deletes, in milliseconds. It covers an election and a reconnect.
pub(crate) const DELETION_PAUSE_MS: i64 = 60_000;

/// The longest time between two attempts at the same recursive delete, in milliseconds. An operator may have
/// to obtain other credentials in between.
pub(crate) const DELETION_RETRY_MS: i64 = 3_600_000;

/// Number of deletes in a series that indicates a recursive delete even by an application, whose routine
/// deletes alternate with creates.
pub(crate) const DELETION_WRITER_ZNODES: usize = 100;

/// Number of single deletes that indicates a recursive delete if the session writes nothing else. An operator
/// rarely types so many.
pub(crate) const DELETION_BULK_ZNODES: usize = 10;

/// Number of series of deletes that a search of the log retains, preferring recursive and recent ones. They
/// take a few megabytes.
pub(crate) const DELETIONS_KEPT: usize = 10_000;

/// Maximum length of each list in the plan of `undelete`, so that the plan fits on a screen.
pub(crate) const UNDELETE_LISTED: usize = 10;

/// Bytes of znodes that a comparison sorts in memory before it spills them to a temporary file.
pub(crate) const DIFF_RUN_BYTES: usize = 12 << 20;

/// Number of requests that a tool pipelines when it walks or updates the znodes of a running ensemble.
pub(crate) const WALK_AHEAD: usize = 64;

/// Number of deletes in a multi of `prune`, unless one subtree needs more. Other writes wait for a multi.
pub(crate) const PRUNE_BATCH: usize = 50;

/// Maximum estimated size of a multi that deletes a subtree atomically, in bytes. It is half of the default
/// `jute.maxbuffer`.
pub(crate) const PRUNE_SUBTREE_BYTES: usize = 512 << 10;

/// Bytes of undo records that share one sync, so that `prune` rarely competes with a server for the disk.
pub(crate) const PRUNE_SYNC_BYTES: u64 = 256 << 10;

/// Maximum size of an undo record, in bytes. It has room for 190 times the default `jute.maxbuffer`.
pub(crate) const PRUNE_RECORD_BYTES: u64 = 256 << 20;

/// Factor by which `prune` may read faster than it deletes. Reads involve neither the leader nor a disk.
pub(crate) const PRUNE_READS_PER_DELETE: u32 = 4;

/// Number of denied deletions after which `prune` stops if none has succeeded. Each one adds to the transaction
/// log and the audit log.
pub(crate) const PRUNE_DENIALS: usize = 1000;

/// Number of example paths that `prune` prints for each group of children.
pub(crate) const PRUNE_EXAMPLES: usize = 10;

/// Maximum size of an ACL plan, in bytes, which is enough for a million znodes. A larger plan is rejected and
/// has to be split.
pub(crate) const ACL_PLAN_BYTES: usize = 256 << 20;

/// Number of example paths that an ACL audit prints for each finding. The plan that the audit produces
/// contains all paths.
pub(crate) const AUDIT_EXAMPLES: usize = 10;

/// Maximum number of distinct identities that an ACL audit counts individually. Further identities are
/// counted together.
pub(crate) const AUDIT_IDENTITIES: usize = 10_000;

/// How much of each log `oxkeeper report` includes by default, in MiB. Compressed, this fits into an email.
pub(crate) const REPORT_LOG_MIB: u64 = 16;

/// Maximum of `oxkeeper report --log-size`, in MiB. The report is built in memory, on a server's host.
pub(crate) const REPORT_LOG_MAX_MIB: u64 = 128;

/// Maximum number of files that a report lists for one directory, which may never have been purged.
pub(crate) const REPORT_LISTED_FILES: usize = 10_000;

/// How long the digests from a ZooKeeper leader may be wrong after a write to the root, in milliseconds. They
/// become correct again as soon as that leader has no writes pending. A mismatch that lasts longer is treated
/// as a real divergence of the tree.
pub(crate) const MISPREDICTION_MS: u64 = 60_000;
