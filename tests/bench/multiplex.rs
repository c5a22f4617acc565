//! A single client thread that keeps exactly one request in flight on each of many connections.
//!
//! With one thread per connection, the server would pay for waking each client thread, which does not happen
//! with remote clients. A single thread that uses epoll is closer to remote clients, and takes less CPU time
//! away from the server.

use std::io::{self, Write};
use std::net::SocketAddr;
use std::time::Instant;

use rustix::event::Timespec;
use rustix::event::epoll::{self, CreateFlags, EventData, EventFlags};

use crate::load::Template;
use crate::session::{REPLY_TIMEOUT, Session};
use crate::stats::Histogram;
use crate::wire;

/// Read buffer size per connection, enough for a few replies.
const BUFFER: usize = 8 << 10;

/// Runs the load until `stop` returns true, and reports the number of completed requests to `done` as it
/// goes. Returns the round-trip times measured while `counted` returned true.
pub fn run(
    addr: SocketAddr,
    conns: usize,
    template: &Template,
    stop: impl Fn() -> bool,
    counted: impl Fn() -> bool,
    done: impl Fn(u64),
) -> io::Result<Histogram> {
    let mut frame = template.frame.clone();
    wire::put_xid(&mut frame, 1);
    let poller = epoll::create(CreateFlags::CLOEXEC)?;
    let mut sessions = Vec::with_capacity(conns);
    for n in 0..conns {
        let session = Session::open_sized(addr, BUFFER)?;
        epoll::add(&poller, &session.stream, EventData::new_u64(n as u64), EventFlags::IN)?;
        sessions.push((session, Instant::now()));
    }
    for (session, sent) in &mut sessions {
        *sent = Instant::now();
        session.stream.write_all(&frame)?;
    }
    let mut latency = Histogram::default();
    let limit = Timespec { tv_sec: REPLY_TIMEOUT.as_secs() as i64, tv_nsec: 0 };
    let mut events = Vec::with_capacity(conns);
    let mut in_flight = conns;
    while in_flight > 0 {
        events.clear();
        epoll::wait(&poller, rustix::buffer::spare_capacity(&mut events), Some(&limit))?;
        if events.is_empty() {
            return Err(io::Error::other("the server stopped answering"));
        }
        let ending = stop();
        let counting = counted();
        for event in &events {
            let slot = sessions.get_mut(event.data.u64() as usize);
            let Some((session, sent)) = slot else { continue };
            session.replies.fill(&mut session.stream)?;
            let Some(reply) = session.replies.next() else { continue };
            reply.check(1, template.reply)?;
            let now = Instant::now();
            if counting {
                latency.record(now - *sent);
            }
            if ending {
                in_flight -= 1;
            } else {
                *sent = now;
                session.stream.write_all(&frame)?;
            }
        }
        done(events.len() as u64);
    }
    for (session, _) in sessions {
        session.close()?;
    }
    Ok(latency)
}
