//! Tests ensembles whose tree, buffers or watches grow to the limit of their memory.

use std::time::Duration;

use oxkeeper_core::proto::{MultiOp, OpCode, Request};
use rustix::process::Signal;

use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::member::Member;
use crate::support::ensemble::{Group, Plan};
use crate::support::raw_client::{Wire, set_record};
use crate::support::turns::run_beside_others;
use crate::support::wait::within;
use crate::support::{Kind, ox};

const VALUE: usize = 450_000;
const LARGE: usize = 1_000_000;

fn start(adjust: impl Fn(&mut Member)) -> Group {
    // An election on an overloaded machine would disconnect the clients, which do not reconnect.
    let lines = ["preAllocSize=1024", "peerSilenceMs=0", "syncLimit=120"];
    let plan = Plan { lines: lines.map(str::to_owned).into(), ..Plan::of(&[Kind::Oxkeeper; 3]) };
    let mut group = Group::new(&plan).unwrap();
    group.members.iter_mut().for_each(adjust);
    launch_all(&mut group);
    group
}

fn launch_all(group: &mut Group) {
    for id in group.ids() {
        group.launch(id).unwrap();
    }
    group.wait_all().unwrap_or_else(|why| panic!("{why}"));
}

fn connect(group: &mut Group) -> Wire {
    let leader = group.leader(SETTLE).unwrap();
    Wire::connect(group.member(leader).port(), 120_000).unwrap()
}

#[track_caller]
fn wait_until(group: &Group, what: &str, holds: impl FnMut() -> bool) {
    assert!(within(SETTLE, holds), "never: {what}\n{}", group.logs());
}

/// Returns the resident memory without the pages of the binary.
fn heap_mebibytes(member: &Member) -> usize {
    let text = std::fs::read_to_string(format!("/proc/{}/statm", member.pid().unwrap())).unwrap();
    let pages: Vec<usize> = text.split_whitespace().map(|field| field.parse().unwrap()).collect();
    ((pages[1] - pages[2]) * rustix::param::page_size()) >> 20
}

#[test]
fn a_full_ensemble_resynchronizes_restarts_and_gives_its_memory_back() {
    let _turn = run_beside_others();
    let mut group = start(|member| {
        member.resource_limits = vec![format!("--data={}", 256 << 20)];
        member.lines = vec!["forceSnapshotSync=true".to_owned()];
    });
    let mut client = connect(&mut group);
    let mut paths = Vec::new();
    // Each member's capacity follows its measured size, and grows again when buffers are freed. Writes stop at the
    // capacity of a quorum, so the member with the most room may never warn.
    let mut bytes = VALUE;
    wait_until(&group, "a quorum warns", || {
        // The size is part of the names, so each round needs its own.
        bytes += 1;
        paths.extend(client.fill(bytes).unwrap());
        group.members.iter().filter(|m| m.metric("oxkeeper_memory_low") == Some(1)).count() >= 2
    });
    // The log that a restart replays is then larger than the memory.
    for path in paths.iter().cycle().take(450) {
        assert_eq!(client.ask(OpCode::SetData, |w| set_record(w, path, &vec![8; VALUE])).unwrap().err, 0);
    }
    assert!(group.members.iter_mut().all(Member::is_running), "{}", group.logs());

    group.members.iter_mut().for_each(Member::kill);
    launch_all(&mut group);
    let mut client = connect(&mut group);
    wait_until(&group, "all count the loaded tree", || {
        let loaded = |bytes| bytes as usize >= paths.len() * VALUE;
        group.members.iter().all(|member| member.metric("oxkeeper_memory_data_bytes").is_some_and(loaded))
    });
    // How much more fits depends on the buffers that the restart has emptied, but the budget still applies.
    let more = client.fill(VALUE).unwrap();
    assert!((paths.len() + more.len()) * VALUE < 140 << 20, "{} fit after {}", more.len(), paths.len());
    for path in paths.iter().chain(&more) {
        assert_eq!(client.delete(path).unwrap(), 0);
    }
    // These displace the large transactions that are kept for learners.
    for n in 0..500 {
        assert_eq!(client.create(&format!("/{n}"), b"", 0).unwrap(), 0);
    }
    wait_until(&group, "all shrink", || group.members.iter().all(|member| heap_mebibytes(member) < 32));
}

