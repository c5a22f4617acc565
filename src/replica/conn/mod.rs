//! A client's connection, shared by its own task and the core: its session, identities and outgoing bytes.
//!
//! # Invariants
//!
//! * The outgoing queue holds whole frames, in the order in which they must be sent.
//! * A connection holds at most one session in its life.
//! * After [`Conn::close_after_flush`] nothing more is queued.
//! * The lock order is `queue`, `busy`, `identities`.

pub mod accept;
pub mod login;
mod login_state;
mod permissions;
mod reconnect;
mod verdicts;
mod withheld;

use crate::auth::sasl::Login;
use crate::auth::{Identities, address_identity};
use crate::limits::{IDENTITIES, IDENTITY_BYTES, OUTGOING_HARD, OUTGOING_HIGH_WATER, OUTGOING_PORTION};
use crate::proto::OpCode;
use crate::session::Session;
use crate::tree::ChildNames;
use crate::types::{ConnId, Id, Instant, Now, SessionId, Zxid};
use bytes::Bytes;
use login_state::LoginState;
use parking_lot::{Mutex, MutexGuard, RwLock};
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::atomic::{
    AtomicBool, AtomicI32, AtomicI64, AtomicU8, AtomicU32, AtomicU64, AtomicUsize, Ordering,
};
use std::sync::{Arc, OnceLock};
use verdicts::VerdictCache;
use withheld::WithheldEvents;

/// How a connection's task learns that bytes wait for it.
pub trait Wake: Send + Sync {
    /// Outgoing bytes were queued, or the connection is to be closed.
    fn wake(&self);

    /// Like [`Wake::wake`], but the calling thread has time to write to the socket itself.
    fn send(&self) {
        self.wake();
    }
}

/// The scheme of the identity that passes every ACL.
const SUPER: &str = "super";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum Phase {
    /// No connect request yet.
    Fresh = 0,
    /// The connect request is with the node: nothing may be read.
    Connecting = 1,
    /// A session is established.
    Established = 2,
    /// The node has closed it, or its socket is closed.
    Closed = 3,
}

/// What a task has to do after it has sent the bytes that it took from the queue.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Outgoing {
    /// Close the connection.
    pub close_after: bool,
    /// Take the next part of a long answer.
    pub more: bool,
}

#[derive(Default)]
struct Queue {
    /// Most connections never have one.
    long: Option<Box<LongAnswers>>,
    /// What follows the long answers.
    bytes: Vec<u8>,
    close: bool,
}

/// Long answers, each preceded by the frames that were queued before it.
#[derive(Default)]
struct LongAnswers {
    pieces: VecDeque<Bytes>,
    /// Bytes in `pieces`.
    size: usize,
    /// Keeps the names in `pieces` available to other clients that list the same parent meanwhile.
    names: Option<Arc<ChildNames>>,
}

impl LongAnswers {
    fn push(&mut self, piece: Bytes) {
        self.size += piece.len();
        self.pieces.push_back(piece);
    }

    /// Moves bytes to the end of `into` until that holds `limit`.
    fn take(&mut self, into: &mut Vec<u8>, limit: usize) {
        while into.len() < limit
            && let Some(mut piece) = self.pieces.pop_front()
        {
            let taken = piece.split_to(piece.len().min(limit - into.len()));
            into.extend_from_slice(&taken);
            self.size -= taken.len();
            if !piece.is_empty() {
                self.pieces.push_front(piece);
            }
        }
    }
}

impl Queue {
    /// The size that decides whether the connection's next request is read. Pieces may be shared with other connections,
    /// so they can pause a connection but never exceed its hard limit.
    fn len(&self) -> usize {
        self.bytes.len() + self.long.as_ref().map_or(0, |long| long.size.min(OUTGOING_HIGH_WATER))
    }

    /// The last bytes of a connection are never held back: the close that follows them alerts the client at once.
    #[inline]
    fn may_leave(&self, may_send: impl FnOnce() -> bool) -> bool {
        self.len() == 0 || self.close || may_send()
    }

