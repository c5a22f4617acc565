//! Authentication schemes and ACL checks.
//!
//! Each connection has a list of identities. An identity consists of a scheme and an ID. The identities come
//! from the client's address, its TLS certificate, SASL authentication and auth packets (`addauth`).
//! [`Providers`] implements the schemes, like ZooKeeper's authentication providers. [`any_of`] and [`all_of`]
//! check a connection's identities against an ACL. The first requires at least one of the given permission
//! bits, and the second requires all of them.
//!
//! # Invariants
//!
//! * An ID whose scheme has no registered provider never matches, and is never valid in an ACL.
//! * Secrets, such as the super user's digest and the passwords in auth packets, are only hashed and
//!   compared. They are never printed, and no identity contains a password.

mod acl;
mod digest;
pub mod enforce;
mod ip;
pub mod names;
pub mod policy;
pub mod reason;
pub mod rules;
pub mod sasl;
mod x509;

pub use acl::{AclCaller, all_of, any_of, fix_up};
pub(crate) use acl::{AclChecks, CheckOutcome};
pub use acl::{is_super, masked};
pub use digest::generate as generate_digest;
pub use digest::may_reveal_password;
pub use ip::is_in_network;

pub use x509::identities as x509_identities;
pub use x509::is_subject as is_x509_subject;
pub use x509::{TlsOffer, TlsPeer};

use crate::config::Secret;
use crate::config::settings::DigestAlgorithm;
use crate::limits::QUOTED_INPUT;
use crate::types::Id;
use parking_lot::RwLock;
use reason::Reason;
use sasl::{AuthRefusal, Mechanism, SaslLogin};
use std::net::IpAddr;
use std::sync::Arc;

/// The identities of a connection, in the order in which they were added.
pub type Identities = Arc<[Id]>;

/// The names of the SASL super users. All clones share one list, so a reload reaches each of them.
#[derive(Clone, Debug, Default)]
pub struct SuperUsers(Arc<RwLock<Vec<String>>>);

impl SuperUsers {
    pub fn set(&self, names: &[String]) {
        *self.0.write() = names.to_vec();
    }
}

impl From<Vec<String>> for SuperUsers {
    fn from(names: Vec<String>) -> SuperUsers {
        SuperUsers(Arc::new(RwLock::new(names)))
    }
}

/// The enabled authentication schemes and their settings. Corresponds to ZooKeeper's `ProviderRegistry`.
#[derive(Clone, Debug, Default)]
pub struct Providers {
    /// The hash algorithm of the `digest` scheme, or `None` if `DigestAuthenticationProvider.enabled=false`.
    pub digest: Option<DigestAlgorithm>,
    pub digest_charsets: crate::config::settings::DigestCharsets,
    /// The digest ID (`user:base64`) that makes a client a super user.
    pub super_digest: Option<Secret>,
    /// Whether the `x509` scheme is registered, which is the case when a secure port is configured.
    pub x509: bool,
    /// Whether the `sasl` scheme is registered (`authProvider.N=…SASLAuthenticationProvider`).
    pub sasl: bool,
    /// Whether ACL checks are disabled (`skipACL=yes`).
    pub skip_acl: bool,
    /// Whether `exists` ignores the ACL (`acl.existsNeedsRead=false`).
    pub exists_ignores_acl: bool,
    /// The SASL super users, from `superUser` and `superUser.*`.
    pub super_users: SuperUsers,
    /// The DIGEST-MD5 users.
    pub password_users: Vec<String>,
    /// An ID that matches every SASL user when it appears in an ACL (`letAnySaslUserDoX`).
    pub any_sasl_user: Option<String>,
    /// Whether `sasl` IDs in the default realm are compared by their first component only
    /// (`acl.compare.shortName`). IDs in other realms must still match exactly.
    pub short_names: bool,
    /// The default realm from krb5.conf. Used when `short_names` is set.
    pub default_realm: Option<String>,
    /// The names that the `ensemble` scheme accepts. `None` means that the scheme is not registered.
    /// `Some(None)` means that the scheme accepts any name, because `ensembleAuthName` is not set.
    pub ensemble: Option<Option<Vec<String>>>,
}

/// The result of processing an auth packet.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum AuthOutcome {
    /// Authentication succeeded. The connection gains these identities. The list may be empty.
    Added(Vec<Id>),
    /// Authentication failed. The server replies with `AUTHFAILED` and closes the connection.
    Failed(AuthRefusal),
    /// The server closes the connection without a reply, so that the client tries another server.
    Closed(AuthRefusal),
}

impl Providers {
    /// Processes an auth packet from the client at address `peer`. `held` are the identities that the
    /// connection already has.
    pub fn authenticate(&self, scheme: &str, auth: &[u8], peer: IpAddr, held: &[Id]) -> AuthOutcome {
        let failed = |reason, why: &str| AuthOutcome::Failed(AuthRefusal::new(reason, why));
        match scheme {
            "digest" => match self.digest {
                Some(algorithm) => AuthOutcome::Added(self.digest_identities(algorithm, auth)),
                None => failed(Reason::AuthScheme, "DigestAuthenticationProvider.enabled=false"),
            },
            // The packet's content is ignored. The identity is always the address that the client connects
            // from.
            "ip" => AuthOutcome::Added(vec![address_identity(peer)]),
            // The certificate's subject was already added as an identity when the connection was accepted.
            "x509" if self.x509 && held.iter().any(|id| id.scheme == "x509") => {
                AuthOutcome::Added(Vec::new())
            }
            "x509" if self.x509 => failed(Reason::AuthRefused, "no client certificate on this connection"),
            "sasl" if self.sasl => failed(
                Reason::AuthRefused,
                "the sasl scheme requires SASL authentication and cannot be used with addauth",
            ),
            "ensemble" => match &self.ensemble {
                Some(names) => check_ensemble_name(names.as_deref(), auth),
                None => failed(Reason::AuthScheme, "the ensemble scheme is not registered"),
            },
            _ => failed(Reason::AuthScheme, "no provider is registered for this scheme"),
        }
    }

