//! `oxkeeper dump log|snapshot <file>`, which prints the contents of a transaction log or a snapshot.
//!
//! The text formats match ZooKeeper's `TxnLogToolkit` and `SnapshotFormatter`. With `--json`, the output is
//! one JSON object per line.
//!
//! # Invariants
//!
//! * Files are only read.
//! * If a file is damaged, the output before the error message is the file's content up to the damage.

pub(super) mod log;
mod snapshot;

use crate::common::exit::ExitStatus;
use crate::common::output::{self, Destination};
use crate::config::settings::Compression;
use crate::os::clock;
use crate::storage::SnapshotFile;
use crate::storage::names::snapshot_zxid;
use crate::types::Zxid;
use clap::{Args, Subcommand};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

/// Print the contents of a transaction log or a snapshot
#[derive(Debug, Clone, Args)]
pub(crate) struct DumpArgs {
    #[command(subcommand)]
    what: DumpCommand,
}

#[derive(Debug, Clone, Subcommand)]
enum DumpCommand {
    /// Print the transactions of a log file
    #[command(after_help = "Examples:
  oxkeeper dump log version-2/log.100000001")]
    Log {
        /// The transaction log, usually named log.ZXID
        file: PathBuf,
        /// Print one JSON object per line
        #[arg(long)]
        json: bool,
    },
    /// Print the znodes and sessions in a snapshot, which may be compressed
    #[command(after_help = "Examples:
  oxkeeper dump snapshot version-2/snapshot.100000000 --json")]
    Snapshot {
        /// The snapshot, usually named snapshot.ZXID, optionally with the suffix .gz or .snappy
        file: PathBuf,
        /// Print each znode's data in Base64 instead of its length
        #[arg(short = 'd', long)]
        data: bool,
        /// Print one JSON object per line
        #[arg(long, conflicts_with = "data")]
        json: bool,
        /// Print names and sizes in ncdu's JSON format, like SnapshotFormatter -json
        #[arg(long, conflicts_with_all = ["data", "json"])]
        ncdu: bool,
    },
}

/// The reason why a dump ended early.
#[derive(Debug)]
enum DumpError {
    /// The file is unreadable or damaged. Holds the message for the user.
    File(String),
    /// Writing the output failed, for example because the pipe was closed.
    Output(io::Error),
}

impl From<io::Error> for DumpError {
    fn from(e: io::Error) -> DumpError {
        DumpError::Output(e)
    }
}

/// Runs `oxkeeper dump` and returns the exit status.
pub(crate) fn run(args: &DumpArgs) -> ExitStatus {
    let destination = Destination::of_stdout();
    let mut out = BufWriter::new(match args.what {
        // The text format of a log is the only one that prints znode data unencoded. The others use Base64.
        DumpCommand::Log { json: false, .. } => destination.stdout(),
        _ => Box::new(output::stdout()),
    });
    let done = match &args.what {
        DumpCommand::Log { file, json } => log::dump(file, *json, destination, &mut out),
        DumpCommand::Snapshot { file, ncdu: true, .. } => snapshot::ncdu(file, clock::wall_ms(), &mut out),
        DumpCommand::Snapshot { file, data, json, ncdu: false } => {
            snapshot::dump(file, *data, *json, &mut out)
        }
    };
    match done.and_then(|()| out.flush().map_err(DumpError::Output)) {
        Ok(()) => ExitStatus::Success,
        // The reader has closed the pipe (`| head`). This is not a failure.
        Err(DumpError::Output(e)) if e.kind() == io::ErrorKind::BrokenPipe => ExitStatus::Success,
        Err(DumpError::Output(e)) => {
            eprintln!("cannot write the output: {e}");
            ExitStatus::Failure
        }
        Err(DumpError::File(text)) => {
            let _ = out.flush();
            eprintln!("{text}");
            ExitStatus::Failure
        }
    }
}

/// Derives a snapshot's zxid and compression from its file name. If the name is not of the standard form, the
/// zxid is -1 and the compression follows from the extension alone.
fn snapshot_file(path: &Path) -> SnapshotFile {
    let name = path.file_name().map(|n| n.to_string_lossy().into_owned()).unwrap_or_default();
    let (zxid, compression) = snapshot_zxid(&name).unwrap_or_else(|| {
        let compression = match name.rsplit('.').next() {
            Some("gz") => Compression::Gzip,
            Some("snappy") => Compression::Snappy,
            _ => Compression::None,
        };
        (Zxid(-1), compression)
    });
    SnapshotFile { zxid, compression, path: path.to_owned() }
}

#[cfg(test)]
mod tests;
