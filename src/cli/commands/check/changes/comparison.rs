//! Compares new settings with the facts that a server has reported about its clients.

use std::net::IpAddr;

use super::access::{self, JudgedGroup, RulesError};
use super::credentials;
use super::denials;
use super::finding::{FindingKind, PlanFinding};
use super::sessions::{by_client, describe, describe_each, grouped_by, name_of, total};
use crate::auth::enforce::Enforcement;
use crate::config::Settings;
use crate::config::fair_share::{Limit, LimitSubject};
use crate::config::finding::clip;
use crate::config::keys;
use crate::config::settings::FOUR_LETTER_WORDS;
use crate::control::client_facts::{
    ClientFacts, ConnectedClient, FactsQuery, SessionGroup, SubtreeSize, ZnodeSize,
};
use crate::control::reload_socket::FactsError;
use crate::types::text::counted;

/// A shorter session does not outlast an election or an ordinary pause of its JVM.
const SHORTEST_SAFE_TIMEOUT_MS: u32 = 4000;
/// What a `setData` request has besides its path and its data: the header, two lengths and the version.
const SET_DATA_OVERHEAD: usize = 20;

/// The comparisons that need facts from the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Comparison {
    ConnectionsPerAddress,
    Connections,
    RequestSize,
    SessionTimeout,
    Ports,
    Rules,
    Limits,
    Sizes,
    Handshakes,
    Tickets,
    Digests,
    LocalSessions,
}

/// Why nothing can be compared.
#[derive(Debug, thiserror::Error)]
pub(super) enum SceneError {
    #[error(transparent)]
    Facts(#[from] FactsError),
    #[error("the server is not serving clients")]
    NotServing,
    #[error(transparent)]
    Rules(#[from] RulesError),
}

/// Both configurations, and the clients of the server.
pub(super) struct Scene<'a> {
    old: &'a Settings,
    new: &'a Settings,
    groups: Vec<JudgedGroup>,
    largest_znode: Option<ZnodeSize>,
    subtrees: Vec<SubtreeSize>,
    ephemerals: usize,
    pub is_truncated: bool,
}

impl<'a> Scene<'a> {
    pub(super) fn new(old: &'a Settings, new: &'a Settings, facts: ClientFacts) -> Result<Self, SceneError> {
        if !facts.is_serving {
            return Err(SceneError::NotServing);
        }
        let groups = access::evaluate(old, new, facts.sessions)?;
        Ok(Scene {
            old,
            new,
            groups,
            largest_znode: facts.largest_znode,
            subtrees: facts.subtrees,
            ephemerals: facts.ephemerals,
            is_truncated: facts.is_truncated,
        })
    }

    /// Returns the sessions that the new files do not deny.
    fn sessions(&self) -> impl Iterator<Item = &SessionGroup> {
        self.groups.iter().filter(|judged| judged.denied_by().is_none()).map(|judged| &judged.group)
    }
}

/// Returns the query for the facts that `needed` compare.
pub(super) fn query(needed: &[Comparison], old: &Settings, new: &Settings) -> FactsQuery {
    let policies = old.access.policies.iter().chain(&new.access.policies);
    let roots = || policies.flat_map(|policy| policy.paths.clone()).collect();
    FactsQuery {
        sessions: needed != [Comparison::RequestSize],
        ephemerals_by: needed.contains(&Comparison::Rules).then(roots),
        largest_znode: needed.contains(&Comparison::RequestSize),
        handshakes: needed.contains(&Comparison::Handshakes),
        tickets: needed.contains(&Comparison::Tickets),
        subtrees: stricter_sizes(old, new).map(|size| size.root.to_owned()).collect(),
    }
}

/// Returns whether a limit has become stricter. `None` is no limit.
fn is_lower(old: Option<u32>, new: Option<u32>) -> bool {
    new.is_some_and(|new| old.is_none_or(|old| new < old))
}

impl Comparison {
    pub(super) const ALL: [Comparison; 12] = [
        Comparison::ConnectionsPerAddress,
        Comparison::Connections,
        Comparison::RequestSize,
        Comparison::SessionTimeout,
        Comparison::Ports,
        Comparison::Rules,
        Comparison::Limits,
        Comparison::Sizes,
        Comparison::Handshakes,
        Comparison::Tickets,
        Comparison::Digests,
        Comparison::LocalSessions,
    ];

