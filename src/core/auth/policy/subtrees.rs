//! Finds the policies that apply to a path.

use crate::config::access::{Policy, PolicyMode};
use crate::types::path::{is_at_or_below, split};
use crate::types::perms;
use foldhash::fast::FixedState;
use std::collections::{BTreeMap, HashMap};

/// The root of a policy, and the znodes below it that no deeper policy covers. Policies are given by their index.
#[derive(Clone, Debug, Default)]
pub(super) struct Subtree {
    pub root: String,
    /// The innermost policy that is enforced.
    pub enforced: Option<usize>,
    /// The policy in report mode that would take its place if it were enforced.
    pub reported: Option<usize>,
    /// Whether another subtree begins below the root.
    pub has_nested: bool,
}

impl Subtree {
    /// Whether no policy objects to a read by a client with these `permissions` under each policy.
    pub(super) fn is_readable(&self, permissions: &[u8]) -> bool {
        let permits = |policy: usize| i32::from(permissions[policy]) & perms::READ != 0;
        self.enforced.is_none_or(permits) && self.reported.is_none_or(permits)
    }
}

#[derive(Debug, Default)]
pub(super) struct Subtrees {
    /// Sorted by root, so that a subtree comes after those that contain it.
    all: Vec<Subtree>,
    by_root: HashMap<Box<[u8]>, usize, FixedState>,
    /// The number of components of the deepest root. It bounds the cost of a lookup.
    depth: usize,
}

impl Subtrees {
    pub(super) fn new(policies: &[Policy]) -> Subtrees {
        let mut roots: BTreeMap<&str, Subtree> = BTreeMap::new();
        for (index, policy) in policies.iter().enumerate() {
            for path in &policy.paths {
                let subtree = roots.entry(path).or_default();
                match policy.mode {
                    PolicyMode::Enforce => subtree.enforced = Some(index),
                    PolicyMode::Report => subtree.reported = Some(index),
                }
            }
        }
        let mut subtrees = Subtrees::default();
        for (root, mut subtree) in roots {
            if let Some((outer, _)) = split(root).and_then(|(parent, _)| subtrees.find(parent.as_bytes())) {
                subtrees.all[outer].has_nested = true;
                subtree.enforced = subtree.enforced.or(subtrees.all[outer].enforced);
            }
            subtrees.depth = subtrees.depth.max(root.matches('/').count());
            subtrees.by_root.insert(root.as_bytes().into(), subtrees.all.len());
            subtrees.all.push(Subtree { root: root.to_owned(), ..subtree });
        }
        subtrees
    }

    /// Returns the subtree that contains `path`, and its index. The path need not be valid.
    #[inline]
    pub(super) fn find(&self, path: &[u8]) -> Option<(usize, &Subtree)> {
        let mut innermost = self.all.first().filter(|first| first.root == "/").map(|whole| (0, whole));
        let mut end = 0;
        for _ in 0..self.depth {
            let Some(rest) = path.get(end + 1..) else { break };
            end += 1 + rest.iter().position(|byte| *byte == b'/').unwrap_or(rest.len());
            if let Some(&index) = self.by_root.get(&path[..end]) {
                innermost = Some((index, &self.all[index]));
                if !self.all[index].has_nested {
                    break;
                }
            }
        }
        innermost
    }

    #[inline]
    pub(super) fn get(&self, index: usize) -> Option<&Subtree> {
        self.all.get(index)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Subtree> {
        self.all.iter()
    }

    /// Returns the roots that are `path` or its descendants.
    pub(super) fn roots_below<'a>(&'a self, path: &'a str) -> impl Iterator<Item = &'a str> {
        self.roots_with_prefix(path).filter(move |root| is_at_or_below(root, path))
    }

    pub(super) fn roots_with_prefix<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a str> {
        let first = self.all.partition_point(|subtree| subtree.root.as_str() < prefix);
        self.all[first..]
            .iter()
            .map(|subtree| subtree.root.as_str())
            .take_while(move |root| root.starts_with(prefix))
    }
}
