//! Compares lineages with the complete histories that they describe.

use super::*;
use crate::txn::kind;
use proptest::prelude::*;

type Log = Vec<(Zxid, Fingerprint)>;

/// Builds a log whose n-th epoch has `lengths[n]` transactions. Logs of different writers share none.
fn log(writer: i64, lengths: &[u32]) -> Log {
    let epochs = (1..).zip(lengths);
    let zxids = epochs.flat_map(|(epoch, length)| (1..=*length).map(move |n| Zxid::new(epoch, n)));
    zxids.map(|zxid| (zxid, Fingerprint::new(writer, 0, zxid.0))).collect()
}

fn replay(mut tracker: LineageTracker, log: &[(Zxid, Fingerprint)]) -> LineageTracker {
    for (zxid, fingerprint) in log {
        tracker.append(*zxid, *fingerprint, kind::CREATE);
    }
    tracker
}

fn track(log: &[(Zxid, Fingerprint)]) -> LineageTracker {
    replay(LineageTracker::default(), log)
}

fn all_committed(tracker: &LineageTracker) -> HistorySummary {
    let lineage = tracker.lineage().clone();
    let last = lineage.last();
    HistorySummary {
        epoch: last.epoch(),
        committed: last,
        last_hash: tracker.last_hash(),
        change_hash: tracker.change_hash(),
        has_diverged: false,
        is_tree_in_doubt: false,
        doubt: None,
        lineage,
    }
}

#[test]
fn a_standalone_span_is_known_after_a_snapshot_and_after_a_replay() {
    let ensemble = log(1, &[20]);
    let stray = [&ensemble[..5], &log(2, &[50])[5..]].concat();
    let mut stored = track(&stray[..5]).lineage().clone();
    stored.begin_standalone(stray[5].0, stray[5].1);
    for snapshot in 0..stray.len() {
        let loaded = LineageTracker::at_snapshot(stored.clone(), stray[snapshot].0);
        let recovered = replay(loaded, &stray[snapshot + 1..]);
        assert!(track(&ensemble).contradicts(&all_committed(&recovered)), "{snapshot}");
        assert!(!track(&ensemble[..5]).contradicts(&all_committed(&recovered)), "{snapshot}");
    }
    // The standalone server crashed before it had logged the transaction, and the member rejoined.
    let rejoined = replay(LineageTracker::at_snapshot(stored, Zxid::ZERO), &ensemble);
    assert_eq!(rejoined.lineage(), track(&ensemble).lineage());
}

#[test]
fn the_longer_history_notices_a_writer_that_started_no_span() {
    let ensemble = log(1, &[20]);
    let stray = [&ensemble[..5], &log(2, &[50])[5..]].concat();
    assert!(track(&stray).contradicts(&all_committed(&track(&ensemble))));
}

#[test]
fn dates_show_another_writer_unless_a_clock_step_explains_them() {
    crate::types::mutant::assert_detects(&["clock-set-back-shows-other-writer"], || {
        let dated = |epoch, counter, time| (Zxid::new(epoch, counter), Fingerprint { time, hash: 0 });
        let leader = track(&[dated(1, 1, 100), dated(2, 1, 140)]);
        let ending_at = |time| track(&[dated(1, 1, 100), dated(2, 7, time)]);
        assert!(ending_at(120).predates(leader.lineage()));
        assert!(ending_at(99).predates(leader.lineage()));
        assert!(!ending_at(50).predates(leader.lineage()));
    });
}

#[test]
fn higher_zxids_do_not_hide_a_missing_commit() {
    let own = all_committed(&track(&log(1, &[20])));
    assert!(all_committed(&track(&log(1, &[19, 5, 5]))).would_erase(&own));
    assert!(!all_committed(&track(&log(1, &[20, 5, 5]))).would_erase(&own));
    assert!(!all_committed(&track(&log(1, &[19]))).would_erase(&own), "a member may lag");
}

#[test]
fn ensemble_ids_decide_only_where_the_spans_do_not_reach() {
    let with_id = |id, epochs| {
        let mut tracker = track(&log(1, &vec![3; epochs]));
        tracker.set_ensemble_id(NonZeroU64::new(id).unwrap());
        all_committed(&tracker)
    };
    assert_eq!(with_id(2, 10).has_commits_of(&with_id(1, 1)), Some(true));
    assert_eq!(with_id(1, 100).has_commits_of(&with_id(1, 1)), None);
    assert_eq!(with_id(2, 100).has_commits_of(&with_id(1, 1)), Some(false));
}

/// Returns a history whose transactions after the fifth are of one `kind`, and were written standalone.
fn branch(writer: i64, length: u32, kind: i32) -> LineageTracker {
    let tail = &log(writer, &[length])[5..];
    let mut stored = track(&log(1, &[5])).lineage().clone();
    stored.begin_standalone(tail[0].0, tail[0].1);
    let mut tracker = LineageTracker::at_snapshot(stored, Zxid::new(1, 5));
    for (zxid, fingerprint) in tail {
        tracker.append(*zxid, *fingerprint, kind);
    }
    tracker
}

fn relation(own: &LineageTracker, theirs: &HistorySummary) -> Relation {
    Comparison { log: own, own: &all_committed(own), theirs }.relation(true)
}

