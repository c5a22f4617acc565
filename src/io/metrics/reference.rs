//! Generates the reference page `docs/reference/metrics.md` from the metric tables.
//!
//! The page lists every metric that the Prometheus endpoint can export. A test fails if the committed page is
//! out of date; run it with `OXKEEPER_WRITE_DOCS=1` to regenerate the page.

use std::fmt::Write as _;

use super::absent::{ABSENT, ALWAYS_ZERO, REASON};
use super::descriptions::OWN;
use super::gauges::GAUGES;
use super::kinds::{Detail, Kind};
use super::oxkeeper::{OxkeeperMetrics, meanings};
use super::stages;
use super::table::{RECORDED, Row};
use crate::limits::{METRIC_SET_KEYS, METRIC_WINDOW_MARK_SECONDS, METRIC_WINDOW_MARKS};

/// Returns the texts of the `type` and `labels` columns for a kind of metric.
fn kind(kind: Kind) -> (&'static str, &'static str) {
    match kind {
        Kind::Counter => ("counter", ""),
        Kind::CounterSet => ("counter", "key"),
        Kind::Summary(Detail::Basic) => ("summary: 0.5", ""),
        Kind::Summary(Detail::Advanced) => ("summary: 0.5, 0.9, 0.99", ""),
        Kind::SummarySet(Detail::Basic) => ("summary: 0.5", "key"),
        Kind::SummarySet(Detail::Advanced) => ("summary: 0.5, 0.9, 0.99", "key"),
        Kind::Gauge => ("gauge", ""),
        Kind::GaugeSet => ("gauge", "key"),
    }
}

/// Appends `rows` to `out` as a Markdown table sorted by name, and leaves `rows` empty.
fn table(out: &mut String, rows: &mut Vec<(String, &str, &str, String)>) {
    rows.sort();
    out.push_str("| name | type | labels | description |\n|---|---|---|---|\n");
    for (name, kind, labels, meaning) in rows.drain(..) {
        let _ = writeln!(out, "| `{name}` | {kind} | {labels} | {meaning} |");
    }
    out.push('\n');
}

/// Returns the contents of `docs/reference/metrics.md`.
pub(crate) fn markdown() -> String {
    let mut out = String::new();
    let minutes = METRIC_WINDOW_MARK_SECONDS * METRIC_WINDOW_MARKS as u64 / 60;
    let first = stages::BOUNDS.first().copied();
    let last = stages::BOUNDS.last().copied();
    let _ = writeln!(
        out,
        "# Metrics

<!-- Generated from the tables in src/io/metrics. Do not edit. -->

To export metrics to Prometheus, set
`metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider`. The server then serves them at
`http://host:7000/metrics`. Use `metricsProvider.httpHost` and `metricsProvider.httpPort` to change the address.

To serve them over TLS, set `metricsProvider.httpsPort`. That port requires a client certificate unless
`metricsProvider.ssl.need.client.auth=false`.

A scrape without a client certificate gets shortened labels, and `oxkeeper top` and `oxkeeper du` show the details:

- A znode below the top level is named only if a client without a login may list all its ancestors below `/`. ACLs, policies
  and required authentication all count. Otherwise its requests are counted under its top-level znode, and its size is
  reported for a path such as `/hbase/*`.
- A principal is reduced to its first component, such as `hbase`. If several principals of the keytab share that component,
  the metrics describe the oldest of their current keys.

The four-letter word `mntr` prints ZooKeeper's metrics from the same data.

The quantiles in a Prometheus scrape cover roughly the last {minutes} minutes. Counts, sums and the quantiles in `mntr` cover the
time since the server started.

In ZooKeeper's metrics, the label `key` is the name of a top-level znode or a server ID. A counter or summary tracks at most
{METRIC_SET_KEYS} keys. Further keys, and keys longer than 256 bytes, are combined under the key `*`.

The package includes [alert rules](alerts.md) and a Grafana dashboard.

## ZooKeeper's metrics

The names, types, labels and quantiles match ZooKeeper 3.9.5, with the counters that 3.10 adds. For a summary, the type column lists the exported quantiles.

Many names refer to ZooKeeper's request processors, which Oxkeeper does not have. The descriptions say what Oxkeeper measures
instead, and use these terms:

- The [core loop](glossary.md#oxkeepers-terms) *admits* a write when it turns the request into a transaction or refuses it.
- An *apply round* is one pass of the core loop over the committed transactions that are waiting to be applied. Only members of
  an ensemble record these rounds.
- The *creation* of a transaction is the timestamp that the leader gave it. On a learner, a time that is measured from the
  creation includes any difference between the clocks of the two servers.
"
    );
    let of = |row: &Row| {
        let (kind, labels) = kind(row.kind);
        (row.name.to_owned(), kind, labels, row.meaning.to_owned())
    };
    let why =
        |name: &str| ALWAYS_ZERO.iter().find(|(still, _)| *still == name).map(|(_, why)| (*why).to_owned());
    let (mut still, mut rows): (Vec<_>, Vec<_>) =
        RECORDED.iter().chain(GAUGES).map(of).partition(|row| why(&row.0).is_some());
    table(&mut out, &mut rows);
    still.iter_mut().for_each(|row| row.3 = why(&row.0).unwrap_or_default());
    out.push_str(
        "The following metrics are exported for compatibility. They are always 0, and their quantiles \
         are NaN. The last column gives the reason.\n\n",
    );
    table(&mut out, &mut still);
    let _ = writeln!(
        out,
        "## Oxkeeper's own metrics

The histogram `oxkeeper_stage_seconds` has buckets from {} to {} microseconds, and each bucket's bound is twice the previous one.
Label values that come from clients, such as principals and paths, are limited in number and in length.
",
        first.unwrap_or_default(),
        last.unwrap_or_default()
    );
    rows.extend(OWN.iter().map(|row| (row.name.to_owned(), row.kind, row.labels, row.meaning.to_owned())));
    rows.extend(
        OxkeeperMetrics::default()
            .all()
            .into_iter()
            .zip(meanings())
            .map(|((name, of, _), meaning)| (name.to_owned(), kind(of).0, "", (*meaning).to_owned())),
    );
    table(&mut out, &mut rows);
    let _ = writeln!(
        out,
        "## Metrics that are not exported\n\nEach of these {REASON}.\n\n{}",
        ABSENT.iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ")
    );
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_committed_page_is_up_to_date() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/metrics.md");
        let want = markdown();
        if std::env::var_os("OXKEEPER_WRITE_DOCS").is_some() {
            std::fs::write(path, &want).expect("written");
        }
        let have = std::fs::read_to_string(path).unwrap_or_default();
        assert!(
            have == want,
            "run the tests once with OXKEEPER_WRITE_DOCS=1 and commit docs/reference/metrics.md"
        );
    }

    #[test]
    fn every_metric_has_a_line() {
        let page = markdown();
        let names = RECORDED.iter().chain(GAUGES).map(|row| row.name).chain(OWN.iter().map(|row| row.name));
        for name in names {
            assert!(page.contains(&format!("| `{name}` | ")), "{name}");
        }
        assert!(page.contains("`oxkeeper_audit_lost` | counter"));
    }
}
