//! Runs a script against one server and records everything that the server sends.
//!
//! # Invariants
//!
//! * Only one session acts at a time, and every connection answers a ping before the next step begins. This
//!   *fence* ensures that on any server, each watch event is recorded in the step that caused it.
//!

use super::control::Control;
use super::coverage::Coverage;
use super::decode::{self, Mask};
use super::script::{Connect, Finale, Frame, SLOTS, Script, Step};
use crate::support::raw_client::{Connection, Received, Reply, Timeout, connect_frame, request_frame};
use std::time::{Duration, Instant, SystemTime};

const PING: i32 = -2;
const CLOSE_SESSION: i32 = -11;
const CREATE_SESSION: i32 = -10;
/// The timeout of a session that is meant to expire, in milliseconds.
const SHORT_TIMEOUT: i32 = 400;
/// The timeout of all other sessions, in milliseconds. They must not expire on their own, because the
/// resulting transaction would come at an unpredictable point.
pub const LONG_TIMEOUT: i32 = 600_000;
/// How long to wait for a server before it is considered unresponsive.
pub const SOCKET_TIMEOUT: Timeout = Timeout::All(Duration::from_secs(20));

/// Everything that a server sent during a script, as lines of text.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Trace {
    /// Each entry has the index of the step, the index of the request within the step if the line is a reply,
    /// and the text.
    pub lines: Vec<(usize, Option<usize>, String)>,
}

#[derive(Default)]
struct Slot {
    connection: Option<Connection>,
    id: i64,
    password: Vec<u8>,
    timeout: i32,
}

/// Runs scripts against one server.
pub struct ScriptRunner {
    port: u16,
    control: Control,
    slots: Vec<Slot>,
    /// The ids and passwords of the sessions that are still open.
    alive: Vec<(i64, Vec<u8>)>,
    mask: Mask,
    named: usize,
    trace: Trace,
    step: usize,
    /// Whether a `closeSession` in the current burst has succeeded.
    ended: bool,
    /// The op codes and error codes of the server's replies.
    pub coverage: Coverage,
}

impl ScriptRunner {
    /// Creates a runner for the server on `port`.
    pub fn new(port: u16) -> Result<ScriptRunner, String> {
        Ok(ScriptRunner {
            port,
            control: Control::open(port)?,
            slots: Vec::new(),
            alive: Vec::new(),
            mask: Mask::default(),
            named: 0,
            trace: Trace::default(),
            step: 0,
            ended: false,
            coverage: Coverage::default(),
        })
    }

    /// Clears the tree and runs the script. The trace also contains a dump of the tree from before and after
    /// the script's sessions are closed.
    pub fn run(&mut self, script: &Script) -> Result<Trace, String> {
        self.slots = (0..SLOTS).map(|_| Slot { timeout: LONG_TIMEOUT, ..Slot::default() }).collect();
        self.named = 0;
        self.trace = Trace::default();
        // The test needs the real clock only to recognize timestamps in replies.
        #[allow(clippy::disallowed_methods)]
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        self.mask = Mask { base: self.control.clear()?, started: now.as_millis() as i64, ..Mask::default() };
        for (at, step) in script.steps.iter().enumerate() {
            self.step = at;
            self.run_step(step)?;
        }
        self.step = script.steps.len();
        let before_end = self.control.dump(&self.mask)?;
        self.record_all(before_end);
        self.end_sessions()?;
        self.step += 1;
        let after_end = self.control.dump(&self.mask)?;
        self.record_all(after_end);
        if let Some(finale) = &script.finale {
            self.step += 1;
            self.finale(finale)?;
        }
        Ok(std::mem::take(&mut self.trace))
    }

    /// Runs the script's final action, on which the servers may differ, in a new session.
    fn finale(&mut self, finale: &Finale) -> Result<(), String> {
        self.connect(0, &Connect::New, LONG_TIMEOUT, Some(false), 0)?;
        match finale {
            Finale::Request(frame) => self.burst(0, std::slice::from_ref(frame))?,
            Finale::WrongPassword => {
                self.slots[1].id = self.slots[0].id;
                self.connect(1, &Connect::WrongPassword, LONG_TIMEOUT, Some(false), 0)?;
                self.fence(None, false);
            }
        }
        self.end_sessions()
    }

