//! The workloads of the standalone group, and the setup that other groups share with it.
//!
//! # Invariants
//!
//! * Every workload removes the znodes that it created, so that no row is slowed down by an earlier one.

use std::io::{self, Write};
use std::net::SocketAddr;
use std::thread;
use std::time::Duration;

use crate::crowd;
use crate::load::{self, DIGITS, Shape, Template};
use crate::rows::{Measurement, child_name};
use crate::servers::RunningServer;
use crate::session::{self, Session};
use crate::warm::{Times, WarmUp};
use crate::wire::{self, op};

/// Size of an encoded `Stat`, in bytes.
const STAT: usize = 68;

/// ZooKeeper's NODEEXISTS.
const NODE_EXISTS: i32 = -110;

/// Connections of the pipelined rows.
const CONNS: usize = 4;
/// Four connections with two blocks of 100 requests each, or 800 requests in flight. That is below the
/// default `globalOutstandingLimit` of 1,000, at which a server stops reading from its connections.
const PIPELINED: Shape = Shape { threads: CONNS, conns: 1, block: 100, ahead: 2 };
/// One request in flight on each of 32 connections. That keeps two cores busy, so that the cost of waking
/// from idle does not dominate the server's own cost.
const DEPTH_1: Shape = Shape { threads: 1, conns: 32, block: 1, ahead: 1 };

/// One request in flight on each of four connections, which have a thread each.
const SYNCHRONOUS: Shape = Shape { block: 1, ahead: 1, ..PIPELINED };

/// The number of children in the large listing.
const LISTED: usize = 10_000;

/// The watches in one `setWatches`. ZooKeeper's Java client sends at most 128 KiB in each.
const WATCHES_PER_REQUEST: usize = 2500;

/// The pause after each large set. At full speed, one warm-up could fill the disk with logs.
const LARGE_SET_PAUSE: Duration = Duration::from_millis(1);

/// The durations and sizes of the workloads.
#[derive(Clone, Copy)]
pub struct Scale {
    /// Timing of the closed-loop rows.
    pub times: Times,
    /// Duration of the open-loop reads.
    pub get_open: Duration,
    /// Duration of the open-loop writes.
    pub set_open: Duration,
    /// Duration of the writes in the snapshot rows.
    pub snapshot: Duration,
    /// Duration of the writes to hard disks.
    pub hard_disk: Duration,
    /// Time for which the flushes of idle members are counted.
    pub idle_disk: Duration,
    /// Number of sessions in the rows with idle sessions.
    pub idle: usize,
    /// Number of leaves in the large tree.
    pub leaves: u64,
}

/// Creates the nodes that the rows of the standalone group use.
pub fn prepare(addr: SocketAddr) -> io::Result<()> {
    let mut s = Session::open(addr)?;
    let mut make = |path: &str, data: &[u8]| s.expect(&wire::create(path, data), &[NODE_EXISTS]);
    make("/bench", b"")?;
    make("/bench/get", &[b'g'; 1024])?;
    make("/bench/watched", b"")?;
    make("/bench/children", b"")?;
    for i in 0..100 {
        make(&format!("/bench/children/{}", child_name(i)), b"")?;
    }
    for n in 0..CONNS.max(16) {
        make(&format!("/bench/s{n}"), b"")?;
        make(&format!("/bench/c{n}"), b"")?;
        for path in multi_paths(n) {
            make(&path, b"")?;
        }
    }
    s.close()
}

fn set_path(conn: usize) -> String {
    format!("/bench/s{conn}")
}

fn multi_paths(conn: usize) -> Vec<String> {
    (0..10).map(|i| format!("/bench/m{conn}-{i}")).collect()
}

/// Runs the closed-loop row `id` until the server is warm, to prepare it for a row with a fixed rate.
pub fn warm_up(server: &RunningServer, id: &str, times: Times) -> io::Result<WarmUp> {
    let (shape, template) = closed_loop_row(id).ok_or_else(|| io::Error::other("no such load"))?;
    Ok(load::run(
        &[server.addr],
        &[server.pid()],
        shape,
        times_for(id, server, times).warm_up_only(),
        template,
    )?
    .series
    .warm_up)
}

