//! A connection as the node knows it: identities, session, outgoing bytes.
//!
//! # Invariants
//!
//! * Outgoing bytes are whole frames, in the order in which they must leave.
//! * A connection holds at most one session, for its whole life.
//! * After [`Conn::close_after_flush`] nothing more is queued.

pub mod accept;
pub mod login;
mod login_state;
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
use withheld::WithheldEvents;

/// How a connection's task learns that bytes wait for it.
pub trait Wake: Send + Sync {
    /// Outgoing bytes were queued, or the connection is to be closed.
    fn wake(&self);

    /// The same, and the caller has the time to send the bytes by itself.
    fn send(&self) {
        self.wake();
    }
}

/// The scheme of the identity that passes every ACL.
const SUPER: &str = "super";

/// How far a connection has come.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum Phase {
    /// No connect request yet.
    Fresh = 0,
    /// The connect request is with the node: nothing may be read.
    Connecting = 1,
    /// A session is established.
    Established = 2,
    /// The node has let it go.
    Closed = 3,
}

/// What a task took out to send.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Outgoing {
    /// Close once everything taken is sent.
    pub close_after: bool,
    /// There is more of a long answer, to be taken when this is sent.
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

/// Long answers, and what stood before them.
#[derive(Default)]
struct LongAnswers {
    pieces: VecDeque<Bytes>,
    /// Bytes in `pieces`.
    size: usize,
    /// Keeps the names in `pieces` for whoever lists the same parent meanwhile.
    names: Option<Arc<ChildNames>>,
}

impl LongAnswers {
    fn push(&mut self, piece: Bytes) {
        self.size += piece.len();
        self.pieces.push_back(piece);
    }

    /// Moves up to `limit` bytes behind `into`.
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
    /// What holds the connection's next request back. Pieces may be memory of others: they never count as too much.
    fn len(&self) -> usize {
        self.bytes.len() + self.long.as_ref().map_or(0, |long| long.size.min(OUTGOING_HIGH_WATER))
    }

    /// Moves up to `limit` bytes behind `into`.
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

/// Large requests of a connection that are under way. Answers come in the order of the requests.
#[derive(Default)]
struct LargeRequests {
    /// Requests that were answered since the first of these came.
    answered: u64,
    /// Which answer each waits for, and its bytes.
    waiting: VecDeque<(u64, usize)>,
}

/// What an idle connection has no use for.
#[derive(Default)]
struct Busy {
    large: LargeRequests,
    /// Names of the children that it is listing, until they are complete.
    names: Option<Arc<ChildNames>>,
    withheld: WithheldEvents,
}

/// Counters of the `cons` word. All relaxed: they are read for people.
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

