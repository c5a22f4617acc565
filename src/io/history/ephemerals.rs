//! Tracks the owners of the ephemerals that a query covers.
//!
//! The transaction that closes a session does not list its ephemerals in ZooKeeper 3.5 and older, with
//! `closeSessionTxn.enabled=false`, or if there are very many of them.

use std::collections::{BTreeMap, BTreeSet};

use super::query::{Gap, Subject};
use crate::os::disk::RealDisk;
use crate::storage::snapshot::read_snapshot;
use crate::storage::{SnapshotFile, SnapshotVisitor};
use crate::txn::snapshot::{SnapshotHead, SnapshotNode};
use crate::types::{Owner, Zxid};

/// Memory for the owners of ephemerals, which is needed only for logs that do not list them at a session's end.
const TIMELINE_EPHEMERAL_BYTES: usize = 64 << 20;

pub(super) struct EphemeralOwners<'a> {
    subject: &'a Subject,
    by_path: BTreeMap<String, i64>,
    by_owner: BTreeSet<(i64, String)>,
    bytes: usize,
    /// The zxid after which every ephemeral is known, if there is one.
    complete_after: Option<Zxid>,
}

/// Estimates the memory that one ephemeral takes in both tables.
fn footprint(path: &str) -> usize {
    2 * (path.len() + 80)
}

impl<'a> EphemeralOwners<'a> {
    pub(super) fn new(subject: &'a Subject, complete_after: Option<Zxid>) -> Self {
        EphemeralOwners {
            subject,
            by_path: BTreeMap::new(),
            by_owner: BTreeSet::new(),
            bytes: 0,
            complete_after,
        }
    }

    /// Returns the ephemerals of a snapshot, or `None` if it cannot be read or `proceed` returns `false`.
    pub(super) fn load(
        subject: &'a Subject,
        snapshot: &SnapshotFile,
        proceed: &mut dyn FnMut() -> bool,
    ) -> Option<Self> {
        let mut loader = Loader { owners: EphemeralOwners::new(subject, Some(snapshot.zxid)), proceed };
        read_snapshot(&RealDisk::new(), snapshot, &mut loader).ok()?;
        Some(loader.owners)
    }

    pub(super) fn is_complete_at(&self, zxid: Zxid) -> bool {
        self.complete_after.is_some_and(|after| zxid > after)
    }

    pub(super) fn insert(&mut self, owner: i64, path: &str) {
        self.remove(path);
        if !self.subject.covers(owner, path) {
            return;
        }
        if self.bytes + footprint(path) > TIMELINE_EPHEMERAL_BYTES {
            self.complete_after = None;
            return;
        }
        self.bytes += footprint(path);
        self.by_path.insert(path.to_owned(), owner);
        self.by_owner.insert((owner, path.to_owned()));
    }

    pub(super) fn remove(&mut self, path: &str) {
        if let Some((path, owner)) = self.by_path.remove_entry(path) {
            self.bytes -= footprint(&path);
            self.by_owner.remove(&(owner, path));
        }
    }

    /// Removes and returns one of the ephemerals of `session`.
    pub(super) fn pop(&mut self, session: i64) -> Option<String> {
        let first = self.by_owner.range((session, String::new())..).next();
        let path = first.filter(|(owner, _)| *owner == session)?.1.clone();
        self.remove(&path);
        Some(path)
    }
}

struct Loader<'a, 'p> {
    owners: EphemeralOwners<'a>,
    proceed: &'p mut dyn FnMut() -> bool,
}

impl SnapshotVisitor for Loader<'_, '_> {
    type Error = Gap;

    fn head(&mut self, _: SnapshotHead) -> Result<(), Gap> {
        Ok(())
    }

    fn node(&mut self, node: &SnapshotNode<'_>) -> Result<(), Gap> {
        // A TTL is decoded as a session here. That is harmless, because no such session ever ends.
        if let Owner::Session(owner) = Owner::decode(node.stat.ephemeral_owner, false, false) {
            self.owners.insert(owner, node.path);
        }
        if (self.proceed)() { Ok(()) } else { Err(Gap::Stopped) }
    }
}
