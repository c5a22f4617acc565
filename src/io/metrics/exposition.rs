//! Formats the metrics in the Prometheus text exposition format, version 0.0.4.
//!
//! # Invariants
//!
//! * For ZooKeeper's metrics, the names, types, quantiles and label names match its
//!   `PrometheusMetricsProvider`. In particular, counter names get no `_total` suffix.
//! * As in ZooKeeper, the help text of these metrics is just their name. The `process_*` metrics are the
//!   exception and have a description.
//! * The quantiles of an empty summary are NaN.

use std::collections::HashMap;

use prometheus::TextEncoder;
use prometheus::proto::{
    Counter, Gauge, LabelPair, Metric, MetricFamily, MetricType, Quantile, Summary as Samples,
};

use super::decisions;
use super::descriptions::OWN;
use super::gauges::{GAUGES, Gauges};
use super::histogram::HistogramCheckpoint;
use super::kinds::{Detail, Kind, Summary};
use super::logins;
use super::oxkeeper;
use super::table::Metrics;
use super::tls;
use super::turned_away;
use crate::control::turned_away::Cause;
use crate::os::clock;
use crate::types::text::escape_key;

/// A checkpoint of the histogram of every summary, indexed by metric name and, for a keyed summary, by key.
pub(super) type SummaryCheckpoints = HashMap<(&'static str, Option<String>), HistogramCheckpoint>;

/// The name of the only label of a keyed metric.
const LABEL: &str = "key";

/// Returns the metrics in the Prometheus text format, with quantiles computed over all recorded values.
///
/// Use [`super::window::QuantileWindow`] to get quantiles over the last few minutes.
#[cfg(test)]
pub(crate) fn exposition(metrics: &Metrics, gauges: &Gauges) -> String {
    to_text(&families(metrics, gauges))
}

/// Encodes metric families in the Prometheus text format.
pub(super) fn to_text(families: &[MetricFamily]) -> String {
    let mut text = String::with_capacity(64 * 1024);
    // The encoder fails only on a family without a name or without samples, and this module creates neither.
    // Even if it did fail, the text encoded up to that point would remain usable.
    let _ = TextEncoder::new().encode_utf8(families, &mut text);
    text
}

/// Returns the metric families for `mntr`, with quantiles computed over all recorded values. Oxkeeper's own
/// metrics are omitted while they are zero, so that the output normally looks like ZooKeeper's.
pub(crate) fn families(metrics: &Metrics, gauges: &Gauges) -> Vec<MetricFamily> {
    let mut all = families_since(metrics, gauges, &SummaryCheckpoints::new());
    for family in all.iter_mut().filter(|family| family.name().starts_with("oxkeeper_")) {
        family
            .mut_metric()
            .retain(|m| m.get_counter().get_value() != 0.0 || m.get_gauge().get_value() != 0.0);
    }
    all.retain(|family| !family.get_metric().is_empty());
    all
}

/// Returns the metric families for a scrape, with quantiles over the values recorded after `base`.
///
/// Counters are included at zero wherever their labels are known in advance, because Prometheus does not
/// count the first value of a series as an increase.
pub(super) fn families_since(
    metrics: &Metrics,
    gauges: &Gauges,
    base: &SummaryCheckpoints,
) -> Vec<MetricFamily> {
    let mut all = gauge_families(gauges);
    for (name, value) in metrics.counters() {
        let sample = counter(value.get() as f64, None);
        all.push(family(name, MetricType::COUNTER, vec![sample]));
    }
    for (name, set) in metrics.counter_sets() {
        let samples = set.all();
        let samples = samples.iter().map(|(key, c)| counter(c.get() as f64, Some(key)));
        all.push(family(name, MetricType::COUNTER, samples.collect()));
    }
    for (name, value) in metrics.summaries() {
        let sample = summary(value, None, base.get(&(name, None)));
        all.push(family(name, MetricType::SUMMARY, vec![sample]));
    }
    for (name, set) in metrics.summary_sets() {
        let samples = set.all();
        let past = |key: &str| base.get(&(name, Some(key.to_owned())));
        let samples = samples.iter().map(|(key, s)| summary(s, Some(key), past(key)));
        all.push(family(name, MetricType::SUMMARY, samples.collect()));
    }
    all.push(decision_family(metrics));
    all.extend(login_families(metrics));
    all.extend(turned_away_families(metrics));
    all.extend(tls_families(metrics));
    all.extend(metrics.own.all().into_iter().map(own_family));
    all.retain(|family| !family.get_metric().is_empty());
    all
}

/// Builds `oxkeeper_decisions`, which has the labels `operation` and `result`.
fn decision_family(metrics: &Metrics) -> MetricFamily {
    let samples = metrics.decisions.all().into_iter().map(|(operation, outcome, count)| {
        let labels = [("operation", operation.name()), ("result", outcome.name())];
        let mut sample = Metric::from_label(labels.iter().map(|(n, v)| label(n, v)).collect());
        sample.set_counter(counter_value(count as f64));
        sample
    });
    family(decisions::NAME, MetricType::COUNTER, samples.collect())
}

fn turned_away_families(metrics: &Metrics) -> [MetricFamily; 2] {
    let record = &metrics.turned_away;
    let sample = |cause: Cause| Metric::from_label(vec![label("cause", cause.name())]);
    let totals = Cause::ALL.map(|cause| {
        let mut sample = sample(cause);
        sample.set_counter(counter_value(record.total(cause) as f64));
        sample
    });
    let addresses = Cause::ALL.map(|cause| {
        let mut sample = sample(cause);
        let addresses = record.addresses(cause, clock::mono()).len();
        sample.set_gauge(gauge(addresses as f64, None).get_gauge().clone());
        sample
    });
    [
        family(turned_away::TOTAL, MetricType::COUNTER, totals.into()),
        family(turned_away::ADDRESSES, MetricType::GAUGE, addresses.into()),
    ]
}

/// Builds the families of Oxkeeper's authentication metrics.
fn login_families(metrics: &Metrics) -> Vec<MetricFamily> {
    let labelled = |name: &str, key: &str, counts: Vec<(String, u64)>| {
        let samples = counts.into_iter().map(|(value, count)| {
            let mut sample = Metric::from_label(vec![label(key, &value)]);
            sample.set_counter(counter_value(count as f64));
            sample
        });
        family(name, MetricType::COUNTER, samples.collect())
    };
    let (ahead, behind) = metrics.logins.skews(clock::mono());
    let skews = [("ahead", ahead), ("behind", behind)].into_iter();
    let skews = skews.map(|(furthest, ms)| {
        let mut sample = Metric::from_label(vec![label("furthest", furthest)]);
        sample.set_gauge(gauge(ms as f64, None).get_gauge().clone());
        sample
    });
    let skews = skews.collect();
    let bare_digests = counter(metrics.logins.digest_md5_without_tls() as f64, None);
    let without_login = metrics.logins.without_login().map(|n| gauge(n as f64, None));
    vec![
        labelled(logins::LOGINS, "mechanism", metrics.logins.logins()),
        labelled(logins::REFUSALS, "reason", metrics.logins.refusals()),
        labelled(logins::KEYS, "key", metrics.logins.keys()),
        family(logins::SKEW, MetricType::GAUGE, skews),
        family(logins::DIGEST_MD5_WITHOUT_TLS, MetricType::COUNTER, vec![bare_digests]),
        family(logins::WITHOUT_LOGIN, MetricType::GAUGE, without_login.into_iter().collect()),
    ]
}

/// Builds the family for one counter or gauge from the `oxkeeper` module.
fn own_family((name, kind, value): (&'static str, Kind, u64)) -> MetricFamily {
    let value = value as f64;
    match kind {
        Kind::Counter => family(name, MetricType::COUNTER, vec![counter(value, None)]),
        _ => family(name, MetricType::GAUGE, vec![gauge(value, None)]),
    }
}

/// Builds a counter sample with the single label `name`.
pub(super) fn labelled_count(name: &str, value: &str, count: u64) -> Metric {
    let mut sample = Metric::from_label(vec![label(name, value)]);
    sample.set_counter(counter_value(count as f64));
    sample
}

/// Builds the families of Oxkeeper's TLS metrics.
fn tls_families(metrics: &Metrics) -> Vec<MetricFamily> {
    let refused = metrics.tls.all_refused().into_iter();
    let refused = refused.map(|(reason, count)| labelled_count("reason", reason.code(), count));
    let mut families = vec![family(tls::REFUSED, MetricType::COUNTER, refused.collect())];
    let (reloads, failures) = metrics.tls.reloads();
    for (name, count) in [(tls::RELOADS, reloads), (tls::RELOAD_FAILURES, failures)] {
        families.push(family(name, MetricType::COUNTER, vec![counter(count as f64, None)]));
    }
    families
}

fn gauge_families(gauges: &Gauges) -> Vec<MetricFamily> {
    let mut all = Vec::new();
    for (name, value) in gauges.values() {
        let sample = gauge(value.as_f64(), None);
        all.push(family(name, MetricType::GAUGE, vec![sample]));
    }
    for (name, set) in gauges.sets() {
        let samples = set.iter().map(|(key, value)| gauge(*value as f64, Some(key)));
        all.push(family(name, MetricType::GAUGE, samples.collect()));
    }
    if let Some(process) = &gauges.process {
        let cpu = counter(process.process_cpu_seconds_total, None);
        let name = "process_cpu_seconds_total";
        all.push(family(name, MetricType::COUNTER, vec![cpu]));
        for (name, value) in process.values() {
            all.push(family(name, MetricType::GAUGE, vec![gauge(value, None)]));
        }
    }
    all
}

/// Builds a metric family. The `process_*` metrics, and the metrics listed in `OWN` or the `oxkeeper` module,
/// get their description as help text. All others get their name.
pub(super) fn family(name: &str, kind: MetricType, samples: Vec<Metric>) -> MetricFamily {
    let mut family = MetricFamily::default();
    family.set_name(name.to_owned());
    let of_process = GAUGES.iter().find(|row| row.name == name && name.starts_with("process_"));
    let of_ours =
        || OWN.iter().find(|row| row.name == name).map(|row| row.meaning).or_else(|| oxkeeper::meaning(name));
    family.set_help(of_process.map(|row| row.meaning).or_else(of_ours).unwrap_or(name).to_owned());
    family.set_field_type(kind);
    family.set_metric(samples);
    family
}

fn sample(key: Option<&str>) -> Metric {
    Metric::from_label(key.map(|key| label(LABEL, key)).into_iter().collect())
}

pub(super) fn label(name: &str, value: &str) -> LabelPair {
    let mut label = LabelPair::default();
    label.set_name(name.to_owned());
    label.set_value(escape_key(value).into_owned());
    label
}

pub(super) fn counter_value(value: f64) -> Counter {
    let mut counter = Counter::default();
    counter.set_value(value);
    counter
}

pub(super) fn counter(value: f64, key: Option<&str>) -> Metric {
    let mut sample = sample(key);
    sample.set_counter(counter_value(value));
    sample
}

pub(super) fn gauge(value: f64, key: Option<&str>) -> Metric {
    let mut gauge = Gauge::default();
    gauge.set_value(value);
    let mut sample = sample(key);
    sample.set_gauge(gauge);
    sample
}

/// Builds a summary sample. The quantiles cover the values recorded after `past`, while the count and the sum
/// always cover all values.
fn summary(summary: &Summary, key: Option<&str>, past: Option<&HistogramCheckpoint>) -> Metric {
    let reading = summary.read();
    let quantiles: &[f64] = match summary.detail() {
        Detail::Basic => &[0.5],
        Detail::Advanced => &[0.5, 0.9, 0.99],
    };
    let quantile = |(q, value)| {
        let mut quantile = Quantile::default();
        quantile.set_quantile(q);
        quantile.set_value(value);
        quantile
    };
    let quantiles = reading.quantiles_since(past, quantiles).into_iter().map(quantile);
    let mut samples = Samples::default();
    samples.set_quantile(quantiles.collect());
    samples.set_sample_count(reading.count);
    samples.set_sample_sum(reading.sum as f64);
    let mut sample = sample(key);
    sample.set_summary(samples);
    sample
}

#[cfg(test)]
mod tests {
    use super::super::gauges::ProcessGauges;
    use super::super::table::Provider;
    use super::*;
    use crate::error::Code;
    use crate::types::audit_event::Operation;

    #[test]
    fn the_exposition_has_zookeepers_names_types_and_quantiles() {
        let metrics = Metrics::new(Provider::Prometheus);
        metrics.fsynctime.record(4);
        metrics.readlatency.record(1);
        metrics.read_per_namespace.record("a\"b", 9);
        metrics.commit_count.add(3);
        metrics.decisions.count(Operation::GetData, Code::NoAuth);
        let gauges = Gauges {
            znode_count: 5,
            avg_latency: 0.5,
            process: Some(ProcessGauges::default()),
            ..Gauges::default()
        };
        let text = exposition(&metrics, &gauges);
        for line in [
            "# HELP commit_count commit_count",
            "# TYPE commit_count counter",
            "commit_count 3",
            "# TYPE fsynctime summary",
            "fsynctime{quantile=\"0.5\"} 4",
            "fsynctime_sum 4",
            "fsynctime_count 1",
            "readlatency{quantile=\"0.9\"} 1",
            "readlatency{quantile=\"0.99\"} 1",
            "updatelatency{quantile=\"0.5\"} NaN",
            "read_per_namespace{key=\"a\\\"b\",quantile=\"0.5\"} 9",
            "# TYPE znode_count gauge",
            "znode_count 5",
            "avg_latency 0.5",
            "# TYPE process_cpu_seconds_total counter",
            "process_open_fds 0",
            "oxkeeper_decisions{operation=\"get_data\",result=\"denied\"} 1",
        ] {
            assert!(text.lines().any(|l| l == line), "{line}");
        }
        assert!(!text.contains("fsynctime{quantile=\"0.9\"}"));
        assert!(!text.contains("quorum_size"));
        assert!(!text.contains("TYPE ack_latency"));
    }

    /// Extracts the series names with their labels and the `# TYPE` lines from Prometheus output, and sorts
    /// them. Metrics that describe the JVM are skipped.
    fn series(text: &str) -> Vec<String> {
        let of_machine = |l: &str| l.contains("jvm_") && !l.contains("jvm_pause_time_ms");
        let lines = text.lines().filter(|l| !l.starts_with("# HELP") && !of_machine(l));
        let name = |l: &str| match l.rsplit_once(' ') {
            Some((name, _)) if !l.starts_with('#') => name.replace(",}", "}"),
            _ => l.to_owned(),
        };
        let mut all: Vec<_> = lines.map(name).collect();
        all.sort_unstable();
        all
    }

    #[test]
    fn a_java_server_exposes_the_same_series() {
        let metrics = Metrics::new(Provider::Prometheus);
        metrics.read_per_namespace.record("ns", 75);
        metrics.write_per_namespace.record("ns", 7);
        let gauges = Gauges { process: Some(ProcessGauges::default()), ..Gauges::default() };
        let java = include_str!("../../../tests/data/prometheus/metrics.txt");
        // ZooKeeper prints the `# TYPE` line of a keyed metric even if it has no keys yet. Oxkeeper omits it.
        let keyed = ["ack_latency", "learner_handler_qp_size", "learner_handler_qp_time_ms"];
        let quota = ["exceeded_error", "count_limit", "bytes_limit", "count_usage", "bytes_usage"];
        let empty = |line: &str| {
            keyed.iter().any(|name| line == format!("# TYPE {name} summary"))
                || quota.iter().any(|name| line.starts_with(&format!("# TYPE quota_{name}_per_namespace")))
        };
        let java: Vec<_> = series(java).into_iter().filter(|line| !empty(line)).collect();
        let text = exposition(&metrics, &gauges);
        let ours: Vec<_> =
            series(&text).into_iter().filter(|line| !crate::metrics::is_new_in_3_10(line)).collect();
        assert_eq!(ours, java);
        let help = "# HELP process_open_fds Number of open file descriptors.";
        assert!(text.lines().any(|l| l == help));
    }

    #[test]
    fn oxkeepers_own_metrics_have_a_description() {
        for (metric, meaning) in
            oxkeeper::OxkeeperMetrics::default().all().into_iter().zip(oxkeeper::meanings())
        {
            assert_eq!(own_family(metric).help(), *meaning);
        }
    }

    #[test]
    fn a_scrape_has_counters_before_their_first_event() {
        let metrics = Metrics::new(Provider::Prometheus);
        let text = to_text(&families_since(&metrics, &Gauges::default(), &SummaryCheckpoints::new()));
        for line in [
            "oxkeeper_tls_reload_failures 0",
            "oxkeeper_tls_refused{reason=\"TLS_REVOKED\"} 0",
            "oxkeeper_login_refusals{reason=\"KRB_SKEW\"} 0",
            "oxkeeper_digest_md5_without_tls 0",
            "oxkeeper_audit_lost 0",
        ] {
            assert!(text.lines().any(|l| l == line), "{line}");
        }
    }

    #[test]
    fn every_family_has_a_sample() {
        let metrics = Metrics::new(Provider::Prometheus);
        for family in families(&metrics, &Gauges::default()) {
            assert!(!family.get_metric().is_empty(), "{}", family.name());
        }
    }
}
