//! Searches the audit files for the records of one znode. Used by `oxkeeper audit znode` and by the console.
//!
//! The search skips lines that are not records and does not check the hash chain. Use `oxkeeper audit verify`
//! for that.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, ErrorKind, Read as _, Seek as _, SeekFrom};
use std::path::Path;

use serde_json::Value;

use super::chain::{ChainedLine, for_each_line};
use super::fields::RecordFields;
use super::files::{kept_path, path_by_age};
use super::layout::{Layout, escaped};
use super::shorten;
use crate::types::audit_event::{ParsedAuditRecord, ZnodeAuditRecords};
use crate::types::java::iso8601_to_rfc3339;

/// Number of bytes at the end of the audit files that the console searches for the records of one znode. This
/// covers tens of thousands of records. Older records are not shown.
const AUDIT_SEARCHED: u64 = 8 << 20;

/// Returns up to `most` records of `znode`, newest first. Only the most recent [`AUDIT_SEARCHED`] bytes of
/// the audit files are searched.
///
/// # Errors
///
/// Fails if a file cannot be read.
pub(crate) fn of_znode(file: &Path, znode: &str, most: usize) -> io::Result<ZnodeAuditRecords> {
    RecordSearch::new(znode, most, AUDIT_SEARCHED).run(file)
}

/// Returns up to `most` records of `znode`, newest first. It searches the current file `file`, then its
/// rotated files, and then the kept files.
///
/// # Errors
///
/// Fails if a file cannot be read.
pub fn of_znode_in_all_files(file: &Path, znode: &str, most: usize) -> io::Result<ZnodeAuditRecords> {
    RecordSearch::new(znode, most, u64::MAX).run(file)
}

/// The state of a search that goes through the files from newest to oldest.
struct RecordSearch {
    znode: PathSpellings,
    most: usize,
    /// The number of bytes that the search may still read.
    budget: u64,
    found: ZnodeAuditRecords,
}

impl RecordSearch {
    fn new(znode: &str, most: usize, budget: u64) -> RecordSearch {
        RecordSearch { znode: PathSpellings::new(znode), most, budget, found: ZnodeAuditRecords::default() }
    }

    fn run(mut self, newest: &Path) -> io::Result<ZnodeAuditRecords> {
        for chain in [newest, &kept_path(newest)] {
            for path in (0..).map(|age| path_by_age(chain, age)) {
                match File::open(&path).and_then(|file| self.search(file)) {
                    Ok(()) if self.found.truncated => return Ok(self.found),
                    Ok(()) => {}
                    // The first missing file marks the end of a chain. Only the current file must exist.
                    Err(e) if e.kind() == ErrorKind::NotFound && path != newest => break,
                    Err(e) => return Err(io::Error::new(e.kind(), format!("{}: {e}", path.display()))),
                }
            }
        }
        Ok(self.found)
    }

    /// Searches one file, or only its end if the remaining budget does not cover all of it.
    fn search(&mut self, mut file: File) -> io::Result<()> {
        let size = file.metadata()?.len();
        let length = size.min(self.budget);
        self.budget -= length;
        self.found.truncated |= length < size;
        file.seek(SeekFrom::Start(size - length))?;
        let room = self.most - self.found.newest.len();
        // The file is read from oldest to newest record, so keep only the last `room` matches.
        let mut matches = VecDeque::new();
        for_each_line(file.take(length), |line| {
            matches.extend(self.znode.record_in(line));
            if matches.len() > room {
                matches.pop_front();
                self.found.truncated = true;
            }
            Ok(())
        })?;
        self.found.newest.extend(matches.into_iter().rev());
        Ok(())
    }
}

/// All the forms in which one znode path can appear in a record.
struct PathSpellings {
    /// The unescaped forms, for JSON records: the full path, which earlier releases recorded, and the
    /// shortened path.
    plain: [String; 2],
    /// The escaped forms in the `java` layout: full, shortened, and as earlier releases escaped the path.
    java: [String; 3],
    /// The same three forms in the `mrs` layout.
    mrs: [String; 3],
    /// A prefix that all forms have in common. Lines that do not contain this prefix are skipped without
    /// parsing their fields.
    common_prefix: String,
}

impl PathSpellings {
    fn new(path: &str) -> PathSpellings {
        let plain = [path.to_owned(), shorten::path(path).into_owned()];
        let spelled = |separator| {
            [escaped(&plain[0], separator), escaped(&plain[1], separator), legacy_escaped(path, separator)]
        };
        let is_never_escaped = |c: &char| c.is_ascii_alphanumeric() || "/._-".contains(*c);
        let start = path.chars().take_while(is_never_escaped).take(200).collect();
        PathSpellings { java: spelled('\t'), mrs: spelled('?'), plain, common_prefix: start }
    }

