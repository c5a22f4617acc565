//! The state of a connection's authentication, most of which [`super::login`] reads and updates.

use crate::auth::sasl::SaslLogin;
use crate::session::PasswordOrigin;
use parking_lot::{Mutex, RwLock};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};

#[derive(Default)]
pub(crate) struct LoginState {
    /// Whether a SASL token is being processed.
    pub(super) in_progress: AtomicBool,
    /// Whether the server has sent a SASL challenge.
    pub(super) challenged: AtomicBool,
    /// Whether the connection is known to have authenticated with a required scheme.
    pub(super) requirement_met: AtomicBool,
    /// Whether the connection opened its session, as opposed to resuming it.
    pub(super) new_session: AtomicBool,
    /// Whether the session has to end when the connection closes.
    pub(super) rejected: AtomicBool,
    /// Whether events are [saved](super::reconnect) until more is known about the client. It is changed with the list
    /// locked, and spares all other connections that lock.
    pub(super) has_withheld_events: AtomicBool,
    /// The number of SASL failures that have counted against the allowance of `allowSaslFailedClients`.
    pub(super) tolerated_failures: AtomicU32,
    pub(super) login: RwLock<Option<Arc<SaslLogin>>>,
    /// Whether `superUser` listed the client when that was last checked. This is locked before any other lock of
    /// the connection, and throughout an authentication, which therefore cannot miss a reload.
    pub(super) is_super_user: Mutex<bool>,
    pub(super) certificate_expiry: OnceLock<i64>,
    pub(super) password_origin: OnceLock<PasswordOrigin>,
}

impl LoginState {
    pub(super) fn is_in_progress(&self) -> bool {
        self.in_progress.load(Ordering::Acquire)
    }

    pub(super) fn login(&self) -> Option<Arc<SaslLogin>> {
        self.login.read().clone()
    }

    /// Returns whether the server has sent a challenge. If so, the client is either partway through the
    /// exchange or has finished it.
    pub(super) fn is_challenged(&self) -> bool {
        self.challenged.load(Ordering::Relaxed)
    }

    pub(crate) fn set_new_session(&self) {
        self.new_session.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_rejected(&self) -> bool {
        self.rejected.load(Ordering::Acquire)
    }
}
