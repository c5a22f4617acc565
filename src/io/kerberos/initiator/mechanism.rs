//! The client side of the SASL GSSAPI mechanism (RFC 4752), as an rsasl mechanism.
//!
//! ```text
//! client                    server
//! AP-REQ                ->
//!                       <-  AP-REP            (mutual authentication)
//! (empty)               ->
//!                       <-  offer of layers, wrapped
//! layer "none", wrapped ->
//! ```
//!
//! The client never selects a security layer, sends no authorization id, and does not delegate its
//! credentials.
//!
//! # Invariants
//!
//! * If mutual authentication is required, the exchange does not continue unless the server has authenticated
//!   itself.

use crate::auth::reason::Reason;
use crate::auth::sasl::AuthRefusal;
use crate::kerberos::auth_error::Refused;
use crate::kerberos::sasl_adapter::{MechanismSide, start};
use crate::kerberos::unwrap::unwrap;
use libgssapi::context::{ClientCtx, CtxFlags, SecurityContext};
use libgssapi::credential::Cred;
use libgssapi::error::Error as GssError;
use libgssapi::name::Name;
use libgssapi::oid::{GSS_MECH_KRB5, GSS_NT_HOSTBASED_SERVICE, GSS_NT_KRB5_PRINCIPAL};
use rsasl::mechanism::{EmptyProvider, MechanismData};
use rsasl::prelude::{Mechanism, Mechname, MessageSent, SessionError, State};
use rsasl::property::SizedProperty;
use rsasl::registry::{Matches, Named, Side};
use std::io::Write;

/// The rsasl property through which the mechanism obtains the client's credential and the server's name.
pub(crate) struct GssLogin;

/// The value of [`GssLogin`].
#[derive(Clone, Debug)]
pub(crate) struct GssapiParameters {
    /// The credential that holds the client's tickets.
    pub credential: Cred,
    pub service: TargetName,
    /// Whether the server must also authenticate itself.
    pub mutual: bool,
}

/// The server's name, as it is passed to GSSAPI.
#[derive(Clone, Debug)]
pub(crate) enum TargetName {
    /// A full Kerberos principal.
    Principal(String),
    /// A name of the form `service@host`. libkrb5 canonicalizes the host and determines the realm.
    HostBased(String),
}

impl TargetName {
    fn text(&self) -> &str {
        match self {
            TargetName::Principal(name) | TargetName::HostBased(name) => name,
        }
    }

    fn name(&self) -> Result<Name, GssError> {
        let kind = match self {
            TargetName::Principal(_) => GSS_NT_KRB5_PRINCIPAL,
            TargetName::HostBased(_) => GSS_NT_HOSTBASED_SERVICE,
        };
        Name::new(self.text().as_bytes(), Some(kind))
    }
}

impl SizedProperty<'_> for GssLogin {
    type Value = GssapiParameters;
    const DESCRIPTION: &'static str = "credentials and service of GSSAPI";
}

/// The SASL name of the mechanism.
pub(crate) const NAME: &Mechname = Mechname::const_new_unchecked(b"GSSAPI");

/// The client side of the mechanism. The client sends the first token.
pub(crate) static GSSAPI_CLIENT: Mechanism = Mechanism::build(
    NAME,
    300,
    Some(|| Ok(start::<GssapiClientSide>())),
    None,
    Side::Client,
    |_| Some(Matches::<GssapiName>::name()),
    |_| true,
);

/// Identifies this mechanism to rsasl's selection by name.
struct GssapiName;

impl Named for GssapiName {
    fn mech() -> &'static Mechanism {
        &GSSAPI_CLIENT
    }
}

/// The bit that means "no security layer", both in the server's offer and in the client's choice (RFC 4752).
const NO_LAYER: u8 = 1;

struct GssapiClientSide {
    context: ClientCtx,
    login: GssapiParameters,
    stage: Stage,
}

/// The progress of the exchange.
enum Stage {
    Fresh,
    /// The security context is being established.
    Establishing,
    /// The context is established, and the server's offer of security layers comes next.
    AwaitingLayerOffer,
    /// The exchange has succeeded or failed.
    Finished,
}

impl MechanismSide for GssapiClientSide {
    fn begin(session: &mut MechanismData<'_, '_>) -> Result<Self, SessionError> {
        let login = session.need_with::<GssLogin, _, _>(&EmptyProvider, |l| Ok(l.clone()))?;
        Ok(GssapiClientSide { context: new_context(&login)?, login, stage: Stage::Fresh })
    }