    /// Closes all remaining sessions, including those that no slot uses any more.
    fn end_sessions(&mut self) -> Result<(), String> {
        self.slots.iter_mut().for_each(|slot| slot.connection = None);
        for (id, password) in std::mem::take(&mut self.alive) {
            let mut connection =
                Connection::open(self.port, SOCKET_TIMEOUT).map_err(|e| format!("no connection: {e}"))?;
            connection.send_unchecked(&connect_frame(0, LONG_TIMEOUT, id, &password, Some(false)));
            let Received::Frame(_) = connection.receive() else {
                return Err("a session cannot be ended".into());
            };
            // If authentication is enforced, even `closeSession` requires it.
            connection.send_unchecked(&Control::auth_frame());
            connection.receive();
            connection.send_unchecked(&request_frame(1, CLOSE_SESSION, &[]));
            while let Received::Frame(_) = connection.receive() {}
        }
        Ok(())
    }

    fn record(&mut self, frame: Option<usize>, line: String) {
        self.trace.lines.push((self.step, frame, line));
    }

    fn record_all(&mut self, lines: Vec<String>) {
        lines.into_iter().for_each(|line| self.record(None, line));
    }

    fn run_step(&mut self, step: &Step) -> Result<(), String> {
        match step {
            Step::Connect { slot, how, timeout, read_only, seen } => {
                if *how == Connect::WrongPassword {
                    // Drop the session's other connections first. The servers differ in how they treat those,
                    // which only the finale tests.
                    let id = self.slots[*slot].id;
                    self.slots.iter_mut().filter(|s| s.id == id).for_each(|s| s.connection = None);
                }
                let seen = seen.map_or(0, |relative| self.mask.base + relative);
                self.connect(*slot, how, *timeout, *read_only, seen)?;
                self.fence(Some(*slot), false);
            }
            Step::Burst { slot, frames } => self.burst(*slot, frames)?,
            Step::Drop { slot } => {
                self.slots[*slot].connection = None;
            }
            Step::Expire { slot } => self.expire(*slot)?,
        }
        Ok(())
    }

    /// Opens a connection and records the server's response.
    fn connect(
        &mut self,
        slot: usize,
        how: &Connect,
        timeout: i32,
        read_only: Option<bool>,
        seen: i64,
    ) -> Result<(), String> {
        let of = if let Connect::Steal(other) = how { *other } else { slot };
        let mut id = self.slots[of].id;
        let mut password = self.slots[of].password.clone();
        match how {
            Connect::New => (id, password) = (0, vec![0; 16]),
            Connect::WrongPassword => password = vec![7; 16],
            Connect::Unknown => (id, password) = (0x7654_3210, vec![1; 16]),
            _ => {}
        }
        let mut connection =
            Connection::open(self.port, SOCKET_TIMEOUT).map_err(|e| format!("no connection: {e}"))?;
        match how {
            Connect::Garbage(bytes) => connection.send_unchecked(bytes),
            _ => connection.send_unchecked(&connect_frame(seen, timeout, id, &password, read_only)),
        }
        match connection.receive() {
            Received::Frame(frame) => self.connected(slot, connection, &frame, id),
            Received::Closed => self.record(None, format!("S{slot} connect: closed")),
            Received::Silence => self.record(None, format!("S{slot} connect: silence")),
        }
        Ok(())
    }

