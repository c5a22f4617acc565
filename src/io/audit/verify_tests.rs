//! Tests that verification detects every kind of damage and reports its file and line.

use super::super::files::{AuditFiles, FilesConfig};
use super::super::layout::Layout;
use super::super::opened::list_files;
use super::*;
use proptest::prelude::*;
use std::fs;

/// Writes a chain that spans more than three files, and returns the path of the current file.
fn chain(folder: &Path, layout: Layout) -> PathBuf {
    let path = folder.join("audit.log");
    let config = FilesConfig { path: path.clone(), layout, max_bytes: 2500, keep: 50 };
    let mut files = AuditFiles::open(config).expect("opened");
    let text = |n| match layout {
        Layout::Json => format!("{{\"operation\":\"create\",\"n\":{n}}}"),
        _ => format!("operation=create znode=/node-{n}"),
    };
    files.append(&mut (0..120).map(text).collect()).expect("written");
    path
}

fn findings(folder: &Path) -> Vec<(String, u64, ChainProblem)> {
    let report = verify(&[folder.to_owned()]).expect("read");
    let name =
        |f: &ChainFinding| f.file.file_name().map(|n| n.to_string_lossy().into_owned()).unwrap_or_default();
    report.findings.iter().map(|f| (name(f), f.line, f.problem.clone())).collect()
}

/// Rewrites a file after applying `change` to its lines.
fn edit(path: &Path, change: impl FnOnce(&mut Vec<Vec<u8>>)) {
    let bytes = fs::read(path).expect("bytes");
    let mut lines: Vec<Vec<u8>> = bytes.split_inclusive(|b| *b == b'\n').map(<[u8]>::to_vec).collect();
    change(&mut lines);
    fs::write(path, lines.concat()).expect("written");
}

#[test]
fn an_intact_chain_has_no_findings_and_ends_in_the_current_file() {
    let home = tempfile::tempdir().expect("a directory");
    let path = chain(home.path(), Layout::Java);
    let report = verify(&[home.path().to_owned()]).expect("read");
    assert!(report.findings.is_empty() && report.files > 3);
    assert_eq!((report.ends.len(), &report.ends[0].0), (1, &path));
    // Listing the files individually, in any order, yields the same chain.
    let mut paths: Vec<PathBuf> = list_files(home.path()).expect("listed");
    paths.reverse();
    assert_eq!(verify(&paths).expect("read").records, report.records);
    assert!(verify(&[home.path().join("none")]).is_err());
}

#[test]
fn changed_missing_duplicated_and_inserted_lines_are_reported() {
    let home = tempfile::tempdir().expect("a directory");
    chain(home.path(), Layout::Java);
    let one = home.path().join("audit.log.1");
    let original = fs::read(&one).expect("bytes");
    let number = |line: u64| {
        let text = original.split(|b| *b == b'\n').nth(line as usize - 1).expect("a line");
        super::super::chain::ChainedLine::parse(text).expect("a record").link.number
    };
    let name = || "audit.log.1".to_owned();
    edit(&one, |lines| lines[3][5] ^= 1);
    assert_eq!(findings(home.path()), [(name(), 4, ChainProblem::Changed)]);
    fs::write(&one, &original).expect("written");
    edit(&one, |lines| drop(lines.remove(3)));
    assert_eq!(findings(home.path()), [(name(), 4, ChainProblem::Missing(number(4), number(4)))]);
    fs::write(&one, &original).expect("written");
    edit(&one, |lines| lines.insert(3, lines[2].clone()));
    assert_eq!(findings(home.path()), [(name(), 4, ChainProblem::OutOfOrder(number(3)))]);
    fs::write(&one, &original).expect("written");
    edit(&one, |lines| lines.insert(3, b"operation=create\n".to_vec()));
    assert_eq!(findings(home.path()), [(name(), 4, ChainProblem::NotARecord)]);
    fs::write(&one, &original).expect("written");
    edit(&one, |lines| lines.truncate(4));
    let found = findings(home.path());
    assert!(
        matches!(found.as_slice(), [(file, 4, ChainProblem::MissingAfter(_))] if *file == name()),
        "{found:?}"
    );
    fs::write(&one, &original).expect("written");
    edit(&one, |lines| lines.last_mut().expect("a line").truncate(30));
    assert!(
        findings(home.path())
            .iter()
            .any(|(file, _, p)| *file == name() && *p == ChainProblem::IncompleteLine)
    );
}

#[test]
fn a_missing_file_is_reported_at_the_end_of_the_preceding_file() {
    let home = tempfile::tempdir().expect("a directory");
    chain(home.path(), Layout::Json);
    fs::remove_file(home.path().join("audit.log.2")).expect("removed");
    let found = findings(home.path());
    assert!(
        matches!(found.as_slice(), [(file, _, ChainProblem::MissingAfter(_))] if file == "audit.log.3"),
        "{found:?}"
    );
}

#[test]
fn a_missing_current_file_is_reported_unless_only_rotated_files_are_named() {
    let home = tempfile::tempdir().expect("a directory");
    fs::remove_file(chain(home.path(), Layout::Json)).expect("removed");
    assert!(matches!(findings(home.path()).as_slice(), [(_, _, ChainProblem::MissingAfter(_))]));
    assert_eq!(verify(&[home.path().join("audit.log.1")]).expect("read").findings, []);
}

#[test]
fn an_endless_device_is_refused_by_name() {
    let error = verify(&["/dev/zero".into()]).expect_err("refused");
    assert!(error.to_string().starts_with("/dev/zero: this is a device"), "{error}");
}

#[test]
fn opened_files_stay_one_chain_when_the_server_rotates_them() {
    let home = tempfile::tempdir().expect("a directory");
    let path = chain(home.path(), Layout::Json);
    let OpenedFiles { files, heads } = OpenedFiles::open(&[home.path().to_owned()]).expect("opened");
    chain(home.path(), Layout::Json);
    let scan =
        |mut file: super::super::opened::OpenedFile| (file.path.clone(), file.scan(true).expect("read"));
    let mut scans: Vec<_> = files.into_iter().map(scan).collect();
    scans.sort_by_key(|(_, scan)| scan.first);
    let mut report = VerificationReport::default();
    verify_chain(Some(&heads[&path]), &scans, &mut report);
    assert!(report.findings.is_empty() && report.records > 120, "{report:?}");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, ..ProptestConfig::default() })]

    #[test]
    fn one_changed_byte_anywhere_is_found(layout in 0..3usize, at in any::<prop::sample::Index>(), flip in 1..=255u8) {
        let layout = [Layout::Java, Layout::Mrs, Layout::Json][layout];
        let home = tempfile::tempdir().expect("a directory");
        chain(home.path(), layout);
        let files: Vec<PathBuf> = list_files(home.path()).expect("listed");
        let file = &files[at.index(files.len())];
        let mut bytes = fs::read(file).expect("bytes");
        let position = at.index(bytes.len());
        bytes[position] ^= flip;
        fs::write(file, &bytes).expect("written");
        let report = verify(&[home.path().to_owned()]).expect("read");
        let line = bytes[..position].iter().filter(|b| **b == b'\n').count() as u64 + 1;
        let named = report.findings.iter().any(|f| f.file == *file && f.line.abs_diff(line) <= 1);
        prop_assert!(named, "{}: byte {position} (line {line}) ^ {flip}: {:?}", file.display(), report.findings);
    }
}
