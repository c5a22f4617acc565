//! The doubted latch owners, as the core and the connection threads see them.

use crate::peer_proto::DoubtList;
use crate::proto::{OpCode, Request};
use crate::replica::conn::Conn;
use crate::tree::Tree;
use crate::types::latch::{NewerSessions, is_latch_name};
use crate::types::{Owner, SessionId, Zxid, mutant};
use parking_lot::RwLock;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

/// A znode with more children is not taken for a latch, because each listing would have to search them.
const LATCH_CHILDREN: usize = 10_000;

#[derive(Debug)]
pub(super) struct Doubt {
    pub newer: NewerSessions,
    /// The next id of this server when it learned of the doubt. The leader does not see local sessions.
    first_local: SessionId,
    /// Set once the leader has dropped the doubt, to the zxid from which this member may do so too.
    pub ends_at: Option<Zxid>,
}

impl Doubt {
    pub(super) fn new(newer: NewerSessions, first_local: SessionId) -> Doubt {
        Doubt { newer, first_local, ends_at: None }
    }
}

/// Only the core changes the doubts. Their lock comes after that of the store, and no other is taken while it is held.
#[derive(Debug, Default)]
pub(crate) struct Doubts {
    by_owner: RwLock<BTreeMap<SessionId, Doubt>>,
    /// Spares all requests the lock while there is no doubt.
    exist: AtomicBool,
}

impl Doubts {
    #[inline]
    pub(crate) fn exist(&self) -> bool {
        self.exist.load(Ordering::Acquire)
    }

    pub(super) fn update<R>(&self, change: impl FnOnce(&mut BTreeMap<SessionId, Doubt>) -> R) -> R {
        let mut by_owner = self.by_owner.write();
        let result = change(&mut by_owner);
        self.exist.store(!by_owner.is_empty(), Ordering::Release);
        result
    }

    pub(super) fn contains(&self, owner: SessionId) -> bool {
        self.by_owner.read().contains_key(&owner)
    }

    /// Returns the doubts that the leader has not dropped.
    pub(crate) fn current(&self) -> Vec<(SessionId, NewerSessions)> {
        let by_owner = self.by_owner.read();
        let current = by_owner.iter().filter(|(_, doubt)| doubt.ends_at.is_none());
        current.map(|(owner, doubt)| (*owner, doubt.newer.clone())).collect()
    }

    /// Takes over a leader's doubts. Those that it has dropped stay until [`Doubts::forget_ended`].
    pub(crate) fn adopt(&self, list: &DoubtList, first_local: SessionId) {
        self.update(|by_owner| {
            by_owner.values_mut().for_each(|doubt| _ = doubt.ends_at.get_or_insert(list.applied));
            for (owner, newer) in &list.owners {
                let doubt = by_owner.entry(*owner).or_insert(Doubt::new(NewerSessions::Unknown, first_local));
                doubt.newer.clone_from(newer);
                doubt.ends_at = None;
            }
        });
    }

    /// Forgets the doubts that the leader had dropped by the transaction `applied`. Returns whether others that it has
    /// dropped are left.
    pub(crate) fn forget_ended(&self, applied: Zxid) -> bool {
        self.update(|by_owner| {
            by_owner.retain(|_, doubt| doubt.ends_at.is_none_or(|zxid| applied < zxid));
            by_owner.values().any(|doubt| doubt.ends_at.is_some())
        })
    }

    /// Returns whether the request is a listing that has to wait.
    pub(crate) fn delay(&self, tree: &Tree, conn: &Conn, op: OpCode, record: &[u8]) -> bool {
        listed_path(op, record).is_some_and(|path| self.delay_listing(&mut self.search(tree, &path), conn))
    }

    /// Searches the children of `path`. The result serves all listings of that path while the tree and the doubts stay
    /// the same.
    pub(super) fn search(&self, tree: &Tree, path: &str) -> Contenders {
        let Some(parent) = tree.get(path).filter(|node| node.child_count() <= LATCH_CHILDREN) else {
            return Contenders::default();
        };
        let owners = parent.children_from(0).filter_map(|child| match child.owner() {
            Owner::Session(owner) if is_latch_name(child.name_bytes()) => Some(SessionId(owner)),
            _ => None,
        });
        let mut all: Vec<SessionId> = owners.collect();
        let by_owner = self.by_owner.read();
        let doubted: Vec<SessionId> =
            all.iter().copied().filter(|owner| by_owner.contains_key(owner)).collect();
        if doubted.is_empty() {
            return Contenders::default();
        }
        all.sort_unstable();
        Contenders { all, doubted }
    }

    /// Returns whether this connection's listing of a latch has to wait.
    pub(super) fn delay_listing(&self, contenders: &mut Contenders, conn: &Conn) -> bool {
        let Some(session) = conn.session() else { return false };
        // A session with a znode of its own does not take another for its own.
        if contenders.all.binary_search(&session.id).is_ok() && !mutant::on("older-session-waits-for-latch") {
            return false;
        }
        let is_newer = |doubt: &Doubt| {
            (session.is_local() && session.id.untagged().follows(doubt.first_local.untagged()))
                || doubt.newer.contains(session.id).unwrap_or(true)
                || mutant::on("older-session-waits-for-latch")
        };
        let by_owner = self.by_owner.read();
        let delays = |owner: &SessionId| *owner != session.id && by_owner.get(owner).is_some_and(is_newer);
        let Some(cause) = contenders.doubted.iter().position(delays) else { return false };
        // The same owner usually delays the next connection too, so it is tried first.
        contenders.doubted.swap(0, cause);
        true
    }
}

/// The owners of the znodes of one latch. Both lists are empty if no owner is doubted.
#[derive(Debug, Default)]
pub(super) struct Contenders {
    /// Sorted by id.
    all: Vec<SessionId>,
    doubted: Vec<SessionId>,
}

/// Returns the path of a request that lists children.
pub(super) fn listed_path(op: OpCode, record: &[u8]) -> Option<Cow<'_, str>> {
    if !matches!(op, OpCode::GetChildren | OpCode::GetChildren2) || mutant::on("latch-listed-at-once") {
        return None;
    }
    let Some(Request::GetChildren { path, .. }) = Request::of_record(op, record) else { return None };
    Some(path)
}
