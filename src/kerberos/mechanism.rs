//! Adapts the server side of GSSAPI to rsasl's mechanism interface.
//!
//! rsasl's built-in GSSAPI mechanism is not used, because it exposes neither the client's name nor the
//! authorization id, and cannot be given a keytab.
//!
//! # Invariants
//!
//! * rsasl's `validate` callback is called exactly once per successful exchange, after all checks have
//!   passed.

use std::io::Write;
use std::sync::{Arc, Mutex, PoisonError};

use rsasl::mechanism::{Authentication, EmptyProvider, MechanismData, ProviderExt, ThisProvider};
use rsasl::prelude::{Mechanism, Mechname, MessageSent, SessionError, State};
use rsasl::property::{AuthId, SizedProperty};
use rsasl::registry::Side;

use super::acceptor::{AcceptStep, Acceptor, GssapiExchange};
use crate::auth::sasl::SaslLogin;

/// The rsasl property through which the mechanism obtains the server's `Acceptor`.
pub(super) struct AcceptorProperty;

impl SizedProperty<'_> for AcceptorProperty {
    type Value = Arc<Acceptor>;
    const DESCRIPTION: &'static str = "the acceptor of the server's keytab";
}

/// The rsasl property through which the mechanism reports the authenticated client.
pub(super) struct LoginProperty;

impl SizedProperty<'_> for LoginProperty {
    type Value = SaslLogin;
    const DESCRIPTION: &'static str = "the authenticated principal and its id";
}

/// The SASL name of the mechanism.
pub(super) const NAME: &Mechname = Mechname::const_new_unchecked(b"GSSAPI");

/// The server side of the mechanism. The client side is defined separately, in `initiator::mechanism`.
/// `Side::Client` means that the client sends the first token.
pub(super) const GSSAPI: Mechanism = Mechanism::build(
    NAME,
    300,
    None,
    Some(|_| Ok(Box::<GssapiServerSide>::default())),
    Side::Client,
    |_| None,
    |_| true,
);

/// The mechanism's state. The exchange is created when the first token arrives.
///
/// rsasl requires a mechanism to be `Sync`, and a GSSAPI context is not. The mutex exists only to satisfy
/// that bound and is never locked.
#[derive(Default)]
struct GssapiServerSide(Option<Mutex<GssapiExchange>>);

impl Authentication for GssapiServerSide {
    fn step(
        &mut self,
        session: &mut MechanismData<'_, '_>,
        input: Option<&[u8]>,
        writer: &mut dyn Write,
    ) -> Result<State, SessionError> {
        let exchange = match &mut self.0 {
            Some(exchange) => exchange,
            none => {
                let acceptor = session.need_with::<AcceptorProperty, _, _>(&EmptyProvider, |acceptor| {
                    Ok(Arc::clone(acceptor))
                })?;
                none.insert(Mutex::new(GssapiExchange::new(acceptor)))
            }
        };
        let exchange = exchange.get_mut().unwrap_or_else(PoisonError::into_inner);
        match exchange.step(input.unwrap_or_default())? {
            AcceptStep::Reply(token) => {
                writer.write_all(&token)?;
                Ok(State::Running)
            }
            AcceptStep::Done(login) => {
                let who = ThisProvider::<AuthId>::with(&login.principal);
                session.validate(&who.and(ThisProvider::<LoginProperty>::with(&login)))?;
                Ok(State::Finished(MessageSent::No))
            }
        }
    }
}
