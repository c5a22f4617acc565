//! Binds and opens the client ports, and moves the plaintext port when a reconfiguration changes its address.
//!
//! # Invariants
//!
//! * All ports are bound before any of them accepts connections, so a start that fails to bind a port has not
//!   answered any client.
//! * When the port moves, the new address is bound before the old one is closed, unless both have the same
//!   port number. If the new address cannot be bound, the port stays at the old one. Existing connections are
//!   not affected.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tracing::{error, info};

use super::service::ClientService;
use crate::config::Settings;
use crate::config::quorum::ClientAddress;
use crate::error::ExitCode;
use crate::net::sockets::{Listener, Listening};
use crate::net::{self, ConnectionLimits, ListenAddress, PortSecurity, accept_loop, sweep_loop};
use crate::os::listeners;
use crate::server::failure::ServerFailure;
use crate::server::tls::clients::SecureClients;
use crate::version::FULL_VERSION;

/// A client port that is configured but not bound yet.
pub(crate) struct ClientPort {
    at: ListenAddress,
    wire: PortSecurity,
    secure: bool,
}

impl ClientPort {
    /// Returns the port for `clientPort`, if that is set.
    pub(crate) fn plain(settings: &Settings, tls: &SecureClients) -> Option<ClientPort> {
        let wire = tls.plain_wire(settings.client.port_unification);
        Some(ClientPort { at: plain_address(settings)?, wire, secure: false })
    }

    /// Returns the port for `secureClientPort`, if that is set.
    pub(crate) fn secure(settings: &Settings, tls: &SecureClients) -> Option<ClientPort> {
        Some(ClientPort { at: secure_address(settings)?, wire: tls.secure_wire()?, secure: true })
    }

    /// Binds the port without accepting connections yet.
    ///
    /// # Errors
    ///
    /// Returns an error that names the address, the cause and a remedy if the port cannot be bound.
    pub(crate) fn bind(self) -> Result<BoundPort, ServerFailure> {
        let listener = net::bind(&self.at).map_err(|e| cannot_listen(&self.at, self.secure, &e))?;
        let port = listener.local_addr().map(|a| a.port()).unwrap_or(self.at.port);
        Ok(BoundPort { config: self, listener, port })
    }
}

fn plain_address(settings: &Settings) -> Option<ListenAddress> {
    let client = &settings.client;
    Some(ListenAddress {
        host: client.client_port_address.clone(),
        port: client.client_port?,
        backlog: client.client_port_listen_backlog,
        stack: settings.ip_stack,
    })
}

fn secure_address(settings: &Settings) -> Option<ListenAddress> {
    let client = &settings.client;
    Some(ListenAddress {
        host: client.secure_client_port_address.clone(),
        port: client.secure_client_port?,
        backlog: client.client_port_listen_backlog,
        stack: settings.ip_stack,
    })
}

fn key(secure: bool) -> &'static str {
    if secure { "secureClientPort" } else { "clientPort" }
}

fn cannot_listen(at: &ListenAddress, secure: bool, e: &io::Error) -> ServerFailure {
    let key = key(secure);
    let host = at.host.as_deref().unwrap_or("*");
    let remedy = match e.kind() {
        io::ErrorKind::AddrInUse => listeners::port_in_use_remedy(at.port, key),
        io::ErrorKind::PermissionDenied => {
            format!("ports below 1024 require special privileges: change {key}")
        }
        _ => format!("{key}Address must be an address of this machine"),
    };
    let text = format!("config: cannot listen on {host}:{}: {e}: {remedy}", at.port);
    ServerFailure::new(ExitCode::Unexpected, text)
}

/// Returns the configuration key and the error for each client port that cannot be bound at the moment.
pub(crate) fn unavailable_ports(settings: &Settings) -> impl Iterator<Item = (&'static str, ServerFailure)> {
    let ports = [(plain_address(settings), false), (secure_address(settings), true)];
    ports.into_iter().filter_map(|(at, secure)| {
        let at = at?;
        let why = net::bind_error(&at)?;
        Some((key(secure), cannot_listen(&at, secure, &why)))
    })
}

/// A client port that is bound but does not accept connections yet. Clients that connect wait in the listen
/// backlog.
pub(crate) struct BoundPort {
    config: ClientPort,
    listener: Listening,
    /// The actual port number, which the operating system chooses if port 0 was configured.
    pub port: u16,
}

