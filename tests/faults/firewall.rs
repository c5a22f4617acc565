//! Drops packets with nftables. The rules apply on the bridge, so the sender's TCP notices nothing and backs
//! off as it would on a real network.

use std::process::Command;

use crate::ensemble::Ensemble;
use crate::fault::{Members, Packets};
use crate::{Result, output_of};

/// Indexes into a member's `peer_ports`.
const QUORUM: usize = 0;
const ELECTION: usize = 1;

/// The rules of one step. Each step has its own table, so that overlapping steps end independently.
pub struct Table {
    name: String,
    matches: Vec<String>,
}

impl Table {
    /// Prepares the rules for the connections that exist now, without installing them.
    pub fn new(step: usize, packets: Packets, ensemble: &Ensemble) -> Result<Table> {
        Ok(Table { name: format!("step{step}"), matches: matches(packets, ensemble)? })
    }

    pub fn install(&self) -> Result<()> {
        let rules: String = self.matches.iter().map(|rule| format!("{rule} counter drop\n")).collect();
        let chain = format!("chain lose {{\ntype filter hook prerouting priority 0\n{rules}}}");
        nft(&format!("table bridge {} {{\n{chain}\n}}", self.name)).map(drop)
    }

    /// Removes the rules, and logs how many packets each has dropped.
    pub fn remove(&self) -> Result<()> {
        let listing = nft(&format!("list table bridge {}", self.name))?;
        listing.lines().filter(|line| line.ends_with("drop")).for_each(|line| println!("{line}"));
        nft(&format!("delete table bridge {}", self.name)).map(drop)
    }
}

fn nft(script: &str) -> Result<String> {
    output_of(Command::new("nft").arg(script))
}

fn matches(packets: Packets, ensemble: &Ensemble) -> Result<Vec<String>> {
    let hosts = |members| set(ensemble.select(members).map(|member| ensemble.namespace(member).address));
    let route = |from, to| format!("ip saddr {} ip daddr {}", hosts(from), hosts(to));
    // No two members use the same port number, so a port identifies its member.
    let ports = |members, port: usize| set(ensemble.select(members).map(|member| member.peer_ports()[port]));
    let leader_port = ports(Members::Leader, QUORUM);
    let election_ports = ports(Members::All, ELECTION);
    Ok(match packets {
        Packets::Between(a, b) => vec![route(a, b), route(b, a)],
        Packets::OneWay { from, to } => vec![route(from, to)],
        Packets::Random { percent } => {
            vec![format!("{} numgen random mod 100 < {percent}", route(Members::All, Members::All))]
        }
        Packets::ToQuorumPort(members) => vec![format!("tcp dport {}", ports(members, QUORUM))],
        Packets::ToElectionPorts => vec![format!("tcp dport {election_ports}")],
        Packets::OldElectionConnections => {
            let old = source_ports(ensemble, Members::All, ELECTION)?;
            vec![
                format!("tcp sport {old} tcp dport {election_ports}"),
                format!("tcp sport {election_ports} tcp dport {old}"),
            ]
        }
        Packets::OldLinksTo(members) => {
            vec![format!("tcp sport {leader_port} tcp dport {}", source_ports(ensemble, members, QUORUM)?)]
        }
        Packets::NewLinkHandshakes => {
            let old = source_ports(ensemble, Members::Followers, QUORUM)?;
            // A packet without data is at most 80 bytes long.
            vec![format!("tcp dport {leader_port} tcp sport != {old} ip length > 80")]
        }
        Packets::ToNameServer => vec!["udp dport 53".to_owned()],
        Packets::ToKdc => {
            let port = ensemble.realm().kdc_port();
            vec![format!("tcp dport {port}"), format!("udp dport {port}")]
        }
    })
}

/// Returns the set of local ports from which `members` are connected to quorum ports or to election ports.
fn source_ports(ensemble: &Ensemble, members: Members, port: usize) -> Result<String> {
    let targets: Vec<String> = ensemble
        .select(Members::All)
        .map(|member| format!("dport = :{}", member.peer_ports()[port]))
        .collect();
    let mut ports = Vec::new();
    for member in ensemble.select(members) {
        let options = ["-N", &ensemble.namespace(member).name, "-Htn", "state", "established"];
        for line in output_of(Command::new("ss").args(options).arg(targets.join(" or ")))?.lines() {
            let local = line.split_whitespace().nth(2).and_then(|address| address.rsplit_once(':'));
            ports.push(local.ok_or("ss printed no local address")?.1.to_owned());
        }
    }
    Ok(set(ports.iter()))
}

fn set(elements: impl Iterator<Item = impl ToString>) -> String {
    format!("{{ {} }}", elements.map(|element| element.to_string()).collect::<Vec<_>>().join(", "))
}
