//! Accepts learners on the quorum port, and observers on the observer port.
//!
//! # Invariants
//!
//! * The quorum port is open only while this member is leading, and the observer port only while it is
//!   following.
//! * The first packet must be a small FOLLOWERINFO or OBSERVERINFO. The core loop learns of the connection
//!   only after that packet is complete and the server id in it has been validated.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use tokio::net::TcpStream;
use tokio::time::timeout;
use tracing::{error, info, warn};

use super::bandwidth::Limited;
use super::receive::{Ended, Receiver};
use super::types::{Charge, LinkEvent};
use super::{Port, Shared, send};
use crate::limits::LINK_FIRST_PACKET_BYTES;
use crate::net::peering::listen::{PeerAddress, Reserved, reserve_all};
use crate::net::peering::{Conn, Who, ended};
use crate::peer::{BadPacket, LearnerInfo, Packet, PacketKind};
use crate::tls::quorum::PeerStream;

/// Binds the addresses in `listen`. Fails if none of them can be bound. Otherwise, failures are only logged.
pub fn reserve(listen: &[PeerAddress]) -> Result<Vec<Reserved>, String> {
    let (reserved, mut failures) = reserve_all(listen);
    if reserved.is_empty() {
        failures.push("config: this server cannot listen for learners".to_owned());
        return Err(failures.join("; "));
    }
    failures.iter().for_each(|why| warn!("{why}"));
    Ok(reserved)
}

/// Opens the port if `wanted` is true, and closes it otherwise.
pub fn open(shared: &Arc<Shared>, port: Port, wanted: bool) -> Result<(), String> {
    let mut listener = shared.listeners.of(port).lock();
    if !wanted {
        listener.open.drain(..).for_each(|task| task.abort());
        return Ok(());
    }
    if !listener.open.is_empty() {
        return Ok(());
    }
    // Closing a port releases its sockets, so they must be bound again each time it is reopened.
    let sockets = match std::mem::take(&mut listener.reserved) {
        none if none.is_empty() => reserve(&listener.listen)?,
        reserved => reserved,
    };
    let mut failures = Vec::new();
    for socket in sockets {
        let at = socket.at().clone();
        let me = Arc::clone(shared);
        let greet = move |stream, from| {
            let me = Arc::clone(&me);
            async move { incoming(&me, port, stream, from).await }
        };
        match shared.acceptor.open(socket, greet) {
            Ok(task) => listener.open.push(task),
            Err(e) => failures.push(format!("cannot listen on {at}: {e}")),
        }
    }
    if listener.open.is_empty() {
        return Err(failures.join("; "));
    }
    failures.iter().for_each(|why| warn!("{why}"));
    Ok(())
}

/// Sets the addresses that the port uses the next time it is opened. An open port is left alone, because a
/// change of the server line ends the role for which it was opened.
pub fn move_to(shared: &Shared, port: Port, listen: Vec<PeerAddress>) {
    let mut listener = shared.listeners.of(port).lock();
    if listener.listen == listen {
        return;
    }
    listener.reserved.clear();
    listener.listen = listen;
    if port == Port::Quorum {
        match reserve(&listener.listen) {
            Ok(reserved) => listener.reserved = reserved,
            Err(why) => error!("{why}; the server will try again when it becomes the leader"),
        }
    }
}

/// Performs the TLS and SASL handshakes and reads the first packet, all within one timeout. On success the
/// connection becomes a link.
async fn incoming(shared: &Arc<Shared>, port: Port, stream: TcpStream, from: SocketAddr) {
    let _ = stream.set_nodelay(shared.config.leader_nodelay);
    let greeting = async {
        let mut conn = match shared.auth.encrypt_accepted(stream, from.ip()).await {
            Ok(conn) => conn,
            Err(refusal) => return shared.acceptor.complaints.refused(from, &refusal),
        };
        let who = match shared.auth.admit(&mut conn).await {
            Ok(Who::Left) => return shared.acceptor.complaints.left(from, "the peer closed the connection"),
            Ok(who) => who,
            Err(refusal) => return shared.acceptor.complaints.refused(from, &refusal),
        };
        if let Some(first) = first(shared, port, &mut conn, &who, from).await {
            admit(shared, conn, &who, first, from);
        }
    };
    if timeout(shared.config.greeting, greeting).await.is_err() {
        let why = format!("the peer did not identify itself within {} ms", shared.config.greeting.as_millis());
        shared.acceptor.complaints.closed(from, &why);
    }
}

