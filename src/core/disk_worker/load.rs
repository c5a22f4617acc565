//! Loads a server's state from its data directories at startup.
//!
//! The storage layer reads the newest usable snapshot and replays the log, and this module builds the tree
//! and the sessions from those records. The result contains only what the storage layer reports as durable.

use super::exact::ExactFrom;
use crate::disk::{Disk, Durable};
use crate::limits::WINDOW_BYTES;
use crate::lineage::{
    Authorship, Fingerprint, Lineage, LineageTracker, Readability, ReadableHistory, SeenChanges,
};
use crate::member::Integrity;
use crate::replica::{DigestDifference, Divergence, Rebuild, RebuildError, RecoveredDatabase, TreeCheck};
use crate::storage::ZxidDigest;
use crate::storage::names::{self, SnapshotFile};
use crate::storage::recover::recover;
use crate::storage::side_files::{SideFiles, sync_lineage, write_lineage};
use crate::storage::{
    Database, DatabaseLoader, Dirs, EmptySnapshot, Epochs, Notice, Result, Severity, SnapshotInfo,
    SnapshotVisitor, Storage, StorageError, StorageRules,
};
use crate::tree::{Spawn, TreeConfig};
use crate::txn::snapshot::{SnapshotHead, SnapshotNode};
use crate::txn::{DIGEST_VERSION, Record, kind};
use crate::types::{StatPersisted, Zxid};
use crate::zab::{DurableState, Proposal};
use std::collections::VecDeque;

/// Number of znodes or transactions between two progress updates during startup. This is a few tens of
/// milliseconds of work.
const PROGRESS_EVERY: u64 = 1 << 16;

/// The database that was recovered at startup.
pub struct LoadedDatabase<D: Disk> {
    /// The tree and the sessions.
    pub recovered: RecoveredDatabase,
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
    /// Set if the tree still differs from the last digest in the log, and Oxkeeper has computed that digest.
    pub divergence: Option<Divergence>,
    pub(crate) tree_check: TreeCheck,
    /// What can be read of a member's files, if they are too damaged to use.
    pub(crate) readable: Option<ReadableHistory>,
    pub lineage: LineageTracker,
}

impl<D: Disk> LoadedDatabase<D> {
    /// Returns whether the database was loaded although the beginning of its history may be missing.
    pub fn may_be_incomplete(&self) -> bool {
        self.notices.iter().any(|notice| notice.severity == Severity::Error)
    }
}

/// The state of an ensemble member that was recovered at startup.
pub struct MemberFiles<D: Disk> {
    /// The database and its storage.
    pub start: LoadedDatabase<D>,
    /// The epoch files, ready to be updated.
    pub epochs: Epochs<D>,
    /// The durable values of `acceptedEpoch`, `currentEpoch` and the last logged zxid.
    pub durable_state: DurableState,
    /// The last transactions that were replayed after the snapshot, oldest first.
    pub window: Vec<Proposal>,
    /// The reason why the files are unusable, if they are. The member then starts without a history, and the
    /// files stay untouched until it has found a leader.
    pub damage: Option<StorageError>,
}

impl<D: Disk> MemberFiles<D> {
    /// Returns the condition of the files, which determines whether the member may vote.
    pub(crate) fn integrity(&self) -> Integrity {
        match (self.start.storage.database(), &self.damage) {
            (Database::Missing, Some(_)) => Integrity::Damaged,
            (Database::Missing, None) => Integrity::Missing,
            (Database::Present, _) if self.start.doubtful => Integrity::Doubtful,
            (Database::Present, _) if self.start.divergence.is_some() => Integrity::Diverged,
            (Database::Present, _) => Integrity::Intact,
        }
    }
}

/// The progress of loading the database.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LoadProgress {
    /// The number of znodes read from the snapshot so far.
    Znodes(u64),
    /// The snapshot is loaded, and replaying the log starts.
    Loaded,
    /// The number of transactions replayed so far.
    Transactions(u64),
}

