//! Explains what an ACL gives an identity. `acl can` and its alias `doctor acl` print these explanations.
//!
//! The server's own check ([`any_of`]) makes every decision. This module only names the entry that decides.

use std::fmt;
use std::slice;

use super::text::{letters, shown};
use crate::auth::names::NamePolicy;
use crate::auth::sasl::Refusal;
use crate::auth::{Caller, Identities, Providers, any_of};
use crate::cli::doctor::context::DoctorContext;
use crate::cli::doctor::keytab::qualified;
use crate::replica::ReplicaConfig;
use crate::types::{Acl, Id, perms};

/// The identity that a command line names.
pub struct Subject {
    pub id: Id,
    /// The principal that the name rules mapped to `id`, if a principal was given.
    pub principal: Option<String>,
}

/// Why a command line names no identity.
#[derive(Debug, thiserror::Error)]
pub enum SubjectError {
    #[error("{0}")]
    Rules(String),
    #[error("{principal}: {}", refusal.detail)]
    Unmapped { principal: String, refusal: Box<Refusal> },
}

impl Subject {
    /// Reads `anyone`, `scheme:id`, or a principal, which the name rules of `context` map.
    pub fn parse(text: &str, context: &DoctorContext) -> Result<Subject, SubjectError> {
        const SCHEMES: [&str; 5] = ["sasl", "digest", "ip", "x509", "world"];
        let text = if text == "anyone" { "world:anyone" } else { text };
        if let Some((scheme, id)) = text.split_once(':').filter(|(scheme, _)| SCHEMES.contains(scheme)) {
            return Ok(Subject { id: Id::new(scheme, id), principal: None });
        }
        let policy = NamePolicy::new(&context.settings.auth, context.krb5.default_realm())
            .map_err(|e| SubjectError::Rules(e.to_string()))?;
        let principal = qualified(text, context);
        match policy.id_of(&principal) {
            Ok(id) => Ok(Subject { id: Id::new("sasl", id), principal: Some(principal) }),
            Err(refusal) => Err(SubjectError::Unmapped { principal, refusal: Box::new(refusal) }),
        }
    }
}

/// Why a permission is granted or denied.
#[derive(Debug, PartialEq, Eq)]
pub enum Verdict<'a> {
    Unchecked,
    EmptyList,
    GrantedBy(&'a Acl),
    /// This entry matches the identity, but lacks the permission.
    NotInEntry(&'a Acl, i32),
    /// This entry has the permission, and names the same user with another host, realm or password.
    OtherForm(&'a Acl),
    /// Only these entries, if any, have the permission.
    OnlyOthers(Vec<Acl>),
}

impl Verdict<'_> {
    pub fn is_granted(&self) -> bool {
        matches!(self, Verdict::Unchecked | Verdict::EmptyList | Verdict::GrantedBy(_))
    }

    /// `yes` or `no`.
    pub fn answer(&self) -> &'static str {
        if self.is_granted() { "yes" } else { "no" }
    }
}

impl fmt::Display for Verdict<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let one = |entry: &Acl| shown(slice::from_ref(entry));
        match self {
            Verdict::Unchecked => f.write_str("skipACL=yes: no ACL is checked"),
            Verdict::EmptyList => f.write_str("the list is empty, which allows everybody everything"),
            Verdict::GrantedBy(entry) => write!(f, "by {}", one(entry)),
            Verdict::NotInEntry(entry, bit) => {
                write!(f, "{} matches, and has no {}", one(entry), letters(*bit))
            }
            Verdict::OtherForm(entry) => write!(
                f,
                "{} is the same name in another form: ids are compared whole (acl.compare.shortName, \
                 kerberos.removeHostFromPrincipal and kerberos.removeRealmFromPrincipal change that)",
                one(entry)
            ),
            Verdict::OnlyOthers(others) if others.is_empty() => f.write_str("nobody has it"),
            Verdict::OnlyOthers(others) => write!(f, "only {} has it", shown(others)),
        }
    }
}

/// The permission checks of one identity.
pub struct Access {
    id: Id,
    providers: Providers,
}

impl Access {
    /// Checks as the server of `context` would. Its configuration may be unknown, so every scheme counts as enabled.
    pub fn new(id: Id, context: &DoctorContext) -> Access {
        let providers = Providers {
            sasl: true,
            x509: true,
            default_realm: context.krb5.default_realm().map(str::to_owned),
            ..ReplicaConfig::standalone(&context.settings, 0).providers
        };
        Access { id, providers }
    }

    /// Checks as the server would once `skipACL` is removed.
    pub fn enforced(mut self) -> Access {
        self.providers.skip_acl = false;
        self
    }

    pub fn id(&self) -> &Id {
        &self.id
    }

    /// Whether an entry with this id applies to the identity.
    pub fn matches(&self, id: &Id) -> bool {
        self.grants(&Acl { perms: perms::ALL, id: id.clone() }, perms::READ)
    }

    /// Whether `id` names the same user in a form that does not match.
    pub fn is_other_form(&self, id: &Id) -> bool {
        let user = |id: &Id| id.id.split(['/', '@', ':']).next().unwrap_or_default().to_owned();
        id.scheme == self.id.scheme && user(id) == user(&self.id) && !self.matches(id)
    }

    /// Decides on one permission bit.
    pub fn explain<'a>(&self, acl: &'a [Acl], bit: i32) -> Verdict<'a> {
        let having_it = || acl.iter().filter(|entry| entry.perms & bit != 0);
        if self.providers.skip_acl {
            Verdict::Unchecked
        } else if acl.is_empty() {
            Verdict::EmptyList
        } else if let Some(entry) = acl.iter().find(|entry| self.grants(entry, bit)) {
            Verdict::GrantedBy(entry)
        } else if let Some(entry) = acl.iter().find(|entry| self.matches(&entry.id)) {
            Verdict::NotInEntry(entry, bit)
        } else if let Some(entry) = having_it().find(|entry| self.is_other_form(&entry.id)) {
            Verdict::OtherForm(entry)
        } else {
            Verdict::OnlyOthers(having_it().cloned().collect())
        }
    }

    fn grants(&self, entry: &Acl, bit: i32) -> bool {
        let identities: Identities = [self.id.clone()].into();
        any_of(slice::from_ref(entry), bit, Caller { providers: &self.providers, identities: &identities })
    }
}
