//! Admits a `reconfig` request and computes the next configuration, following ZooKeeper's
//! `PrepRequestProcessor`.
//!
//! # Invariants
//!
//! * Only one reconfiguration is in progress at a time. Another one is refused until the first is committed.
//! * The version of a configuration is the zxid of the transaction that creates it.
//! * A configuration is refused unless this leader and its in-sync learners form a quorum of that
//!   configuration.

use super::changes::NewData;
use super::{Admission, AdmissionError};
use crate::config::quorum::{ConfiguredMember, Ensemble, parse_member};
use crate::error::Code;
use crate::limits::CONFIG_MAX_MEMBERS;
use crate::proto::OpCode;
use crate::tree::{CONFIG_PATH, digest};
use crate::txn::{SubTxn, Txn, kind};
use crate::types::{ServerId, StatPersisted, Zxid};
use crate::zab::Quorum;
use bytes::Bytes;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

/// The leader's state that a reconfiguration is checked against.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct ReconfigState {
    /// The leader's own id.
    pub me: ServerId,
    /// The version of the committed configuration.
    pub active: i64,
    /// The last proposed configuration. Its version differs from `active` while a reconfiguration is in
    /// progress.
    pub last_seen: Arc<Quorum>,
    /// The learners that are in sync with the leader.
    pub synced: BTreeSet<ServerId>,
    /// `standaloneEnabled`. If set, the ensemble must keep at least two voters.
    pub standalone_enabled: bool,
    /// `multiAddress.enabled`.
    pub multi_address: bool,
}

/// The arguments of a `reconfig` request.
pub(super) struct ReconfigRequest<'a> {
    pub joining: Option<&'a str>,
    pub leaving: Option<&'a str>,
    pub members: Option<&'a str>,
    /// The version that the client expects the current configuration to have, or -1 for any version.
    pub config_id: i64,
}

impl Admission<'_> {
    /// Admits a reconfiguration. A standalone server refuses it, as in ZooKeeper.
    pub(super) fn reconfig(&mut self, request: &ReconfigRequest<'_>) -> Result<SubTxn, AdmissionError> {
        if !self.config.reconfig_enabled {
            return Err(Code::ReconfigDisabled.into());
        }
        self.check_session()?;
        let standing = self.reconfig_state.as_deref().ok_or(Code::Unimplemented)?;
        let next = Arc::new(Quorum::new(&next_config(standing, request, self.zxid)?));
        let spot = self.outstanding.slot(CONFIG_PATH);
        let node = self.outstanding.get(&self.store.tree, CONFIG_PATH, spot)?;
        self.check_permission(&node.acl, OpCode::Reconfig)?;
        self.check_disk_space()?;
        let data = Bytes::copy_from_slice(next.text().as_bytes());
        let mtime = self.wall_ms;
        let len = data.len() as i64;
        // As in ZooKeeper, the transaction sets the data of the configuration znode, always with the version
        // -1.
        let stat = StatPersisted { version: -1, mtime, mzxid: self.zxid.0, ..node.stat };
        let digest = digest::of(CONFIG_PATH, Some(&data), &stat);
        let owned = if let Cow::Owned(node) = node { Some(node) } else { None };
        let new = NewData { zxid: self.zxid, mtime, version: -1, digest, len };
        self.outstanding.put_data(CONFIG_PATH, spot, owned, new, None);
        // From here on, further reconfigurations are refused until this one is committed.
        if let Some(standing) = self.reconfig_state.as_deref_mut() {
            standing.last_seen = next;
        }
        let txn = Txn::SetData { path: CONFIG_PATH.to_owned(), data: Some(data), version: -1 };
        Ok(SubTxn { kind: kind::RECONFIG, txn })
    }
}

/// Returns whether `next` uses the third part of a server line where it may lock a member out. ZooKeeper 3.9 cannot
/// parse a configuration that has one, and a member that had no TLS port may have no key store.
fn adds_tls_address(current: &Ensemble, next: &Ensemble) -> bool {
    let has_one = |member: &ConfiguredMember| member.secure_client.is_some();
    let is_understood = current.members.values().any(has_one);
    let mut with_one = next.members.iter().filter(|(_, member)| has_one(member));
    with_one.any(|(id, _)| !current.members.get(id).map_or(is_understood, has_one))
}

/// Returns whether a new or changed server line has a backslash or a control character. No host has such a name,
/// and members of other versions would not agree on what the line says.
fn adds_ambiguous_line(current: &Ensemble, next: &Ensemble) -> bool {
    let mut changed = next.members.iter().filter(|&(id, member)| current.members.get(id) != Some(member));
    changed.any(|(_, member)| member.to_string().contains(|c: char| c == '\\' || c.is_control()))
}

/// Computes the next configuration. The checks run in the same order as in ZooKeeper.
fn next_config(
    standing: &ReconfigState,
    request: &ReconfigRequest<'_>,
    zxid: Zxid,
) -> Result<Ensemble, Code> {
    let last = standing.last_seen.version();
    if last != standing.active {
        return Err(Code::ReconfigInProgress);
    }
    if request.config_id != -1 && request.config_id != last {
        return Err(Code::BadVersion);
    }
    let mut next = match request.members {
        Some(members) => parse_full_config(standing, members)?,
        None => apply_incremental(standing, request)?,
    };
    next.version = u64::try_from(zxid.0).map_err(|_| Code::SystemError)?;
    let least = if standing.standalone_enabled { 2 } else { 1 };
    let current = standing.last_seen.ensemble();
    if next.voters() < least || adds_tls_address(current, &next) || adds_ambiguous_line(current, &next) {
        return Err(Code::BadArguments);
    }
    // The new configuration could not commit anything unless a quorum of its voters is in sync with the
    // leader.
    let quorum = Quorum::new(&next);
    let mut here = standing.synced.clone();
    here.insert(standing.me);
    if quorum.contains_quorum(&here) { Ok(next) } else { Err(Code::NewConfigNoQuorum) }
}

