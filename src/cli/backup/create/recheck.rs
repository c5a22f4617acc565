//! Verifies an archive again when it is extended, without reading all of a large one in every run.

use std::collections::BTreeSet;
use std::path::Path;

use super::job::Backup;
use crate::backup::archive::{Manifest, open, verify};
use crate::common::error::CommandError;
use crate::types::java::rfc3339;

/// Every run verifies the whole of an archive up to this size.
const SMALL_ARCHIVE_BYTES: u64 = 256 << 20;
/// A larger archive is verified as a whole once in each period of this length.
const VERIFY_PERIOD_HOURS: u8 = 6;

/// Returns the names of the members that this run need not read again.
pub(super) fn recently_verified(manifest: &Manifest, now_ms: i64) -> BTreeSet<String> {
    let size: u64 = manifest.files().map(|file| file.size).sum();
    if size <= SMALL_ARCHIVE_BYTES || verify_period(&manifest.made) != verify_period(&rfc3339(now_ms)) {
        return BTreeSet::new();
    }
    manifest.files().map(|file| file.name.clone()).collect()
}

/// Returns the day of an RFC 3339 time, and the number of its period within that day.
fn verify_period(time: &str) -> Option<(&str, u8)> {
    let (day, clock) = time.split_once('T')?;
    Some((day, clock.get(..2)?.parse::<u8>().ok()? / VERIFY_PERIOD_HOURS))
}

/// Verifies an archive. Of the members in `verified`, it checks only the lengths.
pub(super) fn verify_rest(
    backup: &mut Backup,
    path: &Path,
    verified: &BTreeSet<String>,
) -> Result<(), CommandError> {
    let mut archive = open(&backup.disk, path)?;
    archive.manifest.snapshots.retain(|member| !verified.contains(&member.file.name));
    archive.manifest.logs.retain(|member| !verified.contains(&member.file.name));
    verify::verify(&archive, &mut backup.pace, &mut (backup.new_progress)())
}

#[cfg(test)]
mod tests {
    use super::verify_period;

    #[test]
    fn a_verification_period_lasts_six_hours() {
        let first = verify_period("2026-11-20T00:00:00.000Z");
        assert_eq!(first, verify_period("2026-11-20T05:59:59.000Z"));
        assert_ne!(first, verify_period("2026-11-20T06:00:00.000Z"));
        assert_ne!(first, verify_period("2026-11-21T00:00:00.000Z"));
    }
}
