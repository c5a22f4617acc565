//! The I/O loop of a connected session. It sends requests and pings, and dispatches replies and watch events.
//!
//! The session task creates a `ClientConnection` after each successful handshake and calls `serve`, which
//! runs until the connection ends.
//!
//! # Invariants
//!
//! * A server replies to requests in the order in which they were sent, so each reply must match the oldest
//!   pending request. Pings, `auth` requests and notifications use reserved xids and are handled separately.
//! * While at least [`CLIENT_OUT_HIGH_WATER`] bytes are waiting to be written, further requests stay in the
//!   queue. This applies backpressure to callers.

use super::connect_string::HostPort;
use super::error::ClientError;
use super::event::{EventType, WatchedEvent};
use super::session::{ConnectionEnd, Control, Identity, ReplySender, SessionCommand, SessionTask};
use super::stream::{ByteStream, Connector};
use super::watches::{WatchEffect, removal_event};
use super::wire::{self, Reply};
use crate::error::Code;
use crate::jute::Reader;
use crate::proto::{AuthSecret, OpCode, Request, WatcherEvent, xid};
use bytes::BytesMut;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout};

/// Maximum size of a reply in an established session, in bytes, unless `jute.maxbuffer` is larger. The
/// protocol cannot list children in pages, and the tools must be able to list a parent that has outgrown its
/// own clients. The value has room for 25 million names of 36 bytes.
const CLIENT_REPLY_BYTES: usize = 1 << 30;

/// Maximum number of requests that the client takes from its queue at a time.
const CLIENT_BATCH: usize = 256;

/// Amount of unsent output, in bytes, at which the client stops taking requests from its queue.
const CLIENT_OUT_HIGH_WATER: usize = 1 << 20;

/// Maximum time for which the client sends nothing before it pings, in milliseconds, however long the session
/// timeout is. The Java client uses the same value.
const CLIENT_PING_MAX_MS: u64 = 10_000;

/// Initial interval at which a client connected to a read-only server probes for a read-write server, in
/// milliseconds. As in the Java client, it doubles up to [`CLIENT_SEEK_MAX_MS`].
const CLIENT_SEEK_MIN_MS: u64 = 100;

/// Maximum interval between two probes for a read-write server, in milliseconds.
const CLIENT_SEEK_MAX_MS: u64 = 60_000;

/// A request that is waiting for its reply. `answer` is `None` for the requests that the task makes itself:
/// `setWatches` and `closeSession`.
struct PendingRequest {
    xid: i32,
    effect: WatchEffect,
    answer: Option<ReplySender>,
}

/// The state of one connection to a server.
pub(crate) struct ClientConnection {
    read: ReadHalf<Box<dyn ByteStream>>,
    write: WriteHalf<Box<dyn ByteStream>>,
    /// Encoded frames to send. The first `written` bytes have already been written to the socket.
    out: Vec<u8>,
    written: usize,
    /// Whether the stream may still hold back written bytes, as TLS does when the socket is full.
    needs_flush: bool,
    /// Received bytes that have not been handled yet.
    input: BytesMut,
    /// The requests that are waiting for a reply, oldest first.
    pending: VecDeque<PendingRequest>,
    /// For each `auth` request that is waiting for a reply, oldest first, the index of its identity in the
    /// session's list. All of these requests have the same xid, so only the order identifies their replies.
    auths: VecDeque<usize>,
    /// How long the server may be silent before the connection counts as lost. As in the Java client, this is
    /// two thirds of the session timeout, which leaves time to resume the session on another server.
    read_timeout: Duration,
    last_sent: Instant,
    /// When data was last received from the server.
    pub last_heard: Instant,
    /// Whether `closeSession` has been queued. No further requests are accepted after that.
    closing: bool,
    /// Set while the client is connected to a read-only server.
    rw_search: Option<ReadWriteSearch>,
}

/// The search for a read-write server, which runs while the client is connected to a read-only server.
struct ReadWriteSearch {
    /// Receives the address of a read-write server from a probe.
    found: mpsc::Receiver<HostPort>,
    /// The sending half of `found`. Each probe gets a clone.
    found_sender: mpsc::Sender<HostPort>,
    /// When the next probe starts.
    next_probe_at: Instant,
    /// The interval between probes, which doubles after each one.
    interval: Duration,
}