fn times_for(id: &str, server: &RunningServer, times: Times) -> Times {
    match id {
        "get" | "get-pipe" => server.warm_ups.begin(op::GET, times),
        "writer" | "set-pipe" => server.warm_ups.begin(op::SET, times),
        "watches-100" | "watches-10k" | "watches-100k" => server.warm_ups.begin(op::SET_WATCHES, times),
        _ => times,
    }
}

type MakeTemplate = fn(usize) -> Template;

/// Returns the concurrency and the request template of the closed-loop row `id`.
fn closed_loop_row(id: &str) -> Option<(Shape, MakeTemplate)> {
    Some(match id {
        "get" => (DEPTH_1, |_| Template::fixed(wire::read(op::GET, "/bench/get", false), 4 + 1024 + STAT)),
        "children" => (Shape { block: 25, ..PIPELINED }, |_| {
            let least = 4 + 100 * (4 + child_name(0).len());
            Template::fixed(wire::read(op::CHILDREN, "/bench/children", false), least)
        }),
        "get-pipe" => {
            (PIPELINED, |_| Template::fixed(wire::read(op::GET, "/bench/get", false), 4 + 1024 + STAT))
        }
        "set-pipe" => (PIPELINED, |n| Template::fixed(wire::set(&set_path(n), &[b's'; 100]), STAT)),
        "create-pipe" => (PIPELINED, |n| {
            let marker = [b'#'; DIGITS];
            let path = format!("/bench/c{n}/{}", String::from_utf8_lossy(&marker));
            Template::numbered(wire::create(&path, &[b'c'; 100]), 4 + path.len(), &marker)
        }),
        "writer" => {
            (Shape { conns: 1, ..DEPTH_1 }, |n| Template::fixed(wire::set(&set_path(n), &[b's'; 100]), STAT))
        }
        "multi" => (Shape { block: 20, ..PIPELINED }, |n| {
            Template::fixed(wire::multi_set(&multi_paths(n), &[b'm'; 100]), 10 * (9 + STAT) + 9)
        }),
        _ => return None,
    })
}

/// Runs one row of the standalone group.
pub fn main_row(id: &str, server: &RunningServer, times: Times) -> io::Result<Measurement> {
    let times = times_for(id, server, times);
    let addr = server.addr;
    let pid = server.pid();
    let outcome = match (id, closed_loop_row(id)) {
        ("create-pipe", Some((shape, template))) => {
            load::run_in_bursts(&[addr], &[pid], shape, times, template, |counts| {
                remove_created(addr, counts)
            })
        }
        (_, Some((shape, template))) => load::run(&[addr], &[pid], shape, times, template),
        ("listing", _) => large_listing(addr, pid, times),
        ("watches-100", _) => reconnects(addr, pid, 100, times),
        ("watches-10k", _) => reconnects(addr, pid, 10_000, times),
        ("watches-100k", _) => reconnects(addr, pid, 100_000, times),
        ("multi-read", _) => multi_reads(addr, pid, times),
        ("set-large", _) => large_sets(server, times),
        ("fanout", _) => crowd::fan_out(addr, pid, "/bench/watched", 1, times),
        ("fanout-burst", _) => crowd::fan_out(addr, pid, "/bench/watched", 10, times),
        ("churn", _) => crowd::churn(addr, pid, times),
        _ => Err(io::Error::other(format!("no row {id} in this group"))),
    };
    outcome.map(Measurement::from)
}

/// The parent of the znodes that exist for only one row.
const PARENT: &str = "/bench/listing";

/// Calls `load` with the paths of `count` children of [`PARENT`], each of which contains `data`.
fn with_children(
    addr: SocketAddr,
    count: usize,
    data: &[u8],
    load: impl FnOnce(&[String]) -> io::Result<load::Outcome>,
) -> io::Result<load::Outcome> {
    let children = (0..count).map(|i| format!("{PARENT}/{}", child_name(i)));
    let paths: Vec<_> = std::iter::once(PARENT.to_owned()).chain(children).collect();
    session::bulk(addr, paths.iter().map(|path| wire::create(path, data)), &[])?;
    let outcome = load(&paths[1..])?;
    session::bulk(addr, paths.iter().rev().map(|path| wire::delete(path)), &[])?;
    Ok(outcome)
}

