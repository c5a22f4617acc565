//! Writes a data directory from a seed, and damages its logs.

use crate::support::rng::Rng;
use oxkeeper::os::disk::RealDisk;
use oxkeeper_core::disk_worker::{LoadedDatabase, start};
use oxkeeper_core::storage::log::format;
use oxkeeper_core::storage::{Dirs, SpaceThresholds, Storage, StorageError, StorageRules};
use oxkeeper_core::tree::TreeConfig;
use oxkeeper_core::txn::snapshot::{SnapshotNode, encode_end, encode_head, encode_node};
use oxkeeper_core::txn::{CreateTxn, Record, Txn, TxnHeader, kind};
use oxkeeper_core::types::{Acl, StatPersisted, Zxid};
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

const HEADER: usize = 16;
const PAGE: usize = 4096;

/// A log with records, as it was written.
pub struct Log {
    pub path: PathBuf,
    /// The zxid and the position of each record.
    pub records: Vec<(Zxid, Range<usize>)>,
    pub written: Vec<u8>,
}

impl Log {
    pub fn first(&self) -> Zxid {
        self.records[0].0
    }

    pub fn last(&self) -> Zxid {
        self.records.last().unwrap().0
    }

    /// Returns whether `bytes` have the last record, and only padding after it.
    pub fn has_end(&self, bytes: &[u8]) -> bool {
        let end = self.records.last().unwrap().1.clone();
        bytes.get(end.clone()) == Some(&self.written[end.clone()]) && bytes[end.end..].iter().all(|b| *b == 0)
    }
}

/// A history in which each transaction creates the znode that is named after its zxid.
pub struct Directory {
    pub path: PathBuf,
    pub history: Vec<Zxid>,
    pub logs: Vec<Log>,
    /// The name of a log without records after the others.
    pub empty_log: Option<Zxid>,
    /// The newest snapshot.
    pub snapshot: Zxid,
    /// Without marks, the directory is like one of ZooKeeper.
    pub has_marks: bool,
}

pub fn open(path: &Path) -> Result<LoadedDatabase<RealDisk>, StorageError> {
    let room = SpaceThresholds { full_below: 0, good_from: 0, reserve: 0 };
    let mut rules = StorageRules { room, ..StorageRules::default() };
    rules.log.pre_alloc_size = 32 << 10;
    start(&RealDisk::new(), &Dirs::new(path, path), &rules, TreeConfig::default())
}

pub fn znode(zxid: Zxid) -> String {
    format!("/n{:x}", zxid.0)
}

impl Directory {
    /// Calls `meanwhile` once, after one of the appends.
    pub fn write(path: &Path, rng: &mut Rng, mut meanwhile: impl FnMut()) -> Directory {
        fs::create_dir_all(path).unwrap();
        let mut storage = open(path).unwrap().storage;
        let mut it = Directory {
            path: path.to_owned(),
            history: Vec::new(),
            logs: Vec::new(),
            empty_log: None,
            snapshot: Zxid::ZERO,
            has_marks: rng.chance(50),
        };
        let count = 1 + rng.below(4);
        let interruption = rng.below(2 * count);
        let mut next = Zxid::new(1, 1);
        for number in 0..count {
            let mut log = Log { path: it.log_path(next), records: Vec::new(), written: Vec::new() };
            for half in 0..2 {
                next = it.append(&mut storage, &mut log, next, rng);
                if 2 * number + half == interruption {
                    meanwhile();
                }
                if rng.chance([10, 50][half]) {
                    it.write_snapshot(&storage, Zxid(next.0 - 1));
                }
            }
            storage.roll();
            log.written = fs::read(&log.path).unwrap();
            it.logs.push(log);
            if rng.chance(40) {
                next = Zxid::new(next.epoch() + 1, 1);
                // A ZooKeeper leader names a snapshot after the start of its epoch.
                if number + 1 < count && rng.chance(30) {
                    it.write_snapshot(&storage, Zxid(next.0 - 1));
                }
            }
        }
        storage.sync_marks().unwrap();
        if rng.chance(30) {
            it.add_empty_log(&storage, next, rng);
        }
        if !it.has_marks {
            fs::remove_dir_all(path.join("oxkeeper")).unwrap();
        }
        it
    }

