//! The socket through which `oxkeeper reload` asks a server to reload, and receives the verdict. Commands on the
//! same host also ask for [facts about the clients](super::client_facts) through it, or retire the session secret.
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

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;

use super::activity::{Activity, ClientKey, MoveOrder};
use super::client_facts::{ClientFacts, FactsQuery};
use super::session_secret::RetirementVerdict;

pub(crate) const REQUEST_BYTES: usize = 7;
/// This request is followed by a [`FactsQuery`], and by the end of the stream.
pub(crate) const FACTS_REQUEST: [u8; REQUEST_BYTES] = *b"client\n";
/// This request is followed by a [`TrialQuery`], and by the end of the stream.
pub(crate) const TRIAL_REQUEST: [u8; REQUEST_BYTES] = *b"trials\n";
/// This request is followed by the time limit in seconds, in eight bytes.
pub(crate) const RETIREMENT_REQUEST: [u8; REQUEST_BYTES] = *b"retire\n";
/// Leaves room for the longest list of sessions, even if much of it has to be escaped.
const MAX_REPLY_BYTES: u64 = 256 << 20;

/// What a reload has done. The command and the server can be of different releases, so fields are only added.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReloadVerdict {
    /// The keys whose new values are in effect.
    pub applied: Vec<String>,
    /// The keys whose values differ from those at the start, and that only a restart applies.
    pub need_restart: Vec<String>,
    /// What was rejected or has no effect, each with its remedy.
    pub failures: Vec<String>,
    pub warnings: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReloadMode {
    Normal,
    /// Drops session secrets even if they are in use.
    Forced,
}

impl ReloadMode {
    pub(crate) fn request(self) -> [u8; REQUEST_BYTES] {
        match self {
            ReloadMode::Normal => *b"reload\n",
            ReloadMode::Forced => *b"forced\n",
        }
    }
}

/// Why there are no facts about a server's clients.
#[derive(Debug, thiserror::Error)]
pub enum FactsError {
    #[error("no running server was found")]
    NotRunning,
    #[error("only root and the server's user can ask the server")]
    NotPermitted,
    #[error("the server does not report its clients, which needs release 0.7.0")]
    Unsupported,
    #[error("the server does not count the work of its clients; restart it with this release")]
    NoActivity,
    #[error("the server has not answered within {} s", .0.as_secs())]
    Timeout(Duration),
    #[error("the server gave no valid answer: {0}")]
    Connection(#[from] io::Error),
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum TrialQuery {
    /// The reply is an [`Activity`].
    Activity,
    /// The reply lists the [`ClientKey`] of each connection that was closed.
    Move(MoveOrder),
}

#[derive(Debug)]
pub enum RetirementReply {
    Verdict(RetirementVerdict),
    /// The process has no socket in this network namespace.
    NotListening,
    /// The server has closed the connection, as release 0.7.0 does.
    Closed,
}

/// A leading NUL makes the name abstract.
pub(crate) fn address(pid: i32) -> String {
    format!("\0oxkeeper-reload-{pid}")
}

/// Asks the server with this process id to reload. Returns `None` if that process does not listen.
pub async fn request(pid: i32, mode: ReloadMode) -> io::Result<Option<ReloadVerdict>> {
    let Some(stream) = connect(pid).await else { return Ok(None) };
    Ok(Some(serde_json::from_slice(&round_trip(stream, &mode.request()).await?)?))
}

/// Asks the server with this process id about its clients. This changes nothing.
pub async fn facts(pid: i32, query: &FactsQuery) -> Result<ClientFacts, FactsError> {
    let stream = connect(pid).await.ok_or(FactsError::Unsupported)?;
    let query = serde_json::to_vec(query).expect("the query has no map");
    ask_if_known(stream, &[&FACTS_REQUEST[..], &query].concat()).await?.ok_or(FactsError::Unsupported)
}

/// Asks the server with this process id what it has served and refused. This changes nothing.
pub async fn activity(pid: i32) -> Result<Activity, FactsError> {
    ask_about_trial(pid, &TrialQuery::Activity).await
}

/// Makes the server with this process id close a few TLS connections, and returns their clients.
pub async fn move_tls_clients(pid: i32, order: MoveOrder) -> Result<Vec<ClientKey>, FactsError> {
    ask_about_trial(pid, &TrialQuery::Move(order)).await
}

async fn ask_about_trial<T: DeserializeOwned>(pid: i32, query: &TrialQuery) -> Result<T, FactsError> {
    let stream = connect(pid).await.ok_or(FactsError::NoActivity)?;
    let query = serde_json::to_vec(query).expect("the query has no map");
    ask_if_known(stream, &[&TRIAL_REQUEST[..], &query].concat()).await?.ok_or(FactsError::NoActivity)
}

/// Asks the server with this process id to retire the automatic session secret, and to wait at most `seconds` for the
/// result.
pub async fn retire_secret(pid: i32, seconds: u64) -> io::Result<RetirementReply> {
    let Some(stream) = connect(pid).await else { return Ok(RetirementReply::NotListening) };
    let verdict = ask_if_known(stream, &[&RETIREMENT_REQUEST[..], &seconds.to_be_bytes()].concat()).await?;
    Ok(verdict.map_or(RetirementReply::Closed, RetirementReply::Verdict))
}

async fn ask_if_known<T: DeserializeOwned>(stream: UnixStream, request: &[u8]) -> io::Result<Option<T>> {
    // An earlier release closes the connection, which is a reset if it has not read the whole request.
    match round_trip(stream, request).await {
        Ok(reply) if reply.is_empty() => Ok(None),
        Ok(reply) => Ok(Some(serde_json::from_slice(&reply)?)),
        Err(why) if matches!(why.kind(), io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe) => {
            Ok(None)
        }
        Err(why) => Err(why),
    }
}

async fn connect(pid: i32) -> Option<UnixStream> {
    let stream = UnixStream::connect(address(pid)).await.ok()?;
    stream.peer_cred().is_ok_and(|peer| peer.pid() == Some(pid)).then_some(stream)
}

async fn round_trip(mut stream: UnixStream, request: &[u8]) -> io::Result<Vec<u8>> {
    stream.write_all(request).await?;
    stream.shutdown().await?;
    let mut reply = Vec::new();
    stream.take(MAX_REPLY_BYTES).read_to_end(&mut reply).await?;
    Ok(reply)
}
