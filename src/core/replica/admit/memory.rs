//! Refuses writes that would make the tree too large for the memory.
//!
//! A request that adds nothing is never refused. A multi is judged by its net effect, because YARN wraps every
//! write, even a delete, in the creation and deletion of a fencing znode.
//!
//! A full tree must not prevent a failover. A reserve for small writes would not ensure that, because the
//! client that has filled the tree with small znodes would fill the reserve too. The writes of an election are
//! therefore recognized by their shape, and always accepted: a small ephemeral under a parent with few
//! children, and the breadcrumb that Hadoop's elector writes beside it. Other small siblings of a lock have
//! only a reserve, because they outlive the session, and a job may take any number of locks in turn.
//! A full disk admits the writes of an election too, as long as it has room for them.

use super::pending_memory::{RequestGrowth, WritePriority};
use super::{Admission, AdmissionError, DiskRoom, NO_SPACE, parent_of};
use crate::tree::znode_bytes;
use crate::types::Rule;
use crate::types::capacity::DataCapacity;

/// Share of the capacity up to which small updates and registrations of services are still accepted.
const MEMORY_SMALL_WRITES_PERCENT: u64 = 105;

/// Share of the capacity up to which the holder of a lock may write small znodes beside it.
const MEMORY_LOCK_HOLDER_PERCENT: u64 = 110;

/// Maximum memory of a znode that counts as small, in bytes. Hadoop's locks take less than 1 KiB.
const SMALL_ZNODE_BYTES: u64 = 2 << 10;

/// A session with this many ephemerals, or a parent with this many children, is not taken to be part of an
/// election. Hadoop's elector has one ephemeral, and two znodes under its parent.
const ELECTION_ZNODES: usize = 16;

/// The znode that Hadoop's `ActiveStandbyElector` must write before it becomes active.
const BREADCRUMB: &str = "/ActiveBreadCrumb";

/// The bytes of log that a leader with a full disk admits for elections, which is enough for thousands of them. It
/// cannot see its followers' disks, so this is half of the reserve file that each of them has.
const LEADER_ELECTION_BYTES: u64 = 4 << 20;

/// The approximate size of a log record without its path and data.
const RECORD_OVERHEAD_BYTES: u64 = 100;

/// What an operation does to the memory of its znode, in bytes.
#[derive(Clone, Copy)]
pub(super) enum MemoryChange {
    CreateEphemeral(u64),
    Create(u64),
    Update { from: u64, to: u64 },
    Delete(u64),
}

