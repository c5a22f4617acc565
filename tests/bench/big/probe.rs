//! The clients that observe an event: one that writes continuously, and idle sessions that only send pings.
//!
//! An idle session counts as lost only if a server reports that it has expired. If its connection merely
//! closes, the client reconnects with the same session.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use super::scene::NODE_EXISTS;
use crate::scrape;
use crate::session::Session;
use crate::wire;

/// Number of idle sessions.
const IDLE: usize = 300;
/// Timeout of the idle sessions, in milliseconds.
const IDLE_TIMEOUT: i32 = 20_000;
/// Interval between the pings of an idle session.
const PING_EVERY: Duration = Duration::from_secs(5);
/// How long the writer keeps trying to connect.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(60);

/// What the clients observed during an event.
pub struct ProbeResult {
    /// The longest time between two acknowledged writes.
    pub longest: Duration,
    /// Number of idle sessions that expired.
    pub lost: usize,
    /// Total number of idle sessions.
    pub idle: usize,
}

/// The running client threads.
pub struct Probe {
    stop: Arc<AtomicBool>,
    writer: JoinHandle<io::Result<Duration>>,
    pinger: JoinHandle<usize>,
}

impl Probe {
    /// Opens the idle sessions, and starts writing through the first address that accepts a session.
    pub fn start(addresses: &[SocketAddr]) -> io::Result<Probe> {
        let stop = Arc::new(AtomicBool::new(false));
        let mut session = open_any(addresses)?;
        session.expect(&wire::create("/probe", b""), &[NODE_EXISTS])?;
        let mut idle = Vec::new();
        for n in 0..IDLE {
            idle.push(Idle::open(addresses, n)?);
        }
        let stopped = Arc::clone(&stop);
        let servers = addresses.to_vec();
        let writer = std::thread::spawn(move || write(session, &servers, &stopped));
        let stopped = Arc::clone(&stop);
        let servers = addresses.to_vec();
        let pinger = std::thread::spawn(move || ping(idle, &servers, &stopped));
        Ok(Probe { stop, writer, pinger })
    }

    /// Stops the clients and returns their observations.
    pub fn stop(self) -> io::Result<ProbeResult> {
        self.stop.store(true, Relaxed);
        let panicked = |_| io::Error::other("a client of the probe panicked");
        let longest = self.writer.join().map_err(panicked)??;
        let lost = self.pinger.join().map_err(panicked)?;
        Ok(ProbeResult { longest, lost, idle: IDLE })
    }
}

fn open_any(addresses: &[SocketAddr]) -> io::Result<Session> {
    let begun = Instant::now();
    loop {
        for address in addresses {
            if let Ok(session) = Session::open_sized(*address, 4096) {
                return Ok(session);
            }
        }
        if begun.elapsed() > RECONNECT_TIMEOUT {
            return Err(io::Error::other("no member accepts a session"));
        }
        std::thread::sleep(Duration::from_millis(5));
    }
}

fn write(mut session: Session, addresses: &[SocketAddr], stop: &AtomicBool) -> io::Result<Duration> {
    let set = wire::set("/probe", &[b'p'; 100]);
    let mut longest = Duration::ZERO;
    let mut last = Instant::now();
    while !stop.load(Relaxed) {
        match session.call(&set) {
            Ok(0) => {
                longest = longest.max(last.elapsed());
                last = Instant::now();
                std::thread::sleep(Duration::from_millis(1));
            }
            _ => session = open_any(addresses)?,
        }
    }
    Ok(longest)
}

/// An idle session that can reconnect.
struct Idle {
    id: [u8; 8],
    password: [u8; 16],
    stream: Option<TcpStream>,
}

impl Idle {
    fn open(addresses: &[SocketAddr], n: usize) -> io::Result<Idle> {
        let mut idle = Idle { id: [0; 8], password: [0; 16], stream: None };
        let mut servers = addresses.to_vec();
        servers.rotate_left(n % addresses.len().max(1));
        match idle.connect(&servers) {
            Some(true) => Ok(idle),
            _ => Err(io::Error::other("an idle session was refused")),
        }
    }

    /// Tries each address in turn. Returns `Some(true)` if connected, `Some(false)` if the session has
    /// expired, and `None` if no server responded.
    fn connect(&mut self, addresses: &[SocketAddr]) -> Option<bool> {
        addresses.iter().find_map(|address| self.connect_to(*address).ok())
    }

