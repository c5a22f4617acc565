//! The main loop of the session task, which connects, reconnects with backoff, and finally ends the session.
//!
//! # Invariants
//!
//! * Every request completes exactly once, either with its reply or with an error. A request is never sent a
//!   second time, because it may already have taken effect.
//! * On every new connection, the identities and watches are sent before any request.
//! * Once the session has ended, every later request fails immediately with the reason why it ended.

use super::config::Queueing;
use super::connect_string::HostPort;
use super::error::ClientError;
use super::event::KeeperState;
use super::handshake::{self, Established};
use super::online::{self, ClientConnection};
use super::session::{
    ConnectionEnd, Control, Identity, SessionCommand, SessionState, SessionTask, random_below,
};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Initial backoff before the client reconnects, in milliseconds. It doubles up to
/// [`CLIENT_RECONNECT_MAX_MS`].
const CLIENT_RECONNECT_MIN_MS: u64 = 20;

/// Maximum backoff before the client reconnects, in milliseconds.
const CLIENT_RECONNECT_MAX_MS: u64 = 1000;

impl SessionTask {
    /// Runs the session until it is closed, expires or fails.
    pub(crate) async fn run(mut self) {
        let why = loop {
            let ending = match self.try_connect().await {
                Ok(mut online) => {
                    self.failures = 0;
                    let mut ending = online::serve(&mut self, &mut online).await;
                    if self.closing.is_some() {
                        // The application is closing the session, so do not reconnect, however the connection
                        // ended.
                        ending = ConnectionEnd::SessionEnded(ClientError::Closed);
                    }
                    self.last_heard = online.last_heard;
                    // Fail the queued requests before those in flight, so that a retry waits for the next connection.
                    self.give_up_queued(&ending);
                    online.fail_pending(&request_error(&ending));
                    if matches!(ending, ConnectionEnd::Lost(_)) {
                        self.report_state(KeeperState::Disconnected);
                    }
                    ending
                }
                Err(ending) => {
                    *self.last_error.lock() = Some(connect_failure(&ending));
                    self.give_up_queued(&ending);
                    ending
                }
            };
            if let ConnectionEnd::SessionEnded(why) = ending {
                break why;
            }
            self.state.send_replace(SessionState::Connecting);
            if self.is_presumed_expired() {
                break ClientError::SessionExpired;
            }
            if let Err(why) = self.back_off().await {
                break why;
            }
        };
        self.finish(why);
    }

    /// Connects to the next server, and opens or resumes the session there.
    async fn try_connect(&mut self) -> Result<ClientConnection, ConnectionEnd> {
        let server = self.pick_server();
        // Divide the session timeout among the servers, so that an unresponsive server leaves time to try all
        // the others.
        let share = u32::try_from(self.servers.len()).unwrap_or(1).max(1);
        let limit = (self.session_timeout / share).max(Duration::from_millis(CLIENT_RECONNECT_MIN_MS));
        let request = handshake::connect_request(&self.config, self.credentials, self.last_zxid);
        let work = timeout(limit, handshake::establish(&self.config, &server, request));
        let established = tokio::select! {
            done = work => done.unwrap_or_else(|_| {
                Err(ClientError::ConnectionLost(format!("{server} did not answer within {} ms", limit.as_millis())))
            }),
            order = self.control.recv() => return Err(self.on_control_while_disconnected(order)),
        };
        match established {
            Ok(est) => Ok(self.on_established(est, server)),
            // Another server would give the same answer, so these errors end the session.
            Err(e @ (ClientError::SessionExpired | ClientError::AuthFailed(_))) => {
                Err(ConnectionEnd::SessionEnded(e))
            }
            Err(e) => Err(ConnectionEnd::Lost(e)),
        }
    }

    /// Stores the result of a successful handshake, reports the new state, and sets up the connection.
    fn on_established(&mut self, est: Established, server: HostPort) -> ClientConnection {
        self.credentials = Some(est.credentials);
        self.session_timeout = est.timeout;
        self.state.send_replace(SessionState::Connected {
            credentials: est.credentials,
            timeout: est.timeout,
            read_only: est.read_only,
            server: server.clone(),
        });
        let connected =
            if est.read_only { KeeperState::ConnectedReadOnly } else { KeeperState::SyncConnected };
        self.report_state(connected);
        if est.sasl {
            self.report_state(KeeperState::SaslAuthenticated);
            // `SaslAuthenticated` is a single event, not a lasting state. Later watch events must carry
            // `SyncConnected` or `ConnectedReadOnly`.
            self.keeper_state = connected;
        }
        ClientConnection::new(self, est.stream, est.timeout, est.read_only)
    }

