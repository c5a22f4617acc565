//! Reports on how each setting was treated. `oxkeeper check` prints one line per report.
//!
//! # Invariants
//!
//! * A report never shows the value of a secret or of an unknown key.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::finding::{ConfigLocation, Finding, clip};
use super::keys::{ConfigValueKind, Key, KeySupport};
use super::secret::Secret;

/// How a setting was treated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "verdict", rename_all = "kebab-case")]
pub enum KeyVerdict {
    /// The setting is valid and takes effect.
    Works,
    /// The setting has no effect in Oxkeeper.
    NoMeaning { why: String },
    /// The setting is not supported and prevents the server from starting.
    Refused { why: String },
    /// The setting is validated but not implemented.
    Later {
        /// What happens instead.
        why: String,
    },
    /// The key is unknown.
    Unknown {
        /// The most similar known key, if any is close enough.
        nearest: Option<String>,
    },
    /// The key is known, but its value is invalid.
    Wrong {
        /// What is wrong.
        why: String,
    },
    /// Another setting of the same key takes precedence.
    Overridden {
        /// The location of that setting.
        by: String,
    },
}

/// One setting and how it was treated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct KeyReport {
    /// Key or property as written.
    pub key: String,
    /// The value for display, or `***` if it may be a secret.
    pub value: String,
    /// The full value, used to detect changes that masking or truncation hides in `value`.
    #[serde(skip)]
    written: Secret,
    /// The effective value, if it differs from the configured text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub used: Option<String>,
    /// A file name, `command line` or the name of an environment variable.
    pub source: String,
    /// Line number in the file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub line: Option<usize>,
    /// Whether the value is a secret. If the key table does not say, this is guessed from the name of the
    /// key.
    #[serde(skip)]
    pub is_secret: bool,
    /// How the setting was treated.
    #[serde(flatten)]
    pub verdict: KeyVerdict,
}

impl KeyReport {
    /// Returns whether `finding` is about this setting. A finding may name a property without its prefix.
    pub fn is_subject_of(&self, finding: &Finding) -> bool {
        let is_named = |key: &str| self.key == key || self.key.strip_prefix("zookeeper.") == Some(key);
        self.line == finding.line
            && self.source == finding.source
            && finding.key.as_deref().is_some_and(is_named)
    }

    /// Creates a report for the setting `name=text`. `key` is its entry in the key table, if it has one.
    pub(crate) fn new(
        name: &str,
        text: &str,
        location: &ConfigLocation,
        key: Option<&Key>,
        verdict: KeyVerdict,
    ) -> Self {
        let shown = key.is_some_and(|k| k.kind != ConfigValueKind::Secret);
        // The `metricsProvider.<other>` family is masked because, like an unknown key, it could hold
        // anything. Whether such a setting really is a secret is guessed from its name.
        let known = key.is_some_and(|k| k.kind == ConfigValueKind::Secret && k.family().is_none());
        let is_secret = !text.is_empty() && (known || (!shown && sounds_secret(name)));
        KeyReport {
            key: clip(name),
            value: key.map_or_else(|| "***".to_owned(), |key| clip(&key.masked(text))),
            written: Secret::new(text),
            used: None,
            source: location.source.clone(),
            line: location.line,
            is_secret,
            verdict,
        }
    }

    pub fn written(&self) -> &Secret {
        &self.written
    }
}

/// Returns whether the name of an unknown key suggests that its value is a secret.
fn sounds_secret(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    ["password", "passwd", "passphrase", "secret", "token", "credential", "digest"]
        .iter()
        .any(|w| name.contains(w))
}

/// Returns the keys that were added, removed or changed between `before` and `now`, each once. Overridden
/// settings are ignored.
pub fn changed_keys(before: &[KeyReport], now: &[KeyReport]) -> Vec<String> {
    let settled = |reports: &[KeyReport]| -> BTreeMap<String, Secret> {
        let counts = |r: &&KeyReport| !matches!(r.verdict, KeyVerdict::Overridden { .. });
        reports.iter().filter(counts).map(|r| (r.key.clone(), r.written.clone())).collect()
    };
    let before = settled(before);
    let now = settled(now);
    let keys: BTreeSet<&String> = before.keys().chain(now.keys()).collect();
    keys.into_iter().filter(|key| before.get(*key) != now.get(*key)).cloned().collect()
}

impl KeyVerdict {
    /// Returns the verdict for a valid setting of a key with the given status. A refused key is tolerated as
    /// long as it has its default value.
    pub(crate) fn of(status: KeySupport, is_default: bool) -> Self {
        match status {
            KeySupport::Works => KeyVerdict::Works,
            KeySupport::NoMeaning(why) => KeyVerdict::NoMeaning { why: why.to_owned() },
            KeySupport::Refused(why) if !is_default => KeyVerdict::Refused { why: why.to_owned() },
            KeySupport::Refused(why) => KeyVerdict::NoMeaning { why: why.to_owned() },
            KeySupport::NotImplemented(instead) => KeyVerdict::Later { why: instead.to_owned() },
        }
    }
}
