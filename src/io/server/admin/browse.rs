//! Reads one znode and a page of its children for the console's tree browser.
//!
//! # Invariants
//!
//! * The result contains only data that a client with the same identities could read.
//! * The tree is locked for at most [`SEARCH_STEP`] children at a time, and at most one page of names is kept
//!   in memory.

use std::collections::BTreeSet;
use std::ops::Bound;

use crate::admin::console::tree::{Child, ChildPage, ChildSummary, ZnodeView};
use crate::auth::masked;
use crate::auth::rules::VIEW_HASHES_PERMISSION;
use crate::limits::{CONSOLE_DATA, CONSOLE_LIST_BYTES, CONSOLE_PAGE_ROWS, SEARCH_STEP};
use crate::proto::OpCode;
use crate::replica::Shared;
use crate::server::auth::tree_reader::TreeReader;
use crate::types::perms;

/// Reads the znode at `path`, together with one page of the children whose names begin at `start`.
pub(crate) fn znode(shared: &Shared, caller: &TreeReader<'_>, path: &str, start: Bound<&str>) -> ZnodeView {
    let store = shared.store();
    let Some(node) = store.tree.get(path) else {
        // A policy also hides which znodes exist.
        let is_hidden = caller.grants.check(path, perms::READ).is_refusal();
        return if is_hidden { ZnodeView::Forbidden { acl: None } } else { ZnodeView::Missing };
    };
    let acl = node.acl();
    // As with getACL, password hashes are masked unless the caller has the permission to see them.
    let visible_acl = caller
        .may(path, acl, OpCode::GetAcl)
        .then(|| if caller.has(path, acl, VIEW_HASHES_PERMISSION) { acl.to_vec() } else { masked(acl) });
    if !caller.may(path, acl, OpCode::GetData) || !caller.may(path, acl, OpCode::GetChildren2) {
        return ZnodeView::Forbidden { acl: visible_acl };
    }
    let data = node.data().map(|data| data.get(..CONSOLE_DATA).unwrap_or(data).to_vec());
    let stat = node.stat();
    let owner = node.owner();
    let count = node.child_count();
    drop(store);

    // The tree keeps children unsorted, so every page examines all of them.
    let mut names = FirstNames::new(start, path.len());
    for at in (0..count).step_by(SEARCH_STEP) {
        let store = shared.store();
        // While the lock was released, the znode may have been deleted and recreated with a different ACL.
        let Some(node) = store.tree.get(path).filter(|node| node.stat().czxid == stat.czxid) else { break };
        node.children_from(at).take(SEARCH_STEP).for_each(|child| names.offer(child.name()));
    }
    let children = ChildPage {
        skipped: names.skipped,
        has_more: names.next_page.is_some(),
        children: names.page.into_iter().filter_map(|name| child(shared, caller, path, name)).collect(),
    };
    ZnodeView::Shown { stat, owner, data, acl: visible_acl.unwrap_or_default(), children }
}

fn child(shared: &Shared, caller: &TreeReader<'_>, parent: &str, name: String) -> Option<Child> {
    let store = shared.store();
    let path = format!("{}/{name}", parent.trim_end_matches('/'));
    let node = store.tree.get(&path)?;
    let summary = caller.may(&path, node.acl(), OpCode::GetData).then(|| ChildSummary {
        bytes: node.data_len() as u64,
        children: node.child_count() as u64,
        owner: node.owner(),
    });
    Some(Child { name, summary })
}

/// Collects one page of the smallest names from `start` on. Names may be offered in any order.
struct FirstNames<'a> {
    start: Bound<&'a str>,
    /// Length of the parent's path. It counts toward the page size once per child, because each child's link
    /// contains it.
    parent_bytes: usize,
    /// Number of names that belong to earlier pages.
    skipped: u64,
    page: BTreeSet<String>,
    page_bytes: usize,
    /// The smallest name that does not fit on the page.
    next_page: Option<String>,
}

impl<'a> FirstNames<'a> {
    fn new(start: Bound<&'a str>, parent_bytes: usize) -> FirstNames<'a> {
        FirstNames { start, parent_bytes, skipped: 0, page: BTreeSet::new(), page_bytes: 0, next_page: None }
    }

    fn offer(&mut self, name: &str) {
        let is_earlier = match self.start {
            Bound::Included(first) => name < first,
            Bound::Excluded(last) => name <= last,
            Bound::Unbounded => false,
        };
        if is_earlier {
            self.skipped += 1;
            return;
        }
        if self.next_page.as_deref().is_some_and(|next| name >= next) || !self.page.insert(name.to_owned()) {
            return;
        }
        self.page_bytes += self.parent_bytes + name.len();
        // Evict the largest names until the page fits. One name always stays, however long it is, so that
        // paging makes progress.
        while self.page.len() > CONSOLE_PAGE_ROWS
            || (self.page.len() > 1 && self.page_bytes > CONSOLE_LIST_BYTES)
        {
            self.next_page = self.page.pop_last();
            self.page_bytes -= self.parent_bytes + self.next_page.as_ref().map_or(0, String::len);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_have_every_name_once_and_in_order() {
        for parent_bytes in [1, CONSOLE_LIST_BYTES / 7] {
            let names: Vec<String> = (0..333).map(|n| format!("{:03}", n * 100 % 333)).collect();
            let mut seen: Vec<String> = Vec::new();
            while seen.len() < names.len() {
                let mut first =
                    FirstNames::new(Bound::Excluded(seen.last().map_or("", String::as_str)), parent_bytes);
                names.iter().for_each(|name| first.offer(name));
                assert!(
                    (1..=CONSOLE_PAGE_ROWS).contains(&first.page.len())
                        && first.page_bytes <= CONSOLE_LIST_BYTES
                );
                assert_eq!(first.skipped, seen.len() as u64);
                assert_eq!(first.next_page.is_some(), seen.len() + first.page.len() < names.len());
                let page = first.page;
                seen.extend(page);
            }
            assert!(seen.iter().cloned().eq((0..333).map(|n| format!("{n:03}"))));
        }
    }
}
