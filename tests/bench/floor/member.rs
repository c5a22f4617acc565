//! The echo floor of an ensemble: three processes that exchange the messages of a commit, and do nothing
//! else.
//!
//! A follower forwards a write to the leader, which proposes it to both followers. Every member appends the
//! proposal to its log and syncs it. The leader commits it after its own sync and one acknowledgement, and
//! the member that received the request then sends a canned reply. The last member is always the leader.
//!
//! Each member has one thread, and batches everything that one call of `epoll_wait` returns.
//!
//! # Invariants
//!
//! * A reply to a write is sent after two members have synced it.
//! * Reads are answered at once, even if a write of the same connection is pending. No row mixes the two on
//!   one connection.

use std::collections::{HashMap, VecDeque};
use std::fs;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::fd::AsFd;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rustix::event::epoll::{self, CreateFlags, EventData, EventFlags};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection};

use super::{Bodies, Log, READ, Round, answer, bodies, cut, open_session};
use crate::wire::op;

/// The id of the leader.
const LEADER: &str = "3";

/// The first byte of a message between members. The first three are followed by a request, and the others by
/// the number of writes so far.
mod message {
    pub const FORWARD: u8 = 0;
    pub const PROPOSAL: u8 = 1;
    /// A proposal of a request that the recipient has forwarded.
    pub const OWN_PROPOSAL: u8 = 2;
    pub const ACK: u8 = 3;
    pub const COMMIT: u8 = 4;
}

/// The tokens of the two listeners. Connections have lower ones, starting with those to other members.
const PLAIN_LISTENER: u64 = u64::MAX;
const TLS_LISTENER: u64 = u64::MAX - 1;

/// A connection to a client or to another member. The socket is blocking, and is read only when it is ready.
struct Connection {
    socket: TcpStream,
    tls: Option<ServerConnection>,
    input: Vec<u8>,
    output: Vec<u8>,
    has_session: bool,
}

impl Connection {
    fn new(socket: TcpStream, tls: Option<ServerConnection>) -> io::Result<Self> {
        socket.set_nodelay(true)?;
        Ok(Self { socket, tls, input: Vec::new(), output: Vec::new(), has_session: false })
    }

    fn receive(&mut self, buffer: &mut [u8]) -> io::Result<()> {
        let length = self.socket.read(buffer)?;
        if length == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let mut received = &buffer[..length];
        let Some(tls) = &mut self.tls else { return self.input.write_all(received) };
        while !received.is_empty() {
            if tls.read_tls(&mut received)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            let state = tls.process_new_packets().map_err(io::Error::other)?;
            let start = self.input.len();
            self.input.resize(start + state.plaintext_bytes_to_read(), 0);
            tls.reader().read_exact(&mut self.input[start..])?;
        }
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        match &mut self.tls {
            None => self.socket.write_all(&self.output)?,
            Some(tls) => {
                tls.writer().write_all(&self.output)?;
                while tls.wants_write() {
                    tls.write_tls(&mut self.socket)?;
                }
            }
        }
        self.output.clear();
        Ok(())
    }

    fn queue(&mut self, kind: u8, body: &[u8]) {
        self.output.extend_from_slice(&(1 + body.len() as u32).to_be_bytes());
        self.output.push(kind);
        self.output.extend_from_slice(body);
    }
}

struct Member {
    is_leader: bool,
    /// The connections to other members, whose tokens are their indexes.
    links: Vec<Connection>,
    clients: HashMap<u64, Connection>,
    bodies: Bodies,
    log: Log,
    /// Number of writes in the log, including those that are not synced yet.
    proposed: u64,
    /// On the leader, the highest acknowledgement of a follower.
    acknowledged: u64,
    committed: u64,
    /// The tokens and replies of the local clients' uncommitted writes.
    replies: VecDeque<(u64, Vec<u8>)>,
    /// The positions in the log of those writes, once they have been proposed.
    positions: VecDeque<u64>,
}

