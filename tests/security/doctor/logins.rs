//! Faults that show only when a client uses its ticket: a server that refuses it, and a cache that Java cannot read.

use std::net::TcpListener;

use crate::doctor::report::{DoctorReport, doctor};
use crate::need;
use crate::support::kdc::Realm;
use crate::support::pki::Pki;
use crate::support::wait::eventually;
use crate::support::{Spec, ox};

const SERVICE: &str = "zookeeper/localhost";
const SASL: &str = "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider";

fn with_kerberos(spec: Spec, realm: &Realm) -> Spec {
    spec.cfg(SASL)
        .cfg(&format!("kerberos.keytab={}", realm.keytab(&[SERVICE]).unwrap().display()))
        .cfg(&format!("java.security.krb5.conf={}", realm.krb5_conf().display()))
}

/// Returns the environment of a user who has run `kinit`.
fn user(realm: &Realm, name: &str) -> Vec<(String, String)> {
    realm.env_with(&realm.kinit_keytab(name, &realm.keytab(&[name]).unwrap(), &[]).unwrap())
}

fn ask(env: &[(String, String)], port: u16, options: &[&str]) -> DoctorReport {
    let server = format!("localhost:{port}");
    doctor(
        env,
        &[&["client", &server, "-Dzookeeper.sasl.client.canonicalize.hostname=false"], options].concat(),
    )
}

#[track_caller]
fn assert_accepted(report: &DoctorReport) {
    report.assert_healthy();
    assert!(
        report.json["skipped"].is_null() && report.text().contains("accepted a new ticket"),
        "{}",
        report.text()
    );
}

#[track_caller]
fn assert_not_checked(report: &DoctorReport, why: &str) {
    report.assert_healthy();
    assert!(
        report.json["skipped"].to_string().contains("login at") && report.text().contains(why),
        "{}",
        report.text()
    );
}

/// Case 26: the key has changed at the KDC, and the user cannot read the server's keytab.
#[test]
fn an_outdated_keytab_is_found_without_a_login_at_the_kdc() {
    let realm = need!("doctor: a refused ticket", Realm::start("ZK.TEST"));
    let lines = [
        "sessionRequireClientSASLAuth=false",
        "sessionRequireClientSASLAuth=true",
        "allowSaslFailedClients=true",
    ];
    let servers = lines.map(|line| ox::start(&with_kerberos(Spec::new().cfg(line), &realm)).unwrap());
    let alice = user(&realm, "alice");
    let logins =
        || realm.kdc_log().lines().filter(|line| line.contains("AS_REQ") && line.contains("alice")).count();
    let before = logins();
    for server in &servers {
        assert_accepted(&ask(&alice, server.port(), &[]));
        eventually("the session is closed", || server.ask("mntr").contains("zk_global_sessions\t0\n"));
    }
    realm.bump_key(SERVICE).unwrap();
    for server in &servers {
        ask(&alice, server.port(), &[]).assert_finding("26", "DOC_TICKET_REFUSED", "doctor keytab");
    }
    assert!(before > 0 && logins() == before, "{}", realm.kdc_log());
}

#[test]
fn a_server_without_kerberos_accepts_no_ticket() {
    let realm = need!("doctor: no Kerberos", Realm::start("ZK.TEST"));
    realm.principals(&[SERVICE]).unwrap();
    let server = ox::start(&Spec::new()).unwrap();
    let report = ask(&user(&realm, "alice"), server.port(), &[]);
    report.assert_finding("26", "DOC_TICKET_REFUSED", "doctor keytab");
    assert!(report.text().contains("no Kerberos configuration"), "{}", report.text());
}

#[test]
fn a_denied_client_is_not_blamed_on_the_keytab() {
    let realm = need!("doctor: a denied client", Realm::start("ZK.TEST"));
    let denied = format!("access.deny.a=sasl:bob@ZK.TEST, sasl:{SERVICE}@ZK.TEST");
    let server = ox::start(&with_kerberos(Spec::new().cfg(&denied), &realm)).unwrap();
    ask(&user(&realm, "bob"), server.port(), &[])
        .assert_finding("26", "DOC_SERVER_REFUSED", "deny list")
        .assert_no_finding("DOC_TICKET_REFUSED");
    let as_server = ask(&realm.env(), server.port(), &["--config", server.config().to_str().unwrap()]);
    assert_not_checked(&as_server, "run kinit as a client");
}

#[test]
fn a_server_that_gives_no_verdict_is_not_checked() {
    let realm = need!("doctor: a TLS port", Realm::start("ZK.TEST"));
    let pki = Pki::new();
    let (spec, port) = pki.spec("server.pem", "ca.pem");
    let server = ox::start(&with_kerberos(spec.cfg("ssl.clientAuth=none"), &realm)).unwrap();
    let alice = user(&realm, "alice");
    assert_accepted(&ask(&alice, port, &["--tls-ca", pki.path("ca.pem").to_str().unwrap()]));
    assert_accepted(&ask(&alice, port, &["--config", server.config().to_str().unwrap()]));
    assert_not_checked(&ask(&alice, port, &[]), "--tls-ca");
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    assert_not_checked(&ask(&alice, silent.local_addr().unwrap().port(), &[]), "no answer");
    let mistyped =
        ox::command(&["doctor", "client", "localhost:1", "--tls-ca", "/nonexistent"]).output().unwrap();
    assert_eq!(mistyped.status.code(), Some(2), "{mistyped:?}");
}

/// Case 25: "Unable to obtain Principal Name for authentication".
#[test]
fn a_cache_that_java_cannot_read() {
    let realm = need!("doctor: the type of the cache", Realm::start("ZK.TEST"));
    let server = ox::start(&with_kerberos(Spec::new(), &realm)).unwrap();
    doctor(&user(&realm, "alice"), &["kerberos"]).assert_no_finding("DOC_CACHE_TYPE");
    // Unlike a keyring, a directory needs nothing from the host.
    let cache = format!("DIR:{}", realm.path("caches").display());
    let keytab = realm.keytab(&["bob"]).unwrap();
    realm.run("kinit", &["-c", &cache, "-kt", keytab.to_str().unwrap(), "bob"], None).unwrap();
    let mut bob = realm.env();
    bob.push(("KRB5CCNAME".to_owned(), cache));
    doctor(&bob, &["kerberos"]).assert_finding("25", "DOC_CACHE_TYPE", "KRB5CCNAME=FILE:");
    assert_accepted(&ask(&bob, server.port(), &[]));
}
