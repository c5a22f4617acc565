//! Sends and receives notifications, probes and heartbeats on an established election connection.
//!
//! # Invariants
//!
//! * A message's length is validated before its body is read.
//! * Incoming messages are rate limited. A peer that stops reading is disconnected.

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tracing::{debug, info, warn};

use super::config::ElectionConfig;
use super::{ElectionContext, ElectionEvent, framed};
use crate::limits::{
    ELECTION_NOTES_BURST, ELECTION_NOTES_PER_SECOND, ELECTION_WRITE_MS, PEER_NOTIFICATION_BYTES,
};
use crate::net::peering::{PeerConnection, describe_io_error};
use crate::os::clock;
use crate::peer_proto::{BadPacket, Heartbeat, Notification, Probe};
use crate::types::{Rate, ServerId, TokenBucket};

/// How long an election connection may be idle before TCP sends a keepalive, in seconds. Firewalls and NAT gateways
/// forget idle connections after a few minutes, or after one minute at the earliest.
const ELECTION_KEEPALIVE_SECONDS: u64 = 30;

/// Returns a message that every server ignores: a notification of ZooKeeper 3.4's length with an invalid state.
///
/// A peer on which SASL is optional sends nothing until the bytes after the initial message have shown whether this
/// member authenticates. A leader or follower that calls back has nothing to send until it gets the peer's vote, so
/// without this message each would wait for the other.
fn filler() -> Bytes {
    framed(|body| body.extend(b"OXF1".iter().chain(&[0; 36])))
}

/// The reason why an election connection ended.
enum ElectionDisconnect {
    Io(io::Error),
    Malformed(BadPacket),
    /// A write did not complete within `ELECTION_WRITE_MS`.
    Stalled,
    /// The first message did not arrive in time.
    Silent,
}

impl From<io::Error> for ElectionDisconnect {
    fn from(e: io::Error) -> ElectionDisconnect {
        ElectionDisconnect::Io(e)
    }
}

/// Configures the socket of an election connection.
///
/// `TCP_NODELAY` sends small messages immediately. `TCP_USER_TIMEOUT` detects a dead host by closing the
/// connection when sent data stays unacknowledged for too long.
pub(crate) fn set_socket_options(stream: &TcpStream, config: &ElectionConfig) {
    let _ = stream.set_nodelay(true);
    let millis = u32::try_from(ELECTION_WRITE_MS).unwrap_or(u32::MAX);
    let _ = rustix::net::sockopt::set_tcp_user_timeout(stream, millis);
    if config.keep_alive {
        let idle = Duration::from_secs(ELECTION_KEEPALIVE_SECONDS);
        let _ = rustix::net::sockopt::set_socket_keepalive(stream, true);
        let _ = rustix::net::sockopt::set_tcp_keepidle(stream, idle);
        let _ = rustix::net::sockopt::set_tcp_keepintvl(stream, idle);
    }
}

/// Registers a connection as the current one for `peer` and spawns its task. If `patience` is set, the
/// connection is closed unless the peer's first message arrives within that time.
pub(crate) fn begin(
    shared: &Arc<ElectionContext>,
    peer: ServerId,
    conn: PeerConnection,
    at: SocketAddr,
    patience: Option<Duration>,
) {
    let registered = shared.peers.connect(peer, at);
    debug!(%peer, %at, "election: connected");
    let me = Arc::clone(shared);
    let number = registered.number;
    let task = shared.acceptor.spawn(async move {
        let why = run(&me, peer, at, conn, &registered.wake, number, patience).await;
        // A connection that was replaced by a newer one does not mean that the peer is lost.
        if !me.peers.ended(peer, number) {
            return;
        }
        match why {
            ElectionDisconnect::Io(e) => info!(%peer, "election: lost the connection to this peer: {}", describe_io_error(&e)),
            ElectionDisconnect::Malformed(bad) => me.acceptor.log.malformed(at, &bad),
            ElectionDisconnect::Stalled => warn!(%peer, "election: closed the connection to this peer because it is not reading messages"),
            ElectionDisconnect::Silent => {
                warn!(%peer, "election: {at} accepted a connection but sent nothing; this peer's other addresses \
                     will be tried first");
            }
        }
        me.emit(ElectionEvent::PeerLost(peer));
    });
    shared.peers.set_task(peer, number, task);
}

