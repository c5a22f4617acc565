//! Searches for znodes by a substring of their name, for the console's tree browser.
//!
//! # Invariants
//!
//! * The result contains only znodes that a client with the same identities could list.
//! * The tree is locked for [`SEARCH_STEP`] znodes at a time, and the search stops after [`SEARCH_ZNODES`]
//!   znodes. A long path counts as several znodes, so the work is bounded regardless of the length of the
//!   names.

use crate::limits::{CONSOLE_LIST_BYTES, CONSOLE_ROWS, SEARCH_STEP};
use crate::replica::Shared;
use crate::server::auth::tree_reader::TreeReader;
use crate::types::perms;

/// Maximum total number of znodes that a search by name examines. The search then stops and reports that its
/// result is incomplete.
const SEARCH_ZNODES: usize = 1_000_000;

/// A search counts one additional znode for every this many bytes of a path, because it has to copy and hash
/// those bytes.
const SEARCH_BYTES_PER_ZNODE: usize = 256;

/// The result of a search.
#[derive(Debug)]
pub(crate) struct SearchResult {
    /// The matching paths in sorted order, at most [`CONSOLE_ROWS`] of them.
    pub paths: Vec<String>,
    /// Whether the search reached a limit, so that there may be further matches.
    pub is_truncated: bool,
}

/// Finds the znodes below `path` whose name contains `part`, ignoring case.
pub(crate) fn search(shared: &Shared, caller: &TreeReader<'_>, path: &str, part: &str) -> SearchResult {
    let part = part.to_lowercase();
    // A stack of znodes that remain to be searched, each with the number of its children that were already
    // examined. The root is the empty string, so that appending `/name` gives a valid path.
    let mut open = vec![(if path == "/" { String::new() } else { path.to_owned() }, 0)];
    let mut paths = Vec::new();
    let mut found_bytes = 0;
    let mut looked = 0;
    while looked < SEARCH_ZNODES
        && paths.len() < CONSOLE_ROWS
        && found_bytes <= CONSOLE_LIST_BYTES
        && let Some((parent, mut at)) = open.pop()
    {
        looked += 1 + parent.len() / SEARCH_BYTES_PER_ZNODE;
        let store = shared.store();
        let name = if parent.is_empty() { "/" } else { &parent };
        // Skip the whole subtree if the znode has been deleted or the caller may not list its children.
        let Some(node) = store.tree.get(name).filter(|node| caller.has(name, node.acl(), perms::READ)) else {
            continue;
        };
        let mut parents = Vec::new();
        let step_end = looked + SEARCH_STEP;
        for child in node.children_from(at) {
            at += 1;
            let path = format!("{parent}/{}", child.name());
            looked += 1 + path.len() / SEARCH_BYTES_PER_ZNODE;
            if child.name().to_lowercase().contains(&part) {
                found_bytes += path.len();
                paths.push(path.clone());
            }
            if child.child_count() > 0 {
                parents.push((path, 0));
            }
            if looked >= step_end {
                break;
            }
        }
        let has_more = node.child_count() > at;
        drop(store);
        if has_more {
            open.push((parent, at));
        }
        open.append(&mut parents);
    }
    let cut = !open.is_empty() || paths.len() > CONSOLE_ROWS;
    paths.truncate(CONSOLE_ROWS);
    paths.sort_unstable();
    SearchResult { paths, is_truncated: cut }
}
