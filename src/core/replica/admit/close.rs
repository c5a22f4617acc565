//! Admits the close of a session, which is a single transaction that deletes all of the session's ephemerals.
//!
//! Using one transaction, however many ephemerals there are, makes the close atomic: no client, and no later
//! Oxkeeper or ZooKeeper leader, can find the session alive with only some of its ephemerals. It also keeps
//! the close in order with the other requests that a learner has forwarded.
//!
//! Admission has to visit every ephemeral to compute the digest and the parents' child counts, which can take
//! several steps. Committed transactions are applied between those steps, but the set of ephemerals to visit
//! does not change, for two reasons. No change record is removed until the close is admitted. And a znode
//! without a record is not affected by any outstanding transaction.

use super::{Admission, parent_of};
use crate::limits::CLOSE_PATHS_BYTES;
use crate::tree::{NodeId, PathBuffer, delete_cost};
use crate::txn::{self, Record, Txn, kind};
use crate::types::{StatPersisted, mutant};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

/// The units of work per ephemeral: one to look it up, and one to record its deletion.
const UNITS_PER_EPHEMERAL: usize = 2;

/// The longest list of paths that is sorted, which makes the log easier to read. ZooKeeper guarantees no
/// order. A longer list keeps the order of the nodes in memory, in which they are also deleted fastest.
const SORTED_PATHS: usize = 4096;

/// The state of a close between two steps of its admission.
#[derive(Default)]
pub(crate) struct OpenClose {
    /// Where to resume iterating over the session's ephemerals in the tree.
    next: NodeId,
    /// The number of ephemerals that are deleted without a change record of their own.
    unrecorded: usize,
    /// The paths that the transaction will list, up to about [`CLOSE_PATHS_BYTES`]. A server that applies the
    /// transaction finds any others by their owning session.
    listed: Vec<String>,
    listed_bytes: usize,
}

impl OpenClose {
    fn list(&mut self, path: &str) {
        if self.listed_bytes < CLOSE_PATHS_BYTES {
            self.listed_bytes += path.len();
            self.listed.push(path.to_owned());
        }
    }

    fn take_listed(&mut self) -> Vec<String> {
        if self.listed.len() <= SORTED_PATHS {
            self.listed.sort_unstable();
        }
        txn::limit_close_paths(std::mem::take(&mut self.listed))
    }
}

/// The result of one step.
pub(crate) struct CloseStep {
    /// The finished transaction, or `None` if more steps are needed.
    pub record: Option<Record>,
    /// The units of work done in this step.
    pub cost: u64,
}

