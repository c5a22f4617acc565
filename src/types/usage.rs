//! What parts of a tree take: the same numbers for the tree, metrics and the admin server.

/// Znodes and bytes of data.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Usage {
    /// Bytes of data.
    pub bytes: u64,
    pub znodes: u64,
}

/// A znode, and what lies below it at any depth.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Subtree {
    pub path: String,
    /// What lies below.
    pub below: Usage,
    /// Creates, sets and deletes below it, since the tree was loaded or it last had no children.
    pub writes: u64,
    /// Sessions with ephemerals below it, where they were counted.
    pub sessions: u64,
}

/// A znode with much data, or with a long list of children.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LargeZnode {
    pub path: String,
    /// Bytes of the data, or of the list as a reply.
    pub bytes: u64,
    /// How many children it has.
    pub children: u64,
}

/// What comes nearest to `jute.maxbuffer`, the largest first.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LargeZnodes {
    /// By their data.
    pub data: Vec<LargeZnode>,
    /// By their lists of children.
    pub lists: Vec<LargeZnode>,
}

/// Bytes of a reply to `getChildren2`: header, length of the list, each name behind its length, stat.
pub fn list_reply_bytes(children: u64, name_bytes: u64) -> u64 {
    16 + 4 + 4 * children + name_bytes + 68
}

/// Has a size reached 80 % of `jute.maxbuffer`?
pub fn is_near(bytes: u64, max_buffer: u64) -> bool {
    bytes.saturating_mul(100) >= max_buffer.saturating_mul(80)
}
