//! Tests of the benchmark's own code. The benchmark decides whether performance goals are met, so its
//! warm-up, medians, verdicts, reply parsing and generated snapshots have to be correct.
#![allow(dead_code)] // the tests use only some of the items of these modules

mod format;
mod kind;
#[path = "hard_disk/model.rs"]
mod model;
mod plot;
mod record;
mod report;
mod results;
mod rows;
mod seed;
mod stats;
mod verdict;
mod warm;
mod wire;

use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, io};

use kind::Kind;
use record::{Record, Run};
use results::{Plan, Results};
use rows::{Group, Measurement};
use verdict::{Defect, Verdict};
use warm::{Ending, Times, WarmUp, Window};

#[test]
fn median_takes_the_middle_and_spread_the_range() {
    assert_eq!(stats::median(&[3.0, 1.0, 2.0]), Some(2.0));
    assert_eq!(stats::median(&[4.0, 1.0, 2.0, 3.0]), Some(2.5));
    assert_eq!(stats::median(&[]), None);
    assert_eq!(stats::spread(&[9.0, 10.0, 11.0]), Some(0.2));
    assert_eq!(stats::spread(&[10.0]), None);
    assert_eq!(stats::spread(&[0.0, 0.0]), Some(0.0));
    assert_eq!(stats::spread(&[1.0, 9.0, 10.0, 10.0, 10.0, 10.0, 10.0, 10.0, 11.0, 99.0]), Some(0.2));
}

/// Replays windows of five seconds, given as their CPU time and the share in which a JVM compiled. Returns the
/// warm-up and the CPU time of the one measured window.
fn replay(limit_seconds: u64, windows: &[(f64, Option<f64>)]) -> (WarmUp, f64) {
    let length = Duration::from_secs(5);
    let times = Times { warm_up_limit: Duration::from_secs(limit_seconds), windows: 1, ..Times::FULL };
    let mut windows = windows.iter().copied();
    let series = warm::series(times, |_, _| {
        let (cpu_per_million, compiling) = windows.next().expect("the warm-up should have ended");
        Ok(Window { length, cpu_per_million, rate: 1.0, wake_ups: 0.0, compiling })
    })
    .unwrap();
    (series.warm_up, series.windows[0].cpu_per_million)
}

#[test]
fn the_measurement_begins_after_two_windows_that_agree() {
    let windows = [258.0, 151.0, 119.0, 80.0, 74.0, 75.0].map(|cpu| (cpu, None));
    assert_eq!(replay(60, &windows), (WarmUp { seconds: 25, ending: Ending::Steady }, 75.0));
}

#[test]
fn a_plateau_does_not_end_the_warm_up_of_a_jvm() {
    let busy = [(150.0, Some(0.4)); 5];
    let idle = [(76.0, Some(0.01)), (74.0, Some(0.0)), (75.0, Some(0.0))];
    assert_eq!(
        replay(60, &[&busy[..], &idle].concat()),
        (WarmUp { seconds: 35, ending: Ending::Steady }, 75.0)
    );
    assert_eq!(replay(60, &[(75.0, Some(0.0)); 5]).0.seconds, 20);
}

#[test]
fn a_warm_up_that_reaches_its_limit_says_why() {
    let swinging = [10.0, 20.0, 10.0, 20.0].map(|cpu| (cpu, None));
    assert_eq!(replay(15, &swinging).0, WarmUp { seconds: 15, ending: Ending::Unsteady });
    assert_eq!(replay(25, &[(150.0, Some(0.4)); 6]).0, WarmUp { seconds: 25, ending: Ending::Cold });
}

#[test]
fn only_a_repeated_type_of_request_shortens_the_warm_up_of_a_jvm() {
    let history = warm::History::default();
    let seconds = |op, busy_windows: usize| {
        let mut shares = std::iter::repeat_n(0.4, busy_windows);
        let series = warm::series(history.begin(op, Times::FULL), |_, length| {
            let compiling = shares.next().or(Some(0.0));
            Ok(Window { length, cpu_per_million: 75.0, rate: 1.0, wake_ups: 0.0, compiling })
        });
        series.unwrap().warm_up.seconds
    };
    assert_eq!(seconds(wire::op::GET, 0), 23);
    assert_eq!(seconds(wire::op::GET, 0), 8);
    assert_eq!(seconds(wire::op::GET, 10), 35);
    assert_eq!(seconds(wire::op::SET, 0), 23);
}

