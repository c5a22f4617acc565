//! The client side of SASL: authenticates this process to a server with a keytab, a ticket cache or a
//! password. The command-line tools use it, and so do members that connect to other members.
//!
//! An [`Initiator`] holds the credentials and keeps its tickets valid. A [`Conversation`] is one
//! authentication to one server. Both may block on the KDC or on DNS, so they must not be called on a thread
//! of the async runtime.
//!
//! # Invariants
//!
//! * If authentication is configured and cannot be performed, the caller gets an error. There is no silent
//!   fallback to an unauthenticated connection.
//! * Only the mechanisms in `MECHANISMS` are used, never those in rsasl's global registry.

mod credentials;
pub(crate) mod mechanism;
mod service;

pub(crate) use credentials::of_module;
pub use service::ServiceRule;

use super::digest_md5::mechanism::{DIGEST_MD5, DigestLogin, NAME as DIGEST_NAME};
use super::digest_md5::{DigestCredentials, DigestNames, forbidden_by_fips};
use super::krb5_conf::Krb5Conf;
use super::tickets::{ServiceTicket, TicketSource, Tickets, ValidTicket};
use super::{auth_error, krb5_ffi};
use crate::auth::reason::Reason;
use crate::auth::sasl::AuthRefusal;
use crate::config::Secret;
use libgssapi::credential::Cred;
use mechanism::{GSSAPI_CLIENT, GssLogin, GssapiParameters, NAME as GSSAPI_NAME, TargetName};
use rsasl::callback::{Context, Request, SessionCallback, SessionData};
use rsasl::prelude::{
    Mechanism, Mechname, MessageSent, Registry, SASLClient, SASLConfig, Session, SessionError, State,
};
use std::path::PathBuf;

/// The mechanisms that the client side supports.
static MECHANISMS: [Mechanism; 2] = [GSSAPI_CLIENT, DIGEST_MD5];

/// The credentials that a client authenticates with.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum InitiatorCredentials {
    /// A Kerberos key in a keytab.
    Keytab {
        /// The path of the keytab.
        path: PathBuf,
        /// The principal to authenticate as.
        principal: String,
    },
    /// Kerberos tickets that another program, such as `kinit`, has obtained.
    TicketCache {
        /// The name of the cache, with a prefix such as `FILE:`, `DIR:`, `KEYRING:` or `KCM:`. `None` selects
        /// the user's default cache.
        name: Option<String>,
        /// The principal that the tickets must belong to, if one is configured.
        principal: Option<String>,
    },
    /// A user name and password for DIGEST-MD5.
    Password { user: String, password: Secret },
}

/// The settings for authenticating to a server.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct InitiatorConfig {
    pub credentials: InitiatorCredentials,
    /// For Kerberos: how to derive the server's principal.
    pub service: ServiceRule,
    /// For DIGEST-MD5: the names of the service.
    pub names: DigestNames,
    /// For Kerberos: whether the server must also authenticate itself.
    pub mutual: bool,
    /// The value of `fips-mode`, if it is set explicitly.
    pub fips: Option<bool>,
}

/// Learns whether a server has accepted a ticket. If it is dropped before then, the server has not.
///
/// A server does not say why it refuses a ticket: it sends a generic error or closes the connection.
pub(crate) trait TicketOffer: Send + Sync {
    fn record_acceptance(&mut self);
}

/// Starts any number of authentications with the same credentials.
#[derive(Debug)]
pub struct Initiator {
    config: InitiatorConfig,
    /// `None` if the credentials are a password.
    tickets: Option<Tickets>,
}

impl Initiator {
    /// Creates an initiator. No file is read and no KDC is contacted until the first call to
    /// [`Initiator::begin`].
    pub fn new(outward: InitiatorConfig) -> Initiator {
        let source = match outward.credentials.clone() {
            InitiatorCredentials::Keytab { path, principal } => {
                Some(TicketSource::Keytab { path, principal })
            }
            InitiatorCredentials::TicketCache { name, principal } => {
                Some(TicketSource::Cache { name, principal })
            }
            InitiatorCredentials::Password { .. } => None,
        };
        Initiator { config: outward, tickets: source.map(Tickets::new) }
    }

