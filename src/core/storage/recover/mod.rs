//! Recovery at startup: loads the newest valid snapshot and replays the log after it.
//!
//! Recovery has two phases. The first ([`examine`]) reads the files, builds the database and decides whether
//! the history is complete. The second removes the remains of interrupted writes and syncs the files.
//!
//! # Invariants
//!
//! * The first phase does not change any file, so a start that is refused because of damage leaves the files
//!   as they were.
//! * The recovered history is durable when [`recover`] returns. This needs a sync, because a killed process
//!   may have left records that exist only in the page cache.
//! * The recovered history includes every transaction that a damaged snapshot contained. Otherwise recovery fails.
//! * The snapshots and logs are the truth. If they are valid but end earlier than Oxkeeper's own files say, they are
//!   loaded, and the result is marked as doubtful.

mod check;
mod older;
mod open;
mod repair;
mod replay;

pub use check::precheck_dirs;
pub use check::{check_restore_finished, lock_dirs};
pub use older::{forget_longer_history, history_metadata_files, record_longer_history, recorded_last};
pub use open::{RecoveredStorage, recover};
pub use replay::LogWriter;

use super::epoch::Epochs;
use super::error::{Notice, Result, StorageError, StorageErrorKind};
use super::log::index::LogIndex;
use super::log::read::SegmentReader;
use super::log::write::LogRules;
use super::mark::{MarkFiles, MarkSet};
use super::names::{self, Dirs, SegmentFile, SnapshotFile};
use super::snapshot::{SnapshotInfo, SnapshotVisitor, ZxidDigest, looks_valid, read_snapshot};
use super::space::SpaceThresholds;
use crate::config::settings::{self, Compression};
use crate::disk::Disk;
use crate::limits::SNAPSHOT_CANDIDATES;
use crate::storage::side_files::SideFiles;
use crate::txn::Record;
use crate::types::{Zxid, mutant};

/// The configuration settings that affect storage.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StorageRules {
    pub log: LogRules,
    /// `snapshot.compression.method`: how new snapshots are compressed.
    pub compression: Compression,
    /// `serializeLastProcessedZxid.enabled`: whether snapshots end with the last processed zxid.
    pub serialize_last_zxid: bool,
    /// `snapshot.trust.empty`: whether logs without any snapshot are accepted.
    pub trust_empty_snapshot: bool,
    /// `datadir.autocreate`: whether missing data directories are created.
    pub datadir_autocreate: bool,
    /// `db.autocreate`: whether a server without any data may start with an empty database.
    pub db_autocreate: bool,
    /// `selfRepair`: whether a member with damaged files starts without a database and fetches one from the
    /// leader.
    pub self_repair: bool,
    /// The thresholds at which the disk counts as full.
    pub room: SpaceThresholds,
}

impl StorageRules {
    /// Extracts the rules from the server's settings.
    pub fn of(s: &settings::StorageSettings) -> StorageRules {
        StorageRules {
            log: LogRules {
                pre_alloc_size: s.pre_alloc_size,
                size_limit: s.txn_log_size_limit,
                force_sync: s.force_sync,
            },
            compression: s.snapshot_compression,
            serialize_last_zxid: s.serialize_last_processed_zxid,
            trust_empty_snapshot: s.snapshot_trust_empty,
            datadir_autocreate: s.datadir_autocreate,
            db_autocreate: s.db_autocreate,
            self_repair: s.self_repair,
            room: SpaceThresholds::default(),
        }
    }
}

impl Default for StorageRules {
    fn default() -> StorageRules {
        StorageRules::of(&settings::StorageSettings::default())
    }
}

/// The encoded parts of a snapshot of an empty database.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct EmptySnapshot {
    /// The encoded sessions and ACL table.
    pub head: Vec<u8>,
    /// The encoded nodes, followed by the end marker.
    pub nodes: Vec<u8>,
    /// The digest trailer, if digests are enabled.
    pub digest: Option<ZxidDigest>,
}

