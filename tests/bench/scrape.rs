//! Measures the CPU cost of scraping all metrics from a server with a large tree.
//!
//! The page is requested with gzip compression, as Prometheus does. The row fails if the page has fewer than
//! [`SERIES`] series.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};

use crate::procfs::Cpu;
use crate::rows::Measurement;
use crate::servers::RunningServer;
use crate::session::{REPLY_TIMEOUT, bulk};
use crate::wire::{self, op};

/// Minimum number of series on the page.
const SERIES: usize = 1000;
/// Number of top-level znodes to write and read. Each one adds its own per-namespace series.
const NAMESPACES: usize = 200;
/// Number of measurement windows. Each has `SCRAPES` scrapes.
const WINDOWS: usize = 5;
const SCRAPES: usize = 40;

/// Returns the `zoo.cfg` lines that enable the metrics endpoint on `port`.
pub fn zoo_cfg(port: u16) -> String {
    format!(
        "metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider\n\
         metricsProvider.httpHost=127.0.0.1\nmetricsProvider.httpPort={port}\n"
    )
}

/// Measures the server's CPU time per scrape of `port`, in milliseconds.
pub fn run(server: &RunningServer, port: u16) -> io::Result<Measurement> {
    let paths = || (0..NAMESPACES).map(|i| format!("/space-{i:03}"));
    bulk(server.addr, paths().map(|path| wire::create(&path, b"")), &[])?;
    bulk(server.addr, paths().map(|path| wire::read(op::GET, &path, false)), &[])?;
    let addr = SocketAddr::from((server.addr.ip(), port));
    let page = String::from_utf8_lossy(&page(addr, "identity")?).into_owned();
    let series = page.lines().filter(|line| !line.starts_with('#')).count();
    if series < SERIES {
        return Err(io::Error::other(format!(
            "the metrics page has {series} series, but this row needs at least {SERIES}"
        )));
    }
    let mut values = Vec::new();
    for _ in 0..WINDOWS {
        let before = Cpu::of(server.pid())?;
        for _ in 0..SCRAPES {
            scrape_gzip(addr)?;
        }
        values.push(Cpu::of(server.pid())?.since(&before) * 1e3 / SCRAPES as f64);
    }
    Ok(Measurement { values, ..Measurement::default() })
}

fn scrape_gzip(addr: SocketAddr) -> io::Result<()> {
    match page(addr, "gzip")?.starts_with(&[0x1f, 0x8b]) {
        true => Ok(()),
        false => Err(io::Error::other("the metrics page is not gzip-compressed")),
    }
}

/// Fetches the metrics page with the content encoding `coding`, and returns its body.
pub fn page(addr: SocketAddr, coding: &str) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(addr)?;
    stream.set_read_timeout(Some(REPLY_TIMEOUT))?;
    let host = "Host: localhost\r\nConnection: close";
    write!(stream, "GET /metrics HTTP/1.1\r\n{host}\r\nAccept-Encoding: {coding}\r\n\r\n")?;
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer)?;
    let head = answer.windows(4).position(|four| four == b"\r\n\r\n");
    match head {
        Some(end) if answer.starts_with(b"HTTP/1.1 200 ") => Ok(answer.split_off(end + 4)),
        _ => Err(io::Error::other("the metrics request did not return status 200")),
    }
}
