//! Passes authentication failures through rsasl.
//!
//! A mechanism reports a failure by wrapping an [`AuthRefusal`] in rsasl's `SessionError`. The code that
//! drives the session extracts the refusal again with the functions in this module.
//!
//! # Invariants
//!
//! * An [`AuthRefusal`] raised by a mechanism reaches the caller of the session unchanged.
//! * Every other session error also becomes a refusal. No error leads to a successful authentication.

use std::error::Error;
use std::fmt;

use rsasl::mechanism::{MechanismError, MechanismErrorKind};
use rsasl::prelude::SessionError;

use crate::auth::reason::Reason;
use crate::auth::sasl::{AuthRefusal, SaslStep};

/// The peer failed authentication.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Refused(pub AuthRefusal);

/// The client could not be authenticated because of a server-side or temporary problem. The server closes the
/// connection without a reply, so that the client retries, possibly on another server, instead of giving up
/// permanently.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Broken(pub AuthRefusal);

/// A failed authentication, classified by whether the client is at fault.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum AuthError {
    /// See [`Refused`].
    Refused(AuthRefusal),
    /// See [`Broken`].
    Broken(AuthRefusal),
}

impl From<AuthRefusal> for AuthError {
    fn from(refusal: AuthRefusal) -> AuthError {
        AuthError::Refused(refusal)
    }
}

impl From<AuthError> for SessionError {
    fn from(no: AuthError) -> SessionError {
        match no {
            AuthError::Refused(refusal) => Refused(refusal).into(),
            AuthError::Broken(refusal) => Broken(refusal).into(),
        }
    }
}

macro_rules! mechanism_error {
    ($($type:ty),*) => {$(
        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}: {}", self.0.reason, self.0.detail)
            }
        }
        impl Error for $type {}
        impl MechanismError for $type {
            fn kind(&self) -> MechanismErrorKind {
                MechanismErrorKind::Outcome
            }
        }
    )*};
}
mechanism_error!(Refused, Broken);

/// Extracts the refusal from a session error. Returns `None` if the error came from rsasl rather than from a
/// mechanism.
pub(crate) fn refusal_of(error: &SessionError) -> Option<AuthRefusal> {
    downcast(error).map(|no| match no {
        AuthError::Refused(refusal) | AuthError::Broken(refusal) => refusal,
    })
}

/// Converts a session error into the step that the server takes. Errors from rsasl itself are reported as a
/// token that is out of sequence.
pub(crate) fn step_of(error: &SessionError) -> SaslStep {
    match downcast(error) {
        Some(AuthError::Refused(refusal)) => SaslStep::Refused(refusal),
        Some(AuthError::Broken(refusal)) => SaslStep::ServerError(refusal),
        None => SaslStep::Refused(AuthRefusal::new(Reason::SaslSequence, error.to_string())),
    }
}

fn downcast(error: &SessionError) -> Option<AuthError> {
    let SessionError::MechanismError(error) = error else { return None };
    let error: &(dyn Error + 'static) = error.as_ref();
    let refused = error.downcast_ref().map(|Refused(refusal)| AuthError::Refused(refusal.clone()));
    refused.or_else(|| error.downcast_ref().map(|Broken(refusal)| AuthError::Broken(refusal.clone())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_comes_out_as_it_went_in() {
        let refusal = AuthRefusal::new(Reason::KrbSkew, "412 s").with_peer_name("alice@ZK.TEST");
        let error = SessionError::from(Refused(refusal.clone()));
        assert_eq!(refusal_of(&error), Some(refusal.clone()));
        assert_eq!(step_of(&error), SaslStep::Refused(refusal.clone()));
        assert_eq!(step_of(&SessionError::from(Broken(refusal.clone()))), SaslStep::ServerError(refusal));
        let other = SessionError::InputDataRequired;
        assert_eq!(refusal_of(&other), None);
        assert!(matches!(step_of(&other), SaslStep::Refused(r) if r.reason == Reason::SaslSequence));
    }
}
