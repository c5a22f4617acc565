//! Finds the largest subtrees and znodes, using the running totals that
//! [`NodeStore`](super::store::NodeStore) updates with every change.
//!
//! The scans are incremental. Each step examines a bounded number of znodes, and the caller releases the
//! tree's lock between steps. A znode that is created, deleted or moved within its parent's child list during
//! a scan may be missed, but no znode is reported twice.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::Tree;
use super::node::ROOT;
use super::size_index::SizeIndex;
use crate::limits::CONSOLE_LIST_BYTES;
use crate::types::usage::{LargeZnode, LargeZnodes};
use crate::types::{Subtree, Usage};

/// Maximum number of znodes that a search for the largest subtrees examines before it releases the tree's
/// lock.
const USAGE_STEP: usize = 10_000;

/// Maximum total number of znodes that a search for the largest subtrees examines. The search then stops and
/// reports that its result is incomplete.
const USAGE_ZNODES: usize = 1_000_000;

/// An incremental search for the subtrees that hold the most data.
#[derive(Debug)]
pub struct UsageScan {
    /// How many levels below the starting znode are reported.
    depth: usize,
    /// Maximum number of rows to report.
    max_rows: usize,
    /// The traversal stack, from the starting znode down to the current parent. Each entry holds a path and
    /// the number of its children examined so far.
    stack: Vec<(String, usize)>,
    /// The largest subtrees found so far, in descending order of size.
    largest: Vec<Subtree>,
    /// Whether rows were dropped because the total length of their paths was too great.
    is_shortened: bool,
    seen: usize,
}

impl UsageScan {
    /// Starts a search that descends `depth` levels below `path` and reports at most `most` subtrees.
    pub fn new(path: &str, depth: usize, most: usize) -> UsageScan {
        UsageScan {
            depth,
            max_rows: most,
            stack: vec![(path.to_owned(), 0)],
            largest: Vec::new(),
            is_shortened: false,
            seen: 0,
        }
    }

    /// Examines the next batch of znodes. Returns `false` when the search has finished or has reached its
    /// limit.
    pub fn step(&mut self, tree: &Tree) -> bool {
        let until = self.seen + USAGE_STEP;
        while self.seen < until.min(USAGE_ZNODES) {
            let level = self.stack.len();
            let Some((path, at)) = self.stack.last_mut() else { return false };
            // Resolve the path again each time, because node IDs may have been reused since the previous
            // step.
            let children = tree.find_raw(path).map_or(&[][..], |id| tree.store.children(id));
            let rest = children.get(*at..).unwrap_or_default().iter().take(until - self.seen);
            let mut looked = 0;
            let mut parent = None;
            for &child in rest {
                looked += 1;
                if !tree.store.children(child).is_empty() {
                    parent = Some(child);
                    break;
                }
            }
            *at += looked;
            self.seen += looked.max(1);
            match parent {
                Some(child) => {
                    let path = tree.store.path(child);
                    if level < self.depth {
                        self.stack.push((path.clone(), 0));
                    }
                    let below = tree.store.descendant_usage(child);
                    let writes = tree.store.writes_below(child);
                    self.record(Subtree { path, below, writes, sessions: 0 });
                }
                None if *at >= children.len() => drop(self.stack.pop()),
                None => {}
            }
        }
        self.seen < USAGE_ZNODES
    }

    /// Inserts a subtree into the results if it is among the largest and is not listed yet.
    fn record(&mut self, found: Subtree) {
        let at = self.largest.partition_point(|larger| rank(larger) < rank(&found));
        if at < self.max_rows && self.largest.iter().all(|part| part.path != found.path) {
            self.largest.insert(at, found);
            self.largest.truncate(self.max_rows);
            let fitting = within_list_bytes(self.largest.iter(), |part| part.path.len()).count();
            self.is_shortened |= fitting < self.largest.len();
            self.largest.truncate(fitting);
        }
    }

    /// Returns whether the result is incomplete, because the search stopped early or rows were dropped.
    pub fn is_truncated(&self) -> bool {
        self.is_shortened || !self.stack.is_empty()
    }

    /// Returns the largest subtrees, in descending order of size.
    pub fn largest(self) -> Vec<Subtree> {
        self.largest
    }
}

/// Yields rows until the total length of their paths exceeds [`CONSOLE_LIST_BYTES`]. The row that crosses the
/// limit is included.
fn within_list_bytes<T>(
    rows: impl Iterator<Item = T>,
    path_len: impl Fn(&T) -> usize,
) -> impl Iterator<Item = T> {
    let mut bytes = 0;
    rows.take_while(move |row| {
        let fits = bytes <= CONSOLE_LIST_BYTES;
        bytes += path_len(row);
        fits
    })
}

/// Returns the sort key of a row: by size in descending order, then by path.
fn rank(part: &Subtree) -> (Reverse<Usage>, &str) {
    (Reverse(part.below), &part.path)
}

/// An incremental scan that counts, for each of the given subtrees, the sessions that own ephemerals in it.
#[derive(Debug)]
pub struct SessionScan<'a> {
    parts: &'a mut [Subtree],
    /// For each subtree, the session that was counted last. Ephemerals are visited grouped by session, so
    /// this is enough to count each session only once.
    counted: Vec<Option<i64>>,
    /// The (session ID, node ID) pair at which the next step resumes.
    next: (i64, u32),
}

