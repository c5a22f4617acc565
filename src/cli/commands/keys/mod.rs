//! `oxkeeper keys`: prints the reference for the configuration keys.

mod describe;

use std::io::Write as _;

use clap::Args;

use crate::common::exit::ExitStatus;
use crate::common::output;

/// Describe the keys of zoo.cfg
///
/// Exits with status 1 if no key matches.
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper keys
  oxkeeper keys ssl.quorum")]
pub(crate) struct KeysArgs {
    /// Show only the keys whose names contain this text, ignoring case
    text: Option<String>,
}

/// Runs `oxkeeper keys` and returns the exit status.
pub(crate) fn run(args: &KeysArgs) -> ExitStatus {
    let part = args.text.as_deref().unwrap_or_default();
    let text = describe::text(part);
    if text.is_empty() {
        eprintln!("oxkeeper keys: no key contains {part:?}");
        return ExitStatus::Failure;
    }
    let mut out = output::stdout();
    let written = out.write_all(text.as_bytes()).and_then(|()| out.flush());
    ExitStatus::failure_if(output::report_write_error("keys", written))
}
