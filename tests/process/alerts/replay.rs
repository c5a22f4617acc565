//! Turns a few scrapes into time series with one sample per minute, and lets promtool evaluate the rules.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use super::{RULES, project_file};
use crate::support::dirs::Dir;

const MINUTE_MS: f64 = 60_000.0;
const START_TIME: &str = "process_start_time_seconds";

/// The samples of one target, by name and labels. It is empty if the target is down.
#[derive(Clone, Default)]
pub struct Scrape {
    pub samples: BTreeMap<String, f64>,
    counters: BTreeSet<String>,
}

impl Scrape {
    pub fn parse(text: &str) -> Scrape {
        let mut scrape = Scrape::default();
        let mut kind = "";
        for (series, value) in text.lines().filter_map(|line| line.rsplit_once(' ')) {
            if series.starts_with("# TYPE") {
                kind = value;
            } else if !series.starts_with('#') {
                scrape.samples.insert(series.to_owned(), value.parse().unwrap());
                if kind != "gauge" && !series.contains("quantile=") {
                    scrape.counters.insert(series.to_owned());
                }
            }
        }
        scrape
    }
}

/// How often the events happen that were counted since the previous phase.
#[derive(Clone, Copy, PartialEq)]
pub enum Events {
    Once,
    EveryMinute,
}

/// A state of all targets, and how long it lasts.
#[derive(Clone)]
pub struct Phase {
    pub targets: Vec<Scrape>,
    pub minutes: usize,
    pub events: Events,
}

/// Returns the samples of one target for each minute. Gauges keep their values during a phase, except for
/// `uptime`, which follows the simulated time.
fn timeline(phases: &[Phase], target: usize, is_used: impl Fn(&str) -> bool) -> Vec<BTreeMap<&str, f64>> {
    let mut minutes = Vec::new();
    let mut previous = &phases[0].targets[target];
    let mut repeated = BTreeMap::new();
    let mut uptime = 24.0 * 60.0 * MINUTE_MS;
    for phase in phases {
        let scrape = &phase.targets[target];
        let has_restarted = scrape.samples.get(START_TIME) != previous.samples.get(START_TIME);
        if has_restarted {
            repeated.clear();
            uptime = 0.0;
        }
        let repeats = phase.events == Events::EveryMinute && !has_restarted;
        let used: Vec<_> = scrape.samples.iter().filter(|(series, _)| is_used(series)).collect();
        for minute in 0..phase.minutes {
            let mut samples = BTreeMap::from([("up", f64::from(!scrape.samples.is_empty()))]);
            for &(series, value) in &used {
                let added = repeated.entry(series).or_insert(0.0);
                if repeats && minute > 0 && scrape.counters.contains(series) {
                    *added += value - previous.samples.get(series).unwrap_or(&0.0);
                }
                samples.insert(series, if series == "uptime" { uptime } else { value + *added });
            }
            minutes.push(samples);
            uptime += MINUTE_MS;
        }
        previous = scrape;
    }
    minutes
}

/// Returns the series that `queries` use, in the job `ours`. The job `other` gets a copy without Oxkeeper's
/// own metrics, which is what a ZooKeeper ensemble with the same fault would export.
pub fn input_series(phases: &[Phase], queries: &str) -> Vec<Value> {
    let words: BTreeSet<&str> = queries.split(|c: char| !c.is_alphanumeric() && c != '_').collect();
    let mut input = Vec::new();
    for target in 0..phases[0].targets.len() {
        let minutes = timeline(phases, target, |series| words.contains(series.split('{').next().unwrap()));
        for series in minutes.iter().flat_map(BTreeMap::keys).collect::<BTreeSet<_>>() {
            let values = minutes.iter().map(|at| at.get(series).map_or("stale".to_owned(), f64::to_string));
            let values = values.collect::<Vec<_>>().join(" ");
            let (name, labels) = series.split_once('{').unwrap_or((series, "}"));
            for job in
                ["ours", "other"].into_iter().filter(|job| *job == "ours" || !name.starts_with("oxkeeper_"))
            {
                let series = format!("{name}{{job=\"{job}\",instance=\"{}\",{labels}", target + 1);
                input.push(json!({"series": series, "values": values}));
            }
        }
    }
    input
}

/// Asserts that each alert in `fires` fires before the last phase, that at most those in `also` accompany
/// them, and that no alert is active at the end of the first and the last phase.
pub fn check(promtool: &Path, phases: &[Phase], fires: &str, also: &str) {
    let end = phases.iter().map(|phase| phase.minutes).sum::<usize>() - 1;
    let before_repair = end - phases.last().unwrap().minutes;
    let is_empty = |minute: usize, expr: &str| json!({"eval_time": format!("{minute}m"), "expr": expr});
    let fired = |filter: &str| format!("count_over_time(ALERTS{{alertstate='firing',{filter}}}[1w])");
    let has_fired = |alert: &str| {
        let (name, severity) = alert.split_once(':').unwrap_or((alert, ".*"));
        fired(&format!("alertname=~'{name}( .*)?',severity=~'{severity}'"))
    };
    let allowed = fires.split_whitespace().chain(also.split_whitespace());
    let unexpected = allowed.fold(fired(""), |rest, alert| format!("{rest} unless {}", has_fired(alert)));
    let mut checks = vec![
        is_empty(phases[0].minutes - 1, "ALERTS"),
        is_empty(end, "ALERTS"),
        is_empty(end, &fired("job!='ours'")),
        is_empty(end, &unexpected),
    ];
    for name in fires.split_whitespace() {
        checks.push(is_empty(before_repair, &format!("absent({})", has_fired(name))));
    }
    let rules = std::fs::read_to_string(project_file(RULES)).unwrap();
    let test = json!({
        "rule_files": [project_file(RULES)],
        "evaluation_interval": "1m",
        "group_eval_order": ["oxkeeper", "mrs"],
        "tests": [{"interval": "1m", "input_series": input_series(phases, &rules), "promql_expr_test": checks}],
    });
    run_test(promtool, &test);
}

pub fn run_test(promtool: &Path, test: &Value) {
    let home = Dir::new("alerts");
    let file = home.write("test.json", &format!("{test:#}"));
    let done = Command::new(promtool).args(["test", "rules"]).arg(file).output().unwrap();
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&[done.stdout, done.stderr].concat()));
}
