//! Creates: plain, sequential, ephemeral, container, TTL.
//!
//! # Invariants
//!
//! * The op code decides the kind of node, the flags decide sequence and ephemerality
//!   (a plain create with the container flag makes a plain node, as in ZooKeeper).
//! * The digest is computed from the node that will be made.

use super::changes::{ChangeSlot, Mark, NodeState};
use super::{Admission, Refusal, parent_of, share, valid};
use crate::error::Code;
use crate::proto::{CreateKind, OpCode};
use crate::tree::{AclList, digest};
use crate::txn::{CreateTxn, SubTxn, Txn};
use crate::types::mode::{CONTAINER_OWNER, MAX_TTL};
use crate::types::{Acl, CreateMode, Owner, StatPersisted, mutant};
use bytes::Bytes;

/// A create as requested.
pub(super) struct New<'r> {
    pub kind: CreateKind,
    pub path: &'r str,
    pub data: Option<&'r [u8]>,
    pub flags: i32,
}

impl Admission<'_> {
    pub(super) fn create(
        &mut self,
        new: &New<'_>,
        acl: Vec<Acl>,
        frame: &Bytes,
        mark: Option<&mut Mark>,
    ) -> Result<SubTxn, Refusal> {
        let mode = CreateMode::from_flags(new.flags).ok_or(Code::BadArguments)?;
        self.check_ttl(new.kind, mode)?;
        if mode.is_ephemeral() {
            self.check_owner()?
        } else {
            self.check_session()?
        }
        let parent_path = parent_of(new.path)?;
        let acl = self.fix_up(acl)?;
        let from = self.outstanding.spot(parent_path);
        let parent = self.outstanding.get(&self.store.tree, parent_path, from);
        let parent = if mutant::on("error-code") { parent.map_err(|_| Code::NodeExists)? } else { parent? };
        self.require(&parent.acl, OpCode::Create)?;
        let path = if mode.is_sequential() && mutant::on("sequence-without-padding") {
            format!("{}{}", new.path, parent.sequence)
        } else if mode.is_sequential() {
            format!("{}{:010}", new.path, parent.sequence)
        } else {
            self.txn_pool.path(new.path)
        };
        valid(&path)?;
        let at = self.outstanding.spot(&path);
        if self.outstanding.exists(&self.store.tree, &path, at) {
            return Err(Code::NodeExists.into());
        }
        if matches!(self.owner(parent.stat.ephemeral_owner), Owner::Session(_)) {
            return Err(Code::NoChildrenForEphemerals.into());
        }
        let len = new.data.map_or(0, <[u8]>::len) as i64;
        self.quota(&path, len, 1)?;
        self.may_grow()?;
        // The data with its length, and either the TTL or the ephemeral flag.
        let kind_bytes = if matches!(new.kind, CreateKind::Ttl(_)) { 8 } else { 1 };
        self.room.reserve_operation(&path, 4 + len as usize + kind_bytes)?;
        let cversion = parent.sequence.wrapping_add(1);
        // Most znodes have their parent's ACL, and sharing it saves an allocation.
        let list = if *parent.acl == *acl { parent.acl.clone() } else { acl.as_slice().into() };
        let node = self.new_node(&path, new.data, list, self.new_owner(new.kind, mode));
        let parent = (parent_path, from, parent.into_owned());
        self.note_create((&path, at, node), parent, cversion, mark);
        self.record_growth(&path, len, 1);
        let ephemeral = mode.is_ephemeral() && matches!(new.kind, CreateKind::Create | CreateKind::Create2);
        let body =
            CreateTxn { path, data: share(frame, new.data), acl, ephemeral, parent_cversion: cversion };
        let txn = match new.kind {
            CreateKind::Create | CreateKind::Create2 => Txn::Create(body),
            CreateKind::Container => Txn::CreateContainer(body),
            CreateKind::Ttl(ttl) => Txn::CreateTtl(body, ttl),
        };
        Ok(SubTxn { kind: new.kind.op().number(), txn })
    }

    /// `validateCreateRequest`: TTL flags need extended types, and a TTL exactly where the flag
    /// says so. A TTL operation without the flag is refused: it would make no TTL node.
    fn check_ttl(&self, kind: CreateKind, mode: CreateMode) -> Result<(), Refusal> {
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

    fn new_owner(&self, kind: CreateKind, mode: CreateMode) -> i64 {
        match kind {
            CreateKind::Container => CONTAINER_OWNER,
            CreateKind::Ttl(ttl) => Owner::encode_ttl(ttl),
            _ if mode.is_ephemeral() => self.session.0,
            _ => 0,
        }
    }

    /// Records that `node` is created below `parent`.
    fn note_create(
        &mut self,
        node: (&str, ChangeSlot, NodeState),
        parent: (&str, ChangeSlot, NodeState),
        cversion: i32,
        mut mark: Option<&mut Mark>,
    ) {
        let (parent_path, from, parent) = parent;
        let (mut stat, before) = (parent.stat, parent.digest);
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