impl ClientConnection {
    /// Sets up a new connection, and queues the session's identities and watches so that they are sent before
    /// any request.
    pub(crate) fn new(
        s: &mut SessionTask,
        stream: Box<dyn ByteStream>,
        negotiated: Duration,
        read_only: bool,
    ) -> ClientConnection {
        let (read, write) = tokio::io::split(stream);
        let now = Instant::now();
        let mut online = ClientConnection {
            read,
            write,
            out: Vec::new(),
            written: 0,
            needs_flush: false,
            input: BytesMut::with_capacity(8 * 1024),
            pending: VecDeque::new(),
            auths: VecDeque::new(),
            read_timeout: negotiated * 2 / 3,
            last_sent: now,
            last_heard: now,
            closing: false,
            rw_search: read_only.then(|| {
                let (finder, found) = mpsc::channel(1);
                let wait = Duration::from_millis(CLIENT_SEEK_MIN_MS);
                ReadWriteSearch { found, found_sender: finder, next_probe_at: now + wait, interval: wait }
            }),
        };
        // The server keeps identities and watches per connection, so both must be sent again. Identities go
        // first, so that the connection has them when the server restores the watches.
        for (i, identity) in s.identities.iter().enumerate() {
            online.send_auth(i, identity);
        }
        for (op, record) in s.watches.restore_requests(s.last_zxid) {
            wire::request(&mut online.out, xid::SET_WATCHES, op.number(), &record);
            online.pending.push_back(PendingRequest {
                xid: xid::SET_WATCHES,
                effect: WatchEffect::None,
                answer: None,
            });
        }
        online
    }

    /// Queues an `auth` request for the identity at `index` in the session's list.
    fn send_auth(&mut self, index: usize, identity: &Identity) {
        let mut record = Vec::new();
        let request =
            Request::Auth { scheme: identity.scheme.as_str().into(), auth: Some(AuthSecret(&identity.auth)) };
        request.encode_record(&mut record);
        wire::request(&mut self.out, xid::AUTH, OpCode::Auth.number(), &record);
        self.auths.push_back(index);
    }

    /// Fails every request that is still waiting for a reply.
    pub(crate) fn fail_pending(&mut self, why: &ClientError) {
        for answer in self.pending.drain(..).filter_map(|p| p.answer) {
            let _ = answer.send(Err(why.clone()));
        }
    }

    fn ping(&mut self) {
        wire::request(&mut self.out, xid::PING, OpCode::Ping.number(), &[]);
    }

    /// Returns the time at which the next ping is due. This is half of the read timeout after the last write,
    /// or `CLIENT_PING_MAX_MS` after it if that is sooner.
    fn ping_at(&self) -> Instant {
        self.last_sent + (self.read_timeout / 2).min(Duration::from_millis(CLIENT_PING_MAX_MS))
    }
}

/// Runs the I/O loop until the connection ends, and returns why it ended.
pub(crate) async fn serve(s: &mut SessionTask, c: &mut ClientConnection) -> ConnectionEnd {
    let mut batch: Vec<SessionCommand> = Vec::new();
    loop {
        let unwritten = c.out.len() - c.written;
        let may_take = unwritten < CLIENT_OUT_HIGH_WATER && !c.closing;
        let wake = c.ping_at().min(c.last_heard + c.read_timeout).min(next_probe_deadline(c));
        // Every branch must be cancellation safe, because the other futures are dropped when one completes.
        // This is why the loop uses `write` instead of `write_all`.
        tokio::select! {
            n = c.read.read_buf(&mut c.input) => match n {
                Ok(0) => return closed_by_peer(s, c),
                Ok(_) => if let Err(ending) = receive(s, c) { return ending },
                Err(e) => return ConnectionEnd::Lost(ClientError::ConnectionLost(e.to_string())),
            },
            n = write_or_flush(&mut c.write, c.out.get(c.written..).unwrap_or_default()),
                if unwritten > 0 || c.needs_flush => match n {
                Ok(Some(n)) => on_written(c, n),
                Ok(None) => c.needs_flush = false,
                Err(e) => return ConnectionEnd::Lost(ClientError::ConnectionLost(e.to_string())),
            },
            n = s.commands.recv_many(&mut batch, CLIENT_BATCH), if may_take => {
                // Zero commands means that all handles have been dropped.
                if n == 0 {
                    return ConnectionEnd::SessionEnded(ClientError::Closed);
                }
                batch.drain(..).for_each(|command| submit(s, c, command));
            }
            order = s.control.recv(), if !c.closing => match order {
                Some(Control::Close(done)) => {
                    s.closing = Some(done);
                    close(s, c);
                }
                None => return ConnectionEnd::SessionEnded(ClientError::Closed),
            },
            () = sleep_until(wake) => if let Some(ending) = tick(s, c) { return ending },
        }
    }
}