/// Builds the in-memory database from the snapshot and the transactions that recovery reads.
pub trait DatabaseLoader: SnapshotVisitor {
    /// Called before a snapshot is read. If a snapshot turns out to be damaged, this is called again for an
    /// older one, so it must discard everything loaded so far.
    fn begin(&mut self, snapshot: &SnapshotFile);
    /// Called after the whole snapshot has been read and its checksums verified. Returning an error rejects
    /// the snapshot as damaged.
    fn loaded(&mut self, info: &SnapshotInfo) -> std::result::Result<(), Self::Error>;
    /// Called if there is no snapshot. Initializes an empty database and returns it in encoded form.
    fn fresh(&mut self) -> EmptySnapshot;
    /// Shows an encoded transaction that the snapshot already includes. These precede the first call of `txn`.
    fn covered(&mut self, _zxid: Zxid, _transaction: &[u8]) {}
    /// Applies the next transaction after the snapshot. An error is reported as damage to the log.
    fn txn(&mut self, record: Record) -> std::result::Result<(), Self::Error>;
}

/// The result of the first, read-only phase of recovery.
pub struct Examined {
    /// The snapshot that was loaded, if there was one.
    pub snapshot: Option<SnapshotInfo>,
    /// The last zxid of the database.
    pub last: Zxid,
    /// Number of transactions replayed after the snapshot.
    pub replayed: u64,
    /// The highest zxid that the server is known to have had, if that is after `last`.
    pub previous_last: Option<Zxid>,
    /// Describes a log that was loaded although the beginning of the history may be missing.
    pub partial_log: Option<String>,
    /// Messages for the server log.
    pub notices: Vec<Notice>,
    /// The file of `snapshot`.
    pub file: Option<SnapshotFile>,
    replay: replay::Replay,
    marks: Option<MarkSet>,
    /// The zxid of a snapshot whose installation was interrupted and has to be completed.
    installed: Option<Zxid>,
    /// The encoded empty database, if there is no snapshot.
    fresh: Option<EmptySnapshot>,
}

impl Examined {
    /// Returns the name of a damaged segment that the snapshot has made unnecessary.
    pub fn unneeded_log(&self) -> Option<Zxid> {
        self.replay.segments.iter().find(|s| s.tail == replay::Tail::Damaged).map(|s| s.name)
    }
}

/// Runs the first phase of recovery: loads the database and checks the files, without changing them.
pub fn examine<D: Disk, L: DatabaseLoader>(
    disk: &D,
    dirs: &Dirs,
    rules: &StorageRules,
    loader: &mut L,
) -> Result<Examined> {
    examine_and_index(disk, dirs, rules, loader, &LogIndex::default())
}

/// Like [`examine`], for the files of a server that is running.
pub fn examine_live<D: Disk, L: DatabaseLoader>(
    disk: &D,
    dirs: &Dirs,
    rules: &StorageRules,
    loader: &mut L,
) -> Result<Examined> {
    let marks = MarkFiles::load(disk, dirs);
    examine_against(disk, dirs, rules, loader, &LogIndex::default(), marks, LogWriter::Running)
}

/// Like [`examine`], but also adds the positions of the records to `index`.
pub(super) fn examine_and_index<D: Disk, L: DatabaseLoader>(
    disk: &D,
    dirs: &Dirs,
    rules: &StorageRules,
    loader: &mut L,
    index: &LogIndex,
) -> Result<Examined> {
    examine_against(disk, dirs, rules, loader, index, MarkFiles::load(disk, dirs), LogWriter::Stopped)
}

