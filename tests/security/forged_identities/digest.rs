//! Cases for DIGEST-MD5: wrong passwords, other users' names, and responses to other challenges.
//!
//! The client side is a separate implementation for tests (`support/digest_md5.rs`). A correct response is
//! checked first, to show that the refusals are not caused by a bug in that client.

use crate::forged_identities::table::{OWN, Table};
use crate::support::digest_md5::Answer;
use oxkeeper::kerberos::digest_md5::{DigestConfig, DigestServer, DigestServerStep};
use oxkeeper_core::auth::Providers;
use oxkeeper_core::auth::names::NamePolicy;
use oxkeeper_core::auth::reason::Reason;
use oxkeeper_core::auth::sasl::{AuthRefusal, Mechanism, SaslLogin};
use oxkeeper_core::config::Settings;
use oxkeeper_core::config::jaas::parse_jaas;
use std::sync::Arc;

/// A JAAS `Server` section with two users.
pub const SECTION: &str = "Server { org.apache.zookeeper.server.auth.DigestLoginModule required \
                           user_bob=\"b secret\" user_super=\"s secret\"; };\n";

fn users() -> Arc<DigestConfig> {
    let mut jaas = parse_jaas(SECTION, &|_| None).expect("a section");
    let module = jaas.sections.remove(0).modules.remove(0);
    Arc::new(DigestConfig::of_clients(&module, None).expect("users"))
}

/// Returns a new server and the challenge that it sent.
fn challenged(nonce: u8) -> (DigestServer, Vec<u8>) {
    let mut server = DigestServer::new(users(), [nonce; 24]);
    match server.step(Some(b"")) {
        Ok(DigestServerStep::Challenge(challenge)) => (server, challenge),
        other => panic!("no challenge: {other:?}"),
    }
}

/// Passes a response to the server. On success, returns the authenticated user with the id that ACLs would
/// use.
fn authenticate(server: &mut DigestServer, token: &[u8]) -> Result<SaslLogin, AuthRefusal> {
    match server.step(Some(token))? {
        DigestServerStep::Done { user, .. } => {
            let mut settings = Settings::default();
            settings.auth.kerberos_remove_realm_from_principal = true;
            let names = NamePolicy::new(&settings.auth, Some("ZK.TEST")).expect("a policy");
            let id = names.id(Mechanism::DigestMd5, &user)?;
            Ok(SaslLogin {
                mechanism: Mechanism::DigestMd5,
                principal: user,
                id,
                service: None,
                expires_at: None,
                key: None,
            })
        }
        DigestServerStep::Challenge(_) => panic!("a second challenge"),
    }
}

fn valid_login(user: &str, password: &str) -> SaslLogin {
    let (mut server, challenge) = challenged(1);
    authenticate(&mut server, &Answer::to(&challenge, user, password).token()).expect("an honest answer")
}

pub fn cases(table: &mut Table) {
    assert_eq!(valid_login("bob", "b secret").id, "bob");
    // As in ZooKeeper, the id `super` matches every `sasl` ACL entry, and `superUser` may name it.
    let providers =
        Providers { sasl: true, super_users: vec!["super".to_owned()].into(), ..Providers::default() };
    let login = valid_login("super", "s secret");
    assert!(providers.matches("sasl", &login.id, "anybody@ELSE"));
    assert!(providers.login_identities(&login).iter().any(|id| id.scheme == "super"));

    altered_responses(table);
    other_responses(table);
}

type Change = fn(&mut Answer);

