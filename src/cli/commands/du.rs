//! `oxkeeper du`: shows which parts of a tree are large, and which znodes are approaching `jute.maxbuffer`.
//!
//! The command only reads. It keeps a few counters in memory for each znode that has children, but not its path: the
//! total length of those paths grows with the square of the tree's depth.

use crate::common::error::{CommandError, sanitize};
use crate::common::exit::ExitStatus;
use crate::common::output::{self, counted};
use crate::ensemble::connection::ConnectionArgs;
use crate::ensemble::tree_args::{TreeArgs, VisitedZnode};
use crate::types::usage::{is_near_max_buffer, list_reply_bytes};
use crate::types::{Usage, path};
use clap::Args;
use hashbrown::HashMap;
use serde_json::json;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::io::Write;

/// Show which parts of a tree are large
///
/// Counts the znodes and bytes in a running ensemble (--server, --live), a data directory (--config,
/// --data-dir) or a backup (--from), and lists the largest znodes and the longest lists of children.
///
/// Exits with status 1 if a znode's data or list of children has reached 80% of jute.maxbuffer, and with
/// status 2 if the tree or a part of it cannot be read.
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper du --local
  oxkeeper du /hbase --depth 1 --data-dir /var/lib/oxkeeper")]
pub(crate) struct DuArgs {
    /// The root of the subtree to measure
    #[arg(default_value = "/")]
    path: String,
    /// Number of levels to show
    #[arg(long, value_name = "LEVELS", default_value_t = 2)]
    depth: usize,
    /// Maximum number of rows in each table
    #[arg(long = "limit", value_name = "ROWS", default_value_t = 20)]
    top: usize,
    /// The jute.maxbuffer limit that your clients and servers use [default: its -D value, or 1048575]
    #[arg(long, value_name = "BYTES")]
    max_buffer: Option<u64>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    /// Set a system property of ZooKeeper's Java client
    #[arg(short = 'D', value_name = "NAME=VALUE", help_heading = crate::ensemble::connection::HEADING)]
    property: Vec<String>,
    /// The tree to measure.
    #[command(flatten)]
    tree: TreeArgs,
}

/// Runs `oxkeeper du` and returns the exit status.
pub(crate) fn run(args: &DuArgs) -> ExitStatus {
    match measure_and_print(args) {
        Ok(near) => ExitStatus::failure_if(near),
        Err(error) => error.report("du", ExitStatus::NoResult),
    }
}

/// Measures the tree and prints the tables. Returns whether any znode's data or child list is close to
/// `jute.maxbuffer` or above it.
fn measure_and_print(args: &DuArgs) -> Result<bool, CommandError> {
    let property = ConnectionArgs::default().with_settings(None, &args.property).max_buffer()?;
    let max_buffer = args.max_buffer.unwrap_or(property as u64);
    let mut sizes = Sizes::new(&args.path, args.depth, args.top);
    let forbidden = args.tree.visit(&args.property, &args.path, &mut |seen| {
        sizes.add(seen);
        Ok(())
    })?;
    sizes.print(args, max_buffer, forbidden)?;
    if forbidden > 0 {
        return Err(CommandError::Refused(format!(
            "{} could not be read because of ACLs: authenticate as the super user to include all znodes",
            counted(forbidden, "znode")
        )));
    }
    Ok(is_near_max_buffer(sizes.max_bytes, max_buffer))
}

/// The size of one znode's list of children.
#[derive(Clone, Copy, Default)]
struct ChildListSize {
    count: u64,
    /// Total length of the children's names, in bytes.
    name_bytes: u64,
}

impl ChildListSize {
    /// Returns the size in bytes of a `getChildren2` reply that contains this list.
    fn reply_bytes(&self) -> u64 {
        list_reply_bytes(self.count, self.name_bytes)
    }
}

/// Finds the longest lists of children in a tree whose znodes arrive in any order.
#[derive(Default)]
struct ChildLists {
    /// Together they give a path a 128-bit hash, so collisions can be ignored.
    hashers: [RandomState; 2],
    by_parent: HashMap<[u64; 2], ChildListSize>,
    /// The number of children by reply size and path. A list that drops out can return only when it grows, and its path
    /// is known again then.
    longest: BTreeMap<(Reverse<u64>, String), u64>,
}

