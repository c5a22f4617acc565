//! The server side of the SASL GSSAPI mechanism (RFC 4752).
//!
//! An `Acceptor` holds the keys of one service and is shared by all connections. Each authentication has its
//! own `GssapiExchange`.
//!
//! A ticket is accepted only if it is encrypted with a key of the configured service, even if the keytab
//! holds other services too. Several principals may share one key, as the names of an Active Directory
//! machine account do (`HOST$`, `host/zk1`, `zookeeper/zk1`). Any ticket that such a key decrypts counts as a
//! ticket for this service.
//!
//! # Invariants
//!
//! * Accepting a ticket needs only the keytab. It does not depend on a KDC, on DNS or on environment
//!   variables.
//! * The client's name is checked as soon as its ticket is accepted. This happens before the server's last
//!   reply, so a rejected client receives an error.
//! * The client's identity comes from the ticket alone. An authorization id that the client requests is
//!   ignored.
//! * No SASL security layer is offered. Encryption is left to TLS.
//! * Replay detection is always on, and its cache file is not shared with other servers.

use std::sync::Arc;
use std::time::Duration;

use libgssapi::context::{CtxFlags, SecurityContext, ServerCtx};
use libgssapi::error::Error;
use tracing::info;

use super::acceptor_config::{GssapiConfig, KerberosMetrics, NameMapper};
use super::acceptor_credentials::AcceptorCredentials;
use super::auth_error::AuthError;
use super::errors::{KerberosError, RejectedApReq, wrong_service};
use super::names;
use super::skew;
use super::store::KeytabFile;
use super::token::{self, ApReq, DecryptedTicket};
use super::unwrap::unwrap;
use crate::auth::reason::Reason;
use crate::auth::sasl::{AuthRefusal, Mechanism, SaslLogin, ServiceKey};
use crate::limits::QUOTED_INPUT;
use crate::os::clock;

/// Why the keytab of a running server is of no use.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UnusableKeytab {
    #[error("{0}")]
    Refused(KerberosError),
    #[error("the keytab no longer has a key for {0}, so no client can authenticate with Kerberos")]
    NoKey(String),
}

/// The server's offer of security layers (RFC 4752, section 3.1): one byte that allows only "no security
/// layer", and three bytes for a maximum message size of zero.
const LAYER_OFFER: [u8; 4] = [1, 0, 0, 0];
/// The bit that means "no security layer".
const NO_LAYER: u8 = 1;

/// Accepts Kerberos tickets for one service. It is shared by all connections.
pub(super) struct Acceptor {
    creds: AcceptorCredentials,
    keytab: Arc<KeytabFile>,
    /// The service name, such as `zookeeper`, spelled as in the keytab.
    service: String,
    names: NameMapper,
    meters: Arc<dyn KerberosMetrics>,
}

impl Acceptor {
    /// Opens the keytab, checks that it has a key for the configured principal, and acquires the GSSAPI
    /// credentials.
    pub(crate) fn open(
        config: &GssapiConfig,
        names: NameMapper,
        meters: Arc<dyn KerberosMetrics>,
    ) -> Result<Acceptor, KerberosError> {
        let keytab = KeytabFile::open(&config.keytab, &config.principal)?;
        let held = keytab.current();
        let service = keytab.own_key(&held).primary().to_owned();
        let creds = AcceptorCredentials::acquire(config, &service, &held)?;
        Ok(Acceptor { creds, keytab, service, names, meters })
    }

    /// Lists the principals and key version numbers that the keytab currently holds for the service, as text
    /// for the log. Fails if the file is refused or has no key for the service.
    pub(crate) fn describe_keys(&self) -> Result<String, UnusableKeytab> {
        let keytab = self.keytab.refresh().map_err(UnusableKeytab::Refused)?;
        let mut keys: Vec<String> =
            keytab.of_service(&self.service).map(|e| format!("{} kvno {}", e.principal(), e.kvno)).collect();
        keys.dedup();
        match keys.is_empty() {
            true => Err(UnusableKeytab::NoKey(self.service.clone())),
            false => Ok(keys.join(", ")),
        }
    }

    /// Returns whether new authentications fail because the replay cache has no room for them.
    pub(super) fn has_full_replay_cache(&self) -> bool {
        self.creds.has_full_replay_cache()
    }
}

/// The progress of a GSSAPI exchange.
enum AcceptState {
    /// Waiting for the client's AP-REQ.
    Start,
    /// The server has sent the AP-REP and expects an empty token in response.
    AwaitingEmptyToken(SaslLogin),
    /// The server has offered its security layers and expects the client's choice.
    AwaitingLayerChoice(SaslLogin),
    Finished,
}

/// What the library has established about an accepted ticket.
struct AcceptedTicket {
    client: Vec<u8>,
    service: String,
    flags: CtxFlags,
    lifetime: Duration,
}

