//! Collects the [`Evidence`] about a learner's connection: the answers to call-backs, and the source address.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::LinksContext;
use crate::auth::is_in_network;
use crate::config::quorum::ConfiguredMember;
use crate::net::peering::call_back;
use crate::net::peering::names::KnownHost;
use crate::peer_proto::LinkToken;
use crate::types::ServerId;
use crate::zab::admission::{Admission, Answer, Evidence, LineEvidence, Objection, ServerLines, Source};

/// After this time without an answer, a matching address admits the learner.
const ANSWER_PATIENCE: Duration = Duration::from_millis(200);
/// The time limit for an answer if nothing else can admit the learner.
const ANSWER_LIMIT: Duration = Duration::from_secs(5);
/// A name counts as unresolved if it has no known address, and its lookup takes longer than this.
const LOOKUP_LIMIT: Duration = Duration::from_secs(2);

/// A connection whose first packet has arrived.
#[derive(Clone, Copy, Debug)]
pub(super) struct Candidate {
    pub server: ServerId,
    pub from: IpAddr,
    pub token: Option<LinkToken>,
    /// Whether the learner has authenticated, by SASL or by a certificate.
    pub is_authenticated: bool,
}

/// Decides about `candidate`. A member of a stable ensemble needs one round trip, and neither the disk nor DNS.
pub(super) async fn examine(shared: &LinksContext, candidate: Candidate) -> Admission {
    let lines = shared.gate.lines(candidate.server);
    let hosts = known_hosts(&lines);
    if weigh(shared, candidate, &lines, ANSWER_PATIENCE).await == Admission::Verified {
        return Admission::Verified;
    }
    shared.gate.read_files(&shared.config.files).await;
    let lines = shared.gate.lines(candidate.server);
    let hosts = [hosts, known_hosts(&lines)].concat();
    let deadline = Instant::now() + LOOKUP_LIMIT;
    for host in hosts.iter().filter(|_| !candidate.is_authenticated) {
        let _ = timeout_at(deadline, host.addresses(0)).await;
    }
    weigh(shared, candidate, &lines, ANSWER_LIMIT).await
}

/// The addresses of a name are remembered only while its entry exists.
fn known_hosts(lines: &[ConfiguredMember]) -> Vec<Arc<KnownHost>> {
    lines.iter().flat_map(|line| &line.addresses).map(|at| KnownHost::named(&at.host)).collect()
}

/// Asks all known addresses in `lines` at once, and waits for at most `limit`.
async fn weigh(
    shared: &LinksContext,
    candidate: Candidate,
    lines: &[ConfiguredMember],
    limit: Duration,
) -> Admission {
    let Candidate { server, from, is_authenticated, .. } = candidate;
    let unanswered = |line| LineEvidence { answer: Answer::None, source: compare(line, from) };
    let mut evidence = Evidence {
        is_authenticated,
        is_from_allowed_address: shared.config.learner_addresses.iter().any(|net| is_in_network(from, net)),
        admits_joiners: shared.config.admits_joiners,
        lines: lines.iter().map(unanswered).collect(),
    };
    let mut questions = ask_all(shared, candidate, if is_authenticated { &[] } else { lines });
    let started = Instant::now();
    let mut reported = None;
    let needs_answer = shared.gate.needs_answer(server);
    while reported.is_none() {
        let is_refused = needs_answer || matches!(evidence.decide(), Admission::Refused(_));
        let wait = if is_refused { limit } else { ANSWER_PATIENCE };
        let result = match timeout_at(started + wait, questions.join_next()).await {
            Ok(Some(result)) => result,
            Err(_) if needs_answer => {
                evidence.lines.iter_mut().for_each(|line| line.answer = Answer::Disowns);
                return evidence.decide();
            }
            Ok(None) | Err(_) => break,
        };
        let Ok((line, Some(reply))) = result else { continue };
        if reply.server == server {
            evidence.lines[line].answer = if reply.is_own_link { Answer::Confirms } else { Answer::Disowns };
            reported = reply.is_own_link.then_some(reply.lines);
        }
    }
    let admission = evidence.decide();
    if reported.is_some() {
        shared.gate.record_confirmation(candidate);
    } else if admission == Admission::Refused(Objection::Disowned) {
        shared.gate.record_impersonation(server);
    }
    if admission == Admission::Verified
        && let Some(lines) = reported.or_else(|| lines_in_vote(shared, candidate))
    {
        shared.gate.record_lines(server, lines);
    }
    admission
}

/// Each result has the index of its line.
fn ask_all(
    shared: &LinksContext,
    candidate: Candidate,
    lines: &[ConfiguredMember],
) -> JoinSet<(usize, Option<call_back::Reply>)> {
    let mut questions = JoinSet::new();
    for (index, line) in lines.iter().enumerate() {
        for at in &line.addresses {
            for address in KnownHost::named(&at.host).last_known(at.election_port).unwrap_or_default() {
                let auth = Arc::clone(&shared.auth);
                let host = at.host.clone();
                questions.spawn(async move {
                    (index, call_back::ask(&auth, &host, address, candidate.token).await)
                });
            }
        }
    }
    questions
}

/// Anyone can vote under a member's id, so a vote counts only if it has come from the host of the link.
fn lines_in_vote(shared: &LinksContext, candidate: Candidate) -> Option<ServerLines> {
    let (from, lines) = shared.auth.call_backs.vote_of(candidate.server)?;
    is_same_host(from, candidate.from).then_some(lines)
}

fn compare(line: &ConfiguredMember, from: IpAddr) -> Source {
    let hosts = known_hosts(std::slice::from_ref(line));
    let mut addresses = hosts.iter().flat_map(|host| host.last_known(0).unwrap_or_default());
    if addresses.any(|listed| is_same_host(listed.ip().to_canonical(), from)) {
        Source::Matches
    } else if hosts.iter().all(|host| host.is_resolved()) {
        Source::Differs
    } else {
        Source::Unresolved
    }
}

/// Members that share this machine connect from whichever of its addresses the kernel chooses.
pub fn is_same_host(one: IpAddr, other: IpAddr) -> bool {
    one == other || (is_local(one) && is_local(other))
}

/// Connecting a datagram socket sends nothing, but selects the source address, which is the destination if that is local.
fn is_local(address: IpAddr) -> bool {
    let source = || {
        let any: IpAddr =
            if address.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        let socket = UdpSocket::bind((any, 0))?;
        socket.connect((address, 1))?;
        socket.local_addr()
    };
    address.is_loopback() || address.is_unspecified() || source().is_ok_and(|source| source.ip() == address)
}
