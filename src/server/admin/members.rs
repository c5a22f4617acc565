//! Asks the other members of the ensemble, for the console.
//!
//! # Invariants
//!
//! * Only members of the configuration in force are asked, and all at once: however many are silent, a page waits only
//!   for [`INQUIRY_MS`] and [`SRVR_LIMIT`].
//! * At most [`MEMBERS_ASKED`] threads ask, even while a name server does not answer.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::admin::console::overview::without_date;
use crate::admin::console::report::{Answer, MemberReport, Question};
use crate::admin::facts::MemberFacts;
use crate::client::{four_letter_word, pairs};
use crate::config::quorum::Member;
use crate::limits::{INQUIRY_MS, INQUIRY_RETRY_MS, MEMBERS_ASKED};
use crate::net::election::{Inquiries, InquiryError};

/// How long a member that takes no inquiries has for `srvr`.
const SRVR_LIMIT: Duration = Duration::from_millis(500);

static ASKING: Semaphore = Semaphore::const_new(MEMBERS_ASKED);

/// Why a member has given no answer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoAnswer {
    #[error("it runs ZooKeeper or an earlier release, or it refuses this member's certificate")]
    Unsupported,
    #[error("{0}")]
    Failed(String),
}

pub type Answers = BTreeMap<u64, Result<Answer, NoAnswer>>;

/// The way to the other members.
#[derive(Clone)]
pub struct Members {
    inquiries: Arc<Inquiries>,
    /// When members were last found to take no inquiries. They log every attempt, so they get few.
    unsupported: Arc<Mutex<BTreeMap<u64, Instant>>>,
}

impl Members {
    pub fn new(inquiries: Arc<Inquiries>) -> Members {
        Members { inquiries, unsupported: Arc::default() }
    }

    /// Asks all others. `client_port` is this server's plain port, and is assumed for members that name none.
    pub fn ask(&self, facts: &MemberFacts, client_port: Option<u16>, question: &Question) -> Answers {
        let encoded: Arc<[u8]> = serde_json::to_vec(question).unwrap_or_default().into();
        let (sender, receiver) = mpsc::channel();
        let mut answers = Answers::new();
        for (&id, member) in facts.ensemble.members.iter().filter(|(id, _)| id.cast_signed() != facts.me.0) {
            answers.insert(id, Err(NoAnswer::Failed(InquiryError::Late.to_string())));
            let Ok(permit) = ASKING.try_acquire() else { continue };
            let port = client_port.filter(|_| !shares_host(member, facts.ensemble.members.values()));
            let srvr = clients_of(member, port).filter(|_| matches!(question, Question::Status));
            let (members, member, encoded, sender) =
                (self.clone(), member.clone(), Arc::clone(&encoded), sender.clone());
            // Each has a thread of its own, because a name server may take longer than the page waits.
            let _ = thread::Builder::new().name("ask-member".to_owned()).spawn(move || {
                let _permit = permit;
                let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_all().build() else {
                    return;
                };
                let answer = match (runtime.block_on(members.inquire(id, &member, &encoded)), srvr) {
                    (Err(NoAnswer::Unsupported), Some((host, port))) => members.ask_srvr(id, &host, port),
                    (answer, _) => answer,
                };
                // Nobody listens any more if it came too late.
                let _ = sender.send((id, answer));
                drop(sender);
            });
        }
        drop(sender);
        let deadline = Instant::now() + Duration::from_millis(INQUIRY_MS) + SRVR_LIMIT;
        while let Ok((id, answer)) = receiver.recv_timeout(deadline.saturating_duration_since(Instant::now()))
        {
            answers.insert(id, answer);
        }
        answers
    }

    async fn inquire(&self, id: u64, member: &Member, question: &[u8]) -> Result<Answer, NoAnswer> {
        let retry = Duration::from_millis(INQUIRY_RETRY_MS);
        if self.unsupported.lock().get(&id).is_some_and(|since| since.elapsed() < retry) {
            return Err(NoAnswer::Unsupported);
        }
        match self.inquiries.ask(member, question).await {
            Ok(answer) => serde_json::from_slice(&answer).map_err(|_| NoAnswer::Unsupported),
            Err(InquiryError::Unsupported) => {
                self.unsupported.lock().insert(id, Instant::now());
                Err(NoAnswer::Unsupported)
            }
            Err(e) => Err(NoAnswer::Failed(e.to_string())),
        }
    }

