//! `manifest.json`, which lists the members of an archive, their checksums, and the range of transactions
//! that they cover.
//!
//! # Invariants
//!
//! * [`Manifest::parse`] validates everything, so callers need no further checks. A parsed manifest lists
//!   only valid snapshot and log file names, each once and in order, with a checksum for every block.
//! * The manifest's own checksum covers all of its contents.

use crate::common::error::CommandError;
use crate::common::limits::{ARCHIVE_BLOCK, ARCHIVE_MANIFEST_BYTES, ARCHIVE_MEMBERS};
use crate::storage::log::follows;
use crate::storage::names::{log_zxid, snapshot_zxid};
use crate::types::Zxid;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use sha2::{Digest as _, Sha256};

/// The file name of the manifest in an archive.
pub(crate) const MANIFEST: &str = "manifest.json";
/// The directory in an archive that contains the members.
pub(crate) const FOLDER: &str = "version-2/";
/// The value of the `format` field, which identifies the file as a backup manifest.
const FORMAT: &str = "oxkeeper-backup";
/// The format version that this build writes, and the newest one that it can read.
const VERSION: u32 = 1;

/// A zxid that is serialized as a hexadecimal string with the prefix `0x`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct HexZxid(pub Zxid);

impl Serialize for HexZxid {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        s.collect_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for HexZxid {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<HexZxid, D::Error> {
        let text = String::deserialize(d)?;
        parse_zxid(&text).map(HexZxid).ok_or_else(|| {
            serde::de::Error::custom("expected a zxid in the form 0x followed by hexadecimal digits")
        })
    }
}

/// Parses a zxid in the form `0x…`. Returns `None` for any other form, and for a value that would be
/// negative.
pub(crate) fn parse_zxid(text: &str) -> Option<Zxid> {
    let digits = text.strip_prefix("0x")?;
    // `from_str_radix` alone would also accept a sign.
    let plain = !digits.is_empty() && digits.bytes().all(|b| b.is_ascii_hexdigit());
    i64::from_str_radix(digits, 16).ok().filter(|_| plain).map(Zxid)
}

/// The name, length and checksums of a member.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FileSums {
    /// The member's path in the archive.
    pub name: String,
    /// The member's length in bytes.
    pub size: u64,
    /// The SHA-256 of the whole member, in hexadecimal.
    pub sha256: String,
    /// The CRC-32 of each block of [`ARCHIVE_BLOCK`] bytes.
    pub blocks: Vec<u32>,
}

/// A snapshot in the archive.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SnapshotMember {
    pub file: FileSums,
    /// The zxid in the file name. Snapshots are fuzzy, so the transactions after this zxid must be replayed
    /// to get a consistent state.
    pub zxid: HexZxid,
    /// The last transaction whose effects the snapshot may contain. This is absent if the file does not
    /// record it, which is the case for ZooKeeper 3.5 and older, and when digests are disabled.
    pub reach: Option<HexZxid>,
    /// The number of znodes in the snapshot.
    pub znodes: u64,
}

/// A part of the transaction log in the archive. It contains each transaction of its range once, in order.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LogMember {
    pub file: FileSums,
    /// The zxid of the first transaction.
    pub first: HexZxid,
    /// The zxid of the last transaction.
    pub last: HexZxid,
    /// The number of transactions.
    pub transactions: u64,
    /// The timestamp that the leader gave the first transaction, in milliseconds since the Unix epoch.
    pub first_time: i64,
    /// The highest timestamp of any of the transactions.
    pub latest_time: i64,
    /// The Adler-32 checksum of the last transaction's record. An incremental backup uses it to check that
    /// the server's log continues the same history.
    pub last_checksum: u32,
    /// The last zxid before a possible gap in the log. Transactions between `gap_after` and `first` may be
    /// missing.
    ///
    /// The field is set only when `first` starts an epoch. The first zxid of an epoch can follow any earlier
    /// zxid, so the zxids alone do not reveal a gap. Earlier releases do not know this field and refuse a
    /// manifest that has it, so they cannot restore across the gap by mistake.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gap_after: Option<HexZxid>,
}

