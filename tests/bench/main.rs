//! Tests of the benchmark's own code. The benchmark decides whether performance goals are met, so its
//! warm-up, medians, verdicts, reply parsing and generated snapshots have to be correct.
#![allow(dead_code)] // the tests use only some of the items of these modules

mod format;
mod kind;
mod plot;
mod record;
mod report;
mod rows;
mod seed;
mod stats;
mod verdict;
mod warm;
mod wire;

use std::path::Path;
use std::time::Duration;

use kind::Kind;
use record::{Merge, Record, Run};
use rows::Measurement;
use verdict::Verdict;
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
    let times = Times { warm_up_limit: Duration::from_secs(limit_seconds), window: length, windows: 1 };
    let mut windows = windows.iter().copied();
    let series = warm::series(times, |_| {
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
    // The goal is a ratio of 0.25, so both 20 and 31.25 have a margin of a quarter.
    let calm = [90.0, 100.0, 110.0];
    let noisy = [80.0, 100.0, 110.0];
    assert_eq!(judge("site", &calm, &[20.0, 20.0]), Verdict::Met);
    assert_eq!(judge("site", &calm, &[31.25, 31.25]), Verdict::Missed(1.25));
    assert_eq!(judge("site", &noisy, &[20.0, 20.0]), Verdict::Inconclusive);
    assert_eq!(judge("site", &noisy, &[31.25, 31.25]), Verdict::Inconclusive);
    assert_eq!(judge("site", &calm, &[15.0, 20.0, 25.0]), Verdict::Inconclusive);
    assert_eq!(judge("site", &calm, &[0.5, 1.0, 2.0]), Verdict::Inconclusive);
    assert_eq!(judge("site", &[], &[20.0, 20.0]), Verdict::NotJudged);
}

#[test]
fn an_absolute_goal_does_not_depend_on_java() {
    assert_eq!(judge("rss", &[500.0, 1500.0], &[272.0, 274.0]), Verdict::Met);
    assert_eq!(judge("3-closed", &[], &[0.0, 0.0]), Verdict::Met);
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
fn a_percentile_is_the_same_in_both_tables() {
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
fn publishing_some_rows_keeps_the_others_with_their_own_conditions() {
    let one = |conditions, id| record(conditions, id, [run(Kind::Oxkeeper, &[1.0], Ending::Steady)]);
    let summary = |record: &Record, id| {
        let row = record.row(id).unwrap();
        format!("{} from {}", row.runs.len(), record.conditions()[row.conditions][0])
    };
    let mut published = one("Monday", "get");
    published.merge(one("Tuesday", "site"), Merge::Replace);
    published.merge(one("Tuesday", "site"), Merge::Append);
    assert_eq!(summary(&published, "get"), "1 from Monday");
    assert_eq!(summary(&published, "site"), "2 from Tuesday");
    published.merge(one("Tuesday", "site"), Merge::Replace);
    published.merge(one("Tuesday", "get"), Merge::Append);
    assert_eq!(summary(&published, "site"), "1 from Tuesday");
    assert_eq!(summary(&published, "get"), "1 from Tuesday");
    assert_eq!(published.conditions().len(), 1);
}

#[test]
fn the_published_page_is_generated_from_the_record() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let record = Record::load(&root.join("tests/bench/results.json")).unwrap();
    for (file, generated) in [
        ("tests/bench/results.md", report::markdown(&record)),
        ("docs/images/benchmarks.svg", plot::svg(&record)),
    ] {
        let published = std::fs::read_to_string(root.join(file)).unwrap();
        assert!(published == generated, "{file} is out of date: run `make bench ARGS=--report`");
    }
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
