//! Tests members that share one account, as on MRS, while their keytab and the KDC disagree.

use std::fs;
use std::thread::sleep;
use std::time::Duration;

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
fn a_stale_keytab_costs_one_failure_for_each_member_across_restarts() {
    need!("a stale keytab", available());
    let mut group = members("+requires_preauth");
    realm(&group).bump_key(ACCOUNT).unwrap();
    for _ in 0..2 {
        group.members.iter_mut().for_each(|member| member.kill());
        launch_all(&mut group);
        all_report(&group, "keytab_outdated", true);
        sleep(Duration::from_secs(2));
        assert_eq!(failures(&group), 3, "{}", group.logs());
    }
    export_keytab(&group);
    group.wait_all().unwrap_or_else(|why| panic!("{why}"));
    all_report(&group, "keytab_", false);
    assert!(group.members.iter().all(|member| !member.data_dir().join("krb5.rejected").exists()));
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
fn members_try_a_rejected_key_again_after_the_pause() {
    need!("a lagging KDC", available());
    let mut group = members("+requires_preauth");
    let change = install_future_key(&group);
    launch_all(&mut group);
    all_report(&group, "keytab_outdated", true);
    realm(&group).kadmin(&change).unwrap();
    // Backdate the failures, so that the pause of 31 minutes ends a few seconds after the restart.
    for member in &mut group.members {
        member.kill();
        let file = member.data_dir().join("krb5.rejected");
        let mut saved: serde_json::Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
        saved[format!("{ACCOUNT}@{REALM}")]["since"] =
            (oxkeeper::os::clock::wall_ms() / 1000 - 31 * 60 + 5).into();
        fs::write(file, saved.to_string()).unwrap();
    }
    launch_all(&mut group);
    group.wait_all().unwrap_or_else(|why| panic!("{why}"));
    assert_eq!(failures(&group), 3);
}
