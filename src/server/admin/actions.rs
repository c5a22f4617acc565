//! What operators do to a running server, from the console or the rescue socket.
//!
//! # Invariants
//!
//! * Each call blocks until it is done, for [`ACTION_PATIENCE_MS`] at most. The caller has checked the permission.

use std::time::{Duration, Instant};

use crate::limits::ACTION_PATIENCE_MS;
use crate::replica::Input;
use crate::replica::member::MemberInput;
use crate::server::clients::front::Front;
use crate::server::runtime::CoreMessage;
use crate::types::{ServerId, SessionId};

const PATIENCE: Duration = Duration::from_millis(ACTION_PATIENCE_MS);
const POLL: Duration = Duration::from_millis(5);
const LATE: &str = "it has not finished in time, and may still take effect";

/// A session as `cons` and `dump` print it.
pub fn parse_session(text: &str) -> Option<SessionId> {
    let id = u64::from_str_radix(text.strip_prefix("0x").unwrap_or(text), 16).ok()?;
    (id != 0).then_some(SessionId(id.cast_signed()))
}

/// Ends a session of the ensemble, wherever its client is connected.
pub fn end_session(front: &Front, id: SessionId) -> Result<(), String> {
    let serving = front.serving().ok_or("the server is not serving")?;
    let lives = || serving.shared.store().sessions.contains_key(&id.0);
    if !lives() {
        return Err(format!("there is no session {id}"));
    }
    serving.core.push(CoreMessage::Input(Input::CloseSession(id)));
    wait_for(Instant::now() + PATIENCE, || (!lives()).then_some(()))
}

/// Hands this member's leadership over to `to`, or to the most advanced voter, and waits until another member leads.
pub fn transfer(front: &Front, to: Option<ServerId>) -> Result<(), String> {
    let status = front.ensemble_status().ok_or("this server is no member of an ensemble")?;
    let core = front.core().ok_or("the server does not take part yet")?;
    let deadline = Instant::now() + PATIENCE;
    let epoch = status.role().epoch;
    let outcome = status.outcome();
    core.push(CoreMessage::Member(MemberInput::Transfer { to }));
    outcome.recv_timeout(PATIENCE).unwrap_or_else(|_| Err(LATE.to_owned()))?;

    // The outcome only says that this member is stepping down. An election follows, and the operator who asked may
    // stop this member as soon as we answer.
    let leader = wait_for(deadline, || {
        let role = status.role();
        let is_new = |leader: &ServerId| *leader != status.me || role.epoch > epoch;
        role.leader.filter(|leader| is_new(leader) && status.serves())
    })?;
    if leader == status.me {
        return Err("this member stepped down, but was elected again: repeat the command".to_owned());
    }
    Ok(())
}

fn wait_for<T>(deadline: Instant, poll: impl Fn() -> Option<T>) -> Result<T, String> {
    loop {
        if let Some(value) = poll() {
            return Ok(value);
        }
        if Instant::now() > deadline {
            return Err(LATE.to_owned());
        }
        std::thread::sleep(POLL);
    }
}