    /// Starts an authentication to the server at `host`. May block on the KDC or on DNS.
    ///
    /// # Errors
    ///
    /// Fails if there are no usable credentials. The refusal gives the cause and the remedy.
    pub fn begin(&self, host: &str) -> Result<Conversation, AuthRefusal> {
        let mut ready = None;
        let (supply, name) = match (&self.tickets, &self.config.credentials) {
            (Some(tickets), _) => {
                let ready = ready.insert(tickets.ready()?);
                (ClientCallback::Gss(self.gssapi_parameters(ready, &self.config.service, host)?), GSSAPI_NAME)
            }
            (None, InitiatorCredentials::Password { user, password }) => {
                if forbidden_by_fips(self.config.fips) {
                    let text = "DIGEST-MD5 is not allowed in FIPS mode; use Kerberos instead";
                    return Err(AuthRefusal::new(Reason::DigestFips, text).with_peer_name(user));
                }
                let names = self.config.names;
                let pair = DigestCredentials { user: user.clone(), password: password.clone(), names };
                (ClientCallback::Digest(pair), DIGEST_NAME)
            }
            (None, _) => return Err(AuthRefusal::new(Reason::KrbOther, "no credentials are configured")),
        };
        let session = start_session(supply, name)?;
        Ok(Conversation { session, finished: false, offer: None, _ticket: ready })
    }

    /// Starts an authentication with a ticket that was obtained earlier. Needs neither the KDC nor DNS.
    pub(crate) fn begin_with(
        &self,
        held: ServiceTicket,
        offer: Option<Box<dyn TicketOffer>>,
    ) -> Result<Conversation, AuthRefusal> {
        Conversation::with_ticket(held, self.config.mutual, offer)
    }

    /// Returns the source of tickets, or `None` if the credentials are a password.
    pub fn tickets(&self) -> Option<&Tickets> {
        self.tickets.as_ref()
    }

    /// Acquires a GSSAPI credential for the tickets in `ready`, and determines the server's name.
    fn gssapi_parameters(
        &self,
        ready: &ValidTicket,
        rule: &ServiceRule,
        host: &str,
    ) -> Result<GssapiParameters, AuthRefusal> {
        let credential = credential_of(ready)?;
        let conf = Krb5Conf::of_process();
        let mutual = self.config.mutual;
        // With `dns_canonicalize_hostname = fallback`, leave the name to libkrb5. The library first tries the
        // host name as given, and then the canonical name if the KDC does not know that principal.
        if rule.wants_canonical() && rule.realm.is_none() && conf.canonicalizes_as_fallback() {
            let service = TargetName::HostBased(format!("{}@{host}", rule.username));
            return Ok(GssapiParameters { credential, service, mutual });
        }
        let service = TargetName::Principal(Initiator::principal_of(ready, rule, host));
        Ok(GssapiParameters { credential, service, mutual })
    }

    /// Returns the full principal of the server at `host`. May block on DNS if `rule` names no principal.
    pub(crate) fn principal_of(ready: &ValidTicket, rule: &ServiceRule, host: &str) -> String {
        let conf = Krb5Conf::of_process();
        // If the host name cannot be canonicalized, use it as given.
        let canonical = if rule.wants_canonical() { krb5_ffi::canonical_host(host).ok() } else { None };
        // The client's own realm is the last resort, if krb5.conf has no realm for the host and no default
        // realm.
        let own = ready.principal.rsplit_once('@').map_or("", |(_, realm)| realm);
        let realm_of = |host: &str| conf.realm_of(host).unwrap_or(own).to_owned();
        rule.name(host, canonical.as_deref(), realm_of)
    }
}

fn credential_of(ticket: &ValidTicket) -> Result<Cred, AuthRefusal> {
    krb5_ffi::initiator(ticket.cache())
        .map_err(|e| AuthRefusal::new(Reason::KrbOther, format!("the ticket cannot be used: {e}")))
}

fn start_session(supply: ClientCallback, mechanism: &Mechname) -> Result<Session, AuthRefusal> {
    let broken = |e: rsasl::prelude::SASLError| AuthRefusal::new(Reason::SaslNotConfigured, e.to_string());
    let registry = Registry::with_mechanisms(&MECHANISMS);
    let config = SASLConfig::builder().with_registry(registry).with_callback(supply).map_err(broken)?;
    SASLClient::new(config).start_suggested(&[mechanism]).map_err(broken)
}

/// The rsasl callback that supplies the credentials to the selected mechanism.
enum ClientCallback {
    Gss(GssapiParameters),
    Digest(DigestCredentials),
}

impl SessionCallback for ClientCallback {
    fn callback(
        &self,
        _: &SessionData,
        _: &Context<'_>,
        request: &mut Request<'_>,
    ) -> Result<(), SessionError> {
        match self {
            ClientCallback::Gss(pair) => request.satisfy::<GssLogin>(pair)?,
            ClientCallback::Digest(pair) => request.satisfy::<DigestLogin>(pair)?,
        };
        Ok(())
    }
}

