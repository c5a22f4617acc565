//! `oxkeeper reload`: makes a running server reload its files, and prints its verdict.

use std::io;
use std::time::Duration;

use clap::Args;
use rustix::process::{Pid, Signal, kill_process, test_kill_process};

use crate::common::exit::ExitStatus;
use crate::control::reload_socket::{self, ReloadMode, ReloadVerdict};

/// Make a running server read its configuration, certificates and keytab again
///
/// This is what systemctl reload runs. Unlike SIGHUP, it waits for the result. Exits with status 0 if the server
/// has accepted everything, 1 if it has rejected something or a changed line has no effect, and 2 if there is no
/// answer. You must be root or the server's user.
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper reload --pid 4711")]
pub(crate) struct ReloadArgs {
    /// The server's process id
    #[arg(long, value_name = "PID", env = "MAINPID", value_parser = clap::value_parser!(i32).range(1..))]
    pid: i32,
    /// How long to wait for the result
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=3600))]
    timeout: u64,
    /// Drop the session secrets that are no longer in sessionSecret.file, even if sessions still use them
    #[arg(long)]
    force: bool,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

#[derive(Debug, thiserror::Error)]
enum ReloadError {
    #[error(
        "cannot signal process {0}: {1}; check the process id, and run this as root or as the server's user"
    )]
    Process(i32, rustix::io::Errno),
    #[error("process {0} is not an Oxkeeper server; check the process id")]
    OtherProgram(i32),
    #[error("the server has not answered within {0} s, and may still reload; see its log")]
    Timeout(u64),
    #[error("the server gave no result: {0}; see its log")]
    Connection(#[from] io::Error),
}

pub(crate) fn run(args: &ReloadArgs) -> ExitStatus {
    match ask(args) {
        Ok(verdict) => {
            print(&verdict, args.json);
            ExitStatus::success_if(verdict.failures.is_empty())
        }
        Err(why) => {
            eprintln!("oxkeeper reload: {why}");
            ExitStatus::NoResult
        }
    }
}

fn ask(args: &ReloadArgs) -> Result<ReloadVerdict, ReloadError> {
    let pid = Pid::from_raw(args.pid).expect("the id is positive");
    let refused = |why| ReloadError::Process(args.pid, why);
    test_kill_process(pid).map_err(refused)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let limit = Duration::from_secs(args.timeout);
    let mode = if args.force { ReloadMode::Forced } else { ReloadMode::Normal };
    let answer =
        runtime.block_on(async { tokio::time::timeout(limit, reload_socket::request(args.pid, mode)).await });
    if let Some(verdict) = answer.map_err(|_| ReloadError::Timeout(args.timeout))?? {
        return Ok(verdict);
    }
    // SIGHUP ends most other programs, including ZooKeeper. The unit's sandbox can hide the server's command line.
    let words = std::fs::read(format!("/proc/{}/cmdline", args.pid));
    if words.is_ok_and(|words| {
        !words.split(|byte| *byte == 0).any(|word| word == b"serve" || word == b"container")
    }) {
        return Err(ReloadError::OtherProgram(args.pid));
    }
    if args.force {
        eprintln!("warning: a signal cannot carry --force; if the server keeps the secret, restart it");
    }
    // After an upgrade of the package, the earlier release runs until the service is restarted.
    kill_process(pid, Signal::HUP).map_err(refused)?;
    let warning = "this process cannot return a result, so it was sent SIGHUP; see its log";
    Ok(ReloadVerdict { warnings: vec![warning.to_owned()], ..ReloadVerdict::default() })
}

fn print(verdict: &ReloadVerdict, is_json: bool) {
    if is_json {
        return println!("{}", serde_json::to_string_pretty(verdict).expect("the verdict has only strings"));
    }
    if !verdict.applied.is_empty() {
        println!("now in effect: {}", verdict.applied.join(", "));
    }
    if !verdict.need_restart.is_empty() {
        println!("in effect only after a restart: {}", verdict.need_restart.join(", "));
    }
    verdict.warnings.iter().for_each(|warning| eprintln!("warning: {warning}"));
    verdict.failures.iter().for_each(|failure| eprintln!("error: {failure}"));
    if *verdict == ReloadVerdict::default() {
        println!("reloaded, including any keytab and certificates; no setting has changed");
    }
}
