//! Tests that a start on a real file system, where releasing space erases it, leaves damaged logs alone.

use crate::support::dirs::Dir;
use oxkeeper::os::disk::RealDisk;
use oxkeeper_core::disk_worker::start;
use oxkeeper_core::storage::log::format;
use oxkeeper_core::storage::{Dirs, StorageRules};
use oxkeeper_core::tree::TreeConfig;
use oxkeeper_core::txn::{CreateTxn, Record, Txn, TxnHeader, kind};
use oxkeeper_core::types::{Acl, Zxid};
use std::fs;

fn log_of(zxids: std::ops::RangeInclusive<i64>) -> Vec<u8> {
    let mut bytes = format::header().to_vec();
    for zxid in zxids {
        let header = TxnHeader { client_id: 0, cxid: 0, zxid: Zxid(zxid), time: 0, kind: kind::CREATE };
        let node = CreateTxn {
            path: format!("/n{zxid}"),
            data: Some(vec![7; 300].into()),
            acl: vec![Acl::open()],
            ephemeral: false,
            parent_cversion: -1,
        };
        format::frame(&Record { header, txn: Txn::Create(node), digest: None }.to_bytes(), &mut bytes);
    }
    bytes
}

#[test]
fn a_start_keeps_the_records_after_a_hole_in_an_older_log() {
    let home = Dir::new("older-log");
    let dirs = Dirs::new(home.path(), home.path());
    fs::create_dir_all(dirs.log()).unwrap();
    let mut older = log_of(1..=60);
    older[log_of(1..=20).len()..log_of(1..=25).len()].fill(0);
    fs::write(dirs.log().join("log.1"), &older).unwrap();
    fs::write(dirs.log().join("log.15"), log_of(21..=22)).unwrap();
    let rules = StorageRules { trust_empty_snapshot: true, ..StorageRules::default() };
    let loaded = start(&RealDisk::new(), &dirs, &rules, TreeConfig::default()).unwrap();
    assert_eq!(loaded.last, Zxid(22));
    assert!(fs::read(dirs.log().join("log.1")).unwrap() == older);
}
