//! Finds the configured ports that cannot be bound at the moment, for `oxkeeper check`.
//!
//! Each port is bound without listening and released immediately, so the check never accepts a connection.

use std::fs;
use std::os::unix::fs::MetadataExt as _;

use crate::config::Settings;
use crate::net::peering::listen::PeerAddress;
use crate::server::admin;
use crate::server::clients::ports as clients;
use crate::server::ensemble::setup::own_server_id;
use crate::server::failure::ServerFailure;
use crate::server::telemetry::scrape::port as metrics;
use crate::storage::Dirs;

/// Returns the configuration key of each unavailable port, together with a message that gives the cause and
/// the remedy.
pub fn unavailable(settings: &Settings) -> Vec<(String, String)> {
    let named = |(key, failure): (&str, ServerFailure)| (key.to_owned(), failure.text);
    let ports = clients::unavailable_ports(settings).chain(admin::unavailable_port(settings));
    ports.chain(metrics::unavailable(settings)).map(named).chain(unavailable_peer_ports(settings)).collect()
}

/// Checks the election and quorum ports in this server's `server.<id>` line.
fn unavailable_peer_ports(settings: &Settings) -> Vec<(String, String)> {
    let quorum = &settings.quorum;
    let me = own_server_id(quorum)
        .ok()
        .filter(|_| quorum.is_distributed())
        .and_then(|me| u64::try_from(me.0).ok());
    let Some((id, member)) = me.and_then(|me| quorum.ensemble.members.get_key_value(&me)) else {
        return Vec::new();
    };
    let everywhere = quorum.listen_on_all_ips;
    let mut addresses =
        PeerAddress::of(member, everywhere, settings.ip_stack, |address| address.election_port);
    addresses.extend(PeerAddress::of(member, everywhere, settings.ip_stack, |address| address.quorum_port));
    let failures = addresses.iter().filter_map(|address| address.reserve().err());
    failures.map(|why| (format!("server.{id}"), why.to_string())).collect()
}

/// Returns whether an Oxkeeper server is running on these data directories. If so, its ports are expected to
/// be in use.
pub fn is_running(settings: &Settings) -> bool {
    let storage = &settings.storage;
    let lock = Dirs::new(&storage.data_dir, &storage.data_log_dir).lock();
    let (Ok(lock), Ok(locks)) = (fs::metadata(lock), fs::read_to_string("/proc/locks")) else { return false };
    // Search `/proc/locks` instead of trying the lock: holding it even briefly could make a server that is
    // just starting fail.
    let inode = format!(":{} ", lock.ino());
    locks.lines().any(|line| line.contains(" FLOCK ") && line.contains(&inode))
}
