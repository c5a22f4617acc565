//! The state of a client's connection: its session, its identities and its outgoing bytes.
//!
//! A [`Conn`] is shared between the connection's task and the core. Both append replies to its outgoing
//! queue, and the core also appends watch events. The I/O layer takes bytes from the queue and writes them to
//! the socket.
//!
//! # Lock order
//!
//! A connection has four locks, which must be taken in this order:
//!
//! 1. `queue`, the outgoing bytes
//! 2. `lazy`, the state that is allocated on demand
//! 3. `grants`
//! 4. `identities`
//!
//! For example, a read encodes its reply with `queue` locked and may consult the cached ACL results in
//! `lazy`. Withholding an event reads `identities` while `lazy` is locked. The store and the table of
//! connections come before all four: see `replica::shared`.
//!
//! # Invariants
//!
//! * The outgoing queue holds whole frames, in the order in which they must be sent.
//! * A connection has at most one session during its lifetime.
//! * Nothing more is queued after [`Conn::close_after_flush`].

pub(crate) mod accept;
mod diagnosis;
mod expected;
pub(crate) mod login;
mod login_state;
mod permissions;
mod policy;
mod rate;
mod reconnect;
mod recorded;
mod review;
mod served;
pub(crate) mod survey;
mod verdicts;
mod withheld;
mod work;

use crate::auth::policy::Grants;
use crate::auth::sasl::SaslLogin;
use crate::auth::{Identities, address_identity};
use crate::limits::{IDENTITIES, IDENTITY_BYTES, OUTGOING_CHUNK_BYTES, OUTGOING_HARD, OUTGOING_HIGH_WATER};
use crate::proto::OpCode;
use crate::session::Session;
use crate::tree::ChildNames;
use crate::types::{ConnId, Id, Instant, Now, SessionId, Zxid};
use bytes::Bytes;
use expected::ExpectedReplies;
use login_state::LoginState;
use parking_lot::{Mutex, MutexGuard, RwLock, RwLockWriteGuard};
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::atomic::{
    AtomicBool, AtomicI32, AtomicI64, AtomicU8, AtomicU32, AtomicU64, AtomicUsize, Ordering,
};
use std::sync::{Arc, OnceLock};
use verdicts::VerdictCache;
use withheld::WithheldEvents;

/// Notifies a connection's task that it has work to do.
pub trait Wake: Send + Sync {
    /// Called when outgoing bytes have been queued, or the connection has to be closed.
    fn wake(&self);

    /// Like [`Wake::wake`], but the implementation may use the calling thread to write to the socket.
    fn send(&self) {
        self.wake();
    }
}

/// The scheme of the super user's identity, which passes every ACL check.
const SUPER: &str = "super";

/// The stage that a connection has reached in its lifetime.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum ConnPhase {
    /// The client has not sent a connect request yet.
    Fresh = 0,
    /// The replica is processing the connect request. No further frames may be read yet.
    Connecting = 1,
    /// The connection has a session.
    Established = 2,
    /// The replica has closed the connection, or its socket is closed.
    Closed = 3,
}

/// What the connection's task must do after it has sent the bytes that it took from the queue.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct AfterSend {
    /// Close the connection.
    pub close_after: bool,
    /// Take more bytes from the queue, because part of a long reply is left.
    pub more: bool,
}

/// The bytes that are waiting to be sent: first `long`, then `bytes`.
#[derive(Default)]
struct OutgoingQueue {
    /// Long replies. They are boxed because most connections never have one.
    long: Option<Box<LongAnswers>>,
    /// The frames that follow the long replies, or all frames if there are no long replies.
    bytes: Vec<u8>,
    /// Whether the connection is to be closed once the queue is empty.
    close: bool,
    audited_prefix: recorded::AuditedPrefix,
}

/// Long replies in pieces, each preceded by the frames that were queued before it.
#[derive(Default)]
struct LongAnswers {
    pieces: VecDeque<Bytes>,
    /// The total size of `pieces`.
    size: usize,
    /// An upper bound on the part of `size` that was allocated for this connection.
    own: usize,
    /// Keeps the list of child names in `pieces` alive, so that other clients that list the same parent in
    /// the meantime can share it.
    names: Option<Arc<ChildNames>>,
}

