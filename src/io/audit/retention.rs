//! Prevents one busy client from rotating the records of other clients out of the audit files.
//!
//! The audit files receive every record in order. Even if a busy client is throttled, none of its records are
//! omitted. The protection only applies when a rotation is about to remove the oldest file. If one client has
//! caused more than half of the bytes in all files, its records count as a *flood*. The other records in the
//! oldest file are then copied to a second chain of files, `<audit.file>.kept`, before the file is removed.
//!
//! Clients are identified by IP address, because a client can create any number of sessions and digest user
//! names. When the server expires a session or deletes a znode by itself, the record has no address, although
//! a client caused it. Such records are called *cleanup*, and they count as part of the flood.

use std::collections::HashMap;
use std::fs::File;
use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, BufRead as _, BufReader, Read as _};
use std::path::Path;

use super::chain::{ChainLink, ChainedLine, for_each_line};
use super::fields::RecordFields;
use crate::limits::AUDIT_TEXT;
use crate::types::audit_event::Operation;

/// Threshold for identifying the source of a flood of audit records. A user whose records take up at most 1/N
/// of an audit file, where N is this value, is not considered the source.
const AUDIT_LIGHT_USER: u64 = 16;

/// Who caused a record.
enum Cause<'a> {
    /// The client at this IP address.
    Address(&'a str),
    /// The server, when it expired a session or deleted a znode that a client had created.
    Cleanup,
    /// The server itself, or the root user on its machine.
    Local,
}

fn cause(fields: RecordFields<'_>) -> Cause<'_> {
    if let Some(address) = fields.value("ip") {
        return Cause::Address(address);
    }
    let is_about_a_client = fields.value("session").or_else(|| fields.value("znode")).is_some();
    // A rescue record can name a session, but it is caused by the local root user and not by that client.
    if is_about_a_client && fields.value("operation") != Some(Operation::Rescue.record_name()) {
        Cause::Cleanup
    } else {
        Cause::Local
    }
}

/// The number of bytes of records, broken down by who caused them.
#[derive(Debug, Default, Clone)]
pub(crate) struct UsageByCause {
    by_address: HashMap<String, u64>,
    cleanup: u64,
    total: u64,
}

impl UsageByCause {
    /// Adds the size of `record` to the total and to the count of its cause.
    pub(crate) fn count(&mut self, record: &str) {
        let bytes = record.len() as u64;
        self.total += bytes;
        match cause(RecordFields::of(record)) {
            Cause::Address(address) => self.add(address, bytes),
            Cause::Cleanup => self.cleanup += bytes,
            Cause::Local => {}
        }
    }

    fn add(&mut self, address: &str, bytes: u64) {
        match self.by_address.get_mut(address) {
            Some(sum) => *sum += bytes,
            None => _ = self.by_address.insert(address.to_owned(), bytes),
        }
    }

    /// Returns the address that caused the most bytes, together with that byte count, or `("-", 0)` if there
    /// is none.
    fn busiest(&self) -> (&str, u64) {
        let all = self.by_address.iter().map(|(address, bytes)| (address.as_str(), *bytes));
        all.max_by_key(|(address, bytes)| (*bytes, *address)).unwrap_or(("-", 0))
    }

    /// Returns the summary `<busiest address>,<its bytes>,<cleanup bytes>,<total bytes>`.
    ///
    /// The header record of the next file stores this summary in its `usage` field. The summary thus survives
    /// a restart, and flood detection only has to read the first line of each file.
    pub(crate) fn summary(&self) -> String {
        let (address, bytes) = self.busiest();
        format!("{address},{bytes},{},{}", self.cleanup, self.total)
    }

    /// Adds the summary from the header record of the file at `path`. Returns `None` and adds nothing if the
    /// file is missing or has no valid summary, as in files from earlier releases.
    pub(crate) fn add_summary_in(&mut self, path: &Path) -> Option<()> {
        let mut first = String::new();
        BufReader::new(File::open(path).ok()?.take(AUDIT_TEXT as u64)).read_line(&mut first).ok()?;
        let mut items = RecordFields::of(&first).value("usage")?.split(',');
        let address = items.next()?;
        // Reject implausibly large numbers, so that a damaged header cannot overflow the sums.
        let mut number = || items.next()?.parse::<u64>().ok().filter(|bytes| *bytes < 1 << 40);
        let bytes = number()?;
        let cleanup = number()?;
        let total = number()?;
        self.add(address, bytes);
        self.cleanup += cleanup;
        self.total += total;
        Some(())
    }

    /// Returns the flood if the busiest address and cleanup together account for more than half of all bytes.
    pub(crate) fn flood(&self) -> Option<Flood> {
        let (address, bytes) = self.busiest();
        // Blame the address only if it has a substantial share. If the flood is mostly cleanup, the client
        // that causes it is connected to another member, and none of this server's clients is responsible.
        let address = (bytes > self.total / 4).then(|| address.to_owned());
        (bytes + self.cleanup > self.total / 2).then_some(Flood { address })
    }
}

/// A flood: cleanup records and the records of at most one address, which together fill more than half of the
/// audit files.
#[derive(Debug)]
pub(crate) struct Flood {
    /// The address that causes the flood, or `None` if the flood is mostly cleanup.
    pub address: Option<String>,
}

/// The reason for preserving a record from a file that is about to be removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeepReason {
    /// The record is not part of the flood.
    Bystander,
    /// The record belongs to the flood, but its user caused only a small share of the file. That user may be
    /// someone else on the flooding machine, or the flooding client under a different name.
    LightUser,
}

