//! The settings of the election network.
//!
//! They are read once at startup. Later changes to the membership arrive through
//! [`super::ElectionNetwork::set_ensembles`], and changes to this member's own addresses through
//! [`super::ElectionNetwork::move_to`].

use std::time::Duration;

use crate::config::Settings;
use crate::config::quorum::ConfiguredMember;
use crate::config::settings::IpStack;
use crate::limits::{ELECTION_REDIAL_MS, PEER_HANDSHAKE_MS};
use crate::net::peering::listen::PeerAddress;
use crate::peer_proto::ElectionAddress;
use crate::types::ServerId;

/// Settings of the election network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ElectionConfig {
    /// This member's id.
    pub me: ServerId,
    /// The election addresses in this member's server line, which it announces to its peers.
    pub own: Vec<ElectionAddress>,
    /// The addresses to bind.
    pub listen: Vec<PeerAddress>,
    /// `quorumListenOnAllIPs`: listen on all addresses of this machine, regardless of the hosts in the server
    /// line.
    pub listen_on_all_ips: bool,
    /// The IP versions to listen on.
    pub stack: IpStack,
    /// `electionPortBindRetry`: the number of attempts to bind the port. `None` means no limit.
    pub bind_tries: Option<u32>,
    /// `multiAddress.enabled`: announce all of this member's addresses, using the newer format of the initial
    /// message.
    pub multi_address: bool,
    /// `cnxTimeout`: the time limit for connecting to another member.
    pub connect_timeout: Duration,
    /// The initial delay before an unreachable member is dialed again. It doubles with each failure.
    pub redial_delay: Duration,
    /// `quorumCnxnTimeoutMs`: the time limit for a connecting peer to identify itself and authenticate.
    pub handshake_timeout: Duration,
    /// `tcpKeepAlive`: whether to enable TCP keepalive.
    pub keep_alive: bool,
}

/// Returns the election addresses in a member's server line.
pub(crate) fn election_addresses(own: &ConfiguredMember) -> Vec<ElectionAddress> {
    own.addresses.iter().map(|a| ElectionAddress { host: a.host.clone(), port: a.election_port }).collect()
}

impl ElectionConfig {
    /// Derives the election settings of member `me` from the server's settings.
    pub fn of(settings: &Settings, me: ServerId) -> ElectionConfig {
        let quorum = &settings.quorum;
        let member = u64::try_from(me.0).ok().and_then(|id| quorum.ensemble.members.get(&id));
        let own = member.map(election_addresses).unwrap_or_default();
        let everywhere = quorum.listen_on_all_ips;
        let stack = settings.ip_stack;
        let listen =
            member.map(|m| PeerAddress::of(m, everywhere, stack, |a| a.election_port)).unwrap_or_default();
        let greeting = match u64::from(quorum.quorum_cnxn_timeout_ms) {
            0 => PEER_HANDSHAKE_MS,
            ms => ms,
        };
        ElectionConfig {
            me,
            own,
            listen,
            listen_on_all_ips: everywhere,
            stack,
            bind_tries: quorum.election_port_bind_retry,
            multi_address: quorum.multi_address_enabled,
            connect_timeout: Duration::from_millis(u64::from(quorum.cnx_timeout).max(1)),
            redial_delay: Duration::from_millis(ELECTION_REDIAL_MS),
            handshake_timeout: Duration::from_millis(greeting),
            keep_alive: quorum.tcp_keep_alive,
        }
    }
}
