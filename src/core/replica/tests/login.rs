//! Tests SASL authentication: the replies, the resulting identities, and refusals. The tests supply the
//! result of each SASL step instead of running a real mechanism.

use super::*;
use crate::auth::enforce::Enforcement;
use crate::auth::reason::Reason;
use crate::auth::sasl::{AuthRefusal, Mechanism, SaslLogin, SaslStep};

pub(super) fn world(schemes: Option<&[&str]>, keep_failed: bool) -> ReplicaHarness {
    ReplicaHarness::new(|config| {
        config.providers.sasl = true;
        config.providers.super_users = vec!["zk@R".to_owned()].into();
        let schemes = schemes.map(|list| list.iter().map(|s| (*s).to_owned()).collect());
        config.enforcement = Enforcement { schemes, keep_failed };
    })
}

fn token(w: &mut ReplicaHarness, conn: &Arc<Conn>, xid: i32, token: Option<&[u8]>) {
    assert!(w.send(conn, xid, OpCode::Sasl, &Request::Sasl { token: token.map(AuthSecret) }));
    assert_eq!(w.token.take(), Some((xid, token.map(<[u8]>::to_vec))));
    assert!(conn.is_logging_in());
}

pub(super) fn done(principal: &str) -> SaslStep {
    let (principal, id) = (principal.to_owned(), principal.to_owned());
    let login =
        SaslLogin { mechanism: Mechanism::Gssapi, principal, id, service: None, expires_at: None, key: None };
    SaslStep::Done { last: None, login }
}

fn refused() -> SaslStep {
    SaslStep::Refused(AuthRefusal::new(Reason::KrbSkew, "412 s"))
}

/// Returns the xid, zxid, error code and token of the connection's only queued reply.
fn answer(w: &mut ReplicaHarness, conn: &Conn) -> (i32, i64, i32, Option<Vec<u8>>) {
    let frames = w.frames(conn);
    assert_eq!(frames.len(), 1);
    let mut r = Reader::new(&frames[0]);
    let header = ReplyHeader::decode(&mut r).unwrap();
    (header.xid, header.zxid.0, header.err, r.buffer().unwrap().map(<[u8]>::to_vec))
}

pub(super) fn log_in(w: &mut ReplicaHarness, conn: &Arc<Conn>, principal: &str) {
    token(w, conn, 1, Some(b"ap-req"));
    assert_eq!(finish_sasl(&w.shared, conn, 1, done(principal)), SaslProgress::LoggedIn);
    assert_eq!(answer(w, conn), (1, 0, 0, None));
}

#[test]
fn a_login_in_several_steps_adds_a_sasl_identity() {
    let mut w = world(None, false);
    let c = w.connect();
    token(&mut w, &c, 5, Some(b"ap-req"));
    let step = SaslStep::Challenge(b"layers".to_vec());
    assert_eq!(finish_sasl(&w.shared, &c, 5, step), SaslProgress::AwaitingToken);
    assert_eq!(answer(&mut w, &c), (5, 0, 0, Some(b"layers".to_vec())));
    assert!(!c.is_logging_in() && c.login().is_none());
    token(&mut w, &c, 6, Some(b""));
    assert_eq!(finish_sasl(&w.shared, &c, 6, done("hdfs/h@R")), SaslProgress::LoggedIn);
    assert_eq!(answer(&mut w, &c), (6, 0, 0, None));
    assert!(c.identities().contains(&Id::new("sasl", "hdfs/h@R")));
    assert!(!c.identities().iter().any(|id| id.scheme == "super"));
    assert_eq!(c.login().unwrap().principal, "hdfs/h@R");
}

#[test]
fn a_super_user_is_recognized_by_its_principal() {
    let mut w = world(None, false);
    let c = w.connect();
    log_in(&mut w, &c, "zk@R");
    assert!(c.identities().contains(&Id::new("super", "")));
}

#[test]
fn a_refusal_is_answered_with_a_null_token_and_closed() {
    for (schemes, code) in [(None, -115), (Some(["digest"].as_slice()), -115), (Some(&["sasl"]), -124)] {
        let mut w = world(schemes, false);
        let c = w.connect();
        token(&mut w, &c, 1, Some(b"x"));
        assert_eq!(finish_sasl(&w.shared, &c, 1, refused()), SaslProgress::RefusedClosing(Reason::KrbSkew));
        assert_eq!(answer(&mut w, &c), (1, 0, code, None));
        assert!(c.take_outgoing(&mut Vec::new()).close_after);
        assert_eq!(w.notes.0.lock().as_slice(), ["KRB_SKEW"]);
    }
}

