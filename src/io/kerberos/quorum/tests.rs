//! Tests the learner and server sides against a peer that violates the protocol.

use super::learner::SaslInitiator;
use super::*;
use crate::auth::reason::Reason;
use crate::auth::sasl::AuthRefusal;
use crate::kerberos::initiator::InitiatorStep;
use crate::limits::QUORUM_AUTH_ROUNDS;
use crate::peer_proto::auth_packet::{AuthPacket, AuthStatus};

#[test]
fn rounds_are_counted() {
    let mut server = AuthServer::new(|_: &[u8]| TokenVerdict::Challenge(vec![1]), true);
    let packet = AuthPacket { status: AuthStatus::InProgress, token: Some(vec![2]) };
    for _ in 0..QUORUM_AUTH_ROUNDS {
        assert!(matches!(server.packet(&packet), ServerStep::Reply(_)));
    }
    let ServerStep::Close(Some(last), refusal) = server.packet(&packet) else {
        panic!("the exchange was not closed")
    };
    assert_eq!((last.status, refusal.reason), (AuthStatus::Error, Reason::SaslSequence));
    assert!(matches!(server.packet(&packet), ServerStep::Close(..)));
    assert!(matches!(server.no_attempt(), ServerStep::Close(..)));
}

#[test]
fn a_learner_cannot_claim_the_servers_status() {
    for status in [AuthStatus::Success, AuthStatus::Error] {
        let mut server = AuthServer::new(|_: &[u8]| panic!("the token must not be processed"), false);
        let packet = AuthPacket { status, token: Some(vec![]) };
        assert!(matches!(server.packet(&packet), ServerStep::Close(Some(_), _)));
    }
}

struct Script(Vec<InitiatorStep>);

impl SaslInitiator for Script {
    fn step(&mut self, _: Option<&[u8]>) -> Result<InitiatorStep, AuthRefusal> {
        Ok(self.0.remove(0))
    }
}

#[test]
fn learner_accepts_only_a_complete_exchange() {
    let packet = |status, token: Option<&[u8]>| AuthPacket { status, token: token.map(<[u8]>::to_vec) };
    // With GSSAPI, the final status arrives without a token.
    let mut gss = AuthLearner::new(Script(vec![InitiatorStep::Send(vec![1]), InitiatorStep::Last(vec![2])]));
    assert!(matches!(gss.begin(), Ok(LearnerStep::Send(_))));
    assert!(matches!(gss.packet(&packet(AuthStatus::InProgress, Some(b"offer"))), Ok(LearnerStep::Send(_))));
    assert_eq!(gss.packet(&packet(AuthStatus::Success, None)), Ok(LearnerStep::Done));
    // Each of these must fail: success before the mechanism has finished, a finished mechanism without
    // success, a token together with the final status, and an error status.
    for (script, status, token) in [
        (vec![InitiatorStep::Send(vec![]), InitiatorStep::Send(vec![])], AuthStatus::Success, None),
        (vec![InitiatorStep::Send(vec![]), InitiatorStep::Last(vec![])], AuthStatus::Success, None),
        (vec![InitiatorStep::Send(vec![]), InitiatorStep::Done], AuthStatus::InProgress, None),
        (vec![InitiatorStep::Last(vec![])], AuthStatus::Success, Some(&b"x"[..])),
        (vec![InitiatorStep::Last(vec![])], AuthStatus::InProgress, None),
        (vec![InitiatorStep::Send(vec![]), InitiatorStep::Done], AuthStatus::Error, None),
    ] {
        let mut learner = AuthLearner::new(Script(script.clone()));
        learner.begin().unwrap();
        assert!(learner.packet(&packet(status, token)).is_err(), "{script:?} {status:?}");
    }
}
