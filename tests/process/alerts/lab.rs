//! Real servers, and the scrapes that a case has recorded from them.

use std::time::{Duration, Instant};

use super::replay::{Events, Phase, Scrape};
use crate::metrics::{PROVIDER, get};
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::{Group, Plan, Security};
use crate::support::raw_client::Wire;
use crate::support::skip::Missing;
use crate::support::{Kind, ox, ports, process};

/// The phases of a case, or what the machine lacks to run it.
pub type Recording = Result<Vec<Phase>, Missing>;

/// Keeps a busy test machine from causing alerts. A case can override each line.
const CALM: [&str; 4] =
    ["forceSync=no", "slow.operations.thresholdMs=0", "peerSilenceMs=5000", "preAllocSize=64"];

/// The setting that [`Lab::expire_sessions`] needs.
pub const SHORT_SESSIONS: &str = "minSessionTimeout=2000";

pub struct Lab {
    pub group: Group,
    ports: Vec<u16>,
    pub phases: Vec<Phase>,
}

/// Prepares members without starting them. A single member runs as a standalone server.
pub fn group(members: usize, security: Security, lines: &[&str]) -> Result<Group, Missing> {
    let lines = lines.iter().map(|line| (*line).to_owned()).collect();
    Group::new(&Plan { lines, security, ..Plan::of(&vec![Kind::Oxkeeper; members]) })
}

impl Lab {
    pub fn plain(members: usize, lines: &[&str]) -> Lab {
        Lab::start(group(members, Security::PLAIN, lines).unwrap())
    }

    /// Starts all members, and records their healthy state.
    pub fn start(mut group: Group) -> Lab {
        for line in CALM {
            if !group.lines.iter().any(|own| own.split('=').next() == line.split('=').next()) {
                group.lines.push(line.to_owned());
            }
        }
        group.lines.extend([PROVIDER, "metricsProvider.httpHost=127.0.0.1"].map(str::to_owned));
        let ports: Vec<u16> = group.members.iter().map(|_| ports::free()).collect();
        for (member, port) in group.members.iter_mut().zip(&ports) {
            member.lines.push(format!("metricsProvider.httpPort={port}"));
        }
        let mut lab = Lab { group, ports, phases: Vec::new() };
        lab.start_stopped();
        lab.record(11);
        lab
    }

    /// Starts the members that are not running, and waits until all are in sync.
    pub fn start_stopped(&mut self) {
        for id in self.group.ids() {
            if !self.group.member(id).is_running() {
                self.group.launch(id).unwrap();
            }
        }
        for id in self.group.ids() {
            if self.group.member(id).kind != Kind::Oxkeeper {
                self.wait_until(id, "znode_count", |count| count > 0.0);
                continue;
            }
            self.wait(id, "oxkeeper_serving", 1.0);
            self.wait(id, "oxkeeper_site_standby_away", 0.0);
            self.wait(id, "oxkeeper_site_lag_seconds", 0.0);
        }
        if self.ports.len() > 1 {
            let leader = self.leader();
            self.wait(leader, "synced_followers", 2.0);
        }
    }

    pub fn restart(&mut self, id: u64) {
        self.group.member(id).kill();
        self.start_stopped();
    }

    pub fn leader(&mut self) -> u64 {
        self.group.leader(SETTLE).unwrap()
    }

    pub fn connect(&mut self, id: u64) -> Wire {
        Wire::connect(self.group.member(id).port(), 120_000).unwrap()
    }

    /// Abandons new sessions, and waits until `leader` has expired them.
    pub fn expire_sessions(&mut self, leader: u64, count: u32) {
        const EXPIRED: &str = "stale_sessions_expired";
        let before = self.scrape(leader).samples[EXPIRED];
        (0..count).for_each(|_| drop(Wire::connect(self.group.member(leader).port(), 2000).unwrap()));
        self.wait(leader, EXPIRED, before + f64::from(count));
    }

    /// Runs `oxkeeper` with these arguments, and asserts that it succeeds.
    pub fn run(&self, args: &[&str]) {
        let mut command = ox::command(args);
        command.envs(self.group.site.env());
        let (status, output) = process::run(command, None, SETTLE).unwrap();
        assert!(status.success(), "{args:?}: {output}");
    }

    pub fn shell(&self, args: &[&str]) {
        self.run(&[&["shell", "--server", &self.group.addresses()[0]], args].concat());
    }

    fn scrape(&self, id: u64) -> Scrape {
        Scrape::parse(&get(self.ports[id as usize - 1], "/metrics").unwrap_or_default())
    }

    /// Waits until a sample of member `id` whose series starts with `prefix` satisfies `holds`.
    #[track_caller]
    pub fn wait_until(&self, id: u64, prefix: &str, holds: impl Fn(f64) -> bool) {
        let deadline = Instant::now() + SETTLE;
        while !self
            .scrape(id)
            .samples
            .iter()
            .any(|(series, value)| series.starts_with(prefix) && holds(*value))
        {
            assert!(Instant::now() < deadline, "{prefix} of member {id}:\n{}", self.group.logs());
            std::thread::sleep(Duration::from_millis(200));
        }
    }

    #[track_caller]
    pub fn wait(&self, id: u64, prefix: &str, expected: f64) {
        self.wait_until(id, prefix, |value| value == expected);
    }

    #[track_caller]
    pub fn wait_problem(&self, kind: &str, is_present: bool) {
        for id in self.group.ids() {
            self.wait(id, &format!("oxkeeper_problem{{kind=\"{kind}\""), is_present.into());
        }
    }

    /// Scrapes all members, and lets that state last for `minutes`.
    pub fn record(&mut self, minutes: usize) -> &mut Phase {
        let mut targets: Vec<_> = self.group.ids().into_iter().map(|id| self.scrape(id)).collect();
        // The test machine's own disk may be nearly full. A case that is about space mounts a small one.
        for target in &mut targets {
            target.samples.retain(|series, bytes| !series.starts_with("oxkeeper_disk_total") || *bytes < 1e9);
        }
        self.phases.push(Phase { targets, minutes, events: Events::Once });
        self.phases.last_mut().unwrap()
    }

    /// Like [`Lab::record`], but what has happened since the last phase happens again every minute.
    pub fn record_repeating(&mut self, minutes: usize) {
        self.record(minutes).events = Events::EveryMinute;
    }

    /// Like [`Lab::record`], but overwrites samples, for a condition that is too costly to cause.
    pub fn record_altered(&mut self, minutes: usize, values: &[(&str, f64)]) {
        for target in &mut self.record(minutes).targets {
            for (series, value) in values {
                let old = target.samples.insert((*series).to_owned(), *value);
                assert!(
                    old.is_some() || series.starts_with("oxkeeper_disk_total"),
                    "{series} is not exported"
                );
            }
        }
    }

    /// Records the repaired state, in which all alerts must clear within `minutes`.
    pub fn clears_within(mut self, minutes: usize) -> Recording {
        self.record(minutes + 1);
        Ok(self.phases)
    }
}
