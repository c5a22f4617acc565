//! Accepts learners on the quorum port, and observers on the observer port.
//!
//! # Invariants
//!
//! * The quorum port is open only while this member is leading, and the observer port only while it is
//!   following.
//! * Opening, closing and moving a port never wait for a name lookup, because the core loop calls them.
//! * The first packet must be a small FOLLOWERINFO or OBSERVERINFO. The core loop learns of the connection
//!   only after that packet is complete and the server id in it has been validated and admitted.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

use super::bandwidth::RateLimitedWriter;
use super::error::LinkError;
use super::evidence::Candidate;
use super::keep_alive::{Idleness, KeepAliveTimer};
use super::receive::Receiver;
use super::types::{InboxPermit, LinkEvent};
use super::{LinkPort, LinksContext, gate, send};
use crate::control::learners::Standing;
use crate::limits::{NAME_RETRY_MS, SAME_ID_SILENCE_MS};
use crate::net::peering::listen::{PeerAddress, Reserved, reserve_all};
use crate::net::peering::names::KnownHost;
use crate::net::peering::{PeerAuthStatus, PeerConnection, PortError, describe_io_error};
use crate::peer_proto::{BadPacket, LearnerInfo, LinkToken, Packet, PacketKind};
use crate::tls::quorum::PeerStream;
use crate::types::ServerId;
use crate::zab::admission::Admission;

/// Interval at which a connection whose id is in use checks the existing link, in milliseconds.
const SAME_ID_POLL_MS: u64 = 20;

/// Maximum payload of a learner's first packet, in bytes. A larger packet closes the connection. A valid
/// first packet has a payload of at most 32 bytes.
const LINK_FIRST_PACKET_BYTES: usize = 1024;

/// Binds the addresses in `listen`. Fails if none of them can be bound. Otherwise, failures are only logged.
pub(crate) fn reserve(listen: &[PeerAddress]) -> Result<Vec<Reserved>, PortError> {
    let (reserved, mut failures) = reserve_all(listen, PeerAddress::reserve);
    if reserved.is_empty() {
        failures.push(PortError::NoLearnerAddress);
        return Err(PortError::AllAddresses(failures));
    }
    failures.iter().for_each(|why| warn!("{why}"));
    Ok(reserved)
}

/// Opens the port if `wanted` is true, and closes it otherwise.
pub(crate) fn open(shared: &Arc<LinksContext>, port: LinkPort, wanted: bool) -> Result<(), PortError> {
    let mut listener = shared.listeners.of(port).lock();
    if !wanted {
        listener.generation += 1;
        listener.accept_tasks.drain(..).for_each(|task| task.abort());
        shared.gate.wake();
        return Ok(());
    }
    if listener.is_open() {
        return Ok(());
    }
    // Closing a port releases its sockets, so they must be bound again each time it is reopened.
    let (sockets, mut failures) = match std::mem::take(&mut listener.reserved) {
        none if none.is_empty() => reserve_all(&listener.listen, PeerAddress::reserve_known),
        reserved => (reserved, Vec::new()),
    };
    let mut missing = listener.listen.clone();
    for socket in sockets {
        let at = socket.at().clone();
        match listen(shared, port, socket) {
            Ok(task) => {
                listener.accept_tasks.push(task);
                missing.retain(|other| *other != at);
            }
            Err(why) => failures.push(why),
        }
    }
    let is_listening = listener.is_open();
    for at in missing {
        let retries = listen_when_possible(Arc::clone(shared), port, at, listener.generation);
        listener.accept_tasks.push(shared.acceptor.spawn(retries));
    }
    if !is_listening {
        failures.push(PortError::NoLearnerAddress);
        return Err(PortError::AllAddresses(failures));
    }
    failures.iter().for_each(|why| warn!("{why}"));
    Ok(())
}

/// Starts the accept task of a bound socket.
fn listen(shared: &Arc<LinksContext>, port: LinkPort, socket: Reserved) -> Result<AbortHandle, PortError> {
    let address = socket.at().to_string();
    let me = Arc::clone(shared);
    let greet = move |stream, from| {
        let me = Arc::clone(&me);
        async move { handle_connection(&me, port, stream, from).await }
    };
    shared.acceptor.open(socket, greet).map_err(|cause| PortError::Listen { address, cause })
}

