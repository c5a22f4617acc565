//! The state that per-client limits keep for one connection: the meters that it is charged to, and its queue
//! of delayed requests.
//!
//! # Invariants
//!
//! * The requests of a connection stay in order. While one request is queued, all later ones are queued too.
//! * Only the oldest request is charged, and only once. A long queue therefore does not delay other
//!   connections that share the limit, and a changed limit applies to the requests that are already queued.
//! * A connection is counted exactly once in the connection count of each of its meters, until its state is
//!   dropped.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};

use super::keep_alive::KeepAlive;
use super::meter::{Cost, Meter};
use super::request::{RequestDemand, operation};
use super::rules::ActiveLimits;
use super::watches::{Fit, NewWatches, PendingWatches, WatchUsage};
use crate::auth::{Identities, is_super};
use crate::limits::{BUSY_RETRY_MS, RELEASED_AT_ONCE, RESERVED_AHEAD_MS};
use crate::proto::OpCode;
use crate::replica::{Conn, Shared};
use crate::types::Instant;

/// Memory that the delayed requests of one connection may always use, in bytes.
const QUEUED_BYTES: usize = 4 << 20;

/// While the delayed requests of all connections use less than this many bytes, a connection may exceed
/// [`QUEUED_BYTES`]. Otherwise the server stops reading from its socket. That is a last resort, because pings
/// then go unanswered, which makes kazoo reconnect.
const SHARED_QUEUED_BYTES: usize = 32 << 20;

/// Interval at which delayed requests are released, in milliseconds. Releasing them together lets them share
/// one wake-up and one sync of the log.
const RELEASED_EVERY_MS: u64 = 50;

/// Number of `setWatches` requests per connection that are exempt from rate limits. Further ones are charged
/// normally. The Java client sends one such request for every 128 KiB of paths.
const FREE_SET_WATCHES: u32 = 256;

/// Memory that a queued request takes in addition to its frame: its slot in the queue and the allocator's
/// overhead.
const OVERHEAD_BYTES: usize = 48;

/// The limit-related state of one connection. The atomic fields can be accessed without the lock on `state`,
/// even while a thread holds that lock.
#[derive(Debug, Default)]
pub(crate) struct LimitedClient {
    state: Mutex<ClientState>,
    /// Bytes of replies that were sent but have not been charged yet. They are added to the cost of the next
    /// request.
    uncharged_reply_bytes: AtomicU64,
    /// The memory used by all queued requests, in bytes.
    waiting_bytes: AtomicUsize,
    /// The sum of `waiting_bytes` over all connections.
    total_waiting_bytes: Arc<AtomicUsize>,
    /// Bytes of replies that the socket has not accepted yet.
    unsent: AtomicUsize,
}

/// The part of a connection's state that depends on the order of its requests, and is therefore protected by
/// a lock.
#[derive(Debug, Default)]
pub(crate) struct ClientState {
    /// The rules for which `meters` was computed.
    rules: Option<Arc<ActiveLimits>>,
    /// The identities for which `meters` was computed.
    identities: Option<Identities>,
    /// The generation of the access rules, and thus of the groups, for which `meters` was computed.
    generation: u64,
    meters: Vec<Arc<Meter>>,
    /// The queued frames without their length prefix, oldest first.
    waiting: VecDeque<Box<[u8]>>,
    /// The decision about the oldest request, once that request has been charged or refused.
    decision: Option<Turn>,
    /// The meter that most recently made this queue wait.
    bottleneck: Option<Arc<Meter>>,
    pending_watches: PendingWatches,
    /// The number of setWatches requests that have been exempted from rate limits so far.
    free_set_watches: u32,
    /// The recent activity of the connection, which determines when a request is overdue.
    pub keep_alive: KeepAlive,
    /// Whether the connection is scheduled to be processed by the release loop.
    pub is_scheduled: bool,
}

