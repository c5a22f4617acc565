//! One connection as limits see it: whom it counts for, and its requests that wait for their turn.
//!
//! # Invariants
//!
//! * Requests of a connection keep their order: while one waits, all behind it wait, too.
//! * A connection counts for each of its subjects once, and no more when it is gone.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};

use super::meter::{Cost, Meter};
use super::request::{Asked, without_data};
use super::rules::Rules;
use crate::auth::{Identities, Providers, is_super};
use crate::limits::{
    DELAYED_AND_REFUSED_BYTES, DELAYED_BYTES, LONGEST_DELAY_MS, RELEASED_AT_ONCE, RELEASED_EVERY_MS,
};
use crate::types::Instant;

/// A connection. What is atomic may be asked while somebody works on the rest.
#[derive(Debug, Default)]
pub struct Client {
    state: Mutex<State>,
    /// Bytes of answers that are not charged yet.
    answered: AtomicU64,
    /// Memory of all requests that wait.
    waiting_bytes: AtomicUsize,
}

/// What belongs to the order of its requests.
#[derive(Debug, Default)]
pub struct State {
    rules: Option<Arc<Rules>>,
    identities: Option<Identities>,
    meters: Vec<Arc<Meter>>,
    waiting: VecDeque<Waiting>,
    /// Memory of the requests that wait to go on.
    delayed_bytes: usize,
    /// Memory of those that wait to be refused.
    refused_bytes: usize,
    /// The request in front was charged, and comes again.
    charged: bool,
    /// Somebody will look after what waits.
    pub is_scheduled: bool,
}

/// A request that waits.
#[derive(Debug)]
pub struct Waiting {
    /// When it may go on.
    pub from: Instant,
    /// Its frame, without the length.
    pub body: Vec<u8>,
    /// It is to be refused in its place.
    pub refused: bool,
}

impl Waiting {
    fn bytes(&self) -> usize {
        size_of::<Waiting>() + self.body.len()
    }
}

/// When a request goes on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Turn {
    /// At once.
    Now,
    /// Then.
    At(Instant),
    /// Never: it is refused in its place.
    Refused,
}

