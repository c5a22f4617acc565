//! `oxkeeper rescue`: gives a session of the running server super rights for some minutes.
//!
//! # Invariants
//!
//! * Exits with status 0 when the server gave the rights, with 1 when it refused or did not answer, with 2 when
//!   nobody could be asked.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;

use super::connection::{HEADING, read_settings};
use crate::config::EXIT_BAD_CONFIG;
use crate::limits::{ACTION_PATIENCE_MS, RESCUE_ANSWER, RESCUE_PATIENCE_MS};

/// The socket of the manual's examples, and that of the packaged zoo.cfg.
const USUAL_SOCKETS: [&str; 2] = ["/run/oxkeeper/rescue.sock", "/run/oxkeeper/rescue.socket"];

/// How long a command waits for the answer to an action: longer than the server waits for the action itself.
pub(super) const PATIENCE: Duration = Duration::from_millis(ACTION_PATIENCE_MS + RESCUE_PATIENCE_MS);

const UNKNOWN: &str = "The session may have super rights for the requested time: see the server's log. Closing the \
    session's connection ends them.";

/// Where the rescue socket of the local server is.
#[derive(Debug, Clone, Args)]
pub struct SocketArgs {
    /// Take rescue.socket from this zoo.cfg
    #[arg(long, value_name = "ZOO_CFG", help_heading = HEADING)]
    config: Option<PathBuf>,
    /// The server's rescue.socket [default: that of --config, or /run/oxkeeper/rescue.sock]
    #[arg(long, value_name = "PATH", help_heading = HEADING)]
    socket: Option<PathBuf>,
}

impl SocketArgs {
    fn path(&self) -> Result<PathBuf, AskError> {
        match (&self.socket, &self.config) {
            (Some(socket), _) => Ok(socket.clone()),
            (None, Some(config)) => {
                let settings =
                    read_settings(config).map_err(|error| AskError::NoSocket(error.to_string()))?;
                let unset = || {
                    format!("{} does not set rescue.socket; add it and restart the server", config.display())
                };
                settings.safety.rescue_socket.ok_or_else(|| AskError::NoSocket(unset()))
            }
            (None, None) => Ok(usual_socket(|path| Path::new(path).exists()).into()),
        }
    }

    /// Sends one line to the socket: see [`ask`].
    pub(super) fn ask(&self, request: &str, patience: Duration) -> Result<String, AskError> {
        ask(&self.path()?, request, patience)
    }
}

fn usual_socket(exists: impl Fn(&str) -> bool) -> &'static str {
    USUAL_SOCKETS.into_iter().find(|path| exists(path)).unwrap_or(USUAL_SOCKETS[0])
}

/// Give one session the rights of the super user for a few minutes
///
/// Use it when nobody can change an ACL any more. Run it as root on the host to which the session is connected; the
/// server needs rescue.socket. The server's log and audit log record it.
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper rescue --session 0x100000a1b2c0000 --minutes 10 --config /etc/oxkeeper/zoo.cfg")]
pub struct RescueArgs {
    #[command(flatten)]
    pub socket: SocketArgs,
    /// The session, as `cons` and `dump` show it
    #[arg(long, value_name = "0x…")]
    pub session: String,
    /// How long the rights last
    #[arg(long, value_name = "N", default_value_t = 5)]
    pub minutes: u32,
}

/// Runs `oxkeeper rescue`; returns the exit code.
pub fn run(args: &RescueArgs) -> i32 {
    if args.session.contains(char::is_whitespace) {
        eprintln!("oxkeeper rescue: a session is a number such as 0x100000a1b2c0000");
        return EXIT_BAD_CONFIG;
    }
    let request = format!("super {} {}", args.session, args.minutes);
    print(args.socket.ask(&request, PATIENCE).map_err(|e| e.report("rescue", UNKNOWN)))
}

