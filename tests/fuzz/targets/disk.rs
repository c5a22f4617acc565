//! Fuzz targets for the files of a data directory and for backups, read from an in-memory disk.
//!
//! Damaged files must cause an error message, never a panic. A start that is refused must not change anything
//! on the disk.

use oxkeeper_core::disk::mem::MemDisk;
use oxkeeper_core::disk::{Disk, DiskFile};
use oxkeeper_core::storage::Dirs;
use std::path::{Path, PathBuf};

fn dirs() -> Dirs {
    Dirs::new(Path::new("/z"), Path::new("/z"))
}

/// Returns a disk with the usual directories and these files.
fn disk(files: &[(PathBuf, &[u8])]) -> MemDisk {
    let disk = MemDisk::new();
    let dirs = dirs();
    for folder in [dirs.log(), dirs.oxkeeper()] {
        disk.create_dir_all(&folder).expect("room for a folder");
    }
    for (path, bytes) in files {
        if !disk.exists(path).expect("a disk") {
            let mut file = disk.create_new(path).expect("a new file");
            file.write_all_at(bytes, 0).expect("room");
        }
    }
    disk
}

fn at(name: &str) -> PathBuf {
    dirs().log().join(name)
}

/// A transaction log. The input is used both as a whole log file and as the contents of correctly framed
/// entries.
pub mod log {
    use super::{at, disk};
    use oxkeeper_core::storage::log::format;
    use oxkeeper_core::storage::log::read::SegmentReader;
    use oxkeeper_core::txn;

    /// Returns the readable entries and the offset at which reading stopped.
    fn read(bytes: &[u8]) -> (Vec<Vec<u8>>, u64) {
        let disk = disk(&[(at("log.1"), bytes)]);
        let mut reader = SegmentReader::open(&disk, &at("log.1")).expect("a readable disk");
        let mut entries = Vec::new();
        while let Some(entry) = reader.next_entry().expect("a readable disk") {
            let _ = txn::decode(entry.bytes);
            entries.push(entry.bytes.to_vec());
        }
        (entries, reader.position())
    }

    pub fn decode(data: &[u8]) -> bool {
        let disk = disk(&[(at("log.1"), data)]);
        let mut reader = SegmentReader::open(&disk, &at("log.1")).expect("a readable disk");
        let mut taken = false;
        while let Some(entry) = reader.next_entry().expect("a readable disk") {
            taken |= txn::decode(entry.bytes).is_ok();
        }
        taken
    }

    fn framed(entries: &[Vec<u8>]) -> Vec<u8> {
        let mut out = format::header().to_vec();
        for entry in entries {
            format::frame(entry, &mut out);
        }
        out
    }

    pub fn check(data: &[u8]) {
        let (entries, end) = read(data);
        let mut again = framed(&entries);
        if !entries.is_empty() {
            // The reader ignores the version and the database id in the header, so copy them from the input.
            again[4..16].copy_from_slice(&data[4..16]);
            assert_eq!(again, data[..usize::try_from(end).expect("a short file")]);
        }
        let entries: Vec<Vec<u8>> = data.chunks(100).filter(|c| c.len() >= 32).map(<[u8]>::to_vec).collect();
        let file = framed(&entries);
        assert_eq!(read(&file), (entries, file.len() as u64));
    }
}

/// A snapshot, whose first bytes select the compression. Whatever can be read is also written out and read
/// back.
pub mod snapshot {
    use super::{at, disk};
    use oxkeeper_core::config::settings::Compression;
    use oxkeeper_core::disk::mem::MemDisk;
    use oxkeeper_core::storage::snapshot::{GZIP_MAGIC, SNAPPY_MAGIC, read_snapshot};
    use oxkeeper_core::storage::{SnapshotFile, SnapshotInfo, SnapshotVisitor, SnapshotWriter};
    use oxkeeper_core::txn::snapshot::{SnapshotHead, SnapshotNode, encode_end, encode_head, encode_node};
    use oxkeeper_core::types::{StatPersisted, Zxid};

    #[derive(Default, PartialEq, Debug)]
    struct Collected {
        head: SnapshotHead,
        nodes: Vec<(String, Option<Vec<u8>>, i64, StatPersisted)>,
    }

    impl SnapshotVisitor for Collected {
        type Error = String;

