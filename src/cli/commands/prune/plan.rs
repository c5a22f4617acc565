//! Finds the children of a parent whose whole subtrees are stale.
//!
//! A stat dates the creation of a znode and its last write, but gives only a zxid for the last deletion of a
//! child. The directory of a busy lock therefore has old timestamps. Zxids grow with time, so a deletion is
//! known to be old if its zxid is not after the *horizon*: the highest zxid seen with an old timestamp.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::Serialize;

use super::undo::EarlierRuns;
use crate::acl::text::is_masked;
use crate::client::Blocking;
use crate::common::error::CommandError;
use crate::common::limits::{PRUNE_EXAMPLES, WALK_AHEAD};
use crate::common::pacer::Pacer;
use crate::common::progress::Progress;
use crate::ensemble::walking::{FetchedZnode, Walk, WalkOptions};
use crate::types::Stat;
use crate::types::path::is_at_or_below;

/// The reason why a child is not deleted.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, thiserror::Error)]
#[serde(rename_all = "camelCase")]
pub(super) enum KeepReason {
    #[error("changed recently")]
    Recent,
    #[error("ephemeral, or with an ephemeral descendant")]
    Ephemeral,
    #[error("a descendant was deleted, possibly recently; --ignore-deletions disregards that")]
    UndatedDeletion,
    #[error("changed while this command ran")]
    Changed,
    #[error("not permitted to read, save or delete the subtree; authenticate as its owner or the super user")]
    Denied,
    #[error("listed in --spare")]
    Spared,
    #[error("not listed in --only")]
    NotListed,
    #[error(
        "YARN, HDFS, HBase, Hive or Kafka may still use old znodes here; name the unused ones with --only, as \
         incidents.md in the manual describes"
    )]
    Unconfirmed,
}

/// The children that are kept for one reason.
#[derive(Default, Serialize)]
pub(super) struct KeptChildren {
    pub count: u64,
    pub examples: Vec<String>,
}

impl KeptChildren {
    pub(super) fn add(&mut self, path: &str) {
        self.count += 1;
        if self.examples.len() < PRUNE_EXAMPLES {
            self.examples.push(path.to_owned());
        }
    }
}

pub(super) type KeptByReason = BTreeMap<KeepReason, KeptChildren>;

/// A znode to delete, with the parts of its stat that reveal a later change.
pub(super) struct PlannedZnode {
    pub path: Box<str>,
    pub mzxid: i64,
    pub pzxid: i64,
    pub version: i32,
    pub aversion: i32,
    pub data_len: usize,
}

/// Decides which subtrees are stale.
pub(super) struct Criteria<'a> {
    /// Changes at or after this time are recent.
    pub cutoff_ms: i64,
    pub ignore_deletions: bool,
    pub earlier: &'a EarlierRuns,
}

/// The subtrees to delete.
#[derive(Default)]
pub(super) struct Plan {
    znodes: Vec<PlannedZnode>,
    /// The position of each subtree in `znodes`. Parents come before their children.
    subtrees: Vec<Range<usize>>,
    /// The positions of the roots of the stale subtrees that stay as [`KeepReason::Unconfirmed`].
    unconfirmed: Vec<usize>,
    pub horizon: i64,
}

