//! Tests Kerberos authentication between the members of an ensemble, with machine accounts, with rotated
//! keys, and while the KDC is down.

use std::thread::sleep;
use std::time::Duration;

use crate::need;
use crate::support::Kind;
use crate::support::active_directory::join;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::history::now;
use crate::support::ensemble::load::{Load, LoadDriver, LoadSpec};
use crate::support::ensemble::member::Member;
use crate::support::ensemble::site::available;
use crate::support::ensemble::{Group, Plan, Security};
use crate::support::kdc::Realm;
use crate::support::platform::give_to_server;
use crate::support::wait;
use crate::support::wait::eventually;

/// Waits until a write that was issued after this call is acknowledged.
fn wait_for_progress(group: &Group, load: &Load) {
    let from = now();
    assert!(
        wait::within(SETTLE, || load.so_far().gap_after(from).is_some()),
        "no write is acknowledged any more:\n{}",
        group.logs()
    );
}

#[test]
fn members_with_machine_accounts_keep_serving_after_the_leader_is_killed() {
    need!("an ensemble of machine accounts", available());
    let mut group = Group::new(&kerberized()).expect("members");
    let realm = group.site.realm().expect("a realm");
    for member in &group.members {
        let services = ["host", "zookeeper", "zkquorum"].map(|service| format!("{service}/{}", member.host));
        let keytab = group.site.host_keytab(&member.host);
        std::fs::remove_file(&keytab).expect("the keytab of single accounts");
        let services = services.each_ref().map(String::as_str);
        join(realm, &format!("ZK{}$", member.id), &services, &keytab).expect("a machine account");
    }
    for id in group.ids() {
        group.launch(id).expect("a process");
    }
    group.wait_all().unwrap_or_else(|why| panic!("{why}"));
    let shape = LoadSpec { clients: 2, session: Duration::from_secs(60), ..LoadSpec::default() };
    let load = group.load(LoadDriver::Rust, &shape).expect("a load");
    wait_for_progress(&group, &load);
    let leader = group.leader(SETTLE).unwrap_or_else(|why| panic!("{why}"));
    group.member(leader).kill();
    let killed = now();
    wait_for_progress(&group, &load);
    let next = group.leader(SETTLE).unwrap_or_else(|why| panic!("{why}"));
    assert_ne!(next, leader);
    group.join(leader).unwrap_or_else(|why| panic!("{why}"));
    wait_for_progress(&group, &load);
    let history = load.stop().unwrap_or_else(|why| panic!("{why}\n{}", group.logs()));
    let (faults, _) = group.finish(&history).unwrap_or_else(|why| panic!("{why}"));
    assert!(faults.is_empty(), "{}\n{}", faults.join("\n"), group.logs());
    let tickets = group.site.realm().expect("a realm").kdc_log().matches("for zkquorum/127.0.0.").count();
    println!(
        "{} writes, none lost; next one {:.0} ms after the end of leader {leader}; {tickets} tickets between members",
        history.acknowledged(),
        history.gap_after(killed).unwrap_or(f64::NAN)
    );
    assert!(tickets >= 3, "members log in to each other");
}

fn kerberized() -> Plan {
    Plan { own_addresses: true, ..Plan::of(&[Kind::Oxkeeper; 3]).secured(Security::KERBEROS) }
}

/// Gives every member a keytab with a new key alone, and waits until it has discarded the old one.
///
/// A member requests new tickets for the others when its own key has changed. The keys therefore change one after
/// another, which leaves each member with outdated tickets for those with higher ids.
fn replace_quorum_keys(group: &Group) {
    let realm = group.site.realm().expect("a realm");
    let is_confirmation = |line: &&str| line.contains("the KDC confirmed") && line.contains("zkquorum");
    let confirmations = |member: &Member| member.log().lines().filter(is_confirmation).count();
    for member in &group.members {
        let before = confirmations(member);
        realm.bump_key(&format!("zkquorum/{}", member.host)).expect("a new key");
        group.site.issue_keytab(&member.host).expect("a keytab with the new key alone");
        give_to_server(&group.site.host_keytab(&member.host));
        eventually("the old keys are discarded", || confirmations(member) > before);
    }
}

