//! [`Client`], the application's handle to a session, with a method for each operation of the protocol.
//!
//! A method validates its path as the Java client does, prepends the chroot, encodes the request and passes
//! it to the session task through a queue. A parameter named `mine` is a client path, which is relative to
//! the chroot. One named `theirs` is a server path, which includes the chroot.
//!
//! # Invariants
//!
//! * The requests that one task makes are sent in the order in which their futures were first polled.

use super::config::ClientConfig;
use super::error::ClientError;
use super::event::WatchedEvent;
use super::reply::{self, DataAndStat};
use super::session::{Control, LastConnectError, SessionCommand, SessionState, SessionTask};
use super::watches::WatchEffect;
use super::wire::Reply;
use crate::error::Code;
use crate::proto::{AddWatchMode, CreateKind, OpCode, Request, WatcherType};
use crate::types::{Acl, CreateMode, Stat, path};
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};

/// Maximum number of requests queued for sending in one client. When the queue is full, callers wait.
const CLIENT_PENDING: usize = 4096;

/// Maximum number of events that the client buffers until the application reads them. Beyond it, the client
/// gives up the session, because silently dropping events would leave the application with a stale view.
const CLIENT_EVENT_BACKLOG: usize = 1 << 20;

/// A handle to a session. All clones share the same session.
///
/// Dropping the last clone closes the connection, but the session remains on the server until it times out.
/// Call [`Client::close`] to end it immediately.
#[derive(Clone)]
pub struct Client {
    commands: mpsc::Sender<SessionCommand>,
    control: mpsc::Sender<Control>,
    state: watch::Receiver<SessionState>,
    config: Arc<ClientConfig>,
    last_error: LastConnectError,
}

/// Receives the server's reply to an identity that was submitted with [`Client::offer_auth`].
pub(crate) type AuthReceiver = oneshot::Receiver<Result<Reply, ClientError>>;

/// Receives the events of a session, in order.
///
/// The application must either read the events or drop the receiver, which discards them. If too many unread
/// events accumulate, the session fails.
pub type Events = mpsc::Receiver<WatchedEvent>;

impl Client {
    /// Starts a session on the current tokio runtime, without waiting for the connection.
    ///
    /// Requests made before the client is connected are queued. [`ClientConfig::queueing`] decides when
    /// they fail.
    pub fn start(config: ClientConfig) -> (Client, Events) {
        let (commands, commands_rx) = mpsc::channel(CLIENT_PENDING);
        let (control, control_rx) = mpsc::channel(8);
        let (events, events_rx) = mpsc::channel(CLIENT_EVENT_BACKLOG);
        let (state_tx, state) = watch::channel(SessionState::Connecting);
        let client = Client {
            commands,
            control,
            state,
            config: Arc::new(config.clone()),
            last_error: LastConnectError::default(),
        };
        let trouble = LastConnectError::clone(&client.last_error);
        tokio::spawn(SessionTask::new(config, commands_rx, control_rx, events, state_tx, trouble).run());
        (client, events_rx)
    }

    /// Starts a session and waits until it is connected, for at most the session timeout.
    #[cfg(test)]
    pub(crate) async fn connect(config: ClientConfig) -> Result<(Client, Events), ClientError> {
        let limit = config.timeout;
        let (client, events) = Client::start(config);
        client.wait_connected(limit).await?;
        Ok((client, events))
    }

    /// Waits until the session is connected, for at most `limit`. Fails immediately if the session has ended.
    pub async fn wait_connected(&self, limit: Duration) -> Result<(), ClientError> {
        let mut state = self.state.clone();
        let served = state.wait_for(|s| !matches!(s, SessionState::Connecting));
        match tokio::time::timeout(limit, served).await {
            Ok(Ok(now)) => match &*now {
                SessionState::Ended(why) => Err(why.clone()),
                _ => Ok(()),
            },
            Ok(Err(_)) => Err(ClientError::Closed),
            Err(_) => {
                let servers = self.servers();
                let ms = limit.as_millis();
                let trouble = self
                    .last_error
                    .lock()
                    .as_ref()
                    .map(|t| format!(" (last error: {t})"))
                    .unwrap_or_default();
                let what = format!("could not establish a session with {servers} within {ms} ms{trouble}");
                Err(ClientError::Unreachable(what))
            }
        }
    }

