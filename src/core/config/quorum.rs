//! Parses the membership of an ensemble: the `server.*`, `group.*`, `weight.*` and `version` entries of
//! zoo.cfg or of a dynamic configuration file.
//!
//! # Invariants
//!
//! * Host names are never resolved here. They are resolved for each connection attempt.
//! * An ensemble has at most [`CONFIG_MAX_MEMBERS`] members.
//! * The `Display` output of a member can be parsed again by [`parse_member`].

use std::collections::BTreeMap;
use std::fmt;

use crate::limits::CONFIG_MAX_MEMBERS;

use super::finding::{ConfigLocation, Findings, clip};

mod text;

/// The role of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum MemberKind {
    /// A voting member.
    #[default]
    Participant,
    /// A member that replicates the data but does not vote.
    Observer,
}

/// One address of a member: host, quorum port, election port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberAddress {
    /// Host name or IP address. An IPv6 address is stored without brackets.
    pub host: String,
    /// The port on which this member accepts learners while it is the leader.
    pub quorum_port: u16,
    /// The port for leader election. It always differs from the quorum port.
    pub election_port: u16,
}

impl MemberAddress {
    /// Returns whether the host is `0.0.0.0` or `::`. A member may have that in its own line, to listen on all
    /// addresses. The other members then know it by a name that its configuration does not contain.
    pub fn is_wildcard(&self) -> bool {
        self.host.parse::<std::net::IpAddr>().is_ok_and(|address| address.is_unspecified())
    }
}

/// A host and a client port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientAddress {
    /// Host name or IP address, or `0.0.0.0` if only a port was given. An IPv6 address is stored without
    /// brackets.
    pub host: String,
    pub port: u16,
}

/// One `server.N` line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfiguredMember {
    /// The member's quorum and election addresses. There is at least one.
    pub addresses: Vec<MemberAddress>,
    /// Participant or observer.
    pub role: MemberKind,
    /// The client address, which follows the semicolon.
    pub client: Option<ClientAddress>,
    /// The address for TLS clients, which follows a second semicolon as in ZooKeeper 3.10.
    pub secure_client: Option<ClientAddress>,
}

/// A quorum configuration, made up of `server.*`, `group.*`, `weight.*` and `version` entries.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Ensemble {
    /// Members by server id.
    pub members: BTreeMap<u64, ConfiguredMember>,
    /// The server ids in each group, by group id. Empty unless hierarchical quorums are used.
    pub groups: BTreeMap<u64, Vec<u64>>,
    /// The explicitly configured weights, by server id. Other servers have weight 1.
    pub weights: BTreeMap<u64, u64>,
    /// The version of the configuration, which is a zxid, or 0 if none is set.
    pub version: u64,
}

impl Ensemble {
    /// Builds an ensemble from the `server`, `group`, `weight` and `version` items in `entries`, and ignores
    /// all others. Each item is a key, a value and a location. Invalid entries are reported to `findings` and
    /// skipped.
    ///
    /// This matches ZooKeeper's `QuorumMaj` and `QuorumHierarchical`. If `multi_address` is set, a member may
    /// have several addresses.
    pub fn read<'a>(
        entries: impl Iterator<Item = (&'a str, &'a str, &'a ConfigLocation)>,
        multi_address: bool,
        findings: &mut Findings,
    ) -> Ensemble {
        let mut ensemble = Ensemble::default();
        for (key, value, location) in entries {
            if let Err(fault) = ensemble.add(key, value, multi_address) {
                findings.error(location, key, fault.message, fault.remedy);
            }
        }
        ensemble
    }

    /// Adds one entry. Keys that are not part of a quorum configuration are ignored.
    fn add(&mut self, key: &str, value: &str, multi_address: bool) -> Result<(), QuorumConfigError> {
        match kind_of(key) {
            Some(QuorumKeyKind::Server) => self.add_server(key, value, multi_address),
            Some(QuorumKeyKind::Group) => self.add_group(key, value),
            Some(QuorumKeyKind::Weight) => self.add_weight(key, value),
            Some(QuorumKeyKind::Version) => {
                u64::from_str_radix(value, 16).map(|version| self.version = version).map_err(|_| {
                    QuorumConfigError::malformed_number(
                        "the version is not a hexadecimal zxid",
                        "use a value such as 100000000",
                    )
                })
            }
            None => Ok(()),
        }
    }