/// Runs the member that `config`, a `zoo.cfg`, describes until it is killed.
pub fn run(config: &Path) -> io::Result<()> {
    let text = fs::read_to_string(config)?;
    let settings: HashMap<&str, &str> = text.lines().filter_map(|line| line.split_once('=')).collect();
    let setting = |key: &str| settings.get(key).copied().ok_or_else(|| io::Error::other(format!("no {key}")));
    let address =
        |port: &str| port.parse().map(|port: u16| (Ipv4Addr::LOCALHOST, port)).map_err(io::Error::other);
    let data = Path::new(setting("dataDir")?);
    let is_leader = fs::read_to_string(data.join("myid"))? == LEADER;
    let leader = address(setting(&format!("server.{LEADER}"))?.split(':').nth(1).unwrap_or_default())?;
    let mut member = Member {
        is_leader,
        links: connect_members(leader, is_leader)?,
        clients: HashMap::new(),
        bodies: bodies(),
        log: Log::create(&data.join("floor.log"))?,
        proposed: 0,
        acknowledged: 0,
        committed: 0,
        replies: VecDeque::new(),
        positions: VecDeque::new(),
    };
    let secure = match setting("secureClientPort") {
        Ok(port) => {
            Some((TcpListener::bind(address(port)?)?, tls_config(setting("ssl.keyStore.location")?)?))
        }
        Err(_) => None,
    };
    member.serve(&TcpListener::bind(address(setting("clientPort")?)?)?, secure.as_ref())
}

fn connect_members(leader: (Ipv4Addr, u16), is_leader: bool) -> io::Result<Vec<Connection>> {
    if is_leader {
        return TcpListener::bind(leader)?
            .incoming()
            .take(2)
            .map(|link| Connection::new(link?, None))
            .collect();
    }
    loop {
        match TcpStream::connect(leader) {
            Ok(link) => return Ok(vec![Connection::new(link, None)?]),
            Err(_) => std::thread::sleep(Duration::from_millis(10)),
        }
    }
}

fn tls_config(store: &str) -> io::Result<Arc<ServerConfig>> {
    let certificate = CertificateDer::from_pem_file(store).map_err(io::Error::other)?;
    let key = PrivateKeyDer::from_pem_file(store).map_err(io::Error::other)?;
    ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .and_then(|builder| builder.with_no_client_auth().with_single_cert(vec![certificate], key))
        .map(Arc::new)
        .map_err(io::Error::other)
}

impl Member {
    fn serve(
        &mut self,
        plain: &TcpListener,
        secure: Option<&(TcpListener, Arc<ServerConfig>)>,
    ) -> io::Result<()> {
        let poller = epoll::create(CreateFlags::CLOEXEC)?;
        let watch =
            |socket: &dyn AsFd, token| epoll::add(&poller, socket, EventData::new_u64(token), EventFlags::IN);
        watch(plain, PLAIN_LISTENER)?;
        if let Some((listener, _)) = secure {
            watch(listener, TLS_LISTENER)?;
        }
        for (token, link) in (0..).zip(&self.links) {
            watch(&link.socket, token)?;
        }
        let mut last_token = self.links.len() as u64;
        let mut events = Vec::with_capacity(256);
        let mut buffer = vec![0; READ];
        loop {
            events.clear();
            match epoll::wait(&poller, rustix::buffer::spare_capacity(&mut events), None) {
                Err(rustix::io::Errno::INTR) => continue,
                waited => waited?,
            };
            for event in &events {
                let client = match (event.data.u64(), secure) {
                    (PLAIN_LISTENER, _) => Connection::new(plain.accept()?.0, None)?,
                    (TLS_LISTENER, Some((listener, config))) => {
                        let mut tls = ServerConnection::new(Arc::clone(config)).map_err(io::Error::other)?;
                        tls.set_buffer_limit(None);
                        Connection::new(listener.accept()?.0, Some(tls))?
                    }
                    (token, _) if token < self.links.len() as u64 => {
                        self.read_link(token as usize, &mut buffer)?;
                        continue;
                    }
                    (token, _) => {
                        // An error closes the connection, which the load generator reports.
                        let _ = self.read_client(token, &mut buffer);
                        continue;
                    }
                };
                last_token += 1;
                watch(&client.socket, last_token)?;
                self.clients.insert(last_token, client);
            }
            self.finish_batch()?;
        }
    }

