//! Matches a client against selectors.

use crate::auth::{AclCaller, ip, is_super, names};
use crate::config::access::AccessSettings;
use crate::config::selector::Selector;
use crate::types::Id;

/// How a Kerberos name is compared with the one in a rule.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NameCase {
    Exact,
    Ignored,
}

/// What is known about a client when the rules are evaluated.
#[derive(Clone, Copy, Debug)]
pub struct Client<'a> {
    pub caller: AclCaller<'a>,
    /// The name that the client authenticated as with SASL, before any mapping.
    pub principal: Option<&'a str>,
    /// The schemes of `enforce.auth.schemes` or `sessionRequireClientSASLAuth`, if either is in effect.
    pub required_schemes: Option<&'a [String]>,
}

impl<'a> Client<'a> {
    /// Describes a client for a decision that does not depend on mandatory authentication.
    pub fn new(caller: AclCaller<'a>, principal: Option<&'a str>) -> Client<'a> {
        Client { caller, principal, required_schemes: None }
    }

    fn identity(&self, scheme: &str) -> Option<&'a Id> {
        self.caller.identities.iter().find(|id| id.scheme == scheme)
    }

    /// Returns the names that the client's account may have. It has the groups of all that exist.
    ///
    /// SSSD and winbind can qualify names with their domain, which is the realm, usually in lower case. A principal
    /// of a realm that is not mapped has only such names, so that it does not get the groups of a local namesake.
    pub fn system_accounts(&self) -> Vec<String> {
        let Some(id) = self.identity("sasl") else { return Vec::new() };
        let (name, realm) = names::short_and_realm(&id.id);
        let mut accounts = Vec::new();
        if realm.is_none() || realm == self.caller.providers.default_realm.as_deref() {
            accounts.push(name.to_owned());
        }
        // An id without a realm may have been given another name, which belongs to someone else in that domain.
        let qualified =
            self.principal.filter(|_| realm.is_none()).map_or((name, realm), names::short_and_realm);
        if let (name, Some(realm)) = qualified {
            accounts.extend([format!("{name}@{}", realm.to_lowercase()), format!("{name}@{realm}")]);
            accounts.dedup();
        }
        accounts
    }

    pub(super) fn is_super(&self) -> bool {
        is_super(self.caller.identities) || self.identity("sasl").is_some_and(|id| id.id == names::SUPER)
    }

    /// By default a digest identity does not count, because any client can make one up.
    pub(super) fn is_authenticated(&self) -> bool {
        match self.required_schemes {
            Some(schemes) => schemes.iter().any(|scheme| self.identity(scheme).is_some()),
            None => self.identity("sasl").or(self.identity("x509")).is_some(),
        }
    }

    /// Returns the client's most specific identity, without any password hash.
    pub(super) fn name(&self) -> String {
        let best = ["sasl", "x509", "digest", "ip"].into_iter().find_map(|scheme| self.identity(scheme));
        best.map(Id::to_string).unwrap_or_default()
    }

    /// Returns whether `selector` means this client, whose account is in `system_groups`.
    pub fn matches(&self, selector: &Selector, settings: &AccessSettings, system_groups: &[String]) -> bool {
        self.is_selected(selector, settings, system_groups, NameCase::Exact)
    }

    /// Like [`Client::matches`], for a rule that denies. Active Directory ignores case, and issues a ticket for a name
    /// as the client has spelled it, so one keytab has all spellings of its name.
    pub(super) fn is_denied_by(
        &self,
        selector: &Selector,
        settings: &AccessSettings,
        system_groups: &[String],
    ) -> bool {
        self.is_selected(selector, settings, system_groups, NameCase::Ignored)
    }

    fn is_selected(
        &self,
        selector: &Selector,
        settings: &AccessSettings,
        system_groups: &[String],
        case: NameCase,
    ) -> bool {
        match selector {
            Selector::Anyone => true,
            Selector::Scheme(scheme) => self.identity(scheme).is_some(),
            Selector::Identity(wanted) => {
                let mut held = self.caller.identities.iter().filter(|held| held.scheme == wanted.scheme());
                held.any(|held| self.has_id(held, wanted.id().reveal(), case))
            }
            Selector::Group(name) => match settings.groups.get(name) {
                Some(members) => members.iter().any(|member| match member {
                    Selector::Group(name) => system_groups.contains(name),
                    other => self.is_selected(other, settings, system_groups, case),
                }),
                None => system_groups.contains(name),
            },
        }
    }

    /// Unlike in an ACL, the id `super` does not match every entry, or denying any user would deny it too.
    fn has_id(&self, held: &Id, wanted: &str, case: NameCase) -> bool {
        let is_wanted = |name: &str| {
            name == wanted || (case == NameCase::Ignored && name.to_uppercase() == wanted.to_uppercase())
        };
        match held.scheme.as_str() {
            "ip" => ip::matches(&held.id, wanted),
            "sasl" if self.principal.is_some_and(is_wanted) => true,
            // A name without a host means the service on all hosts, whereas a name with one must never be widened:
            // denying one host's keytab must leave the others alone.
            "sasl" if !wanted.contains(['/', '@']) => {
                let (short, _) = names::short_and_realm(&held.id);
                is_wanted(short) && self.caller.providers.same_short_name(&held.id, short)
            }
            "sasl" => is_wanted(&held.id),
            _ => held.id == wanted,
        }
    }
}
