//! The TLS workloads: full handshakes, resumed handshakes and pipelined requests.
//!
//! The client trusts only the servers' certificate. It also checks whether each handshake was full or
//! resumed, so that a row does not measure the wrong kind.

use std::collections::VecDeque;
use std::fs;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::sync::{Arc, Mutex};

use rustls::client::Resumption;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ClientConnection, HandshakeKind, RootCertStore, StreamOwned};

use super::THREADS;
use super::environment::HOST;
use super::login::Clients;
use crate::load;
use crate::rows::Measurement;
use crate::session::{REPLY_TIMEOUT, SESSION_MS};
use crate::warm::Times;
use crate::wire::{self, Replies};

/// Number of requests in flight per connection.
const BLOCK: usize = 100;

/// A TLS client with a fixed configuration.
pub struct Client {
    config: Arc<ClientConfig>,
    resumes: bool,
}

type Stream = StreamOwned<ClientConnection, TcpStream>;

impl Client {
    /// Creates a TLS 1.3 client. If `resumes` is set, it stores session tickets and resumes sessions with
    /// them.
    pub fn new(trusted: &Path, resumes: bool) -> io::Result<Self> {
        let pem = fs::read(trusted)?;
        let mut roots = RootCertStore::empty();
        let certificate = CertificateDer::from_pem_slice(&pem).map_err(io::Error::other)?;
        roots.add(certificate).map_err(io::Error::other)?;
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let mut config = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])
            .map_err(io::Error::other)?
            .with_root_certificates(roots)
            .with_no_client_auth();
        if !resumes {
            config.resumption = Resumption::disabled();
        }
        Ok(Self { config: Arc::new(config), resumes })
    }

    fn open(&self, addr: SocketAddr) -> io::Result<Stream> {
        let socket = TcpStream::connect(addr)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(REPLY_TIMEOUT))?;
        let name = ServerName::try_from(HOST).map_err(io::Error::other)?;
        let tls = ClientConnection::new(Arc::clone(&self.config), name).map_err(io::Error::other)?;
        let mut stream = StreamOwned::new(tls, socket);
        while stream.conn.is_handshaking() {
            stream.conn.complete_io(&mut stream.sock)?;
        }
        Ok(stream)
    }

    /// Collects session tickets. A ticket can be used only once and every thread needs one, so this completes
    /// several full handshakes before it reads the first ticket.
    pub fn prime(&self, addr: SocketAddr) -> io::Result<()> {
        let opened: io::Result<Vec<Stream>> = (0..THREADS * 2).map(|_| self.open(addr)).collect();
        opened?.iter_mut().try_for_each(|stream| self.send_ruok(stream))
    }

    /// Performs a handshake and sends `ruok`, after which any session tickets have arrived. If `demanded` is
    /// set, fails unless the handshake was of the kind (full or resumed) that this client is configured for.
    pub fn handshake(&self, addr: SocketAddr, demanded: bool) -> io::Result<()> {
        let mut stream = self.open(addr)?;
        let resumed = stream.conn.handshake_kind() == Some(HandshakeKind::Resumed);
        if demanded && resumed != self.resumes {
            let what = if resumed { "resumed" } else { "did not resume" };
            return Err(io::Error::other(format!("a handshake {what}")));
        }
        self.send_ruok(&mut stream)
    }

    fn send_ruok(&self, stream: &mut Stream) -> io::Result<()> {
        stream.write_all(b"ruok")?;
        let mut answer = [0; 4];
        stream.read_exact(&mut answer)?;
        if answer != *b"imok" {
            return Err(io::Error::other("ruok was not answered"));
        }
        // Java discards the TLS session if the connection ends without a `close_notify`.
        stream.conn.send_close_notify();
        while stream.conn.wants_write() {
            stream.conn.write_tls(&mut stream.sock)?;
        }
        Ok(())
    }
}

/// Measures blocks of `request`, whose replies must have at least `least` bytes. The sessions take turns.
pub fn pipelined(
    sessions: VecDeque<TlsSession>,
    pids: &[u32],
    times: Times,
    request: &[u8],
    least: usize,
) -> io::Result<Measurement> {
    let idle = Mutex::new(sessions);
    let frames = request.repeat(BLOCK);
    let outcome = load::repeat(pids, THREADS, BLOCK as u64, times, || {
        let session = idle.lock().ok().and_then(|mut list| list.pop_front());
        let mut session = session.ok_or_else(|| io::Error::other("there are fewer sessions than threads"))?;
        session.call(&frames, BLOCK, least)?;
        if let Ok(mut list) = idle.lock() {
            list.push_back(session);
        }
        Ok(())
    })?;
    Ok(outcome.into())
}

pub struct TlsSession {
    stream: Stream,
    replies: Replies,
}

impl TlsSession {
    pub fn open(client: &Client, addr: SocketAddr) -> io::Result<Self> {
        let mut stream = client.open(addr)?;
        let mut replies = Replies::default();
        stream.write_all(&wire::connect(SESSION_MS))?;
        while replies.frame().is_none() {
            replies.fill(&mut stream)?;
        }
        Ok(Self { stream, replies })
    }

    pub fn authenticate(mut self, clients: &Clients) -> io::Result<Self> {
        clients.authenticate(&mut self.stream, &mut self.replies)?;
        Ok(self)
    }

    /// Sends `count` requests, and checks that each succeeds with a reply of at least `least` bytes.
    pub fn call(&mut self, frames: &[u8], mut count: usize, least: usize) -> io::Result<()> {
        self.stream.write_all(frames)?;
        while count > 0 {
            match self.replies.next() {
                None => self.replies.fill(&mut self.stream)?,
                Some(reply) if reply.err == 0 && reply.len >= least => count -= 1,
                Some(reply) => {
                    return Err(io::Error::other(format!(
                        "a reply has error {} and {} bytes",
                        reply.err, reply.len
                    )));
                }
            }
        }
        Ok(())
    }
}
