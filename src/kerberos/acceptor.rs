//! Accepting Kerberos: the keys of one service in a keytab, one exchange of tokens (RFC 4752).
//!
//! # Invariants
//!
//! * Accepting a ticket needs only the keytab: no KDC, name server or environment variable.
//! * A key of another service in the keytab opens nothing. Names may share a key, as those of a machine in Active
//!   Directory do (`HOST$`, `host/zk1`, `zookeeper/zk1`): what it opens is for us.
//! * The client's name is judged right after its ticket, before the last reply, so that it learns of a refusal.
//! * Who it is says the ticket; the authorization id that a client asks for is ignored.
//! * No security layer is offered, so none can be chosen; encryption is TLS's task.
//! * The replay cache is on, and is a file of this server alone.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use libgssapi::context::{CtxFlags, CtxInfo, SecurityContext, ServerCtx};
use tracing::info;

use super::acceptor_credentials::Credentials;
use super::auth_error::AuthError;
use super::errors::{Case, KerberosError, wrong_service};
use super::keytab::Keytab;
use super::names;
use super::server::{Meters, Names};
use super::skew::{self, Opened};
use super::store::KeytabFile;
use super::token::{self, ApReq};
use super::unwrap::unwrap;
use crate::auth::reason::Reason;
use crate::auth::sasl::{Login, Mechanism, Refusal};
use crate::limits::QUOTED_INPUT;
use crate::os::clock;

/// The only security layer on offer, none, with no room for wrapped messages.
const OFFER: [u8; 4] = [1, 0, 0, 0];
/// That layer.
const NO_LAYER: u8 = 1;

/// What accepting needs to know.
#[derive(Clone, PartialEq, Eq)]
pub struct GssapiConfig {
    /// The keytab file.
    pub keytab: PathBuf,
    /// The configured principal: `zookeeper/host@REALM`, `zookeeper/host`, `zookeeper@REALM`, or the service's name
    /// alone. Its first component is the service; keys of any host of it are accepted for.
    pub principal: String,
    /// File of the replay cache, in a directory that only this server writes; without, the library's own.
    pub replay_cache: Option<PathBuf>,
}

impl fmt::Debug for GssapiConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} from {}", self.principal, self.keytab.display())
    }
}

/// Accepts Kerberos logins for one service; shared by all connections.
pub(super) struct Acceptor {
    creds: Credentials,
    keytab: KeytabFile,
    service: String,
    names: Names,
    meters: Arc<dyn Meters>,
}

impl Acceptor {
    /// Opens the keytab and makes sure that it serves.
    pub fn open(
        config: &GssapiConfig,
        names: Names,
        meters: Arc<dyn Meters>,
    ) -> Result<Acceptor, KerberosError> {
        let keytab = KeytabFile::open(&config.keytab)?;
        let held = keytab.now().map_err(|why| KerberosError::config(why, "put a good keytab there"))?;
        let service = service(&held, config)?;
        let creds = Credentials::acquire(config, &service, &held)?;
        Ok(Acceptor { creds, keytab, service, names, meters })
    }

    /// What the keytab holds for the service now, for people: names and key numbers.
    pub fn look(&self) -> Result<String, String> {
        let keytab = self.keytab.now()?;
        let mut keys: Vec<String> =
            keytab.of_service(&self.service).map(|e| format!("{} kvno {}", e.principal(), e.kvno)).collect();
        keys.dedup();
        match keys.is_empty() {
            true => Err(format!(
                "the keytab has no key of {} any more; nobody can log in by Kerberos",
                self.service
            )),
            false => Ok(keys.join(", ")),
        }
    }
}