/// Rebuilds the tree and the sessions from a snapshot and the log, and retains the last few transactions.
pub(super) struct DiskLoader<'a> {
    rebuild: Rebuild,
    spawn: Spawn,
    window: VecDeque<Proposal>,
    /// The total size of `window`, which is at most [`WINDOW_BYTES`].
    window_bytes: usize,
    stored_lineage: Lineage,
    is_lineage_outdated: bool,
    /// The latest zxid in the znodes of the snapshot.
    last_change: Zxid,
    seen_changes: SeenChanges,
    /// The transactions in the log that lead up to the snapshot.
    covered: LineageTracker,
    lineage: LineageTracker,
    /// The maximum number of transactions in `window`.
    window_limit: usize,
    /// The zxid from which a snapshot received from a leader is exact, if that was recorded.
    pub(super) exact: Option<ExactFrom>,
    /// The number of znodes read while the snapshot is loading, and then the number of transactions replayed.
    count: u64,
    /// Called periodically with the progress.
    on_progress: Option<&'a mut dyn FnMut(LoadProgress)>,
}

impl<'a> DiskLoader<'a> {
    pub(super) fn new(tree: TreeConfig, keep: usize, spawn: Spawn) -> DiskLoader<'a> {
        DiskLoader {
            rebuild: Rebuild::new(tree),
            spawn,
            stored_lineage: Lineage::default(),
            is_lineage_outdated: false,
            last_change: Zxid::ZERO,
            seen_changes: SeenChanges::default(),
            covered: LineageTracker::default(),
            lineage: LineageTracker::default(),
            window: VecDeque::new(),
            window_bytes: 0,
            window_limit: keep,
            exact: None,
            count: 0,
            on_progress: None,
        }
    }

    /// Counts one znode or transaction, and reports the progress at regular intervals.
    fn count_record(&mut self, progress: fn(u64) -> LoadProgress) {
        self.count += 1;
        if self.count.is_multiple_of(PROGRESS_EVERY)
            && let Some(notify) = &mut self.on_progress
        {
            notify(progress(self.count));
        }
    }

    pub(super) fn ends_in_mismatch(&self, authorship: Authorship) -> bool {
        self.rebuild.divergence(authorship).is_some()
    }

    pub(super) fn finish(self) -> (RecoveredDatabase, Vec<Proposal>) {
        let bytes: usize = self.window.iter().map(|txn| txn.bytes.len()).sum();
        assert_eq!(bytes, self.window_bytes, "the size of the window is accounted for");
        (self.rebuild.finish(), self.window.into())
    }
}

/// Returns the last transaction that has changed a znode or its children. `/zookeeper/config` can have the zxid that
/// starts an epoch, which is not a transaction.
fn last_change_of(stat: &StatPersisted) -> Zxid {
    [stat.mzxid, stat.pzxid]
        .map(Zxid)
        .into_iter()
        .filter(|zxid| zxid.counter() != 0)
        .fold(Zxid::ZERO, Zxid::max)
}

impl SnapshotVisitor for DiskLoader<'_> {
    type Error = RebuildError;

    fn head(&mut self, head: SnapshotHead) -> std::result::Result<(), RebuildError> {
        self.rebuild.head(head);
        Ok(())
    }

    fn node(&mut self, node: &SnapshotNode<'_>) -> std::result::Result<(), RebuildError> {
        self.count_record(LoadProgress::Znodes);
        self.last_change = self.last_change.max(last_change_of(&node.stat));
        self.seen_changes.record(Zxid(node.stat.czxid), node.stat.ctime);
        self.seen_changes.record(Zxid(node.stat.mzxid), node.stat.mtime);
        self.rebuild.node(node)
    }
}

