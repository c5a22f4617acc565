//! Lets Prometheus's engine evaluate the dashboard's queries on scrapes of real servers, at one sample a minute and
//! beside another ensemble and another program.

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use super::lab::{Lab, SHORT_SESSIONS, group};
use super::project_file;
use super::replay::{Scrape, input_series, run_test};
use crate::backup::{back_up, wait_for_sync_note};
use crate::need;
use crate::support::dirs::Dir;
use crate::support::ensemble::{Group, Plan, Security};
use crate::support::small_disk::SmallDisk;
use crate::support::{Kind, cache};

const DASHBOARD: &str = "packaging/grafana/oxkeeper.json";
const NODE_EXPORTER: &str = include_str!("../../data/prometheus/node_exporter.txt");

/// Collects what the panels must show at the end of each phase.
struct Board {
    panels: Vec<Value>,
    minute: usize,
    checks: Vec<Value>,
}

/// Replaces the variables as Grafana does for the default selection.
fn expand(target: &Value) -> String {
    let window = if target["interval"] == "1m" { "4m" } else { "1m" };
    let query = target["expr"].as_str().unwrap();
    query.replace("$job", "ours").replace("$instance", ".*").replace("$__rate_interval", window)
}

impl Board {
    fn load() -> Board {
        let board: Value = serde_json::from_slice(&std::fs::read(project_file(DASHBOARD)).unwrap()).unwrap();
        Board { panels: board["panels"].as_array().unwrap().clone(), minute: 0, checks: Vec::new() }
    }

    fn look_at(&mut self, lab: &mut Lab) {
        lab.record(2);
        self.minute = lab.phases.iter().map(|phase| phase.minutes).sum::<usize>() - 1;
    }

    fn panel(&self, title: &str) -> &Value {
        self.panels.iter().find(|panel| panel["title"] == title).expect(title)
    }

    fn query(&self, title: &str) -> String {
        expand(&self.panel(title)["targets"][0])
    }

    fn expect(&mut self, query: &str, samples: &[Value]) {
        self.checks.push(
            json!({"eval_time": format!("{}m30s", self.minute), "expr": query, "exp_samples": samples}),
        );
    }

    fn shows(&mut self, title: &str, value: f64) {
        self.expect(&self.query(title), &[json!({"labels": "{}", "value": value})]);
    }

    fn names(&mut self, title: &str, label: &str, name: impl std::fmt::Display) {
        let sample = json!({"labels": format!("{{{label}='{name}'}}"), "value": 0});
        self.expect(&format!("0 * topk(1, {})", self.query(title)), &[sample]);
    }

    fn has_color(&mut self, title: &str, color: &str) {
        let steps = self.panel(title)["fieldConfig"]["defaults"]["thresholds"]["steps"].as_array().unwrap();
        let step = steps.iter().position(|step| step["color"] == color).expect(color);
        let end = steps.get(step + 1).map_or("Inf".to_owned(), |next| next["value"].to_string());
        self.expect(&format!("absent(max({}) >= {} < {end})", self.query(title), steps[step]["value"]), &[]);
    }

    fn has_roles(&mut self, role: impl Fn(u64) -> &'static str) {
        let names =
            self.panel("Roles")["fieldConfig"]["defaults"]["mappings"][0]["options"].as_object().unwrap();
        let samples = [1, 2, 3].map(|id| {
            let (value, _) = names.iter().find(|(_, name)| name["text"] == role(id)).unwrap();
            json!({"labels": format!("{{instance='{id}'}}"), "value": value.parse::<u8>().unwrap()})
        });
        self.expect(&self.query("Roles"), &samples);
    }

    /// Expects that no panel shows a foreign series, and that all have data unless their title starts with one of `idle`.
    fn is_filled(&mut self, idle: &[&str]) {
        for panel in self.panels.clone() {
            for query in panel["targets"].as_array().into_iter().flatten().map(expand) {
                self.expect(
                    &format!("({query}) and on (job, instance) (up{{job!='ours'}} or up{{instance='4'}})"),
                    &[],
                );
                if !idle.iter().any(|title| panel["title"].as_str().unwrap().starts_with(title)) {
                    self.expect(&format!("absent({query})"), &[]);
                }
            }
        }
    }

    fn verify(self, promtool: &Path, mut lab: Lab) {
        lab.phases.iter_mut().for_each(|phase| phase.targets.push(Scrape::parse(NODE_EXPORTER)));
        let mut series = input_series(&lab.phases, &json!(self.checks).to_string());
        let ours = series.iter().map(Value::to_string).filter(|text| text.contains("ours"));
        let second: Vec<Value> = ours.map(|text| text.replace("ours", "second").parse().unwrap()).collect();
        series.extend(second);
        let test = json!({"interval": "1m", "input_series": series, "promql_expr_test": self.checks});
        run_test(promtool, &json!({"tests": [test]}));
    }
}

