//! A client for four-letter words. It opens a connection, sends the word, and reads until the server closes
//! the connection.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::time::Duration;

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

/// Returns the value of `key` in a response whose lines have the form `Key: value` (`srvr`), `key<TAB>value`
/// (`mntr`) or `key=value` (`conf`).
pub fn value<'a>(answer: &'a str, key: &str) -> Option<&'a str> {
    answer.lines().find_map(|line| {
        let rest = line.strip_prefix(key)?;
        Some(rest.strip_prefix([':', '\t', '='])?.trim())
    })
}
