//! Requests where limits are set: each goes on at once, waits for its turn, or is refused in its place.
//!
//! # Invariants
//!
//! * Requests of a connection reach the node in the order in which they came. Whoever hands one on holds the
//!   connection's [`State`], and has submitted what came before.
//! * Answers leave while the state is held, on the same thread: what they need of a [`Client`] is atomic.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tracing::warn;

use super::Front;
use crate::limits::RELEASED_AT_ONCE;
use crate::net::{CloseReason, Service as _, Verdict};
use crate::os::clock;
use crate::proto::OpCode;
use crate::replica::{Accepted, Conn, accept, turn_away};
use crate::server::clients::fair_share::client::{Client, State, Turn};
use crate::server::clients::fair_share::executor::OverLimitExecutor;
use crate::server::clients::fair_share::request;
use crate::server::runtime::CoreMessage;
use crate::types::Now;

/// Longest time without a look at what is due.
const IDLE: Duration = Duration::from_secs(3600);

impl Front {
    /// Is there room for one more connection of this client? Asked before it gets a session.
    pub(super) fn may_connect(&self, conn: &Arc<Conn>, now: Now) -> bool {
        let client = self.fair_share.client(conn.id);
        let mut state = client.lock();
        self.counts(&mut state, conn, now, true)
    }

    /// Finds the limits of who the client is by now; false if it is one connection too many.
    fn counts(&self, state: &mut State, conn: &Arc<Conn>, now: Now, connects: bool) -> bool {
        let Some(serving) = self.serving() else { return true };
        let providers = &serving.shared.config().providers;
        let rules = self.fair_share.rules();
        let Err(meter) = state.count_for(&rules, conn.identities(), providers, connects) else {
            return true;
        };
        meter.rule.met(&meter.who, "a connection more than it may have is closed", true, now.mono);
        false
    }

    /// A request of a client while limits are in force.
    pub(super) fn hand_on_in_turn(
        &self,
        conn: &Arc<Conn>,
        body: &[u8],
        now: Now,
        batch: &mut Vec<CoreMessage>,
    ) -> Verdict {
        let op = request::operation(body);
        if matches!(op, Some(OpCode::Ping | OpCode::Sasl)) {
            return self.hand_on(conn, body, now, batch);
        }
        let client = self.fair_share.client(conn.id);
        let mut state = client.lock();
        if op == Some(OpCode::CloseSession) {
            self.refuse_waiting(&client, &mut state, conn, now, batch);
            return self.hand_on(conn, body, now, batch);
        }
        if !self.counts(&mut state, conn, now, false) {
            turn_away(conn);
            return Verdict::Close(CloseReason::Ended("more connections than its limit allows"));
        }
        let turn =
            if request::is_free(op) { Turn::Now } else { self.turn(&client, &mut state, conn, body, now) };
        if turn == Turn::Now && !state.has_waiting() {
            let verdict = self.hand_on(conn, body, now, batch);
            if matches!(verdict, Verdict::Later) {
                state.comes_again();
            }
            return verdict;
        }
        self.submit(std::mem::take(batch));
        conn.touch(now.mono);
        let first = client.push(&mut state, turn, body, now.mono);
        if !std::mem::replace(&mut state.is_scheduled, true) {
            self.fair_share.schedule(first, conn);
        }
        Verdict::Taken
    }

    fn turn(&self, client: &Client, state: &mut State, conn: &Conn, body: &[u8], now: Now) -> Turn {
        let asked = request::asked(body, self.fair_share.rules().has_paths());
        let watches = || self.shared().map_or(0, |shared| shared.with_watches(|w| w.count_of(conn.id)));
        client.turn(state, &asked, watches, now.mono)
    }

    /// What waits is refused, so that the end of the session does not wait behind it.
    fn refuse_waiting(
        &self,
        client: &Client,
        state: &mut State,
        conn: &Arc<Conn>,
        now: Now,
        batch: &mut Vec<CoreMessage>,
    ) {
        while let Some(waiting) = client.pop(state, None) {
            self.refuse(conn, &waiting.body, now, batch);
        }
    }

    /// Answers a request with THROTTLEDOP, in its place.
    fn refuse(&self, conn: &Arc<Conn>, body: &[u8], now: Now, batch: &mut Vec<CoreMessage>) {
        let Some(serving) = self.serving() else { return };
        match accept(&serving.shared, conn, body, now.mono, now, true) {
            Accepted::ToCore(input) => batch.push(CoreMessage::Input(input)),
            Accepted::Answered | Accepted::Sasl { .. } => {}
            Accepted::Close(_) | Accepted::Finish => conn.close_after_flush(),
        }
    }

    /// Hands on requests whose turn has come, for as long as the server runs.
    pub async fn release_delayed(self: Arc<Self>) {
        self.fair_share.is_earlier().await;
        match OverLimitExecutor::start() {
            Ok(executor) => {
                let executor = self.fair_share.executor.get_or_init(|| executor);
                // The set ends the loop when this task is aborted.
                let mut task = JoinSet::new();
                task.spawn_on(Arc::clone(&self).release_loop(), executor.handle());
                task.join_all().await;
            }
            Err(e) => {
                warn!(
                    "clients over a limit share the threads of others: {e}; raise the limit of threads (TasksMax)"
                );
                self.release_loop().await;
            }
        }
    }

    async fn release_loop(self: Arc<Self>) {
        loop {
            let pause = self.fair_share.next_due().map_or(IDLE, |at| at.since(clock::mono()));
            if !pause.is_zero() {
                // Whichever comes first: the time, or something that is due earlier.
                let _ = tokio::time::timeout(pause, self.fair_share.is_earlier()).await;
            }
            while let Some(conn) = self.fair_share.take_due(clock::mono()) {
                self.release(&conn);
                tokio::task::yield_now().await;
            }
        }
    }

    /// Hands on the requests of a connection that are due, a portion of them.
    fn release(&self, conn: &Arc<Conn>) {
        let Some(client) = self.fair_share.known(conn.id) else { return };
        let (now, mut batch) = (clock::now(), Vec::new());
        let mut state = client.lock();
        for _ in 0..RELEASED_AT_ONCE {
            let Some(waiting) = client.pop(&mut state, Some(now.mono)) else { break };
            if waiting.refused {
                self.refuse(conn, &waiting.body, now, &mut batch);
                continue;
            }
            match self.hand_on(conn, &waiting.body, now, &mut batch) {
                Verdict::Taken => {}
                Verdict::Later => {
                    client.put_back(&mut state, waiting);
                    break;
                }
                Verdict::Close(_) => {
                    client.forget_waiting(&mut state);
                    conn.close_after_flush();
                }
            }
        }
        self.submit(batch);
        let next = state.next();
        state.is_scheduled = next.is_some();
        drop(state);
        if let Some(at) = next {
            self.fair_share.schedule(at, conn);
        }
        conn.wake(); // its answers leave, and it may read on
    }
}