    fn advance(
        &mut self,
        _: &mut MechanismData<'_, '_>,
        input: Option<&[u8]>,
        writer: &mut dyn Write,
    ) -> Result<State, SessionError> {
        let input = input.unwrap_or_default();
        match std::mem::replace(&mut self.stage, Stage::Finished) {
            Stage::Fresh => self.stage = self.establish(None, writer)?,
            Stage::Establishing => self.stage = self.establish(Some(input), writer)?,
            Stage::AwaitingLayerOffer => {
                writer.write_all(&choose_layer(&mut self.context, input)?)?;
                return Ok(State::Finished(MessageSent::Yes));
            }
            Stage::Finished => {
                return Err(refused(Reason::SaslSequence, "received a token after the exchange had ended"));
            }
        }
        Ok(State::Running)
    }
}

impl GssapiClientSide {
    /// Performs one step of establishing the security context, writes the resulting token, and returns the next
    /// stage.
    fn establish(&mut self, input: Option<&[u8]>, writer: &mut dyn Write) -> Result<Stage, SessionError> {
        let out = self.context.step(input, None).map_err(|e| gssapi_error(e, self.login.service.text()))?;
        writer.write_all(out.as_deref().unwrap_or_default())?;
        if !self.context.is_complete() {
            return Ok(Stage::Establishing);
        }
        // Requesting mutual authentication does not guarantee it. The flags of the established context show
        // whether it took place.
        let proven = self.context.flags().is_ok_and(|flags| flags.contains(CtxFlags::GSS_C_MUTUAL_FLAG));
        if self.login.mutual && !proven {
            return Err(refused(
                Reason::KrbOther,
                "the server did not authenticate itself, but mutual authentication is required",
            ));
        }
        Ok(Stage::AwaitingLayerOffer)
    }
}

fn new_context(login: &GssapiParameters) -> Result<ClientCtx, SessionError> {
    let target = login.service.name().map_err(|e| gssapi_error(e, login.service.text()))?;
    let mut flags = CtxFlags::GSS_C_INTEG_FLAG | CtxFlags::GSS_C_REPLAY_FLAG | CtxFlags::GSS_C_SEQUENCE_FLAG;
    if login.mutual {
        flags |= CtxFlags::GSS_C_MUTUAL_FLAG;
    }
    Ok(ClientCtx::new(Some(login.credential.clone()), target, flags, Some(GSS_MECH_KRB5)))
}

/// Checks that the server's offer allows "no security layer", and returns the wrapped token that selects it.
fn choose_layer(context: &mut ClientCtx, input: &[u8]) -> Result<Vec<u8>, SessionError> {
    let offer = unwrap(context, input)
        .map_err(|e| gssapi_error(e, "unwrapping the server's offer of security layers"))?;
    let &[layers, _, _, _] = offer.as_slice() else {
        return Err(refused(
            Reason::KrbBadToken,
            "the server's offer of security layers is not 4 bytes long",
        ));
    };
    if layers & NO_LAYER == 0 {
        let text = "the server requires a SASL security layer, which is not supported; set the server's \
             quality of protection to auth";
        return Err(refused(Reason::SaslLayer, text));
    }
    let choice = context
        .wrap(false, &[NO_LAYER, 0, 0, 0])
        .map_err(|e| gssapi_error(e, "wrapping the choice of a security layer"))?;
    Ok(choice.to_vec())
}

fn refused(reason: Reason, text: &str) -> SessionError {
    Refused(AuthRefusal::new(reason, text)).into()
}

/// Converts a GSSAPI error into a refusal. This must run on the thread that got the error, because MIT
/// Kerberos stores the error message per thread.
fn gssapi_error(error: GssError, what: &str) -> SessionError {
    let text = error.to_string();
    let reason = reason(&text);
    Refused(AuthRefusal::new(reason, format!("{what}: {text}"))).into()
}

/// Classifies a failure by the text of the library's message, because GSSAPI uses the same major status for
/// most failures.
fn reason(text: &str) -> Reason {
    for (part, reason) in [
        ("Server not found", Reason::KrbWrongService),
        ("not found in Kerberos database", Reason::KrbWrongService),
        ("Clock skew", Reason::KrbSkew),
        ("expired", Reason::KrbTicketExpired),
        ("Ticket not yet valid", Reason::KrbTicketEarly),
        ("encryption type", Reason::KrbEnctype),
    ] {
        if text.contains(part) {
            return reason;
        }
    }
    Reason::KrbOther
}
