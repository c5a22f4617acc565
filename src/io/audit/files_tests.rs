//! Tests of the audit files: record order, rotation, restarts, crashes and floods.

use super::super::verify::verify;
use super::*;
use crate::limits::DEFAULT_JUTE_MAX_BUFFER;
use crate::types::audit_event::AuditQuery;
use crate::types::{Acl, Id, perms};
use std::fs;

fn config(folder: &Path, layout: Layout, max_bytes: u64) -> FilesConfig {
    FilesConfig { path: folder.join("audit.log"), layout, max_bytes, keep: 100 }
}

fn record(layout: Layout, n: usize) -> String {
    match layout {
        Layout::Json => format!("{{\"n\":\"{n}\"}}"),
        Layout::Java => format!("operation=create\tn={n}"),
        Layout::Mrs => format!("1970-01-01 00:00:00,000 | INFO  | audit | operation=create?n={n}"),
    }
}

fn write(files: &mut AuditFiles, layout: Layout, numbers: std::ops::Range<usize>) {
    let mut records = numbers.map(|n| record(layout, n)).collect();
    files.append(&mut records).expect("written");
    assert!(records.is_empty());
}

/// Verifies the files in `folder`, asserts that they have no problems, and returns the report.
fn verify_intact(folder: &Path) -> super::super::verify::VerificationReport {
    let report = verify(&[folder.to_owned()]).expect("read");
    assert_eq!(report.findings, []);
    report
}

#[test]
fn the_chain_continues_across_rotation_and_restart_in_every_layout() {
    for layout in [Layout::Java, Layout::Mrs, Layout::Json] {
        let home = tempfile::tempdir().expect("a directory");
        let config = config(home.path(), layout, 3000);
        for round in 0..5 {
            let mut files = AuditFiles::open(config.clone()).expect("opened");
            write(&mut files, layout, round * 40..round * 40 + 40);
        }
        let report = verify_intact(home.path());
        assert!(report.files > 5, "{layout:?}: {}", report.files);
        // Each file also has a header record.
        assert_eq!(report.records, 200 + report.files as u64);
        let mut texts: Vec<(ChainLink, String)> = Vec::new();
        for entry in fs::read_dir(home.path()).expect("a directory").flatten() {
            let path = entry.path();
            assert!(path.metadata().expect("a file").len() <= 3000);
            if path.extension().is_some_and(|e| e == "head") {
                continue;
            }
            for line in fs::read(path).expect("bytes").split(|b| *b == b'\n').filter(|l| !l.is_empty()) {
                let line = super::super::chain::ChainedLine::parse(line).expect("a line");
                texts.extend(line.value("n").map(|n| (line.link, n.to_owned())));
            }
        }
        texts.sort_by_key(|(link, _)| link.number);
        let numbers: Vec<String> = texts.into_iter().map(|(_, n)| n).collect();
        assert_eq!(numbers, (0..200).map(|n| n.to_string()).collect::<Vec<_>>());
    }
}

#[test]
fn rotation_keeps_the_configured_number_of_files_and_they_verify() {
    let home = tempfile::tempdir().expect("a directory");
    let config = FilesConfig { keep: 2, ..config(home.path(), Layout::Java, 2000) };
    let mut files = AuditFiles::open(config).expect("opened");
    write(&mut files, Layout::Java, 0..200);
    let report = verify_intact(home.path());
    assert_eq!(report.files, 3);
    assert_eq!(report.ends[0].1, files.last_link());
}

#[test]
fn a_line_truncated_at_any_offset_is_kept_and_marked() {
    let home = tempfile::tempdir().expect("a directory");
    let config = config(home.path(), Layout::Java, 1 << 20);
    let mut files = AuditFiles::open(config.clone()).expect("opened");
    write(&mut files, Layout::Java, 0..3);
    drop(files);
    let whole = fs::read(&config.path).expect("bytes");
    let before: usize = whole.split_inclusive(|b| *b == b'\n').take(3).map(<[u8]>::len).sum();
    for cut in before + 1..whole.len() {
        fs::write(&config.path, &whole[..cut]).expect("written");
        // After a real crash, the head file would not yet contain the link of the partial record.
        let _ = fs::remove_file(head_path(&config.path));
        let report = verify(std::slice::from_ref(&config.path)).expect("read");
        assert_eq!(
            report.findings.iter().map(|f| (f.line, &f.problem)).collect::<Vec<_>>(),
            [(4, &super::super::scan::ChainProblem::IncompleteLine)]
        );
        let mut files = AuditFiles::open(config.clone()).expect("opened");
        write(&mut files, Layout::Java, 3..5);
        let report = verify_intact(home.path());
        // If only the newline is missing, the record is intact and is not marked.
        let marked = if cut + 1 == whole.len() { vec![] } else { vec![(config.path.clone(), 4)] };
        assert_eq!(report.marked, marked, "cut at {cut}");
        assert!(fs::read(&config.path).expect("bytes").starts_with(&whole[..cut]));
    }
}