impl Client {
    /// Its requests, for as long as the guard lives.
    pub fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// So many bytes of answers left.
    pub fn answered(&self, bytes: usize) {
        self.answered.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Does so much wait that nothing more may be read?
    pub fn is_full(&self) -> bool {
        self.waiting_bytes.load(Ordering::Relaxed) >= DELAYED_AND_REFUSED_BYTES
    }

    /// Does a request wait?
    pub fn has_waiting(&self) -> bool {
        self.waiting_bytes.load(Ordering::Relaxed) > 0
    }

    /// Puts a request behind those that wait; when the first of them is due.
    pub fn push(&self, state: &mut State, turn: Turn, body: &[u8], now: Instant) -> Instant {
        let last = state.waiting.back().map_or(now, |last| last.from);
        let (from, refused) = match turn {
            Turn::Now => (last, false),
            Turn::At(at) => (last.max(at), false),
            Turn::Refused => (last, true),
        };
        let waiting =
            Waiting { from, body: if refused { without_data(body) } else { body.to_vec() }, refused };
        *state.bytes_like(&waiting) += waiting.bytes();
        state.waiting.push_back(waiting);
        self.note_size(state);
        state.waiting.front().map_or(now, |first| first.from)
    }

    /// The next request that is due; without a time whichever is next.
    pub fn pop(&self, state: &mut State, now: Option<Instant>) -> Option<Waiting> {
        state.waiting.front().filter(|first| now.is_none_or(|now| first.from <= now))?;
        let due = state.waiting.pop_front()?;
        *state.bytes_like(&due) -= due.bytes();
        if state.waiting.is_empty() {
            state.waiting.shrink_to(RELEASED_AT_ONCE);
        }
        self.note_size(state);
        Some(due)
    }

    /// It could not go on: it comes first again.
    pub fn put_back(&self, state: &mut State, waiting: Waiting) {
        *state.bytes_like(&waiting) += waiting.bytes();
        state.waiting.push_front(waiting);
        self.note_size(state);
    }

    /// Nothing that waits goes on any more.
    pub fn forget_waiting(&self, state: &mut State) {
        state.waiting.clear();
        (state.delayed_bytes, state.refused_bytes) = (0, 0);
        self.note_size(state);
    }

    fn note_size(&self, state: &State) {
        self.waiting_bytes.store(state.delayed_bytes + state.refused_bytes, Ordering::Relaxed);
    }

    /// When a request may go on, by all the meters that it counts for. What goes on is charged.
    pub fn turn(
        &self,
        state: &mut State,
        asked: &Asked,
        watches: impl FnOnce() -> usize,
        now: Instant,
    ) -> Turn {
        if std::mem::take(&mut state.charged) {
            return Turn::Now;
        }
        let cost = Cost { bytes: asked.cost.bytes + self.answered.swap(0, Ordering::Relaxed), ..asked.cost };
        let mut charges: Vec<(&Arc<Meter>, Cost)> = state.meters.iter().map(|meter| (meter, cost)).collect();
        if let Some(rules) = &state.rules
            && !state.identities.as_ref().is_some_and(|identities| is_super(identities))
        {
            for (path, cost) in &asked.paths {
                charges.extend(rules.of_path(path).map(|meter| (meter, *cost)));
            }
        }
        if asked.watches
            && let Some(most) = state.meters.iter().filter_map(|m| m.rule.limit.figures.watches).min()
            && watches() as u64 >= most
        {
            for meter in state.meters.iter().filter(|m| m.rule.limit.figures.watches == Some(most)) {
                meter.rule.met(&meter.who, "a session has as many watches as it may", true, now);
            }
            return Turn::Refused;
        }
        let longest =
            charges.iter().map(|(meter, cost)| (meter.wait(cost, now), *meter)).max_by_key(|(wait, _)| *wait);
        let Some((wait, meter)) = longest.filter(|(wait, _)| !wait.is_zero()) else {
            charges.iter().for_each(|(meter, cost)| meter.charge(cost, now));
            return Turn::Now;
        };
        let refused = wait > Duration::from_millis(LONGEST_DELAY_MS) || state.delayed_bytes >= DELAYED_BYTES;
        let what = if refused { "requests are refused" } else { "requests have to wait" };
        meter.rule.met(&meter.who, what, refused, now);
        if refused {
            return Turn::Refused;
        }
        charges.iter().for_each(|(meter, cost)| meter.charge(cost, now));
        Turn::At(Instant::from_millis(((now + wait).millis() + 1).next_multiple_of(RELEASED_EVERY_MS)))
    }
}

impl State {
    fn bytes_like(&mut self, waiting: &Waiting) -> &mut usize {
        if waiting.refused { &mut self.refused_bytes } else { &mut self.delayed_bytes }
    }

    /// Does a request wait?
    pub fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// When the first one is due.
    pub fn next(&self) -> Option<Instant> {
        self.waiting.front().map(|first| first.from)
    }

    /// The request in front was charged, but could not go on: it comes again.
    pub fn comes_again(&mut self) {
        self.charged = true;
    }

    /// Finds the meters of who the client is by now. The one by which it is one connection too many, if there is one,
    /// when it connects or has proven somebody new: connections that were there before their limit stay.
    pub fn count_for(
        &mut self,
        rules: &Arc<Rules>,
        identities: Identities,
        providers: &Providers,
        connects: bool,
    ) -> Result<(), Arc<Meter>> {
        let same_rules = self.rules.as_ref().is_some_and(|known| Arc::ptr_eq(known, rules));
        if same_rules && self.identities.as_ref().is_some_and(|known| Arc::ptr_eq(known, &identities)) {
            return Ok(());
        }
        let before = std::mem::replace(&mut self.meters, rules.of_client(&identities, providers));
        (self.rules, self.identities) = (Some(Arc::clone(rules)), Some(identities));
        let mut over = None;
        for meter in &self.meters {
            if before.iter().any(|known| Arc::ptr_eq(known, meter)) {
                continue;
            }
            let connections = meter.connections.fetch_add(1, Ordering::Relaxed) + 1;
            if (connects || same_rules)
                && meter.rule.limit.figures.sessions.is_some_and(|most| connections > most)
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
}

impl Drop for State {
    fn drop(&mut self) {
        for meter in &self.meters {
            meter.connections.fetch_sub(1, Ordering::Relaxed);
        }
    }
}
