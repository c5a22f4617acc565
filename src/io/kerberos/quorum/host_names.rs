//! The names that the host of a `server.N` line may have in a principal (`kerberos.canonicalizeHostNames`).
//!
//! # Invariants
//!
//! * Only configured hosts are looked up, never the address or the name that a peer presents.
//! * Only a successful lookup replaces a name, so the names outlast a DNS outage.
//! * The lock on the known names is not held during a lookup.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::time::Duration;

use parking_lot::Mutex;

use crate::config::Settings;
use crate::kerberos::krb5_ffi::canonical_host;
use crate::kerberos::resolver::reverse_lookup;
use crate::limits::NAME_RETRY_MS;

/// The last known names of each host, in lower case. Both sides of the authentication share them, so the
/// lookups for prefetched tickets also prepare the server side for an outage.
static KNOWN: Mutex<BTreeMap<String, CanonicalNames>> = Mutex::new(BTreeMap::new());

/// Held during [`HostNaming::search`], so that a silent name server occupies only one thread.
static SEARCH: Mutex<()> = Mutex::new(());

#[derive(Clone, Default)]
struct CanonicalNames {
    /// The name of the host's address, which Java uses regardless of krb5.conf.
    by_address: Option<String>,
    /// The name that libkrb5 uses. With `rdns = false`, this is the target of an alias.
    by_library: Option<String>,
}

/// How the hosts of the `server.N` lines appear in principals.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum HostNaming {
    AsConfigured,
    Canonical,
}

impl HostNaming {
    pub(super) fn of(settings: &Settings) -> HostNaming {
        if settings.quorum.sasl.canonicalize_host_names {
            HostNaming::Canonical
        } else {
            HostNaming::AsConfigured
        }
    }

    /// Returns the known names of `host` in lower case, the preferred one first. They always include `host`
    /// itself. Does not block.
    pub(super) fn names(self, host: &str) -> Vec<String> {
        let host = host.to_lowercase();
        let known = match self {
            HostNaming::AsConfigured => CanonicalNames::default(),
            HostNaming::Canonical => KNOWN.lock().get(&host).cloned().unwrap_or_default(),
        };
        let mut names: Vec<String> =
            known.by_address.into_iter().chain(known.by_library).chain([host]).collect();
        names.dedup();
        names
    }

    /// Returns whether `host` needs no further lookup to have its canonical name.
    pub(super) fn is_resolved(self, host: &str) -> bool {
        let has_name = |names: &CanonicalNames| names.by_address.is_some() || names.by_library.is_some();
        self == HostNaming::AsConfigured || KNOWN.lock().get(&host.to_lowercase()).is_some_and(has_name)
    }

    pub(super) fn is_name_of(self, host: &str, name: &str) -> bool {
        self.names(host).contains(&name.to_lowercase())
    }

    /// Updates the names of `host`. May block on DNS.
    pub(super) fn refresh(self, host: &str) {
        if self == HostNaming::AsConfigured {
            return;
        }
        let host = host.to_lowercase();
        // Java uses the first address, and prefers IPv4.
        let Some(address) = addresses(&host).min_by_key(SocketAddr::is_ipv6) else { return };
        // As in Java, a name counts only if it leads back to the address.
        let confirmed = |name: String| {
            let is_name = name.parse::<IpAddr>().is_err();
            (is_name && addresses(&name).any(|found| found.ip() == address.ip())).then(|| name.to_lowercase())
        };
        let by_address = reverse_lookup(address).and_then(confirmed);
        // When a lookup fails, libkrb5 returns the name that it was given.
        let by_library = canonical_host(&host).ok().filter(|name| *name != host).and_then(confirmed);
        let mut known = KNOWN.lock();
        let names = known.entry(host).or_default();
        match by_address {
            Some(_) => *names = CanonicalNames { by_address, by_library },
            None => names.by_library = by_library.or(names.by_library.take()),
        }
    }

    /// Updates the names of `hosts` until one of them turns out to have `name`. May block on DNS.
    pub(super) fn search<'a>(self, hosts: impl IntoIterator<Item = &'a String>, name: &str) {
        if self == HostNaming::AsConfigured {
            return;
        }
        let Some(_searching) = SEARCH.try_lock_for(Duration::from_millis(NAME_RETRY_MS)) else { return };
        for host in hosts {
            self.refresh(host);
            if self.is_name_of(host, name) {
                return;
            }
        }
    }
}

fn addresses(host: &str) -> impl Iterator<Item = SocketAddr> + use<> {
    (host, 0).to_socket_addrs().unwrap_or_default()
}
