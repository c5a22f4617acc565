//! A session with many ephemerals expires in several steps under our leader, and Java's followers end with the same tree.

use std::time::{Duration, Instant};

use oxkeeper::client::{Blocking, ClientConfig};
use oxkeeper::limits::PARTS_AT_ONCE;
use oxkeeper::types::{Acl, CreateMode};

use crate::harness::group::SETTLE;
use crate::harness::history::History;
use crate::harness::{Group, Plan};
use crate::need;
use crate::support::{Kind, fourlw, java};

#[test]
fn mixed_javas_follower_takes_the_end_of_a_large_session() {
    let _turn = super::turn();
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
    let before = group.wait_level().unwrap_or_else(|why| panic!("{why}"));
    // Its client knows no other server.
    group.member(2).kill();
    let deadline = Instant::now() + SETTLE;
    while fourlw::value(&group.member(1).ask("mntr").unwrap_or_default(), "zk_global_sessions") != Some("0") {
        assert!(Instant::now() < deadline, "the session stays:\n{}", group.logs());
        std::thread::sleep(Duration::from_millis(100));
    }
    assert_eq!(group.wait_level(), Ok(before + 1), "the close is one transaction");
    assert_eq!(
        fourlw::value(&group.member(1).ask("mntr").expect("an answer"), "zk_ephemerals_count"),
        Some("0")
    );
    let (faults, _) = group.finish(&History::default()).unwrap_or_else(|why| panic!("{why}"));
    assert_eq!(faults, Vec::<String>::new());
}
