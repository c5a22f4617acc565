//! Tests of truncated or altered backup archives, and of the memory that backup and restore use.

use crate::data_files::backup::{path_str, run};
use crate::data_files::files::recorded;
use crate::support::dirs::Dir;
use crate::support::ox;
use oxkeeper::os::disk::RealDisk;
use oxkeeper_cli::backup::archive::{CopyThrottle, open, verify};
use oxkeeper_cli::common::error::CommandError;
use oxkeeper_cli::common::progress::Progress;
use oxkeeper_core::config::settings::Compression;
use oxkeeper_core::disk::mem::MemDisk;
use oxkeeper_core::disk::{Disk, DiskFile};
use oxkeeper_core::storage::SnapshotWriter;
use oxkeeper_core::storage::log::format;
use oxkeeper_core::txn::snapshot::{SnapshotNode, encode_end, encode_head, encode_node};
use oxkeeper_core::txn::{Record, Txn, TxnHeader, kind};
use oxkeeper_core::types::{Acl, StatPersisted, Zxid};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Copies the files of a recorded directory into a new data directory under `home`, and returns its path.
fn copy_recorded(recorded: &Path, home: &Dir) -> PathBuf {
    let data = home.path().join("data");
    fs::create_dir_all(data.join("version-2")).unwrap();
    for file in fs::read_dir(recorded).unwrap() {
        let file = file.unwrap().path();
        if file.extension().is_none_or(|e| e != "txt") {
            fs::copy(&file, data.join("version-2").join(file.file_name().unwrap())).unwrap();
        }
    }
    data
}

/// Verifies `bytes` as a tar archive of a backup.
fn verify_archive(bytes: &[u8]) -> Result<(), CommandError> {
    let disk = MemDisk::new();
    let path = Path::new("/b/archive.tar");
    disk.create_dir_all(Path::new("/b")).unwrap();
    disk.create_new(path).unwrap().write_all_at(bytes, 0).unwrap();
    let archive = open(&disk, path)?;
    verify::verify(&archive, &mut CopyThrottle::new(None), &mut Progress::silent())
}

#[test]
fn truncated_or_altered_archives_are_rejected() {
    let mut checked = 0;
    for recorded in recorded() {
        let home = Dir::new("archive");
        let data = copy_recorded(&recorded, &home);
        let out =
            ox::command(&["backup", "--data-dir", path_str(&data), "--to", "-", "--all"]).output().unwrap();
        let why = String::from_utf8_lossy(&out.stderr);
        assert!(out.status.success(), "{}: {why}", recorded.display());
        let whole = out.stdout;
        verify_archive(&whole).unwrap_or_else(|e| panic!("{}: {e}", recorded.display()));
        let layout = ArchiveLayout::of(&whole);
        for cut in (0..whole.len()).step_by(512).chain((0..whole.len()).step_by(331)) {
            assert_rejected(
                &whole[..cut],
                layout.member_at(cut),
                &format!("{} cut at {cut}", recorded.display()),
            );
        }
        for at in (0..whole.len()).step_by(97) {
            let mut bad = whole.clone();
            bad[at] ^= 1 << (at % 8);
            let member =
                if at < layout.end + TAR_BLOCK { layout.member_at(at) } else { "the end-of-archive marker" };
            assert_rejected(&bad, member, &format!("{} altered at {at}", recorded.display()));
            checked += 1;
        }
    }
    assert!(checked > 500, "{checked}");
}

const TAR_BLOCK: usize = 512;

/// The positions of the members in an intact tar archive.
struct ArchiveLayout {
    /// The offset of each member's contents, and its name.
    members: Vec<(usize, String)>,
    /// The offset of the two empty blocks that end the archive. A reader takes the first of them for a header.
    end: usize,
}