    /// Returns the record in `line` if it concerns this znode.
    fn record_in(&self, line: &[u8]) -> Option<ParsedAuditRecord> {
        let record = ChainedLine::parse(line)?.record;
        if !record.contains(&self.common_prefix) {
            return None;
        }
        let fields = RecordFields::of(record);
        match fields.layout() {
            Layout::Java => text_record(fields, &self.java),
            Layout::Mrs => text_record(fields, &self.mrs),
            Layout::Json => json_record(record, &self.plain),
        }
    }
}

/// Escapes `path` as earlier releases did. They did not escape Unicode's bidirectional control characters.
fn legacy_escaped(path: &str, separator: char) -> String {
    let spell = |c: char| match c {
        '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => c.to_string(),
        c => escaped(&c.to_string(), separator),
    };
    path.chars().map(spell).collect()
}

/// Returns a record in the `java` or `mrs` layout if it concerns the znode, either directly or through an
/// operation of a multi.
fn text_record(fields: RecordFields<'_>, spellings: &[String]) -> Option<ParsedAuditRecord> {
    let is_wanted = |path: &str| spellings.iter().any(|spelling| spelling == path);
    let parts = fields.pairs().filter(|(key, _)| *key == "part").filter_map(|(_, part)| part.split_once(' '));
    let requested = match fields.value("znode") {
        Some(path) if is_wanted(path) => fields.value("request").into_iter().collect(),
        _ => Some(operations_on(parts, is_wanted)).filter(|operations| !operations.is_empty())?,
    };
    let value = |key| fields.value(key).unwrap_or_default();
    Some(printable(
        &iso8601_to_rfc3339(&fields.time()?),
        value("user"),
        value("ip"),
        value("operation"),
        &requested,
        value("result"),
    ))
}

/// Returns a record in the `json` layout if it concerns the znode, either directly or through an operation of
/// a multi.
fn json_record(record: &str, spellings: &[String]) -> Option<ParsedAuditRecord> {
    let is_wanted = |path: &str| spellings.iter().any(|spelling| spelling == path);
    // Removing the `chain` field also removed the closing brace, so add it back.
    let record: Value = serde_json::from_str(&format!("{record}}}")).ok()?;
    let parts = record["parts"].as_array().into_iter().flatten();
    let parts = parts.filter_map(|part| part["operation"].as_str().zip(part["znode"].as_str()));
    let requested = match record["znode"].as_str() {
        Some(path) if is_wanted(path) => record["request"].as_str().into_iter().collect(),
        _ => Some(operations_on(parts, is_wanted)).filter(|operations| !operations.is_empty())?,
    };
    let value = |key: &str| record[key].as_str().unwrap_or_default();
    let who = record["principal"].as_str().unwrap_or(value("user"));
    let zxid = record["zxid"].as_str().map(|zxid| escaped(zxid, '\t'));
    Some(ParsedAuditRecord {
        zxid,
        ..printable(value("time"), who, value("ip"), value("operation"), &requested, value("result"))
    })
}

/// Returns the distinct operations of a multi that apply to the wanted znode.
fn operations_on<'a>(
    parts: impl Iterator<Item = (&'a str, &'a str)>,
    is_wanted: impl Fn(&str) -> bool,
) -> Vec<&'a str> {
    let mut operations = Vec::new();
    for (operation, path) in parts {
        if is_wanted(path) && !operations.contains(&operation) {
            operations.push(operation);
        }
    }
    operations
}