#[test]
fn the_capacity_of_a_quorum_counts_whichever_member_leads() {
    let _turn = run_beside_others();
    let mut group = start(|member| member.lines = vec!["memory.maxDataMb=1".to_owned()]);
    let mut client = connect(&mut group);
    assert_eq!(client.fill(VALUE).unwrap().len(), 2);

    let leader = group.leader(SETTLE).unwrap();
    let followers = group.members.iter_mut().filter(|member| member.id != leader);
    for (member, mebibytes) in followers.zip([2, 0]) {
        let config = std::fs::read_to_string(member.config()).unwrap();
        std::fs::write(member.config(), config.replace("DataMb=1", &format!("DataMb={mebibytes}"))).unwrap();
        member.signal(Signal::HUP);
    }
    let mut create = |path| client.create(path, &vec![0; VALUE], 0).unwrap();
    wait_until(&group, "the followers' capacity counts", || create("/third") == 0);
    assert_eq!([create("/fourth"), create("/fifth")], [0, -1]);
}

#[test]
fn a_capacity_below_the_tree_is_a_problem_as_soon_as_it_applies() {
    let _turn = run_beside_others();
    let mut group = start(|member| member.lines = vec!["memory.maxDataMb=100".to_owned()]);
    let mut client = connect(&mut group);
    assert_eq!(client.create("/large", &vec![7; LARGE], 0).unwrap(), 0);
    let leader = group.leader(SETTLE).unwrap();
    let is_low = |group: &mut Group| group.member(leader).ask("hlth").unwrap().contains("memory_low");
    assert!(!is_low(&mut group));

    let member = group.member(leader);
    let config = std::fs::read_to_string(member.config()).unwrap();
    std::fs::write(member.config(), config.replace("DataMb=100", "DataMb=1")).unwrap();
    let reload = ox::command(&["reload", "--pid", &member.pid().unwrap().to_string()]).output().unwrap();
    assert!(reload.status.success(), "{reload:?}");
    assert!(is_low(&mut group), "after the reload");
}

/// Starts members with little memory, and creates `/large`. Returns a client of the leader and its port.
fn start_small() -> (Group, Wire, u16) {
    let mut group = start(|member| {
        member.resource_limits = vec![format!("--data={}", 256 << 20)];
        member.lines = vec!["maxClientCnxns=0".to_owned()];
    });
    let mut client = connect(&mut group);
    assert_eq!(client.create("/large", &vec![7; LARGE], 0).unwrap(), 0);
    let leader = group.leader(SETTLE).unwrap();
    let port = group.member(leader).port();
    (group, client, port)
}

fn crowd(port: u16, clients: usize) -> Vec<Wire> {
    (0..clients).map(|_| Wire::connect(port, 120_000).unwrap()).collect()
}

fn in_parallel(clients: Vec<Wire>, run: impl Fn(Wire) + Sync) {
    std::thread::scope(|scope| {
        for client in clients {
            scope.spawn(|| run(client));
        }
    });
}

fn put_reads(client: &mut Wire, out: &mut Vec<u8>, path: &str, reads: usize) {
    for _ in 0..reads {
        client.put(out, OpCode::GetData, |w| {
            w.string(Some(path));
            w.bool(false);
        });
    }
}

#[test]
fn a_crowd_of_large_writes_passes_stalled_senders_and_a_paused_follower() {
    let _turn = run_beside_others();
    let (mut group, _client, port) = start_small();
    let mut stalled = crowd(port, 10);
    for client in &mut stalled {
        client.send(&(LARGE as u32).to_be_bytes()).unwrap();
    }
    let writers = crowd(port, 250);
    let follower = group.members.iter_mut().find(|member| member.port() != port).unwrap();
    follower.signal(Signal::STOP);
    let data = vec![8; LARGE];
    in_parallel(writers, |mut client| {
        client.stream().set_read_timeout(Some(SETTLE)).unwrap();
        client.stream().set_write_timeout(Some(SETTLE)).unwrap();
        assert_eq!(client.ask(OpCode::SetData, |w| set_record(w, "/large", &data)).unwrap().err, 0);
    });
    follower.signal(Signal::CONT);
}