        fn head(&mut self, head: SnapshotHead) -> Result<(), String> {
            self.head = head;
            Ok(())
        }

        fn node(&mut self, n: &SnapshotNode<'_>) -> Result<(), String> {
            self.nodes.push((n.path.to_owned(), n.data.map(<[u8]>::to_vec), n.acl, n.stat));
            Ok(())
        }
    }

    struct DiscardingVisitor;

    impl SnapshotVisitor for DiscardingVisitor {
        type Error = String;

        fn head(&mut self, _: SnapshotHead) -> Result<(), String> {
            Ok(())
        }

        fn node(&mut self, _: &SnapshotNode<'_>) -> Result<(), String> {
            Ok(())
        }
    }

    fn file(data: &[u8]) -> (MemDisk, SnapshotFile) {
        let (name, compression) = if data.starts_with(&GZIP_MAGIC) {
            ("snapshot.1.gz", Compression::Gzip)
        } else if data.starts_with(&SNAPPY_MAGIC) {
            ("snapshot.1.snappy", Compression::Snappy)
        } else {
            ("snapshot.1", Compression::None)
        };
        (disk(&[(at(name), data)]), SnapshotFile { zxid: Zxid(1), compression, path: at(name) })
    }

    pub fn decode(data: &[u8]) -> bool {
        let (disk, file) = file(data);
        read_snapshot(&disk, &file, &mut DiscardingVisitor).is_ok()
    }

    pub fn check(data: &[u8]) {
        let (disk, file) = file(data);
        let mut all = Collected::default();
        let info = read_snapshot(&disk, &file, &mut all).ok();
        // Even a truncated input yields some nodes. Writing them out with a new checksum gives a valid
        // snapshot.
        for compression in [Compression::None, Compression::Gzip, Compression::Snappy] {
            let (again, reported) = written(&all, info.as_ref(), compression);
            // As in Java, characters outside the Basic Multilingual Plane do not survive a round trip.
            if !data.iter().any(|b| *b >= 0xf0) || compression == file.compression && info.is_some() {
                assert_eq!(again.nodes, all.nodes);
            }
            if let Some(info) = info {
                assert_eq!(
                    (reported.digest, reported.last_zxid, reported.nodes),
                    (info.digest, info.last_zxid, info.nodes)
                );
            }
        }
    }

    fn written(all: &Collected, info: Option<&SnapshotInfo>, c: Compression) -> (Collected, SnapshotInfo) {
        let disk = disk(&[]);
        let mut head = Vec::new();
        let acls: Vec<_> = all.head.acls.iter().map(|(id, list)| (*id, list.as_slice())).collect();
        encode_head(&all.head.sessions, &acls, &mut head);
        let folder = super::dirs().snap();
        let mut w = SnapshotWriter::begin(&disk, &folder, Zxid(7), &head, c).expect("room");
        let mut nodes = Vec::new();
        for (path, data, acl, stat) in &all.nodes {
            encode_node(&SnapshotNode { path, data: data.as_deref(), acl: *acl, stat: *stat }, &mut nodes);
        }
        encode_end(&mut nodes);
        w.chunk(&nodes).expect("room");
        let durable = w.finish(info.and_then(|i| i.digest), info.and_then(|i| i.last_zxid)).expect("room");
        let mut again = Collected::default();
        let reported = read_snapshot(&disk, durable.get(), &mut again).expect("what we write, we read");
        (again, reported)
    }
}

/// The epoch files. The input is the last zxid in eight bytes, followed by the contents of `currentEpoch`,
/// `acceptedEpoch` and `currentEpoch.tmp`, separated by NUL bytes.
pub mod epochs {
    use super::{at, disk};
    use oxkeeper_core::disk::mem::MemDisk;
    use oxkeeper_core::storage::Epochs;
    use oxkeeper_core::types::Zxid;

    fn files(data: &[u8]) -> Option<(MemDisk, Zxid)> {
        let (zxid, rest) = data.split_first_chunk::<8>()?;
        let names = ["currentEpoch", "acceptedEpoch", "currentEpoch.tmp"];
        let files: Vec<_> = names.iter().map(|n| at(n)).zip(rest.splitn(3, |b| *b == 0)).collect();
        Some((disk(&files), Zxid(i64::from_be_bytes(*zxid))))
    }