#[test]
fn the_dashboard_follows_elections_and_an_outage() {
    let promtool = need!("dashboard: elections", cache::prometheus("promtool"));
    let mut board = Board::load();
    let mut lab = Lab::plain(3, &[]);
    let first = lab.leader();
    lab.shell(&["create", "/app"]);
    board.look_at(&mut lab);
    board.is_filled(&[
        "Disk",
        "Problems over",
        "Slow",
        "Busiest",
        "Certificates",
        "Keytab",
        "Authentications",
        "Denied",
    ]);
    board.names("Leader", "instance", first);
    board.shows("Serving members", 3.0);
    board.shows("Elections per day", 0.0);
    for title in ["Leader", "Serving members", "Missing", "Expired sessions", "Memory"] {
        board.has_color(title, "green");
    }

    // A leader that is stopped transfers its role first.
    lab.group.member(first).stop();
    lab.start_stopped();
    let leader = lab.leader();
    board.look_at(&mut lab);
    board.shows("Elections per day", 1.0);
    lab.group.member(first).kill();
    lab.wait(leader, "synced_followers", 1.0);
    board.look_at(&mut lab);
    board.shows("Serving members", 2.0);
    board.shows("Missing", 1.0);
    board.has_roles(|id| match id {
        _ if id == leader => "leader",
        _ if id == first => "down",
        _ => "follower",
    });
    lab.start_stopped();
    board.look_at(&mut lab);
    board.shows("Elections per day", 1.0);

    lab.group.members.iter_mut().for_each(|member| member.kill());
    lab.group.launch(1).unwrap();
    lab.wait(1, "oxkeeper_serving", 0.0);
    board.look_at(&mut lab);
    board.names("Leader", "instance", "no leader");
    board.has_roles(|id| if id == 1 { "no leader" } else { "down" });
    for title in ["Leader", "Serving members", "Missing"] {
        board.has_color(title, "red");
    }
    lab.start_stopped();
    board.look_at(&mut lab);
    board.shows("Elections per day", 2.0);
    board.verify(&promtool, lab);
}

#[test]
fn a_full_disk_and_a_failed_backup_turn_the_first_row_red() {
    let promtool = need!("dashboard: full disk", cache::prometheus("promtool"));
    let home = Dir::new("small-disk");
    let disk = need!("dashboard: full disk", SmallDisk::mount(home.path(), 200));
    let mut group = group(1, Security::PLAIN, &[SHORT_SESSIONS]).unwrap();
    group.member(1).put_data_in(disk.path());
    let data = group.member(1).data_dir().to_owned();
    let mut lab = Lab::start(group);
    let mut board = Board::load();
    board.look_at(&mut lab);
    board.names("Problems", "kind", "none");
    board.has_color("Disk", "green");
    board.has_color("Last backup", "orange");

    let backups = Dir::new("backups");
    back_up(&data, &backups.write("not-a-directory", ""), 1);
    lab.wait(1, "oxkeeper_backup_age_seconds", f64::INFINITY);
    lab.expire_sessions(1, 12);
    board.look_at(&mut lab);
    board.has_color("Last backup", "red");
    board.shows("Expired sessions", 12.0);

    wait_for_sync_note(&data);
    back_up(&data, backups.path(), 0);
    lab.wait_until(1, "oxkeeper_backup_age_seconds", f64::is_finite);
    disk.fill();
    lab.wait_problem("disk_full", true);
    board.look_at(&mut lab);
    board.has_color("Last backup", "green");
    board.names("Problems", "kind", "disk_full");
    board.has_color("Problems", "red");
    board.has_color("Disk", "red");
    board.verify(&promtool, lab);
}

#[test]
fn the_dashboard_counts_zookeepers_members_during_a_migration() {
    let promtool = need!("dashboard: migration", cache::prometheus("promtool"));
    let plan = Plan::of(&[Kind::Oxkeeper, Kind::Java396, Kind::Java396]);
    let mut lab = Lab::start(need!("dashboard: migration", Group::new(&plan)));
    let leader = lab.leader();
    let mut board = Board::load();
    board.look_at(&mut lab);
    board.names("Leader", "instance", leader);
    board.shows("Serving members", 3.0);
    board.shows("Missing", 0.0);
    board.has_roles(|id| match (id == 1, id == leader) {
        (true, true) => "leader",
        (true, false) => "follower",
        (false, true) => "ZooKeeper leader",
        (false, false) => "ZooKeeper",
    });
    lab.restart(leader);
    board.look_at(&mut lab);
    board.shows("Elections per day", 1.0);

    let leader = lab.leader();
    board.look_at(&mut lab);
    lab.phases.last_mut().unwrap().targets[1..].fill(Scrape::default());
    board.names("Leader", "instance", if leader == 1 { "1" } else { "not scraped" });
    board.verify(&promtool, lab);
}

#[test]
fn the_dashboard_fits_grafanas_schema() {
    let sdk = need!("dashboard: schema", cache::grafana_sdk());
    let mut command = Command::new(need!("dashboard: schema", cache::kazoo_python()));
    command.env("PYTHONPATH", sdk).arg(project_file("tests/process/alerts/schema.py"));
    let done = command.arg(project_file(DASHBOARD)).output().unwrap();
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
}
