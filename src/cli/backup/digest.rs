//! Loads a whole tree, and compares it with the digests that its log records.
//!
//! Checksums and zxids cannot show that a history is complete, because the first transaction of an epoch may
//! follow any earlier one. If the logs before an election are missing, only the digests reveal it.
//!
//! ZooKeeper records wrong digests in two known cases. A difference counts only if neither can explain it.

use super::point_in_time::{ReplayRange, for_each_znode};
use crate::common::progress::Progress;
use crate::disk::{Disk, DiskFile as _};
use crate::os::memory;
use crate::storage::StorageError;
use crate::storage::log::walk::walk;
use crate::storage::snapshot::{SnapshotVisitor, read_snapshot};
use crate::tree::{Changes, LoadError, Tree, TreeBuilder, TreeConfig, znode_bytes};
use crate::txn::snapshot::{SnapshotHead, SnapshotNode};
use crate::txn::{DIGEST_VERSION, Record};
use crate::types::Zxid;
use std::ops::ControlFlow;

/// The result of the comparison.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum DigestCheck {
    /// The tree has this digest, as recorded.
    Matches(i64),
    Unverified(Unverified),
    Differs(Mismatch),
}

/// The reason why a tree may be right, but is not known to be.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub(crate) enum Unverified {
    #[error("the files record no digest for it")]
    NoDigest,
    #[error(
        "its digest differs from the recorded one, but ZooKeeper records wrong digests after a write to /"
    )]
    RootWrite,
    #[error(
        "its digest differs from the recorded one, but it has a path that is not ASCII, for which ZooKeeper's \
         digest depends on the locale"
    )]
    NonAsciiPath,
    #[error(
        "its digest differs from the recorded one, but the snapshot was still being written at that point"
    )]
    FuzzySnapshot,
    #[error("there is too little free memory to load it")]
    Memory,
    #[error("it is loaded only when the changes are made")]
    DryRun,
    #[error("--skip-digest-check was given")]
    Skipped,
}

impl Unverified {
    /// Returns the reason, if any, why a command with these options does not load the tree.
    pub(crate) fn by_request(is_skipped: bool, is_dry_run: bool) -> Option<Unverified> {
        is_skipped.then_some(Unverified::Skipped).or(is_dry_run.then_some(Unverified::DryRun))
    }

    pub(crate) fn notice(self) -> String {
        format!("the tree is not verified: {self}")
    }
}

/// The transaction from which on the tree differs from the recorded digests.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "the tree differs from the digests in the log from {zxid} on, so transactions after {previous} are missing, \
     or the snapshot does not belong to this log"
)]
pub(crate) struct Mismatch {
    pub zxid: Zxid,
    /// The transaction or snapshot to which it was applied.
    pub previous: Zxid,
}

/// Loads the state at the end of `range`. A `successor` is a transaction that must directly follow that state.
pub(crate) fn check<D: Disk>(
    disk: &D,
    range: &ReplayRange,
    successor: Option<&Record>,
    progress: &mut Progress,
) -> Result<DigestCheck, StorageError> {
    Ok(check_and_count(disk, range, successor, progress)?.0)
}

/// Like [`check`], but also returns the number of znodes as a server reports it, if the tree fits into memory.
pub(crate) fn check_and_count<D: Disk>(
    disk: &D,
    range: &ReplayRange,
    successor: Option<&Record>,
    progress: &mut Progress,
) -> Result<(DigestCheck, Option<usize>), StorageError> {
    // A server may be running on this host, and even in this control group.
    let budget = (memory::available() / 2).min(memory::limit().bytes / 4);
    let Some(mut replay) = load_snapshot(disk, range, budget, progress)? else {
        return Ok((DigestCheck::Unverified(Unverified::Memory), None));
    };
    let mut applied = 0;
    walk(disk, &range.logs, range.snapshot.zxid, &mut |step| {
        if range.until.is_some_and(|until| step.entry.zxid > until) || replay.tree.footprint() > budget {
            return Ok(ControlFlow::Break(()));
        }
        if step.entry.zxid > range.snapshot.zxid {
            replay.apply(&step.decode(&range.logs[step.segment].path)?);
            applied += 1;
            progress.count(applied, "transactions");
        }
        Ok(ControlFlow::Continue(()))
    })?;
    if replay.tree.footprint() > budget {
        return Ok((DigestCheck::Unverified(Unverified::Memory), None));
    }
    let digest = replay.tree.digest();
    let znodes = replay.tree.node_count();
    if let Some(successor) = successor {
        replay.apply(successor);
    }
    let check = match replay.finish() {
        DigestCheck::Matches(_) => DigestCheck::Matches(digest),
        other => other,
    };
    Ok((check, Some(znodes)))
}

