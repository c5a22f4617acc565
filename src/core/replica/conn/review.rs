//! Checks the credentials of an open connection again, after the configuration has changed or time has passed.

use super::{Conn, ConnPhase, SUPER};
use crate::replica::observe::Event;
use crate::replica::shared::Shared;
use crate::session::PasswordOrigin;
use crate::types::Id;

/// The number of rounds over which connections with expired credentials are closed. All clients of a service
/// often have tickets that expire together, and must not all turn to the KDC at once.
const EXPIRY_ROUNDS: u64 = 60;

impl Conn {
    /// Applies a changed list of super users.
    ///
    /// A former super user is disconnected and keeps its session. It may also be a super user by its digest or
    /// certificate, which its next authentication will show.
    pub fn review_super_user(&self, shared: &Shared) {
        let mut was_listed = self.login.is_super_user.lock();
        let is_listed = self.login().is_some_and(|login| shared.config.providers.is_super_user(&login));
        match (std::mem::replace(&mut *was_listed, is_listed), is_listed) {
            (false, true) => self.add_identities(vec![Id::new(SUPER, "")]),
            (true, false) => self.disconnect(shared, "its client is no longer a super user"),
            _ => {}
        }
    }

    /// Records when the client's certificate expires, in seconds since the Unix epoch.
    pub fn set_certificate_expiry(&self, not_after: i64) {
        self.login.certificate_expiry.get_or_init(|| not_after);
    }

    /// Disconnects the client if its ticket or certificate expired before `now` (in seconds since the Unix epoch)
    /// and `round` is its turn. The session stays.
    pub fn close_if_expired(&self, shared: &Shared, now: i64, round: u64) {
        let turn = self.id.0.wrapping_add(round) % EXPIRY_ROUNDS;
        if turn != 0 || self.phase() != ConnPhase::Established {
            return;
        }
        if self.login().and_then(|login| login.expires_at).is_some_and(|end| end < now) {
            self.disconnect(shared, "its Kerberos ticket has expired (closeExpiredCredentials)");
        } else if self.login.certificate_expiry.get().is_some_and(|end| *end < now) {
            self.disconnect(shared, "its certificate has expired (closeExpiredCredentials)");
        }
    }

    /// Identifies the secret that the session password in the connect response came from.
    pub fn secret_fingerprint(&self) -> Option<u32> {
        self.login.password_origin.get().map(|origin| origin.fingerprint)
    }

    /// Returns whether that password came from the automatic secret.
    pub(in crate::replica) fn has_automatic_password(&self) -> bool {
        self.login.password_origin.get().is_some_and(|origin| origin.is_automatic)
    }

    pub(in crate::replica) fn set_password_origin(&self, origin: PasswordOrigin) {
        self.login.password_origin.get_or_init(|| origin);
    }

    /// Closes the connection. The session stays.
    pub fn disconnect(&self, shared: &Shared, why: &'static str) {
        shared.note(&Event::Dropped { conn: self, why });
        self.close_after_flush();
        self.wake();
    }
}