#[test]
fn a_refusal_at_the_end_is_answered_at_once_and_closed_later() {
    let mut w = world(None, false);
    let c = w.connect();
    token(&mut w, &c, 1, Some(b"x"));
    finish_sasl(&w.shared, &c, 1, SaslStep::Challenge(vec![1]));
    w.frames(&c);
    token(&mut w, &c, 2, Some(b"y"));
    assert_eq!(finish_sasl(&w.shared, &c, 2, refused()), SaslProgress::RefusedCloseLater(Reason::KrbSkew));
    assert_eq!(answer(&mut w, &c), (2, 0, -115, None));
    assert!(!c.take_outgoing(&mut Vec::new()).close_after);
    assert_eq!(c.phase(), ConnPhase::Closed, "no more requests are read from the connection");
}

#[test]
fn failed_clients_stay_connected_only_if_allowed_and_sasl_is_optional() {
    let mut w = world(None, true);
    let c = w.connect();
    token(&mut w, &c, 1, Some(b"x"));
    assert_eq!(finish_sasl(&w.shared, &c, 1, refused()), SaslProgress::RefusedKeptOpen(Reason::KrbSkew));
    assert_eq!(answer(&mut w, &c), (1, 0, 0, None));
    assert_eq!(w.create(&c, "/a", 0), 0);
    let mut w = world(Some(&["sasl"]), true);
    let c = w.connect();
    token(&mut w, &c, 1, Some(b"x"));
    assert_eq!(finish_sasl(&w.shared, &c, 1, refused()), SaslProgress::RefusedClosing(Reason::KrbSkew));
}

/// With `allowSaslFailedClients`, a connection survives only a limited number of failed authentication
/// attempts.
#[test]
fn a_client_that_begins_again_and_again_is_kept_a_few_times() {
    let mut w = world(None, true);
    let c = w.connect();
    for round in 0..=crate::limits::REFUSED_LOGINS_KEPT as i32 {
        token(&mut w, &c, round, Some(b""));
        let ended = finish_sasl(&w.shared, &c, round, refused());
        let last = round == crate::limits::REFUSED_LOGINS_KEPT as i32;
        let (end, code) = match last {
            true => (SaslProgress::RefusedClosing(Reason::KrbSkew), -115),
            false => (SaslProgress::RefusedKeptOpen(Reason::KrbSkew), 0),
        };
        assert_eq!((ended, answer(&mut w, &c)), (end, (round, 0, code, None)));
    }
    assert!(c.take_outgoing(&mut Vec::new()).close_after);
}

#[test]
fn a_server_side_failure_closes_the_connection_without_a_reply() {
    let mut w = world(None, false);
    let c = w.connect();
    token(&mut w, &c, 1, Some(b"x"));
    let step = SaslStep::ServerError(AuthRefusal::new(Reason::KrbKeytab, "unreadable"));
    assert_eq!(finish_sasl(&w.shared, &c, 1, step), SaslProgress::ServerError(Reason::KrbKeytab));
    assert!(w.frames(&c).is_empty() && c.take_outgoing(&mut Vec::new()).close_after);
}

#[test]
fn a_server_without_sasl_replies_with_a_null_token() {
    let mut w = ReplicaHarness::plain();
    let c = w.connect();
    token(&mut w, &c, 9, Some(b""));
    without_sasl(&c, 9);
    assert_eq!(answer(&mut w, &c), (9, 0, 0, None));
    assert_eq!(w.create(&c, "/a", 0), 0);
}

#[test]
fn nothing_is_served_before_the_login_that_is_required() {
    let mut w = world(Some(&["sasl"]), false);
    for op in [OpCode::GetData, OpCode::Ping, OpCode::CloseSession, OpCode::Multi] {
        let c = w.connect();
        let request = if op == OpCode::GetData { get("/", false) } else { Request::Ping };
        assert!(!w.send(&c, 3, op, &request));
        assert_eq!(headers(&w.frames(&c)), vec![(3, -124)], "{op:?}");
        assert_eq!(w.notes.0.lock().pop().as_deref(), Some("AUTH_REQUIRED"));
    }
    let c = w.connect();
    assert!(!meets_auth_requirement(&w.shared, &c));
    log_in(&mut w, &c, "hdfs@R");
    assert!(meets_auth_requirement(&w.shared, &c));
    assert_eq!(w.create(&c, "/a", 0), 0);
}