/// Returns `None` if the tree needs more than `budget` bytes.
fn load_snapshot<D: Disk>(
    disk: &D,
    range: &ReplayRange,
    budget: u64,
    progress: &mut Progress,
) -> Result<Option<Replay>, StorageError> {
    let path = &range.snapshot.path;
    let size = disk.open_read(path).and_then(|file| file.len());
    if size.map_err(|e| StorageError::io("cannot read", path, &e))? > budget {
        return Ok(None);
    }
    let builder = Some(TreeBuilder::new(TreeConfig { extended_types: true, ..TreeConfig::default() }));
    let mut loader = Loader { builder, budget, nodes: 0, has_non_ascii_path: false, progress };
    let info = read_snapshot(disk, &range.snapshot, &mut loader)?;
    let Some(builder) = loader.builder else { return Ok(None) };
    let damaged = |e: LoadError| StorageError::damage(path, 0, Some(info.zxid), e.to_string());
    let mut replay = Replay::new(builder.finish(info.zxid).map_err(damaged)?);
    replay.has_had_non_ascii_path = loader.has_non_ascii_path;
    replay.fuzzy_until = info.last_zxid.max(info.digest.map(|d| d.zxid)).unwrap_or_default().max(info.zxid);
    // A trailer with the zxid 0 is a placeholder.
    if let Some(trailer) = info.digest.filter(|d| d.version == DIGEST_VERSION && d.zxid != Zxid::ZERO) {
        replay.compare(Mismatch { zxid: info.zxid, previous: info.zxid }, trailer.digest);
    }
    Ok(Some(replay))
}

/// Builds the tree of a snapshot, and drops it if the budget is used up.
struct Loader<'a> {
    builder: Option<TreeBuilder>,
    budget: u64,
    nodes: u64,
    has_non_ascii_path: bool,
    progress: &'a mut Progress,
}

impl SnapshotVisitor for Loader<'_> {
    type Error = LoadError;

    fn head(&mut self, head: SnapshotHead) -> Result<(), LoadError> {
        if let Some(builder) = &mut self.builder {
            head.acls.into_iter().for_each(|(id, list)| builder.acl(id, list));
        }
        Ok(())
    }

    fn node(&mut self, node: &SnapshotNode<'_>) -> Result<(), LoadError> {
        self.nodes += 1;
        self.progress.count(self.nodes, "znodes");
        self.has_non_ascii_path |= !node.path.is_ascii();
        let name = node.path.rsplit('/').next().unwrap_or_default();
        self.budget = self.budget.saturating_sub(znode_bytes(name.len() + node.data.map_or(0, <[u8]>::len)));
        self.builder.take_if(|_| self.budget == 0);
        self.builder.as_mut().map_or(Ok(()), |builder| builder.node(node))
    }
}

/// A tree, and what the digests so far say about it.
struct Replay {
    tree: Tree,
    result: DigestCheck,
    /// The first difference since a digest last matched, even if it can be explained.
    first_mismatch: Option<Mismatch>,
    fuzzy_until: Zxid,
    /// The last epoch in which `/` may have been written. A leader's error does not outlast its epoch.
    root_written_in: Option<u32>,
    has_had_non_ascii_path: bool,
}

impl Replay {
    fn new(mut tree: Tree) -> Replay {
        tree.ensure_config_node();
        let root = tree.get("/").map(|root| root.persisted()).unwrap_or_default();
        Replay {
            result: DigestCheck::Unverified(Unverified::NoDigest),
            first_mismatch: None,
            fuzzy_until: tree.last_zxid(),
            root_written_in: (root.version != 0 || root.aversion != 0).then(|| tree.last_zxid().epoch()),
            has_had_non_ascii_path: false,
            tree,
        }
    }

    fn apply(&mut self, record: &Record) {
        let at = Mismatch { zxid: record.header.zxid, previous: self.tree.last_zxid() };
        for (_, path) in record.txn.changes() {
            self.has_had_non_ascii_path |= !path.is_ascii();
            if path == "/" {
                self.root_written_in = Some(at.zxid.epoch());
            }
        }
        self.tree.apply(&record.header, &record.txn, &mut Changes::discarding());
        // ZooKeeper logs a failed request without a digest.
        let is_unchanged = record.txn.has_failed() && at.zxid.epoch() == at.previous.epoch();
        match record.digest.filter(|recorded| recorded.version == DIGEST_VERSION) {
            Some(recorded) => self.compare(at, recorded.digest),
            None if is_unchanged || matches!(self.result, DigestCheck::Differs(_)) => {}
            None => self.result = DigestCheck::Unverified(Unverified::NoDigest),
        }
    }

