//! Implements [`Service`] for [`Front`]: processes the frames that arrive on client connections, and provides
//! the replies to send.
//!
//! The per-client limits are applied in the sibling module `turns`.
//!
//! # Invariants
//!
//! * Reads are answered here, on the connection's own thread. All other requests go to the core in the order
//!   in which they arrived, in one batch per read from the socket.
//! * If authentication is required, an unauthenticated client takes a slot in `UnauthenticatedSessions`
//!   before its session is requested from the core.
//! * The server stops reading from a connection that has requests in flight while the outstanding requests of
//!   all clients exceed either this server's share of `globalOutstandingLimit` or
//!   [`OUTSTANDING_BYTES`](crate::limits::OUTSTANDING_BYTES).

use std::cell::Cell;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::runtime::Handle;

use super::super::handshakes;
use super::Front;
use crate::admin::{Word, WordResponse};
use crate::auth::sasl::AuthRefusal;
use crate::error::Code;
use crate::limits::READ_SAMPLE;
use crate::net::{
    ClientEndpoint, CloseReason, ConnectKind, FirstBytes, Flow, FrameOutcome, NetEvent, OutputStatus,
    Service, TaskWaker, WordAnswer,
};
use crate::os::{clock, entropy};
use crate::proto::ConnectRequest;
use crate::replica::{
    Accepted, Conn, ConnPhase, Input, Shared, accept, meets_auth_requirement, note_refusal, prepare,
    without_sasl,
};
use crate::server::auth::logins::SaslRequest;
use crate::server::auth::unauthenticated::UnauthenticatedSessions;
use crate::server::clients::fair_share::executor::OverLimitExecutor;
use crate::server::runtime::CoreMessage;
use crate::server::telemetry::audit::Auditor;
use crate::server::telemetry::source::WordSource;
use crate::tls::X509Identity;
use crate::types::{ConnId, Now};

thread_local! {
    static FRAMES: Cell<u32> = const { Cell::new(0) };
    /// The allocation of the previous batch, kept for reuse by the next one.
    static BATCH: Cell<Vec<CoreMessage>> = const { Cell::new(Vec::new()) };
}

/// Counts a frame, and returns true for one in every [`READ_SAMPLE`] frames on this thread.
#[inline]
fn next_frame_is_sampled() -> bool {
    FRAMES.with(|count| {
        let next = (count.get() + 1) % READ_SAMPLE;
        count.set(next);
        next == 0
    })
}

impl Front {
    /// Returns the audit log if auditing is required. Messages for the core then have to be submitted through
    /// it.
    #[inline]
    fn required_audit(&self) -> Option<&Auditor> {
        self.audit_hold.as_ref().and(self.audit.as_ref())
    }

    /// Returns the shared state if this server is an ensemble member, which needs a lease to send to its
    /// clients. Returns `None` on a standalone server, which can therefore skip reading the clock.
    #[inline]
    fn shared_if_leased(&self) -> Option<&Shared> {
        self.serving.get().filter(|serving| serving.ensemble.is_some()).map(|serving| &*serving.shared)
    }

    /// Answers a four-letter word, and records it as an administrative action if it changes something.
    fn audited_word(&self, conn: &Conn, word: Word, answer: impl FnOnce() -> WordResponse) -> WordResponse {
        let changes_state = matches!(word, Word::Crst | Word::Srst | Word::Stmk);
        let Some(audit) = self.audit().filter(|_| changes_state) else { return answer() };
        let address = Some(conn.peer.ip());
        let code = if !self.words.allows(word) {
            Code::NoAuth
        } else if let Err(why) = audit.begin_admin(None, address, word.name(), "four-letter word") {
            return WordResponse {
                text: format!("{} is not executed because {why}.\n", word.name()),
                permit: None,
            };
        } else if word.needs_serving() && self.serving().is_none() {
            Code::SystemError
        } else {
            Code::Ok
        };
        let answer = answer();
        audit.admin(None, address, word.name(), code, "four-letter word");
        answer
    }

    /// Consults the connection throttle, and returns whether it admits this connect request.
    fn throttle_admits(&self, body: &[u8], now: Now) -> bool {
        let Some(throttle) = &self.throttle else {
            self.count(NetEvent::Admitted { deficit: 0 });
            return true;
        };
        // The throttle has different weights for local sessions, global sessions and resumed sessions.
        let kind = match ConnectRequest::decode(body).map(|r| r.session_id) {
            Ok(0) | Err(_) if self.local_sessions => ConnectKind::Local,
            Ok(0) | Err(_) => ConnectKind::Global,
            Ok(_) => ConnectKind::Renew,
        };
        let mut throttle = throttle.lock();
        let passes = throttle.admit(kind, now.mono, entropy::fraction());
        if passes {
            self.count(NetEvent::Admitted { deficit: throttle.deficit() });
        }
        passes
    }