    /// Returns whether the new settings are stricter in a way that this comparison judges.
    pub(super) fn is_needed(self, old: &Settings, new: &Settings) -> bool {
        match self {
            Comparison::ConnectionsPerAddress => {
                is_lower(old.client.max_client_cnxns, new.client.max_client_cnxns)
            }
            Comparison::Connections => is_lower(old.client.max_cnxns, new.client.max_cnxns),
            Comparison::RequestSize => new.limits.jute_maxbuffer < old.limits.jute_maxbuffer,
            Comparison::SessionTimeout => new.session.max_session_timeout < old.session.max_session_timeout,
            Comparison::Ports => [false, true]
                .into_iter()
                .any(|secure| Port::of(old, secure).is_narrowed_by(Port::of(new, secure))),
            Comparison::Rules => {
                old.access != new.access
                    || Enforcement::of(&old.auth).schemes != Enforcement::of(&new.auth).schemes
            }
            Comparison::Limits => new.fair_share.iter().any(|limit| !old.fair_share.contains(limit)),
            Comparison::Sizes => stricter_sizes(old, new).next().is_some(),
            Comparison::Handshakes => credentials::changes_tls(old, new),
            Comparison::Tickets => credentials::lost_keys(old, new).is_some_and(|lost| !lost.is_empty()),
            Comparison::Digests => credentials::changes_digests(old, new),
            Comparison::LocalSessions => refuses_ephemerals(new) && !refuses_ephemerals(old),
        }
    }

    /// `keys` are the changed keys that this comparison covers.
    pub(super) fn judge(self, scene: &Scene<'_>, keys: &[String]) -> Vec<PlanFinding> {
        let client = &scene.new.client;
        let sessions = || scene.sessions().collect::<Vec<_>>();
        match self {
            Comparison::ConnectionsPerAddress => {
                let lists = grouped_by(scene.sessions(), |client| (client.on_secure_port, client.address));
                judge_connections(scene, keys::MAX_CLIENT_CNXNS.id(), client.max_client_cnxns, &lists)
            }
            Comparison::Connections => {
                let lists = grouped_by(scene.sessions(), |client| client.on_secure_port);
                judge_connections(scene, keys::MAX_CNXNS.id(), client.max_cnxns, &lists)
            }
            Comparison::RequestSize => vec![judge_request_size(scene, keys)],
            Comparison::SessionTimeout => judge_timeout(scene, keys),
            Comparison::Ports => {
                [false, true].into_iter().flat_map(|secure| judge_port(scene, secure, keys)).collect()
            }
            Comparison::Rules => {
                let all: Vec<_> = scene.groups.iter().map(|judged| &judged.group).collect();
                let mut findings = access::judge_rules(scene.old, scene.new, &scene.groups, keys);
                findings.extend(denials::judge_networks(scene.old, scene.new, &all));
                findings
            }
            Comparison::Sizes => {
                stricter_sizes(scene.old, scene.new).filter_map(|size| size.judge(scene)).collect()
            }
            Comparison::Handshakes => credentials::judge_handshakes(scene.old, scene.new, &sessions(), keys),
            Comparison::Tickets => credentials::judge_tickets(scene.old, scene.new, &sessions()),
            Comparison::Digests => credentials::judge_digests(scene.new, &sessions(), keys),
            Comparison::LocalSessions => Vec::from_iter(judge_local_sessions(scene, keys)),
            Comparison::Limits => {
                let mut findings = access::judge_limits(&scene.groups, keys);
                findings.extend(limits_on_subtrees(scene));
                findings
            }
        }
    }
}

/// Each of `lists` has the connections that count against one allowance.
fn judge_connections(
    scene: &Scene<'_>,
    key: &str,
    limit: Option<u32>,
    lists: &[Vec<&SessionGroup>],
) -> Vec<PlanFinding> {
    let Some(limit) = limit.map(u64::from) else { return Vec::new() };
    // Clients choose a member at random, so the others are assumed to have as many connections as this one.
    let members = scene.new.quorum.ensemble.members.len() as u64;
    let mut refused = Vec::new();
    let mut tight = Vec::new();
    for list in lists {
        let count = u64::from(total(list));
        let largest = || describe(&by_client(list.iter().copied())[0]);
        if count > limit {
            refused.push(format!("{count} are open, including {}", largest()));
        } else if members > 1 && count * members > limit * (members - 1) {
            tight.push(format!("{count} are open on this member, including {}", largest()));
        }
    }
    let keys = [key.to_owned()];
    let cause = format!("{key}={limit} is below the present connections");
    let mut findings = PlanFinding::listed(FindingKind::Refusal, &keys, &cause, refused);
    let cause = format!("{key}={limit} may be too low while another member is down");
    findings.extend(PlanFinding::listed(FindingKind::Warning, &keys, &cause, tight));
    findings
}

fn judge_request_size(scene: &Scene<'_>, keys: &[String]) -> PlanFinding {
    let limit = scene.new.limits.jute_maxbuffer;
    let request_bytes = |znode: &ZnodeSize| znode.data_bytes + znode.path.len() + SET_DATA_OVERHEAD;
    let Some(znode) = scene.largest_znode.as_ref().filter(|znode| request_bytes(znode) > limit) else {
        return PlanFinding::left_to_trial(
            keys.to_vec(),
            "requests that are larger than any znode, such as multis",
        );
    };
    let text = format!(
        "{}={limit} (bytes) is too low for the znode {}, which has {} bytes of data; writing it takes {}",
        keys::JUTE_MAXBUFFER,
        clip(&znode.path),
        znode.data_bytes,
        request_bytes(znode)
    );
    PlanFinding::new(FindingKind::Refusal, keys.to_vec(), text)
}

fn judge_timeout(scene: &Scene<'_>, keys: &[String]) -> Vec<PlanFinding> {
    let limit = scene.new.session.max_session_timeout.unsigned_abs();
    let shortened = by_client(scene.sessions().filter(|group| group.client.timeout_ms > limit));
    let describe = |list: &Vec<&SessionGroup>| {
        let longest = list.iter().map(|group| group.client.timeout_ms).max().unwrap_or_default();
        format!("{}, from {longest} ms", describe(list))
    };
    let kind = if limit < SHORTEST_SAFE_TIMEOUT_MS { FindingKind::Refusal } else { FindingKind::Warning };
    let cause = format!("{} would shorten sessions to {limit} ms", keys::MAX_SESSION_TIMEOUT);
    PlanFinding::listed(kind, keys, &cause, shortened.iter().map(describe).collect())
}

/// One of the two client ports.
#[derive(Clone, Copy)]
struct Port<'a> {
    number: Option<u16>,
    /// `None` stands for all addresses.
    address: Option<&'a str>,
    accepts_tls: bool,
}

