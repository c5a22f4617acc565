//! Events of large tables in the tree.

use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use super::crowd;
use super::probe::{figure, word};
use super::scene::{LIMIT, Outcome, Scene, State, taken};
use crate::scrape;
use crate::session::{Session, bulk};
use crate::wire::{self, Out, op};

/// How long something is done in a loop.
const LOOP: Duration = Duration::from_secs(4);
const PERSISTENT_WITH_TTL: i32 = 5;
const LARGE: usize = 500_000;

/// Creates children by the hundred; `rest` writes what follows path and data.
fn create_all(scene: &Scene<'_>, usual: usize, code: i32, rest: impl Fn(&mut Out, usize)) -> io::Result<()> {
    scene.create("/all")?;
    let (count, leader) = (scene.count(usual), scene.leader()?);
    let hundred = |first: usize| {
        wire::request(0, op::MULTI, |out| {
            for n in first..count.min(first + 100) {
                rest(out.int(code).bool(false).int(-1).buf(format!("/all/{n}").as_bytes()).buf(b""), n);
            }
            out.int(-1).bool(true).int(-1);
        })
    };
    bulk(leader, (0..count).step_by(100).map(hundred), &[])?;
    let made = figure(leader, "zk_znode_count")? >= count as f64;
    made.then_some(()).ok_or_else(|| io::Error::other("the znodes were refused"))
}

fn repeat(mut once: impl FnMut() -> io::Result<()>) -> io::Result<Outcome> {
    let (begun, mut times) = (Instant::now(), 0);
    while begun.elapsed() < LOOP {
        once()?;
        times += 1;
    }
    Ok(Outcome { notes: vec![format!("asked {times} times")] })
}

pub fn create_ttl_nodes(scene: &mut Scene<'_>) -> io::Result<State> {
    create_all(scene, 3_000_000, op::CREATE_TTL, |out, _| {
        out.open_acl().int(PERSISTENT_WITH_TTL).long(3_600_000);
    })?;
    Ok(Box::new(()))
}

pub fn wait_for_scans(_: &mut Scene<'_>, _: State) -> io::Result<Outcome> {
    std::thread::sleep(LOOP);
    Ok(Outcome::default())
}

/// Their lives end at the same moment, however long it takes to create them.
pub fn create_short_lived(scene: &mut Scene<'_>) -> io::Result<State> {
    let end =
        Instant::now() + Duration::from_secs(2) + Duration::from_micros(10) * scene.count(300_000) as u32;
    create_all(scene, 300_000, op::CREATE_TTL, |out, _| {
        let left = end.saturating_duration_since(Instant::now()).as_millis().max(1);
        out.open_acl().int(PERSISTENT_WITH_TTL).long(left as i64);
    })?;
    Ok(Box::new(()))
}

pub fn wait_for_expiry(scene: &mut Scene<'_>, _: State) -> io::Result<Outcome> {
    let leader = scene.leader()?;
    crowd::until(LIMIT, || Ok(figure(leader, "zk_znode_count")? < 100.0))?;
    Ok(Outcome::default())
}

/// How many snapshots the leader has finished (`count`), or the milliseconds of all of them (`sum`).
fn snapshots(scene: &Scene<'_>, what: &str) -> io::Result<f64> {
    let leader = scene.leader()?;
    // With a port for Prometheus, `mntr` has no summaries.
    let Some(port) = scene.trio.metrics().get(scene.trio.leader()?).copied() else {
        return figure(leader, &format!("zk_{}_snapshottime", what.replace("count", "cnt")));
    };
    let page = scrape::page(SocketAddr::new(leader.ip(), port), "identity")?;
    let (page, name) = (String::from_utf8_lossy(&page), format!("snapshottime_{what} "));
    let value = page.lines().find_map(|line| line.strip_prefix(&name)?.trim().parse().ok());
    value.ok_or_else(|| io::Error::other(format!("the metrics do not say {name}")))
}

pub fn snapshot(scene: &mut Scene<'_>, _: State) -> io::Result<Outcome> {
    let each = scene.memory()? as f64 / figure(scene.leader()?, "zk_znode_count")?;
    let (count, millis) = (snapshots(scene, "count")?, snapshots(scene, "sum")?);
    crowd::until(LIMIT, || Ok(snapshots(scene, "count")? > count))?;
    let (start, snapshot) = (scene.start.as_secs_f64(), (snapshots(scene, "sum")? - millis) / 1e3);
    Ok(Outcome {
        notes: vec![format!("start {start:.1} s, snapshot {snapshot:.1} s; {each:.0} bytes a znode")],
    })
}

pub fn list_wide(scene: &mut Scene<'_>, _: State) -> io::Result<Outcome> {
    let leader = scene.leader()?;
    let (before, mut session, mut bytes) = (snapshots(scene, "count")?, Session::open(leader)?, 0);
    // The first snapshot may have begun before.
    crowd::until(LIMIT, || {
        bytes += crowd::read_through(&mut session, &wire::read(op::CHILDREN, "/wide", false))?;
        // Small writes make the next snapshot due.
        bulk(leader, (0..2000).map(|_| wire::set("/wide", b"")), &[])?;
        Ok(snapshots(scene, "count")? > before + 1.0)
    })?;
    Ok(Outcome { notes: vec![format!("{} MB listed", bytes >> 20)] })
}

pub fn create_acls(scene: &mut Scene<'_>, _: State) -> io::Result<Outcome> {
    create_all(scene, 500_000, op::CREATE, |out, n| {
        out.int(1).int(31).buf(b"digest").buf(format!("user{n}:x").as_bytes()).int(0);
    })?;
    let (leader, ports) = (scene.leader()?, scene.trio.metrics());
    repeat(|| {
        word(leader, "mntr")?;
        ports
            .iter()
            .try_for_each(|port| scrape::page(SocketAddr::new(leader.ip(), *port), "identity").map(drop))
    })
}

pub fn count(scene: &mut Scene<'_>, _: State) -> io::Result<Outcome> {
    let mut session = Session::open(scene.leader()?)?;
    let request = wire::request(0, op::ALL_CHILDREN_NUMBER, |out| {
        out.buf(b"/count");
    });
    repeat(|| session.expect(&request, &[]).map(drop))
}

fn write_large(scene: &Scene<'_>) -> io::Result<()> {
    let data = vec![b'l'; LARGE];
    // From the last one to the first: a snapshot goes the other way, and has to keep what is overwritten.
    let requests =
        (0..scene.count(1_000_000_000) / LARGE).rev().map(|n| wire::set(&format!("/large-{n}"), &data));
    bulk(scene.leader()?, requests, &[]).map(drop)
}

pub fn create_large(scene: &mut Scene<'_>) -> io::Result<State> {
    let empty = (0..scene.count(1_000_000_000) / LARGE).map(|n| wire::create(&format!("/large-{n}"), b""));
    bulk(scene.leader()?, empty, &[])?;
    write_large(scene)?;
    Ok(Box::new(scene.memory()?))
}

pub fn overwrite(scene: &mut Scene<'_>, state: State) -> io::Result<Outcome> {
    let before: u64 = taken(state)?;
    write_large(scene)?;
    let (written, begun) = (scene.memory()?, Instant::now());
    while scene.memory()? > before + before / 10 && begun.elapsed() < Duration::from_secs(60) {
        std::thread::sleep(Duration::from_millis(200));
    }
    let [before, written, after] = [before, written, scene.memory()?].map(|bytes| (bytes / 3) >> 20);
    Ok(Outcome { notes: vec![format!("a member has {before}, then {written}, then {after} MiB")] })
}
