//! Tests of the `TxnLogToolkit` replacement on a log written by ZooKeeper.

use super::*;
use std::fs;

/// Copies a ZooKeeper 3.9.5 log with several transactions into `dir`, and returns the path of the copy.
fn copy_zookeeper_log(dir: &Path) -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/disk");
    let mut logs: Vec<PathBuf> = fs::read_dir(root)
        .unwrap()
        .flat_map(|dir| fs::read_dir(dir.unwrap().path()).unwrap())
        .map(|file| file.unwrap().path())
        .filter(|path| path.to_string_lossy().contains("3.9") && path.with_extension("").ends_with("log"))
        .filter(|path| !path.to_string_lossy().ends_with(".txt"))
        .collect();
    logs.sort_by_key(|path| fs::metadata(path).unwrap().len());
    let path = dir.join("log.1");
    fs::copy(logs.last().expect("a log of Java's"), &path).unwrap();
    path
}

fn flags(words: &[&str]) -> TxnlogOptions {
    TxnlogOptions::parse(&words.iter().map(|w| (*w).to_owned()).collect::<Vec<_>>()).unwrap()
}

fn run_dump(path: &Path, words: &[&str], answers: &str) -> (Result<(), EarlyExit>, String) {
    let mut out = Vec::new();
    let done = dump(
        path,
        &TxnlogOptions { destination: Destination::Program, ..flags(words) },
        &mut answers.as_bytes(),
        &mut out,
    );
    (done, String::from_utf8_lossy(&out).into_owned())
}

/// Returns the offset of the second record, which starts with its checksum.
fn second_record_offset(bytes: &[u8]) -> usize {
    let len = u32::from_be_bytes(bytes[HEADER + 8..HEADER + 12].try_into().unwrap()) as usize;
    HEADER + 12 + len + 1
}

#[test]
fn a_bad_checksum_is_reported_and_repaired_only_if_confirmed() {
    let dir = tempfile::tempdir().unwrap();
    let path = copy_zookeeper_log(dir.path());
    let good = fs::read(&path).unwrap();
    let (done, whole) = run_dump(&path, &[], "");
    assert_eq!(done, Ok(()));
    assert!(whole.starts_with("ZooKeeper Transactional Log File with dbid 0 txnlog format version 2\n"));
    assert!(whole.contains("EOF reached after "), "{whole}");

    let mut broken = good.clone();
    broken[second_record_offset(&good) + 7] ^= 1;
    fs::write(&path, &broken).unwrap();
    let (done, shown) = run_dump(&path, &["-d"], "");
    assert_eq!((done, shown.matches("CRC ERROR - ").count()), (Ok(()), 1));

    let fixed = dir.path().join("log.1.fixed");
    for (words, answers, repaired) in [
        (&["-r"][..], "what\nyes\n", true),
        (&["-r"], "no\n", false),
        (&["-ry"], "", true),
        (&["--recover", "--yes", "--verbose"], "", true),
    ] {
        let (done, said) = run_dump(&path, words, answers);
        assert_eq!(done, Ok(()), "{said}");
        let count = u8::from(repaired);
        assert!(said.contains(&format!("has been written with {count} fixed CRC error(s)")), "{said}");
        let made = fs::read(&fixed).unwrap();
        let expected = if repaired { &good } else { &broken };
        assert_eq!(made[..], expected[..made.len()], "{words:?}");
        fs::remove_file(&fixed).unwrap();
    }
    let (done, _) = run_dump(&path, &["-r"], "abort\n");
    assert_eq!(done, Err((ExitStatus::Success, "Recovery aborted.".to_owned())));
    let (done, _) = run_dump(&path, &["-r"], "");
    assert!(
        done.unwrap_err().1.contains("already exists"),
        "an existing output file must not be overwritten"
    );
}

#[test]
fn a_chopped_log_ends_at_the_given_zxid() {
    let dir = tempfile::tempdir().unwrap();
    let path = copy_zookeeper_log(dir.path());
    let mut log = RawLogReader::open(&path).unwrap();
    let first = txn::decode(&log.next().unwrap().unwrap().bytes).unwrap().header.zxid.0;
    let mut out = Vec::new();
    assert_eq!(chop(&path, first, &mut out), Ok(()));
    let made = fs::read(dir.path().join(format!("log.1.chopped{first}"))).unwrap();
    let good = fs::read(&path).unwrap();
    assert_eq!(made, good[..second_record_offset(&good)]);
    let text = String::from_utf8(out).unwrap();
    assert!(text.contains(&format!("Chopping at {first:x} new log has 1 records")), "{text}");
    // A zxid after the end or before the start of the log is rejected, and no output file remains.
    for zxid in [i64::MAX, first - 1] {
        assert_eq!(chop(&path, zxid, &mut Vec::new()).unwrap_err().0, ExitStatus::Usage);
        assert!(!dir.path().join(format!("log.1.chopped{zxid}")).exists());
    }
    let mut full = [0; 0];
    assert!(chop(&path, first + 1, &mut full.as_mut_slice()).is_err(), "its output cannot be written");
    assert!(!dir.path().join(format!("log.1.chopped{}", first + 1)).exists());
}

#[test]
fn flags_match_txn_log_toolkit() {
    let all = flags(&["-rvy", "log", "-z", "0x1f", "--chop"]);
    assert!(all.recover && all.verbose && all.yes && all.chop);
    assert_eq!((all.zxid, all.files), (Some(31), vec![PathBuf::from("log")]));
    let parse =
        |words: &[&str]| TxnlogOptions::parse(&words.iter().map(|w| (*w).to_owned()).collect::<Vec<_>>());
    assert_eq!(parse(&["-x", "log"]).unwrap_err().to_string(), "Unrecognized option: -x");
    assert_eq!(parse(&["--zxid"]).unwrap_err().to_string(), "Missing argument for option: z");
    assert!(
        RawLogReader::open(Path::new("/nowhere/log.1")).is_err_and(|(code, _)| code == ExitStatus::Failure)
    );
}

#[test]
fn a_dump_fails_if_the_final_flush_fails() {
    let dir = tempfile::tempdir().unwrap();
    let path = copy_zookeeper_log(dir.path());
    let mut whole = Vec::new();
    assert_eq!(execute(&path, &flags(&[]), &mut io::empty(), &mut whole), ExitStatus::Success);
    // The buffer holds the whole dump, so only the flush finds out that the destination is too small.
    let mut full_disk = [0; 8];
    let mut out = BufWriter::with_capacity(2 * whole.len(), &mut full_disk[..]);
    assert_eq!(execute(&path, &flags(&[]), &mut io::empty(), &mut out), ExitStatus::Failure);
}