    /// Moves the queued bytes to the end of `into`. `limit` applies only to long answers.
    fn take(&mut self, into: &mut Vec<u8>, limit: usize) -> Outgoing {
        if let Some(long) = &mut self.long {
            long.take(into, limit);
            if !long.pieces.is_empty() {
                return Outgoing { close_after: false, more: true };
            }
            self.long = None;
        }
        if into.is_empty() {
            std::mem::swap(into, &mut self.bytes);
        } else {
            into.extend_from_slice(&self.bytes);
            self.bytes.clear();
        }
        Outgoing { close_after: self.close, more: false }
    }
}

/// The large requests of a connection that are in flight. Replies come in the order of the requests, so counting them
/// tells which request has ended.
#[derive(Default)]
struct LargeRequests {
    /// The number of replies since the first of these requests arrived.
    answered: u64,
    /// For each request, the number of its reply and its size.
    waiting: VecDeque<(u64, usize)>,
}

/// State that is allocated only while it is needed, to keep 100,000 idle connections small.
#[derive(Default)]
struct Busy {
    large: LargeRequests,
    /// The names of the children that the connection is listing, until they are complete.
    names: Option<Arc<ChildNames>>,
    withheld: WithheldEvents,
    verdicts: VerdictCache,
}

impl Busy {
    fn is_unused(&self) -> bool {
        self.large.waiting.is_empty()
            && self.names.is_none()
            && self.withheld.is_empty()
            && self.verdicts.is_empty()
    }
}

/// The counters that `cons` reports. Nothing depends on them, so all accesses are relaxed.
#[derive(Debug, Default)]
pub struct ConnStats {
    pub received: AtomicU64,
    /// Events sent.
    pub events: AtomicU64,
    pub last_op: AtomicI32,
    pub last_cxid: AtomicI32,
    pub last_zxid: AtomicI64,
    /// Monotonic ms of the last reply.
    pub last_response_ms: AtomicU64,
    pub last_latency_ms: AtomicU32,
    pub min_latency_ms: AtomicU32,
    pub max_latency_ms: AtomicU32,
    pub total_latency_ms: AtomicU64,
    pub replies: AtomicU64,
}

impl ConnStats {
    /// Replies and events sent.
    pub fn sent(&self) -> u64 {
        self.replies.load(Ordering::Relaxed) + self.events.load(Ordering::Relaxed)
    }

    /// Resets the counters for `crst` (`ServerCnxn.resetStats`).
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

/// One client connection. Shared by its task and the core.
pub struct Conn {
    /// Never reused.
    pub id: ConnId,
    pub peer: SocketAddr,
    /// Whether it was accepted on `secureClientPort`.
    pub secure: bool,
    /// Wall time of the accept, ms since 1970.
    pub established_ms: i64,
    pub stats: ConnStats,
    queue: Mutex<Queue>,
    /// The length of the queue, for readers that must not take its lock.
    queued: AtomicUsize,
    wake: Arc<dyn Wake>,
    encrypted: AtomicBool,
    phase: AtomicU8,
    touched: AtomicBool,
    in_flight: AtomicU32,
    has_large: AtomicBool,
    /// Whether the last request that went to the core has a long answer.
    long_read: AtomicBool,
    /// Whether events that it may not read are kept: see [`reconnect`].
    is_reconnecting: AtomicBool,
    /// Units of ACL work on its own thread since it last yielded for them: see [`permissions`].
    acl_work: AtomicU32,
    busy: Mutex<Option<Box<Busy>>>,
    read_only_byte: AtomicBool,
    session: OnceLock<Arc<Session>>,
    identities: RwLock<Identities>,
    pub(super) login: LoginState,
    /// The position of the last audit record that must be on disk before the queued bytes are sent.
    record: AtomicU64,
}

impl std::fmt::Debug for Conn {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} of {} ({})", self.id, self.peer, self.session_id())
    }
}

