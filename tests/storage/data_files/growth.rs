//! Checks that the cost of every command that reads files grows at most linearly with the size of those
//! files.
//!
//! Each command runs under a memory cap, first on one input and then on one ten times as large. The tests
//! assert on peak memory and on the bytes read and written. CPU times are only printed.
//! `OXKEEPER_GROWTH_BYTES` sets the size of the larger input.

use std::io::Write as _;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use flate2::write::GzEncoder;
use oxkeeper::audit::chain::{self, ChainLink};
use oxkeeper::audit::layout::Layout;
use oxkeeper_core::storage::log::format as log;
use oxkeeper_core::storage::snapshot::{self, SEAL};
use oxkeeper_core::txn::snapshot::{SnapshotNode, encode_end, encode_head, encode_node};
use oxkeeper_core::txn::{CreateTxn, Record, Txn, TxnHeader, kind};
use oxkeeper_core::types::{Acl, Id, StatPersisted, Zxid};
use serde::Deserialize;

use crate::need;
use crate::support::dirs::Dir;
use crate::support::pki::require_tool;
use crate::support::{ox, process};

/// Memory that a command may use regardless of its input, for its code and its fixed-size buffers.
const BASE_MEMORY: u64 = 96 << 20;

/// Commands that read the data directory `data`. The order matters, because the last two read the output of
/// `backup`.
const DATA_READERS: [&str; 11] = [
    "fsck data",
    "dump snapshot --data SNAPSHOT",
    "dump snapshot --ncdu SNAPSHOT",
    "dump log --json data/version-2/log.1",
    "txnlog data/version-2/log.1",
    "du --data-dir data",
    "acl audit --data-dir data",
    "diff data data",
    "backup --data-dir data --to backup --rate 0",
    "acl can anyone read / --from backup",
    "restore --from backup --data-dir restored",
];

#[derive(Debug, Deserialize)]
struct Cost {
    /// The exit status, which is negative if a signal killed the process.
    status: i32,
    peak: u64,
    io: u64,
    cpu: f64,
    tail: String,
}

fn measure(home: &Path, words: &str) -> Cost {
    let compressed = "data/version-2/snapshot.0.gz";
    let snapshot = if home.join(compressed).exists() { compressed } else { "data/version-2/snapshot.0" };
    let mut command = Command::new("python3");
    command
        .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/storage/data_files/measure.py"))
        .arg(ox::binary());
    command.args(words.replace("SNAPSHOT", snapshot).split(' ')).current_dir(home);
    let (_, printed) = process::run(command, None, Duration::from_secs(600)).expect("it ends");
    let cost: Cost = serde_json::from_str(&printed).unwrap_or_else(|e| panic!("{e}: {printed}"));
    assert!((0..100).contains(&cost.status), "{words}: {cost:?}");
    cost
}

/// Runs `commands` on a small and a large input, both created by `write`, and asserts that the costs grow at
/// most linearly. Returns the costs for the large input.
fn compare(input: &str, commands: &[&str], write: impl Fn(&Path, usize)) -> Vec<Cost> {
    let bytes =
        std::env::var("OXKEEPER_GROWTH_BYTES").map_or(300_000, |text| text.parse().expect("a number"));
    let homes = [bytes / 10, bytes].map(|bytes| {
        let home = Dir::new("growth");
        write(home.path(), bytes);
        home
    });
    let compare_one = |words: &&str| {
        let [small, large] = homes.each_ref().map(|home| measure(home.path(), words));
        println!(
            "{input} | {words} | status {} | memory {:.1} | I/O {:.1} | CPU {:.1} ({:.2} s)",
            large.status,
            large.peak as f64 / small.peak as f64,
            large.io as f64 / small.io as f64,
            large.cpu / small.cpu,
            large.cpu
        );
        let context = format!("{input}, {words}:\n{small:?}\n{large:?}");
        assert!(large.peak <= 11 * small.peak && large.peak <= BASE_MEMORY + 128 * bytes as u64, "{context}");
        assert!(large.io <= 12 * small.io, "{context}");
        large
    };
    commands.iter().map(compare_one).collect()
}

/// Encodes a snapshot with these session and ACL tables. Each znode is given as its path, its data and the id
/// of its ACL.
fn snapshot_of(sessions: &[(i64, i32)], acls: &[(i64, Vec<Acl>)], nodes: &[(String, &[u8], i64)]) -> Vec<u8> {
    let mut out = snapshot::header().to_vec();
    encode_head(sessions, acls, &mut out);
    let stat = StatPersisted::default();
    encode_node(&SnapshotNode { path: "", data: None, acl: -1, stat }, &mut out);
    for (path, data, acl) in nodes {
        encode_node(&SnapshotNode { path, data: Some(data), acl: *acl, stat }, &mut out);
    }
    encode_end(&mut out);
    let sum = simd_adler32::adler32(&out.as_slice());
    [&out[..], &u64::from(sum).to_be_bytes(), &SEAL].concat()
}