    fn add_server(&mut self, key: &str, value: &str, multi: bool) -> Result<(), QuorumConfigError> {
        let id = parse_id(key)?;
        let member = parse_member(value)?;
        if member.addresses.len() > 1 && !multi {
            return Err(QuorumConfigError::new(
                "the server has several addresses, but multiAddress.enabled is not true",
                "set multiAddress.enabled=true, or keep only one address",
            ));
        }
        if self.members.len() >= CONFIG_MAX_MEMBERS {
            let what = format!("the ensemble has more than {CONFIG_MAX_MEMBERS} members");
            return Err(QuorumConfigError::new(what, "remove duplicate or unneeded server lines"));
        }
        self.members.insert(id, member);
        Ok(())
    }

    fn add_group(&mut self, key: &str, value: &str) -> Result<(), QuorumConfigError> {
        let id = parse_id(key)?;
        let bad = || {
            QuorumConfigError::malformed_number(
                "the value is not a list of server ids separated by colons",
                "use a value such as 1:2:3",
            )
        };
        let ids: Result<Vec<u64>, _> = value.split(':').map(|s| s.trim().parse()).collect();
        let ids = ids.map_err(|_| bad())?;
        let taken = |sid: &u64| self.groups.values().flatten().any(|other| other == sid);
        if self.groups.values().map(Vec::len).sum::<usize>() + ids.len() > CONFIG_MAX_MEMBERS {
            let what = format!("the groups contain more than {CONFIG_MAX_MEMBERS} servers");
            return Err(QuorumConfigError::new(what, "list each server only once"));
        }
        if let Some(sid) = ids.iter().find(|sid| taken(sid)) {
            let what = format!("server {sid} is in more than one group");
            return Err(QuorumConfigError::new(what, "keep it in only one group"));
        }
        self.groups.insert(id, ids);
        Ok(())
    }

    fn add_weight(&mut self, key: &str, value: &str) -> Result<(), QuorumConfigError> {
        let weight = value.trim().parse();
        let weight = weight.map_err(|_| {
            QuorumConfigError::malformed_number(
                "the value is not a valid weight",
                "use a whole number of at least 0",
            )
        })?;
        self.weights.insert(parse_id(key)?, weight);
        Ok(())
    }

    /// Checks that every voter is in a group and that every server in a group is a member, as
    /// `QuorumHierarchical` does.
    pub fn check_groups(&self, location: &ConfigLocation, findings: &mut Findings) {
        if self.groups.is_empty() && self.weights.is_empty() {
            return;
        }
        for (id, member) in &self.members {
            let grouped = self.groups.values().flatten().any(|sid| sid == id);
            if member.role == MemberKind::Participant && !grouped {
                let what = format!("server {id} is not in any group");
                findings.error(location, "group", what, "add it to a group line");
            }
        }
        for sid in self.groups.values().flatten() {
            if !self.members.contains_key(sid) {
                let what = format!("server {sid} is listed in a group but has no server line");
                let remedy = format!("add a server.{sid} line, or remove the server from the group");
                // ZooKeeper accepts such a configuration only if the missing server has a weight, so that
                // case is a warning and the other is an error.
                match self.weights.contains_key(sid) {
                    true => findings.warn(location, "group", what, remedy),
                    false => findings.error(location, "group", what, remedy),
                }
            }
        }
    }

    /// Returns the number of voting members.
    pub fn voters(&self) -> usize {
        self.members.values().filter(|m| m.role == MemberKind::Participant).count()
    }
}

/// The kinds of keys in a quorum configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum QuorumKeyKind {
    /// `server.N`.
    Server,
    /// `group.N`.
    Group,
    /// `weight.N`.
    Weight,
    /// `version`.
    Version,
}

/// Classifies a key, or returns `None` if it is not part of a quorum configuration. As in ZooKeeper, any key
/// that starts with `group` or `weight` matches, even without a dot.
pub(crate) fn kind_of(key: &str) -> Option<QuorumKeyKind> {
    match key {
        "version" => Some(QuorumKeyKind::Version),
        // This is a Kerberos setting and not a server line. ZooKeeper accepts it only as a system property.
        "server.realm" => None,
        _ if key.starts_with("server.") => Some(QuorumKeyKind::Server),
        _ if key.starts_with("group") => Some(QuorumKeyKind::Group),
        _ if key.starts_with("weight") => Some(QuorumKeyKind::Weight),
        _ => None,
    }
}