/// The result of processing a token from the server.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum InitiatorStep {
    /// Send this token and wait for the server's next one.
    Send(Vec<u8>),
    /// Send this final token. The server replies with success or failure, but with no further token.
    Last(Vec<u8>),
    /// The server has authenticated itself, and there is nothing more to send.
    Done,
}

/// One authentication to one server.
pub struct Conversation {
    session: Session,
    finished: bool,
    /// `Some` until the server's first valid reply shows that the server could decrypt the ticket.
    offer: Option<Box<dyn TicketOffer>>,
    /// Keeps the ticket cache alive. Otherwise it could be destroyed during the exchange, by a renewal or by
    /// dropping the `Initiator`.
    _ticket: Option<ValidTicket>,
}

impl Conversation {
    /// Starts an authentication with `held`. `mutual` is whether the server must also authenticate itself.
    pub(crate) fn with_ticket(
        held: ServiceTicket,
        mutual: bool,
        offer: Option<Box<dyn TicketOffer>>,
    ) -> Result<Conversation, AuthRefusal> {
        let parameters = GssapiParameters {
            credential: credential_of(&held.ticket)?,
            service: TargetName::Principal(held.service),
            mutual,
        };
        let session = start_session(ClientCallback::Gss(parameters), GSSAPI_NAME)?;
        Ok(Conversation { session, finished: false, offer, _ticket: Some(held.ticket) })
    }

    /// Processes the server's next token. Pass `None` to start the exchange. May block on the KDC.
    ///
    /// # Errors
    ///
    /// Returns the reason why authentication failed. The exchange has then ended, and nothing more may be
    /// sent.
    pub fn step(&mut self, token: Option<&[u8]>) -> Result<InitiatorStep, AuthRefusal> {
        if self.finished {
            return Err(AuthRefusal::new(
                Reason::SaslSequence,
                "received a token after the exchange had ended",
            ));
        }
        let mut out = Vec::new();
        let state = self.session.step(token, &mut out);
        if let Some(mut offer) = self.offer.take_if(|_| token.is_some() && state.is_ok()) {
            offer.record_acceptance();
        }
        match state {
            Ok(State::Running) => Ok(InitiatorStep::Send(out)),
            Ok(State::Finished(sent)) => {
                self.finished = true;
                Ok(if sent == MessageSent::Yes { InitiatorStep::Last(out) } else { InitiatorStep::Done })
            }
            Err(e) => {
                self.finished = true;
                let rsasls_own = || AuthRefusal::new(Reason::SaslSequence, e.to_string());
                Err(auth_error::refusal_of(&e).unwrap_or_else(rsasls_own))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kerberos::digest_md5::CLIENTS;

    fn outward(credentials: InitiatorCredentials) -> InitiatorConfig {
        InitiatorConfig {
            credentials,
            service: ServiceRule::default(),
            names: CLIENTS,
            mutual: true,
            fips: None,
        }
    }

    #[test]
    fn a_password_answers_a_challenge() {
        let credentials =
            InitiatorCredentials::Password { user: "bob".into(), password: Secret::new("secret") };
        let initiator = Initiator::new(outward(credentials.clone()));
        let mut login = initiator.begin("localhost").unwrap();
        assert_eq!(login.step(None), Ok(InitiatorStep::Send(Vec::new())));
        let challenge = b"realm=\"zk-sasl-md5\",nonce=\"n\",charset=utf-8,algorithm=md5-sess";
        let Ok(InitiatorStep::Send(answer)) = login.step(Some(challenge)) else { panic!("no answer") };
        assert!(String::from_utf8(answer).unwrap().contains("username=\"bob\""));
        let refusal = login.step(Some(b"rspauth=no")).unwrap_err();
        assert_eq!(refusal.reason, Reason::DigestRefused);
        assert_eq!(login.step(None).unwrap_err().reason, Reason::SaslSequence);

        let fips = Initiator::new(InitiatorConfig { fips: Some(true), ..outward(credentials) });
        assert_eq!(fips.begin("localhost").err().map(|r| r.reason), Some(Reason::DigestFips));
    }

    #[test]
    fn without_tickets_there_is_no_login() {
        let credentials =
            InitiatorCredentials::TicketCache { name: Some("FILE:/nonexistent/cc".into()), principal: None };
        let refusal = Initiator::new(outward(credentials)).begin("localhost").err().unwrap();
        assert!(refusal.detail.contains("kinit"), "{refusal:?}");
    }
}
