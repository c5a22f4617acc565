//! Tests of the rules that the simulator's scenarios do not reach.

use super::*;
use crate::config::quorum::Ensemble;
use crate::peer_proto::HistoryPosition;
use crate::types::Zxid;
use crate::types::mutant::assert_detects;
use crate::zab::{ElectionClaim, Quorum};
use std::sync::Arc;

const LIMIT: Duration = Duration::from_secs(1);
const ME: ServerId = ServerId(1);
const OTHER: ServerId = ServerId(2);
const LEADER: ServerId = ServerId(3);

struct Rig {
    pre_vote: PreVote,
    view: Viewpoint,
}

impl Rig {
    fn new(stance: Stance) -> Rig {
        let now = Instant::from_millis(0);
        let ensemble = Ensemble::parse("server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2", false).unwrap();
        let quorums = Quorums::from(Arc::new(Quorum::new(&ensemble)));
        Rig { pre_vote: PreVote::new(ME, now), view: Viewpoint { stance, current_epoch: 1, quorums, now } }
    }

    /// Lets one silent interval pass, in which `OTHER` answers with `opinion`.
    fn step(&mut self, opinion: Option<Opinion>) {
        self.view.now = self.pre_vote.due(LIMIT);
        self.pre_vote.advance(&self.view, None, Some(LIMIT));
        if let Some((question, opinion)) = self.pre_vote.poll_question(OTHER, &self.view).zip(opinion) {
            self.pre_vote.record_probe(
                OTHER,
                &Probe { is_question: false, opinion, ..question },
                self.view.now,
            );
        }
    }

    fn verdict(&self) -> Option<Verdict> {
        self.pre_vote.learner_verdict(LEADER, Fallback::KeepLink, &self.view)
    }

    /// Returns the number of intervals after which the member leaves, if `OTHER` agrees at once.
    fn intervals_until_leaving(&mut self) -> Option<u32> {
        (1..100).find(|_| {
            self.step(Some(Opinion { stance: given_up(None), can_elect: false }));
            self.verdict().is_some()
        })
    }
}

fn given_up(epoch: Option<u32>) -> Stance {
    Stance::InRole { leader: LEADER, epoch, trust: Trust::GivenUp }
}

#[test]
fn each_abandoned_attempt_to_join_doubles_the_limit() {
    assert_detects(&["joins-never-get-longer"], || {
        let mut rig = Rig::new(given_up(None));
        for expected in [4, 8, 16, 32, 32] {
            assert_eq!(rig.intervals_until_leaving(), Some(expected));
            rig.pre_vote.abandon(LEADER, Verdict::QuorumAgrees, &rig.view);
            rig.pre_vote.restart(rig.view.now);
        }
        rig.view.stance = given_up(Some(1));
        assert_eq!(rig.intervals_until_leaving(), Some(4));
    });
}

#[test]
fn the_vote_of_a_zookeeper_server_counts_as_its_agreement() {
    let mut rig = Rig::new(given_up(Some(1)));
    (0..20).for_each(|_| rig.step(None));
    assert_eq!(rig.verdict(), None);
    rig.pre_vote.record_vote(OTHER, rig.view.now);
    assert_eq!(rig.verdict(), Some(Verdict::QuorumAgrees));
}

#[test]
fn a_failed_leader_supports_only_a_history_that_is_as_recent_as_its_own() {
    assert_detects(&["yields-to-older-history"], || {
        let at = |counter| HistoryPosition { epoch: 1, last: Zxid::new(1, counter) };
        let mut rig = Rig::new(Stance::Electing { candidacy: None });
        let candidate = Opinion { stance: Stance::Electing { candidacy: Some(at(5)) }, can_elect: true };
        (0..4).for_each(|_| rig.step(Some(candidate)));
        rig.pre_vote.record_failed_term(rig.view.now);
        let mut claim = |own| {
            rig.pre_vote.restart(rig.view.now);
            rig.pre_vote.claim(own, BTreeSet::new(), &rig.view)
        };
        assert!(matches!(claim(at(5)), ElectionClaim::For(vote) if vote.leader == OTHER));
        assert_eq!(claim(at(6)), ElectionClaim::Own, "the third voter is down, so no other member can lead");
    });
}

#[test]
fn patience_after_a_long_outage_is_bounded() {
    let mut rig = Rig::new(given_up(Some(1)));
    (0..48).for_each(|_| rig.step(None));
    assert!(rig.intervals_until_leaving().is_some_and(|intervals| (16..=20).contains(&intervals)));
}

#[test]
fn a_discarded_reconfiguration_does_not_keep_a_member_from_a_later_leader() {
    let mut rig = Rig::new(Stance::Electing { candidacy: None });
    let stance = Stance::InRole { leader: OTHER, epoch: Some(2), trust: Trust::InContact };
    (0..8).for_each(|_| rig.step(Some(Opinion { stance, can_elect: false })));
    assert!(!rig.pre_vote.may_join_alone(OTHER, BTreeSet::new(), &rig.view));
    let proposed = Ensemble::parse("server.1=a:1:2\nserver.2=b:1:2\nversion=100000005", false).unwrap();
    let active = rig.view.quorums.active().clone();
    rig.view.quorums = Quorums::new(active, Some(Arc::new(Quorum::new(&proposed))));
    assert!(rig.pre_vote.may_join_alone(OTHER, BTreeSet::new(), &rig.view));
}

#[test]
fn a_winner_steps_down_if_its_supporter_has_another_leader() {
    assert_detects(&["deserted-winner-waits"], || {
        let verdict = |leader, epoch, trust| {
            let mut rig = Rig::new(Stance::InRole { leader: ME, epoch: None, trust: Trust::Waiting });
            let stance = Stance::InRole { leader, epoch, trust };
            (0..4).for_each(|_| rig.step(Some(Opinion { stance, can_elect: false })));
            rig.pre_vote.leader_verdict(&BTreeMap::new(), &BTreeSet::new(), &rig.view)
        };
        assert_eq!(verdict(ME, None, Trust::InContact), None);
        assert_eq!(verdict(LEADER, Some(1), Trust::InContact), Some(Verdict::Superseded(OTHER)));
        assert_eq!(verdict(LEADER, Some(1), Trust::GivenUp), Some(Verdict::VotersWaiting));
        assert_eq!(verdict(LEADER, None, Trust::InContact), Some(Verdict::VotersWaiting));
    });
}