    /// Asks by the four-letter word that every server answers.
    fn ask_srvr(&self, id: u64, host: &str, port: u16) -> Result<Answer, NoAnswer> {
        let text = four_letter_word(host, port, "srvr", SRVR_LIMIT).ok();
        let report = text.and_then(|text| read_srvr(&pairs(&text, ": "))).ok_or(NoAnswer::Unsupported)?;
        if !report.version.contains("oxkeeper") {
            // As long as it is ZooKeeper, another inquiry would only add an error to its log.
            self.unsupported.lock().insert(id, Instant::now());
        }
        Ok(Answer::Status(report))
    }
}

/// `None` if the server does not serve.
fn read_srvr(answer: &BTreeMap<String, String>) -> Option<MemberReport> {
    let text = |key: &str| answer.get(key).map_or("", String::as_str);
    let mean_latency = text("Latency min/avg/max").split('/').nth(1);
    Some(MemberReport {
        role: text("Mode").to_owned(),
        serves: text("Mode") != "read-only",
        zxid: u64::from_str_radix(text("Zxid").strip_prefix("0x")?, 16).ok()?.cast_signed(),
        connections: text("Connections").parse().unwrap_or_default(),
        mean_latency_ms: mean_latency.and_then(|mean| mean.parse().ok()).unwrap_or_default(),
        version: without_date(text("Zookeeper version")).to_owned(),
        ..MemberReport::default()
    })
}

/// Members of one host cannot all serve at the same port: who answers there is not known.
fn shares_host<'a>(member: &'a Member, all: impl Iterator<Item = &'a Member>) -> bool {
    let host = |member: &'a Member| member.addresses.first().map(|address| &address.host);
    all.filter(|other| host(other) == host(member)).count() > 1
}

/// Where a member serves clients without TLS.
fn clients_of(member: &Member, port: Option<u16>) -> Option<(String, u16)> {
    let own = &member.addresses.first()?.host;
    match &member.client {
        Some(client) if client.host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified()) => {
            Some((own.clone(), client.port))
        }
        Some(client) => Some((client.host.clone(), client.port)),
        None => Some((own.clone(), port?)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::quorum::{ClientAddress, MemberAddress, MemberKind};

    #[test]
    fn members_are_asked_where_they_serve() {
        let member = |client: Option<(&str, u16)>| Member {
            addresses: vec![MemberAddress { host: "zk2".into(), quorum_port: 2888, election_port: 3888 }],
            role: MemberKind::Participant,
            client: client.map(|(host, port)| ClientAddress { host: host.into(), port }),
        };
        let at = |host: &str, port| Some((host.to_owned(), port));
        assert_eq!(clients_of(&member(Some(("0.0.0.0", 2182))), Some(2181)), at("zk2", 2182));
        assert_eq!(clients_of(&member(Some(("10.0.0.2", 2182))), None), at("10.0.0.2", 2182));
        assert_eq!(clients_of(&member(None), Some(2181)), at("zk2", 2181));
        assert_eq!(clients_of(&member(None), None), None, "this server has no plain port either");
        let both = [member(None), member(None)];
        assert!(shares_host(&both[0], both.iter()) && !shares_host(&both[0], both[..1].iter()));
    }

    #[test]
    fn zookeepers_srvr_is_read() {
        let java = "Zookeeper version: 3.9.5-3e3f9d1, built on 2026-01-01 00:00 UTC\n\
                    Latency min/avg/max: 0/0.5/12\nConnections: 3\nZxid: 0x100000002\nMode: follower\n";
        let expected = MemberReport {
            role: "follower".to_owned(),
            serves: true,
            zxid: 0x1_0000_0002,
            connections: 3,
            mean_latency_ms: 0.5,
            version: "3.9.5-3e3f9d1".to_owned(),
            ..MemberReport::default()
        };
        assert_eq!(read_srvr(&pairs(java, ": ")), Some(expected));
        assert_eq!(
            read_srvr(&pairs("This ZooKeeper instance is not currently serving requests", ": ")),
            None
        );
        assert_eq!(read_srvr(&pairs("Zxid: 0xzz\nMode: <b>", ": ")), None);
    }
}
