//! From directories to a running node's state.
//!
//! # Invariants
//!
//! * The state is what the storage says is durable, nothing else.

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

/// What a start found.
pub struct Start<D: Disk> {
    /// Tree and sessions.
    pub recovered: Recovered,
    /// Goes on behind them.
    pub storage: Storage<D>,
    /// The last zxid; zero if the database is empty or [missing](Storage::database).
    pub last: Zxid,
    /// The proof of it.
    pub durable: Durable<Zxid>,
    /// More may have been promised: a member learns from a leader before it votes.
    pub doubtful: bool,
    /// The snapshot it started from.
    pub snapshot: Option<SnapshotInfo>,
    /// Transactions replayed behind it.
    pub replayed: u64,
    /// What an operator may want to know.
    pub notices: Vec<Notice>,
    /// Where recorded digests differ from the rebuilt state.
    pub differences: Vec<DigestDifference>,
}

/// What the start of a member found.
pub struct MemberFiles<D: Disk> {
    /// The database and its storage.
    pub start: Start<D>,
    /// Goes on behind the promises.
    pub epochs: Epochs<D>,
    /// What this member holds durably.
    pub promises: Promises,
    /// The last transactions of the log behind the snapshot, oldest first.
    pub window: Vec<Proposal>,
    /// Why the files cannot be used: the member begins without a history, and they are left as they are for now.
    pub damage: Option<StorageError>,
}

impl<D: Disk> MemberFiles<D> {
    /// The condition of the files, which decides whether the member may vote.
    pub fn integrity(&self) -> Integrity {
        match (self.start.storage.database(), &self.damage) {
            (Database::Missing, Some(_)) => Integrity::Damaged,
            (Database::Missing, None) => Integrity::Missing,
            (Database::Present, _) if self.start.doubtful => Integrity::Doubtful,
            (Database::Present, _) => Integrity::Intact,
        }
    }
}

/// How far a start is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Progress {
    /// So many znodes of the snapshot are read.
    Znodes(u64),
    /// The snapshot is loaded; what comes behind is the log.
    Loaded,
    /// So many transactions behind it are replayed.
    Transactions(u64),
}

/// Rebuilds the state, and keeps the last few transactions as they came.
pub(super) struct Load<'a> {
    rebuild: Rebuild,
    window: VecDeque<Record>,
    /// So many at most.
    keep: usize,
    /// From where on a snapshot is exact that a leader sent.
    pub(super) exact: Option<ExactFrom>,
    /// Znodes, then transactions.
    count: u64,
    /// Told now and then.
    told: Option<&'a mut dyn FnMut(Progress)>,
}

impl<'a> Load<'a> {
    pub(super) fn new(tree: TreeConfig, keep: usize) -> Load<'a> {
        Load { rebuild: Rebuild::new(tree), window: VecDeque::new(), keep, exact: None, count: 0, told: None }
    }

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
        self.rebuild.begin_snapshot();
        self.window.clear();
        self.count = 0;
    }

    fn loaded(&mut self, info: &SnapshotInfo) -> std::result::Result<(), String> {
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
        // Before the first transaction the trailer says nothing, as in Java.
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

/// Recovers the state from `dirs`.
pub fn start<D: Disk>(disk: &D, dirs: &Dirs, rules: &Rules, tree: TreeConfig) -> Result<Start<D>> {
    start_told(disk, dirs, rules, tree, &mut |_| ())
}

/// The same; `told` hears how far it is.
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

/// Recovers the state of a member from `dirs`, with what it has promised and its last transactions,
/// `window` at most.
pub fn start_member<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    rules: &Rules,
    tree: TreeConfig,
    window: usize,
) -> Result<MemberFiles<D>> {
    start_member_told(disk, dirs, rules, tree, window, &mut |_| ())
}

/// The same; `told` hears how far it is.
pub fn start_member_told<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    rules: &Rules,
    tree: TreeConfig,
    window: usize,
    told: &mut dyn FnMut(Progress),
) -> Result<MemberFiles<D>> {
    match open_member(disk, dirs, rules, tree, window, told) {
        Err(damage) if rules.self_repair && damage.is_damage() => {
            start_beside_damage(disk, dirs, rules, tree, damage)
        }
        opened => opened,
    }
}

/// A member without a history: it neither votes nor counts before a leader has sent it one.
fn start_beside_damage<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    rules: &Rules,
    tree: TreeConfig,
    damage: StorageError,
) -> Result<MemberFiles<D>> {
    let (storage, evidence) = Storage::beside_damage(disk, dirs, rules, damage.clone())?;
    let mut load = Load::new(tree, 0);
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
