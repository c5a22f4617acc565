//! Events of many watches.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use super::crowd;
use super::probe::figure;
use super::scene::{LIMIT, Outcome, Scene, State, taken};
use crate::session::{SESSION_MS, Session};
use crate::wire;

/// What the watchers hold, and what their watches cost.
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

pub fn watchers_go(scene: &mut Scene<'_>, state: State) -> io::Result<Outcome> {
    let watchers: Watchers = taken(state)?;
    drop(watchers.sessions);
    crowd::until(LIMIT, || {
        let counts = scene.trio.addresses()?.into_iter().map(|member| figure(member, "zk_watch_count"));
        Ok(counts.into_iter().all(|count| count.is_ok_and(|count| count == 0.0)))
    })?;
    Ok(Outcome { notes: vec![format!("{:.0} bytes a watch", watchers.bytes_each)] })
}

pub fn leader_dies(scene: &mut Scene<'_>, state: State) -> io::Result<Outcome> {
    let watchers: Watchers = taken(state)?;
    kill_leader(scene)?;
    drop(watchers.sessions);
    Ok(Outcome::default())
}

/// Kills the leader, and waits until the others have settled.
fn kill_leader(scene: &mut Scene<'_>) -> io::Result<()> {
    let leader = scene.trio.leader()?;
    scene.trio.kill(leader)?;
    scene.trio.leader()?;
    std::thread::sleep(Duration::from_secs(5));
    Ok(())
}

const ONE_PATH: &str = "/one-path";

/// Sessions at these members, each with a persistent watch on the same path.
fn watchers_of_one_path(scene: &Scene<'_>, addresses: &[SocketAddr], count: usize) -> io::Result<State> {
    scene.create(ONE_PATH)?;
    let arm = |_: usize, session: &mut Session| {
        session.expect(&wire::add_persistent_watch(ONE_PATH), &[]).map(drop)
    };
    Ok(Box::new(crowd::open(addresses, count.min(crowd::most()), SESSION_MS, &arm)?))
}

pub fn watch_one_path(scene: &mut Scene<'_>) -> io::Result<State> {
    watchers_of_one_path(scene, &scene.trio.addresses()?, scene.count(10_000))
}

pub fn one_path_changes(scene: &mut Scene<'_>, state: State) -> io::Result<Outcome> {
    let watchers: Vec<Session> = taken(state)?;
    let mut writer = Session::open(scene.trio.follower()?)?;
    for _ in 0..20 {
        writer.expect(&wire::set(ONE_PATH, b"changed"), &[])?;
        std::thread::sleep(Duration::from_millis(100));
    }
    writer.close()?;
    Ok(Outcome { notes: vec![format!("{} sessions", watchers.len())] })
}

pub fn watch_parent(scene: &mut Scene<'_>) -> io::Result<State> {
    watchers_of_one_path(scene, &[scene.leader()?], scene.count(1000))
}

pub fn parent_gets_children(scene: &mut Scene<'_>, state: State) -> io::Result<Outcome> {
    let mut watchers: Vec<Session> = taken(state)?;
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

pub fn crowd_one_member(scene: &mut Scene<'_>) -> io::Result<State> {
    watchers_of_one_path(scene, &[scene.trio.follower()?], scene.count(30_000))
}

pub fn notify_and_lose_leader(scene: &mut Scene<'_>, state: State) -> io::Result<Outcome> {
    let mut watchers: Vec<Session> = taken(state)?;
    Session::open(scene.leader()?)?.expect(&wire::set(ONE_PATH, b"changed"), &[])?;
    watchers.iter_mut().try_for_each(|watcher| watcher.expect(&wire::ping(), &[]).map(drop))?;
    let note = format!("{} sessions", watchers.len());
    kill_leader(scene)?;
    Ok(Outcome { notes: vec![note] })
}
