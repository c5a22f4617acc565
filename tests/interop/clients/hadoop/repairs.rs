//! Follows the recipes of `docs/guide/incidents.md` for `prune` and `undelete` while YARN and Kafka are running. Only
//! `make hadoop` runs these tests.

use super::actor::{Actor, LIMIT};
use super::field::{ClientMode, Testbed, Tools};
use super::{kafka, rm};
use crate::need;
use crate::support::size::is_full;
use crate::support::{Kind, ox, ports, process, skip};

const OPERATOR: &str = "operator";
const APPLICATIONS: &str = "/rmstore/ZKRMStateRoot/RMAppRoot";
const TOPIC: &str = "/brokers/topics/orders";
const STATE: &str = "/brokers/topics/orders/partitions/0/state";

fn with_ensemble(part: &str, scenario: impl FnOnce(&mut Testbed<'_>)) {
    if !is_full() {
        return skip::not_run(part, "`make hadoop` runs it");
    }
    need!(part, crate::support::ensemble::site::available());
    let tools = need!(part, Tools::prepare());
    let mode = ClientMode { ticket: false, tls: false };
    let mut field = Testbed::start_with(Kind::Oxkeeper, mode, &tools, |member| {
        member.lines.push(format!("superUser={OPERATOR}"));
    })
    .unwrap_or_else(|why| panic!("{why}"));
    scenario(&mut field);
}

/// Runs a command as the super user, checks its exit status, and returns its output.
fn repair(field: &Testbed<'_>, line: &str, expected: i32) -> String {
    let mut command = ox::command(&[]);
    command.args(line.split(' ')).args(["--server", &field.servers()]).current_dir(field.dir.path());
    field.add_credentials(&mut command, OPERATOR);
    let (status, output) = process::run(command, None, LIMIT).unwrap();
    assert_eq!(status.code(), Some(expected), "{line}: {output}");
    println!("oxkeeper {line}\n{output}");
    output
}

/// Returns the ids that `yarn application -list -appStates STATES` would print.
fn applications(manager: &mut Actor, states: &str) -> Vec<String> {
    manager.ask(&format!("list {states}"), "listed").split_whitespace().map(str::to_owned).collect()
}

#[test]
fn a_resource_manager_keeps_its_running_applications_through_prune_and_a_failover() {
    with_ensemble("prune for YARN", |field| {
        let managers = rm::Pair::new("sasl:yarn:rwcda");
        let mut first = managers.start(field, "rm1");
        first.wait_for_line("active");
        let mut second = managers.start(field, "rm2");
        let mut running = Vec::new();
        for number in 0..30 {
            let id = first.ask("submit", "submitted");
            if number % 10 == 5 {
                running.push(id);
            } else {
                first.ask(&format!("finish {id}"), "finished");
            }
        }
        let prune = format!("prune {APPLICATIONS} --older-than 0s --apply --undo undo");
        assert!(repair(field, &prune, 1).contains("deleted 0 znodes"));

        let finished = applications(&mut first, "FINISHED,FAILED,KILLED");
        field.dir.write("finished.txt", &finished.join("\n"));
        repair(field, &format!("{prune} --only finished.txt"), 0);
        let remaining = field.run_shell(OPERATOR, &["ls", APPLICATIONS]);
        assert_eq!(remaining, format!("[HIERARCHIES, {}]", running.join(", ")));
        assert_eq!(applications(&mut first, "RUNNING"), running);

        first.ask("stop", "gone");
        second.wait_for_line("active");
        for id in &running {
            second.ask(&format!("register {id}"), "registered");
        }
        assert_eq!(applications(&mut second, "RUNNING"), running);
        // A ResourceManager gives up its role if the znodes of an application that ends are missing.
        second.mark();
        for id in &running {
            second.ask(&format!("finish {id}"), "finished");
        }
        second.assert_not_printed(&["standby"]);
        assert_eq!(applications(&mut second, "FINISHED"), running);
        println!("pruned {} applications; {} ran on through a failover", finished.len(), running.len());
    });
}

fn version_of_state(field: &Testbed<'_>) -> u32 {
    let stat = field.run_shell(OPERATOR, &["stat", STATE]);
    stat.lines().find_map(|line| line.strip_prefix("dataVersion = ")?.parse().ok()).expect(&stat)
}

fn await_leader(field: &mut Testbed<'_>, broker: u32) {
    field.wait_until(&format!("broker {broker} leads"), |field| {
        field.run_shell(OPERATOR, &["get", STATE]).contains(&format!("\"leader\":{broker},")).then_some(())
    });
}

fn elect(field: &mut Testbed<'_>, client: &mut Actor, broker: u32) {
    field.wait_until(&format!("broker {broker} is elected"), |_| {
        (client.ask(&format!("elect {broker}"), "elected") == "true").then_some(())
    });
    await_leader(field, broker);
}

#[test]
fn a_kafka_topic_takes_writes_after_undelete_and_a_change_of_its_leader() {
    with_ensemble("undelete for Kafka", |field| {
        let ports = [ports::free(), ports::free()];
        let mut brokers = [0, 1].map(|id| kafka::start_broker(field, id, ports[id], "", true));
        for id in 0..2 {
            field.wait_until("the broker registers", |field| {
                field.owner(OPERATOR, &format!("/brokers/ids/{id}"))
            });
        }
        let addresses = ports.map(|port| format!("127.0.0.1:{port}")).join(",");
        let mut client = field.actor("topic", "kafka", false, "Topic", &[("brokers", addresses)]);
        client.ask("create", "created");
        assert_eq!(client.ask("write", "offset"), "0");
        for broker in [1, 0, 1, 0] {
            elect(field, &mut client, broker);
        }
        assert_eq!(client.ask("write", "offset"), "1");
        let version = version_of_state(field);
        assert!(version >= 4, "{version}");

        assert_eq!(field.run_shell(OPERATOR, &["deleteall", TOPIC]), "");
        let leader = field.group.leader(LIMIT).unwrap();
        let data = field.group.member(leader).data_dir().display().to_string();
        repair(field, &format!("undelete {TOPIC} --data-dir {data} --apply"), 0);
        assert!(version_of_state(field) >= version);
        assert_eq!(field.run_shell(OPERATOR, &["delete", "/controller"]), "");
        assert_eq!(client.ask("write", "offset"), "2");

        elect(field, &mut client, 1);
        assert_eq!(client.ask("write", "offset"), "3");
        brokers[1].kill();
        await_leader(field, 0);
        assert_eq!(client.ask("write", "offset"), "4");
        println!(
            "the partition had version {version} when it was deleted, and has {}",
            version_of_state(field)
        );
    });
}
