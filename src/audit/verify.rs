//! Verifies that audit files still contain exactly what the server wrote (`oxkeeper audit verify`).
//!
//! The `scan` module checks each file on its own. This module groups the files into chains by name, and
//! checks that each file continues where the previous one ends and that no records are missing from the end.
//! Within a chain, files are ordered by their record numbers and not by their suffixes. The files are only
//! read, never modified.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::{self, BufReader};
use std::path::{Path, PathBuf};

use super::chain::ChainLink;
use super::files::head_path;
use super::scan::{ChainProblem, Period, Scan, scan};

/// A problem and its location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChainFinding {
    /// The file that has the problem.
    pub file: PathBuf,
    /// The line number, starting at 1. A value of 0 refers to the file as a whole.
    pub line: u64,
    pub problem: ChainProblem,
}

impl fmt::Display for ChainFinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}: {}", self.file.display(), self.line, self.problem)
    }
}

/// The result of verifying a set of audit files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VerificationReport {
    /// The number of files that were verified.
    pub files: usize,
    /// The number of records that match their hash chain.
    pub records: u64,
    /// The lines that a crash left incomplete and that the server marked when it restarted. They do not count
    /// as problems.
    pub marked: Vec<(PathBuf, u64)>,
    /// The problems found. Empty if all chains are intact.
    pub findings: Vec<ChainFinding>,
    /// The last file and the last link of each chain.
    pub ends: Vec<(PathBuf, ChainLink)>,
    /// The period that each chain covers.
    pub coverage: Vec<Coverage>,
}

/// Describes which part of a chain is still present in the files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Coverage {
    /// The path of the chain's current file.
    pub chain: PathBuf,
    /// The period that the records cover, or `None` if nothing has been recorded yet.
    pub period: Option<Period>,
    /// The number of records that preceded the oldest file, and that therefore could not be verified.
    pub earlier_records: u64,
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} covers ", self.chain.display())?;
        match &self.period {
            Some(Period { from, to }) => write!(f, "{from} to {to} UTC")?,
            None => f.write_str("no events")?,
        }
        match self.earlier_records {
            0 => f.write_str(", starting with the first record of the chain"),
            count => write!(f, "; {count} earlier records are not in these files"),
        }
    }
}

/// Verifies the given files. For a directory, it verifies all audit files in that directory.
///
/// # Errors
///
/// Fails if a file cannot be read. The error message includes the path.
pub fn verify(paths: &[PathBuf]) -> io::Result<VerificationReport> {
    let mut chains: BTreeMap<PathBuf, Vec<(PathBuf, Scan)>> = BTreeMap::new();
    for path in paths {
        for file in list_files(path)? {
            let scanned = scan_file(&file)?;
            let all_of_directory = path.is_dir();
            // A directory may contain unrelated files, so skip those without any record. A file that was
            // named explicitly is verified unless it is empty.
            if scanned.first.is_some() || (!all_of_directory && scanned.bytes > 0) {
                chains.entry(chain_path(&file)).or_default().push((file, scanned));
            }
        }
    }
    let mut report = VerificationReport::default();
    for (base, mut files) in chains {
        files.sort_by_key(|(_, scan)| scan.first.unwrap_or(0));
        verify_chain(&base, &files, &mut report);
        let periods = files.iter().filter_map(|(_, scan)| scan.period.clone());
        let first = files.iter().find_map(|(_, scan)| scan.first).unwrap_or(0);
        report.coverage.push(Coverage {
            chain: base,
            period: periods.reduce(|all, period| period.union(Some(all))),
            earlier_records: first.saturating_sub(1),
        });
    }
    Ok(report)
}

fn scan_file(path: &Path) -> io::Result<Scan> {
    let named = |e: io::Error| io::Error::new(e.kind(), format!("{}: {e}", path.display()));
    scan(BufReader::with_capacity(1 << 18, File::open(path).map_err(named)?)).map_err(named)
}

/// Verifies one chain and adds the results to `report`. `files` must be ordered from oldest to newest.
fn verify_chain(base: &Path, files: &[(PathBuf, Scan)], report: &mut VerificationReport) {
    let mut last: Option<(&Path, u64, ChainLink)> = None;
    for (path, scan) in files {
        report.files += 1;
        report.records += scan.records;
        report.marked.extend(scan.marked.iter().map(|line| (path.clone(), *line)));
        if let (Some((before, lines, end)), Some(previous)) = (last, scan.previous)
            && end != previous
        {
            report.findings.push(discontinuity(before, lines, end, path, previous));
        }
        let here = |(line, problem): &(u64, ChainProblem)| ChainFinding {
            file: path.clone(),
            line: *line,
            problem: problem.clone(),
        };
        report.findings.extend(scan.problems.iter().map(here));
        last = scan.last.map(|link| (path.as_path(), scan.lines, link)).or(last);
    }
    let Some((path, lines, end)) = last else { return };
    report.ends.push((path.to_owned(), end));
    // The head file describes the end of the current file, so it does not apply if only rotated files were
    // given.
    if path == base
        && let Some(head) = read_head_link(base)
        && head.number > end.number
    {
        report.findings.push(ChainFinding {
            file: path.to_owned(),
            line: lines,
            problem: ChainProblem::MissingAfter(head.number),
        });
    }
}

/// Explains why the file `path` does not continue the preceding file `before`. `before` has `lines` lines and
/// ends with the link `end`, whereas the header of `path` expects the link `previous`.
fn discontinuity(
    before: &Path,
    lines: u64,
    end: ChainLink,
    path: &Path,
    previous: ChainLink,
) -> ChainFinding {
    if previous.number > end.number {
        let problem = ChainProblem::MissingAfter(previous.number);
        ChainFinding { file: before.to_owned(), line: lines, problem }
    } else if previous.number == end.number {
        ChainFinding { file: before.to_owned(), line: lines, problem: ChainProblem::Changed }
    } else {
        ChainFinding {
            file: path.to_owned(),
            line: 1,
            problem: ChainProblem::OutOfOrder(previous.number + 1),
        }
    }
}

/// Reads the link in a chain's head file. Returns `None` if that file is missing or invalid.
fn read_head_link(base: &Path) -> Option<ChainLink> {
    ChainLink::parse(std::fs::read_to_string(head_path(base)).ok()?.trim_end())
}

/// Returns `path` itself if it is not a directory. For a directory, returns all files in it except head
/// files.
fn list_files(path: &Path) -> io::Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut files = Vec::new();
    for entry in std::fs::read_dir(path)? {
        let file = entry?.path();
        if file.is_file() && file.extension().is_none_or(|e| e != "head") {
            files.push(file);
        }
    }
    files.sort();
    Ok(files)
}

/// Returns the path of the chain that a file belongs to, for example `audit.log` for `audit.log.3`.
fn chain_path(file: &Path) -> PathBuf {
    let numbered = file.extension().is_some_and(|e| e.to_string_lossy().bytes().all(|b| b.is_ascii_digit()));
    if numbered { file.with_extension("") } else { file.to_owned() }
}

#[cfg(test)]
#[path = "verify_tests.rs"]
mod tests;
