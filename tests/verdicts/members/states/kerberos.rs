//! States of the KDC, the keytabs, the JAAS files and `krb5.conf`.

use std::fs;
use std::time::Duration;

use super::{corrupt, edit, put_back};
use crate::members::lab::{LEADER, Lab, SUBJECT, VOTERS};
use crate::members::question::Question::{CanRejoin, DoctorClient, DoctorJaas, DoctorKeytab};
use crate::members::question::{KDC, LOGINS, NEXT_START, OTHER_KEYTABS};
use crate::members::state::{State, fault, healthy};
use crate::support::ports;
use crate::support::secrets::install;
use crate::support::wait::eventually;

const CLIENTS_ONLY: &str =
    "quorum.auth.enableSasl=false\nquorum.auth.learnerRequireSasl=false\nquorum.auth.serverRequireSasl=false";

pub fn rows() -> Vec<State> {
    let all = [of_healthy_realms(), of_keys(), of_the_kdc(), of_krb5_conf()].into_iter().flatten();
    all.map(|row| row.asking(&[DoctorKeytab, DoctorJaas, DoctorClient])).collect()
}

fn of_healthy_realms() -> Vec<State> {
    vec![
        healthy("nothing unusual", |_| ()).asking(&[CanRejoin]).short(),
        healthy("Kerberos only for clients", |_| ()).settings(CLIENTS_ONLY).asking(&[CanRejoin]),
        healthy("a keytab with old and new keys", |lab| {
            lab.group.site.rotate_keytab(&lab.member(SUBJECT).host).unwrap()
        }),
        healthy("the first of two KDCs is down", |lab| {
            edit_krb5_conf(lab, "    kdc =", &format!("    kdc = 127.0.0.1:{}\n    kdc =", ports::free()));
        }),
        healthy("krb5.conf permits only the KDC's first type", |lab| permit(lab, "aes256-cts")),
    ]
}

fn of_keys() -> Vec<State> {
    vec![
        fault("an outdated keytab", |lab| change_keys(lab, SUBJECT), |lab| export(lab, SUBJECT))
            .reports("keytab_outdated")
            .asking(&[CanRejoin])
            .unknown(&[KDC])
            .short(),
        fault(
            "an outdated keytab that only a restart replaces",
            |lab| change_keys(lab, SUBJECT),
            restart_with_new_keytab,
        )
        .settings("sessionRequireClientSASLAuth=false")
        .reports("keytab_outdated")
        .unknown(&[KDC]),
        fault("the leader's keytab is outdated", |lab| change_keys(lab, LEADER), |lab| export(lab, LEADER))
            .settings("sessionRequireClientSASLAuth=false")
            .reported_by(LEADER, "keytab_outdated")
            .unknown(&[KDC])
            .unknown(&OTHER_KEYTABS),
        fault(
            "an outdated keytab that only clients need",
            |lab| change_keys(lab, SUBJECT),
            |lab| export(lab, SUBJECT),
        )
        .settings(CLIENTS_ONLY)
        .unknown(&[LOGINS]),
        fault("a start with an outdated keytab", start_with_old_keys, |lab| export(lab, SUBJECT))
            .reports("keytab_outdated")
            .reports("peer_tickets_missing")
            .unknown(&[KDC, NEXT_START]),
        fault("a corrupt keytab", |lab| corrupt(&lab.keytab(SUBJECT)), |lab| put_back(&lab.keytab(SUBJECT)))
            .reports("keytab_rejected")
            .asking(&[CanRejoin]),
        fault("a corrupt JAAS file", |lab| corrupt(&lab.jaas(SUBJECT)), |lab| put_back(&lab.jaas(SUBJECT)))
            .reports("startup_file_unusable")
            .asking(&[CanRejoin]),
    ]
}

fn of_the_kdc() -> Vec<State> {
    vec![
        fault("the KDC has just gone down", stop_kdc, start_kdc)
            .unknown(&[LOGINS, KDC])
            .asking(&[CanRejoin])
            .short(),
        fault("the KDC is down at a renewal", stop_kdc, start_kdc)
            .before_start(|lab| modify(lab, SUBJECT, "modprinc -maxlife 60sec"))
            .reports("peer_tickets_failing")
            .unknown(&[KDC]),
        fault(
            "an expired account",
            |lab| modify(lab, SUBJECT, "modprinc -expire 2020-01-01"),
            |lab| modify(lab, SUBJECT, "modprinc -expire never"),
        )
        .unknown(&[LOGINS, NEXT_START, KDC]),
        fault(
            "only the other members require pre-authentication",
            |lab| require_preauth(lab, &[1, 3]),
            |lab| require_preauth(lab, &VOTERS),
        )
        .unknown(&[NEXT_START, KDC])
        .asking(&[CanRejoin]),
    ]
}