impl ArchiveLayout {
    fn of(bytes: &[u8]) -> ArchiveLayout {
        let mut members = Vec::new();
        for entry in tar::Archive::new(bytes).entries().unwrap() {
            let entry = entry.unwrap();
            let offset = usize::try_from(entry.raw_file_position()).unwrap();
            members.push((offset, entry.path().unwrap().display().to_string()));
        }
        ArchiveLayout { members, end: bytes.len() - 2 * TAR_BLOCK }
    }

    /// Returns the name under which damage at `offset` is reported. The name in a damaged header cannot be
    /// trusted, so such a header is reported with the member before it.
    fn member_at(&self, offset: usize) -> &str {
        let member = self.members.iter().rfind(|(start, _)| *start <= offset);
        member.map_or("the first header", |(_, name)| name)
    }
}

/// Asserts that the archive is rejected with an error that names `member`.
fn assert_rejected(bytes: &[u8], member: &str, what: &str) {
    match verify_archive(bytes) {
        Err(CommandError::Archive(flaw)) => assert_eq!(flaw.member, member, "{what}: {flaw:?}"),
        other => panic!("{what}: {other:?}"),
    }
}

#[test]
fn restore_writes_nothing_from_a_damaged_archive() {
    let home = Dir::new("refused");
    let data = copy_recorded(&recorded()[0], &home);
    let backup = home.path().join("backup");
    assert_eq!(run(&["backup", "--data-dir", path_str(&data), "--to", path_str(&backup)]).0, 0);
    let target = home.path().join("target");
    let restore = || run(&["restore", "--from", path_str(&backup), "--data-dir", path_str(&target)]);
    for member in fs::read_dir(backup.join("version-2")).unwrap().map(|m| m.unwrap().path()) {
        let name = member.file_name().unwrap().to_string_lossy().into_owned();
        let whole = fs::read(&member).unwrap();
        let mut bad = whole.clone();
        bad[20] ^= 4;
        for bytes in [&bad[..], &whole[..whole.len() - 1], &[&whole[..], b"x"].concat()] {
            fs::write(&member, bytes).unwrap();
            let (code, said) = restore();
            assert!(code == 1 && said.contains(&name) && said.contains("offset"), "{said}");
            assert!(!target.exists(), "{said}");
        }
        fs::remove_file(&member).unwrap();
        assert!(restore().1.contains("missing") && !target.exists());
        fs::write(&member, &whole).unwrap();
    }
    let (code, said) = restore();
    assert_eq!(code, 0, "{said}");
}

#[test]
fn a_backup_of_another_history_or_another_directory_is_refused() {
    let home = Dir::new("fork");
    let data = copy_recorded(&recorded()[1], &home);
    let backup = home.path().join("backup");
    let take = |to: &Path| run(&["backup", "--data-dir", path_str(&data), "--to", path_str(to)]);
    assert_eq!(take(&backup).0, 0);
    assert_eq!(take(&backup).0, 0, "a backup without new transactions succeeds");
    assert_eq!(take(&data).0, 2, "the data directory itself");
    assert_eq!(
        run(&["backup", "--data-dir", path_str(&home.path().join("none")), "--to", path_str(&backup)]).0,
        2
    );
    assert_eq!(run(&["backup", "--to", path_str(&backup)]).0, 2);
    // Alter the last transaction and fix its checksum, so that the log is valid but has a different history.
    let log = fs::read_dir(data.join("version-2")).unwrap().map(|f| f.unwrap().path());
    let log = log.filter(|p| p.file_name().unwrap().to_string_lossy().starts_with("log.")).max().unwrap();
    let mut bytes = fs::read(&log).unwrap();
    let mut at = 16;
    let mut last = 16;
    while bytes.get(at + 8..at + 12).is_some_and(|l| l != [0; 4]) {
        last = at;
        at += 13 + u32::from_be_bytes(bytes[at + 8..at + 12].try_into().unwrap()) as usize;
    }
    bytes[last + 12 + 11] ^= 1; // last byte of the cxid
    let sum = simd_adler32::adler32(&&bytes[last + 12..at - 1]);
    bytes[last..last + 8].copy_from_slice(&u64::from(sum).to_be_bytes());
    fs::write(&log, &bytes).unwrap();
    let (code, said) = take(&backup);
    assert!(code == 1 && said.contains("history differs from this backup"), "{said}");
    assert_eq!(run(&["backup", "verify", path_str(&backup)]).0, 0, "the existing backup is still intact");
}

