//! Reads one audit file from start to end and checks every line against the hash chain.
//!
//! The server scans its current file at startup to continue the chain, and `oxkeeper audit verify` scans
//! every file.
//!
//! # Invariants
//!
//! * Only a few lines are held in memory at a time, each of at most [`AUDIT_LINE`] bytes.
//! * A file is reported as intact only if every line either has a valid link, or is directly followed by an
//!   `auditRepair` record with that line's exact length and hash.

use std::fmt;
use std::io::{self, BufRead, Read as _};

use sha2::{Digest as _, Sha256};

use super::chain::{ChainLink, ChainedLine};
use super::fields::{RecordFields, parse_zxid};
use crate::limits::AUDIT_LINE;
use crate::types::Zxid;
use crate::types::audit_event::Operation;

/// Maximum number of problems reported for one audit file. Listing more would not help the operator.
const AUDIT_PROBLEMS: usize = 100;

/// A problem found at one line of an audit file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChainProblem {
    /// The line does not match its hash, so it was modified after it was written.
    Changed,
    /// The line is not valid UTF-8 or does not end with a `chain` field.
    NotARecord,
    /// Records are missing before this line. Holds the first and the last missing number.
    Missing(u64, u64),
    /// The chain has already passed this record number, so a line was inserted or lines were reordered.
    OutOfOrder(u64),
    /// The file ends in the middle of this line.
    IncompleteLine,
    /// The records after this line, up to the given number, were removed or could not be written.
    MissingAfter(u64),
}

impl fmt::Display for ChainProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ChainProblem::Changed => f.write_str("changed: this line was modified after it was written"),
            ChainProblem::NotARecord => f.write_str("changed: this line is not a valid audit record"),
            ChainProblem::Missing(one, last) if one == last => {
                write!(f, "missing: record {one} should come before this line")
            }
            ChainProblem::Missing(from, to) => {
                write!(f, "missing: records {from} to {to} should come before this line")
            }
            ChainProblem::OutOfOrder(number) => {
                write!(
                    f,
                    "out of order: this line has record {number}, but the chain has already passed that \
                     number"
                )
            }
            ChainProblem::IncompleteLine => f.write_str("cut: the file ends in the middle of this line"),
            ChainProblem::MissingAfter(upto) => {
                write!(f, "cut: the records after this line, up to record {upto}, are missing")
            }
        }
    }
}

/// The earliest and the latest timestamp of a set of records, in UTC.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Period {
    pub from: String,
    pub to: String,
}

impl Period {
    /// Returns the smallest period that covers both `self` and `other`.
    pub(crate) fn union(self, other: Option<Period>) -> Period {
        match other {
            Some(other) => Period { from: self.from.min(other.from), to: self.to.max(other.to) },
            None => self,
        }
    }
}

/// The transactions whose records a server may not have written, because it ended without closing its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ZxidGap {
    /// The last transaction that is known to have its records.
    pub after: Zxid,
    /// The end of the history when the next server began to serve. `None` if none has yet.
    pub up_to: Option<Zxid>,
}

impl ZxidGap {
    pub fn is_empty(&self) -> bool {
        self.up_to == Some(self.after)
    }

    fn of_record(line: &ChainedLine<'_>) -> Option<ZxidGap> {
        let zxid = |key| line.value(key).and_then(parse_zxid);
        if !is_operation(line, Operation::AuditGap) {
            return None;
        }
        Some(ZxidGap { after: zxid("after_zxid")?, up_to: zxid("last_zxid") })
    }
}

impl fmt::Display for ZxidGap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let after = self.after;
        match self.up_to {
            _ if self.is_empty() => {
                write!(f, "no transaction followed {after}, the last one that was recorded")
            }
            Some(last) if last > after => {
                write!(f, "records of the zxids {} to {last} may be missing", Zxid(after.0 + 1))
            }
            // If the history is shorter now, a restore has removed the evidence.
            _ => write!(f, "records of the zxids after {after} may be missing"),
        }
    }
}

