//! Tests of the running audit log: sequence numbers, durability reports, and recovery from a disk failure.

use super::super::verify::verify;
use super::*;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

/// A listener that stores the last durable sequence number, and counts how often it was told to stop and to
/// resume serving.
#[derive(Default)]
struct RecordingListener {
    durable: AtomicU64,
    stopped: AtomicU64,
    resumed: AtomicU64,
}

impl TrailListener for RecordingListener {
    fn on_released(&self, upto: u64) {
        self.durable.store(upto, Ordering::SeqCst);
    }

    fn on_writable_changed(&self, may: bool) {
        if may { &self.resumed } else { &self.stopped }.fetch_add(1, Ordering::SeqCst);
    }
}

fn settings(path: &Path, required: bool) -> settings::AuditSettings {
    settings::AuditSettings {
        enable: true,
        file: Some(path.to_owned()),
        required,
        ..settings::AuditSettings::default()
    }
}

fn decision(code: Code) -> Decision<'static> {
    let who = AuditSubject { user: Some("zk"), ..AuditSubject::default() };
    Decision::new(who, Operation::Delete, code, 1_795_162_472_007).at("/a")
}

fn start(path: &Path, required: bool, listener: &Arc<RecordingListener>) -> Trail {
    let metrics = Arc::new(Metrics::default());
    Trail::start(&settings(path, required), "root".into(), metrics, Arc::clone(listener) as _).expect("a log")
}

fn wait_until(what: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !what() {
        assert!(Instant::now() < deadline, "the condition was not met within a minute");
        std::thread::sleep(Duration::from_millis(2));
    }
}

#[test]
fn decisions_become_lines_of_a_chained_file() {
    let home = tempfile::tempdir().expect("a directory");
    let path = home.path().join("audit.log");
    let listener = Arc::new(RecordingListener::default());
    let trail = start(&path, false, &listener);
    trail.record_server_action(Operation::ServerStart, |_| {});
    trail.record(&decision(Code::Ok));
    trail.record(&Decision { operation: Operation::Exists, ..decision(Code::Ok) });
    trail.record(&decision(Code::NoAuth));
    trail.stop(Duration::from_secs(30));
    let text = std::fs::read_to_string(&path).expect("text");
    let lines: Vec<&str> = text.lines().collect();
    assert_eq!(lines.len(), 4, "{text}");
    assert!(lines[1].contains(
        " INFO audit.Slf4jAuditLogger: user=root\toperation=serverStart\tresult=success\tchain=2:"
    ));
    let delete = "2026-11-20 08:14:32,007 ERROR audit.Slf4jAuditLogger: user=zk\toperation=delete\tznode=/a\tresult=failure\tchain=4:";
    assert!(lines[3].starts_with(delete), "{text}");
    assert_eq!(verify(&[path]).expect("read").findings, []);
    assert_eq!((trail.metrics.own.audit_records.get(), listener.durable.load(Ordering::SeqCst)), (3, 3));
}

#[test]
fn with_audit_required_every_record_is_reported_as_durable() {
    let home = tempfile::tempdir().expect("a directory");
    let listener = Arc::new(RecordingListener::default());
    let trail = start(&home.path().join("audit.log"), true, &listener);
    for sequence in 1..=50 {
        assert_eq!(trail.record(&decision(Code::Ok)), Some(sequence));
    }
    wait_until(|| listener.durable.load(Ordering::SeqCst) == 50);
    trail.stop(Duration::from_secs(30));
}

#[test]
fn a_disk_failure_stops_service_until_the_disk_recovers() {
    let home = tempfile::tempdir().expect("a directory");
    // Use a subdirectory, so that the test can make writes fail by renaming it, and restore it afterwards.
    let folder = home.path().join("audit");
    std::fs::create_dir(&folder).expect("made");
    let path = folder.join("audit.log");
    let listener = Arc::new(RecordingListener::default());
    let mut small = settings(&path, true);
    small.file_max_size_mb = 0; // Forces a rotation for every record.
    let metrics = Arc::new(Metrics::default());
    let trail = Trail::start(&small, "root".into(), metrics, Arc::clone(&listener) as _).expect("a log");
    trail.record(&decision(Code::Ok));
    wait_until(|| listener.durable.load(Ordering::SeqCst) == 1);
    std::fs::rename(&folder, home.path().join("away")).expect("renamed");
    let sequence = trail.record(&decision(Code::Ok));
    wait_until(|| listener.stopped.load(Ordering::SeqCst) == 1);
    assert_eq!((sequence, listener.durable.load(Ordering::SeqCst)), (Some(2), 1));
    assert_eq!(trail.metrics.own.audit_unwritable.get(), 1);
    std::fs::rename(home.path().join("away"), &folder).expect("renamed");
    wait_until(|| listener.durable.load(Ordering::SeqCst) == 2);
    wait_until(|| listener.resumed.load(Ordering::SeqCst) == 1);
    assert_eq!((trail.metrics.own.audit_unwritable.get(), trail.metrics.own.audit_lost.get()), (0, 0));
    trail.stop(Duration::from_secs(30));
    assert_eq!(verify(&[folder]).expect("read").findings, []);
}

#[test]
fn only_an_unclean_end_leaves_a_gap() {
    let home = tempfile::tempdir().expect("a directory");
    let path = home.path().join("audit.log");
    let listener = Arc::new(RecordingListener::default());
    let gaps = || -> Vec<_> {
        let report = verify(&[home.path().to_owned()]).expect("read");
        assert!(report.findings.is_empty() && report.losses.is_empty(), "{report:?}");
        report.gaps.iter().map(|gap| (gap.zxids.after.0, gap.zxids.up_to.map(|zxid| zxid.0))).collect()
    };
    let killed = start(&path, false, &listener);
    killed.serves_after(Zxid(3));
    killed.record(&decision(Code::Ok));
    killed.recorded_up_to(Zxid(5));
    wait_until(|| gaps() == [(5, None)]);

    let without_quorum = start(&path, false, &listener);
    without_quorum.recorded_up_to(Zxid(8));
    without_quorum.stop(Duration::from_secs(30));
    assert_eq!(gaps(), [(5, None)]);

    for last in [9, 12] {
        let trail = start(&path, false, &listener);
        trail.serves_after(Zxid(last));
        trail.serves_after(Zxid(last + 1));
        trail.stop(Duration::from_secs(30));
        assert_eq!(gaps(), [(5, Some(9))]);
    }
}

#[test]
fn without_a_file_records_go_into_the_servers_log() {
    let metrics = Arc::new(Metrics::default());
    let audit = settings::AuditSettings { enable: true, ..settings::AuditSettings::default() };
    let trail =
        Trail::start(&audit, "root".into(), metrics, Arc::new(RecordingListener::default())).expect("a log");
    assert_eq!(trail.record(&decision(Code::Ok)), None);
    assert_eq!(trail.metrics.own.audit_records.get(), 1);
    trail.stop(Duration::ZERO);
}
