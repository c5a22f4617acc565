//! The two forms of a znode's metadata: the one that clients see, and the one that snapshots store.
//!
//! They differ in the meaning of `cversion`. [`StatPersisted::cversion`] counts only the creation of
//! children. Clients see creates plus deletes, which the tree computes as `2 * stored - children`.

/// The metadata of a znode as clients see it (ZooKeeper's `data.Stat`). It takes 68 bytes on the wire.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Stat {
    /// The zxid of the transaction that created the node.
    pub czxid: i64,
    /// The zxid of the transaction that last set the node's data.
    pub mzxid: i64,
    /// The leader's wall-clock time when the node was created, in milliseconds since the Unix epoch.
    pub ctime: i64,
    /// The leader's wall-clock time when the data was last set, in milliseconds since the Unix epoch.
    pub mtime: i64,
    /// Data version.
    pub version: i32,
    /// Child version: the number of times that a child was created or deleted.
    pub cversion: i32,
    /// ACL version.
    pub aversion: i32,
    /// The session that owns the node, or 0 for persistent, container and TTL nodes.
    pub ephemeral_owner: i64,
    /// Length of the data in bytes, or 0 if the data is null.
    pub data_length: i32,
    /// Number of children.
    pub num_children: i32,
    /// The zxid of the transaction that last created or deleted a child.
    pub pzxid: i64,
}

/// The metadata of a znode as snapshots store it (ZooKeeper's `data.StatPersisted`). It takes 60 bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct StatPersisted {
    /// The zxid of the transaction that created the node.
    pub czxid: i64,
    /// The zxid of the transaction that last set the node's data.
    pub mzxid: i64,
    /// The wall-clock time when the node was created, in milliseconds since the Unix epoch.
    pub ctime: i64,
    /// The wall-clock time when the data was last set, in milliseconds since the Unix epoch.
    pub mtime: i64,
    /// Data version.
    pub version: i32,
    /// Stored child version: the number of times that a child was created.
    pub cversion: i32,
    /// ACL version.
    pub aversion: i32,
    /// The raw owner field: a session ID, or the encoding of a container or TTL node (see [`super::Owner`]).
    pub ephemeral_owner: i64,
    /// The zxid of the transaction that last created or deleted a child.
    pub pzxid: i64,
}
