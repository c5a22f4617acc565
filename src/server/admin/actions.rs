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
const LATE: &str = "it did not end in time";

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
    let begun = Instant::now();
    while lives() {
        if begun.elapsed() > PATIENCE {
            return Err(LATE.to_owned());
        }
        std::thread::sleep(POLL);
    }
    Ok(())
}

/// Has this member hand its leadership over: to this one, or to the one that is furthest.
pub fn transfer(front: &Front, to: Option<ServerId>) -> Result<(), String> {
    let status = front.ensemble_status().ok_or("this server is no member of an ensemble")?;
    let core = front.core().ok_or("the server does not take part yet")?;
    let outcome = status.outcome();
    core.push(CoreMessage::Member(MemberInput::Transfer { to }));
    outcome.recv_timeout(PATIENCE).unwrap_or_else(|_| Err(LATE.to_owned()))
}
