//! Loads a server's state from its data directories at startup.
//!
//! The storage layer reads the newest usable snapshot and replays the log, and this module builds the tree
//! and the sessions from those records. The result contains only what the storage layer reports as durable.

use super::exact::ExactFrom;
use crate::disk::{Disk, Durable};
use crate::limits::PROGRESS_EVERY;
use crate::replica::member::Integrity;
use crate::replica::{DigestDifference, Rebuild, Recovered};
use crate::storage::ZxidDigest;
use crate::storage::names::SnapshotFile;
use crate::storage::{
    Database, Dirs, Epochs, Fresh, Loader, Notice, Result, Rules, SnapshotInfo, SnapshotVisitor, Storage,
    StorageError, recover,
};
use crate::tree::TreeConfig;
use crate::txn::snapshot::{SnapshotHead, SnapshotNode};
use crate::txn::{DIGEST_VERSION, Record};
use crate::types::Zxid;
use crate::zab::{Promises, Proposal};
use std::collections::VecDeque;

/// The database that was recovered at startup.
pub struct Start<D: Disk> {
    /// The tree and the sessions.
    pub recovered: Recovered,
    /// The storage, ready to append after the last recovered transaction.
    pub storage: Storage<D>,
    /// The last zxid, or zero if the database is empty or [missing](Storage::database).
    pub last: Zxid,
    /// The same zxid, with the proof that it is durable.
    pub durable: Durable<Zxid>,
    /// Whether acknowledged transactions may have been lost from the end of the log. If so, a member waits
    /// for a leader before it votes.
    pub doubtful: bool,
    /// The snapshot that was loaded.
    pub snapshot: Option<SnapshotInfo>,
    /// The number of transactions that were replayed after the snapshot.
    pub replayed: u64,
    /// Findings of the recovery that should be logged for the operator.
    pub notices: Vec<Notice>,
    /// The places where a recorded digest does not match the rebuilt tree.
    pub differences: Vec<DigestDifference>,
}

/// The state of an ensemble member that was recovered at startup.
pub struct MemberFiles<D: Disk> {
    /// The database and its storage.
    pub start: Start<D>,
    /// The epoch files, ready to be updated.
    pub epochs: Epochs<D>,
    /// The durable values of `acceptedEpoch`, `currentEpoch` and the last logged zxid.
    pub promises: Promises,
    /// The last transactions that were replayed after the snapshot, oldest first.
    pub window: Vec<Proposal>,
    /// The reason why the files are unusable, if they are. The member then starts without a history, and the
    /// files stay untouched until it has found a leader.
    pub damage: Option<StorageError>,
}

impl<D: Disk> MemberFiles<D> {
    /// Returns the condition of the files, which determines whether the member may vote.
    pub fn integrity(&self) -> Integrity {
        match (self.start.storage.database(), &self.damage) {
            (Database::Missing, Some(_)) => Integrity::Damaged,
            (Database::Missing, None) => Integrity::Missing,
            (Database::Present, _) if self.start.doubtful => Integrity::Doubtful,
            (Database::Present, _) => Integrity::Intact,
        }
    }
}

/// The progress of loading the database.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Progress {
    /// The number of znodes read from the snapshot so far.
    Znodes(u64),
    /// The snapshot is loaded, and replaying the log starts.
    Loaded,
    /// The number of transactions replayed so far.
    Transactions(u64),
}

/// Rebuilds the tree and the sessions from a snapshot and the log, and retains the last few transactions.
pub(super) struct Load<'a> {
    rebuild: Rebuild,
    window: VecDeque<Record>,
    /// The maximum number of transactions in `window`.
    keep: usize,
    /// The zxid from which a snapshot received from a leader is exact, if that was recorded.
    pub(super) exact: Option<ExactFrom>,
    /// The number of znodes read while the snapshot is loading, and then the number of transactions replayed.
    count: u64,
    /// Called periodically with the progress.
    told: Option<&'a mut dyn FnMut(Progress)>,
}

impl<'a> Load<'a> {
    pub(super) fn new(tree: TreeConfig, keep: usize) -> Load<'a> {
        Load { rebuild: Rebuild::new(tree), window: VecDeque::new(), keep, exact: None, count: 0, told: None }
    }

    /// Counts one znode or transaction, and reports the progress at regular intervals.
    fn counts(&mut self, progress: fn(u64) -> Progress) {
        self.count += 1;
        if self.count.is_multiple_of(PROGRESS_EVERY)
            && let Some(told) = &mut self.told
        {
            told(progress(self.count));
        }
    }

    pub(super) fn finish(self) -> (Recovered, Vec<Proposal>) {
        let proposal = |r: &Record| Proposal { zxid: r.header.zxid, bytes: r.to_bytes().into() };
        (self.rebuild.finish(), self.window.iter().map(proposal).collect())
    }
}

impl SnapshotVisitor for Load<'_> {
    fn head(&mut self, head: SnapshotHead) -> std::result::Result<(), String> {
        self.rebuild.head(head);
        Ok(())
    }

    fn node(&mut self, node: &SnapshotNode<'_>) -> std::result::Result<(), String> {
        self.counts(Progress::Znodes);
        self.rebuild.node(node)
    }
}

