//! Connects the SASL server to the authentication between members, and restricts it to the principals that
//! may join.
//!
//! # Invariants
//!
//! * The server checks whether a learner may join as soon as the learner's name is known, which is before the
//!   last reply. A learner is therefore never rejected after it has been told that authentication succeeded.

use super::{TokenVerdict, TokenVerifier};
use crate::auth::reason::Reason;
use crate::auth::sasl::{AuthRefusal, Mechanism, SaslStep};
use crate::kerberos::server::{NameMapper, SaslServer};
use std::sync::Arc;

/// Returns the name mapper for a [`SaslServer`] that authenticates members. A Kerberos principal must be
/// accepted by `allow`, which is called for each authentication, so the allowed principals can change at
/// runtime. Every DIGEST-MD5 user is allowed, because the JAAS section lists only members.
pub(super) fn dynamic_name_mapper(allow: impl Fn(&str) -> bool + Send + Sync + 'static) -> NameMapper {
    Arc::new(move |mechanism, name| match mechanism {
        Mechanism::Gssapi if !allow(name) => {
            let text = "this principal is not a member of the ensemble: it is not in \
                 quorum.auth.allowedPrincipals, and does not consist of this server's service name and \
                 realm with the host of a member";
            Err(AuthRefusal::new(Reason::AuthRefused, text).with_peer_name(name))
        }
        Mechanism::Gssapi | Mechanism::DigestMd5 => Ok(name.to_owned()),
    })
}

/// Returns the verifier for one connection. `server` must have been built with [`dynamic_name_mapper`].
pub(crate) fn token_verifier(server: &SaslServer) -> impl TokenVerifier + use<> {
    let mut exchange = server.exchange();
    move |token: &[u8]| match exchange.step(Some(token)) {
        SaslStep::Challenge(token) => TokenVerdict::Challenge(token),
        SaslStep::Done { last, login } => TokenVerdict::Authenticated { name: login.id, last },
        SaslStep::Refused(refusal) | SaslStep::ServerError(refusal) => TokenVerdict::Refused(refusal),
    }
}