impl Flood {
    fn includes(&self, fields: RecordFields<'_>) -> bool {
        match cause(fields) {
            Cause::Address(address) => self.address.as_deref() == Some(address),
            Cause::Cleanup => true,
            Cause::Local => false,
        }
    }

    /// Calls `keep` for each record in `file` that should be preserved. Returns the number of lines that do
    /// not match the hash chain.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be read or `keep` fails.
    pub(crate) fn select(
        &self,
        file: &Path,
        mut keep: impl FnMut(&str, KeepReason) -> io::Result<()>,
    ) -> io::Result<u64> {
        // The first pass adds up the bytes of each user within the flood. Users are keyed by a hash of their
        // name, so memory use does not depend on the length of the names.
        let hasher = RandomState::new();
        let user = |fields: RecordFields<'_>| hasher.hash_one(fields.value("user"));
        let mut by_user = HashMap::<u64, u64>::new();
        for_each_line(File::open(file)?, |bytes| {
            let fields = ChainedLine::parse(bytes).map(|line| RecordFields::of(line.record));
            if let Some(fields) = fields.filter(|fields| self.includes(*fields)) {
                *by_user.entry(user(fields)).or_default() += bytes.len() as u64;
            }
            Ok(())
        })?;
        let light = file.metadata()?.len() / AUDIT_LIGHT_USER;
        // The second pass checks the hash chain and selects the records.
        let mut previous: Option<ChainLink> = None;
        let mut damaged = 0;
        for_each_line(File::open(file)?, |bytes| {
            let Some(line) = ChainedLine::parse(bytes) else {
                damaged += 1;
                return Ok(());
            };
            // Skip the header record, which only links this file to the previous one.
            let Some(previous) = previous.replace(line.link) else { return Ok(()) };
            damaged += u64::from(!line.follows(&previous));
            let fields = RecordFields::of(line.record);
            if !self.includes(fields) {
                keep(line.record, KeepReason::Bystander)
            } else if by_user.get(&user(fields)).is_some_and(|bytes| *bytes <= light) {
                keep(line.record, KeepReason::LightUser)
            } else {
                Ok(())
            }
        })?;
        Ok(damaged)
    }
}
