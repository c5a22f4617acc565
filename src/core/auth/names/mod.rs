//! Maps an authenticated Kerberos principal or DIGEST-MD5 user to the ID that is used in ACLs.
//!
//! An ID without a realm is that of a local user, so only realms that the operator has chosen get such IDs.
//! If `kerberos.allowedRealms` is set, these *mapped realms* are the ones that it lists. Otherwise they are
//! the default realm, the server's own realm, and every realm that a rule's pattern names literally. A rule
//! can also select further realms, as `.*@.*\.EXAMPLE\.COM` does, but not by ignoring the realm altogether.
//!
//! # Invariants
//!
//! * A malformed name is refused, and so is a principal whose realm is missing from a non-empty
//!   `kerberos.allowedRealms`. The authorization ID that the client requested is never used.
//! * A mapped principal gets the same ID that ZooKeeper's `SaslServerCallbackHandler` would give it, because
//!   IDs are stored in ACLs. The ID is the short name, followed by `/host` and `@REALM` unless the settings
//!   remove them.
//! * A principal that no rule maps keeps its full name as its ID, as in ZooKeeper. Neither host nor realm is
//!   removed, so such a user cannot be confused with a local user of the same short name.
//! * No principal is ever mapped to the ID `super`. ZooKeeper lets that ID match every `sasl` entry, so it is
//!   reserved for the DIGEST-MD5 user of that name.
//! * [`NamePolicy::id_of`] and [`NamePolicy::explain`] share one implementation, so they always agree.

mod pattern;
mod principal;
mod rules;
#[cfg(test)]
mod tests;
mod warnings;

pub use principal::Principal;
pub(super) use principal::{short_and_realm, valid_acl_id};
pub use rules::BadRules;
pub use rules::RuleOutcome;

use super::reason::Reason;
use super::sasl::{AuthRefusal, Mechanism};
use crate::config::settings::AuthSettings;
use crate::limits::PRINCIPAL_MAX;
use pattern::StepBudget;
use rules::{MappingRule, MappingRules};
use std::fmt;

/// The name of the DIGEST-MD5 user whose ID matches every `sasl` entry, as in ZooKeeper's
/// `SASLAuthenticationProvider`.
pub const SUPER: &str = "super";

/// The rules and settings that map authenticated names to IDs.
#[derive(Clone, Debug)]
pub struct NamePolicy {
    rules: MappingRules,
    default_realm: Option<String>,
    /// The realm of the server's principal.
    own_realm: Option<String>,
    /// The realms to which every rule applies.
    realms: Vec<String>,
    /// Whether `kerberos.allowedRealms` is set. If it is, principals of all other realms are refused.
    has_realm_allowlist: bool,
    remove_host: bool,
    remove_realm: bool,
}

/// A step-by-step account of how a principal was mapped, which `oxkeeper doctor map` prints.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Explanation {
    /// The principal, as it was given.
    pub principal: String,
    /// The realms to which the rules apply.
    pub mapped_realms: Vec<String>,
    /// The text and the outcome of each rule that was tried, in order.
    pub tried: Vec<(String, RuleOutcome)>,
    /// The resulting ID, or the reason why the principal is refused.
    pub outcome: Result<String, AuthRefusal>,
}

impl NamePolicy {
    /// Builds the policy from the settings. `default_realm` is the default realm from krb5.conf.
    ///
    /// # Errors
    ///
    /// Returns an error for the first invalid rule in `security.auth_to_local`.
    pub fn new(settings: &AuthSettings, default_realm: Option<&str>) -> Result<NamePolicy, BadRules> {
        let rules = MappingRules::parse(&settings.auth_to_local)?;
        let listed = !settings.kerberos_allowed_realms.is_empty();
        let mut realms = settings.kerberos_allowed_realms.clone();
        if !listed {
            for realm in default_realm.map(str::to_owned).into_iter().chain(rules.realms()) {
                if !realms.contains(&realm) {
                    realms.push(realm);
                }
            }
        }
        Ok(NamePolicy {
            rules,
            default_realm: default_realm.map(str::to_owned),
            own_realm: None,
            realms,
            has_realm_allowlist: listed,
            remove_host: settings.kerberos_remove_host_from_principal,
            remove_realm: settings.kerberos_remove_realm_from_principal,
        })
    }

