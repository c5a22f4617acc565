//! Resolves `--at` and `--before` to a zxid, and selects the snapshot and logs of the archive that lead to
//! it.
//!
//! # Invariants
//!
//! * A point is either restored exactly or refused. The snapshot must not contain the effects of any later
//!   transaction, and the transactions from the snapshot to the point must have no gap.
//! * A time is refused if the archive may be missing transactions from before that time. This is the case for
//!   a time after the last run of the backup, and for a time in a gap between two logs.

use crate::backup::archive::Archive;
use crate::backup::archive::manifest::{LogMember, Manifest, SnapshotMember, parse_zxid};
use crate::backup::archive::verify::{log_file, snapshot_file};
use crate::backup::point_in_time::ReplayRange;
use crate::common::error::{CommandError, sanitize};
use crate::disk::Disk;
use crate::storage::StorageError;
use crate::storage::log::follows;
use crate::storage::log::walk::walk;
use crate::txn::{self, Record, TxnDigest};
use crate::types::Zxid;
use crate::types::java::rfc3339;
use std::ops::ControlFlow;
use std::path::Path;
use std::str::FromStr;

const BRING_UP_TO_DATE: &str = "If the server's logs still exist, update the backup and try again: run systemctl start oxkeeper-backup for \
     a scheduled backup, or else oxkeeper backup --config ZOO_CFG --to DIR (the directory of this backup, or a new \
     directory together with --all). To restore the newest state in the backup, use --at end";

/// The restore point as given on the command line.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum PointSpec {
    /// The newest state in the archive.
    End,
    /// The state after this transaction.
    Zxid(Zxid),
    /// The state just before the first transaction that is later than this time, in milliseconds since the
    /// Unix epoch.
    Time(i64),
}

impl FromStr for PointSpec {
    type Err = String;

    fn from_str(text: &str) -> Result<PointSpec, String> {
        if text == "end" {
            return Ok(PointSpec::End);
        }
        if let Some(zxid) = parse_zxid(text) {
            return Ok(PointSpec::Zxid(zxid));
        }
        parse_time(text).map(PointSpec::Time).ok_or_else(|| {
            "expected a zxid (0x100000a1b), a time in UTC (2026-11-20T08:14:32Z, optionally with \
             fractional seconds or with an offset such as +08:00), or \"end\""
                .to_owned()
        })
    }
}

/// Parses the value of `--before`: the point just before a transaction.
pub(crate) fn before(text: &str) -> Result<PointSpec, &'static str> {
    let zxid = parse_zxid(text)
        .filter(|zxid| *zxid > Zxid::ZERO)
        .ok_or("expected the zxid of a transaction, such as 0x100000a1b")?;
    // For the first transaction of an epoch this yields a zxid with counter 0, which `find` resolves to the
    // last transaction of the previous epoch.
    Ok(PointSpec::Zxid(Zxid(zxid.0 - 1)))
}

/// Parses a time with an offset, such as `2026-11-20T08:14:32Z`, into milliseconds since the Unix epoch.
pub(crate) fn parse_time(text: &str) -> Option<i64> {
    // Without minutes, a time from a file name such as `2026-11-20T16-14` would be read as an hour and an offset.
    text.parse().ok().filter(|_| text.contains(':')).map(jiff::Timestamp::as_millisecond)
}

/// A restore point, together with the archive members that are needed to reach it.
pub(crate) struct RestorePoint<'a> {
    /// The snapshot to start from.
    pub snapshot: &'a SnapshotMember,
    /// The logs to replay on top of the snapshot. All but the last are needed in full.
    pub logs: Vec<&'a LogMember>,
    /// The zxid of the last transaction to restore, or that of the snapshot if no transaction follows it.
    pub zxid: Zxid,
    /// The time of that transaction in milliseconds since the Unix epoch, or `None` if the archive's logs
    /// do not contain it.
    pub time: Option<i64>,
    /// The digest of the tree that the log records for that transaction.
    pub digest: Option<TxnDigest>,
    /// Number of bytes of the last log to restore, up to the end of that transaction.
    pub last_log_len: u64,
    /// A reason why writes from before the requested time may be missing.
    pub note: Option<String>,
    /// The first transaction of the next epoch, if the requested point lies between `zxid` and it. Only its digest
    /// shows that nothing happened in between.
    pub successor: Option<Record>,
}

