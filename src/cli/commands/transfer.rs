//! `oxkeeper transfer`: asks the local server, which must be the leader, to hand leadership over to another
//! member.
//!
//! The exit status is 0 if another member has become the leader, 1 if the server refused or the transfer
//! failed, and 2 if the request could not be sent.

use clap::Args;

use crate::common::exit::ExitStatus;
use crate::ensemble::rescue_socket::{ANSWER_TIMEOUT, SocketArgs, print};

const OUTCOME_UNKNOWN: &str =
    "Leadership may have been transferred. Run oxkeeper status --ensemble to see which member is the leader.";

/// Transfer leadership to another member
///
/// Run this command as root on the leader's host. The server must have rescue.socket set. Writes pause for a
/// few milliseconds. You do not need this command before stopping a leader with SIGTERM, because it then
/// transfers leadership automatically.
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper transfer --to 2 --config /etc/oxkeeper/zoo.cfg")]
pub(crate) struct TransferArgs {
    #[command(flatten)]
    pub socket: SocketArgs,
    /// The server id of the new leader [default: the most up-to-date follower]
    #[arg(long, value_name = "N")]
    pub to: Option<u32>,
}

/// Runs `oxkeeper transfer` and returns the exit status.
pub(crate) fn run(args: &TransferArgs) -> ExitStatus {
    let to = args.to.map(|id| format!(" {id}")).unwrap_or_default();
    print(
        args.socket
            .send_request(&format!("transfer{to}"), ANSWER_TIMEOUT)
            .map_err(|e| e.report("transfer", OUTCOME_UNKNOWN)),
    )
}