/// Like [`examine_and_index`], but checks the files against `marks` instead of the marks on disk.
pub fn examine_against<D: Disk, L: DatabaseLoader>(
    disk: &D,
    dirs: &Dirs,
    rules: &StorageRules,
    loader: &mut L,
    index: &LogIndex,
    mut marks: Option<MarkSet>,
    writer: LogWriter,
) -> Result<Examined> {
    let mut notices = Vec::new();
    // Like the marks, this is read before the logs, to which a running server may be appending.
    let committed = SideFiles::new(disk, dirs).committed();
    let installed = interrupted_install(disk, dirs, marks.as_ref())?;
    let mut found = load_snapshot(disk, dirs, installed, loader, &mut notices)?;
    // A server creates a missing directory before it gets here, but the offline commands do not.
    let has_log_dir = disk.exists(&dirs.log()).unwrap_or(true);
    let mut logs = if has_log_dir { names::logs(disk, &dirs.log())? } else { Vec::new() };
    // The previous run crashed after renaming a leader's snapshot into place, but before it finished removing
    // the old history. The remaining logs and segment marks belong to that history and must be ignored.
    if let Some(z) = installed {
        notices.push(Notice::info(format!(
            "the installation of snapshot {z} was interrupted; completing it now"
        )));
        logs.clear();
        let (number, doubtful) = marks.map_or((0, false), |m| (m.number, m.doubtful));
        marks = Some(MarkSet { number, floor: z, doubtful, ..MarkSet::default() });
    }
    let partial_log = match found.info {
        Some(_) => None,
        None => check_logs_without_snapshot(dirs, rules, &logs)?,
    };
    let fresh = found.info.is_none().then(|| loader.fresh());
    let base = found.info.map(|i| i.zxid);
    let expected = replay::SegmentExpectations {
        marks: marks.as_ref(),
        pre_alloc_size: rules.log.pre_alloc_size,
        writer,
    };
    let replay = replay::replay(disk, base, &logs, expected, loader, index, &mut notices)?;
    // The replay has shown that the remaining records have no gaps. These checks detect data that is missing
    // without leaving a visible gap.
    let reached = check_damaged_snapshot_is_reached(&found, replay.last);
    let judged = reached.and_then(|()| check_skipped_snapshots(disk, &found, &logs, replay.last));
    // If an I/O error made a snapshot unreadable, report that error instead. A failing disk has to be
    // replaced, whatever else is wrong.
    judged.map_err(|e| found.io_error.take().unwrap_or(e))?;
    let last = replay.last;
    let replayed = replay.delivered;
    // ZooKeeper may have truncated the history legitimately since the marks were written, but not its committed part.
    let floor = marks.as_ref().filter(|m| replay.marks_apply || m.doubtful).map(|m| m.floor);
    let mut recorded = floor.max(committed);
    if found.info.is_none() && logs.is_empty() {
        recorded = extent_of_removed_history(disk, dirs, recorded);
    }
    let previous_last = recorded.filter(|zxid| *zxid > last && !mutant::on("damage-cut"));
    notices.extend(previous_last.map(|previous| {
        Notice::info(format!(
            "history was durable up to {previous}, but the snapshots and logs only reach {last}"
        ))
    }));
    let SnapshotSearch { info: snapshot, file, .. } = found;
    Ok(Examined {
        snapshot,
        last,
        replayed,
        previous_last,
        partial_log,
        notices,
        file,
        replay,
        marks,
        installed,
        fresh,
    })
}

/// Returns how far the history of a server without any snapshot or log once reached.
///
/// If the epoch files are gone too, the server starts as a new one. Otherwise `currentEpoch` would let it vote as if
/// it still had the history of that epoch's leader. Without a `recorded` zxid, the start of that epoch is returned.
fn extent_of_removed_history<D: Disk>(disk: &D, dirs: &Dirs, recorded: Option<Zxid>) -> Option<Zxid> {
    let epoch =
        Epochs::read_current(disk, dirs).filter(|epoch| *epoch > 0 && !mutant::on("bare-epoch-trusted"))?;
    Some(recorded.filter(|zxid| *zxid > Zxid::ZERO).unwrap_or(Zxid::new(epoch, 0)))
}