    pub fn decode(data: &[u8]) -> bool {
        files(data).is_some_and(|(disk, zxid)| Epochs::load(&disk, &super::dirs(), zxid).is_ok())
    }

    pub fn check(data: &[u8]) {
        let Some((disk, zxid)) = files(data) else { return };
        let before = disk.ops();
        match Epochs::load(&disk, &super::dirs(), zxid) {
            Ok(e) => {
                let kept = (e.current(), e.accepted());
                assert!(kept.0 <= kept.1);
                // After an interrupted synchronization, the log may be ahead of the current epoch.
                assert!(zxid.0 < 0 || e.accepted() >= zxid.epoch());
                let again = Epochs::load(&disk, &super::dirs(), zxid).expect("what we made, we read");
                assert_eq!((again.current(), again.accepted()), kept);
            }
            Err(_) => assert_eq!(disk.ops(), before),
        }
    }
}

/// The two copies of the sync marks, separated by a NUL byte. The first copy is also tried with a correct
/// checksum, which the fuzzer cannot compute.
pub mod marks {
    use super::{dirs, disk};
    use oxkeeper_core::disk::mem::MemDisk;
    use oxkeeper_core::storage::mark::{MarkFiles, MarkSet};

    fn load(copies: &[&[u8]]) -> (MemDisk, Option<MarkSet>) {
        let names = ["mark.0", "mark.1"].map(|n| dirs().oxkeeper().join(n));
        let files: Vec<_> = names.into_iter().zip(copies.iter().copied()).collect();
        let disk = disk(&files);
        let set = MarkFiles::load(&disk, &dirs());
        (disk, set)
    }

    pub fn decode(data: &[u8]) -> bool {
        load(&data.splitn(2, |b| *b == 0).collect::<Vec<_>>()).1.is_some()
    }

    pub fn check(data: &[u8]) {
        let copies: Vec<&[u8]> = data.splitn(2, |b| *b == 0).collect();
        check_round_trip(load(&copies));
        let mut summed = copies.first().copied().unwrap_or_default().to_vec();
        if let Some(at) = summed.windows(5).position(|w| w == b"\nsum ") {
            summed.truncate(at + 1);
        }
        let sum = crc32fast::hash(&summed);
        summed.extend_from_slice(format!("sum {sum:08x}\n").as_bytes());
        check_round_trip(load(&[&summed]));
    }

    /// Asserts that loaded marks are unchanged after being written and loaded again, except for their
    /// sequence number.
    fn check_round_trip((disk, set): (MemDisk, Option<MarkSet>)) {
        let Some(set) = set else { return };
        let mut marks = MarkFiles::new(disk.clone(), dirs(), set.clone());
        marks.sync().expect("room");
        let again = MarkFiles::load(&disk, &dirs()).expect("what we write, we read");
        assert_eq!(again, MarkSet { number: again.number, ..set });
    }
}

/// A whole data directory. Recovery runs twice and must give the same state both times.
pub mod datadir {
    use super::{at, dirs, disk};
    use oxkeeper_core::disk::mem::MemDisk;
    use oxkeeper_core::disk_worker::start;
    use oxkeeper_core::storage::StorageRules;
    use oxkeeper_core::storage::log::format;
    use oxkeeper_core::tree::TreeConfig;
    use oxkeeper_core::txn;
    use oxkeeper_core::types::Zxid;
    use std::path::PathBuf;

    fn rules() -> StorageRules {
        let mut rules = StorageRules { trust_empty_snapshot: true, ..StorageRules::default() };
        rules.log.pre_alloc_size = 64;
        rules
    }

    fn tree() -> TreeConfig {
        TreeConfig { extended_types: true, ..TreeConfig::default() }
    }

