//! `oxkeeper audit znode`: who did what to a znode, from audit files and the transaction log.
//!
//! The two sources complement each other. An audit file names the user, but has only the writes of that member's own
//! clients, and zxids only in the layout `json`. The transaction log of any member has every write with its zxid, but
//! only the session that made it.

use std::collections::HashSet;
use std::io::{self, Write as _};
use std::path::PathBuf;

use clap::Args;

use super::transactions;
use crate::audit::layout::escaped;
use crate::audit::records::of_znode_in_all_files;
use crate::cli::directories::DataArgs;
use crate::config::EXIT_BAD_CONFIG;
use crate::types::decision::{Recorded, RecordsOfZnode};

const EXAMPLES: &str = "\
Examples:
  oxkeeper audit znode /hbase/master /var/log/oxkeeper/audit.log --config /etc/oxkeeper/zoo.cfg
  oxkeeper audit znode /hbase/master zk1/audit.log zk2/audit.log zk3/audit.log";

const NO_RECORD: &str = "these audit files have no record of this znode. A write is recorded only by the member that the \
    client was connected to: run this command on the other members too, or name copies of their files. Records may also \
    have been rotated away";

const ADD_THE_LOG: &str =
    "add --config ZOO_CFG to list the writes of all members, with their zxids, from the transaction log";

/// A znode, and where its records are.
#[derive(Debug, Clone, Args)]
#[command(after_help = EXAMPLES)]
pub struct ZnodeArgs {
    /// Path of the znode
    #[arg(value_name = "ZNODE")]
    pub path: String,
    /// The newest audit file (audit.file) of each member; older ones beside it are read, too
    #[arg(value_name = "FILE", required = true)]
    pub files: Vec<PathBuf>,
    /// At most so many records
    #[arg(long, value_name = "N", default_value_t = 100)]
    pub most: usize,
    /// The server whose transaction log is read as well.
    #[command(flatten)]
    pub data: DataArgs,
}

/// Runs the command; returns the exit code.
pub fn run(args: &ZnodeArgs) -> i32 {
    let mut found = match audit_records(args) {
        Ok(found) => found,
        Err(e) => return unreadable(&e),
    };
    let hints = hints(args, &found);
    if args.data.is_given() {
        match args.data.dirs().and_then(|dirs| transactions::of_znode(&dirs, &args.path, args.most)) {
            Ok(logged) => add_transactions(&mut found, logged),
            Err(e) => return unreadable(&e),
        }
    }
    // The sort is stable, so records of one millisecond keep the order of their file.
    found.newest.sort_by(|a, b| b.time.cmp(&a.time));
    let out = &mut io::stdout().lock();
    for record in found.newest.iter().take(args.most) {
        let Recorded { time, who, address, operation, result, zxid } = record;
        let zxid = zxid.as_deref().unwrap_or("-");
        if writeln!(out, "{time}\t{who}\t{address}\t{operation}\t{result}\t{zxid}").is_err() {
            return 0; // a closed pipe (`| head`)
        }
    }
    if found.cut || found.newest.len() > args.most {
        eprintln!("there are older records: raise --most to see them");
    }
    hints.iter().for_each(|hint| eprintln!("{hint}"));
    0
}

fn audit_records(args: &ZnodeArgs) -> io::Result<RecordsOfZnode> {
    let mut all = RecordsOfZnode::default();
    for file in &args.files {
        let found = of_znode_in_all_files(file, &args.path, args.most)?;
        all.newest.extend(found.newest);
        all.cut |= found.cut;
    }
    Ok(all)
}

/// Adds the transactions that no audit record names.
fn add_transactions(found: &mut RecordsOfZnode, logged: RecordsOfZnode) {
    let named: HashSet<Option<String>> = found.newest.iter().map(|record| record.zxid.clone()).collect();
    found.newest.extend(logged.newest.into_iter().filter(|transaction| !named.contains(&transaction.zxid)));
    found.cut |= logged.cut;
}

/// Explains what the audit records lack, and where to find it.
fn hints(args: &ZnodeArgs, audited: &RecordsOfZnode) -> Vec<String> {
    let mut hints = Vec::new();
    if audited.newest.is_empty() && !audited.cut {
        hints.push(NO_RECORD.to_owned());
    }
    if !args.data.is_given() && audited.newest.iter().all(|record| record.zxid.is_none()) {
        hints.push(ADD_THE_LOG.to_owned());
    }
    if let Some(prefix) = sequential_prefix(&args.path)
        && !audited.cut
        && !audited.newest.iter().any(|record| record.operation.starts_with("create"))
    {
        let prefix = escaped(prefix, '\t');
        hints.push(format!(
            "if this znode is sequential, the request that created it is recorded under {prefix}"
        ));
    }
    hints
}

/// The path that a client would have asked for, if the name ends with a sequence number.
fn sequential_prefix(path: &str) -> Option<&str> {
    let (prefix, number) = path.split_at_checked(path.len().checked_sub(10)?)?;
    number.bytes().all(|byte| byte.is_ascii_digit()).then_some(prefix)
}

fn unreadable(error: &impl std::fmt::Display) -> i32 {
    eprintln!("oxkeeper audit znode: {}", escaped(&error.to_string(), '\t'));
    EXIT_BAD_CONFIG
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