impl AcceptedTicket {
    /// Each name that the library reports costs three library contexts, and each context looks at krb5.conf. It is
    /// therefore not asked for a `service` that is already known.
    fn inquire(context: &ServerCtx, service: Option<&str>) -> Result<AcceptedTicket, Error> {
        let service = match service {
            Some(known) => known.to_owned(),
            None => names::text(&context.target_name()?.display_name()?),
        };
        let client = context.source_name()?.display_name()?.to_vec();
        Ok(AcceptedTicket { client, service, flags: context.flags()?, lifetime: context.lifetime()? })
    }
}

/// The result of processing one token from the client.
#[derive(Debug)]
pub(super) enum AcceptStep {
    /// Send this token to the client and wait for its next one.
    Reply(Vec<u8>),
    /// The client is authenticated. There is no further token to send.
    Done(SaslLogin),
}

/// One GSSAPI authentication of one client.
pub(super) struct GssapiExchange {
    acceptor: Arc<Acceptor>,
    /// Created when the AP-REQ arrives, because the service name in the ticket determines which credential
    /// the context needs.
    context: Option<ServerCtx>,
    state: AcceptState,
}

impl GssapiExchange {
    /// Creates an exchange that expects the client's first token.
    pub(crate) fn new(acceptor: Arc<Acceptor>) -> GssapiExchange {
        GssapiExchange { acceptor, context: None, state: AcceptState::Start }
    }

    /// Processes the client's next token. After an error, every further token is rejected.
    pub(crate) fn step(&mut self, token: &[u8]) -> Result<AcceptStep, AuthError> {
        // The state stays `Finished` unless a handler succeeds and sets the next one.
        match std::mem::replace(&mut self.state, AcceptState::Finished) {
            AcceptState::Start => self.handle_ap_req(token),
            AcceptState::AwaitingEmptyToken(login) if token.is_empty() => self.offer_layers(login),
            AcceptState::AwaitingEmptyToken(login) => {
                Err(sequence_error("the client's response to the AP-REP is not empty", login))
            }
            AcceptState::AwaitingLayerChoice(login) => self.handle_layer_choice(token, login),
            AcceptState::Finished => {
                Err(AuthRefusal::new(Reason::SaslSequence, "received a token after the exchange had ended")
                    .into())
            }
        }
    }

    /// Processes the first token, the AP-REQ. The client's identity is established and checked in this step.
    fn handle_ap_req(&mut self, token: &[u8]) -> Result<AcceptStep, AuthError> {
        let request = token::ap_req(token).map_err(|what| AuthRefusal::new(Reason::KrbBadToken, what))?;
        let (login, reply) = self.accept_ticket(&request, token)?;
        match reply {
            Some(reply) => {
                self.state = AcceptState::AwaitingEmptyToken(login);
                Ok(AcceptStep::Reply(reply))
            }
            // The client did not request mutual authentication, so there is no AP-REP and the offer follows
            // at once.
            None => self.offer_layers(login),
        }
    }

    /// Passes `token` to the library for verification. `request` is the parsed form of `token`. Returns the
    /// client's identity and, if the client requested mutual authentication, the AP-REP.
    pub(super) fn accept_ticket(
        &mut self,
        request: &ApReq<'_>,
        token: &[u8],
    ) -> Result<(SaslLogin, Option<Vec<u8>>), AuthError> {
        let Acceptor { creds, service, keytab: file, .. } = &*self.acceptor;
        let in_use = creds.use_keys(&file.current());
        let keytab = in_use.keys();
        let context =
            self.context.insert(ServerCtx::new(Some(creds.for_ticket(service, &request.service, keytab))));
        let accepted = context.step(token, None);
        // The library does not expose the details of a ticket, so decrypt it here as well. The result is used
        // for error messages, metrics and the expiry time, but not to decide whether the ticket is valid.
        let opened = skew::decrypt_ap_req(request, keytab, service);
        let reply = accepted.map_err(|error| {
            if opened.is_none() {
                file.record_undecryptable_ticket();
            }
            let now_ms = clock::wall_ms();
            RejectedApReq { error, request, keytab, decrypted: opened.as_ref(), service, now_ms }.explain()
        })?;
        let issued = opened.as_ref().map_or(0, |opened| opened.begins);
        file.record_accepted_ticket(issued, |keys| skew::decrypt_ap_req(request, keys, service).is_some());
        // The server never acts on behalf of a client, so it discards any credential that the client has
        // delegated.
        drop(context.take_delegated_cred());
        if !context.is_complete() {
            return Err(AuthRefusal::new(
                Reason::KrbBadToken,
                "the client requested DCE-style authentication, which is not supported",
            )
            .into());
        }
        // If all keys are the service's own, the library cannot have accepted a ticket for another service, and the
        // name of the key's owner serves only for logs and metrics.
        let has_only_own_keys = keytab.entries.iter().all(|entry| entry.primary() == service);
        let known_service =
            opened.as_ref().filter(|_| has_only_own_keys).map(|opened| opened.service.as_str());
        let info = AcceptedTicket::inquire(context, known_service)
            .map_err(|e| AuthRefusal::new(Reason::KrbOther, e.to_string()))?;
        let client = opened.as_ref().map(|opened| opened.client.as_str());
        creds.refuse_replay(request.authenticator.cipher, client)?;
        let login = self.identify_client(info, request, opened.as_ref())?;
        Ok((login, reply.filter(|reply| !reply.is_empty()).map(|reply| reply.to_vec())))
    }

