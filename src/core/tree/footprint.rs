//! Accounts for the memory that the tree has in use.
//!
//! The footprint is computed from the contents of the tree, and not taken from the allocator or the kernel.
//! It therefore falls as soon as a znode is deleted, and it is the same on every member, which lets a leader
//! judge what its followers can hold.

use super::Tree;
use super::node::Node;
use super::payload::SMALL_MAX;
use crate::types::Acl;

/// The memory of a znode without its name and data: the node, and its entries in the index and in its
/// parent's child list, with their spare capacity.
const ZNODE_BYTES: u64 = size_of::<Node>() as u64 + 32;

/// The usual size of a page. It is a constant so that all members compute the same footprint.
const PAGE_BYTES: usize = 4096;

/// The memory of a child list and its totals.
pub(super) const PARENT_BYTES: u64 = 88;

/// The memory of an ACL's slot and index entries.
const ACL_BYTES: usize = 112;

/// The memory of an ACL entry, including the allocator's overhead for its two strings.
const ACL_ENTRY_BYTES: usize = size_of::<Acl>() + 48;

/// Returns the memory of a znode whose name and data together have `payload` bytes.
pub fn znode_bytes(payload: usize) -> u64 {
    // A large payload has its own pages. The allocator reserves more, but the rest is never touched.
    let allocated = if payload > SMALL_MAX { payload.next_multiple_of(PAGE_BYTES) } else { payload };
    ZNODE_BYTES + allocated as u64
}

pub(super) fn acl_bytes(acl: &[Acl]) -> u64 {
    let entries = acl.iter().map(|entry| ACL_ENTRY_BYTES + entry.id.scheme.len() + entry.id.id.len());
    (ACL_BYTES + entries.sum::<usize>()) as u64
}

impl Tree {
    /// Returns the memory in use for znodes and their ACLs, in bytes.
    pub fn footprint(&self) -> u64 {
        self.store.footprint() + self.acls.footprint()
    }

    /// Returns the memory that giving this ACL to a znode adds. Znodes with equal ACLs share one copy.
    pub(crate) fn acl_growth(&self, acl: &[Acl]) -> u64 {
        if self.acls.slot_of(acl).is_some() { 0 } else { acl_bytes(acl) }
    }
}
