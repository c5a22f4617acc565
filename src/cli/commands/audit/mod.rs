//! `oxkeeper audit`: commands that read audit files. They never modify the files.
//!
//! `audit verify` checks that the files still contain exactly what the server wrote. It exits with status 0
//! if the hash chain is intact, with 1 if it finds a problem or the server has lost records, and with 2 if there is
//! no audit file or a file cannot be read.
//!
//! `audit znode` lists the records of one znode, and `audit search` asks the running members for theirs.

mod search;
mod znode;

use std::io::{self, Write};
use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::audit::layout::escaped;
use crate::audit::verify::{Loss, VerificationReport, verify};
use crate::common::exit::ExitStatus;
use crate::common::output::counted;
pub(crate) use znode::ZnodeArgs;

/// Search and verify the audit records
#[derive(Debug, Clone, Args)]
pub(crate) struct AuditArgs {
    /// The subcommand to run.
    #[command(subcommand)]
    pub command: AuditCommand,
}

/// The subcommands of `oxkeeper audit`.
#[derive(Debug, Clone, Subcommand)]
pub(crate) enum AuditCommand {
    Search(Box<search::SearchArgs>),
    /// Verify the hash chain of audit files, to find changed or missing records
    #[command(after_help = "Examples:
  oxkeeper audit verify /var/log/oxkeeper")]
    Verify(VerifyArgs),
    /// Show who did what to a znode, from local files
    Znode(ZnodeArgs),
}

/// Arguments of `oxkeeper audit verify`.
#[derive(Debug, Clone, Args)]
pub(crate) struct VerifyArgs {
    /// Audit files, or directories that contain them; include the older, rotated files to verify the whole
    /// chain
    #[arg(value_name = "FILE_OR_DIR", required = true)]
    pub paths: Vec<PathBuf>,
}

/// Runs `oxkeeper audit` and returns the exit status.
pub(crate) fn run(args: &AuditArgs) -> ExitStatus {
    let args = match &args.command {
        AuditCommand::Verify(args) => args,
        AuditCommand::Search(args) => {
            return search::run(args)
                .unwrap_or_else(|error| error.report("audit search", ExitStatus::NoResult));
        }
        AuditCommand::Znode(args) => return znode::run(args),
    };
    let report = match verify(&args.paths) {
        Ok(report) if report.files > 0 => report,
        Ok(_) => {
            eprintln!(
                "oxkeeper audit verify: no audit file found; pass the file that audit.file is set to, \
                 or its directory"
            );
            return ExitStatus::NoResult;
        }
        Err(e) => {
            eprintln!("oxkeeper audit verify: {}", printable(&e));
            return ExitStatus::NoResult;
        }
    };
    let out = &mut io::stdout().lock();
    crate::common::output::report_write_error("audit verify", print(&report, out).and_then(|()| out.flush()));
    ExitStatus::success_if(report.findings.is_empty() && report.losses.is_empty())
}

/// Escapes text for printing. The names and contents of the files are untrusted, because they may have been
/// tampered with.
fn printable(text: &impl std::fmt::Display) -> String {
    escaped(&text.to_string(), '\t')
}

fn print(report: &VerificationReport, out: &mut dyn Write) -> io::Result<()> {
    let losses = &report.losses;
    for (file, line) in &report.marked {
        writeln!(
            out,
            "{}:{line}: this line was cut short by a crash, and the server marked it when it restarted",
            printable(&file.display())
        )?;
    }
    for finding in &report.findings {
        writeln!(out, "{}", printable(finding))?;
    }
    for Loss { file, line, records } in losses {
        let file = printable(&file.display());
        let records = counted(*records, "record");
        writeln!(
            out,
            "{file}:{line}: lost: the server lost {records} before this line; its log has the cause"
        )?;
    }
    for gap in &report.gaps {
        writeln!(out, "{}", printable(gap))?;
    }
    for coverage in &report.coverage {
        writeln!(out, "{}", printable(coverage))?;
    }
    for (file, link) in &report.ends {
        writeln!(out, "{} ends with the chain value {link}", printable(&file.display()))?;
    }
    let files = counted(report.files, "file");
    let records = counted(report.records, "record");
    let gaps = report.gaps.iter().filter(|gap| gap.line.is_some() && !gap.zxids.is_empty()).count();
    match report.findings.len() {
        0 if !losses.is_empty() => {
            let lost = counted(losses.iter().map(|loss| loss.records).fold(0, u64::saturating_add), "record");
            writeln!(
                out,
                "verified {records} in {files}, but the server lost {lost}: the log is NOT complete"
            )
        }
        0 if gaps > 0 => writeln!(
            out,
            "{records} in {files}: the chain is intact, but records may be missing after {}",
            counted(gaps, "unclean end")
        ),
        0 => writeln!(out, "{records} in {files}: the chain is intact"),
        n => writeln!(
            out,
            "verified {records} in {files}, but found {}: the chain is NOT intact",
            counted(n, "problem")
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdict(paths: Vec<PathBuf>) -> i32 {
        run(&AuditArgs { command: AuditCommand::Verify(VerifyArgs { paths }) }).number()
    }

    #[test]
    fn the_exit_code_is_the_verdict() {
        let home = tempfile::tempdir().expect("a directory");
        let path = home.path().join("audit.log");
        assert_eq!(verdict(vec![path.clone()]), 2);
        assert_eq!(verdict(vec![home.path().to_owned()]), 2);
        let config = crate::audit::files::FilesConfig {
            path: path.clone(),
            layout: crate::audit::Layout::Java,
            max_bytes: 1 << 20,
            keep: 1,
        };
        drop(crate::audit::files::AuditFiles::open(config).expect("opened"));
        assert_eq!(verdict(vec![path.clone()]), 0);
        let mut bytes = std::fs::read(&path).expect("bytes");
        bytes[3] ^= 1;
        std::fs::write(&path, bytes).expect("written");
        assert_eq!(verdict(vec![path]), 1);
    }
}