impl LongAnswers {
    fn push(&mut self, piece: Bytes) {
        self.size += piece.len();
        self.own += piece.len();
        self.pieces.push_back(piece);
    }

    /// Moves bytes to the end of `into` until its length reaches `limit` or no pieces are left.
    fn take(&mut self, into: &mut Vec<u8>, limit: usize) {
        while into.len() < limit
            && let Some(mut piece) = self.pieces.pop_front()
        {
            let taken = piece.split_to(piece.len().min(limit - into.len()));
            into.extend_from_slice(&taken);
            self.size -= taken.len();
            self.own = self.own.min(self.size);
            if !piece.is_empty() {
                self.pieces.push_front(piece);
            }
        }
    }
}

impl OutgoingQueue {
    /// Returns the size that is used for backpressure.
    ///
    /// Long replies count as at most `OUTGOING_HIGH_WATER`, because their pieces may be shared with other
    /// connections. They can pause reading from the connection, but cannot push it over the hard limit.
    fn len(&self) -> usize {
        self.bytes.len() + self.long.as_ref().map_or(0, |long| long.size.min(OUTGOING_HIGH_WATER))
    }

    /// Returns whether the queued bytes may be sent now. `may_send` checks the lease.
    ///
    /// The final bytes of a closing connection are never held back. The close follows them immediately, so
    /// they cannot make the client believe that it is still in contact with the ensemble.
    #[inline]
    fn is_sendable(&self, may_send: impl FnOnce() -> bool) -> bool {
        self.len() == 0 || self.close || may_send()
    }

    /// Moves queued bytes to the end of `into`. `limit` applies only to long replies.
    fn take(&mut self, into: &mut Vec<u8>, limit: usize) -> AfterSend {
        if let Some(long) = &mut self.long {
            long.take(into, limit);
            if !long.pieces.is_empty() {
                return AfterSend { close_after: false, more: true };
            }
            self.long = None;
        }
        if into.is_empty() {
            // Swapping avoids a copy, and gives the queue the caller's buffer to reuse.
            std::mem::swap(into, &mut self.bytes);
        } else {
            into.extend_from_slice(&self.bytes);
            self.bytes.clear();
        }
        AfterSend { close_after: self.close, more: false }
    }
}

/// The sizes of a connection's large requests that are in flight.
///
/// Requests are answered in order, so counting the replies is enough to know when each large request has
/// finished.
#[derive(Default)]
struct LargeRequests {
    /// The number of replies since the first of these requests arrived.
    answered: u64,
    /// For each large request, the value that `answered` will have after its reply, and its size.
    waiting: VecDeque<(u64, usize)>,
}

/// Connection state that is allocated only while it is in use, so that 100,000 idle connections need little
/// memory.
#[derive(Default)]
struct LazyState {
    large: LargeRequests,
    /// The child names for a `getChildren` reply that is still being prepared.
    names: Option<Arc<ChildNames>>,
    withheld: WithheldEvents,
    verdicts: VerdictCache,
}

impl LazyState {
    fn is_unused(&self) -> bool {
        self.large.waiting.is_empty()
            && self.names.is_none()
            && self.withheld.is_empty()
            && self.verdicts.is_empty()
    }
}

/// The counters that the `cons` command reports. They are only statistics, so all accesses use relaxed
/// ordering.
#[derive(Debug, Default)]
pub struct ConnStats {
    pub received: AtomicU64,
    /// The number of watch events sent.
    pub events: AtomicU64,
    pub last_op: AtomicI32,
    pub last_cxid: AtomicI32,
    pub last_zxid: AtomicI64,
    /// The time of the last reply, in milliseconds on the monotonic clock.
    pub last_response_ms: AtomicU64,
    pub last_latency_ms: AtomicU32,
    pub min_latency_ms: AtomicU32,
    pub max_latency_ms: AtomicU32,
    pub total_latency_ms: AtomicU64,
    pub replies: AtomicU64,
}

impl ConnStats {
    /// Returns the number of replies and events sent.
    pub fn sent(&self) -> u64 {
        self.replies.load(Ordering::Relaxed) + self.events.load(Ordering::Relaxed)
    }