/// Writes some of `bytes` and returns their number. If `bytes` is empty, flushes and returns `None`.
///
/// Writing and flushing share one branch of the `select!` in [`serve`], so that replies are still read while
/// a flush waits.
async fn write_or_flush(
    stream: &mut WriteHalf<Box<dyn ByteStream>>,
    bytes: &[u8],
) -> std::io::Result<Option<usize>> {
    if bytes.is_empty() { stream.flush().await.map(|()| None) } else { stream.write(bytes).await.map(Some) }
}

/// Handles the end of the input stream. This is expected once the client has sent `closeSession`.
fn closed_by_peer(s: &SessionTask, c: &ClientConnection) -> ConnectionEnd {
    if c.closing {
        return ConnectionEnd::SessionEnded(ClientError::Closed);
    }
    let id = s.id();
    ConnectionEnd::Lost(ClientError::ConnectionLost(format!(
        "the server closed the connection of session {id}"
    )))
}

/// Records that `n` more bytes of the output buffer have been written.
fn on_written(c: &mut ClientConnection, n: usize) {
    c.last_sent = Instant::now();
    c.written += n;
    c.needs_flush = true;
    if c.written == c.out.len() {
        c.out.clear();
        c.written = 0;
        // Release the extra memory that a burst of large requests has needed.
        c.out.shrink_to(CLIENT_OUT_HIGH_WATER);
    }
}

/// Encodes a command into the output buffer and registers it as waiting for a reply.
fn submit(s: &mut SessionTask, c: &mut ClientConnection, command: SessionCommand) {
    match command {
        SessionCommand::Request { op, record, effect, answer } => {
            // A server closes the connection if a frame is too large, so fail only this request instead of
            // sending it. The 8 bytes are the request header.
            if record.len() + 8 > s.config.max_buffer {
                let n = record.len() + 8;
                let max = s.config.max_buffer;
                let why = format!(
                    "the request has {n} bytes, which exceeds the limit of {max} bytes (jute.maxbuffer)"
                );
                let _ = answer.send(Err(ClientError::Config(why)));
                return;
            }
            // Negative xids are reserved for pings, notifications and other special frames, so wrap around to
            // 1.
            s.xid = if s.xid == i32::MAX { 1 } else { s.xid + 1 };
            wire::request(&mut c.out, s.xid, op, &record);
            c.pending.push_back(PendingRequest { xid: s.xid, effect, answer: Some(answer) });
        }
        SessionCommand::Auth { scheme, auth, answer } => {
            let identity = Identity { scheme, auth, answer: Some(answer) };
            c.send_auth(s.identities.len(), &identity);
            s.identities.push(identity);
        }
    }
}

/// Starts closing the session: submits the requests that are still queued, followed by `closeSession`.
fn close(s: &mut SessionTask, c: &mut ClientConnection) {
    while let Ok(command) = s.commands.try_recv() {
        submit(s, c, command);
    }
    s.xid = s.xid.wrapping_add(1).max(1);
    wire::request(&mut c.out, s.xid, OpCode::CloseSession.number(), &[]);
    c.pending.push_back(PendingRequest { xid: s.xid, effect: WatchEffect::None, answer: None });
    c.closing = true;
}

