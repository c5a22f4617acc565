//! Ports that a start could not bind now, for `oxkeeper check`.
//!
//! # Invariants
//!
//! * Each port is bound without listening, and given back at once.

use std::fs;
use std::os::unix::fs::MetadataExt as _;

use crate::config::Settings;
use crate::net::peering::listen::PeerAddress;
use crate::server::admin;
use crate::server::clients::ports as clients;
use crate::server::ensemble::setup::who_am_i;
use crate::server::failure::Failure;
use crate::server::telemetry::scrape::port as metrics;
use crate::storage::Dirs;

/// All of them, by their keys, each with cause and cure.
pub fn unavailable(settings: &Settings) -> Vec<(String, String)> {
    let named = |(key, failure): (&str, Failure)| (key.to_owned(), failure.text);
    let ports = clients::unavailable(settings).chain(admin::unavailable(settings));
    ports.chain(metrics::unavailable(settings)).map(named).chain(of_member(settings)).collect()
}

/// Election and quorum port of this server's own line.
fn of_member(settings: &Settings) -> Vec<(String, String)> {
    let quorum = &settings.quorum;
    let me =
        who_am_i(quorum).ok().filter(|_| quorum.is_distributed()).and_then(|me| u64::try_from(me.0).ok());
    let Some((id, member)) = me.and_then(|me| quorum.ensemble.members.get_key_value(&me)) else {
        return Vec::new();
    };
    let everywhere = quorum.listen_on_all_ips;
    let mut addresses =
        PeerAddress::of(member, everywhere, settings.ip_stack, |address| address.election_port);
    addresses.extend(PeerAddress::of(member, everywhere, settings.ip_stack, |address| address.quorum_port));
    let failures = addresses.iter().filter_map(|address| address.reserve().err());
    failures.map(|why| (format!("server.{id}"), why)).collect()
}

/// Does a server of ours run on the data directory? It has the ports of which it is asked.
pub fn is_running(settings: &Settings) -> bool {
    let storage = &settings.storage;
    let lock = Dirs::new(&storage.data_dir, &storage.data_log_dir).own().join("lock");
    let (Ok(lock), Ok(locks)) = (fs::metadata(lock), fs::read_to_string("/proc/locks")) else { return false };
    // Looking at the list disturbs nobody; taking the lock could end another start.
    let inode = format!(":{} ", lock.ino());
    locks.lines().any(|line| line.contains(" FLOCK ") && line.contains(&inode))
}