fn run(server: Kind, values: &[f64], ending: Ending) -> Run {
    let warm_up = Some(WarmUp { seconds: 30, ending });
    Run::new(server, &Measurement { values: values.to_vec(), warm_up, ..Measurement::default() })
}

fn record(conditions: &str, id: &str, runs: impl IntoIterator<Item = Run>) -> Record {
    let mut record = Record::new(vec![conditions.to_owned()]);
    runs.into_iter().for_each(|run| record.add(id, run));
    record
}

fn judge(id: &str, java: &[f64], oxkeeper: &[f64]) -> Verdict {
    let runs = [run(Kind::Java, java, Ending::Steady), run(Kind::Oxkeeper, oxkeeper, Ending::Steady)];
    verdict::lines(&record("today", id, [runs.clone(), runs].concat()))[0].verdict()
}

#[test]
fn a_single_run_gives_no_verdict() {
    let oxkeeper = run(Kind::Oxkeeper, &[1.0, 1.0], Ending::Steady);
    let runs = [run(Kind::Java, &[100.0, 100.0], Ending::Steady), oxkeeper.clone(), oxkeeper];
    assert_eq!(verdict::lines(&record("today", "site", runs))[0].verdict(), Verdict::Inconclusive);
}

#[test]
fn one_exception_misses_a_goal_of_zero() {
    let disconnects = [&[0.0; 13][..], &[100.0]].concat();
    assert_eq!(judge("3-closed", &[], &disconnects), Verdict::Missed(101.0));
}

#[test]
fn a_row_whose_spread_exceeds_its_margin_is_inconclusive() {
    // The goal is a ratio of 0.3, so both 24 and 37.5 have a margin of a quarter.
    let calm = [90.0, 100.0, 110.0];
    let noisy = [80.0, 100.0, 110.0];
    assert_eq!(judge("site", &calm, &[24.0, 24.0]), Verdict::Met);
    assert_eq!(judge("site", &calm, &[37.5, 37.5]), Verdict::Missed(1.25));
    assert_eq!(judge("site", &noisy, &[24.0, 24.0]), Verdict::Inconclusive);
    assert_eq!(judge("site", &noisy, &[37.5, 37.5]), Verdict::Inconclusive);
    assert_eq!(judge("site", &calm, &[18.0, 24.0, 30.0]), Verdict::Inconclusive);
    assert_eq!(judge("site", &calm, &[0.5, 1.0, 2.0]), Verdict::Inconclusive);
    assert_eq!(judge("site", &[], &[24.0, 24.0]), Verdict::NotJudged);
}

#[test]
fn an_absolute_goal_does_not_depend_on_java() {
    assert_eq!(judge("rss", &[500.0, 1500.0], &[272.0, 274.0]), Verdict::Met);
    assert_eq!(judge("3-closed", &[], &[0.0, 0.0]), Verdict::Met);
}

#[test]
fn the_faster_release_of_zookeeper_is_the_comparison() {
    let with = |newer, ending| {
        let runs = [
            run(Kind::Java, &[100.0], Ending::Steady),
            run(Kind::Java310, &[newer], ending),
            run(Kind::Oxkeeper, &[40.0], Ending::Steady),
        ];
        let record = record("today", "krb-login", [runs.clone(), runs].concat());
        (verdict::lines(&record)[0].verdict(), report::markdown(&record))
    };
    for (newer, ending, verdict, cell) in [
        (200.0, Ending::Steady, Verdict::Met, "| 3.9: 100 (100; 100) |"),
        (40.0, Ending::Steady, Verdict::Missed(2.0), "| 3.10: 40.0 (40.0; 40.0) |"),
        (200.0, Ending::Cold, Verdict::Inconclusive, "| 100 (100; 100) |"),
    ] {
        let (actual, page) = with(newer, ending);
        assert_eq!(actual, verdict);
        assert!(page.contains(cell), "{cell}: {page}");
    }
}