/// The result of scanning one file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Scan {
    /// The last link of the previous file, according to this file's header record.
    pub previous: Option<ChainLink>,
    /// The number of the first record.
    pub first: Option<u64>,
    /// The link of the last record.
    pub last: Option<ChainLink>,
    /// The period that the records cover, not counting the header record.
    pub period: Option<Period>,
    /// The number of lines in the file.
    pub lines: u64,
    /// The number of records that match the hash chain.
    pub records: u64,
    /// The offset of the end of the last complete record, whether or not that record matches the chain.
    pub records_end: u64,
    /// The size of the file, in bytes.
    pub bytes: u64,
    /// The SHA-256 of the bytes after the last record (at most two lines), without a final newline. `None` if
    /// the file ends with a record.
    pub tail_hash: Option<[u8; 32]>,
    /// The numbers of the lines that a crash left incomplete and that an `auditRepair` record accounts for.
    pub marked: Vec<u64>,
    /// The `auditLost` records, each with its line number and the number of records that it reports.
    pub losses: Vec<(u64, u64)>,
    /// The `auditGap` records, each with its line number.
    pub gaps: Vec<(u64, ZxidGap)>,
    /// The problems found, each with its line number (starting at 1). At most [`AUDIT_PROBLEMS`] are kept.
    pub problems: Vec<(u64, ChainProblem)>,
}

/// The state of a scan in progress.
struct ChainScanner {
    scan: Scan,
    /// The link of the previous record, as written in the file.
    previous_link: Option<ChainLink>,
    /// Set after a record that did not match the chain. This is the link that the record originally had,
    /// assuming that only its `chain` field was modified. The next record may follow either this link or
    /// `previous_link`, so that one modification is reported only once.
    alternative_link: Option<ChainLink>,
    /// The lines since the last record that are not records themselves, with their line numbers. They are not
    /// reported yet, because the next record may be an `auditRepair` that accounts for them.
    unparsed_lines: Vec<(u64, Vec<u8>)>,
}

/// Scans a whole file.
///
/// # Errors
///
/// Fails if the file cannot be read. Problems with its content are returned in the result instead.
pub(crate) fn scan(mut input: impl BufRead) -> io::Result<Scan> {
    let mut reader = ChainScanner {
        scan: Scan::default(),
        previous_link: None,
        alternative_link: None,
        unparsed_lines: Vec::new(),
    };
    let mut line = Vec::new();
    loop {
        line.clear();
        let most = u64::try_from(AUDIT_LINE).unwrap_or(u64::MAX);
        let read = input.by_ref().take(most).read_until(b'\n', &mut line)?;
        if read == 0 {
            break;
        }
        reader.scan.bytes += read as u64;
        reader.scan.lines += 1;
        reader.process_line(&line);
    }
    Ok(reader.finish())
}

impl ChainScanner {
    fn add_problem(&mut self, line: u64, problem: ChainProblem) {
        if self.scan.problems.len() < AUDIT_PROBLEMS {
            self.scan.problems.push((line, problem));
        }
    }

    /// Processes the next line, including its newline if it has one.
    fn process_line(&mut self, bytes: &[u8]) {
        let number = self.scan.lines;
        let whole = bytes.strip_suffix(b"\n");
        match whole.and_then(ChainedLine::parse) {
            Some(line) => {
                self.resolve_unparsed_lines(&line);
                self.check_record(number, &line);
                self.scan.losses.extend(lost_records(&line).map(|count| (number, count)));
                self.scan.gaps.extend(ZxidGap::of_record(&line).map(|gap| (number, gap)));
                self.scan.records_end = self.scan.bytes;
            }
            // A repair record accounts for exactly one line, so two unparsed lines are enough to show that no
            // repair record can apply. Further lines are reported immediately.
            None if self.unparsed_lines.len() < 2 => self.unparsed_lines.push((number, bytes.to_vec())),
            None => self.add_problem(number, ChainProblem::NotARecord),
        }
    }

    /// Resolves the unparsed lines that precede the record `line`. A single line is accepted if `line` is an
    /// `auditRepair` record with its length and hash. Otherwise each one is a problem.
    fn resolve_unparsed_lines(&mut self, line: &ChainedLine<'_>) {
        let loose = std::mem::take(&mut self.unparsed_lines);
        if let [(number, bytes)] = loose.as_slice()
            && line.value("operation") == Some(Operation::AuditRepair.record_name())
            && line.value("cut")
                == Some(fragment_fingerprint(bytes.strip_suffix(b"\n").unwrap_or(bytes)).as_str())
        {
            self.scan.marked.push(*number);
            return;
        }
        for (number, _) in loose {
            self.add_problem(number, ChainProblem::NotARecord);
        }
    }

