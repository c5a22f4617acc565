//! Tests of the search of the logs and of the session journal.

use std::fs;
use std::time::Duration;

use super::journal::{self, Journal, Series};
use super::query::{EventKind, Gap, LogExcerpt, LogQuery, Subject};
use super::search::search;
use super::session::{ConnectionRecord, EndRecord, LinkState, SessionRecord, SessionRecords};
use super::timeline::Timeline;
use crate::limits::JOURNAL_FILE_BYTES;
use crate::storage::log::format;
use crate::storage::{Dirs, names};
use crate::txn::{CreateTxn, Record, SubTxn, Txn, TxnHeader, kind};
use crate::types::{SessionEnd, Zxid};

fn directory() -> (tempfile::TempDir, Dirs) {
    let home = tempfile::tempdir().unwrap();
    let dirs = Dirs::new(home.path(), home.path());
    fs::create_dir(dirs.log()).unwrap();
    (home, dirs)
}

/// Writes a segment in which the time of each transaction equals its zxid.
fn write_log(dirs: &Dirs, first: i64, txns: Vec<(i32, Txn)>) {
    let mut bytes = format::header().to_vec();
    for (zxid, (kind, txn)) in (first..).zip(txns) {
        let header = TxnHeader { client_id: 7, cxid: 0, zxid: Zxid(zxid), time: zxid, kind };
        format::frame(&Record { header, txn, digest: None }.to_bytes(), &mut bytes);
    }
    fs::write(dirs.log().join(names::log_name(Zxid(first))), bytes).unwrap();
}

fn ephemeral(path: &str) -> (i32, Txn) {
    (kind::CREATE, Txn::Create(CreateTxn { path: path.to_owned(), ephemeral: true, ..CreateTxn::default() }))
}

fn query() -> LogQuery {
    LogQuery {
        subject: Subject::Subtree("/a".to_owned()),
        since_ms: None,
        until_ms: None,
        limit: 9,
        segments: None,
    }
}

fn run(dirs: &Dirs, query: &LogQuery) -> LogExcerpt {
    search(dirs, query, &mut |_| true).unwrap()
}

fn zxids(log: &LogExcerpt) -> Vec<i64> {
    log.events.iter().map(|event| event.zxid).collect()
}

#[test]
fn a_close_without_a_list_deletes_the_remaining_ephemerals() {
    let (_home, dirs) = directory();
    let failed = [ephemeral("/a/never"), (kind::ERROR, Txn::Error { err: -101 })];
    let txns = vec![
        ephemeral("/a/kept"),
        ephemeral("/a/gone"),
        ephemeral("/ab"),
        (kind::MULTI, Txn::Multi(failed.map(|(kind, txn)| SubTxn { kind, txn }).into())),
        (kind::DELETE, Txn::Delete { path: "/a/gone".to_owned() }),
        (kind::CLOSE_SESSION, Txn::CloseSession { paths: None }),
    ];
    write_log(&dirs, 1, txns);
    let log = run(&dirs, &query());
    assert_eq!(zxids(&log), [1, 2, 5, 6]);
    assert_eq!(log.events[3].path.as_deref(), Some("/a/kept"));
    assert!(log.gaps.is_empty());
    assert_eq!(zxids(&run(&dirs, &LogQuery { since_ms: Some(2), until_ms: Some(5), ..query() })), [2, 5]);
    let newest = run(&dirs, &LogQuery { limit: 1, ..query() });
    assert!(newest.is_truncated && zxids(&newest) == [6]);
}

#[test]
fn missing_logs_and_elections_are_reported() {
    let (_home, dirs) = directory();
    assert_eq!(run(&dirs, &query()).gaps, [Gap::NoLog]);
    write_log(&dirs, 5, vec![ephemeral("/b")]);
    write_log(&dirs, 9, vec![(kind::CLOSE_SESSION, Txn::CloseSession { paths: None })]);
    write_log(&dirs, Zxid::new(2, 1).0, vec![ephemeral("/b")]);
    let log = run(&dirs, &LogQuery { since_ms: Some(1), ..query() });
    assert_eq!(
        log.gaps,
        [Gap::Purged { first_ms: 5 }, Gap::Missing { from_ms: 5, to_ms: 9 }, Gap::UnknownEphemerals]
    );
    assert_eq!(log.events[0].kind, EventKind::Election { after_ms: 9 });
}

#[test]
fn damage_and_an_early_stop_are_gaps_but_a_torn_tail_is_not() {
    let (_home, dirs) = directory();
    write_log(&dirs, 1, vec![ephemeral("/a"); 300]);
    assert_eq!(search(&dirs, &query(), &mut |_| false).unwrap().gaps, [Gap::Stopped]);
    let file = dirs.log().join("log.1");
    let mut bytes = fs::read(&file).unwrap();
    bytes.truncate(bytes.len() - 5);
    fs::write(&file, &bytes).unwrap();
    assert!(run(&dirs, &query()).gaps.is_empty());
    bytes[1000] ^= 1;
    fs::write(&file, &bytes).unwrap();
    assert!(matches!(run(&dirs, &query()).gaps[..], [Gap::Unreadable(_)]));
}

