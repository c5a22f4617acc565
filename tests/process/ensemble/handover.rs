//! The leadership goes to another member: by `oxkeeper transfer`, and by SIGTERM.

use std::time::Duration;

use super::{LoadedGroup, plan, rounds, turn};
use crate::harness::site::available;
use crate::harness::{Group, Plan};
use crate::need;
use crate::support::{ox, process};

/// `oxkeeper transfer` on the machine of a member: its exit code and what it printed.
pub(super) fn transfer(group: &mut Group, of: u64, to: Option<u64>) -> (Option<i32>, String) {
    let socket = group.member(of).home().join("rescue.sock").display().to_string();
    let to = to.map(|id| id.to_string());
    let mut words = vec!["transfer", "--socket", &socket];
    words.extend(to.iter().flat_map(|to| ["--to", to]));
    let (status, said) = process::run(ox::command(&words), None, Duration::from_secs(60)).expect("it ends");
    (status.code(), said)
}

#[test]
fn ensemble_the_leadership_goes_where_it_is_sent_and_no_session_ends() {
    let _turn = turn();
    need!("ensemble: Kerberos", available());
    let lines = vec!["rescue.socket={home}/rescue.sock".to_owned()];
    let mut loaded = LoadedGroup::start(&Plan { lines, ..plan() }).unwrap_or_else(|why| panic!("{why}"));
    for _ in 0..rounds(1, 10) {
        let (leader, follower) = (loaded.leader(), loaded.follower());
        let (code, said) = transfer(&mut loaded.group, follower, None);
        assert_eq!((code, said.contains("does not lead")), (Some(1), true), "{said}");
        let (code, said) = transfer(&mut loaded.group, leader, Some(9));
        assert_eq!((code, said.contains("no follower with a vote")), (Some(1), true), "{said}");
        loaded.progress();
        loaded.now(format!("transfer from {leader} to {follower}"));
        let (code, said) = transfer(&mut loaded.group, leader, Some(follower));
        // The election that follows decides: on a busy machine the third member or the old leader may win it.
        let expected = i32::from(said.contains("was elected again"));
        assert_eq!(code, Some(expected), "{said}\n{}", loaded.group.logs());
        loaded.progress();
        let leads = loaded.leader();
        println!("{leader} handed over to {follower}: {leads} leads");
        loaded.group.wait_all().unwrap_or_else(|why| panic!("{why}"));
        loaded.progress();
    }
    // Whoever is told to end hands over by itself.
    let leader = loaded.leader();
    loaded.now(format!("SIGTERM of leader {leader}"));
    let before = loaded.group.member(leader).log().len();
    let status = loaded.group.member(leader).stop();
    let log = loaded.group.member(leader).log();
    assert_eq!(status.and_then(|s| s.code()), Some(0), "{log}");
    let log = log.get(before..).unwrap_or_default();
    assert!(log.contains("the leadership was handed over to"), "{log}");
    loaded.progress();
    loaded.join(leader);
    loaded.progress();
    loaded.finish(0);
}