/// Handles the timers: detects a silent server, sends a ping if one is due, and continues the search for a
/// read-write server. Returns `Some` if the connection must end.
fn tick(s: &mut SessionTask, c: &mut ClientConnection) -> Option<ConnectionEnd> {
    let now = Instant::now();
    if now >= c.last_heard + c.read_timeout {
        if c.closing {
            return Some(ConnectionEnd::SessionEnded(ClientError::Closed));
        }
        let ms = c.read_timeout.as_millis();
        return Some(ConnectionEnd::Lost(ClientError::ConnectionLost(format!(
            "received nothing from the server for {ms} ms"
        ))));
    }
    if now >= c.ping_at() {
        c.ping();
        // Reset the timer now, or a socket that accepts no data would get another ping on every turn of the
        // loop.
        c.last_sent = now;
    }
    poll_read_write_search(s, c, now)
}

/// Returns the time at which the next probe for a read-write server is due. If no search is running, returns
/// the read deadline, which causes no extra wake-up.
fn next_probe_deadline(c: &ClientConnection) -> Instant {
    c.rw_search.as_ref().map_or_else(|| c.last_heard + c.read_timeout, |seek| seek.next_probe_at)
}

/// Ends the connection if a probe has found a read-write server. Otherwise starts the next probe if it is
/// due.
fn poll_read_write_search(
    s: &mut SessionTask,
    c: &mut ClientConnection,
    now: Instant,
) -> Option<ConnectionEnd> {
    let seek = c.rw_search.as_mut()?;
    if let Ok(server) = seek.found.try_recv() {
        s.prefer(&server);
        return Some(ConnectionEnd::Lost(ClientError::ConnectionLost(format!(
            "switching from a read-only server to the read-write server {server}"
        ))));
    }
    if now >= seek.next_probe_at {
        seek.interval = (seek.interval * 2).min(Duration::from_millis(CLIENT_SEEK_MAX_MS));
        seek.next_probe_at = now + seek.interval;
        tokio::spawn(probe_read_write(
            s.config.connector.clone(),
            s.pick_server_to_probe(),
            seek.found_sender.clone(),
        ));
    }
    None
}

/// Sends the four-letter word `isro` to `server`, and reports the server through `found` if it is read-write.
async fn probe_read_write(connector: Arc<dyn Connector>, server: HostPort, found: mpsc::Sender<HostPort>) {
    let asking = async {
        let mut stream = connector.connect(&server).await.ok()?;
        stream.write_all(b"isro").await.ok()?;
        stream.flush().await.ok()?;
        let mut answer = [0u8; 2];
        stream.read_exact(&mut answer).await.ok()?;
        (&answer == b"rw").then_some(())
    };
    if let Ok(Some(())) = timeout(Duration::from_secs(1), asking).await {
        let _ = found.try_send(server.clone());
    }
}

/// Handles every complete frame that has arrived.
fn receive(s: &mut SessionTask, c: &mut ClientConnection) -> Result<(), ConnectionEnd> {
    c.last_heard = Instant::now();
    let limit = s.config.max_buffer.max(CLIENT_REPLY_BYTES);
    let too_large = |_: ClientError| {
        ConnectionEnd::Lost(ClientError::Config(format!(
            "a reply exceeds the limit of {limit} bytes; raise it with -Djute.maxbuffer=BYTES"
        )))
    };
    while let Some(frame) = wire::take_frame(&mut c.input, limit).map_err(too_large)? {
        let reply = wire::parse_reply(frame).map_err(ConnectionEnd::Lost)?;
        match reply.header.xid {
            xid::NOTIFICATION => on_notification(s, &reply)?,
            xid::PING => {}
            xid::AUTH => on_auth_reply(s, c, reply)?,
            _ => on_reply(s, c, reply)?,
        }
    }
    Ok(())
}

/// Handles a watch notification, and delivers it to the application if the session has a matching watch.
fn on_notification(s: &mut SessionTask, reply: &Reply) -> Result<(), ConnectionEnd> {
    let event =
        WatcherEvent::decode(&mut Reader::new(&reply.body)).map_err(|e| ConnectionEnd::Lost(e.into()))?;
    let Some(kind) = EventType::from_wire(event.kind) else {
        return Err(ConnectionEnd::Lost(ClientError::Protocol(format!(
            "event of unknown type {}",
            event.kind
        ))));
    };
    if !s.watches.fire(kind, &event.path) {
        return Ok(());
    }
    let path = s.config.servers.strip(&event.path).to_owned();
    let event = WatchedEvent { state: s.keeper_state, kind, path: Some(path), zxid: reply.header.zxid.0 };
    emit(s, event)
}