/// The decision about when a request may proceed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Turn {
    /// The request may proceed immediately.
    Now,
    /// The request has to wait. The caller must ask again at this time.
    NotBefore(Instant),
    /// The request is refused, because it would exceed the limit on watches or on audit records.
    Refused,
    /// The connection has to be closed, because the request restores far more watches than the limit allows.
    /// An error reply would not help: clients ignore errors from setWatches, and would wait for events that
    /// never come. The audit throttle also uses this, because each error reply would be another record.
    Disconnect(Excess),
}

/// What a connection that has to be closed has too many of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Excess {
    Watches,
    AuditRecords,
}

impl LimitedClient {
    pub(super) fn new(total_waiting_bytes: Arc<AtomicUsize>) -> LimitedClient {
        LimitedClient { total_waiting_bytes, ..LimitedClient::default() }
    }

    /// Locks the connection's queue and the related state.
    pub(crate) fn lock(&self) -> MutexGuard<'_, ClientState> {
        self.state.lock()
    }

    /// Records that `bytes` bytes of replies were sent. They are charged together with the next request.
    pub(crate) fn record_reply_bytes(&self, bytes: usize) {
        self.uncharged_reply_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Returns the number of reply bytes that the socket has not accepted yet.
    pub(crate) fn unsent(&self) -> usize {
        self.unsent.load(Ordering::Relaxed)
    }

    /// Updates [`LimitedClient::unsent`].
    pub(crate) fn set_unsent(&self, bytes: usize) {
        self.unsent.store(bytes, Ordering::Relaxed);
    }

    /// Returns whether the queue is so long that the server must stop reading from the socket.
    pub(crate) fn is_full(&self) -> bool {
        self.waiting_bytes.load(Ordering::Relaxed) >= QUEUED_BYTES
            && self.total_waiting_bytes.load(Ordering::Relaxed) >= SHARED_QUEUED_BYTES
    }

    /// Returns whether any request is queued.
    pub(crate) fn has_waiting(&self) -> bool {
        self.waiting_bytes.load(Ordering::Relaxed) > 0
    }

    /// Appends a request to the queue.
    pub(crate) fn push(&self, state: &mut ClientState, body: &[u8], now: Instant) {
        if let Some(meter) = &state.bottleneck {
            meter.rule.record_reached(
                &meter.who,
                "a rate limit was reached, so requests are being delayed",
                false,
                now,
            );
        }
        state.waiting.push_back(body.into());
        self.waiting_bytes.fetch_add(body.len() + OVERHEAD_BYTES, Ordering::Relaxed);
        self.total_waiting_bytes.fetch_add(body.len() + OVERHEAD_BYTES, Ordering::Relaxed);
    }

    /// Offers the oldest request to `process`, which returns `Ok` if it has consumed the request. After an
    /// error the request stays at the front of the queue. Returns `None` if the queue is empty.
    pub(crate) fn process_oldest<E>(
        &self,
        state: &mut ClientState,
        process: impl FnOnce(&mut ClientState, &[u8]) -> Result<(), E>,
    ) -> Option<Result<(), E>> {
        let body = state.waiting.pop_front()?;
        let outcome = process(state, &body);
        if outcome.is_err() {
            state.waiting.push_front(body);
            return Some(outcome);
        }
        self.waiting_bytes.fetch_sub(body.len() + OVERHEAD_BYTES, Ordering::Relaxed);
        self.total_waiting_bytes.fetch_sub(body.len() + OVERHEAD_BYTES, Ordering::Relaxed);
        if state.waiting.is_empty() {
            state.waiting.shrink_to(RELEASED_AT_ONCE);
            state.bottleneck = None;
        }
        Some(outcome)
    }

    /// Drops all queued requests.
    pub(crate) fn clear_queue(&self, state: &mut ClientState) {
        state.waiting.clear();
        let freed = self.waiting_bytes.swap(0, Ordering::Relaxed);
        self.total_waiting_bytes.fetch_sub(freed, Ordering::Relaxed);
    }

    /// Decides when the oldest request may proceed. The request is charged to its meters unless it has to
    /// wait for longer than [`RESERVED_AHEAD_MS`]. A request that [is overdue](KeepAlive::is_overdue) does not
    /// wait, and leaves no debt for other connections.
    pub(crate) fn decide_turn(
        &self,
        state: &mut ClientState,
        asked: &RequestDemand,
        watch_usage: impl FnOnce() -> WatchUsage,
        is_overdue: bool,
        now: Instant,
    ) -> Turn {
        if let Some(turn) = asked.watches.and_then(|new| state.check_watches(new, watch_usage, now)) {
            return turn;
        }
        // After a reconnect, a client sends setWatches to receive the events that it missed. The first few of
        // these requests are exempt from rate limits, so that the events are not delayed further.
        if matches!(asked.watches, Some(NewWatches::Restored(_))) && state.free_set_watches < FREE_SET_WATCHES
        {
            state.free_set_watches += 1;
            return state.admit(asked, Turn::Now);
        }
        let answered = self.uncharged_reply_bytes.load(Ordering::Relaxed);
        let cost = Cost { bytes: asked.cost.bytes + answered, ..asked.cost };
        let mut charges: Vec<(&Arc<Meter>, Cost)> = state.meters.iter().map(|meter| (meter, cost)).collect();
        // A superuser is exempt from the limits on paths, as it is from all other limits.
        if let Some(rules) = &state.rules
            && !state.identities.as_ref().is_some_and(|identities| is_super(identities))
        {
            for (path, cost) in &asked.paths {
                charges.extend(rules.of_path(path).map(|meter| (meter, *cost)));
            }
        }
        // The meter that requires the longest wait determines when the request may proceed.
        let longest =
            charges.iter().map(|(meter, cost)| (meter.wait(cost, now), *meter)).max_by_key(|(wait, _)| *wait);
        let mut turn = Turn::Now;
        if let Some((wait, meter)) = longest.filter(|(wait, _)| !wait.is_zero()) {
            state.bottleneck = Some(Arc::clone(meter));
            if is_overdue {
                return state.admit(asked, Turn::Now);
            }
            let horizon = Duration::from_millis(RESERVED_AHEAD_MS);
            // Do not charge the request yet if its turn is far away. If the client disconnected in the
            // meantime, other connections under the same limit would pay for a request that never ran.
            if wait > horizon {
                return Turn::NotBefore(next_release(now + (wait - horizon).min(horizon)));
            }
            turn = Turn::NotBefore(next_release(now + wait));
        }
        charges.iter().for_each(|(meter, cost)| meter.charge(cost, now));
        self.uncharged_reply_bytes.fetch_sub(answered, Ordering::Relaxed);
        state.admit(asked, turn)
    }
}