/// Returns the zxid of a snapshot whose installation was interrupted after its commit point, which is the
/// rename to its final name.
///
/// If the marks record an installation but no such snapshot exists, the old history is still valid and the
/// result is `None`.
fn interrupted_install<D: Disk>(disk: &D, dirs: &Dirs, marks: Option<&MarkSet>) -> Result<Option<Zxid>> {
    let Some(zxid) = marks.and_then(|m| m.installing) else { return Ok(None) };
    let there = names::snapshots(disk, &dirs.snap())?.iter().any(|s| s.zxid == zxid);
    Ok(there.then_some(zxid))
}

/// Decides whether `logs` may be replayed onto an empty tree. Returns a warning if that may not yield the whole history.
///
/// A server writes `snapshot.0` before its first log, so logs without a snapshot normally mean that snapshots were
/// lost. Only ZooKeeper 3.4 and older leave such a directory legitimately. Their log may begin in a later epoch if
/// the earlier ones had no transactions, but a log whose predecessors were deleted looks the same.
fn check_logs_without_snapshot(
    dirs: &Dirs,
    rules: &StorageRules,
    logs: &[SegmentFile],
) -> Result<Option<String>> {
    let Some(oldest) = logs.first() else { return Ok(None) };
    if !rules.trust_empty_snapshot {
        return Err(no_snapshot(dirs));
    }
    if oldest.begins_history() {
        return Ok(None);
    }
    let message = format!(
        "there is no snapshot, and the oldest log {} does not begin with the first transaction, so znodes may be missing",
        oldest.path.display()
    );
    if !rules.self_repair {
        return Ok(Some(message));
    }
    let remedy = "let the other members elect a leader, or restore a snapshot; if no member has more data, set \
        selfRepair=false for one start to serve what the log contains; nothing was changed";
    Err(StorageError { message, remedy: remedy.into(), ..no_snapshot(dirs) })
}

fn no_snapshot(dirs: &Dirs) -> StorageError {
    let log = dirs.log();
    let message = if dirs.are_separate() {
        format!("{} has transaction logs, but {} has no valid snapshot", log.display(), dirs.snap().display())
    } else {
        format!("{} has transaction logs but no valid snapshot", log.display())
    };
    StorageError {
        kind: StorageErrorKind::Damage,
        message,
        remedy: "check dataDir and dataLogDir, or restore a snapshot; if you are upgrading from ZooKeeper \
             3.4 (and only then), set snapshot.trust.empty=true for one start; nothing was changed"
            .into(),
        location: None,
    }
}

/// The result of searching for a usable snapshot.
#[derive(Default)]
struct SnapshotSearch {
    info: Option<SnapshotInfo>,
    file: Option<SnapshotFile>,
    /// Newer snapshots that were skipped because they are damaged or unreadable, newest first. Snapshots that
    /// were never completely written are not included.
    damaged: Vec<SnapshotFile>,
    /// The first I/O error that made one of those snapshots unreadable.
    io_error: Option<StorageError>,
}

