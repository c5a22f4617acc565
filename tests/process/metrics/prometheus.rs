//! Lets a real Prometheus scrape three members and evaluate the packaged rules. The tests in `alerts` cover
//! each rule.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::get;
use super::scraped::MetricsEnsemble;
use crate::need;
use crate::support::dirs::Dir;
use crate::support::process::Process;
use crate::support::{cache, ports};

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("packaging/prometheus")
}

#[test]
fn a_real_prometheus_scrapes_three_members_and_evaluates_the_rules() {
    let prometheus = need!("scrapes by Prometheus", cache::prometheus("prometheus"));
    let mut scraped = MetricsEnsemble::start();
    scraped.generate_traffic();
    let home = Dir::new("prometheus");
    let ids: Vec<u64> = scraped.ports.keys().copied().collect();
    for id in &ids {
        let page = home.write(&format!("page{id}"), &scraped.scrape(*id));
        // The metric names come from ZooKeeper, whose counters have no `_total` suffix, so lint warnings
        // about that are ignored.
        let tool = cache::prometheus("promtool").expect("beside prometheus");
        let page = std::fs::File::open(page).expect("written");
        let lint = Command::new(tool).args(["check", "metrics"]).stdin(page).output().expect("it runs");
        let said = String::from_utf8_lossy(&lint.stderr).into_owned();
        assert!(!said.contains("error while linting"), "{said}");
        let ours: Vec<&str> = said.lines().filter(|line| is_relevant_lint(line)).collect();
        assert_eq!(ours, Vec::<&str>::new(), "promtool check metrics");
    }
    let targets: Vec<String> = scraped.ports.values().map(|port| format!("'127.0.0.1:{port}'")).collect();
    let config = home.write(
        "prometheus.yml",
        &format!(
            "global: {{scrape_interval: 1s, evaluation_interval: 1s}}\nrule_files: ['{}']\nscrape_configs:\n\
             - {{job_name: zk, static_configs: [{{targets: [{}]}}]}}\n",
            folder().join("rules.yml").display(),
            targets.join(", ")
        ),
    );
    let port = ports::free();
    let mut command = Command::new(prometheus);
    command
        .arg(format!("--config.file={}", config.display()))
        .arg(format!("--storage.tsdb.path={}", home.path().join("tsdb").display()))
        .arg(format!("--web.listen-address=127.0.0.1:{port}"));
    let process = Process::start(command, &home.path().join("log")).expect("it starts");
    let deadline = Instant::now() + Duration::from_secs(90);
    // Wait for more than two scrapes of each member, because a rate needs at least two samples.
    while query_value(port, "sum(min_over_time(up[1h]) * (count_over_time(up[1h]) > bool 2))") != Some(3.0) {
        assert!(Instant::now() < deadline, "three members are not scraped:\n{}", process.log());
        std::thread::sleep(Duration::from_millis(200));
    }
    let rules = query(port, "/api/v1/rules").expect("rules");
    let groups = rules["data"]["groups"].as_array().cloned().unwrap_or_default();
    assert_eq!(groups.len(), 2, "{rules}");
    for rule in groups.iter().flat_map(|g| g["rules"].as_array().cloned().unwrap_or_default()) {
        assert_eq!(rule["health"], "ok", "{rule}");
    }
    assert_eq!(query_value(port, "sum(oxkeeper:up)"), Some(3.0));
}

/// Returns whether a lint warning concerns one of Oxkeeper's own metrics and is not caused by following
/// ZooKeeper's naming. The name of the clock skew has been released, so it keeps its abbreviated unit.
fn is_relevant_lint(line: &str) -> bool {
    line.starts_with("oxkeeper_")
        && !["_total", "non-counter", "clock_skew_ms"].iter().any(|it| line.contains(it))
}

fn query(port: u16, target: &str) -> Option<Value> {
    serde_json::from_str(&get(port, target).ok()?).ok()
}

/// Evaluates a PromQL expression and returns its single value.
fn query_value(port: u16, expression: &str) -> Option<f64> {
    let escaped: String = expression.bytes().map(|b| format!("%{b:02x}")).collect();
    let answer = query(port, &format!("/api/v1/query?query={escaped}"))?;
    answer["data"]["result"][0]["value"][1].as_str()?.parse().ok()
}
