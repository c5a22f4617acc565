//! Changes the leader in every possible way while clients pipeline requests to all members.

use std::time::Duration;

use super::pipeline::{Pipelines, add_tls_ports};
use super::{LONG_HOLD, epoch, must, others, summary};
use crate::ensemble::second_site::{self, wait_until};
use crate::ensemble::{handover, operations, plan, rounds};
use crate::need;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::member::Member;
use crate::support::ensemble::site::available;
use crate::support::ensemble::{Group, Security};
use crate::support::size;
use crate::support::skip;
use crate::support::turns::run_exclusively;

/// The environment variable that sets the number of leader changes in the first test. The second test makes a
/// third as many.
const CHANGES: &str = "OXKEEPER_CHANGES";

/// The cause of a leader change.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Change {
    Kill,
    Terminate,
    Transfer,
    CounterRunsOut,
    Removal,
    SiteSwitch,
}

/// An ensemble with one client per member, and the observations of the clients whose members survived each
/// change.
struct FailoverRun {
    // Declared first so that the clients are dropped before the servers.
    pipelines: Pipelines,
    group: Group,
    /// For each leader change, the longest pause that a client of a surviving member saw.
    pauses: Vec<(Change, Duration)>,
    disconnects: Vec<String>,
    faults: Vec<String>,
    writes: usize,
    events: usize,
}

impl FailoverRun {
    fn start(lines: &[&str]) -> FailoverRun {
        let mut plan = plan();
        plan.lines.push("rescue.socket={home}/rescue.sock".to_owned());
        plan.lines.extend(lines.iter().map(|line| (*line).to_owned()));
        FailoverRun::launch(Group::new(&plan).unwrap())
    }

    fn launch(mut group: Group) -> FailoverRun {
        group.lines.push(LONG_HOLD.to_owned());
        let addresses = add_tls_ports(&mut group);
        group.ids().into_iter().for_each(|id| must(group.launch(id)));
        must(group.wait_all());
        FailoverRun {
            pipelines: Pipelines::start(&group, addresses),
            group,
            pauses: Vec::new(),
            disconnects: Vec::new(),
            faults: Vec::new(),
            writes: 0,
            events: 0,
        }
    }

    fn leader(&mut self) -> u64 {
        must(self.group.leader(SETTLE))
    }

    /// Collects the reports of the clients of `members`. Returns the longest pause, and the member's id for
    /// each disconnect.
    fn collect(&mut self, members: &[u64]) -> (Duration, Vec<u64>) {
        let mut pause = Duration::ZERO;
        let mut disconnected = Vec::new();
        for (member, report) in self.pipelines.reports(members) {
            pause = pause.max(report.longest_pause);
            disconnected.extend(std::iter::repeat_n(member, report.disconnects));
            self.writes += report.writes;
            self.events += report.events;
            let change = self.pauses.len();
            self.faults
                .extend(report.faults.iter().map(|why| format!("change {change}, member {member}: {why}")));
        }
        (pause, disconnected)
    }

    /// Waits until the clients of the surviving members make progress again, and records their pause and
    /// their disconnects.
    fn measure(&mut self, change: Change, survivors: &[u64]) {
        let (pause, disconnected) = self.collect(survivors);
        let number = self.pauses.len();
        self.disconnects
            .extend(disconnected.iter().map(|id| format!("change {number} ({change:?}), member {id}")));
        self.pauses.push((change, pause));
    }

    /// Terminates the leader's process with `end`, and restarts it once the other members have recovered.
    fn restart_leader(&mut self, change: Change, end: impl FnOnce(&mut Member)) {
        let leader = self.leader();
        end(self.group.member(leader));
        self.measure(change, &others(&self.group, leader));
        must(self.group.join(leader));
        self.collect(&[leader]);
    }

    fn kill(&mut self) {
        self.restart_leader(Change::Kill, Member::kill);
    }

    fn terminate(&mut self) {
        self.restart_leader(Change::Terminate, |leader| {
            assert_eq!(leader.stop().and_then(|status| status.code()), Some(0), "{}", leader.log_end());
        });
    }

    fn transfer(&mut self) {
        // Accept a transfer in which the same leader is elected again. It still caused an election, which the
        // clients must not notice either.
        wait_until(&mut self.group, "the leader steps down", |group| {
            let leader = must(group.leader(SETTLE));
            let (code, said) = handover::transfer(group, leader, None);
            code == Some(0) || said.contains("was elected again")
        });
        self.measure(Change::Transfer, &self.group.ids());
    }