    /// Processes one frame without applying per-client limits. The frame is answered immediately, added to
    /// `batch` for the core, or passed to the SASL authenticator.
    #[inline]
    pub(super) fn dispatch(
        &self,
        conn: &Arc<Conn>,
        body: &[u8],
        now: Now,
        batch: &mut Vec<CoreMessage>,
    ) -> FrameOutcome {
        let Some(serving) = self.serving_for(conn) else {
            return FrameOutcome::Close(CloseReason::NotServing);
        };
        // A large listing is encoded in several steps, and other connections get to run between them.
        if !prepare(&serving.shared, conn, body) {
            return FrameOutcome::Deferred;
        }
        // `None` means that no budget is configured, and `Some(None)` that the budget has no room for this
        // request.
        let guard = match self.large_request_budget.as_ref().map(|large| large.reserve(body.len())) {
            Some(None) => {
                self.count(NetEvent::LargeRejected);
                return FrameOutcome::Close(CloseReason::LargeRequests);
            }
            guard => guard.flatten(),
        };
        self.metrics.stats.packets_received.inc();
        self.metrics.bytes_received_count.add(body.len() as u64 + 4);
        let accepted = match &self.unauthenticated {
            Some(unauthenticated) if !meets_auth_requirement(&serving.shared, conn) => {
                self.accept_unauthenticated(unauthenticated, &serving.shared, conn, body, now)
            }
            _ => self.accept_timed(&serving.shared, conn, body, now),
        };
        match accepted {
            Accepted::Answered => FrameOutcome::Accepted,
            Accepted::ToCore(input) => {
                if batch.capacity() == 0 {
                    *batch = BATCH.take();
                }
                batch.push(CoreMessage::Input(input));
                // Send the reservation to the core as well, so that it is not released while the request is
                // still queued.
                batch.extend(guard.map(|guard| CoreMessage::Large(Arc::clone(conn), guard)));
                FrameOutcome::Accepted
            }
            Accepted::Sasl { xid, token } => {
                let (shared, core) = (Arc::clone(&serving.shared), Arc::clone(&serving.core));
                let conn = Arc::clone(conn);
                match &self.logins {
                    Some(logins) => {
                        logins.process_token(SaslRequest { shared, core, conn, xid, bytes: token })
                    }
                    None => without_sasl(&conn, xid),
                }
                FrameOutcome::Accepted
            }
            Accepted::Close(why) => FrameOutcome::Close(CloseReason::Malformed(why)),
            Accepted::FlushAndClose => FrameOutcome::Close(CloseReason::Answered),
        }
    }

    /// Returns whether the next request of a connection has to wait for a reason other than a per-client
    /// limit.
    #[inline]
    pub(super) fn must_hold(&self, conn: &Conn) -> bool {
        match conn.phase() {
            ConnPhase::Connecting | ConnPhase::Closed => true,
            ConnPhase::Fresh => false,
            ConnPhase::Established if conn.is_logging_in() || conn.awaits_long_answer() => true,
            ConnPhase::Established => {
                let limit = || self.outstanding_limit.load(Relaxed);
                // A connection with nothing in flight may always send one request, so that an overloaded
                // server does not starve any client.
                conn.in_flight() > 0 && self.running().is_some_and(|s| s.shared.is_full(limit()))
            }
        }
    }

    /// Accepts a frame. On an ensemble member, a sample of the reads is timed for the
    /// `read_final_proc_time_ms` metric.
    #[inline]
    fn accept_timed(&self, shared: &Arc<Shared>, conn: &Arc<Conn>, body: &[u8], now: Now) -> Accepted {
        if self.ensemble_status().is_none() || !next_frame_is_sampled() {
            return accept(shared, conn, body, now.mono, now, false);
        }
        let begun = clock::mono();
        let accepted = accept(shared, conn, body, now.mono, now, false);
        if matches!(accepted, Accepted::Answered) {
            let millis = i64::try_from(clock::mono().since(begun).as_millis()).unwrap_or(i64::MAX);
            self.metrics.read_final_proc_time_ms.record_many(millis, READ_SAMPLE as usize);
        }
        accepted
    }

