//! SASL authentication for the client, using the Kerberos and DIGEST-MD5 mechanisms of the `kerberos` module.
//!
//! # Invariants
//!
//! * Each step runs on a blocking thread and never on a tokio worker, because it may wait for a KDC, a DNS
//!   resolver or a file.
//! * A failed authentication ends the session with `AuthFailed`. The client never continues unauthenticated.

use super::connect_string::HostPort;
use super::stream::{BoxFuture, SaslClient, SaslSession, SaslStep};
use crate::auth::sasl::AuthRefusal;
use crate::kerberos::initiator::{
    Conversation, Initiator, InitiatorConfig, InitiatorCredentials, InitiatorStep,
};
use std::sync::Arc;

/// Authenticates each connection of a session with Kerberos or DIGEST-MD5.
#[derive(Debug)]
pub struct ClientAuthenticator {
    initiator: Arc<Initiator>,
    password_mistake: Option<&'static str>,
}

impl ClientAuthenticator {
    /// Creates the authenticator. It reads no file and contacts no KDC until the first connection is made.
    pub fn new(outward: InitiatorConfig) -> ClientAuthenticator {
        let password_mistake = match &outward.credentials {
            InitiatorCredentials::Password { password, .. } => password.likely_mistake(),
            _ => None,
        };
        ClientAuthenticator { initiator: Arc::new(Initiator::new(outward)), password_mistake }
    }

    /// Starts an exchange with `host`. If the KDC has no principal for it, the principal of `fallback` is used.
    pub fn begin_with_fallback(&self, host: String, fallback: Option<String>) -> Box<dyn SaslSession> {
        Box::new(ClientSaslExchange(ExchangeState::NotStarted {
            initiator: self.initiator.clone(),
            host,
            fallback,
        }))
    }
}

impl SaslClient for ClientAuthenticator {
    fn begin(&self, server: &HostPort) -> Result<Box<dyn SaslSession>, String> {
        Ok(self.begin_with_fallback(server.host.clone(), None))
    }

    fn password_mistake(&self) -> Option<&'static str> {
        self.password_mistake
    }
}

/// The state of a SASL exchange.
enum ExchangeState {
    /// No token has been produced yet. The mechanism starts in the first step, because starting it may block.
    NotStarted { initiator: Arc<Initiator>, host: String, fallback: Option<String> },
    /// Tokens are being exchanged.
    InProgress(Conversation),
    /// The client has sent its last token, and expects a reply without a token as confirmation.
    AwaitingConfirmation,
    /// The exchange has succeeded or failed.
    Finished,
}

/// The SASL exchange of one connection.
struct ClientSaslExchange(ExchangeState);

impl SaslSession for ClientSaslExchange {
    fn step<'a>(&'a mut self, challenge: Option<&'a [u8]>) -> BoxFuture<'a, Result<SaslStep, String>> {
        let challenge = challenge.map(<[u8]>::to_vec);
        // The state moves to the blocking thread. If the step fails or is canceled, the exchange stays in
        // `Finished`.
        let state = std::mem::replace(&mut self.0, ExchangeState::Finished);
        Box::pin(async move {
            let done = tokio::task::spawn_blocking(move || advance(state, challenge.as_deref())).await;
            match done {
                Ok(Ok((state, step))) => {
                    self.0 = state;
                    Ok(step)
                }
                Ok(Err(refusal)) => Err(format!("{}: {}", refusal.reason, refusal.detail)),
                Err(e) => Err(format!("the authentication task ended unexpectedly: {e}")),
            }
        })
    }
}

/// Processes the server's challenge, and returns the next state and the next action. This function may block.
fn advance(state: ExchangeState, challenge: Option<&[u8]>) -> Result<(ExchangeState, SaslStep), AuthRefusal> {
    use crate::auth::reason::Reason::{KrbWrongService, SaslSequence};
    let mut conversation = match state {
        ExchangeState::NotStarted { initiator, host, fallback } => {
            let start = |host: &str| advance(ExchangeState::InProgress(initiator.begin(host)?), challenge);
            return start(&host).or_else(|refusal| match fallback {
                Some(other) if refusal.reason == KrbWrongService => start(&other).or(Err(refusal)),
                _ => Err(refusal),
            });
        }
        ExchangeState::InProgress(conversation) => conversation,
        ExchangeState::AwaitingConfirmation if challenge.unwrap_or_default().is_empty() => {
            return Ok((ExchangeState::Finished, SaslStep::Done));
        }
        ExchangeState::AwaitingConfirmation | ExchangeState::Finished => {
            return Err(AuthRefusal::new(
                SaslSequence,
                "the server sent a token after the end of the SASL exchange",
            ));
        }
    };
    Ok(match conversation.step(challenge)? {
        InitiatorStep::Send(token) => (ExchangeState::InProgress(conversation), SaslStep::Send(token)),
        InitiatorStep::Last(token) => (ExchangeState::AwaitingConfirmation, SaslStep::Send(token)),
        InitiatorStep::Done => (ExchangeState::Finished, SaslStep::Done),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Secret;
    use crate::kerberos::digest_md5::CLIENTS;
    use crate::kerberos::initiator::ServiceRule;

    #[tokio::test]
    async fn an_exchange_keeps_its_state_across_blocking_threads() {
        let credentials =
            InitiatorCredentials::Password { user: "bob".into(), password: Secret::new("secret") };
        let service = ServiceRule::default();
        let sasl = ClientAuthenticator::new(InitiatorConfig {
            credentials,
            service,
            names: CLIENTS,
            mutual: true,
            fips: None,
        });
        let server = HostPort { host: "localhost".into(), port: 1 };
        let mut talk = sasl.begin(&server).unwrap();
        assert_eq!(talk.step(None).await, Ok(SaslStep::Send(Vec::new())));
        let challenge = b"realm=\"zk-sasl-md5\",nonce=\"n\",charset=utf-8,algorithm=md5-sess";
        assert!(matches!(talk.step(Some(challenge)).await, Ok(SaslStep::Send(_))));
        let refused = talk.step(Some(b"rspauth=x")).await.unwrap_err();
        assert!(refused.starts_with("DIGEST_REFUSED: "), "{refused}");
        assert!(talk.step(Some(b"")).await.is_err());
    }
}
