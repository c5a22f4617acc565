//! Closes a running cluster whose components use open ACLs, with the lines that `acl report` proposes. Only
//! `make hadoop` runs this test.

use super::actor::{Actor, LIMIT};
use super::field::{ClientMode, SESSION_MS, Testbed, Tools};
use super::{kafka, rm, zkfc};
use crate::need;
use crate::support::process::{self, Process};
use crate::support::size::is_full;
use crate::support::{Kind, ox, skip};

const OPEN_ACL: &str = "world:anyone:rwcda";
const ROOTS: [&str; 5] = ["/hadoop-ha", "/hbase", "/kafka", "/rmstore", "/yarn-leader-election"];
const SURVEY: &str = "policy.survey.path=/\npolicy.survey.mode=report";
/// The test inspects the tree as a super user, so that only the components' own requests are reported.
const OPERATOR: &str = "operator";

struct Components {
    /// The active elector, then the standby.
    electors: [Actor; 2],
    managers: rm::Pair,
    active_manager: Actor,
    hbase: Actor,
    broker: Process,
    failovers: u32,
}

impl Components {
    fn start(field: &mut Testbed<'_>) -> Components {
        let mut electors = ["nn1", "nn2"].map(|name| zkfc::elector_with_acl(field, name, OPEN_ACL));
        electors[0].ask("format", "formatted");
        electors[0].ask("join", "active");
        electors[1].ask("join", "standby");
        let managers = rm::Pair::new(OPEN_ACL);
        let mut active_manager = managers.start(field, "rm1");
        active_manager.wait_for_line("active");
        let conf = [
            ("hbase.zookeeper.quorum", field.servers()),
            ("zookeeper.session.timeout", SESSION_MS.to_string()),
            ("master", "true".to_owned()),
        ];
        let hbase = field.actor("hmaster", "hbase", true, "Base", &conf);
        let broker = kafka::start(field, "/kafka", false);
        await_controller(field);
        Components { electors, managers, active_manager, hbase, broker, failovers: 0 }
    }

    /// Makes HDFS, YARN and Kafka run an election, and HBase register a region server.
    fn fail_over(&mut self, field: &mut Testbed<'_>) {
        self.failovers += 1;
        let round = self.failovers;

        let [active, standby] = &mut self.electors;
        active.wait_until_recovered("neutral", "active");
        active.ask("quit", "gone");
        standby.wait_for_line("active");
        active.ask("join", "standby");
        self.electors.swap(0, 1);

        let mut successor = self.managers.start(field, ["rm1", "rm2"][round as usize % 2]);
        self.active_manager.ask("stop", "gone");
        successor.wait_for_line("active");
        rm::store(&mut successor, round, &format!("{:?}", Vec::from_iter(1..=round)));
        self.active_manager = successor;

        self.hbase.ask(&format!("create /hbase/table/t{round}"), "created");
        assert_eq!(self.hbase.ask(&format!("serve /hbase/rs/server{round}"), "serves"), "true");

        await_controller(field);
        assert_eq!(field.run_shell(OPERATOR, &["delete", "/kafka/controller"]), "");
        await_controller(field);
    }

    fn assert_no_error(&mut self, field: &Testbed<'_>) {
        for actor in self.electors.iter_mut().chain([&mut self.active_manager, &mut self.hbase]) {
            actor.assert_not_printed(&["fatal", "failed", "aborts"]);
        }
        assert!(self.broker.ended().is_none(), "the broker ended:\n{}", self.broker.log());
        // A component may hide an error by retrying, but the servers record every refusal.
        let rows = report(field, &[]);
        assert!(!rows.contains(" refused "), "{rows}");
    }
}

fn await_controller(field: &mut Testbed<'_>) {
    field.wait_until("Kafka has a controller", |field| field.owner(OPERATOR, "/kafka/controller"));
}

/// Returns the output of `acl report`, which must be complete.
fn report(field: &Testbed<'_>, options: &[&str]) -> String {
    let mut command = ox::command(&["acl", "report", "--server", &field.servers()]);
    field.add_credentials(&mut command, OPERATOR);
    command.args(options);
    let (status, output) = process::run(command, None, LIMIT).unwrap();
    assert!(status.success(), "{output}");
    output
}

/// Replaces the policies in every zoo.cfg, and reloads the members.
fn configure(field: &mut Testbed<'_>, policies: &str) {
    field.group.lines.retain(|line| !line.starts_with("policy."));
    field
        .group
        .lines
        .extend(policies.lines().filter(|line| !line.starts_with("warning:")).map(str::to_owned));
    field.group.reload().unwrap();
}

/// Tries every kind of change on each of `paths` as `bob`, in one session.
fn assert_unchangeable(field: &Testbed<'_>, paths: &[&str]) {
    let changes = |path| {
        [
            format!("set {path} bob"),
            format!("create {path}/bob"),
            format!("setAcl {path} sasl:bob:cdrwa"),
            format!("delete {path}"),
        ]
    };
    let commands: Vec<String> = paths.iter().flat_map(changes).collect();
    let script = field.dir.write("changes", &(commands.join("\n") + "\nquit\n"));
    let (_, output) = process::run(field.shell("bob"), Some(&script), LIMIT).unwrap();
    assert_eq!(output.matches("Insufficient permission").count(), commands.len(), "{output}");
}

#[test]
fn the_proposed_lines_close_a_running_cluster() {
    if !is_full() {
        return skip::not_run("policies for Hadoop, HBase and Kafka", "`make hadoop` runs it");
    }
    let part = "policies for Hadoop, HBase and Kafka";
    need!(part, crate::support::ensemble::site::available());
    let tools = need!(part, Tools::prepare());
    let mode = ClientMode { ticket: false, tls: false };
    let mut field = Testbed::start_with(Kind::Oxkeeper, mode, &tools, |member| {
        member.lines.push(format!("superUser={OPERATOR}"));
    })
    .unwrap_or_else(|why| panic!("{why}"));
    let mut components = Components::start(&mut field);
    for root in ROOTS {
        assert_eq!(field.run_shell("bob", &["set", root, "bob"]), "", "{root} is open without policies");
    }

    configure(&mut field, SURVEY);
    // An idle elector is recorded only as a reader, so the survey has to include a failover.
    components.fail_over(&mut field);
    components.assert_no_error(&field);
    let proposed = report(&field, &["--lines"]);
    println!("{} lines close the cluster:\n{proposed}", proposed.lines().count());
    configure(&mut field, &proposed);

    assert_eq!(components.active_manager.ask("keys", "keys"), "[1]");
    components.hbase.ask("create /hbase/meta-region-server", "created");
    // The leader's record of refusals is lost when it is killed.
    components.assert_no_error(&field);
    field.kill_leader();
    field.group.wait_all().unwrap();
    components.fail_over(&mut field);
    components.assert_no_error(&field);

    let listing = field.run_shell(OPERATOR, &["ls", "-R", "/"]);
    let paths: Vec<&str> =
        listing.lines().filter(|path| *path != "/" && !path.starts_with("/zookeeper")).collect();
    for expected in ROOTS.iter().chain(&["/hbase/table/t1", "/hbase/table/t2"]) {
        assert!(paths.contains(expected), "{expected} is missing:\n{listing}");
    }
    assert_unchangeable(&field, &paths);
    assert!(report(&field, &[]).contains(" refused sasl:bob"));
    println!("another user could change none of {} znodes", paths.len());
}