impl RestorePoint<'_> {
    /// Returns the files on the archive's disk that lead to this point.
    pub(crate) fn range(&self) -> ReplayRange {
        let logs = self.logs.iter().map(|log| log_file(log)).collect();
        ReplayRange { snapshot: snapshot_file(self.snapshot), logs, until: Some(self.zxid) }
    }
}

/// Resolves `at` to a restore point, or refuses it if the archive cannot reproduce that state exactly.
pub(crate) fn find<D: Disk>(archive: &Archive<D>, at: PointSpec) -> Result<RestorePoint<'_>, CommandError> {
    let m = &archive.manifest;
    let (target, note) = match at {
        PointSpec::End => (m.last(), None),
        PointSpec::Zxid(zxid) if zxid > m.last() => {
            return Err(CommandError::Refused(format!(
                "{zxid} is not in the archive, whose last zxid is {}. {BRING_UP_TO_DATE}",
                m.last()
            )));
        }
        PointSpec::Zxid(zxid) => (zxid, None),
        PointSpec::Time(time) => last_before(archive, time)?,
    };
    let (snapshot, mut logs) = select_intact_members(archive, target)?;
    // A log that begins before the snapshot adds nothing to the snapshot's own state.
    logs.retain(|log| target > snapshot.zxid.0 || archive.require(&log.file).is_ok());
    logs.iter().try_for_each(|log| archive.require(&log.file))?;
    let mut point = RestorePoint {
        snapshot,
        logs,
        zxid: snapshot.zxid.0,
        time: None,
        digest: None,
        last_log_len: 0,
        note,
        successor: None,
    };
    // Scan the last log to find the transaction at the target and the offset at which to truncate the log.
    if let Some(newest) = point.logs.last() {
        let name = newest.file.name.clone();
        let files = [log_file(newest)];
        walk(&archive.disk, &files, snapshot.zxid.0, &mut |step| {
            let e = &step.entry;
            if e.zxid > target {
                return Ok(ControlFlow::Break(()));
            }
            let record = txn::decode(e.bytes).map_err(|why| {
                StorageError::damage(Path::new(&name), e.offset, Some(e.zxid), why.to_string())
            })?;
            (point.zxid, point.time) = (e.zxid.max(point.zxid), Some(record.header.time));
            (point.digest, point.last_log_len) = (record.digest, step.end);
            Ok(ControlFlow::Continue(()))
        })?;
    }
    if point.time.is_none() {
        point.time = time_of(archive, point.zxid)?;
    }
    // No transaction has the counter 0, so such a zxid stands for the end of the previous epoch.
    if point.zxid < target && target.counter() > 0 {
        point.note = Some(format!(
            "the history in this archive has no transaction {target}, so the last one before it is used. If a \
             restore has discarded that transaction, use an archive from before that restore"
        ));
    }
    if point.zxid < target || matches!(at, PointSpec::Time(_)) {
        point.successor = next_epoch_start(archive, point.zxid)?;
    }
    Ok(point)
}

/// Returns the snapshot and the logs that lead to `target`, or refuses it if the manifest shows that none do.
pub(crate) fn select_members(
    m: &Manifest,
    target: Zxid,
) -> Result<(&SnapshotMember, Vec<&LogMember>), CommandError> {
    // Use the newest suitable snapshot, which leaves the fewest transactions to replay.
    let Some(snapshot) = m.snapshots.iter().rev().find(|s| can_start_from(s, target, m.last())) else {
        return Err(no_snapshot_error(&m.snapshots, target));
    };
    Ok((snapshot, logs_between(m, snapshot, target)?))
}

