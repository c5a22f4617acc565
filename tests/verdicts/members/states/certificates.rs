//! States of the key stores, trust stores and revocation lists.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, SanType, date_time_ymd};

use super::{corrupt, edit, put_back};
use crate::members::lab::{LEADER, Lab, SUBJECT, VOTERS};
use crate::members::question::Question::CanRejoin;
use crate::members::question::{OTHER_MEMBERS, OTHER_SETTINGS, SILENT_MEMBER};
use crate::members::state::{State, fault, healthy, warning};
use crate::support::pki::Authority;
use crate::support::ports;
use crate::support::secrets::{install, make_private};

const DAY: i64 = 86_400;
/// Long enough for a busy server to load a file before it expires, in seconds.
const MOMENTS: i64 = 20;
/// How long a list is used after its `nextUpdate`, in seconds.
const LIST_GRACE: i64 = 15 * 60;
const REVOKED_SERIAL: u64 = 99;

pub fn rows() -> Vec<State> {
    [of_member_certificates(), of_client_ports(), of_trust()].into_iter().flatten().collect()
}

fn of_member_certificates() -> Vec<State> {
    let expose =
        |lab: &mut Lab| fs::set_permissions(lab.key_store(SUBJECT), Permissions::from_mode(0o644)).unwrap();
    vec![
        warning("a certificate that expires soon", |lab| expire_in(lab, SUBJECT, DAY), renew)
            .reports("certificate_expiring"),
        warning("a readable key", expose, |lab| make_private(&lab.key_store(SUBJECT)))
            .reports("secrets_exposed"),
        fault("an expired certificate", |lab| expire_in(lab, SUBJECT, MOMENTS), renew)
            .reports("certificate_expired")
            .reports("member_certificate_invalid")
            .asking(&[CanRejoin])
            .short(),
        fault("an expired certificate that is not watched", |lab| expire_in(lab, SUBJECT, MOMENTS), renew)
            .settings("sslQuorumReloadCertFiles=false")
            .reports("member_certificate_invalid"),
        fault(
            "the leader's certificate has expired",
            |lab| expire_in(lab, LEADER, MOMENTS),
            |lab| expire_in(lab, LEADER, 365 * DAY),
        )
        .reported_by(LEADER, "member_certificate_invalid")
        .unknown(&[OTHER_MEMBERS]),
        fault("a corrupt key store", |lab| corrupt(&lab.key_store(SUBJECT)), renew)
            .reports("certificate_rejected"),
        fault("a server-only certificate", install_server_only, renew)
            .reports("certificate_rejected")
            .short(),
        fault("the highest id has a client-only certificate", restart_client_only, |lab| {
            expire_in(lab, LEADER, 365 * DAY)
        })
        .reported_by(LEADER, "member_certificate_invalid")
        .unknown(&[OTHER_MEMBERS]),
        fault("a certificate of another CA", install_foreign, renew)
            .reports("certificate_rejected")
            .unknown(&[OTHER_SETTINGS]),
    ]
}

fn of_client_ports() -> Vec<State> {
    vec![
        fault(
            "the only client port has an expired certificate",
            |lab| expire_in(lab, SUBJECT, MOMENTS),
            renew,
        )
        .before_start(|lab| lab.only_tls_port = Some(open_tls_port(lab)))
        .reports("authentication_unavailable")
        .unknown(&[SILENT_MEMBER]),
        warning("a client port's certificate has other hosts", rename_client_port, |lab| {
            lab.restart(SUBJECT)
        })
        .before_start(separate_client_certificate)
        .reports("certificate_suspect"),
    ]
}

fn of_trust() -> Vec<State> {
    let renew_list = |lab: &mut Lab| publish_list(lab, 365 * DAY);
    vec![
        healthy("a trust store with only the other members", |_| ()).before_start(trust_only_others).short(),
        warning("a list that expires soon", |lab| publish_list(lab, DAY), renew_list)
            .before_start(use_list)
            .reports("crl_expiring"),
        fault("an expired list", |lab| publish_list(lab, MOMENTS - LIST_GRACE), renew_list)
            .before_start(use_list)
            .reports("crl_expired")
            .reports("member_certificate_invalid"),
        warning("a revoked CA in the trust store", trust_revoked_ca, |lab| {
            put_back(&lab.pki().path("ca.pem"))
        })
        .before_start(use_list)
        .reports("trusted_ca_revoked"),
        warning("a CA that expires soon", use_expiring_ca, renew).reports("ca_expiring"),
    ]
}

