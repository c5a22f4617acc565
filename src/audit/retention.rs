//! Keeps one client from rotating the records of others away.
//!
//! The audit files hold every record in order, and a busy client is never slowed down or left out for their sake. The
//! protection applies when rotation is about to remove the oldest file. If one address caused more than half of the
//! bytes in all files, that address is the reason why the file has to go, so everybody else's records are first copied
//! to a second chain of files, `<audit.file>.kept`.
//!
//! A client is an address, because sessions and digest names cost nothing to make. Deletions of ephemerals and expiries
//! have no address although clients cause them, so they count towards the flood as *cleanup*.

use std::collections::HashMap;
use std::fs::File;
use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, BufRead as _, BufReader, Read as _};
use std::path::Path;

use super::chain::{Line, Link, for_each_line};
use super::fields::Fields;
use crate::limits::{AUDIT_LIGHT_USER, AUDIT_TEXT};
use crate::types::decision::Operation;

/// What caused a record.
enum Cause<'a> {
    Address(&'a str),
    Cleanup,
    /// The server itself, or root on its machine.
    Local,
}

fn cause(fields: Fields<'_>) -> Cause<'_> {
    if let Some(address) = fields.value("ip") {
        return Cause::Address(address);
    }
    let is_about_a_client = fields.value("session").or_else(|| fields.value("znode")).is_some();
    if is_about_a_client && fields.value("operation") != Some(Operation::Rescue.record_name()) {
        Cause::Cleanup
    } else {
        Cause::Local
    }
}

/// Bytes of records by their cause.
#[derive(Debug, Default, Clone)]
pub struct Usage {
    by_address: HashMap<String, u64>,
    cleanup: u64,
    total: u64,
}

impl Usage {
    pub fn count(&mut self, record: &str) {
        let bytes = record.len() as u64;
        self.total += bytes;
        match cause(Fields::of(record)) {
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

    fn busiest(&self) -> (&str, u64) {
        let all = self.by_address.iter().map(|(address, bytes)| (address.as_str(), *bytes));
        all.max_by_key(|(address, bytes)| (*bytes, *address)).unwrap_or(("-", 0))
    }

    /// `<busiest address>,<its bytes>,<bytes of cleanup>,<all bytes>`. The first record of the next file stores this as
    /// `usage`, so that it survives a restart and no file has to be read for it.
    pub fn summary(&self) -> String {
        let (address, bytes) = self.busiest();
        format!("{address},{bytes},{},{}", self.cleanup, self.total)
    }

    /// Adds the summary at the start of a file. A missing file, or one of an earlier release, adds nothing.
    pub fn add_summary_in(&mut self, path: &Path) -> Option<()> {
        let mut first = String::new();
        BufReader::new(File::open(path).ok()?.take(AUDIT_TEXT as u64)).read_line(&mut first).ok()?;
        let mut items = Fields::of(&first).value("usage")?.split(',');
        let address = items.next()?;
        let mut number = || items.next()?.parse::<u64>().ok().filter(|bytes| *bytes < 1 << 40);
        let (bytes, cleanup, total) = (number()?, number()?, number()?);
        self.add(address, bytes);
        self.cleanup += cleanup;
        self.total += total;
        Some(())
    }

    /// The flood that fills the files, if there is one.
    pub fn flood(&self) -> Option<Flood> {
        let (address, bytes) = self.busiest();
        // If the flood is nearly all cleanup, its client is connected to another member and no address here is at fault.
        let address = (bytes > self.total / 4).then(|| address.to_owned());
        (bytes + self.cleanup > self.total / 2).then_some(Flood { address })
    }
}

/// Records of one address, and cleanup, that take more than half of the files.
#[derive(Debug)]
pub struct Flood {
    pub address: Option<String>,
}

/// Why a record of a file that is being removed deserves to be kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Claim {
    /// It is not part of the flood.
    Bystander,
    /// It has the flood's address, but its user wrote little. This may be another user of the same machine, or the
    /// flooding client under another name.
    LightUser,
}

impl Flood {
    fn includes(&self, fields: Fields<'_>) -> bool {
        match cause(fields) {
            Cause::Address(address) => self.address.as_deref() == Some(address),
            Cause::Cleanup => true,
            Cause::Local => false,
        }
    }

    /// Calls `keep` for each record of `file` that has a claim. Returns the number of lines that do not fit the chain.
    ///
    /// # Errors
    ///
    /// The file cannot be read, or `keep` fails.
    pub fn select(
        &self,
        file: &Path,
        mut keep: impl FnMut(&str, Claim) -> io::Result<()>,
    ) -> io::Result<u64> {
        let hasher = RandomState::new();
        let user = |fields: Fields<'_>| hasher.hash_one(fields.value("user"));
        let mut by_user = HashMap::<u64, u64>::new();
        for_each_line(File::open(file)?, |bytes| {
            let fields = Line::parse(bytes).map(|line| Fields::of(line.record));
            if let Some(fields) = fields.filter(|fields| self.includes(*fields)) {
                *by_user.entry(user(fields)).or_default() += bytes.len() as u64;
            }
            Ok(())
        })?;
        let light = file.metadata()?.len() / AUDIT_LIGHT_USER;
        let mut previous: Option<Link> = None;
        let mut damaged = 0;
        for_each_line(File::open(file)?, |bytes| {
            let Some(line) = Line::parse(bytes) else {
                damaged += 1;
                return Ok(());
            };
            // The first record only links the file to the one before.
            let Some(previous) = previous.replace(line.link) else { return Ok(()) };
            damaged += u64::from(!line.follows(&previous));
            let fields = Fields::of(line.record);
            if !self.includes(fields) {
                keep(line.record, Claim::Bystander)
            } else if by_user.get(&user(fields)).is_some_and(|bytes| *bytes <= light) {
                keep(line.record, Claim::LightUser)
            } else {
                Ok(())
            }
        })?;
        Ok(damaged)
    }
}