#[test]
fn records_missing_from_the_end_are_reported() {
    let home = tempfile::tempdir().expect("a directory");
    let config = config(home.path(), Layout::Java, 1 << 20);
    let mut files = AuditFiles::open(config.clone()).expect("opened");
    write(&mut files, Layout::Java, 0..5);
    drop(files);
    let whole = fs::read(&config.path).expect("bytes");
    let kept: usize = whole.split_inclusive(|b| *b == b'\n').take(3).map(<[u8]>::len).sum();
    fs::write(&config.path, &whole[..kept]).expect("written");
    let report = verify(&[home.path().to_owned()]).expect("read");
    assert_eq!(report.findings[0].problem, super::super::scan::ChainProblem::MissingAfter(6));
    drop(AuditFiles::open(config.clone()).expect("opened"));
    let text = fs::read_to_string(&config.path).expect("text");
    assert!(text.contains("operation=auditLost\tfrom=4\tto=6\twhy=cut"), "{text}");
}

#[test]
fn a_cut_inside_a_record_does_not_hide_the_records_missing_after_it() {
    let home = tempfile::tempdir().expect("a directory");
    let config = config(home.path(), Layout::Java, 1 << 20);
    write(&mut AuditFiles::open(config.clone()).expect("opened"), Layout::Java, 0..5);
    let whole = fs::read(&config.path).expect("bytes");
    let kept: usize = whole.split_inclusive(|b| *b == b'\n').take(3).map(<[u8]>::len).sum();
    fs::write(&config.path, &whole[..kept + 10]).expect("written");
    drop(AuditFiles::open(config.clone()).expect("opened"));
    let text = fs::read_to_string(&config.path).expect("text");
    assert!(text.contains("operation=auditLost\tfrom=4\tto=6\twhy=cut"), "{text}");
}

#[test]
fn a_failed_write_leaves_the_unwritten_records_in_the_queue() {
    let home = tempfile::tempdir().expect("a directory");
    let config = config(home.path(), Layout::Java, 1 << 20);
    let mut files = AuditFiles::open(config.clone()).expect("opened");
    write(&mut files, Layout::Java, 0..2);
    let last = files.last_link();
    let good = files.file.replace(File::options().write(true).open("/dev/full").expect("a device"));
    let mut records: VecDeque<String> = [record(Layout::Java, 2)].into();
    assert!(files.append(&mut records).is_err());
    assert_eq!((records.len(), files.last_link()), (1, last));
    files.file = good;
    files.append(&mut records).expect("written");
    assert_eq!(verify_intact(home.path()).records, 4);
}

#[test]
fn nobody_else_may_read_the_files() {
    use std::os::unix::fs::PermissionsExt as _;
    let home = tempfile::tempdir().expect("a directory");
    let config = config(home.path(), Layout::Java, 1 << 20);
    drop(AuditFiles::open(config.clone()).expect("opened"));
    for path in [head_path(&config.path), config.path] {
        assert_eq!(fs::metadata(path).expect("a file").permissions().mode() & 0o777, 0o600);
    }
}

#[test]
fn the_error_for_an_unwritable_location_names_the_path() {
    let home = tempfile::tempdir().expect("a directory");
    let why = AuditFiles::open(config(&home.path().join("no/such"), Layout::Java, 1)).expect_err("refused");
    assert!(why.to_string().contains("no/such/audit.log.head"), "{why}");
}

#[test]
fn a_record_with_acls_of_the_maximum_size_can_be_read_back() {
    let user = "\u{1}".repeat(DEFAULT_JUTE_MAX_BUFFER);
    let acl = [Acl { perms: perms::ALL, id: Id::new("digest", format!("{user}:h")) }];
    let lists = Some(acl.as_slice());
    let decision = Decision {
        acl: lists,
        acl_before: lists,
        acl_after: lists,
        ..Decision::new(AuditSubject::default(), Operation::SetAcl, Code::Ok, 0)
    };
    let home = tempfile::tempdir().expect("a directory");
    let mut files = AuditFiles::open(config(home.path(), Layout::Json, 1 << 30)).expect("opened");
    files.append(&mut [Layout::Json.line(&decision)].into()).expect("written");
    assert_eq!(verify_intact(home.path()).records, 2);
}

/// Writes `count` records of one client, with rotation set to four files of 10 kB. A `#` in `user` is
/// replaced by the index of the record.
fn write_as(folder: &Path, layout: Layout, address: Option<u8>, user: &str, count: usize) {
    let mut files =
        AuditFiles::open(FilesConfig { keep: 3, ..config(folder, layout, 10_000) }).expect("opened");
    for n in 0..count {
        let user = user.replace('#', &n.to_string());
        let who = AuditSubject {
            user: Some(&user),
            address: address.map(|host| [10, 0, 0, host].into()),
            ..AuditSubject::default()
        };
        let line = layout.line(&Decision::new(who, Operation::Delete, Code::Ok, 0).at(&format!("/{user}")));
        files.append(&mut VecDeque::from([line])).expect("written");
    }
}