fn log_of(txns: impl IntoIterator<Item = (i32, Txn)>) -> Vec<u8> {
    let mut out = log::header().to_vec();
    for (zxid, (kind, txn)) in (1..).zip(txns) {
        let header = TxnHeader { client_id: 1, cxid: 1, zxid: Zxid(zxid), time: 1, kind };
        log::frame(&Record { header, txn, digest: None }.to_bytes(), &mut out);
    }
    out
}

fn create(path: String) -> (i32, Txn) {
    let create =
        CreateTxn { path, data: None, acl: vec![Acl::open()], ephemeral: false, parent_cversion: -1 };
    (kind::CREATE, Txn::Create(create))
}

fn write_data(home: &Path, snapshot_name: &str, snapshot: &[u8], log: &[u8]) {
    let folder = home.join("data/version-2");
    std::fs::create_dir_all(&folder).expect("a directory");
    std::fs::write(folder.join(snapshot_name), snapshot).expect("written");
    std::fs::write(folder.join("log.1"), log).expect("written");
}

fn write_snapshot(home: &Path, name: &str, snapshot: &[u8]) {
    write_data(home, name, snapshot, &log_of([create("/logged".to_owned())]));
}

fn write_log(home: &Path, log: &[u8]) {
    write_data(home, "snapshot.0", &snapshot_of(&[], &[], &[]), log);
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::default());
    encoder.write_all(bytes).expect("written");
    encoder.finish().expect("finished")
}

#[test]
fn valid_snapshots_and_logs_are_read_at_linear_cost() {
    need!("disk: cost of readers", require_tool("python3"));
    let wide = compare("many znodes, ACLs and sessions", &DATA_READERS, |home, bytes| {
        let ids = || 1..=bytes as i64 / 130;
        let acl = |n| (n, vec![Acl { perms: 31, id: Id::new("sasl", format!("u{n}")) }]);
        let sessions: Vec<_> = ids().map(|n| (n, 30_000)).collect();
        let acls: Vec<_> = ids().map(acl).collect();
        let nodes: Vec<_> = ids().map(|n| (format!("/n{n:08}"), &b"data"[..], n)).collect();
        write_snapshot(home, "snapshot.0", &snapshot_of(&sessions, &acls, &nodes));
    });
    let deep = compare("a deep tree", &DATA_READERS, |home, bytes| {
        let nodes: Vec<_> = (1..bytes.isqrt()).map(|depth| ("/a".repeat(depth), &[][..], -1)).collect();
        write_snapshot(home, "snapshot.0", &snapshot_of(&[], &[], &nodes));
    });
    let long = compare("a long log", &DATA_READERS, |home, bytes| {
        write_log(home, &log_of((0..bytes / 100).map(|n| create(format!("/n{n:08}")))));
    });
    for costs in [wide, deep, long] {
        for (words, cost) in DATA_READERS.iter().zip(costs) {
            // `acl audit` exits with status 1 because the root znode is writable by everyone.
            assert_eq!(cost.status, i32::from(words.starts_with("acl audit")), "{words}: {}", cost.tail);
        }
    }
}

#[test]
fn pathological_logs_are_read_at_linear_cost() {
    need!("disk: cost of readers", require_tool("python3"));
    compare("one very deep path", &DATA_READERS, |home, bytes| {
        write_log(home, &log_of([(kind::DELETE, Txn::Delete { path: "/a".repeat(bytes / 2) })]));
    });
    compare("false starts of records", &DATA_READERS, |home, bytes| {
        // Each unit looks like the start of a record: its length is half of the file, its type is valid, and
        // the end-of-record byte is at the expected offset.
        const UNIT: usize = 64;
        let count = bytes / UNIT;
        let mut unit = [0; UNIT];
        unit[4..8].copy_from_slice(&[1, 2, 3, 4]);
        unit[8..12].copy_from_slice(&((count / 2 * UNIT + UNIT - log::FRAME) as u32).to_be_bytes());
        unit[UNIT - 1] = log::END;
        write_log(home, &[log_of([create("/a".to_owned())]), unit.repeat(count)].concat());
    });
}

