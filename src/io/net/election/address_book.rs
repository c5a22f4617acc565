//! The election addresses of this member and of the other members, according to the configuration.
//!
//! # Invariants
//!
//! * A member is dialed at its configured addresses. An address that the member announces is also used, but
//!   only if that address resolves to the IP address that the member connected from. A peer therefore cannot
//!   direct this server to a third host.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::RwLock;

use crate::config::quorum::Ensemble;
use crate::peer_proto::ElectionAddress;
use crate::types::ServerId;

/// This member's own election addresses, and the configurations in which those of the others are looked up.
#[derive(Debug)]
pub(crate) struct AddressBook {
    own: RwLock<Vec<ElectionAddress>>,
    ensembles: RwLock<Vec<Arc<Ensemble>>>,
}

impl AddressBook {
    /// Creates an address book that knows only this member's own addresses.
    pub(crate) fn new(own: Vec<ElectionAddress>) -> AddressBook {
        AddressBook { own: RwLock::new(own), ensembles: RwLock::default() }
    }

    /// Replaces this member's own addresses.
    pub(crate) fn set_own(&self, own: Vec<ElectionAddress>) {
        *self.own.write() = own;
    }

    /// Sets the active configuration and, during a reconfiguration, the proposed one.
    pub(crate) fn set(&self, active: &Arc<Ensemble>, next: Option<&Arc<Ensemble>>) {
        *self.ensembles.write() = std::iter::once(active).chain(next).cloned().collect();
    }

    /// Returns the known configurations, the active one first.
    pub(crate) fn ensembles(&self) -> Vec<Arc<Ensemble>> {
        self.ensembles.read().clone()
    }

    /// Returns this member's own election addresses.
    pub(crate) fn own(&self) -> Vec<ElectionAddress> {
        self.own.read().clone()
    }

    /// Returns whether `server` appears in any known configuration.
    pub(crate) fn knows(&self, server: ServerId) -> bool {
        !self.configured(server).is_empty()
    }

    /// Returns the configured election addresses of `server` without duplicates, those of the active
    /// configuration first.
    pub(crate) fn configured(&self, server: ServerId) -> Vec<ElectionAddress> {
        let Ok(id) = u64::try_from(server.0) else { return Vec::new() };
        let mut seen = BTreeSet::new();
        let ensembles = self.ensembles.read();
        let lines = ensembles.iter().filter_map(|e| e.members.get(&id));
        lines
            .flat_map(|m| &m.addresses)
            .map(|a| ElectionAddress { host: a.host.clone(), port: a.election_port })
            .filter(|a| seen.insert(a.clone()))
            .collect()
    }
}

/// Returns those of a peer's announced addresses that are `configured` for it, or that resolve to `from`, the
/// IP address that it connected from. Host names are resolved on a blocking thread.
pub(crate) async fn verified_addresses(
    said: Vec<ElectionAddress>,
    configured: &[ElectionAddress],
    from: IpAddr,
) -> Vec<ElectionAddress> {
    let from = from.to_canonical();
    let mut kept = Vec::new();
    for address in said {
        if configured.contains(&address) {
            kept.push(address);
            continue;
        }
        let found = tokio::net::lookup_host((address.host.as_str(), address.port)).await;
        if found.is_ok_and(|mut found| found.any(|a| a.ip().to_canonical() == from)) {
            kept.push(address);
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::quorum::parse_member;

    #[test]
    fn members_are_found_in_both_configurations() {
        let ensemble = |lines: &[(u64, &str)]| {
            let mut e = Ensemble::default();
            for (id, line) in lines {
                e.members.insert(*id, parse_member(line).unwrap());
            }
            Arc::new(e)
        };
        let book = AddressBook::new(Vec::new());
        assert!(!book.knows(ServerId(1)));
        let active = ensemble(&[(1, "a:1:2"), (2, "b:1:2")]);
        let next = ensemble(&[(1, "a:1:2|c:3:4"), (3, "d:1:2")]);
        book.set(&active, Some(&next));
        let shown =
            |id| book.configured(ServerId(id)).iter().map(ToString::to_string).collect::<Vec<_>>().join(" ");
        assert_eq!([shown(1), shown(2), shown(3), shown(4), shown(-1)], ["a:2 c:4", "b:2", "d:2", "", ""]);
        book.set(&next, None);
        assert!(!book.knows(ServerId(2)) && book.knows(ServerId(3)));
    }

    #[tokio::test]
    async fn only_announced_addresses_that_match_the_source_are_kept() {
        let at = |host: &str| ElectionAddress { host: host.to_owned(), port: 3888 };
        let said = vec![at("127.0.0.1"), at("192.0.2.7"), at("no-such-host.invalid")];
        let from: IpAddr = "::ffff:127.0.0.1".parse().unwrap();
        assert_eq!(verified_addresses(said, &[], from).await, [at("127.0.0.1")]);
        let configured = [at("configured.invalid")];
        assert_eq!(verified_addresses(configured.to_vec(), &configured, from).await, configured);
    }
}