    fn read_client(&mut self, token: u64, buffer: &mut [u8]) -> io::Result<()> {
        let Some(mut client) = self.clients.remove(&token) else { return Ok(()) };
        client.receive(buffer)?;
        if !client.has_session && client.input.starts_with(b"srvr") {
            let mode = if self.is_leader { "Mode: leader\n" } else { "Mode: follower\n" };
            return client.socket.write_all(mode.as_bytes());
        }
        let mut rest = client.input.as_slice();
        while let Some((frame, tail)) = cut(rest) {
            rest = tail;
            if !std::mem::replace(&mut client.has_session, true) {
                client.output.extend_from_slice(&open_session());
                continue;
            }
            let start = client.output.len();
            let mut round = Round { out: std::mem::take(&mut client.output), ..Round::default() };
            let code = answer(frame, &self.bodies, &mut round);
            client.output = round.out;
            if matches!(code, Some(op::SET | op::CREATE | op::DELETE)) {
                self.replies.push_back((token, client.output.split_off(start)));
                if self.is_leader {
                    self.propose(frame, None);
                    self.positions.push_back(self.proposed);
                } else {
                    self.links[0].queue(message::FORWARD, frame);
                }
            }
        }
        let used = client.input.len() - rest.len();
        client.input.drain(..used);
        client.flush()?;
        self.clients.insert(token, client);
        Ok(())
    }

    fn read_link(&mut self, link: usize, buffer: &mut [u8]) -> io::Result<()> {
        self.links[link].receive(buffer)?;
        let mut input = std::mem::take(&mut self.links[link].input);
        let mut rest = input.as_slice();
        while let Some(([kind, body @ ..], tail)) = cut(rest) {
            rest = tail;
            let count = || body.try_into().map(u64::from_be_bytes).map_err(io::Error::other);
            match *kind {
                message::FORWARD => self.propose(body, Some(link)),
                message::PROPOSAL => self.append(body),
                message::OWN_PROPOSAL => {
                    self.append(body);
                    self.positions.push_back(self.proposed);
                }
                message::ACK => self.acknowledged = self.acknowledged.max(count()?),
                _ => self.committed = count()?,
            }
        }
        let used = input.len() - rest.len();
        input.drain(..used);
        self.links[link].input = input;
        Ok(())
    }

    /// Proposes a request. `origin` is the link over which it was forwarded.
    fn propose(&mut self, request: &[u8], origin: Option<usize>) {
        self.append(request);
        for (index, link) in self.links.iter_mut().enumerate() {
            link.queue(
                if origin == Some(index) { message::OWN_PROPOSAL } else { message::PROPOSAL },
                request,
            );
        }
    }

    fn append(&mut self, request: &[u8]) {
        self.log.pending.extend_from_slice(request);
        self.proposed += 1;
    }

    /// Sends the batch's messages and the replies to committed writes, and then syncs the batch's proposals.
    fn finish_batch(&mut self) -> io::Result<()> {
        // A follower can only acknowledge proposals of earlier batches, which the leader has already synced.
        if self.is_leader && self.acknowledged > self.committed {
            self.committed = self.acknowledged;
            for link in &mut self.links {
                link.queue(message::COMMIT, &self.committed.to_be_bytes());
            }
        }
        self.links.iter_mut().try_for_each(Connection::flush)?;
        self.send_replies();
        if self.log.pending.is_empty() {
            return Ok(());
        }
        self.log.flush()?;
        if !self.is_leader {
            self.links[0].queue(message::ACK, &self.proposed.to_be_bytes());
            self.links[0].flush()?;
        }
        Ok(())
    }

    fn send_replies(&mut self) {
        let count = self.positions.partition_point(|position| *position <= self.committed);
        self.positions.drain(..count);
        let mut answered = Vec::new();
        for (token, reply) in self.replies.drain(..count) {
            let Some(client) = self.clients.get_mut(&token) else { continue };
            if client.output.is_empty() {
                answered.push(token);
            }
            client.output.extend_from_slice(&reply);
        }
        for token in answered {
            if self.clients.get_mut(&token).is_some_and(|client| client.flush().is_err()) {
                self.clients.remove(&token);
            }
        }
    }
}
