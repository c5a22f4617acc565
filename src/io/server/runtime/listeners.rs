//! The state that the listeners of the two client ports share with the rest of the server.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::watch;

use crate::config::Settings;
use crate::config::quorum::ClientAddress;
use crate::control::headroom::Load;
use crate::net::{KillReason, Registry};
use crate::os::rlimit::PortClass;
use crate::replica::Conn;

/// The open connections of both client ports, and the address that the plaintext port should listen on.
pub(crate) struct ClientListeners {
    plain: Arc<Registry<Conn>>,
    secure: Arc<Registry<Conn>>,
    /// The addresses that the latest reconfiguration assigned to the plaintext port and to the TLS port.
    client_port_moves: [watch::Sender<Option<ClientAddress>>; 2],
    /// `closeExpiredCredentials`.
    closes_expired: AtomicBool,
}

impl ClientListeners {
    pub(crate) fn new(settings: &Settings) -> ClientListeners {
        let client = &settings.client;
        let registry =
            || Registry::new(client.max_client_cnxns, client.max_cnxns, client.sessionless_cnxn_timeout);
        ClientListeners {
            plain: registry(),
            secure: registry(),
            client_port_moves: [(); 2].map(|()| watch::Sender::new(None)),
            closes_expired: AtomicBool::new(settings.auth.close_expired_credentials),
        }
    }

    /// Applies `maxClientCnxns`, `maxCnxns` and `closeExpiredCredentials` after a reload.
    pub(crate) fn apply_settings(&self, settings: &Settings) {
        self.closes_expired.store(settings.auth.close_expired_credentials, Ordering::Relaxed);
        for registry in self.registries() {
            registry.set_limits(settings.client.max_client_cnxns, settings.client.max_cnxns);
        }
    }

    pub(crate) fn closes_expired(&self) -> bool {
        self.closes_expired.load(Ordering::Relaxed)
    }

    /// Returns the connections of the TLS port if `secure` is set, and those of the plaintext port otherwise.
    pub(crate) fn registry(&self, secure: bool) -> &Arc<Registry<Conn>> {
        if secure { &self.secure } else { &self.plain }
    }

    /// Returns the connections of the plaintext port and of the TLS port, in that order.
    pub(crate) fn registries(&self) -> [&Registry<Conn>; 2] {
        [&self.plain, &self.secure]
    }

    /// Returns the number of open client connections.
    pub(crate) fn connection_count(&self) -> usize {
        self.plain.len() + self.secure.len()
    }

    /// Returns the number of connections, and how many more `maxCnxns` and the limit on open files allow. Of the two
    /// ports, the fuller one counts, because it is not known to which one further clients would connect.
    pub(crate) fn load(&self) -> Load {
        let used = self.connection_count() as u64;
        let by_files = PortClass::Client.current_ceiling().map(|ceiling| ceiling.saturating_sub(used));
        let by_setting = self.registries().into_iter().filter_map(Registry::spare);
        Load { used, spare: by_setting.chain(by_files).min().unwrap_or(u64::MAX) }
    }

    /// Closes all client connections.
    pub(crate) fn kill_all(&self, why: KillReason) {
        self.plain.kill_all(why);
        self.secure.kill_all(why);
    }

    /// Moves a client port to the address that a reconfiguration has assigned to this server.
    pub(crate) fn move_client_port(&self, secure: bool, to: &ClientAddress) {
        self.client_port_moves[usize::from(secure)].send_replace(Some(to.clone()));
    }

    /// Returns a receiver that is notified of each call of [`ClientListeners::move_client_port`].
    pub(crate) fn subscribe_client_port_moves(&self, secure: bool) -> watch::Receiver<Option<ClientAddress>> {
        self.client_port_moves[usize::from(secure)].subscribe()
    }
}

/// Returns how long `conn` may be idle before it is closed, or `None` if it has no session.
pub(crate) fn session_timeout(conn: &Conn) -> Option<Duration> {
    conn.session().map(|session| Duration::from_millis(u64::from(session.timeout_ms())))
}