/// The service that the configured principal is of, spelled as in the keytab, which must have a key of it.
fn service(keytab: &Keytab, config: &GssapiConfig) -> Result<String, KerberosError> {
    let (path, principal) = (config.keytab.display(), &config.principal);
    let of_service = || {
        let alone = !principal.contains(['/', '@']);
        keytab.entries.iter().find(|e| alone && e.primary().eq_ignore_ascii_case(principal))
    };
    let exact = keytab.of_service(principal).next();
    if let Some(entry) = exact.or_else(|| keytab.named(principal)).or_else(of_service) {
        return Ok(entry.primary().to_owned());
    }
    let held = keytab.principals().join(", ");
    let held = if held.is_empty() { "no key at all" } else { &held };
    let what = format!("the keytab {path} has no key of {principal}; it has {held}");
    Err(KerberosError::config(what, "export that principal into it, or correct the principal"))
}

/// How far an exchange is.
enum State {
    /// Nothing came yet.
    Start,
    /// The AP-REP was sent; the client answers with nothing.
    Offer(Login),
    /// The layers were offered; the client chooses.
    Choice(Login),
    Over,
}

/// What one token led to.
#[derive(Debug)]
pub(super) enum Next {
    /// This token is sent.
    Reply(Vec<u8>),
    /// The client is logged in; nothing more is sent.
    Done(Login),
}

/// One login.
pub(super) struct Exchange {
    acceptor: Arc<Acceptor>,
    /// From the ticket on, which says with which keys it is to be opened.
    context: Option<ServerCtx>,
    state: State,
}

impl Exchange {
    /// Before the first token.
    pub fn new(acceptor: Arc<Acceptor>) -> Exchange {
        Exchange { acceptor, context: None, state: State::Start }
    }

    /// Takes a token. After an error the exchange is over.
    pub fn step(&mut self, token: &[u8]) -> Result<Next, AuthError> {
        match std::mem::replace(&mut self.state, State::Over) {
            State::Start => self.ticket(token),
            State::Offer(login) if token.is_empty() => self.offer(login),
            State::Offer(login) => Err(sequence("an answer to the AP-REP that is not empty", login)),
            State::Choice(login) => self.choice(token, login),
            State::Over => Err(Refusal::new(Reason::SaslSequence, "a token behind the last one").into()),
        }
    }

    /// The AP-REQ: everything about the client is decided here.
    fn ticket(&mut self, token: &[u8]) -> Result<Next, AuthError> {
        let request = token::ap_req(token).map_err(|what| Refusal::new(Reason::KrbBadToken, what))?;
        let (login, reply) = self.open(&request, token)?;
        match reply {
            Some(reply) => {
                self.state = State::Offer(login);
                Ok(Next::Reply(reply))
            }
            // Without mutual authentication there is nothing to wait for.
            None => self.offer(login),
        }
    }

    /// Opens the ticket of `request`, which came in `token`; who it is, and the token that proves who we are.
    pub(super) fn open(
        &mut self,
        request: &ApReq<'_>,
        token: &[u8],
    ) -> Result<(Login, Option<Vec<u8>>), AuthError> {
        let Acceptor { creds, service, .. } = &*self.acceptor;
        let keytab = self.acceptor.keytab.now();
        let held = keytab.as_deref().ok();
        let context = self.context.insert(ServerCtx::new(Some(creds.of(service, &request.service, held))));
        let accepted = context.step(token, None);
        let opened = held.and_then(|keytab| skew::open(request, keytab, service));
        let reply = accepted.map_err(|error| {
            let keytab = keytab.as_deref().map_err(String::as_str);
            let now_ms = clock::wall_ms();
            Case { error, request, keytab, opened: opened.as_ref(), service, now_ms }.explain()
        })?;
        // A ticket of the client's that it handed over is of no use here.
        drop(context.take_delegated_cred());
        if !context.is_complete() {
            return Err(Refusal::new(Reason::KrbBadToken, "a third message is asked for (DCE style)").into());
        }
        let info = context.info().map_err(|e| Refusal::new(Reason::KrbOther, e.to_string()))?;
        let client = opened.as_ref().map(|opened| opened.client.as_str());
        creds.refuse_replay(request.authenticator.cipher, client)?;
        let login = self.judge(&info, request, opened.as_ref())?;
        Ok((login, reply.filter(|reply| !reply.is_empty()).map(|reply| reply.to_vec())))
    }

