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
use std::sync::Arc;

use rsasl::mechanism::{EmptyProvider, MechanismData, ProviderExt, ThisProvider};
use rsasl::prelude::{Mechanism, Mechname, MessageSent, SessionError, State};
use rsasl::property::{AuthId, SizedProperty};
use rsasl::registry::Side;

use super::acceptor::{AcceptStep, Acceptor, GssapiExchange};
use super::sasl_adapter::{MechanismSide, start};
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
    Some(|_| Ok(start::<GssapiExchange>())),
    Side::Client,
    |_| None,
    |_| true,
);

impl MechanismSide for GssapiExchange {
    fn begin(session: &mut MechanismData<'_, '_>) -> Result<Self, SessionError> {
        let acceptor = session.need_with::<AcceptorProperty, _, _>(&EmptyProvider, |a| Ok(Arc::clone(a)))?;
        Ok(GssapiExchange::new(acceptor))
    }

    fn advance(
        &mut self,
        session: &mut MechanismData<'_, '_>,
        input: Option<&[u8]>,
        writer: &mut dyn Write,
    ) -> Result<State, SessionError> {
        match self.step(input.unwrap_or_default())? {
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
