//! Tests of the evidence that one member accepts. `replica::member::tests` runs whole sites.

use super::*;
use crate::limits::{CONFIRMATION_MS, PROMOTION_WAIT_MS, STANDBY_ANSWER_MS};

const RUN: u64 = 7;

fn member(id: i64) -> Sites {
    let line =
        |id| format!("server.{id}=h{id}:2888:3888:{}", if id > 3 { "observer" } else { "participant" });
    let ensemble = Ensemble::parse(&(1..=6).map(line).collect::<Vec<_>>().join("\n"), false).unwrap();
    let mut sites =
        Sites::new(ServerId(id), &ensemble, &[4, 5, 6].into(), Generation::FIRST, RUN, Instant(0));
    receive(&mut sites, &[], with_data(), 0);
    sites
}

fn with_data() -> Heartbeat {
    Heartbeat { position: Some(HistoryPosition { epoch: 1, last: Zxid::ZERO }), ..Heartbeat::default() }
}

fn echoing(run: u64, ms: u64, valid_ms: u64) -> Heartbeat {
    let evidence = Evidence {
        stamp: Stamp::default(),
        echo: Some(Stamp { run, at: Instant::from_millis(ms) }),
        valid_for: Duration::from_millis(valid_ms),
        other_site: OtherSite::Unknown,
    };
    Heartbeat { evidence, floor: (valid_ms > 0).then_some(Zxid::ZERO), ..with_data() }
}

/// Delivers a heartbeat from each of the `senders`, and returns whether the generation is then confirmed.
fn receive(sites: &mut Sites, senders: &[i64], heartbeat: Heartbeat, ms: u64) -> bool {
    let now = Instant::from_millis(ms);
    sites.expire(now);
    senders.iter().for_each(|from| sites.handle_heartbeat(ServerId(*from), heartbeat, now));
    sites.update(with_data(), now);
    sites.advance(now);
    sites.is_confirmed()
}

#[test]
fn only_a_recent_echo_of_this_run_confirms() {
    for senders in [&[4, 5][..], &[2]] {
        let confirms =
            |run, ms| receive(&mut member(1), senders, echoing(run, ms, STANDBY_ANSWER_MS), 60_000);
        assert!(confirms(RUN, 60_001 - STANDBY_ANSWER_MS));
        assert!(!confirms(RUN, 60_000 - STANDBY_ANSWER_MS));
        assert!(!confirms(RUN, 60_001));
        assert!(!confirms(RUN + 1, 60_000));
    }
}

#[test]
fn contact_within_the_site_extends_a_confirmation_but_does_not_revive_it() {
    let mut sites = member(1);
    assert!(receive(&mut sites, &[4, 5], echoing(RUN, 0, 0), 0));
    for ms in [1, CONFIRMATION_MS] {
        assert!(receive(&mut sites, &[2], echoing(RUN, ms, 0), ms));
    }
    assert!(!receive(&mut sites, &[2, 3], echoing(RUN, 2 * CONFIRMATION_MS, 0), 2 * CONFIRMATION_MS));
}

#[test]
fn a_heartbeat_without_an_echo_confirms_nothing() {
    let mut heartbeat = echoing(RUN, 100, STANDBY_ANSWER_MS);
    heartbeat.evidence.echo = None;
    for senders in [&[4, 5][..], &[2]] {
        assert!(!receive(&mut member(1), senders, heartbeat, 100));
    }
}

#[test]
fn a_promotion_needs_a_new_answer_from_a_member_on_which_no_voter_relies() {
    let mut sites = member(4);
    receive(&mut sites, &[5], echoing(RUN, 10_000, 0), 10_000);
    sites.promote(Promotion::default(), Instant::from_millis(10_000));
    let due = 10_000 + PROMOTION_WAIT_MS;
    for (ms, valid_ms, generation) in [(due - 1, 0, 0), (due, 1, 0), (due, 0, 1)] {
        receive(&mut sites, &[5], echoing(RUN, ms, valid_ms), due);
        assert_eq!(sites.generation().number(), generation);
    }
}