#[test]
fn restore_does_not_cross_a_gap_left_by_purged_logs() {
    let home = Dir::new("gap");
    let rolled = recorded().into_iter().find(|d| d.ends_with("java-3.9.5-rolled")).unwrap();
    let all = copy_recorded(&rolled, &home);
    let data = home.path().join("part");
    let backup = home.path().join("backup");
    let part = |names: &[&str]| {
        let _ = fs::remove_dir_all(&data);
        fs::create_dir_all(data.join("version-2")).unwrap();
        for name in names {
            fs::copy(all.join("version-2").join(name), data.join("version-2").join(name)).unwrap();
        }
    };
    let disk = RealDisk::new();
    let dirs = oxkeeper_core::storage::Dirs::new(&all, &all);
    let logs = oxkeeper_core::storage::names::logs(&disk, &dirs.log()).unwrap();
    let snapshots = oxkeeper_core::storage::names::snapshots(&disk, &dirs.snap()).unwrap();
    let name = |path: &Path| path.file_name().unwrap().to_string_lossy().into_owned();
    let first = name(&logs[0].path);
    let last = name(&logs.last().unwrap().path);
    let old = name(&snapshots.last().unwrap().path);
    let new = name(&snapshots[0].path);
    let take = || run(&["backup", "--data-dir", path_str(&data), "--to", path_str(&backup), "--all"]);
    let oldest = snapshots.last().unwrap().zxid;
    let before: Vec<&str> =
        logs.iter().zip(&logs[1..]).filter(|(_, next)| next.first <= oldest).map(|_| "").collect();
    assert!(before.is_empty(), "the recording begins with a snapshot before its second log");
    part(&[&old, &first]);
    assert_eq!(take().0, 0);
    part(&[&new, &last]);
    let (code, said) = take();
    assert!(code == 0 && said.contains("purged before they were backed up"), "{said}");
    assert_eq!(run(&["backup", "verify", path_str(&backup)]).0, 0);
    let restore = |at: &str, to: &str| {
        run(&[
            "restore",
            "--from",
            path_str(&backup),
            "--at",
            at,
            "--data-dir",
            path_str(&home.path().join(to)),
        ])
    };
    let hole = format!("0x{:x}", logs[1].first.0);
    let (code, said) = restore(&hole, "hole");
    assert!(code == 1 && said.contains("cannot restore to") && !home.path().join("hole").exists(), "{said}");
    let early = format!("0x{:x}", logs[1].first.0 - 1);
    assert_eq!(restore(&early, "early").0, 0);
    let manifest = open(&disk, &backup).unwrap().manifest;
    let in_the_gap = oxkeeper_core::types::java::rfc3339(manifest.logs[1].first_time - 1);
    let (code, said) = restore(&in_the_gap, "hole");
    assert!(code == 1 && said.contains(&format!("Use --at {early} for the last state before")), "{said}");
    assert_eq!(restore("end", "end").0, 0);
    let state = crate::data_files::files::state_of(&home.path().join("end"));
    assert_eq!(state, crate::data_files::files::state_of(&all));
}

/// Number of data znodes in the large tree.
const MANY: usize = 110_000;
/// Size of each znode's data, in bytes.
const DATA_BYTES: usize = 1000;
/// Number of transactions logged after the large tree's snapshot.
const LOGGED: i64 = 3000;
/// Limit on the data segment of a command, in KiB. It is less than half the size of the large tree.
const LIMIT_KIB: usize = 48 << 10;