    /// Resets the counters for the `crst` command, like ZooKeeper's `ServerCnxn.resetStats`.
    pub fn reset(&self) {
        let sums = [&self.received, &self.events, &self.total_latency_ms, &self.replies];
        let latencies = [&self.last_latency_ms, &self.min_latency_ms, &self.max_latency_ms];
        sums.into_iter().for_each(|counter| counter.store(0, Ordering::Relaxed));
        latencies.into_iter().for_each(|latency| latency.store(0, Ordering::Relaxed));
        self.last_response_ms.store(0, Ordering::Relaxed);
        self.last_op.store(0, Ordering::Relaxed);
        self.last_cxid.store(-1, Ordering::Relaxed);
        self.last_zxid.store(-1, Ordering::Relaxed);
    }
}

/// See [`diagnosis`].
#[derive(Default)]
struct Diagnosis {
    /// The session that the client has asked to resume. It has not necessarily proved that it owns it.
    requested_session: AtomicI64,
    requested_timeout_ms: AtomicI32,
    close_cause: OnceLock<Box<str>>,
}

/// A client connection, shared between its task and the core.
pub struct Conn {
    /// A unique id, which is never reused.
    pub id: ConnId,
    pub peer: SocketAddr,
    /// Whether the connection was accepted on `secureClientPort`.
    pub secure: bool,
    /// When the connection was accepted, in milliseconds since the Unix epoch.
    pub established_ms: i64,
    pub stats: ConnStats,
    pub request_rate: rate::RequestRate,
    queue: Mutex<OutgoingQueue>,
    /// A copy of the queue's length that can be read without taking its lock.
    queued: AtomicUsize,
    /// See [`Conn::take_event_bytes`].
    event_bytes: AtomicU32,
    wake: Arc<dyn Wake>,
    encrypted: AtomicBool,
    phase: AtomicU8,
    /// Whether the connection is already in a list of connections to wake.
    needs_wakeup: AtomicBool,
    /// The number of requests that were passed to the core and are not finished.
    in_flight: AtomicU32,
    /// Whether a large request is in flight. This lets `end_request` skip the lock in the common case.
    has_large: AtomicBool,
    /// Whether the last request that was passed to the core is a read with a long reply.
    long_read: AtomicBool,
    /// Whether the oldest request in flight is the [move](crate::replica::session::moves) of the session.
    awaits_move: AtomicBool,
    pub(super) expected: ExpectedReplies,
    /// Whether events that the client is not yet permitted to read are saved for later: see [`reconnect`].
    is_reconnecting: AtomicBool,
    /// The units of work spent on ACL checks on the connection's own thread since it last yielded: see
    /// [`permissions`].
    acl_work: AtomicU32,
    lazy: Mutex<Option<Box<LazyState>>>,
    /// Whether the client's protocol version includes the read-only flag in the connect response.
    read_only_byte: AtomicBool,
    /// Whether the client was admitted in read-only mode.
    is_read_only: AtomicBool,
    session: OnceLock<Arc<Session>>,
    identities: RwLock<Identities>,
    /// What the access policies permit these identities, if that has been needed: see [`policy`].
    grants: RwLock<Option<Arc<Grants>>>,
    pub(super) login: LoginState,
    /// The position of the last audit record that must be written before the queued bytes may be sent.
    audit_position: AtomicU64,
    diagnosis: Diagnosis,
    service: served::Service,
    work: work::Work,
}

impl std::fmt::Debug for Conn {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} of {} ({})", self.id, self.peer, self.session_id())
    }
}

impl Conn {
    /// Creates the state for a newly accepted connection. Its only identity is the client's IP address.
    pub fn new(id: ConnId, peer: SocketAddr, secure: bool, now: Now, wake: Arc<dyn Wake>) -> Arc<Conn> {
        Arc::new(Conn {
            id,
            peer,
            secure,
            established_ms: now.wall_ms,
            stats: ConnStats {
                last_cxid: AtomicI32::new(-1),
                last_op: AtomicI32::new(0),
                ..Default::default()
            },
            request_rate: rate::RequestRate::default(),
            queue: Mutex::default(),
            queued: AtomicUsize::new(0),
            event_bytes: AtomicU32::new(0),
            wake,
            encrypted: AtomicBool::new(false),
            phase: AtomicU8::new(ConnPhase::Fresh as u8),
            needs_wakeup: AtomicBool::new(false),
            in_flight: AtomicU32::new(0),
            has_large: AtomicBool::new(false),
            long_read: AtomicBool::new(false),
            awaits_move: AtomicBool::new(false),
            expected: ExpectedReplies::default(),
            is_reconnecting: AtomicBool::new(false),
            acl_work: AtomicU32::new(0),
            lazy: Mutex::default(),
            read_only_byte: AtomicBool::new(true),
            is_read_only: AtomicBool::new(false),
            session: OnceLock::new(),
            identities: RwLock::new(Arc::from([address_identity(peer.ip())])),
            grants: RwLock::default(),
            login: LoginState::default(),
            audit_position: AtomicU64::new(0),
            diagnosis: Diagnosis::default(),
            service: served::Service::default(),
            work: work::Work::default(),
        })
    }

