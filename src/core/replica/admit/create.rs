//! Admits the creation of a znode: persistent, sequential, ephemeral, container or TTL.
//!
//! The op code determines whether the znode is a container or a TTL znode, and the flags determine whether it
//! is sequential or ephemeral. As in ZooKeeper, a plain `create` with the container flag therefore creates an
//! ordinary znode. The new znode's contribution to the tree digest must be computed from the znode that is
//! actually created, not from the flags alone.

use super::changes::{ChangeSlot, NodeState, Savepoint};
use super::memory::{MemoryChange, memory_of};
use super::{Admission, AdmissionError, parent_of, share_data, validate_path};
use crate::error::Code;
use crate::proto::{CreateKind, OpCode};
use crate::tree::{AclList, digest};
use crate::txn::{CreateTxn, SubTxn, Txn};
use crate::types::mode::{CONTAINER_OWNER, MAX_TTL};
use crate::types::{Acl, CreateMode, Owner, StatPersisted, mutant};
use bytes::Bytes;

/// The arguments of a create request, apart from its ACL.
pub(super) struct CreateArgs<'r> {
    pub kind: CreateKind,
    pub path: &'r str,
    pub data: Option<&'r [u8]>,
    pub flags: i32,
}

impl Admission<'_> {
    pub(super) fn create(
        &mut self,
        new: &CreateArgs<'_>,
        acl: Vec<Acl>,
        frame: &Bytes,
        mark: Option<&mut Savepoint>,
    ) -> Result<SubTxn, AdmissionError> {
        // The order of these checks must match ZooKeeper's, so that a request with several faults gets the
        // same error.
        let mode = CreateMode::from_flags(new.flags).ok_or(Code::BadArguments)?;
        self.check_ttl(new.kind, mode)?;
        if mode.is_ephemeral() {
            self.check_owner()?
        } else {
            self.check_session()?
        }
        let parent_path = parent_of(new.path)?;
        let acl = self.fix_up(acl)?;
        let from = self.outstanding.slot(parent_path);
        let parent = self.outstanding.get(&self.store.tree, parent_path, from);
        let parent = if mutant::on("error-code") { parent.map_err(|_| Code::NodeExists)? } else { parent? };
        self.check_permission(&parent.acl, OpCode::Create)?;
        let path = if mode.is_sequential() && mutant::on("sequence-without-padding") {
            format!("{}{}", new.path, parent.sequence)
        } else if mode.is_sequential() {
            format!("{}{:010}", new.path, parent.sequence)
        } else {
            self.txn_pool.path(new.path)
        };
        // The path is validated after the sequence number has been appended, so the path in a sequential
        // request may end in a slash.
        validate_path(&path)?;
        let at = self.outstanding.slot(&path);
        if self.outstanding.exists(&self.store.tree, &path, at) {
            return Err(Code::NodeExists.into());
        }
        if matches!(self.owner(parent.stat.ephemeral_owner), Owner::Session(_)) {
            return Err(Code::NoChildrenForEphemerals.into());
        }
        let len = new.data.map_or(0, <[u8]>::len) as i64;
        self.check_quota(&path, len, 1)?;
        // The encoded fields are the data, its 4-byte length, and either the TTL or the ephemeral flag.
        let kind_bytes = if matches!(new.kind, CreateKind::Ttl(_)) { 8 } else { 1 };
        self.size_budget.reserve_operation(&path, 4 + len as usize + kind_bytes)?;
        let ephemeral = mode.is_ephemeral() && matches!(new.kind, CreateKind::Create | CreateKind::Create2);
        // Most znodes have their parent's ACL, and sharing it saves an allocation.
        let (list, acl_bytes) = if *parent.acl == *acl {
            (parent.acl.clone(), 0)
        } else {
            (acl.as_slice().into(), self.store.tree.acl_growth(&acl))
        };
        let change = if ephemeral { MemoryChange::CreateEphemeral } else { MemoryChange::Create };
        let change = change(memory_of(&path, parent_path, len) + acl_bytes);
        self.check_disk_space_for(&path, change)?;
        let growth = self.check_growth(&path, change, mark.is_some())?;
        // All checks have passed. Nothing below can fail, so a refused create records no changes.
        let cversion = parent.sequence.wrapping_add(1);
        let node = self.new_node(&path, new.data, list, self.new_owner(new.kind, mode));
        let parent = (parent_path, from, parent.into_owned());
        self.note_create((&path, at, node), parent, cversion, mark);
        self.record_growth(&path, len, 1);
        self.outstanding.memory.request = growth;
        let body =
            CreateTxn { path, data: share_data(frame, new.data), acl, ephemeral, parent_cversion: cversion };
        let txn = match new.kind {
            CreateKind::Create | CreateKind::Create2 => Txn::Create(body),
            CreateKind::Container => Txn::CreateContainer(body),
            CreateKind::Ttl(ttl) => Txn::CreateTtl(body, ttl),
        };
        Ok(SubTxn { kind: new.kind.op().number(), txn })
    }

    /// Validates the TTL like ZooKeeper's `validateCreateRequest`.
    ///
    /// A TTL mode requires extended types, and the request must have a TTL if and only if the mode is a TTL
    /// mode. A `createTTL` request with another mode is refused, because it would not create a TTL znode.
    fn check_ttl(&self, kind: CreateKind, mode: CreateMode) -> Result<(), AdmissionError> {
        if mode.is_ttl() && !self.config.tree.extended_types {
            return Err(Code::Unimplemented.into());
        }
        let fits = match kind {
            CreateKind::Ttl(ttl) => mode.is_ttl() && (1..=MAX_TTL).contains(&ttl),
            _ => !mode.is_ttl(),
        };
        if fits { Ok(()) } else { Err(Code::BadArguments.into()) }
    }

    fn owner(&self, field: i64) -> Owner {
        self.config.tree.owner(field)
    }

    /// Returns the new znode's `ephemeral_owner`. As in ZooKeeper, this field also marks containers and holds
    /// TTLs.
    fn new_owner(&self, kind: CreateKind, mode: CreateMode) -> i64 {
        match kind {
            CreateKind::Container => CONTAINER_OWNER,
            CreateKind::Ttl(ttl) => Owner::encode_ttl(ttl),
            _ if mode.is_ephemeral() => self.session.0,
            _ => 0,
        }
    }

    /// Records the creation of `node`, and the resulting change to `parent`.
    fn note_create(
        &mut self,
        node: (&str, ChangeSlot, NodeState),
        parent: (&str, ChangeSlot, NodeState),
        cversion: i32,
        mut mark: Option<&mut Savepoint>,
    ) {
        let (parent_path, from, parent) = parent;
        let mut stat = parent.stat;
        let before = parent.digest;
        // The tree never lowers `cversion`, so the parent's stat stays the same after an overflow. The
        // predicted digest has to reflect that.
        if cversion > stat.cversion {
            stat.cversion = cversion;
            stat.pzxid = self.zxid.0;
        }
        let mut after = parent.with_stat(stat);
        after.children += 1;
        after.sequence = if mutant::on("sequence-stops-in-multi") { stat.cversion } else { cversion };
        self.outstanding.put(self.zxid, parent_path, from, before, Some(after), mark.as_deref_mut());
        let (path, at, node) = node;
        self.outstanding.put(self.zxid, path, at, 0, Some(node), mark);
    }

    fn new_node(&self, path: &str, data: Option<&[u8]>, acl: AclList, owner: i64) -> NodeState {
        let stat = StatPersisted {
            czxid: self.zxid.0,
            mzxid: self.zxid.0,
            pzxid: self.zxid.0,
            ctime: self.wall_ms,
            mtime: self.wall_ms,
            ephemeral_owner: owner,
            ..Default::default()
        };
        NodeState {
            stat,
            children: 0,
            sequence: 0,
            acl,
            digest: digest::of(path, data, &stat),
            data_len: data.map_or(0, <[u8]>::len) as i64,
        }
    }
}