/// Returns the first release time after `earliest`. Queued requests are released at multiples of
/// [`RELEASED_EVERY_MS`], so that many of them share one thread wake-up and one sync of the log.
pub(crate) fn next_release(earliest: Instant) -> Instant {
    Instant::from_millis((earliest.millis() + 1).next_multiple_of(RELEASED_EVERY_MS))
}

fn lowest_watch_limit(meters: &[Arc<Meter>]) -> Option<(u64, &Arc<Meter>)> {
    let limits = meters.iter().filter_map(|meter| Some((meter.rule.limit.allowances.watches?, meter)));
    limits.min_by_key(|(limit, _)| *limit)
}

impl ClientState {
    /// Returns the connection's limit on watches, and the meter that it comes from.
    pub(crate) fn watch_limit(&self) -> Option<(u64, &Arc<Meter>)> {
        lowest_watch_limit(&self.meters)
    }

    /// Applies the limit on watches. Returns `None` if the request is within it.
    fn check_watches(
        &mut self,
        new: NewWatches,
        usage: impl FnOnce() -> WatchUsage,
        now: Instant,
    ) -> Option<Turn> {
        let (limit, meter) = lowest_watch_limit(&self.meters)?;
        let (turn, what) = match (self.pending_watches.fit(new, usage(), limit), new) {
            (Fit::Yes, _) => return None,
            (Fit::Undecided, _) => return Some(Turn::NotBefore(now + Duration::from_millis(BUSY_RETRY_MS))),
            (Fit::No, NewWatches::Set { .. }) => {
                (Turn::Refused, "refused a watch, because the session has reached its limit on watches")
            }
            (Fit::No, NewWatches::Restored(_)) => (
                Turn::Disconnect(Excess::Watches),
                "closing a connection that tried to restore more watches than its limit allows",
            ),
        };
        meter.rule.record_reached(&meter.who, what, true, now);
        Some(*self.decision.insert(turn))
    }