    /// Returns whether the connection uses TLS. With port unification, this can differ from [`Conn::secure`].
    pub fn encrypted(&self) -> bool {
        self.encrypted.load(Ordering::Acquire)
    }

    /// Records that the TLS handshake has completed.
    pub fn set_encrypted(&self) {
        self.encrypted.store(true, Ordering::Release);
    }

    pub fn phase(&self) -> ConnPhase {
        match self.phase.load(Ordering::Acquire) {
            0 => ConnPhase::Fresh,
            1 => ConnPhase::Connecting,
            2 => ConnPhase::Established,
            _ => ConnPhase::Closed,
        }
    }

    pub(super) fn set_phase(&self, phase: ConnPhase) {
        self.phase.store(phase as u8, Ordering::Release);
    }

    /// Returns the session id, or [`SessionId::NONE`] if the connection has no session yet.
    pub fn session_id(&self) -> SessionId {
        self.session.get().map_or(SessionId::NONE, |s| s.id)
    }

    pub fn session(&self) -> Option<&Arc<Session>> {
        self.session.get()
    }

    pub(super) fn set_session(&self, session: Arc<Session>) {
        // A connect request is accepted only in the `Fresh` phase, so the session cannot already be set.
        let _ = self.session.set(session);
    }

    /// Returns whether the client opened a new session and was then rejected, because it failed the required
    /// authentication or exceeded its connection limit, or whether it is denied. The replica ends such a session on
    /// [`Input::Disconnected`](super::Input::Disconnected).
    pub fn is_rejected(&self) -> bool {
        self.login.is_rejected()
    }

    /// Returns whether the connection has opened its session, as opposed to resuming it.
    pub fn has_new_session(&self) -> bool {
        self.login.new_session.load(Ordering::Relaxed)
    }

    pub(super) fn set_read_only_byte(&self, yes: bool) {
        self.read_only_byte.store(yes, Ordering::Relaxed);
    }

    /// Returns the read-only flag for a connect response, or `None` if the client is too old to expect the
    /// flag.
    pub(super) fn read_only_byte(&self) -> Option<bool> {
        self.read_only_byte.load(Ordering::Relaxed).then_some(false)
    }

    pub(super) fn set_read_only(&self) {
        self.is_read_only.store(true, Ordering::Relaxed);
    }

    #[inline]
    pub(super) fn is_read_only(&self) -> bool {
        self.is_read_only.load(Ordering::Relaxed)
    }

    /// Restarts the timeout of the connection's session.
    pub fn touch(&self, now: Instant) {
        if let Some(s) = self.session.get() {
            s.touch(now);
        }
    }

    /// Returns the client's authenticated identities, including its IP address.
    pub fn identities(&self) -> Identities {
        self.identities.read().clone()
    }