/// Writes a data directory with a snapshot of the large tree and a log.
fn write_large_tree(data: &Path) {
    let snap = data.join("version-2");
    fs::create_dir_all(&snap).unwrap();
    let mut head = Vec::new();
    encode_head::<_, Vec<Acl>>(&[], &[(1, vec![Acl::open()])], &mut head);
    let mut w = SnapshotWriter::begin(&RealDisk::new(), &snap, Zxid(10), &head, Compression::None).unwrap();
    let stat = StatPersisted { czxid: 5, mzxid: 5, pzxid: 5, ..StatPersisted::default() };
    let body = vec![7; DATA_BYTES];
    let mut out = Vec::new();
    let node = |path: &str, data: &[u8], out: &mut Vec<u8>| {
        encode_node(&SnapshotNode { path, data: Some(data), acl: 1, stat }, out);
    };
    ["", "/zookeeper", "/zookeeper/quota"].iter().for_each(|p| node(p, b"", &mut out));
    for i in 0..MANY {
        if i % 1000 == 0 {
            node(&format!("/d{}", i / 1000), b"", &mut out);
            w.chunk(&out).unwrap();
            out.clear();
        }
        node(&format!("/d{}/n{i}", i / 1000), &body, &mut out);
    }
    encode_end(&mut out);
    w.chunk(&out).unwrap();
    let _durable = w.finish(None, Some(Zxid(10))).unwrap();
    let mut log = format::header().to_vec();
    for i in 1..=LOGGED {
        let header =
            TxnHeader { client_id: 1, cxid: 1, zxid: Zxid(10 + i), time: 1000 + i, kind: kind::SET_DATA };
        let path = format!("/d{}/n{}", i % 100, (i % 100) * 1000 + i % 1000);
        let txn = Txn::SetData { path, data: Some("set".into()), version: i as i32 };
        format::frame(&Record { header, txn, digest: None }.to_bytes(), &mut log);
    }
    fs::write(snap.join("log.b"), log).unwrap();
}

/// Runs `oxkeeper` with a memory limit, and returns its exit status and output. The command fails if it needs
/// more memory.
fn run_with_memory_limit(args: &[&str]) -> (i32, String) {
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("ulimit -d {LIMIT_KIB} && exec \"$0\" \"$@\"")]).arg(ox::binary()).args(args);
    let out = shell.output().unwrap();
    let said = String::from_utf8_lossy(&out.stdout).into_owned() + &String::from_utf8_lossy(&out.stderr);
    (out.status.code().unwrap_or(-1), said)
}

#[test]
fn a_large_tree_is_backed_up_restored_and_compared_in_little_memory() {
    let home = Dir::new("large");
    let data = home.path().join("data");
    let backup = home.path().join("backup");
    let restored = home.path().join("restored");
    write_large_tree(&data);
    let (code, said) =
        run_with_memory_limit(&["dump", "snapshot", path_str(&data.join("version-2/snapshot.a"))]);
    assert_ne!(code, 0, "a command that loads the whole tree must exceed the limit: {}", said.len());
    let expect = |args: &[&str], code: i32| {
        let (found, said) = run_with_memory_limit(args);
        assert_eq!(found, code, "{args:?}: {said}");
        said
    };
    expect(&["backup", "--data-dir", path_str(&data), "--to", path_str(&backup), "--rate", "0"], 0);
    expect(&["backup", "verify", path_str(&backup)], 0);
    let said = expect(
        &["restore", "--from", path_str(&backup), "--data-dir", path_str(&restored), "--at", "0x64"],
        0,
    );
    assert!(said.contains("not verified: there is too little free memory"), "{said}");
    let said = expect(&["diff", path_str(&restored), path_str(&backup)], 1);
    assert!(said.contains("0 only in the first, 0 only in the second"), "{said}");
    assert_eq!(said.lines().filter(|l| l.ends_with("  data")).count(), 1000 - 90, "1000 znodes are set");
    let said = expect(&["acl", "audit", "--from", path_str(&backup)], 1);
    assert!(said.contains(&format!("{} znodes below /", MANY + 110 + 3)), "{said}");
}