impl<'a> Port<'a> {
    fn of(settings: &'a Settings, is_secure: bool) -> Port<'a> {
        let client = &settings.client;
        let (number, address) = if is_secure {
            (client.secure_client_port, &client.secure_client_port_address)
        } else {
            (client.client_port, &client.client_port_address)
        };
        let is_wildcard = |address: &&str| address.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified());
        let address = address.as_deref().filter(|address| !is_wildcard(address));
        Port { number, address, accepts_tls: is_secure || client.port_unification }
    }

    fn is_narrowed_by(self, new: Port<'_>) -> bool {
        let loses_tls = self.accepts_tls && !new.accepts_tls;
        self.number.is_some() && (self.number != new.number || loses_tls || self.is_moved_by(new))
    }

    fn is_moved_by(self, new: Port<'_>) -> bool {
        new.address.is_some() && self.address != new.address
    }

    /// Returns whether the port is bound to a loopback address, if that is evident without a name server.
    fn is_loopback(self) -> Option<bool> {
        match self.address? {
            "localhost" => Some(true),
            address => address.parse::<IpAddr>().ok().map(|ip| ip.is_loopback()),
        }
    }
}

/// Returns the new port that has the number of `old` and speaks the client's protocol. This need not be the port of the
/// same key, because `secureClientPort` can take over the number of a port that accepted both protocols.
fn successor<'a>(old: Port<'_>, new: &'a Settings, client: &ConnectedClient) -> Option<Port<'a>> {
    let plain = Some(Port::of(new, false)).filter(|port| port.accepts_tls || !client.uses_tls);
    let secure = client.uses_tls.then(|| Port::of(new, true));
    plain.into_iter().chain(secure).find(|port| port.number == old.number)
}

fn judge_port(scene: &Scene<'_>, is_secure: bool, keys: &[String]) -> Vec<PlanFinding> {
    let old = Port::of(scene.old, is_secure);
    let Some(number) = old.number else { return Vec::new() };
    let mut closed = Vec::new();
    let mut unreachable = Vec::new();
    let mut doubtful = None;
    for group in scene.sessions().filter(|group| group.client.on_secure_port == is_secure) {
        match successor(old, scene.new, &group.client) {
            None => closed.push(group),
            Some(new) if !old.is_moved_by(new) => {}
            // A connection has a loopback address at both ends or at neither.
            Some(new) if new.is_loopback() == Some(!group.client.address.is_loopback()) => {
                unreachable.push(group)
            }
            Some(_) => doubtful = Some(&group.client),
        }
    }
    let key = if is_secure { keys::SECURE_CLIENT_PORT } else { keys::CLIENT_PORT };
    let cause = format!("port {number} ({key}) would no longer accept clients that use it");
    let mut findings = PlanFinding::listed(FindingKind::Refusal, keys, &cause, describe_each(closed));
    let cause = format!("clients could not reach port {number} at the new {key}Address");
    findings.extend(PlanFinding::listed(FindingKind::Refusal, keys, &cause, describe_each(unreachable)));
    findings.extend(doubtful.map(|client| {
        let subject =
            format!("whether clients such as {} at {} use the new address", name_of(client), client.address);
        PlanFinding::unchecked(keys.to_vec(), subject)
    }));
    findings
}

