//! Adapts the client and server sides of DIGEST-MD5 to rsasl's mechanism interface.
//!
//! Nonces come from the operating system's random number generator, and the exchange fails if that is
//! unavailable. Failures are reported as [`Refused`] or [`Broken`].

use super::{
    ClientStep, DigestClient, DigestConfig, DigestCredentials, DigestServer, DigestServerStep, NONCE_BYTES,
};
use crate::auth::reason::Reason;
use crate::auth::sasl::AuthRefusal;
use crate::kerberos::auth_error::{Broken, Refused};
use crate::kerberos::sasl_adapter::{MechanismSide, start};
use rsasl::mechanism::{EmptyProvider, MechanismData, ThisProvider};
use rsasl::prelude::{Mechanism, Mechname, MessageSent, SessionError, State};
use rsasl::property::{AuthId, SizedProperty};
use rsasl::registry::{Matches, Named, Side};
use std::io::Write;
use std::sync::Arc;

/// The rsasl property through which the server side obtains the configured users.
pub(crate) struct DigestUsers;

impl SizedProperty<'_> for DigestUsers {
    type Value = Arc<DigestConfig>;
    const DESCRIPTION: &'static str = "users of DIGEST-MD5";
}

/// The rsasl property through which the client side obtains its user name and password.
pub(crate) struct DigestLogin;

impl SizedProperty<'_> for DigestLogin {
    type Value = DigestCredentials;
    const DESCRIPTION: &'static str = "user and password of DIGEST-MD5";
}

/// The SASL name of the mechanism.
pub(crate) const NAME: &Mechname = Mechname::const_new_unchecked(b"DIGEST-MD5");

/// The mechanism, for both clients and servers. The server sends the first challenge, and reports the
/// authenticated user through rsasl's `AuthId` property.
pub(crate) static DIGEST_MD5: Mechanism = Mechanism::build(
    NAME,
    0,
    Some(|| Ok(start::<DigestClient>())),
    Some(|_| Ok(start::<DigestServer>())),
    Side::Server,
    |_| Some(Matches::<DigestMd5Name>::name()),
    |_| true,
);

/// Identifies this mechanism to rsasl's selection by name.
struct DigestMd5Name;

impl Named for DigestMd5Name {
    fn mech() -> &'static Mechanism {
        &DIGEST_MD5
    }
}

fn nonce() -> Result<[u8; NONCE_BYTES], SessionError> {
    let mut nonce = [0; NONCE_BYTES];
    getrandom::fill(&mut nonce).map_err(|e| Broken(without_random_bytes(e)))?;
    Ok(nonce)
}

fn without_random_bytes(error: getrandom::Error) -> AuthRefusal {
    let detail = format!(
        "cannot get random bytes from the operating system: {error}; allow the process to call getrandom and \
         to read /dev/urandom"
    );
    AuthRefusal::new(Reason::SaslNoRandom, detail)
}

impl MechanismSide for DigestServer {
    fn begin(session: &mut MechanismData<'_, '_>) -> Result<Self, SessionError> {
        let config = session.need_with::<DigestUsers, _, _>(&EmptyProvider, |c| Ok(c.clone()))?;
        Ok(DigestServer::new(config, nonce()?))
    }

    fn advance(
        &mut self,
        session: &mut MechanismData<'_, '_>,
        input: Option<&[u8]>,
        writer: &mut dyn Write,
    ) -> Result<State, SessionError> {
        match self.step(input).map_err(Refused)? {
            DigestServerStep::Challenge(token) => {
                writer.write_all(&token)?;
                Ok(State::Running)
            }
            DigestServerStep::Done { user, last } => {
                session.validate(&ThisProvider::<AuthId>::with(&user))?;
                writer.write_all(&last)?;
                Ok(State::Finished(MessageSent::Yes))
            }
        }
    }
}

impl MechanismSide for DigestClient {
    fn begin(session: &mut MechanismData<'_, '_>) -> Result<Self, SessionError> {
        let login = session.need_with::<DigestLogin, _, _>(&EmptyProvider, |l| Ok(l.clone()))?;
        Ok(DigestClient::new(login, nonce()?))
    }

    fn advance(
        &mut self,
        _: &mut MechanismData<'_, '_>,
        input: Option<&[u8]>,
        writer: &mut dyn Write,
    ) -> Result<State, SessionError> {
        match self.step(input).map_err(Refused)? {
            ClientStep::Send(token) => {
                writer.write_all(&token)?;
                Ok(State::Running)
            }
            ClientStep::Done => Ok(State::Finished(MessageSent::No)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lack_of_random_bytes_is_not_blamed_on_the_clients() {
        let AuthRefusal { reason, detail, .. } = without_random_bytes(getrandom::Error::UNSUPPORTED);
        assert_eq!(reason, Reason::SaslNoRandom);
        assert!(detail.contains("random bytes"), "{detail}");
    }
}