#[test]
fn counts_and_lengths_in_a_compressed_snapshot_are_not_trusted() {
    need!("disk: cost of readers", require_tool("python3"));
    let numbers = |numbers: &[i32]| numbers.iter().flat_map(|n| n.to_be_bytes()).collect::<Vec<u8>>();
    let megabyte_of_zeros = gzip(&vec![0; 1 << 20]);
    let cases = [
        ("a count of sessions", numbers(&[i32::MAX]), &DATA_READERS[..9]),
        ("a count of ACLs", numbers(&[0, i32::MAX]), &DATA_READERS[..1]),
        ("a count of ACL entries", numbers(&[0, 1, 0, 1, 1, 31, 1 << 29]), &DATA_READERS[..1]),
        ("a length of data", numbers(&[0, 0, 0, 1 << 29]), &DATA_READERS[..1]),
    ];
    for (claim, start, commands) in cases {
        let costs = compare(claim, commands, |home, bytes| {
            let start = gzip(&[&snapshot::header()[..], &start].concat());
            let zeros = megabyte_of_zeros.repeat(bytes / 2 / megabyte_of_zeros.len());
            write_snapshot(home, "snapshot.0.gz", &[start, zeros].concat());
        });
        assert!(costs[0].status != 0 && costs[0].tail.contains("snapshot.0.gz"), "{claim}: {:?}", costs[0]);
    }
}

#[test]
fn an_overlong_acl_is_damage_even_with_a_right_checksum() {
    need!("disk: cost of readers", require_tool("python3"));
    let home = Dir::new("long-acl");
    let acl = vec![Acl { perms: 0, id: Id::default() }; oxkeeper_core::limits::SNAPSHOT_ACL_ENTRIES + 1];
    write_snapshot(home.path(), "snapshot.0.gz", &gzip(&snapshot_of(&[], &[(1, acl)], &[])));
    let cost = measure(home.path(), "fsck data");
    assert!(cost.status != 0 && cost.tail.contains("snapshot.0.gz"), "{cost:?}");
    assert!(cost.tail.contains("entries, which exceeds the limit"), "{cost:?}");
}

#[test]
fn a_valid_snapshot_is_loaded_however_well_it_compresses() {
    need!("disk: cost of readers", require_tool("python3"));
    let home = Dir::new("zeros");
    let zeros = vec![0; 1 << 20];
    let nodes: Vec<_> = (0..8).map(|n| (format!("/n{n}"), &zeros[..], 1)).collect();
    let mut snapshot = snapshot_of(&[(1, 30_000)], &[(1, vec![Acl::read_only(), Acl::open()])], &nodes);
    write_snapshot(home.path(), "snapshot.0.gz", &gzip(&snapshot));
    let sound = measure(home.path(), "du --json --data-dir data --max-buffer 100000000");
    assert!(sound.status == 0 && sound.tail.contains("8388608"), "{sound:?}");

    let in_last_znode = snapshot.len() - 1000;
    snapshot[in_last_znode] = 1;
    write_snapshot(home.path(), "snapshot.0.gz", &gzip(&snapshot));
    assert!(measure(home.path(), "fsck data").tail.contains("checksum of the snapshot does not match"));
}

#[test]
fn text_files_are_read_at_linear_cost() {
    need!("disk: cost of readers", require_tool("python3"));
    compare("audit records", &["audit verify audit.log", "audit znode /missing audit.log"], |home, bytes| {
        let mut out = Vec::new();
        let mut last = ChainLink::START;
        while out.len() < bytes {
            chain::append(&mut out, Layout::Json, r#"{"operation":"create","znode":"/a"}"#, &mut last);
        }
        std::fs::write(home.join("audit.log"), out).expect("written");
    });
    let commands = ["audit verify text", "audit znode /a text", "check text", "doctor jaas text"];
    compare("one long line", &commands, |home, bytes| {
        std::fs::write(home.join("text"), "a=[".repeat(bytes / 3)).expect("written");
    });
    // The last line is invalid, so the command reads the whole plan and then stops without connecting to a
    // server.
    let plan = compare("an ACL plan", &["acl apply plan --dry-run"], |home, bytes| {
        let line =
            |n| format!(r#"{{"path":"/n{n:08}","acl":[{{"scheme":"sasl","id":"a","perms":"a"}}]}}"#) + "\n";
        let lines: String = (0..bytes / 70).map(line).collect();
        std::fs::write(home.join("plan"), lines + "{").expect("written");
    });
    assert!(plan[0].tail.contains("nothing was changed"), "{plan:?}");
}