impl DatabaseLoader for DiskLoader<'_> {
    fn begin(&mut self, _: &SnapshotFile) {
        // Recovery may try several snapshots, so anything left from an earlier attempt is discarded.
        self.rebuild.begin_snapshot();
        self.rebuild.use_thread(self.spawn);
        self.last_change = Zxid::ZERO;
        self.seen_changes = SeenChanges::default();
        self.window.clear();
        self.window_bytes = 0;
        self.count = 0;
    }

    fn loaded(&mut self, info: &SnapshotInfo) -> std::result::Result<(), RebuildError> {
        // A fuzzy snapshot from a ZooKeeper leader is exact only from a later transaction onward. If that
        // transaction was recorded for this snapshot, its digest replaces the one in the trailer.
        let exact = self.exact.filter(|exact| exact.snapshot == info.zxid).map(|exact| exact.digest);
        let trailer = exact.or(info.digest).map(|d| (d.zxid, d.version, d.digest));
        self.rebuild.end_snapshot(info.zxid, trailer)?;
        self.lineage = LineageTracker::recovered(self.stored_lineage.clone(), info.zxid, self.last_change);
        self.lineage.set_seen_changes(self.seen_changes);
        if self.is_lineage_outdated {
            self.lineage.forget_stored_spans();
        }
        self.count = 0;
        if let Some(notify) = &mut self.on_progress {
            notify(LoadProgress::Loaded);
        }
        Ok(())
    }

    fn fresh(&mut self) -> EmptySnapshot {
        let (head, nodes, digest) = self.rebuild.fresh();
        // Before the first transaction, the digest trailer contains a zero zxid and a zero digest, as in
        // ZooKeeper.
        let digest = digest.map(|_| ZxidDigest { zxid: Zxid::ZERO, version: DIGEST_VERSION, digest: 0 });
        EmptySnapshot { head, nodes, digest }
    }

    fn covered(&mut self, zxid: Zxid, transaction: &[u8]) {
        self.rebuild.covered(zxid, transaction);
        let kind = kind::of_encoded(transaction).unwrap_or_default();
        self.covered.append(zxid, Fingerprint::of_encoded(transaction), kind);
        if zxid == self.lineage.lineage().last() {
            self.lineage.set_covered(std::mem::take(&mut self.covered));
        }
    }

    fn txn(&mut self, record: Record) -> std::result::Result<(), RebuildError> {
        self.count_record(LoadProgress::Transactions);
        self.rebuild.apply(&record);
        let header = &record.header;
        self.lineage.append(
            header.zxid,
            Fingerprint::new(header.client_id, header.cxid, header.time),
            header.kind,
        );
        if self.window_limit > 0 {
            let mut bytes = record.to_bytes();
            bytes.shrink_to_fit();
            self.window_bytes += bytes.len();
            self.window.push_back(Proposal { zxid: record.header.zxid, bytes: bytes.into() });
            while (self.window.len() > self.window_limit || self.window_bytes > WINDOW_BYTES)
                && let Some(oldest) = self.window.pop_front()
            {
                self.window_bytes -= oldest.bytes.len();
            }
        }
        Ok(())
    }
}

/// Recovers the database from `dirs`.
pub fn start<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    rules: &StorageRules,
    tree: TreeConfig,
) -> Result<LoadedDatabase<D>> {
    start_with_progress(disk, dirs, rules, tree, &mut |_| ())
}

/// Like [`start`], and calls `notify` periodically with the progress.
pub fn start_with_progress<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    rules: &StorageRules,
    tree: TreeConfig,
    notify: &mut dyn FnMut(LoadProgress),
) -> Result<LoadedDatabase<D>> {
    let load = DiskLoader { on_progress: Some(notify), ..DiskLoader::new(tree, 0, D::spawn_loader) };
    let rules = StorageRules { self_repair: false, ..rules.clone() };
    let mut start = load_database(disk, dirs, &rules, load).map_err(|failure| failure.error)?.start;
    // No other server can have what a standalone server lacks.
    if start.storage.previous_last().is_some() {
        start.storage.clear_doubtful()?;
    }
    Ok(start)
}

/// Recovers the state of an ensemble member from `dirs`: the database, the epochs, and up to `window` of the
/// last transactions.
pub fn start_member<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    rules: &StorageRules,
    tree: TreeConfig,
    window: usize,
) -> Result<MemberFiles<D>> {
    start_member_with_progress(disk, dirs, rules, tree, window, &mut |_| ())
}

