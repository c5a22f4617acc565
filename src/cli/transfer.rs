//! `oxkeeper transfer`: has the leader that runs here hand its leadership over.
//!
//! # Invariants
//!
//! * Ends with 0 when another member leads, with 1 when the server refused or it did not work
//!   out, with 2 when nobody could be asked.

use clap::Args;

use super::rescue::{PATIENCE, SocketArgs, print};

const UNKNOWN: &str =
    "The leadership may have been handed over. Run oxkeeper status --ensemble to see which member leads.";

/// Hand the leadership over to another member
///
/// Run it as root on the leader's host; the server needs rescue.socket. Writes pause for a few milliseconds. A
/// leader that is stopped with SIGTERM hands over by itself.
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper transfer --to 2 --config /etc/oxkeeper/zoo.cfg")]
pub struct TransferArgs {
    #[command(flatten)]
    pub socket: SocketArgs,
    /// The id of the new leader [default: the follower that is furthest ahead]
    #[arg(long, value_name = "N")]
    pub to: Option<u32>,
}

/// Runs `oxkeeper transfer`; returns the exit code.
pub fn run(args: &TransferArgs) -> i32 {
    let to = args.to.map(|id| format!(" {id}")).unwrap_or_default();
    print(args.socket.ask(&format!("transfer{to}"), PATIENCE).map_err(|e| e.report("transfer", UNKNOWN)))
}
