//! The entry point of recovery, and its second phase, which changes the files and opens the storage.

use super::check::{check_dirs, lock_dirs};
use super::replay::Tail;
use super::{DatabaseLoader, EmptySnapshot, Examined, StorageRules, examine_and_index, repair};
use crate::disk::{Disk, Durable};
use crate::storage::error::{Notice, Result, Severity, StorageError};
use crate::storage::log::index::LogIndex;
use crate::storage::mark::{MarkFiles, MarkSet};
use crate::storage::names::Dirs;
use crate::storage::side_files::SideFiles;
use crate::storage::snapshot::{SnapshotInfo, SnapshotWriter};
use crate::storage::store::{Database, Storage};
use crate::storage::{cut, log_witness, replaced, set_aside};
use crate::types::{Zxid, mutant};

/// The result of a successful recovery.
pub struct RecoveredStorage<D: Disk> {
    /// The storage, ready to append after [`RecoveredStorage::last`].
    pub storage: Storage<D>,
    /// The last zxid of the database, or zero if the database is empty or [missing](Storage::database).
    pub last: Zxid,
    /// Proof that [`RecoveredStorage::last`] is durable. A member needs it in order to vote.
    pub durable: Durable<Zxid>,
    /// Whether acknowledged transactions may be missing from the end of the log. If so, the member must
    /// synchronize with a leader before it votes.
    pub doubtful: bool,
    /// The snapshot that was loaded, if there was one.
    pub snapshot: Option<SnapshotInfo>,
    /// Number of transactions replayed after the snapshot.
    pub replayed: u64,
    /// Total size of the log segments that were read, for the metrics.
    pub log_bytes: u64,
    /// Messages for the server log.
    pub notices: Vec<Notice>,
}

/// Loads the database into `loader`, repairs the effects of a crash, and opens the storage
/// (`FileTxnSnapLog.restore`).
pub fn recover<D: Disk, L: DatabaseLoader>(
    disk: &D,
    dirs: &Dirs,
    rules: &StorageRules,
    loader: &mut L,
) -> Result<RecoveredStorage<D>> {
    check_dirs(disk, dirs, rules)?;
    lock_dirs(disk, dirs)?;
    // Finish any interrupted move of damaged files first, because a half-moved directory could look like a
    // valid but shorter history. A member that has set files aside has lost data, so it must not create an
    // empty database and vote with it.
    let relearns = set_aside::resume(disk, dirs)?;
    let rules = StorageRules { db_autocreate: rules.db_autocreate && !relearns, ..rules.clone() };
    log_witness::check(disk, dirs)?;
    let index = LogIndex::default();
    let examined = examine_and_index(disk, dirs, &rules, loader, &index)?;
    let recovered = finish_recovery(disk, dirs, &rules, examined, index)?;
    // The previous run installed the leader's snapshot, but crashed before it removed the `relearn` marker
    // (see `set_aside`).
    if relearns && recovered.storage.database() == Database::Present {
        set_aside::remove_marker(disk, dirs)?;
    }
    Ok(recovered)
}

