//! Verifies that audit files still contain exactly what the server wrote (`oxkeeper audit verify`).
//!
//! The `scan` module checks each file on its own. This module groups the files into chains by name, and
//! checks that each file continues where the previous one ends and that no records are missing from the end.
//! Within a chain, files are ordered by their record numbers and not by their suffixes. The files are only
//! read, never modified.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

use super::chain::ChainLink;
use super::opened::{OpenedFiles, Selection, chain_path};
use super::progress::Progress;
use super::scan::{ChainProblem, Period, Scan, ZxidGap};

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
    /// The losses that the files record.
    pub losses: Vec<Loss>,
    /// The places at which a server has not closed its files.
    pub gaps: Vec<Gap>,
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

/// A place at which the server has noted that it lost records. The chain itself is intact there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loss {
    pub file: PathBuf,
    pub line: u64,
    pub records: u64,
}

/// A place at which records may be missing. Whether any are cannot be known from the files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gap {
    pub file: PathBuf,
    /// The line of the `auditGap` record. `None` for the end of a chain that is still open.
    pub line: Option<u64>,
    pub zxids: ZxidGap,
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Gap { file, line, zxids } = self;
        match line {
            Some(line) => write!(f, "{}:{line}: unclean end before this line: {zxids}", file.display()),
            None => {
                write!(f, "{} is not closed; unless its server is still running, {zxids}", file.display())
            }
        }
    }
}

/// Verifies the given files. For a directory, it verifies all audit files in that directory.
///
/// # Errors
///
/// Fails if a file cannot be read. The error message includes the path.
pub fn verify(paths: &[PathBuf]) -> io::Result<VerificationReport> {
    let OpenedFiles { files, heads } = OpenedFiles::open(paths)?;
    let mut chains: BTreeMap<PathBuf, Vec<(PathBuf, Scan)>> = BTreeMap::new();
    // The head file describes the end of the current file, so it does not apply if only rotated files were named.
    let mut whole_chains = BTreeSet::new();
    for mut file in files {
        let scanned = file.scan(heads.contains_key(&file.path))?;
        let base = chain_path(&file.path);
        if file.selection == Selection::InDirectory || file.path == base {
            whole_chains.insert(base.clone());
        }
        // A directory may contain unrelated files, so skip those without any record. A file that was
        // named explicitly is verified unless it is empty.
        if scanned.first.is_some() || (file.selection == Selection::Named && scanned.bytes > 0) {
            chains.entry(base).or_default().push((file.path, scanned));
        }
    }
    let mut report = VerificationReport::default();
    for (base, mut files) in chains {
        files.sort_by_key(|(_, scan)| scan.first.unwrap_or(0));
        verify_chain(heads.get(&base).filter(|_| whole_chains.contains(&base)), &files, &mut report);
        for (file, scan) in &files {
            report.losses.extend(scan.losses.iter().map(|&(line, records)| Loss {
                file: file.clone(),
                line,
                records,
            }));
            report.gaps.extend(scan.gaps.iter().map(|&(line, zxids)| Gap {
                file: file.clone(),
                line: Some(line),
                zxids,
            }));
        }
        if let Some(progress) = Progress::read(&base).filter(|_| whole_chains.contains(&base)) {
            let records = files.iter().rev().find_map(|(_, scan)| scan.last).map_or(0, |link| link.number);
            let zxids = ZxidGap { after: progress.complete_up_to(records), up_to: None };
            report.gaps.push(Gap { file: base.clone(), line: None, zxids });
        }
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

/// Verifies one chain and adds the results to `report`. `files` must be ordered from oldest to newest.
fn verify_chain(head: Option<&ChainLink>, files: &[(PathBuf, Scan)], report: &mut VerificationReport) {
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
    if let Some(head) = head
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

#[cfg(test)]
#[path = "verify_tests.rs"]
mod tests;