fn refuses_ephemerals(settings: &Settings) -> bool {
    let session = &settings.session;
    settings.quorum.is_distributed()
        && session.local_sessions_enabled
        && !session.local_sessions_upgrading_enabled
}

fn judge_local_sessions(scene: &Scene<'_>, keys: &[String]) -> Option<PlanFinding> {
    let text = format!(
        "with {}=true, no new session could take a lock, and the tree has {}; also set {}=true",
        keys::LOCAL_SESSIONS_ENABLED,
        counted(scene.ephemerals, "ephemeral znode"),
        keys::LOCAL_SESSIONS_UPGRADING_ENABLED
    );
    (scene.ephemerals > 0).then(|| PlanFinding::new(FindingKind::Refusal, keys.to_vec(), text))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Measure {
    Znodes,
    Bytes,
}

/// One key that limits the size of a subtree.
struct SizeLimit<'a> {
    name: &'a str,
    root: &'a str,
    measure: Measure,
    most: u64,
}

fn size_limits(settings: &Settings) -> impl Iterator<Item = SizeLimit<'_>> {
    settings.fair_share.iter().flat_map(|Limit { name, subject, allowances }| {
        [(Measure::Znodes, allowances.znodes), (Measure::Bytes, allowances.stored)].into_iter().filter_map(
            move |(measure, most)| match subject {
                LimitSubject::Path(root) => Some(SizeLimit { name, root, measure, most: most? }),
                _ => None,
            },
        )
    })
}

fn stricter_sizes<'a>(old: &'a Settings, new: &'a Settings) -> impl Iterator<Item = SizeLimit<'a>> {
    size_limits(new).filter(|new| {
        !size_limits(old)
            .any(|old| (old.root, old.measure) == (new.root, new.measure) && old.most <= new.most)
    })
}

/// Returns whether the limit with this name lets its subtree grow less than before.
pub(super) fn is_stricter_size(name: &str, old: &Settings, new: &Settings) -> bool {
    stricter_sizes(old, new).any(|size| size.name == name)
}

impl SizeLimit<'_> {
    fn judge(&self, scene: &Scene<'_>) -> Option<PlanFinding> {
        let size = scene.subtrees.iter().find(|size| size.root == self.root)?;
        let (what, used, unit) = match self.measure {
            Measure::Znodes => ("znodes", size.znodes, "znode"),
            Measure::Bytes => ("stored", size.bytes, "byte"),
        };
        let key = format!("limit.{}.{what}", self.name);
        let text = format!(
            "{key}={} is below the present {} of {}, so every write that adds to it would fail",
            self.most,
            counted(used, unit),
            clip(self.root)
        );
        (used > self.most).then(|| PlanFinding::new(FindingKind::Refusal, vec![key], text))
    }
}

/// A limit on a subtree applies to every client, so there are no sessions to single out.
fn limits_on_subtrees(scene: &Scene<'_>) -> Vec<PlanFinding> {
    let changed = scene.new.fair_share.iter().filter(|limit| !scene.old.fair_share.contains(limit));
    let describe = |limit: &Limit| {
        let LimitSubject::Path(path) = &limit.subject else { return None };
        let text = format!("limit.{} applies to every session that uses {}", limit.name, clip(path));
        Some(PlanFinding::new(FindingKind::Hit, vec![format!("limit.{}.path", limit.name)], text))
    };
    changed.filter_map(describe).collect()
}

/// Reports the four-letter words that are no longer answered. Their senders have no session that could be listed.
pub(super) fn lost_words(old: &Settings, new: &Settings) -> Option<PlanFinding> {
    let is_lost = |word: &&str| old.fourlw.allows(word) && !new.fourlw.allows(word) && *word != "hlth";
    let lost: Vec<&str> = FOUR_LETTER_WORDS.iter().copied().filter(is_lost).collect();
    let subject = format!("whether monitoring sends words that would be refused: {}", lost.join(", "));
    (!lost.is_empty())
        .then(|| PlanFinding::unchecked(vec![keys::FOUR_LETTER_WHITELIST.id().to_owned()], subject))
}
