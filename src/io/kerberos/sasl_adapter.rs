//! Runs one side of a SASL exchange as an rsasl mechanism.

use std::io::Write;
use std::sync::{Mutex, PoisonError};

use rsasl::mechanism::{Authentication, MechanismData};
use rsasl::prelude::{SessionError, State};

/// The state of one side of an exchange.
pub(super) trait MechanismSide: Sized + Send + 'static {
    /// Creates the state from the session's properties, which are not available before the first step.
    fn begin(session: &mut MechanismData<'_, '_>) -> Result<Self, SessionError>;

    /// Processes the peer's next token, and writes the reply.
    fn advance(
        &mut self,
        session: &mut MechanismData<'_, '_>,
        input: Option<&[u8]>,
        writer: &mut dyn Write,
    ) -> Result<State, SessionError>;
}

/// Returns a mechanism that has not made its first step.
pub(super) fn start<S: MechanismSide>() -> Box<dyn Authentication> {
    Box::new(Adapter::<S>(None))
}

/// rsasl requires a mechanism to be `Sync`, and a GSSAPI context is not. The mutex exists only to satisfy that
/// bound, and is never locked.
struct Adapter<S>(Option<Mutex<S>>);

impl<S: MechanismSide> Authentication for Adapter<S> {
    fn step(
        &mut self,
        session: &mut MechanismData<'_, '_>,
        input: Option<&[u8]>,
        writer: &mut dyn Write,
    ) -> Result<State, SessionError> {
        let side = match &mut self.0 {
            Some(side) => side,
            none => none.insert(Mutex::new(S::begin(session)?)),
        };
        side.get_mut().unwrap_or_else(PoisonError::into_inner).advance(session, input, writer)
    }
}
