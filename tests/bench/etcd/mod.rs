//! Runs the rows that have an equivalent in etcd: plain reads, plain writes and the loss of a leader.
//!
//! A get is a serializable range request for one key, which the member answers from its own state as a
//! ZooKeeper server does. A set is a put. Each row keeps as many requests in flight, on as many connections,
//! as it does for the other servers.

mod client;
mod cluster;

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use rustix::process::Signal;
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

use crate::alone::RealtimeGuard;
use crate::kind::Kind;
use crate::load::{Outcome, Progress};
use crate::results::Results;
use crate::rows::{Group, Measurement};
use crate::stats::Histogram;
use crate::support::cache;
use crate::warm::Times;
use client::Client;
use cluster::Cluster;

const READ_KEY: &str = "/bench/get";
const READ_BYTES: usize = 1024;
const WRITE_BYTES: usize = 100;
/// Number of times that the leader is killed or stopped.
const LEADER_LOSSES: usize = 5;
/// Time after which the client gives up on a write and tries the next member, as it does for the other
/// servers.
const ATTEMPT: Duration = Duration::from_millis(200);
const LONGEST_OUTAGE: Duration = Duration::from_secs(60);

/// Runs the pending rows of `group`, on fresh members below `base`.
pub fn run(base: &Path, group: Group, times: Times, results: &mut Results) -> io::Result<()> {
    let program = cache::etcd().map_err(io::Error::other)?;
    println!("  {}", cluster::version(&program)?);
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let mut cluster = Cluster::start(&program, base, if group == Group::Trio { 3 } else { 1 })?;
    let leader = runtime.block_on(cluster.leader())?;
    runtime.block_on(async {
        Client::connect(cluster.address(leader)).await?.put(READ_KEY, &[b'g'; READ_BYTES]).await
    })?;
    for id in results.pending(group, Kind::Etcd) {
        results.measure(id, Kind::Etcd, || row(&runtime, &mut cluster, times, id))?;
    }
    Ok(())
}

fn row(runtime: &Runtime, cluster: &mut Cluster, times: Times, id: &str) -> io::Result<Measurement> {
    let (operation, connections, depth) = match id {
        "3-kill" => return runtime.block_on(leader_losses(cluster, Signal::KILL)),
        "3-silent" => return runtime.block_on(leader_losses(cluster, Signal::STOP)),
        "get" => (Operation::Get, 32, 1),
        "get-pipe" => (Operation::Get, 4, 200),
        "set-pipe" => (Operation::Set, 4, 200),
        "3-set-16" => (Operation::Set, 16, 16),
        "writer" | "3-writer" => (Operation::Set, 1, 1),
        _ => unreachable!("{id} has no equivalent in etcd"),
    };
    // A single connection goes to a follower, if there is one.
    let first = runtime.block_on(cluster.leader())? + 1;
    let addresses: Vec<_> = (first..first + connections).map(|n| cluster.address(n)).collect();
    let pids = cluster.pids();
    let _alone = (id == "3-writer").then(|| RealtimeGuard::acquire(&pids));
    let measurement = Measurement::from(closed_loop(runtime, &addresses, &pids, operation, depth, times)?);
    Ok(match id {
        "3-writer" => measurement.with_median_latency(),
        _ => measurement,
    })
}

#[derive(Clone, Copy)]
enum Operation {
    Get,
    Set,
}

/// Keeps `depth` requests in flight on one connection to each of `addresses`.
fn closed_loop(
    runtime: &Runtime,
    addresses: &[SocketAddr],
    pids: &[u32],
    operation: Operation,
    depth: usize,
    times: Times,
) -> io::Result<Outcome> {
    let progress = Arc::new(Progress::default());
    let latency = Arc::new(Mutex::new(Histogram::default()));
    let mut loops = JoinSet::new();
    for (n, address) in addresses.iter().enumerate() {
        let client = runtime.block_on(Client::connect(*address))?;
        for _ in 0..depth {
            let requests =
                repeat(client.clone(), operation, format!("/bench/s{n}"), progress.clone(), latency.clone());
            loops.spawn_on(requests, runtime.handle());
        }
    }
    let sampled = progress.sample(pids, times);
    progress.stop.store(true, Relaxed);
    runtime.block_on(loops.join_all()).into_iter().collect::<io::Result<()>>()?;
    let (series, system_calls) = sampled?;
    let latency = latency.lock().expect("no request loop panics").clone();
    Ok(Outcome { series, latency, system_calls })
}

async fn repeat(
    client: Client,
    operation: Operation,
    key: String,
    progress: Arc<Progress>,
    latency: Arc<Mutex<Histogram>>,
) -> io::Result<()> {
    while !progress.stop.load(Relaxed) {
        let sent = Instant::now();
        match operation {
            Operation::Get if client.get(READ_KEY).await?.len() == READ_BYTES => {}
            Operation::Get => return Err(io::Error::other("etcd returned a value of the wrong length")),
            Operation::Set => client.put(&key, &[b's'; WRITE_BYTES]).await?,
        }
        progress.completed.fetch_add(1, Relaxed);
        if progress.measuring.load(Relaxed) {
            latency.lock().expect("no request loop panics").record(sent.elapsed());
        }
    }
    Ok(())
}

/// Measures the milliseconds from sending `signal` to the leader until the next write is acknowledged.
async fn leader_losses(cluster: &mut Cluster, signal: Signal) -> io::Result<Measurement> {
    let mut values = Vec::new();
    for _ in 0..LEADER_LOSSES {
        let leader = cluster.leader().await?;
        let followers = [
            Client::connect(cluster.address(leader + 1)).await?,
            Client::connect(cluster.address(leader + 2)).await?,
        ];
        let lost = Instant::now();
        cluster.signal(leader, signal)?;
        // The signal takes effect a moment later, and a write that slipped through would measure nothing.
        tokio::time::sleep(Duration::from_millis(50)).await;
        for client in followers.iter().cycle() {
            match tokio::time::timeout(ATTEMPT, client.put("/gap", b"")).await {
                Ok(Ok(())) => break,
                _ if lost.elapsed() > LONGEST_OUTAGE => {
                    return Err(io::Error::other("etcd elects no leader"));
                }
                _ => tokio::time::sleep(Duration::from_millis(1)).await,
            }
        }
        values.push(lost.elapsed().as_secs_f64() * 1e3);
        cluster.restart(leader)?;
    }
    Ok(Measurement { values, ..Measurement::default() })
}