/// Sends queued messages and reports received ones until the connection ends.
async fn run(
    shared: &ElectionContext,
    peer: ServerId,
    at: SocketAddr,
    mut conn: PeerConnection,
    wake: &tokio::sync::Notify,
    number: u64,
    patience: Option<Duration>,
) -> ElectionDisconnect {
    let mut bucket = TokenBucket::default();
    let mut is_heard = false;
    let mut silence = pin!(sleep(patience.unwrap_or_default()));
    let mut filler = (shared.peers.keeps_dialled(peer) && !shared.auth.has_login()).then(filler);
    loop {
        // Any other first message makes the filler unnecessary.
        while let Some(frame) = shared.peers.next(peer, number).or(filler.take()) {
            match timeout(Duration::from_millis(ELECTION_WRITE_MS), conn.write(&frame)).await {
                Ok(Ok(())) => {}
                Ok(Err(e)) => return e.into(),
                Err(_) => return ElectionDisconnect::Stalled,
            }
        }
        loop {
            match next_message(&mut conn, peer) {
                Ok(Some(event)) => {
                    if !std::mem::replace(&mut is_heard, true) {
                        // The peer is responsive, so the address that was last dialed is not silent. This
                        // also holds if the peer opened this connection, because the peer was responding to a
                        // call-back request sent to that address.
                        shared.peers.history(peer).answered();
                    }
                    shared.peers.received(peer);
                    if let Some(ElectionEvent::Notification {
                        note: Notification { config: Some(config), .. },
                        ..
                    }) = &event
                        && shared.book.knows(peer)
                    {
                        shared.auth.call_backs.record_vote(peer, at.ip().to_canonical(), config);
                    }
                    event.into_iter().for_each(|event| shared.emit(event));
                    pace_message(&mut bucket).await;
                }
                Ok(None) => break,
                Err(bad) => return ElectionDisconnect::Malformed(bad),
            }
        }
        tokio::select! {
            () = wake.notified() => {}
            read = conn.read_more() => if let Err(e) = read { return e.into() },
            () = &mut silence, if patience.is_some() && !is_heard => return ElectionDisconnect::Silent,
        }
    }
}

/// Removes one message from the read buffer and decodes it. Returns `None` if no complete message is
/// buffered, and `Some(None)` for a message that is to be ignored.
fn next_message(
    conn: &mut PeerConnection,
    from: ServerId,
) -> Result<Option<Option<ElectionEvent>>, BadPacket> {
    let Some(length) = conn.read_buffer.first_chunk::<4>().map(|b| i32::from_be_bytes(*b)) else {
        return Ok(None);
    };
    let bound = |n: &usize| (1..=PEER_NOTIFICATION_BYTES).contains(n);
    let Some(length) = usize::try_from(length).ok().filter(bound) else {
        return Err(BadPacket::Length("a notification", i64::from(length)));
    };
    if conn.read_buffer.len() < 4 + length {
        return Ok(None);
    }
    conn.read_buffer.advance(4);
    let body = conn.read_buffer.split_to(length);
    if let Some(probe) = Probe::decode(&body) {
        return Ok(Some(Some(ElectionEvent::Probe { from, probe })));
    }
    Ok(Some(match Heartbeat::decode(&body) {
        Some(heartbeat) => Some(ElectionEvent::Heartbeat { from, heartbeat }),
        None => Notification::decode(&body)?.map(|note| ElectionEvent::Notification { from, note }),
    }))
}

/// Takes a token for one message, and sleeps if the peer has exceeded its rate. An election needs only a few
/// messages.
async fn pace_message(bucket: &mut TokenBucket) {
    const RATE: Rate = Rate::new(ELECTION_NOTES_PER_SECOND, ELECTION_NOTES_BURST);
    let now = clock::mono();
    bucket.take(1, RATE, now);
    let wait = bucket.wait(RATE, now);
    if !wait.is_zero() {
        sleep(wait).await;
    }
}
