//! An Oxkeeper leader expires a session with many ephemerals in several steps. This test checks that a
//! ZooKeeper follower ends up with the same tree.

use std::time::Duration;

use oxkeeper::client::{Blocking, ClientConfig};
use oxkeeper_core::limits::PARTS_AT_ONCE;
use oxkeeper_core::types::{Acl, CreateMode};

use crate::need;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::history::History;
use crate::support::ensemble::{Group, Plan};
use crate::support::turns::run_beside_others;
use crate::support::{Kind, fourlw, java, wait};

#[test]
fn a_java_follower_applies_the_expiry_of_a_large_session() {
    let _turn = run_beside_others();
    need!("mixed: a large session", java::java(Kind::Java396));
    let plan = Plan::of(&[Kind::Java396, Kind::Oxkeeper, Kind::Oxkeeper]);
    let mut group = Group::start_led_by(&plan, Kind::Oxkeeper).unwrap_or_else(|why| panic!("{why}"));
    let config =
        ClientConfig::new(&group.member(2).address()).expect("an address").timeout(Duration::from_secs(4));
    let (session, _) = Blocking::connect(config).expect("a session");
    for n in 0..=PARTS_AT_ONCE {
        session
            .wait(session.client().create(&format!("/e{n}"), None, &[Acl::open()], CreateMode::Ephemeral))
            .expect("created");
    }
    let before = group.wait_in_sync().unwrap_or_else(|why| panic!("{why}"));
    // The client knows no other server, so killing this one makes the session expire.
    group.member(2).kill();
    assert!(
        wait::within(SETTLE, || fourlw::value(
            &group.member(1).ask("mntr").unwrap_or_default(),
            "zk_global_sessions"
        ) == Some("0")),
        "the session has not expired:\n{}",
        group.logs()
    );
    assert_eq!(group.wait_in_sync(), Ok(before + 1), "the close is one transaction");
    assert_eq!(
        fourlw::value(&group.member(1).ask("mntr").expect("an answer"), "zk_ephemerals_count"),
        Some("0")
    );
    let (faults, _) = group.finish(&History::default()).unwrap_or_else(|why| panic!("{why}"));
    assert_eq!(faults, Vec::<String>::new());
}
