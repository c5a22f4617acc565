//! Events that involve many sessions, many ephemerals or large child listings.

use std::io;
use std::net::TcpStream;
use std::time::{Duration, Instant};

use super::crowd;
use super::probe::mntr_value;
use super::scene::{EPHEMERAL, EVENT_TIMEOUT, Outcome, Scene, State, downcast_state};
use crate::session::{SESSION_MS, Session};
use crate::wire::{self, op};

/// Opens sessions that own ephemerals and that all expire at the same moment. They are opened and
/// disconnected a thousand at a time, so the open-file limit does not restrict their number.
pub fn open_owners(scene: &mut Scene<'_>) -> io::Result<State> {
    let addresses = scene.trio.addresses()?;
    scene.create("/owners")?;
    let count = scene.scaled(10_000);
    let end = Instant::now() + Duration::from_secs(15) + Duration::from_millis(1) * count as u32;
    for first in (0..count).step_by(1000) {
        let own = |n: usize, session: &mut Session| {
            let paths: Vec<String> = (0..5).map(|i| format!("/owners/{}-{i}", first + n)).collect();
            session.expect(&wire::multi_create(&paths, b"", EPHEMERAL), &[]).map(drop)
        };
        let left = end.saturating_duration_since(Instant::now());
        if left < Duration::from_secs(4) {
            return Err(io::Error::other(format!(
                "only {first} sessions could be opened before the planned expiry"
            )));
        }
        crowd::open(&addresses, (count - first).min(1000), left.as_millis() as i32, &own)?;
    }
    Ok(Box::new(end))
}

pub fn wait_for_owners_to_expire(scene: &mut Scene<'_>, state: State) -> io::Result<Outcome> {
    std::thread::sleep(downcast_state::<Instant>(state)?.saturating_duration_since(Instant::now()));
    let gone = crowd::wait_until(EVENT_TIMEOUT, || no_ephemerals(scene))?;
    Ok(Outcome {
        notes: vec![format!("all ephemerals deleted {:.1} s after the session timeout", gone.as_secs_f64())],
    })
}

/// Returns whether every member reports zero ephemerals. A member that is busy or changing its role does not
/// report the count, which gives `false`.
fn no_ephemerals(scene: &Scene<'_>) -> io::Result<bool> {
    let counts = scene.trio.addresses()?.into_iter().map(|member| mntr_value(member, "zk_ephemerals_count"));
    Ok(counts.into_iter().all(|count| count.is_ok_and(|count| count == 0.0)))
}

pub fn open_one_owner(scene: &mut Scene<'_>) -> io::Result<State> {
    scene.create("/owned")?;
    let mut session = Session::begin(TcpStream::connect(scene.trio.follower()?)?, 1 << 16, 10_000)?;
    let paths: Vec<String> = (0..scene.scaled(100_000)).map(|n| format!("/owned/{n}")).collect();
    for paths in paths.chunks(1000) {
        session.expect(&wire::multi_create(paths, b"", EPHEMERAL), &[])?;
    }
    Ok(Box::new(session))
}

pub fn close_one_owner(scene: &mut Scene<'_>, state: State) -> io::Result<Outcome> {
    downcast_state::<Session>(state)?.close()?;
    crowd::wait_until(EVENT_TIMEOUT, || no_ephemerals(scene))?;
    Ok(Outcome::default())
}

pub fn expire_one_owner(scene: &mut Scene<'_>, state: State) -> io::Result<Outcome> {
    drop(downcast_state::<Session>(state)?);
    crowd::wait_until(EVENT_TIMEOUT, || no_ephemerals(scene))?;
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
            readers.push(reader.spawn_scoped(scope, move || crowd::call_and_discard(&mut client, request))?);
        }
        let read = |reader: std::thread::ScopedJoinHandle<'_, io::Result<u64>>| {
            reader.join().map_err(|_| io::Error::other("a reader panicked"))?
        };
        readers.into_iter().map(read).sum()
    })?;
    Ok(Outcome { notes: vec![format!("{} MB listed", bytes >> 20)] })
}

/// Opens idle sessions. Those that exceed the open-file limit are disconnected, but stay alive on the server.
pub fn open_idle(scene: &mut Scene<'_>) -> io::Result<State> {
    let addresses = scene.trio.addresses()?;
    let open = |count| crowd::open(&addresses, count, EVENT_TIMEOUT.as_millis() as i32, &|_, _| Ok(()));
    let count = scene.scaled(100_000);
    let connected = count.min(crowd::max_sessions());
    for first in (connected..count).step_by(1000) {
        open((count - first).min(1000))?;
    }
    let before = scene.memory()?;
    let idle = open(connected)?;
    let each = scene.memory()?.saturating_sub(before) as f64 / connected as f64;
    Ok(Box::new((idle, each)))
}

pub fn restart_all(scene: &mut Scene<'_>, state: State) -> io::Result<Outcome> {
    let (idle, each): (Vec<Session>, f64) = downcast_state(state)?;
    // Restart the leader last. Its successor is then not restarted again, and still has its longest-step
    // metrics at the end.
    let leader = scene.trio.leader()?;
    for n in [leader + 1, leader + 2, leader].map(|n| n % 3) {
        scene.trio.terminate(n)?;
        scene.trio.wait_for_exit(n)?;
        scene.trio.launch(n)?;
        scene.trio.wait(n)?;
    }
    let kept = mntr_value(scene.leader()?, "zk_global_sessions")?;
    let connected = idle.len();
    let note = format!(
        "{kept} sessions, of which {connected} were connected; {each:.0} bytes per connected session \
         over all members"
    );
    Ok(Outcome { notes: vec![note] })
}
