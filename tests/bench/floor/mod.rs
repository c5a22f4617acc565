//! The echo floor: the smallest server that the rows can be run against.
//!
//! It splits the input into frames, looks at each operation code and sends a canned reply of the right size.
//! It has no tree, sessions or checks, so its cost is that of sockets and syncs on this machine.
//!
//! To be a lower bound it must use every saving that Oxkeeper uses. So it writes its log through Oxkeeper's
//! disk code, and does everything on one thread, which avoids all handoffs between threads.
//!
//! # Invariants
//!
//! * A reply to a write is sent after the sync that covers it.
//! * Replies leave in the order of the requests.

pub mod disk;
pub mod member;

use std::cell::{Cell, RefCell};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::rc::Rc;

use oxkeeper::os::disk::RealDisk;
use oxkeeper_core::disk::{Disk, DiskFile};
use tokio::io::AsyncReadExt;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::LocalSet;

use crate::wire::{Out, op};

/// The log file is preallocated in steps of this size, as ZooKeeper's is.
const PREALLOCATE: u64 = 64 << 20;
/// Requests of one read are answered together; at most this much is read at once.
const READ: usize = 64 << 10;

/// Canned reply bodies, behind the header.
struct Bodies {
    get: Vec<u8>,
    stat: Vec<u8>,
    children: Vec<u8>,
    multi: Vec<u8>,
    path: Vec<u8>,
    event: Vec<u8>,
}

/// What all connections share.
struct Shared {
    bodies: Bodies,
    log: RefCell<Log>,
    watchers: RefCell<Vec<Rc<OwnedWriteHalf>>>,
    /// Number of open connections.
    connections: Cell<usize>,
}

/// Runs the floor until it is killed.
pub fn run(port: u16, log: &Path) -> io::Result<()> {
    let log = Log::create(log)?;
    let shared = Rc::new(Shared {
        bodies: bodies(),
        log: RefCell::new(log),
        watchers: RefCell::default(),
        connections: Cell::new(0),
    });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    LocalSet::new().block_on(&runtime, async move {
        let listener = TcpListener::bind(SocketAddr::from((Ipv4Addr::LOCALHOST, port))).await?;
        loop {
            let (stream, _) = listener.accept().await?;
            let shared = Rc::clone(&shared);
            tokio::task::spawn_local(async move {
                shared.connections.update(|count| count + 1);
                // An error closes the connection, which the load generator reports.
                let _ = serve(stream, &shared).await;
                shared.connections.update(|count| count - 1);
            });
        }
    })
}

fn bodies() -> Bodies {
    let stat = vec![0u8; 68];
    let mut get = Out::default();
    get.buf(&[7; 1024]).0.extend_from_slice(&stat);
    let mut children = Out::default();
    children.int(100);
    for i in 0..100 {
        children.buf(crate::rows::child_name(i).as_bytes());
    }
    let mut multi = Out::default();
    for _ in 0..10 {
        multi.int(op::SET).bool(false).int(0).0.extend_from_slice(&stat);
    }
    multi.int(-1).bool(true).int(-1);
    let mut path = Out::default();
    path.buf(b"/bench/c0/000000000000");
    let mut event = Out::default();
    // length, xid -1, zxid, err; NodeDataChanged, SyncConnected, path
    let mut body = Out::default();
    body.int(-1).long(-1).int(0).int(3).int(3).buf(b"/bench/watched");
    event.buf(&body.0);
    Bodies { get: get.0, stat, children: children.0, multi: multi.0, path: path.0, event: event.0 }
}

struct Log {
    file: <RealDisk as Disk>::File,
    /// Requests that have not been written yet.
    pending: Vec<u8>,
    end: u64,
    allocated: u64,
}

impl Log {
    fn create(path: &Path) -> io::Result<Self> {
        Ok(Self { file: RealDisk::default().create_log(path)?, pending: Vec::new(), end: 0, allocated: 0 })
    }

    /// Writes and syncs the pending requests of all connections, if there are any.
    fn flush(&mut self) -> io::Result<()> {
        if self.pending.is_empty() {
            return Ok(());
        }
        let end = self.end + self.pending.len() as u64;
        if end > self.allocated {
            self.allocated += PREALLOCATE;
            self.file.preallocate(self.allocated)?;
        }
        self.file.write_all_at(&self.pending, self.end)?;
        let _synced = self.file.sync()?;
        self.end = end;
        self.pending.clear();
        Ok(())
    }
}

/// What a read of the socket turned into.
#[derive(Default)]
struct Round {
    out: Vec<u8>,
    log: Vec<u8>,
    fire: usize,
    watch: bool,
    close: bool,
}

