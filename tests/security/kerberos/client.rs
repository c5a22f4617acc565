//! The client side of SASL GSSAPI (RFC 4752) for tests. It is built on MIT Kerberos and lets a test vary each
//! choice that the protocol leaves to the client.
//!
//! Tokens can be passed directly to an [`SaslExchange`] or sent through a callback. The sent tokens are
//! returned, so that a test can replay them.

use std::time::Duration;

use libgssapi::context::{ClientCtx, CtxFlags, SecurityContext};
use libgssapi::credential::{Cred, CredUsage};
use libgssapi::name::Name;
use libgssapi::oid::{GSS_MECH_KRB5, GSS_NT_KRB5_PRINCIPAL, OidSet};
use oxkeeper::kerberos::server::SaslExchange;
use oxkeeper_core::auth::sasl::SaslStep;
use rustix::time::{ClockId, clock_gettime};

/// The choices that the client makes during authentication.
#[derive(Clone, Debug)]
pub struct LoginOptions {
    /// Service principal, with realm.
    pub service: String,
    /// Whether to request mutual authentication. C and Python clients do, and Java clients do not.
    pub mutual: bool,
    /// Whether to delegate the client's credentials to the server, as some clients do by default.
    pub delegate: bool,
    /// The security layer (one byte) and the maximum buffer size (three bytes) in the final token.
    pub choice: [u8; 4],
    /// Authorization id.
    pub authzid: String,
}

impl LoginOptions {
    /// Returns the options that a Java client uses, but with an empty authorization id.
    pub fn of(service: &str) -> LoginOptions {
        let service = service.to_owned();
        let authzid = String::new();
        LoginOptions { service, mutual: false, delegate: false, choice: [1, 0, 0, 0], authzid }
    }

    pub fn mutual(self) -> LoginOptions {
        LoginOptions { mutual: true, ..self }
    }

    pub fn delegating(self) -> LoginOptions {
        LoginOptions { delegate: true, ..self }
    }

    pub fn layer(self, layer: u8) -> LoginOptions {
        LoginOptions { choice: [layer, 0, 0xff, 0xff], ..self }
    }

    pub fn authzid(self, authzid: &str) -> LoginOptions {
        LoginOptions { authzid: authzid.to_owned(), ..self }
    }
}

/// The server's final step, the tokens that the client sent, and the CPU time that the server used.
pub struct LoginOutcome {
    pub last: SaslStep,
    pub sent: Vec<Vec<u8>>,
    pub spent: Duration,
}

/// A client that has credentials and has not sent anything yet.
pub struct Client {
    context: ClientCtx,
    options: LoginOptions,
}

impl Client {
    /// Creates a client that uses the ticket cache of this process.
    pub fn new(options: LoginOptions) -> Client {
        let mechanisms = OidSet::singleton(GSS_MECH_KRB5).expect("a set of mechanisms");
        let tickets =
            Cred::acquire(None, None, CredUsage::Initiate, Some(&mechanisms)).expect("tickets in the cache");
        let name =
            Name::new(options.service.as_bytes(), Some(GSS_NT_KRB5_PRINCIPAL)).expect("a service's name");
        let mut flags = CtxFlags::GSS_C_INTEG_FLAG | CtxFlags::GSS_C_CONF_FLAG;
        flags.set(CtxFlags::GSS_C_MUTUAL_FLAG, options.mutual);
        flags.set(CtxFlags::GSS_C_DELEG_FLAG, options.delegate);
        Client { context: ClientCtx::new(Some(tickets), name, flags, Some(GSS_MECH_KRB5)), options }
    }

    /// Returns the first token.
    pub fn first(&mut self) -> Vec<u8> {
        self.try_first().expect("a ticket for the service")
    }

    /// Returns the first token, or `None` if it cannot be created, for example because the tickets have
    /// expired.
    pub fn try_first(&mut self) -> Option<Vec<u8>> {
        self.context.step(None, None).ok().flatten().map(|token| token.to_vec())
    }

    /// Runs the complete exchange and returns the tokens that were sent. `send` delivers one token and
    /// returns the server's next token, or `None` if the exchange has ended.
    pub fn converse(mut self, send: &mut dyn FnMut(&[u8]) -> Option<Vec<u8>>) -> Vec<Vec<u8>> {
        let first = self.first();
        let mut reply = send(&first);
        let mut sent = vec![first];
        if self.options.mutual
            && let Some(token) = &reply
        {
            assert!(self.context.step(Some(token), None).expect("a good AP-REP").is_none());
            reply = send(&[]);
            sent.push(Vec::new());
        }
        let Some(offer) = reply else { return sent };
        let offer = self.context.unwrap(&offer).expect("a signed offer");
        assert_eq!(&*offer, [1, 0, 0, 0], "no layer is offered");
        let choice = [&self.options.choice[..], self.options.authzid.as_bytes()].concat();
        let choice = self.context.wrap(false, &choice).expect("a signed choice").to_vec();
        send(&choice);
        sent.push(choice);
        sent
    }

    /// Runs the complete exchange against a server in this process.
    pub fn login(self, exchange: &mut SaslExchange) -> LoginOutcome {
        let mut last = None;
        let mut spent = Duration::ZERO;
        let sent = self.converse(&mut |token| {
            let begun = cpu();
            let step = exchange.step(Some(token));
            spent += cpu().saturating_sub(begun);
            let SaslStep::Challenge(reply) = &step else {
                last = Some(step);
                return None;
            };
            Some(reply.clone())
        });
        LoginOutcome { last: last.expect("an end"), sent, spent }
    }
}

/// Returns the CPU time that this thread has used.
fn cpu() -> Duration {
    let now = clock_gettime(ClockId::ThreadCPUTime);
    Duration::new(now.tv_sec.unsigned_abs(), now.tv_nsec.unsigned_abs().try_into().unwrap_or(0))
}

/// Authenticates with the ticket cache of this process and returns the server's final step.
pub fn login(exchange: &mut SaslExchange, options: LoginOptions) -> SaslStep {
    Client::new(options).login(exchange).last
}
