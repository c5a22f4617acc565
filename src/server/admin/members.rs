//! What the other members of the ensemble say of themselves, for the console.
//!
//! # Invariants
//!
//! * Only members of the configuration in force are asked, at the port where they serve clients, and by the word that
//!   every server answers (`srvr`).
//! * All are asked at once: however many do not answer, the page is late by [`LIMIT`] alone.
//! * No more than [`MEMBERS_ASKED`] threads ask, whoever looks at pages while a name server does not answer.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use tokio::sync::Semaphore;

use crate::admin::console::overview::Told;
use crate::admin::facts::MemberFacts;
use crate::client::{four_letter_word, pairs};
use crate::config::quorum::Member;
use crate::limits::MEMBERS_ASKED;
use crate::types::ServerId;

/// How long members have for their answers.
const LIMIT: Duration = Duration::from_millis(500);

/// Threads that ask.
static ASKING: Semaphore = Semaphore::const_new(MEMBERS_ASKED);

/// Asks the others; `port` is where members without a client address of their own serve: the same as here.
pub fn ask_members(facts: &MemberFacts, port: Option<u16>) -> BTreeMap<ServerId, Told> {
    let (answers, told) = mpsc::channel();
    let mut waiting = 0;
    for (id, member) in &facts.ensemble.members {
        let server = ServerId(i64::try_from(*id).unwrap_or(i64::MAX));
        let port = port.filter(|_| !shares_host(member, facts.ensemble.members.values()));
        let Some((host, port)) = clients_of(member, port).filter(|_| server != facts.me) else { continue };
        let Ok(permit) = ASKING.try_acquire() else { break };
        let answers = answers.clone();
        // Of its own: a name server may take longer than the page waits.
        let asking = thread::Builder::new().name("ask-member".to_owned()).spawn(move || {
            let _permit = permit;
            let answer = four_letter_word(&host, port, "srvr", LIMIT);
            // Nobody listens any more if it came too late.
            let _ = answers.send((server, answer.ok().and_then(|answer| Told::read(&pairs(&answer, ": ")))));
        });
        waiting += usize::from(asking.is_ok());
    }
    let end = Instant::now() + LIMIT;
    let mut all = BTreeMap::new();
    for _ in 0..waiting {
        match told.recv_timeout(end.saturating_duration_since(Instant::now())) {
            Ok((server, Some(answer))) => _ = all.insert(server, answer),
            Ok((_, None)) => {}
            Err(_) => break,
        }
    }
    all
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
}
