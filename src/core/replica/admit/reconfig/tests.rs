//! Tests of how a `reconfig` request is checked and turned into the next configuration.

use super::*;
use crate::types::cpu_time::thread_cpu_time;

const ZXID: Zxid = Zxid::new(1, 9);

fn standing(members: &str) -> ReconfigState {
    let ensemble = Ensemble::parse(members, false).expect("a configuration");
    ReconfigState {
        me: ServerId(1),
        active: i64::try_from(ensemble.version).expect("a zxid"),
        last_seen: Arc::new(Quorum::new(&ensemble)),
        synced: [2, 3].map(ServerId).into(),
        standalone_enabled: true,
        multi_address: false,
    }
}

fn three_voters() -> ReconfigState {
    standing(
        "server.1=a:1:2:participant;5\nserver.2=b:1:2:participant;5\nserver.3=c:1:2:participant;5\n\
         version=100000000",
    )
}

fn incremental<'a>(joining: &'a str, leaving: &'a str) -> ReconfigRequest<'a> {
    let given = |text: &'a str| Some(text).filter(|t| !t.is_empty());
    ReconfigRequest { joining: given(joining), leaving: given(leaving), members: None, config_id: -1 }
}

fn members(text: &str) -> ReconfigRequest<'_> {
    ReconfigRequest { joining: None, leaving: None, members: Some(text), config_id: -1 }
}

fn next_config_text(standing: &ReconfigState, request: &ReconfigRequest<'_>) -> Result<String, Code> {
    next_config(standing, request, ZXID).map(|e| e.to_string().replace(":participant", ""))
}

#[test]
fn members_leave_first_and_join_afterwards() {
    let expected = "server.1=a:1:2;0.0.0.0:5\nserver.2=z:1:2;0.0.0.0:5\nserver.4=d:1:2:observer;0.0.0.0:6\n\
                    version=100000009";
    let request = incremental(" server.4 = d:1:2:observer;6 ,, 2=z:1:2;5", "3, 7");
    assert_eq!(next_config_text(&three_voters(), &request).as_deref(), Ok(expected));
}

#[test]
fn a_full_member_list_replaces_the_configuration() {
    let expected = "server.2=b:1:2\nserver.3=c:1:2\nversion=100000009";
    assert_eq!(
        next_config_text(&three_voters(), &members("server.2=b:1:2,server.3=c:1:2,version=7")).as_deref(),
        Ok(expected)
    );
    assert_eq!(
        next_config_text(&three_voters(), &members("server.2=b:1:2\nserver.3=c:1:2")).as_deref(),
        Ok(expected)
    );
}

#[test]
fn concurrent_and_stale_reconfigurations_are_refused() {
    let mut pending = three_voters();
    pending.active -= 1;
    assert_eq!(next_config_text(&pending, &incremental("", "3")), Err(Code::ReconfigInProgress));
    let from = |config_id| ReconfigRequest { config_id, ..incremental("", "3") };
    assert_eq!(next_config_text(&three_voters(), &from(0x1_0000_0001)), Err(Code::BadVersion));
    assert!(next_config_text(&three_voters(), &from(0x1_0000_0000)).is_ok());
}

#[test]
fn requests_that_java_refuses_are_refused_with_its_code() {
    let table = [
        (incremental("server.4=d:1:2", ""), Code::BadArguments),
        (incremental("server.4=d:1;5", ""), Code::BadArguments),
        (incremental("server.4", ""), Code::BadArguments),
        (incremental("server.4=d:1:2;5=x", ""), Code::BadArguments),
        (incremental("server.4=b:1:2;5", ""), Code::BadArguments),
        (incremental("server.4=d:1:2|e:1:2;5", ""), Code::BadArguments),
        (incremental("server.x=d:1:2;5", ""), Code::MarshallingError),
        (incremental("", "two"), Code::MarshallingError),
        (incremental("", "2,3"), Code::BadArguments),
        (members("server.1=a:1:2"), Code::BadArguments),
        (members("server.1=a:1:2,server.2=b:1:2:observer"), Code::MarshallingError),
        (members("server.1=a:1:2:observer"), Code::MarshallingError),
        (members("server.x=a:1:2"), Code::MarshallingError),
        (members("tickTime=1"), Code::BadArguments),
        (members(""), Code::BadArguments),
        (members("server.1=a:1:2,server.2=b:1:2,group.1=1"), Code::BadArguments),
    ];
    for (request, code) in table {
        let asked = format!("{:?} {:?} {:?}", request.joining, request.leaving, request.members);
        assert_eq!(next_config_text(&three_voters(), &request), Err(code), "{asked}");
    }
}

