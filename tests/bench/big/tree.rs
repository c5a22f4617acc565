//! Events that involve very large trees, child lists, TTL tables and ACL tables.

use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use super::crowd;
use super::probe::{four_letter_word, mntr_value};
use super::scene::{EVENT_TIMEOUT, Outcome, Scene, State, downcast_state};
use crate::scrape;
use crate::session::{Session, bulk};
use crate::wire::{self, Out, op};

/// Duration of the events that repeat an action.
const LOOP: Duration = Duration::from_secs(4);
const PERSISTENT_WITH_TTL: i32 = 5;
const LARGE: usize = 500_000;

/// Creates children of `/all` in multis of 100. `rest` encodes the fields that follow the path and the data.
fn create_all(scene: &Scene<'_>, usual: usize, code: i32, rest: impl Fn(&mut Out, usize)) -> io::Result<()> {
    scene.create("/all")?;
    let count = scene.scaled(usual);
    let leader = scene.leader()?;
    let hundred = |first: usize| {
        wire::request(0, op::MULTI, |out| {
            for n in first..count.min(first + 100) {
                rest(out.int(code).bool(false).int(-1).buf(format!("/all/{n}").as_bytes()).buf(b""), n);
            }
            out.int(-1).bool(true).int(-1);
        })
    };
    bulk(leader, (0..count).step_by(100).map(hundred), &[])?;
    let made = mntr_value(leader, "zk_znode_count")? >= count as f64;
    made.then_some(()).ok_or_else(|| io::Error::other("the znodes were refused"))
}

fn repeat(mut once: impl FnMut() -> io::Result<()>) -> io::Result<Outcome> {
    let begun = Instant::now();
    let mut times = 0;
    while begun.elapsed() < LOOP {
        once()?;
        times += 1;
    }
    Ok(Outcome { notes: vec![format!("repeated {times} times")] })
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

/// Creates TTL nodes that all expire at the same moment, regardless of how long creating them takes.
pub fn create_short_lived(scene: &mut Scene<'_>) -> io::Result<State> {
    let end =
        Instant::now() + Duration::from_secs(2) + Duration::from_micros(10) * scene.scaled(300_000) as u32;
    create_all(scene, 300_000, op::CREATE_TTL, |out, _| {
        let left = end.saturating_duration_since(Instant::now()).as_millis().max(1);
        out.open_acl().int(PERSISTENT_WITH_TTL).long(left as i64);
    })?;
    Ok(Box::new(()))
}

pub fn wait_for_expiry(scene: &mut Scene<'_>, _: State) -> io::Result<Outcome> {
    let leader = scene.leader()?;
    crowd::wait_until(EVENT_TIMEOUT, || Ok(mntr_value(leader, "zk_znode_count")? < 100.0))?;
    Ok(Outcome::default())
}

/// Returns how many snapshots the leader has completed if `what` is `count`, or their total duration in
/// milliseconds if it is `sum`.
fn snapshots(scene: &Scene<'_>, what: &str) -> io::Result<f64> {
    let leader = scene.leader()?;
    // When the Prometheus endpoint is enabled, `mntr` does not report summaries.
    let Some(port) = scene.trio.metrics().get(scene.trio.leader()?).copied() else {
        return mntr_value(leader, &format!("zk_{}_snapshottime", what.replace("count", "cnt")));
    };
    let page = scrape::page(SocketAddr::new(leader.ip(), port), "identity")?;
    let page = String::from_utf8_lossy(&page);
    let name = format!("snapshottime_{what} ");
    let value = page.lines().find_map(|line| line.strip_prefix(&name)?.trim().parse().ok());
    value.ok_or_else(|| io::Error::other(format!("the metrics do not include {name}")))
}

pub fn snapshot(scene: &mut Scene<'_>, _: State) -> io::Result<Outcome> {
    let each = scene.memory()? as f64 / mntr_value(scene.leader()?, "zk_znode_count")?;
    let count = snapshots(scene, "count")?;
    let millis = snapshots(scene, "sum")?;
    crowd::wait_until(EVENT_TIMEOUT, || Ok(snapshots(scene, "count")? > count))?;
    let start = scene.startup_time.as_secs_f64();
    let snapshot = (snapshots(scene, "sum")? - millis) / 1e3;
    Ok(Outcome {
        notes: vec![format!("start {start:.1} s, snapshot {snapshot:.1} s; {each:.0} bytes per znode")],
    })
}

pub fn list_wide(scene: &mut Scene<'_>, _: State) -> io::Result<Outcome> {
    let leader = scene.leader()?;
    let before = snapshots(scene, "count")?;
    let mut session = Session::open(leader)?;
    let mut bytes = 0;
    // Wait for two snapshots, because the first may have started before the listing.
    crowd::wait_until(EVENT_TIMEOUT, || {
        bytes += crowd::call_and_discard(&mut session, &wire::read(op::CHILDREN, "/wide", false))?;
        // Small writes trigger the next snapshot.
        bulk(leader, (0..2000).map(|_| wire::set("/wide", b"")), &[])?;
        Ok(snapshots(scene, "count")? > before + 1.0)
    })?;
    Ok(Outcome { notes: vec![format!("{} MB listed", bytes >> 20)] })
}

pub fn create_acls(scene: &mut Scene<'_>, _: State) -> io::Result<Outcome> {
    create_all(scene, 500_000, op::CREATE, |out, n| {
        out.int(1).int(31).buf(b"digest").buf(format!("user{n}:x").as_bytes()).int(0);
    })?;
    let leader = scene.leader()?;
    let ports = scene.trio.metrics();
    repeat(|| {
        four_letter_word(leader, "mntr")?;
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
    // Write from the last znode to the first. A snapshot runs in the opposite direction, so it has to keep
    // the old data of every overwritten znode.
    let requests =
        (0..scene.scaled(1_000_000_000) / LARGE).rev().map(|n| wire::set(&format!("/large-{n}"), &data));
    bulk(scene.leader()?, requests, &[]).map(drop)
}

pub fn create_large(scene: &mut Scene<'_>) -> io::Result<State> {
    let empty = (0..scene.scaled(1_000_000_000) / LARGE).map(|n| wire::create(&format!("/large-{n}"), b""));
    bulk(scene.leader()?, empty, &[])?;
    write_large(scene)?;
    Ok(Box::new(scene.memory()?))
}

pub fn overwrite(scene: &mut Scene<'_>, state: State) -> io::Result<Outcome> {
    let before: u64 = downcast_state(state)?;
    write_large(scene)?;
    let written = scene.memory()?;
    let begun = Instant::now();
    while scene.memory()? > before + before / 10 && begun.elapsed() < Duration::from_secs(60) {
        std::thread::sleep(Duration::from_millis(200));
    }
    let [before, written, after] = [before, written, scene.memory()?].map(|bytes| (bytes / 3) >> 20);
    Ok(Outcome {
        notes: vec![format!(
            "memory per member: {before} MiB before, {written} MiB after the writes, {after} MiB at the end"
        )],
    })
}