    /// Checks the record on line `number` against the previous link.
    fn check_record(&mut self, number: u64, line: &ChainedLine<'_>) {
        let Some(at) = self.previous_link else {
            return self.check_first_record(number, line);
        };
        // The header record does not count toward the period, because in a kept file it is newer than the
        // records that follow it.
        if let Some(time) = RecordFields::of(line.record).time() {
            self.scan.period = Some(Period { from: time.clone(), to: time }.union(self.scan.period.take()));
        }
        let fits = |link: &ChainLink| line.follows(link);
        if fits(&at) || self.alternative_link.as_ref().is_some_and(fits) {
            self.scan.records += 1;
            self.advance(line.link, None);
        } else if line.link.number <= at.number {
            // Do not advance the chain, so that the records after an inserted line still match.
            self.add_problem(number, ChainProblem::OutOfOrder(line.link.number));
        } else if line.link.number > at.number + 1 {
            self.add_problem(number, ChainProblem::Missing(at.number + 1, line.link.number - 1));
            // It is also possible that nothing is missing and only this record's number was modified.
            self.advance(line.link, Some(ChainLink { number: at.number + 1, ..line.link }));
        } else {
            self.add_problem(number, ChainProblem::Changed);
            // Either the record or its hash was modified. The next line follows the written link in the first
            // case, and the recomputed link in the second.
            self.advance(line.link, Some(line.expected_link(&at)));
        }
    }

    /// Checks the first record of the file. It should be a header record, whose `previous` field holds the
    /// last link of the previous file.
    fn check_first_record(&mut self, number: u64, line: &ChainedLine<'_>) {
        let named = line.value("previous").and_then(ChainLink::parse);
        self.scan.previous = named;
        self.scan.first = Some(line.link.number);
        match named {
            Some(previous) if line.follows(&previous) => self.scan.records += 1,
            Some(previous) => {
                self.add_problem(number, ChainProblem::Changed);
                return self.advance(line.link, Some(line.expected_link(&previous)));
            }
            None if line.link.number > 1 => {
                self.add_problem(number, ChainProblem::Missing(1, line.link.number - 1))
            }
            None => self.add_problem(number, ChainProblem::Changed),
        }
        self.advance(line.link, None);
    }

    /// Moves on to the next record, which must follow `link` or the alternative `or`.
    fn advance(&mut self, link: ChainLink, or: Option<ChainLink>) {
        self.previous_link = Some(link);
        self.alternative_link = or;
        self.scan.last = Some(link);
    }

    /// Reports the unparsed lines at the end of the file and returns the result.
    fn finish(mut self) -> Scan {
        let mut rest = Sha256::new();
        let count = self.unparsed_lines.len();
        for (i, (number, bytes)) in std::mem::take(&mut self.unparsed_lines).into_iter().enumerate() {
            let ended = bytes.strip_suffix(b"\n");
            rest.update(if i + 1 == count { ended.unwrap_or(&bytes) } else { &bytes });
            self.add_problem(
                number,
                if ended.is_some() { ChainProblem::NotARecord } else { ChainProblem::IncompleteLine },
            );
        }
        if count > 0 {
            self.scan.tail_hash = Some(rest.finalize().into());
        }
        self.scan
    }
}

fn is_operation(line: &ChainedLine<'_>, operation: Operation) -> bool {
    let name = operation.record_name();
    // The search is much faster than parsing the fields of every record.
    line.record.contains(name) && line.value("operation") == Some(name)
}

/// Returns the number of records that `line` reports as lost, if it is an `auditLost` record.
fn lost_records(line: &ChainedLine<'_>) -> Option<u64> {
    if !is_operation(line, Operation::AuditLost) {
        return None;
    }
    let number = |key| line.value(key)?.parse::<u64>().ok();
    number("count").or_else(|| number("to")?.checked_sub(number("from")?)?.checked_add(1))
}

/// Returns the value with which an `auditRepair` record identifies a partial line: `<length>:<SHA-256>`.
pub(crate) fn fragment_fingerprint(bytes: &[u8]) -> String {
    // The fingerprint is not a link of the chain. It only uses the same text format.
    ChainLink { number: bytes.len() as u64, hash: Sha256::digest(bytes).into() }.to_string()
}
