//! Sends four-letter words such as `srvr` to a server, and parses the responses.
//!
//! Each word uses a connection of its own: the client sends the four bytes and reads until the server closes
//! the connection. The size of the response is limited and every read has a timeout, because the port may not
//! belong to a working ZooKeeper server.

use super::connect_string::HostPort;
use super::stream::Connector;
use crate::limits::FOUR_LETTER_ANSWER;
use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpStream, ToSocketAddrs};
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

/// Sends `word` to `host:port` over plain TCP and returns the response.
///
/// The addresses of the host are tried in order until one accepts the connection. For each address, `limit`
/// covers the connection and the whole response.
pub fn four_letter_word(host: &str, port: u16, word: &str, limit: Duration) -> io::Result<String> {
    let mut last = io::Error::new(io::ErrorKind::NotFound, format!("{host} has no address"));
    for address in (host, port).to_socket_addrs()? {
        let deadline = Instant::now() + limit;
        match TcpStream::connect_timeout(&address, limit) {
            Ok(stream) => return exchange(stream, word, deadline),
            Err(e) => last = e,
        }
    }
    Err(last)
}

/// Sends `word` over a connection that `connector` opens, for example with TLS, and returns the response.
///
/// `limit` applies to the whole exchange. This function starts its own runtime, so it must not be called from
/// asynchronous code.
pub fn four_letter_word_via(
    connector: &dyn Connector,
    server: &HostPort,
    word: &str,
    limit: Duration,
) -> io::Result<String> {
    let talk = async {
        let mut stream = connector.connect(server).await?;
        stream.write_all(word.as_bytes()).await?;
        stream.flush().await?;
        let mut answer = Vec::new();
        let read = stream.take(FOUR_LETTER_ANSWER as u64 + 1024).read_to_end(&mut answer).await;
        // A server may close the connection abruptly after its response, so a read error only counts if
        // nothing was received.
        read.map(drop).or_else(|e| if answer.is_empty() { Err(e) } else { Ok(()) })?;
        Ok(String::from_utf8_lossy(&answer).into_owned())
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        tokio::time::timeout(limit, talk).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
    })
}

/// Parses the `key<separator>value` lines of a response and skips all other lines. Keys and values are made
/// safe to print.
pub fn parse_pairs(answer: &str, separator: &str) -> BTreeMap<String, String> {
    let pair = |line: &str| line.split_once(separator).map(|(k, v)| (sanitize(k), sanitize(v)));
    answer.lines().filter_map(pair).collect()
}

/// Makes untrusted text from a server safe to print: trims it, escapes control characters and truncates it to
/// 200 characters.
pub fn sanitize(text: &str) -> String {
    text.trim().escape_debug().take(200).collect()
}

/// Sends `word` on an open connection and reads the response until the server closes the connection.
fn exchange(mut stream: TcpStream, word: &str, deadline: Instant) -> io::Result<String> {
    let time_left = || match deadline.saturating_duration_since(Instant::now()) {
        Duration::ZERO => Err(io::Error::from(io::ErrorKind::TimedOut)),
        left => Ok(left),
    };
    stream.set_write_timeout(Some(time_left()?))?;
    stream.write_all(word.as_bytes())?;
    stream.shutdown(Shutdown::Write)?;
    let mut input = stream.take(FOUR_LETTER_ANSWER as u64 + 1024);
    let mut answer = Vec::new();
    let mut chunk = [0; 4096];
    loop {
        // A socket's timeout applies to each read, so it has to shrink as the deadline approaches.
        input.get_ref().set_read_timeout(Some(time_left()?))?;
        match input.read(&mut chunk) {
            Ok(0) => break,
            Ok(n) => answer.extend(chunk.iter().take(n)),
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
            Err(e) => return Err(e),
        }
    }
    Ok(String::from_utf8_lossy(&answer).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    #[test]
    fn a_word_is_sent_and_its_answer_read_to_the_end() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let server = std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let mut word = Vec::new();
            stream.read_to_end(&mut word).unwrap();
            stream.write_all(b"Mode: standalone\n").unwrap();
            word
        });
        let answer = four_letter_word("127.0.0.1", port, "srvr", Duration::from_secs(10)).unwrap();
        assert_eq!(answer, "Mode: standalone\n");
        assert_eq!(server.join().unwrap(), b"srvr");
        assert!(four_letter_word("127.0.0.1", port, "srvr", Duration::from_secs(1)).is_err());
    }

    #[test]
    fn an_answer_that_trickles_in_is_cut_off_at_the_limit() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        std::thread::spawn(move || {
            let (mut stream, _) = listener.accept()?;
            stream.read_to_end(&mut Vec::new())?;
            for _ in 0..500 {
                stream.write_all(b"x")?;
                std::thread::sleep(Duration::from_millis(10));
            }
            io::Result::Ok(())
        });
        let error = four_letter_word("127.0.0.1", port, "srvr", Duration::from_millis(200)).unwrap_err();
        assert!(matches!(error.kind(), io::ErrorKind::TimedOut | io::ErrorKind::WouldBlock), "{error}");
    }
}
