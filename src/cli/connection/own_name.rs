//! Finds the name of a member whose own server line has `0.0.0.0`, for which there is no certificate or principal.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _, UdpSocket};

use super::credentials::{host_of_principal, requires_sasl};
use crate::config::Settings;
use crate::config::quorum::MemberAddress;

/// Replaces the wildcard by the host in the server's principal, provided that this name leads to the local machine.
pub(crate) fn with_own_name(mut settings: Settings) -> Settings {
    let quorum = &settings.quorum;
    let needs_name =
        requires_sasl(&settings) || settings.client.secure_client_port.is_some() || quorum.sasl.enable;
    let own = quorum.my_id.and_then(|id| quorum.ensemble.members.get(&id));
    if needs_name
        && let Some(index) = own.and_then(|own| own.addresses.iter().position(MemberAddress::is_wildcard))
        // Every machine is `localhost`, so such a principal is a shared one.
        && let Some(name) = host_of_principal(&settings).filter(|name| name != "localhost" && is_local(name))
        && let Some(own) = settings.quorum.my_id.and_then(|id| settings.quorum.ensemble.members.get_mut(&id))
    {
        own.addresses[index].host = name;
    }
    settings
}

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