/// Reads and validates a learner's first packet. On failure, logs the reason and returns `None`.
async fn first(shared: &Shared, port: Port, conn: &mut Conn, who: &Who, from: SocketAddr) -> Option<Packet> {
    let packet = loop {
        match Packet::decode(&mut conn.inbox, LINK_FIRST_PACKET_BYTES) {
            Ok(Some(packet)) => break packet,
            Ok(None) => {
                if let Err(e) = conn.more().await {
                    shared.acceptor.complaints.left(from, &ended(&e));
                    return None;
                }
            }
            Err(bad) => {
                shared.acceptor.complaints.garbage(from, &bad);
                return None;
            }
        }
    };
    if port == Port::Observers && packet.kind == PacketKind::FollowerInfo {
        shared.acceptor.complaints.closed(from, "a follower connected to the observerMasterPort; followers must connect to the leader");
        return None;
    }
    match who_it_is(shared, &packet, who) {
        Ok(()) => Some(packet),
        Err(Objection::Garbage(bad)) => {
            shared.acceptor.complaints.garbage(from, &bad);
            None
        }
        Err(Objection::Closed(why)) => {
            shared.acceptor.complaints.closed(from, &why);
            None
        }
        Err(Objection::Refused(refusal)) => {
            shared.acceptor.complaints.refused(from, &refusal);
            None
        }
    }
}

/// The reason why a learner's first packet is rejected.
enum Objection {
    Garbage(BadPacket),
    Closed(String),
    Refused(crate::auth::sasl::Refusal),
}

/// Checks that `packet` is a valid first packet, and that the peer may use the server id in it.
fn who_it_is(shared: &Shared, packet: &Packet, who: &Who) -> Result<(), Objection> {
    if !matches!(packet.kind, PacketKind::FollowerInfo | PacketKind::ObserverInfo) {
        let bad = BadPacket::Form("the first packet is neither FOLLOWERINFO nor OBSERVERINFO");
        return Err(Objection::Garbage(bad));
    }
    let Some(data) = &packet.data else { return Ok(()) };
    let info = LearnerInfo::decode(data).map_err(Objection::Garbage)?;
    let Some(server) = info.server else { return Ok(()) };
    if server.0 < 0 {
        return Err(Objection::Closed(format!("{server} is not a valid member id")));
    }
    if server == shared.config.me {
        let why =
            format!("the peer identifies itself as {server}, which is this server's id; two servers have \
                 the same myid");
        return Err(Objection::Closed(why));
    }
    let ensembles = shared.ensembles.read().clone();
    shared.auth.speaks_for(who, server, &ensembles).map_err(Objection::Refused)?;
    let id = u64::try_from(server.0).unwrap_or_default();
    if !ensembles.iter().any(|e| e.members.contains_key(&id)) {
        info!(%server, "a learner that is not in the configuration has connected; it has no vote");
    }
    Ok(())
}

/// Turns a validated connection into a link, and reports the link and its first packet to the core loop.
fn admit(shared: &Arc<Shared>, conn: Conn, who: &Who, first: Packet, from: SocketAddr) {
    let link = shared.number();
    let from_text = match who {
        Who::Proven(name) => format!("{from} as {}", name.escape_debug()),
        Who::Unasked | Who::Unproven | Who::Left => from.to_string(),
    };
    let said = first.data.as_ref().and_then(|data| LearnerInfo::decode(data).ok());
    shared.enter(link, said.and_then(|info| info.server), true);
    run_link(shared, link, conn, false, Some(from), || {
        shared.tell(LinkEvent::Accepted { link, from: from_text });
        shared.tell(LinkEvent::Packets { link, packets: vec![first], charge: Charge::default() });
    });
}

/// Starts the sending and receiving tasks of a registered link.
///
/// `learns` is true if this member is the learner, that is, if it dialled the connection. `stranger` is the
/// peer's address on an accepted connection, and is used to log malformed packets.
///
/// `announce` is called when the link is ready to send, but before anything is read from it. The receiver of
/// the announcement can therefore send packets and hang up immediately.
pub fn run_link(
    shared: &Arc<Shared>,
    link: super::LinkId,
    conn: Conn,
    learns: bool,
    stranger: Option<SocketAddr>,
    announce: impl FnOnce(),
) {
    let found = shared.links.lock().get(&link).map(|l| (Arc::clone(&l.outbox), l.member));
    // The link was hung up while it was connecting, so just drop the connection.
    let Some((outbox, member)) = found else { return };
    let (reading, writing): (super::receive::Half, send::Half) = match conn.stream {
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
    outbox.connected(match shared.bandwidth.clone().filter(|_| crosses) {
        Some(bandwidth) => Box::new(Limited::new(writing, bandwidth)),
        None => writing,
    });
    announce();
    let is_native = Arc::new(AtomicBool::new(false));
    let sending = shared.acceptor.spawn(send::run(
        Arc::clone(shared),
        link,
        outbox,
        crosses && shared.bandwidth.is_some(),
        Arc::clone(&is_native),
    ));
    shared.belongs(link, sending);
    let me = Arc::clone(shared);
    let inbox = conn.inbox;
    let receiving = shared.acceptor.spawn(async move {
        let why = match Receiver::new(reading, inbox, learns, is_native).run(&me, link).await {
            Ended::Other(why) => why,
            Ended::Bad(bad) => {
                if let Some(from) = stranger {
                    me.acceptor.complaints.garbage(from, &bad);
                }
                bad.to_string()
            }
        };
        me.over(link, why);
    });
    shared.belongs(link, receiving);
}
