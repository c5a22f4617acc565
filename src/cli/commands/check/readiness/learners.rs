//! Finds the learners that are connected to this host's server, and that this release would refuse.
//!
//! The kernel shows only their addresses. That is enough, because the address decides for ZooKeeper and 0.7.0. Members
//! of this release identify each other behind NAT too, so among them only a surplus connection is evidence.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::thread::sleep;
use std::time::Duration;

use super::action::{Readiness, Urgency};
use crate::auth::is_in_network;
use crate::config::Settings;
use crate::config::quorum::{ConfiguredMember, MemberAddress};
use crate::config::settings::ClientAuth;
use crate::ensemble::connection::probe::ProbeResult;
use crate::net::quorum::is_same_host;
use crate::net::sockets::resolve;
use crate::os::listeners::{self, TcpConnection};

/// A connection must last this long, which those of port probes do not.
const PERSISTENCE: Duration = Duration::from_secs(2);

/// Compares the connections with `settings`. A member that is not among `servers` is taken to run an older release.
pub(super) fn check(settings: &Settings, servers: &[ProbeResult], report: &mut Readiness) {
    let quorum = &settings.quorum;
    let members = &quorum.ensemble.members;
    let Some((own_id, own)) = quorum.my_id.and_then(|id| members.get_key_value(&id)) else { return };
    let older = members.len().saturating_sub(servers.iter().filter(|server| has_call_back(server)).count());
    let has_certificates = quorum.ssl_quorum && settings.tls.quorum.client_auth != ClientAuth::None;
    let has_sasl = quorum.sasl.server_require || quorum.sasl.learner_require;
    if older == 0 || has_sasl || has_certificates || quorum.reconfig_enabled {
        return;
    }
    let mut others = Vec::new();
    for (id, member) in members.iter().filter(|(id, _)| *id != own_id) {
        let Some(addresses) = addresses_of(member) else {
            return report
                .skip(format!("the addresses of learners: the name of server {id} cannot be resolved"));
        };
        others.push(addresses);
    }
    let ports = Ports::of(settings, own);
    // When the last older member is replaced, no other is left whose address could matter.
    let site = Site { others, allowed: &quorum.learner_addresses, needs_addresses: older > 1 };
    let mut connections = listeners::established();
    if site.refused(&ports, &connections).is_empty() {
        return;
    }
    sleep(PERSISTENCE);
    connections = connections.intersection(&listeners::established()).copied().collect();
    let refused: Vec<String> = site.refused(&ports, &connections).iter().map(IpAddr::to_string).collect();
    if refused.is_empty() {
        return;
    }
    let list = [&quorum.learner_addresses[..], &refused[..]].concat().join(",");
    // The line is not one for scripts to add, because it gives these addresses all data.
    report.add(
        "learner-addresses",
        Urgency::Required,
        format!("a server at {} is connected, but matches no server line, and would be refused", refused.join(" and at ")),
        format!(
            "stop it, or give it a server line on all members; if it is a member behind NAT or must stay unlisted, add \
             this line on all members instead: quorum.learnerAddresses={list}"
        ),
    );
}

fn has_call_back(server: &ProbeResult) -> bool {
    let release = server.srvr.get("Zookeeper version").and_then(|text| text.split_once("-oxkeeper-"));
    release.is_some_and(|(_, release)| !release.starts_with("0.7."))
}

fn addresses_of(member: &ConfiguredMember) -> Option<Vec<IpAddr>> {
    let resolved: Result<Vec<_>, _> = member.addresses.iter().map(|at| resolve(&at.host, 0)).collect();
    Some(resolved.ok()?.concat().iter().map(|address| address.ip().to_canonical()).collect())
}

/// Where this member accepts other servers.
struct Ports {
    /// The ports on which each learner has one connection.
    for_data: Vec<u16>,
    for_elections: Vec<u16>,
    /// The addresses of other members on this machine, which may use the same port numbers.
    neighbors: Vec<IpAddr>,
}

