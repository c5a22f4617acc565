//! Derives the client addresses of an ensemble's members from a configuration.
//!
//! A server line can include the member's plaintext client port, but never its TLS port. If a member's port
//! is unknown, it is assumed to be the same as the local member's. Members that share a host cannot have the
//! same port, so their ports are never guessed.

use std::collections::BTreeMap;
use std::net::IpAddr;

use crate::client::HostPort;
use crate::config::Settings;
use crate::config::quorum::{ClientAddress, ConfiguredMember, Ensemble};

/// Whether a connection to a client port uses TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Transport {
    Plain,
    Tls,
}

impl Transport {
    /// Chooses TLS if the configuration has only a secure port, or if every address in `servers` uses the
    /// secure port.
    pub(super) fn infer(settings: &Settings, servers: &[HostPort]) -> Transport {
        let Some(secure) = settings.client.secure_client_port else { return Transport::Plain };
        let names_secure_port = !servers.is_empty() && servers.iter().all(|server| server.port == secure);
        if settings.client.client_port.is_none() || names_secure_port {
            Transport::Tls
        } else {
            Transport::Plain
        }
    }

    /// Returns the local member's port for this transport and its bind address, if one is configured.
    fn listener(self, settings: &Settings) -> Option<(u16, Option<&str>)> {
        let client = &settings.client;
        let plain = client.client_port.map(|port| (port, client.client_port_address.as_deref()));
        let secure =
            client.secure_client_port.map(|port| (port, client.secure_client_port_address.as_deref()));
        match self {
            Transport::Plain => plain,
            Transport::Tls => secure.or(plain.filter(|_| client.port_unification)),
        }
    }
}

fn is_wildcard(host: &str) -> bool {
    host.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified())
}

fn host_of(member: &ConfiguredMember) -> Option<&str> {
    member.addresses.first().map(|address| address.host.as_str())
}

fn client_addresses(member: &ConfiguredMember) -> impl Iterator<Item = &ClientAddress> {
    member.client.iter().chain(&member.secure_client)
}

/// Returns the client address of the local member.
pub(super) fn local_address(settings: &Settings, transport: Transport) -> Option<HostPort> {
    let (port, bound) = transport.listener(settings)?;
    let bound = bound.filter(|host| !is_wildcard(host));
    let line = settings.quorum.my_id.and_then(|id| settings.quorum.ensemble.members.get(&id));
    let name = line.and_then(host_of);
    // With TLS, prefer the host name from the server line. Certificates are usually issued for the host name,
    // and rarely for the IP address that the port is bound to.
    let is_external = |host: &str| host.parse::<IpAddr>().is_ok_and(|address| !address.is_loopback());
    let prefers_name = transport == Transport::Tls && bound.is_some_and(is_external);
    let host = if prefers_name { name.or(bound) } else { bound.or(name) };
    Some(HostPort { host: host.unwrap_or("localhost").to_owned(), port })
}

/// Returns the client address of each member of `ensemble` whose address can be determined.
///
/// `usual_port` is the port to assume for members whose server line does not give one. It defaults to the
/// local member's port.
pub(crate) fn member_addresses(
    ensemble: &Ensemble,
    settings: Option<&Settings>,
    transport: Transport,
    usual_port: Option<u16>,
) -> BTreeMap<u64, HostPort> {
    let own = settings.and_then(|settings| local_address(settings, transport));
    let my_id = settings.and_then(|settings| settings.quorum.my_id);
    let usual_port = usual_port.or(own.as_ref().map(|own| own.port));
    let listener = settings.and_then(|settings| transport.listener(settings));
    let listens_everywhere =
        listener.is_some_and(|(port, bound)| Some(port) == usual_port && bound.is_none_or(is_wildcard));
    let address_of = |id: u64, member: &ConfiguredMember| {
        if Some(id) == my_id && own.is_some() {
            return own.clone();
        }
        let host = match (host_of(member)?, settings) {
            // The list comes from a member that has the wildcard in its own line. Here, that address would reach the
            // local member.
            (host, Some(settings)) if is_wildcard(host) => {
                host_of(settings.quorum.ensemble.members.get(&id)?)?
            }
            (host, _) => host,
        };
        let listed = match transport {
            Transport::Plain => &member.client,
            Transport::Tls => &member.secure_client,
        };
        if let Some(client) = listed {
            let host = if is_wildcard(&client.host) { host } else { &client.host };
            return Some(HostPort { host: host.to_owned(), port: client.port });
        }
        let is_shared = ensemble.members.values().filter(|other| host_of(other) == Some(host)).count() > 1;
        // If the local member listens on all addresses, any loopback address with the same port reaches the
        // local member instead of the one that was meant.
        let is_local =
            listens_everywhere && host.parse().map_or(host == "localhost", |ip: IpAddr| ip.is_loopback());
        usual_port.filter(|_| !is_shared && !is_local).map(|port| HostPort { host: host.to_owned(), port })
    };
    ensemble.members.iter().filter_map(|(id, member)| Some((*id, address_of(*id, member)?))).collect()
}

/// Returns the address of the local member, followed by the known addresses of the other members.
pub(super) fn all_addresses(settings: &Settings, transport: Transport) -> Vec<HostPort> {
    let own = local_address(settings, transport);
    let members = member_addresses(&settings.quorum.ensemble, Some(settings), transport, None);
    let others = members.into_values().filter(|address| Some(address) != own.as_ref());
    own.clone().into_iter().chain(others).collect()
}

/// Returns the id of the member that accepts clients at `address`, if the server lines identify one.
pub(crate) fn identify(ensemble: &Ensemble, address: &HostPort) -> Option<u64> {
    let is_host = |host: &str| host.eq_ignore_ascii_case(&address.host);
    let on_host: Vec<(&u64, &ConfiguredMember)> = ensemble
        .members
        .iter()
        .filter(|(_, member)| {
            member.addresses.iter().any(|own| is_host(&own.host))
                || client_addresses(member).any(|client| is_host(&client.host))
        })
        .collect();
    if let [(id, _)] = on_host.as_slice() {
        return Some(**id);
    }
    // If several members share the host, only a client port in the server line can distinguish them.
    let has_port =
        |member: &ConfiguredMember| client_addresses(member).any(|client| client.port == address.port);
    on_host.into_iter().find(|(_, member)| has_port(member)).map(|(id, _)| *id)
}