/// Changes that each make one part of a valid response wrong, with the expected reason for the refusal.
pub const CHANGES: &[(&str, Reason, Change)] = &[
    ("a wrong password", Reason::DigestRefused, |a| a.password = "b Secret".into()),
    ("an empty password", Reason::DigestRefused, |a| a.password.clear()),
    ("bob's password for super", Reason::DigestRefused, |a| set_user(a, "super")),
    ("an unknown user", Reason::DigestRefused, |a| set_user(a, "mallory")),
    ("another case", Reason::DigestRefused, |a| set_user(a, "Bob")),
    ("capitals", Reason::DigestRefused, |a| set_user(a, "BOB")),
    ("a space behind", Reason::DigestRefused, |a| set_user(a, "bob ")),
    ("the key of the section", Reason::DigestRefused, |a| set_user(a, "user_bob")),
    ("a realm in the name", Reason::DigestRefused, |a| set_user(a, "bob@ZK.TEST")),
    ("a Cyrillic letter", Reason::DigestRefused, |a| set_user(a, "b\u{43e}b")),
    ("no name", Reason::DigestRefused, |a| set_user(a, "")),
    ("another authorization id", Reason::SaslAuthzid, |a| a.authzid = Some("super".into())),
    ("an authorization id with a realm", Reason::SaslAuthzid, |a| a.authzid = Some("bob@ZK.TEST".into())),
    ("an authorization id in capitals", Reason::SaslAuthzid, |a| a.authzid = Some("BOB".into())),
    ("another realm", Reason::DigestMalformed, |a| a.realm = "ZK.TEST".into()),
    ("no realm", Reason::DigestMalformed, |a| a.realm.clear()),
    ("another nonce", Reason::DigestMalformed, |a| a.nonce = "AAAAAAAAAAAAAAAAAAAAAAAA".into()),
    ("no nonce", Reason::DigestMalformed, |a| a.nonce.clear()),
    ("another service", Reason::DigestMalformed, |a| a.uri = "kafka/zk-sasl-md5".into()),
    ("the service of servers", Reason::DigestMalformed, |a| {
        a.uri = "zookeeper-quorum/zk-quorum-sasl-md5".into();
    }),
    ("a second use of the nonce", Reason::DigestMalformed, |a| a.nc = "00000002".into()),
    ("a layer", Reason::DigestMalformed, |a| a.qop = "auth-int".into()),
    ("two names", Reason::DigestMalformed, |a| a.more = ",username=\"super\"".into()),
    ("two authorization ids", Reason::DigestMalformed, |a| a.more = ",authzid=\"super\"".into()),
];

/// Applies each of `CHANGES` to a response and passes it directly to the DIGEST-MD5 code.
fn altered_responses(table: &mut Table) {
    for (case, reason, change) in CHANGES {
        let (mut server, challenge) = challenged(2);
        let mut answer = Answer::to(&challenge, "bob", "b secret");
        change(&mut answer);
        let came = authenticate(&mut server, &answer.token()).map(|login| login.id);
        table.refused("digest-md5", case, *reason, came);
    }
}

fn set_user(answer: &mut Answer, user: &str) {
    answer.user = user.to_owned();
    answer.authzid = Some(user.to_owned());
}

/// Cases with replayed responses, invalid proofs, a message of the wrong type, and a missing authorization
/// id.
fn other_responses(table: &mut Table) {
    let (mut first, challenge) = challenged(3);
    let recorded = Answer::to(&challenge, "bob", "b secret").token();
    assert!(authenticate(&mut first, &recorded).is_ok());
    let again = authenticate(&mut first, &recorded).map(|login| login.id);
    table.refused("digest-md5", "the same answer again", Reason::SaslSequence, again);
    let (mut second, challenge) = challenged(4);
    let came = authenticate(&mut second, &recorded).map(|login| login.id);
    table.refused("digest-md5", "a recorded answer to a new challenge", Reason::DigestMalformed, came);
    let answer = Answer::to(&challenge, "bob", "b secret");
    let proofs = [("a proof of zeros", "0".repeat(32)), ("half a proof", answer.proof()[..16].to_owned())];
    for (case, proof) in proofs {
        let (mut server, challenge) = challenged(5);
        let token = Answer::to(&challenge, "bob", "b secret").token_with(&proof);
        let came = authenticate(&mut server, &token).map(|login| login.id);
        table.refused("digest-md5", case, Reason::DigestRefused, came);
    }
    let (mut server, _) = challenged(6);
    let came = authenticate(&mut server, b"rspauth=00000000000000000000000000000000").map(|login| login.id);
    table.refused("digest-md5", "the server's own message", Reason::DigestMalformed, came);
    let mut honest = Answer::to(&challenged(7).1, "bob", "b secret");
    honest.authzid = None;
    let (mut server, _) = challenged(7);
    let came = authenticate(&mut server, &honest.token());
    let came = came.map_or_else(
        |r| r.reason.code().to_owned(),
        |login| {
            if login.id == "bob" { OWN.to_owned() } else { login.id }
        },
    );
    table.note("digest-md5", "no authorization id", OWN, came);
}
