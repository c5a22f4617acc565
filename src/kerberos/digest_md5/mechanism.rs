//! Adapts the client and server sides of DIGEST-MD5 to rsasl's mechanism interface.
//!
//! Nonces come from the operating system's random number generator, and the exchange fails if that is
//! unavailable. Failures are reported as [`Refused`] or [`Broken`].

use super::{Client, ClientStep, DigestConfig, Login, NONCE_BYTES, Server, Step};
use crate::auth::reason::Reason;
use crate::auth::sasl::Refusal;
use crate::kerberos::auth_error::{Broken, Refused};
use rsasl::mechanism::{Authentication, EmptyProvider, MechanismData, ThisProvider};
use rsasl::prelude::{Mechanism, Mechname, MessageSent, SASLError, SessionError, State};
use rsasl::property::{AuthId, SizedProperty};
use rsasl::registry::{Matches, Named, Side};
use std::io::Write;
use std::sync::Arc;

/// The rsasl property through which the server side obtains the configured users.
pub struct DigestUsers;

impl SizedProperty<'_> for DigestUsers {
    type Value = Arc<DigestConfig>;
    const DESCRIPTION: &'static str = "users of DIGEST-MD5";
}

/// The rsasl property through which the client side obtains its user name and password.
pub struct DigestLogin;

impl SizedProperty<'_> for DigestLogin {
    type Value = Login;
    const DESCRIPTION: &'static str = "user and password of DIGEST-MD5";
}

/// The SASL name of the mechanism.
pub const NAME: &Mechname = Mechname::const_new_unchecked(b"DIGEST-MD5");

/// The mechanism, for both clients and servers. The server sends the first challenge, and reports the
/// authenticated user through rsasl's `AuthId` property.
pub static DIGEST_MD5: Mechanism = Mechanism::build(
    NAME,
    0,
    Some(start_client),
    Some(|_| Ok(Box::<ServerSide>::default())),
    Side::Server,
    |_| Some(Matches::<This>::name()),
    |_| true,
);

fn start_client() -> Result<Box<dyn Authentication>, SASLError> {
    Ok(Box::<ClientSide>::default())
}

/// Identifies this mechanism to rsasl's selection by name.
struct This;

impl Named for This {
    fn mech() -> &'static Mechanism {
        &DIGEST_MD5
    }
}

fn nonce() -> Result<[u8; NONCE_BYTES], SessionError> {
    let mut nonce = [0; NONCE_BYTES];
    getrandom::fill(&mut nonce).map_err(|e| {
        Broken(Refusal::new(Reason::SaslBusy, format!("the operating system has no entropy: {e}")))
    })?;
    Ok(nonce)
}

#[derive(Default)]
struct ServerSide(Option<Server>);

impl Authentication for ServerSide {
    fn step(
        &mut self,
        session: &mut MechanismData<'_, '_>,
        input: Option<&[u8]>,
        writer: &mut dyn Write,
    ) -> Result<State, SessionError> {
        let server = match &mut self.0 {
            Some(server) => server,
            none => {
                let config = session.need_with::<DigestUsers, _, _>(&EmptyProvider, |c| Ok(c.clone()))?;
                none.insert(Server::new(config, nonce()?))
            }
        };
        match server.step(input).map_err(Refused)? {
            Step::Challenge(token) => {
                writer.write_all(&token)?;
                Ok(State::Running)
            }
            Step::Done { user, last } => {
                session.validate(&ThisProvider::<AuthId>::with(&user))?;
                writer.write_all(&last)?;
                Ok(State::Finished(MessageSent::Yes))
            }
        }
    }
}

#[derive(Default)]
struct ClientSide(Option<Client>);

impl Authentication for ClientSide {
    fn step(
        &mut self,
        session: &mut MechanismData<'_, '_>,
        input: Option<&[u8]>,
        writer: &mut dyn Write,
    ) -> Result<State, SessionError> {
        let client = match &mut self.0 {
            Some(client) => client,
            none => {
                let login = session.need_with::<DigestLogin, _, _>(&EmptyProvider, |l| Ok(l.clone()))?;
                none.insert(Client::new(login, nonce()?))
            }
        };
        match client.step(input).map_err(Refused)? {
            ClientStep::Send(token) => {
                writer.write_all(&token)?;
                Ok(State::Running)
            }
            ClientStep::Done => Ok(State::Finished(MessageSent::No)),
        }
    }
}
