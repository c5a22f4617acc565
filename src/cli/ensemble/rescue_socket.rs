//! The client of the server's rescue socket.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;

use super::connection::{HEADING, read_settings};
use crate::common::exit::ExitStatus;
use crate::host::configuration::installed_config;
use crate::limits::{ACTION_TIMEOUT_MS, RESCUE_TIMEOUT_MS};

/// Maximum number of bytes that a tool reads for one response from the rescue socket. The value has room for
/// the report of a promotion, which has a line for each member.
const RESCUE_ANSWER: u64 = 256 << 10;

/// The default socket paths: the one used in the manual's examples, and the one in the packaged zoo.cfg.
const DEFAULT_SOCKETS: [&str; 2] = ["/run/oxkeeper/rescue.sock", "/run/oxkeeper/rescue.socket"];

/// How long a command waits for the server's answer. This is longer than the server itself waits for the
/// requested action to complete.
pub(crate) const ANSWER_TIMEOUT: Duration = Duration::from_millis(ACTION_TIMEOUT_MS + RESCUE_TIMEOUT_MS);

/// The arguments that locate the rescue socket of the local server.
#[derive(Debug, Clone, Args)]
pub(crate) struct SocketArgs {
    /// Read the path of rescue.socket from this zoo.cfg
    #[arg(long, value_name = "ZOO_CFG", help_heading = HEADING)]
    config: Option<PathBuf>,
    /// The path of the server's rescue.socket [default: the path set in --config or the installed zoo.cfg, or
    /// /run/oxkeeper/rescue.sock]
    #[arg(long, value_name = "PATH", help_heading = HEADING)]
    socket: Option<PathBuf>,
}

impl SocketArgs {
    pub(crate) fn config(&self) -> Option<PathBuf> {
        self.config.clone()
    }

    pub(crate) fn is_named(&self) -> bool {
        self.socket.is_some()
    }

    /// Returns whether `--config` sets a socket or, without that option, whether this host may have one.
    pub(crate) fn is_configured(&self) -> bool {
        // Only root can look into the socket's directory.
        self.path().is_ok_and(|socket| self.config.is_some() || socket.try_exists().unwrap_or(true))
    }

    fn path(&self) -> Result<PathBuf, RescueSocketError> {
        match (&self.socket, &self.config) {
            (Some(socket), _) => Ok(socket.clone()),
            (None, Some(config)) => {
                let settings =
                    read_settings(config).map_err(|error| RescueSocketError::NoSocket(error.to_string()))?;
                let unset = || {
                    format!("{} does not set rescue.socket; add it and restart the server", config.display())
                };
                settings.safety.rescue_socket.ok_or_else(|| RescueSocketError::NoSocket(unset()))
            }
            (None, None) => {
                let configured =
                    installed_config().and_then(|file| read_settings(&file).ok()?.safety.rescue_socket);
                let default = || default_socket(|path| Path::new(path).exists()).into();
                Ok(configured.filter(|socket| socket.exists()).unwrap_or_else(default))
            }
        }
    }

    /// Sends a one-line request to the rescue socket and returns the server's answer. `patience` is the
    /// timeout for sending and for receiving.
    pub(crate) fn send_request(
        &self,
        request: &str,
        patience: Duration,
    ) -> Result<String, RescueSocketError> {
        send_request(&self.path()?, request, patience)
    }
}

/// Returns the first default socket path that exists, or the first of them if none does.
fn default_socket(exists: impl Fn(&str) -> bool) -> &'static str {
    DEFAULT_SOCKETS.into_iter().find(|path| exists(path)).unwrap_or(DEFAULT_SOCKETS[0])
}

/// Prints a successful answer and returns 0. An error has already been printed, so only its exit status is
/// returned.
pub(crate) fn print(answer: Result<String, ExitStatus>) -> ExitStatus {
    answer.inspect(|text| println!("{text}")).err().unwrap_or(ExitStatus::Success)
}

/// The reason why a request to the rescue socket failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RescueSocketError {
    #[error("{}: {source}: {}", socket.display(), remedy_for(source))]
    NotSent { socket: PathBuf, source: io::Error },
    #[error("{0}")]
    NoSocket(String),
    #[error("refused: {0}")]
    Refused(String),
    /// The request was sent, so the server may have acted on it.
    #[error("{0}")]
    OutcomeUnknown(String),
}