    /// Sets the realm of the server's principal, which need not be the default realm of its host.
    #[must_use]
    pub fn with_own_realm(mut self, realm: Option<String>) -> NamePolicy {
        let missing = realm.clone().filter(|realm| !self.has_realm_allowlist && !self.realms.contains(realm));
        self.realms.extend(missing);
        NamePolicy { own_realm: realm, ..self }
    }

    pub fn own_realm(&self) -> Option<&str> {
        self.own_realm.as_deref()
    }

    /// Returns the ID of a client that authenticated as `name` with `mechanism`.
    ///
    /// # Errors
    ///
    /// Returns a refusal that includes `name` if the name is not allowed.
    pub fn id(&self, mechanism: Mechanism, name: &str) -> Result<String, AuthRefusal> {
        match mechanism {
            Mechanism::Gssapi => self.id_of(name),
            Mechanism::DigestMd5 => self.id_of_user(name),
        }
    }

    /// Returns the ID of a full Kerberos principal.
    ///
    /// # Errors
    ///
    /// Returns a refusal with the reason `NAME_SHAPE`, `NAME_REALM` or `NAME_NO_RULE`.
    pub fn id_of(&self, principal: &str) -> Result<String, AuthRefusal> {
        self.map_principal(principal, |_, _| ()).map_err(|refusal| refusal.with_peer_name(principal))
    }

    /// Returns the ID of a DIGEST-MD5 user from the server's JAAS section, which is normally the user name
    /// itself. As in ZooKeeper, a user name that contains `@` is mapped like a principal.
    ///
    /// # Errors
    ///
    /// Returns a refusal with the reason `NAME_SHAPE`. For a name with a realm, the reason can also be
    /// `NAME_REALM` or `NAME_NO_RULE`.
    pub fn id_of_user(&self, user: &str) -> Result<String, AuthRefusal> {
        if user.contains('@') {
            return self.id_of(user);
        }
        if user.is_empty() || user.len() > PRINCIPAL_MAX || user.chars().any(principal::is_control) {
            return Err(AuthRefusal::new(
                Reason::NameShape,
                "the user name is empty, is too long or contains a control character",
            )
            .with_peer_name(user));
        }
        Ok(user.to_owned())
    }

    /// Appends the default realm to `name` if it has no realm.
    pub fn qualified(&self, name: &str) -> String {
        match &self.default_realm {
            Some(realm) if !name.contains('@') => format!("{name}@{realm}"),
            _ => name.to_owned(),
        }
    }

    /// Returns the default realm, if there is one.
    pub fn default_realm(&self) -> Option<&str> {
        self.default_realm.as_deref()
    }

    /// Returns the realms to which the rules apply.
    pub fn mapped_realms(&self) -> &[String] {
        &self.realms
    }

    /// Returns whether users of other realms may authenticate.
    pub fn allows_other_realms(&self) -> bool {
        !self.has_realm_allowlist
    }

    /// Like [`NamePolicy::id_of`], but also records every rule that was tried.
    pub fn explain(&self, principal: &str) -> Explanation {
        let mut tried = Vec::new();
        let outcome =
            self.map_principal(principal, |rule, became| tried.push((rule.to_owned(), became.clone())));
        Explanation {
            principal: principal.to_owned(),
            mapped_realms: self.realms.clone(),
            tried,
            outcome: outcome.map_err(|refusal| refusal.with_peer_name(principal)),
        }
    }