#[test]
fn only_changes_to_znodes_make_branches_conflict() {
    for (own, theirs, expected) in [
        (kind::CREATE_SESSION, kind::CLOSE_SESSION, Relation::Interchangeable),
        (kind::SET_ACL, kind::ERROR, Relation::Prevails),
        (kind::CLOSE_SESSION, kind::DELETE, Relation::GivesWay),
        (kind::MULTI, kind::SET_DATA, Relation::Conflicts),
    ] {
        for length in 8..=10 {
            assert_eq!(relation(&branch(2, 9, own), &all_committed(&branch(3, length, theirs))), expected);
        }
    }
}

#[test]
fn a_longer_epoch_prevails_only_if_it_provably_has_the_other_changes() {
    mutant::assert_detects(&["zxids-prove-changes"], || {
        let mut ensemble = track(&log(1, &[20]));
        ensemble.append(Zxid::new(2, 1), Fingerprint::new(1, 0, 0), kind::CREATE_SESSION);
        let ensemble = all_committed(&ensemble);
        let stray = track(&[&log(1, &[5])[..], &log(2, &[50])[5..]].concat());
        assert_eq!(relation(&track(&log(1, &[50])), &ensemble), Relation::Prevails);
        assert_eq!(relation(&stray, &ensemble), Relation::Conflicts);
        assert_eq!(relation(&stray, &HistorySummary { change_hash: None, ..ensemble }), Relation::Conflicts);
    });
}

#[test]
fn files_from_zookeeper_do_not_give_way_to_a_standalone_server_with_the_same_zxids() {
    let stray = branch(2, 50, kind::CREATE);
    for snapshot in 1..=20 {
        let zxid = Zxid::new(1, snapshot);
        let loaded = LineageTracker::recovered(Lineage::default(), zxid, zxid);
        let mut ensemble = replay(loaded, &log(1, &[20])[snapshot as usize..]);
        ensemble.append(Zxid::new(2, 1), Fingerprint::new(1, 0, 0), kind::CREATE_SESSION);
        assert_eq!(relation(&ensemble, &all_committed(&stray)), Relation::Conflicts, "{snapshot}");
        assert_eq!(relation(&stray, &all_committed(&ensemble)), Relation::Conflicts, "{snapshot}");
    }
}

#[test]
fn logs_that_were_copied_without_their_lineage_do_not_conflict_with_the_original() {
    let original = branch(2, 9, kind::CREATE);
    let copy = track(&[&log(1, &[5])[..], &log(2, &[9])[5..]].concat());
    assert_eq!(relation(&original, &all_committed(&copy)), Relation::Compatible);
    assert_eq!(relation(&copy, &all_committed(&original)), Relation::Compatible);
}

#[test]
fn every_transaction_in_a_summary_of_release_0_2_counts_as_a_change() {
    let mut bytes = Vec::new();
    all_committed(&branch(3, 9, kind::CREATE_SESSION)).encode(&mut bytes);
    let own = branch(2, 9, kind::CREATE);
    let compare = |bytes: &[u8]| relation(&own, &HistorySummary::read(&mut Reader::new(bytes)).unwrap());
    assert_eq!(compare(&bytes), Relation::Prevails);
    assert_eq!(compare(&bytes[..bytes.len() - 26]), Relation::Conflicts);
}

proptest! {
    /// The stored lineage may be older or newer than the snapshot, for example after ZooKeeper has run.
    #[test]
    fn parts_of_one_history_never_conflict(
        lengths in prop::collection::vec(1u32..4, 1..90),
        points: [prop::sample::Index; 4],
    ) {
        let log = log(1, &lengths);
        let [stored, snapshot, end, other] = points.map(|point| point.index(log.len()));
        let loaded = LineageTracker::at_snapshot(track(&log[..=stored]).lineage().clone(), log[snapshot].0);
        let mut own = replay(loaded, &log[snapshot + 1..]);
        own.truncate(log[end].0);
        let other = track(&log[..=other]);
        for (a, b) in [(&own, &other), (&other, &own)] {
            prop_assert!(!a.contradicts(&all_committed(b)));
            prop_assert!(!all_committed(a).would_erase(&all_committed(b)));
        }
    }

    #[test]
    fn conflicts_round_trip_and_damaged_ones_cause_no_panic(
        lengths in prop::collection::vec(0u32..4, 0..90),
        at: prop::sample::Index,
        byte: u8,
    ) {
        let tracker = track(&log(1, &lengths));
        let conflict = Conflict {
            kind: ConflictKind::RefusedLeader,
            server: crate::types::ServerId(3),
            local: HistorySummary::default(),
            other: HistorySummary { change_hash: None, ..all_committed(&tracker) },
        };
        let mut bytes = Vec::new();
        conflict.encode(&mut bytes);
        prop_assert_eq!(Conflict::read(&mut Reader::new(&bytes)), Some(conflict));
        *at.get_mut(&mut bytes) = byte;
        if let Some(damaged) = Conflict::read(&mut Reader::new(&bytes)) {
            let _ = (tracker.contradicts(&damaged.other), damaged.other.would_erase(&damaged.local));
        }
    }
}
