//! `oxkeeper trial`, which judges a change of the settings by what then happens to the clients of this host's server.
//!
//! It shares the comparison of two configurations with `check --changes-to`, which judges the change beforehand.

mod baseline;
pub(super) mod causes;
mod error;
mod rollback;
mod stores;
#[cfg(test)]
mod tests;
mod verdict;

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use serde::Serialize;

use super::{FACTS_TIMEOUT, server_pid};
use crate::common::exit::ExitStatus;
use crate::common::output::{self, counted};
use crate::config::LoadRequest;
use crate::control::activity::{Activity, MoveOrder};
use crate::control::reload_socket::{self, FactsError};
use crate::host::configuration::ConfigArgs;
use crate::host::local_server;
use crate::host::service::ServiceArgs;
use crate::os::clock;
use crate::types::text::escape;
use baseline::Baseline;
use error::TrialError;
use verdict::{Outcome, Verdict};

/// Judge a change of the settings by what happens to the clients
///
/// The playbook apply runs these commands. Without it, run them as root on every member.
#[derive(Debug, Clone, Args)]
pub(crate) struct TrialArgs {
    #[command(subcommand)]
    step: Step,
}

#[derive(Debug, Clone, Args)]
struct ServerArgs {
    #[command(flatten)]
    config: ConfigArgs,
    #[command(flatten)]
    service: ServiceArgs,
    /// The server's process id [default: the server that was started with the configuration]
    #[arg(long, value_name = "PID", value_parser = clap::value_parser!(i32).range(0..))]
    pid: Option<i32>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

#[derive(Debug, Clone, Args)]
struct BaselineArgs {
    #[command(flatten)]
    server: ServerArgs,
    /// The directory of the baseline, which holds a copy of the settings with their secrets
    #[arg(long, value_name = "DIR")]
    baseline: PathBuf,
}

#[derive(Debug, Clone, Subcommand)]
enum Step {
    /// Show what this host's server has served and refused, for each client
    #[command(after_help = "Examples:
  oxkeeper trial counts --config /etc/oxkeeper/zoo.cfg")]
    Counts(ServerArgs),
    /// Save the settings and the counts as the baseline, before a change
    ///
    /// Prints the counts of the baseline. A baseline that exists is kept. Clients move between members, so copy what
    /// --json prints on each member to DIR/members/NAME.json on the others.
    #[command(after_help = "Examples:
  oxkeeper trial begin --config /etc/oxkeeper/zoo.cfg --baseline before --json")]
    Begin {
        #[command(flatten)]
        trial: BaselineArgs,
        /// Save only the settings, for a server that does not answer
        #[arg(long)]
        without_counts: bool,
    },
    /// Compare the clients with the baseline, after a change
    ///
    /// Exits with status 1 if the change has made a working client fail, and with status 2 if it cannot be judged.
    #[command(after_help = "Examples:
  oxkeeper trial judge --config /etc/oxkeeper/zoo.cfg --baseline before")]
    Judge(BaselineArgs),
    /// Disconnect a few TLS clients, so that they try the handshake of another member
    ///
    /// They keep their sessions. Run this only while one member still has the previous settings.
    #[command(after_help = "Examples:
  oxkeeper trial move --config /etc/oxkeeper/zoo.cfg --baseline before --most 5")]
    Move {
        #[command(flatten)]
        trial: BaselineArgs,
        /// The most connections to close
        #[arg(long, value_name = "COUNT", default_value_t = 20, value_parser = clap::value_parser!(u8).range(..=20))]
        most: u8,
        /// Also move clients that have authenticated with SASL; only safe if the change leaves their logins alone
        #[arg(long)]
        with_logins: bool,
    },
    /// Remove from install.sh's saved files what a rollback must not bring back, and print what that is
    #[command(hide = true)]
    PrepareRollback {
        #[command(flatten)]
        trial: BaselineArgs,
        #[arg(long, value_name = "DIR")]
        saved: PathBuf,
        /// The CA is being rotated
        #[arg(long)]
        rotating: bool,
    },
}

pub(crate) fn run(args: &TrialArgs) -> ExitStatus {
    let result = match &args.step {
        Step::Counts(server) => server.activity().map(|activity| server.show_counts(activity)),
        Step::Begin { trial, without_counts } => begin(trial, *without_counts),
        Step::Judge(trial) => judge(trial),
        Step::Move { trial, most, with_logins } => move_clients(trial, usize::from(*most), *with_logins),
        Step::PrepareRollback { trial, saved, rotating } => prepare_rollback(trial, saved, *rotating),
    };
    result.unwrap_or_else(|error| {
        eprintln!("oxkeeper trial: {error}");
        ExitStatus::NoResult
    })
}

fn begin(trial: &BaselineArgs, without_counts: bool) -> Result<ExitStatus, TrialError> {
    if !Baseline::exists(&trial.baseline) {
        let empty = Activity { taken_ms: clock::wall_ms(), ..Activity::default() };
        let activity = match (!without_counts).then(|| trial.server.activity()) {
            // Like a table that has overflowed, it is no evidence that a client was not being refused.
            None => Activity { lost_refusal_ms: empty.taken_ms, ..empty },
            // A member that is down has no clients, but its settings are needed all the same.
            Some(Err(TrialError::Server(FactsError::NotRunning))) => empty,
            Some(other) => other?,
        };
        Baseline::save(&trial.baseline, &trial.server.request(), without_secrets(activity))?;
    }
    Ok(trial.server.show_counts(Baseline::open(&trial.baseline)?.own))
}

fn judge(trial: &BaselineArgs) -> Result<ExitStatus, TrialError> {
    let baseline = Baseline::open(&trial.baseline)?;
    let change = baseline.change(&trial.server.request())?;
    let verdict = Verdict::new(&baseline, &change, &trial.server.activity()?);
    trial.server.show(&verdict, || verdict.lines());
    Ok(match verdict.outcome {
        Outcome::Passed => ExitStatus::Success,
        Outcome::Harmed => ExitStatus::Failure,
        Outcome::NotInEffect => ExitStatus::NoResult,
    })
}

fn move_clients(trial: &BaselineArgs, most: usize, with_logins: bool) -> Result<ExitStatus, TrialError> {
    let baseline = Baseline::open(&trial.baseline)?;
    let change = baseline.change(&trial.server.request())?;
    // A client that has connected under the new settings has nothing more to show.
    let connected_before_ms = if change.is_empty() {
        i64::MAX
    } else {
        baseline.own.taken_ms.max(trial.server.activity()?.configured_ms)
    };
    let order = MoveOrder { most, connected_before_ms, spares_logins: !with_logins };
    let pid = trial.server.pid()?;
    let moved = local_server::ask(pid, reload_socket::move_tls_clients(pid, order), FACTS_TIMEOUT)?;
    let names: Vec<String> = moved.iter().map(ToString::to_string).collect();
    let total = format!("moved {}", counted(names.len(), "TLS connection"));
    Ok(trial.server.show(&names, || names.iter().cloned().chain([total]).collect()))
}

fn prepare_rollback(trial: &BaselineArgs, saved: &Path, is_rotating: bool) -> Result<ExitStatus, TrialError> {
    let baseline = Baseline::open(&trial.baseline)?;
    let kept = rollback::prepare(&baseline.change(&trial.server.request())?, saved, is_rotating)?;
    Ok(trial.server.show(&kept, || kept.clone()))
}

fn without_secrets(mut activity: Activity) -> Activity {
    activity.clients.iter_mut().for_each(|client| client.subject = None);
    activity
}

impl ServerArgs {
    fn request(&self) -> LoadRequest {
        self.service.request(&self.config)
    }