    fn log_path(&self, first: Zxid) -> PathBuf {
        self.path.join(format!("version-2/log.{:x}", first.0))
    }

    /// Appends some transactions from `first` on, and returns the next zxid.
    fn append(&mut self, storage: &mut Storage<RealDisk>, log: &mut Log, first: Zxid, rng: &mut Rng) -> Zxid {
        let mut batch = Vec::new();
        for zxid in (first.0..=first.0 + rng.below(20) as i64).map(Zxid) {
            self.history.push(zxid);
            let header = TxnHeader { client_id: 0, cxid: 0, zxid, time: 1, kind: kind::CREATE };
            let node = CreateTxn {
                path: znode(zxid),
                data: Some(vec![b'x'; rng.below(600)].into()),
                acl: vec![Acl::open()],
                ephemeral: false,
                parent_cversion: self.history.len() as i32,
            };
            let bytes = Record { header, txn: Txn::Create(node), digest: None }.to_bytes();
            let at = log.records.last().map_or(HEADER, |(_, range)| range.end);
            log.records.push((zxid, at..at + bytes.len() + format::FRAME));
            batch.push((zxid, bytes));
        }
        assert_eq!(storage.append(&batch).unwrap().count, batch.len());
        Zxid(first.0 + batch.len() as i64)
    }

    fn write_snapshot(&mut self, storage: &Storage<RealDisk>, zxid: Zxid) {
        let mut head = Vec::new();
        encode_head(&[], &[(1, vec![Acl::open()])], &mut head);
        let system = ["", "/zookeeper", "/zookeeper/quota", "/zookeeper/config"].map(str::to_owned);
        let mut nodes = Vec::new();
        for path in system.into_iter().chain(self.history.iter().copied().map(znode)) {
            let node = SnapshotNode { path: &path, data: Some(&[]), acl: 1, stat: StatPersisted::default() };
            encode_node(&node, &mut nodes);
        }
        encode_end(&mut nodes);
        let mut writer = storage.begin_snapshot(zxid, &head).unwrap();
        writer.chunk(&nodes).unwrap();
        let _file = writer.finish(None, None).unwrap();
        self.snapshot = zxid;
    }

    /// Imitates a crash after the creation of a log. The member may then have received a snapshot.
    fn add_empty_log(&mut self, storage: &Storage<RealDisk>, name: Zxid, rng: &mut Rng) {
        fs::write(self.log_path(name), &format::header()[..*rng.pick(&[0, HEADER, HEADER])]).unwrap();
        self.empty_log = Some(name);
        if rng.chance(50) {
            self.history.extend([name, Zxid(name.0 + 1)]);
            self.write_snapshot(storage, Zxid(name.0 + 1));
        }
    }

    /// Damages a log, most often the one that leads up to the snapshot. Returns what it has done.
    pub fn damage(&self, rng: &mut Rng) -> String {
        let leading = self.logs.iter().rfind(|log| log.first() <= self.snapshot).filter(|_| rng.chance(60));
        let log = leading.unwrap_or_else(|| rng.pick(&self.logs));
        let mut bytes = fs::read(&log.path).unwrap();
        let at = rng.below(log.records.last().unwrap().1.end.min(bytes.len()));
        let page = at / PAGE * PAGE..bytes.len().min((at / PAGE + 1) * PAGE);
        let kind = *rng.pick(&["bit", "bit", "magic", "lost page", "garbage", "hole", "lost end", "cut"]);
        match kind {
            _ if bytes.is_empty() => {}
            // ZooKeeper and Oxkeeper both ignore the rest of the header.
            "bit" if at >= HEADER => bytes[at] ^= 1 << rng.below(8),
            "bit" | "magic" => bytes[0] ^= 4,
            "lost page" => bytes[page].fill(0),
            "garbage" => bytes[page].fill_with(|| rng.next() as u8),
            "hole" => bytes[at..page.end.min(at + 512)].fill(0),
            "lost end" => bytes[at..].fill(0),
            _ => bytes.truncate(at),
        }
        fs::write(&log.path, bytes).unwrap();
        format!("{kind} at {at} of log.{:x}", log.first().0)
    }
}