    fn connected(&mut self, slot: usize, connection: Connection, frame: &[u8], asked: i64) {
        let field = |at: usize, n: usize| frame.get(at..at + n);
        let int = |at| field(at, 4).map(|b| i32::from_be_bytes([b[0], b[1], b[2], b[3]]));
        let (Some(version), Some(timeout), Some(high), Some(low), Some(length)) =
            (int(0), int(4), int(8), int(12), int(16))
        else {
            return self.record(None, format!("S{slot} connect: a reply of {} bytes", frame.len()));
        };
        let id = (i64::from(high) << 32) | i64::from(low as u32);
        let password = field(20, 16).unwrap_or_default().to_vec();
        let rest = frame.get(36..).unwrap_or_default().to_vec();
        let zero = password.iter().all(|b| *b == 0);
        if id != 0 && !self.mask.sessions.contains_key(&id) {
            self.named += 1;
            let name = format!("session{}", self.named);
            self.mask.sessions.insert(id, name);
        }
        let name = self.mask.sessions.get(&id).cloned().unwrap_or_else(|| "none".into());
        let kept = if asked != 0 && id == asked { " kept" } else { "" };
        self.record(
            None,
            format!(
                "S{slot} connect: version={version} timeout={timeout} {name}{kept} password={length}{} rest={rest:?}",
                if zero { " zero" } else { "" }
            ),
        );
        let own = &mut self.slots[slot];
        if id == 0 {
            // The server refused the session, and should now close the connection.
            let mut connection = connection;
            own.id = 0;
            own.connection = None;
            if connection.receive() != Received::Closed {
                self.record(None, format!("S{slot} connect: refused, but not closed"));
            }
            return;
        }
        if !self.alive.iter().any(|(a, _)| *a == id) {
            self.alive.push((id, password.clone()));
        }
        (own.id, own.password, own.timeout, own.connection) = (id, password, timeout, Some(connection));
    }

    /// Sends the frames, reads one reply for each, and then fences all connections.
    fn burst(&mut self, slot: usize, frames: &[Frame]) -> Result<(), String> {
        if self.slots[slot].connection.is_none() {
            let timeout = self.slots[slot].timeout;
            let how = if self.slots[slot].id == 0 { Connect::New } else { Connect::Renew };
            self.connect(slot, &how, timeout, Some(false), 0)?;
            if self.slots[slot].connection.is_none() && how == Connect::Renew {
                self.connect(slot, &Connect::New, LONG_TIMEOUT, Some(false), 0)?;
            }
        }
        let base = self.mask.base;
        let Some(connection) = self.slots[slot].connection.as_mut() else { return Ok(()) };
        let bytes: Vec<u8> = frames.iter().flat_map(|f| f.bytes(base)).collect();
        connection.send_unchecked(&bytes);
        let closes = frames.iter().any(|f| f.op == CLOSE_SESSION);
        let mut at = 0;
        let mut events = Vec::new();
        while at < frames.len() {
            let Some(connection) = self.slots[slot].connection.as_mut() else { break };
            match connection.receive() {
                Received::Frame(frame) => {
                    if let Some(line) = self.reply(slot, &frames[at], &frame) {
                        self.record(Some(at), line);
                        at += 1;
                    } else {
                        let line = notification(slot, &frame, &self.mask);
                        if closes { events.push(line) } else { self.record(None, line) }
                    }
                }
                Received::Closed => self.lost(slot, "closed"),
                Received::Silence => self.lost(slot, "silent"),
            }
        }
        events.sort();
        self.record_all(events);
        if std::mem::take(&mut self.ended) {
            let id = std::mem::take(&mut self.slots[slot].id);
            self.alive.retain(|(a, _)| *a != id);
        }
        if frames.last().is_some_and(Frame::ends_connection) {
            self.wait_for_close(slot);
        }
        self.fence(None, closes);
        Ok(())
    }

    /// Waits until the server has closed a connection. Without this, the fence's ping would race with the
    /// close.
    fn wait_for_close(&mut self, slot: usize) {
        while let Some(connection) = self.slots[slot].connection.as_mut() {
            match connection.receive() {
                Received::Frame(frame) => {
                    let line = notification(slot, &frame, &self.mask);
                    self.record(None, line);
                }
                Received::Closed => self.lost(slot, "closed"),
                Received::Silence => self.lost(slot, "silent"),
            }
        }
    }

