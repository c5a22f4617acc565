//! `oxkeeper du`: shows which parts of a tree are large, and which znodes are approaching `jute.maxbuffer`.
//!
//! The command only reads. It keeps a path and a few counters in memory for each znode that has children.

use super::fault::{Fault, plain};
use super::tree_args::{Seen, TreeArgs};
use crate::cli::output;
use crate::types::usage::{is_near, list_reply_bytes};
use crate::types::{Usage, path};
use clap::Args;
use hashbrown::HashMap;
use serde_json::json;
use std::cmp::Reverse;
use std::io::Write;

/// Exit status when the tree cannot be read.
const FAILED: i32 = 2;

/// Show which parts of a tree are large
///
/// Counts the znodes and bytes in a running ensemble (--server, --live), a data directory (--config,
/// --data-dir) or a backup (--archive), and lists the largest znodes and the longest lists of children.
///
/// Exits with status 1 if a znode's data or list of children has reached 80% of jute.maxbuffer, and with
/// status 2 if the tree cannot be read.
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper du --live --config /etc/oxkeeper/zoo.cfg
  oxkeeper du /hbase --depth 1 --data-dir /var/lib/oxkeeper")]
pub struct DuArgs {
    /// The root of the subtree to measure
    #[arg(default_value = "/")]
    path: String,
    /// Number of levels to show
    #[arg(long, value_name = "LEVELS", default_value_t = 2)]
    depth: usize,
    /// Maximum number of rows in each table
    #[arg(long, value_name = "ROWS", default_value_t = 20)]
    top: usize,
    /// The jute.maxbuffer limit that your clients and servers use, in bytes
    #[arg(long, value_name = "BYTES", default_value_t = 0xf_ffff)]
    max_buffer: u64,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    /// Set a system property of ZooKeeper's Java client
    #[arg(short = 'D', value_name = "NAME=VALUE", help_heading = super::connection::HEADING)]
    property: Vec<String>,
    /// The tree to measure.
    #[command(flatten)]
    tree: TreeArgs,
}

/// Runs `oxkeeper du` and returns the exit status.
pub fn run(args: &DuArgs) -> i32 {
    match look(args) {
        Ok(near) => i32::from(near),
        Err(fault) => fault.report("du", FAILED),
    }
}

/// Measures the tree and prints the tables. Returns whether any znode's data or child list is close to
/// `jute.maxbuffer` or above it.
fn look(args: &DuArgs) -> Result<bool, Fault> {
    let mut sizes = Sizes::new(&args.path, args.depth, args.top);
    let forbidden = args.tree.visit(&args.property, &args.path, &mut |seen| {
        sizes.add(seen);
        Ok(())
    })?;
    sizes.print(args, forbidden)?;
    Ok(is_near(sizes.longest, args.max_buffer))
}

/// The size of one znode's list of children.
#[derive(Clone, Copy, Default)]
struct Children {
    count: u64,
    /// Total length of the children's names, in bytes.
    names: u64,
}

impl Children {
    /// Returns the size in bytes of a `getChildren2` reply that contains this list.
    fn answer(&self) -> u64 {
        list_reply_bytes(self.count, self.names)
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
    from: usize,
    /// Number of levels below the root that get rows in `descendants`.
    depth: usize,
    /// Maximum number of rows in each table.
    most: usize,
    all: Usage,
    /// For each znode within `depth` levels of the root, the usage of its descendants, excluding the znode
    /// itself.
    below: HashMap<String, Usage>,
    /// The size of the child list of each znode that has children.
    children: HashMap<String, Children>,
    /// Data size and path of the `max_rows` largest znodes, largest first.
    data: Vec<(u64, String)>,
    /// Size in bytes of the largest data or child list seen so far.
    longest: u64,
}

impl Sizes {
    fn new(top: &str, depth: usize, most: usize) -> Sizes {
        Sizes {
            from: top.len(),
            depth,
            most,
            all: Usage::default(),
            below: HashMap::new(),
            children: HashMap::new(),
            data: Vec::new(),
            longest: 0,
        }
    }

    fn add(&mut self, seen: &Seen<'_>) {
        let bytes = seen.data_len as u64;
        self.all.znodes += 1;
        self.all.bytes += bytes;
        self.longest = self.longest.max(bytes);
        let at = self
            .data
            .partition_point(|(size, path)| (Reverse(*size), path.as_str()) < (Reverse(bytes), seen.path));
        if at < self.most {
            self.data.insert(at, (bytes, seen.path.to_owned()));
            self.data.truncate(self.most);
        }
        // The root of the subtree counts only towards the total, because its parent is outside the subtree.
        let Some((parent, name)) = path::split(seen.path).filter(|_| seen.path.len() > self.from) else {
            return;
        };
        // Each slash after the root's path marks the end of an ancestor's path.
        let ends = seen.path.match_indices('/').map(|(at, _)| at).filter(|at| *at > self.from);
        for end in ends.take(self.depth) {
            let row = self.below.entry_ref(&seen.path[..end]).or_default();
            row.znodes += 1;
            row.bytes += bytes;
        }
        let children = self.children.entry_ref(parent).or_default();
        children.count += 1;
        children.names += name.len() as u64;
        self.longest = self.longest.max(children.answer());
    }

