//! A blocking wrapper around the client, for the shell and for tools that have no tokio runtime.
//!
//! The session task runs on a thread of its own, so it keeps sending pings while the caller is busy or waits
//! for input.

use super::config::ClientConfig;
use super::error::ClientError;
use super::handle::{Client, Events};
use std::future::Future;
use std::time::Duration;
use tokio::runtime::Runtime;

/// A client session together with the tokio runtime that drives it.
pub struct Blocking {
    runtime: Runtime,
    client: Client,
}

impl Blocking {
    /// Starts a session without waiting for the connection, like [`Client::start`].
    pub fn start(config: ClientConfig) -> Result<(Blocking, Events), ClientError> {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("zk-client")
            .enable_all()
            .build()
            .map_err(|e| ClientError::Config(format!("cannot start the client's thread: {e}")))?;
        let (client, events) = {
            // `Client::start` spawns the session task, so it must be called in the context of the runtime.
            let _inside = runtime.enter();
            Client::start(config)
        };
        Ok((Blocking { runtime, client }, events))
    }

    /// Starts a session and blocks until it is connected, for at most the session timeout.
    pub fn connect(config: ClientConfig) -> Result<(Blocking, Events), ClientError> {
        let limit = config.timeout;
        let (client, events) = Blocking::start(config)?;
        client.wait_connected(limit)?;
        Ok((client, events))
    }

    /// Blocks until the session is connected, for at most `limit`.
    pub fn wait_connected(&self, limit: Duration) -> Result<(), ClientError> {
        self.wait(self.client.wait_connected(limit))
    }

    /// Returns the asynchronous handle. Pass its futures to [`Blocking::wait`], as in
    /// `b.wait(b.client().get("/a", false))`.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Blocks until `future` completes, and returns its output.
    pub fn wait<F: Future>(&self, future: F) -> F::Output {
        self.runtime.block_on(future)
    }

    /// Spawns a background task on the session's runtime.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.runtime.spawn(task);
    }

    /// Closes the session and blocks until it is closed. See [`Client::close`].
    pub fn close(&self) {
        self.wait(self.client.close());
    }
}