impl Ports {
    fn of(settings: &Settings, own: &ConfiguredMember) -> Ports {
        let quorum = &settings.quorum;
        let own_addresses = addresses_of(own).unwrap_or_default();
        let mut neighbors =
            quorum.ensemble.members.values().filter_map(addresses_of).collect::<Vec<_>>().concat();
        neighbors.retain(|address| !own_addresses.contains(address));
        let ports = |port: fn(&MemberAddress) -> u16| own.addresses.iter().map(port);
        Ports {
            for_data: ports(|at| at.quorum_port).chain(quorum.observer_master_port).collect(),
            for_elections: ports(|at| at.election_port).collect(),
            neighbors,
        }
    }

    fn sources(&self, ports: &[u16], connections: &BTreeSet<TcpConnection>) -> Vec<IpAddr> {
        let is_own =
            |local: &SocketAddr| ports.contains(&local.port()) && !self.neighbors.contains(&local.ip());
        connections.iter().filter(|it| is_own(&it.local)).map(|it| it.remote.ip()).collect()
    }
}

struct Site<'a> {
    /// The addresses of each other member.
    others: Vec<Vec<IpAddr>>,
    /// `quorum.learnerAddresses`.
    allowed: &'a [String],
    /// Whether a listed member may have to be recognized by its address.
    needs_addresses: bool,
}

impl Site<'_> {
    fn refused(&self, ports: &Ports, connections: &BTreeSet<TcpConnection>) -> BTreeSet<IpAddr> {
        let learners = ports.sources(&ports.for_data, connections);
        let voters = ports.sources(&ports.for_elections, connections);
        let is_unknown = |source: &IpAddr| {
            self.needs_addresses
                && !self.is_allowed(*source)
                && !self.others.iter().any(|it| has(it, *source))
        };
        learners.iter().copied().chain(voters).filter(is_unknown).chain(self.surplus(&learners)).collect()
    }

    /// Returns the sources that are left when each member has been given one, if they cannot all be members.
    fn surplus(&self, learners: &[IpAddr]) -> Vec<IpAddr> {
        let mut unseen: Vec<&Vec<IpAddr>> = self.others.iter().collect();
        let mut left = Vec::new();
        for source in learners.iter().copied() {
            match unseen.iter().position(|addresses| has(addresses, source)) {
                Some(member) => _ = unseen.swap_remove(member),
                None if self.is_allowed(source) => {}
                None => left.push(source),
            }
        }
        if left.len() > unseen.len() { left } else { Vec::new() }
    }

    fn is_allowed(&self, source: IpAddr) -> bool {
        self.allowed.iter().any(|network| is_in_network(source, network))
    }
}

fn has(addresses: &[IpAddr], source: IpAddr) -> bool {
    addresses.iter().any(|listed| is_same_host(*listed, source))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Members 2 and 3 are listed at the addresses with those last bytes, and 8 is allowed.
    fn refused(learners: &[u8], needs_addresses: bool) -> Vec<IpAddr> {
        let allowed = [at(8).to_string()];
        let site = Site { others: vec![vec![at(2)], vec![at(3)]], allowed: &allowed, needs_addresses };
        let ports = Ports { for_data: vec![2888], for_elections: vec![3888], neighbors: Vec::new() };
        let connection = |(port, last): (u16, &u8)| TcpConnection {
            local: (at(1), 2888).into(),
            remote: (at(*last), port).into(),
        };
        site.refused(&ports, &(1..).zip(learners).map(connection).collect()).into_iter().collect()
    }

    fn at(last: u8) -> IpAddr {
        IpAddr::from([192, 0, 2, last])
    }

    #[test]
    fn nat_matters_only_for_older_members_and_a_surplus_learner_always_does() {
        for (learners, if_older, otherwise) in [
            (&[2, 3, 8, 8][..], vec![], vec![]),
            (&[2, 9], vec![at(9)], vec![]),
            (&[9, 9], vec![at(9)], vec![]),
            (&[2, 3, 9], vec![at(9)], vec![at(9)]),
            (&[2, 3, 3], vec![at(3)], vec![at(3)]),
        ] {
            assert_eq!(
                (refused(learners, true), refused(learners, false)),
                (if_older, otherwise),
                "{learners:?}"
            );
        }
    }
}