    /// Forgets everything, as `crst` asks (`ServerCnxn.resetStats`).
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
    /// Who is at the other end.
    pub peer: SocketAddr,
    /// Did it come by the TLS port (`secureClientPort`)?
    pub secure: bool,
    /// Wall time of the accept, ms since 1970.
    pub established_ms: i64,
    /// Counters.
    pub stats: ConnStats,
    queue: Mutex<Queue>,
    /// Bytes in the queue, for those who only want to know.
    queued: AtomicUsize,
    wake: Arc<dyn Wake>,
    encrypted: AtomicBool,
    phase: AtomicU8,
    touched: AtomicBool,
    in_flight: AtomicU32,
    has_large: AtomicBool,
    /// The last request that went to the core has a long answer.
    long_read: AtomicBool,
    /// Whether events that it may not read are kept: see [`withheld`].
    is_reconnecting: AtomicBool,
    busy: Mutex<Option<Box<Busy>>>,
    read_only_byte: AtomicBool,
    session: OnceLock<Arc<Session>>,
    identities: RwLock<Identities>,
    pub(super) login: LoginState,
    /// Place of the last audit record that its bytes have to wait for.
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
            busy: Mutex::default(),
            read_only_byte: AtomicBool::new(true),
            session: OnceLock::new(),
            identities: RwLock::new(Arc::from([address_identity(peer.ip())])),
            login: LoginState::default(),
            record: AtomicU64::new(0),
        })
    }

    /// Does it use TLS? On a port that takes both, [`Conn::secure`] does not tell.
    pub fn encrypted(&self) -> bool {
        self.encrypted.load(Ordering::Acquire)
    }

    /// Its TLS handshake is done.
    pub fn set_encrypted(&self) {
        self.encrypted.store(true, Ordering::Release);
    }

    /// How far it has come.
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

    /// The session it holds; [`SessionId::NONE`] before the connect is answered.
    pub fn session_id(&self) -> SessionId {
        self.session.get().map_or(SessionId::NONE, |s| s.id)
    }

    /// The session it holds.
    pub fn session(&self) -> Option<&Arc<Session>> {
        self.session.get()
    }

    pub(super) fn set_session(&self, session: Arc<Session>) {
        // A connection connects once: a second session is impossible by phase.
        let _ = self.session.set(session);
    }

    /// Was its login refused where one is required, and its session made for it? Then that has to
    /// end: the node ends it with [`super::Input::Gone`].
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

    /// The client was heard.
    pub fn touch(&self, now: Instant) {
        if let Some(s) = self.session.get() {
            s.touch(now);
        }
    }

    /// What it has proven to be.
    pub fn identities(&self) -> Identities {
        self.identities.read().clone()
    }

    /// Adds what it has proven; an identity that it has already is not added twice.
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

    /// May a client add these by its own choice? Those that it has already take no room.
    pub(super) fn has_room_for(&self, ids: &[Id]) -> bool {
        let held = self.identities();
        let all = || held.iter().chain(ids.iter().filter(|id| !held.contains(id)));
        let bytes: usize = all().map(|id| id.scheme.len() + id.id.len()).sum();
        all().count() <= IDENTITIES && bytes <= IDENTITY_BYTES
    }

    /// Who logged in by SASL, if somebody did.
    pub fn login(&self) -> Option<Arc<Login>> {
        self.login.login()
    }

    /// Is a SASL token being looked at? Nothing may be read meanwhile.
    pub fn is_logging_in(&self) -> bool {
        self.login.is_under_way()
    }

    /// Gives it the super identity for a time; false if it has proven that already.
    pub fn grant_super(&self) -> bool {
        let mut held = self.identities.write();
        if held.iter().any(|id| id.scheme == SUPER) {
            return false;
        }
        *held = held.iter().cloned().chain([Id::new(SUPER, "")]).collect();
        true
    }

    /// Takes back what [`Conn::grant_super`] gave. Requests that came before keep it.
    pub fn revoke_super(&self) {
        let mut held = self.identities.write();
        *held = held.iter().filter(|id| id.scheme != SUPER).cloned().collect();
    }

    /// Requests that the node has and has not answered.
    pub fn in_flight(&self) -> u32 {
        self.in_flight.load(Ordering::Acquire)
    }

    pub(super) fn set_long_read(&self, long: bool) {
        self.long_read.store(long, Ordering::Relaxed);
    }

    /// Is the core making a long answer for it? It is not to be read meanwhile.
    pub fn awaits_long_answer(&self) -> bool {
        self.long_read.load(Ordering::Relaxed) && self.in_flight() > 0
    }

    pub(super) fn begin_flight(&self) {
        self.in_flight.fetch_add(1, Ordering::AcqRel);
    }

    /// The request whose flight has just begun is a large one.
    pub(super) fn begin_large(&self, bytes: usize) {
        let mut busy = self.busy.lock();
        let large = &mut busy.get_or_insert_default().large;
        large.waiting.push_back((large.answered + u64::from(self.in_flight()), bytes));
        self.has_large.store(true, Ordering::Release);
    }

    /// A request was answered; bytes of large ones that are not under way any more.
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

    /// The names that it is listing, for whoever makes more of them.
    pub(super) fn with_names<R>(&self, make: impl FnOnce(&mut Option<Arc<ChildNames>>) -> R) -> R {
        self.with_busy(|busy| make(&mut busy.names))
    }

    fn with_busy<R>(&self, change: impl FnOnce(&mut Busy) -> R) -> R {
        let mut held = self.busy.lock();
        let made = change(held.get_or_insert_default());
        release(&mut held);
        made
    }

    /// It lists nothing any more.
    pub(super) fn forget_names(&self) {
        let mut held = self.busy.lock();
        if let Some(busy) = held.as_deref_mut() {
            busy.names = None;
            release(&mut held);
        }
    }

    /// Appends whole frames. Ignored once the connection is closing. It is with more than [`OUTGOING_HARD`]
    /// bytes: its task would end it for them, but may not run before all answers behind a write are made.
    pub(super) fn push<R>(&self, write: impl FnOnce(&mut Vec<u8>) -> R) -> Option<R> {
        let mut q = self.open_queue()?;
        let written = write(&mut q.bytes);
        self.queued.store(q.len(), Ordering::Relaxed);
        Some(written)
    }

    /// The queue, if something may be added to it.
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

    /// Bytes of long answers that its socket has not taken yet.
    pub(super) fn unsent_pieces(&self) -> usize {
        self.queue.lock().long.as_ref().map_or(0, |long| long.size)
    }

    /// Sends what is queued, then closes.
    pub fn close_after_flush(&self) {
        self.queue.lock().close = true;
        self.set_phase(Phase::Closed);
    }

    /// Marks it for a wake-up; true for the first mark since the last wake-up.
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

    /// Moves all queued bytes behind `into`, whose capacity is recycled where possible.
    pub fn take_outgoing(&self, into: &mut Vec<u8>) -> Outgoing {
        self.take(&mut self.queue.lock(), into, usize::MAX)
    }

    /// As [`Conn::take_outgoing`], but of a long answer only the next portion.
    pub fn take_portion(&self, into: &mut Vec<u8>) -> Outgoing {
        self.take(&mut self.queue.lock(), into, OUTGOING_PORTION)
    }

    /// Bytes that are queued from now on leave only when audit records up to `place` are safe.
    pub fn wait_for_record(&self, place: u64) {
        self.record.fetch_max(place, Ordering::AcqRel);
    }

    /// [`Conn::take_portion`], if all records about it are safe. A record is asked for before
    /// its reply is queued, so what is queued now has named its record.
    pub fn take_if_recorded(&self, safe: u64, into: &mut Vec<u8>) -> Option<Outgoing> {
        let mut q = self.queue.lock();
        (self.record.load(Ordering::Acquire) <= safe).then(|| self.take(&mut q, into, OUTGOING_PORTION))
    }

    /// Lends an empty buffer with room, so that coming answers need no allocation. Left
    /// alone when the queue has room of its own.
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

    /// Gives back the memory of an empty queue (an idle connection owns no buffer).
    pub fn release_memory(&self) {
        let mut q = self.queue.lock();
        if q.bytes.is_empty() {
            q.bytes = Vec::new();
        }
    }

    /// Books a reply in the counters of the `cons` word.
    pub(super) fn book_reply(&self, op: OpCode, xid: i32, zxid: Zxid, received: Instant, now: Instant) {
        let s = &self.stats;
        let latency = u32::try_from(now.since(received).as_millis()).unwrap_or(u32::MAX);
        s.last_op.store(op.number(), Ordering::Relaxed);
        s.last_cxid.store(xid, Ordering::Relaxed);
        s.last_zxid.store(zxid.0, Ordering::Relaxed);
        s.last_response_ms.store(now.millis(), Ordering::Relaxed);
        s.last_latency_ms.store(latency, Ordering::Relaxed);
        // A plain look first: what would change nothing is no locked instruction.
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

/// Nobody needs it any more: its memory goes.
fn release(held: &mut Option<Box<Busy>>) {
    if held
        .as_ref()
        .is_some_and(|busy| busy.large.waiting.is_empty() && busy.names.is_none() && busy.withheld.is_empty())
    {
        *held = None;
    }
}