/// Uses `getChildren2`, because ZooKeeper caches the encoded reply only for that request.
fn large_listing(addr: SocketAddr, pid: u32, times: Times) -> io::Result<load::Outcome> {
    let least = 4 + LISTED * (4 + child_name(0).len()) + STAT;
    with_children(addr, LISTED, b"", |_| {
        load::run(&[addr], &[pid], SYNCHRONOUS, times, |_| {
            Template::fixed(wire::read(op::CHILDREN2, PARENT, false), least)
        })
    })
}

/// Repeatedly closes a connection, which removes its watches, and sets them again on a new one.
fn reconnects(addr: SocketAddr, pid: u32, watches: usize, times: Times) -> io::Result<load::Outcome> {
    with_children(addr, watches, b"", |paths| {
        let requests: Vec<_> = paths.chunks(WATCHES_PER_REQUEST).map(wire::set_watches).collect();
        let block = requests.concat();
        let mut session = Session::open(addr)?;
        let outcome = load::repeat_serially(pid, times, || {
            session.reconnect()?;
            session.stream.write_all(&block)?;
            requests.iter().try_for_each(|_| session.next_reply()?.check(wire::XID_SET_WATCHES, 0))
        })?;
        session.close()?;
        Ok(outcome)
    })
}

/// Each session reads 100 znodes of its own.
fn multi_reads(addr: SocketAddr, pid: u32, times: Times) -> io::Result<load::Outcome> {
    const READS: usize = 100;
    let data = [b'r'; 100];
    let least = READS * (9 + 4 + data.len() + STAT) + 9;
    with_children(addr, CONNS * READS, &data, |paths| {
        load::run(&[addr], &[pid], SYNCHRONOUS, times, |n| {
            Template::fixed(wire::multi_get(&paths[n * READS..][..READS]), least)
        })
    })
}

fn large_sets(server: &RunningServer, times: Times) -> io::Result<load::Outcome> {
    // The large sets alone are too few to make a JVM compile its code soon.
    let first = warm_up(server, "writer", times)?;
    with_children(server.addr, 1, b"", |paths| {
        let set = wire::set(&paths[0], &vec![b'l'; 100_000]);
        let mut session = Session::open(server.addr)?;
        let mut outcome = load::repeat_serially(server.pid(), times.continued(), || {
            thread::sleep(LARGE_SET_PAUSE);
            session.expect(&set, &[]).map(drop)
        })?;
        session.close()?;
        outcome.series.warm_up = first.followed_by(outcome.series.warm_up);
        Ok(outcome)
    })
}

/// Deletes the znodes that a create row made. `counts` has one entry per connection.
fn remove_created(addr: SocketAddr, counts: &[u64]) -> io::Result<()> {
    in_parallel(counts.len(), |n| {
        let count = counts.get(n).copied().unwrap_or(0);
        let deletes = (0..count).map(move |i| wire::delete(&format!("/bench/c{n}/{i:012}")));
        session::bulk(addr, deletes, &[])
    })
}

/// Builds the large tree through client requests. The result is the same tree that `seed.rs` writes as a
/// snapshot.
pub fn grow(addr: SocketAddr, leaves: u64, data: &[u8]) -> io::Result<()> {
    use crate::seed;
    let parents = seed::PARENTS.min(leaves.max(1));
    let tops = (0..parents).map(|p| format!("/tree/p{p:04}"));
    let tops = std::iter::once("/tree".to_string()).chain(tops);
    session::bulk(addr, tops.map(|path| wire::create(&path, b"")), &[])?;
    in_parallel(CONNS, |n| {
        let mine = (0..parents).filter(move |p| *p as usize % CONNS == n);
        let paths = mine.flat_map(|p| (0..leaves / parents).map(move |c| seed::leaf(p, c)));
        session::bulk(addr, paths.map(|path| wire::create(&path, data)), &[])
    })
}

fn in_parallel(hands: usize, work: impl Fn(usize) -> io::Result<u64> + Sync) -> io::Result<()> {
    thread::scope(|scope| {
        let work = &work;
        let all: Vec<_> = (0..hands).map(|n| scope.spawn(move || work(n))).collect();
        for hand in all {
            match hand.join() {
                Ok(done) => done.map(drop)?,
                Err(_) => return Err(io::Error::other("a client thread panicked")),
            }
        }
        Ok(())
    })
}