#[test]
fn a_second_login_and_a_long_token_are_refused_before_an_exchange() {
    let mut w = world(None, false);
    let c = w.connect();
    let long = vec![0; crate::limits::SASL_TOKEN + 1];
    assert_eq!(sasl_token_refusal(&c, Some(&long)).unwrap().reason, Reason::SaslTooLong);
    assert_eq!(sasl_token_refusal(&c, Some(&long[1..])), None);
    log_in(&mut w, &c, "hdfs@R");
    assert_eq!(sasl_token_refusal(&c, None).unwrap().reason, Reason::SaslSequence);
}

fn end(w: &mut ReplicaHarness, conn: &Arc<Conn>) {
    w.replica.handle(Input::Disconnected { conn: conn.clone() }, w.now);
    w.sync();
}

/// If SASL is required, a new session ends together with the connection whose authentication failed.
#[test]
fn a_session_that_was_made_for_whoever_is_refused_ends() {
    let lives = |w: &ReplicaHarness, c: &Conn| w.shared.sessions.lock().get(c.session_id()).is_some();
    for (required, outlives) in [(Some(["sasl"].as_slice()), false), (None, true)] {
        let mut w = world(required, false);
        let c = w.connect();
        token(&mut w, &c, 1, Some(b"x"));
        finish_sasl(&w.shared, &c, 1, refused());
        assert_eq!(c.is_rejected(), !outlives);
        assert!(lives(&w, &c));
        end(&mut w, &c);
        assert_eq!(lives(&w, &c), outlives, "{required:?}");
    }
}

#[test]
fn a_session_that_was_renewed_outlives_the_refusal() {
    let mut w = world(Some(&["sasl"]), false);
    let before = w.connect();
    log_in(&mut w, &before, "hdfs@R");
    assert_eq!(w.create(&before, "/mine", 1), 0);
    let id = before.session_id();
    let password = crate::session::password(id).to_vec();
    let (again, response) = w.connect_as(id.0, password.clone());
    assert_eq!(response.map(|r| r.session_id), Some(id.0));
    token(&mut w, &again, 1, Some(b"x"));
    finish_sasl(&w.shared, &again, 1, refused());
    end(&mut w, &again);
    let (c, response) = w.connect_as(id.0, password);
    assert_eq!(response.map(|r| r.session_id), Some(id.0), "the session is still alive");
    log_in(&mut w, &c, "hdfs@R");
    assert_eq!(w.ask(&c, OpCode::GetData, &get("/mine", false)).0.err, 0);
}

/// Reports the connection as closed, and returns whether its session can then be resumed.
fn session_outlives(w: &mut ReplicaHarness, conn: &Arc<Conn>) -> bool {
    let id = conn.session_id();
    w.replica.handle(Input::Disconnected { conn: conn.clone() }, w.now);
    w.connect_as(id.0, crate::session::password(id).to_vec()).1.unwrap().session_id == id.0
}

#[test]
fn changed_super_users_apply_to_open_connections() {
    let mut w = world(None, false);
    let [former, future, rescued] = ["zk@R", "ann@R", "bob@R"].map(|principal| {
        let conn = w.connect();
        log_in(&mut w, &conn, principal);
        conn
    });
    assert!(rescued.grant_super());
    let clone = w.shared.config().providers.clone();
    clone.super_users.set(&["ann@R".to_owned()]);
    for conn in [&future, &rescued] {
        conn.review_super_user(&w.shared);
        assert!(conn.identities().contains(&Id::new("super", "")));
        assert_eq!(conn.phase(), ConnPhase::Established);
    }
    former.review_super_user(&w.shared);
    assert_eq!(former.phase(), ConnPhase::Closed);
    assert!(session_outlives(&mut w, &former));
}

#[test]
fn expired_credentials_close_connections_in_turn_and_keep_the_sessions() {
    let mut w = world(None, false);
    let conns = [w.connect(), w.connect(), w.connect()];
    let [ticket, certificate, unlimited] = &conns;
    let SaslStep::Done { last, mut login } = done("ann@R") else { unreachable!() };
    login.expires_at = Some(100);
    assert_eq!(finish_sasl(&w.shared, ticket, 1, SaslStep::Done { last, login }), SaslProgress::LoggedIn);
    certificate.set_certificate_expiry(100);
    log_in(&mut w, unlimited, "bob@R");
    for (now, expected) in [(100, vec![0]), (101, vec![0, 1, 2])] {
        let mut closed = Vec::new();
        for round in 0..60 {
            conns.iter().for_each(|conn| conn.close_if_expired(&w.shared, now, round));
            closed.push(conns.iter().filter(|conn| conn.phase() == ConnPhase::Closed).count());
        }
        closed.dedup();
        assert_eq!(closed, expected);
    }
    assert_eq!(unlimited.phase(), ConnPhase::Established);
    assert!(session_outlives(&mut w, ticket) && session_outlives(&mut w, certificate));
}