/// An error in a quorum configuration, with a remedy for the operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuorumConfigError {
    /// What is wrong.
    pub message: String,
    /// How to fix it.
    pub remedy: String,
    /// Whether the error counts as a malformed number. ZooKeeper answers a reconfig request with
    /// `MARSHALLINGERROR` for such errors, and with `BADARGUMENTS` for all others.
    pub is_malformed_number: bool,
}

impl QuorumConfigError {
    fn new(what: impl Into<String>, remedy: impl Into<String>) -> Self {
        QuorumConfigError { message: what.into(), remedy: remedy.into(), is_malformed_number: false }
    }

    fn malformed_number(what: &str, remedy: &str) -> Self {
        QuorumConfigError { is_malformed_number: true, ..QuorumConfigError::new(what, remedy) }
    }
}

/// Parses the server or group id that follows the first dot of a key. The id must fit in a Java `long`.
fn parse_id(key: &str) -> Result<u64, QuorumConfigError> {
    let digits = key.split_once('.').map_or("", |(_, digits)| digits);
    let id = digits.parse().ok().filter(|&id| i64::try_from(id).is_ok());
    id.ok_or_else(|| {
        let name = key.split_once('.').map_or(key, |(name, _)| name);
        QuorumConfigError::malformed_number(
            "the key does not end in a valid server or group id",
            &format!("use a key such as {name}.1"),
        )
    })
}

const FORM: &str = "use the form host:2888:3888[:participant|:observer][;[host:]2181][;[host:]2281]";

/// Parses the value of a `server.N` line.
///
/// # Errors
///
/// Fails where ZooKeeper's `QuorumServer` would throw: for a wrong number of parts, an invalid port, equal
/// quorum and election ports, an unknown role, or addresses with different roles.
pub fn parse_member(value: &str) -> Result<ConfiguredMember, QuorumConfigError> {
    // Ignore trailing semicolons, as Java's `String.split` does.
    let mut parts: Vec<&str> = value.split(';').map(str::trim).collect();
    while parts.last().is_some_and(|p| p.is_empty()) {
        parts.pop();
    }
    let (servers, client, secure_client) = match parts[..] {
        [servers] => (servers, None, None),
        [servers, client] => (servers, Some(parse_client(client)?), None),
        [servers, "", secure] => (servers, None, Some(parse_client(secure)?)),
        [servers, client, secure] => (servers, Some(parse_client(client)?), Some(parse_client(secure)?)),
        _ => {
            return Err(QuorumConfigError::new(
                format!("{} is not a valid server address", clip(value)),
                FORM,
            ));
        }
    };
    let mut addresses = Vec::new();
    let mut role: Option<MemberKind> = None;
    for part in servers.split('|') {
        if addresses.len() >= CONFIG_MAX_MEMBERS {
            return Err(QuorumConfigError::new("the server has too many addresses", FORM));
        }
        let (address, own) = parse_address(trim_padding(part))?;
        if own.is_some() && role.is_some() && own != role {
            let remedy = "give all addresses of a server the same role";
            return Err(QuorumConfigError::new("the server's addresses have different roles", remedy));
        }
        role = role.or(own);
        addresses.push(address);
    }
    Ok(ConfiguredMember { addresses, role: role.unwrap_or_default(), client, secure_client })
}

/// Trims whitespace, and the control characters that are also trimmed from the values of a properties file.
fn trim_padding(text: &str) -> &str {
    text.trim_matches(|c: char| c <= ' ' || c.is_whitespace())
}

/// Parses `host:quorum:election[:role]`.
fn parse_address(text: &str) -> Result<(MemberAddress, Option<MemberKind>), QuorumConfigError> {
    let parts = host_and_ports(text)?;
    let (host, quorum, election, role) = match parts[..] {
        [host, quorum, election] => (host, quorum, election, None),
        [host, quorum, election, role] => (host, quorum, election, Some(parse_role(role)?)),
        _ => {
            return Err(QuorumConfigError::new(
                format!("{} is not a valid server address", clip(text)),
                FORM,
            ));
        }
    };
    let address =
        MemberAddress { host: host.to_owned(), quorum_port: port(quorum)?, election_port: port(election)? };
    if address.quorum_port == address.election_port {
        let what = format!("the quorum port and the election port are both {quorum}");
        return Err(QuorumConfigError::new(what, "use two different ports"));
    }
    Ok((address, role))
}