impl Admission<'_> {
    /// Returns the growth of the request so far, including this operation.
    #[inline(always)]
    pub(super) fn growth_with(&self, path: &str, change: MemoryChange) -> RequestGrowth {
        let added = match change {
            MemoryChange::CreateEphemeral(bytes) | MemoryChange::Create(bytes) => bytes as i64,
            MemoryChange::Update { from, to } => to as i64 - from as i64,
            MemoryChange::Delete(bytes) => -(bytes as i64),
        };
        let mut growth = self.outstanding.memory.request;
        growth.bytes += added;
        if added > 0 && self.footprint_after(growth) > self.capacity().0 {
            growth.priority = growth.priority.min(self.priority(path, change));
        }
        growth
    }

    /// Like [`Admission::growth_with`], but fails if the operation is a whole request and does not fit.
    #[inline]
    pub(super) fn check_growth(
        &self,
        path: &str,
        change: MemoryChange,
        is_in_multi: bool,
    ) -> Result<RequestGrowth, AdmissionError> {
        let growth = self.growth_with(path, change);
        if !is_in_multi {
            self.check_memory(growth)?;
        }
        Ok(growth)
    }

    /// Fails if there is no memory for a whole request.
    #[inline]
    pub(super) fn check_memory(&self, growth: RequestGrowth) -> Result<(), AdmissionError> {
        let allowed = match growth.priority {
            WritePriority::Election => return Ok(()),
            _ if growth.bytes <= 0 => return Ok(()),
            WritePriority::LockHolder => self.capacity().percent(MEMORY_LOCK_HOLDER_PERCENT),
            // A request that adds less than a znode counts as small, whatever its parts are.
            WritePriority::Ordinary if growth.bytes as u64 >= znode_bytes(0) => self.capacity().0,
            _ => self.capacity().percent(MEMORY_SMALL_WRITES_PERCENT),
        };
        if self.footprint_after(growth) <= allowed {
            return Ok(());
        }
        self.config.memory.count_refusal();
        Err(NO_SPACE)
    }

    /// Fails if the disk is too full for a create or a set. Unlike memory, it is checked for each part of a multi,
    /// because a delete gives no space back to the log.
    #[inline]
    pub(super) fn check_disk_space_for(
        &self,
        path: &str,
        change: MemoryChange,
    ) -> Result<(), AdmissionError> {
        let DiskRoom::Elections(used) = self.disk_room else { return self.check_disk_space() };
        let is_used_up = self.is_leader && used.get() >= LEADER_ELECTION_BYTES;
        if is_used_up || self.priority(path, change) != WritePriority::Election {
            return Err(NO_SPACE);
        }
        let data = match change {
            MemoryChange::CreateEphemeral(bytes) | MemoryChange::Create(bytes) => bytes,
            MemoryChange::Update { to, .. } => to,
            MemoryChange::Delete(_) => 0,
        };
        // Releasing a lock takes a second record.
        used.set(used.get() + data + 2 * (RECORD_OVERHEAD_BYTES + path.len() as u64));
        Rule::ElectionWriteOnFullDisk.mark();
        Ok(())
    }

    /// Counts the growth of a request that has passed all checks, until its transaction is applied.
    #[inline]
    pub(super) fn reserve_memory(&mut self) {
        let memory = &mut self.outstanding.memory;
        if memory.request.bytes > 0 {
            memory.add(self.zxid, memory.request.bytes as u64);
        }
    }

    fn capacity(&self) -> DataCapacity {
        if self.is_leader { self.config.memory.of_quorum() } else { self.config.memory.own() }
    }

    fn footprint_after(&self, growth: RequestGrowth) -> u64 {
        (self.store.tree.footprint() + self.outstanding.memory.total()).saturating_add_signed(growth.bytes)
    }

    #[cold]
    fn priority(&self, path: &str, change: MemoryChange) -> WritePriority {
        let tree = &self.store.tree;
        let session = self.session.0;
        let parent = parent_of(path).unwrap_or_default();
        let pending = self.outstanding.owned_by(session).take(ELECTION_ZNODES).count();
        let has_few_ephemerals = tree.ephemerals_of(session) + pending < ELECTION_ZNODES;
        let state = self.outstanding.get(tree, parent, self.outstanding.slot(parent));
        let is_election =
            has_few_ephemerals && state.is_ok_and(|state| state.children < ELECTION_ZNODES as i64);
        let parent = tree.find(parent);
        let holds_lock =
            is_election && tree.ephemeral_nodes(session).any(|lock| Some(lock.parent()) == parent);
        let beside_lock =
            if path.ends_with(BREADCRUMB) { WritePriority::Election } else { WritePriority::LockHolder };
        match change {
            MemoryChange::CreateEphemeral(..=SMALL_ZNODE_BYTES) if is_election => WritePriority::Election,
            MemoryChange::CreateEphemeral(..=SMALL_ZNODE_BYTES) if has_few_ephemerals => WritePriority::Small,
            MemoryChange::Create(..=SMALL_ZNODE_BYTES) if holds_lock => beside_lock,
            MemoryChange::Update { to: ..=SMALL_ZNODE_BYTES, .. } if holds_lock => beside_lock,
            MemoryChange::Update { to: ..=SMALL_ZNODE_BYTES, .. } => WritePriority::Small,
            _ => WritePriority::Ordinary,
        }
    }
}

/// Returns the memory of the znode at `path`, without its ACL.
pub(super) fn memory_of(path: &str, parent_path: &str, data_len: i64) -> u64 {
    znode_bytes(path.len() - parent_path.len() - 1 + data_len as usize)
}
