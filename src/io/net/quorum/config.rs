//! The settings of quorum links.
//!
//! They are read once at startup. Later changes to the membership arrive through
//! [`super::Links::set_ensembles`], and changes to this member's own addresses through
//! [`super::Links::move_to`].

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use crate::config::Settings;
use crate::config::settings::IpStack;
use crate::limits::{LINK_OUTBOX_BYTES, LINK_PACKET_BYTES};
use crate::net::peering::listen::PeerAddress;
use crate::types::ServerId;

/// Settings of the quorum port and its links.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LinksConfig {
    /// This member's id.
    pub me: ServerId,
    /// The addresses to listen on while this member is the leader.
    pub listen: Vec<PeerAddress>,
    /// `observerMasterPort`: the port on which followers accept observers, on the hosts in their server
    /// lines.
    pub observers: Option<u16>,
    /// `quorumListenOnAllIPs`: listen on all addresses of this machine, regardless of the hosts in the server
    /// line.
    pub listen_on_all_ips: bool,
    /// The IP versions to listen on.
    pub stack: IpStack,
    /// The time limit for all attempts to connect to a leader: `connectToLearnerMasterLimit` ticks, or
    /// `initLimit` ticks if that is not set.
    pub connect_timeout: Duration,
    /// `leaderConnectDelayDuringRetryMs`: the delay between attempts to connect.
    pub retry_delay: Duration,
    /// The time limit for a connecting learner to authenticate and identify itself: `initLimit` ticks.
    pub handshake_timeout: Duration,
    /// The maximum payload of a packet in bytes. It must be large enough for any transaction that a client
    /// can request.
    pub largest_packet: usize,
    /// The size of the unsent packets at which a link is closed, in bytes.
    pub outbox_bytes: usize,
    /// `leader.nodelay`: whether to set `TCP_NODELAY` on accepted links.
    pub leader_nodelay: bool,
    /// `follower.nodelay`: whether to set `TCP_NODELAY` on dialed links.
    pub follower_nodelay: bool,
    /// The members of the other site.
    pub other_site: BTreeSet<ServerId>,
    /// `secondSite.bandwidth`, in bytes per second.
    pub site_bandwidth: Option<u64>,
    /// `zoo.cfg` and the dynamic configuration file, which may list a learner before this member is restarted.
    pub files: Vec<PathBuf>,
    /// `quorum.learnerAddresses`.
    pub learner_addresses: Vec<String>,
    /// `reconfigEnabled`.
    pub admits_joiners: bool,
}

impl LinksConfig {
    /// Returns the addresses of the observer port, which has the same hosts as the `quorum` addresses. The
    /// result is empty if `observerMasterPort` is not set.
    pub(super) fn observers_at(&self, quorum: &[PeerAddress]) -> Vec<PeerAddress> {
        let mut all: Vec<PeerAddress> = Vec::new();
        for (at, port) in quorum.iter().zip(std::iter::repeat(self.observers)) {
            let at = port.map(|port| PeerAddress { port, ..at.clone() });
            all.extend(at.filter(|at| !all.contains(at)));
        }
        all
    }

    /// Derives the link settings of member `me` from the server's settings.
    pub fn of(settings: &Settings, me: ServerId) -> LinksConfig {
        let quorum = &settings.quorum;
        let member = u64::try_from(me.0).ok().and_then(|id| quorum.ensemble.members.get(&id));
        let everywhere = quorum.listen_on_all_ips;
        let stack = settings.ip_stack;
        let listen =
            member.map(|m| PeerAddress::of(m, everywhere, stack, |a| a.quorum_port)).unwrap_or_default();
        let tick = u64::try_from(settings.session.tick_time).unwrap_or(1).max(1);
        let ticks = |n: u32| Duration::from_millis(tick.saturating_mul(u64::from(n).max(1)));
        let limit = match quorum.connect_to_learner_master_limit {
            0 => quorum.init_limit,
            n => n,
        };
        let other_site = match quorum.second_site.contains(&me.0.cast_unsigned()) {
            true => quorum.ensemble.participants().collect(),
            false => quorum.second_site.clone(),
        };
        LinksConfig {
            me,
            listen,
            outbox_bytes: LINK_OUTBOX_BYTES,
            observers: quorum.observer_master_port,
            listen_on_all_ips: everywhere,
            stack,
            connect_timeout: ticks(limit),
            retry_delay: Duration::from_millis(u64::from(quorum.leader_connect_delay_ms)),
            handshake_timeout: ticks(quorum.init_limit),
            largest_packet: settings
                .limits
                .jute_maxbuffer
                .saturating_mul(2)
                .saturating_add(LINK_PACKET_BYTES),
            leader_nodelay: quorum.leader_nodelay,
            follower_nodelay: quorum.follower_nodelay,
            other_site: other_site.into_iter().map(|id| ServerId(id.cast_signed())).collect(),
            site_bandwidth: quorum.site_bandwidth,
            files: quorum.config_file.iter().chain(&quorum.dynamic_config_file).cloned().collect(),
            learner_addresses: quorum.learner_addresses.clone(),
            admits_joiners: quorum.reconfig_enabled,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_largest_client_request_fits_in_a_packet() {
        let mut settings = Settings::default();
        settings.limits.jute_maxbuffer = 200 << 20;
        assert!(LinksConfig::of(&settings, ServerId(1)).largest_packet > 201 << 20);
    }
}
