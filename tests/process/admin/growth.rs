//! Tests that the cost of every admin route grows at most linearly with its input.
//!
//! The tests check the size of the responses and the server's peak memory. Timings are printed but never
//! asserted.

use std::time::{Duration, Instant};

use oxkeeper::admin::Command;
use oxkeeper::limits::{CONSOLE_DATA, HTTP_BODY_BYTES, HTTP_HEAD_BYTES};
use oxkeeper_core::proto::OpCode;

use crate::admin::http::{get, request, start};
use crate::admin::snapshots::SUPER;
use crate::support::raw_client::{Wire, create_record};
use crate::support::{Kind, Server, Spec, ports};

/// The longest request target that leaves room for the headers.
const LONGEST_TARGET: usize = HTTP_HEAD_BYTES - 512;

/// Limit on how much all requests of one test may raise the server's peak memory, in KiB.
const MEMORY_KIB: usize = 64 << 10;

const AS_SUPER: (&str, &str) = ("authorization", "digest super:secret");

fn spec() -> Spec {
    Spec::new().cfg(SUPER).cfg("admin.rateLimiterIntervalInMS=0").cfg("forceSync=no")
}

fn peak_kib(server: &mut Server) -> usize {
    let status =
        std::fs::read_to_string(format!("/proc/{}/status", server.process().pid())).expect("a status");
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).expect("a peak");
    peak.trim().trim_end_matches(" kB").parse().expect("a number")
}

fn routes() -> Vec<(&'static str, String)> {
    let pages = [
        "",
        "/sessions",
        "/watches",
        "/tree",
        "/usage",
        "/audit",
        "/style.css",
        "/script.js",
        "/logout",
        "/transfer",
        "/end-session",
    ];
    let others = ["/", "/commands/", "/livez", "/readyz", "/leaderz", "/metrics"];
    let mut routes: Vec<_> = pages.iter().map(|page| ("GET", format!("/console{page}"))).collect();
    routes.extend(others.map(|path| ("GET", path.to_owned())));
    routes.extend(["/console/transfer", "/console/end-session"].map(|path| ("POST", path.to_owned())));
    for command in Command::ALL {
        routes
            .push((if command.is_post() { "POST" } else { "GET" }, format!("/commands/{}", command.name())));
    }
    routes
}

/// Suffixes to append to a route. Each is a fixed prefix and a unit that is repeated to fill the request.
const SHAPES: [(&str, &str); 8] = [
    ("?session=0x1&to=1&path=", "/a"),
    ("?path=/", "%22"),
    ("?path=/&find=", "'"),
    ("?traceMask=", "7"),
    ("?session=", "7"),
    ("?top=", "7"),
    ("?name%5B%5D=", "a"),
    ("", "/a"),
];

#[test]
fn every_route_answers_in_proportion_to_the_request() {
    let metrics_port = ports::free();
    let spec = spec()
        .cfg("metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider")
        .cfg("metricsProvider.httpHost=127.0.0.1")
        .cfg(&format!("metricsProvider.httpPort={metrics_port}"));
    let (mut server, admin_port) = start(Kind::Oxkeeper, spec).expect("Oxkeeper");
    let before = peak_kib(&mut server);
    for (method, route) in routes() {
        let port = if route == "/metrics" { metrics_port } else { admin_port };
        let mut times = [Duration::ZERO; 2];
        for (prefix, unit) in SHAPES {
            let [small, large] = [(0, 10), (1, 1)].map(|(slot, divisor)| {
                let filling = unit.repeat((LONGEST_TARGET - 100) / divisor / unit.len());
                let body = if method == "POST" { vec![b'['; HTTP_BODY_BYTES / divisor] } else { Vec::new() };
                let begun = Instant::now();
                let answer = request(port, method, &format!("{route}{prefix}{filling}"), &[AS_SUPER], &body);
                times[slot] += begun.elapsed();
                assert!(![0, 413, 414, 431].contains(&answer.status), "{route}{prefix}: {}", answer.status);
                // Expensive commands are rate-limited, and a 429 says nothing about the size of their
                // response.
                (answer.status != 429).then_some(answer.head.len() + answer.body.len())
            });
            if let (Some(small), Some(large)) = (small, large) {
                assert!(large <= 11 * small, "{method} {route}{prefix}{unit}...: {small} and {large} bytes");
            }
        }
        println!("{method} {route}: {:?} for a tenth, {:?} for the largest input", times[0], times[1]);
    }
    let added = peak_kib(&mut server) - before;
    println!("peak memory grew by {added} KiB");
    assert!(added < MEMORY_KIB, "{added} KiB");
}

