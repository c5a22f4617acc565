//! Events that involve many watches.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use super::crowd;
use super::probe::mntr_value;
use super::scene::{EVENT_TIMEOUT, Outcome, Scene, State, downcast_state};
use crate::session::{SESSION_MS, Session};
use crate::wire;

/// The sessions that hold the watches, and the servers' memory use per watch.
struct Watchers {
    sessions: Vec<Session>,
    bytes_each: f64,
}

pub fn watch(scene: &mut Scene<'_>) -> io::Result<State> {
    let paths = scene.children("/watched", 100_000)?;
    let leader = scene.trio.leader()?;
    let mut followers: Vec<SocketAddr> = scene.trio.addresses()?;
    followers.remove(leader);
    let before = scene.memory()?;
    let frames: Vec<Vec<u8>> = paths.chunks(10_000).map(wire::set_watches).collect();
    let arm = |_: usize, session: &mut Session| {
        frames.iter().try_for_each(|frame| session.expect(frame, &[]).map(drop))
    };
    let sessions = crowd::open(&followers, 30, SESSION_MS, &arm)?;
    let watches = (sessions.len() * paths.len()) as f64;
    let bytes_each = scene.memory()?.saturating_sub(before) as f64 / watches;
    Ok(Box::new(Watchers { sessions, bytes_each }))
}

pub fn disconnect_watchers(scene: &mut Scene<'_>, state: State) -> io::Result<Outcome> {
    let watchers: Watchers = downcast_state(state)?;
    drop(watchers.sessions);
    crowd::wait_until(EVENT_TIMEOUT, || {
        let counts = scene.trio.addresses()?.into_iter().map(|member| mntr_value(member, "zk_watch_count"));
        Ok(counts.into_iter().all(|count| count.is_ok_and(|count| count == 0.0)))
    })?;
    Ok(Outcome { notes: vec![format!("{:.0} bytes per watch", watchers.bytes_each)] })
}

pub fn leader_dies(scene: &mut Scene<'_>, state: State) -> io::Result<Outcome> {
    let watchers: Watchers = downcast_state(state)?;
    kill_leader(scene)?;
    drop(watchers.sessions);
    Ok(Outcome::default())
}

/// Kills the leader, waits for a new one, and gives the ensemble time to settle.
fn kill_leader(scene: &mut Scene<'_>) -> io::Result<()> {
    let leader = scene.trio.leader()?;
    scene.trio.kill(leader)?;
    scene.trio.leader()?;
    std::thread::sleep(Duration::from_secs(5));
    Ok(())
}

const ONE_PATH: &str = "/one-path";

/// Opens sessions on `addresses`, each with a persistent watch on the same path.
fn watchers_of_one_path(scene: &Scene<'_>, addresses: &[SocketAddr], count: usize) -> io::Result<State> {
    scene.create(ONE_PATH)?;
    let arm = |_: usize, session: &mut Session| {
        session.expect(&wire::add_persistent_watch(ONE_PATH), &[]).map(drop)
    };
    Ok(Box::new(crowd::open(addresses, count.min(crowd::max_sessions()), SESSION_MS, &arm)?))
}

pub fn watch_one_path(scene: &mut Scene<'_>) -> io::Result<State> {
    watchers_of_one_path(scene, &scene.trio.addresses()?, scene.scaled(10_000))
}

pub fn one_path_changes(scene: &mut Scene<'_>, state: State) -> io::Result<Outcome> {
    let watchers: Vec<Session> = downcast_state(state)?;
    let mut writer = Session::open(scene.trio.follower()?)?;
    for _ in 0..20 {
        writer.expect(&wire::set(ONE_PATH, b"changed"), &[])?;
        std::thread::sleep(Duration::from_millis(100));
    }
    writer.close()?;
    Ok(Outcome { notes: vec![format!("{} sessions", watchers.len())] })
}

pub fn watch_parent(scene: &mut Scene<'_>) -> io::Result<State> {
    watchers_of_one_path(scene, &[scene.leader()?], scene.scaled(1000))
}

pub fn parent_gets_children(scene: &mut Scene<'_>, state: State) -> io::Result<Outcome> {
    let mut watchers: Vec<Session> = downcast_state(state)?;
    let paths: Vec<String> = (0..1000).map(|n| format!("{ONE_PATH}/{n}")).collect();
    Session::open(scene.leader()?)?.expect(&wire::multi_create(&paths, b"", 0), &[])?;
    for watcher in &mut watchers {
        let mut events = 0;
        while events < paths.len() {
            watcher.replies.fill(&mut watcher.stream)?;
            events += std::iter::from_fn(|| watcher.replies.next()).count();
        }
    }
    Ok(Outcome { notes: vec![format!("{} notifications", watchers.len() * paths.len())] })
}

pub fn watch_on_one_follower(scene: &mut Scene<'_>) -> io::Result<State> {
    watchers_of_one_path(scene, &[scene.trio.follower()?], scene.scaled(30_000))
}

pub fn notify_and_lose_leader(scene: &mut Scene<'_>, state: State) -> io::Result<Outcome> {
    let mut watchers: Vec<Session> = downcast_state(state)?;
    Session::open(scene.leader()?)?.expect(&wire::set(ONE_PATH, b"changed"), &[])?;
    watchers.iter_mut().try_for_each(|watcher| watcher.expect(&wire::ping(), &[]).map(drop))?;
    let note = format!("{} sessions", watchers.len());
    kill_leader(scene)?;
    Ok(Outcome { notes: vec![note] })
}
