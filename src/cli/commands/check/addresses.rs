//! Warns about host names in this member's own `server.N` line that other members may be unable to connect
//! to.
//!
//! Such a name does not prevent the server from starting, so the problem would otherwise only appear when the
//! other members try to connect.

use std::fmt;
use std::net::{IpAddr, SocketAddr};

use crate::config::settings::IpStack;
use crate::config::{ConfigLocation, LoadedConfig};
use crate::net::sockets::{Sockets, resolve};

#[derive(Debug, PartialEq, Eq)]
enum HostNameProblem {
    OnlyLoopback(IpAddr),
    FirstNotLocal(IpAddr),
    NoIpv4,
}

impl fmt::Display for HostNameProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            HostNameProblem::OnlyLoopback(ip) => {
                write!(
                    f,
                    "resolves only to {ip} on this machine, so members on other machines cannot connect"
                )
            }
            HostNameProblem::FirstNotLocal(ip) => write!(
                f,
                "resolves first to {ip}, which is not an address of this machine; ZooKeeper members connect only to \
                 the first address"
            ),
            HostNameProblem::NoIpv4 => f.write_str(
                "has no IPv4 address, so this server listens on IPv6 despite java.net.preferIPv4Stack",
            ),
        }
    }
}

impl HostNameProblem {
    fn remedy(&self) -> &'static str {
        match self {
            HostNameProblem::OnlyLoopback(_) => {
                "map the name to the machine's real address in /etc/hosts; quorumListenOnAllIPs=true also helps, \
                 unless a client port is bound to the same name"
            }
            HostNameProblem::FirstNotLocal(_) => {
                "correct the host name, or set quorumListenOnAllIPs=true if that address is forwarded \
                 to this machine"
            }
            HostNameProblem::NoIpv4 => "give the name an IPv4 address, or remove java.net.preferIPv4Stack",
        }
    }
}

/// Adds a warning for each host name of this member at which other members may be unable to reach it.
pub(crate) fn check(loaded: &mut LoadedConfig) {
    let Some(settings) = &loaded.settings else { return };
    let quorum = &settings.quorum;
    let members = &quorum.ensemble.members;
    let Some((id, own)) = quorum.my_id.and_then(|id| members.get_key_value(&id)) else { return };
    if quorum.listen_on_all_ips || members.len() < 2 {
        return;
    }
    let key = format!("server.{id}");
    let line = loaded.keys.iter().rfind(|line| line.key == key);
    let location = line.map_or_else(
        || ConfigLocation::whole("start"),
        |line| ConfigLocation { source: line.source.clone(), line: line.line },
    );
    for host in own.addresses.iter().map(|address| address.host.as_str()) {
        // A literal IP address is assumed to be intentional and is not checked. If all members have the same
        // host name, the ensemble runs on one machine, where a loopback address works.
        let is_shared =
            members.values().all(|member| member.addresses.iter().any(|other| other.host == host));
        if host.parse::<IpAddr>().is_ok() || is_shared {
            continue;
        }
        // A name that cannot be resolved or bound at all is already reported by the port check.
        let Ok(resolved) = resolve(host, 0) else { continue };
        let Ok(sockets) = Sockets::bind(Some(host), 0, settings.ip_stack) else { continue };
        let resolved: Vec<IpAddr> = resolved.iter().map(SocketAddr::ip).collect();
        let local: Vec<IpAddr> = sockets.addresses().map(|address| address.ip()).collect();
        if let Some(problem) = problem(host, &resolved, &local, settings.ip_stack) {
            loaded.findings.warn(&location, &key, format!("{host} {problem}"), problem.remedy());
        }
    }
}

/// Returns the problem with a host name, if it has one.
///
/// `resolved` contains all addresses of `host`, IPv4 first. `local` contains those that the server can listen
/// on.
fn problem(host: &str, resolved: &[IpAddr], local: &[IpAddr], stack: IpStack) -> Option<HostNameProblem> {
    let first = *resolved.first()?;
    // Debian and Ubuntu map the machine's own host name to 127.0.1.1 in `/etc/hosts`.
    if resolved.iter().all(IpAddr::is_loopback) && !host.starts_with("localhost") {
        Some(HostNameProblem::OnlyLoopback(first))
    } else if !local.contains(&first) {
        Some(HostNameProblem::FirstNotLocal(first))
    } else if stack == IpStack::PreferIpv4 && first.is_ipv6() {
        Some(HostNameProblem::NoIpv4)
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;

    const DEBIAN_OWN_NAME: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 1, 1));

    #[test]
    fn names_that_others_cannot_use_are_found() {
        let ipv4: IpAddr = "192.0.2.1".parse().unwrap();
        let ipv6: IpAddr = "2001:db8::1".parse().unwrap();
        let loopback = [IpAddr::from(Ipv4Addr::LOCALHOST)];
        let dual = |resolved: &[IpAddr], local: &[IpAddr]| problem("zk1", resolved, local, IpStack::Dual);
        assert_eq!(
            dual(&[DEBIAN_OWN_NAME], &[DEBIAN_OWN_NAME]),
            Some(HostNameProblem::OnlyLoopback(DEBIAN_OWN_NAME))
        );
        assert_eq!(dual(&[DEBIAN_OWN_NAME, ipv4], &[DEBIAN_OWN_NAME, ipv4]), None);
        assert_eq!(dual(&[ipv4, ipv6], &[ipv6]), Some(HostNameProblem::FirstNotLocal(ipv4)));
        assert_eq!(dual(&[ipv4, ipv6], &[ipv4]), None);
        assert_eq!(dual(&[ipv6], &[ipv6]), None);
        assert_eq!(problem("zk1", &[ipv6], &[ipv6], IpStack::PreferIpv4), Some(HostNameProblem::NoIpv4));
        assert_eq!(problem("localhost", &loopback, &loopback, IpStack::Dual), None);
    }
}
