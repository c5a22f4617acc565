//! Logs and snapshots: how they are looked up and sent.

/// Bytes of a log segment between two places that the index knows: a look-up reads so much, some milliseconds, and a
/// segment of 4 GB costs 128 KiB of memory.
pub const LOG_INDEX_BYTES: u64 = 1 << 20;

/// Bytes of a piece of what changed znodes were when a snapshot began. The C library's allocator maps what is larger than
/// 32 MiB by itself, whatever it learned, and gives it back when it is freed.
pub const IMAGE_PIECE_BYTES: usize = 33 << 20;

/// Children of one parent that a snapshot copies at once, under the tree's lock.
pub const SNAPSHOT_CHILDREN_AT_ONCE: usize = 4096;

/// Znodes of a snapshot that are indexed together while it is read: little is left to be done behind the last one.
pub const INDEXED_AT_ONCE: u32 = 1 << 16;

/// Znodes, or transactions, after which a start says how far it is: some tens of milliseconds of work.
pub const PROGRESS_EVERY: u64 = 1 << 16;

/// How often a start that takes long logs how far it is, ms.
pub const PROGRESS_LOGGED_MS: u64 = 5000;

/// Znodes or sessions that are freed where they were replaced, within a millisecond; more go to a thread of their own.
pub const FREED_AT_ONCE: usize = 1 << 14;

/// How often a member passes its highest committed zxid to the disk, in ms. After a restart, transactions committed
/// later than the last record are not protected from a leader that lacks them.
pub const COMMIT_RECORD_MS: u64 = 500;

/// Files of each kind that are kept in `oxkeeper/cut`. The one with the lowest zxid makes room for a new one.
pub const CUT_FILES: usize = 8;

/// Copies named `before-resync-<zxid>` that are kept. Each is as large as a snapshot with its logs. The oldest one is
/// removed once a further one is complete.
pub const RESYNC_COPIES: usize = 3;

/// Largest file in `oxkeeper/cut`, in bytes. A longer tail is saved up to this size.
pub const CUT_FILE_BYTES: usize = 16 << 20;