impl ChildLists {
    /// Adds a child, keeps the `most` longest lists, and returns the new reply size of the parent's list.
    fn add(&mut self, parent: &str, name: &str, most: usize) -> u64 {
        let hash = self.hashers.each_ref().map(|hasher| hasher.hash_one(parent));
        let list = self.by_parent.entry(hash).or_default();
        let mut rank = (Reverse(list.reply_bytes()), parent.to_owned());
        self.longest.remove(&rank);
        list.count += 1;
        list.name_bytes += name.len() as u64;
        rank.0 = Reverse(list.reply_bytes());
        self.longest.insert(rank, list.count);
        if self.longest.len() > most {
            self.longest.pop_last();
        }
        list.reply_bytes()
    }

    /// Returns the path, the number of children and the reply size of the longest lists, longest first.
    fn rows(&self) -> impl Iterator<Item = (&str, u64, u64)> {
        self.longest.iter().map(|((Reverse(bytes), path), count)| (path.as_str(), *count, *bytes))
    }
}

/// Returns the `most` largest entries of a map, largest first. Entries of equal size are ordered by path.
fn largest<V: Copy, K: Ord>(of: &HashMap<String, V>, most: usize, size: impl Fn(&V) -> K) -> Vec<(&str, V)> {
    let mut rows: Vec<_> = of.iter().map(|(path, value)| (path.as_str(), *value)).collect();
    rows.sort_unstable_by_key(|(path, value)| (Reverse(size(value)), *path));
    rows.truncate(most);
    rows
}

/// The statistics that are collected while the tree is visited.
struct Sizes {
    /// Length of the path of the subtree's root.
    root_len: usize,
    /// Number of levels below the root that get rows in `descendants`.
    depth: usize,
    /// Maximum number of rows in each table.
    max_rows: usize,
    total: Usage,
    /// For each znode within `depth` levels of the root, the usage of its descendants, excluding the znode
    /// itself.
    descendants: HashMap<String, Usage>,
    children: ChildLists,
    /// Data size and path of the `max_rows` largest znodes, largest first.
    largest_data: Vec<(u64, String)>,
    /// Size in bytes of the largest data or child list seen so far.
    max_bytes: u64,
}

impl Sizes {
    fn new(top: &str, depth: usize, most: usize) -> Sizes {
        Sizes {
            root_len: top.len(),
            depth,
            max_rows: most,
            total: Usage::default(),
            descendants: HashMap::new(),
            children: ChildLists::default(),
            largest_data: Vec::new(),
            max_bytes: 0,
        }
    }

    fn add(&mut self, seen: &VisitedZnode<'_>) {
        let bytes = seen.data_len as u64;
        self.total.znodes += 1;
        self.total.bytes += bytes;
        self.max_bytes = self.max_bytes.max(bytes);
        let at = self
            .largest_data
            .partition_point(|(size, path)| (Reverse(*size), path.as_str()) < (Reverse(bytes), seen.path));
        if at < self.max_rows {
            self.largest_data.insert(at, (bytes, seen.path.to_owned()));
            self.largest_data.truncate(self.max_rows);
        }
        // The root of the subtree counts only towards the total, because its parent is outside the subtree.
        let Some((parent, name)) = path::split(seen.path).filter(|_| seen.path.len() > self.root_len) else {
            return;
        };
        // Each slash after the root's path marks the end of an ancestor's path.
        let ends = seen.path.match_indices('/').map(|(at, _)| at).filter(|at| *at > self.root_len);
        for end in ends.take(self.depth) {
            let row = self.descendants.entry_ref(&seen.path[..end]).or_default();
            row.znodes += 1;
            row.bytes += bytes;
        }
        self.max_bytes = self.max_bytes.max(self.children.add(parent, name, self.max_rows));
    }

