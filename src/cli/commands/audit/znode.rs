//! `oxkeeper audit znode`: shows who did what to a znode, based on audit files and the transaction log.
//!
//! The two sources complement each other. An audit file identifies the user, but contains only the writes of
//! clients that were connected to the member that wrote the file, and includes zxids only in the `json`
//! layout. The transaction log of any member contains every write with its zxid, but identifies only the
//! session.

use std::collections::{HashSet, VecDeque};
use std::io::{self, Write as _};
use std::ops::ControlFlow;
use std::path::PathBuf;

use clap::Args;

use crate::audit::layout::escaped;
use crate::audit::records::search;
use crate::common::error::CommandError;
use crate::common::exit::ExitStatus;
use crate::host::directories::DataArgs;
use crate::os::disk::RealDisk;
use crate::storage::log::walk::walk;
use crate::storage::names::{self, Dirs};
use crate::txn::{Change, TxnHeader};
use crate::types::audit_event::{AuditQuery, AuditRecords, Operation, ParsedAuditRecord};
use crate::types::java::rfc3339;
use crate::types::{SessionId, Zxid};

const EXAMPLES: &str = "\
Examples:
  oxkeeper audit znode /hbase/master /var/log/oxkeeper/audit.log --config /etc/oxkeeper/zoo.cfg
  oxkeeper audit znode /hbase/master zk1/audit.log zk2/audit.log zk3/audit.log";

const NO_RECORD: &str = "these audit files contain no record of this znode. A write is recorded only by the member that the \
     client was connected to, so run oxkeeper audit search, which asks all members, or pass copies of their \
     audit files. Older records may also have been deleted by log rotation";

const ONE_FILE: &str =
    "an audit file has only the requests of its member's clients; oxkeeper audit search asks all members";

const ADD_THE_LOG: &str = "add --config ZOO_CFG to also read the transaction log, which has the writes of all members and \
     their zxids";

/// Arguments of `oxkeeper audit znode`.
#[derive(Debug, Clone, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct ZnodeArgs {
    /// The path of the znode
    #[arg(value_name = "ZNODE")]
    pub path: String,
    /// The current audit file (audit.file) of each member; rotated files in the same directory are read too
    #[arg(value_name = "FILE", required = true)]
    pub files: Vec<PathBuf>,
    /// Maximum number of records to show
    #[arg(long = "limit", value_name = "N", default_value_t = 100)]
    pub most: usize,
    /// The server whose transaction log is searched in addition to the audit files.
    #[command(flatten)]
    pub data: DataArgs,
}

/// Runs `oxkeeper audit znode` and returns the exit status.
pub(crate) fn run(args: &ZnodeArgs) -> ExitStatus {
    let mut found = match audit_records(args) {
        Ok(found) => found,
        Err(e) => return report_read_error(&e),
    };
    let hints = hints(args, &found);
    if args.data.is_given() {
        match args.data.dirs().and_then(|dirs| logged_changes(&dirs, &args.path, args.most)) {
            Ok(logged) => add_transactions(&mut found, logged),
            Err(e) => return report_read_error(&e),
        }
    }
    // The sort is stable, so records with the same millisecond keep their order from the file.
    found.newest.sort_by(|a, b| b.time.cmp(&a.time));
    let out = &mut io::stdout().lock();
    for record in found.newest.iter().take(args.most) {
        let ParsedAuditRecord { time, who, address, operation, result, zxid, .. } = record;
        let zxid = zxid.as_deref().unwrap_or("-");
        if writeln!(out, "{time}\t{who}\t{address}\t{operation}\t{result}\t{zxid}").is_err() {
            return ExitStatus::Success; // The reader has closed the pipe (`| head`).
        }
    }
    if found.truncated || found.newest.len() > args.most {
        eprintln!("there are older records: raise --limit to see them");
    }
    hints.iter().for_each(|hint| eprintln!("{hint}"));
    ExitStatus::Success
}

fn audit_records(args: &ZnodeArgs) -> io::Result<AuditRecords> {
    let mut all = AuditRecords::default();
    for file in &args.files {
        let found = search(file, &AuditQuery::of_znode(&args.path, args.most), None, &mut |_| true)?;
        all.newest.extend(found.newest);
        all.truncated |= found.truncated;
    }
    Ok(all)
}