#[test]
fn replies_that_together_exceed_the_memory_reach_the_clients_that_read() {
    let _turn = run_beside_others();
    let (_group, mut client, port) = start_small();
    let mut paused = crowd(port, 150);
    for client in &mut paused {
        let mut out = Vec::new();
        put_reads(client, &mut out, "/large", 10);
        client.send(&out).unwrap();
    }
    in_parallel(crowd(port, 10), |mut client| {
        let request = Request::GetData { path: "/large".into(), watch: false };
        let parts = vec![MultiOp { op: OpCode::GetData, request }; 30];
        let reply = client.request(OpCode::MultiRead, &Request::MultiRead(parts)).unwrap();
        assert_eq!((reply.err, reply.body.len()), (0, 30 * (9 + 4 + LARGE + 68) + 9));
    });
    in_parallel(crowd(port, 150), |mut client| {
        let mut out = Vec::new();
        put_reads(&mut client, &mut out, "/large", 10);
        client.send(&out).unwrap();
        for _ in 0..10 {
            assert_eq!(client.reply().unwrap().body.len(), 4 + LARGE + 68);
            std::thread::sleep(Duration::from_millis(200));
        }
    });
    assert!(client.get("/large").unwrap() == Some(vec![7; LARGE]));
}

#[test]
fn queued_reads_of_a_znode_that_another_session_enlarges_all_arrive() {
    let _turn = run_beside_others();
    let (mut group, mut writer, port) = start_small();
    let mut reader = connect(&mut group);
    assert_eq!(writer.create("/small", b"", 0).unwrap(), 0);
    let signal_followers = |group: &mut Group, signal| {
        group
            .members
            .iter_mut()
            .filter(|member| member.port() != port)
            .for_each(|member| member.signal(signal));
    };
    signal_followers(&mut group, Signal::STOP);
    let leader = group.members.iter().find(|member| member.port() == port).unwrap();
    let exceeds = |metric, least| leader.metric(metric).is_some_and(|value| value as usize > least);

    let mut out = Vec::new();
    writer.put(&mut out, OpCode::SetData, |w| set_record(w, "/small", &vec![8; LARGE]));
    writer.send(&out).unwrap();
    // `outstanding_requests` cannot show this, because it may still count the create.
    wait_until(&group, "the large value is proposed", || exceeds("last_proposal_size", LARGE));

    out.clear();
    reader.put(&mut out, OpCode::SetData, |w| set_record(w, "/large", b""));
    put_reads(&mut reader, &mut out, "/small", 300);
    reader.send(&out).unwrap();
    wait_until(&group, "the reads are queued", || exceeds("outstanding_requests", 300));

    signal_followers(&mut group, Signal::CONT);
    assert_eq!(reader.reply().unwrap().err, 0);
    for _ in 0..300 {
        assert_eq!(reader.reply().unwrap().body.len(), 4 + LARGE + 68);
    }
}

#[test]
fn a_client_that_fills_the_memory_with_watches_is_refused_alone() {
    let _turn = run_beside_others();
    let (mut group, mut client, _) = start_small();
    let watch = |client: &mut Wire, path: String| {
        client.request(OpCode::Exists, &Request::Exists { path: path.into(), watch: true }).unwrap().err
    };
    let mut codes = (0..200).map(|n| watch(&mut client, format!("/{n}{}", "w".repeat(LARGE))));
    assert_eq!(codes.find(|code| *code != -101), Some(-127));
    let mut other = connect(&mut group);
    assert_eq!(watch(&mut other, "/large".to_owned()), 0);

    // The tree can grow although the watches have taken its room, because their owner gives way.
    let mut created = 0;
    wait_until(&group, "the client with the watches is disconnected", || {
        created += usize::from(other.create(&format!("/{created}"), &vec![7; LARGE], 0).unwrap() == 0);
        client.get("/zookeeper").is_err()
    });
    assert!(group.members.iter_mut().all(Member::is_running), "{}", group.logs());
}