    /// Returns the server list as comma-separated text, for error messages.
    fn servers(&self) -> String {
        let names: Vec<String> = self.config.servers.servers.iter().map(ToString::to_string).collect();
        names.join(",")
    }

    /// Returns the current state of the session.
    pub fn state(&self) -> SessionState {
        self.state.borrow().clone()
    }

    /// Closes the session, which deletes its ephemeral znodes. Requests made earlier are completed first.
    ///
    /// If the client is not connected, this method only stops it from reconnecting, and the session remains
    /// on the server until it times out.
    pub async fn close(&self) {
        let (done, closed) = oneshot::channel();
        if self.control.send(Control::Close(done)).await.is_ok() {
            wait_for_reply(&self.control, closed).await;
        }
    }

    /// Returns the reason why the session has ended.
    fn end_reason(&self) -> ClientError {
        match &*self.state.borrow() {
            SessionState::Ended(why) => why.clone(),
            _ => ClientError::Closed,
        }
    }

    /// Queues an encoded request for the session task and waits for the reply.
    async fn send(&self, op: i32, record: Vec<u8>, effect: WatchEffect) -> Result<Reply, ClientError> {
        let (answer, reply) = oneshot::channel();
        let command = SessionCommand::Request { op, record, effect, answer };
        if self.commands.send(command).await.is_err() {
            return Err(self.end_reason());
        }
        wait_for_reply(&self.commands, reply).await.unwrap_or_else(|| Err(self.end_reason()))
    }

    /// Sends a request and returns the body of its reply. If the server returns an error code, the resulting
    /// error contains the client path `mine`.
    pub(super) async fn request(
        &self,
        op: OpCode,
        request: Request<'_>,
        effect: WatchEffect,
        mine: &str,
    ) -> Result<Bytes, ClientError> {
        let mut record = Vec::new();
        request.encode_record(&mut record);
        let reply = self.send(op.number(), record, effect).await.map_err(|e| e.with_path(mine))?;
        Ok(reply.body)
    }

    /// Validates a client path and converts it to a server path.
    pub(super) fn server_path(&self, mine: &str) -> Result<String, ClientError> {
        path::validate(mine).map_err(|problem| ClientError::Path { path: mine.to_owned(), problem })?;
        Ok(self.config.servers.prepend(mine))
    }

    /// Converts a server path to a client path.
    pub(super) fn client_path(&self, theirs: &str) -> String {
        self.config.servers.strip(theirs).to_owned()
    }
}

/// Waits for the reply to a message that was sent into `queue`. Returns `None` if the task that reads the
/// queue has ended without replying.
///
/// Waiting on `answer` alone could hang. A message that is sent while the queue's receiver is being dropped
/// can stay in the queue for as long as any sender exists. That message holds the sending half of `answer`,
/// so `answer` would never be closed.
pub async fn wait_for_reply<C, T>(queue: &mpsc::Sender<C>, answer: oneshot::Receiver<T>) -> Option<T> {
    // The reply is polled first, so that it is not lost if the task ends directly after sending it.
    tokio::select! {
        biased;
        answer = answer => answer.ok(),
        () = queue.closed() => None,
    }
}

/// The options of a create request, corresponding to the `CreateMode` and `ttl` arguments in Java.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CreateOptions {
    /// The kind of znode to create.
    pub mode: CreateMode,
    /// The time to live, in milliseconds. Only the two TTL modes use it.
    pub ttl: i64,
}

impl From<CreateMode> for CreateOptions {
    fn from(mode: CreateMode) -> CreateOptions {
        CreateOptions { mode, ttl: -1 }
    }
}

