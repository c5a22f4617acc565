//! A client for four-letter words. It opens a connection, sends the word, and reads until the server closes
//! the connection.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::time::Duration;

/// ZooKeeper's four-letter words. Those that reset statistics come last.
pub const WORDS: [&str; 18] = [
    "cons", "stat", "conf", "dirs", "dump", "envi", "gtmk", "hash", "isro", "mntr", "ruok", "srvr", "stmk",
    "wchc", "wchp", "wchs", "crst", "srst",
];

/// Like [`ask`], but also sends the argument that `stmk` needs, which is the default trace mask.
pub fn ask_any(port: u16, word: &str) -> io::Result<String> {
    let request = if word == "stmk" { "stmk\0\0\0\0\0\0\x01\x32" } else { word };
    match ask(port, request) {
        // A server that closes the connection without reading the argument resets it.
        Err(e) if word == "stmk" && e.kind() == io::ErrorKind::ConnectionReset => Ok(String::new()),
        response => response,
    }
}

/// Returns whether a response shows that the server knows the word and has executed it.
pub fn is_answer(response: &str) -> bool {
    !response.is_empty() && !response.contains("is not executed")
}

/// Sends `word` to the server on a loopback port and returns the response. The timeout is five seconds.
pub fn ask(port: u16, word: &str) -> io::Result<String> {
    ask_at(SocketAddr::from((Ipv4Addr::LOCALHOST, port)), word, Duration::from_secs(5))
}

/// Sends `word` to the server at `address` and returns the response. `timeout` applies to connecting and to
/// each read.
pub fn ask_at(address: SocketAddr, word: &str, timeout: Duration) -> io::Result<String> {
    let mut stream = TcpStream::connect_timeout(&address, timeout)?;
    stream.set_read_timeout(Some(timeout))?;
    stream.write_all(word.as_bytes())?;
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer)?;
    Ok(String::from_utf8_lossy(&answer).into_owned())
}

/// Returns whether the server is serving, which is the case when `srvr` reports a mode.
pub fn serves(port: u16) -> bool {
    ask(port, "srvr").is_ok_and(|answer| answer.contains("Mode:"))
}

/// Returns the mode that `srvr` reports, or `None` if the server is not serving.
pub fn mode(address: SocketAddr, timeout: Duration) -> Option<String> {
    value(&ask_at(address, "srvr", timeout).ok()?, "Mode").map(str::to_owned)
}

/// Returns the value of `key` in a response whose lines have the form `Key: value` (`srvr`), `key<TAB>value`
/// (`mntr`) or `key=value` (`conf`).
pub fn value<'a>(answer: &'a str, key: &str) -> Option<&'a str> {
    answer.lines().find_map(|line| {
        let rest = line.strip_prefix(key)?;
        Some(rest.strip_prefix([':', '\t', '='])?.trim())
    })
}
