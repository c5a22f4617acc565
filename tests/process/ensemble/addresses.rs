//! Tests members whose hosts have more than one address, using network namespaces.

use std::net::IpAddr;

use super::SETTLE;
use crate::need;
use crate::support::ensemble::network::Network;
use crate::support::ensemble::{Group, Plan};
use crate::support::skip::Missing;
use crate::support::turns::run_beside_others;
use crate::support::{Kind, java};

type Outcome = Result<(), String>;

const IDS: [u64; 3] = [1, 2, 3];

fn name(id: u64) -> String {
    format!("zk{id}")
}

/// Creates three members with the host names `zk1` to `zk3`, without starting them. `second` adds another
/// address to each host, and the name resolves to that address first.
fn named(
    kinds: [Kind; 3],
    lines: &[&str],
    second: fn(&Network, u64) -> Result<IpAddr, String>,
) -> Result<Group, String> {
    let lines = lines.iter().map(|line| (*line).to_owned()).collect();
    let mut group = Group::new(&Plan { in_namespaces: true, lines, ..Plan::of(&kinds) })?;
    let mut hosts = Vec::new();
    for id in IDS {
        hosts.push((second(group.network(), id)?, name(id)));
        hosts.push((group.network().namespace(id).address, name(id)));
        group.member(id).host = name(id);
    }
    IDS.iter().try_for_each(|id| group.network().set_hosts(*id, &hosts))?;
    Ok(group)
}

fn start(group: &mut Group) -> Outcome {
    IDS.iter().try_for_each(|id| group.launch(*id))?;
    group.wait_all()
}

/// Kills the leader twice. After each kill, waits until the others have elected a new leader and the killed
/// member has rejoined.
fn change_leaders(group: &mut Group) -> Outcome {
    for _ in 0..2 {
        let leader = group.leader(SETTLE)?;
        group.member(leader).kill();
        group.leader(SETTLE)?;
        group.join(leader)?;
        group.wait_all()?;
    }
    Ok(())
}

/// Returns how many IPv4 and IPv6 sockets listen on a member's election port.
fn election_listeners(group: &mut Group, id: u64) -> [usize; 2] {
    let member = group.member(id);
    let pid = member.pid().expect("it runs");
    let port = format!(":{:04X}", member.peer_ports()[1]);
    let listens = |line: &&str| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        fields[1].ends_with(&port) && fields[3] == "0A"
    };
    ["tcp", "tcp6"].map(|table| {
        let sockets = std::fs::read_to_string(format!("/proc/{pid}/net/{table}")).expect("the socket table");
        sockets.lines().filter(listens).count()
    })
}

fn has_ipv6() -> Result<(), Missing> {
    Network::new(1)?.add_ipv6(1).map(drop).map_err(Missing::new)
}

fn run(scenario: impl FnOnce() -> Outcome) {
    scenario().unwrap_or_else(|why| panic!("{why}"));
}

#[test]
fn ensemble_members_listen_on_both_ip_versions_unless_ipv4_is_preferred() {
    let _turn = run_beside_others();
    need!("ensemble: IPv6 in network namespaces", has_ipv6());
    run(|| {
        let mut group = named([Kind::Oxkeeper; 3], &[], Network::add_ipv6)?;
        group.member(1).lines.push("java.net.preferIPv4Stack=true".to_owned());
        start(&mut group)?;
        assert_eq!(election_listeners(&mut group, 1), [1, 0]);
        assert_eq!(election_listeners(&mut group, 2), [1, 1]);
        change_leaders(&mut group)
    });
}

#[test]
fn ensemble_java_members_reach_a_member_with_both_ip_versions() {
    let _turn = run_beside_others();
    need!("ensemble: IPv6 beside Java", has_ipv6().and(java::classpath(Kind::Java396)));
    // The Oxkeeper member has the smallest id, so all of its election connections are opened by the ZooKeeper
    // members.
    run(|| start(&mut named([Kind::Oxkeeper, Kind::Java396, Kind::Java396], &[], Network::add_ipv6)?));
}

/// Connection timeouts that exceed the test's own deadline, so that the test fails if a member waits for an
/// unresponsive address.
const LONG_LIMITS: [&str; 2] = ["connectToLearnerMasterLimit=2000", "cnxTimeout=1000000"];

#[test]
fn ensemble_a_silent_address_of_a_name_delays_no_election() {
    let _turn = run_beside_others();
    need!("ensemble: a name with a silent address", Network::new(1).map(drop));
    run(|| {
        let mut group = named([Kind::Oxkeeper; 3], &LONG_LIMITS, Network::add_silent_address)?;
        group.launch(1)?;
        reports_both_addresses(&mut group)?;
        group.launch(2)?;
        group.launch(3)?;
        group.wait_all()?;
        change_leaders(&mut group)
    });
}

/// Waits until member 1, which is running alone, has logged why it cannot connect to each address of member
/// 2.
fn reports_both_addresses(group: &mut Group) -> Outcome {
    let refused = format!("at {} cannot be reached", group.network().namespace(2).address);
    let deadline = std::time::Instant::now() + SETTLE;
    while !group
        .member(1)
        .log()
        .lines()
        .any(|line| line.contains(&refused) && line.contains("does not respond"))
    {
        if std::time::Instant::now() > deadline {
            return Err(format!("the addresses are not named:\n{}", group.logs()));
        }
        std::thread::sleep(std::time::Duration::from_millis(50));
    }
    Ok(())
}

#[test]
fn ensemble_a_silent_address_of_a_server_line_delays_no_election() {
    let _turn = run_beside_others();
    need!("ensemble: multiAddress with a silent address", Network::new(1).map(drop));
    run(|| {
        let mut group = Group::new(&Plan { in_namespaces: true, ..Plan::of(&[Kind::Oxkeeper; 3]) })?;
        group.lines.extend(LONG_LIMITS.map(str::to_owned));
        group.lines.push("multiAddress.enabled=true".to_owned());
        for id in IDS {
            let silent = group.network().add_silent_address(id)?;
            let member = group.member(id);
            let [quorum, election] = member.peer_ports();
            let line = format!("server.{id}={silent}:{quorum}:{election}|{}", member.server_value());
            group.lines.push(line);
        }
        start(&mut group)?;
        change_leaders(&mut group)
    });
}

#[test]
fn ensemble_check_warns_about_a_name_that_is_only_loopback() {
    let _turn = run_beside_others();
    need!("ensemble: a name for 127.0.1.1", Network::new(1).map(drop));
    run(|| {
        let mut group = named([Kind::Oxkeeper; 3], &[], Network::add_silent_address)?;
        group.network().set_hosts(1, &[(IpAddr::from([127, 0, 1, 1]), name(1))])?;
        group.launch(1)?;
        group.launch(2)?;
        let checked = group.member(1).check_output();
        assert!(checked.contains("zk1 resolves only to 127.0.1.1"), "{checked}");
        assert!(!group.member(2).check_output().contains("resolves"));
        Ok(())
    });
}
