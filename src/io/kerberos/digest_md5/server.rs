//! The server side of a DIGEST-MD5 exchange.
//!
//! # Invariants
//!
//! * The exchange ends after the first response, whether or not that response is correct.
//! * If the client sends an `authzid`, it must equal the user name. One user cannot act as another.

use super::directives::{self, Directives, MalformedToken};
use super::hash::{DigestInputs, NC, NoMd5, constant_time_eq};
use super::{DigestConfig, NONCE_BYTES};
use crate::auth::reason::Reason;
use crate::auth::sasl::AuthRefusal;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use std::sync::Arc;

/// The result of processing a token from the client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DigestServerStep {
    /// Send this challenge and wait for the response.
    Challenge(Vec<u8>),
    /// The client has proved that it knows the user's password.
    Done {
        /// The user name, as configured in the JAAS section.
        user: String,
        /// The final token to send to the client, `rspauth=...`. It proves that the server also knows the
        /// password.
        last: Vec<u8>,
    },
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum DigestServerState {
    Fresh,
    Challenged,
    Finished,
}

/// One DIGEST-MD5 authentication of one client.
#[derive(Debug)]
pub struct DigestServer {
    config: Arc<DigestConfig>,
    pub(super) nonce: String,
    state: DigestServerState,
}

impl DigestServer {
    /// Starts an exchange for the users in `config`. `nonce` must be random and must not be reused.
    pub fn new(config: Arc<DigestConfig>, nonce: [u8; NONCE_BYTES]) -> DigestServer {
        DigestServer { config, nonce: STANDARD.encode(nonce), state: DigestServerState::Fresh }
    }

    /// Processes the client's next token. The first token must be empty or `None`, and the second is the
    /// response to the challenge.
    ///
    /// # Errors
    ///
    /// Returns the reason why the client is refused, such as `DIGEST_REFUSED` or `DIGEST_MALFORMED`.
    pub fn step(&mut self, token: Option<&[u8]>) -> Result<DigestServerStep, AuthRefusal> {
        match std::mem::replace(&mut self.state, DigestServerState::Finished) {
            DigestServerState::Fresh if token.unwrap_or_default().is_empty() => {
                self.state = DigestServerState::Challenged;
                Ok(DigestServerStep::Challenge(self.challenge()))
            }
            DigestServerState::Fresh => {
                Err(AuthRefusal::new(Reason::SaslSequence, "the first token is not empty"))
            }
            DigestServerState::Challenged => self.handle_response(token.unwrap_or_default()),
            DigestServerState::Finished => {
                Err(AuthRefusal::new(Reason::SaslSequence, "the challenge has already been answered"))
            }
        }
    }

    /// Builds the challenge. Apart from the nonce, it is byte for byte the same as Java's. It has no `qop`
    /// directive, so the quality of protection defaults to `auth`.
    fn challenge(&self) -> Vec<u8> {
        let mut out = Vec::new();
        directives::quote(&mut out, "realm", self.config.names.host.as_bytes());
        directives::quote(&mut out, "nonce", self.nonce.as_bytes());
        directives::plain(&mut out, "charset", "utf-8");
        directives::plain(&mut out, "algorithm", "md5-sess");
        out
    }

    fn handle_response(&self, token: &[u8]) -> Result<DigestServerStep, AuthRefusal> {
        let d = Directives::parse(token).map_err(malformed)?;
        let user = decode_username(&d).map_err(malformed)?;
        self.verify_response(&d, &user)
    }

    fn verify_response(&self, d: &Directives, user: &str) -> Result<DigestServerStep, AuthRefusal> {
        let of = |refusal: AuthRefusal| refusal.with_peer_name(user);
        let said = self.digest_inputs(d).map_err(malformed).map_err(of)?;
        let response = d.required("response").map_err(malformed).map_err(of)?;
        let (hash, known) = self.config.hash(user);
        let broken = |NoMd5| {
            of(AuthRefusal::new(Reason::DigestFips, "MD5 is not available from OpenSSL in this process"))
        };
        let wanted = said.response(hash).map_err(broken)?;
        // `&` does not short-circuit, so an unknown user takes the same amount of work as a wrong password.
        let proven = constant_time_eq(&wanted, response) & known;
        if !proven {
            return Err(of(AuthRefusal::new(Reason::DigestRefused, "unknown user or wrong password")));
        }
        if said.authzid.is_some_and(|authzid| authzid != d.required("username").unwrap_or_default()) {
            return Err(of(AuthRefusal::new(Reason::SaslAuthzid, "the authzid differs from the user name")));
        }
        let mut last = Vec::new();
        let rspauth = said.rspauth(hash).map_err(broken)?;
        directives::plain(&mut last, "rspauth", &String::from_utf8_lossy(&rspauth));
        Ok(DigestServerStep::Done { user: user.to_owned(), last })
    }

    /// Checks that the response matches this server's challenge, and extracts the values that go into the
    /// digest.
    fn digest_inputs<'a>(&self, d: &'a Directives) -> Result<DigestInputs<'a>, MalformedToken> {
        let names = self.config.names;
        if d.required("realm")? != names.host.as_bytes() {
            return Err(MalformedToken("the realm differs from the challenge"));
        }
        let nonce = d.required("nonce")?;
        if !constant_time_eq(nonce, self.nonce.as_bytes()) {
            return Err(MalformedToken("the nonce differs from the challenge"));
        }
        if d.required("nc")? != NC.as_bytes() {
            return Err(MalformedToken("a nonce count other than 1"));
        }
        if d.optional("qop")?.is_some_and(|qop| qop != b"auth") {
            return Err(MalformedToken("a quality of protection other than auth"));
        }
        let uri = d.required("digest-uri")?;
        if !uri.eq_ignore_ascii_case(names.uri().as_bytes()) {
            return Err(MalformedToken("the digest-uri does not name this service"));
        }
        Ok(DigestInputs { nonce, cnonce: d.required("cnonce")?, uri, authzid: d.optional("authzid")? })
    }
}

/// Decodes the user name in a response: as UTF-8 if the response declares that charset, and as ISO 8859-1
/// otherwise.
fn decode_username(d: &Directives) -> Result<String, MalformedToken> {
    let name = d.required("username")?;
    let name: String = match d.optional("charset")? {
        None => name.iter().map(|b| char::from(*b)).collect(),
        Some(b"utf-8") => std::str::from_utf8(name)
            .map_err(|_| MalformedToken("the user name is not valid UTF-8"))?
            .to_owned(),
        Some(_) => return Err(MalformedToken("a charset other than utf-8")),
    };
    match name.chars().any(char::is_control) {
        true => Err(MalformedToken("a control character in the user's name")),
        false => Ok(name),
    }
}

fn malformed(what: MalformedToken) -> AuthRefusal {
    AuthRefusal::new(Reason::DigestMalformed, what.0)
}
