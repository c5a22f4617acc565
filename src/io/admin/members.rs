//! The responses to the admin commands that describe the ensemble: `leader`, `voting_view`, `observers` and
//! `zabstate`.
//!
//! A standalone server responds as a standalone ZooKeeper does: it reports no leader, no voting members and
//! no ZAB phase.

use super::facts::AdminSource;
use super::json::{JsonObject, host_and_port};
use crate::config::quorum::{ConfiguredMember, MemberKind};
use crate::types::ServerRole;

/// Formats `host:port`, with brackets around an IPv6 address.
fn host_port(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

fn string_list(texts: impl IntoIterator<Item = String>) -> Vec<String> {
    texts.into_iter().collect()
}

/// Adds the fields of the `leader` command.
pub(super) fn leader(source: &dyn AdminSource, data: &mut JsonObject) {
    let Some(member) = source.member() else {
        return data.put("error", "server is not initialized");
    };
    let id = member.leader.map_or(-1, |leader| leader.0);
    let of_leader = u64::try_from(id).ok().and_then(|id| member.ensemble.members.get(&id));
    let host = of_leader.and_then(|m| m.addresses.first()).map(|a| a.host.clone());
    data.put("is_leader", member.is_leader());
    data.put("leader_id", id);
    data.put("leader_ip", host.unwrap_or_default());
}

/// Adds the fields of the `voting_view` command.
pub(super) fn voting_view(source: &dyn AdminSource, data: &mut JsonObject) {
    let mut view = JsonObject::new();
    if let Some(member) = source.member() {
        for (id, voter) in member.ensemble.members.iter().filter(|(_, m)| m.role == MemberKind::Participant) {
            view.push(id.to_string(), server(voter));
        }
    }
    data.put("current_config", view);
}

fn server(member: &ConfiguredMember) -> JsonObject {
    let quorum = member.addresses.iter().map(|a| host_port(&a.host, a.quorum_port));
    let election = member.addresses.iter().map(|a| host_port(&a.host, a.election_port));
    let client = member.client.as_ref().map(|c| host_port(&c.host, c.port));
    JsonObject::new()
        .with("server_addresses", string_list(quorum))
        .with("election_addresses", string_list(election))
        .with("client_address", client.unwrap_or_default())
        .with("learner_type", if member.role == MemberKind::Participant { "participant" } else { "observer" })
}

/// Adds the fields of the `observers` command.
pub(super) fn observers(source: &dyn AdminSource, data: &mut JsonObject) {
    let rows = source.observers();
    data.put("synced_observers", rows.len());
    let rows = rows.into_iter().map(|row| {
        let address = row.address.map(|a| format!("/{}", host_and_port(a)));
        JsonObject::new()
            .with("remote_socket_address", address.unwrap_or_default())
            .with("sid", row.server.0)
            .with("established", row.established_ms)
            // ZooKeeper's format requires the two queue fields. Oxkeeper does not report the send queue here,
            // so they are always 0.
            .with("queued_packets", 0)
            .with("queued_packets_size", 0)
            .with("packets_received", row.received)
            .with("packets_sent", row.sent)
            .with("requests", row.received)
            .with("last_zxid", row.last_zxid.0)
    });
    data.put("observers", rows.collect::<Vec<_>>());
}

/// Describes a server's addresses with the fields that ZooKeeper outputs, which are the properties of the
/// Java object that holds those addresses. Reachability is not tested: every address is reported as
/// reachable.
fn addresses(all: &[(String, u16)]) -> JsonObject {
    let shown = || string_list(all.iter().map(|(host, port)| host_port(host, *port)));
    let wildcard = string_list(all.iter().map(|(host, port)| {
        let any = if host.contains(':') { "::" } else { "0.0.0.0" };
        host_port(any, *port)
    }));
    let one = all.first().map(|(host, port)| host_port(host, *port));
    let ports = all.iter().map(|(_, port)| *port).collect::<Vec<_>>();
    JsonObject::new()
        .with("empty", all.is_empty())
        .with("all_addresses", shown())
        .with("all_reachable_addresses", shown())
        .with("one", one.clone())
        .with("reachable_address", one.clone())
        .with("wildcard_addresses", wildcard)
        .with("all_ports", ports)
        .with("all_host_strings", string_list(all.iter().map(|(host, _)| host.clone())))
        .with("all_reachable_addresses_or_all", shown())
        .with("reachable_or_one", one)
}

/// Adds the fields of the `zabstate` command.
pub(super) fn zab_state(source: &dyn AdminSource, data: &mut JsonObject) {
    let Some(member) = source.member().filter(|_| source.serving()) else {
        data.put("voting", false);
        data.put("zabstate", "");
        return;
    };
    let mine = u64::try_from(member.me.0).ok().and_then(|me| member.ensemble.members.get(&me));
    let ports = |port: fn(&crate::config::quorum::MemberAddress) -> u16| -> Vec<(String, u16)> {
        mine.map(|m| m.addresses.iter().map(|a| (a.host.clone(), port(a))).collect()).unwrap_or_default()
    };
    let status = source.server();
    data.put("myid", member.me.0);
    data.put("is_leader", status.mode == ServerRole::Leader);
    data.put("quorum_address", addresses(&ports(|a| a.quorum_port)));
    data.put("election_address", addresses(&ports(|a| a.election_port)));
    data.put("client_address", member.client_address);
    data.put("voting", mine.is_some_and(|m| m.role == MemberKind::Participant));
    data.put("last_zxid", format!("0x{:x}", status.zxid.0));
    data.put("zab_epoch", status.zxid.0 >> 32);
    data.put("zab_counter", status.zxid.0 & 0xffff_ffff);
    data.put("zabstate", member.phase);
}