    /// Locks the identities for a change, and discards the grants that were derived from them.
    fn identities_mut(&self) -> RwLockWriteGuard<'_, Identities> {
        let mut grants = self.grants.write();
        *grants = None;
        self.identities.write()
    }

    /// Adds identities, skipping any that the connection already has.
    pub fn add_identities(&self, ids: Vec<Id>) {
        let mut held = self.identities_mut();
        // The list is replaced rather than modified. Requests in flight keep the list that they arrived with,
        // and the ACL cache recognizes a list by its address.
        let mut list: Vec<Id> = held.to_vec();
        for id in ids {
            if !list.contains(&id) {
                list.push(id);
            }
        }
        *held = list.into();
    }

    /// Returns whether the identities from an auth packet can be added without exceeding the limits.
    /// Identities that the connection already has are not counted again.
    pub(super) fn has_room_for(&self, ids: &[Id], max_digests: usize) -> bool {
        let held = self.identities();
        let all = || held.iter().chain(ids.iter().filter(|id| !held.contains(id)));
        let bytes: usize = all().map(|id| id.scheme.len() + id.id.len()).sum();
        let digests = all().filter(|id| id.scheme == "digest").count();
        all().count() <= IDENTITIES && bytes <= IDENTITY_BYTES && digests <= max_digests
    }

    /// Returns the result of the SASL exchange, if it has succeeded.
    pub fn login(&self) -> Option<Arc<SaslLogin>> {
        self.login.login()
    }

    /// Returns whether a SASL token is being processed. No frames may be read from the connection during that
    /// time.
    pub fn is_logging_in(&self) -> bool {
        self.login.is_in_progress()
    }

    /// Temporarily grants the super identity. Returns false if the connection already has it.
    pub fn grant_super(&self) -> bool {
        let mut held = self.identities_mut();
        if held.iter().any(|id| id.scheme == SUPER) {
            return false;
        }
        *held = held.iter().cloned().chain([Id::new(SUPER, "")]).collect();
        true
    }

    /// Undoes [`Conn::grant_super`]. Requests that have already arrived keep the identity.
    pub fn revoke_super(&self) {
        let mut held = self.identities_mut();
        *held = held.iter().filter(|id| id.scheme != SUPER).cloned().collect();
    }

    /// Returns the number of this connection's requests that the replica has not answered yet.
    pub fn in_flight(&self) -> u32 {
        self.in_flight.load(Ordering::Acquire)
    }

    pub(super) fn set_awaits_move(&self) {
        self.awaits_move.store(true, Ordering::Relaxed);
    }

    pub(super) fn set_long_read(&self, long: bool) {
        self.long_read.store(long, Ordering::Relaxed);
    }

    /// Returns whether the core is building a long reply for this connection, or has queued reads whose
    /// replies are long together. No frames may be read from the connection during that time.
    pub fn awaits_long_answer(&self) -> bool {
        (self.long_read.load(Ordering::Relaxed) || self.expected.is_full()) && self.in_flight() > 0
    }

    pub(super) fn begin_request(&self) {
        self.in_flight.fetch_add(1, Ordering::AcqRel);
    }

    /// Records that the request that was just counted as in flight is a large one.
    pub(super) fn begin_large(&self, bytes: usize) {
        let mut busy = self.lazy.lock();
        let large = &mut busy.get_or_insert_default().large;
        // This request is the newest one in flight, so it is finished after `in_flight()` further replies.
        large.waiting.push_back((large.answered + u64::from(self.in_flight()), bytes));
        self.has_large.store(true, Ordering::Release);
    }

    /// Records that the oldest request in flight has finished. Returns its size if it was a large request,
    /// and 0 otherwise.
    pub(super) fn end_request(&self) -> usize {
        self.awaits_move.store(false, Ordering::Relaxed);
        let left = self.in_flight.fetch_sub(1, Ordering::AcqRel) - 1;
        if self.has_large.load(Ordering::Acquire) { self.end_large(left) } else { 0 }
    }

    fn end_large(&self, left: u32) -> usize {
        let mut held = self.lazy.lock();
        let Some(large) = held.as_deref_mut().map(|busy| &mut busy.large) else { return 0 };
        large.answered += 1;
        let mut freed = 0;
        // When no request is left in flight, all sizes are released regardless of `answered`, so that a
        // miscount cannot leak any.
        while let Some(&(answer, bytes)) = large.waiting.front()
            && (left == 0 || answer <= large.answered)
        {
            large.waiting.pop_front();
            freed += bytes;
        }
        if large.waiting.is_empty() {
            self.has_large.store(false, Ordering::Release);
            free_if_unused(&mut held);
        }
        freed
    }

    /// Calls `make` with the slot that holds the child names for the connection's current listing.
    pub(super) fn with_names<R>(&self, make: impl FnOnce(&mut Option<Arc<ChildNames>>) -> R) -> R {
        self.with_lazy(|busy| make(&mut busy.names))
    }

    /// Calls `change` with the lazy state, which is allocated if necessary and freed again if it is unused
    /// afterwards.
    fn with_lazy<R>(&self, change: impl FnOnce(&mut LazyState) -> R) -> R {
        let mut held = self.lazy.lock();
        let made = change(held.get_or_insert_default());
        free_if_unused(&mut held);
        made
    }

    /// Drops the names of a listing that is no longer needed.
    pub(super) fn forget_names(&self) {
        let mut held = self.lazy.lock();
        if let Some(busy) = held.as_deref_mut() {
            busy.names = None;
            free_if_unused(&mut held);
        }
    }

    /// Calls `write` with the queue locked to append whole frames. If the connection is closing, returns
    /// `None` without calling `write`.
    pub(super) fn push<R>(&self, write: impl FnOnce(&mut Vec<u8>) -> R) -> Option<R> {
        let mut q = self.open_queue()?;
        let written = write(&mut q.bytes);
        self.queued.store(q.len(), Ordering::Relaxed);
        Some(written)
    }

    /// Appends the frame of a watch event.
    pub(super) fn push_event(&self, frame: &[u8]) {
        self.push(|out| {
            out.extend_from_slice(frame);
            self.event_bytes.fetch_add(frame.len() as u32, Ordering::Relaxed);
        });
    }

    /// Returns the size of the watch events that have been queued since the last call.
    #[inline]
    pub fn take_event_bytes(&self) -> usize {
        // Loading first avoids an atomic write for a connection without events.
        match self.event_bytes.load(Ordering::Relaxed) {
            0 => 0,
            _ => self.event_bytes.swap(0, Ordering::Relaxed) as usize,
        }
    }

    /// Locks the queue, or returns `None` if the connection is closing.
    fn open_queue(&self) -> Option<MutexGuard<'_, OutgoingQueue>> {
        let mut q = self.queue.lock();
        // The hard limit is enforced here rather than by the connection's task, because the core may queue
        // any number of events before that task gets to run.
        if q.bytes.len() > OUTGOING_HARD {
            q.close = true;
            self.set_phase(ConnPhase::Closed);
        }
        (!q.close).then_some(q)
    }

    /// Appends one long frame that consists of `head`, `pieces` and `tail`, and returns its length. The
    /// pieces are not copied, so other connections can share them. `reused` of their bytes refer to data in the
    /// tree. Returns `None` if the connection is closing.
    pub(super) fn push_shared(
        &self,
        head: &[u8],
        pieces: Vec<Bytes>,
        reused: usize,
        tail: &[u8],
    ) -> Option<usize> {
        let mut q = self.open_queue()?;
        // Long replies are sent before `bytes`. To keep the order, the frames that are already queued become
        // a piece together with the head, and only the tail stays in `bytes`.
        q.bytes.extend_from_slice(head);
        let before = Bytes::copy_from_slice(&q.bytes);
        q.bytes.clear();
        q.bytes.extend_from_slice(tail);
        let shared: usize = pieces.iter().map(Bytes::len).sum();
        let long = q.long.get_or_insert_default();
        long.names = self.with_names(Option::take);
        long.push(before);
        pieces.into_iter().for_each(|piece| long.push(piece));
        long.own -= reused;
        self.queued.store(q.len(), Ordering::Relaxed);
        Some(head.len() + shared + tail.len())
    }

    /// Returns the number of bytes of long replies that the connection's task has not taken yet, without
    /// reused data.
    pub(super) fn unsent_pieces(&self) -> usize {
        self.queue.lock().long.as_ref().map_or(0, |long| long.own)
    }

    /// Returns the queued bytes that closing this connection would free. A large listing does not count,
    /// because all of its readers share it.
    pub fn unshared_output(&self) -> usize {
        let q = self.queue.lock();
        q.bytes.len() + q.long.as_ref().filter(|long| long.names.is_none()).map_or(0, |long| long.size)
    }

    /// Returns the part of [`Conn::unshared_output`] that refers to data in the tree.
    pub fn reused_output(&self) -> usize {
        let q = self.queue.lock();
        q.long.as_ref().filter(|long| long.names.is_none()).map_or(0, |long| long.size - long.own)
    }

    /// Marks the connection to be closed once the queued bytes have been sent. This does not wake its task.
    pub fn close_after_flush(&self) {
        self.queue.lock().close = true;
        self.set_phase(ConnPhase::Closed);
    }

    /// Marks the connection as needing a wake-up. Returns false if it was already marked.
    pub(super) fn mark_for_wakeup(&self) -> bool {
        // Loading first avoids an atomic write when the connection is already marked.
        !self.needs_wakeup.load(Ordering::Acquire) && !self.needs_wakeup.swap(true, Ordering::AcqRel)
    }

    /// Wakes the connection's task.
    pub fn wake(&self) {
        // The mark is cleared first, so that anything queued from now on schedules another wake-up.
        self.needs_wakeup.store(false, Ordering::Release);
        self.wake.wake();
    }

    /// Sends the queued bytes on the calling thread if that is possible without waiting, and otherwise wakes
    /// the connection's task.
    pub fn send(&self) {
        self.needs_wakeup.store(false, Ordering::Release);
        self.wake.send();
    }

    /// Moves all queued bytes to the end of `into`. If `into` is empty, the queue reuses its allocation.
    pub fn take_outgoing(&self, into: &mut Vec<u8>) -> AfterSend {
        self.take(&mut self.queue.lock(), into, usize::MAX)
    }

    /// Like [`Conn::take_outgoing`], but takes only the next chunk of a long reply. Returns `None` and takes
    /// nothing if `may_send` returns false.
    ///
    /// `may_send` is called with the queue locked, so its result applies to all the bytes that are taken.
    pub fn take_chunk(&self, into: &mut Vec<u8>, may_send: impl FnOnce() -> bool) -> Option<AfterSend> {
        self.take_chunk_of(OUTGOING_CHUNK_BYTES, into, may_send)
    }

    /// Like [`Conn::take_chunk`], with chunks of `chunk` bytes.
    #[inline]
    pub fn take_chunk_of(
        &self,
        chunk: usize,
        into: &mut Vec<u8>,
        may_send: impl FnOnce() -> bool,
    ) -> Option<AfterSend> {
        let mut q = self.queue.lock();
        q.is_sendable(may_send).then(|| self.take(&mut q, into, chunk))
    }

    /// Gives the empty `buffer` to the queue if the queue has no allocation of its own, so that the next
    /// replies do not have to allocate.
    pub fn lend_buffer(&self, buffer: &mut Vec<u8>) {
        let mut q = self.queue.lock();
        if q.bytes.capacity() == 0 {
            std::mem::swap(&mut q.bytes, buffer);
        }
    }

    /// Returns the number of queued bytes, without locking the queue. Long replies count as at most
    /// `OUTGOING_HIGH_WATER`.
    pub fn outgoing_len(&self) -> usize {
        self.queued.load(Ordering::Relaxed)
    }

    /// Adds a reply to the statistics that `cons` reports.
    pub(super) fn record_reply(&self, op: OpCode, xid: i32, zxid: Zxid, received: Instant, now: Instant) {
        let s = &self.stats;
        let latency = u32::try_from(now.since(received).as_millis()).unwrap_or(u32::MAX);
        s.last_op.store(op.number(), Ordering::Relaxed);
        s.last_cxid.store(xid, Ordering::Relaxed);
        s.last_zxid.store(zxid.0, Ordering::Relaxed);
        s.last_response_ms.store(now.millis(), Ordering::Relaxed);
        s.last_latency_ms.store(latency, Ordering::Relaxed);
        // The minimum and maximum rarely change, so loading them first usually avoids an atomic
        // read-modify-write.
        if s.replies.fetch_add(1, Ordering::Relaxed) == 0 {
            s.min_latency_ms.store(latency, Ordering::Relaxed);
        } else if latency < s.min_latency_ms.load(Ordering::Relaxed) {
            s.min_latency_ms.fetch_min(latency, Ordering::Relaxed);
        }
        if latency > s.max_latency_ms.load(Ordering::Relaxed) {
            s.max_latency_ms.fetch_max(latency, Ordering::Relaxed);
        }
        if latency > 0 {
            s.total_latency_ms.fetch_add(u64::from(latency), Ordering::Relaxed);
        }
    }

    fn take(&self, q: &mut OutgoingQueue, into: &mut Vec<u8>, limit: usize) -> AfterSend {
        let taken = q.take(into, limit);
        self.queued.store(q.len(), Ordering::Relaxed);
        taken
    }
}

/// Frees the lazy state if no part of it is in use.
fn free_if_unused(held: &mut Option<Box<LazyState>>) {
    if held.as_deref().is_some_and(LazyState::is_unused) {
        *held = None;
    }
}
