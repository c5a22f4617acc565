//! Connects to a member that may have several host names, each with several addresses.
//!
//! Names are resolved on every dial, so that a member is still found after its address has changed. If
//! DNS fails or is slow, the last known addresses are used (see [`KnownHost`]).
//!
//! An [`AddressRace`] decides when each name is resolved and each address is tried. The first connection to
//! succeed is used, and the other attempts are canceled. An address that the [`AddressHistory`] records as
//! silent is tried after a delay.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;
use std::{fmt, io};

use tokio::net::TcpStream;
use tokio::task::JoinSet;

use super::clock::Clock;
use super::names::KnownHost;
use super::silent_addresses::AddressHistory;
use crate::peer_proto::ElectionAddress;
use crate::zab::dialling::{AddressRace, RaceStep};

/// An established connection.
#[derive(Debug)]
pub(crate) struct Dialled {
    pub stream: TcpStream,
    /// The host name from the configuration. The peer must authenticate as this host.
    pub host: String,
    /// The address that accepted the connection.
    pub to: SocketAddr,
    /// Whether the member has another name or address.
    pub has_alternative: bool,
}

/// No address of a member could be reached. The message names each address with its latest failure.
#[derive(Debug)]
pub struct Unreachable {
    failures: BTreeMap<DialTarget, DialFailure>,
}

impl fmt::Display for Unreachable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.failures.is_empty() {
            return f.write_str("the configuration names no address");
        }
        let each: Vec<String> = self.failures.iter().map(|(target, why)| format!("{target} {why}")).collect();
        f.write_str(&each.join("; "))
    }
}

impl std::error::Error for Unreachable {}

/// The latest failure of a target. The two `Silent` variants mean that there has been no result yet.
#[derive(Debug, thiserror::Error)]
enum DialFailure {
    #[error("is still being resolved")]
    ResolverSilent,
    #[error("cannot be resolved: {0}")]
    Unresolved(io::Error),
    #[error("does not respond")]
    Silent,
    #[error("cannot be reached: {0}")]
    Connect(io::Error),
}

impl DialFailure {
    fn is_refusal(&self) -> bool {
        matches!(self, DialFailure::Connect(e) if e.kind() == io::ErrorKind::ConnectionRefused)
    }
}

/// A host name to resolve or, if `address` is set, one of its addresses to connect to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct DialTarget {
    name: ElectionAddress,
    address: Option<SocketAddr>,
}

impl fmt::Display for DialTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.address.filter(|address| self.name.host.parse() != Ok(address.ip())) {
            Some(address) => write!(f, "{} at {}", self.name, address.ip()),
            None => write!(f, "{}", self.name),
        }
    }
}

enum AttemptOutcome {
    Resolved(Vec<SocketAddr>),
    Connected(TcpStream, SocketAddr),
    Failed(DialFailure),
}

/// Resolves a name, or connects to an address.
async fn attempt(target: DialTarget) -> (DialTarget, AttemptOutcome) {
    let ElectionAddress { host, port } = target.name.clone();
    let outcome = match target.address {
        Some(to) => match TcpStream::connect(to).await {
            Ok(stream) => AttemptOutcome::Connected(stream, to),
            Err(e) => AttemptOutcome::Failed(DialFailure::Connect(e)),
        },
        None => match KnownHost::named(&host).addresses(port).await {
            Ok(addresses) => AttemptOutcome::Resolved(addresses),
            Err(e) => AttemptOutcome::Failed(DialFailure::Unresolved(e)),
        },
    };
    (target, outcome)
}

/// Waits until a name resolves to an address other than those in `tried`, which may be out of date.
async fn new_addresses(target: DialTarget, tried: Vec<SocketAddr>) -> (DialTarget, AttemptOutcome) {
    let addresses = KnownHost::named(&target.name.host).changed(target.name.port, &tried).await;
    (target, AttemptOutcome::Resolved(addresses))
}

