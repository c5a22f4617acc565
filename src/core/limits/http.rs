//! Limits of the HTTP endpoints: the admin server, its web console, and the metrics port.
//!
//! # Invariants
//!
//! * An unauthenticated client can use only a bounded amount of memory, for a bounded time.

/// Maximum total length of the paths in one list of the console or of the `usage` command, in bytes. The row
/// that exceeds this limit is the last one in the list.
///
/// The tree stores the name of an ancestor only once, but every row below that ancestor repeats it, so a list
/// can be far larger than the tree.
pub const CONSOLE_LIST_BYTES: usize = 256 << 10;
