//! The HTTP and HTTPS listeners for Prometheus (`metricsProvider.httpPort` and `metricsProvider.httpsPort`).
//!
//! They serve `/metrics` and nothing else. As with ZooKeeper's Prometheus provider, the HTTP port requires no
//! authentication. The HTTPS port requires a client certificate unless it is configured otherwise.

use std::io::Write as _;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use tokio::task::JoinHandle;
use tracing::{info, warn};

use super::labels::Audience;
use super::{Scraper, filter_samples};
use crate::auth::sasl::AuthRefusal;
use crate::config::Settings;
use crate::error::ExitCode;
use crate::net::http::{
    HttpHandler, HttpListener, HttpRequest, HttpSecurity, Method, Reply, ReplyBody, StatusCode, header, serve,
};
use crate::net::{self, ListenAddress};
use crate::server::failure::ServerFailure;
use crate::server::telemetry::monitor::ServerMonitor;
use crate::server::tls::keys::TlsKeys;
use crate::tls::{ServerTls, TlsRole};

/// How long a scraper's connection may be idle before it is closed, in milliseconds. The value is longer than
/// the usual scrape intervals.
const METRICS_IDLE_MS: u64 = 90_000;

/// The only path that is served.
const PAGE: &str = "/metrics";
/// The content type of the Prometheus text format.
const FORMAT: &str = "text/plain; version=0.0.4; charset=utf-8";
/// The methods that the Java servlet allows, except for TRACE, which ZooKeeper's provider forbids.
const ALLOWED: &str = "GET, HEAD, POST, OPTIONS";

/// Metrics ports that are bound but not yet served.
pub(crate) struct MetricsPorts {
    listeners: Vec<HttpListener>,
    tls: Option<Arc<ServerTls>>,
}

impl MetricsPorts {
    /// Binds the configured ports. Binds none unless the Prometheus provider is selected.
    ///
    /// # Errors
    ///
    /// Fails if a port cannot be bound or the TLS stores cannot be used. The message includes the remedy.
    pub(crate) fn bind(settings: &Settings) -> Result<MetricsPorts, ServerFailure> {
        let metrics = &settings.metrics;
        let mut ports = MetricsPorts { listeners: Vec::new(), tls: None };
        if !metrics.prometheus {
            return Ok(ports);
        }
        if let Some(port) = metrics.http_port {
            ports.listeners.push(listen(settings, "httpPort", port, HttpSecurity::Plain)?);
        }
        if let Some(port) = metrics.https_port {
            ports.tls = load_tls(settings)?;
            if let Some(tls) = &ports.tls {
                let wire = HttpSecurity::Tls(Arc::clone(tls));
                ports.listeners.push(listen(settings, "httpsPort", port, wire)?);
            }
        }
        Ok(ports)
    }

    /// Starts answering scrapes and returns the spawned tasks. Must be called within the tokio runtime.
    ///
    /// # Errors
    ///
    /// Fails if a socket cannot be registered with the runtime.
    pub(crate) fn open(
        self,
        settings: &Settings,
        monitor: &Arc<ServerMonitor>,
        keys: &TlsKeys,
    ) -> Result<Vec<JoinHandle<()>>, ServerFailure> {
        let mut tasks = Vec::new();
        if self.listeners.is_empty() {
            return Ok(tasks);
        }
        let scraper = Arc::new(Scraper::new(settings, Arc::clone(monitor)));
        for listener in self.listeners {
            let system = |e| ServerFailure::new(ExitCode::Unexpected, format!("cannot serve metrics: {e}"));
            if let Ok(address) = listener.local_addr() {
                info!(%address, "listening for metrics requests");
            }
            tasks.push(serve(listener, Arc::clone(&scraper) as Arc<dyn HttpHandler>).map_err(system)?);
        }
        if let Some(tls) = self.tls {
            keys.register_http_tls("metrics", &tls);
        }
        Ok(tasks)
    }
}

/// Loads the key and trust stores of the HTTPS port, if one is configured.
///
/// # Errors
///
/// Fails if the stores cannot be loaded or are invalid.
pub(crate) fn load_tls(settings: &Settings) -> Result<Option<Arc<ServerTls>>, ServerFailure> {
    let metrics = &settings.metrics;
    if !metrics.prometheus || metrics.https_port.is_none() {
        return Ok(None);
    }
    let tls = ServerTls::new(&metrics.tls, TlsRole::Http { prefix: "metricsProvider.ssl." });
    let (tls, notices) = tls?;
    notices.iter().for_each(|notice| warn!("tls: {notice}"));
    Ok(Some(Arc::new(tls)))
}

