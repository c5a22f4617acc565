//! Tests the admin commands on a leader, a follower and an observer, and compares them with Java ZooKeeper's.

use std::net::{Ipv4Addr, TcpStream};

use oxkeeper::admin::Command;

use crate::admin::commands::{compared_commands, differences, populate};
use crate::admin::http::{get, request};
use crate::need;
use crate::support::ensemble::group::{Group, Plan};
use crate::support::wait::eventually;
use crate::support::{Kind, ports};

/// Starts an ensemble of two voters and an observer. Returns it with the members' admin ports.
pub fn start_ensemble(kind: Kind) -> Result<(Group, Vec<u16>), String> {
    let plan = Plan { observers: vec![kind], ..Plan::of(&[kind, kind]) };
    let mut group = Group::new(&plan)?;
    let mut admin = Vec::new();
    for id in group.ids() {
        let port = ports::free();
        group.lines = vec![
            "admin.enableServer=true".to_owned(),
            "admin.serverAddress=127.0.0.1".to_owned(),
            format!("admin.serverPort={port}"),
            crate::admin::snapshots::SUPER.to_owned(),
        ];
        group.lines.extend(group.members.iter().map(|m| format!("{};{}", m.server_line(), m.address())));
        group.launch(id)?;
        admin.push(port);
    }
    group.wait_all()?;
    // Java opens its admin port independently of its client port.
    for port in &admin {
        eventually("the admin port is open", || TcpStream::connect((Ipv4Addr::LOCALHOST, *port)).is_ok());
    }
    Ok((group, admin))
}

/// Waits until every member has its role. Returns the state and admin port of the follower, the leader and
/// the observer, in that order.
pub fn ports_by_state(ports: &[u16]) -> Vec<(String, u16)> {
    let state = |port: &u16| {
        get(*port, "/commands/mntr").json()["server_state"].as_str().unwrap_or_default().to_owned()
    };
    let mut all: Vec<(String, u16)> = Vec::new();
    eventually("a follower, a leader and an observer", || {
        all = ports.iter().map(|port| (state(port), *port)).collect();
        all.sort();
        all.iter().map(|(state, _)| state).eq(["follower", "leader", "observer"])
    });
    all
}

#[test]
fn leader_follower_and_observer_answer_with_javas_fields() {
    need!("admin: Java's members", crate::support::java::installed(Kind::Java396));
    let (java, java_ports) = start_ensemble(Kind::Java396).unwrap();
    let (ox, ox_ports) = start_ensemble(Kind::Oxkeeper).expect("Oxkeeper");
    let _sessions: Vec<_> = [&java, &ox]
        .iter()
        .flat_map(|group| group.addresses())
        .enumerate()
        .filter(|(n, _)| n % 3 == 0)
        .map(|(_, a)| populate(&a))
        .collect();
    let of_java = ports_by_state(&java_ports);
    let of_ox = ports_by_state(&ox_ports);
    // A leader lists its observer some time after the observer has begun to serve.
    for (_, leader) in [&of_java[1], &of_ox[1]] {
        eventually("the leader lists its observer", || {
            let answer = get(*leader, "/commands/obsr").json();
            answer["synced_observers"] == 1 && answer["observers"][0].is_object()
        });
    }
    let mut found = Vec::new();
    for ((state, java), (_, ox)) in of_java.iter().zip(&of_ox) {
        // Only one member of each ensemble has a session and watches, and its role may differ. Another test
        // compares the commands that list them.
        let lists = [
            Command::Connections,
            Command::Stats,
            Command::Dump,
            Command::Watches,
            Command::WatchesByPath,
            // Java members return null here, while Oxkeeper returns the configuration.
            Command::InitialConfiguration,
        ];
        for command in compared_commands().filter(|c| !lists.contains(c)) {
            let target = format!("/commands/{}?traceMask=306", command.name());
            let different = differences(command, &get(*java, &target), &get(*ox, &target));
            found.extend(different.into_iter().map(|what| format!("{state}: {what}")));
        }
    }
    assert_eq!(found, Vec::<String>::new(), "{}", found.join("\n"));

    // The leader lists the observer, and all members agree on who the leader is.
    let leader = of_ox[1].1;
    let observers = get(leader, "/commands/obsr").json();
    assert_eq!((&observers["synced_observers"], &observers["observers"][0]["sid"]), (&1.into(), &3.into()));
    let leads = |port: u16| get(port, "/commands/lead").json()["leader_id"].clone();
    assert!(ox_ports.iter().all(|port| leads(*port) == leads(leader)));
    let ready: Vec<u16> = of_ox.iter().map(|(_, port)| get(*port, "/leaderz").status).collect();
    assert_eq!(ready, [503, 200, 503]);

    // The console of every member shows all three members. A page waits only briefly for the others, so
    // retry.
    for (state, port) in &of_ox {
        eventually(&format!("the {state} shows what each member answers"), || {
            let page = get(*port, "/").text();
            let ensemble = page.split_once("Ensemble</h2>").map_or("", |(_, rest)| rest);
            let ensemble = ensemble.split("<h2>").next().unwrap_or_default();
            ensemble.matches("3.9.6-oxkeeper").count() == 3
                && (state != "observer" || page.contains(">follower<"))
                && !page.contains("no response")
        });
    }

    // A restore is refused in an ensemble, because it would replace the data of only one member.
    let restore = |who: &str| request(leader, "POST", "/commands/restore", &[("authorization", who)], b"x");
    assert_eq!(restore("digest a:b").status, 403);
    let refused = restore("digest super:secret");
    assert_eq!(refused.status, 409, "{}", refused.text());
    assert!(
        refused.text().contains("oxkeeper restore"),
        "the error should name the alternative: {}",
        refused.text()
    );
    let snapshot =
        request(leader, "GET", "/commands/snapshot", &[("authorization", "digest super:secret")], &[]);
    assert_eq!((snapshot.status, snapshot.body.starts_with(b"ZKSN")), (200, true));
}
