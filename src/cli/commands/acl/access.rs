//! Explains which permissions an ACL gives to an identity.
//!
//! Every decision is made by the server's own check, [`any_of`]. This module only identifies the entry that
//! is responsible for the decision.

use std::fmt;
use std::slice;

use crate::acl::text::{display_acl, letters};
use crate::auth::sasl::AuthRefusal;
use crate::auth::{AclCaller, Identities, Providers, any_of};
use crate::host::server_config::{ServerConfig, qualified};
use crate::kerberos;
use crate::replica::ReplicaConfig;
use crate::types::{Acl, Id, perms};

/// An identity given on the command line.
pub(crate) struct AclSubject {
    pub id: Id,
    /// The principal that the name rules mapped to `id`, if a principal was given.
    pub principal: Option<String>,
}

/// The reason why a command-line argument could not be turned into an identity.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SubjectError {
    /// The rules that map principals to ids are invalid.
    #[error("{0}")]
    Rules(String),
    /// The rules reject the principal.
    #[error("{principal}: {}", refusal.detail)]
    Unmapped { principal: String, refusal: Box<AuthRefusal> },
}

impl AclSubject {
    /// Parses `anyone`, `scheme:id`, or a Kerberos principal. A principal is mapped to an id by the name
    /// rules of `context`.
    pub(crate) fn parse(text: &str, context: &ServerConfig) -> Result<AclSubject, SubjectError> {
        const SCHEMES: [&str; 5] = ["sasl", "digest", "ip", "x509", "world"];
        let text = if text == "anyone" { "world:anyone" } else { text };
        if let Some((scheme, id)) = text.split_once(':').filter(|(scheme, _)| SCHEMES.contains(scheme)) {
            return Ok(AclSubject { id: Id::new(scheme, id), principal: None });
        }
        let policy = kerberos::name_policy(&context.settings, &context.krb5)
            .map_err(|e| SubjectError::Rules(e.to_string()))?;
        let principal = qualified(text, context);
        match policy.id_of(&principal) {
            Ok(id) => Ok(AclSubject { id: Id::new("sasl", id), principal: Some(principal) }),
            Err(refusal) => Err(SubjectError::Unmapped { principal, refusal: Box::new(refusal) }),
        }
    }
}

/// The reason why a permission is granted or denied.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum AccessDecision<'a> {
    /// `skipACL` is set, so everything is allowed.
    Unchecked,
    /// The ACL is empty, which allows everything.
    EmptyList,
    GrantedBy(&'a Acl),
    /// This entry matches the identity, but does not include the permission.
    NotInEntry(&'a Acl, i32),
    /// This entry includes the permission, but is for the same user name with a different host, realm or
    /// password.
    OtherForm(&'a Acl),
    /// Only these entries for other identities include the permission. The list may be empty.
    OnlyOthers(Vec<Acl>),
}

impl AccessDecision<'_> {
    pub(crate) fn is_granted(&self) -> bool {
        matches!(self, AccessDecision::Unchecked | AccessDecision::EmptyList | AccessDecision::GrantedBy(_))
    }

    /// Returns `yes` or `no`.
    pub(crate) fn answer(&self) -> &'static str {
        if self.is_granted() { "yes" } else { "no" }
    }
}

impl fmt::Display for AccessDecision<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let one = |entry: &Acl| display_acl(slice::from_ref(entry));
        match self {
            AccessDecision::Unchecked => f.write_str("ACLs are not checked, because skipACL=yes"),
            AccessDecision::EmptyList => {
                f.write_str("the ACL is empty, which gives every client all permissions")
            }
            AccessDecision::GrantedBy(entry) => write!(f, "granted by {}", one(entry)),
            AccessDecision::NotInEntry(entry, bit) => {
                write!(f, "{} matches, but does not include the permission {}", one(entry), letters(*bit))
            }
            AccessDecision::OtherForm(entry) => write!(
                f,
                "{} has the same user name, but does not match because the whole id is compared (to \
                 change that, see acl.compare.shortName, kerberos.removeHostFromPrincipal and \
                 kerberos.removeRealmFromPrincipal)",
                one(entry)
            ),
            AccessDecision::OnlyOthers(others) if others.is_empty() => {
                f.write_str("no entry grants this permission")
            }
            AccessDecision::OnlyOthers(others) => write!(f, "granted only to {}", display_acl(others)),
        }
    }
}

/// Checks ACLs on behalf of one identity.
pub(crate) struct Access {
    id: Id,
    providers: Providers,
}

impl Access {
    /// Creates a checker that decides as the server described by `context` would.
    ///
    /// The server's configuration may be unknown, so every authentication scheme is treated as enabled.
    pub(crate) fn new(id: Id, context: &ServerConfig) -> Access {
        let providers = Providers {
            sasl: true,
            x509: true,
            default_realm: kerberos::default_realm(&context.settings, &context.krb5),
            ..ReplicaConfig::standalone(&context.settings, 0).providers
        };
        Access { id, providers }
    }

    /// Makes the checker ignore `skipACL`, so that it decides as the server would without that setting.
    pub(crate) fn enforced(mut self) -> Access {
        self.providers.skip_acl = false;
        self
    }

    pub(crate) fn id(&self) -> &Id {
        &self.id
    }

    /// Returns whether an ACL entry for `id` applies to this identity.
    fn matches(&self, id: &Id) -> bool {
        self.grants(&Acl { perms: perms::ALL, id: id.clone() }, perms::READ)
    }

    /// Returns whether `id` has the same scheme and user name as this identity, but still does not match it.
    pub(crate) fn is_other_form(&self, id: &Id) -> bool {
        let user = |id: &Id| id.id.split(['/', '@', ':']).next().unwrap_or_default().to_owned();
        id.scheme == self.id.scheme && user(id) == user(&self.id) && !self.matches(id)
    }

    /// Decides whether `acl` grants the single permission `bit`, and explains why.
    pub(crate) fn explain<'a>(&self, acl: &'a [Acl], bit: i32) -> AccessDecision<'a> {
        let having_it = || acl.iter().filter(|entry| entry.perms & bit != 0);
        if self.providers.skip_acl {
            AccessDecision::Unchecked
        } else if acl.is_empty() {
            AccessDecision::EmptyList
        } else if let Some(entry) = acl.iter().find(|entry| self.grants(entry, bit)) {
            AccessDecision::GrantedBy(entry)
        } else if let Some(entry) = acl.iter().find(|entry| self.matches(&entry.id)) {
            AccessDecision::NotInEntry(entry, bit)
        } else if let Some(entry) = having_it().find(|entry| self.is_other_form(&entry.id)) {
            AccessDecision::OtherForm(entry)
        } else {
            AccessDecision::OnlyOthers(having_it().cloned().collect())
        }
    }

    fn grants(&self, entry: &Acl, bit: i32) -> bool {
        let identities: Identities = [self.id.clone()].into();
        any_of(slice::from_ref(entry), bit, AclCaller { providers: &self.providers, identities: &identities })
    }
}