/// Returns up to `most` of the newest changes to `znode` in the logs of `dirs`, newest first. The server may
/// be running.
fn logged_changes(dirs: &Dirs, znode: &str, most: usize) -> Result<AuditRecords, CommandError> {
    let disk = RealDisk::new();
    let logs = names::logs(&disk, &dirs.log())?;
    // A member that received a snapshot from the leader has a gap in its logs before that snapshot. Using the
    // newest snapshot as the base allows for such gaps.
    let base = names::snapshots(&disk, &dirs.snap())?.iter().map(|snapshot| snapshot.zxid).max();
    let mut changes = VecDeque::new();
    let mut cut = false;
    walk(&disk, &logs, base.unwrap_or(Zxid::ZERO), &mut |step| {
        let record = step.decode(&logs[step.segment].path)?;
        for (change, _) in record.txn.changes().filter(|(_, path)| *path == znode) {
            changes.push_front(describe(&record.header, change));
        }
        cut |= changes.len() > most;
        changes.truncate(most);
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(AuditRecords { newest: changes.into(), truncated: cut, ..AuditRecords::default() })
}

fn describe(header: &TxnHeader, change: Change) -> ParsedAuditRecord {
    let operation = match change {
        Change::Create | Change::CreateEphemeral => Operation::Create,
        Change::Delete => Operation::Delete,
        Change::DeleteWithSession => Operation::EphemeralDelete,
        Change::SetData => Operation::SetData,
        Change::SetAcl => Operation::SetAcl,
    };
    let who = match header.client_id {
        0 => "the server".to_owned(),
        id => format!("session {}", SessionId(id)),
    };
    ParsedAuditRecord {
        time: rfc3339(header.time),
        who,
        address: "-".to_owned(),
        operation: operation.record_name().to_owned(),
        result: "logged".to_owned(),
        zxid: Some(header.zxid.to_string()),
        ..ParsedAuditRecord::default()
    }
}

/// Adds the logged transactions whose zxid does not already appear in an audit record.
fn add_transactions(found: &mut AuditRecords, logged: AuditRecords) {
    let named: HashSet<Option<String>> = found.newest.iter().map(|record| record.zxid.clone()).collect();
    found.newest.extend(logged.newest.into_iter().filter(|transaction| !named.contains(&transaction.zxid)));
    found.truncated |= logged.truncated;
}

/// Returns hints about information that the audit records may be missing, and where to find it.
fn hints(args: &ZnodeArgs, audited: &AuditRecords) -> Vec<String> {
    let mut hints = Vec::new();
    if audited.newest.is_empty() && !audited.truncated {
        hints.push(NO_RECORD.to_owned());
    } else if args.files.len() == 1 && !args.data.is_given() {
        hints.push(ONE_FILE.to_owned());
    }
    if !args.data.is_given() && audited.newest.iter().all(|record| record.zxid.is_none()) {
        hints.push(ADD_THE_LOG.to_owned());
    }
    if let Some(prefix) = sequential_prefix(&args.path)
        && !audited.truncated
        && !audited.newest.iter().any(|record| record.operation.starts_with("create"))
    {
        let prefix = escaped(prefix, '\t');
        hints.push(format!(
            "if this znode is sequential, the request that created it is recorded under {prefix}"
        ));
    }
    hints
}

/// If the path ends with a ten-digit sequence number, returns the path without it. That is the path in the
/// client's create request.
fn sequential_prefix(path: &str) -> Option<&str> {
    let (prefix, number) = path.split_at_checked(path.len().checked_sub(10)?)?;
    number.bytes().all(|byte| byte.is_ascii_digit()).then_some(prefix)
}

fn report_read_error(error: &impl std::fmt::Display) -> ExitStatus {
    eprintln!("oxkeeper audit znode: {}", escaped(&error.to_string(), '\t'));
    ExitStatus::NoResult
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sequence_number_has_ten_digits() {
        assert_eq!(sequential_prefix("/lock-10000000012"), Some("/lock-1"));
        assert_eq!(["/lock-000000012", "/a", "/ééééé1"].map(sequential_prefix), [None; 3]);
    }
}