#[test]
fn members_elect_a_leader_after_their_keytabs_have_lost_the_old_keys() {
    need!("an ensemble with Kerberos", available());
    // The election connections are authenticated once the group has started, so the members hold tickets for each other.
    let mut group = Group::start(&kerberized()).unwrap_or_else(|why| panic!("{why}"));
    // A member that happens to reach the dying leader renews its tickets, and then has no outdated one to offer.
    for _ in 0..5 {
        replace_quorum_keys(&group);
        for _ in 0..2 {
            let leader = group.leader(SETTLE).unwrap_or_else(|why| panic!("{why}"));
            group.member(leader).kill();
            group.wait_all().unwrap_or_else(|why| panic!("{why}"));
            group.join(leader).unwrap_or_else(|why| panic!("{why}"));
        }
        if group.members.iter().any(|member| member.log().contains("KRB_")) {
            return;
        }
    }
    panic!("no member offered an outdated ticket:\n{}", group.logs());
}

#[test]
fn a_member_that_starts_while_the_kdc_is_down_joins_when_it_is_back() {
    need!("an ensemble with Kerberos", available());
    let mut group = Group::start(&kerberized()).unwrap_or_else(|why| panic!("{why}"));
    let follower = group.follower().unwrap_or_else(|why| panic!("{why}"));
    group.member(follower).kill();
    group.site.realm_mut().expect("a realm").kdc_stop();
    let logged_before = group.member(follower).log().matches("KDC").count();
    group.launch(follower).expect("a process");
    assert!(
        wait::within(SETTLE, || group.member(follower).log().matches("KDC").count() > logged_before),
        "the member does not name the cause:\n{}",
        group.logs()
    );
    assert!(group.member(follower).is_running());
    assert_eq!(group.member(follower).mode(), None);
    group.leader(SETTLE).expect("the other members keep serving");

    group.site.realm_mut().expect("a realm").kdc_start().expect("the KDC");
    group.wait_all().unwrap_or_else(|why| panic!("{why}"));
}

#[test]
fn members_that_are_older_than_their_first_tickets_elect_a_leader_without_the_kdc() {
    const TICKET_LIFE_S: u64 = 12;
    need!("an ensemble with Kerberos", available());
    let mut group = Group::new(&kerberized()).expect("members");
    let realm = group.site.realm().expect("a realm");
    for member in &group.members {
        realm
            .kadmin(&format!("modprinc -maxlife {TICKET_LIFE_S}s zkquorum/{}", member.host))
            .expect("a short life");
    }
    for id in group.ids() {
        group.launch(id).expect("a process");
    }
    group.wait_all().unwrap_or_else(|why| panic!("{why}"));
    sleep(Duration::from_secs(TICKET_LIFE_S + 1));
    group.site.realm_mut().expect("a realm").kdc_stop();
    let leader = group.leader(SETTLE).unwrap_or_else(|why| panic!("{why}"));
    group.member(leader).kill();
    group.wait_all().unwrap_or_else(|why| panic!("{why}"));
}

#[test]
fn members_elect_a_leader_after_their_keytabs_got_wrong_keys() {
    need!("an ensemble with Kerberos", available());
    let mut group = Group::start(&kerberized()).unwrap_or_else(|why| panic!("{why}"));
    let namesake = Realm::start(group.site.realm().expect("a realm").name()).expect("another KDC");
    for member in &group.members {
        let names = ["zkquorum", "zookeeper"].map(|service| format!("{service}/{}", member.host));
        let wrong = namesake.keytab(&names.each_ref().map(String::as_str)).expect("a keytab");
        std::fs::write(group.site.host_keytab(&member.host), std::fs::read(wrong).unwrap()).unwrap();
        eventually("a report", || member.ask("hlth").is_ok_and(|list| list.contains("keytab_rejected")));
    }
    let leader = group.leader(SETTLE).expect("a leader");
    group.member(leader).kill();
    assert_ne!(group.leader(SETTLE).expect("a successor"), leader);
}
