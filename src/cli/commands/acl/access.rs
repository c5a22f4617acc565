//! Explains which permissions an ACL gives to an identity.
//!
//! Every decision is made by the server's own check, [`any_of`]. This module only identifies the entry that
//! is responsible for the decision.

use std::fmt;
use std::slice;

use crate::acl::text::{display_acl, letters};
use crate::auth::{AclCaller, Identities, Providers, any_of};
use crate::control::views::access::AccessFacts;
use crate::types::{Acl, Id, perms};

/// The reason why a permission is granted or denied.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum AccessDecision<'a> {
    /// `skipACL` is set, so everything is allowed.
    Unchecked,
    SuperUser,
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
        matches!(
            self,
            AccessDecision::Unchecked
                | AccessDecision::SuperUser
                | AccessDecision::EmptyList
                | AccessDecision::GrantedBy(_)
        )
    }
}

impl fmt::Display for AccessDecision<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let one = |entry: &Acl| display_acl(slice::from_ref(entry));
        match self {
            AccessDecision::Unchecked => f.write_str("ACLs are not checked, because skipACL=yes"),
            AccessDecision::SuperUser => f.write_str("a super user passes every ACL"),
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
    is_super: bool,
    providers: Providers,
}

impl Access {
    /// Creates a checker that decides as the server from which `facts` come.
    pub(crate) fn new(facts: &AccessFacts) -> Access {
        Access {
            id: Id::new(&*facts.id.0, &*facts.id.1),
            is_super: facts.is_super,
            providers: facts.providers(),
        }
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
        } else if self.is_super {
            AccessDecision::SuperUser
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
