//! Predicts which `sasl` ids clients lose when the settings that map their names change.
//!
//! Only the KDC knows which principals exist, and mapping rules cannot be inverted. The prediction therefore passes
//! likely names through both mappings: a user and a service that are named after the id, Hadoop's services, the words
//! of the old rules, and the DIGEST-MD5 users.

use std::collections::BTreeSet;

use crate::auth::names::NamePolicy;
use crate::auth::policy::Client;
use crate::auth::sasl::Mechanism;
use crate::auth::{AclCaller, Providers};
use crate::config::ConfiguredId;
use crate::config::Settings;
use crate::config::selector::Selector;
use crate::kerberos::krb5_conf::Krb5Conf;
use crate::kerberos::name_policy;
use crate::replica::providers;
use crate::types::Id;

/// Hadoop's rules select these with patterns such as `[ndj]n`, which contain no whole name.
const HADOOP_SERVICES: [&str; 6] = ["nn", "dn", "jn", "rm", "nm", "jhs"];

/// Where an id is named. Each place compares it with a client in its own way.
#[derive(Debug, Clone, Copy)]
pub(in crate::commands::check) enum IdUsage {
    Acl,
    AccessRule,
    SuperUser,
}

/// What a change does to the clients that match an id.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::commands::check) enum IdOutcome {
    Kept,
    /// This client no longer matches.
    Lost(String),
    /// This client no longer matches, but more likely ones, such as those of the local realm, still do.
    Narrowed(String),
    /// None of the likely names matches before the change.
    Unknown,
}

/// How a server with certain settings identifies its clients.
pub(in crate::commands::check) struct IdMapping<'a> {
    settings: &'a Settings,
    names: NamePolicy,
    providers: Providers,
    realms: BTreeSet<String>,
}

impl<'a> IdMapping<'a> {
    /// Returns `None` if a mapping rule is invalid.
    pub(in crate::commands::check) fn new(settings: &'a Settings, conf: &Krb5Conf) -> Option<Self> {
        let names = name_policy(settings, conf).ok()?;
        let default_realm = names.default_realm().map(str::to_owned);
        let known = conf.known_realms().into_iter().map(str::to_owned);
        let realms = known.chain(names.mapped_realms().iter().cloned()).collect();
        Some(IdMapping {
            settings,
            names,
            providers: Providers { default_realm, ..providers(settings) },
            realms,
        })
    }

    /// Returns everything that decides whether a client matches an id.
    pub(super) fn inputs(&self) -> impl PartialEq {
        let auth = &self.settings.auth;
        (
            (self.settings.accepts_kerberos(), self.settings.password_users()),
            (&auth.auth_to_local, &auth.kerberos_allowed_realms),
            (auth.kerberos_remove_host_from_principal, auth.kerberos_remove_realm_from_principal),
            (self.names.default_realm(), self.names.own_realm()),
            (self.providers.sasl, self.providers.short_names, &self.providers.any_sasl_user),
        )
    }

    pub(in crate::commands::check) fn providers(&self) -> &Providers {
        &self.providers
    }

    pub(in crate::commands::check) fn id_of(&self, mechanism: Mechanism, name: &str) -> Option<String> {
        let can_authenticate = match mechanism {
            Mechanism::Gssapi => self.settings.accepts_kerberos(),
            Mechanism::DigestMd5 => self.settings.password_users().contains(&name),
        };
        self.names.id(mechanism, name).ok().filter(|_| can_authenticate)
    }

    fn matches(&self, usage: IdUsage, wanted: &str, name: &str, held: Option<&str>) -> bool {
        let Some(held) = held else { return false };
        match usage {
            // The id `super` matches every entry, but stands for no application.
            IdUsage::Acl if held == crate::auth::names::SUPER => held == wanted,
            IdUsage::Acl => self.providers.matches("sasl", held, wanted),
            IdUsage::SuperUser => wanted == held || wanted == name,
            IdUsage::AccessRule => {
                let caller = AclCaller { providers: &self.providers, identities: &[Id::new("sasl", held)] };
                let selector = Selector::Identity(ConfiguredId::new("sasl", wanted));
                Client::new(caller, Some(name)).matches(&selector, &self.settings.access, &[])
            }
        }
    }

    fn is_local(&self, name: &str) -> bool {
        let local = [self.names.default_realm(), self.names.own_realm()];
        name.rsplit_once('@').is_none_or(|(_, realm)| local.contains(&Some(realm)))
    }
}

/// A client that may exist, with its id before and after the change. It has none if it is refused.
struct SampleClient {
    name: String,
    old_id: Option<String>,
    new_id: Option<String>,
}

pub(in crate::commands::check) struct MappingChange<'a> {
    old: IdMapping<'a>,
    new: IdMapping<'a>,
    /// The clients that are tried for every id.
    common: Vec<SampleClient>,
}

impl<'a> MappingChange<'a> {
    pub(in crate::commands::check) fn new(old: IdMapping<'a>, new: IdMapping<'a>) -> Self {
        let settings = old.settings;
        let change = MappingChange { old, new, common: Vec::new() };
        let words = settings.auth.auth_to_local.split(|c: char| !c.is_alphanumeric() && !"-_".contains(c));
        let words: BTreeSet<&str> = words.filter(|word| word.len() > 1).chain(HADOOP_SERVICES).collect();
        let principals = words.into_iter().flat_map(|word| change.principals_named(word));
        let users = settings.password_users().into_iter();
        let users = users.map(|user| change.sample(Mechanism::DigestMd5, user.to_owned()));
        MappingChange { common: principals.chain(users).collect(), ..change }
    }