/// Prints the text of an answer; returns the exit code.
pub(super) fn print(answer: Result<String, i32>) -> i32 {
    answer.inspect(|text| println!("{text}")).err().unwrap_or(0)
}

/// Why a request to the rescue socket has no result.
#[derive(Debug, thiserror::Error)]
pub(super) enum AskError {
    #[error(
        "{}: {source}: be root, on the server's machine, and pass its zoo.cfg with --config or its rescue.socket with --socket",
        socket.display()
    )]
    NotSent { socket: PathBuf, source: io::Error },
    #[error("{0}")]
    NoSocket(String),
    #[error("refused: {0}")]
    Refused(String),
    /// The request was sent, so the server may have acted on it.
    #[error("{0}")]
    OutcomeUnknown(String),
}

impl AskError {
    /// Prints the error in the name of `command`, with the advice `if_unknown` where it applies. Returns the exit code.
    pub(super) fn report(&self, command: &str, if_unknown: &str) -> i32 {
        eprintln!("oxkeeper {command}: {self}");
        match self {
            AskError::NotSent { .. } | AskError::NoSocket(_) => EXIT_BAD_CONFIG,
            AskError::Refused(_) => 1,
            AskError::OutcomeUnknown(_) => {
                eprintln!("oxkeeper {command}: {if_unknown}");
                1
            }
        }
    }
}

/// Sends one line to the rescue socket and returns the server's text. The connection is closed on return, which
/// withdraws a request that the server has not begun.
fn ask(socket: &Path, request: &str, patience: Duration) -> Result<String, AskError> {
    let stream = send(socket, request, patience)
        .map_err(|source| AskError::NotSent { socket: socket.to_owned(), source })?;
    let mut answer = String::new();
    match BufReader::new(stream.take(RESCUE_ANSWER)).read_line(&mut answer) {
        Ok(_) => parse_answer(&answer),
        Err(e) if matches!(e.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut) => Err(
            AskError::OutcomeUnknown(format!("the server did not answer within {} s", patience.as_secs())),
        ),
        Err(e) => Err(AskError::OutcomeUnknown(format!("the server did not answer: {e}"))),
    }
}

fn send(socket: &Path, request: &str, patience: Duration) -> io::Result<UnixStream> {
    let mut stream = UnixStream::connect(socket)?;
    stream.set_read_timeout(Some(patience))?;
    stream.set_write_timeout(Some(patience))?;
    stream.write_all(format!("{request}\n").as_bytes())?;
    Ok(stream)
}

fn parse_answer(answer: &str) -> Result<String, AskError> {
    match answer.strip_suffix('\n').and_then(|line| line.split_once(' ')) {
        Some(("ok", text)) => Ok(text.to_owned()),
        Some(("unknown", why)) => Err(AskError::OutcomeUnknown(why.to_owned())),
        Some((_, why)) => Err(AskError::Refused(why.to_owned())),
        None => Err(AskError::OutcomeUnknown("the server did not answer".to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_complete_answer_settles_the_outcome() {
        assert_eq!(parse_answer("ok done\n").expect("a result"), "done");
        assert!(matches!(parse_answer("refused no\n"), Err(AskError::Refused(why)) if why == "no"));
        for unsettled in ["", "ok do", "unknown it is queued\n"] {
            assert!(matches!(parse_answer(unsettled), Err(AskError::OutcomeUnknown(_))), "{unsettled:?}");
        }
    }

    #[test]
    fn the_socket_of_a_packaged_server_is_found_without_a_flag() {
        let mut lines = include_str!("../../packaging/etc/zoo.cfg").lines();
        let packaged = lines.find_map(|line| line.strip_prefix("rescue.socket=")).expect("a socket");
        assert_eq!(usual_socket(|path| path == packaged), packaged);
        assert_eq!([usual_socket(|_| true), usual_socket(|_| false)], ["/run/oxkeeper/rescue.sock"; 2]);
    }
}