/// Counts the records of `user` in all files. `write_as` gives each user a znode with the same name.
fn records_of(folder: &Path, user: &str) -> usize {
    let found = crate::audit::records::search(
        &folder.join("audit.log"),
        &AuditQuery::of_znode(&format!("/{user}"), 1000),
        None,
        &mut |_| true,
    );
    found.expect("read").newest.len()
}

#[test]
fn a_flood_pushes_out_only_its_own_records() {
    // Three kinds of flood: one user name, a new name for each record, and deletions by the server, which
    // have no address.
    for (address, flood) in [(Some(2), "flood"), (Some(2), "flood#"), (None, "flood")] {
        for layout in [Layout::Java, Layout::Mrs, Layout::Json] {
            let home = tempfile::tempdir().expect("a directory");
            write_as(home.path(), Layout::Java, Some(1), "bystander", 30);
            for _restart in 0..3 {
                write_as(home.path(), layout, address, flood, 200);
            }
            let case = format!("{layout:?}, {flood} from {address:?}");
            assert_eq!(records_of(home.path(), "bystander"), 30, "{case}");
            assert!(records_of(home.path(), "flood") < 250, "{case}");
            let report = verify_intact(home.path());
            assert_eq!(report.files, 5, "{case}");
            assert!(report.coverage[0].earlier_records > 300, "{case}");
        }
    }
}

#[test]
fn without_a_flood_rotation_removes_the_oldest_file() {
    let home = tempfile::tempdir().expect("a directory");
    let config = FilesConfig { keep: 3, ..config(home.path(), Layout::Java, 10_000) };
    let line = |n: usize| {
        let who = AuditSubject { address: Some([10, 0, 0, (n % 3) as u8].into()), ..AuditSubject::default() };
        Layout::Java.line(&Decision::new(who, Operation::Delete, Code::Ok, 0).at("/a"))
    };
    AuditFiles::open(config).expect("opened").append(&mut (0..600).map(line).collect()).expect("written");
    let report = verify_intact(home.path());
    assert_eq!((report.files, report.coverage.len()), (4, 1));
}

#[test]
fn keeping_a_changed_record_does_not_hide_the_change() {
    let home = tempfile::tempdir().expect("a directory");
    write_as(home.path(), Layout::Java, Some(1), "bystander", 3);
    let path = home.path().join("audit.log");
    fs::write(&path, fs::read_to_string(&path).expect("text").replacen("bystander", "scapegoat", 1))
        .expect("written");
    write_as(home.path(), Layout::Java, Some(2), "flood", 400);
    let kept = fs::read_to_string(kept_path(&path)).expect("text");
    assert!(kept.contains("operation=auditLost\tcount=1\twhy=damaged"), "{kept}");
}

#[test]
fn a_removed_file_is_replaced_and_its_copy_still_fits_the_chain() {
    for is_recreated in [false, true] {
        let home = tempfile::tempdir().expect("a directory");
        let config = config(home.path(), Layout::Java, 1 << 20);
        let mut files = AuditFiles::open(config.clone()).expect("opened");
        write(&mut files, Layout::Java, 0..3);
        fs::copy(&config.path, numbered(&config.path, 1)).expect("copied");
        fs::remove_file(&config.path).expect("removed");
        fs::remove_file(head_path(&config.path)).expect("removed");
        if is_recreated {
            fs::write(&config.path, "").expect("created");
        }
        write(&mut files, Layout::Java, 3..5);
        assert_eq!(verify_intact(home.path()).records, 5 + 2);
        assert!(head_path(&config.path).exists() && !numbered(&config.path, 2).exists());
    }
}

#[test]
fn a_loss_is_marked_once_and_before_the_next_record_even_after_a_restart() {
    for (is_restarted, mark) in [(false, "count=7\twhy=unwritable"), (true, "from=2\tto=8\twhy=cut")] {
        let home = tempfile::tempdir().expect("a directory");
        let config = config(home.path(), Layout::Java, 1 << 20);
        let mut files = AuditFiles::open(config.clone()).expect("opened");
        files.record_loss(3);
        files.record_loss(4);
        assert_eq!(verify(&[home.path().to_owned()]).expect("read").findings.len(), 1);
        if is_restarted {
            files = AuditFiles::open(config.clone()).expect("opened");
        }
        write(&mut files, Layout::Java, 0..1);
        drop(AuditFiles::open(config.clone()).expect("opened"));
        let text = fs::read_to_string(&config.path).expect("text");
        let lines: Vec<_> = text.lines().collect();
        assert!(lines.len() == 3 && lines[1].contains(mark), "{text}");
    }
}

#[test]
fn the_removal_of_the_only_file_is_recorded() {
    let home = tempfile::tempdir().expect("a directory");
    let config = config(home.path(), Layout::Java, 1 << 20);
    let mut files = AuditFiles::open(config.clone()).expect("opened");
    write(&mut files, Layout::Java, 0..3);
    fs::remove_file(&config.path).expect("removed");
    write(&mut files, Layout::Java, 3..4);
    assert!(fs::read_to_string(&config.path).expect("text").contains("from=1\tto=4\twhy=cut"));
}