/// Loads the newest usable snapshot into `loader`. If `newest` is set, snapshots with a greater zxid are
/// ignored.
fn load_snapshot<D: Disk, L: DatabaseLoader>(
    disk: &D,
    dirs: &Dirs,
    newest: Option<Zxid>,
    loader: &mut L,
    notices: &mut Vec<Notice>,
) -> Result<SnapshotSearch> {
    let mut found = SnapshotSearch::default();
    let mut first_error = None;
    let candidates = names::snapshots(disk, &dirs.snap())?;
    let candidates = candidates.into_iter().filter(|s| newest.is_none_or(|n| s.zxid <= n));
    for snapshot in candidates.take(SNAPSHOT_CANDIDATES) {
        match load_one(disk, &snapshot, loader) {
            Ok(None) => {
                notices.push(Notice::info(format!(
                    "skipping the incomplete snapshot {}",
                    snapshot.path.display()
                )));
            }
            Ok(Some(info)) => {
                found.info = Some(info);
                found.file = Some(snapshot);
                return Ok(found);
            }
            Err(e) if e.kind == StorageErrorKind::Bug => return Err(e),
            // An older snapshot can replace the unusable one if the logs contain the transactions between the
            // two. The caller checks that after the replay.
            Err(e) => {
                notices.push(Notice::info(format!("a snapshot cannot be used, trying an older one: {e}")));
                if matches!(e.kind, StorageErrorKind::Failed | StorageErrorKind::Descriptors) {
                    found.io_error.get_or_insert_with(|| e.clone());
                }
                first_error.get_or_insert(e);
                found.damaged.push(snapshot);
            }
        }
    }
    // No snapshot could be loaded. If any was damaged, the server had data and must not be treated as a new,
    // empty one.
    match found.io_error.take().or(first_error) {
        Some(e) => Err(e),
        None => Ok(found),
    }
}

/// Loads one snapshot. Returns `None` if the file was never completely written.
fn load_one<D: Disk, L: DatabaseLoader>(
    disk: &D,
    snapshot: &SnapshotFile,
    loader: &mut L,
) -> Result<Option<SnapshotInfo>> {
    if !looks_valid(disk, &snapshot.path, snapshot.compression)? {
        return Ok(None);
    }
    loader.begin(snapshot);
    let info = read_snapshot(disk, snapshot, loader)?;
    let reported = loader.loaded(&info);
    reported.map_err(|e| StorageError::damage(&snapshot.path, 0, Some(info.zxid), e.to_string()))?;
    Ok(Some(info))
}

fn check_damaged_snapshot_is_reached(found: &SnapshotSearch, last: Zxid) -> Result<()> {
    if let Some(s) = found.damaged.first().filter(|s| s.zxid > last) {
        let what =
            format!("the newest snapshot is damaged, and the older snapshots and the logs only reach {last}");
        return Err(StorageError::damage(&s.path, 0, Some(s.zxid), what));
    }
    Ok(())
}

/// Checks that the logs contain the last transaction of each damaged snapshot that was skipped.
///
/// A snapshot can include transactions that the local log never had: it may have come from a leader, or it
/// may include transactions that were applied before they reached the local disk. The replay does not notice
/// such a gap if the next record starts a new epoch, because that record may follow any earlier zxid.
fn check_skipped_snapshots<D: Disk>(
    disk: &D,
    found: &SnapshotSearch,
    logs: &[SegmentFile],
    last: Zxid,
) -> Result<()> {
    let behind = found.damaged.iter().filter(|s| s.zxid <= last && !mutant::on("damaged-snapshot-skipped"));
    for s in behind {
        if !logs_contain(disk, logs, s.zxid)? {
            let what =
                "the snapshot is damaged, and the logs do not contain the transactions needed to rebuild it";
            return Err(StorageError::damage(&s.path, 0, Some(s.zxid), what));
        }
    }
    Ok(())
}

/// Returns whether the transaction `zxid` is in the logs.
///
/// A zxid with counter 0 marks the start of an epoch and is never logged. For such a zxid it is enough that
/// an earlier segment exists, which shows that no installed snapshot has replaced the logs.
fn logs_contain<D: Disk>(disk: &D, logs: &[SegmentFile], zxid: Zxid) -> Result<bool> {
    let Some(log) = names::logs_after(logs, zxid).first().filter(|l| l.first <= zxid) else {
        return Ok(false);
    };
    if zxid.counter() == 0 {
        return Ok(true);
    }
    let mut reader = SegmentReader::open(disk, &log.path)?;
    while let Some(entry) = reader.next_entry()? {
        if entry.zxid == zxid {
            return Ok(true);
        }
    }
    Ok(false)
}
