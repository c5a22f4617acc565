//! Events of many sessions, ephemerals and listings.

use std::io;
use std::net::TcpStream;
use std::time::{Duration, Instant};

use super::crowd;
use super::probe::figure;
use super::scene::{EPHEMERAL, LIMIT, Outcome, Scene, State, taken};
use crate::session::{SESSION_MS, Session};
use crate::wire::{self, op};

/// Their connections close a thousand at a time, so open files set no limit; their time-outs all end at one moment.
pub fn open_owners(scene: &mut Scene<'_>) -> io::Result<State> {
    let addresses = scene.trio.addresses()?;
    scene.create("/owners")?;
    let count = scene.count(10_000);
    let end = Instant::now() + Duration::from_secs(15) + Duration::from_millis(1) * count as u32;
    for first in (0..count).step_by(1000) {
        let own = |n: usize, session: &mut Session| {
            let paths: Vec<String> = (0..5).map(|i| format!("/owners/{}-{i}", first + n)).collect();
            session.expect(&wire::multi_create(&paths, b"", EPHEMERAL), &[]).map(drop)
        };
        let left = end.saturating_duration_since(Instant::now());
        if left < Duration::from_secs(4) {
            return Err(io::Error::other(format!("only {first} sessions were open in time")));
        }
        crowd::open(&addresses, (count - first).min(1000), left.as_millis() as i32, &own)?;
    }
    Ok(Box::new(end))
}

pub fn owners_end(scene: &mut Scene<'_>, state: State) -> io::Result<Outcome> {
    std::thread::sleep(taken::<Instant>(state)?.saturating_duration_since(Instant::now()));
    let gone = crowd::until(LIMIT, || no_ephemerals(scene))?;
    Ok(Outcome { notes: vec![format!("all gone {:.1} s behind their time-out", gone.as_secs_f64())] })
}

/// A member that is busy or between two roles says nothing of its ephemerals: not yet.
fn no_ephemerals(scene: &Scene<'_>) -> io::Result<bool> {
    let counts = scene.trio.addresses()?.into_iter().map(|member| figure(member, "zk_ephemerals_count"));
    Ok(counts.into_iter().all(|count| count.is_ok_and(|count| count == 0.0)))
}

pub fn open_one_owner(scene: &mut Scene<'_>) -> io::Result<State> {
    scene.create("/owned")?;
    let mut session = Session::begin(TcpStream::connect(scene.trio.follower()?)?, 1 << 16, 10_000)?;
    let paths: Vec<String> = (0..scene.count(100_000)).map(|n| format!("/owned/{n}")).collect();
    for paths in paths.chunks(1000) {
        session.expect(&wire::multi_create(paths, b"", EPHEMERAL), &[])?;
    }
    Ok(Box::new(session))
}

pub fn one_owner_ends(scene: &mut Scene<'_>, state: State) -> io::Result<Outcome> {
    taken::<Session>(state)?.close()?;
    crowd::until(LIMIT, || no_ephemerals(scene))?;
    Ok(Outcome::default())
}

pub fn one_owner_vanishes(scene: &mut Scene<'_>, state: State) -> io::Result<Outcome> {
    drop(taken::<Session>(state)?);
    crowd::until(LIMIT, || no_ephemerals(scene))?;
    Ok(Outcome::default())
}

pub fn list(scene: &mut Scene<'_>, _: State) -> io::Result<Outcome> {
    let clients = crowd::open(&[scene.leader()?], 1000, SESSION_MS, &|_, _| Ok(()))?;
    let request = wire::read(op::CHILDREN, "/list", false);
    let bytes = std::thread::scope(|scope| -> io::Result<u64> {
        let mut readers = Vec::new();
        for mut client in clients {
            let request = &request;
            let reader = std::thread::Builder::new().stack_size(128 << 10);
            readers.push(reader.spawn_scoped(scope, move || crowd::read_through(&mut client, request))?);
        }
        let read = |reader: std::thread::ScopedJoinHandle<'_, io::Result<u64>>| {
            reader.join().map_err(|_| io::Error::other("a reader panicked"))?
        };
        readers.into_iter().map(read).sum()
    })?;
    Ok(Outcome { notes: vec![format!("{} MB listed", bytes >> 20)] })
}

/// Sessions beyond the limit of open files stay without a connection.
pub fn open_idle(scene: &mut Scene<'_>) -> io::Result<State> {
    let addresses = scene.trio.addresses()?;
    let open = |count| crowd::open(&addresses, count, LIMIT.as_millis() as i32, &|_, _| Ok(()));
    let count = scene.count(100_000);
    let connected = count.min(crowd::most());
    for first in (connected..count).step_by(1000) {
        open((count - first).min(1000))?;
    }
    let before = scene.memory()?;
    let idle = open(connected)?;
    let each = scene.memory()?.saturating_sub(before) as f64 / connected as f64;
    Ok(Box::new((idle, each)))
}

pub fn restart_all(scene: &mut Scene<'_>, state: State) -> io::Result<Outcome> {
    let (idle, each): (Vec<Session>, f64) = taken(state)?;
    // The leader is the last one: the member that takes over still has its longest steps at the end.
    let leader = scene.trio.leader()?;
    for n in [leader + 1, leader + 2, leader].map(|n| n % 3) {
        scene.trio.terminate(n)?;
        scene.trio.ended(n)?;
        scene.trio.launch(n)?;
        scene.trio.wait(n)?;
    }
    let (kept, connected) = (figure(scene.leader()?, "zk_global_sessions")?, idle.len());
    let note = format!("{kept} sessions; {connected} were connected, {each:.0} bytes each in all members");
    Ok(Outcome { notes: vec![note] })
}
