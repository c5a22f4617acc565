//! Events that involve very large requests, or very many requests at once.

use std::io::{self, Write};

use super::crowd;
use super::scene::{EPHEMERAL, Outcome, Scene, State};
use crate::session::{SESSION_MS, Session};
use crate::wire::{self, op};

/// Waits for `count` replies, and fails if any of them is an error.
fn await_replies(session: &mut Session, mut count: usize) -> io::Result<()> {
    while count > 0 {
        match session.replies.next() {
            None => session.replies.fill(&mut session.stream)?,
            Some(reply) if reply.xid == wire::XID_EVENT => {}
            Some(reply) if reply.err == 0 => count -= 1,
            Some(reply) => {
                return Err(io::Error::other(format!("a request failed with error {}", reply.err)));
            }
        }
    }
    Ok(())
}

pub fn set_watches_behind_writes(scene: &mut Scene<'_>, _: State) -> io::Result<Outcome> {
    scene.create("/written")?;
    // The paths are short so that they all fit into one request.
    let paths: Vec<String> = (0..100_000).map(|n| format!("/{n}")).collect();
    let set_watches = wire::request(0, op::SET_WATCHES, |out| {
        out.long(i64::MAX).int(0).int(paths.len() as i32);
        paths.iter().for_each(|path| _ = out.buf(path.as_bytes()));
        out.int(0);
    });
    // Send enough writes that the last one is still in flight when the large request has arrived.
    let frames = [wire::set("/written", &[b'w'; 10_000]).repeat(100), set_watches].concat();
    for address in scene.trio.addresses()?.into_iter().cycle().take(scene.scaled(6)) {
        let mut session = Session::open(address)?;
        session.stream.write_all(&frames)?;
        await_replies(&mut session, 101)?;
        session.close()?;
    }
    Ok(Outcome::default())
}

pub fn pipeline(scene: &mut Scene<'_>, _: State) -> io::Result<Outcome> {
    let addresses = scene.trio.addresses()?;
    Session::open(scene.leader()?)?.expect(&wire::create("/read", &[b'r'; 100_000]), &[])?;
    let gets = wire::read(op::GET, "/read", false).repeat(100);
    let slow = crowd::open(&addresses, 100, SESSION_MS, &|_, session| session.stream.write_all(&gets))?;
    scene.create("/written")?;
    let mut writers = crowd::open(&addresses, 500, SESSION_MS, &|_, _| Ok(()))?;
    let depth = 100;
    let rounds = scene.scaled(5);
    let sets = wire::set("/written", &[b'w'; 100]).repeat(depth);
    for _ in 0..rounds {
        writers.iter_mut().try_for_each(|writer| writer.stream.write_all(&sets))?;
        writers.iter_mut().try_for_each(|writer| await_replies(writer, depth))?;
    }
    drop(slow);
    Ok(Outcome { notes: vec![format!("{} writes", writers.len() * depth * rounds)] })
}

/// Number of creates that fit into one multi.
const MAX_CREATES: usize = 18_000;

/// Sends the largest request of each kind to a follower, while another client watches the changes.
pub fn send_largest_requests(scene: &mut Scene<'_>, _: State) -> io::Result<Outcome> {
    let mut watcher = Session::open(scene.leader()?)?;
    watcher.expect(&wire::add_persistent_watch("/"), &[])?;
    let mut session = Session::open(scene.trio.follower()?)?;
    let paths: Vec<String> = (0..scene.scaled(100_000)).map(|n| format!("/{n}")).collect();
    for paths in paths.chunks(MAX_CREATES) {
        session.expect(&wire::multi_create(paths, b"", EPHEMERAL), &[])?;
    }
    let some = &paths[..paths.len().min(2 * MAX_CREATES)];
    session.expect(&wire::multi_set(some, b""), &[])?;
    // The last create in this multi fails because `/0` exists, so the whole multi is rolled back.
    let taken_back: Vec<String> =
        (1..MAX_CREATES).map(|n| format!("/b{n}")).chain(["/0".to_owned()]).collect();
    session.expect(&wire::multi_create(&taken_back, b"", EPHEMERAL), &[])?;
    let reads = wire::request(0, op::MULTI_READ, |out| {
        let parts = some.iter().map(|path| (op::GET, path.as_str())).chain([(op::CHILDREN, "/")]);
        parts.for_each(|(code, path)| _ = out.int(code).bool(false).int(-1).buf(path.as_bytes()).bool(false));
        out.int(-1).bool(true).int(-1);
    });
    let read = crowd::call_and_discard(&mut session, &reads)?;
    let listed =
        crowd::call_and_discard(&mut session, &wire::request(0, op::EPHEMERALS, |out| _ = out.buf(b"/")))?;
    Ok(Outcome { notes: vec![format!("multi-read {} kB, getEphemerals {} kB", read / 1000, listed / 1000)] })
}
