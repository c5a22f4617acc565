//! How a server treats an identity, for `oxkeeper acl can`.
//!
//! A member derives these facts from the rules that it has in effect. If the command reads a `zoo.cfg` instead, it runs
//! the same code.

use serde::{Deserialize, Serialize};

use crate::auth::Providers;
use crate::auth::names::NamePolicy;
use crate::auth::policy::{Grants, Verdict};
use crate::auth::sasl::{Mechanism, SaslLogin};
use crate::config::settings::DigestAlgorithm;
use crate::types::{Id, path, perms};

const SCHEMES: [&str; 5] = ["sasl", "digest", "ip", "x509", "world"];
const PERMISSIONS: [i32; 5] = [perms::READ, perms::WRITE, perms::CREATE, perms::DELETE, perms::ADMIN];

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessQuery {
    /// `anyone`, `scheme:id`, or a Kerberos principal.
    pub who: String,
    pub path: String,
    /// The znode whose ACL decides: `path` itself, or its nearest existing ancestor.
    pub znode: String,
}

/// The mapping rules reject a principal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unmapped {
    pub principal: String,
    pub detail: String,
}

/// What the access rules say about one permission. A rule is named by its key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RuleVerdict {
    Permitted,
    Reported(String),
    Refused(String),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessFacts {
    /// The scheme and the id that ACLs are compared with.
    pub id: (String, String),
    /// The principal that was mapped to `id`, if one was given.
    pub principal: Option<String>,
    pub is_super: bool,
    /// The verdict on each permission bit.
    pub verdicts: Vec<(i32, RuleVerdict)>,
    pub has_super_digest: bool,
    skip_acl: bool,
    short_names: bool,
    any_sasl_user: Option<String>,
    default_realm: Option<String>,
}

/// The settings of a server that decide who a client is.
pub struct IdentityRules<'a> {
    pub names: &'a NamePolicy,
    pub providers: &'a Providers,
    pub x509_super_user: Option<&'a str>,
}

impl IdentityRules<'_> {
    /// Returns the identity that `who` stands for, and the full principal if it is one.
    fn resolve(&self, who: &str) -> Result<(Id, Option<String>), Unmapped> {
        let who = if who == "anyone" { "world:anyone" } else { who };
        if let Some((scheme, id)) = who.split_once(':').filter(|(scheme, _)| SCHEMES.contains(scheme)) {
            return Ok((Id::new(scheme, id), None));
        }
        let principal = self.names.qualified(who);
        match self.names.id_of(&principal) {
            Ok(id) => Ok((Id::new("sasl", id), Some(principal))),
            Err(refusal) => Err(Unmapped { principal, detail: refusal.detail }),
        }
    }

    fn is_super(&self, id: &Id, principal: Option<&str>) -> bool {
        match id.scheme.as_str() {
            "sasl" => self.providers.is_super_user(&SaslLogin {
                mechanism: if principal.is_some() { Mechanism::Gssapi } else { Mechanism::DigestMd5 },
                principal: principal.unwrap_or(&id.id).to_owned(),
                id: id.id.clone(),
                service: None,
                expires_at: None,
                key: None,
            }),
            "x509" => self.x509_super_user == Some(id.id.as_str()),
            "digest" => {
                self.providers.super_digest.as_ref().is_some_and(|digest| digest.matches(id.id.as_bytes()))
            }
            _ => false,
        }
    }
}

impl AccessFacts {
    /// `grants_of` evaluates the access rules for a client with the given identities and principal.
    ///
    /// # Errors
    ///
    /// Fails if the principal could not authenticate.
    pub fn new(
        query: &AccessQuery,
        rules: &IdentityRules<'_>,
        grants_of: impl FnOnce(&[Id], Option<&str>) -> Grants,
    ) -> Result<AccessFacts, Unmapped> {
        let (id, principal) = rules.resolve(&query.who)?;
        let is_super = rules.is_super(&id, principal.as_deref());
        let mut identities = vec![id.clone()];
        identities.extend(is_super.then(|| Id::new("super", "")));
        let grants = grants_of(&identities, principal.as_deref());
        let providers = rules.providers;
        Ok(AccessFacts {
            id: (id.scheme, id.id),
            principal,
            is_super,
            verdicts: PERMISSIONS.map(|bit| (bit, verdict(query, &grants, bit))).to_vec(),
            has_super_digest: providers.super_digest.is_some(),
            skip_acl: providers.skip_acl,
            short_names: providers.short_names,
            any_sasl_user: providers.any_sasl_user.clone(),
            default_realm: providers.default_realm.clone(),
        })
    }

    /// Returns providers that compare ACLs as the server does. Every scheme counts as enabled.
    pub fn providers(&self) -> Providers {
        Providers {
            digest: Some(DigestAlgorithm::Sha1),
            sasl: true,
            x509: true,
            skip_acl: self.skip_acl,
            short_names: self.short_names,
            any_sasl_user: self.any_sasl_user.clone(),
            default_realm: self.default_realm.clone(),
            ..Providers::default()
        }
    }
}

fn verdict(query: &AccessQuery, grants: &Grants, bit: i32) -> RuleVerdict {
    let ancestors = std::iter::successors(Some(query.path.as_str()), |&child| Some(path::split(child)?.0));
    // Unlike an ACL, a policy also applies to the creation of its own root.
    let of_missing =
        ancestors.take_while(|path| *path != query.znode).map(|path| grants.check(path, bit)).max();
    match of_missing.unwrap_or_else(|| verdict_on_znode(grants, &query.znode, bit)) {
        Verdict::Permitted => RuleVerdict::Permitted,
        Verdict::Reported(rule) => RuleVerdict::Reported(grants.rule_name(rule)),
        Verdict::Refused(rule) => RuleVerdict::Refused(grants.rule_name(rule)),
    }
}

/// Decides on one permission in the sense of an ACL, in which CREATE and DELETE apply to the children of `path`.
pub fn verdict_on_znode(grants: &Grants, path: &str, bit: i32) -> Verdict {
    if bit & (perms::CREATE | perms::DELETE) == 0 {
        return grants.check(path, bit);
    }
    // No policy's path contains a NUL, so this stands for any child that has no policy of its own.
    grants.check(&format!("{}/\0", path.trim_end_matches('/')), bit)
}