/// Runs the second phase of recovery: applies the repairs that the first phase identified, syncs the files,
/// and opens the storage.
///
/// A crash at any point is safe, because the next recovery repeats the remaining steps.
fn finish_recovery<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    rules: &StorageRules,
    mut x: Examined,
    index: LogIndex,
) -> Result<RecoveredStorage<D>> {
    let mut set = x.marks.take().unwrap_or_default();
    if x.replay.doubtful {
        // Store the flag before the log is truncated below. A truncated log looks intact, so with the
        // opposite order, a crash between the two steps would leave the next recovery with no reason to set
        // the flag.
        set.doubtful = true;
        store_marks(disk, dirs, &mut set)?;
        save_damaged_tails(disk, dirs, &mut x)?;
    }
    let Examined { snapshot, last, replayed, previous_last, mut notices, .. } = x;
    // `installing` is cleared even if the installation never reached its rename. This server may later write a
    // snapshot of its own with the same zxid, and the next recovery would then discard valid logs.
    let was_installing = x.installed.is_some() || set.installing.is_some();
    let MarkSet { floor: stored_floor, doubtful: was_doubtful, .. } = set;
    let (mut set, synced) = repair::repair_files(disk, dirs, &x.replay, x.file.as_ref(), set, &mut notices)?;
    let is_emptied = x.fresh.is_some() && x.replay.segments.is_empty();
    let doubtful = previous_last.is_some() || (set.doubtful && !is_emptied);
    set.doubtful = doubtful;
    // With `forceSync=no`, the operator has accepted that a power failure shortens the log, but not that it
    // leaves nothing.
    set.floor = previous_last.filter(|_| rules.log.force_sync || last == Zxid::ZERO).unwrap_or(last);
    // Move the old history while the marks on disk still record the installation, so that after a crash
    // here the next recovery repeats the move.
    if let Some(z) = x.installed {
        replaced::set_aside(disk, dirs, z)?;
    }
    // The records of files that are gone must not outlast the creation of an empty database.
    let are_outdated = stored_floor > last || was_doubtful != doubtful || previous_last.is_some();
    if was_installing || (are_outdated && !mutant::on("marks-outlive-files")) {
        store_marks(disk, dirs, &mut set)?;
    }
    SideFiles::new(disk, dirs).forget_commits_after(last)?;
    let mut database = Database::Present;
    match x.fresh {
        Some(fresh) if is_emptied => database = start_fresh(disk, dirs, rules, &fresh)?,
        // There are logs but no snapshot, which `snapshot.trust.empty` allowed. Write the empty snapshot that
        // the logs start from, so that later starts do not need the setting.
        Some(fresh) => write_empty(disk, dirs, rules, &fresh)?,
        None => {}
    }
    // Remove `initialize` only after the empty snapshot is durable. In the opposite order a crash could leave
    // neither.
    repair::remove_initialize(disk, dirs)?;
    if database == Database::Present {
        let mut marks = MarkFiles::new(disk.clone(), dirs.clone(), set);
        log_witness::record(disk, dirs, &mut marks)?;
        set = marks.set().clone();
    }
    let log_bytes = x.replay.segments.iter().map(|s| s.len).sum();
    let storage = Storage::new(disk.clone(), dirs.clone(), rules.clone(), set, index, last, database);
    // Records that are cut off the log normally belong to an interrupted write, which was never acknowledged. If that
    // is in doubt, everything that recovery has done to the files deserves a warning.
    if doubtful {
        notices.iter_mut().for_each(|notice| notice.severity = notice.severity.max(Severity::Warning));
    }
    notices.extend(x.partial_log.map(|partial| Notice {
        severity: Severity::Error,
        text: format!(
            "{partial}; loading it because of snapshot.trust.empty; restore a snapshot unless the tree is complete"
        ),
    }));
    let durable = Durable::new(last, &synced);
    Ok(RecoveredStorage { storage, last, durable, doubtful, snapshot, replayed, log_bytes, notices })
}

fn store_marks<D: Disk>(disk: &D, dirs: &Dirs, set: &mut MarkSet) -> Result<()> {
    let mut marks = MarkFiles::new(disk.clone(), dirs.clone(), set.clone());
    marks.sync()?;
    set.clone_from(marks.set());
    Ok(())
}

fn save_damaged_tails<D: Disk>(disk: &D, dirs: &Dirs, x: &mut Examined) -> Result<()> {
    for segment in x.replay.segments.iter().filter(|segment| segment.tail == Tail::Torn) {
        let saved = cut::save_damaged(disk, dirs, &segment.path, segment.end, x.last, &mut x.notices);
        x.notices.push(Notice::info(match saved {
            Ok(path) => {
                format!("a copy of the bytes removed from the end of the log is saved in {}", path.display())
            }
            // The server must be able to start on a full disk, so it continues without the copy.
            Err(e) if e.is_full() => {
                format!("cannot save a copy of the bytes removed from the end of the log: {e}")
            }
            Err(e) => return Err(e),
        }));
    }
    Ok(())
}

/// Handles a server that has neither snapshots nor logs. Writes `snapshot.0` if `db.autocreate` or the file
/// `initialize` allows an empty database, and otherwise reports the database as missing.
fn start_fresh<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    rules: &StorageRules,
    fresh: &EmptySnapshot,
) -> Result<Database> {
    let path = dirs.initialize();
    let asked = disk.exists(&path).map_err(|e| StorageError::io("cannot check for", &path, &e))?;
    if !asked && !rules.db_autocreate && !mutant::on("emptied-disk-trusted") {
        return Ok(Database::Missing);
    }
    write_empty(disk, dirs, rules, fresh)?;
    Ok(Database::Present)
}

/// Writes `snapshot.0`, the snapshot of the empty database from which the first log starts.
fn write_empty<D: Disk>(disk: &D, dirs: &Dirs, rules: &StorageRules, fresh: &EmptySnapshot) -> Result<()> {
    let mut writer = SnapshotWriter::begin(disk, &dirs.snap(), Zxid::ZERO, &fresh.head, rules.compression)?;
    writer.chunk(&fresh.nodes)?;
    writer.finish(fresh.digest, rules.serialize_last_zxid.then_some(Zxid::ZERO)).map(drop)
}