fn create_all(wire: &mut Wire, paths: impl Iterator<Item = String>, data: &[u8]) {
    for path in paths {
        let mut out = Vec::new();
        wire.put(&mut out, OpCode::Create, |w| create_record(w, &path, data, 0));
        wire.send(&out).expect("sent");
        assert_eq!(wire.reply().expect("a reply").err, 0);
    }
}

#[test]
fn pages_stay_small_whatever_the_tree_holds() {
    let (server, port) = start(Kind::Oxkeeper, spec()).expect("Oxkeeper");
    let mut wire = Wire::connect(server.port(), 40_000).expect("a session");
    let nested = ["[".repeat(CONSOLE_DATA / 2), "]".repeat(CONSOLE_DATA / 2)].concat();
    assert_eq!(wire.create("/json", nested.as_bytes(), 0).expect("sent"), 0);
    let page = get(port, "/console/tree?path=/json");
    assert!(page.text().contains(&nested) && page.body.len() < 2 * CONSOLE_DATA, "{}", page.body.len());

    // The tree stores the long name once, but it is part of the path of each of the 400 znodes below it.
    let parent = format!("/{}", "p".repeat(20_000));
    assert_eq!(wire.create(&parent, b"", 0).expect("sent"), 0);
    create_all(&mut wire, (0..200).map(|n| format!("{parent}/c{n}")), &[0; 5000]);
    create_all(&mut wire, (0..200).map(|n| format!("{parent}/c{n}/leaf")), b"");
    for n in 0..200 {
        let mut out = Vec::new();
        wire.put(&mut out, OpCode::Exists, |w| {
            w.string(Some(&format!("{parent}/c{n}")));
            w.raw(&[1]);
        });
        wire.send(&out).expect("sent");
        assert_eq!(wire.reply().expect("a reply").err, 0);
    }
    for (target, note) in [
        (&*format!("/console/tree?path={parent}"), "of 200 are shown"),
        ("/console/tree?path=/&find=c", "There may be more"),
        ("/console/watches", "Next page"),
        ("/console/usage", "may be missing"),
        ("/commands/usage?top=1000", "truncated"),
    ] {
        let page = get(port, target);
        assert!(page.body.len() < 1 << 20, "{note}: {} bytes", page.body.len());
        assert!(page.text().contains(note), "{note}");
    }
}

#[test]
fn a_restore_takes_memory_in_proportion_to_the_snapshot() {
    let [small, large] = [300, 3000].map(|znodes| {
        let (mut server, port) = start(Kind::Oxkeeper, spec()).expect("Oxkeeper");
        let mut wire = Wire::connect(server.port(), 40_000).expect("a session");
        let before = peak_kib(&mut server);
        create_all(&mut wire, (0..znodes).map(|n| format!("/n{n}")), &[7; 2000]);
        let begun = Instant::now();
        let snapshot = request(port, "GET", "/commands/snapshot", &[AS_SUPER], &[]).body;
        let restored = request(port, "POST", "/commands/restore", &[AS_SUPER], &snapshot);
        assert_eq!(restored.status, 200, "{}", restored.text());
        let added = peak_kib(&mut server) - before;
        println!("snapshot and restore of {} bytes: {:?}, {added} KiB", snapshot.len(), begun.elapsed());
        added
    });
    assert!(large <= 11 * small && large < MEMORY_KIB, "{small} and {large} KiB");
}
