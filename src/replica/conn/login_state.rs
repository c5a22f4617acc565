//! The state of a connection's authentication, which [`super::login`] reads and updates.

use crate::auth::sasl::Login;
use parking_lot::RwLock;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

#[derive(Default)]
pub struct LoginState {
    /// Whether a SASL token is being processed.
    pub(super) under_way: AtomicBool,
    /// Whether the server has sent a SASL challenge.
    pub(super) challenged: AtomicBool,
    /// Whether the connection is known to have authenticated with a required scheme.
    pub(super) proven: AtomicBool,
    /// Whether the connection opened its session, as opposed to resuming it.
    pub(super) new_session: AtomicBool,
    /// Whether the session has to end when the connection closes.
    pub(super) turned_away: AtomicBool,
    /// The number of SASL failures that `allowSaslFailedClients` was applied to.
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

    /// Returns whether the server has sent a challenge. If so, the client is either partway through the
    /// exchange or has finished it.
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
