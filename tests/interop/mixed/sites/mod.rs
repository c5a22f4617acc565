//! Migrates sites as users run them, and back: an old ZooKeeper release with Kerberos, started by a launcher
//! that passes the JAAS file as a flag, on hosts in Shanghai with a Chinese locale or none.
//!
//! The operator changes only what the readiness report asks for. No session or write may be lost, and the
//! site's own probes must pass after every step.

mod chinese;
mod hosts;
mod probes;
mod tree;

use std::time::Duration;

use super::cell::wait_for_progress;
use super::held::ClientState;
use crate::need;
use crate::support::ensemble::check::check;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::history::{Act, History};
use crate::support::ensemble::load::{Load, LoadDriver, LoadSpec};
use crate::support::ensemble::{Security, site};
use crate::support::locale::{self, Locale};
use crate::support::size::is_full;
use crate::support::turns::run_beside_others;
use crate::support::{Kind, java, process, skip};
use chinese::ChineseWriter;
use hosts::Hosts;
use probes::Probes;

/// The cells that CI runs. Between them, they need every remedy that the nine cells need.
const FEW: [(Kind, &str); 2] = [(Kind::Java3414, "C"), (Kind::Java381, "zh_CN.GBK")];

/// Kerberos for clients only.
const SECURITY: Security = Security { clients: true, ..Security::PLAIN };

/// The site's applications and monitoring.
struct Users {
    loads: Vec<Load>,
    writer: ChineseWriter,
    held: ClientState,
    probes: Probes,
}

impl Users {
    fn start(hosts: &Hosts, release: Kind) -> Result<Users, String> {
        let servers = hosts.group.addresses().join(",");
        tree::create_protected(&servers)?;
        let shape = LoadSpec {
            pause: Duration::from_millis(20),
            session: Duration::from_secs(30),
            ..LoadSpec::default()
        };
        Ok(Users {
            loads: vec![
                hosts.group.load(LoadDriver::Java, &shape)?,
                hosts.group.load(LoadDriver::Rust, &shape)?,
            ],
            writer: ChineseWriter::start(&servers)?,
            held: ClientState::new(&servers, release != Kind::Java3414)?,
            probes: Probes::new(hosts)?,
        })
    }

    fn verify(&mut self, hosts: &Hosts) -> Result<(), String> {
        wait_for_progress(&self.loads)?;
        self.held.verify()?;
        self.probes.run(hosts)
    }

    /// Stops the clients, and compares what they were told with every member's tree. Returns the figures.
    fn finish(self, hosts: &Hosts) -> Result<String, String> {
        self.held.end()?;
        let written = self.writer.stop()?;
        let mut history = History::default();
        for load in self.loads {
            history.add(load.stop()?);
        }
        let is_denied = |failure: &str| failure.eq_ignore_ascii_case("noauth");
        if let Some(op) = history.0.iter().find(|op| op.act == Act::Expired || is_denied(&op.failure)) {
            return Err(format!("a client lost its session or its identity: {op:?}"));
        }
        for address in hosts.group.addresses() {
            let faults = check(&history, Some(&tree::read_load(&address)?));
            if !faults.is_empty() {
                return Err(format!("{address}: {}", faults.join("\n")));
            }
            chinese::verify(&address, written)?;
        }
        let mut sessions: Vec<i64> = history.0.iter().filter(|op| op.done()).map(|op| op.session).collect();
        sessions.retain(|session| *session != 0);
        sessions.sort_unstable();
        sessions.dedup();
        Ok(format!(
            "{} writes in {} Kerberos sessions, {written} Chinese znodes, longest outage {} ms",
            history.acknowledged(),
            sessions.len(),
            longest_outage(&history).as_millis()
        ))
    }
}

/// Returns the longest time in which no write was acknowledged.
fn longest_outage(history: &History) -> Duration {
    let writes = history.0.iter().filter(|op| op.writes() && op.done());
    let mut ends: Vec<u64> = writes.filter_map(|op| op.end).collect();
    ends.sort_unstable();
    Duration::from_nanos(ends.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or(0))
}

/// Replaces each member with a server of kind `to`, followers first.
fn replace_all(hosts: &mut Hosts, users: &mut Users, to: Kind) -> Result<(), String> {
    let leader = hosts.group.leader(SETTLE)?;
    for id in hosts.group.ids().into_iter().filter(|id| *id != leader).chain([leader]) {
        let in_context = |why| format!("server {id} as {to:?}: {why}");
        if to == Kind::Oxkeeper {
            hosts.follow_report(id).map_err(in_context)?;
        }
        hosts.replace(id, to).map_err(in_context)?;
        users.verify(hosts).map_err(in_context)?;
    }
    Ok(())
}

fn migrate(hosts: &mut Hosts, release: Kind) -> Result<String, String> {
    let mut users = Users::start(hosts, release)?;
    users.verify(hosts).map_err(|why| format!("before the migration: {why}"))?;
    replace_all(hosts, &mut users, Kind::Oxkeeper)?;
    hosts.group.retire_secret()?;
    replace_all(hosts, &mut users, release)?;
    let figures = users.finish(hosts)?;
    hosts.stop_and_fsck()?;
    Ok(format!("{figures}; actions: {:?}", hosts.actions()))
}

fn run(release: Kind, locale: Locale) -> Result<String, String> {
    let mut hosts = Hosts::start(release, SECURITY, locale)?;
    migrate(&mut hosts, release).map_err(|why| format!("{why}\n{}", hosts.group.logs()))
}

/// `OXKEEPER_CELL` selects cells by a substring of their name, such as `Java363 in zh_CN.GBK`.
#[test]
fn a_site_that_follows_the_report_is_migrated_and_rolled_back() {
    let _turn = run_beside_others();
    let all = Kind::MIGRATED.into_iter().flat_map(|release| locale::NAMES.map(|name| (release, name)));
    let selected = std::env::var("OXKEEPER_CELL").unwrap_or_default();
    let mut failed = Vec::new();
    for (release, name) in all.filter(|cell| is_full() || FEW.contains(cell)) {
        let cell = format!("{release:?} in {name}");
        if !cell.contains(&selected) {
            continue;
        }
        match site::available().and(java::classpath(release)).and_then(|_| Locale::new(name)) {
            Ok(locale) => match run(release, locale) {
                Ok(figures) => println!("ok      {cell}: {figures}"),
                Err(why) => {
                    println!("FAILED  {cell}: {}", why.lines().next().unwrap_or_default());
                    failed.push(format!("{cell}: {why}"));
                }
            },
            Err(why) => {
                skip::not_run(&format!("mixed sites: {cell}"), &why);
                failed.extend(is_full().then(|| format!("{cell} was not run: {why}")));
            }
        }
    }
    assert!(failed.is_empty(), "{}", failed.join("\n\n"));
    if !is_full() {
        skip::not_run("mixed sites: the other releases and locales", "make mixed runs them");
    }
}

#[test]
fn a_plain_site_of_the_current_release_gets_a_short_report() {
    let _turn = run_beside_others();
    for release in crate::mixed::matrix::CURRENT {
        need!("mixed sites: the report for current releases", java::classpath(release));
        let locale = Locale::new("C").expect("a built-in locale");
        let mut hosts = Hosts::start(release, Security::PLAIN, locale).unwrap_or_else(|why| panic!("{why}"));
        hosts.wait_until_ready(1).unwrap_or_else(|why| panic!("{why}"));
        let (status, report) = process::run(hosts.report_command(1), None, SETTLE).expect("a report");
        println!("{report}");
        assert!(status.success() && report.lines().count() <= 10, "{status}:\n{report}");
    }
}
