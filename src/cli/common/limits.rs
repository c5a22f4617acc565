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

/// Maximum bytes of paths and data in one multi when a subtree is restored. The value is well below
/// `jute.maxbuffer`.
pub(crate) const RESTORE_BATCH_BYTES: usize = 256 << 10;

/// Default limit on the total number of steps by which a subtree restore advances sequence counters. The
/// operator can raise it with `--sequence-steps`. Each step adds a create and a delete to the transaction log
/// and the audit log.
pub(crate) const RESTORE_SEQUENCE_STEPS: u64 = 100_000;

/// Default limit on the total number of steps by which a restore raises data versions. The operator can change
/// it with `--version-steps`. Each step adds a write to the transaction log and the audit log.
pub(crate) const RESTORE_VERSION_STEPS: u64 = 100_000;

/// Number of operations that count as one write for `--rate` when they only advance a sequence counter or a
/// version. They carry no data and leave the tree as large as it was. At the default rate, a full budget of steps
/// takes ten seconds, and needs no more syncs of the log per second than other bulk writes.
pub(crate) const RESTORE_STEPS_PER_WRITE: u32 = 10;

/// Default of `--rate` for bulk writes, in operations per second. A million znodes take 500 seconds. On a small
/// machine, much higher rates more than double the 99th percentile of other clients' latency.
pub(crate) const BULK_WRITE_RATE: u32 = 2_000;

/// Maximum length of each list in the plan of `undelete`, so that the plan fits on a screen.
pub(crate) const UNDELETE_LISTED: usize = 10;

/// Number of requests that a tool pipelines when it walks or updates the znodes of a running ensemble.
pub(crate) const WALK_AHEAD: usize = 64;

/// Number of deletes in a multi of `prune`, unless one subtree needs more. Other writes wait for a multi.
pub(crate) const PRUNE_BATCH: usize = 50;

/// Number of example paths that `prune` prints for each group of children.
pub(crate) const PRUNE_EXAMPLES: usize = 10;

/// Maximum number of distinct identities that an ACL audit counts individually. Further identities are
/// counted together.
pub(crate) const AUDIT_IDENTITIES: usize = 10_000;