    fn compare(&mut self, at: Mismatch, recorded: i64) {
        if recorded == self.tree.digest() {
            self.first_mismatch = None;
            self.result = DigestCheck::Matches(recorded);
            return;
        }
        if at.zxid <= self.fuzzy_until {
            let why = if self.has_had_non_ascii_path {
                Unverified::NonAsciiPath
            } else {
                Unverified::FuzzySnapshot
            };
            self.result = DigestCheck::Unverified(why);
            return;
        }
        self.first_mismatch.get_or_insert(at);
        self.result = match self.result {
            // A later write cannot explain a difference that was there before it.
            DigestCheck::Differs(_) => return,
            _ if self.root_written_in == Some(at.zxid.epoch()) => {
                DigestCheck::Unverified(Unverified::RootWrite)
            }
            _ if self.has_had_non_ascii_path => DigestCheck::Unverified(Unverified::NonAsciiPath),
            _ => DigestCheck::Differs(at),
        };
    }

    fn finish(self) -> DigestCheck {
        let is_ascii =
            || for_each_znode(&self.tree, &mut |path, _| path.is_ascii().then_some(()).ok_or(())).is_ok();
        match (self.result, self.first_mismatch) {
            // A deleted znode no longer contributes to any digest.
            (DigestCheck::Unverified(Unverified::NonAsciiPath), Some(first)) if is_ascii() => {
                DigestCheck::Differs(first)
            }
            (result, _) => result,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::txn::{CreateTxn, Txn, TxnDigest, TxnHeader, kind};
    use crate::types::Acl;

    /// Replays steps of the form `EPOCH OPERATION PATH DIGEST`.
    fn replay(steps: &[&str]) -> DigestCheck {
        let mut model = Tree::new(TreeConfig::default());
        let mut replay = Replay::new(Tree::new(TreeConfig::default()));
        for (counter, step) in (1..).zip(steps) {
            let words: Vec<&str> = step.split(' ').collect();
            let path = words[2].to_owned();
            let acl = vec![Acl::open()];
            let (kind, txn) = match words[1] {
                "set" => (kind::SET_DATA, Txn::SetData { path, data: None, version: 1 }),
                "delete" => (kind::DELETE, Txn::Delete { path }),
                _ => (
                    kind::CREATE,
                    Txn::Create(CreateTxn { path, data: None, acl, ephemeral: false, parent_cversion: -1 }),
                ),
            };
            let zxid = Zxid::new(words[0].parse().unwrap(), counter);
            let header = TxnHeader { client_id: 1, cxid: 0, zxid, time: 0, kind };
            model.apply(&header, &txn, &mut Changes::discarding());
            let digest = model.digest() + i64::from(words[3] == "wrong");
            let digest = (words[3] != "none").then_some(TxnDigest { version: DIGEST_VERSION, digest });
            replay.apply(&Record { header, txn, digest });
        }
        replay.finish()
    }

    #[test]
    fn only_the_last_digest_verifies_a_tree() {
        assert!(matches!(replay(&["1 create /a wrong", "1 create /b right"]), DigestCheck::Matches(_)));
        let result = replay(&["1 create /a right", "1 create /b none"]);
        assert_eq!(result, DigestCheck::Unverified(Unverified::NoDigest));
    }

    #[test]
    fn zookeepers_wrong_digests_leave_a_tree_unverified() {
        for (steps, why) in [
            (["1 set / right", "1 create /a wrong"], Unverified::RootWrite),
            (["1 create /表 right", "2 create /a wrong"], Unverified::NonAsciiPath),
        ] {
            assert_eq!(replay(&steps), DigestCheck::Unverified(why));
        }
    }

    #[test]
    fn a_cause_that_has_ended_or_comes_later_explains_nothing() {
        for steps in [
            ["1 set / right", "2 create /a wrong"],
            ["1 create /a wrong", "1 set / wrong"],
            ["1 create /a wrong", "1 create /表 wrong"],
            ["1 create /表 right", "1 delete /表 wrong"],
            ["1 create /a wrong", "1 create /b none"],
        ] {
            assert!(matches!(replay(&steps), DigestCheck::Differs(_)), "{steps:?}");
        }
    }
}
