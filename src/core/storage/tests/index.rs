//! Tests of zxid lookups in long segments, and in logs that have been truncated or lack a segment.

use super::*;
use crate::storage::LogReader;

/// Appends records of 60 KB, ten at a time.
fn append_long(storage: &mut Storage<MemDisk>, from: i64, to: i64) {
    let zxids: Vec<i64> = (from..=to).collect();
    for some in zxids.chunks(10) {
        let batch: Vec<_> = some.iter().map(|z| (Zxid(*z), entry(*z, 60_000))).collect();
        assert_eq!(storage.append(&batch).unwrap().count, batch.len());
    }
}

fn flip_a_bit_at_the_start(disk: &MemDisk) {
    assert!(disk.damage(&at("log.1"), |f| f[100] ^= 1));
}

/// Returns `floor` and `next` for a learner whose last zxid is 80, and the first transaction that it would be
/// sent.
fn look_up_80(storage: &Storage<MemDisk>) -> (Option<Zxid>, Option<Zxid>, Option<Zxid>) {
    let found = storage.position(Zxid(80)).unwrap();
    let sent = storage.read_after(Zxid(80)).unwrap().next_entry();
    (found.floor, found.next, sent.ok().flatten().map(|(zxid, _)| zxid))
}

#[test]
fn the_index_finds_a_zxid_without_scanning_the_segment() {
    let disk = MemDisk::new();
    let (_, mut r) = open(&disk).unwrap();
    append_long(&mut r.storage, 1, 100);
    let found = (Some(Zxid(80)), Some(Zxid(81)), Some(Zxid(81)));
    // Corrupt the first record, so that a lookup can succeed only through the index. Flipping the bit again
    // repairs it.
    flip_a_bit_at_the_start(&disk);
    assert_eq!(look_up_80(&r.storage), found, "the writer indexed the segment");
    flip_a_bit_at_the_start(&disk);
    drop(r);
    let (_, r) = open(&disk).unwrap();
    flip_a_bit_at_the_start(&disk);
    assert_eq!(look_up_80(&r.storage), found, "recovery indexed the segment");
    flip_a_bit_at_the_start(&disk);
    let log = LogReader::new(disk.clone(), dirs());
    let first = log.position(&[], Zxid(80), Zxid(100)).unwrap();
    flip_a_bit_at_the_start(&disk);
    assert_eq!(
        log.position(&[], Zxid(80), Zxid(100)).unwrap(),
        first,
        "the first lookup indexed the segment"
    );
    assert_eq!(first.floor, Some(Zxid(80)));
}

#[test]
fn stale_index_entries_are_ignored_after_a_truncation() {
    let disk = MemDisk::new();
    let (_, mut r) = open(&disk).unwrap();
    append_long(&mut r.storage, 1, 100);
    let other = LogReader::new(disk.clone(), dirs());
    assert_eq!(other.position(&[], Zxid(80), Zxid(100)).unwrap().floor, Some(Zxid(80)));
    assert_eq!(*r.storage.truncate(Zxid(50)).unwrap().get(), Zxid(50));
    assert_eq!(r.storage.position(Zxid(80)).unwrap().floor, Some(Zxid(50)));
    assert_eq!(other.position(&[], Zxid(80), Zxid(50)).unwrap().floor, Some(Zxid(50)));
    append_long(&mut r.storage, 51, 100);
    assert_eq!(look_up_80(&r.storage), (Some(Zxid(80)), Some(Zxid(81)), Some(Zxid(81))));
}

#[test]
fn a_learner_that_needs_a_log_that_was_removed_is_not_sent_what_is_left() {
    for second in [4, Zxid::new(1, 1).0] {
        let disk = MemDisk::new();
        let (_, mut r) = open(&disk).unwrap();
        append(&mut r.storage, 1..=3);
        r.storage.roll();
        append(&mut r.storage, [second]);
        let floor = |zxid: i64| r.storage.position(Zxid(zxid)).unwrap().floor;
        assert_eq!((floor(0), floor(3)), (Some(Zxid(0)), Some(Zxid(3))));
        disk.remove(&at("log.1")).unwrap();
        assert_eq!((floor(0), floor(2)), (None, None), "before {second:x}");
    }
}