#[test]
fn a_goal_relative_to_the_floor_needs_the_floor() {
    let runs = [(Kind::Java, 600.0), (Kind::Oxkeeper, 300.0), (Kind::Floor, 100.0)]
        .map(|(server, value)| run(server, &[value], Ending::Steady));
    let with_floor = record("today", "3-writer-cpu", [runs.clone(), runs].concat());
    assert_eq!(verdict::lines(&with_floor)[0].verdict(), Verdict::Missed(2.0));
    assert!(report::markdown(&with_floor).contains("| 100 (100; 100) | 0.500; 3.00 × floor |"));
    assert_eq!(judge("3-writer-cpu", &[600.0], &[300.0]), Verdict::NotJudged);
}

#[test]
fn the_page_names_the_measurements_that_its_run_lacks() {
    let runs = vec![run(Kind::Java, &[100.0], Ending::Steady); 2];
    let page = report::markdown(&record("today", "site", runs));
    assert!(page.contains("not yet measured (Java): `site-paced`,"), "{page}");
    assert!(page.contains("not yet measured (Java-3.10): `site`,"), "{page}");
}

#[test]
fn a_speedup_under_load_and_runs_that_disagree_are_inconclusive() {
    assert_eq!(judge("snap-calm", &[], &[0.43, 0.44]), Verdict::Inconclusive);
    assert_eq!(judge("snap-calm", &[], &[1.1, 2.7]), Verdict::Inconclusive);
    assert_eq!(judge("snap-calm", &[], &[1.0, 1.2]), Verdict::Met);
}

#[test]
fn a_warm_up_that_reached_its_limit_gives_no_verdict_and_a_cold_jvm_no_figure() {
    let with = |ending| {
        let runs =
            [run(Kind::Java, &[512.0, 512.0], ending), run(Kind::Oxkeeper, &[12.0, 12.0], Ending::Steady)];
        record("today", "site", [runs.clone(), runs].concat())
    };
    let unsteady = with(Ending::Unsteady);
    assert_eq!(verdict::lines(&unsteady)[0].verdict(), Verdict::Inconclusive);
    assert!(report::markdown(&unsteady).contains("a warm-up (Java) reached its limit"));
    let cold = with(Ending::Cold);
    assert_eq!(verdict::lines(&cold)[0].ratio_of(Kind::Oxkeeper), None);
    assert!(!report::markdown(&cold).contains("512"));
    assert!(report::markdown(&cold).contains("so Java's figures are withheld"));
}

#[test]
fn a_percentile_is_the_same_in_both_columns() {
    let runs = [1, 50].map(|millis| {
        let mut latency = stats::Histogram::default();
        latency.record(Duration::from_millis(millis));
        Run::new(Kind::Oxkeeper, &Measurement::quantile(latency, 0.99))
    });
    let record = record("today", "snap", runs);
    let line = &verdict::lines(&record)[0];
    assert_eq!(line.latency(Kind::Oxkeeper).map(|[_, p99, _]| p99), line.value(Kind::Oxkeeper));
}

#[test]
fn the_bars_of_the_chart_are_proportional_to_the_figures() {
    let runs = [run(Kind::Java, &[200.0], Ending::Steady), run(Kind::Oxkeeper, &[50.0], Ending::Steady)];
    let chart = plot::svg(&record("today", "site", runs));
    for part in ["CPU time", "width=\"520\"", "200 µs", "width=\"130\"", "50.0 µs"] {
        assert!(chart.contains(part), "{part}: {chart}");
    }
}

#[test]
fn only_zero_is_printed_as_zero() {
    let cases = [
        (0.0, "0"),
        (0.000_494, "0.000494"),
        (0.024, "0.0240"),
        (12.44, "12.4"),
        (999.7, "1,000"),
        (26_837.0, "26,837"),
    ];
    for (value, text) in cases {
        assert_eq!(format::number(Some(value)), text);
    }
    assert_eq!(format::number(None), "-");
}

