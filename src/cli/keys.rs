//! `oxkeeper keys`: the reference of configuration keys.

use std::io::Write as _;

use clap::Args;

use super::output;
use crate::config::describe;

/// Describe the keys of zoo.cfg
///
/// Exits with status 1 if no key matches.
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper keys
  oxkeeper keys ssl.quorum")]
pub struct KeysArgs {
    /// Show only the keys whose names contain this text, in upper or lower case
    text: Option<String>,
}

/// Runs `oxkeeper keys`; returns the exit code.
pub fn run(args: &KeysArgs) -> i32 {
    let part = args.text.as_deref().unwrap_or_default();
    let text = describe::text(part);
    if text.is_empty() {
        eprintln!("oxkeeper keys: no key contains {part:?}");
        return 1;
    }
    // The reader may close the pipe before the end.
    let _ = output::stdout().write_all(text.as_bytes());
    0
}