    /// Handles a control message that arrives while the client is not connected. `None` means that all
    /// handles have been dropped.
    fn on_control_while_disconnected(&mut self, order: Option<Control>) -> ConnectionEnd {
        match order {
            Some(Control::Close(done)) => {
                self.closing = Some(done);
                ConnectionEnd::SessionEnded(ClientError::Closed)
            }
            None => ConnectionEnd::SessionEnded(ClientError::Closed),
        }
    }

    /// Waits before the next connection attempt. The delay doubles with each consecutive failure, up to a
    /// maximum. Returns an error if the session is closed in the meantime.
    async fn back_off(&mut self) -> Result<(), ClientError> {
        let steps = self.failures.min(8);
        self.failures = self.failures.saturating_add(1);
        let ceiling = (CLIENT_RECONNECT_MIN_MS << steps).min(CLIENT_RECONNECT_MAX_MS);
        // The jitter keeps clients that lost the same server from all reconnecting at the same moment.
        let wait = Duration::from_millis(ceiling / 2 + random_below(ceiling / 2 + 1));
        tokio::select! {
            () = sleep(wait) => Ok(()),
            order = self.control.recv() => match self.on_control_while_disconnected(order) {
                ConnectionEnd::SessionEnded(why) => Err(why),
                ConnectionEnd::Lost(_) => Ok(()),
            },
        }
    }

    /// Returns whether the failure that has just occurred completes a round of the servers. `failures` does not include it yet.
    fn has_every_server_failed(&self) -> bool {
        self.failures as usize + 1 >= self.servers.len()
    }

    /// Returns whether no server has been heard from for so long (4/3 of the session timeout) that the client
    /// treats the session as expired.
    fn is_presumed_expired(&self) -> bool {
        self.credentials.is_some() && self.last_heard.elapsed() > self.session_timeout * 4 / 3
    }

    /// Fails the queued requests if no server is left to try, so that callers do not hang while none is available.
    fn give_up_queued(&mut self, ending: &ConnectionEnd) {
        let is_last_server = self.config.queueing == Queueing::OneServer || self.has_every_server_failed();
        if is_last_server && matches!(ending, ConnectionEnd::Lost(_)) {
            self.fail_queued(&request_error(ending));
        }
    }

    /// Fails all queued requests. Queued identities are kept, so that they are sent on the next connection.
    fn fail_queued(&mut self, why: &ClientError) {
        // A caller may repeat its request as soon as it has the answer.
        let queued: Vec<_> = std::iter::from_fn(|| self.commands.try_recv().ok()).collect();
        for command in queued {
            match command {
                SessionCommand::Request { answer, .. } => drop(answer.send(Err(why.clone()))),
                SessionCommand::Auth { scheme, auth, answer } => {
                    self.identities.push(Identity { scheme, auth, answer: Some(answer) });
                }
            }
        }
    }

    /// Ends the session: fails everything that is still waiting and emits the final event.
    fn finish(mut self, why: ClientError) {
        // Publish the reason before closing the queue, because a handle reads the state when it finds the
        // queue closed.
        self.state.send_replace(SessionState::Ended(why.clone()));
        self.commands.close();
        self.fail_queued(&why);
        for identity in &mut self.identities {
            if let Some(answer) = identity.answer.take() {
                let _ = answer.send(Err(why.clone()));
            }
        }
        match why {
            ClientError::SessionExpired => self.report_state(KeeperState::Expired),
            ClientError::AuthFailed(_) => self.report_state(KeeperState::AuthFailed),
            _ => self.report_state(KeeperState::Closed),
        }
        if let Some(done) = self.closing.take() {
            let _ = done.send(());
        }
    }
}

/// Describes why a connection attempt failed. No request was sent, so this omits the warning that a request
/// may have taken effect.
fn connect_failure(ending: &ConnectionEnd) -> String {
    match ending {
        ConnectionEnd::Lost(ClientError::ConnectionLost(cause)) => cause.clone(),
        ConnectionEnd::Lost(e) | ConnectionEnd::SessionEnded(e) => e.to_string(),
    }
}

/// Returns the error for the requests that were in flight or queued when the connection ended.
fn request_error(ending: &ConnectionEnd) -> ClientError {
    match ending {
        ConnectionEnd::SessionEnded(e) => e.clone(),
        ConnectionEnd::Lost(e @ ClientError::ConnectionLost(_)) => e.clone(),
        ConnectionEnd::Lost(e) => ClientError::ConnectionLost(e.to_string()),
    }
}