impl Admission<'_> {
    /// Runs one step of admitting the close of the session. Nothing else may be admitted until a step has
    /// returned the transaction.
    pub(crate) fn close_session(&mut self, close: &mut OpenClose) -> CloseStep {
        // Marking the session as closing makes all its later writes fail, so it cannot gain new ephemerals.
        self.sessions.set_closing(self.session);
        self.outstanding.pin();
        let most = self.config.batch_size("large-session-ends-at-once").div_ceil(UNITS_PER_EPHEMERAL);
        let mut visited = 0;
        // An ephemeral either has an outstanding change or exists only in the tree. The two groups are
        // handled one after the other.
        let is_complete = self.delete_changed_ephemerals(close, most, &mut visited)
            && self.delete_unchanged_ephemerals(close, most, &mut visited);
        if mutant::on("crowd-ends-at-once") {
            visited += self.outstanding.records() + self.outstanding.unrecorded();
        }
        let cost = (UNITS_PER_EPHEMERAL * visited) as u64;
        if !is_complete {
            return CloseStep { record: None, cost };
        }
        self.outstanding.unpin();
        self.outstanding.record_close(self.zxid, self.session.0, close.unrecorded);
        let paths = self.config.close_session_paths.then(|| close.take_listed());
        let record = if paths.as_deref().is_none_or(|paths| self.size_budget.fits_paths(paths)) {
            self.make_record(kind::CLOSE_SESSION, Txn::CloseSession { paths })
        } else {
            // The list would make the transaction too large. Fall back to the format of ZooKeeper 3.5, which
            // has no body: every version can read it, and finds the ephemerals by their owner. The digest
            // must be omitted too, because ZooKeeper would mistake it for the list.
            let header = self.header(kind::CLOSE_SESSION);
            Record { header, txn: Txn::CloseSession { paths: None }, digest: None }
        };
        CloseStep { record: Some(record), cost }
    }

    /// Records the deletion of the next ephemerals that have an outstanding change. Returns true when none is
    /// left.
    fn delete_changed_ephemerals(&mut self, close: &mut OpenClose, most: usize, visited: &mut usize) -> bool {
        let mut paths = BTreeSet::new();
        let mut is_complete = true;
        // Recording a deletion removes the path from `owned_by`, so each step can start from the beginning.
        for path in self.outstanding.owned_by(self.session.0) {
            if *visited >= most {
                is_complete = false;
                break;
            }
            *visited += delete_cost(path);
            paths.insert(path.to_owned());
        }
        self.record_deletes(&paths);
        paths.iter().for_each(|path| close.list(path));
        is_complete
    }

    /// Accounts for the deletion of the next ephemerals that exist only in the tree. Returns true when none
    /// is left.
    fn delete_unchanged_ephemerals(
        &mut self,
        close: &mut OpenClose,
        most: usize,
        visited: &mut usize,
    ) -> bool {
        // An earlier close of the same session has already accounted for these ephemerals.
        if self.outstanding.has_outstanding_close(self.session.0) {
            return true;
        }
        let tree = &self.store.tree;
        let mut paths = PathBuffer::default();
        let mut parents = BTreeMap::<NodeId, i64>::new();
        let mut is_complete = true;
        for node in tree.ephemeral_nodes_from(self.session.0, close.next) {
            if *visited >= most {
                close.next = node.id();
                is_complete = false;
                break;
            }
            let path = paths.path_of(node);
            *visited += delete_cost(path);
            if self.outstanding.delete_unrecorded(path, node.digest()) {
                *parents.entry(node.parent()).or_default() += 1;
                close.unrecorded += 1;
                close.list(path);
            }
        }
        // The ephemerals get no change records, but their parents do, because later writes must see the new
        // child counts.
        for (parent, deleted) in parents {
            self.record_deleted_children(&tree.view(parent).path(), deleted);
        }
        is_complete
    }

    /// Records the deletion of these znodes. Consecutive paths with the same parent cause only one change to
    /// that parent.
    fn record_deletes(&mut self, paths: &BTreeSet<String>) {
        let tree = &self.store.tree;
        let mut paths = paths.iter().peekable();
        while let Some(first) = paths.next() {
            let parent_path = parent_of(first).expect("an ephemeral has a valid path");
            let mut deleted = 0;
            let mut next = Some(first);
            while let Some(path) = next {
                let at = self.outstanding.slot(path);
                if let Some(digest) = self.outstanding.digest_at(tree, path, at) {
                    self.outstanding.put(self.zxid, path, at, digest, None, None);
                    deleted += 1;
                }
                next = paths.next_if(|path| parent_of(path) == Ok(parent_path));
            }
            self.record_deleted_children(parent_path, deleted);
        }
    }

    /// Records that `deleted` children of this parent are deleted.
    fn record_deleted_children(&mut self, parent_path: &str, deleted: i64) {
        let from = self.outstanding.slot(parent_path);
        let parent = self.outstanding.get(&self.store.tree, parent_path, from).map(Cow::into_owned);
        if let (Ok(parent), true) = (parent, deleted > 0) {
            let stat = parent.stat;
            let before = parent.digest;
            let mut after = parent.with_stat(StatPersisted { pzxid: stat.pzxid.max(self.zxid.0), ..stat });
            after.children -= deleted;
            self.outstanding.put(self.zxid, parent_path, from, before, Some(after), None);
        }
    }
}
