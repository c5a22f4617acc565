//! The entry point of recovery, and its second phase, which changes the files and opens the storage.

use super::check::{check_dirs, lock_dirs};
use super::{DatabaseLoader, EmptySnapshot, Examined, StorageRules, examine_and_index, repair};
use crate::disk::{Disk, Durable};
use crate::storage::error::{Notice, Result, StorageError};
use crate::storage::log::index::LogIndex;
use crate::storage::mark::MarkFiles;
use crate::storage::names::Dirs;
use crate::storage::snapshot::{SnapshotInfo, SnapshotWriter};
use crate::storage::store::{Database, Storage};
use crate::storage::{committed, cut, log_witness, replaced, set_aside};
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
    x: Examined,
    index: LogIndex,
) -> Result<RecoveredStorage<D>> {
    let Examined { snapshot, last, replayed, mut notices, .. } = x;
    let mut known = x.marks;
    let asked_to_install = x.installed.is_some() || known.as_ref().is_some_and(|m| m.installing.is_some());
    if x.replay.doubtful {
        // Store the flag before the log is truncated below. A truncated log looks intact, so with the
        // opposite order, a crash between the two steps would leave the next recovery with no reason to set
        // the flag.
        let mut marks = MarkFiles::new(disk.clone(), dirs.clone(), known.unwrap_or_default());
        marks.change(|m| m.doubtful = true);
        marks.sync()?;
        known = Some(marks.set().clone());
        for segment in x.replay.segments.iter().filter(|segment| segment.torn) {
            match cut::save_damaged(disk, dirs, &segment.path, segment.end, last) {
                Ok(path) => notices.push(Notice(format!(
                    "a copy of the bytes removed from the end of the log is saved in {}",
                    path.display()
                ))),
                // The server must be able to start on a full disk, so it continues without the copy.
                Err(e) if e.is_full() => notices.push(Notice(format!(
                    "cannot save a copy of the bytes removed from the end of the log: {e}"
                ))),
                Err(e) => return Err(e),
            }
        }
    }
    let doubtful = known.as_ref().is_some_and(|m| m.doubtful);
    let (mut set, synced) =
        repair::repair_files(disk, dirs, &x.replay, x.file.as_ref(), known, &mut notices)?;
    set.doubtful = doubtful;
    // Move the old history while the marks on disk still record the installation, so that after a crash
    // here the next recovery repeats the move.
    if let Some(z) = x.installed {
        replaced::set_aside(disk, dirs, z)?;
    }
    if asked_to_install {
        // Clear `installing` in both copies of the marks, even if the installation never reached its rename.
        // This server may later write a snapshot of its own with the same zxid, and the next recovery would
        // then discard valid logs.
        let mut marks = MarkFiles::new(disk.clone(), dirs.clone(), set);
        marks.sync()?;
        set = marks.set().clone();
    }
    let mut database = Database::Present;
    match x.fresh {
        Some(fresh) if x.replay.segments.is_empty() => database = start_fresh(disk, dirs, rules, &fresh)?,
        // There are logs but no snapshot, which `snapshot.trust.empty` allowed. Write the empty snapshot that
        // the logs start from, so that later starts do not need the setting.
        Some(fresh) => write_empty(disk, dirs, rules, &fresh)?,
        None => {}
    }
    // Remove `initialize` only after the empty snapshot is durable. In the opposite order a crash could leave
    // neither.
    repair::remove_initialize(disk, dirs)?;
    // A recorded commit point beyond the end of the log refers to files that have since been replaced.
    committed::remove_if_after(disk, dirs, last)?;
    if database == Database::Present {
        let mut marks = MarkFiles::new(disk.clone(), dirs.clone(), set);
        log_witness::record(disk, dirs, &mut marks)?;
        set = marks.set().clone();
    }
    let log_bytes = x.replay.segments.iter().map(|s| s.len).sum();
    let storage = Storage::new(disk.clone(), dirs.clone(), rules.clone(), set, index, last, database);
    let durable = Durable::new(last, &synced);
    Ok(RecoveredStorage { storage, last, durable, doubtful, snapshot, replayed, log_bytes, notices })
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