    fn connect_to(&mut self, address: SocketAddr) -> io::Result<bool> {
        let mut stream = TcpStream::connect_timeout(&address, Duration::from_secs(2))?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(Duration::from_secs(20)))?;
        stream.write_all(&wire::reconnect(IDLE_TIMEOUT, self.id, self.password))?;
        let mut head = [0; 40]; // length, version, timeout, session id, password length, password
        stream.read_exact(&mut head)?;
        let id: [u8; 8] = head.get(12..20).and_then(|id| id.try_into().ok()).unwrap_or_default();
        if id == [0; 8] {
            return Ok(false);
        }
        self.id = id;
        self.password = head.get(24..40).and_then(|p| p.try_into().ok()).unwrap_or_default();
        self.stream = Some(stream);
        Ok(true)
    }

    /// Discards any received data and sends a ping. Returns `false` if the connection is closed.
    fn ping(&mut self) -> bool {
        let Some(stream) = &mut self.stream else { return false };
        let mut waste = [0; 256];
        let heard = stream.set_nonblocking(true).and_then(|()| {
            loop {
                match stream.read(&mut waste) {
                    Ok(0) => break Err(io::ErrorKind::UnexpectedEof.into()),
                    Ok(_) => {}
                    Err(e) if e.kind() == io::ErrorKind::WouldBlock => break Ok(()),
                    Err(e) => break Err(e),
                }
            }
        });
        let sent = heard.and_then(|()| stream.write_all(&wire::ping()));
        if sent.is_err() {
            self.stream = None;
        }
        self.stream.is_some()
    }
}

/// Keeps the sessions alive until `stop` is set, and returns how many of them expired.
fn ping(mut idle: Vec<Idle>, addresses: &[SocketAddr], stop: &AtomicBool) -> usize {
    let mut lost = 0;
    let mut next = Instant::now() + PING_EVERY;
    let mut last = false;
    while !last {
        last = stop.load(Relaxed);
        if last || Instant::now() >= next {
            next = Instant::now() + PING_EVERY;
            idle.retain_mut(|idle| {
                // If no server responds, the session is kept and retried at the next ping.
                let over = !idle.ping() && idle.connect(addresses) == Some(false);
                lost += usize::from(over);
                !over
            });
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    lost
}

/// Returns the highest epoch that any member reports.
pub fn epoch(addresses: &[SocketAddr]) -> io::Result<u64> {
    let epochs = addresses.iter().filter_map(|address| {
        let answer = four_letter_word(*address, "srvr").ok()?;
        let zxid = answer.lines().find_map(|line| line.strip_prefix("Zxid: 0x"))?.to_owned();
        u64::from_str_radix(zxid.trim(), 16).ok().map(|zxid| zxid >> 32)
    });
    epochs.max().ok_or_else(|| io::Error::other("no member reports its zxid"))
}

/// Sends a four-letter word to a member and returns the response.
pub fn four_letter_word(address: SocketAddr, word: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(Duration::from_secs(30)))?;
    stream.write_all(word.as_bytes())?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    Ok(answer)
}

/// Returns the value of the metric `name` from `mntr`.
pub fn mntr_value(address: SocketAddr, name: &str) -> io::Result<f64> {
    let answer = four_letter_word(address, "mntr")?;
    let value =
        answer.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('\t')?.trim().parse().ok());
    value.ok_or_else(|| io::Error::other(format!("mntr does not report {name}")))
}

/// Summarizes the longest steps of the core, disk and link threads, over all metrics ports that respond. Time
/// spent in syncs is excluded.
pub fn longest_steps(ports: &[u16]) -> Option<String> {
    let page = |port: &u16| scrape::page(SocketAddr::from(([127, 0, 0, 1], *port)), "identity").ok();
    let pages = String::from_utf8(ports.iter().filter_map(page).flatten().collect()).ok()?;
    let longest = |series: &str, thread: &str| {
        let name = format!("oxkeeper_longest_step_{series}{{step=\"{thread}_");
        let samples = pages.lines().filter_map(|line| line.strip_prefix(&name)?.split_once("\"} "));
        let samples = samples.filter(|(step, _)| *step != "sync");
        let millis = samples.filter_map(|(step, seconds)| Some((step, seconds.parse::<f64>().ok()? * 1e3)));
        millis.max_by(|a, b| a.1.total_cmp(&b.1))
    };
    let of = |thread| {
        let ((_, clock), (step, cpu)) = (longest("seconds", thread)?, longest("cpu_seconds", thread)?);
        Some(format!("{thread} {clock:.0} ({cpu:.1} {step})"))
    };
    Some(format!("longest steps, ms (CPU): {}, {}, {}", of("core")?, of("disk")?, of("link")?))
}