fn listen(
    settings: &Settings,
    key: &str,
    port: u16,
    wire: HttpSecurity,
) -> Result<HttpListener, ServerFailure> {
    let idle = Duration::from_millis(METRICS_IDLE_MS);
    HttpListener::bind(&address(settings, port), wire, idle).map_err(|e| cannot_listen(key, &e))
}

fn address(settings: &Settings, port: u16) -> ListenAddress {
    let host = Some(settings.metrics.http_host.clone()).filter(|host| !host.is_empty());
    ListenAddress { host, port, backlog: None, stack: settings.ip_stack }
}

fn cannot_listen(key: &str, e: &std::io::Error) -> ServerFailure {
    let text = format!("system: {e}: free the port, or set metricsProvider.{key} to another one");
    ServerFailure::new(ExitCode::Unexpected, text)
}

/// Returns the metrics ports that cannot be bound at the moment, each with its configuration key.
pub(crate) fn unavailable(settings: &Settings) -> impl Iterator<Item = (&'static str, ServerFailure)> {
    let metrics = &settings.metrics;
    let ports = [
        ("metricsProvider.httpPort", "httpPort", metrics.http_port),
        ("metricsProvider.httpsPort", "httpsPort", metrics.https_port),
    ];
    ports.into_iter().filter(|_| metrics.prometheus).filter_map(|(key, short, port)| {
        let why = net::bind_error(&address(settings, port?))?;
        Some((key, cannot_listen(short, &why)))
    })
}

impl HttpHandler for Scraper {
    fn answer(&self, asked: HttpRequest) -> Reply {
        let status = |status| Reply::text(status, "").with(header::ALLOW, ALLOWED);
        if asked.path != PAGE {
            return Reply::text(StatusCode::NOT_FOUND, "metrics are at /metrics\n");
        }
        match asked.method {
            Method::GET | Method::HEAD | Method::POST => {}
            Method::OPTIONS => return status(StatusCode::OK),
            Method::TRACE => return status(StatusCode::FORBIDDEN),
            Method::PUT | Method::DELETE => return status(StatusCode::METHOD_NOT_ALLOWED),
            _ => return status(StatusCode::NOT_IMPLEMENTED),
        }
        let names: Vec<&str> = asked
            .query
            .iter()
            .filter(|(name, _)| name == "name[]")
            .map(|(_, value)| value.as_str())
            .collect();
        let audience =
            if asked.certificate.is_some() { Audience::Authenticated } else { Audience::Anonymous };
        let all = self.text(audience);
        let text = if names.is_empty() { all } else { filter_samples(&all, &names) };
        let packed = accepts_gzip(asked.header(header::ACCEPT_ENCODING)).then(|| gzip(&text)).flatten();
        match packed {
            Some(bytes) => Reply::new(StatusCode::OK, FORMAT, ReplyBody::Bytes(bytes.into()))
                .with(header::CONTENT_ENCODING, "gzip"),
            None => Reply::new(StatusCode::OK, FORMAT, ReplyBody::Bytes(Bytes::from(text))),
        }
    }

    fn tls_refused(&self, _peer: SocketAddr, refusal: &AuthRefusal) {
        self.metrics().tls.refused(refusal.reason);
    }
}

/// Returns whether this `Accept-Encoding` header allows gzip.
fn accepts_gzip(accepted: Option<&str>) -> bool {
    accepted.unwrap_or_default().split(',').any(|coding| {
        let mut parts = coding.split(';').map(str::trim);
        let named = parts.next().is_some_and(|name| name.eq_ignore_ascii_case("gzip"));
        let weight = parts.find_map(|part| part.strip_prefix("q=")?.parse::<f64>().ok());
        named && weight.is_none_or(|weight| weight > 0.0)
    })
}

fn gzip(text: &str) -> Option<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(text.as_bytes()).ok()?;
    encoder.finish().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accept_encoding_decides_whether_gzip_is_used() {
        for yes in ["gzip", "deflate, GZIP;q=0.5", "br;q=1.0, gzip; q=1"] {
            assert!(accepts_gzip(Some(yes)), "{yes}");
        }
        for no in [None, Some(""), Some("identity"), Some("gzip;q=0"), Some("xgzip")] {
            assert!(!accepts_gzip(no), "{no:?}");
        }
    }
}
