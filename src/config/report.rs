//! What became of every setting: the lines of `oxkeeper check`.
//!
//! # Invariants
//!
//! * The value of a secret or of an unknown key is never shown.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::finding::{Place, clip};
use super::keys::{Key, Kind, Status};
use super::secret::Secret;

/// What became of one setting.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "verdict", rename_all = "kebab-case")]
pub enum Verdict {
    /// Does here what it does in ZooKeeper.
    Works,
    /// Nothing here could act on it.
    NoMeaning { why: String },
    /// Stops the start.
    Refused { why: String },
    /// Read and checked, not acted upon yet.
    Later {
        /// What happens instead.
        why: String,
    },
    /// Not a key.
    Unknown {
        /// The nearest right one.
        nearest: Option<String>,
    },
    /// A known key with a wrong value.
    Wrong {
        /// What is wrong.
        why: String,
    },
    /// Another setting of the same key wins.
    Overridden {
        /// Where that one stands.
        by: String,
    },
}

/// One setting and what became of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct KeyReport {
    /// Key or property as written.
    pub key: String,
    /// Its value, `***` if it may be a secret.
    pub value: String,
    /// The whole value, to notice a change that `value` hides.
    #[serde(skip)]
    written: Secret,
    /// The value in force, where it is another than the text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub used: Option<String>,
    /// File, `command line` or environment variable.
    pub source: String,
    /// Line in the file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub line: Option<usize>,
    /// A secret stands in the value, by its key or by what the key is called.
    #[serde(skip)]
    pub is_secret: bool,
    /// What became of it.
    #[serde(flatten)]
    pub verdict: Verdict,
}

impl KeyReport {
    /// A line about `name` with `text`; `key` is its row, if it has one.
    pub fn new(name: &str, text: &str, place: &Place, key: Option<&Key>, verdict: Verdict) -> Self {
        let shown = key.is_some_and(|k| k.kind != Kind::Secret);
        // Settings of a provider of one's own may be anything, as unknown keys may.
        let known = key.is_some_and(|k| k.kind == Kind::Secret && k.family().is_none());
        let is_secret = !text.is_empty() && (known || (!shown && sounds_secret(name)));
        KeyReport {
            key: clip(name),
            value: key.map_or_else(|| "***".to_owned(), |key| clip(&key.shown(text))),
            written: Secret::new(text),
            used: None,
            source: place.source.clone(),
            line: place.line,
            is_secret,
            verdict,
        }
    }
}

/// Is a secret what a key without a row is for, as far as its name tells?
fn sounds_secret(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    ["password", "passwd", "passphrase", "secret", "token", "credential", "digest"]
        .iter()
        .any(|w| name.contains(w))
}

/// Keys that stand with other values in `now` than in `before`, or in one of them alone, each once.
pub fn differences(before: &[KeyReport], now: &[KeyReport]) -> Vec<String> {
    let settled = |reports: &[KeyReport]| -> BTreeMap<String, Secret> {
        let counts = |r: &&KeyReport| !matches!(r.verdict, Verdict::Overridden { .. });
        reports.iter().filter(counts).map(|r| (r.key.clone(), r.written.clone())).collect()
    };
    let (before, now) = (settled(before), settled(now));
    let keys: BTreeSet<&String> = before.keys().chain(now.keys()).collect();
    keys.into_iter().filter(|key| before.get(*key) != now.get(*key)).cloned().collect()
}

impl Verdict {
    /// What a row's status means for a setting whose value is fine.
    pub fn of(status: Status, is_default: bool) -> Self {
        match status {
            Status::Works => Verdict::Works,
            Status::NoMeaning(why) => Verdict::NoMeaning { why: why.to_owned() },
            Status::Refused(why) if !is_default => Verdict::Refused { why: why.to_owned() },
            Status::Refused(why) => Verdict::NoMeaning { why: why.to_owned() },
            Status::NotImplemented(instead) => Verdict::Later { why: instead.to_owned() },
        }
    }
}