impl LogMember {
    /// Returns whether this member's first transaction is known to follow directly after the zxid `last`.
    pub(crate) fn continues(&self, last: Zxid) -> bool {
        follows(last, self.first.0) && self.gap_after.is_none_or(|gap| last > gap.0)
    }
}

/// Identifies the server that was backed up.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Source {
    /// The contents of `myid`, if the server has that file.
    pub myid: Option<String>,
    /// The contents of `currentEpoch`, if the server has that file.
    pub current_epoch: Option<u32>,
    /// The contents of `acceptedEpoch`, if the server has that file.
    pub accepted_epoch: Option<u32>,
}

/// The digest of the tree after one of the archive's transactions, as recorded in the log.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RecordedDigest {
    /// The transaction after which the tree had this digest.
    pub zxid: HexZxid,
    /// The version of the digest algorithm.
    pub version: i32,
    /// The digest, in hexadecimal.
    pub digest: String,
}

/// The description of an archive's contents.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Manifest {
    format: String,
    version: u32,
    /// The name and version of the program that wrote the archive.
    pub by: String,
    /// The time at which the most recent backup started to read the server's files, in RFC 3339 format and
    /// UTC.
    pub made: String,
    /// The server that was backed up.
    pub source: Source,
    /// The snapshots, oldest first.
    pub snapshots: Vec<SnapshotMember>,
    /// The parts of the log, oldest first. Their ranges do not overlap.
    pub logs: Vec<LogMember>,
    /// The last digest that is recorded in the logs.
    pub digest: Option<RecordedDigest>,
}

/// The top-level object of `manifest.json`: the manifest and its checksum.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Envelope {
    sha256: String,
    backup: Manifest,
}

impl Manifest {
    /// Creates the manifest of an archive that has no members yet.
    pub(crate) fn new(made: String, source: Source) -> Manifest {
        Manifest {
            format: FORMAT.to_owned(),
            version: VERSION,
            by: concat!("oxkeeper ", env!("CARGO_PKG_VERSION")).to_owned(),
            made,
            source,
            snapshots: Vec::new(),
            logs: Vec::new(),
            digest: None,
        }
    }

    /// Returns the name, length and checksums of each member, snapshots first.
    pub(crate) fn files(&self) -> impl Iterator<Item = &FileSums> {
        self.snapshots.iter().map(|s| &s.file).chain(self.logs.iter().map(|l| &l.file))
    }

    /// Returns the zxid of the oldest snapshot. A log may have gaps up to there.
    pub(crate) fn first(&self) -> Zxid {
        self.snapshots.first().map(|s| s.zxid.0).unwrap_or_default()
    }

    /// Returns the zxid of the last transaction or of the newest snapshot, whichever is higher.
    pub(crate) fn last(&self) -> Zxid {
        let logged = self.logs.last().map(|l| l.last.0);
        logged.max(self.snapshots.last().map(|s| s.zxid.0)).unwrap_or(Zxid::ZERO)
    }

    /// Serializes the manifest and its checksum as the contents of `manifest.json`.
    pub fn to_bytes(&self) -> Vec<u8> {
        let envelope = Envelope { sha256: self.checksum(), backup: self.clone() };
        // Serialization cannot fail, because all values are strings or integers.
        let mut bytes = serde_json::to_vec_pretty(&envelope).unwrap_or_default();
        bytes.push(b'\n');
        bytes
    }

    /// Returns the SHA-256 of the manifest's compact JSON form, which does not depend on the file's
    /// whitespace.
    fn checksum(&self) -> String {
        hex::encode(Sha256::digest(serde_json::to_vec(self).unwrap_or_default()))
    }