    fn lost(&mut self, slot: usize, how: &str) {
        self.slots[slot].connection = None;
        self.record(None, format!("S{slot} {how}"));
    }

    /// Returns the trace line for a reply, or `None` if the frame is a watch event.
    fn reply(&mut self, slot: usize, asked: &Frame, frame: &[u8]) -> Option<String> {
        let Some(Reply { xid, zxid, err, body }) = Reply::parse(frame) else {
            return Some(format!("S{slot} < a frame of {} bytes", frame.len()));
        };
        if xid == -1 && asked.xid != -1 {
            return None;
        }
        if asked.op == CREATE_SESSION && frame.len() > 16 {
            self.coverage.record(asked.op, 0, &[]);
            return Some(format!("S{slot} < a connect reply"));
        }
        self.coverage.record(asked.op, err, &body);
        self.ended |= asked.op == CLOSE_SESSION && err == 0;
        let zxid = self.mask.zxid(zxid);
        let body = decode::body(asked.op, &body, &self.mask);
        Some(format!("S{slot} < xid={xid} zxid={zxid} err={err} {body}"))
    }

    /// Pings every connection except `but`, and records the events that arrive before the ping's reply.
    fn fence(&mut self, but: Option<usize>, sort: bool) {
        for slot in 0..SLOTS {
            if Some(slot) == but || self.slots[slot].connection.is_none() {
                continue;
            }
            if let Some(connection) = self.slots[slot].connection.as_mut() {
                connection.send_unchecked(&request_frame(PING, 11, &[]));
            }
            let mut events = Vec::new();
            while let Some(connection) = self.slots[slot].connection.as_mut() {
                match connection.receive() {
                    Received::Frame(frame) => match Reply::parse(&frame) {
                        Some(Reply { xid: PING, zxid, err, .. }) => {
                            events.push(format!("S{slot} fence zxid={} err={err}", self.mask.zxid(zxid)));
                            break;
                        }
                        _ => events.push(notification(slot, &frame, &self.mask)),
                    },
                    Received::Closed => {
                        self.slots[slot].connection = None;
                        events.push(format!("S{slot} closed"));
                    }
                    Received::Silence => {
                        self.slots[slot].connection = None;
                        events.push(format!("S{slot} silent"));
                    }
                }
            }
            if sort {
                events.sort();
            }
            self.record_all(events);
        }
    }

    /// Makes a session expire: resumes it with a short timeout, drops the connection, and waits for the
    /// transaction that closes the session.
    fn expire(&mut self, slot: usize) -> Result<(), String> {
        if self.slots[slot].id == 0 {
            return Ok(());
        }
        self.connect(slot, &Connect::Renew, SHORT_TIMEOUT, Some(false), 0)?;
        self.slots[slot].timeout = LONG_TIMEOUT;
        if self.slots[slot].connection.take().is_none() {
            return Ok(());
        }
        let before = self.control.last_zxid()?;
        let deadline = Instant::now() + Duration::from_secs(20);
        while self.control.last_zxid()? == before {
            if Instant::now() > deadline {
                self.record(None, format!("S{slot} did not expire"));
                break;
            }
            // The other sessions have long timeouts, so they need no pings until the fence below.
            std::thread::sleep(Duration::from_millis(10));
        }
        let id = std::mem::take(&mut self.slots[slot].id);
        self.alive.retain(|(a, _)| *a != id);
        self.fence(None, true);
        Ok(())
    }
}

fn notification(slot: usize, frame: &[u8], mask: &Mask) -> String {
    match Reply::parse(frame) {
        Some(Reply { xid: -1, zxid, err, body }) => {
            format!("S{slot} ! zxid={} err={err} {}", mask.zxid(zxid), decode::event(&body))
        }
        Some(Reply { xid, zxid, err, .. }) => {
            format!("S{slot} ? xid={xid} zxid={} err={err}", mask.zxid(zxid))
        }
        None => format!("S{slot} ? a frame of {} bytes", frame.len()),
    }
}