/// Like [`select_members`], but replaces a damaged snapshot with an older one if intact logs lead through it.
fn select_intact_members<D: Disk>(
    archive: &Archive<D>,
    target: Zxid,
) -> Result<(&SnapshotMember, Vec<&LogMember>), CommandError> {
    let m = &archive.manifest;
    let (newest, logs) = select_members(m, target)?;
    let Err(damage) = archive.require(&newest.file) else { return Ok((newest, logs)) };
    let older =
        m.snapshots.iter().rfind(|s| can_start_from(s, target, m.last()) && archive.require(&s.file).is_ok());
    // A snapshot whose zxid is in no log may have come from a leader, with transactions that were never logged here.
    let leads_through = |logs: &Vec<&LogMember>| {
        logs.iter().all(|log| archive.require(&log.file).is_ok())
            && logs.iter().any(|log| (log.first..=log.last).contains(&newest.zxid))
    };
    older
        .and_then(|older| Some((older, logs_between(m, older, target).ok().filter(leads_through)?)))
        .ok_or(damage)
}

fn logs_between<'m>(
    m: &'m Manifest,
    snapshot: &SnapshotMember,
    target: Zxid,
) -> Result<Vec<&'m LogMember>, CommandError> {
    let behind = m.logs.iter().filter(|l| l.last > snapshot.zxid);
    let logs: Vec<&LogMember> = behind.take_while(|l| l.first.0 <= target).collect();
    // Check that each log continues where the snapshot or the previous log ended.
    let mut last = snapshot.zxid.0;
    for l in &logs {
        if l.first.0 > last && !l.continues(last) {
            return Err(gap_error(last, l.first.0, target));
        }
        last = l.last.0;
    }
    // The target may lie after the end of the selected logs, for example at the start of a new epoch. That is
    // acceptable only if the next log proves that no transaction is missing in between.
    let next = m.logs.iter().find(|l| l.first.0 > target);
    if last < target && !next.is_some_and(|next| next.continues(last)) {
        return Err(gap_error(last, next.map_or(m.last(), |next| next.first.0), target));
    }
    Ok(logs)
}

/// Returns the transaction after `zxid` if it begins an epoch.
fn next_epoch_start<D: Disk>(archive: &Archive<D>, zxid: Zxid) -> Result<Option<Record>, CommandError> {
    let log = archive.manifest.logs.iter().find(|log| log.last.0 > zxid);
    let Some(log) = log.filter(|log| log.last.0.epoch() > zxid.epoch()) else { return Ok(None) };
    if log.first.0 > zxid && log.first.0.epoch() == zxid.epoch() {
        return Ok(None);
    }
    archive.require(&log.file)?;
    let mut next = None;
    walk(&archive.disk, &[log_file(log)], zxid, &mut |step| {
        if step.entry.zxid <= zxid {
            return Ok(ControlFlow::Continue(()));
        }
        next = Some(step.decode(Path::new(&log.file.name))?);
        Ok(ControlFlow::Break(()))
    })?;
    Ok(next.filter(|record| record.header.zxid.epoch() > zxid.epoch()))
}