    /// Parses and validates the contents of `manifest.json`.
    pub fn parse(bytes: &[u8]) -> Result<Manifest, CommandError> {
        let wrong = |what: String| CommandError::archive(MANIFEST, 0, what);
        if bytes.len() > ARCHIVE_MANIFEST_BYTES {
            return Err(wrong(format!(
                "the manifest has {} bytes, but the limit is {ARCHIVE_MANIFEST_BYTES}",
                bytes.len()
            )));
        }
        let envelope: Envelope = serde_json::from_slice(bytes).map_err(|e| {
            CommandError::archive(
                MANIFEST,
                error_offset(bytes, &e),
                format!("the manifest cannot be parsed: {e}"),
            )
        })?;
        let manifest = envelope.backup;
        if manifest.format != FORMAT {
            return Err(wrong("the file is not the manifest of an Oxkeeper backup".to_owned()));
        }
        if manifest.version > VERSION {
            let read = format!(
                "the manifest has format version {}, but this program only supports versions up to {VERSION}",
                manifest.version
            );
            return Err(wrong(format!("{read}: use the newer release of Oxkeeper that wrote it")));
        }
        if envelope.sha256 != manifest.checksum() {
            return Err(wrong("the manifest's checksum does not match its contents".to_owned()));
        }
        manifest.check().map_err(wrong)?;
        Ok(manifest)
    }

    /// Checks that the members are valid and in order, and that any gap in the log is covered by a snapshot.
    fn check(&self) -> Result<(), String> {
        if self.snapshots.is_empty() {
            return Err("the manifest lists no snapshot".to_owned());
        }
        let count = self.snapshots.len() + self.logs.len();
        if count > ARCHIVE_MEMBERS {
            return Err(format!("the manifest lists {count} files, but the limit is {ARCHIVE_MEMBERS}"));
        }
        for s in &self.snapshots {
            let named = s.file.name.strip_prefix(FOLDER).and_then(snapshot_zxid).map(|(z, _)| z);
            check_file(&s.file, named == Some(s.zxid.0))?;
        }
        for l in &self.logs {
            check_file(&l.file, l.file.name.strip_prefix(FOLDER).and_then(log_zxid) == Some(l.first.0))?;
            if l.last < l.first || l.transactions == 0 {
                return Err(format!("the transaction range of {} is empty", l.file.name));
            }
        }
        if !self.snapshots.is_sorted_by(|a, b| a.zxid < b.zxid) {
            return Err("the snapshots in the manifest are not in zxid order".to_owned());
        }
        for (a, b) in self.logs.iter().zip(self.logs.iter().skip(1)) {
            // A gap between two logs is acceptable if a restore can start from a snapshot after the gap.
            let bridged =
                self.snapshots.iter().any(|s| s.zxid.0 >= b.first.0 || follows(s.zxid.0, b.first.0));
            if b.first <= a.last || !(follows(a.last.0, b.first.0) || bridged) {
                return Err(format!("{} does not continue where {} ends", b.file.name, a.file.name));
            }
        }
        Ok(())
    }
}

/// Validates the manifest entry of one member. `named` is whether its file name matches its kind and zxid.
fn check_file(file: &FileSums, named: bool) -> Result<(), String> {
    let shown = crate::common::error::sanitize(&file.name);
    if !named {
        return Err(format!(
            "{shown} is not a valid snapshot or log file name, or does not match the zxid in the manifest"
        ));
    }
    let blocks = usize::try_from(file.size.div_ceil(ARCHIVE_BLOCK as u64)).unwrap_or(usize::MAX);
    let digits = file.sha256.len() == 64 && file.sha256.bytes().all(|b| b.is_ascii_hexdigit());
    if file.size == 0 || file.blocks.len() != blocks || !digits {
        return Err(format!(
            "the checksums listed for {shown} are not valid for a file of {} bytes",
            file.size
        ));
    }
    Ok(())
}