impl CreateOptions {
    /// Returns the variant of the create request that the Java client uses for this mode. `with_stat` selects
    /// `create2` instead of `create`.
    pub(super) fn kind(self, with_stat: bool) -> CreateKind {
        match self.mode {
            CreateMode::Container => CreateKind::Container,
            mode if mode.is_ttl() => CreateKind::Ttl(self.ttl),
            _ if with_stat => CreateKind::Create2,
            _ => CreateKind::Create,
        }
    }

    /// Returns the value of the request's `flags` field.
    pub(super) fn flags(self) -> i32 {
        match self.mode {
            CreateMode::Persistent => 0,
            CreateMode::Ephemeral => 1,
            CreateMode::PersistentSequential => 2,
            CreateMode::EphemeralSequential => 3,
            CreateMode::Container => 4,
            CreateMode::PersistentTtl => 5,
            CreateMode::PersistentSequentialTtl => 6,
        }
    }
}

impl Client {
    /// Creates a znode and returns its path, which includes the sequence number for a sequential znode.
    pub async fn create(
        &self,
        path: &str,
        data: Option<&[u8]>,
        acl: &[Acl],
        how: impl Into<CreateOptions>,
    ) -> Result<String, ClientError> {
        let body = self.send_create(path, data, acl, how.into(), false).await?;
        Ok(self.client_path(&reply::path(&body)?))
    }

    /// Creates a znode and returns its path and stat.
    pub async fn create2(
        &self,
        path: &str,
        data: Option<&[u8]>,
        acl: &[Acl],
        how: impl Into<CreateOptions>,
    ) -> Result<(String, Stat), ClientError> {
        let body = self.send_create(path, data, acl, how.into(), true).await?;
        let (theirs, stat) = reply::path_and_stat(&body)?;
        Ok((self.client_path(&theirs), stat))
    }

    async fn send_create(
        &self,
        mine: &str,
        data: Option<&[u8]>,
        acl: &[Acl],
        how: CreateOptions,
        with_stat: bool,
    ) -> Result<Bytes, ClientError> {
        // A create has its own validation, because the path of a sequential znode may end with a slash.
        path::validate_create(mine, how.mode.is_sequential())
            .map_err(|problem| ClientError::Path { path: mine.to_owned(), problem })?;
        let kind = how.kind(with_stat);
        let request = Request::Create {
            kind,
            path: self.config.servers.prepend(mine).into(),
            data,
            acl: acl.to_vec(),
            flags: how.flags(),
        };
        self.request(kind.op(), request, WatchEffect::None, mine).await
    }

    /// Deletes a znode, which must have no children. A `version` of -1 matches any version.
    pub async fn delete(&self, mine: &str, version: i32) -> Result<(), ClientError> {
        let request = Request::Delete { path: self.server_path(mine)?.into(), version };
        self.request(OpCode::Delete, request, WatchEffect::None, mine).await.map(drop)
    }

    /// Returns the stat of a znode, or `None` if it does not exist. If `watch` is true, the watch is set in
    /// both cases.
    pub async fn exists(&self, mine: &str, watch: bool) -> Result<Option<Stat>, ClientError> {
        let path = self.server_path(mine)?;
        let effect = if watch { WatchEffect::Exists(path.clone()) } else { WatchEffect::None };
        match self.request(OpCode::Exists, Request::Exists { path: path.into(), watch }, effect, mine).await {
            Ok(body) => Ok(Some(reply::stat(&body)?)),
            Err(ClientError::Refused { code: Code::NoNode, .. }) => Ok(None),
            Err(e) => Err(e),
        }
    }

    /// Returns the data and stat of a znode, and optionally sets a data watch.
    pub async fn get(&self, mine: &str, watch: bool) -> Result<DataAndStat, ClientError> {
        let path = self.server_path(mine)?;
        let effect = if watch { WatchEffect::Data(path.clone()) } else { WatchEffect::None };
        let request = Request::GetData { path: path.into(), watch };
        reply::data(&self.request(OpCode::GetData, request, effect, mine).await?)
    }

