//! Finds out what a server would make of a data directory, by running its recovery without changing any file.

use crate::backup::digest::{self, DigestCheck};
use crate::backup::point_in_time::ReplayRange;
use crate::common::output::counted;
use crate::common::progress::Progress;
use crate::disk::Disk;
use crate::host::repair::loader::FsckLoader;
use crate::storage::extent::measure_history;
use crate::storage::log::coverage::logs_to_replay;
use crate::storage::log::index::LogIndex;
use crate::storage::mark::MarkFiles;
use crate::storage::names::{self, Dirs};
use crate::storage::recover::{Examined, LogWriter, StorageRules, examine_against, recorded_last};
use crate::storage::side_files::SideFiles;
use crate::storage::{Epochs, Result};
use crate::types::Zxid;

/// A running server may add or purge a file during the load, so one failure does not show damage.
const ATTEMPTS: usize = 4;

const WRONG_TREE_REMEDY: &str = "Remedy: let this member fetch the data from the others (oxkeeper resolve --keep \
    other --force), or restore a backup.";

/// What the configuration, if there is one, says about the files that a server accepts.
#[derive(Default)]
pub(super) struct StartupRules {
    pub storage: StorageRules,
    /// A standalone server ignores the epoch files.
    pub is_standalone: bool,
}

/// The description of a start that would succeed.
pub(super) struct Startup {
    pub lines: Vec<String>,
    /// Whether the server would have everything that it is known to have had.
    pub is_complete: bool,
    /// The name of a damaged log that the server would not need.
    pub unneeded_log: Option<Zxid>,
}

/// Explains why ZooKeeper would not start although Oxkeeper would. Reads the data only if the epochs allow for that.
pub(super) fn obstacle_for_zookeeper<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    rules: &StartupRules,
) -> Result<Option<String>> {
    if !is_member(disk, dirs, rules) || Epochs::are_settled(disk, dirs)? {
        return Ok(None);
    }
    describe_interrupted_sync(disk, dirs, measure_history(disk, dirs)?.last)
}

fn describe_interrupted_sync<D: Disk>(disk: &D, dirs: &Dirs, last: Zxid) -> Result<Option<String>> {
    Ok(Epochs::current_if_behind(disk, dirs, last)?.map(|current| {
        format!(
            "ZooKeeper would not start on these files, because a synchronization has not finished: the last zxid \
             {last} is ahead of currentEpoch {current}. Before you go back to ZooKeeper, let Oxkeeper run until this \
             member serves. Or, if the other members are serving, move the files aside with oxkeeper resolve --keep \
             other --force. Do not edit currentEpoch."
        )
    }))
}

fn is_member<D: Disk>(disk: &D, dirs: &Dirs, rules: &StartupRules) -> bool {
    !rules.is_standalone && disk.exists(&dirs.data().join("myid")).unwrap_or(false)
}

/// Returns the error with which a server would refuse the files, or else what it would load.
pub(super) fn predict<D: Disk>(
    disk: &D,
    dirs: &Dirs,
    rules: &StartupRules,
    writer: LogWriter,
) -> Result<Startup> {
    for _ in 1..ATTEMPTS {
        let before = names::history_files(disk, dirs)?;
        let result = load(disk, dirs, rules, writer);
        if result.as_ref().is_ok_and(|start| start.is_complete) || names::history_files(disk, dirs)? == before
        {
            return result;
        }
    }
    load(disk, dirs, rules, writer)
}

fn load<D: Disk>(disk: &D, dirs: &Dirs, rules: &StartupRules, writer: LogWriter) -> Result<Startup> {
    let mut loader = FsckLoader::new();
    let marks = MarkFiles::load(disk, dirs);
    let found =
        examine_against(disk, dirs, &rules.storage, &mut loader, &LogIndex::default(), marks, writer)?;
    let has_epochs = is_member(disk, dirs, rules) && found.last.epoch() > 0;
    let interrupted_sync = if has_epochs { describe_interrupted_sync(disk, dirs, found.last)? } else { None };
    let is_empty = found.snapshot.is_none() && found.replayed == 0;
    // In any later epoch, a loss is far more likely than an ensemble that no client has ever used.
    let is_first_epoch = found.previous_last.is_some_and(|zxid| zxid.epoch() <= 1);
    if is_empty && is_first_epoch && recorded_last(disk, dirs).is_none() {
        let line = "A server would start empty, and fetch the data from the other members. It is not verified that \
            nothing was lost: there are only epoch files, as ZooKeeper 3.4 has before its first transaction.";
        return Ok(Startup { lines: vec![line.to_owned()], is_complete: true, unneeded_log: None });
    }
    let mut lines: Vec<String> = found.notices.iter().map(|notice| format!("note: {notice}")).collect();
    lines.extend(interrupted_sync.map(|text| format!("note: {text}")));
    let authorship = SideFiles::new(disk, dirs).authorship(found.last);
    let differences: Vec<String> =
        loader.differences(authorship).map(|text| format!("note: {text}")).collect();
    let divergence = loader.divergence(authorship);
    drop(loader);
    let check = if differences.is_empty() { None } else { explain_differences(disk, dirs, &found)? };
    let fault = match check {
        Some(DigestCheck::Differs(mismatch)) => Some(mismatch.to_string()),
        _ => divergence.map(|zxid| format!("the tree differs from the digests in the log from {zxid} on")),
    };
    if fault.is_none() {
        lines.extend(differences);
        if let Some(DigestCheck::Unverified(why)) = check {
            lines.push(format!("note: {}", why.notice()));
        }
    }
    let from = found.snapshot.map_or("an empty database".into(), |s| format!("snapshot {}", s.zxid));
    let replayed = counted(found.replayed, "transaction");
    lines.push(format!("A server would start from {from} and replay {replayed}: last zxid {}.", found.last));
    lines.extend(fault.iter().map(|fault| format!("Its data would be WRONG: {fault}. {WRONG_TREE_REMEDY}")));
    let is_complete = found.previous_last.is_none() && fault.is_none();
    Ok(Startup { lines, is_complete, unneeded_log: found.unneeded_log() })
}

/// Loads the tree again, to tell ZooKeeper's wrong digests from a wrong tree in the same way as a restore.
fn explain_differences<D: Disk>(disk: &D, dirs: &Dirs, found: &Examined) -> Result<Option<DigestCheck>> {
    let Some(snapshot) = found.file.clone() else { return Ok(None) };
    let logs = logs_to_replay(disk, dirs, &names::logs(disk, &dirs.log())?, snapshot.zxid)?;
    let range = ReplayRange { snapshot, logs, until: Some(found.last) };
    digest::check(disk, &range, None, &mut Progress::silent()).map(Some)
}