/// Converts the line and column of a JSON error to a byte offset.
fn error_offset(bytes: &[u8], e: &serde_json::Error) -> u64 {
    let before: usize =
        bytes.split_inclusive(|b| *b == b'\n').take(e.line().saturating_sub(1)).map(<[u8]>::len).sum();
    (before + e.column()) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(name: &str) -> FileSums {
        FileSums { name: name.to_owned(), size: 5, sha256: "0".repeat(64), blocks: vec![7] }
    }

    fn log(first: i64, last: i64) -> LogMember {
        LogMember {
            file: file(&format!("version-2/log.{first:x}")),
            first: HexZxid(Zxid(first)),
            last: HexZxid(Zxid(last)),
            transactions: 1,
            first_time: 1,
            latest_time: 2,
            last_checksum: 3,
            gap_after: None,
        }
    }

    #[test]
    fn a_log_that_begins_an_epoch_continues_only_a_state_after_its_gap() {
        let whole = log(0x2_0000_0001, 0x2_0000_0009);
        assert!(whole.continues(Zxid(0x1_0000_0002)));
        let after_gap = LogMember { gap_after: Some(HexZxid(Zxid(0x1_0000_0002))), ..whole };
        assert!(!after_gap.continues(Zxid(0x1_0000_0002)));
        assert!(after_gap.continues(Zxid(0x1_0000_0005)));
    }

    fn snapshot(zxid: i64) -> SnapshotMember {
        let name = format!("version-2/snapshot.{zxid:x}");
        SnapshotMember { file: file(&name), zxid: HexZxid(Zxid(zxid)), reach: None, znodes: 4 }
    }

    fn manifest(snapshots: &[i64], logs: &[(i64, i64)]) -> Manifest {
        let mut m = Manifest::new("2026-11-20T00:00:00Z".to_owned(), Source::default());
        m.snapshots = snapshots.iter().map(|z| snapshot(*z)).collect();
        m.logs = logs.iter().map(|(a, b)| log(*a, *b)).collect();
        m
    }

    #[test]
    fn a_manifest_round_trips_and_any_corruption_is_detected() {
        let m = manifest(&[0, 9], &[(1, 5), (6, 12)]);
        let bytes = m.to_bytes();
        assert_eq!(Manifest::parse(&bytes).unwrap(), m);
        assert_eq!(m.last(), Zxid(12));
        for i in 0..bytes.len() {
            let mut bad = bytes.clone();
            bad[i] ^= 1;
            assert!(Manifest::parse(&bad).map_or(true, |read| read == m), "byte {i}");
            assert!(Manifest::parse(&bytes[..i]).is_err() || bytes[i..].iter().all(u8::is_ascii_whitespace));
        }
    }

    #[test]
    fn inconsistent_manifests_are_refused() {
        let fine = |m: &Manifest| Manifest::parse(&m.to_bytes()).is_ok();
        assert!(fine(&manifest(&[0], &[(1, 5)])));
        assert!(fine(&manifest(&[0, 20], &[(1, 5), (15, 25)])), "a gap that a snapshot bridges");
        assert!(!fine(&manifest(&[], &[(1, 5)])));
        assert!(!fine(&manifest(&[3, 3], &[])));
        assert!(!fine(&manifest(&[0], &[(1, 5), (5, 9)])));
        assert!(!fine(&manifest(&[0], &[(1, 5), (9, 12)])));
        assert!(!fine(&manifest(&[0], &[(5, 1)])));
        for name in ["version-2/../log.1", "/log.1", "version-2/log.2", "log.1", "version-2/snapshot.1"] {
            let mut m = manifest(&[0], &[(1, 5)]);
            m.logs[0].file.name = name.to_owned();
            assert!(!fine(&m), "{name}");
        }
        let mut m = manifest(&[0], &[]);
        m.snapshots[0].file.size = 3 << 20;
        assert!(!fine(&m), "blocks are missing");
    }
}
