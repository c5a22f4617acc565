//! The client side of a DIGEST-MD5 exchange.
//!
//! # Invariants
//!
//! * Authentication succeeds only after the server has proved that it also knows the password.
//! * Apart from the nonces, the response is byte for byte the same as the Java client's.

use super::directives::{self, Directives, MalformedToken};
use super::hash::{DigestInputs, Ha1, NC, NoMd5, constant_time_eq};
use super::{DigestNames, NONCE_BYTES};
use crate::auth::reason::Reason;
use crate::auth::sasl::AuthRefusal;
use crate::config::settings::Secret;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// The client's user name and password, and the service that it authenticates to.
#[derive(Clone, Debug)]
pub struct DigestCredentials {
    pub user: String,
    pub password: Secret,
    /// The SASL service and host names.
    pub names: DigestNames,
}

/// The result of processing a token from the server.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ClientStep {
    /// Send this token to the server. The first token is empty.
    Send(Vec<u8>),
    /// The server has accepted the client and has proved that it knows the password. There is nothing to
    /// send.
    Done,
}

#[derive(Debug)]
enum DigestClientState {
    /// Nothing has been sent yet.
    Fresh,
    /// The empty first token has been sent.
    AwaitingChallenge,
    /// The response has been sent. `rspauth` is the proof that the server must return.
    AwaitingProof {
        rspauth: [u8; 32],
    },
    Finished,
}

/// One DIGEST-MD5 authentication to one server.
#[derive(Debug)]
pub struct DigestClient {
    login: DigestCredentials,
    pub(super) cnonce: String,
    state: DigestClientState,
}

impl DigestClient {
    /// Starts an exchange. `cnonce` must be random and must not be reused.
    pub fn new(login: DigestCredentials, cnonce: [u8; NONCE_BYTES]) -> DigestClient {
        DigestClient { login, cnonce: STANDARD.encode(cnonce), state: DigestClientState::Fresh }
    }

    /// Processes the server's next token. Pass `None` to start the exchange.
    ///
    /// # Errors
    ///
    /// Fails if the token is malformed, unsupported or out of sequence, or if the server's proof is wrong.
    pub fn step(&mut self, token: Option<&[u8]>) -> Result<ClientStep, AuthRefusal> {
        let token = token.unwrap_or_default();
        match std::mem::replace(&mut self.state, DigestClientState::Finished) {
            DigestClientState::Fresh if token.is_empty() => {
                self.state = DigestClientState::AwaitingChallenge;
                Ok(ClientStep::Send(Vec::new()))
            }
            DigestClientState::Fresh | DigestClientState::AwaitingChallenge => self.respond(token),
            DigestClientState::AwaitingProof { rspauth } => {
                let d = Directives::parse(token).map_err(malformed)?;
                let proof = d.required("rspauth").map_err(malformed)?;
                if constant_time_eq(proof, &rspauth) {
                    Ok(ClientStep::Done)
                } else {
                    Err(wrong_server_proof())
                }
            }
            DigestClientState::Finished => {
                Err(AuthRefusal::new(Reason::SaslSequence, "received a token after the exchange had ended"))
            }
        }
    }

    /// Computes the response to the server's challenge.
    fn respond(&mut self, challenge: &[u8]) -> Result<ClientStep, AuthRefusal> {
        let d = Directives::parse(challenge).map_err(malformed)?;
        let offer = DigestChallenge::from_directives(&d, self.login.names.host).map_err(malformed)?;
        let user = self.encode_username(&offer)?;
        let host = offer.realm;
        let uri = self.login.names.uri();
        let said = DigestInputs {
            nonce: offer.nonce,
            cnonce: self.cnonce.as_bytes(),
            uri: uri.as_bytes(),
            authzid: Some(&user),
        };
        let broken =
            |NoMd5| AuthRefusal::new(Reason::DigestFips, "MD5 is not available from OpenSSL in this process");
        let hash = Ha1::of(&self.login.user, &host, self.login.password.reveal()).map_err(broken)?;
        let response = said.response(&hash).map_err(broken)?;
        let rspauth = said.rspauth(&hash).map_err(broken)?;
        // The directives are in the same order as in the Java client's response.
        let mut out = Vec::new();
        if offer.utf8 {
            directives::plain(&mut out, "charset", "utf-8");
        }
        directives::quote(&mut out, "username", &user);
        directives::quote(&mut out, "realm", host.as_bytes());
        directives::quote(&mut out, "nonce", offer.nonce);
        directives::plain(&mut out, "nc", NC);
        directives::quote(&mut out, "cnonce", self.cnonce.as_bytes());
        directives::quote(&mut out, "digest-uri", uri.as_bytes());
        directives::plain(&mut out, "maxbuf", "65536");
        directives::plain(&mut out, "response", &String::from_utf8_lossy(&response));
        directives::plain(&mut out, "qop", "auth");
        directives::quote(&mut out, "authzid", &user);
        self.state = DigestClientState::AwaitingProof { rspauth };
        Ok(ClientStep::Send(out))
    }

    /// Encodes the user name as UTF-8 if the server supports that, and as ISO 8859-1 otherwise.
    fn encode_username(&self, offer: &DigestChallenge<'_>) -> Result<Vec<u8>, AuthRefusal> {
        let user = &self.login.user;
        if offer.utf8 {
            return Ok(user.as_bytes().to_vec());
        }
        let latin: Option<Vec<u8>> = user.chars().map(|c| u8::try_from(c).ok()).collect();
        latin.ok_or_else(|| {
            AuthRefusal::new(
                Reason::DigestMalformed,
                "the user name contains characters outside ISO 8859-1, which the server does not support",
            )
        })
    }
}

/// The parameters of the server's challenge.
struct DigestChallenge<'a> {
    realm: String,
    nonce: &'a [u8],
    utf8: bool,
}

impl<'a> DigestChallenge<'a> {
    fn from_directives(d: &'a Directives, host: &str) -> Result<DigestChallenge<'a>, MalformedToken> {
        if d.required("algorithm")? != b"md5-sess" {
            return Err(MalformedToken("an algorithm other than md5-sess"));
        }
        let auth = |qop: &[u8]| qop.split(|b| *b == b',').any(|one| one.trim_ascii() == b"auth");
        if d.optional("qop")?.is_some_and(|qop| !auth(qop)) {
            return Err(MalformedToken("a qop list that does not include auth"));
        }
        let utf8 = match d.optional("charset")? {
            None => false,
            Some(b"utf-8") => true,
            Some(_) => return Err(MalformedToken("a charset other than utf-8")),
        };
        let mut realms = d.all("realm");
        let realm = match (realms.next(), realms.next()) {
            (None, _) => host.to_owned(),
            (Some(realm), None) => std::str::from_utf8(realm)
                .ok()
                .filter(|realm| !realm.chars().any(char::is_control))
                .ok_or(MalformedToken("a realm that is not printable text"))?
                .to_owned(),
            _ => return Err(MalformedToken("more than one realm")),
        };
        Ok(DigestChallenge { realm, nonce: d.required("nonce")?, utf8 })
    }
}

fn malformed(what: MalformedToken) -> AuthRefusal {
    AuthRefusal::new(Reason::DigestMalformed, format!("the server's token is invalid: {}", what.0))
}

fn wrong_server_proof() -> AuthRefusal {
    AuthRefusal::new(
        Reason::DigestRefused,
        "the server failed to prove that it knows this user's password, so it is not trusted",
    )
}
