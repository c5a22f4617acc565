//! Checks that `doctor tls` describes the certificates of TLS ports and key stores, and reports their
//! problems.

use std::fs::{Permissions, set_permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::time::{Duration, UNIX_EPOCH};

use oxkeeper::os::clock;
use rcgen::{CertificateParams, KeyPair};

use crate::doctor::report::doctor;
use crate::support::dirs::Dir;
use crate::support::pki::{Authority, Pki};
use crate::support::{Spec, ox, ports};

/// Writes a PEM file with a key and a self-signed certificate for `hosts` that expires in `days` days.
/// Returns its path.
fn store(dir: &Dir, name: &str, hosts: &[&str], days: u32) -> String {
    let key = KeyPair::generate().unwrap();
    let names: Vec<String> = hosts.iter().map(|h| (*h).to_owned()).collect();
    let mut params = CertificateParams::new(names).unwrap();
    let now = UNIX_EPOCH + Duration::from_millis(clock::wall_ms().unsigned_abs());
    let day = Duration::from_secs(86_400);
    params.not_before = (now - 60 * day).into();
    let whole = day * days;
    params.not_after = (now + whole).into();
    let certificate = params.self_signed(&key).unwrap();
    let path = dir.write(name, &format!("{}{}", key.serialize_pem(), certificate.pem()));
    set_permissions(&path, Permissions::from_mode(0o600)).unwrap();
    path.display().to_string()
}

fn spec(store: &str, port: u16) -> Spec {
    Spec::new()
        .cfg(&format!("secureClientPort={port}"))
        .cfg("secureClientPortAddress=127.0.0.1")
        .cfg("serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory")
        .cfg("ssl.clientAuth=none")
        .cfg(&format!("ssl.keyStore.location={store}"))
        .cfg(&format!("ssl.trustStore.location={store}"))
}

#[test]
fn expiring_certificates_and_ports_without_tls_are_reported() {
    let dir = Dir::new("doctor-tls");
    let good = store(&dir, "good.pem", &["localhost", "127.0.0.1"], 200);
    let port = ports::free();
    let server = ox::start(&spec(&good, port)).expect("a server");
    let config = server.config().display().to_string();
    let diagnosis = doctor(&[], &["tls", "--config", &config]);
    diagnosis.assert_healthy();
    for part in ["TLS 1.2", "TLS 1.3", "Pem", "for localhost, 127.0.0.1"] {
        assert!(diagnosis.text().contains(part), "{part}: {}", diagnosis.text());
    }
    let plain = server.address();
    doctor(&[], &["tls", "--server", &plain]).assert_finding("tls", "TLS_HANDSHAKE", "this port uses TLS");

    let soon = store(&dir, "soon.pem", &["elsewhere"], 10);
    let port = ports::free();
    let server = ox::start(&spec(&soon, port)).expect("a server");
    let config = server.config().display().to_string();
    let diagnosis = doctor(&[], &["tls", "--config", &config]);
    diagnosis.assert_finding("tls", "DOC_TLS_ENDS", "renew");
    diagnosis.assert_finding("tls", "TLS_HOST", "DNS:localhost");
    std::fs::remove_file(&soon).unwrap();
    doctor(&[], &["tls", "--config", &config]).assert_finding("tls", "DOC_TLS_STORE", "store");
}

#[test]
fn the_quorum_and_metrics_key_stores_are_checked() {
    let dir = Dir::new("doctor-tls-others");
    let soon = store(&dir, "soon.pem", &["localhost"], 10);
    for prefix in ["ssl.quorum.", "metricsProvider.ssl."] {
        let store = format!("{prefix}keyStore.location={soon}\n{prefix}keyStore.type=PEM\n");
        let config = dir.write("zoo.cfg", &format!("dataDir=data\nclientPort=2181\n{store}"));
        let diagnosis = doctor(&[], &["tls", "--config", &config.display().to_string()]);
        assert!(diagnosis.text().contains(&format!("({prefix}keyStore) expires in")), "{}", diagnosis.text());
    }
}

#[test]
fn a_separate_store_is_checked_and_named() {
    let pki = Pki::new();
    pki.write(
        "old.pem",
        &pki.ca.issue("outgoing", 2, |params| params.not_after = rcgen::date_time_ymd(2021, 1, 1)),
    );
    pki.write("myid", "1");
    let [data, own, outgoing, ca] =
        ["", "server.pem", "old.pem", "ca.pem"].map(|name| pki.path(name).display().to_string());
    let config = pki.write(
        "zoo.cfg",
        &format!(
            "dataDir={data}\nclientPort=2181\ninitLimit=5\nsyncLimit=2\nserver.1=localhost:2888:3888\nserver.2=localhost:2889:3889\n\
             sslQuorum=true\nssl.quorum.keyStore.location={own}\nssl.quorum.trustStore.location={ca}\n\
             ssl.quorum.client.keyStore.location={outgoing}\n"
        ),
    );
    let diagnosis = doctor(&[], &["tls", "--config", &config.display().to_string()]);
    let text = diagnosis.text();
    for part in ["(ssl.quorum.client.keyStore) expired", &format!("{outgoing}: a certificate in the chain")] {
        assert!(text.contains(part), "{part}: {text}");
    }
}

#[test]
fn an_expired_ca_is_an_error_only_if_the_servers_certificate_depends_on_it() {
    let pki = Pki::new();
    let retired = Authority::with("retired", |params| params.not_after = rcgen::date_time_ymd(2020, 1, 1));
    pki.write("trust.pem", &(retired.pem.clone() + &pki.ca.pem));
    let server = ox::start(&pki.spec("server.pem", "trust.pem").0).expect("a server");
    let diagnose = || doctor(&[], &["tls", "--config", &server.config().display().to_string()]);
    diagnose().assert_no_finding("TLS_EXPIRED");
    pki.write("server.pem", &retired.issue("server", 2, |_| ()));
    diagnose().assert_finding("tls", "TLS_EXPIRED", "rotate the CA");
}
