//! Says which settings and files each kind of refusal depends on.

use std::collections::BTreeSet;

use serde::Serialize;

use super::stores::Credentials;
use crate::commands::check::changes::comparison::{Comparison, is_stricter_size};
use crate::commands::check::changes::credentials::serves_tls;
use crate::config::Settings;
use crate::config::report::KeyReport;

/// A group of settings that decide the same thing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Topic {
    Tls,
    Tickets,
    /// Whether an authentication succeeds, and which identities it gives.
    Identities,
    /// The hash of a `digest` id, which the counts do not show.
    Digests,
    /// What an ACL permits the same identities.
    AclRules,
    Requirement,
    Policies,
    Sizes,
    LocalSessions,
    Connections,
    RequestSize,
}

/// The beginnings of the keys of each topic. A key can belong to several.
const KEYS: [(Topic, &str); 11] = [
    (Topic::Tls, "ssl. client.portUnification secureClientPort fips-mode"),
    (Topic::Tickets, "jaas. java.security. sasl.serverconfig kerberos.keytab kerberos.principal"),
    (
        Topic::Identities,
        "jaas. java.security. sasl.serverconfig security.auth_to_local kerberos.remove kerberos.allowedRealms authProvider. \
         superUser DigestAuthenticationProvider. X509AuthenticationProvider. SASLAuthenticationProvider. \
         ensembleAuthName allowSaslFailedClients fips-mode",
    ),
    (
        Topic::Digests,
        "DigestAuthenticationProvider.digestAlg DigestAuthenticationProvider.passwordCharset \
         DigestAuthenticationProvider.hashCharset",
    ),
    (Topic::AclRules, "skipACL acl. letAnySaslUserDoX authProvider."),
    (
        Topic::Requirement,
        "sessionRequireClientSASLAuth enforce.auth. access.anonymous. access.group. sessionsWithoutLogin.timeoutMs",
    ),
    (Topic::Policies, "policy. access.anonymous. access.group. superUser"),
    (Topic::Sizes, "enforceQuota memory.maxDataMb limit."),
    (Topic::LocalSessions, "localSessions"),
    (Topic::Connections, "maxClientCnxns maxCnxns"),
    (Topic::RequestSize, "jute.maxbuffer"),
];

/// Keys that begin like those of a topic, but that decide no refusal that is counted.
const EXCEPTIONS: &str = "ssl.quorum. ssl.client.keyStore. jaas.Quorum jaas.Client kerberos.keytab.maxAgeDays jute.maxbuffer.extrasize";

fn begins_with_any(key: &str, beginnings: &str) -> bool {
    beginnings.split_whitespace().any(|beginning| key.starts_with(beginning))
}

fn topics_of(key: &str) -> impl Iterator<Item = Topic> {
    let is_counted = !begins_with_any(key, EXCEPTIONS);
    KEYS.into_iter()
        .filter(move |(_, beginnings)| is_counted && begins_with_any(key, beginnings))
        .map(|(topic, _)| topic)
}

/// Returns whether a trial would show the harm of a new value of `key`.
pub(in crate::commands::check::changes) fn is_shown_by_trial(key: &str) -> bool {
    topics_of(key).next().is_some()
}

/// Which TLS clients have to connect again before the change is known to suit them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Moves {
    None,
    /// The change also concerns logins, which must not be tested on a real client: `AuthFailed` ends a ZKFC.
    WithoutLogins,
    All,
}

/// The difference between a baseline and the installed files.
pub(super) struct SettingsChange {
    pub keys: BTreeSet<String>,
    pub old: Settings,
    pub new: Settings,
    pub old_credentials: Credentials,
    pub new_credentials: Credentials,
    /// The installed settings as they are written.
    pub lines: Vec<KeyReport>,
}

impl SettingsChange {
    pub(super) fn is_empty(&self) -> bool {
        self.keys.is_empty() && self.old_credentials == self.new_credentials
    }

    /// Returns the changed keys, followed by the changed files.
    pub(super) fn names(&self) -> Vec<String> {
        let files = [Topic::Tls, Topic::Tickets].into_iter().flat_map(|topic| self.files_of(topic));
        self.keys.iter().cloned().chain(files).collect()
    }

    /// Returns the changed keys and files that can cause a refusal of these topics.
    pub(super) fn behind(&self, topics: &[Topic]) -> Vec<String> {
        let topics: Vec<Topic> =
            topics.iter().copied().filter(|topic| self.may_be_stricter(*topic)).collect();
        let keys = self.keys.iter().filter(|key| topics_of(key).any(|topic| topics.contains(&topic)));
        let keys = keys.filter(|key| self.may_lower_a_size(key)).cloned();
        keys.chain(topics.iter().flat_map(|topic| self.files_of(*topic))).collect()
    }

    fn may_be_stricter(&self, topic: Topic) -> bool {
        let is_needed = |comparison: Comparison| comparison.is_needed(&self.old, &self.new);
        match topic {
            Topic::Connections => {
                is_needed(Comparison::ConnectionsPerAddress) || is_needed(Comparison::Connections)
            }
            Topic::LocalSessions => is_needed(Comparison::LocalSessions),
            _ => true,
        }
    }

    /// Returns false for a key of [`Topic::Sizes`] that limits only rates, or that allows at least as much as before.
    fn may_lower_a_size(&self, key: &str) -> bool {
        if let Some((name, _)) = key.strip_prefix("limit.").and_then(|rest| rest.rsplit_once('.')) {
            return is_stricter_size(name, &self.old, &self.new);
        }
        match key {
            "enforceQuota" => self.new.tree.enforce_quota,
            // The default depends on the member's memory, so it may be lower or higher than a given value.
            "memory.maxDataMb" => {
                let capacities = self.old.safety.data_capacity.zip(self.new.safety.data_capacity);
                capacities.is_none_or(|(old, new)| new < old)
            }
            _ => true,
        }
    }

    fn files_of(&self, topic: Topic) -> Vec<String> {
        let old = &self.old_credentials;
        let new = &self.new_credentials;
        let files: &[(bool, &str)] = match topic {
            Topic::Tls => &[
                (old.client.key_store != new.client.key_store, "the key store"),
                (old.client.trust_store != new.client.trust_store, "the trust store"),
            ],
            // A keytab that has only gained keys refuses no ticket that it accepted before.
            Topic::Tickets => &[
                (!old.keys.is_subset(&new.keys), "the keytab"),
                (old.krb5_conf != new.krb5_conf, "krb5.conf"),
            ],
            _ => &[],
        };
        files.iter().filter(|(has_changed, _)| *has_changed).map(|(_, name)| (*name).to_owned()).collect()
    }

    pub(super) fn moves(&self) -> Moves {
        // Another path or password of a store changes no handshake, and the plan has verified the clients' chains.
        let is_setting = |key: &String| {
            topics_of(key).any(|topic| topic == Topic::Tls)
                && !begins_with_any(key, "ssl.keyStore. ssl.trustStore. ssl.server.trustStore. ssl.crl")
        };
        let chains =
            [&self.old_credentials, &self.new_credentials].map(|own| own.client.chain.issuer_and_names());
        if !serves_tls(&self.old) || (chains[0] == chains[1] && !self.keys.iter().any(is_setting)) {
            Moves::None
        } else if self.behind(&[Topic::Tickets, Topic::Identities]).is_empty() {
            Moves::All
        } else {
            Moves::WithoutLogins
        }
    }
}
