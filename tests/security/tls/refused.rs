//! Tests which TLS peers are rejected, and that the reason for each rejection appears in the server's log or
//! in the error of Oxkeeper's client.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use oxkeeper::client::{Blocking, ClientError};
use rcgen::{CertificateParams, CustomExtension, SanType, date_time_ymd};

use crate::need;
use crate::support::pki::{Authority, Pki, require_tool};
use crate::support::wait::eventually;
use crate::support::{Kind, Server, Spec, java, skip};

/// Waits until the server has logged a rejected TLS client with this reason.
fn wait_for_logged_refusal(server: &Server, reason: &str) {
    eventually(reason, || {
        server.log().lines().any(|l| l.contains("TLS client refused") && l.contains(reason))
    });
}

/// Asserts that a client with the key store `key` gets no session, and returns its error.
fn expect_refusal(pki: &Pki, key: &str, port: u16) -> ClientError {
    let config = pki.config(key, port).timeout(Duration::from_secs(2));
    match Blocking::connect(config) {
        Ok(_) => panic!("{key} was served"),
        Err(why) => why,
    }
}

fn start(spec: &Spec) -> Server {
    Server::start(Kind::Oxkeeper, spec).expect("the server serves")
}

#[test]
fn wrong_authorities_dates_and_names_are_refused() {
    let pki = Pki::new();
    let make = |file: &str, ca: &Authority, change: &dyn Fn(&mut CertificateParams)| {
        pki.write(file, &ca.issue("client", 9, |p| change(p)));
    };
    make("untrusted.pem", &Authority::new("another authority"), &|_| ());
    make("past.pem", &pki.ca, &|p| p.not_after = date_time_ymd(2024, 1, 1));
    make("future.pem", &pki.ca, &|p| p.not_before = date_time_ymd(2090, 1, 1));
    make("nameless.pem", &pki.ca, &|p| p.distinguished_name = Default::default());
    let (spec, port) = pki.spec("server.pem", "ca.pem");
    let server = start(&spec);
    for (key, reason) in
        [("untrusted.pem", "TLS_UNKNOWN_CA"), ("past.pem", "TLS_EXPIRED"), ("future.pem", "TLS_EXPIRED")]
    {
        expect_refusal(&pki, key, port);
        wait_for_logged_refusal(&server, reason);
        println!("{key}: {reason}");
    }
    let nameless = pki.connect("nameless.pem", port).expect("only the identity is refused");
    let identities = nameless.wait(nameless.client().who_am_i()).expect("identities");
    assert!(identities.iter().all(|(scheme, _)| scheme != "x509"), "{identities:?}");
    eventually("the warning", || server.log().contains("TLS_IDENTITY"));
    pki.connect("client.pem", port).expect("a good certificate is served still");
}

#[test]
fn critical_policies_are_accepted_as_in_java_and_weak_signatures_are_reported() {
    need!("TLS: openssl", require_tool("openssl"));
    let pki = Pki::new();
    let policies = |p: &mut CertificateParams| {
        // A certificate policies extension with the single policy 1.2.3.
        let mut any =
            CustomExtension::from_oid_content(&[2, 5, 29, 32], vec![0x30, 6, 0x30, 4, 6, 2, 0x2a, 3]);
        any.set_criticality(true);
        p.custom_extensions.push(any);
    };
    pki.write("policies.pem", &pki.ca.issue("policies", 9, policies));
    pki.signed_with_sha1("old-one").expect("openssl signs it");
    let (spec, port) = pki.spec("server.pem", "ca.pem");
    let mut kinds = vec![Kind::Oxkeeper];
    match java::classpath(Kind::Java396) {
        Ok(_) => kinds.insert(0, Kind::Java396),
        Err(why) => skip::not_run("TLS: chains on Java", &why),
    }
    for kind in kinds {
        let server = Server::start(kind, &spec).expect("the server serves");
        pki.connect("policies.pem", port)
            .unwrap_or_else(|why| panic!("{kind:?} refuses policies: {why}\n{}", server.log()));
        if kind == Kind::Oxkeeper {
            expect_refusal(&pki, "old-one.pem", port);
            wait_for_logged_refusal(&server, "TLS_WEAK");
            wait_for_logged_refusal(&server, "the certificate CN=old-one is signed with SHA-1");
        } else {
            pki.connect("old-one.pem", port).expect("Java takes SHA-1");
        }
    }
}

