//! Size statistics of znodes and subtrees, shared by the tree, the metrics and the admin server.

/// A number of znodes and the total size of their data. Values are ordered by `bytes` first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Usage {
    /// Total size of the data, in bytes.
    pub bytes: u64,
    pub znodes: u64,
}

/// Statistics about the descendants of one znode.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Subtree {
    pub path: String,
    /// The usage of all descendants, not including the znode itself.
    pub below: Usage,
    /// Number of creates, data updates and deletes among the descendants. The count starts when the tree is
    /// loaded, and is reset whenever the znode has no children.
    pub writes: u64,
    /// Number of sessions that own ephemerals in this subtree, or 0 if they were not counted.
    pub sessions: u64,
}

/// A znode with large data or with a large list of children.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LargeZnode {
    pub path: String,
    /// The size in bytes of the data, or of a reply that lists the children.
    pub bytes: u64,
    /// Number of children.
    pub children: u64,
}

/// The znodes that come closest to the `jute.maxbuffer` limit, largest first.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LargeZnodes {
    /// The znodes with the most data.
    pub data: Vec<LargeZnode>,
    /// The znodes with the largest lists of children.
    pub lists: Vec<LargeZnode>,
}

/// Returns the size of a `getChildren2` reply in bytes: the reply header, the number of children, each name
/// with its length prefix, and the stat.
pub fn list_reply_bytes(children: u64, name_bytes: u64) -> u64 {
    16 + 4 + 4 * children + name_bytes + 68
}

/// Returns whether a size has reached 80% of `jute.maxbuffer`.
pub fn is_near_max_buffer(bytes: u64, max_buffer: u64) -> bool {
    bytes.saturating_mul(100) >= max_buffer.saturating_mul(80)
}
