//! Checks that elections do not depend on name resolution.

use crate::need;
use crate::support::Kind;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::{Group, Plan};
use crate::support::wait;

#[test]
fn members_elect_a_leader_after_their_names_have_stopped_resolving() {
    let plan = Plan { in_namespaces: true, ..Plan::of(&[Kind::Oxkeeper; 3]) };
    let mut group = need!("an election without DNS", Group::new(&plan));
    let mut hosts = Vec::new();
    for id in group.ids() {
        hosts.push((group.network().namespace(id).address, format!("zk{id}")));
        group.member(id).host = format!("zk{id}");
    }
    for id in group.ids() {
        group.network().set_hosts(id, &hosts).expect("a hosts file");
        group.launch(id).expect("a process");
    }
    group.wait_all().unwrap_or_else(|why| panic!("{why}"));
    for id in group.ids() {
        group.network().set_hosts(id, &[]).expect("a hosts file");
    }
    let leader = group.leader(SETTLE).unwrap_or_else(|why| panic!("{why}"));
    group.member(leader).kill();
    group.leader(SETTLE).unwrap_or_else(|why| panic!("{why}"));
    group.wait_all().unwrap_or_else(|why| panic!("{why}"));

    // The survivors lose their quorum while one of them is down, so the other has to bind its quorum port
    // again when it wins the next election.
    let follower = group.follower().unwrap_or_else(|why| panic!("{why}"));
    group.member(follower).kill();
    let survivor =
        group.ids().into_iter().find(|id| ![leader, follower].contains(id)).expect("a third member");
    assert!(
        wait::within(SETTLE, || group.member(survivor).mode().is_none()),
        "a leader without followers keeps its role"
    );
    group.network().set_hosts(leader, &hosts).expect("a hosts file");
    group.join(leader).unwrap_or_else(|why| panic!("{why}"));
    assert_eq!(group.leader(SETTLE), Ok(survivor));
}