impl BoundPort {
    /// Starts serving connections and four-letter words on the port. Returns two tasks: one accepts
    /// connections, and the other closes idle ones.
    ///
    /// # Errors
    ///
    /// Returns an error if the socket cannot be registered with the runtime.
    pub(crate) fn open(
        self,
        settings: &Settings,
        service: &Arc<ClientService>,
    ) -> Result<Vec<JoinHandle<()>>, ServerFailure> {
        let BoundPort { config: asked, listener, port } = self;
        let listener = listener.register().map_err(|e| cannot_listen(&asked.at, asked.secure, &e))?;
        let address = asked.at.host.as_deref().unwrap_or("*");
        let protocol = match asked.wire {
            PortSecurity::Plain | PortSecurity::PlainBesideTls => "plaintext",
            PortSecurity::Tls { .. } => "tls",
            PortSecurity::Unified(_) => "plaintext,tls",
        };
        info!(version = FULL_VERSION, address, port, %protocol, "listening");
        let max_frame = settings.limits.jute_maxbuffer;
        let shared = Arc::new(net::ListenerContext {
            service: Arc::clone(service),
            registry: Arc::clone(service.listeners().registry(asked.secure)),
            limits: Arc::new(ConnectionLimits { max_frame, large: service.large_request_budget().cloned() }),
            secure: asked.secure,
            security: asked.wire,
            keep_alive: settings.client.client_tcp_keep_alive,
        });
        let moves = service.listeners().subscribe_client_port_moves(asked.secure);
        let accepting = tokio::spawn(accept_and_follow_moves(asked.at, listener, Arc::clone(&shared), moves));
        Ok(vec![accepting, tokio::spawn(sweep_loop(shared))])
    }
}

/// Accepts connections, and rebinds the listener whenever `moves` delivers a new address.
async fn accept_and_follow_moves(
    mut here: ListenAddress,
    listener: Listener,
    shared: Arc<net::ListenerContext<ClientService>>,
    mut moves: watch::Receiver<Option<ClientAddress>>,
) {
    let mut accepting = JoinSet::new();
    accepting.spawn(accept_loop(listener, Arc::clone(&shared)));
    while moves.changed().await.is_ok() {
        let wanted = moves.borrow_and_update().clone();
        let Some(to) = wanted.map(|to| to_listen_address(&here, to)) else { continue };
        if to == here && !accepting.is_empty() {
            continue;
        }
        if to.port == here.port {
            // The port number is unchanged, so the old listener could conflict with the new one. Close it
            // first.
            accepting.shutdown().await;
        }
        match listen(&to).await {
            Ok(listener) => {
                accepting.shutdown().await;
                accepting.spawn(accept_loop(listener, Arc::clone(&shared)));
                shared.service.record_client_port(shared.secure, to.port);
                info!(from = %display_address(&here), to = %display_address(&to), "the client port has moved to the address in the new configuration");
                here = to;
            }
            Err(e) => {
                let mut previous = "clients are still served at the previous address".to_owned();
                // If the old listener was closed to make way for the new one, open it again.
                if accepting.is_empty() {
                    match listen(&here).await {
                        Ok(listener) => _ = accepting.spawn(accept_loop(listener, Arc::clone(&shared))),
                        Err(e) => {
                            previous = format!(
                                "new clients cannot connect, because the previous address {} cannot be \
                                 reopened either ({e})",
                                display_address(&here)
                            );
                        }
                    }
                }
                error!(
                    "config: cannot listen on {}, the client address in the new configuration: {e}; \
                     {previous}: free the new address, or reconfigure this server again",
                    display_address(&to)
                );
            }
        }
    }
}

/// Converts the client address of a server line into a listen address, keeping the other options of `here`.
/// Server lines write the wildcard address as `0.0.0.0`, whereas a listen address represents it as no host.
fn to_listen_address(here: &ListenAddress, to: ClientAddress) -> ListenAddress {
    let everywhere = to.host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified());
    let host = (!everywhere).then_some(to.host);
    ListenAddress { host, port: to.port, ..*here }
}

fn display_address(at: &ListenAddress) -> String {
    format!("{}:{}", at.host.as_deref().unwrap_or("*"), at.port)
}

/// Binds a listener. This uses a blocking thread, because the host name may have to be resolved.
async fn listen(at: &ListenAddress) -> io::Result<Listener> {
    let at = at.clone();
    let bound = tokio::task::spawn_blocking(move || net::bind(&at)).await;
    bound.map_err(io::Error::other)??.register()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_of_server_lines_are_compared_with_what_is_bound() {
        let at = |host: Option<&str>, port| ListenAddress {
            host: host.map(str::to_owned),
            port,
            backlog: Some(5),
            stack: crate::config::settings::IpStack::Dual,
        };
        let line = |host: &str, port| ClientAddress { host: host.to_owned(), port };
        let everywhere = at(None, 2181);
        assert_eq!(to_listen_address(&everywhere, line("0.0.0.0", 2181)), everywhere);
        assert_eq!(to_listen_address(&everywhere, line("::", 2182)), at(None, 2182));
        assert_eq!(to_listen_address(&everywhere, line("10.0.0.1", 2181)), at(Some("10.0.0.1"), 2181));
        let one = at(Some("h"), 2181);
        assert_eq!(to_listen_address(&one, line("h", 2181)), one);
        assert_eq!(display_address(&to_listen_address(&one, line("0.0.0.0", 2181))), "*:2181");
    }
}
