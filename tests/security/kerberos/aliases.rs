//! Tests `kerberos.canonicalizeHostNames` with aliases and addresses in the server lines.

use crate::need;
use crate::support::Kind;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::site::{Site, available};
use crate::support::ensemble::{Group, Plan, Security};
use crate::support::wait::eventually;

#[test]
fn members_with_aliases_and_addresses_authenticate_before_during_and_after_a_dns_outage() {
    need!("an ensemble with Kerberos", available());
    let plan = Plan { in_namespaces: true, ..Plan::of(&[Kind::Oxkeeper; 3]) };
    let mut group = need!("an ensemble with aliases", Group::new(&plan));
    let names: Vec<String> = group.ids().iter().map(|id| format!("node{id}.test")).collect();
    group.site = Site::with_kdc_at(group.network().address(), Security::KERBEROS, &names).expect("a realm");
    group.lines.push("kerberos.canonicalizeHostNames=true".to_owned());
    // Members 1 and 2 keep their addresses in the server lines.
    group.member(3).host = "alias3".to_owned();
    let mut hosts = Vec::new();
    for (member, name) in group.members.iter().zip(&names) {
        hosts.push((group.network().namespace(member.id).address, format!("{name} alias{}", member.id)));
        std::fs::copy(group.site.host_jaas(name), group.site.host_jaas(&member.host)).expect("a JAAS file");
    }

    // Two members start during an outage, and have to learn each other's names later.
    for id in [1, 2] {
        group.network().set_hosts(id, &[]).expect("a hosts file");
        group.launch(id).expect("a process");
        assert!(group.member(id).check_output().contains("check reverse DNS"));
    }
    eventually("a failed attempt", || group.members[1].log().contains("cannot obtain a Kerberos ticket"));
    for id in group.ids() {
        group.network().set_hosts(id, &hosts).expect("a hosts file");
    }
    group.launch(3).expect("a process");
    assert!(!group.member(3).check_output().contains("quorum.auth: "), "{}", group.member(3).check_output());
    group.wait_all().unwrap_or_else(|why| panic!("{why}"));
    for member in &group.members[..2] {
        eventually("tickets", || member.log().contains("obtained Kerberos tickets for all members"));
    }

    let leader = group.leader(SETTLE).unwrap_or_else(|why| panic!("{why}"));
    for id in group.ids().into_iter().filter(|id| *id != leader) {
        group.network().set_hosts(id, &[]).expect("a hosts file");
    }
    group.member(leader).kill();
    group.wait_all().unwrap_or_else(|why| panic!("{why}"));
    group.join(leader).unwrap_or_else(|why| panic!("{why}"));
}
