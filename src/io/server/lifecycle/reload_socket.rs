//! The server's side of the [reload socket](crate::control::reload_socket).

use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{mpsc, oneshot};
use tracing::info;

use super::{client_facts, moves};
use crate::control::client_facts::FactsQuery;
use crate::control::reload_socket::{
    FACTS_REQUEST, REQUEST_BYTES, RETIREMENT_REQUEST, ReloadMode, ReloadVerdict, TRIAL_REQUEST, TrialQuery,
    address,
};
use crate::control::session_secret::RetirementVerdict;
use crate::server::telemetry::activity;
use crate::server::telemetry::monitor::ServerMonitor;

/// A query lists the paths of two configurations.
const MAX_QUERY_BYTES: u64 = 16 << 20;
const MAX_RETIREMENT_SECONDS: u64 = 3600;
/// The pause after a failed `accept`, which usually means that there are no file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A request for a reload, which is answered by sending the verdict.
pub(crate) struct ReloadRequest {
    pub mode: ReloadMode,
    pub reply: oneshot::Sender<ReloadVerdict>,
}

enum ClientQuery {
    Facts(FactsQuery),
    Trial(TrialQuery),
}

/// A request that concerns the clients.
pub(crate) struct FactsRequest {
    query: ClientQuery,
    reply: oneshot::Sender<Vec<u8>>,
}

impl FactsRequest {
    /// Encodes the reply on the caller's thread, because a long one would delay the clients of a connection thread.
    pub(crate) fn answer(self, monitor: &ServerMonitor) {
        let encoded = match &self.query {
            ClientQuery::Facts(query) => serde_json::to_vec(&client_facts::collect(monitor, query)),
            ClientQuery::Trial(TrialQuery::Activity) => {
                let shared = monitor.state().shared().map(|shared| &**shared);
                serde_json::to_vec(&activity::report(monitor.metrics(), shared))
            }
            ClientQuery::Trial(TrialQuery::Move(order)) => {
                serde_json::to_vec(&moves::move_clients(monitor, order))
            }
        };
        // The command may have given up waiting.
        let _ = self.reply.send(encoded.expect("all maps have strings as keys"));
    }
}

/// A request to retire the automatic session secret.
pub(crate) struct RetirementRequest {
    /// How long to wait for the members and their clients.
    pub limit: Duration,
    pub reply: oneshot::Sender<RetirementVerdict>,
}

pub(crate) enum SocketRequest {
    Retirement(RetirementRequest),
    Reload(ReloadRequest),
    Facts(FactsRequest),
}

/// Accepts requests until the runtime ends. Without the socket there are none, and the command sends SIGHUP instead.
pub(crate) fn listen() -> mpsc::Receiver<SocketRequest> {
    let (requests, received) = mpsc::channel(1);
    match UnixListener::bind(address(rustix::process::getpid().as_raw_nonzero().get())) {
        Ok(listener) => drop(tokio::spawn(accept(listener, requests))),
        Err(why) => info!("oxkeeper reload will not be able to show the result of a reload: {why}"),
    }
    received
}

async fn accept(listener: UnixListener, requests: mpsc::Sender<SocketRequest>) {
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

async fn answer(mut stream: UnixStream, requests: mpsc::Sender<SocketRequest>) -> Option<()> {
    let mut request = [0; REQUEST_BYTES];
    stream.read_exact(&mut request).await.ok()?;
    if request == FACTS_REQUEST || request == TRIAL_REQUEST {
        let mut query = Vec::new();
        (&mut stream).take(MAX_QUERY_BYTES).read_to_end(&mut query).await.ok()?;
        let query = match request {
            FACTS_REQUEST => ClientQuery::Facts(serde_json::from_slice(&query).ok()?),
            _ => ClientQuery::Trial(serde_json::from_slice(&query).ok()?),
        };
        let (reply, facts) = oneshot::channel();
        requests.send(SocketRequest::Facts(FactsRequest { query, reply })).await.ok()?;
        return stream.write_all(&facts.await.ok()?).await.ok();
    }
    if request == RETIREMENT_REQUEST {
        let limit = Duration::from_secs(stream.read_u64().await.ok()?.min(MAX_RETIREMENT_SECONDS));
        let (reply, verdict) = oneshot::channel();
        requests.send(SocketRequest::Retirement(RetirementRequest { limit, reply })).await.ok()?;
        return stream.write_all(&serde_json::to_vec(&verdict.await.ok()?).ok()?).await.ok();
    }
    let mode = [ReloadMode::Normal, ReloadMode::Forced].into_iter().find(|mode| mode.request() == request)?;
    let (reply, verdict) = oneshot::channel();
    requests.send(SocketRequest::Reload(ReloadRequest { mode, reply })).await.ok()?;
    stream.write_all(&serde_json::to_vec(&verdict.await.ok()?).ok()?).await.ok()
}
