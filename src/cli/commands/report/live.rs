//! Collects the status of the ensemble and the metrics for a report.

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use super::bundle::Bundle;
use super::host;
use crate::client::{HostPort, Tcp, TlsConnector, four_letter_word_via};
use crate::commands::status;
use crate::commands::status::survey::{self, EnsembleSurvey, SurveyOptions};
use crate::config::Settings;
use crate::ensemble::connection::ConnectionConfig;
use crate::limits::FOUR_LETTER_ANSWER;

/// With HTTP/1.0, the reply is not chunked and ends with the connection, like that to a four-letter word.
const SCRAPE: &str = "GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n";

pub(super) fn collect(bundle: &mut Bundle, connection: &ConnectionConfig, options: &SurveyOptions) {
    let found = survey::run(connection, options);
    match &found {
        Ok(found) => add_members(bundle, found),
        Err(error) => bundle.add_problem("status", error),
    }
    let has_mntr = found.is_ok_and(|found| found.probes.values().any(|probe| !probe.mntr.is_empty()));
    let with_prometheus = connection.settings().filter(|settings| settings.metrics.prometheus);
    match with_prometheus.map(|settings| scrape(settings, options.timeout)) {
        Some(Ok(page)) => bundle.add("metrics.txt", &page),
        Some(Err(error)) => bundle.add_problem("metrics", error),
        None if has_mntr => {}
        None => bundle.add_problem(
            "metrics",
            "they need a running server with the Prometheus provider, or with mntr in 4lw.commands.whitelist",
        ),
    }
}

fn add_members(bundle: &mut Bundle, found: &EnsembleSurvey) {
    match status::describe(found) {
        Ok(table) => bundle.add("status.txt", &table),
        Err(error) => bundle.add_problem("status", error),
    }
    for id in found.ensemble.members.keys().filter(|id| !found.probes.contains_key(*id)) {
        bundle.add_problem(format!("member {id}"), "its client address is not known; pass it with --member");
    }
    for (id, probe) in &found.probes {
        if let Some(trouble) = &probe.trouble {
            bundle.add_problem(format!("member {id}"), format!("{} {trouble}", probe.server));
        }
        let fields = probe.srvr.iter().chain(&probe.conf).chain(&probe.mntr);
        let lines: Vec<String> = fields.map(|(name, value)| format!("{name}\t{value}")).collect();
        if !lines.is_empty() {
            bundle.add(&format!("member-{id}.txt"), &lines.join("\n"));
        }
    }
}

/// Reads the local member's Prometheus page.
fn scrape(settings: &Settings, timeout: Duration) -> io::Result<String> {
    let metrics = &settings.metrics;
    let bound = metrics.http_host.trim_matches(['[', ']']);
    let is_wildcard =
        bound.is_empty() || bound.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified());
    let address = |local: &str, port: u16| HostPort {
        host: String::from(if is_wildcard { local } else { bound }),
        port,
    };
    let reply = match (metrics.http_port, metrics.https_port) {
        (Some(port), _) => four_letter_word_via(&Tcp, &address("localhost", port), SCRAPE, timeout)?,
        (None, Some(port)) => {
            let (tls, _) =
                TlsConnector::new(&metrics.tls).map_err(|error| io::Error::other(error.to_string()))?;
            four_letter_word_via(&tls, &address(&host::name(), port), SCRAPE, timeout)?
        }
        (None, None) => return Err(io::Error::other("the Prometheus provider has no port")),
    };
    match reply.split_once("\r\n\r\n") {
        _ if reply.len() > FOUR_LETTER_ANSWER => {
            Err(io::Error::other("the page is too large; fetch it with curl"))
        }
        Some((head, page)) if head.split(' ').nth(1) == Some("200") => Ok(page.to_owned()),
        _ => Err(io::Error::other("the metrics port did not answer with HTTP status 200")),
    }
}