/// Like [`start_member`], and calls `notify` periodically with the progress.
pub fn start_member_with_progress<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    rules: &StorageRules,
    tree: TreeConfig,
    window: usize,
    notify: &mut dyn FnMut(LoadProgress),
) -> Result<MemberFiles<D>> {
    match open_member(disk, dirs, rules, tree, window, notify) {
        // With `selfRepair`, damaged files do not prevent the start, because the member can get the data from
        // a leader.
        Err(failure) if rules.self_repair && failure.error.is_damage() => {
            start_damaged_member(disk, dirs, rules, tree, *failure)
        }
        opened => opened.map_err(|failure| failure.error),
    }
}

/// Why the files cannot be used, and how far they were read before that turned out.
struct LoadFailure {
    error: StorageError,
    replayed: LineageTracker,
    readability: Readability,
}

impl LoadFailure {
    fn after(replayed: &LineageTracker, readability: Readability, error: StorageError) -> Box<LoadFailure> {
        Box::new(LoadFailure { error, replayed: replayed.clone(), readability })
    }

    /// Adds what the side files and the names of the files show about the rest of the history.
    fn readable_history<D: Disk>(self, disk: &D, dirs: &Dirs) -> ReadableHistory {
        let LoadFailure { replayed, readability, .. } = self;
        let side_files = SideFiles::new(disk, dirs);
        let mut stored = side_files.lineage();
        let mut committed = side_files.committed().unwrap_or_default();
        // ZooKeeper may have replaced the history that these records describe.
        if side_files.is_lineage_outdated(&stored) {
            stored = Lineage::default();
            committed = Zxid::ZERO;
        }
        let recorded = stored.last().max(committed);
        let last = replayed.lineage().last();
        let log = match readability {
            Readability::Partial if recorded > last => replayed.extended(stored, recorded),
            Readability::Partial if last == Zxid::ZERO => replayed.extended(stored, newest_name(disk, dirs)),
            Readability::Partial | Readability::Whole => replayed,
        };
        let committed = Some(committed).filter(|zxid| *zxid <= log.lineage().last()).unwrap_or_default();
        ReadableHistory { log, committed, readability }
    }
}

/// Returns the highest zxid in the name of a snapshot or a log.
fn newest_name<D: Disk>(disk: &D, dirs: &Dirs) -> Zxid {
    let snapshots = names::snapshots(disk, &dirs.snap()).unwrap_or_default();
    let logs = names::logs(disk, &dirs.log()).unwrap_or_default();
    snapshots.iter().map(|file| file.zxid).chain(logs.iter().map(|log| log.first)).max().unwrap_or_default()
}

/// Starts a member with an empty database, leaving its damaged files in place. The member neither votes nor
/// counts toward a quorum until a leader has sent it a history.
fn start_damaged_member<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    rules: &StorageRules,
    tree: TreeConfig,
    failure: LoadFailure,
) -> Result<MemberFiles<D>> {
    let damage = failure.error.clone();
    let (storage, evidence) = Storage::with_damaged_files(disk, dirs, rules, damage.clone())?;
    let mut load = DiskLoader::new(tree, 0, D::spawn_loader);
    // This builds an empty tree in memory. The snapshot of that tree is not written, because nothing may be
    // written until the damaged files have been moved aside.
    let _unwritten = load.fresh();
    let (recovered, window) = load.finish();
    let epochs = Epochs::unknown(disk, dirs, &evidence);
    let (current, accepted) = epochs.durable();
    let last = storage.last();
    let durable = Durable::new(last, &evidence);
    let start = LoadedDatabase {
        recovered,
        storage,
        last,
        durable,
        doubtful: false,
        snapshot: None,
        replayed: 0,
        notices: Vec::new(),
        differences: Vec::new(),
        divergence: None,
        tree_check: TreeCheck::Undecided,
        readable: Some(failure.readable_history(disk, dirs)),
        lineage: LineageTracker::default(),
    };
    let durable_state = DurableState { last_zxid: durable, current_epoch: current, accepted_epoch: accepted };
    Ok(MemberFiles { start, epochs, durable_state, window, damage: Some(damage) })
}