    /// Accepts a frame from a client that has not authenticated yet, on a server that requires
    /// authentication.
    fn accept_unauthenticated(
        &self,
        unauthenticated: &UnauthenticatedSessions,
        shared: &Arc<Shared>,
        conn: &Arc<Conn>,
        body: &[u8],
        now: Now,
    ) -> Accepted {
        let bytes = body.len() + 4;
        let place = match conn.phase() {
            ConnPhase::Fresh => unauthenticated.acquire_slot(conn, bytes),
            _ => unauthenticated.received(conn, bytes),
        };
        if let Err(refusal) = place {
            note_refusal(shared, conn, "", &refusal);
            return Accepted::FlushAndClose;
        }
        let accepted = accept(shared, conn, body, now.mono, now, false);
        // The client may be authenticated by now, for example if this frame was an addauth request.
        if meets_auth_requirement(shared, conn) {
            unauthenticated.authenticated(conn);
        }
        accepted
    }
}

impl Service for Front {
    type Client = Conn;
    type Batch = Vec<CoreMessage>;

    fn now(&self) -> Now {
        clock::now()
    }

    fn open(&self, id: ConnId, peer: ClientEndpoint, waker: &Arc<TaskWaker>) -> Arc<Conn> {
        let address = SocketAddr::new(peer.ip, peer.port);
        let now = clock::now();
        let conn = Conn::new(id, address, peer.secure, now, waker.clone());
        if let Some(unauthenticated) = &self.unauthenticated {
            unauthenticated.accepted(&conn, now.mono);
        }
        conn
    }

    fn tls_established(&self, conn: &Arc<Conn>, identity: Option<&X509Identity>) {
        handshakes::secured(self, conn, identity);
    }

    fn tls_refused(&self, peer: ClientEndpoint, refusal: &AuthRefusal) {
        handshakes::refused(self, peer, refusal);
    }

    fn first_bytes(&self, bytes: [u8; 4]) -> FirstBytes {
        match Word::parse(bytes) {
            Some(word) => FirstBytes::Word(self.words.argument_len(word)),
            None => FirstBytes::Length,
        }
    }

    fn answer_word(&self, conn: &Arc<Conn>, word: [u8; 4], argument: &[u8]) -> WordAnswer {
        let Some(word) = Word::parse(word) else { return WordAnswer::default() };
        self.metrics.stats.packets_received.inc();
        let source = WordSource::new(self, conn);
        let answer =
            self.audited_word(conn, word, || self.words.answer(word, argument, &source, clock::mono()));
        WordAnswer {
            bytes: answer.text.into_bytes(),
            guard: answer.permit.map(|permit| Box::new(permit) as Box<dyn Send>),
        }
    }

    fn is_serving(&self) -> bool {
        self.serving().is_some() && !self.is_draining()
    }

    fn connect(&self, conn: &Arc<Conn>, body: &[u8], now: Now, batch: &mut Vec<CoreMessage>) -> FrameOutcome {
        if !self.throttle_admits(body, now) {
            return FrameOutcome::Close(CloseReason::Throttled);
        }
        if self.fair_share.is_on() && !self.admit_connection(conn, now) {
            return FrameOutcome::Close(CloseReason::Throttled);
        }
        self.dispatch(conn, body, now, batch)
    }

    #[inline]
    fn request(&self, conn: &Arc<Conn>, body: &[u8], now: Now, batch: &mut Vec<CoreMessage>) -> FrameOutcome {
        // This connection has spent a lot of time on ACL checks, so let other connections run first.
        if conn.renew_spent_acl_budget() {
            return FrameOutcome::Deferred;
        }
        if self.fair_share.is_on() {
            return self.dispatch_with_limits(conn, body, now, batch);
        }
        self.dispatch(conn, body, now, batch)
    }

    fn submit(&self, mut batch: Vec<CoreMessage>) {
        if let Some(serving) = self.running() {
            if let Some(audit) = self.required_audit() {
                return audit.submit(batch, &serving.core);
            }
            match &serving.fast_path {
                // The fast path may run the core loop on this thread, which must not happen on the
                // low-priority over-limit thread.
                Some(short) if batch.len() == 1 && !OverLimitExecutor::is_current() => {
                    batch.drain(..).for_each(|message| short.submit(message))
                }
                _ => drop(serving.core.push_all(&mut batch)),
            }
        }
        if batch.capacity() > 0 {
            batch.clear();
            BATCH.set(batch);
        }
    }

    #[inline]
    fn flow(&self, conn: &Conn) -> Flow {
        let hold = self.must_hold(conn)
            || self.fair_share.is_on()
                && self.fair_share.existing_client(conn.id).is_some_and(|c| c.is_full());
        if hold { Flow::Hold } else { Flow::Read }
    }

