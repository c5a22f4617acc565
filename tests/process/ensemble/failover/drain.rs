//! Tests that a member that is shutting down closes its client connections gradually.

use std::time::{Duration, Instant};

use oxkeeper::client::{Client, ClientConfig, Events, KeeperState, SessionState};
use oxkeeper::limits::{DRAIN_INTERVAL_MS, DRAIN_MIN_CONNECTIONS};
use rustix::process::Signal;
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;

use super::{LONG_HOLD, LONG_SESSION, must, others, runtime};
use crate::admin::http;
use crate::ensemble::second_site::wait_until;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::{Group, Plan};
use crate::support::size;
use crate::support::turns::run_exclusively;
use crate::support::{Kind, fourlw, ports};

const DRAINING: &str = "closing client connections gradually";

fn start(lines: &[&str]) -> Group {
    let lines = lines.iter().chain(&[LONG_HOLD]).map(|line| (*line).to_owned()).collect();
    must(Group::start(&Plan { lines, ..Plan::of(&[Kind::Oxkeeper; 3]) }))
}

/// Opens `count` sessions on member `id`. Each moves to another member when its connection is closed.
fn open_sessions(runtime: &Runtime, group: &mut Group, id: u64, count: usize) -> Vec<(Client, Events)> {
    let order = [id].into_iter().chain(others(group, id));
    let addresses: Vec<String> = order.map(|id| group.member(id).address()).collect();
    let mut config = ClientConfig::new(&addresses.join(",")).expect("addresses").timeout(LONG_SESSION);
    config.shuffle = false;
    let _inside = runtime.enter();
    let mut clients = Vec::new();
    // Connect in batches that fit into the listener's backlog.
    while clients.len() < count {
        let batch: Vec<_> = (clients.len()..count).take(40).map(|_| Client::start(config.clone())).collect();
        for (client, _) in &batch {
            runtime.block_on(client.wait_connected(SETTLE)).expect("a session");
        }
        clients.extend(batch);
    }
    clients
}

/// Spawns a task that waits until the session has moved to another member. The task returns the time at which
/// the session lost its connection.
fn follow_move(runtime: &Runtime, client: Client, mut events: Events) -> JoinHandle<Instant> {
    runtime.spawn(async move {
        while events.recv().await.expect("the session lives").state != KeeperState::Disconnected {}
        let closed = Instant::now();
        while events.recv().await.expect("the session lives").state != KeeperState::SyncConnected {}
        assert!(!matches!(client.state(), SessionState::Ended(_)));
        closed
    })
}

/// Sends SIGTERM and waits for a clean exit. Returns what the member logged after the signal.
fn terminate(group: &mut Group, id: u64) -> String {
    let member = group.member(id);
    let before = member.log().len();
    member.signal(Signal::TERM);
    assert_eq!(member.wait_end(SETTLE).and_then(|status| status.code()), Some(0), "{}", member.log_end());
    member.log().split_off(before)
}

/// Stops a member that has many clients and asserts that their disconnects are spread over time. Returns what
/// the member logged while it shut down.
fn assert_drains_gradually(choose: impl FnOnce(&mut Group) -> u64) -> String {
    let mut group = start(&[]);
    let id = choose(&mut group);
    let runtime = runtime();
    let count = size::count("OXKEEPER_DRAINED", 300, 5000);
    let clients = open_sessions(&runtime, &mut group, id, count);
    let moves: Vec<_> =
        clients.into_iter().map(|(client, events)| follow_move(&runtime, client, events)).collect();
    let signalled = Instant::now();
    let log = terminate(&mut group, id);
    let ended = signalled.elapsed();
    let moved = |task| runtime.block_on(async { tokio::time::timeout(SETTLE, task).await });
    let mut closed: Vec<Duration> =
        moves.into_iter().map(|task| moved(task).expect("in time").expect("it moves") - signalled).collect();
    closed.sort();
    let median = closed[count / 2];
    println!(
        "{count} connections were closed after SIGTERM: the first at {:.0?}, half by {median:.0?}, the last at {:.0?}; \
         the process ended at {ended:.0?}",
        closed[0],
        closed[count - 1]
    );
    // Only a lower bound is checked, so a busy machine cannot make the test fail.
    let spread = Duration::from_millis((count as u64 * DRAIN_INTERVAL_MS).min(3000));
    assert!(median >= spread / 3, "half of the connections were closed within {median:?}:\n{log}");
    log
}

#[test]
fn a_follower_moves_its_clients_away_gradually() {
    let _turn = run_exclusively();
    let log = assert_drains_gradually(|group| must(group.follower()));
    assert!(log.contains(DRAINING), "{log}");
}

#[test]
fn a_leader_hands_over_before_it_moves_its_clients_away() {
    let _turn = run_exclusively();
    let log = assert_drains_gradually(|group| must(group.leader(SETTLE)));
    // On an overloaded machine the election may take longer than a stopping member waits for it.
    if size::is_full() {
        let (before, _) = log.split_once(DRAINING).unwrap_or_else(|| panic!("{log}"));
        assert!(before.contains("the leadership was handed over to"), "{log}");
    }
}

#[test]
fn a_draining_member_is_alive_but_takes_no_sessions() {
    let _turn = run_exclusively();
    let mut group = start(&[]);
    let id = must(group.follower());
    let port = ports::free();
    let admin =
        ["admin.enableServer=true", "admin.serverAddress=127.0.0.1", &format!("admin.serverPort={port}")];
    group.member(id).lines.extend(admin.map(str::to_owned));
    let probe = |path: &str| {
        let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
        fourlw::ask(port, &request).ok().map(|text| http::parse_response(text.as_bytes()).status)
    };
    // On an overloaded machine the member may exit before it is probed. Such an attempt proves nothing, so it
    // is repeated.
    for _ in 0..10 {
        group.member(id).kill();
        must(group.join(id));
        let runtime = runtime();
        let _clients = open_sessions(&runtime, &mut group, id, 400);
        assert_eq!(probe("/readyz"), Some(200));

        let member = group.member(id);
        let before = member.log().len();
        let config = ClientConfig::new(&member.address()).expect("an address");
        member.signal(Signal::TERM);
        wait_until(&mut group, "the member drains", |group| {
            let member = group.member(id);
            member.log()[before..].contains(DRAINING) || !member.is_running()
        });
        let ready = probe("/readyz");
        let request = runtime.block_on(async { Client::start(config).0.exists("/", false).await });
        if probe("/livez") == Some(200) {
            assert_eq!(ready, Some(503));
            assert!(request.is_err(), "a new session was served");
            return;
        }
    }
    panic!("/livez never answered while the member was draining:\n{}", group.logs());
}

#[test]
fn a_member_stops_immediately_when_draining_is_pointless_or_disabled() {
    let _turn = run_exclusively();
    let runtime = runtime();
    let many = 2 * DRAIN_MIN_CONNECTIONS;
    for (lines, clients, has_quorum) in
        [(&[][..], 5, true), (&["shutdownDrainMs=0"], many, true), (&[], many, false)]
    {
        let mut group = start(lines);
        let id = must(group.follower());
        let _clients = open_sessions(&runtime, &mut group, id, clients);
        if !has_quorum {
            others(&group, id).into_iter().for_each(|other| group.member(other).kill());
            wait_until(&mut group, "the member has no leader", |group| group.member(id).mode().is_none());
        }
        let log = terminate(&mut group, id);
        assert!(!log.contains(DRAINING), "{lines:?}, {clients} clients, quorum: {has_quorum}\n{log}");
    }
}