/// Retries an address that could not be bound, for example because its name is new or has a new address.
async fn listen_when_possible(shared: Arc<LinksContext>, port: LinkPort, at: PeerAddress, generation: u64) {
    let host = at.host.as_deref().map(KnownHost::named);
    loop {
        if let Some(host) = &host {
            let _ = host.addresses(at.port).await;
        }
        {
            let mut listener = shared.listeners.of(port).lock();
            if listener.generation != generation {
                return;
            }
            if let Ok(task) = at.reserve_known().and_then(|socket| listen(&shared, port, socket)) {
                listener.accept_tasks.push(task);
                return info!(%at, ?port, "now listening for learners on this address");
            }
        }
        sleep(Duration::from_millis(NAME_RETRY_MS)).await;
    }
}

/// Sets the addresses that the port uses the next time it is opened. An open port is left alone, because a
/// change of the server line ends the role for which it was opened.
pub(crate) fn move_to(shared: &LinksContext, port: LinkPort, listen: Vec<PeerAddress>) {
    let mut listener = shared.listeners.of(port).lock();
    if listener.listen == listen {
        return;
    }
    listener.reserved.clear();
    listener.listen = listen;
    if port == LinkPort::Quorum {
        let (reserved, failures) = reserve_all(&listener.listen, PeerAddress::reserve_known);
        listener.reserved = reserved;
        failures.iter().for_each(|why| warn!("{why}; the server will try again when it becomes the leader"));
    }
}

/// A connection whose learner has introduced itself.
struct Greeting {
    conn: PeerConnection,
    who: PeerAuthStatus,
    first: Packet,
    server: ServerId,
}

/// Turns a connection into a link, once its learner has introduced itself and is admitted.
async fn handle_connection(shared: &Arc<LinksContext>, port: LinkPort, stream: TcpStream, from: SocketAddr) {
    let _ = stream.set_nodelay(shared.config.leader_nodelay);
    let limit = shared.config.handshake_timeout;
    let timed_out = || {
        let why =
            format!("the peer did not identify itself with an unused id within {} ms", limit.as_millis());
        shared.acceptor.log.closed(from, &why);
    };
    let Ok(greeting) = timeout(limit, greet(shared, port, stream, from)).await else { return timed_out() };
    let Some(mut greeting) = greeting else { return };
    let candidate = Candidate {
        server: greeting.server,
        from: from.ip(),
        token: LinkToken::of(&greeting.first),
        is_authenticated: greeting.conn.stream.has_peer_certificate()
            || matches!(greeting.who, PeerAuthStatus::Authenticated(_)),
    };
    let Some(admission) = gate::pass(shared, port, &mut greeting.conn, candidate, from).await else { return };
    match timeout(limit, wait_until_id_is_free(shared, candidate.server, from)).await {
        Ok(()) => admit(shared, greeting, candidate, admission, from),
        Err(_) => timed_out(),
    }
}

/// Performs the TLS and SASL handshakes, and reads the first packet. On failure, logs the reason and returns `None`.
async fn greet(
    shared: &LinksContext,
    port: LinkPort,
    stream: TcpStream,
    from: SocketAddr,
) -> Option<Greeting> {
    let log = &shared.acceptor.log;
    let refused = |refusal| log.refused(from, &refusal);
    let mut conn = shared.auth.encrypt_accepted(stream, from.ip()).await.map_err(refused).ok()?;
    let who = shared.auth.authenticate_peer(&mut conn).await.map_err(refused).ok()?;
    if who == PeerAuthStatus::Disconnected {
        log.handshake_abandoned(from, "the peer closed the connection");
        return None;
    }
    let (first, server) = read_first_packet(shared, port, &mut conn, &who, from).await?;
    Some(Greeting { conn, who, first, server })
}