#[test]
fn an_ambiguous_line_cannot_be_added_but_can_stay_or_leave() {
    let all = r"server.1=a:1:2,server.2=b:1:2,server.3=c:1:2,server.4=d\\e:1:2";
    let joining = [r"server.4=d\e:1:2;5", "server.4=d\ne:1:2;5", r"server.3=c:1:2;d\e:5"];
    for request in joining.map(|line| incremental(line, "")).into_iter().chain([members(all)]) {
        assert_eq!(next_config_text(&three_voters(), &request), Err(Code::BadArguments));
    }
    let existing = standing(&all.replace(',', "\n"));
    for leaving in ["3", "4"] {
        assert!(next_config_text(&existing, &incremental("", leaving)).is_ok());
    }
}

#[test]
fn one_voter_is_enough_if_standalone_is_disabled() {
    let alone = ReconfigState { standalone_enabled: false, ..three_voters() };
    assert!(next_config_text(&alone, &incremental("", "2,3")).is_ok());
    assert_eq!(next_config_text(&alone, &incremental("", "1,2,3")), Err(Code::BadArguments));
}

#[test]
fn a_quorum_of_the_new_configuration_must_be_in_sync() {
    let join = |a: u64, b: u64| format!("server.{a}=x:1:2;5,server.{b}=y:1:2;5");
    let mut standing = three_voters();
    assert!(next_config_text(&standing, &incremental(&join(4, 5), "")).is_ok());
    standing.synced.remove(&ServerId(3));
    assert_eq!(next_config_text(&standing, &incremental(&join(4, 5), "")), Err(Code::NewConfigNoQuorum));
    standing.synced.insert(ServerId(4));
    assert!(next_config_text(&standing, &incremental(&join(4, 5), "")).is_ok());
    // The leader counts towards the quorum only if it is a voter in the new configuration.
    assert!(next_config_text(&standing, &incremental("server.4=x:1:2;5", "1,3")).is_ok());
    assert_eq!(
        next_config_text(&standing, &incremental("server.5=x:1:2;5", "1,3")),
        Err(Code::NewConfigNoQuorum)
    );
}

#[test]
fn loopback_and_wildcard_addresses_may_be_shared() {
    let local = standing("server.1=127.0.0.1:1:2;3\nserver.2=localhost:1:2;3\nserver.3=[::1]:1:2;3");
    assert!(next_config_text(&local, &incremental("server.4=127.0.0.1:1:2;0.0.0.0:3", "")).is_ok());
    // An existing member may be listed again with its own address.
    assert!(next_config_text(&three_voters(), &incremental("server.2=b:1:9;5", "")).is_ok());
    assert_eq!(
        next_config_text(&three_voters(), &incremental("server.4=B:7:1;5", "")),
        Err(Code::BadArguments)
    );
}

#[test]
fn a_long_list_of_joining_members_is_checked_quickly() {
    let server = |id: u64| format!("server.{id}=h{id}:1:2:observer;5");
    let full: Vec<String> = (4..=1000).map(server).collect();
    let full = standing(&format!("server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\n{}", full.join("\n")));
    let again: Vec<String> = (0..30_000).map(|n| server(4 + n % 900)).collect();
    let begun = thread_cpu_time();
    assert!(next_config_text(&full, &incremental(&again.join(","), "")).is_ok());
    let used = thread_cpu_time() - begun;
    assert!(used.as_secs() < 5, "{used:?}");
    assert_eq!(
        next_config_text(&full, &incremental(&format!("{},server.4=h5:1:2;5", again.join(",")), "")),
        Err(Code::BadArguments)
    );
}

#[test]
fn an_address_is_free_once_its_member_has_moved() {
    let moved = "server.2=z:1:2;5,server.4=b:1:2;5";
    assert!(next_config_text(&three_voters(), &incremental(moved, "")).is_ok());
    assert_eq!(
        next_config_text(&three_voters(), &incremental("server.2=z:1:2;5,server.4=z:1:2;5", "")),
        Err(Code::BadArguments)
    );
}

#[test]
fn a_configuration_with_groups_cannot_be_changed_incrementally() {
    let text = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\ngroup.1=1:2:3";
    let groups = standing(text);
    assert_eq!(next_config_text(&groups, &incremental("", "3")), Err(Code::BadArguments));
    assert!(next_config_text(&groups, &members(&text.replace('\n', ","))).is_ok());
}

#[test]
fn a_tls_address_can_move_or_come_with_a_new_member_but_not_be_introduced() {
    let ensemble = |lines: &[&str]| Ensemble {
        members: (1..)
            .zip(lines.iter().map(|ports| parse_member(&format!("h:1:2;{ports}")).unwrap()))
            .collect(),
        ..Ensemble::default()
    };
    let adds = |current: &[&str], next: &[&str]| adds_tls_address(&ensemble(current), &ensemble(next));
    assert!(adds(&["3"], &["3;4"]) && adds(&["3"], &["3", "5;6"]) && adds(&["3;4", "5"], &["3;4", "5;6"]));
    assert!(!adds(&["3;4"], &["3;7", "5;6"]) && !adds(&["3;4"], &["3"]));
}
