//! The last known addresses of the members' host names, which let an election succeed while DNS is down.
//!
//! The addresses of a name are shared by the whole process, and are remembered for as long as a
//! [`KnownHost`] for that name exists. [`MemberHosts`] holds one for each configured member.
//!
//! # Invariants
//!
//! * Only a successful lookup replaces addresses. As in ZooKeeper, they also outlast the answer that the name
//!   does not exist, which a name server gives when it has lost its zone.
//! * At most one background lookup per name is in progress, so a silent name server occupies a bounded
//!   number of threads.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tracing::{info, warn};

use crate::limits::{NAME_PATIENCE_MS, NAME_RETRY_MS};
use crate::net::sockets::resolve;

/// Interval at which the names of all members are looked up, in milliseconds. It limits the age of the
/// addresses that are used if DNS fails. A JVM caches addresses for three times as long.
const NAME_REFRESH_MS: u64 = 10_000;

static HOSTS: Mutex<BTreeMap<String, Weak<KnownHost>>> = Mutex::new(BTreeMap::new());

/// A blocking name lookup.
type Resolver = Box<dyn Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync>;

#[derive(Default)]
struct LookupState {
    /// The result of the latest successful lookup. The ports are meaningless.
    addresses: Vec<SocketAddr>,
    /// The error of the latest lookup, if it failed.
    failure: Option<String>,
    /// The start of the background lookup that is in progress.
    pending_since: Option<Instant>,
}

/// A host name or a literal IP address, with the addresses that it last resolved to.
pub(crate) struct KnownHost {
    name: String,
    resolver: Resolver,
    state: watch::Sender<LookupState>,
}

impl KnownHost {
    /// Returns the process-wide entry for `name`, without starting a lookup.
    pub(crate) fn named(name: &str) -> Arc<KnownHost> {
        KnownHost::with_resolver(name, Box::new(|name| resolve(name, 0)))
    }

    /// Like [`KnownHost::named`], but uses `resolver` if the entry is new.
    fn with_resolver(name: &str, resolver: Resolver) -> Arc<KnownHost> {
        let mut hosts = HOSTS.lock();
        if let Some(host) = hosts.get(name).and_then(Weak::upgrade) {
            return host;
        }
        hosts.retain(|_, host| host.strong_count() > 0);
        let addresses = name.parse().into_iter().map(|ip| SocketAddr::new(ip, 0)).collect();
        let state = watch::Sender::new(LookupState { addresses, ..LookupState::default() });
        let host = Arc::new(KnownHost { name: name.to_owned(), resolver, state });
        hosts.insert(name.to_owned(), Arc::downgrade(&host));
        host
    }

    /// Returns the last known addresses without waiting.
    ///
    /// # Errors
    ///
    /// Fails if no lookup has succeeded yet.
    pub(crate) fn last_known(&self, port: u16) -> io::Result<Vec<SocketAddr>> {
        let state = self.state.borrow();
        if state.addresses.is_empty() {
            return Err(io::Error::other(
                state.failure.as_deref().unwrap_or("the name is still being resolved"),
            ));
        }
        let mut addresses = state.addresses.clone();
        addresses.iter_mut().for_each(|address| address.set_port(port));
        Ok(addresses)
    }

    /// Returns whether the name has addresses, and its latest lookup has not failed.
    pub(crate) fn is_resolved(&self) -> bool {
        let state = self.state.borrow();
        !state.addresses.is_empty() && state.failure.is_none()
    }

    /// Looks the name up, and returns the last known addresses if the lookup fails or is slow.
    ///
    /// The short wait gives a working name server precedence, because an old address may belong to another
    /// machine by now.
    ///
    /// # Errors
    ///
    /// Fails if neither this lookup nor an earlier one has succeeded.
    pub(crate) async fn addresses(self: &Arc<Self>, port: u16) -> io::Result<Vec<SocketAddr>> {
        self.refresh();
        let mut updates = self.state.subscribe();
        let pending_since = updates.borrow().pending_since;
        if let Some(since) = pending_since {
            let finished = updates.wait_for(|state| state.pending_since != pending_since);
            if self.last_known(port).is_ok() {
                let _ = timeout_at(since + Duration::from_millis(NAME_PATIENCE_MS), finished).await;
            } else {
                let _ = finished.await;
            }
        }
        self.last_known(port)
    }