/// Connects to any address of `names` within the time `limit`. An address that fails is retried once after
/// each of the delays in `pauses`.
///
/// # Errors
///
/// Fails if every address has failed or has not responded in time.
pub(crate) async fn connect(
    names: &[ElectionAddress],
    limit: Duration,
    pauses: &[Duration],
    history: &AddressHistory,
) -> Result<Dialled, Unreachable> {
    let clock = Clock::start();
    let mut race = AddressRace::new(clock.now() + limit, pauses.to_vec());
    let mut attempts = JoinSet::new();
    let mut failures = BTreeMap::new();
    for name in names {
        let target = DialTarget { name: name.clone(), address: None };
        failures.insert(target.clone(), DialFailure::ResolverSilent);
        // There is an order of preference among the addresses of one name, but not among names, so all names
        // start at once.
        race.add([target], clock.now());
    }
    loop {
        let until = match race.poll(clock.now()) {
            RaceStep::Try(target) => {
                attempts.spawn(attempt(target));
                continue;
            }
            RaceStep::Wait(until) => until,
            RaceStep::GiveUp => return Err(Unreachable { failures }),
        };
        let (target, outcome) = tokio::select! {
            // Prefer a finished attempt, so that a connection that is ready at the deadline is still used.
            biased;
            Some(Ok(finished)) = attempts.join_next() => finished,
            () = clock.sleep_until(Some(until)) => continue,
        };
        match outcome {
            AttemptOutcome::Connected(stream, to) => {
                let _ = stream.set_nodelay(true);
                return Ok(Dialled {
                    stream,
                    host: target.name.host,
                    to,
                    // `failures` has an entry for every known name or address, including the one that
                    // connected.
                    has_alternative: failures.len() > 1,
                });
            }
            AttemptOutcome::Resolved(addresses) => {
                let at =
                    |address: &SocketAddr| DialTarget { name: target.name.clone(), address: Some(*address) };
                failures.remove(&target);
                failures.extend(addresses.iter().map(|address| (at(address), DialFailure::Silent)));
                for address in &addresses {
                    if let Some(delay) = history.delay(*address, limit) {
                        race.add([at(address)], clock.now() + delay);
                    }
                }
                // Addresses that were just added with a delay keep their later start time.
                race.resolved(&target, addresses.iter().map(at), clock.now());
                attempts.spawn(new_addresses(target, addresses));
            }
            AttemptOutcome::Failed(failure) => {
                if let Some(address) = target.address {
                    // An address that refuses connections cannot win the race, so delaying it next time would
                    // only delay the report of its failure.
                    history.forget(address);
                }
                race.failed(&target, failure.is_refusal(), clock.now());
                failures.insert(target, failure);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpListener;

    fn at(host: &str, port: u16) -> ElectionAddress {
        ElectionAddress { host: host.to_owned(), port }
    }

    #[tokio::test]
    async fn a_dial_that_began_with_an_old_address_finds_the_new_one() {
        let moved = TcpListener::bind("127.0.0.2:0").await.unwrap();
        let new = moved.local_addr().unwrap();
        let (host, answers) = crate::net::peering::names::tests::scripted("moved.invalid");
        // The dial's first lookup still returns the old address.
        for address in [([127, 0, 0, 3], 0).into(), new] {
            answers.send(Ok(vec![address])).unwrap();
        }
        let limit = Duration::from_secs(20);
        let dialled =
            connect(&[at("moved.invalid", new.port())], limit, &[limit], &AddressHistory::default()).await;
        assert_eq!(dialled.unwrap().to, new);
        drop(host);
    }

    #[tokio::test]
    async fn the_first_address_that_answers_is_taken() {
        let good = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = good.local_addr().unwrap().port();
        let closed = crate::net::ports::free();
        let dead = at("127.0.0.1", closed);
        let limit = Duration::from_secs(10);
        let history = AddressHistory::default();
        let dialled = connect(&[dead.clone(), at("127.0.0.1", port)], limit, &[], &history).await.unwrap();
        assert_eq!((dialled.to.port(), dialled.host.as_str()), (port, "127.0.0.1"));
        let failure =
            connect(std::slice::from_ref(&dead), limit, &[], &history).await.unwrap_err().to_string();
        assert!(failure.contains(&dead.to_string()), "{failure}");
        let unknown =
            connect(&[at("no-such-host.invalid", 1)], limit, &[], &history).await.unwrap_err().to_string();
        assert!(unknown.contains("no-such-host.invalid:1 cannot be resolved"), "{unknown}");
        assert!(connect(&[], limit, &[], &history).await.is_err());
    }
}
