//! Handles incoming connections on the election port.
//!
//! After the TLS handshake, if there is one, the connecting server sends its id and addresses and then
//! authenticates with SASL if that is configured. The id and addresses are not used before authentication has
//! succeeded.
//!
//! # Invariants
//!
//! * The number of concurrent handshakes and the duration of each are limited.
//! * A connection is closed, and the reason logged, if its server id is negative, is this member's own id, or
//!   belongs to a different host than the one that authenticated.

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Buf as _;
use tokio::net::TcpStream;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tracing::{error, info, warn};

use super::ElectionContext;
use super::address_book::verified_addresses;
use super::inquiry::{self, InquiryError};
use super::{dial, notifications};
use crate::limits::NAME_PATIENCE_MS;
use crate::net::peering::listen::{PeerAddress, Reserved, reserve_all};
use crate::net::peering::{PeerAuthStatus, PeerConnection, PortError, call_back, describe_io_error};
use crate::os::local_peer::LocalPeer;
use crate::peer_proto::{InitialDecoded, InitialMessage};
use crate::types::ServerId;
use crate::zab::dialling::Incoming;

/// Delay between two attempts to bind the election port, in milliseconds, as in ZooKeeper's
/// `QuorumCnxManager.Listener`.
const ELECTION_BIND_PAUSE_MS: u64 = 1000;

/// The wildcard id sent by observers from before ZooKeeper 3.5, which have no id of their own.
const WILDCARD_OBSERVER_ID: ServerId = ServerId(i64::MAX);

/// Binds all addresses in `listen`, making up to `most` attempts (unlimited if `None`) and sleeping between
/// them.
///
/// The last attempt succeeds if at least one address is bound. The addresses that failed are logged.
pub(crate) fn bind(listen: &[PeerAddress], most: Option<u32>) -> Result<Vec<Reserved>, PortError> {
    if listen.is_empty() {
        return Err(PortError::NoServerLine);
    }
    let mut tries = 0u32;
    loop {
        let (bound, failures) = reserve_all(listen, PeerAddress::reserve);
        tries += 1;
        let last = most.is_some_and(|most| tries >= most.max(1));
        if failures.is_empty() || (last && !bound.is_empty()) {
            failures.iter().for_each(|why| warn!("{why}"));
            return Ok(bound);
        }
        if last {
            return Err(PortError::AllAddresses(failures));
        }
        failures.iter().for_each(|why| warn!("{why}; trying again"));
        std::thread::sleep(Duration::from_millis(ELECTION_BIND_PAUSE_MS));
    }
}

/// Starts accepting connections on a bound socket.
pub(crate) fn open(shared: &Arc<ElectionContext>, socket: Reserved) -> Result<(), PortError> {
    let at = socket.at().clone();
    let me = Arc::clone(shared);
    let greet = move |stream, from| {
        let me = Arc::clone(&me);
        async move { handle_connection(&me, stream, from).await }
    };
    let task = shared
        .acceptor
        .open(socket, greet)
        .map_err(|cause| PortError::Listen { address: at.to_string(), cause })?;
    shared.accept_tasks.lock().insert(at, task);
    Ok(())
}

/// Changes the set of listening addresses to `listen`. New addresses are bound before old ones are closed, so
/// that a failure leaves the port reachable.
pub(crate) async fn move_to(shared: Arc<ElectionContext>, listen: Vec<PeerAddress>) {
    let _in_turn = shared.rebind_lock.lock().await;
    let new: Vec<PeerAddress> = {
        let open = shared.accept_tasks.lock();
        listen.iter().filter(|at| !open.contains_key(at)).cloned().collect()
    };
    if !new.is_empty() {
        let tries = shared.config.bind_tries;
        let replaces_all = new.len() == listen.len();
        let bound = spawn_blocking(move || bind(&new, tries)).await;
        let opened = bound.map_err(PortError::Task).and_then(|bound| {
            let bound = bound?;
            if replaces_all {
                shared.loopback.set_sockets(&bound);
            }
            bound.into_iter().try_for_each(|socket| {
                info!(at = %socket.at(), "election: listening on the address from the new configuration");
                open(&shared, socket)
            })
        });
        if let Err(why) = opened {
            return error!("{why}; the election port keeps its previous addresses");
        }
    }
    shared.accept_tasks.lock().retain(|at, task| {
        let stays = listen.contains(at);
        if !stays {
            task.abort();
        }
        stays
    });
}

/// Performs the TLS and election handshakes on an accepted connection.
async fn handle_connection(shared: &Arc<ElectionContext>, stream: TcpStream, from: SocketAddr) {
    notifications::set_socket_options(&stream, &shared.config);
    let local_peer = LocalPeer::of(&stream);
    let conn = match shared.auth.encrypt_accepted(stream, from.ip()).await {
        Ok(conn) => conn,
        Err(refusal) => return shared.acceptor.log.refused(from, &refusal),
    };
    match timeout(shared.config.handshake_timeout, handshake(shared, conn, from, local_peer)).await {
        Ok(()) => {}
        Err(_) => {
            let why = format!(
                "the peer did not identify itself within {} ms",
                shared.config.handshake_timeout.as_millis()
            );
            shared.acceptor.log.closed(from, &why);
        }
    }
}