#[test]
fn the_benchmark_fails_if_every_run_exceeds_a_ceiling_or_is_far_from_its_goal() {
    let defect = |id, java: &[f64], oxkeeper: [f64; 2]| {
        let runs = oxkeeper.map(|value| run(Kind::Oxkeeper, &[value], Ending::Steady));
        let runs = runs.into_iter().chain([run(Kind::Java, java, Ending::Steady)]);
        verdict::lines(&record("today", id, runs))[0].defect()
    };
    assert_eq!(defect("3-calls", &[], [11.0, 30.0]), None);
    assert_eq!(defect("3-calls", &[], [15.0, 300.0]), Some(Defect::TooHigh(1.25)));
    assert_eq!(defect("3-closed", &[], [0.0, 1.0]), Some(Defect::TooHigh(2.0)));
    assert_eq!(defect("site", &[100.0], [36.0, 37.0]), None);
    assert_eq!(defect("site", &[100.0], [90.0, 96.0]), Some(Defect::TooHigh(3.0)));
    assert_eq!(defect("site", &[], [36.0, 37.0]), Some(Defect::NoFigure));
    assert_eq!(defect("3-open", &[100.0], [110.0, 120.0]), None);
}

/// Runs the published plan, with `load` in place of the servers.
fn full_run(file: &Path, mut load: impl FnMut(&str, Kind) -> io::Result<f64>) -> Record {
    Results::open(Record::default(), Some(file.to_owned())).unwrap().complete(&Plan::PUBLISHED, |results| {
        for (group, server) in
            Group::ALL.into_iter().flat_map(|group| Kind::ALL.map(|server| (group, server)))
        {
            results.run_group(group, &[server], |results| {
                for id in results.pending(group, server) {
                    results.measure(id, server, || load(id, server).map(Measurement::one))?;
                }
                Ok(())
            });
        }
    })
}

#[test]
fn a_run_survives_a_failed_row_and_is_published_once_that_has_been_measured() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path();
    for file in [report::PAGE, report::CHART] {
        fs::create_dir_all(root.join(file).parent().unwrap()).unwrap();
    }
    let file = root.join("progress.json");
    let incomplete = full_run(&file, |id, server| match (id, server) {
        ("site", Kind::Oxkeeper) => Err(io::Error::other("a session was lost")),
        ("churn", Kind::Java) => Ok(50.0),
        _ => Ok(100.0),
    });
    let refusal = report::publish(&incomplete, root).unwrap_err().to_string();
    assert!(refusal.contains("for site on Oxkeeper;"), "{refusal}");
    assert!(!root.join(report::PAGE).exists() && !root.join(report::RECORD).exists());

    let mut values = [20.0, 22.0].into_iter();
    let complete = full_run(&file, |_, _| Ok(values.next().expect("only two runs are missing")));
    assert_eq!(verdict::lines(&complete)[0].defect(), Some(Defect::Failed));
    report::publish(&complete, root).unwrap();
    assert_generated(root);
    let page = fs::read_to_string(root.join(report::PAGE)).unwrap();
    assert!(!page.contains("not yet measured"));
    let (main, further) = page.split_once("## Further rows").unwrap();
    for row in rows::ROWS.iter().filter(|row| row.is_published) {
        let cell = format!("| {} |", row.title);
        let is_main = rows::MAIN_ROWS.contains(&row.id);
        assert_eq!((main.contains(&cell), further.contains(&cell)), (is_main, !is_main), "{}", row.id);
    }
    assert!(rows::MAIN_ROWS.iter().all(|id| rows::find(id).is_some()));
    for part in [
        "| 21.0 (20.0; 22.0) |",
        "an attempt (Oxkeeper) failed",
        "*connect and close*: Oxkeeper's figure is above",
    ] {
        assert!(page.contains(part), "{part}: {page}");
    }
}

#[test]
fn each_measurement_is_stored_before_the_next_one_begins() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("progress.json");
    let mut stored = Vec::new();
    full_run(&file, |id, server| {
        if id == "site-paced" {
            stored.push(Record::load(&file)?.count("site", server));
        }
        Ok(1.0)
    });
    assert_eq!(stored, [1, 1, 1, 2, 2, 2]);
}

#[test]
fn a_server_that_does_not_start_is_tried_once_per_pass() {
    let mut starts = 0;
    let record = Results::open(Record::default(), None).unwrap().complete(&Plan::PUBLISHED, |results| {
        results.run_group(Group::Trio, &[Kind::Java], |_| {
            starts += 1;
            Err(io::Error::other("no JVM"))
        });
    });
    assert_eq!(starts, 3);
    assert_eq!(record.row("3-writer").unwrap().failed, [Kind::Java; 3]);
}

