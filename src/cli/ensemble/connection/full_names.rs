//! Finds the names in the members' principals if the server lines have addresses or aliases.
//!
//! Members and Java clients use reverse DNS for that, whereas libkrb5 does not if `krb5.conf` has `rdns = false`.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _, UdpSocket};
use std::sync::Arc;

use crate::client::{ClientAuthenticator, HostPort, SaslClient, SaslSession};
use crate::config::Settings;
use crate::kerberos::initiator::{InitiatorConfig, InitiatorCredentials};
use crate::kerberos::resolver::reverse_lookup;

pub(crate) fn is_local(host: &str) -> bool {
    // Connecting a UDP socket sends nothing. It selects a source address, which equals a local destination.
    let source_for = |to: SocketAddr| {
        let socket = match to {
            SocketAddr::V4(_) => UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)),
            SocketAddr::V6(_) => UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)),
        }?;
        socket.connect(to)?;
        socket.local_addr()
    };
    let mut addresses = (host, 1).to_socket_addrs().into_iter().flatten();
    addresses.any(|to| to.ip().is_loopback() || source_for(to).is_ok_and(|from| from.ip() == to.ip()))
}

/// Returns the name of the host's address, provided that it leads back to that address.
fn full_name(host: &str) -> Option<String> {
    let addresses = |host: &str| (host, 0).to_socket_addrs().unwrap_or_default();
    let address =
        addresses(host).filter(|address| !address.ip().is_unspecified()).min_by_key(SocketAddr::is_ipv6)?;
    reverse_lookup(address).filter(|name| addresses(name).any(|found| found == address))
}

/// Returns whether the local member's server line has an address or an alias in place of `name`.
pub(super) fn is_own_full_name(name: &str, settings: &Settings) -> bool {
    let own = settings.quorum.my_id.and_then(|id| settings.quorum.ensemble.members.get(&id));
    let is_name = |other: &str| other.eq_ignore_ascii_case(name);
    let mut hosts = own.into_iter().flat_map(|own| &own.addresses).map(|address| address.host.as_str());
    // Every machine is `localhost`.
    !is_name("localhost")
        && hosts.any(|host| !is_name(host) && full_name(host).is_some_and(|full| is_name(&full)))
}

/// Requests tickets for the full names of `servers` if `own_name`, the host in the local member's principal, is one.
pub(super) fn authenticator(
    config: InitiatorConfig,
    settings: Option<&Settings>,
    own_name: Option<String>,
    servers: &[HostPort],
) -> Arc<dyn SaslClient> {
    let mut names = BTreeMap::new();
    let mut shared_name = None;
    let mut local_name = None;
    if let Some(settings) = settings.filter(|_| config.service.wants_canonical())
        && let Some(own) = own_name.filter(|own| own.parse::<IpAddr>().is_err())
    {
        let has_aliases = is_own_full_name(&own, settings);
        let is_server = match &config.credentials {
            InitiatorCredentials::Keytab { principal, .. } => principal.contains(&format!("/{own}@")),
            InitiatorCredentials::TicketCache { .. } | InitiatorCredentials::Password { .. } => false,
        };
        shared_name = (has_aliases && is_server).then(|| own.clone());
        local_name = Some(own.clone());
        let hosts = servers.iter().map(|server| &server.host);
        // Other server lines may have aliases even if this member's line has `0.0.0.0` or its full name.
        let unnamed = hosts.filter(|host| {
            has_aliases || (own.contains('.') && !host.contains('.')) || host.parse::<IpAddr>().is_ok()
        });
        let found = unnamed.filter_map(|host| Some((host.clone(), full_name(host)?)));
        // A cloud's reverse DNS often has names that are unrelated to those of the hosts.
        names.extend(found.filter(|(host, full)| {
            let completes_host = full.split('.').next().is_some_and(|short| short.eq_ignore_ascii_case(host));
            has_aliases || completes_host || host.parse::<IpAddr>().is_ok()
        }));
    }
    Arc::new(FullNameAuthenticator {
        inner: ClientAuthenticator::new(config),
        names,
        shared_name,
        local_name,
    })
}

struct FullNameAuthenticator {
    inner: ClientAuthenticator,
    /// Looked up in advance, because `begin` must not block.
    names: BTreeMap<String, String>,
    /// The local member's name, if the others may share its principal. The configuration does not say whether they do,
    /// but the KDC then has none for them.
    shared_name: Option<String>,
    /// The host in the local server's principal. The configuration has no other name for a standalone server, or for a
    /// member whose own line has `0.0.0.0`.
    local_name: Option<String>,
}

impl SaslClient for FullNameAuthenticator {
    fn begin(&self, server: &HostPort) -> Result<Box<dyn SaslSession>, String> {
        let host = self.names.get(&server.host).unwrap_or(&server.host).clone();
        let is_unnamed =
            server.host == "localhost" || server.host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified());
        let fallback = if is_unnamed { &self.local_name } else { &self.shared_name };
        Ok(self.inner.begin_with_fallback(host, fallback.clone()))
    }

    fn password_mistake(&self) -> Option<&'static str> {
        self.inner.password_mistake()
    }
}
