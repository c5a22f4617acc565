//! Refuses the deny rules that are certainly wider than the emergency: those that cover a member, or several hosts of a
//! network.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use super::finding::{DeniedAddress, FindingKind, MAX_LISTED, PlanFinding};
use crate::auth::is_in_network;
use crate::config::Settings;
use crate::config::selector::Selector;
use crate::control::client_facts::SessionGroup;
use crate::kerberos::kdc::addresses;

/// How long to wait for the address of each member. An emergency must not wait for a name server.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

fn members_of<'a>(selector: &'a Selector, settings: &'a Settings) -> &'a [Selector] {
    match selector {
        Selector::Group(name) => settings.access.groups.get(name).map_or(&[], Vec::as_slice),
        other => std::slice::from_ref(other),
    }
}

/// Returns the key and the addresses of each selector that denies by address. `None` stands for all addresses.
fn denied_networks(settings: &Settings) -> BTreeSet<(String, Option<String>)> {
    let mut networks = BTreeSet::new();
    for (name, selectors) in &settings.access.denied {
        for selector in selectors.iter().flat_map(|selector| members_of(selector, settings)) {
            let network = match selector {
                Selector::Identity(id) if id.scheme() == "ip" => Some(id.id().reveal().to_owned()),
                Selector::Scheme(scheme) if scheme == "ip" => None,
                Selector::Anyone => None,
                Selector::Identity(_) | Selector::Scheme(_) | Selector::Group(_) => continue,
            };
            networks.insert((format!("access.deny.{name}"), network));
        }
    }
    networks
}

fn new_networks(old: &Settings, new: &Settings) -> Vec<(String, Option<String>)> {
    let before: BTreeSet<_> = denied_networks(old).into_iter().map(|(_, network)| network).collect();
    denied_networks(new).into_iter().filter(|(_, network)| !before.contains(network)).collect()
}

fn covers(network: Option<&str>, address: IpAddr) -> bool {
    network.is_none_or(|network| is_in_network(address.to_canonical(), network))
}

/// The commands that verify a member and decide whether it is safe to stop are clients of the other members.
pub(super) fn judge_members(old: &Settings, new: &Settings) -> Vec<PlanFinding> {
    let networks = new_networks(old, new);
    if networks.is_empty() {
        return Vec::new();
    }
    let mut members = Vec::new();
    for (id, member) in &new.quorum.ensemble.members {
        let found = member
            .addresses
            .iter()
            .flat_map(|own| addresses(&own.host, 0, LOOKUP_TIMEOUT).unwrap_or_default());
        members.extend(found.map(|address| (id, address.ip())));
    }
    let judge = |(key, network): (String, Option<String>)| {
        let (id, address) = members.iter().find(|(_, address)| covers(network.as_deref(), *address))?;
        let text = format!(
            "{key} covers {address}, the address of member {id}, from which the ensemble could then no longer be \
             checked; deny the client's principal, or a narrower address"
        );
        Some(PlanFinding::new(FindingKind::Refusal, vec![key], text))
    };
    networks.into_iter().filter_map(judge).collect()
}

pub(super) fn judge_networks(old: &Settings, new: &Settings, groups: &[&SessionGroup]) -> Vec<PlanFinding> {
    let judge = |(key, network): (String, Option<String>)| {
        let all = groups.iter().map(|group| group.client.address);
        let hit: BTreeSet<IpAddr> = all.filter(|address| covers(network.as_deref(), *address)).collect();
        if let [&address] = Vec::from_iter(&hit)[..] {
            return note_single_address(key, network, address);
        }
        let listed: Vec<String> = hit.iter().take(MAX_LISTED).map(ToString::to_string).collect();
        let text = format!(
            "{key} covers a network with connected clients at {} addresses ({}); list the addresses that are meant",
            hit.len(),
            listed.join(", ")
        );
        (hit.len() > 1).then(|| PlanFinding::new(FindingKind::Refusal, vec![key], text))
    };
    new_networks(old, new).into_iter().filter_map(judge).collect()
}

fn note_single_address(key: String, network: Option<String>, address: IpAddr) -> Option<PlanFinding> {
    let network = network.filter(|network| network.contains('/'))?;
    let text =
        format!("{key} covers the network {network}, in which this member has clients only at {address}");
    let denied = Some(DeniedAddress { network, address });
    Some(PlanFinding { denied, ..PlanFinding::new(FindingKind::Hit, vec![key], text) })
}
