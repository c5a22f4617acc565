//! Prepares runs that start with existing data. Some or all disks then hold the same snapshot.
//!
//! # Invariants
//!
//! * The first entry of the history represents that snapshot. It has the snapshot's zxid, and applying it to
//!   an empty tree produces the snapshot's tree.

use super::World;
use crate::history;
use bytes::Bytes;
use oxkeeper_core::disk::Disk;
use oxkeeper_core::disk::mem::MemDisk;
use oxkeeper_core::storage::{Dirs, SnapshotWriter, StorageRules};
use oxkeeper_core::tree::Tree;
use oxkeeper_core::txn::{Record, Txn, TxnHeader, kind};
use oxkeeper_core::types::Zxid;

impl World {
    /// Gives the first `members` members a snapshot of an empty tree at `zxid`.
    pub(super) fn begin_at(&mut self, zxid: Zxid, members: usize) {
        let header = TxnHeader { client_id: 0, cxid: 0, zxid, time: 0, kind: kind::ERROR };
        self.begin_with(Record { header, txn: Txn::Error { err: 0 }, digest: None }, members);
    }

    /// Gives the first `members` members a snapshot of the tree that results from this one transaction.
    pub(super) fn begin_with(&mut self, record: Record, members: usize) {
        let zxid = record.header.zxid;
        let bytes = Bytes::from(record.to_bytes());
        let mut log = history::Log::new();
        history::push(&mut log, zxid.0, bytes);
        if let Err(what) = self.history.deliver(&log[0]) {
            panic!("{what}");
        }
        for who in 0..members {
            write_snapshot(&self.machines[who].disk, &self.dirs, &mut self.history.tree, zxid);
            let page = &mut self.book.members[who];
            (page.log, page.durable) = (log.clone(), zxid.0);
        }
    }
}

pub(super) fn write_snapshot(disk: &MemDisk, dirs: &Dirs, tree: &mut Tree, zxid: Zxid) {
    let dir = dirs.snap();
    disk.create_dir_all(&dir).expect("a disk in memory");
    for folder in dir.ancestors() {
        let _durable = disk.sync_dir(folder).expect("a disk in memory");
    }
    let mut cursor = tree.begin_snapshot();
    let mut head = Vec::new();
    let mut nodes = Vec::new();
    cursor.encode_head(&[], &mut head);
    while tree.snapshot_chunk(&mut cursor, usize::MAX, &mut nodes) {}
    tree.end_snapshot(cursor);
    let writer = SnapshotWriter::begin(disk, &dir, zxid, &head, StorageRules::default().compression);
    let mut writer = writer.expect("a disk in memory");
    writer.chunk(&nodes).expect("a disk in memory");
    let _durable = writer.finish(None, None).expect("a disk in memory");
}