    /// Sets the data of a znode and returns its new stat. A `version` of -1 matches any version.
    pub async fn set(&self, mine: &str, data: Option<&[u8]>, version: i32) -> Result<Stat, ClientError> {
        let request = Request::SetData { path: self.server_path(mine)?.into(), data, version };
        let body = self.request(OpCode::SetData, request, WatchEffect::None, mine).await?;
        reply::stat(&body)
    }

    /// Returns the names of a znode's children, in the order in which the server sent them.
    pub async fn children(&self, mine: &str, watch: bool) -> Result<Vec<String>, ClientError> {
        let body = self.send_get_children(mine, watch, false).await?;
        reply::strings(&body)
    }

    /// Returns the names of a znode's children and the znode's stat.
    pub async fn children2(&self, mine: &str, watch: bool) -> Result<(Vec<String>, Stat), ClientError> {
        let body = self.send_get_children(mine, watch, true).await?;
        reply::strings_and_stat(&body)
    }

    async fn send_get_children(
        &self,
        mine: &str,
        watch: bool,
        with_stat: bool,
    ) -> Result<Bytes, ClientError> {
        let path = self.server_path(mine)?;
        let effect = if watch { WatchEffect::Child(path.clone()) } else { WatchEffect::None };
        let op = if with_stat { OpCode::GetChildren2 } else { OpCode::GetChildren };
        self.request(op, Request::GetChildren { path: path.into(), watch, with_stat }, effect, mine).await
    }

    /// Returns the ACL and stat of a znode.
    pub async fn get_acl(&self, mine: &str) -> Result<(Vec<Acl>, Stat), ClientError> {
        let request = Request::GetAcl { path: self.server_path(mine)?.into() };
        let body = self.request(OpCode::GetAcl, request, WatchEffect::None, mine).await?;
        reply::acl_and_stat(&body)
    }

    /// Sets the ACL of a znode and returns its new stat. `version` is the expected ACL version, and -1
    /// matches any version.
    pub async fn set_acl(&self, mine: &str, acl: &[Acl], version: i32) -> Result<Stat, ClientError> {
        let request = Request::SetAcl { path: self.server_path(mine)?.into(), acl: acl.to_vec(), version };
        let body = self.request(OpCode::SetAcl, request, WatchEffect::None, mine).await?;
        reply::stat(&body)
    }

    /// Waits until the server has caught up with the leader.
    pub async fn sync(&self, mine: &str) -> Result<(), ClientError> {
        let request = Request::Sync { path: self.server_path(mine)?.into() };
        self.request(OpCode::Sync, request, WatchEffect::None, mine).await.map(drop)
    }

    /// Returns the paths of this session's ephemeral znodes that start with `prefix`.
    pub async fn ephemerals(&self, prefix: &str) -> Result<Vec<String>, ClientError> {
        let request = Request::GetEphemerals { prefix: self.server_path(prefix)?.into() };
        let body = self.request(OpCode::GetEphemerals, request, WatchEffect::None, prefix).await?;
        let theirs = reply::strings(&body)?;
        Ok(theirs.iter().map(|p| self.client_path(p)).collect())
    }

    /// Returns the number of descendants of a znode.
    pub async fn all_children_number(&self, mine: &str) -> Result<i32, ClientError> {
        let request = Request::GetAllChildrenNumber { path: self.server_path(mine)?.into() };
        let body = self.request(OpCode::GetAllChildrenNumber, request, WatchEffect::None, mine).await?;
        reply::number(&body)
    }

    /// Returns the scheme and user of each identity that this connection has authenticated as.
    pub async fn who_am_i(&self) -> Result<Vec<(String, String)>, ClientError> {
        let body = self.request(OpCode::WhoAmI, Request::WhoAmI, WatchEffect::None, "").await?;
        reply::identities(&body)
    }