/// Builds a search result that is safe to print. Every value is escaped, even though the server escaped it
/// when writing, because the file may have been modified since.
fn printable(
    time: &str,
    who: &str,
    address: &str,
    operation: &str,
    requested: &[&str],
    result: &str,
) -> ParsedAuditRecord {
    let operation = match requested {
        [] => operation.to_owned(),
        _ => format!("{operation} ({})", requested.join(", ")),
    };
    let [time, who, address, operation, result] =
        [time, who, address, &operation, result].map(|text| escaped(text, '\t'));
    ParsedAuditRecord { time, who, address, operation, result, zxid: None }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::audit::files::{AuditFiles, FilesConfig};
    use crate::error::Code;
    use crate::types::audit_event::{AuditSubject, AuditedPart, Decision, Operation};

    #[test]
    fn records_are_found_in_every_layout_and_in_rotated_files() {
        for layout in [Layout::Java, Layout::Mrs, Layout::Json] {
            let home = tempfile::tempdir().unwrap();
            let path = home.path().join("audit.log");
            let config = FilesConfig { path: path.clone(), layout, max_bytes: 2000, keep: 9 };
            let mut files = AuditFiles::open(config).unwrap();
            for n in 0..20 {
                let user = format!("user{n}");
                let who = AuditSubject { user: Some(&user), ..AuditSubject::default() };
                let decision = Decision::new(who, Operation::SetData, Code::Ok, n);
                let lines = ["/a\t?b", "/a", "/a/b"].map(|path| layout.line(&decision.at(path)));
                files.append(&mut VecDeque::from(lines)).unwrap();
            }
            assert!(home.path().join("audit.log.2").exists(), "{layout:?}: rotated");
            for znode in ["/a", "/a\t?b"] {
                let found = of_znode(&path, znode, 15).unwrap();
                let users: Vec<String> = found.newest.iter().map(|record| record.who.clone()).collect();
                assert_eq!(
                    users,
                    (5..20).rev().map(|n| format!("user{n}")).collect::<Vec<_>>(),
                    "{layout:?}"
                );
                assert!(found.truncated && found.newest.iter().all(|r| r.operation.starts_with("setData")));
                assert!(
                    found
                        .newest
                        .iter()
                        .all(|r| r.result == "success" && r.time.starts_with("1970-01-01T00:00:00.0"))
                );
            }
            let all = of_znode(&path, "/a/b", 100).unwrap();
            assert_eq!((all.newest.len(), all.truncated), (20, false));
            assert_eq!(of_znode(&path, "/", 100).unwrap().newest.len(), 0);
        }
        assert!(of_znode(Path::new("/none/audit.log"), "/a", 1).unwrap_err().to_string().contains("/none"));
    }

    #[test]
    fn a_path_with_a_bidi_control_is_found_in_files_of_earlier_releases() {
        let path = "/a\u{202e}b";
        let line = Layout::Java
            .line(&Decision::new(AuditSubject::default(), Operation::SetData, Code::Ok, 0).at(path));
        let old = line.replace("\\u202e", "\u{202e}");
        assert_ne!(old, line);
        for record in [line, old] {
            assert!(
                text_record(RecordFields::of(&record), &PathSpellings::new(path).java).is_some(),
                "{record}"
            );
        }
    }

    #[test]
    fn no_name_hides_a_record_or_reaches_the_output_unescaped() {
        let long = "long".repeat(crate::limits::AUDIT_PATH);
        let texts = [
            " audit.Slf4jAuditLogger: ",
            " | audit | ",
            "\tznode=/other\t",
            "?znode=/other?",
            "\",\"znode\":\"/other",
            "\tchain=1:",
            "\n\u{1b}[2J\u{9b}\u{2028}",
            "\\u0009",
            &long,
        ];
        for layout in [Layout::Java, Layout::Mrs, Layout::Json] {
            let home = tempfile::tempdir().unwrap();
            let path = home.path().join("audit.log");
            let config = FilesConfig { path: path.clone(), layout, max_bytes: 1 << 20, keep: 1 };
            let mut files = AuditFiles::open(config).unwrap();
            for text in texts {
                let znode = format!("/{text}");
                let who = AuditSubject { user: Some(text), principal: Some(text), ..AuditSubject::default() };
                let parts = [AuditedPart { operation: Operation::Delete, path: &znode, code: Code::Ok }];
                let alone = Decision::new(who, Operation::SetData, Code::Ok, 0).at(&znode);
                let in_multi =
                    Decision { parts: &parts, ..Decision::new(who, Operation::WriteRequest, Code::Ok, 0) };
                let lines = [alone, in_multi].map(|decision| shorten::bounded(&decision, |d| layout.line(d)));
                files.append(&mut VecDeque::from(lines)).unwrap();
                let found = of_znode_in_all_files(&path, &znode, 10).unwrap().newest;
                assert_eq!(found.len(), 2, "{layout:?}, {text:?}");
                assert_eq!(found[0].operation, "writeRequest (delete)");
                assert!(!found[1].who.contains(crate::types::text::is_control), "{found:?}");
            }
            assert_eq!(of_znode_in_all_files(&path, "/other", 10).unwrap().newest, []);
        }
    }

    #[test]
    fn only_the_bounded_search_stops_early_and_reports_it() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("audit.log");
        let config = FilesConfig { path: path.clone(), layout: Layout::Java, max_bytes: 1 << 30, keep: 1 };
        let line = |znode| {
            Layout::Java
                .line(&Decision::new(AuditSubject::default(), Operation::Delete, Code::Ok, 0).at(znode))
        };
        let filler = "/x".repeat(AUDIT_SEARCHED as usize / 2);
        AuditFiles::open(config).unwrap().append(&mut VecDeque::from([line("/a"), line(&filler)])).unwrap();
        assert_eq!(
            of_znode(&path, "/a", 10).unwrap(),
            ZnodeAuditRecords { newest: Vec::new(), truncated: true }
        );
        let all = of_znode_in_all_files(&path, "/a", 10).unwrap();
        assert_eq!((all.newest.len(), all.truncated), (1, false));
    }
}
