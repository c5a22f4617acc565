//! Tests of damage in a log that the snapshot covers. `tests/storage/damage` tries many more directories.

use super::*;
use crate::storage::log::format;

/// The first transaction of the next epoch, which may follow any zxid.
const NEXT: i64 = (1 << 32) + 1;

/// Returns the offset of a record in `log.1`.
fn offset_of(zxid: usize) -> usize {
    format::HEADER + (zxid - 1) * 49
}

/// Returns a disk with the transactions 1 to 9 in `log.1`, a snapshot at `snapshot_at`, and `later` in another log.
fn history(snapshot_at: i64, later: &[i64]) -> MemDisk {
    let disk = MemDisk::new();
    let (_, mut r) = open(&disk).unwrap();
    append(&mut r.storage, 1..=9);
    snapshot(&r.storage, snapshot_at);
    r.storage.roll();
    if !later.is_empty() {
        append(&mut r.storage, later.iter().copied());
    }
    r.storage.sync_marks().unwrap();
    disk
}

#[test]
fn a_log_that_reaches_beyond_the_snapshot_is_never_resumed_after_damage() {
    for later in [&[][..], &[10], &[NEXT]] {
        let disk = history(6, later);
        disk.damage(&at("log.1"), |f| f[offset_of(3) + 20] ^= 1);
        assert_eq!(open(&disk).map(drop).unwrap_err().kind, StorageErrorKind::Damage, "{later:?}");
    }
}

#[test]
fn a_mark_that_may_lag_does_not_prove_where_a_shortened_log_has_ended() {
    for (later, starts) in [(&[][..], false), (&[NEXT], true)] {
        let disk = history(9, later);
        disk.damage(&at("log.1"), |f| f.truncate(offset_of(5) + 20));
        assert_eq!(open(&disk).is_ok(), starts, "{later:?}");
    }
}

#[test]
fn no_learner_is_synchronized_across_damage_before_an_epoch() {
    for is_noticed_by_recovery in [false, true] {
        let disk = history(9, &[NEXT]);
        let lose_end = || disk.damage(&at("log.1"), |f| f[offset_of(5)..].fill(0));
        if is_noticed_by_recovery {
            lose_end();
        }
        let (_, r) = open(&disk).unwrap();
        lose_end();
        // Only this snapshot has revealed the gap so far, and a later one may replace it.
        disk.remove(&at("snapshot.9")).unwrap();
        for learner in [4, 7] {
            assert_eq!(r.storage.position(Zxid(learner)).unwrap().floor, None);
        }
        let mut rest = r.storage.read_after(Zxid(3)).unwrap();
        assert_eq!(rest.next_entry().unwrap().map(|(zxid, _)| zxid), Some(Zxid(4)));
        assert_eq!(rest.next_entry().unwrap_err().kind, StorageErrorKind::Unavailable);
    }
}

#[test]
fn a_truncation_does_not_cut_a_covered_log_at_its_damage() {
    for later in [10, NEXT] {
        let disk = history(9, &[later, later + 1]);
        disk.damage(&at("log.1"), |f| f[offset_of(3) + 20] ^= 1);
        let before = disk.state();
        let (_, mut r) = open(&disk).unwrap();
        assert_eq!(r.storage.truncate(Zxid(9)).unwrap_err().kind, StorageErrorKind::Unavailable);
        assert_eq!(*r.storage.truncate(Zxid(later)).unwrap().get(), Zxid(later));
        assert_eq!(disk.state().read(&at("log.1")), before.read(&at("log.1")));
        assert_eq!(open(&disk).unwrap().1.last, Zxid(later));
    }
}

#[test]
fn an_empty_log_that_proves_the_coverage_is_kept_and_then_reused() {
    for name in ["log.8", "log.a"] {
        let disk = history(9, &[]);
        disk.damage(&at("log.1"), |f| f.truncate(offset_of(5) + 20));
        disk.create_new(&at(name)).unwrap();
        open(&disk).unwrap();
        assert_eq!(disk.read_small(&at(name), 100).unwrap(), format::header());
        let (_, mut r) = open(&disk).unwrap();
        append(&mut r.storage, [10]);
        assert_eq!(open(&disk.crash_losing_all()).unwrap().0.zxids, (1..=10).collect::<Vec<_>>());
    }
}