#[test]
fn revoked_certificates_are_refused_and_the_crl_is_reloaded_while_running() {
    let pki = Pki::new();
    let list = pki.write("list.pem", &pki.ca.revoke(1000));
    let (spec, port) = pki.spec("server.pem", "ca.pem");
    let server = start(&spec.cfg("ssl.crl=true").cfg(&format!("ssl.crlPath={}", list.display())));
    drop(pki.connect("client.pem", port).expect("not revoked yet"));
    pki.write("list.pem", &pki.ca.revoke(7));
    eventually("the new list is in use", || server.log().contains("they apply to new connections"));
    expect_refusal(&pki, "client.pem", port);
    wait_for_logged_refusal(&server, "TLS_REVOKED");
}

#[test]
fn hosts_of_clients_are_checked_by_address_and_list() {
    let pki = Pki::new();
    let elsewhere = |p: &mut CertificateParams| {
        p.subject_alt_names = vec![SanType::DnsName("app.example".try_into().expect("a name"))];
    };
    pki.write("elsewhere.pem", &pki.ca.issue("client", 9, elsewhere));
    let (spec, port) = pki.spec("server.pem", "ca.pem");
    let checked = spec.cfg("ssl.clientHostnameVerification=true").cfg("ssl.authProvider=x509");
    let server = start(&checked);
    pki.connect("client.pem", port).expect("its certificate is for 127.0.0.1");
    expect_refusal(&pki, "elsewhere.pem", port);
    wait_for_logged_refusal(&server, "TLS_HOST");
    drop(server);
    let (spec, port) = pki.spec("server.pem", "ca.pem");
    let _server = start(&spec.cfg("ssl.clientHostnameVerification=true").cfg("ssl.allowedNames=app.example"));
    pki.connect("elsewhere.pem", port).expect("its name is on the list");
}

#[test]
fn servers_for_other_hosts_are_refused_by_the_client() {
    let pki = Pki::new();
    let elsewhere = |p: &mut CertificateParams| {
        p.subject_alt_names = vec![SanType::DnsName("zk9.example".try_into().expect("a name"))];
    };
    pki.write("server.pem", &pki.ca.issue("server", 9, elsewhere));
    let (spec, port) = pki.spec("server.pem", "ca.pem");
    let _server = start(&spec);
    // Retry, because on a busy machine the attempt may time out before the handshake takes place.
    eventually("the reason", || expect_refusal(&pki, "client.pem", port).to_string().contains("TLS_HOST"));
}

#[test]
fn plain_text_on_the_tls_port_is_refused_with_a_reason() {
    let pki = Pki::new();
    let (spec, port) = pki.spec("server.pem", "ca.pem");
    let server = start(&spec);
    let mut stream = TcpStream::connect(("127.0.0.1", port)).expect("a connection");
    stream.set_read_timeout(Some(Duration::from_secs(20))).expect("a limit");
    stream.write_all(&[0, 0, 0, 45, 0, 0, 0, 0, 0, 0, 0, 0]).expect("sent");
    let mut rest = Vec::new();
    // Ignore the error, because a connection reset is as acceptable as a normal close.
    let _ = stream.read_to_end(&mut rest);
    assert!(rest.len() < 16, "an alert at most: {rest:?}");
    wait_for_logged_refusal(&server, "TLS_PLAINTEXT");
    let mntr = server.ask("mntr");
    let counted = |name: &str| mntr.lines().any(|l| l.starts_with(name) && !l.ends_with("\t0"));
    assert!(counted("zk_unsuccessful_handshake"), "{mntr}");
    assert!(counted("zk_auth_failed_count"), "{mntr}");
}
