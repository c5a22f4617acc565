//! The progress of a connection's authentication. [`super::login`] acts on it.

use crate::auth::sasl::Login;
use parking_lot::RwLock;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

#[derive(Default)]
pub struct LoginState {
    pub(super) under_way: AtomicBool,
    pub(super) challenged: AtomicBool,
    pub(super) proven: AtomicBool,
    /// Whether the connection opened its session, as opposed to resuming it.
    pub(super) new_session: AtomicBool,
    pub(super) turned_away: AtomicBool,
    /// The number of refusals after which the connection was kept.
    pub(super) kept: AtomicU32,
    pub(super) login: RwLock<Option<Arc<Login>>>,
}

impl LoginState {
    pub(super) fn is_under_way(&self) -> bool {
        self.under_way.load(Ordering::Acquire)
    }

    pub(super) fn login(&self) -> Option<Arc<Login>> {
        self.login.read().clone()
    }

    /// Whether the server has sent a token, so that the client owes another one or has authenticated.
    pub(super) fn is_challenged(&self) -> bool {
        self.challenged.load(Ordering::Relaxed)
    }

    pub fn set_new_session(&self) {
        self.new_session.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_turned_away(&self) -> bool {
        self.turned_away.load(Ordering::Acquire)
    }
}