fn of_krb5_conf() -> Vec<State> {
    let break_syntax = |lab: &mut Lab| edit_krb5_conf(lab, "[realms]", "[realms");
    vec![
        fault("a syntax error in krb5.conf", break_syntax, restore_krb5_conf)
            .reports("krb5_conf_rejected")
            .unknown(&[KDC]),
        fault("krb5.conf lists no KDC that answers", move_kdc_to_closed_port, restore_krb5_conf)
            .reports("krb5_conf_rejected")
            .unknown(&[KDC]),
        fault("krb5.conf maps the members to another realm", map_to_other_realm, restore_krb5_conf)
            .reports("restart_pending")
            .unknown(&[NEXT_START, KDC])
            .short(),
        fault(
            "krb5.conf permits none of the KDC's types",
            |lab| permit(lab, "camellia256-cts"),
            restore_krb5_conf,
        )
        .unknown(&[NEXT_START, KDC]),
        fault("krb5.conf forbids the type of the tickets", start_with_aes128, restart_with_all_types)
            .settings(CLIENTS_ONLY)
            .unknown(&[LOGINS])
            .short(),
    ]
}

fn principals(lab: &Lab, id: u64) -> [String; 2] {
    ["zkquorum", "zookeeper"].map(|service| format!("{service}/{}", lab.member(id).host))
}

fn modify(lab: &Lab, id: u64, command: &str) {
    for principal in principals(lab, id) {
        lab.realm().kadmin(&format!("{command} {principal}")).unwrap();
    }
}

fn require_preauth(lab: &Lab, ids: &[u64]) {
    for id in ids {
        lab.realm().kadmin(&format!("modprinc +requires_preauth {}", principals(lab, *id)[0])).unwrap();
    }
}

/// Replaces the keys at the KDC only. The member learns of that from a client's new ticket.
fn change_keys(lab: &Lab, id: u64) {
    modify(lab, id, "cpw -randkey");
    eventually("a refused ticket", || {
        !lab.accepts_client(id, Duration::ZERO) && lab.member(id).log().contains("KRB_NO_KEY")
    });
}

fn start_with_old_keys(lab: &mut Lab) {
    lab.stop(SUBJECT);
    modify(lab, SUBJECT, "cpw -randkey");
    lab.launch(SUBJECT);
}

fn install_keytab(lab: &Lab, id: u64) {
    let keytab = lab.realm().keytab(&principals(lab, id).each_ref().map(String::as_str)).unwrap();
    install(&lab.keytab(id), fs::read(keytab).unwrap());
}

fn export(lab: &Lab, id: u64) {
    install_keytab(lab, id);
    let answer = lab.reload(id);
    assert!(answer.is_success, "{}", answer.text);
}

/// This is how systemd replaces a credential.
fn restart_with_new_keytab(lab: &mut Lab) {
    lab.stop(SUBJECT);
    install_keytab(lab, SUBJECT);
    lab.launch(SUBJECT);
}

fn stop_kdc(lab: &mut Lab) {
    lab.group.site.realm_mut().unwrap().kdc_stop();
}

fn start_kdc(lab: &mut Lab) {
    lab.group.site.realm_mut().unwrap().kdc_start().unwrap();
    lab.reload(SUBJECT);
}

fn edit_krb5_conf(lab: &Lab, from: &str, to: &str) {
    edit(&lab.file(SUBJECT, "krb5.conf"), |text| text.replace(from, to));
    lab.reload(SUBJECT);
}

fn restore_krb5_conf(lab: &mut Lab) {
    put_back(&lab.file(SUBJECT, "krb5.conf"));
    lab.reload(SUBJECT);
}

/// A server notices this without a reload.
fn move_kdc_to_closed_port(lab: &mut Lab) {
    let closed = format!("    kdc = 127.0.0.1:{}\n#", ports::free());
    edit(&lab.file(SUBJECT, "krb5.conf"), |text| text.replace("    kdc =", &closed));
}

fn map_to_other_realm(lab: &mut Lab) {
    edit_krb5_conf(lab, "127.0.0.1 = ZK.TEST", "127.0.0.1 = CORP.TEST\n  127.0.0.3 = CORP.TEST");
}

fn permit(lab: &Lab, types: &str) {
    edit_krb5_conf(lab, "[realms]", &format!("  permitted_enctypes = {types}\n[realms]"));
}

fn start_with_aes128(lab: &mut Lab) {
    permit(lab, "aes128-cts");
    lab.restart(SUBJECT);
}

fn restart_with_all_types(lab: &mut Lab) {
    restore_krb5_conf(lab);
    lab.restart(SUBJECT);
}
