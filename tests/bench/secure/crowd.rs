//! The load for the flood row: a helper process that holds half-open connections and sends invalid
//! authentication attempts.
//!
//! It is a separate process so that it does not share the real-time priority of the load generator and the
//! server. A real flood would come from another machine.
//!
//! # Invariants
//!
//! * All connections come from one loopback address, which differs from that of the measured sessions.
//! * The number of half-open connections stays constant: any that the server closes is reopened.
//! * Sockets are closed with a reset, so that the source address does not run out of ports.

use std::fs;
use std::io::{self, BufRead};
use std::net::SocketAddr;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::mpsc;
use tokio::task::LocalSet;
use tokio::time::{sleep, timeout};

use super::login::SASL;
use crate::session::SESSION_MS;
use crate::wire;

/// Number of half-open connections to maintain.
pub const HALF_OPEN: u64 = 10_000;
/// Invalid authentication attempts per second.
pub const BAD_LOGINS: u64 = 500;
/// Connections per second during the ramp-up. The server later closes them at the same rate.
const OPEN_RATE: u64 = 1000;
/// How long the ramp-up may take.
const RAMP_UP_LIMIT: Duration = Duration::from_secs(60);
/// Source address of all connections.
const SOURCE: &str = "127.0.0.2:0";
/// How long an invalid authentication attempt waits for the server to close the connection.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(20);
/// Delay before a closed connection is reopened.
const RECONNECT_DELAY: Duration = Duration::from_millis(20);

/// Counters of the activity so far.
#[derive(Default)]
struct Counters {
    open: AtomicU64,
    opened: AtomicU64,
    logins: AtomicU64,
}

/// The main function of the helper process.
///
/// It starts when it reads `go` from stdin, and prints `ready` once nearly all connections are open. When
/// stdin is closed, it prints three numbers: the mean number of half-open connections since `ready`, the
/// total number opened, and the number of invalid authentication attempts that the server ended.
pub fn crowd(plain: &str, tls: &str, token: &Path) -> io::Result<()> {
    let address = |text: &str| text.parse::<SocketAddr>().map_err(io::Error::other);
    let plain = address(plain)?;
    let tls = address(tls)?;
    let token = fs::read(token)?;
    let (said, hears) = mpsc::unbounded_channel();
    std::thread::spawn(move || {
        for line in io::stdin().lock().lines() {
            if line.is_err() || said.send(()).is_err() {
                return;
            }
        }
    });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    LocalSet::new().block_on(&runtime, run_flood(plain, tls, token, hears))
}

async fn run_flood(
    plain: SocketAddr,
    tls: SocketAddr,
    token: Vec<u8>,
    mut hears: mpsc::UnboundedReceiver<()>,
) -> io::Result<()> {
    if hears.recv().await.is_none() {
        return Ok(());
    }
    let done = Arc::new(Counters::default());
    for n in 0..HALF_OPEN {
        // Send nothing, the start of a connect request, or the start of a TLS handshake.
        let (to, says): (_, &[u8]) = match n % 3 {
            0 => (plain, b""),
            1 => (plain, b"\0\0\0\x2d\0"),
            _ => (tls, b"\x16\x03\x01\x02\0"),
        };
        let pause = Duration::from_millis(n * 1000 / OPEN_RATE);
        tokio::task::spawn_local(half_open(to, says, pause, Arc::clone(&done)));
    }
    tokio::task::spawn_local(send_bad_logins(plain, token, Arc::clone(&done)));
    let begun = Instant::now();
    // The server closes many connections at once, and reopening them takes a moment, so report the mean.
    let mut looks = 0;
    let mut sum = 0;
    while timeout(Duration::from_millis(20), hears.recv()).await != Ok(None) {
        let open = done.open.load(Relaxed);
        if looks == 0 && open < HALF_OPEN * 98 / 100 {
            if begun.elapsed() > RAMP_UP_LIMIT {
                return Err(io::Error::other(format!(
                    "only {open} connections are open; check `ulimit -Hn`"
                )));
            }
            continue;
        }
        if looks == 0 {
            println!("ready");
        }
        (looks, sum) = (looks + 1, sum + open);
    }
    let [opened, logins] = [&done.opened, &done.logins].map(|n| n.load(Relaxed));
    println!("{} {opened} {logins}", sum / looks.max(1));
    Ok(())
}

async fn connect(to: SocketAddr) -> io::Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    socket.bind(SOURCE.parse().map_err(io::Error::other)?)?;
    let stream = socket.connect(to).await?;
    rustix::net::sockopt::set_socket_linger(&stream, Some(Duration::ZERO))?;
    Ok(stream)
}

/// Reads until the server closes the connection.
async fn until_closed(stream: &mut TcpStream) {
    let mut buffer = [0; 256];
    while stream.read(&mut buffer).await.is_ok_and(|n| n > 0) {}
}

async fn half_open(to: SocketAddr, says: &'static [u8], pause: Duration, done: Arc<Counters>) {
    sleep(pause).await;
    loop {
        if let Ok(mut stream) = connect(to).await {
            done.opened.fetch_add(1, Relaxed);
            done.open.fetch_add(1, Relaxed);
            if stream.write_all(says).await.is_ok() {
                until_closed(&mut stream).await;
            }
            done.open.fetch_sub(1, Relaxed);
        }
        sleep(RECONNECT_DELAY).await;
    }
}

/// Starts authentication attempts at a fixed rate, alternating between a replayed token and an invalid one.
async fn send_bad_logins(to: SocketAddr, token: Vec<u8>, done: Arc<Counters>) {
    let login = |token: &[u8]| {
        let mut bytes = wire::connect(SESSION_MS);
        bytes.extend(wire::request(1, SASL, |out| {
            out.buf(token);
        }));
        bytes
    };
    let noise: Vec<u8> = token.iter().map(|byte| byte ^ 0x5a).collect();
    let logins = [Rc::new(login(&token)), Rc::new(login(&noise))];
    let mut tick = tokio::time::interval(Duration::from_micros(1_000_000 / BAD_LOGINS));
    for login in logins.iter().cycle() {
        tick.tick().await;
        let login = Rc::clone(login);
        let done = Arc::clone(&done);
        tokio::task::spawn_local(async move {
            let Ok(mut stream) = connect(to).await else { return };
            let whole = async {
                if stream.write_all(&login).await.is_ok() {
                    until_closed(&mut stream).await;
                }
            };
            if timeout(LOGIN_TIMEOUT, whole).await.is_ok() {
                done.logins.fetch_add(1, Relaxed);
            }
        });
    }
}