    /// Repeats the lookup until the name has an address that is not in `tried`, and returns all its addresses.
    pub(crate) async fn changed(self: &Arc<Self>, port: u16, tried: &[SocketAddr]) -> Vec<SocketAddr> {
        let mut updates = self.state.subscribe();
        loop {
            let addresses = self.last_known(port).unwrap_or_default();
            if addresses.iter().any(|address| !tried.contains(address)) {
                return addresses;
            }
            if timeout(Duration::from_millis(NAME_RETRY_MS), updates.changed()).await.is_err() {
                self.refresh();
            }
        }
    }

    /// Starts a lookup in the background, unless one is in progress.
    fn refresh(self: &Arc<Self>) {
        let claim = |state: &mut LookupState| {
            let is_idle = state.pending_since.is_none();
            state.pending_since.get_or_insert_with(Instant::now);
            is_idle
        };
        if self.name.parse::<IpAddr>().is_ok() || !self.state.send_if_modified(claim) {
            return;
        }
        let host = Arc::clone(self);
        let spawned = std::thread::Builder::new().name("resolver".to_owned()).spawn(move || {
            host.refresh_blocking();
            host.state.send_modify(|state| state.pending_since = None);
        });
        if let Err(e) = spawned {
            self.record(Err(e));
            self.state.send_modify(|state| state.pending_since = None);
        }
    }

    /// Looks the name up on the calling thread.
    pub(crate) fn refresh_blocking(&self) {
        self.record((self.resolver)(&self.name));
    }

    fn record(&self, outcome: io::Result<Vec<SocketAddr>>) {
        let host = &self.name;
        self.state.send_modify(|state| match outcome {
            Ok(addresses) => {
                if state.failure.take().is_some() && !state.addresses.is_empty() {
                    info!(%host, "the name of a member can be resolved again");
                }
                state.addresses = addresses;
            }
            Err(e) => {
                if state.failure.replace(e.to_string()).is_none() && !state.addresses.is_empty() {
                    warn!(%host, "cannot resolve the name of a member: {e}; using its last known addresses");
                }
            }
        });
    }
}

/// Keeps the addresses of the configured members known, including those that this member has never dialed.
#[derive(Default)]
pub(crate) struct MemberHosts(Mutex<Vec<Arc<KnownHost>>>);

impl MemberHosts {
    /// Replaces the set of hosts, and looks them up in the background.
    pub(crate) fn set<'a>(&self, names: impl Iterator<Item = &'a str>) {
        let hosts: Vec<_> = names.map(KnownHost::named).collect();
        hosts.iter().for_each(KnownHost::refresh);
        *self.0.lock() = hosts;
    }

    /// Looks up all hosts periodically until the task is aborted.
    pub(crate) async fn refresh_loop(self: Arc<Self>) {
        loop {
            sleep(Duration::from_millis(NAME_REFRESH_MS)).await;
            let hosts = self.0.lock().clone();
            hosts.iter().for_each(KnownHost::refresh);
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::sync::mpsc::{Sender, channel};

    use super::*;

    fn at(last: u8) -> Vec<SocketAddr> {
        vec![([127, 0, 0, last], 7).into()]
    }

    /// Returns a host whose lookups block until the test sends an answer.
    pub(crate) fn scripted(name: &str) -> (Arc<KnownHost>, Sender<io::Result<Vec<SocketAddr>>>) {
        let (answers, receiver) = channel();
        let receiver = Mutex::new(receiver);
        let resolver: Resolver = Box::new(move |_| receiver.lock().recv().map_err(io::Error::other)?);
        (KnownHost::with_resolver(name, resolver), answers)
    }

    #[tokio::test]
    async fn addresses_outlast_errors_and_silence_until_a_lookup_succeeds() {
        let (host, answers) = scripted("outage.invalid");
        answers.send(Err(io::Error::other("SERVFAIL"))).unwrap();
        assert_eq!(host.addresses(7).await.unwrap_err().to_string(), "SERVFAIL");
        answers.send(Ok(at(1))).unwrap();
        assert_eq!(host.addresses(7).await.unwrap(), at(1));
        answers.send(Err(io::Error::other("SERVFAIL"))).unwrap();
        // The first lookup fails, and the second gets no answer.
        for _ in 0..3 {
            assert_eq!(host.addresses(7).await.unwrap(), at(1));
        }
        answers.send(Ok(at(2))).unwrap();
        assert_eq!(host.changed(7, &at(1)).await, at(2));
    }
}