    fn print(&self, args: &DuArgs, forbidden: u64) -> Result<(), Fault> {
        let mut out = output::stdout();
        let rows = largest(&self.below, self.most, |below| *below);
        let lists = largest(&self.children, self.most, Children::answer);
        if args.json {
            let below =
                rows.iter().map(|(path, b)| json!({ "path": path, "znodes": b.znodes, "bytes": b.bytes }));
            let data = self.data.iter().map(|(size, path)| json!({ "path": path, "bytes": size }));
            let lists = lists
                .iter()
                .map(|(path, list)| json!({ "path": path, "children": list.count, "bytes": list.answer() }));
            let all = json!({ "path": args.path, "znodes": self.all.znodes, "bytes": self.all.bytes,
                "forbidden": forbidden, "below": below.collect::<Vec<_>>(), "largestData": data.collect::<Vec<_>>(),
                "longestLists": lists.collect::<Vec<_>>(), "maxBuffer": args.max_buffer });
            writeln!(out, "{all}")?;
            return Ok(());
        }
        let Usage { znodes, bytes } = self.all;
        writeln!(out, "{:>12} {:>14}  path", "znodes", "bytes")?;
        writeln!(out, "{znodes:>12} {bytes:>14}  {} and below", plain(&args.path))?;
        for (path, Usage { znodes, bytes }) in rows {
            writeln!(out, "{znodes:>12} {bytes:>14}  below {}", plain(path))?;
        }
        if forbidden > 0 {
            writeln!(out, "{forbidden} znodes could not be read because of their ACLs: authenticate as the super \
                 user to include them")?;
        }
        let mark = |size: u64| match size > args.max_buffer {
            true => "  exceeds jute.maxbuffer",
            false if is_near(size, args.max_buffer) => "  close to jute.maxbuffer",
            false => "",
        };
        writeln!(out, "\nlargest znodes by data size in bytes (jute.maxbuffer is {}):", args.max_buffer)?;
        for (size, path) in &self.data {
            writeln!(out, "{size:>27}  {}{}", plain(path), mark(*size))?;
        }
        writeln!(out, "\nlongest lists of children (number of children, reply size in bytes):")?;
        for (path, list) in lists {
            let size = list.answer();
            writeln!(out, "{:>12} {size:>14}  {}{}", list.count, plain(path), mark(size))?;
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
            sizes.add(&Seen { path, acl: &[], data_len: *data_len, ephemeral: false });
        }
        sizes
    }

    const TREE: [(&str, usize); 7] =
        [("/", 0), ("/a", 5), ("/a/b", 10), ("/a/b/c", 100), ("/a/b/c/d", 1), ("/ab", 50), ("/a/e", 7)];

    #[test]
    fn each_znode_counts_in_all_levels_above_it() {
        let sizes = sizes("/", 2, 9, &TREE);
        assert_eq!(sizes.all, Usage { znodes: 7, bytes: 173 });
        let rows = largest(&sizes.below, 9, |b| b.bytes);
        let row = |path: &str| rows.iter().find(|(p, _)| *p == path).map(|(_, b)| (b.znodes, b.bytes));
        assert_eq!((row("/a"), row("/a/b"), rows.len()), (Some((4, 118)), Some((2, 101)), 2));
        assert_eq!(rows[0].0, "/a", "the largest comes first");
    }

    #[test]
    fn equal_sizes_come_in_the_order_of_their_paths_however_the_tree_is_walked() {
        for walk in [["/a", "/b", "/c"], ["/c", "/b", "/a"]] {
            let sizes = sizes("/", 1, 2, &walk.map(|path| (path, 7)));
            assert_eq!(sizes.data, [(7, "/a".to_owned()), (7, "/b".to_owned())]);
        }
    }

    #[test]
    fn levels_count_from_where_it_begins() {
        let of_a: Vec<_> =
            TREE.into_iter().filter(|(path, _)| path.starts_with("/a") && *path != "/ab").collect();
        let sizes = sizes("/a", 1, 9, &of_a);
        let rows = largest(&sizes.below, 9, |b| b.bytes);
        assert_eq!(rows, [("/a/b", Usage { znodes: 2, bytes: 101 })]);
        assert!(!sizes.children.contains_key("/"), "the parent of the subtree is not counted");
    }

    #[test]
    fn the_largest_come_first_and_the_longest_counts_without_a_row() {
        let sizes = sizes("/", 1, 2, &TREE);
        assert_eq!(sizes.data, [(100, "/a/b/c".to_owned()), (50, "/ab".to_owned())]);
        let answer = |names: &[&str]| 88 + names.iter().map(|n| 4 + n.len() as u64).sum::<u64>();
        let lists = largest(&sizes.children, 2, Children::answer);
        let told: Vec<_> = lists.iter().map(|(path, list)| (*path, list.count, list.answer())).collect();
        assert_eq!(told, [("/", 2, answer(&["a", "ab"])), ("/a", 2, answer(&["b", "e"]))]);
        assert_eq!(super::tests::sizes("/", 1, 0, &TREE).longest, 100);
        assert!(is_near(80, 100) && !is_near(79, 100));
    }
}
