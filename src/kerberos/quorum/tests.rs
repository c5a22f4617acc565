//! Tests the learner and server sides against each other over loopback with DIGEST-MD5, and each side against
//! a peer that violates the protocol.

use super::learner::SaslInitiator;
use super::*;
use crate::auth::reason::Reason;
use crate::auth::sasl::AuthRefusal;
use crate::config::Secret;
use crate::config::jaas::parse_jaas;
use crate::kerberos::digest_md5::{DigestConfig, DigestServer, DigestServerStep, QUORUM};
use crate::kerberos::initiator::{
    Initiator, InitiatorConfig, InitiatorCredentials, InitiatorStep, ServiceRule,
};
use crate::limits::QUORUM_AUTH_ROUNDS;
use crate::peer::auth_packet::{AuthPacket, AuthStatus};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

fn judge() -> impl FnMut(&[u8]) -> TokenVerdict + Send {
    let text = "S { org.apache.zookeeper.server.auth.DigestLoginModule required user_learner=\"pw\"; };";
    let module = parse_jaas(text, &|_| None).unwrap().sections.remove(0).modules.remove(0);
    let mut server = DigestServer::new(Arc::new(DigestConfig::of_quorum(&module).unwrap()), [3; 24]);
    move |token: &[u8]| match server.step(Some(token)) {
        Ok(DigestServerStep::Challenge(token)) => TokenVerdict::Challenge(token),
        Ok(DigestServerStep::Done { user, last }) => {
            TokenVerdict::Authenticated { name: user, last: Some(last) }
        }
        Err(refusal) => TokenVerdict::Refused(refusal),
    }
}

fn learner(password: &str) -> crate::kerberos::initiator::Conversation {
    let credentials =
        InitiatorCredentials::Password { user: "learner".into(), password: Secret::new(password) };
    let service = ServiceRule::between_servers("zkquorum/_HOST", "localhost", None);
    let outward = InitiatorConfig { credentials, service, names: QUORUM, mutual: true, fips: None };
    Initiator::new(outward).begin("localhost").unwrap()
}

fn pair() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let one = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    let (two, _) = listener.accept().unwrap();
    for stream in [&one, &two] {
        stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    }
    (one, two)
}

/// Runs the server side against the closure `learner`, and returns the results of both.
fn run<T: Send + 'static>(
    required: bool,
    learner: impl FnOnce(TcpStream) -> T + Send + 'static,
) -> (T, Result<(LearnerAdmission, Vec<u8>), DriveError>) {
    let (one, mut two) = pair();
    let other = thread::spawn(move || learner(one));
    let outcome = drive_server(&mut two, judge(), required);
    drop(two);
    (other.join().unwrap(), outcome)
}

fn reason<T: std::fmt::Debug>(outcome: Result<T, DriveError>) -> Reason {
    match outcome {
        Err(DriveError::Refused(refusal)) => refusal.reason,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_learner_logs_in_and_the_protocol_goes_on() {
    for required in [true, false] {
        let (learnt, entered) = run(required, |mut stream| {
            let outcome = drive_learner(&mut stream, learner("pw"));
            stream.write_all(b"what follows").unwrap();
            outcome
        });
        assert!(learnt.is_ok(), "{learnt:?}");
        assert_eq!(entered.unwrap(), (LearnerAdmission::Authenticated("learner".into()), Vec::new()));
    }
}

#[test]
fn failed_authentication_is_refused_even_if_not_required() {
    for required in [true, false] {
        let (learnt, entered) = run(required, |mut stream| drive_learner(&mut stream, learner("wrong")));
        assert_eq!(reason(learnt), Reason::AuthRefused);
        assert_eq!(reason(entered), Reason::DigestRefused);
    }
}

#[test]
fn unauthenticated_learner_is_admitted_only_if_sasl_is_optional() {
    let protocol = |mut stream: TcpStream| {
        stream.write_all(b"FOLLOWERINFO").unwrap();
        let mut rest = Vec::new();
        let _ = stream.read_to_end(&mut rest);
        rest
    };
    let (_, entered) = run(false, protocol);
    assert_eq!(entered.unwrap(), (LearnerAdmission::Unauthenticated, b"FOLLOWER".to_vec()));
    let (heard, entered) = run(true, protocol);
    assert_eq!(reason(entered), Reason::AuthRequired);
    assert!(heard.is_empty());
}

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