    pub(in crate::commands::check) fn outcome(&self, usage: IdUsage, id: &str) -> IdOutcome {
        let namesakes = self.principals_named(id);
        let (kept, lost): (Vec<_>, Vec<_>) = namesakes
            .iter()
            .chain(&self.common)
            .filter(|client| self.old.matches(usage, id, &client.name, client.old_id.as_deref()))
            .partition(|client| self.new.matches(usage, id, &client.name, client.new_id.as_deref()));
        // That the user nn@REALM keeps an id is no help to the service nn/HOST@REALM, so one local loss is enough.
        // A super user is rarely a service.
        let is_likely = |name: &str| !matches!(usage, IdUsage::SuperUser) || !name.contains('/');
        let local = lost.iter().find(|client| self.old.is_local(&client.name) && is_likely(&client.name));
        match local.or(lost.first()) {
            Some(client) if local.is_some() || kept.is_empty() => IdOutcome::Lost(client.name.clone()),
            Some(client) => IdOutcome::Narrowed(client.name.clone()),
            None if kept.is_empty() => IdOutcome::Unknown,
            None => IdOutcome::Kept,
        }
    }

    /// Completes `name` with a host and with each known realm, unless it has them.
    fn principals_named(&self, name: &str) -> Vec<SampleClient> {
        let (local, realms) = match name.rsplit_once('@') {
            Some((local, realm)) => (local, vec![realm]),
            None => (name, self.old.realms.union(&self.new.realms).map(String::as_str).collect()),
        };
        // A rule may select the site's domain, which a member's host probably has.
        let members = self.old.settings.quorum.ensemble.members.values();
        let host = members.flat_map(|member| &member.addresses).next().map_or("HOST", |first| &first.host);
        let service = (!local.contains('/')).then(|| format!("{local}/{host}"));
        let locals = service.as_deref().into_iter().chain([local]);
        let names = locals.flat_map(|local| realms.iter().map(move |realm| format!("{local}@{realm}")));
        names.map(|name| self.sample(Mechanism::Gssapi, name)).collect()
    }

    fn sample(&self, mechanism: Mechanism, name: String) -> SampleClient {
        SampleClient {
            old_id: self.old.id_of(mechanism, &name),
            new_id: self.new.id_of(mechanism, &name),
            name,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::IdOutcome::{Kept, Lost, Narrowed, Unknown};
    use super::IdUsage::{AccessRule, Acl, SuperUser};
    use super::*;

    const TO_HDFS: &str = "RULE:[2:$1@$0]([ndj]n@OWN)s/.*/hdfs/ DEFAULT";
    const TRUSTED: &str = "RULE:[1:$1@$0](.*@FAR)s/@.*//";

    fn site(rules: &str) -> Settings {
        let mut settings = Settings::default();
        settings.auth.kerberos_keytab = Some("/no/keytab".into());
        settings.auth.krb5_realm = Some("OWN".to_owned());
        settings.auth.kerberos_remove_host_from_principal = true;
        settings.auth.kerberos_remove_realm_from_principal = true;
        settings.auth.auth_to_local = rules.to_owned();
        settings
    }

    fn outcome(old: &Settings, new: &Settings, usage: IdUsage, id: &str) -> IdOutcome {
        let [old, new] = [old, new].map(|settings| IdMapping::new(settings, &Krb5Conf::default()).unwrap());
        MappingChange::new(old, new).outcome(usage, id)
    }

    #[test]
    fn a_rule_for_another_realm_needs_the_default_rule() {
        let plain = site("DEFAULT");
        let both = site(&format!("{TRUSTED} DEFAULT"));
        assert_eq!(outcome(&plain, &site(TRUSTED), Acl, "nn"), Lost("nn/HOST@OWN".into()));
        assert_eq!(outcome(&plain, &both, Acl, "nn"), Kept);
        assert_eq!(outcome(&both, &plain, Acl, "nn"), Narrowed("nn@FAR".into()));
    }

    #[test]
    fn a_service_can_lose_an_id_that_a_user_of_the_same_name_keeps() {
        assert_eq!(outcome(&site("DEFAULT"), &site(TO_HDFS), Acl, "nn"), Lost("nn/HOST@OWN".into()));
        assert_eq!(outcome(&site("DEFAULT"), &site(TO_HDFS), Acl, "hbase"), Kept);
        assert!(matches!(outcome(&site("DEFAULT"), &site(TO_HDFS), SuperUser, "nn"), Narrowed(_)));
        assert_eq!(outcome(&site(TO_HDFS), &site("DEFAULT"), Acl, "hdfs"), Lost("dn/HOST@OWN".into()));
    }

    #[test]
    fn each_usage_is_compared_as_the_server_compares_it() {
        let old = site("DEFAULT");
        let mut new = old.clone();
        new.auth.kerberos_remove_realm_from_principal = false;
        assert!(matches!(outcome(&old, &new, Acl, "nn"), Lost(_)));
        assert!(matches!(outcome(&old, &new, SuperUser, "admin"), Lost(_)));
        assert_eq!(outcome(&old, &new, SuperUser, "admin@OWN"), Kept);
        assert_eq!(outcome(&old, &new, AccessRule, "nn"), Kept);
        new.auth.compare_short_name = true;
        assert_eq!(outcome(&old, &new, Acl, "nn"), Kept);
    }

    #[test]
    fn an_id_that_no_likely_client_had_is_unknown() {
        assert_eq!(outcome(&site("DEFAULT"), &Settings::default(), Acl, "nn/old@OWN"), Unknown);
    }
}
