//! Events of long logs, and of members that come back or join.

use std::net::SocketAddr;
use std::{fs, io};

use super::probe::figure;
use super::scene::{NODE_EXISTS, Outcome, Scene, State, taken};
use crate::session::{Session, bulk};
use crate::wire;

/// Writes so many bytes, 100 kB at a time.
pub fn write(address: SocketAddr, bytes: usize) -> io::Result<()> {
    let mut session = Session::open(address)?;
    session.expect(&wire::create("/bulk", b""), &[NODE_EXISTS])?;
    for n in 0..100 {
        session.expect(&wire::create(&format!("/bulk/{n}"), b""), &[NODE_EXISTS])?;
    }
    session.close()?;
    let data = vec![b'b'; 100_000];
    let sets = (0..bytes / data.len()).map(|n| wire::set(&format!("/bulk/{}", n % 100), &data));
    bulk(address, sets, &[]).map(drop)
}

/// A member that does not lead has ended, and the others wrote on.
fn away(scene: &mut Scene<'_>) -> io::Result<usize> {
    let away = (scene.trio.leader()? + 1) % 3;
    scene.trio.terminate(away)?;
    scene.trio.ended(away)?;
    Ok(away)
}

pub fn fall_behind(scene: &mut Scene<'_>) -> io::Result<State> {
    let bytes = scene.count(2_000_000_000);
    write(scene.trio.follower()?, bytes)?;
    let away = away(scene)?;
    let leader = scene.leader()?;
    // More than a leader keeps in memory, and still less than a snapshot.
    scene.create("/missed")?;
    bulk(leader, (0..2000).map(|_| wire::set("/missed", &[b'm'; 100])), &[])?;
    Ok(Box::new(away))
}

pub fn come_back(scene: &mut Scene<'_>, state: State) -> io::Result<Outcome> {
    let away: usize = taken(state)?;
    scene.trio.launch(away)?;
    scene.trio.wait(away)?;
    Ok(Outcome::default())
}

pub fn leave_empty(scene: &mut Scene<'_>) -> io::Result<State> {
    write(scene.trio.follower()?, 10_000_000)?;
    let away = away(scene)?;
    scene.trio.empty(away)?;
    Ok(Box::new(away))
}

pub fn join_under_load(scene: &mut Scene<'_>, state: State) -> io::Result<Outcome> {
    let away: usize = taken(state)?;
    let leader = scene.leader()?;
    let bytes = scene.count(1_000_000_000);
    let snapshots = || figure(leader, "zk_snap_count");
    let before = snapshots().unwrap_or_default();
    std::thread::scope(|scope| -> io::Result<()> {
        let writer = scope.spawn(move || write(leader, bytes));
        scene.trio.launch(away)?;
        scene.trio.wait(away)?;
        writer.join().map_err(|_| io::Error::other("the writer panicked"))?
    })?;
    let sent = snapshots().map_or("unknown".to_owned(), |now| format!("{}", now - before));
    Ok(Outcome { notes: vec![format!("snapshots sent: {sent}")] })
}

pub fn join_large_tree(scene: &mut Scene<'_>, state: State) -> io::Result<Outcome> {
    let leader = scene.leader()?;
    let before = figure(leader, "zk_snap_count")?;
    come_back(scene, state)?;
    let sent = figure(leader, "zk_snap_count")? - before;
    let each = scene.memory()? as f64 / 3.0 / figure(leader, "zk_znode_count")?;
    Ok(Outcome { notes: vec![format!("snapshots sent: {sent}; {each:.0} bytes a znode")] })
}

/// A follower misses several segments, and all but the leader's newest one become links to nothing.
pub fn lose_logs(scene: &mut Scene<'_>) -> io::Result<State> {
    scene.create("/missed")?;
    let away = away(scene)?;
    bulk(scene.leader()?, (0..scene.count(5000)).map(|_| wire::set("/missed", b"m")), &[])?;
    let dir = scene.trio.data_dir(scene.trio.leader()?)?;
    let zxid =
        |file: fs::DirEntry| u64::from_str_radix(file.file_name().to_str()?.strip_prefix("log.")?, 16).ok();
    let mut logs: Vec<u64> = fs::read_dir(&dir)?.flatten().filter_map(zxid).collect();
    logs.sort_unstable();
    logs.pop();
    for log in logs.iter().map(|zxid| dir.join(format!("log.{zxid:x}"))) {
        fs::remove_file(&log)?;
        std::os::unix::fs::symlink("nothing", &log)?;
    }
    Ok(Box::new(away))
}