/// Delivers an event to the application. If the event queue is full, the session ends, because dropping the
/// event would leave the application with a stale view.
fn emit(s: &mut SessionTask, event: WatchedEvent) -> Result<(), ConnectionEnd> {
    if s.deliver_event(event) {
        return Ok(());
    }
    Err(ConnectionEnd::SessionEnded(ClientError::Config(
        "too many unread watch events; the application must read the events or drop their receiver".into(),
    )))
}

/// Handles the reply to an `auth` request. A rejected identity ends the session.
fn on_auth_reply(s: &mut SessionTask, c: &mut ClientConnection, reply: Reply) -> Result<(), ConnectionEnd> {
    let identity = c.auths.pop_front().and_then(|i| s.identities.get_mut(i));
    let failed = reply.header.err != 0;
    let why = || {
        let code = Code::from_number(reply.header.err);
        ClientError::AuthFailed(format!("the server replied with {code:?}"))
    };
    if let Some(answer) = identity.and_then(|i| i.answer.take()) {
        let _ = answer.send(if failed { Err(why()) } else { Ok(reply.clone()) });
    }
    if failed { Err(ConnectionEnd::SessionEnded(why())) } else { Ok(()) }
}

/// Handles the reply to the oldest pending request.
fn on_reply(s: &mut SessionTask, c: &mut ClientConnection, reply: Reply) -> Result<(), ConnectionEnd> {
    let Some(pending) = c.pending.pop_front() else {
        return Err(ConnectionEnd::Lost(ClientError::Protocol(format!(
            "reply with xid {} although no request is pending",
            reply.header.xid
        ))));
    };
    if pending.xid != reply.header.xid {
        let want = pending.xid;
        let got = reply.header.xid;
        let why = ClientError::Protocol(format!("reply with xid {got}, expected xid {want}"));
        if let Some(answer) = pending.answer {
            let _ = answer.send(Err(why.clone()));
        }
        return Err(ConnectionEnd::Lost(why));
    }
    // The client sends this zxid when it reconnects. A server that has not reached the zxid refuses the
    // connection. Any other server uses the zxid to trigger the watches whose znodes have changed in the
    // meantime.
    if reply.header.zxid.0 > 0 {
        s.last_zxid = reply.header.zxid.0;
    }
    let outcome = apply_reply(s, pending.effect, reply);
    if let Some(answer) = pending.answer {
        let _ = answer.send(outcome);
    } else if c.closing && c.pending.is_empty() {
        // `closeSession` is always the last request, so this was its reply.
        return Err(ConnectionEnd::SessionEnded(ClientError::Closed));
    }
    Ok(())
}

/// Updates the watch table according to a reply, and returns the result for the caller.
///
/// A watch is registered only when its reply arrives, so that a failed request leaves no watch behind.
fn apply_reply(s: &mut SessionTask, effect: WatchEffect, mut reply: Reply) -> Result<Reply, ClientError> {
    let ok = reply.header.err == 0;
    match effect {
        WatchEffect::Remove { path, kind, local } if ok || local => {
            // The server's error code is replaced: the request succeeds if the client's own table had such a
            // watch, and fails with `NoWatcher` otherwise.
            let removed = s.watches.remove(&path, kind);
            if removed.is_empty() {
                reply.header.err = Code::NoWatcher.number();
            } else {
                reply.header.err = 0;
                let mine = s.config.servers.strip(&path).to_owned();
                for event in removed {
                    let _ = s.deliver_event(removal_event(event, s.keeper_state, &mine));
                }
            }
        }
        // `exists` also sets a watch if the znode does not exist.
        effect @ WatchEffect::Exists(_) if ok || reply.header.err == Code::NoNode.number() => {
            s.watches.set(effect, ok);
        }
        effect if ok => s.watches.set(effect, true),
        _ => {}
    }
    if reply.header.err == 0 {
        return Ok(reply);
    }
    match Code::from_number(reply.header.err) {
        Some(code) => Err(ClientError::Refused { code, path: String::new() }),
        None => Err(ClientError::Protocol(format!("unknown error code {}", reply.header.err))),
    }
}
