//! `oxkeeper doctor sessions`, which lists the connected clients, how long they have been connected, and when
//! their tickets expire.
//!
//! The list contains user names, so it is requested over the server's local rescue socket, which only root
//! may use.

use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;

use super::DoctorUsageError;
use super::codes::Doc;
use super::context::DoctorContext;
use super::report::{DoctorReport, Finding};
use crate::auth::reason::Reason;
use crate::common::output::counted;
use crate::control::sessions::{SessionRow, Sessions};
use crate::limits::{RESCUE_TIMEOUT_MS, SESSIONS_LISTED};

/// Number of bytes allowed per connection when a tool reads the rescue socket's list of connections. This
/// fits a principal of the maximum length, an address and a few numbers.
const SESSION_ROW_BYTES: usize = 2 << 10;

/// Maximum number of sessions to list individually.
const MAX_LISTED_SESSIONS: usize = 200;

/// List sessions and when their tickets expire (run as root on the server's host)
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper doctor sessions")]
pub(crate) struct SessionsArgs {
    /// Path of the server's rescue socket [default: rescue.socket in --config]
    #[arg(long, value_name = "PATH")]
    pub socket: Option<PathBuf>,
}

/// Requests the session list from the server and adds it to `report`.
///
/// # Errors
///
/// Fails if neither the arguments nor the configuration specify a rescue socket.
pub(crate) fn run(
    args: &SessionsArgs,
    here: &DoctorContext,
    report: &mut DoctorReport,
) -> Result<(), DoctorUsageError> {
    let socket = args.socket.clone().or_else(|| here.server.settings.safety.rescue_socket.clone());
    let socket = socket.ok_or_else(|| {
        DoctorUsageError(
            "this command needs the server's rescue socket; set rescue.socket in zoo.cfg, then pass \
             that file with --config or the socket with --socket"
                .into(),
        )
    })?;
    let listing = match request_sessions(&socket) {
        Ok(listing) => listing,
        Err(why) => {
            let what = format!("{}: {why}", socket.display());
            let remedy = "run this command as root on the server's host, and check that the server is running \
                 with rescue.socket set";
            report.add_finding(Finding::error(Doc::ServerUnreachable, what).with_remedy(remedy));
            return Ok(());
        }
    };
    report.add_fact("sessions", (listing.sessions.len() + listing.more).to_string());
    // A session without SASL is worth a warning only if the server has a keytab or other sessions do use
    // SASL.
    let logins = here.server.keytab().is_some() || listing.sessions.iter().any(|row| row.mechanism.is_some());
    for (index, row) in listing.sessions.iter().enumerate() {
        let description = check_session(row, listing.now_ms, logins, report);
        if index < MAX_LISTED_SESSIONS {
            report.add_fact(&row.session, description);
        }
    }
    if let unlisted @ 1.. = listing.sessions.len().saturating_sub(MAX_LISTED_SESSIONS) {
        report.add_fact("sessions checked but not listed", unlisted.to_string());
    }
    if listing.more > 0 {
        let why = format!("{}; the server lists at most {SESSIONS_LISTED}", listing.more);
        report.add_incomplete("sessions not checked", why);
    }
    report_refusals(&listing, report);
    Ok(())
}

fn request_sessions(socket: &Path) -> Result<Sessions, String> {
    let wrong = |e: std::io::Error| e.to_string();
    let mut stream = UnixStream::connect(socket).map_err(wrong)?;
    let patience = Some(Duration::from_millis(RESCUE_TIMEOUT_MS));
    stream.set_read_timeout(patience).map_err(wrong)?;
    stream.set_write_timeout(patience).map_err(wrong)?;
    stream.write_all(b"sessions\n").map_err(wrong)?;
    let mut answer = String::new();
    let most = u64::try_from(SESSIONS_LISTED * SESSION_ROW_BYTES).unwrap_or(u64::MAX);
    stream.take(most).read_to_string(&mut answer).map_err(wrong)?;
    match answer.split_once(' ') {
        Some(("ok", json)) => serde_json::from_str(json).map_err(|e| format!("invalid reply: {e}")),
        Some((_, why)) => Err(format!("refused: {}", why.trim_end())),
        None => Err("the server sent no reply".to_owned()),
    }
}

/// Adds the problems of a session to `report`, and returns its description.
fn check_session(row: &SessionRow, now_ms: i64, logins: bool, report: &mut DoctorReport) -> String {
    let since = (now_ms - row.since_ms).max(0) / 1000;
    let who = row.principal.as_deref().unwrap_or("client without SASL");
    let mut value = format!("{who} from {}, connected for {since} s", row.peer);
    if let Some(ends) = row.ticket_ends {
        let left = ends - now_ms / 1000;
        match left > 0 {
            true => value.push_str(&format!(", ticket valid for {left} s")),
            false => {
                let what = format!(
                    "{}: {who} from {} authenticated {since} s ago, and its ticket expired {} s ago",
                    row.session, row.peer, -left
                );
                report.add_finding(Finding::warning(Doc::TicketEnded, what));
            }
        }
    }
    if row.mechanism.is_none() && logins {
        let what = format!("{} from {} has not authenticated with SASL", row.session, row.peer);
        report.add_finding(Finding::warning(Doc::Unauthenticated, what));
    }
    value
}

fn report_refusals(listing: &Sessions, report: &mut DoctorReport) {
    for (code, count) in &listing.refusals {
        report.add_fact(format!("refused {code}"), count.to_string());
        if code == Reason::KrbReplay.code() {
            report.add_finding(Finding::warning(
                Doc::Replays,
                format!("{} refused since the server started", counted(count, "attempt")),
            ));
        }
    }
}
