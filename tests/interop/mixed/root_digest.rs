//! A ZooKeeper leader records a wrong digest when a write to `/` and the creation of a top-level znode are
//! pending at the same time. This test checks that an Oxkeeper follower tolerates that. It puts both
//! operations in one multi, so that it does not depend on a race.

use oxkeeper_core::proto::OpCode;

use super::session::Session;
use super::workload::{OK, PERSISTENT, create, multi, set};
use crate::need;
use crate::support::ensemble::history::History;
use crate::support::ensemble::{Group, Plan, state};
use crate::support::size::is_full;
use crate::support::turns::run_beside_others;
use crate::support::{Kind, fourlw, java};

fn mismatches(group: &mut Group, id: u64) -> Result<u64, String> {
    let metrics = group.member(id).ask("mntr")?;
    let count = fourlw::value(&metrics, "zk_digest_mismatches_count").and_then(|count| count.parse().ok());
    count.ok_or_else(|| format!("server {id} reports no count of mismatches"))
}

fn run(leader: Kind) -> Result<(), String> {
    let mut plan = Plan::of(&[Kind::Oxkeeper, leader, leader]);
    plan.lines.push("preAllocSize=1024".to_owned());
    let mut group = Group::start_led_by(&plan, leader)?;
    let mut session = Session::open(&group.member(1).address(), 0)?;
    let parts = [(OpCode::SetData, set("/", -1)), (OpCode::Create, create("/top", PERSISTENT))];
    session.send_record(OpCode::Multi, &multi(&parts), OK)?;
    for _ in 0..10 {
        session.send(OpCode::SetData, &set("/top", -1), OK)?;
    }
    // This session does not reconnect, so it fails if the member resynchronizes.
    session.drain().map_err(|why| format!("{why}\n{}", group.logs()))?;
    group.wait_in_sync()?;
    assert!(mismatches(&mut group, 2)? > 0, "{leader:?} recorded no wrong digest");
    assert_eq!(mismatches(&mut group, 1)?, 0);
    assert!(group.member(1).log().contains("ignoring a wrong digest"), "{}", group.logs());
    // `finish` replays the logs of all members, including the wrong digests. The states must still be equal.
    let (mut faults, _) = group.finish(&History::default())?;
    faults.retain(|fault| !state::is_logged_digest(fault));
    assert_eq!(faults, Vec::<String>::new());
    Ok(())
}

#[test]
fn a_follower_keeps_serving_when_a_java_leader_miscalculates_a_digest() {
    let _turn = run_beside_others();
    let leaders = if is_full() { &[Kind::Java396, Kind::Java364][..] } else { &[Kind::Java396] };
    for leader in leaders {
        need!("mixed: a wrong digest", java::classpath(*leader));
        run(*leader).unwrap_or_else(|why| panic!("{leader:?}: {why}"));
    }
}