#[test]
fn the_journal_is_bounded_and_routine_records_do_not_displace_notable_ones() {
    let (_home, dirs) = directory();
    let folder = dirs.oxkeeper();
    let writer = Journal::start(&dirs);
    // This write fails, because the folder does not exist yet.
    writer.add(Series::Notable, SessionRecord::default());
    writer.flush(Duration::MAX);
    fs::create_dir(&folder).unwrap();
    journal::append(&folder, Series::Notable, b"{\"id\":-7,\"conn").unwrap();
    writer.add(Series::Notable, SessionRecord { id: -7, ..SessionRecord::default() });
    let filler = vec![b'x'; JOURNAL_FILE_BYTES as usize];
    for _ in 0..3 {
        journal::append(&folder, Series::Routine, &filler).unwrap();
    }
    let size: u64 = fs::read_dir(&folder).unwrap().map(|file| file.unwrap().metadata().unwrap().len()).sum();
    assert!(size < 2 * JOURNAL_FILE_BYTES + 1000);
    assert!((0..60).any(|_| {
        writer.flush(Duration::MAX);
        journal::read(&dirs, &[-7].into()).unwrap().get(-7).is_some()
    }));
}

#[test]
fn a_log_that_ends_before_a_snapshot_is_incomplete() {
    let (_home, dirs) = directory();
    write_log(&dirs, 1, vec![ephemeral("/a"); 2]);
    for name in ["snapshot.2", "snapshot.100000000"] {
        fs::write(dirs.snap().join(name), "unread").unwrap();
    }
    assert!(run(&dirs, &query()).gaps.is_empty());
    fs::write(dirs.snap().join("snapshot.3"), "unread").unwrap();
    assert_eq!(run(&dirs, &query()).gaps, [Gap::EndsEarly { last_ms: 2 }]);
    assert!(run(&dirs, &LogQuery { until_ms: Some(1), ..query() }).gaps.is_empty());
}

#[test]
fn a_change_outside_the_known_connections_is_marked() {
    for (time, is_uncertain) in [(1, true), (4900, false), (6100, false), (9000, true)] {
        let (_home, dirs) = directory();
        write_log(&dirs, time, vec![ephemeral("/a")]);
        let connection = ConnectionRecord {
            established_ms: Some(5000),
            address: "127.0.0.1:1".to_owned(),
            principal: None,
            heard_ms: None,
            state: LinkState::Closed { at_ms: 6000 },
            member: None,
        };
        let mut records = SessionRecords::default();
        records.add(None, [SessionRecord { id: 7, connections: vec![connection], end: None }]);
        let timeline = Timeline::new(&query().subject, &run(&dirs, &query()), records, Vec::new());
        assert_eq!(timeline.events[0].detail.is_some(), is_uncertain, "{time}");
        assert_eq!(timeline.problems.len(), usize::from(is_uncertain), "{time}");
    }
}

#[test]
fn an_expiry_is_explained_by_the_record_of_the_last_connection() {
    let (_home, dirs) = directory();
    write_log(&dirs, 1, vec![ephemeral("/a"), (kind::CLOSE_SESSION, Txn::CloseSession { paths: None })]);
    let dropped = |at_ms| LinkState::DroppedByServer { at_ms, why: "no leader".to_owned() };
    for (state, reported_ms, reason, text) in [
        (dropped(9500), 60_000, "dropped_by_server", "connection: no leader"),
        (dropped(2000), 0, "dropped_by_server", "connection: no leader"),
        (dropped(9500), 0, "silent", "silent on an open connection"),
        (LinkState::Closed { at_ms: 2000 }, 0, "connection_lost", "not resumed"),
        (LinkState::Closed { at_ms: 2000 }, 60_000, "expired", "connection was closed"),
        (LinkState::Established, 60_000, "expired", "no record"),
    ] {
        let is_late = reported_ms > 0 && state != LinkState::Established;
        let connection = ConnectionRecord {
            established_ms: Some(0),
            address: "127.0.0.1:1".to_owned(),
            principal: None,
            heard_ms: Some(0),
            state,
            member: None,
        };
        let end = EndRecord {
            at_ms: reported_ms + 10_000,
            cause: SessionEnd::Expired,
            timeout_ms: Some(10_000),
            reported_ms: Some(reported_ms),
        };
        let mut records = SessionRecords::default();
        records.add(None, [SessionRecord { id: 7, connections: vec![connection], end: Some(end) }]);
        let timeline = Timeline::new(&query().subject, &run(&dirs, &query()), records, Vec::new());
        assert_eq!(serde_json::json!(timeline.sessions[0].reason), reason);
        assert!(timeline.events[1].detail.as_ref().unwrap().contains(text), "{timeline:?}");
        assert_eq!(timeline.sessions[0].detail.contains("the timeout ran from"), is_late, "{timeline:?}");
    }
}