    /// Builds a disk from the input. Each file is encoded as one byte for its kind, one for its zxid and two
    /// for its length, followed by its content.
    fn files(data: &[u8]) -> MemDisk {
        let mut files: Vec<(PathBuf, Vec<u8>)> = Vec::new();
        let mut rest = data;
        while let Some((&[kind, zxid, high, low], tail)) = rest.split_first_chunk::<4>() {
            let length = usize::from(u16::from_be_bytes([high, low])).min(tail.len());
            let (bytes, tail) = tail.split_at(length);
            rest = tail;
            let (name, bytes) = match kind {
                0 => (format!("snapshot.{zxid:x}"), bytes.to_vec()),
                1 => (format!("snapshot.{zxid:x}.gz"), bytes.to_vec()),
                2 => (format!("snapshot.{zxid:x}.snappy"), bytes.to_vec()),
                3 => (format!("log.{zxid:x}"), bytes.to_vec()),
                4 => ("../oxkeeper/mark.0".to_owned(), bytes.to_vec()),
                _ => (format!("log.{zxid:x}"), entries(bytes, i64::from(zxid))),
            };
            let path = if kind == 4 { dirs().oxkeeper().join("mark.0") } else { at(&name) };
            files.push((path, bytes));
        }
        let files: Vec<_> = files.iter().map(|(p, b)| (p.clone(), b.as_slice())).collect();
        disk(&files)
    }

    /// Builds a log from entries that are each preceded by one length byte. Entries that can be decoded get
    /// consecutive zxids, starting at `first`.
    fn entries(mut bytes: &[u8], first: i64) -> Vec<u8> {
        let mut out = format::header().to_vec();
        let mut zxid = first;
        while let Some((length, tail)) = bytes.split_first() {
            let (entry, tail) = tail.split_at(usize::from(*length).min(tail.len()));
            bytes = tail;
            match txn::decode(entry) {
                Ok(mut record) => {
                    record.header.zxid = Zxid(zxid);
                    zxid += 1;
                    format::frame(&record.to_bytes(), &mut out);
                }
                Err(_) => {
                    format::frame(entry, &mut out);
                }
            }
        }
        out
    }

    pub fn decode(data: &[u8]) -> bool {
        start(&files(data), &dirs(), &rules(), tree()).is_ok()
    }

    pub fn check(data: &[u8]) {
        let disk = files(data);
        let before = disk.ops();
        match start(&disk, &dirs(), &rules(), tree()) {
            Ok(first) => {
                let again = start(&disk, &dirs(), &rules(), tree()).expect("what we took over, we take over");
                assert_eq!(again.last, first.last);
                let a = &first.recovered.tree;
                let b = &again.recovered.tree;
                assert_eq!(
                    (a.digest(), a.node_count(), a.last_zxid()),
                    (b.digest(), b.node_count(), b.last_zxid())
                );
            }
            Err(e) => {
                assert_eq!(disk.ops(), before, "{e}");
                assert!(!e.to_string().is_empty());
            }
        }
    }
}

/// A backup. The input is used both as a tar archive and as the text of a manifest.
pub mod archive {
    use oxkeeper_cli::backup::archive::{CopyThrottle, Manifest, open, verify};
    use oxkeeper_cli::common::error::CommandError;
    use oxkeeper_cli::common::progress::Progress;
    use oxkeeper_core::disk::mem::MemDisk;
    use oxkeeper_core::disk::{Disk, DiskFile};
    use std::path::Path;

    fn read(data: &[u8]) -> Result<Manifest, CommandError> {
        let disk = MemDisk::new();
        let path = Path::new("/b/archive.tar");
        disk.create_dir_all(Path::new("/b")).expect("room for a folder");
        disk.create_new(path).expect("a new file").write_all_at(data, 0).expect("room");
        let before = disk.ops();
        let whole = open(&disk, path).and_then(|archive| {
            verify::verify(&archive, &mut CopyThrottle::new(None), &mut Progress::silent())?;
            Ok(archive.manifest)
        });
        assert_eq!(disk.ops(), before, "an archive is only read");
        whole
    }

    pub fn decode(data: &[u8]) -> bool {
        read(data).is_ok()
    }

    pub fn check(data: &[u8]) {
        match read(data) {
            Ok(manifest) => {
                assert_eq!(Manifest::parse(&manifest.to_bytes()).expect("what we write, we read"), manifest)
            }
            Err(e) => assert!(!e.to_string().is_empty()),
        }
        if let Ok(manifest) = Manifest::parse(data) {
            assert_eq!(Manifest::parse(&manifest.to_bytes()).expect("what we write, we read"), manifest);
        }
        // Also try the manifest with a correct checksum, which the fuzzer cannot compute.
        if let Ok(manifest) = serde_json::from_slice::<Manifest>(data) {
            let again = Manifest::parse(&manifest.to_bytes());
            assert!(again.map_or(true, |read| read == manifest));
        }
    }
}