/// Reads the initial message, authenticates the peer and validates its server id. Then keeps the connection
/// or calls the peer back.
async fn handshake(
    shared: &Arc<ElectionContext>,
    mut conn: PeerConnection,
    from: SocketAddr,
    local_peer: Option<LocalPeer>,
) {
    let initial = loop {
        match InitialMessage::decode(&conn.read_buffer) {
            Ok(InitialDecoded::Initial(initial, used)) => {
                conn.read_buffer.advance(used);
                break initial;
            }
            Ok(InitialDecoded::Incomplete(_)) => {
                if let Err(e) = conn.read_more().await {
                    return shared.acceptor.log.handshake_abandoned(from, &describe_io_error(&e));
                }
            }
            // A console inquiry starts with bytes that are deliberately not a valid initial message.
            Err(_) if conn.read_buffer.starts_with(inquiry::MAGIC) => {
                return serve_inquiry(shared, conn, from, local_peer).await;
            }
            Err(_) if conn.read_buffer.starts_with(call_back::MAGIC) => {
                return serve_call_back(shared, conn, from).await;
            }
            Err(bad) => return shared.acceptor.log.malformed(from, &bad),
        }
    };
    let who = match shared.auth.authenticate_peer(&mut conn).await {
        Ok(who) => who,
        Err(refusal) => return shared.acceptor.log.refused(from, &refusal),
    };
    let server = initial.server;
    if let Err(refusal) = shared.auth.authorize_server_id(&who, server, &shared.book.ensembles()) {
        return shared.acceptor.log.refused(from, &refusal);
    }
    if server == WILDCARD_OBSERVER_ID {
        let why = "the peer is an observer from before ZooKeeper 3.5 that has no id; give it a myid file and \
             a server line";
        return shared.acceptor.log.closed(from, why);
    }
    if server.0 < 0 {
        return shared.acceptor.log.closed(from, &format!("{server} is not a valid member id"));
    }
    if server == shared.config.me {
        let why = format!(
            "the peer identifies itself as {server}, which is this server's id; two servers have \
                 the same myid"
        );
        return shared.acceptor.log.closed(from, &why);
    }
    admit(shared, conn, initial, &who, from).await;
}

/// Records the addresses that an authenticated peer has announced, and keeps the connection or calls back.
async fn admit(
    shared: &Arc<ElectionContext>,
    conn: PeerConnection,
    initial: InitialMessage,
    who: &PeerAuthStatus,
    from: SocketAddr,
) {
    let server = initial.server;
    let book = &shared.book;
    let configured = book.configured(server);
    let mut verifying = pin!(verified_addresses(initial.addresses, &configured, from.ip()));
    let said = match timeout(Duration::from_millis(NAME_PATIENCE_MS), &mut verifying).await {
        Ok(said) => said,
        Err(_) if configured.is_empty() => verifying.await,
        Err(_) => {
            // The member has configured addresses, so the election need not wait for DNS.
            keep_or_call_back(shared, conn, server, who, from);
            let said = verifying.await;
            shared.peers.announce(server, said, |id| book.knows(id));
            return;
        }
    };
    if !book.knows(server) {
        info!(%from, %server, "a server that is not in the configuration has connected; it may be about to join");
    }
    if !shared.peers.announce(server, said, |id| book.knows(id)) {
        return shared
            .acceptor
            .log
            .closed(from, "too many servers that are not in the configuration are connected");
    }
    keep_or_call_back(shared, conn, server, who, from);
}

/// Serves a console inquiry and logs a failure.
async fn serve_inquiry(
    shared: &ElectionContext,
    mut conn: PeerConnection,
    from: SocketAddr,
    local_peer: Option<LocalPeer>,
) {
    let Some(inquiries) = shared.inquiries.get() else {
        // Inquiries are not enabled yet. Acknowledge anyway, because the asking member would otherwise
        // conclude that this member runs a release that does not support them.
        let _ = conn.write(inquiry::MAGIC).await;
        return;
    };
    let log = &shared.acceptor.log;
    match inquiries.serve(conn, local_peer, &shared.book.ensembles()).await {
        Ok(()) => {}
        Err(InquiryError::Refused(refusal)) => log.refused(from, &refusal),
        Err(e @ InquiryError::NoMember) => log.closed(from, &e.to_string()),
        Err(e) => log.handshake_abandoned(from, &e.to_string()),
    }
}

async fn serve_call_back(shared: &ElectionContext, conn: PeerConnection, from: SocketAddr) {
    let active = shared.book.ensembles().into_iter().next();
    if let Err(e) = shared.auth.call_backs.answer(conn, shared.config.me, active.as_deref()).await {
        shared.acceptor.log.handshake_abandoned(from, &describe_io_error(&e));
    }
}

/// Keeps the connection of an authenticated member, or calls the member back.
fn keep_or_call_back(
    shared: &Arc<ElectionContext>,
    conn: PeerConnection,
    server: ServerId,
    who: &PeerAuthStatus,
    from: SocketAddr,
) {
    if let Some(first) = shared.peers.record_caller(server, from.ip()) {
        shared.acceptor.log.same_id(server, first, from.ip());
    }
    match shared.peers.incoming(server) {
        Incoming::Keep if *who == PeerAuthStatus::Disconnected => {
            shared.acceptor.log.handshake_abandoned(from, "the peer closed the connection")
        }
        Incoming::Keep => notifications::begin(shared, server, conn, from, None),
        Incoming::CallBack => {
            drop(conn);
            dial::begin_if_needed(shared, server);
        }
    }
}