impl<'a> SessionScan<'a> {
    /// Starts a scan that fills in [`Subtree::sessions`] for each of `parts`.
    pub fn new(parts: &'a mut [Subtree]) -> SessionScan<'a> {
        SessionScan { counted: vec![None; parts.len()], parts, next: (i64::MIN, 0) }
    }

    /// Examines the next batch of ephemerals. Returns `false` when the scan is complete.
    pub fn step(&mut self, tree: &Tree) -> bool {
        let found =
            self.parts.iter().enumerate().filter_map(|(row, part)| Some((tree.find_raw(&part.path)?, row)));
        let rows: BTreeMap<u32, usize> = found.collect();
        let mut looked = 0;
        for (session, mut id) in tree.owners.ephemerals_from(self.next) {
            if looked >= USAGE_STEP {
                self.next = (session, id);
                return true;
            }
            while id != ROOT {
                (id, looked) = (tree.store.node(id).parent, looked + 1);
                if let Some(&row) = rows.get(&id)
                    && self.counted[row].replace(session) != Some(session)
                {
                    self.parts[row].sessions += 1;
                }
            }
        }
        false
    }
}

impl Tree {
    /// Returns the znodes with the most data and the znodes with the largest child lists, at most `most` of
    /// each.
    pub fn large_znodes(&self, most: usize) -> LargeZnodes {
        let store = &self.store;
        let rows = |index: &SizeIndex, bytes: &dyn Fn(u32) -> u64| {
            let row = |id| LargeZnode {
                path: store.path(id),
                bytes: bytes(id),
                children: store.children(id).len() as u64,
            };
            let rows = index.largest().take(most).map(row);
            let mut rows: Vec<LargeZnode> = within_list_bytes(rows, |row| row.path.len()).collect();
            rows.sort_by_key(|row| Reverse(row.bytes));
            rows
        };
        LargeZnodes {
            data: rows(&store.by_data, &|id| store.data(id).map_or(0, <[u8]>::len) as u64),
            lists: rows(&store.by_list, &|id| store.list_bytes(id)),
        }
    }

    /// Returns the usage of the subtree at `path`, including that znode itself, or `None` if it does not
    /// exist.
    pub fn usage(&self, path: &str) -> Option<Usage> {
        let id = self.find_raw(path)?;
        let below = self.store.descendant_usage(id);
        let own = self.store.data(id).map_or(0, <[u8]>::len) as u64;
        Some(Usage { znodes: below.znodes + 1, bytes: below.bytes + own })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tree::{TreeBuilder, TreeConfig};
    use crate::txn::snapshot::SnapshotNode;
    use crate::types::{StatPersisted, Zxid};

    fn tree(nodes: &[(&str, usize)]) -> Tree {
        let mut builder = TreeBuilder::new(TreeConfig::default());
        for (path, bytes) in nodes {
            let data = vec![b'x'; *bytes];
            let stat = StatPersisted::default();
            builder.node(&SnapshotNode { path, data: Some(&data), acl: -1, stat }).unwrap();
        }
        builder.finish(Zxid(5)).unwrap()
    }

    fn largest(tree: &Tree, path: &str, depth: usize, most: usize) -> Vec<(String, u64, u64)> {
        let mut scan = UsageScan::new(path, depth, most);
        while scan.step(tree) {}
        assert!(!scan.is_truncated());
        scan.largest().into_iter().map(|part| (part.path, part.below.znodes, part.below.bytes)).collect()
    }

    #[test]
    fn the_largest_parts_come_first_down_to_the_level_that_is_asked_for() {
        let tree = tree(&[
            ("", 1),
            ("/a", 5),
            ("/a/b", 10),
            ("/a/b/c", 100),
            ("/a/b/c/d", 1),
            ("/ab", 50),
            ("/ab/x", 7),
        ]);
        let row = |path: &str, znodes, bytes| (path.to_owned(), znodes, bytes);
        assert_eq!(largest(&tree, "/", 1, 9), [row("/a", 3, 111), row("/ab", 1, 7)]);
        assert_eq!(largest(&tree, "/", 2, 2), [row("/a", 3, 111), row("/a/b", 2, 101)]);
        assert_eq!(largest(&tree, "/a/b", 8, 9), [row("/a/b/c", 1, 1)]);
        assert_eq!(largest(&tree, "/none", 8, 9), []);
        assert_eq!(tree.usage("/a"), Some(Usage { znodes: 4, bytes: 116 }));
        assert_eq!(tree.usage("/"), Some(Usage { znodes: 7, bytes: 174 }));
        assert_eq!(tree.usage("/none"), None);
    }

    #[test]
    fn one_step_examines_a_bounded_number_of_znodes() {
        let paths: Vec<String> = (0..2 * USAGE_STEP + 5).map(|n| format!("/{n}")).collect();
        let mut nodes: Vec<(&str, usize)> = vec![("", 0)];
        nodes.extend(paths.iter().map(|path| (path.as_str(), 1)));
        nodes.push(("/last", 0));
        nodes.push(("/last/x", 3));
        let tree = tree(&nodes);
        let mut scan = UsageScan::new("/", 1, 9);
        let steps = std::iter::from_fn(|| scan.step(&tree).then_some(())).count();
        assert_eq!(steps, 2);
        assert_eq!(
            scan.largest(),
            [Subtree {
                path: "/last".to_owned(),
                below: Usage { znodes: 1, bytes: 3 },
                ..Subtree::default()
            }]
        );
    }
}
