//! Determines which points of an archive can really be restored.

use super::archive::verify::{log_file, snapshot_file};
use super::archive::{Archive, Manifest};
use super::digest::{self, DigestCheck, Mismatch, Unverified};
use super::point_in_time::ReplayRange;
use crate::common::error::CommandError;
use crate::common::progress::Progress;
use crate::disk::Disk;
use crate::txn::Record;
use crate::types::Zxid;

/// The number of later snapshots that a refusal names.
const SNAPSHOTS_LISTED: usize = 5;

/// The digest of a tree that matches its log, or the reason why it was not verified.
pub(crate) type Verification = Result<i64, Unverified>;

/// A part of the history that an archive lacks. Both ends are excluded.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the points between {after} and {before} cannot be restored, because transactions are missing")]
pub(crate) struct Gap {
    after: Zxid,
    before: Zxid,
}

/// The history from one snapshot to the next.
pub(crate) struct Span {
    /// The part whose zxids are consecutive.
    pub range: ReplayRange,
    /// The gap that the manifest shows.
    pub gap: Option<Gap>,
    /// The first point that the next snapshot can restore.
    end: Zxid,
}

/// Returns the first point that can be restored. A snapshot that does not record which later changes it contains, as
/// before ZooKeeper 3.6, yields only the end of the archive.
pub(crate) fn earliest_point(manifest: &Manifest) -> Zxid {
    manifest.snapshots.iter().filter_map(|snapshot| Some(snapshot.reach?.0)).fold(manifest.last(), Zxid::min)
}

/// Returns the spans that begin before the newest snapshot, and not before the [`earliest_point`].
pub(crate) fn spans(manifest: &Manifest) -> impl Iterator<Item = Span> {
    let older = manifest.snapshots.iter().rev().skip(1).rev();
    older.filter(|snapshot| snapshot.reach.is_some()).map(|snapshot| {
        let mut later = manifest.snapshots.iter().filter(|later| later.zxid > snapshot.zxid);
        let (next, end) = later
            .find_map(|next| Some((next.zxid.0, next.reach?.0)))
            .unwrap_or((manifest.last(), manifest.last()));
        let mut reached = snapshot.zxid.0;
        let mut logs = Vec::new();
        // No transaction has the zxid at which an epoch starts, so the logs need not reach that.
        let mut must_reach_next = next.counter() != 0;
        for log in manifest.logs.iter().filter(|log| log.last > snapshot.zxid && log.first.0 <= end) {
            if log.first.0 > reached && !log.continues(reached) {
                must_reach_next = true;
                break;
            }
            reached = log.last.0;
            logs.push(log_file(log));
        }
        let gap = (must_reach_next && reached < next).then_some(Gap { after: reached, before: end });
        let range = ReplayRange { snapshot: snapshot_file(snapshot), logs, until: Some(reached.min(end)) };
        Span { range, gap, end }
    })
}

/// What the digests say about the points before the newest snapshot.
#[derive(Default)]
pub(crate) struct EarlierPoints {
    pub gaps: Vec<Gap>,
    /// The reason why there may be more gaps.
    pub unverified: Option<Unverified>,
}

pub(crate) fn check_earlier_points<D: Disk>(
    archive: &Archive<D>,
    progress: &mut Progress,
) -> Result<EarlierPoints, CommandError> {
    let mut found = EarlierPoints::default();
    for Span { range, mut gap, end } in spans(&archive.manifest) {
        if range.may_hide_gap() {
            match digest::check(&archive.disk, &range, None, progress)? {
                DigestCheck::Matches(_) => {}
                DigestCheck::Unverified(why) => found.unverified = Some(why),
                DigestCheck::Differs(mismatch) => gap = Some(Gap { after: mismatch.previous, before: end }),
            }
        }
        found.gaps.extend(gap);
    }
    Ok(found)
}

/// Refuses a tree that differs from the log of its archive.
pub(crate) fn accept(check: DigestCheck, manifest: &Manifest) -> Result<Verification, CommandError> {
    match check {
        DigestCheck::Matches(digest) => Ok(Ok(digest)),
        DigestCheck::Unverified(why) => Ok(Err(why)),
        DigestCheck::Differs(mismatch) => Err(refusal(mismatch, manifest)),
    }
}

/// Checks that no transactions are missing from `range`, for a command that needs only some znodes. The whole tree is
/// loaded only if the zxids leave that open, and there is no reason to `skip` it. Returns why it remains open.
pub(crate) fn check_continuity<D: Disk>(
    archive: &Archive<D>,
    range: &ReplayRange,
    successor: Option<&Record>,
    skip: Option<Unverified>,
    progress: &mut Progress,
) -> Result<Option<Unverified>, CommandError> {
    if !range.may_hide_gap() && successor.is_none() {
        return Ok(None);
    }
    if skip.is_some() {
        return Ok(skip);
    }
    Ok(accept(digest::check(&archive.disk, range, successor, progress)?, &archive.manifest)?.err())
}

fn refusal(mismatch: Mismatch, manifest: &Manifest) -> CommandError {
    let later = manifest.snapshots.iter().filter(|snapshot| snapshot.zxid.0 > mismatch.previous);
    let points: Vec<String> = later
        .take(SNAPSHOTS_LISTED)
        .map(|s| format!("snapshot {} (restore --at {})", s.zxid.0, s.reach.map_or(manifest.last(), |r| r.0)))
        .collect();
    let choice = if points.is_empty() {
        format!(
            "give up all later writes (restore --at {}), as there is no later snapshot",
            mismatch.previous
        )
    } else {
        format!("a later state: {}", points.join(", "))
    };
    CommandError::Refused(format!(
        "{mismatch}; nothing was changed. Use the files of another member, or {choice}. If you have nothing better, \
         restore and undelete accept this tree with --skip-digest-check"
    ))
}
