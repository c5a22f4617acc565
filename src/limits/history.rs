//! Limits for transaction logs and snapshots: indexing, loading, and the copies kept of discarded history.

/// Distance between two entries of the in-memory index of a log segment, in bytes. A lookup reads about this
/// much at most, which takes a few milliseconds. The index of a 4 GB segment takes 128 KiB of memory.
pub(crate) const LOG_INDEX_BYTES: u64 = 1 << 20;

/// Minimum size, in bytes, of the buffers that hold the old data of znodes that change during a snapshot.
///
/// A buffer of this size has pages of its own, which go back to the operating system when it is freed.
pub(crate) const IMAGE_PIECE_BYTES: usize = 4 << 20;

/// Maximum number of child IDs that a snapshot copies from one parent at a time while it holds the tree's
/// lock.
pub(crate) const SNAPSHOT_CHILDREN_AT_ONCE: usize = 4096;

/// Number of znodes or transactions between two progress updates during startup. This is a few tens of
/// milliseconds of work.
pub(crate) const PROGRESS_EVERY: u64 = 1 << 16;

/// Interval at which a slow startup logs its progress, in milliseconds.
pub(crate) const PROGRESS_LOGGED_MS: u64 = 5000;

/// Maximum number of entries in a discarded table, such as znodes or sessions, that the calling thread frees
/// itself. This takes less than a millisecond. Larger tables are freed on a background thread.
pub(crate) const FREED_AT_ONCE: usize = 1 << 14;

/// Interval at which a member records its highest committed zxid on disk, in milliseconds. After a restart,
/// only transactions up to the recorded zxid are protected against truncation by a leader that lacks them.
pub(crate) const COMMIT_RECORD_MS: u64 = 500;

/// Maximum number of files of each kind in `oxkeeper/cut`, where truncated history is saved. To make room for
/// a new file, the one with the lowest zxid is removed.
pub(crate) const CUT_FILES: usize = 8;

/// Maximum number of `before-resync-<zxid>` directories that are kept. Each is as large as a snapshot with
/// its logs. The oldest is removed once a new copy is complete.
pub(crate) const RESYNC_COPIES: usize = 3;

/// Maximum size of a file in `oxkeeper/cut`, in bytes. If the truncated part of the log is longer, only its
/// beginning is saved.
pub(crate) const CUT_FILE_BYTES: usize = 16 << 20;
