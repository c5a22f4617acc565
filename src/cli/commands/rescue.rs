//! `oxkeeper rescue`: gives a session on the running server super user rights for a few minutes.
//!
//! The exit status is 0 if the server granted the rights, 1 if it refused or did not answer, and 2 if the
//! request could not be sent.

use clap::Args;

use crate::common::exit::ExitStatus;
use crate::ensemble::rescue_socket::{ANSWER_TIMEOUT, SocketArgs, print};

const OUTCOME_UNKNOWN: &str = "The session may have been given super user rights for the requested time: check the server's log. \
     To revoke them, close the session's connection.";

/// Give one session the rights of the super user for a few minutes
///
/// Use this command when no user has permission to change an ACL any more. Run it as root on the server that
/// the session is connected to. The server must have rescue.socket set. It records the grant in its log and
/// in the audit log.
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper rescue --session 0x100000a1b2c0000 --minutes 10 --config /etc/oxkeeper/zoo.cfg")]
pub(crate) struct RescueArgs {
    #[command(flatten)]
    pub socket: SocketArgs,
    /// The session id, as shown by the four-letter words `cons` and `dump`
    #[arg(long, value_name = "0x…")]
    pub session: String,
    /// How long the rights last, in minutes
    #[arg(long, value_name = "N", default_value_t = 5)]
    pub minutes: u32,
}

/// Runs `oxkeeper rescue` and returns the exit status.
pub(crate) fn run(args: &RescueArgs) -> ExitStatus {
    // The request is a single line of space-separated fields, so whitespace would change its meaning.
    if args.session.contains(char::is_whitespace) {
        eprintln!("oxkeeper rescue: --session must be a session id, such as 0x100000a1b2c0000");
        return ExitStatus::Usage;
    }
    let request = format!("super {} {}", args.session, args.minutes);
    print(args.socket.send_request(&request, ANSWER_TIMEOUT).map_err(|e| e.report("rescue", OUTCOME_UNKNOWN)))
}