    fn report_and_check(mut self) {
        self.faults.extend(self.pipelines.finish());
        let mut kinds: Vec<Change> = self.pauses.iter().map(|(change, _)| *change).collect();
        kinds.sort();
        kinds.dedup();
        for kind in kinds {
            let of_kind = self.pauses.iter().filter(|(change, _)| *change == kind);
            let pauses: Vec<Duration> = of_kind.map(|(_, pause)| *pause).collect();
            println!("{kind:?}: {} times; pause: {}", pauses.len(), summary(&pauses));
        }
        let pauses: Vec<Duration> = self.pauses.iter().map(|(_, pause)| *pause).collect();
        println!(
            "{} changes, {} writes, {} events: {} disconnects at surviving members, {} faults; pause: {}",
            pauses.len(),
            self.writes,
            self.events,
            self.disconnects.len(),
            self.faults.len(),
            summary(&pauses)
        );
        assert!(self.faults.is_empty(), "{}\n{}", self.faults.join("\n"), self.group.logs());
        assert!(
            self.disconnects.is_empty(),
            "disconnected:\n{}\n{}",
            self.disconnects.join("\n"),
            self.group.logs()
        );
    }
}

fn kill_terminate_and_transfer(lines: &[&str], changes: usize) {
    let mut run = FailoverRun::start(lines);
    let mut kinds: Vec<fn(&mut FailoverRun)> = vec![FailoverRun::kill, FailoverRun::terminate];
    match skip::root() {
        Ok(()) => kinds.push(FailoverRun::transfer),
        Err(why) => skip::not_run("ensemble: transfer", &why),
    }
    for change in kinds.iter().cycle().take(changes) {
        change(&mut run);
    }
    run.report_and_check();
}

#[test]
fn clients_do_not_notice_kills_stops_and_transfers() {
    let _turn = run_exclusively();
    need!("ensemble: Kerberos", available());
    kill_terminate_and_transfer(&[], size::count(CHANGES, 3, 750));
}

#[test]
fn clients_do_not_notice_an_exhausted_zxid_counter() {
    let _turn = run_exclusively();
    need!("ensemble: Kerberos", available());
    let mut run = FailoverRun::start(&["leader.epochEnd=300"]);
    for _ in 0..size::count(CHANGES, 6, 750).div_ceil(3) {
        let before = epoch(&mut run.group, 1);
        wait_until(&mut run.group, "a new epoch", |group| epoch(group, 1) > before);
        run.measure(Change::CounterRunsOut, &run.group.ids());
    }
    run.report_and_check();
}

#[test]
fn local_sessions_do_not_notice_a_change_of_leader() {
    let _turn = run_exclusively();
    need!("ensemble: Kerberos", available());
    let lines = ["localSessionsEnabled=true", "localSessionsUpgradingEnabled=true"];
    kill_terminate_and_transfer(&lines, rounds(3, 60));
}

#[test]
fn clients_do_not_notice_a_reconfiguration_that_removes_the_leader() {
    let _turn = run_exclusively();
    need!("ensemble: Kerberos", available());
    let mut run = FailoverRun::start(&operations::RECONFIGURABLE);
    let leader = run.leader();
    let line = format!("server.{leader}=");
    operations::reconfig(&run.group, &format!("reconfig -remove {leader}"), &|config| {
        !config.contains(&line)
    });
    run.measure(Change::Removal, &others(&run.group, leader));
    assert_ne!(run.leader(), leader);
    run.report_and_check();
}

#[test]
fn clients_do_not_notice_a_planned_switch_of_sites() {
    need!("ensemble: promote", skip::root());
    let _turn = run_exclusively();
    need!("ensemble: Kerberos", available());
    let (group, _wan) = second_site::prepare(Security::FULL, &[]);
    let mut run = FailoverRun::launch(group);
    for generation in 1..=rounds(2, 20) {
        let site = second_site::site_members(generation);
        second_site::promote_when_possible(&mut run.group, *site.start(), &["--planned"]);
        must(run.group.wait_all());
        run.measure(Change::SiteSwitch, &run.group.ids());
        assert!(site.contains(&run.leader()));
    }
    run.report_and_check();
}
