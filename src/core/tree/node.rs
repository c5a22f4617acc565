//! The in-memory representation of a znode, and its ID.
//!
//! # Invariants
//!
//! * A node takes at most [`NODE_BYTES`] bytes. Its name and data are stored separately, in the payload
//!   allocator.
//! * A node keeps its ID until it is deleted. The root has ID 0.

use super::payload::PayloadLocation;
use crate::types::StatPersisted;

/// Maximum size of a [`Node`], in bytes. A million nodes take 96 MB, not counting names and data.
const NODE_BYTES: usize = 96;
/// The ID of the root node.
pub(super) const ROOT: u32 = 0;
/// The value of `Node::children` for a node without children.
pub(super) const NONE: u32 = u32::MAX;
/// The value of `Node::data_len` for null data.
const NULL: u32 = u32::MAX;

/// Identifies a znode within a tree. The ID may be reused once the node is deleted, so it must not be used to
/// access the node after the read lock under which it was obtained has been released.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default, PartialOrd, Ord)]
pub struct NodeId(pub(super) u32);

/// A znode. The stat fields are inlined, because a nested struct would add four bytes of padding.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) czxid: i64,
    pub(super) mzxid: i64,
    pub(super) pzxid: i64,
    pub(super) ctime: i64,
    pub(super) mtime: i64,
    pub(super) owner: i64,
    pub(super) version: i32,
    pub(super) cversion: i32,
    pub(super) aversion: i32,
    /// ID of the parent. The root is its own parent.
    pub(super) parent: u32,
    /// Index of this node in its parent's child list.
    pub(super) position: u32,
    /// Index of this node's child list in the store, or [`NONE`] if it has no children.
    pub(super) children: u32,
    /// Slot in the ACL table.
    pub(super) acl: u32,
    /// The node's current digest (see [`super::digest::of`]). It is unused if digests are disabled or the
    /// node is excluded.
    pub(super) digest: u32,
    slot: u32,
    name_len: u32,
    data_len: u32,
    class: u8,
    /// Whether the node is excluded from the tree digest.
    pub(super) excluded: bool,
}

const _: () = assert!(size_of::<Node>() <= NODE_BYTES);

impl Default for Node {
    fn default() -> Node {
        Node::new(&StatPersisted::default())
    }
}

impl Node {
    /// Creates a node with the given stat. The store fills in its name, data and parent when it is attached.
    pub(super) fn new(stat: &StatPersisted) -> Node {
        let mut node = Node {
            czxid: 0,
            mzxid: 0,
            pzxid: 0,
            ctime: 0,
            mtime: 0,
            owner: 0,
            version: 0,
            cversion: 0,
            aversion: 0,
            parent: ROOT,
            position: 0,
            children: NONE,
            acl: 0,
            digest: 0,
            slot: 0,
            name_len: 0,
            data_len: NULL,
            class: 0,
            excluded: false,
        };
        node.set_stat(stat);
        node
    }

    pub(super) fn stat(&self) -> StatPersisted {
        StatPersisted {
            czxid: self.czxid,
            mzxid: self.mzxid,
            ctime: self.ctime,
            mtime: self.mtime,
            version: self.version,
            cversion: self.cversion,
            aversion: self.aversion,
            ephemeral_owner: self.owner,
            pzxid: self.pzxid,
        }
    }

    pub(super) fn set_stat(&mut self, s: &StatPersisted) {
        (self.czxid, self.mzxid, self.pzxid) = (s.czxid, s.mzxid, s.pzxid);
        (self.ctime, self.mtime, self.owner) = (s.ctime, s.mtime, s.ephemeral_owner);
        (self.version, self.cversion, self.aversion) = (s.version, s.cversion, s.aversion);
    }

    pub(super) fn payload_location(&self) -> PayloadLocation {
        PayloadLocation { class: self.class, slot: self.slot }
    }

    /// Records where the name and data are stored and how long they are. A `data_len` of `None` means null
    /// data.
    pub(super) fn set_payload(
        &mut self,
        location: PayloadLocation,
        name_len: usize,
        data_len: Option<usize>,
    ) {
        (self.class, self.slot) = (location.class, location.slot);
        self.name_len = name_len as u32;
        self.data_len = data_len.map_or(NULL, |n| n as u32);
    }

    pub(super) fn name_len(&self) -> usize {
        self.name_len as usize
    }

    /// Returns the length of the data, or `None` if the data is null.
    pub(super) fn data_len(&self) -> Option<usize> {
        if self.data_len == NULL { None } else { Some(self.data_len as usize) }
    }

    /// Returns the combined length of the name and the data, in bytes.
    #[inline]
    pub(super) fn payload_len(&self) -> usize {
        self.name_len() + self.data_len().unwrap_or(0)
    }
}
