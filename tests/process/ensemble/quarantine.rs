//! Tests that a member whose data has diverged from the ensemble detects this, writes a divergence report,
//! and synchronizes again from scratch.

use std::path::{Path, PathBuf};

use super::{LoadedGroup, plan, rounds};
use crate::need;
use crate::support::ensemble::member::Member;
use crate::support::ensemble::site::available;
use crate::support::turns::run_beside_others;
use crate::support::wait;

/// Length of the header of a log record, which consists of a checksum and the length of the body.
const RECORD_HEADER_LEN: usize = 8 + 4;

#[test]
fn ensemble_a_diverged_member_writes_a_report_and_repairs_itself() {
    let _turn = run_beside_others();
    need!("ensemble: Kerberos", available());
    let mut loaded = LoadedGroup::start(&plan()).unwrap_or_else(|why| panic!("{why}"));
    for _ in 0..rounds(1, 3) {
        let id = loaded.follower();
        loaded.wait_for_progress();
        loaded.group.member(id).kill();
        loaded.wait_for_progress();
        let known = divergence_reports(loaded.group.member(id)).len();
        let what = alter_last_create(loaded.group.member(id).data_dir());
        loaded.record_event(format!("server {id} starts on an altered log: {what}"));
        let before = loaded.group.member(id).log().len();
        loaded.join(id);
        loaded.wait_for_progress();
        assert!(
            wait::within(super::SETTLE, || divergence_reports(loaded.group.member(id)).len() != known),
            "no divergence report was written:\n{}",
            loaded.group.logs()
        );
        loaded.group.wait_all().unwrap_or_else(|why| panic!("{why}"));
        loaded.wait_for_progress();
        let log = loaded.group.member(id).log();
        let log = log.get(before..).unwrap_or_default();
        assert!(log.contains("a report on the digest mismatch was saved in"), "{log}");
        let kept = divergence_reports(loaded.group.member(id)).pop().expect("a file");
        let text = std::fs::read_to_string(&kept).expect("the evidence");
        assert!(text.contains("this member's digest is 0x") && text.contains("\ntransaction "), "{text}");
    }
    // `finish` checks that all data directories hold the same state again and that their digests are correct.
    loaded.finish(0);
}

/// Returns the divergence reports under a member's data directory, sorted by path.
fn divergence_reports(member: &Member) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut folders = vec![member.data_dir().to_path_buf()];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
            let path = entry.path();
            if path.is_dir() {
                folders.push(path);
            } else if entry.file_name().to_string_lossy().starts_with("divergence.") {
                found.push(path);
            }
        }
    }
    found.sort();
    found
}

/// Changes the data of the load's last create in the transaction log and recomputes the record's checksum, so
/// that only the transaction digests can reveal the change. Returns the file and offset of the changed byte.
pub fn alter_last_create(data_dir: &Path) -> String {
    let folder = data_dir.join("version-2");
    let entries = std::fs::read_dir(&folder).expect("a folder").flatten();
    let mut logs: Vec<PathBuf> = entries
        .map(|entry| entry.path())
        .filter(|path| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("log.")))
        .collect();
    logs.sort_by_key(|path| std::fs::metadata(path).and_then(|meta| meta.modified()).ok());
    for path in logs.iter().rev() {
        let mut bytes = std::fs::read(path).expect("a log");
        let Some((at, length, data)) = last_create(&bytes) else { continue };
        bytes[data] = b'X';
        let sum = u64::from(adler32(&bytes[at + RECORD_HEADER_LEN..at + RECORD_HEADER_LEN + length]));
        bytes[at..at + 8].copy_from_slice(&sum.to_be_bytes());
        std::fs::write(path, &bytes).expect("written");
        return format!("{} at {data}", path.display());
    }
    panic!("no create of the load in {logs:?}");
}

/// Finds the load's last create in a log file. Returns the offset of its record, the length of the record's
/// body, and the offset of its single data byte.
fn last_create(log: &[u8]) -> Option<(usize, usize, usize)> {
    // The first record follows the 16-byte file header.
    let mut at = 16;
    let mut found = None;
    while let Some(head) = log.get(at..at + RECORD_HEADER_LEN) {
        let length = u32::from_be_bytes(head[8..].try_into().expect("four bytes")) as usize;
        let Some(body) =
            log.get(at + RECORD_HEADER_LEN..at + RECORD_HEADER_LEN + length).filter(|_| length > 0)
        else {
            break;
        };
        let path = b"/load/c/";
        if let Some(start) = body.windows(path.len()).position(|window| window == path) {
            // The path is preceded by its length and followed by the length of the data.
            let size = u32::from_be_bytes(body[start - 4..start].try_into().expect("four bytes")) as usize;
            let data = start + size + 4;
            if body.get(data - 4..=data) == Some(b"\0\0\0\x01c".as_slice()) {
                found = Some((at, length, at + RECORD_HEADER_LEN + data));
            }
        }
        // Each record ends with a one-byte marker.
        at += RECORD_HEADER_LEN + length + 1;
    }
    found
}

fn adler32(bytes: &[u8]) -> u32 {
    let mut a = 1u32;
    let mut b = 0u32;
    for byte in bytes {
        a = (a + u32::from(*byte)) % 65_521;
        b = (b + a) % 65_521;
    }
    (b << 16) | a
}
