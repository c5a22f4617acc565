//! A relay that counts how often a client waits for the server.
//!
//! The relay collects requests until the client falls silent, forwards them, and returns all their replies at once.
//! That is one *round*. A slow server does not change the count. A client that is not scheduled for a while can split
//! a round, so the count may be slightly too high, but it is never too low.

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use oxkeeper_core::proto::OpCode;

/// The pause after which the client is taken to be waiting.
const SILENCE: Duration = Duration::from_millis(30);

/// The requests that a client has sent without waiting for a reply.
pub struct Round {
    frames: Vec<Vec<u8>>,
}

impl Round {
    pub fn contains(&self, op: OpCode) -> bool {
        // The opcode follows the length and the xid.
        self.frames.iter().any(|frame| frame[8..12] == op.number().to_be_bytes())
    }
}

/// What happens to the requests of a round.
#[derive(PartialEq)]
pub enum Fate {
    Answered,
    /// The server executes them, but the connection is closed instead of the replies.
    Unanswered,
}

/// Calls `client` with the address of a relay to `server`. Returns its result and the number of rounds, without those
/// that only open or close the session. `before_round` is called before the server receives each counted round.
pub fn count_rounds<T>(
    server: &str,
    mut before_round: impl FnMut(&Round) -> Fate + Send,
    client: impl FnOnce(&str) -> T,
) -> (T, usize) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let is_finished = AtomicBool::new(false);
    let mut rounds = 0;
    let result = thread::scope(|scope| {
        scope.spawn(|| {
            for connection in listener.incoming().take_while(|_| !is_finished.load(Ordering::SeqCst)) {
                // Every connection ends with an error, at the latest when the client exits.
                let _ = relay(connection.unwrap(), server, |round| {
                    rounds += 1;
                    before_round(round)
                });
            }
        });
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| client(&address)));
        is_finished.store(true, Ordering::SeqCst);
        TcpStream::connect(&address).unwrap();
        result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    });
    (result, rounds)
}

fn relay(
    mut client: TcpStream,
    server: &str,
    mut before_round: impl FnMut(&Round) -> Fate,
) -> io::Result<()> {
    let mut server = TcpStream::connect(server)?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    server.write_all(&read_frame(&mut client)?)?;
    client.write_all(&read_frame(&mut server)?)?;
    loop {
        let mut round = Round { frames: vec![read_frame(&mut client)?] };
        while sends_more(&client)? {
            round.frames.push(read_frame(&mut client)?);
        }
        let is_upkeep =
            round.frames.len() == 1 && (round.contains(OpCode::Ping) || round.contains(OpCode::CloseSession));
        let fate = if is_upkeep { Fate::Answered } else { before_round(&round) };
        server.write_all(&round.frames.concat())?;
        let replies = round.frames.iter().map(|_| read_frame(&mut server)).collect::<io::Result<Vec<_>>>()?;
        if fate == Fate::Unanswered {
            return Ok(());
        }
        client.write_all(&replies.concat())?;
    }
}

fn sends_more(client: &TcpStream) -> io::Result<bool> {
    client.set_read_timeout(Some(SILENCE))?;
    let peeked = client.peek(&mut [0]);
    client.set_read_timeout(None)?;
    match peeked {
        Err(e) if e.kind() == ErrorKind::WouldBlock => Ok(false),
        other => other.map(|bytes| bytes > 0),
    }
}

/// Returns the next frame, including its length.
fn read_frame(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let mut frame = length.to_vec();
    frame.resize(4 + u32::from_be_bytes(length) as usize, 0);
    stream.read_exact(&mut frame[4..])?;
    Ok(frame)
}
