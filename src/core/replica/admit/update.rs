//! Admits `delete`, `setData`, `setACL` and `check`, as well as the deletes that the server makes itself.
//!
//! Each function runs all its checks before it records a change, so a refused operation has no effect.

use super::changes::{ChangeSlot, NewData, NodeState, Savepoint};
use super::memory::{MemoryChange, memory_of};
use super::{Admission, AdmissionError, next_version, parent_of, share_data, validate_path};
use crate::error::Code;
use crate::proto::OpCode;
use crate::tree::digest;
use crate::txn::{SubTxn, Txn, kind};
use crate::types::{Acl, Owner, StatPersisted, mutant};
use bytes::Bytes;
use std::borrow::Cow;

impl Admission<'_> {
    pub(crate) fn delete(
        &mut self,
        path: &str,
        version: i32,
        mark: Option<&mut Savepoint>,
    ) -> Result<SubTxn, AdmissionError> {
        self.check_session()?;
        let parent_path = deletable_parent(path)?;
        let from = self.outstanding.slot(parent_path);
        let at = self.outstanding.slot(path);
        let parent = self.outstanding.get(&self.store.tree, parent_path, from)?;
        // The permission on the parent is checked before the znode is looked up, so that a client without
        // that permission does not learn whether the znode exists.
        if mark.is_none() || !mutant::on("part-unchecked") {
            self.check_permission(&parent.acl, OpCode::Delete)?;
        }
        let node = self.outstanding.get(&self.store.tree, path, at)?;
        next_version(node.stat.version, version)?;
        if node.children > 0 {
            return Err(Code::NotEmpty.into());
        }
        // There is no check for disk space, because clients must be able to delete znodes while the disk is
        // full.
        self.size_budget.reserve_operation(path, 0)?;
        let freed = node.data_len;
        let parent = parent.into_owned();
        let digest = node.digest;
        let change = MemoryChange::Delete(memory_of(path, parent_path, freed));
        self.outstanding.memory.request = self.growth_with(path, change);
        self.record_growth(path, -freed, -1);
        self.note_delete((path, at, digest), (parent_path, from, parent), mark);
        Ok(SubTxn { kind: kind::DELETE, txn: Txn::Delete { path: self.txn_pool.path(path) } })
    }

    /// Admits the server's own delete of an empty container or an expired TTL znode.
    ///
    /// Returns `None` if the znode no longer qualifies, because it was deleted, replaced or given a child
    /// after it was selected.
    pub(crate) fn delete_container(&mut self, path: &str) -> Option<SubTxn> {
        let parent_path = deletable_parent(path).ok()?;
        let from = self.outstanding.slot(parent_path);
        let at = self.outstanding.slot(path);
        let node = self.outstanding.get(&self.store.tree, path, at).ok()?;
        let owner = self.config.tree.owner(node.stat.ephemeral_owner);
        if node.children > 0 || !matches!(owner, Owner::Container | Owner::Ttl(_)) {
            return None;
        }
        let digest = node.digest;
        let parent = self.outstanding.get(&self.store.tree, parent_path, from).ok()?.into_owned();
        self.note_delete((path, at, digest), (parent_path, from, parent), None);
        Some(SubTxn { kind: kind::DELETE_CONTAINER, txn: Txn::Delete { path: self.txn_pool.path(path) } })
    }

    /// Records the deletion of `node`, which is given with its digest, and the resulting change to `parent`.
    fn note_delete(
        &mut self,
        node: (&str, ChangeSlot, u32),
        parent: (&str, ChangeSlot, NodeState),
        mut mark: Option<&mut Savepoint>,
    ) {
        let (parent_path, from, parent) = parent;
        let stat = parent.stat;
        let before = parent.digest;
        let mut after = parent.with_stat(StatPersisted { pzxid: stat.pzxid.max(self.zxid.0), ..stat });
        after.children -= 1;
        self.outstanding.put(self.zxid, parent_path, from, before, Some(after), mark.as_deref_mut());
        let (path, at, digest) = node;
        self.outstanding.put(self.zxid, path, at, digest, None, mark);
    }

    #[inline(always)]
    pub(super) fn set_data(
        &mut self,
        path: &str,
        data: Option<&[u8]>,
        version: i32,
        frame: &Bytes,
        mark: Option<&mut Savepoint>,
    ) -> Result<SubTxn, AdmissionError> {
        self.check_session()?;
        validate_path(path)?;
        let spot = self.outstanding.slot(path);
        let node = self.outstanding.get(&self.store.tree, path, spot)?;
        if !mutant::on("acl-ignored") {
            self.check_permission(&node.acl, OpCode::SetData)?;
        }
        let len = data.map_or(0, <[u8]>::len) as i64;
        let added = len - node.data_len;
        // As in ZooKeeper, the quota is checked before the version.
        self.check_quota(path, added, 0)?;
        let version = next_version(node.stat.version, version)?;
        self.size_budget.reserve_operation(path, 4 + len as usize)?;
        let change = MemoryChange::Update { from: node.data_len as u64, to: len as u64 };
        self.check_disk_space_for(path, change)?;
        let growth = self.check_growth(path, change, mark.is_some())?;
        let stat = StatPersisted { version, mtime: self.wall_ms, mzxid: self.zxid.0, ..node.stat };
        let digest = digest::of(path, data, &stat);
        let owned = if let Cow::Owned(node) = node { Some(node) } else { None };
        let new = NewData { zxid: self.zxid, mtime: self.wall_ms, version, digest, len };
        self.outstanding.put_data(path, spot, owned, new, mark);
        self.outstanding.memory.request = growth;
        self.record_growth(path, added, 0);
        let txn = Txn::SetData { path: self.txn_pool.path(path), data: share_data(frame, data), version };
        Ok(SubTxn { kind: kind::SET_DATA, txn })
    }

    pub(super) fn set_acl(
        &mut self,
        path: &str,
        acl: Vec<Acl>,
        version: i32,
        mark: Option<&mut Savepoint>,
    ) -> Result<SubTxn, AdmissionError> {
        self.check_session()?;
        validate_path(path)?;
        let acl = self.fix_up(acl)?;
        let spot = self.outstanding.slot(path);
        let node = self.outstanding.get(&self.store.tree, path, spot)?;
        self.check_permission(&node.acl, OpCode::SetAcl)?;
        let version = next_version(node.stat.aversion, version)?;
        self.check_disk_space()?;
        self.size_budget.reserve_operation(path, 0)?;
        let change = MemoryChange::Update { from: 0, to: self.store.tree.acl_growth(&acl) };
        let growth = self.check_growth(path, change, mark.is_some())?;
        let node = node.into_owned();
        self.outstanding.memory.request = growth;
        Ok(self.note_acl((path, spot, node), acl, version, mark))
    }

    /// Admits the server's own first change of a znode's ACL. Returns `None` if the ACL has been set before.
    pub(crate) fn set_first_acl(&mut self, path: &str, acl: &[Acl]) -> Option<SubTxn> {
        let spot = self.outstanding.slot(path);
        let node = self.outstanding.get(&self.store.tree, path, spot).ok()?.into_owned();
        (node.stat.aversion == 0).then(|| self.note_acl((path, spot, node), acl.to_vec(), 1, None))
    }

    /// Records that `node` gets `acl` with this version.
    fn note_acl(
        &mut self,
        node: (&str, ChangeSlot, NodeState),
        acl: Vec<Acl>,
        version: i32,
        mark: Option<&mut Savepoint>,
    ) -> SubTxn {
        let (path, spot, node) = node;
        let stat = StatPersisted { aversion: version, ..node.stat };
        let before = node.digest;
        let mut after = node.with_stat(stat);
        after.acl = acl.as_slice().into();
        self.outstanding.put(self.zxid, path, spot, before, Some(after), mark);
        SubTxn { kind: kind::SET_ACL, txn: Txn::SetAcl { path: path.to_owned(), acl, version } }
    }

    /// Admits a `check`, which is valid only as a part of a multi. It records no change.
    pub(super) fn check(&mut self, path: &str, version: i32) -> Result<SubTxn, AdmissionError> {
        self.check_session()?;
        validate_path(path)?;
        let node = self.outstanding.get(&self.store.tree, path, self.outstanding.slot(path))?;
        self.check_permission(&node.acl, OpCode::Check)?;
        let version = next_version(node.stat.version, version)?;
        self.size_budget.reserve_operation(path, 0)?;
        Ok(SubTxn { kind: kind::CHECK, txn: Txn::Check { path: self.txn_pool.path(path), version } })
    }
}

/// Returns the parent of a znode that is to be deleted. Fails for the root and for the server's own znodes,
/// which cannot be deleted.
fn deletable_parent(path: &str) -> Result<&str, AdmissionError> {
    let parent = parent_of(path)?;
    match path {
        "/" | "/zookeeper" | "/zookeeper/quota" | "/zookeeper/config" => Err(Code::BadArguments.into()),
        _ => Ok(parent),
    }
}
