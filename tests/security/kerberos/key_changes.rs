//! Tests members that share one account, as on MRS, while their keytab and the KDC disagree.

use std::fs;
use std::thread::sleep;
use std::time::Duration;

use rustix::process::Signal;

use crate::need;
use crate::support::Kind;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::site::{REALM, available};
use crate::support::ensemble::{Group, Plan, Security};
use crate::support::kdc::Realm;
use crate::support::platform::give_to_server;
use crate::support::wait::eventually;

const HOST: &str = "localhost";
const ACCOUNT: &str = "zkquorum/localhost";

/// Prepares three members whose account has these `modprinc` options.
fn members(options: &str) -> Group {
    let group = Group::new(&Plan::of(&[Kind::Oxkeeper; 3]).secured(Security::KERBEROS)).expect("members");
    realm(&group).kadmin("addpol -maxfailure 5 -lockoutduration 30min site").unwrap();
    realm(&group).kadmin(&format!("modprinc -policy site {options} {ACCOUNT}")).unwrap();
    group
}

fn realm(group: &Group) -> &Realm {
    group.site.realm().expect("a realm")
}

fn launch_all(group: &mut Group) {
    for id in group.ids() {
        group.launch(id).expect("a process");
    }
}

fn failures(group: &Group) -> usize {
    realm(group).kdc_log().matches("PREAUTH_FAILED").count()
}

fn all_report(group: &Group, kind: &str, is_present: bool) {
    for member in &group.members {
        eventually(kind, || member.ask("hlth").is_ok_and(|list| list.contains(kind) == is_present));
    }
}

fn export_keytab(group: &Group) {
    group.site.issue_keytab(HOST).expect("a keytab");
    give_to_server(&group.site.host_keytab(HOST));
}

/// Installs a key that the KDC lacks, and returns the `kadmin` query that gives it to the KDC.
fn install_future_key(group: &Group) -> String {
    let change = format!("cpw -pw rotated-password {ACCOUNT}");
    let primary = Realm::start(REALM).expect("another KDC");
    primary.principals(&[ACCOUNT]).unwrap();
    primary.kadmin(&change).unwrap();
    fs::write(group.site.host_keytab(HOST), fs::read(primary.keytab(&[ACCOUNT]).unwrap()).unwrap()).unwrap();
    change
}

#[test]
fn a_stale_keytab_costs_one_failure_for_each_start() {
    need!("a stale keytab", available());
    let mut group = members("+requires_preauth");
    realm(&group).bump_key(ACCOUNT).unwrap();
    realm(&group).kadmin("modpol -maxfailure 10 site").unwrap();
    for starts in 1..=2 {
        group.members.iter_mut().for_each(|member| member.kill());
        launch_all(&mut group);
        all_report(&group, "keytab_outdated", true);
        sleep(Duration::from_secs(2));
        assert_eq!(failures(&group), 3 * starts, "{}", group.logs());
    }
    export_keytab(&group);
    group.wait_all().unwrap_or_else(|why| panic!("{why}"));
    all_report(&group, "keytab_", false);
    all_report(&group, "peer_tickets_", false);
}

#[test]
fn members_keep_their_working_tickets_after_a_key_change_at_the_kdc() {
    need!("a key change at the KDC", available());
    let mut group = members("+requires_preauth -maxlife 40s");
    launch_all(&mut group);
    group.wait_all().unwrap_or_else(|why| panic!("{why}"));
    realm(&group).bump_key(ACCOUNT).unwrap();
    // The members notice the change when they obtain their next tickets.
    all_report(&group, "keytab_outdated", true);
    sleep(Duration::from_secs(1));
    let leader = group.leader(SETTLE).expect("a leader");
    group.member(leader).kill();
    group.wait_all().unwrap_or_else(|why| panic!("{why}"));
    assert_eq!(failures(&group), 0);
}

#[test]
fn running_members_wait_for_a_lagging_kdc_without_a_failure() {
    need!("a lagging KDC", available());
    let mut group = members("+requires_preauth");
    launch_all(&mut group);
    group.wait_all().unwrap_or_else(|why| panic!("{why}"));
    let change = install_future_key(&group);
    for member in &group.members {
        eventually("a rejection", || member.log().contains("the KDC rejects the changed keytab"));
    }
    realm(&group).kadmin(&change).unwrap();
    all_report(&group, "keytab_rejected", false);
    assert_eq!(failures(&group), 0);
}

#[test]
fn members_do_not_pause_if_the_kdc_cannot_count_their_failures() {
    need!("a lagging KDC", available());
    let mut group = members("-requires_preauth");
    let change = install_future_key(&group);
    launch_all(&mut group);
    all_report(&group, "keytab_outdated", true);
    realm(&group).kadmin(&change).unwrap();
    group.wait_all().unwrap_or_else(|why| panic!("{why}"));
}

#[test]
fn a_reload_or_a_restart_ends_the_wait_for_a_rejected_key() {
    need!("a lagging KDC", available());
    let mut group = members("+requires_preauth");
    let change = install_future_key(&group);
    launch_all(&mut group);
    all_report(&group, "peer_tickets_missing", true);
    realm(&group).kadmin(&change).unwrap();
    sleep(Duration::from_secs(3));
    all_report(&group, "peer_tickets_missing", true);
    group.member(1).signal(Signal::HUP);
    group.member(2).signal(Signal::HUP);
    group.member(3).kill();
    // Release 0.3.0 may have left this file behind.
    let since = oxkeeper::os::clock::wall_ms() / 1000;
    let leftover =
        format!(r#"{{"{ACCOUNT}@{REALM}":{{"failures":1,"since":{since},"keys":[[1,"rejected"]]}}}}"#);
    fs::write(group.member(3).data_dir().join("krb5.rejected"), leftover).unwrap();
    group.launch(3).expect("a process");
    group.wait_all().unwrap_or_else(|why| panic!("{why}"));
    all_report(&group, "peer_tickets_", false);
    assert_eq!(failures(&group), 3);
}

#[test]
fn members_that_live_on_renewals_report_it_and_present_no_outdated_key() {
    need!("renewed tickets", available());
    let mut group = members("+requires_preauth -maxlife 12s -maxrenewlife 1h");
    launch_all(&mut group);
    group.wait_all().unwrap_or_else(|why| panic!("{why}"));
    realm(&group).bump_key(ACCOUNT).unwrap();
    all_report(&group, "peer_tickets_failing", true);
    sleep(Duration::from_secs(15));
    assert_eq!(failures(&group), 0);
    export_keytab(&group);
    all_report(&group, "peer_tickets_", false);
}

#[test]
fn an_expired_password_is_reported_until_it_is_valid_again() {
    need!("an expired password", available());
    let mut group = members("+requires_preauth -maxlife 12s -maxrenewlife 0");
    launch_all(&mut group);
    group.wait_all().unwrap_or_else(|why| panic!("{why}"));
    all_report(&group, "peer_tickets_", false);
    realm(&group).kadmin(&format!("modprinc -pwexpire yesterday {ACCOUNT}")).unwrap();
    all_report(&group, "peer_tickets_failing", true);
    all_report(&group, "peer_tickets_missing", true);
    realm(&group).kadmin(&format!("modprinc -pwexpire never {ACCOUNT}")).unwrap();
    all_report(&group, "peer_tickets_", false);
}