fn parse_client(text: &str) -> Result<ClientAddress, QuorumConfigError> {
    let parts = host_and_ports(text)?;
    let (host, number) = match parts[..] {
        [number] => ("0.0.0.0", number),
        [host, number] => (host, number),
        _ => {
            return Err(QuorumConfigError::new(
                format!("{} is not a valid client address", clip(text)),
                FORM,
            ));
        }
    };
    Ok(ClientAddress { host: host.to_owned(), port: port(number)? })
}

/// Parses `participant` or `observer`, ignoring case.
///
/// # Errors
///
/// Fails for any other word.
pub(crate) fn parse_role(text: &str) -> Result<MemberKind, QuorumConfigError> {
    match text.trim().to_ascii_lowercase().as_str() {
        "participant" => Ok(MemberKind::Participant),
        "observer" => Ok(MemberKind::Observer),
        _ => {
            let what = format!("{} is not a valid role", clip(text));
            Err(QuorumConfigError::new(what, "use participant or observer"))
        }
    }
}

/// Splits an address at colons, except inside the brackets around an IPv6 host.
fn host_and_ports(text: &str) -> Result<Vec<&str>, QuorumConfigError> {
    let parts = match text.strip_prefix('[') {
        None => text.split(':').collect(),
        Some(rest) => {
            let remedy = "close the IPv6 address with ] and add the ports";
            let bad = || {
                QuorumConfigError::new(
                    format!("{} has no closing bracket followed by a colon", clip(text)),
                    remedy,
                )
            };
            let (host, rest) = rest.split_once(']').ok_or_else(bad)?;
            let ports = rest.strip_prefix(':').ok_or_else(bad)?;
            std::iter::once(host).chain(ports.split(':')).collect::<Vec<_>>()
        }
    };
    if parts.first().is_none_or(|host| host.trim().is_empty()) {
        return Err(QuorumConfigError::new(format!("{} has no host", clip(text)), FORM));
    }
    Ok(parts)
}

fn port(text: &str) -> Result<u16, QuorumConfigError> {
    let text = text.trim();
    text.parse().map_err(|_| {
        QuorumConfigError::new(format!("{} is not a valid port", clip(text)), "use a number from 0 to 65535")
    })
}

/// Extracts the version from the name of a dynamic configuration file. `zoo.cfg.dynamic.100000000` has
/// version 0x100000000, and `zoo.cfg.dynamic` has none.
pub fn version_of_file_name(name: &str) -> Option<u64> {
    let (_, hex) = name.rsplit_once('.')?;
    u64::from_str_radix(hex, 16).ok().filter(|&v| i64::try_from(v).is_ok())
}

/// Formats a host for a server line, in brackets if necessary.
struct BracketedHost<'a>(&'a str);

impl fmt::Display for BracketedHost<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Add brackets if the parser would otherwise split, trim or misread the host. A host that contains
        // `]` cannot be bracketed.
        let odd = self.0.contains(':') || self.0.starts_with('[') || trim_padding(self.0) != self.0;
        if odd && !self.0.contains(']') { write!(f, "[{}]", self.0) } else { f.write_str(self.0) }
    }
}

/// Formats the value of a server line as ZooKeeper writes it to the configuration znode: the addresses sorted
/// by host, then the role (always included), then the client addresses, each after a `;`.
impl fmt::Display for ConfiguredMember {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut addresses: Vec<&MemberAddress> = self.addresses.iter().collect();
        addresses.sort_by(|a, b| a.host.cmp(&b.host));
        for (i, a) in addresses.into_iter().enumerate() {
            let bar = if i == 0 { "" } else { "|" };
            write!(f, "{bar}{}:{}:{}", BracketedHost(&a.host), a.quorum_port, a.election_port)?;
        }
        write!(f, ":{}", self.role)?;
        match (&self.client, &self.secure_client) {
            (None, None) => Ok(()),
            (Some(plain), None) => write!(f, ";{plain}"),
            (None, Some(secure)) => write!(f, ";;{secure}"),
            (Some(plain), Some(secure)) => write!(f, ";{plain};{secure}"),
        }
    }
}

impl fmt::Display for ClientAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", BracketedHost(&self.host), self.port)
    }
}

impl fmt::Display for MemberKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            MemberKind::Participant => "participant",
            MemberKind::Observer => "observer",
        })
    }
}

#[cfg(test)]
mod tests;
