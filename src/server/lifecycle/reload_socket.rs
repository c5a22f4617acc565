//! The socket through which `oxkeeper reload` asks a server to reload, and receives the verdict.
//!
//! Its name is derived from the server's process id, so that the command needs nothing from a configuration that
//! may be broken. The name is abstract: it needs no writable directory, and disappears with the process.
//!
//! # Invariants
//!
//! * Abstract sockets have no permissions, so each side checks the other's credentials. The server serves the users
//!   who could send it a signal. The client accepts only the process that it has asked for.

use std::io;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{mpsc, oneshot};
use tracing::info;

const REQUEST_BYTES: usize = 7;
const MAX_REPLY_BYTES: u64 = 16 << 20;
/// The pause after a failed `accept`, which usually means that there are no file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// What a reload has done. The command and the server can be of different releases, so fields are only added.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ReloadVerdict {
    /// The keys whose new values are in effect.
    pub applied: Vec<String>,
    /// The keys whose values differ from those at the start, and that only a restart applies.
    pub need_restart: Vec<String>,
    /// What was rejected or has no effect, each with its remedy.
    pub failures: Vec<String>,
    pub warnings: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReloadMode {
    Normal,
    /// Drops session secrets even if they are in use.
    Forced,
}

impl ReloadMode {
    fn request(self) -> [u8; REQUEST_BYTES] {
        match self {
            ReloadMode::Normal => *b"reload\n",
            ReloadMode::Forced => *b"forced\n",
        }
    }
}

/// A request for a reload, which is answered by sending the verdict.
pub(crate) struct ReloadRequest {
    pub mode: ReloadMode,
    pub reply: oneshot::Sender<ReloadVerdict>,
}

/// A leading NUL makes the name abstract.
fn address(pid: i32) -> String {
    format!("\0oxkeeper-reload-{pid}")
}

/// Accepts requests until the runtime ends. Without the socket there are none, and the command sends SIGHUP instead.
pub(crate) fn listen() -> mpsc::Receiver<ReloadRequest> {
    let (requests, received) = mpsc::channel(1);
    match UnixListener::bind(address(rustix::process::getpid().as_raw_nonzero().get())) {
        Ok(listener) => drop(tokio::spawn(accept(listener, requests))),
        Err(why) => info!("oxkeeper reload will not be able to show the result of a reload: {why}"),
    }
    received
}

async fn accept(listener: UnixListener, requests: mpsc::Sender<ReloadRequest>) {
    let owners = [0, rustix::process::geteuid().as_raw()];
    loop {
        match listener.accept().await {
            Ok((stream, _)) if stream.peer_cred().is_ok_and(|peer| owners.contains(&peer.uid())) => {
                tokio::spawn(answer(stream, requests.clone()));
            }
            Ok(_) => {}
            Err(_) => tokio::time::sleep(ACCEPT_PAUSE).await,
        }
    }
}

async fn answer(mut stream: UnixStream, requests: mpsc::Sender<ReloadRequest>) -> Option<()> {
    let mut request = [0; REQUEST_BYTES];
    stream.read_exact(&mut request).await.ok()?;
    let mode = [ReloadMode::Normal, ReloadMode::Forced].into_iter().find(|mode| mode.request() == request)?;
    let (reply, verdict) = oneshot::channel();
    requests.send(ReloadRequest { mode, reply }).await.ok()?;
    stream.write_all(&serde_json::to_vec(&verdict.await.ok()?).ok()?).await.ok()
}

/// Asks the server with this process id to reload. Returns `None` if that process does not listen.
pub(crate) async fn request(pid: i32, mode: ReloadMode) -> io::Result<Option<ReloadVerdict>> {
    match exchange(pid, mode).await {
        // Release 0.3.0 closes the connection instead of answering, but each of its reloads is a forced one.
        Err(why) if mode == ReloadMode::Forced && why.kind() == io::ErrorKind::UnexpectedEof => {
            exchange(pid, ReloadMode::Normal).await
        }
        answer => answer,
    }
}

async fn exchange(pid: i32, mode: ReloadMode) -> io::Result<Option<ReloadVerdict>> {
    let connected = UnixStream::connect(address(pid)).await.ok();
    let is_server = |stream: &UnixStream| stream.peer_cred().is_ok_and(|peer| peer.pid() == Some(pid));
    let Some(mut stream) = connected.filter(is_server) else { return Ok(None) };
    stream.write_all(&mode.request()).await?;
    let mut reply = Vec::new();
    stream.take(MAX_REPLY_BYTES).read_to_end(&mut reply).await?;
    Ok(Some(serde_json::from_slice(&reply)?))
}
