//! Operator actions on a running server, shared by the console, the client port and the rescue socket.
//!
//! Each action blocks until it has completed, for at most [`ACTION_TIMEOUT_MS`]. The caller is responsible
//! for checking that the user is authorized.

use std::time::{Duration, Instant};

use crate::limits::ACTION_TIMEOUT_MS;
use crate::member::{MemberInput, TransferError};
use crate::replica::Input;
use crate::server::runtime::message::CoreMessage;
use crate::server::runtime::state::ServerState;
use crate::types::{ServerId, SessionId};

const ACTION_TIMEOUT: Duration = Duration::from_millis(ACTION_TIMEOUT_MS);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Why an operator's action was not carried out.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ActionError {
    #[error("the server has not finished starting")]
    Starting,
    #[error("the server is not serving")]
    NotServing,
    #[error("this server is not a member of an ensemble")]
    Standalone,
    #[error("there is no session {0}")]
    NoSession(SessionId),
    /// Holds the member that this one follows, if any.
    #[error(
        "{}: run the command on the leader{}",
        TransferError::NotLeader,
        .0.map_or_else(String::new, |leader| format!(", which is member {}", leader.0))
    )]
    NotLeader(Option<ServerId>),
    #[error(transparent)]
    Transfer(TransferError),
    #[error("this member stepped down, but was elected again: repeat the command")]
    ElectedAgain,
    #[error("the operation did not finish in time, and may still take effect")]
    TimedOut,
}

/// Parses a hexadecimal session id, as printed by `cons` and `dump`. The `0x` prefix is optional, and zero is
/// rejected.
pub(crate) fn parse_session(text: &str) -> Option<SessionId> {
    let id = u64::from_str_radix(text.strip_prefix("0x").unwrap_or(text), 16).ok()?;
    (id != 0).then_some(SessionId(id.cast_signed()))
}

/// Closes a session, regardless of which member its client is connected to, and waits until the session is
/// gone.
pub(crate) fn end_session(state: &ServerState, id: SessionId) -> Result<(), ActionError> {
    let serving = state.serving().ok_or(ActionError::NotServing)?;
    let lives = || serving.shared.store().sessions.contains_key(&id.0);
    if !lives() {
        return Err(ActionError::NoSession(id));
    }
    serving.core.push(CoreMessage::Input(Input::CloseSession(id)));
    wait_for(Instant::now() + ACTION_TIMEOUT, || (!lives()).then_some(()))
}

/// Transfers the leadership from this member to `to`, or to the most up-to-date voter if `to` is `None`.
/// Waits until another member is the leader, and returns its id.
pub(crate) fn transfer(state: &ServerState, to: Option<ServerId>) -> Result<ServerId, ActionError> {
    let status = state.ensemble_status().ok_or(ActionError::Standalone)?;
    let core = state.core().ok_or(ActionError::Starting)?;
    let deadline = Instant::now() + ACTION_TIMEOUT;
    let epoch = status.role().epoch;
    let outcome = status.request_transfer(|| core.push(CoreMessage::Member(MemberInput::Transfer { to })));
    let outcome = outcome.recv_timeout(ACTION_TIMEOUT).map_err(|_| ActionError::TimedOut)?;
    outcome.map_err(|error| match error {
        TransferError::NotLeader => {
            ActionError::NotLeader(status.role().leader.filter(|id| *id != status.me))
        }
        other => ActionError::Transfer(other),
    })?;

    // The outcome only says that this member is stepping down. Wait for the election that follows, because
    // the operator may stop this member as soon as the command returns.
    let leader = wait_for(deadline, || {
        let role = status.role();
        // Until it has stepped down, this member still appears as the leader. It counts as a newly elected
        // leader only in a later epoch.
        let is_new = |leader: &ServerId| *leader != status.me || role.epoch > epoch;
        role.leader.filter(|leader| is_new(leader) && status.serves())
    })?;
    if leader == status.me {
        return Err(ActionError::ElectedAgain);
    }
    Ok(leader)
}

/// Waits until this member serves under a leader that was elected after `epoch`, and returns that leader.
pub(crate) fn next_leader(state: &ServerState, epoch: u32) -> Result<ServerId, ActionError> {
    let status = state.ensemble_status().ok_or(ActionError::Standalone)?;
    wait_for(Instant::now() + ACTION_TIMEOUT, || {
        let role = status.role();
        role.leader.filter(|_| role.epoch > epoch && status.serves())
    })
}

fn wait_for<T>(deadline: Instant, poll: impl Fn() -> Option<T>) -> Result<T, ActionError> {
    loop {
        if let Some(value) = poll() {
            return Ok(value);
        }
        if Instant::now() > deadline {
            return Err(ActionError::TimedOut);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}