fn open_member<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    rules: &StorageRules,
    tree: TreeConfig,
    window: usize,
    notify: &mut dyn FnMut(LoadProgress),
) -> std::result::Result<MemberFiles<D>, Box<LoadFailure>> {
    let load = DiskLoader { on_progress: Some(notify), ..DiskLoader::new(tree, window, D::spawn_loader) };
    let DatabaseWithWindow { start, window } = load_database(disk, dirs, rules, load)?;
    let epochs = Epochs::load(disk, dirs, start.last)
        .map_err(|e| LoadFailure::after(&start.lineage, Readability::Whole, e))?;
    let (current, accepted) = epochs.durable();
    let durable_state =
        DurableState { last_zxid: start.durable, current_epoch: current, accepted_epoch: accepted };
    Ok(MemberFiles { start, epochs, durable_state, window, damage: None })
}

struct DatabaseWithWindow<D: Disk> {
    start: LoadedDatabase<D>,
    window: Vec<Proposal>,
}

fn load_database<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    rules: &StorageRules,
    mut load: DiskLoader<'_>,
) -> std::result::Result<DatabaseWithWindow<D>, Box<LoadFailure>> {
    load.exact = ExactFrom::load(disk, dirs);
    let side_files = SideFiles::new(disk, dirs);
    let stored = side_files.lineage();
    let is_outdated = stored != Lineage::default() && side_files.is_lineage_outdated(&stored);
    load.is_lineage_outdated = is_outdated;
    load.stored_lineage = stored.clone();
    let found = recover(disk, dirs, rules, &mut load)
        .map_err(|e| LoadFailure::after(&load.lineage, Readability::Partial, e))?;
    // If recovery has completed an interrupted installation, the lineage belonged to the replaced history.
    let mut lineage = if side_files.lineage() == stored {
        std::mem::take(&mut load.lineage)
    } else {
        LineageTracker::at_snapshot(Lineage::ending_at(found.last), found.last)
    };
    lineage.set_previous_last(found.storage.previous_last());
    let authorship = side_files.authorship(found.last);
    lineage.set_authorship(authorship);
    if is_outdated {
        write_lineage(disk, &dirs.snap(), lineage.lineage())
            .and_then(|()| sync_lineage(disk, &dirs.snap()))
            .map_err(|e| LoadFailure::after(&lineage, Readability::Whole, e))?;
    }
    let divergence = load.rebuild.divergence(authorship).cloned();
    let tree_check = load.rebuild.check(authorship);
    let differences = load.rebuild.differences().to_vec();
    let (recovered, window) = load.finish();
    let start = LoadedDatabase {
        recovered,
        storage: found.storage,
        last: found.last,
        durable: found.durable,
        doubtful: found.doubtful,
        snapshot: found.snapshot,
        replayed: found.replayed,
        notices: found.notices,
        differences,
        divergence,
        tree_check,
        readable: None,
        lineage,
    };
    Ok(DatabaseWithWindow { start, window })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_of_the_configuration_is_no_change_and_hides_none() {
        let (change, version) = (Zxid::new(1, 20), Zxid::new(2, 0));
        let config = StatPersisted { mzxid: version.0, ..StatPersisted::default() };
        assert_eq!(last_change_of(&config), Zxid::ZERO);
        assert_eq!(last_change_of(&StatPersisted { pzxid: change.0, ..config }), change);

        // This is what a release up to 0.6.0 has stored, and sends as a leader.
        let mut stored = crate::lineage::Lineage::default();
        stored.record_change(version);
        assert!(!stored.has_never_changed());
        let recovered = LineageTracker::recovered(stored, Zxid::new(2, 5), change);
        assert_eq!(recovered.lineage().last_change(), change);
    }
}
