//! `oxkeeper rescue`: gives a session of the running server super rights for some minutes.
//!
//! # Invariants
//!
//! * Ends with 0 when the server gave the rights, with 1 when it refused, with 2 when nobody
//!   could be asked.

use std::io::{self, Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;

use crate::config::EXIT_BAD_CONFIG;
use crate::limits::{ACTION_PATIENCE_MS, RESCUE_ANSWER, RESCUE_PATIENCE_MS};

/// The socket of the manual's examples, and that of the packaged zoo.cfg.
const USUAL_SOCKETS: [&str; 2] = ["/run/oxkeeper/rescue.sock", "/run/oxkeeper/rescue.socket"];

/// The default of `--socket`.
pub(super) fn default_socket() -> &'static str {
    usual_socket(|path| Path::new(path).exists())
}

fn usual_socket(exists: impl Fn(&str) -> bool) -> &'static str {
    USUAL_SOCKETS.into_iter().find(|path| exists(path)).unwrap_or(USUAL_SOCKETS[0])
}

/// Give one session super rights for some minutes (root only, on the server's machine)
///
/// For the case that nobody can change an ACL any more. The server has to have the key
/// rescue.socket; what is done is in its log and in its audit log.
#[derive(Debug, Clone, Args)]
pub struct RescueArgs {
    /// The server's rescue.socket
    #[arg(long, value_name = "PATH", default_value = default_socket())]
    pub socket: PathBuf,
    /// The session, as `cons` and `dump` show it
    #[arg(long, value_name = "0x…")]
    pub session: String,
    /// How long
    #[arg(long, value_name = "N", default_value_t = 5)]
    pub minutes: u32,
}

/// Runs `oxkeeper rescue`; returns the exit code.
pub fn run(args: &RescueArgs) -> i32 {
    if args.session.contains(char::is_whitespace) {
        eprintln!("oxkeeper rescue: a session is a number such as 0x100000a1b2c0000");
        return EXIT_BAD_CONFIG;
    }
    print(ask("rescue", &args.socket, &format!("super {} {}", args.session, args.minutes)))
}

/// Prints the text of an answer; returns the exit code.
pub(super) fn print(answer: Result<String, i32>) -> i32 {
    answer.inspect(|text| println!("{text}")).err().unwrap_or(0)
}

/// Sends one line to the rescue socket and returns the server's text. A failure is printed in the name of `command`, and
/// its exit code is returned.
pub(super) fn ask(command: &str, socket: &Path, request: &str) -> Result<String, i32> {
    let answer = exchange(socket, request).map_err(|e| {
        let cure = "be root, on the server's machine, and give the rescue.socket of its zoo.cfg by --socket";
        eprintln!("oxkeeper {command}: {}: {e}: {cure}", socket.display());
        EXIT_BAD_CONFIG
    })?;
    match answer.trim_end().split_once(' ') {
        Some(("ok", text)) => return Ok(text.to_owned()),
        Some((_, why)) => eprintln!("oxkeeper {command}: refused: {why}"),
        None => eprintln!("oxkeeper {command}: the server did not answer"),
    }
    Err(1)
}

fn exchange(socket: &Path, request: &str) -> io::Result<String> {
    let mut stream = UnixStream::connect(socket)?;
    let patience = Some(Duration::from_millis(ACTION_PATIENCE_MS + RESCUE_PATIENCE_MS));
    stream.set_read_timeout(patience)?;
    stream.set_write_timeout(patience)?;
    stream.write_all(format!("{request}\n").as_bytes())?;
    let mut answer = String::new();
    stream.take(RESCUE_ANSWER).read_to_string(&mut answer)?;
    Ok(answer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_socket_of_a_packaged_server_is_found_without_a_flag() {
        let mut lines = include_str!("../../packaging/etc/zoo.cfg").lines();
        let packaged = lines.find_map(|line| line.strip_prefix("rescue.socket=")).expect("a socket");
        assert_eq!(usual_socket(|path| path == packaged), packaged);
        assert_eq!([usual_socket(|_| true), usual_socket(|_| false)], ["/run/oxkeeper/rescue.sock"; 2]);
    }
}