    /// Returns the identities that a successful SASL authentication grants: the `sasl` ID and, for a super
    /// user, `super`.
    pub fn login_identities(&self, login: &SaslLogin) -> Vec<Id> {
        let mut ids = vec![Id::new("sasl", login.id.as_str())];
        if self.is_super_user(login) {
            ids.push(Id::new("super", ""));
        }
        ids
    }

    /// Returns whether the authenticated user is listed in `superUser`.
    ///
    /// An entry matches the user's ID, as in ZooKeeper, or the full principal. ZooKeeper never offers both
    /// mechanisms, so an entry for a DIGEST-MD5 user is not extended to a principal with the same short name.
    pub fn is_super_user(&self, login: &SaslLogin) -> bool {
        let fits_mechanism =
            |entry| login.mechanism == Mechanism::DigestMd5 || !self.password_users.contains(entry);
        [&login.id, &login.principal]
            .into_iter()
            .any(|name| self.super_users.0.read().contains(name) && fits_mechanism(name))
    }

    fn digest_identities(&self, algorithm: DigestAlgorithm, auth: &[u8]) -> Vec<Id> {
        let id = digest::of_credentials(algorithm, self.digest_charsets, auth);
        let mut ids = Vec::with_capacity(2);
        if self.super_digest.as_ref().is_some_and(|digest| digest.matches(id.as_bytes())) {
            ids.push(Id::new("super", ""));
        }
        ids.push(Id::new("digest", id));
        ids
    }

    /// Returns whether a provider is registered for `scheme`.
    pub fn is_registered(&self, scheme: &str) -> bool {
        match scheme {
            "ip" => true,
            "digest" => self.digest.is_some(),
            "x509" => self.x509,
            "sasl" => self.sasl,
            "ensemble" => self.ensemble.is_some(),
            _ => false,
        }
    }

    /// Returns whether an identity of `scheme` counts as authenticated. An `auth` entry in an ACL expands to
    /// these identities.
    pub(crate) fn counts_as_authenticated(&self, scheme: &str) -> bool {
        !matches!(scheme, "ip" | "ensemble") && self.is_registered(scheme)
    }

    /// Returns whether `id` is well-formed for `scheme`, and may therefore be used in an ACL.
    pub fn valid(&self, scheme: &str, id: &str) -> bool {
        if !self.is_registered(scheme) {
            return false;
        }
        match scheme {
            "digest" => digest::valid(id),
            "ip" => ip::valid(id),
            "sasl" => names::valid_acl_id(id),
            "x509" => x509::valid(id),
            _ => false,
        }
    }

    /// Returns whether the client's ID `held` matches the ID `wanted` from an ACL entry. Both belong to
    /// `scheme`.
    pub fn matches(&self, scheme: &str, held: &str, wanted: &str) -> bool {
        if !self.is_registered(scheme) {
            return false;
        }
        match scheme {
            "ip" => ip::matches(held, wanted),
            "sasl" => self.sasl_matches(held, wanted),
            "digest" | "x509" => held == wanted,
            _ => false,
        }
    }

    fn sasl_matches(&self, held: &str, wanted: &str) -> bool {
        // As in ZooKeeper's `SASLAuthenticationProvider`, the ID `super` matches every entry.
        held == wanted
            || held == names::SUPER
            || self.any_sasl_user.as_deref() == Some(wanted)
            || self.short_names && self.same_short_name(held, wanted)
    }

    /// Returns whether both IDs have the same first component, and each has either no realm or the default
    /// realm.
    fn same_short_name(&self, held: &str, wanted: &str) -> bool {
        let at_home = |realm: Option<&str>| realm.is_none() || realm == self.default_realm.as_deref();
        let (held, held_realm) = names::short_and_realm(held);
        let (wanted, wanted_realm) = names::short_and_realm(wanted);
        !held.is_empty() && held == wanted && at_home(held_realm) && at_home(wanted_realm)
    }

    /// Returns the name that `whoAmI` reports: the user part of a digest ID, or the whole ID for any other
    /// scheme.
    pub fn user_name<'a>(&self, id: &'a Id) -> &'a str {
        match id.scheme.as_str() {
            "digest" => id.id.split(':').next().unwrap_or_default(),
            _ => &id.id,
        }
    }
}

/// Returns the `ip` identity that every connection starts with, as in ZooKeeper's `NIOServerCnxn`. The
/// address is formatted as Java formats it.
pub fn address_identity(peer: IpAddr) -> Id {
    Id::new("ip", ip::java_text(peer))
}

/// Implements the `ensemble` scheme (`EnsembleAuthenticationProvider`), with which a client checks that it
/// has connected to the intended ensemble. The scheme does not authenticate the client and adds no identity.
fn check_ensemble_name(names: Option<&[String]>, auth: &[u8]) -> AuthOutcome {
    let Some(names) = names.filter(|_| !auth.is_empty()) else { return AuthOutcome::Added(Vec::new()) };
    let said = String::from_utf8_lossy(auth);
    if names.iter().any(|name| *name == said) {
        return AuthOutcome::Added(Vec::new());
    }
    // The name comes from the client and will be logged, so limit its length.
    let said: String = said.chars().take(QUOTED_INPUT).collect();
    AuthOutcome::Closed(AuthRefusal::new(
        Reason::AuthRefused,
        format!("the client expects the ensemble {said:?}, which is not listed in ensembleAuthName"),
    ))
}

#[cfg(test)]
mod tests;
