//! Warns if this member listens only on loopback or link-local addresses, where members on other hosts cannot reach it.
//!
//! A host's own name often resolves to loopback through `/etc/hosts`, or through `nss-myhostname` before the
//! host has an address. The other members' names may not resolve yet when the port is bound, so the
//! comparison follows each dial.

use std::net::{IpAddr, SocketAddr};

use parking_lot::Mutex;
use tracing::warn;

use crate::net::peering::listen::Reserved;
use crate::net::peering::names::KnownHost;
use crate::peer_proto::ElectionAddress;
use crate::types::ServerId;

/// The address that the election port is bound to, if it has only such addresses and no warning has been
/// logged yet.
#[derive(Debug, Default)]
pub(super) struct LoopbackWarning(Mutex<Option<IpAddr>>);

impl LoopbackWarning {
    /// Records all sockets of the election port.
    pub(super) fn set_sockets(&self, sockets: &[Reserved]) {
        let bound: Vec<SocketAddr> = sockets.iter().flat_map(Reserved::addresses).collect();
        *self.0.lock() = only_loopback(&bound);
    }

    /// Logs the warning, at most once, if the last known addresses of `member` are not loopback.
    pub(super) fn compare_with(&self, member: ServerId, names: &[ElectionAddress]) {
        let known = |name: &ElectionAddress| KnownHost::named(&name.host).last_known(name.port).ok();
        let addresses: Vec<SocketAddr> = names.iter().filter_map(known).flatten().collect();
        if let Some((own, remote)) = self.take_conflict(&addresses) {
            let kind = if is_link_local(own) { "link-local" } else { "loopback" };
            warn!(
                "election: this member listens only on the {kind} address {own}, so {member} at {remote} \
                 cannot connect to it from another machine; map the host in this member's server line to its \
                 network address, for example in /etc/hosts, and then restart this member"
            );
        }
    }

    /// Returns this member's loopback address and the other member's address, if the warning is due.
    fn take_conflict(&self, other: &[SocketAddr]) -> Option<(IpAddr, IpAddr)> {
        let is_local = |at: &SocketAddr| is_unroutable(at) || at.ip().is_unspecified();
        let remote = other.first().filter(|_| !other.iter().any(is_local))?;
        Some((self.0.lock().take()?, remote.ip()))
    }
}

fn only_loopback(bound: &[SocketAddr]) -> Option<IpAddr> {
    bound.first().filter(|_| bound.iter().all(is_unroutable)).map(SocketAddr::ip)
}

fn is_unroutable(at: &SocketAddr) -> bool {
    at.ip().to_canonical().is_loopback() || is_link_local(at.ip())
}

/// An interface has such an address before it is configured.
fn is_link_local(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(hosts: &str) -> Vec<SocketAddr> {
        hosts.split_whitespace().map(|host| SocketAddr::new(host.parse().unwrap(), 3888)).collect()
    }

    fn bound_to(hosts: &str) -> LoopbackWarning {
        LoopbackWarning(Mutex::new(only_loopback(&at(hosts))))
    }

    #[test]
    fn the_warning_waits_for_a_remote_address_and_is_given_once() {
        let warning = bound_to("127.0.0.2 ::1");
        for local in ["", "127.0.0.3", "0.0.0.0", "192.0.2.12 ::1", "::ffff:127.0.0.1"] {
            assert_eq!(warning.take_conflict(&at(local)), None, "{local}");
        }
        let expected = (IpAddr::from([127, 0, 0, 2]), IpAddr::from([192, 0, 2, 12]));
        assert_eq!(warning.take_conflict(&at("192.0.2.12")), Some(expected));
        assert_eq!(warning.take_conflict(&at("192.0.2.13")), None);
    }

    #[test]
    fn a_link_local_address_is_reported_unless_the_other_member_has_one_too() {
        let warning = bound_to("fe80::1");
        assert_eq!(warning.take_conflict(&at("fe80::2")), None);
        assert!(warning.take_conflict(&at("192.0.2.12")).is_some());
    }

    #[test]
    fn a_member_with_a_network_address_gets_no_warning() {
        for bound in ["192.0.2.11", "127.0.1.1 192.0.2.11", "0.0.0.0", "::"] {
            assert_eq!(bound_to(bound).take_conflict(&at("192.0.2.12")), None, "{bound}");
        }
    }
}