/// Reads and validates a learner's first packet. On failure, logs the reason and returns `None`.
async fn read_first_packet(
    shared: &LinksContext,
    port: LinkPort,
    conn: &mut PeerConnection,
    who: &PeerAuthStatus,
    from: SocketAddr,
) -> Option<(Packet, ServerId)> {
    let packet = loop {
        match Packet::decode(&mut conn.read_buffer, LINK_FIRST_PACKET_BYTES) {
            Ok(Some(packet)) => break packet,
            Ok(None) => {
                if let Err(e) = conn.read_more().await {
                    shared.acceptor.log.handshake_abandoned(from, &describe_io_error(&e));
                    return None;
                }
            }
            Err(bad) => {
                shared.acceptor.log.malformed(from, &bad);
                return None;
            }
        }
    };
    if port == LinkPort::Observers && packet.kind == PacketKind::FollowerInfo {
        shared.acceptor.log.closed(
            from,
            "a follower connected to the observerMasterPort; followers must connect to the leader",
        );
        return None;
    }
    match validate_first_packet(shared, &packet, who) {
        Ok(server) => Some((packet, server)),
        Err(FirstPacketError::NoId) => {
            shared.gate.refuse(None, from.ip(), Standing::RefusedWithoutId);
            None
        }
        Err(FirstPacketError::Malformed(bad)) => {
            shared.acceptor.log.malformed(from, &bad);
            None
        }
        Err(FirstPacketError::InvalidId(why)) => {
            shared.acceptor.log.closed(from, &why);
            None
        }
        Err(FirstPacketError::Refused(refusal)) => {
            shared.acceptor.log.refused(from, &refusal);
            None
        }
    }
}

/// The reason why a learner's first packet is rejected.
enum FirstPacketError {
    Malformed(BadPacket),
    NoId,
    InvalidId(String),
    Refused(crate::auth::sasl::AuthRefusal),
}

/// Checks that `packet` is a valid first packet, and that the peer may use the server id in it.
fn validate_first_packet(
    shared: &LinksContext,
    packet: &Packet,
    who: &PeerAuthStatus,
) -> Result<ServerId, FirstPacketError> {
    if !matches!(packet.kind, PacketKind::FollowerInfo | PacketKind::ObserverInfo) {
        let bad = BadPacket::Form("the first packet is neither FOLLOWERINFO nor OBSERVERINFO");
        return Err(FirstPacketError::Malformed(bad));
    }
    let data = packet.data.as_ref().ok_or(FirstPacketError::NoId)?;
    let info = LearnerInfo::decode(data).map_err(FirstPacketError::Malformed)?;
    let server = info.server.ok_or(FirstPacketError::NoId)?;
    if server.0 < 0 {
        return Err(FirstPacketError::InvalidId(format!("{server} is not a valid member id")));
    }
    if server == shared.config.me {
        let why = format!(
            "the peer identifies itself as {server}, which is this server's id; two servers have \
                 the same myid"
        );
        return Err(FirstPacketError::InvalidId(why));
    }
    let ensembles = shared.ensembles.read().clone();
    shared.auth.authorize_server_id(who, server, &ensembles).map_err(FirstPacketError::Refused)?;
    Ok(server)
}

/// Registers the link of an admitted learner, and reports it and its first packet to the core loop.
fn admit(
    shared: &Arc<LinksContext>,
    greeting: Greeting,
    candidate: Candidate,
    admission: Admission,
    from: SocketAddr,
) {
    let Greeting { conn, who, first, server } = greeting;
    let from_text = match who {
        PeerAuthStatus::Authenticated(name) => format!("{from} as {}", name.escape_debug()),
        PeerAuthStatus::NotConfigured | PeerAuthStatus::Unauthenticated | PeerAuthStatus::Disconnected => {
            from.to_string()
        }
    };
    let link = shared.allocate_link_id();
    shared.register(link, Some(server), Some(from.ip()));
    gate::register(shared, link, candidate, admission);
    run_link(shared, link, conn, false, Some(from), || {
        shared.emit(LinkEvent::Accepted { link, from: from_text });
        if admission == Admission::Verified {
            shared.emit(LinkEvent::Verified { link });
        }
        shared.emit(LinkEvent::Packets { link, packets: vec![first], permit: InboxPermit::default() });
    });
}