#[test]
fn another_binary_or_host_does_not_continue_a_run() {
    let name = |binary, host| record(binary, "site", []).file_name(host);
    assert_eq!(name("a", "x"), name("a", "x"));
    assert_ne!(name("a", "x"), name("b", "x"));
    assert_ne!(name("a", "x"), name("a", "y"));
}

fn assert_generated(root: &Path) {
    let record = Record::load(&root.join(report::RECORD)).unwrap();
    // A measurement may be newer than the run, but the run must have finished those that it began.
    for (row, server) in Plan::PUBLISHED.missing(&record) {
        let has_failed = record.row(row.id).is_some_and(|row| row.failed.contains(&server));
        assert!(record.count(row.id, server) == 0 && !has_failed, "{} is incomplete", row.id);
    }
    for (file, generated) in [(report::PAGE, report::markdown(&record)), (report::CHART, plot::svg(&record))]
    {
        let published = fs::read_to_string(root.join(file)).unwrap();
        assert!(published == generated, "{file} is out of date: run `make bench ARGS=--report`");
    }
}

#[test]
fn the_published_page_is_generated_from_the_record() {
    assert_generated(Path::new(env!("CARGO_MANIFEST_DIR")));
}

#[test]
fn the_hard_disk_charges_for_seeks_and_for_data() {
    let mut now = Instant::now();
    let mut disk = model::Model::new(now);
    // Returns the milliseconds of the writes and of the flush after them. 150,000 bytes take one.
    let mut commit = |writes: &[(usize, usize)]| {
        let begun = now;
        for (offset, length) in writes {
            now += disk.write(now, *offset, *length);
        }
        let written = now;
        now += disk.flush(now);
        [written - begun, now - written].map(|time| time.as_millis())
    };
    assert_eq!(commit(&[]), [0, 0]);
    assert_eq!(commit(&[(0, 150_000), (150_000, 150_000)]), [0, 10]);
    assert_eq!(commit(&[(300_000, 150_000), (0, 150_000)]), [0, 18]);
    assert_eq!(commit(&[(0, 150_000_000)]), [908, 100]);
}

#[test]
fn quantiles_overestimate_by_at_most_two_percent() {
    let mut h = stats::Histogram::default();
    for us in 1..=100_000u64 {
        h.record(Duration::from_micros(us));
    }
    for (q, truth) in [(0.5, 50_000.0), (0.99, 99_000.0), (0.999, 99_900.0), (1.0, 100_000.0)] {
        let got = h.quantile_us(q).unwrap();
        assert!(got >= truth && got <= truth * 1.02, "{q}: {got} for {truth}");
    }
}

#[test]
fn replies_are_reassembled_across_partial_reads() {
    let mut stream = Vec::new();
    for xid in 1..=50i32 {
        let mut body = xid.to_be_bytes().to_vec();
        body.extend_from_slice(&7i64.to_be_bytes());
        body.extend_from_slice(&(-xid).to_be_bytes());
        body.resize(16 + xid as usize, 0);
        stream.extend_from_slice(&wire::frame(&body));
    }
    let mut replies = wire::Replies::with_capacity(8);
    let mut seen = Vec::new();
    for mut piece in stream.chunks(13) {
        while !piece.is_empty() {
            replies.fill(&mut piece).unwrap();
            while let Some(reply) = replies.next() {
                assert_eq!(reply.err, -reply.xid);
                seen.push(reply.xid);
            }
        }
    }
    assert_eq!(seen, (1..=50).collect::<Vec<_>>());
}

#[test]
fn a_seeded_snapshot_has_30_byte_names_and_a_trailer() {
    let name = seed::leaf(12, 345);
    assert_eq!(name.rsplit('/').next().unwrap().len(), 30);
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("snapshot.1");
    let nodes = seed::write(&file, 2000, b"value").unwrap();
    assert_eq!(nodes, 1 + 3 + 1 + 1000 + 2000);
    let bytes = std::fs::read(&file).unwrap();
    assert_eq!(&bytes[..4], b"ZKSN");
    assert_eq!(&bytes[bytes.len() - 5..], b"\0\0\0\x01/");
}