    /// Who it is, for which of our names, and which id that gives.
    fn judge(
        &self,
        info: &CtxInfo,
        request: &ApReq<'_>,
        opened: Option<&Opened>,
    ) -> Result<Login, AuthError> {
        let shown = |name: &libgssapi::name::Name| name.display_name().map(|text| text.to_vec());
        let client = shown(&info.source_name).map_err(|e| Refusal::new(Reason::KrbOther, e.to_string()))?;
        let service = shown(&info.target_name).map_err(|e| Refusal::new(Reason::KrbOther, e.to_string()))?;
        let service = names::text(&service);
        let client = names::identity(&client)?;
        if info.flags.contains(CtxFlags::GSS_C_ANON_FLAG) {
            return Err(Refusal::new(Reason::NameShape, "an anonymous login").of(client).into());
        }
        if names::primary(&service) != self.acceptor.service {
            return Err(wrong_service(&service, &self.acceptor.service).of(client).into());
        }
        let id = (self.acceptor.names)(Mechanism::Gssapi, client)?;
        let now_ms = clock::wall_ms();
        if let Some(stamped) = opened.and_then(|o| o.stamped_ms) {
            self.acceptor.meters.skew_ms(stamped - now_ms);
        }
        if let Some(kvno) = opened.map(|o| o.kvno) {
            self.acceptor.meters.key(&service, kvno, request.ticket.enctype);
        }
        let left = i64::try_from(info.lifetime.as_secs()).unwrap_or(i64::MAX);
        let ends = opened.map_or_else(|| (now_ms / 1000).saturating_add(left), |o| o.ends);
        Ok(Login {
            mechanism: Mechanism::Gssapi,
            principal: client.to_owned(),
            id,
            service: Some(service),
            ends: Some(ends),
        })
    }

    /// Offers the layers, signed and not encrypted.
    fn offer(&mut self, login: Login) -> Result<Next, AuthError> {
        let Some(context) = &mut self.context else {
            return Err(sequence("an offer without a ticket", login));
        };
        let offer = context.wrap(false, &OFFER);
        let offer = offer.map_err(|e| Refusal::new(Reason::KrbOther, e.to_string()).of(&login.principal))?;
        self.state = State::Choice(login);
        Ok(Next::Reply(offer.to_vec()))
    }

    /// The client's choice: one byte of layer, three of buffer size, and the id that it asks for.
    fn choice(&mut self, token: &[u8], login: Login) -> Result<Next, AuthError> {
        let refuse = |reason, detail: String| Err(Refusal::new(reason, detail).of(&login.principal).into());
        let plain = match self.context.as_mut().map(|context| unwrap(context, token)) {
            Some(Ok(plain)) => plain,
            Some(Err(error)) => return refuse(Reason::KrbBadToken, format!("the last token: {error}")),
            None => return refuse(Reason::SaslSequence, "a choice without a ticket".to_owned()),
        };
        let Some(([layer, _, _, _], authzid)) = plain.split_first_chunk::<4>() else {
            return refuse(Reason::KrbBadToken, format!("the last token holds {} bytes", plain.len()));
        };
        if *layer != NO_LAYER {
            return refuse(Reason::SaslLayer, format!("layer {layer} of which only {NO_LAYER} is offered"));
        }
        note_asked(&String::from_utf8_lossy(authzid), &login);
        Ok(Next::Done(login))
    }
}

/// A client may ask to be called otherwise: by a short name, in another case, as it was before its KDC made the name
/// canonical. As in ZooKeeper the ticket alone says who it is.
fn note_asked(asked: &str, login: &Login) {
    if asked.is_empty() || asked == login.principal || asked == login.id {
        return;
    }
    let asked: String = asked.chars().take(QUOTED_INPUT).collect();
    let (principal, id) = (&login.principal, &login.id);
    info!(principal, id, ?asked, "a client asks for another id than its ticket gives: the ticket decides");
}

fn sequence(what: &str, login: Login) -> AuthError {
    Refusal::new(Reason::SaslSequence, what).of(login.principal).into()
}
