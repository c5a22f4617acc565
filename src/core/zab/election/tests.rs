//! Unit tests for election behaviour that the transcript tests in `tests/sim/transcripts` do not cover.

use super::*;
use crate::disk::{Durable, Synced};
use crate::types::Zxid;
use crate::zab::Quorum;
use std::sync::Arc;

fn durable<T>(value: T) -> Durable<T> {
    Durable::new(value, &Synced::by_disk())
}

fn promises() -> DurableState {
    DurableState {
        last_zxid: durable(Zxid::new(1, 5)),
        current_epoch: durable(1),
        accepted_epoch: durable(1),
    }
}

fn election() -> Election {
    let text = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2";
    let quorum = Quorum::new(&Ensemble::parse(text, false).expect("a configuration"));
    Election::new(ElectionConfig::new(ServerId(1)), Arc::new(quorum).into())
}

fn note(leader: i64, round: i64) -> Notification {
    Notification {
        state: PeerState::Looking,
        leader: ServerId(leader),
        zxid: Zxid::new(1, 5),
        election_epoch: round,
        peer_epoch: 1,
        config: None,
        history: None,
    }
}

fn drain(election: &mut Election) -> Vec<ElectionOutput> {
    std::iter::from_fn(|| election.poll_output()).collect()
}

#[test]
fn nothing_is_sent_before_the_first_round() {
    let mut election = election();
    election.handle(ServerId(2), &note(2, 1), Instant(0));
    election.handle(ServerId(9), &note(2, 1), Instant(0));
    election.timeout(Instant::from_millis(1000));
    assert_eq!((drain(&mut election), election.poll_timeout()), (Vec::new(), None));
}

#[test]
fn a_vote_for_a_history_that_this_member_has_lost_starts_a_later_round() {
    let mut election = election();
    election.start_round(promises(), Instant(0));
    drain(&mut election);
    election.handle(ServerId(2), &Notification { zxid: Zxid::new(1, 9), ..note(1, 7) }, Instant(0));
    let outputs = drain(&mut election);
    assert_eq!(outputs.len(), 2, "{outputs:?}");
    for output in outputs {
        let ElectionOutput::Send { note, .. } = output else { panic!("{output:?}") };
        assert_eq!((note.leader, note.zxid, note.election_epoch), (ServerId(1), Zxid::new(1, 5), 8));
    }
}

#[test]
fn a_resigned_member_reports_no_role_and_later_counts_the_votes_it_received() {
    let mut election = election();
    let vote = Vote { leader: ServerId(1), zxid: Zxid::new(1, 5), peer_epoch: 1, election_epoch: 1 };
    election.settle(PeerState::Leading, vote);
    election.handle(ServerId(2), &note(2, 1), Instant(0));
    assert_eq!(drain(&mut election).len(), 1, "it leads, and says so");
    election.resign();
    election.handle(ServerId(2), &note(3, 1), Instant(0));
    election.handle(ServerId(3), &note(3, 1), Instant(0));
    election.handle(ServerId(9), &note(3, 1), Instant(0));
    assert_eq!((drain(&mut election), election.state()), (Vec::new(), PeerState::Looking));
    election.start_round(promises(), Instant(0));
    election.timeout(Instant::from_millis(200));
    let elected =
        ElectionOutput::Elected { state: PeerState::Following, vote: Vote { leader: ServerId(3), ..vote } };
    assert_eq!(drain(&mut election).last(), Some(&elected), "the others do not have to resend their votes");
}

#[test]
fn a_member_joins_the_winner_of_its_round_or_a_later_one_although_it_has_missed_the_vote() {
    crate::types::mutant::assert_detects(&["missed-vote-of-winner-ignored"], || {
        let state_after = |note| {
            let mut election = election();
            election.start_round(promises(), Instant(0));
            election.handle(ServerId(2), &Notification { state: PeerState::Leading, ..note }, Instant(0));
            election.state()
        };
        assert_eq!(state_after(note(2, 1)), PeerState::Following);
        assert_eq!(state_after(note(2, 4)), PeerState::Following);
        assert_eq!(state_after(note(2, 0)), PeerState::Looking);
        assert_eq!(state_after(Notification { peer_epoch: 2, ..note(2, 1) }), PeerState::Looking);
        assert_eq!(state_after(Notification { zxid: Zxid::new(1, 4), ..note(2, 1) }), PeerState::Looking);
    });
}

#[test]
fn a_new_round_drops_the_unsent_notifications_of_the_old_one() {
    let mut election = election();
    election.start_round(promises(), Instant(0));
    election.handle(ServerId(2), &note(2, 1), Instant(0));
    election.start_round(promises(), Instant(0));
    let out = drain(&mut election);
    assert_eq!((out.len(), election.round(), election.state()), (2, 2, PeerState::Looking));
    for output in out {
        let ElectionOutput::Send { note, .. } = output else { panic!("{output:?}") };
        assert_eq!((note.leader, note.election_epoch), (ServerId(1), 2));
    }
}