impl Conn {
    /// A connection that was just accepted. Its first identity is its address.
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
            queue: Mutex::default(),
            queued: AtomicUsize::new(0),
            wake,
            encrypted: AtomicBool::new(false),
            phase: AtomicU8::new(Phase::Fresh as u8),
            touched: AtomicBool::new(false),
            in_flight: AtomicU32::new(0),
            has_large: AtomicBool::new(false),
            long_read: AtomicBool::new(false),
            is_reconnecting: AtomicBool::new(false),
            acl_work: AtomicU32::new(0),
            busy: Mutex::default(),
            read_only_byte: AtomicBool::new(true),
            session: OnceLock::new(),
            identities: RwLock::new(Arc::from([address_identity(peer.ip())])),
            login: LoginState::default(),
            record: AtomicU64::new(0),
        })
    }

    /// Whether it uses TLS. With port unification this can differ from [`Conn::secure`].
    pub fn encrypted(&self) -> bool {
        self.encrypted.load(Ordering::Acquire)
    }

    /// Records that the TLS handshake has completed.
    pub fn set_encrypted(&self) {
        self.encrypted.store(true, Ordering::Release);
    }

    pub fn phase(&self) -> Phase {
        match self.phase.load(Ordering::Acquire) {
            0 => Phase::Fresh,
            1 => Phase::Connecting,
            2 => Phase::Established,
            _ => Phase::Closed,
        }
    }

    pub(super) fn set_phase(&self, phase: Phase) {
        self.phase.store(phase as u8, Ordering::Release);
    }

    /// The id of its session, or [`SessionId::NONE`] before it has one.
    pub fn session_id(&self) -> SessionId {
        self.session.get().map_or(SessionId::NONE, |s| s.id)
    }

    pub fn session(&self) -> Option<&Arc<Session>> {
        self.session.get()
    }

    pub(super) fn set_session(&self, session: Arc<Session>) {
        // The phase admits only one connect request, so there is never a second session.
        let _ = self.session.set(session);
    }

    /// Whether it failed a required authentication after it had opened a new session. The node then ends that session
    /// on [`Input::Gone`](super::Input::Gone).
    pub fn is_turned_away(&self) -> bool {
        self.login.is_turned_away()
    }

    pub(super) fn wants_read_only_byte(&self, yes: bool) {
        self.read_only_byte.store(yes, Ordering::Relaxed);
    }

    /// The read-only byte of connect responses, for clients that know it.
    pub(super) fn read_only_byte(&self) -> Option<bool> {
        self.read_only_byte.load(Ordering::Relaxed).then_some(false)
    }

    /// Restarts the timeout of its session.
    pub fn touch(&self, now: Instant) {
        if let Some(s) = self.session.get() {
            s.touch(now);
        }
    }

    /// The identities that the client has proven, including its address.
    pub fn identities(&self) -> Identities {
        self.identities.read().clone()
    }

    /// Adds identities, skipping those that it already has.
    pub fn add_identities(&self, ids: Vec<Id>) {
        let mut held = self.identities.write();
        let mut list: Vec<Id> = held.to_vec();
        for id in ids {
            if !list.contains(&id) {
                list.push(id);
            }
        }
        *held = list.into();
    }

    /// Whether these identities fit the limits for auth packets. Those that it already has take no room.
    pub(super) fn has_room_for(&self, ids: &[Id], max_digests: usize) -> bool {
        let held = self.identities();
        let all = || held.iter().chain(ids.iter().filter(|id| !held.contains(id)));
        let bytes: usize = all().map(|id| id.scheme.len() + id.id.len()).sum();
        let digests = all().filter(|id| id.scheme == "digest").count();
        all().count() <= IDENTITIES && bytes <= IDENTITY_BYTES && digests <= max_digests
    }

    /// The result of a successful SASL exchange.
    pub fn login(&self) -> Option<Arc<Login>> {
        self.login.login()
    }

    /// Whether a SASL token is being processed. The connection must not be read meanwhile.
    pub fn is_logging_in(&self) -> bool {
        self.login.is_under_way()
    }

    /// Grants the super identity temporarily. Returns false if the client has proven it anyway.
    pub fn grant_super(&self) -> bool {
        let mut held = self.identities.write();
        if held.iter().any(|id| id.scheme == SUPER) {
            return false;
        }
        *held = held.iter().cloned().chain([Id::new(SUPER, "")]).collect();
        true
    }

    /// Undoes [`Conn::grant_super`]. Requests that have already arrived keep the identity.
    pub fn revoke_super(&self) {
        let mut held = self.identities.write();
        *held = held.iter().filter(|id| id.scheme != SUPER).cloned().collect();
    }

    /// The number of its requests that the node has not answered yet.
    pub fn in_flight(&self) -> u32 {
        self.in_flight.load(Ordering::Acquire)
    }

    pub(super) fn set_long_read(&self, long: bool) {
        self.long_read.store(long, Ordering::Relaxed);
    }

    /// Whether the core is building a long answer for it. The connection must not be read meanwhile.
    pub fn awaits_long_answer(&self) -> bool {
        self.long_read.load(Ordering::Relaxed) && self.in_flight() > 0
    }

    pub(super) fn begin_flight(&self) {
        self.in_flight.fetch_add(1, Ordering::AcqRel);
    }

    /// Records that the request that was just counted as in flight is a large one.
    pub(super) fn begin_large(&self, bytes: usize) {
        let mut busy = self.busy.lock();
        let large = &mut busy.get_or_insert_default().large;
        large.waiting.push_back((large.answered + u64::from(self.in_flight()), bytes));
        self.has_large.store(true, Ordering::Release);
    }

    /// Records that a request has ended. Returns its size if it was a large one, and otherwise 0.
    pub(super) fn end_flight(&self) -> usize {
        let left = self.in_flight.fetch_sub(1, Ordering::AcqRel) - 1;
        if self.has_large.load(Ordering::Acquire) { self.end_large(left) } else { 0 }
    }

    fn end_large(&self, left: u32) -> usize {
        let mut held = self.busy.lock();
        let Some(large) = held.as_deref_mut().map(|busy| &mut busy.large) else { return 0 };
        large.answered += 1;
        let mut freed = 0;
        while let Some(&(answer, bytes)) = large.waiting.front()
            && (left == 0 || answer <= large.answered)
        {
            large.waiting.pop_front();
            freed += bytes;
        }
        if large.waiting.is_empty() {
            self.has_large.store(false, Ordering::Release);
            release(&mut held);
        }
        freed
    }

    /// Gives access to the names that the connection is listing.
    pub(super) fn with_names<R>(&self, make: impl FnOnce(&mut Option<Arc<ChildNames>>) -> R) -> R {
        self.with_busy(|busy| make(&mut busy.names))
    }

    fn with_busy<R>(&self, change: impl FnOnce(&mut Busy) -> R) -> R {
        let mut held = self.busy.lock();
        let made = change(held.get_or_insert_default());
        release(&mut held);
        made
    }

    /// Drops the names of a listing that is no longer needed.
    pub(super) fn forget_names(&self) {
        let mut held = self.busy.lock();
        if let Some(busy) = held.as_deref_mut() {
            busy.names = None;
            release(&mut held);
        }
    }

    /// Appends whole frames to the queue. Returns `None`, without calling `write`, if the connection is closing.
    pub(super) fn push<R>(&self, write: impl FnOnce(&mut Vec<u8>) -> R) -> Option<R> {
        let mut q = self.open_queue()?;
        let written = write(&mut q.bytes);
        self.queued.store(q.len(), Ordering::Relaxed);
        Some(written)
    }

    /// Locks the queue unless the connection is closing. A queue above [`OUTGOING_HARD`] closes it here, because its task
    /// may not get to run before the core has answered all the reads that waited for a write.
    fn open_queue(&self) -> Option<MutexGuard<'_, Queue>> {
        let mut q = self.queue.lock();
        if q.bytes.len() > OUTGOING_HARD {
            q.close = true;
            self.set_phase(Phase::Closed);
        }
        (!q.close).then_some(q)
    }

    /// Appends one long frame: its head, pieces that others share, and its tail. Ignored as in [`Conn::push`].
    pub(super) fn push_shared(&self, head: &[u8], pieces: Vec<Bytes>, tail: &[u8]) -> Option<usize> {
        let mut q = self.open_queue()?;
        q.bytes.extend_from_slice(head);
        let before = Bytes::copy_from_slice(&q.bytes);
        q.bytes.clear();
        q.bytes.extend_from_slice(tail);
        let shared: usize = pieces.iter().map(Bytes::len).sum();
        let long = q.long.get_or_insert_default();
        long.names = self.with_names(Option::take);
        long.push(before);
        pieces.into_iter().for_each(|piece| long.push(piece));
        self.queued.store(q.len(), Ordering::Relaxed);
        Some(head.len() + shared + tail.len())
    }

    /// The bytes of long answers that its task has not taken yet.
    pub(super) fn unsent_pieces(&self) -> usize {
        self.queue.lock().long.as_ref().map_or(0, |long| long.size)
    }

    /// Sends what is queued, then closes.
    pub fn close_after_flush(&self) {
        self.queue.lock().close = true;
        self.set_phase(Phase::Closed);
    }

    /// Marks it for a wake-up. Returns false if it was marked already.
    pub(super) fn mark_touched(&self) -> bool {
        !self.touched.load(Ordering::Acquire) && !self.touched.swap(true, Ordering::AcqRel)
    }

    /// Wakes its task.
    pub fn wake(&self) {
        self.touched.store(false, Ordering::Release);
        self.wake.wake();
    }

    /// Sends what is queued on the caller's thread if that is possible at once; otherwise wakes its task.
    pub fn send(&self) {
        self.touched.store(false, Ordering::Release);
        self.wake.send();
    }

    /// Appends all queued bytes to `into`, and reuses the capacity of `into` if it is empty.
    pub fn take_outgoing(&self, into: &mut Vec<u8>) -> Outgoing {
        self.take(&mut self.queue.lock(), into, usize::MAX)
    }

    /// As [`Conn::take_outgoing`], but of a long answer only the next portion, and nothing if `may_send` says no. That is
    /// asked under the queue's lock, so its answer holds for all bytes that are taken.
    pub fn take_portion(&self, into: &mut Vec<u8>, may_send: impl FnOnce() -> bool) -> Option<Outgoing> {
        let mut q = self.queue.lock();
        q.may_leave(may_send).then(|| self.take(&mut q, into, OUTGOING_PORTION))
    }

    /// Holds back the queue until the audit records up to `place` are on disk.
    pub fn wait_for_record(&self, place: u64) {
        self.record.fetch_max(place, Ordering::AcqRel);
    }

    /// Like [`Conn::take_portion`], but takes nothing unless the audit records that the queue waits for are at or before
    /// `safe`. A record is registered before its reply is queued, so checking under the queue's lock cannot miss one.
    pub fn take_if_recorded(
        &self,
        safe: u64,
        into: &mut Vec<u8>,
        may_send: impl FnOnce() -> bool,
    ) -> Option<Outgoing> {
        let mut q = self.queue.lock();
        let is_recorded = self.record.load(Ordering::Acquire) <= safe;
        (is_recorded && q.may_leave(may_send)).then(|| self.take(&mut q, into, OUTGOING_PORTION))
    }

    /// Gives the queue an empty buffer with capacity, unless it has one, so that the next answers need no allocation.
    pub fn lend(&self, buffer: &mut Vec<u8>) {
        let mut q = self.queue.lock();
        if q.bytes.capacity() == 0 {
            std::mem::swap(&mut q.bytes, buffer);
        }
    }

    /// Queued bytes.
    pub fn outgoing_len(&self) -> usize {
        self.queued.load(Ordering::Relaxed)
    }

    /// Counts a reply in the statistics of `cons`.
    pub(super) fn book_reply(&self, op: OpCode, xid: i32, zxid: Zxid, received: Instant, now: Instant) {
        let s = &self.stats;
        let latency = u32::try_from(now.since(received).as_millis()).unwrap_or(u32::MAX);
        s.last_op.store(op.number(), Ordering::Relaxed);
        s.last_cxid.store(xid, Ordering::Relaxed);
        s.last_zxid.store(zxid.0, Ordering::Relaxed);
        s.last_response_ms.store(now.millis(), Ordering::Relaxed);
        s.last_latency_ms.store(latency, Ordering::Relaxed);
        // Loading first avoids a locked instruction in the usual case that nothing changes.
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

    fn take(&self, q: &mut Queue, into: &mut Vec<u8>, limit: usize) -> Outgoing {
        let taken = q.take(into, limit);
        self.queued.store(q.len(), Ordering::Relaxed);
        taken
    }
}

/// Frees the state if none of it is in use.
fn release(held: &mut Option<Box<Busy>>) {
    if held.as_deref().is_some_and(Busy::is_unused) {
        *held = None;
    }
}
