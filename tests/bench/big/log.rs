//! Events that involve long transaction logs, and members that join or rejoin.

use std::net::SocketAddr;
use std::{fs, io};

use super::probe::mntr_value;
use super::scene::{NODE_EXISTS, Outcome, Scene, State, downcast_state};
use crate::session::{Session, bulk};
use crate::wire;

/// Writes `bytes` bytes in total, 100 kB at a time.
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

/// Stops a follower and returns its index.
fn stop_follower(scene: &mut Scene<'_>) -> io::Result<usize> {
    let away = (scene.trio.leader()? + 1) % 3;
    scene.trio.terminate(away)?;
    scene.trio.wait_for_exit(away)?;
    Ok(away)
}

pub fn fall_behind(scene: &mut Scene<'_>) -> io::Result<State> {
    let bytes = scene.scaled(2_000_000_000);
    write(scene.trio.follower()?, bytes)?;
    let away = stop_follower(scene)?;
    let leader = scene.leader()?;
    // The follower must miss more transactions than the leader keeps in memory, but too few to need a
    // snapshot.
    scene.create("/missed")?;
    bulk(leader, (0..2000).map(|_| wire::set("/missed", &[b'm'; 100])), &[])?;
    Ok(Box::new(away))
}

pub fn rejoin(scene: &mut Scene<'_>, state: State) -> io::Result<Outcome> {
    let away: usize = downcast_state(state)?;
    scene.trio.launch(away)?;
    scene.trio.wait(away)?;
    Ok(Outcome::default())
}

pub fn stop_and_wipe_follower(scene: &mut Scene<'_>) -> io::Result<State> {
    write(scene.trio.follower()?, 10_000_000)?;
    let away = stop_follower(scene)?;
    scene.trio.empty(away)?;
    Ok(Box::new(away))
}

pub fn join_under_load(scene: &mut Scene<'_>, state: State) -> io::Result<Outcome> {
    let away: usize = downcast_state(state)?;
    let leader = scene.leader()?;
    let bytes = scene.scaled(1_000_000_000);
    let snapshots = || mntr_value(leader, "zk_snap_count");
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
    let before = mntr_value(leader, "zk_snap_count")?;
    rejoin(scene, state)?;
    let sent = mntr_value(leader, "zk_snap_count")? - before;
    let each = scene.memory()? as f64 / 3.0 / mntr_value(leader, "zk_znode_count")?;
    Ok(Outcome { notes: vec![format!("snapshots sent: {sent}; {each:.0} bytes per znode")] })
}

/// Makes a follower miss several log segments, and then replaces all of the leader's segments except the
/// newest with dangling symlinks.
pub fn lose_logs(scene: &mut Scene<'_>) -> io::Result<State> {
    scene.create("/missed")?;
    let away = stop_follower(scene)?;
    bulk(scene.leader()?, (0..scene.scaled(5000)).map(|_| wire::set("/missed", b"m")), &[])?;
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