/// A member that abstains must not become leader, even if the others report that they follow it.
#[test]
fn an_abstaining_member_does_not_lead_even_if_others_follow_it() {
    crate::types::mutant::assert_detects(&["doubtful-leads"], || {
        let mut election = election();
        election.start_round(DurableState { last_zxid: durable(Zxid(-1)), ..promises() }, Instant(0));
        for from in [2, 3] {
            let follows = Notification { state: PeerState::Following, zxid: Zxid(-1), ..note(1, 1) };
            election.handle(ServerId(from), &follows, Instant(0));
        }
        election.lost(ServerId(2), Instant(0));
        election.timeout(Instant::from_millis(1000));
        assert_eq!(election.state(), PeerState::Looking);
    });
}

#[test]
fn the_round_number_saturates() {
    let mut election = election();
    election.start_round(promises(), Instant(0));
    election.handle(ServerId(2), &note(2, i64::MAX), Instant(0));
    election.start_round(promises(), Instant(0));
    assert_eq!(election.round(), i64::MAX);
}

#[test]
fn the_resend_interval_stops_growing_at_its_maximum() {
    let mut election = election();
    election.start_round(promises(), Instant(0));
    drain(&mut election);
    let mut last = Instant(0);
    let mut waited = Vec::new();
    for _ in 0..12 {
        let at = election.poll_timeout().expect("a repetition");
        waited.push(at.since(last).as_millis());
        last = at;
        election.timeout(at);
        assert_eq!(drain(&mut election).len(), 2);
    }
    assert_eq!(waited[..4], [200, 400, 800, 1600]);
    assert_eq!(waited[9..], [60_000; 3]);
}

#[test]
fn an_observer_asks_every_ten_seconds_however_long_nobody_leads() {
    let text = "server.1=a:1:2:observer\nserver.2=b:1:2\nserver.3=c:1:2";
    let quorum = Quorum::new(&Ensemble::parse(text, false).expect("a configuration"));
    let config = ElectionConfig { is_participant: false, ..ElectionConfig::new(ServerId(1)) };
    let mut election = Election::new(config, Arc::new(quorum).into());
    election.start_round(promises(), Instant(0));
    let mut last = Instant(0);
    let mut longest = 0;
    for _ in 0..12 {
        let at = election.poll_timeout().expect("a repetition");
        longest = longest.max(at.since(std::mem::replace(&mut last, at)).as_millis());
        election.timeout(at);
    }
    assert_eq!(longest, 10_000);
}

#[test]
fn the_memory_used_for_non_voters_is_bounded() {
    let mut election = election();
    election.start_round(promises(), Instant(0));
    for id in 10..10_000 {
        election.handle(ServerId(id), &note(id, 1), Instant(0));
        assert!(election.non_voters.len() <= crate::limits::ELECTION_NON_VOTERS_REMEMBERED);
    }
}

/// A leader has restarted and does not trust its log. The others still follow it, and its new round has the
/// same number as theirs.
#[test]
fn a_restarted_leader_resumes_only_if_it_trusts_its_log() {
    for (last, leads) in [(Zxid::new(1, 5), true), (Zxid(-1), false)] {
        let mut election = election();
        election.start_round(DurableState { last_zxid: durable(last), ..promises() }, Instant(0));
        drain(&mut election);
        for other in [2, 3] {
            let follows = Notification { state: PeerState::Following, ..note(1, 1) };
            election.handle(ServerId(other), &follows, Instant(0));
        }
        let elected = drain(&mut election)
            .iter()
            .any(|o| matches!(o, ElectionOutput::Elected { state: PeerState::Leading, .. }));
        assert_eq!(elected, leads, "{last}");
        assert_eq!(election.state() == PeerState::Looking, !leads);
    }
}

#[test]
fn supporters_of_one_candidate_count_together_although_their_rounds_differ() {
    let text: String = (1..=5).map(|id| format!("server.{id}=host{id}:1:2\n")).collect();
    let quorum = Quorum::new(&Ensemble::parse(&text, false).expect("a configuration"));
    let mut election = Election::new(ElectionConfig::new(ServerId(1)), Arc::new(quorum).into());
    election.start_round(promises(), Instant(0));
    election.handle(ServerId(2), &note(4, 14), Instant(0));
    election.handle(ServerId(5), &Notification { state: PeerState::Leading, ..note(5, 11) }, Instant(0));
    election.handle(ServerId(3), &Notification { state: PeerState::Following, ..note(4, 13) }, Instant(0));
    assert_eq!(election.state(), PeerState::Looking, "the candidate has not confirmed that it leads");
    election.handle(ServerId(4), &Notification { state: PeerState::Leading, ..note(4, 13) }, Instant(0));
    assert_eq!((election.state(), election.round()), (PeerState::Following, 13));
}

#[test]
fn an_empty_member_replaces_its_abstention_when_it_joins_a_leader() {
    let mut election = election();
    let empty = DurableState { last_zxid: durable(Zxid(-1)), current_epoch: durable(0), ..promises() };
    election.start_round(empty, Instant(0));
    drain(&mut election);
    for (from, state) in [(2, PeerState::Following), (3, PeerState::Leading)] {
        election.handle(ServerId(from), &Notification { state, ..note(3, 1) }, Instant(0));
    }
    let sent = drain(&mut election).into_iter().filter_map(|output| match output {
        ElectionOutput::Send { to, note } => Some((to.0, note.state)),
        _ => None,
    });
    assert_eq!(sent.collect::<Vec<_>>(), [(2, PeerState::Following), (3, PeerState::Following)]);
}