/// Parses the complete member list of a non-incremental request, in which commas separate the lines.
fn parse_full_config(standing: &ReconfigState, members: &str) -> Result<Ensemble, Code> {
    let text = members.replace(',', "\n");
    let nothing = text.trim().is_empty() && standing.standalone_enabled;
    // ZooKeeper answers a malformed number with `MarshallingError`, and other faults with `BadArguments`.
    let next =
        Ensemble::parse(&text, standing.multi_address).map_err(|fault| match fault.is_malformed_number {
            true if !nothing => Code::MarshallingError,
            _ => Code::BadArguments,
        })?;
    // For a single voter with observers, ZooKeeper throws an exception while parsing, before it counts the
    // voters. The client therefore gets `MarshallingError` rather than `BadArguments`.
    match standing.standalone_enabled && next.voters() == 1 && next.members.len() > 1 {
        true => Err(Code::MarshallingError),
        false => Ok(next),
    }
}

/// Applies an incremental request to the last configuration: first removes the leaving members, and then adds
/// the joining ones.
fn apply_incremental(standing: &ReconfigState, request: &ReconfigRequest<'_>) -> Result<Ensemble, Code> {
    let mut next = standing.last_seen.ensemble().clone();
    // A configuration with groups can only be replaced as a whole.
    if next.is_hierarchical() {
        return Err(Code::BadArguments);
    }
    for leaving in split_trimmed(request.leaving, ',') {
        next.members.remove(&parse_server_id(leaving)?);
    }
    let mut taken = UsedAddresses::default();
    next.members.iter().for_each(|(id, member)| taken.add(*id, member));
    for joiner in split_trimmed(request.joining, ',') {
        let parts: Vec<&str> = split_trimmed(Some(joiner), '=').collect();
        let [name, value] = parts[..] else { return Err(Code::BadArguments) };
        let id = parse_server_id(name.rsplit_once('.').map_or(name, |(_, number)| number))?;
        let member = parse_member(value).map_err(|_| Code::BadArguments)?;
        let several = member.addresses.len() > 1 && !standing.multi_address;
        if several || member.client.is_none() {
            return Err(Code::BadArguments);
        }
        if taken.is_used_by_other(id, &member) {
            return Err(Code::BadArguments);
        }
        // An existing member may be listed with new addresses, which frees its old ones for later members in
        // the list.
        if let Some(before) = next.members.get(&id) {
            taken.remove(id, before);
        }
        taken.add(id, &member);
        next.members.insert(id, member);
        if next.members.len() > CONFIG_MAX_MEMBERS {
            return Err(Code::BadArguments);
        }
    }
    Ok(next)
}

/// Splits `text` at `separator`, trims the pieces and skips the empty ones.
fn split_trimmed(text: Option<&str>, separator: char) -> impl Iterator<Item = &str> {
    text.unwrap_or_default().split(separator).map(str::trim).filter(|word| !word.is_empty())
}

/// Parses a server id, which must fit in a Java `long`.
fn parse_server_id(text: &str) -> Result<u64, Code> {
    let number = text.parse().ok().filter(|&id: &u64| i64::try_from(id).is_ok());
    number.ok_or(Code::MarshallingError)
}

/// The host and port pairs that are in use, each with the id of its member.
///
/// Two members must not use the same port on the same host. Host names are compared as text, without
/// resolving them. Wildcard and loopback addresses may be shared.
#[derive(Default)]
struct UsedAddresses(BTreeSet<((String, u16), u64)>);

impl UsedAddresses {
    fn add(&mut self, id: u64, member: &ConfiguredMember) {
        self.0.extend(exclusive_addresses(member).into_iter().map(|endpoint| (endpoint, id)));
    }

    fn remove(&mut self, id: u64, member: &ConfiguredMember) {
        for endpoint in exclusive_addresses(member) {
            self.0.remove(&(endpoint, id));
        }
    }

    /// Returns whether a member other than `id` already uses one of this member's addresses.
    fn is_used_by_other(&self, id: u64, member: &ConfiguredMember) -> bool {
        let at = |endpoint: (String, u16)| self.0.range((endpoint.clone(), 0)..=(endpoint, u64::MAX));
        exclusive_addresses(member).into_iter().any(|endpoint| at(endpoint).any(|(_, other)| *other != id))
    }
}

/// Returns the member's quorum, election and client addresses, except for those that members may share.
fn exclusive_addresses(member: &ConfiguredMember) -> BTreeSet<(String, u16)> {
    let quorum = member.addresses.iter().flat_map(|a| [(&a.host, a.quorum_port), (&a.host, a.election_port)]);
    let client = member.client.iter().chain(&member.secure_client).map(|c| (&c.host, c.port));
    quorum.chain(client).filter(|(host, _)| !is_shared(host)).map(|(h, p)| (h.to_lowercase(), p)).collect()
}

fn is_shared(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost")
        || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified() || ip.is_loopback())
}

#[cfg(test)]
mod tests;