fn now() -> i64 {
    oxkeeper::os::clock::wall_ms() / 1000
}

fn issue(lab: &Lab, id: u64, ca: &Authority, change: impl FnOnce(&mut CertificateParams)) {
    let store = ca.issue("member", 100 + id, |params| {
        params.subject_alt_names.push(SanType::IpAddress(lab.member(id).host.parse().unwrap()));
        change(params);
    });
    install(&lab.key_store(id), store);
    lab.reload(id);
}

fn expire_in(lab: &Lab, id: u64, seconds: i64) {
    let end = date_time_ymd(1970, 1, 1) + Duration::from_secs((now() + seconds).unsigned_abs());
    issue(lab, id, &lab.pki().ca, |params| params.not_after = end);
}

fn use_expiring_ca(lab: &mut Lab) {
    let end = date_time_ymd(1970, 1, 1) + Duration::from_secs((now() + 60 * DAY).unsigned_abs());
    let ca = Authority::with("expiring authority", |params| params.not_after = end);
    edit(&lab.pki().path("ca.pem"), |trusted| trusted.to_owned() + &ca.pem);
    for id in 1..=3 {
        lab.reload(id);
    }
    issue(lab, SUBJECT, &ca, |_| ());
}

fn renew(lab: &mut Lab) {
    expire_in(lab, SUBJECT, 365 * DAY);
}

fn install_server_only(lab: &mut Lab) {
    issue(lab, SUBJECT, &lab.pki().ca, |params| {
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth]
    });
}

/// This member opens all of its connections itself, so `check` must let it start.
fn restart_client_only(lab: &mut Lab) {
    lab.elect(SUBJECT);
    issue(lab, LEADER, &lab.pki().ca, |params| {
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth]
    });
    let answer = lab.run(LEADER, "check");
    assert!(answer.is_success, "{}", answer.text);
    lab.restart(LEADER);
}

fn install_foreign(lab: &mut Lab) {
    issue(lab, SUBJECT, &Authority::new("another authority"), |_| ());
}

fn open_tls_port(lab: &mut Lab) -> u16 {
    let port = ports::free();
    lab.set_all(&format!(
        "secureClientPort={port}\nsecureClientPortAddress={{host}}\nssl.clientAuth=none\nssl.keyStore.location={}",
        lab.pki().path("{host}.pem").display()
    ));
    port
}

fn separate_client_certificate(lab: &mut Lab) {
    open_tls_port(lab);
    fs::copy(lab.key_store(SUBJECT), lab.file(SUBJECT, "clients.pem")).unwrap();
    lab.set(SUBJECT, "ssl.keyStore.location={home}/clients.pem");
}

fn rename_client_port(lab: &mut Lab) {
    let names = vec![SanType::DnsName("new.oxkeeper.test".try_into().unwrap())];
    install(
        &lab.file(SUBJECT, "clients.pem"),
        lab.pki().ca.issue("new", 5, |params| params.subject_alt_names = names),
    );
}

fn without_key(store: &str) -> String {
    store.split("-----BEGIN PRIVATE").next().unwrap().to_owned()
}

fn trust_only_others(lab: &mut Lab) {
    let others = VOTERS.into_iter().filter(|id| *id != SUBJECT);
    let trusted: String =
        others.map(|id| without_key(&fs::read_to_string(lab.key_store(id)).unwrap())).collect();
    install(&lab.file(SUBJECT, "others.pem"), trusted);
    lab.set(SUBJECT, "ssl.quorum.trustStore.location={home}/others.pem");
}

fn publish_list(lab: &Lab, life: i64) {
    install(&lab.file(SUBJECT, "crl"), lab.pki().ca.revoke_until(REVOKED_SERIAL, now() + life));
}

fn use_list(lab: &mut Lab) {
    publish_list(lab, 365 * DAY);
    lab.set(SUBJECT, "ssl.quorum.crlPath={home}/crl");
}

fn trust_revoked_ca(lab: &mut Lab) {
    let store = lab
        .pki()
        .ca
        .issue("retired", REVOKED_SERIAL, |params| params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained));
    edit(&lab.pki().path("ca.pem"), |trusted| trusted.to_owned() + &without_key(&store));
}