impl Plan {
    /// Walks the descendants of `parent`. Returns the plan, and the children that are not in it.
    pub(super) fn make(
        session: &Blocking,
        parent: &str,
        criteria: &Criteria<'_>,
        pacer: &mut Pacer,
    ) -> Result<(Plan, KeptByReason), CommandError> {
        let mut plan = Plan { horizon: criteria.earlier.horizon, ..Plan::default() };
        let mut kept = KeptByReason::new();
        let mut progress = Progress::on_terminal();
        let mut walk = Walk::new(session, parent, WalkOptions { data: false });
        if let Some(top) = walk.step()? {
            plan.extend_horizon(&top.stat, criteria);
        }
        let mut seen = 0u64;
        let mut paced = 0;
        let mut next = walk.step()?;
        while let Some(root) = next.as_ref().map(|znode| znode.path.clone()) {
            let start = plan.znodes.len();
            let mut reason = None;
            // The walk omits znodes that it may not read, which shows in the numbers of children.
            let mut missing = 1;
            let forbidden = walk.forbidden;
            while let Some(znode) = next.take_if(|znode| is_at_or_below(&znode.path, &root)) {
                missing += znode.stat.num_children - 1;
                reason = reason.or_else(|| keep_reason(&znode, criteria));
                plan.extend_horizon(&znode.stat, criteria);
                plan.push(znode);
                seen += 1;
                progress.count(seen, "znodes examined");
                if walk.requested - paced >= WALK_AHEAD {
                    pacer.wait(walk.requested - paced);
                    paced = walk.requested;
                }
                next = walk.step()?;
            }
            let cause = if walk.forbidden > forbidden { KeepReason::Denied } else { KeepReason::Changed };
            match reason.or((missing != 0).then_some(cause)) {
                _ if root == "/zookeeper" => plan.znodes.truncate(start),
                Some(reason) => {
                    kept.entry(reason).or_default().add(&root);
                    plan.znodes.truncate(start);
                }
                None => plan.subtrees.push(start..plan.znodes.len()),
            }
        }
        if walk.forbidden > 0 {
            // The walk only counts unreadable znodes, so the number of affected children is an estimate.
            let denied = kept.entry(KeepReason::Denied).or_default();
            denied.count = denied.count.max(walk.forbidden);
        }
        if !criteria.ignore_deletions {
            plan.keep_undated(criteria.earlier, &mut kept);
        }
        Ok((plan, kept))
    }

    /// Returns the znodes of each subtree, with its root first.
    pub(super) fn subtrees(&self) -> impl Iterator<Item = &[PlannedZnode]> {
        self.subtrees.iter().map(|range| &self.znodes[range.clone()])
    }

    /// Removes the subtrees for which `keep_reason` returns a reason, and adds them to `kept`.
    pub(super) fn narrow(
        &mut self,
        kept: &mut KeptByReason,
        keep_reason: impl Fn(&[PlannedZnode]) -> Option<KeepReason>,
    ) {
        self.subtrees.retain(|range| {
            let Some(reason) = keep_reason(&self.znodes[range.clone()]) else { return true };
            kept.entry(reason).or_default().add(&self.znodes[range.start].path);
            if reason == KeepReason::Unconfirmed {
                self.unconfirmed.push(range.start);
            }
            false
        });
    }

    /// Returns the stale children that are deleted only if the operator names them.
    pub(super) fn unconfirmed(&self) -> impl Iterator<Item = &str> {
        self.unconfirmed.iter().map(|&root| &*self.znodes[root].path)
    }

    fn push(&mut self, znode: FetchedZnode) {
        let Stat { mzxid, pzxid, version, aversion, data_length, .. } = znode.stat;
        let data_len = usize::try_from(data_length).unwrap_or(0);
        self.znodes.push(PlannedZnode { path: znode.path.into(), mzxid, pzxid, version, aversion, data_len });
    }

    fn extend_horizon(&mut self, stat: &Stat, criteria: &Criteria<'_>) {
        for (zxid, time) in [(stat.czxid, stat.ctime), (stat.mzxid, stat.mtime)] {
            if time < criteria.cutoff_ms {
                self.horizon = self.horizon.max(zxid);
            }
        }
    }

    /// Removes the subtrees with a deletion after the horizon, except those that an earlier run left unfinished.
    fn keep_undated(&mut self, earlier: &EarlierRuns, kept: &mut KeptByReason) {
        let horizon = self.horizon;
        self.narrow(kept, |znodes| {
            let root = &znodes[0];
            let is_stale = znodes.iter().all(|znode| znode.pzxid <= horizon)
                || earlier.begun.get(&*root.path) == Some(&root.mzxid);
            (!is_stale).then_some(KeepReason::UndatedDeletion)
        });
    }
}

fn keep_reason(znode: &FetchedZnode, criteria: &Criteria<'_>) -> Option<KeepReason> {
    if znode.stat.ephemeral_owner != 0 {
        Some(KeepReason::Ephemeral)
    } else if znode.stat.ctime.max(znode.stat.mtime) >= criteria.cutoff_ms {
        Some(KeepReason::Recent)
    } else {
        // An ACL with a masked digest could not be brought back.
        znode.acl.iter().any(|acl| is_masked(&acl.id.scheme, &acl.id.id)).then_some(KeepReason::Denied)
    }
}