#[test]
fn a_crowd_reads_through_a_full_member_while_small_requests_pass() {
    let _turn = run_beside_others();
    let (_group, mut client, port) = start_small();
    assert_eq!(client.create("/cached", &[7; 15_000], 0).unwrap(), 0);
    client.fill(VALUE).unwrap();
    // Each client asks for more than its socket holds. With a full buffer for each, the member would abort.
    let mut readers = crowd(port, 400);
    for reader in &mut readers {
        rustix::net::sockopt::set_socket_recv_buffer_size(&*reader.stream(), 32 << 10).unwrap();
        let mut out = Vec::new();
        put_reads(reader, &mut out, "/cached", 300);
        reader.send(&out).unwrap();
    }
    assert_eq!(client.get("/zookeeper").unwrap(), Some(Vec::new()));
    in_parallel(readers, |mut reader| {
        reader.stream().set_read_timeout(Some(SETTLE)).unwrap();
        for _ in 0..300 {
            assert_eq!(reader.reply().unwrap().body.len(), 4 + 15_000 + 68);
        }
    });
}

#[test]
fn a_slow_reader_of_events_does_not_delay_the_reads_of_others() {
    const EVENTS: usize = 160;
    let _turn = run_beside_others();
    let (_group, mut client, port) = start_small();
    let path = format!("/{}", "e".repeat(100_000));
    assert_eq!(client.create(&path, b"", 0).unwrap(), 0);
    client.fill(VALUE).unwrap();
    let mut watcher = Wire::connect(port, 120_000).unwrap();
    rustix::net::sockopt::set_socket_recv_buffer_size(&*watcher.stream(), 64 << 10).unwrap();
    let watched = watcher.ask(OpCode::AddWatch, |w| {
        w.string(Some(&path));
        w.i32(0);
    });
    assert_eq!(watched.unwrap().err, 0);
    let mut events = 0;
    std::thread::scope(|scope| {
        let other = scope.spawn(|| {
            for _ in 0..EVENTS {
                assert_eq!(client.ask(OpCode::SetData, |w| set_record(w, &path, b"")).unwrap().err, 0);
            }
            assert_eq!(client.get("/large").unwrap().map(|data| data.len()), Some(LARGE));
        });
        while events < EVENTS / 3 && !other.is_finished() {
            watcher.reply().unwrap();
            events += 1;
            std::thread::sleep(Duration::from_secs(1));
        }
        assert!(other.is_finished(), "the read waits for the watcher");
    });
    assert!((events..EVENTS).all(|_| watcher.reply().is_ok()));
}

#[test]
fn writes_are_refused_before_a_limited_address_space_is_exhausted() {
    let _turn = run_beside_others();
    let mut group = start(|member| member.resource_limits = vec![format!("--as={}", 512 << 20)]);
    let paths = connect(&mut group).fill(VALUE).unwrap();
    assert!(paths.len() * VALUE > 128 << 20, "only {} znodes fit", paths.len());
    assert!(group.members.iter_mut().all(Member::is_running), "{}", group.logs());
}

#[test]
fn a_member_is_not_safe_to_stop_if_the_others_would_refuse_writes() {
    let _turn = run_beside_others();
    let mut group = start(|member| {
        member.lines = vec![format!("memory.maxDataMb={}", if member.id == 1 { 1 } else { 9 })]
    });
    let config = group.member(1).config();
    let members: Vec<_> =
        group.members.iter().map(|m| format!("--member={}={}", m.id, m.address())).collect();
    let safe_to_stop = |id: &str| {
        let mut command =
            ox::command(&["status", "--safe-to-stop", id, "--config", config.to_str().unwrap()]);
        let status = command.args(&members).output().unwrap();
        (status.status.success(), String::from_utf8_lossy(&status.stdout).into_owned())
    };
    wait_until(&group, "every member can be stopped", || safe_to_stop("2").0);
    let mut client = connect(&mut group);
    for path in ["/a", "/b"] {
        wait_until(&group, "the larger members' capacity counts", || {
            client.create(path, &vec![7; LARGE], 0).unwrap() == 0
        });
    }
    wait_until(&group, "the small member can be stopped", || safe_to_stop("1").0);
    let (is_safe, report) = safe_to_stop("2");
    assert!(!is_safe && report.contains("too little memory for the tree"), "{report}");
}

#[test]
fn the_allocators_options_are_in_the_binary_whatever_the_environment_of_the_build() {
    let output = ox::command(&["--version"]).env("_RJEM_MALLOC_CONF", "confirm_conf:true").output().unwrap();
    let sources = String::from_utf8_lossy(&output.stderr);
    assert!(
        sources.lines().any(|line| line.contains("global variable") && line.contains("narenas:1,")),
        "{sources}"
    );
}