    fn print(&self, args: &DuArgs, max_buffer: u64, forbidden: u64) -> Result<(), CommandError> {
        let mut out = output::stdout();
        let rows = largest(&self.descendants, self.max_rows, |below| *below);
        let lists = self.children.rows();
        if args.json {
            let below =
                rows.iter().map(|(path, b)| json!({ "path": path, "znodes": b.znodes, "bytes": b.bytes }));
            let data = self.largest_data.iter().map(|(size, path)| json!({ "path": path, "bytes": size }));
            let lists =
                lists.map(|(path, count, size)| json!({ "path": path, "children": count, "bytes": size }));
            let all = json!({ "path": args.path, "znodes": self.total.znodes, "bytes": self.total.bytes,
                "forbidden": forbidden, "below": below.collect::<Vec<_>>(), "largestData": data.collect::<Vec<_>>(),
                "longestLists": lists.collect::<Vec<_>>(), "maxBuffer": max_buffer });
            writeln!(out, "{all}")?;
            return Ok(());
        }
        let Usage { znodes, bytes } = self.total;
        writeln!(out, "{:>12} {:>14}  path", "znodes", "bytes")?;
        writeln!(out, "{znodes:>12} {bytes:>14}  {} and below", sanitize(&args.path))?;
        for (path, Usage { znodes, bytes }) in rows {
            writeln!(out, "{znodes:>12} {bytes:>14}  below {}", sanitize(path))?;
        }
        let mark = |size: u64| match size > max_buffer {
            true => "  exceeds jute.maxbuffer",
            false if is_near_max_buffer(size, max_buffer) => "  close to jute.maxbuffer",
            false => "",
        };
        writeln!(out, "\nlargest znodes by data size in bytes (jute.maxbuffer is {max_buffer}):")?;
        for (size, path) in &self.largest_data {
            writeln!(out, "{size:>27}  {}{}", sanitize(path), mark(*size))?;
        }
        writeln!(out, "\nlongest lists of children (number of children, reply size in bytes):")?;
        for (path, count, size) in lists {
            writeln!(out, "{count:>12} {size:>14}  {}{}", sanitize(path), mark(size))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sizes(top: &str, depth: usize, most: usize, tree: &[(&str, usize)]) -> Sizes {
        let mut sizes = Sizes::new(top, depth, most);
        for (path, data_len) in tree {
            sizes.add(&VisitedZnode { path, acl: &[], data_len: *data_len, ephemeral: false });
        }
        sizes
    }

    const TREE: [(&str, usize); 7] =
        [("/", 0), ("/a", 5), ("/a/b", 10), ("/a/b/c", 100), ("/a/b/c/d", 1), ("/ab", 50), ("/a/e", 7)];

    #[test]
    fn each_znode_counts_in_all_levels_above_it() {
        let sizes = sizes("/", 2, 9, &TREE);
        assert_eq!(sizes.total, Usage { znodes: 7, bytes: 173 });
        let rows = largest(&sizes.descendants, 9, |b| b.bytes);
        let row = |path: &str| rows.iter().find(|(p, _)| *p == path).map(|(_, b)| (b.znodes, b.bytes));
        assert_eq!((row("/a"), row("/a/b"), rows.len()), (Some((4, 118)), Some((2, 101)), 2));
        assert_eq!(rows[0].0, "/a", "the largest comes first");
    }

    #[test]
    fn equal_sizes_come_in_the_order_of_their_paths_however_the_tree_is_walked() {
        for walk in [["/a", "/b", "/c"], ["/c", "/b", "/a"]] {
            let sizes = sizes("/", 1, 2, &walk.map(|path| (path, 7)));
            assert_eq!(sizes.largest_data, [(7, "/a".to_owned()), (7, "/b".to_owned())]);
        }
    }

    #[test]
    fn levels_count_from_the_subtree_root() {
        let of_a: Vec<_> =
            TREE.into_iter().filter(|(path, _)| path.starts_with("/a") && *path != "/ab").collect();
        let sizes = sizes("/a", 1, 9, &of_a);
        let rows = largest(&sizes.descendants, 9, |b| b.bytes);
        assert_eq!(rows, [("/a/b", Usage { znodes: 2, bytes: 101 })]);
        assert!(
            sizes.children.rows().all(|(path, ..)| path != "/"),
            "the parent of the subtree is not counted"
        );
    }

    #[test]
    fn a_list_that_has_dropped_out_returns_with_all_its_children() {
        let sizes = sizes("/", 1, 1, &["/a/1", "/b/1", "/b/2", "/a/2", "/a/3"].map(|path| (path, 0)));
        assert_eq!(sizes.children.rows().collect::<Vec<_>>(), [("/a", 3, 88 + 3 * 5)]);
    }

    #[test]
    fn largest_come_first_and_the_maximum_is_tracked_even_without_rows() {
        let sizes = sizes("/", 1, 2, &TREE);
        assert_eq!(sizes.largest_data, [(100, "/a/b/c".to_owned()), (50, "/ab".to_owned())]);
        let answer = |names: &[&str]| 88 + names.iter().map(|n| 4 + n.len() as u64).sum::<u64>();
        let summary: Vec<_> = sizes.children.rows().collect();
        assert_eq!(summary, [("/", 2, answer(&["a", "ab"])), ("/a", 2, answer(&["b", "e"]))]);
        assert_eq!(super::tests::sizes("/", 1, 0, &TREE).max_bytes, 100);
        assert!(is_near_max_buffer(80, 100) && !is_near_max_buffer(79, 100));
    }
}