    fn pid(&self) -> Result<i32, FactsError> {
        server_pid(&self.request(), self.pid)
    }

    fn activity(&self) -> Result<Activity, TrialError> {
        let pid = self.pid()?;
        Ok(local_server::ask(pid, reload_socket::activity(pid), FACTS_TIMEOUT)?)
    }

    fn show_counts(&self, activity: Activity) -> ExitStatus {
        let activity = without_secrets(activity);
        self.show(&activity, || count_lines(&activity))
    }

    fn show(&self, json: &impl Serialize, lines: impl FnOnce() -> Vec<String>) -> ExitStatus {
        let out = &mut output::stdout();
        let written = if self.json {
            serde_json::to_writer(&mut *out, json).map_err(io::Error::from).and_then(|()| writeln!(out))
        } else {
            lines().iter().try_for_each(|line| writeln!(out, "{}", escape(line)))
        };
        ExitStatus::failure_if(output::report_write_error("trial", written.and_then(|()| out.flush())))
    }
}

fn count_lines(activity: &Activity) -> Vec<String> {
    let mut lines = Vec::new();
    for entry in &activity.clients {
        let work = &entry.work;
        lines.push(format!(
            "{}: {} ({} open), {} served",
            entry.client,
            counted(work.connections, "connection"),
            work.open,
            counted(work.requests, "request")
        ));
        for refusals in &entry.refusals {
            let seconds = (activity.taken_ms - refusals.last_ms).max(0) / 1000;
            let times = counted(refusals.count, "time");
            lines.push(format!("    {} {times}, last {seconds} s ago: {}", refusals.kind, refusals.detail));
        }
    }
    if activity.lost_refusal_ms.max(activity.lost_work_ms) > 0 {
        lines.push("warning: not all clients could be counted".to_owned());
    }
    if lines.is_empty() {
        lines.push("the server has seen no client".to_owned());
    }
    lines
}