/// Starts the sending and receiving tasks of a registered link.
///
/// `learns` is true if this member is the learner, that is, if it dialed the connection. `unknown_peer` is the
/// peer's address on an accepted connection, and is used to log malformed packets.
///
/// `announce` is called when the link is ready to send, but before anything is read from it. The code that
/// handles the announcement can therefore send packets and hang up immediately.
pub(crate) fn run_link(
    shared: &Arc<LinksContext>,
    link: super::LinkId,
    conn: PeerConnection,
    learns: bool,
    unknown_peer: Option<SocketAddr>,
    announce: impl FnOnce(),
) {
    let found = shared.links.lock().get(&link).map(|l| (Arc::clone(&l.outbox), l.member));
    // The link was hung up while it was connecting, so just drop the connection.
    let Some((outbox, member)) = found else { return };
    let (reading, writing): (super::receive::LinkReadHalf, super::sender::LinkWriteHalf) = match conn.stream {
        PeerStream::Plain(stream) => {
            let (reading, writing) = stream.into_split();
            (Box::new(reading), Box::new(writing))
        }
        PeerStream::Tls(stream) => {
            let (reading, writing) = tokio::io::split(stream);
            (Box::new(reading), Box::new(writing))
        }
    };
    // The bandwidth limit applies only to data that this member sends to a learner in the other site.
    let crosses = !learns && member.is_some_and(|member| shared.config.other_site.contains(&member));
    let writing = match shared.bandwidth.clone().filter(|_| crosses) {
        Some(bandwidth) => Box::new(RateLimitedWriter::new(writing, bandwidth)),
        None => writing,
    };
    let timer = Arc::new(KeepAliveTimer::start());
    outbox.connected(writing, Idleness::new(Arc::clone(&timer)));
    announce();
    let is_native = Arc::new(AtomicBool::new(false));
    let sending = shared.acceptor.spawn(send::run(
        Arc::clone(shared),
        link,
        outbox,
        crosses && shared.bandwidth.is_some(),
        Arc::clone(&is_native),
        timer,
    ));
    shared.attach_task(link, sending);
    let me = Arc::clone(shared);
    let inbox = conn.read_buffer;
    let receiving = shared.acceptor.spawn(async move {
        let why = Receiver::new(reading, inbox, learns, is_native).run(&me, link).await;
        if let (LinkError::Malformed(bad), Some(from)) = (&why, unknown_peer) {
            me.acceptor.log.malformed(from, bad);
        }
        me.close_link(link, why);
    });
    shared.attach_task(link, receiving);
}

/// Keeps two servers with the same id from replacing each other's link in turn.
///
/// The leader replaces a learner's link when the same id connects again, because the old link is normally dead.
/// A learner has only one link at a time, so if the old link keeps delivering packets, there are two servers.
/// The second one is left waiting until its handshake times out. Closing it would make it retry immediately.
///
/// Completes when no link from another address is active under the id `server`.
pub(super) async fn wait_until_id_is_free(shared: &LinksContext, server: ServerId, from: SocketAddr) {
    let silence = Duration::from_millis(SAME_ID_SILENCE_MS);
    let mut last_events = None;
    let mut last_active = Instant::now();
    // Packets that were already in flight do not show that there is a second server.
    let mut warn_after = Some(last_active + silence / 4);
    while let Some((holder, events)) = holder_of(shared, server, from.ip()) {
        if last_events.replace(events) != Some(events) {
            last_active = Instant::now();
            if warn_after.take_if(|after| *after <= last_active).is_some() {
                shared.acceptor.log.same_id(server, holder, from.ip());
            }
        } else if last_active.elapsed() >= silence {
            return;
        }
        sleep(Duration::from_millis(SAME_ID_POLL_MS)).await;
    }
}

/// Returns the address and the event count of an accepted link of `server` that does not come from `except`.
fn holder_of(shared: &LinksContext, server: ServerId, except: IpAddr) -> Option<(IpAddr, u64)> {
    let links = shared.links.lock();
    let mut open = links.values().filter(|link| link.member == Some(server) && !link.outbox.was_hung_up());
    open.find_map(|link| Some((link.accepted_from.filter(|ip| *ip != except)?, link.events)))
}