/// Returns the advice for a request that could not be sent.
fn remedy_for(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::ConnectionRefused | io::ErrorKind::NotFound => {
            "no server is listening on this socket: start the server. If it is already running, pass its \
             zoo.cfg with --config or its rescue.socket with --socket"
        }
        _ => {
            "run this command as root on the server's machine, and pass the server's zoo.cfg with --config \
             or its rescue.socket with --socket"
        }
    }
}

impl RescueSocketError {
    /// Prints the error with `command` as its prefix, and returns the exit status. If the outcome is unknown,
    /// also prints the advice `if_unknown`.
    pub(crate) fn report(&self, command: &str, if_unknown: &str) -> ExitStatus {
        eprintln!("oxkeeper {command}: {self}");
        match self {
            RescueSocketError::NotSent { .. } | RescueSocketError::NoSocket(_) => ExitStatus::NoResult,
            RescueSocketError::Refused(_) => ExitStatus::Failure,
            RescueSocketError::OutcomeUnknown(_) => {
                eprintln!("oxkeeper {command}: {if_unknown}");
                ExitStatus::Failure
            }
        }
    }
}

/// Sends a one-line request to the rescue socket and returns the text of the server's answer.
///
/// The connection is closed on return, which cancels the request if the server has not started on it yet.
fn send_request(socket: &Path, request: &str, patience: Duration) -> Result<String, RescueSocketError> {
    let stream = send(socket, request, patience)
        .map_err(|source| RescueSocketError::NotSent { socket: socket.to_owned(), source })?;
    let mut answer = String::new();
    match BufReader::new(stream.take(RESCUE_ANSWER)).read_line(&mut answer) {
        Ok(_) => parse_answer(&answer),
        Err(e) if matches!(e.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut) => {
            Err(RescueSocketError::OutcomeUnknown(format!(
                "the server did not answer within {} s",
                patience.as_secs()
            )))
        }
        Err(e) => Err(RescueSocketError::OutcomeUnknown(format!("the server did not answer: {e}"))),
    }
}

fn send(socket: &Path, request: &str, patience: Duration) -> io::Result<UnixStream> {
    let mut stream = UnixStream::connect(socket)?;
    stream.set_read_timeout(Some(patience))?;
    stream.set_write_timeout(Some(patience))?;
    stream.write_all(format!("{request}\n").as_bytes())?;
    Ok(stream)
}

fn parse_answer(answer: &str) -> Result<String, RescueSocketError> {
    // An answer without its final line feed was cut off, so it does not prove either outcome.
    match answer.strip_suffix('\n').and_then(|line| line.split_once(' ')) {
        Some(("ok", text)) => Ok(text.to_owned()),
        Some(("unknown", why)) => Err(RescueSocketError::OutcomeUnknown(why.to_owned())),
        Some((_, why)) => Err(RescueSocketError::Refused(why.to_owned())),
        None => Err(RescueSocketError::OutcomeUnknown("the server did not answer".to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_complete_answer_settles_the_outcome() {
        assert_eq!(parse_answer("ok done\n").expect("a result"), "done");
        assert!(matches!(parse_answer("refused no\n"), Err(RescueSocketError::Refused(why)) if why == "no"));
        for unsettled in ["", "ok do", "unknown it is queued\n"] {
            assert!(
                matches!(parse_answer(unsettled), Err(RescueSocketError::OutcomeUnknown(_))),
                "{unsettled:?}"
            );
        }
    }

    #[test]
    fn a_stopped_server_is_not_reported_as_a_lack_of_permission() {
        let message = |kind: io::ErrorKind| {
            RescueSocketError::NotSent { socket: "rescue.sock".into(), source: kind.into() }.to_string()
        };
        assert!(message(io::ErrorKind::ConnectionRefused).contains("start the server"));
        assert!(message(io::ErrorKind::NotFound).contains("start the server"));
        assert!(message(io::ErrorKind::PermissionDenied).contains("as root"));
    }

    #[test]
    fn the_socket_of_a_packaged_server_is_found_without_a_flag() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/packaging/etc/zoo.cfg");
        let text = std::fs::read_to_string(path).expect(path);
        let packaged = text.lines().find_map(|line| line.strip_prefix("rescue.socket=")).expect("a socket");
        assert_eq!(default_socket(|path| path == packaged), packaged);
        assert_eq!([default_socket(|_| true), default_socket(|_| false)], ["/run/oxkeeper/rescue.sock"; 2]);
    }
}