impl Loader for Load<'_> {
    fn begin(&mut self, _: &SnapshotFile) {
        // Recovery may try several snapshots, so anything left from an earlier attempt is discarded.
        self.rebuild.begin_snapshot();
        self.window.clear();
        self.count = 0;
    }

    fn loaded(&mut self, info: &SnapshotInfo) -> std::result::Result<(), String> {
        // A fuzzy snapshot from a ZooKeeper leader is exact only from a later transaction onwards. If that
        // transaction was recorded for this snapshot, its digest replaces the one in the trailer.
        let exact = self.exact.filter(|exact| exact.snapshot == info.zxid).map(|exact| exact.digest);
        let trailer = exact.or(info.digest).map(|d| (d.zxid, d.version, d.digest));
        self.rebuild.end_snapshot(info.zxid, trailer)?;
        self.count = 0;
        if let Some(told) = &mut self.told {
            told(Progress::Loaded);
        }
        Ok(())
    }

    fn fresh(&mut self) -> Fresh {
        let (head, nodes, digest) = self.rebuild.fresh();
        // Before the first transaction, the digest trailer contains a zero zxid and a zero digest, as in
        // ZooKeeper.
        let digest = digest.map(|_| ZxidDigest { zxid: Zxid::ZERO, version: DIGEST_VERSION, digest: 0 });
        Fresh { head, nodes, digest }
    }

    fn txn(&mut self, record: Record) -> std::result::Result<(), String> {
        self.counts(Progress::Transactions);
        self.rebuild.apply(&record)?;
        if self.keep > 0 {
            if self.window.len() == self.keep {
                self.window.pop_front();
            }
            self.window.push_back(record);
        }
        Ok(())
    }
}

/// Recovers the database from `dirs`.
pub fn start<D: Disk>(disk: &D, dirs: &Dirs, rules: &Rules, tree: TreeConfig) -> Result<Start<D>> {
    start_told(disk, dirs, rules, tree, &mut |_| ())
}

/// Like [`start`], and calls `told` periodically with the progress.
pub fn start_told<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    rules: &Rules,
    tree: TreeConfig,
    told: &mut dyn FnMut(Progress),
) -> Result<Start<D>> {
    let load = Load { told: Some(told), ..Load::new(tree, 0) };
    begin(disk, dirs, rules, load).map(|begun| begun.start)
}

/// Recovers the state of an ensemble member from `dirs`: the database, the epochs, and up to `window` of the
/// last transactions.
pub fn start_member<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    rules: &Rules,
    tree: TreeConfig,
    window: usize,
) -> Result<MemberFiles<D>> {
    start_member_told(disk, dirs, rules, tree, window, &mut |_| ())
}

/// Like [`start_member`], and calls `told` periodically with the progress.
pub fn start_member_told<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    rules: &Rules,
    tree: TreeConfig,
    window: usize,
    told: &mut dyn FnMut(Progress),
) -> Result<MemberFiles<D>> {
    match open_member(disk, dirs, rules, tree, window, told) {
        // With `selfRepair`, damaged files do not prevent the start, because the member can get the data from
        // a leader.
        Err(damage) if rules.self_repair && damage.is_damage() => {
            start_beside_damage(disk, dirs, rules, tree, damage)
        }
        opened => opened,
    }
}

/// Starts a member with an empty database, leaving its damaged files in place. The member neither votes nor
/// counts towards a quorum until a leader has sent it a history.
fn start_beside_damage<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    rules: &Rules,
    tree: TreeConfig,
    damage: StorageError,
) -> Result<MemberFiles<D>> {
    let (storage, evidence) = Storage::beside_damage(disk, dirs, rules, damage.clone())?;
    let mut load = Load::new(tree, 0);
    // This builds an empty tree in memory. Its snapshot is not written, because nothing may be written until
    // the damaged files have been moved aside.
    let _unwritten = load.fresh();
    let (recovered, window) = load.finish();
    let epochs = Epochs::unknown(disk, dirs, &evidence);
    let (current, accepted) = epochs.promised();
    let last = storage.last();
    let durable = Durable::new(last, &evidence);
    let start = Start {
        recovered,
        storage,
        last,
        durable,
        doubtful: false,
        snapshot: None,
        replayed: 0,
        notices: Vec::new(),
        differences: Vec::new(),
    };
    let promises = Promises { last: durable, current, accepted };
    Ok(MemberFiles { start, epochs, promises, window, damage: Some(damage) })
}

fn open_member<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    rules: &Rules,
    tree: TreeConfig,
    window: usize,
    told: &mut dyn FnMut(Progress),
) -> Result<MemberFiles<D>> {
    let load = Load { told: Some(told), ..Load::new(tree, window) };
    let Begun { start, window } = begin(disk, dirs, rules, load)?;
    let epochs = Epochs::load(disk, dirs, start.last)?;
    let (current, accepted) = epochs.promised();
    let promises = Promises { last: start.durable, current, accepted };
    Ok(MemberFiles { start, epochs, promises, window, damage: None })
}

struct Begun<D: Disk> {
    start: Start<D>,
    window: Vec<Proposal>,
}

fn begin<D: Disk>(disk: &D, dirs: &Dirs, rules: &Rules, mut load: Load<'_>) -> Result<Begun<D>> {
    load.exact = ExactFrom::load(disk, dirs);
    let found = recover(disk, dirs, rules, &mut load)?;
    let differences = load.rebuild.differences().to_vec();
    let (recovered, window) = load.finish();
    let start = Start {
        recovered,
        storage: found.storage,
        last: found.last,
        durable: found.durable,
        doubtful: found.doubtful,
        snapshot: found.snapshot,
        replayed: found.replayed,
        notices: found.notices,
        differences,
    };
    Ok(Begun { start, window })
}