    /// Sets a persistent watch.
    pub async fn add_watch(&self, mine: &str, mode: AddWatchMode) -> Result<(), ClientError> {
        let path = self.server_path(mine)?;
        let effect = WatchEffect::Add(path.clone(), mode);
        self.request(OpCode::AddWatch, Request::AddWatch { path: path.into(), mode }, effect, mine)
            .await
            .map(drop)
    }

    /// Removes the watches of this kind from a path.
    ///
    /// If `local` is true, the client removes its own record of the watches even if the server replies with
    /// an error. If the connection is lost before the reply arrives, the watches are kept.
    pub async fn remove_watches(
        &self,
        mine: &str,
        kind: WatcherType,
        local: bool,
    ) -> Result<(), ClientError> {
        let path = self.server_path(mine)?;
        let effect = WatchEffect::Remove { path: path.clone(), kind, local };
        let request = Request::RemoveWatches { path: path.into(), kind };
        self.request(OpCode::RemoveWatches, request, effect, mine).await.map(drop)
    }

    /// Changes the membership of the ensemble. Returns the text and stat of the new configuration.
    pub async fn reconfig(
        &self,
        joining: Option<&str>,
        leaving: Option<&str>,
        members: Option<&str>,
        config_id: i64,
    ) -> Result<DataAndStat, ClientError> {
        let request = Request::Reconfig {
            joining: joining.map(Into::into),
            leaving: leaving.map(Into::into),
            members: members.map(Into::into),
            config_id,
        };
        reply::data(&self.request(OpCode::Reconfig, request, WatchEffect::None, "").await?)
    }

    /// Adds an identity to the session and waits until the server has accepted or rejected it. The client
    /// sends the identity again on every later connection.
    pub async fn add_auth(&self, scheme: &str, auth: &[u8]) -> Result<(), ClientError> {
        let reply = self.offer_auth(scheme, auth).await?;
        wait_for_reply(&self.commands, reply).await.unwrap_or_else(|| Err(self.end_reason())).map(drop)
    }

    /// Like [`Client::add_auth`], but returns as soon as the identity is queued for sending.
    ///
    /// The caller does not have to wait on the returned receiver: if the server rejects the identity, the
    /// session ends with an `AuthFailed` event.
    pub async fn offer_auth(&self, scheme: &str, auth: &[u8]) -> Result<AuthReceiver, ClientError> {
        let (answer, reply) = oneshot::channel();
        let command = SessionCommand::Auth { scheme: scheme.to_owned(), auth: auth.to_vec().into(), answer };
        self.commands.send(command).await.map_err(|_| self.end_reason())?;
        Ok(reply)
    }

    /// Returns the data and stat of `/zookeeper/config`, which holds the ensemble's configuration. The chroot
    /// is not applied.
    pub async fn config(&self, watch: bool) -> Result<DataAndStat, ClientError> {
        const NODE: &str = "/zookeeper/config";
        let effect = if watch { WatchEffect::Data(NODE.to_owned()) } else { WatchEffect::None };
        let request = Request::GetData { path: NODE.into(), watch };
        reply::data(&self.request(OpCode::GetData, request, effect, NODE).await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn waiting_for_a_reply_ends_if_the_receiver_is_dropped_concurrently() {
        // The race between sending and dropping the receiver is rare, so it takes many rounds to hit it.
        for _ in 0..200_000 {
            let (queue, reader) = mpsc::channel::<oneshot::Sender<()>>(1);
            let ends = tokio::spawn(async move { drop(reader) });
            let (done, answer) = oneshot::channel();
            if queue.send(done).await.is_ok() {
                let limit = Duration::from_secs(20);
                tokio::time::timeout(limit, wait_for_reply(&queue, answer))
                    .await
                    .expect("the wait must not hang");
            }
            ends.await.expect("the task must not panic");
        }
    }
}