fn time_of<D: Disk>(archive: &Archive<D>, zxid: Zxid) -> Result<Option<i64>, CommandError> {
    let mut found = None;
    if let Some(log) = archive.manifest.logs.iter().find(|log| (log.first.0..=log.last.0).contains(&zxid))
        && archive.require(&log.file).is_ok()
    {
        visit_times(archive, log, |logged| {
            found = (logged.zxid == zxid).then_some(logged.time);
            if logged.zxid < zxid { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
    }
    Ok(found)
}

fn gap_error(from: Zxid, to: Zxid, target: Zxid) -> CommandError {
    CommandError::Refused(format!(
        "cannot restore to {target}: the archive is missing the transactions between {from} and {to}; \
         choose a point at or before {from}, or a later one that oxkeeper backup verify lists as covered"
    ))
}

/// Returns whether the state at `target` can be rebuilt from this snapshot. `last` is the archive's last
/// zxid.
///
/// Snapshots are fuzzy: they can contain the effects of transactions that were applied while they were being
/// written. Such a snapshot cannot yield a state from before the last of those transactions.
fn can_start_from(s: &SnapshotMember, target: Zxid, last: Zxid) -> bool {
    match s.reach {
        Some(reach) => s.zxid.0 <= target && reach.0 <= target,
        // The snapshot does not record the last transaction that it may contain, so it is only known to be
        // consistent after the entire log has been replayed.
        None => s.zxid.0 <= target && target == last,
    }
}

/// Builds the error that explains why no snapshot is suitable for `target`.
fn no_snapshot_error(snapshots: &[SnapshotMember], target: Zxid) -> CommandError {
    let fuzzy = snapshots.iter().rev().find(|s| s.zxid.0 <= target);
    let why = match fuzzy {
        Some(s) => match s.reach {
            Some(reach) => format!(
                "snapshot {} may contain changes up to {}, so the earliest point that can be restored \
                 from it is {}",
                s.zxid.0, reach.0, reach.0
            ),
            None => format!(
                "snapshot {} does not record which later changes it contains, so only the end of the \
                 archive can be restored from it",
                s.zxid.0
            ),
        },
        None => {
            let first = snapshots.first().map(|s| s.zxid.0).unwrap_or_default();
            format!("the archive starts at {first}")
        }
    };
    CommandError::Refused(format!(
        "cannot restore to {target}: {why}; choose a later point or an older archive"
    ))
}

/// Finds the first transaction that is later than `time`, and returns the zxid of its predecessor, with a
/// [`RestorePoint::note`]. Fails if the archive may be missing transactions from before `time`.
fn last_before<D: Disk>(archive: &Archive<D>, time: i64) -> Result<(Zxid, Option<String>), CommandError> {
    let manifest = &archive.manifest;
    check_covered(manifest, time)?;
    let (last, next) = neighbours(archive, time)?;
    let Some(Position { zxid: last, .. }) = last else {
        let first = manifest.logs.first().map(|l| rfc3339(l.first_time));
        let first = first.map_or("it contains no transactions".to_owned(), |t| {
            format!("its first transaction is from {t}")
        });
        return Err(CommandError::Refused(format!(
            "the archive does not reach back to that time: {first}; choose a later time, or use --at end"
        )));
    };
    let is_after_gap = |next| manifest.logs.iter().any(|l| l.first.0 == next && !l.continues(last));
    let resumes_at = match next {
        Some(next) if follows(last, next) && !is_after_gap(next) => return Ok((last, None)),
        Some(next) => next,
        // The archive ends with a snapshot that is newer than its last log. A snapshot does not record when
        // its transactions happened, so some of them may be from before `time`.
        None if manifest.last() > last => manifest.last(),
        None => {
            let note = format!(
                "the backup was last updated at {} and has no transaction after the requested \
                 time. If the member that was backed up was stopped or disconnected at that time, later \
                 writes are missing",
                sanitize(&manifest.made)
            );
            return Ok((last, Some(note)));
        }
    };
    Err(CommandError::Refused(format!(
        "the state at {} is unknown, because the archive is missing the transactions between {last} and \
         {resumes_at}. Use --at {last} for the last state before that gap, or choose a later point",
        rfc3339(time)
    )))
}

/// Refuses a time that is later than both the last run of the backup and the backup's last transaction.
fn check_covered(manifest: &Manifest, wanted: i64) -> Result<(), CommandError> {
    let logged = manifest.logs.iter().map(|l| l.latest_time).max();
    let end = parse_time(&manifest.made).max(logged);
    if end.is_some_and(|end| wanted <= end) {
        return Ok(());
    }
    Err(CommandError::Refused(format!(
        "{} is after the end of the backup, which ends at {} with zxid {}; nothing was changed. \
         {BRING_UP_TO_DATE}",
        rfc3339(wanted),
        end.map_or_else(|| sanitize(&manifest.made), rfc3339),
        manifest.last()
    )))
}

/// A transaction, ordered by time first, because a restore or a reverted host can make zxids go back.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    pub time: i64,
    pub zxid: Zxid,
}

/// Returns the transactions on either side of `time`. The result is `(last, next)`, where `next` is the first
/// transaction later than `time`, and `last` is the transaction before `next` in the archive. `last` has the
/// highest time up to that transaction, because a new leader's clock may be behind.
pub(super) fn neighbours<D: Disk>(
    archive: &Archive<D>,
    time: i64,
) -> Result<(Option<Position>, Option<Zxid>), CommandError> {
    let mut last: Option<Position> = None;
    let mut next = None;
    let mut advance = |to: Position| {
        last = Some(Position { time: last.map_or(to.time, |last| last.time.max(to.time)), ..to });
    };
    for log in &archive.manifest.logs {
        // The manifest shows that this log has no later transaction, so it does not have to be read.
        if log.latest_time <= time {
            advance(Position { time: log.latest_time, zxid: log.last.0 });
            continue;
        }
        if log.first_time > time {
            next = Some(log.first.0);
            break;
        }
        visit_times(archive, log, |logged| {
            if logged.time > time {
                next = Some(logged.zxid);
                return ControlFlow::Break(());
            }
            advance(logged);
            ControlFlow::Continue(())
        })?;
        break;
    }
    Ok((last, next))
}

fn visit_times<D: Disk>(
    archive: &Archive<D>,
    log: &LogMember,
    mut visit: impl FnMut(Position) -> ControlFlow<()>,
) -> Result<(), CommandError> {
    archive.require(&log.file)?;
    walk(&archive.disk, &[log_file(log)], archive.manifest.first(), &mut |step| {
        let entry = &step.entry;
        let record = txn::decode(entry.bytes).map_err(|why| {
            StorageError::damage(Path::new(&log.file.name), entry.offset, Some(entry.zxid), why.to_string())
        })?;
        Ok(visit(Position { time: record.header.time, zxid: entry.zxid }))
    })?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hyphen_before_the_minutes_is_no_offset() {
        assert_eq!(parse_time("2026-11-20T16-14"), None);
    }

    #[test]
    fn points_are_zxids_times_and_the_end() {
        let at = |text: &str| text.parse::<PointSpec>().ok();
        assert_eq!(at("end"), Some(PointSpec::End));
        assert_eq!(at("0x1000000ff"), Some(PointSpec::Zxid(Zxid::new(1, 0xff))));
        let seconds = 1_795_162_472_000;
        for (text, time) in [
            ("2026-11-20T08:14:32Z", seconds),
            ("2026-11-20 08:14:32Z", seconds),
            ("2026-11-20T08:14:32.007Z", seconds + 7),
            ("2026-11-20T08:14:32.5Z", seconds + 500),
            ("2026-11-20T16:14:32+08:00", seconds),
            ("2026-11-20T16:14+08", seconds - 32_000),
            // During a leap second, the clock of Linux repeats second 59.
            ("2026-11-20T08:14:60Z", seconds + 27_000),
            ("2026-11-20T03:44:32.1234-04:30", seconds + 123),
        ] {
            assert_eq!(at(text), Some(PointSpec::Time(time)), "{text}");
        }
        for text in [
            "",
            "0x",
            "0xg",
            "-0x5",
            "5",
            "2026-11-20",
            "2026-11-20T08:14:32",
            "2026-13-20T08:14:32Z",
            "2026-02-30T08:14:32Z",
            "0x-5",
            "2026-11-20T08:14:32.Z",
            "2026-11-20T08:14:32+8",
            "2026-11-20T08:61:32Z",
            "20é6-11-20T08:14:32Z",
        ] {
            assert_eq!(at(text), None, "{text}");
        }
    }
}