    /// Maps the principal `text` to an ID, and calls `note` with the text and the outcome of each rule that
    /// is tried.
    fn map_principal(
        &self,
        text: &str,
        mut note: impl FnMut(&str, &RuleOutcome),
    ) -> Result<String, AuthRefusal> {
        let name =
            Principal::parse(text).map_err(|bad| AuthRefusal::new(Reason::NameShape, bad.to_string()))?;
        if self.has_realm_allowlist && !self.realms.contains(&name.realm) {
            let listed = format!("kerberos.allowedRealms is {}", self.realms.join(","));
            return Err(AuthRefusal::new(Reason::NameRealm, listed));
        }
        let mut budget = StepBudget::default();
        for rule in self.rules.iter() {
            let became = self.apply(rule, &name, &mut budget);
            note(&rule.text, &became);
            match became {
                RuleOutcome::ShortName(short) => return self.build_id(short, &name),
                // Like ZooKeeper, stop here and treat the principal as if no rule had matched.
                RuleOutcome::InvalidShortName(text) if text.contains(['/', '@']) => break,
                RuleOutcome::InvalidShortName(text) => {
                    let detail = format!("rule {} produces {text:?}, which is not a valid name", rule.text);
                    return Err(AuthRefusal::new(Reason::NameNoRule, detail));
                }
                RuleOutcome::RealmNotSelected(_) | RuleOutcome::InvalidFormat(_) => break,
                RuleOutcome::Failed(why) => {
                    return Err(AuthRefusal::new(
                        Reason::NameNoRule,
                        format!("rule {} fails: {why}", rule.text),
                    ));
                }
                RuleOutcome::ComponentCountMismatch | RuleOutcome::OtherRealm | RuleOutcome::NoMatch(_) => {}
            }
        }
        // No rule produced a short name, so the ID is the full principal.
        Ok(text.to_owned())
    }

    /// Returns whether users of `realm` get a short name only from a rule that selects their realm.
    fn needs_selection(&self, realm: &str) -> bool {
        self.remove_realm && !self.has_realm_allowlist && !self.realms.iter().any(|mapped| mapped == realm)
    }

    /// Applies a rule, but withholds its result if the realm needs to be selected and the rule does not do so.
    ///
    /// A rule can test the realm in its pattern or in its substitution, and in many notations. Its behavior is
    /// therefore examined instead of its text: it selects the realm if the same user of an unrelated realm
    /// would not get the same short name.
    fn apply(&self, rule: &MappingRule, name: &Principal, budget: &mut StepBudget) -> RuleOutcome {
        let short = match rule.apply(name, self.default_realm(), budget) {
            RuleOutcome::ShortName(short) if self.needs_selection(&name.realm) => short,
            outcome => return outcome,
        };
        let unrelated = Principal { realm: unrelated_realm(&name.realm), ..name.clone() };
        match rule.apply(&unrelated, self.default_realm(), budget) {
            RuleOutcome::ShortName(other) if other == short => RuleOutcome::RealmNotSelected(short),
            failure @ RuleOutcome::Failed(_) => failure,
            _ => RuleOutcome::ShortName(short),
        }
    }

    /// Builds the ID by appending the host and the realm to the short name, unless the settings remove them.
    fn build_id(&self, short: String, name: &Principal) -> Result<String, AuthRefusal> {
        let mut id = short;
        if let Some(instance) = name.instance.as_deref().filter(|_| !self.remove_host) {
            id.push('/');
            id.push_str(instance);
        }
        if !self.remove_realm {
            id.push('@');
            id.push_str(&name.realm);
        }
        if id == SUPER {
            let detail =
                format!("its ID would be {SUPER:?}, which is reserved for the DIGEST-MD5 user of that name");
            return Err(AuthRefusal::new(Reason::NameNoRule, detail));
        }
        Ok(id)
    }
}

/// Changes every letter and digit of `realm`. Its shape stays the same, so that a pattern such as `[A-Z.]+`,
/// which describes realms in general, matches both.
fn unrelated_realm(realm: &str) -> String {
    let change = |c| match c {
        'A' => 'B',
        'B'..='Z' => 'A',
        'a' => 'b',
        'b'..='z' => 'a',
        '1' => '2',
        '0' | '2'..='9' => '1',
        other => other,
    };
    realm.chars().map(change).collect()
}

impl fmt::Display for RuleOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RuleOutcome::ComponentCountMismatch => {
                f.write_str("applies to principals with a different number of components")
            }
            RuleOutcome::OtherRealm => f.write_str("the realm is not the default realm"),
            RuleOutcome::NoMatch(base) => write!(f, "does not match {base:?}"),
            RuleOutcome::RealmNotSelected(short) => write!(
                f,
                "would map to {short:?}, but neither a rule nor kerberos.allowedRealms names the realm"
            ),
            RuleOutcome::InvalidFormat(why) | RuleOutcome::Failed(why) => write!(f, "fails: {why}"),
            RuleOutcome::ShortName(short) => write!(f, "maps to {short:?}"),
            RuleOutcome::InvalidShortName(text) => {
                write!(f, "produces {text:?}, which is not a valid short name")
            }
        }
    }
}
