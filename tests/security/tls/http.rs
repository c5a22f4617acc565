//! Tests the HTTP ports over TLS: scraping with curl, rejection of untrusted clients, and replacing
//! certificates with a reload.

use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;

use crate::need;
use crate::support::pki::{Authority, Pki, require_tool};
use crate::support::wait::eventually;
use crate::support::{Kind, Server, ports, process};
use crate::tls::rotate::served_serial;

/// Timeout for running curl.
const LIMIT: Duration = Duration::from_secs(60);

/// The TLS ports of a server. Each has its own key store.
struct Ports {
    client: u16,
    admin: u16,
    metrics: u16,
}

impl Ports {
    fn all(&self) -> [(&'static str, u16); 3] {
        [("server.pem", self.client), ("admin.pem", self.admin), ("metrics.pem", self.metrics)]
    }
}

/// Starts a server that uses a different certificate on each of its three TLS ports.
fn start(pki: &Pki, lines: &[String]) -> (Server, Ports) {
    let (spec, client) = pki.spec("server.pem", "ca.pem");
    let ports = Ports { client, admin: ports::free(), metrics: ports::free() };
    let mut spec = lines
        .iter()
        .fold(spec, |spec, line| spec.cfg(line))
        .cfg("metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider")
        .cfg("metricsProvider.httpHost=127.0.0.1")
        .cfg(&format!("metricsProvider.httpsPort={}", ports.metrics))
        .cfg("admin.enableServer=true")
        .cfg("admin.serverAddress=127.0.0.1")
        .cfg(&format!("admin.serverPort={}", ports.admin))
        .cfg("admin.forceHttps=true");
    for (prefix, key) in [("metricsProvider.ssl", "metrics.pem"), ("ssl.quorum", "admin.pem")] {
        for (store, file) in [("keyStore", key), ("trustStore", "ca.pem")] {
            spec = spec.cfg(&format!("{prefix}.{store}.location={}", pki.path(file).display()));
        }
    }
    (Server::start(Kind::Oxkeeper, &spec).expect("the server serves"), ports)
}

/// Fetches the metrics with curl. Returns the HTTP status, or 0 if there was no response, and the body.
fn scrape(pki: &Pki, port: u16, key: Option<&str>) -> (u16, String) {
    let mut command = Command::new("curl");
    command.args(["-sS", "--max-time", "30", "-w", "\n%{http_code}", "--cacert"]).arg(pki.path("ca.pem"));
    if let Some(key) = key {
        command.arg("--cert").arg(pki.path(key)).arg("--key").arg(pki.path(key));
    }
    command.arg(format!("https://localhost:{port}/metrics"));
    let (_, printed) = process::run(command, None, LIMIT).expect("curl runs");
    // curl may print an error message after the status.
    let (body, rest) = printed.rsplit_once("\n").unwrap_or(("", printed.as_str()));
    match rest.trim().parse() {
        Ok(status) => (status, body.to_owned()),
        Err(_) => (0, printed),
    }
}

/// Returns the days until a port's certificate expires, according to the metrics.
fn days_left(text: &str, port: &str) -> Option<f64> {
    let name = format!("oxkeeper_certificate_expiry_seconds{{port=\"{port}\"}} ");
    text.lines().find_map(|line| line.strip_prefix(&name)?.parse::<f64>().ok()).map(|s| s / 86_400.0)
}

#[test]
fn metrics_are_scraped_over_tls_and_a_reload_activates_new_certificates() {
    need!("metrics over TLS", require_tool("curl").and_then(|()| require_tool("openssl")));
    let pki = Pki::new();
    for (name, serial) in [("admin", 2), ("metrics", 3)] {
        pki.write(&format!("{name}.pem"), &pki.ca.issue(name, serial, |_| ()));
    }
    pki.write("untrusted.pem", &Authority::new("another authority").issue("untrusted", 9, |_| ()));
    let (mut server, ports) = start(&pki, &[]);

    let (status, text) = scrape(&pki, ports.metrics, Some("client.pem"));
    assert!(status == 200 && text.contains("\nznode_count "), "{status}: {text}");
    for port in ["client", "admin", "metrics"] {
        assert!(days_left(&text, port).is_some_and(|days| days > 100_000.0), "{port}: {text}");
    }
    for key in [None, Some("untrusted.pem")] {
        let (status, said) = scrape(&pki, ports.metrics, key);
        assert!(status == 0 && !said.contains("znode_count"), "{key:?}: {said}");
    }
    let (_, text) = scrape(&pki, ports.metrics, Some("client.pem"));
    let is_counted = |line: &str| line.starts_with("oxkeeper_tls_refused{") && !line.ends_with(" 0");
    assert!(text.lines().any(is_counted), "the refusals are counted");

    // A reload ignores an invalid store. Valid stores take effect on all three ports.
    let whole = std::fs::read_to_string(pki.path("admin.pem")).expect("read");
    pki.write("admin.pem", "not a store");
    server.process().signal(Signal::HUP);
    eventually("the invalid file is logged with its port", || {
        let log = server.log();
        log.lines().any(|l| {
            l.contains("the previously loaded keys and certificates remain in use") && l.contains("admin")
        })
    });
    assert_eq!(served_serial(&pki, ports.admin).as_deref(), Some("serial=02"));
    pki.write("admin.pem", &whole);
    for (at, (name, _)) in (0x200..).zip(ports.all()) {
        let until = |params: &mut rcgen::CertificateParams| {
            params.not_after = rcgen::date_time_ymd(2090, 1, 1);
        };
        pki.write(name, &pki.ca.issue(name, at, until));
    }
    server.process().signal(Signal::HUP);
    for (at, (name, port)) in (0x200..).zip(ports.all()) {
        let wanted = format!("serial={at:04X}");
        eventually(name, || served_serial(&pki, port).as_deref() == Some(wanted.as_str()));
    }
    let (status, text) = scrape(&pki, ports.metrics, Some("client.pem"));
    assert_eq!(status, 200, "{text}");
    for port in ["client", "admin", "metrics"] {
        assert!(days_left(&text, port).is_some_and(|days| days < 40_000.0), "{port}: {text}");
    }
}

#[test]
fn a_revocation_closes_open_connections_and_applies_to_the_http_ports() {
    need!("revocation on all ports", require_tool("curl"));
    let pki = Pki::new();
    for (name, serial) in [("admin", 2), ("metrics", 3), ("other", 8)] {
        pki.write(&format!("{name}.pem"), &pki.ca.issue(name, serial, |_| ()));
    }
    let list = pki.write("list.pem", &pki.ca.revoke(1000));
    let lines = [format!("ssl.crlPath={}", list.display()), "admin.needClientAuth=true".to_owned()];
    let (server, ports) = start(&pki, &lines);
    let answers = |key: &str| [ports.admin, ports.metrics].map(|port| scrape(&pki, port, Some(key)).0 != 0);
    assert_eq!(answers("client.pem"), [true; 2]);
    let _open = pki.connect("client.pem", ports.client).expect("not revoked yet");
    pki.write("list.pem", &pki.ca.revoke(7));
    server.logged("closed the connections of a revoked certificate");
    // Only a client that has lost its connection makes another handshake.
    server.logged("TLS_REVOKED");
    eventually("both HTTP ports refuse", || answers("client.pem") == [false; 2]);
    assert_eq!(answers("other.pem"), [true; 2]);
}