    #[inline]
    fn is_over_limit(&self, conn: &Conn) -> bool {
        self.fair_share.is_on()
            && self.fair_share.existing_client(conn.id).is_some_and(|client| client.has_waiting())
    }

    #[inline]
    fn target_runtime(&self, conn: &Conn) -> Option<Handle> {
        self.fair_share.executor.get()?.destination(self.is_over_limit(conn))
    }

    fn outgoing_len(&self, conn: &Conn) -> usize {
        conn.outgoing_len()
    }

    #[inline]
    fn note_unsent(&self, conn: &Conn, bytes: usize) {
        if self.fair_share.is_on()
            && let Some(client) = self.fair_share.existing_client(conn.id)
        {
            client.set_unsent(bytes);
        }
    }

    fn lend_buffer(&self, conn: &Conn, buffer: &mut Vec<u8>) {
        conn.lend_buffer(buffer);
    }

    fn take_outgoing(&self, conn: &Arc<Conn>, into: &mut Vec<u8>) -> OutputStatus {
        let may_send = || self.shared_if_leased().is_none_or(|shared| shared.may_send(conn, clock::mono()));
        let taken = match &self.audit_hold {
            None => conn.take_chunk(into, may_send),
            Some(hold) => hold.take_outgoing(conn, into, may_send),
        };
        match taken {
            Some(taken) => {
                if self.fair_share.is_on()
                    && !into.is_empty()
                    && let Some(client) = self.fair_share.existing_client(conn.id)
                {
                    client.record_reply_bytes(into.len());
                }
                if taken.more {
                    conn.touch(clock::mono()); // The client's pings wait while it reads a long reply.
                }
                OutputStatus { close_after: taken.close_after, withheld: false, has_more_chunks: taken.more }
            }
            // The output is held back, either for its audit records or for lack of a lease.
            None => OutputStatus { close_after: false, withheld: true, has_more_chunks: false },
        }
    }

    fn session_timeout(&self, conn: &Conn) -> Option<Duration> {
        conn.session().map(|s| Duration::from_millis(u64::from(s.timeout_ms())))
    }

    fn is_busy(&self, conn: &Conn) -> bool {
        conn.in_flight() > 0
            || conn.phase() == ConnPhase::Connecting
            || conn.is_logging_in()
            || self.is_over_limit(conn)
    }

    fn check_frame_length(&self, conn: &Conn, length: usize) -> Option<CloseReason> {
        let unauthenticated = self.unauthenticated.as_ref()?;
        let serving = self.serving_for(conn)?;
        if meets_auth_requirement(&serving.shared, conn) || unauthenticated.has_room(conn, length) {
            return None;
        }
        let refusal = unauthenticated.budget_refusal(length);
        note_refusal(&serving.shared, conn, "", &refusal);
        Some(CloseReason::Ended(refusal.reason.cause()))
    }

    fn closed(&self, conn: &Arc<Conn>, _why: &CloseReason) {
        self.drop_queue(conn);
        if let Some(shared) = self.shared_if_leased() {
            shared.stop_waiting_for_lease(conn);
        }
        if let Some(logins) = &self.logins {
            logins.connection_closed(conn);
        }
        if let Some(unauthenticated) = &self.unauthenticated {
            unauthenticated.connection_closed(conn, clock::mono());
        }
        // A connection that never sent a connect request is unknown to the core.
        if conn.phase() != ConnPhase::Fresh
            && let Some(serving) = self.running()
        {
            let gone = CoreMessage::Input(Input::Disconnected { conn: Arc::clone(conn) });
            match self.required_audit() {
                // This message must not overtake the connection's writes, which may still be waiting for
                // their audit records.
                Some(audit) => audit.submit(vec![gone], &serving.core),
                None => drop(serving.core.push(gone)),
            }
        }
    }

    fn count(&self, event: NetEvent) {
        let metrics = &self.metrics;
        match event {
            NetEvent::Rejected => metrics.connection_rejected.inc(),
            NetEvent::Dropped => metrics.connection_drop_count.inc(),
            NetEvent::Expired => metrics.sessionless_connections_expired.inc(),
            NetEvent::LargeRejected => metrics.large_requests_rejected.inc(),
            NetEvent::DroppedEarly => metrics.cnxn_closed_without_zk_server_running.inc(),
            NetEvent::Plain { local: true } => metrics.stats.non_mtls_local_connections.inc(),
            NetEvent::Plain { local: false } => metrics.stats.non_mtls_remote_connections.inc(),
            NetEvent::Admitted { deficit } => {
                metrics.connection_token_deficit.record(i64::try_from(deficit).unwrap_or(i64::MAX));
                metrics.connection_request_count.inc();
            }
        }
    }
}