    /// Checks the client and service names of an accepted ticket, maps the client to its ACL id, and records
    /// metrics.
    fn identify_client(
        &self,
        info: AcceptedTicket,
        request: &ApReq<'_>,
        opened: Option<&DecryptedTicket>,
    ) -> Result<SaslLogin, AuthError> {
        let service = info.service;
        let client = names::validate_identity(&info.client)?;
        if info.flags.contains(CtxFlags::GSS_C_ANON_FLAG) {
            return Err(AuthRefusal::new(Reason::NameShape, "anonymous authentication is not allowed")
                .with_peer_name(client)
                .into());
        }
        // The credential may cover every key in the keytab, so the library can accept a ticket for another
        // service.
        if names::primary(&service) != self.acceptor.service {
            return Err(wrong_service(&service, &self.acceptor.service).with_peer_name(client).into());
        }
        let id = (self.acceptor.names)(Mechanism::Gssapi, client)?;
        let now_ms = clock::wall_ms();
        if let Some(stamped) = opened.and_then(|o| o.client_time_ms) {
            self.acceptor.meters.skew_ms(stamped - now_ms);
        }
        if let Some(kvno) = opened.map(|o| o.kvno) {
            self.acceptor.meters.key(&service, kvno, request.ticket.enctype);
        }
        let left = i64::try_from(info.lifetime.as_secs()).unwrap_or(i64::MAX);
        let ends = opened.map_or_else(|| (now_ms / 1000).saturating_add(left), |o| o.ends);
        Ok(SaslLogin {
            mechanism: Mechanism::Gssapi,
            principal: client.to_owned(),
            id,
            service: Some(service),
            expires_at: Some(ends),
            key: opened.map(|o| ServiceKey {
                principal: o.service.clone(),
                kvno: o.kvno,
                enctype: request.ticket.enctype,
            }),
        })
    }

    /// Returns the offer of security layers. As RFC 4752 requires, it is integrity-protected but not
    /// encrypted.
    fn offer_layers(&mut self, login: SaslLogin) -> Result<AcceptStep, AuthError> {
        let Some(context) = &mut self.context else {
            return Err(sequence_error(
                "cannot offer security layers before a ticket has been accepted",
                login,
            ));
        };
        let offer = context.wrap(false, &LAYER_OFFER);
        let offer = offer.map_err(|e| {
            AuthRefusal::new(Reason::KrbOther, e.to_string()).with_peer_name(&login.principal)
        })?;
        self.state = AcceptState::AwaitingLayerChoice(login);
        Ok(AcceptStep::Reply(offer.to_vec()))
    }

    /// Processes the client's last token. It contains the chosen layer (one byte), a maximum message size
    /// (three bytes) and an optional authorization id.
    fn handle_layer_choice(&mut self, token: &[u8], login: SaslLogin) -> Result<AcceptStep, AuthError> {
        let refuse = |reason, detail: String| {
            Err(AuthRefusal::new(reason, detail).with_peer_name(&login.principal).into())
        };
        let plain = match self.context.as_mut().map(|context| unwrap(context, token)) {
            Some(Ok(plain)) => plain,
            Some(Err(error)) => {
                return refuse(
                    Reason::KrbBadToken,
                    format!("the client's choice of a security layer cannot be unwrapped: {error}"),
                );
            }
            None => {
                return refuse(
                    Reason::SaslSequence,
                    "the client chose a security layer before sending a ticket".to_owned(),
                );
            }
        };
        let Some(([layer, _, _, _], authzid)) = plain.split_first_chunk::<4>() else {
            return refuse(
                Reason::KrbBadToken,
                format!("the client's choice of a security layer has only {} bytes", plain.len()),
            );
        };
        if *layer != NO_LAYER {
            return refuse(
                Reason::SaslLayer,
                format!("the client chose security layer {layer}, but only {NO_LAYER} (none) is offered"),
            );
        }
        log_ignored_authzid(&String::from_utf8_lossy(authzid), &login);
        Ok(AcceptStep::Done(login))
    }
}

/// Logs an authorization id that differs from the client's identity.
///
/// A client may send its short name, a name in different case, or the name that it gave to the KDC, before
/// canonicalization. This is not an error. As in ZooKeeper, only the ticket determines the identity.
fn log_ignored_authzid(asked: &str, login: &SaslLogin) {
    if asked.is_empty() || asked == login.principal || asked == login.id {
        return;
    }
    let asked: String = asked.chars().take(QUOTED_INPUT).collect();
    let principal = &login.principal;
    let id = &login.id;
    info!(
        principal,
        id,
        ?asked,
        "a client requested an authorization id that differs from its ticket; using the identity in the \
         ticket"
    );
}

fn sequence_error(what: &str, login: SaslLogin) -> AuthError {
    AuthRefusal::new(Reason::SaslSequence, what).with_peer_name(login.principal).into()
}
