//! Finds the container and TTL nodes that are due for deletion (ZooKeeper's `ContainerManager`).
//!
//! The scan runs in steps that each examine a bounded number of nodes, so even millions of TTL nodes do not
//! hold up other work. It only yields candidates: before a delete is proposed, the node is checked again
//! against the writes that are still in flight.

use super::Tree;
use crate::types::Owner;

/// The position of an incremental scan, which covers all containers first and then all TTL nodes.
#[derive(Clone, Debug, Default)]
pub(crate) struct ExpiryScan {
    containers_done: bool,
    /// The node ID at which the next step resumes.
    next: u32,
}

impl Tree {
    /// Runs a complete scan and returns at most `limit` paths.
    #[cfg(test)]
    pub(crate) fn expiry_candidates(&self, wall_ms: i64, never_used_ms: i64, limit: usize) -> Vec<String> {
        let mut scan = ExpiryScan::default();
        let mut found = Vec::new();
        while self.expiry_step(&mut scan, usize::MAX, wall_ms, never_used_ms, &mut found) {}
        found.truncate(limit);
        found
    }

    /// Examines at most `nodes` further nodes and appends the candidates to `found`. Returns `false` when the
    /// scan is complete. A childless node is a candidate if it is:
    ///
    /// * a container that once had children,
    /// * a container that never had children and has not been modified for more than `never_used_ms` (0
    ///   disables this rule), or
    /// * a TTL node that has not been modified for longer than its TTL.
    ///
    /// `wall_ms` is the current wall-clock time.
    pub(crate) fn expiry_step(
        &self,
        scan: &mut ExpiryScan,
        nodes: usize,
        wall_ms: i64,
        never_used_ms: i64,
        found: &mut Vec<String>,
    ) -> bool {
        let start = scan.next;
        let stopped = if scan.containers_done {
            self.collect_expired(self.owners.ttls_from(start), nodes, wall_ms, never_used_ms, found)
        } else {
            self.collect_expired(self.owners.containers_from(start), nodes, wall_ms, never_used_ms, found)
        };
        match stopped {
            Some(next) => scan.next = next,
            None if scan.containers_done => return false,
            None => (scan.containers_done, scan.next) = (true, 0),
        }
        true
    }

    /// Examines the first `nodes` entries of `ids`. Returns the first ID that was not examined, if there is
    /// one.
    fn collect_expired(
        &self,
        mut ids: impl Iterator<Item = u32>,
        nodes: usize,
        wall_ms: i64,
        never_used_ms: i64,
        found: &mut Vec<String>,
    ) -> Option<u32> {
        let mut visited = 0;
        for id in ids.by_ref().take(nodes) {
            visited += 1;
            if self.expired(id, wall_ms, never_used_ms) {
                found.push(self.store.path(id));
            }
        }
        self.note_visited(visited);
        ids.next()
    }

    fn expired(&self, id: u32, wall_ms: i64, never_used_ms: i64) -> bool {
        if !self.store.children(id).is_empty() {
            return false;
        }
        let node = self.store.node(id);
        let unchanged = wall_ms.saturating_sub(node.mtime);
        match self.cfg.owner(node.owner) {
            // The stored cversion counts child creates, so this container has had children.
            Owner::Container if node.cversion > 0 => true,
            Owner::Container => never_used_ms != 0 && unchanged > never_used_ms,
            Owner::Ttl(ttl) => ttl != 0 && unchanged > ttl,
            Owner::Persistent | Owner::Session(_) => false,
        }
    }
}
