//! `oxkeeper decide`, a hidden command that answers the questions of the playbooks and of `install.sh`.
//!
//! Each answer is a struct, which [`answer`] prints in a form that a shell reads without a parser.
//!
//! # Invariants
//!
//! * The command changes no file, and prints no secret.
//! * The exit status is 0 if there is an answer, whatever it says, and 2 if there is none.
//! * Fields are only added, because a script may be older than the installed program.

mod activation;
mod answer;
mod keytabs;
mod lacking;
mod login;
mod members;
mod settings;
mod trees;

use std::io;
use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::{doctor, status};
use crate::common::exit::ExitStatus;
use crate::common::output::{self, Destination};
use answer::DecideError;

/// Answer a question of the playbooks or of install.sh
#[derive(Debug, Clone, Args)]
pub(crate) struct DecideArgs {
    #[command(subcommand)]
    question: Question,
}

#[derive(Debug, Clone, Subcommand)]
enum Question {
    /// Which settings are in effect
    Settings(settings::SettingsArgs),
    /// What a migrated site should add
    Lacking { config: PathBuf },
    /// Which members a configuration lists
    Members(members::MembersArgs),
    /// Print a configuration with other members
    WithMembers {
        config: PathBuf,
        #[arg(required = true, value_name = "SERVER_LINE")]
        servers: Vec<String>,
    },
    /// Whether this member is in sync, and could return from a restart
    Health(status::own::HealthArgs),
    /// Whether this member has an outdated keytab or certificate; never logs in
    Credentials { config: PathBuf },
    /// Whether this member has as many znodes as the others
    Trees { config: PathBuf },
    /// Whether a changed file needs a reload or a restart
    Activation(activation::ActivationArgs),
    /// What the replacement of a keytab adds and removes
    Keytabs(keytabs::KeytabsArgs),
    /// Whether the KDC accepts a key
    Key(doctor::verdicts::KeyArgs),
    /// Whether this member could obtain its tickets after a restart
    Tickets { config: PathBuf },
}

/// Runs `oxkeeper decide` and returns the exit status.
pub(crate) fn run(args: &DecideArgs) -> ExitStatus {
    match print(&args.question) {
        Ok(()) => ExitStatus::Success,
        Err(error) => {
            eprintln!("oxkeeper decide: {error}");
            ExitStatus::NoResult
        }
    }
}

fn print(question: &Question) -> Result<(), DecideError> {
    let text = match question {
        Question::Settings(args) => answer::format(&settings::read(args)?),
        Question::Lacking { config } => answer::format(&lacking::find(config)?),
        Question::Members(args) => answer::format(&members::read(args)?),
        Question::WithMembers { config, servers } => {
            // The file may have any character set, and must keep its bytes.
            let contents = members::rewrite(config, servers)?;
            return write(Destination::Program.stdout(), &contents);
        }
        Question::Health(args) => answer::format(&status::own::health(args)?),
        Question::Credentials { config } => answer::format(&status::own::credentials(config)?),
        Question::Trees { config } => answer::format(&trees::compare(config)?),
        Question::Activation(args) => answer::format(&activation::find(args)?),
        Question::Keytabs(args) => answer::format(&keytabs::compare(args)?),
        Question::Key(args) => answer::format(&doctor::verdicts::try_key(args)),
        Question::Tickets { config } => answer::format(&doctor::verdicts::try_tickets(config)),
    };
    write(output::stdout(), text.as_bytes())
}

fn write(mut out: impl io::Write, bytes: &[u8]) -> Result<(), DecideError> {
    out.write_all(bytes).and_then(|()| out.flush()).map_err(DecideError::Output)
}