async fn serve(stream: TcpStream, shared: &Shared) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let (reader, writer) = stream.into_split();
    let stream = Rc::new(writer);
    let result = answer_requests(reader, &stream, shared).await;
    // A watcher that stayed on the list would make every later set pay for an event.
    if Rc::strong_count(&stream) > 1 {
        shared.watchers.borrow_mut().retain(|watcher| !Rc::ptr_eq(watcher, &stream));
    }
    result
}

async fn answer_requests(
    mut reader: OwnedReadHalf,
    stream: &Rc<OwnedWriteHalf>,
    shared: &Shared,
) -> io::Result<()> {
    let mut input: Vec<u8> = Vec::new();
    let mut connected = false;
    let mut round = Round::default();
    loop {
        input.reserve(READ);
        if reader.read_buf(&mut input).await? == 0 {
            return Ok(());
        }
        if !connected && input.starts_with(b"srvr") {
            write_all(stream, b"Mode: echo\n").await?;
            return Ok(());
        }
        let mut rest = input.as_slice();
        while let Some((frame, tail)) = cut(rest) {
            rest = tail;
            if connected {
                let code = answer(frame, &shared.bodies, &mut round);
                if matches!(code, Some(op::SET | op::CREATE | op::DELETE | op::MULTI | op::CLOSE)) {
                    round.log.extend_from_slice(frame);
                }
            } else {
                connected = true;
                round.out.extend_from_slice(&open_session());
                round.log.extend_from_slice(frame);
            }
        }
        let used = input.len() - rest.len();
        input.drain(..used);
        finish(stream, shared, &mut round).await?;
        if round.close {
            return Ok(());
        }
    }
}

/// Syncs what the round wrote, then sends what it answers.
async fn finish(stream: &Rc<OwnedWriteHalf>, shared: &Shared, round: &mut Round) -> io::Result<()> {
    if !round.log.is_empty() {
        shared.log.borrow_mut().pending.append(&mut round.log);
        // Group commit: let other connections add their writes. The first task to continue syncs for all of
        // them.
        if shared.connections.get() > 1 {
            tokio::task::yield_now().await;
        }
        shared.log.borrow_mut().flush()?;
    }
    let fire = std::mem::take(&mut round.fire);
    if fire > 0 {
        let held = shared.watchers.borrow();
        let events = shared.bodies.event.repeat(fire);
        for watcher in held.iter() {
            // Small and rare against the socket's buffer; a full one is a lost event.
            let _ = watcher.try_write(&events);
        }
    }
    if std::mem::take(&mut round.watch) {
        shared.watchers.borrow_mut().push(Rc::clone(stream));
    }
    write_all(stream, &round.out).await?;
    round.out.clear();
    Ok(())
}

fn cut(input: &[u8]) -> Option<(&[u8], &[u8])> {
    let (len, rest) = input.split_first_chunk::<4>()?;
    rest.split_at_checked(u32::from_be_bytes(*len) as usize)
}

/// Returns the reply to a connect request.
fn open_session() -> Vec<u8> {
    let mut body = Out::default();
    body.int(0).int(40_000).long(1).buf(&[0; 16]).bool(false);
    crate::wire::frame(&body.0)
}

/// Adds the reply to a request to `round`, and returns the request's operation code.
fn answer(frame: &[u8], bodies: &Bodies, round: &mut Round) -> Option<i32> {
    let (xid, rest) = frame.split_first_chunk::<4>()?;
    let (code, _) = rest.split_first_chunk::<4>()?;
    let code = i32::from_be_bytes(*code);
    let body: &[u8] = match code {
        op::GET => &bodies.get,
        op::EXISTS => &bodies.stat,
        op::ADD_WATCH => {
            round.watch = true;
            &[0; 4]
        }
        op::CHILDREN => &bodies.children,
        op::SET => {
            round.fire += 1;
            &bodies.stat
        }
        op::MULTI => &bodies.multi,
        op::CREATE => &bodies.path,
        op::CLOSE => {
            round.close = true;
            &[]
        }
        _ => &[],
    };
    let len = (crate::wire::REPLY_HEADER + body.len()) as u32;
    round.out.extend_from_slice(&len.to_be_bytes());
    round.out.extend_from_slice(xid);
    round.out.extend_from_slice(&[0; 12]);
    round.out.extend_from_slice(body);
    Some(code)
}

async fn write_all(stream: &OwnedWriteHalf, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        match stream.try_write(bytes) {
            Ok(n) => bytes = bytes.get(n..).unwrap_or_default(),
            Err(e) if e.kind() == io::ErrorKind::WouldBlock => stream.writable().await?,
            Err(e) => return Err(e),
        }
    }
    Ok(())
}