    /// Records that the oldest request will be passed to the replica.
    fn admit(&mut self, asked: &RequestDemand, turn: Turn) -> Turn {
        if let Some(new) = asked.watches {
            self.pending_watches.add(new);
        }
        *self.decision.insert(turn)
    }

    /// Returns whether any request is queued.
    pub(crate) fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Returns the closeSession request if one is queued. Only the last entry is checked, because clients
    /// send nothing after that request.
    pub(crate) fn queued_close(&self) -> Option<&[u8]> {
        self.waiting.back().map(|body| &**body).filter(|body| operation(body) == Some(OpCode::CloseSession))
    }

    /// Returns the turn of the oldest request, if [`LimitedClient::decide_turn`] has already charged or
    /// refused it.
    pub(crate) fn decided_turn(&self, is_overdue: bool, now: Instant) -> Option<Turn> {
        self.decision.map(|turn| match turn {
            Turn::NotBefore(at) if is_overdue || at <= now => Turn::Now,
            turn => turn,
        })
    }

    /// Records that the oldest request has been passed to the replica.
    pub(crate) fn mark_dispatched(&mut self, now: Instant) {
        self.decision = None;
        self.keep_alive.replied(now);
    }

    /// Updates the connection's meters if the rules, the groups or the identities have changed. `connects` is
    /// true when this is called for the connect request.
    ///
    /// # Errors
    ///
    /// Returns the meter whose connection limit this connection exceeds. That limit is enforced only when the
    /// client connects or gains an identity, so a newly configured limit does not close existing connections.
    pub(crate) fn update_meters(
        &mut self,
        rules: &Arc<ActiveLimits>,
        conn: &Conn,
        shared: &Shared,
        connects: bool,
    ) -> Result<(), Arc<Meter>> {
        let same_rules = self.rules.as_ref().is_some_and(|known| Arc::ptr_eq(known, rules));
        let identities = conn.identities();
        let same_identities = self.identities.as_ref().is_some_and(|known| Arc::ptr_eq(known, &identities));
        let generation = shared.config().access.generation();
        if same_rules && same_identities && self.generation == generation {
            return Ok(());
        }
        self.generation = generation;
        let meters =
            rules.of_client(&identities, &shared.config().providers, |name| conn.is_in_group(shared, name));
        let before = std::mem::replace(&mut self.meters, meters);
        (self.rules, self.identities) = (Some(Arc::clone(rules)), Some(identities));
        let mut over = None;
        for meter in &self.meters {
            if before.iter().any(|known| Arc::ptr_eq(known, meter)) {
                continue;
            }
            let connections = meter.connections.fetch_add(1, Ordering::Relaxed) + 1;
            if (connects || (same_rules && !same_identities))
                && meter.rule.limit.allowances.sessions.is_some_and(|most| connections > most)
            {
                over = Some(Arc::clone(meter));
            }
        }
        for meter in before.iter().filter(|known| !self.meters.iter().any(|meter| Arc::ptr_eq(known, meter)))
        {
            meter.connections.fetch_sub(1, Ordering::Relaxed);
        }
        over.map_or(Ok(()), Err)
    }

    /// Stops counting a connection that will send no further request.
    pub(crate) fn release_meters(&mut self) {
        for meter in self.meters.drain(..) {
            meter.connections.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

impl Drop for ClientState {
    fn drop(&mut self) {
        self.release_meters();
    }
}
