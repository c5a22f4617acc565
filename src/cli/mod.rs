//! The command line: `oxkeeper <command> …`.
//!
//! A command is a file of this module with its arguments and `pub fn run(..) -> i32`, the
//! exit code, and one variant of [`Command`] here. Commands whose flags are ZooKeeper's
//! own (`-server host:port`) take their words raw: see [`Raw`].
//!
//! # Invariants
//!
//! * A wrong invocation ends with 2, ZooKeeper's `INVALID_INVOCATION`; help and version with 0.

// First, so that its macros are in scope in the modules below.
#[macro_use]
pub mod output;

pub mod acl;
pub mod archive;
pub mod audit;
pub mod backup;
mod certificates;
pub mod check;
pub mod configuration;
pub mod connection;
pub mod container;
pub mod diff;
pub mod directories;
pub mod doctor;
pub mod du;
pub mod dump;
#[cfg(test)]
mod errors_page;
pub mod fault;
pub mod fsck;
pub mod generate;
mod help;
pub mod init;
pub mod keys;
pub mod logging;
pub mod point_in_time;
pub mod progress;
pub mod promote;
pub mod purge;
#[cfg(test)]
mod released;
pub mod rescue;
pub mod restore;
pub mod serve;
pub mod setup;
pub mod shell;
pub mod status;
pub mod transfer;
pub mod tree_args;
pub mod txnlog;
pub mod walking;

use std::path::Path;

use clap::{Args, CommandFactory as _, FromArgMatches as _, Parser, Subcommand};

use crate::types::version::LONG_VERSION;

/// Words that a command parses by itself, flags with one dash among them.
#[derive(Debug, Clone, Args)]
#[command(disable_help_flag = true)]
pub struct Raw {
    /// The command's own options and arguments
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    pub words: Vec<String>,
}

/// A coordination server: drop-in replacement for Apache ZooKeeper
#[derive(Debug, Parser)]
#[command(name = "oxkeeper", version, long_version = LONG_VERSION, propagate_version = false)]
struct CommandLine {
    #[command(subcommand)]
    command: Command,
}

/// What can be done.
#[derive(Debug, Subcommand)]
enum Command {
    Acl(Box<acl::AclArgs>),
    Audit(audit::AuditArgs),
    Backup(backup::BackupArgs),
    Check(Box<check::CheckArgs>),
    /// Run a server that is configured by environment variables
    ///
    /// This is the entry point of the container image. It also accepts zkServer.sh start-foreground, zkServer.sh
    /// status and zkCli.sh as arguments.
    #[command(after_help = "Examples:
  oxkeeper container
  oxkeeper container zkServer.sh status")]
    Container(Raw),
    Diff(Box<diff::DiffArgs>),
    Doctor(Box<doctor::DoctorArgs>),
    Du(Box<du::DuArgs>),
    Dump(dump::DumpArgs),
    Fsck(fsck::FsckArgs),
    #[command(hide = true)]
    Generate(generate::GenerateArgs),
    Init(init::InitArgs),
    Keys(keys::KeysArgs),
    Promote(promote::PromoteArgs),
    /// Delete old snapshots and transaction logs
    ///
    /// Takes the arguments of zkCleanup.sh: dataLogDir [snapDir] -n COUNT. COUNT is the number of snapshots to
    /// keep, at least 3.
    #[command(after_help = "Examples:
  oxkeeper purge /var/lib/oxkeeper -n 5")]
    Purge(Raw),
    Rescue(rescue::RescueArgs),
    Restore(Box<restore::RestoreArgs>),
    Serve(serve::ServeArgs),
    Setup(setup::SetupArgs),
    /// Read and change znodes with the commands of zkCli.sh
    ///
    /// oxkeeper shell --help lists its options and commands.
    #[command(after_help = shell::EXAMPLES)]
    Shell(Raw),
    Status(Box<status::StatusArgs>),
    Transfer(transfer::TransferArgs),
    /// Print, repair or truncate a transaction log
    ///
    /// Takes the options of zkTxnLogToolkit.sh. -d prints the log, which is the default. -r recomputes wrong
    /// checksums into FILE.fixed, with -y to skip the questions and -v to print every entry. -c -z ZXID copies the
    /// log up to that zxid.
    #[command(after_help = "Examples:
  oxkeeper txnlog version-2/log.100000001
  oxkeeper txnlog -c -z 0x1000000ff version-2/log.100000001")]
    Txnlog(Raw),
}

impl Command {
    fn run(&self) -> i32 {
        match self {
            Command::Container(raw) if raw.words == ["--help"] => print_help("container"),
            Command::Purge(raw) if raw.words == ["--help"] => print_help("purge"),
            Command::Txnlog(raw) if raw.words == ["--help"] => print_help("txnlog"),
            Command::Acl(args) => acl::run(args),
            Command::Audit(args) => audit::run(args),
            Command::Backup(args) => backup::run(args),
            Command::Check(args) => check::run(args),
            Command::Container(raw) => container::run(&raw.words),
            Command::Diff(args) => diff::run(args),
            Command::Doctor(args) => doctor::run(args),
            Command::Du(args) => du::run(args),
            Command::Dump(args) => dump::run(args),
            Command::Fsck(args) => fsck::run(args),
            Command::Generate(args) => generate::run(args, CommandLine::command()),
            Command::Init(args) => init::run(args),
            Command::Keys(args) => keys::run(args),
            Command::Promote(args) => promote::run(args),
            Command::Purge(raw) => purge::run(&raw.words),
            Command::Rescue(args) => rescue::run(args),
            Command::Restore(args) => restore::run(args),
            Command::Serve(args) => serve::run(args),
            Command::Setup(args) => setup::run(args),
            Command::Shell(raw) => shell::run(&raw.words),
            Command::Status(args) => status::run(args),
            Command::Transfer(args) => transfer::run(args),
            Command::Txnlog(raw) => txnlog::run(&raw.words),
        }
    }
}

/// Prints the help of a command that parses its own arguments; returns the exit code.
fn print_help(name: &str) -> i32 {
    let help = CommandLine::command().try_get_matches_from(["oxkeeper", "help", name]);
    let _ = help.expect_err("clap reports a request for help as an error").print();
    0
}

/// The words of a call by the name of one of ZooKeeper's scripts: in the container image those are links to this program.
fn words_of_script() -> Option<Vec<String>> {
    let mut args = std::env::args_os();
    let program = args.next()?;
    let name = Path::new(&program).file_name()?.to_str()?;
    let words = std::iter::once(name.to_owned()).chain(args.map(|word| word.to_string_lossy().into_owned()));
    container::SCRIPTS.contains(&name).then(|| words.collect())
}

/// Runs the command that this process was called with; its exit code.
pub fn main() -> i32 {
    #[cfg(feature = "mutants")]
    if let Ok(name) = std::env::var("OXKEEPER_MUTANT") {
        crate::types::mutant::everywhere(name);
    }
    if let Some(words) = words_of_script() {
        return container::run(&words);
    }
    let matches = help::grouped(CommandLine::command()).try_get_matches();
    match matches.and_then(|matches| CommandLine::from_arg_matches(&matches)) {
        Ok(line) => line.command.run(),
        Err(e) => {
            let _ = e.print(); // a closed terminal changes nothing about the verdict
            e.exit_code()
        }
    }
}
