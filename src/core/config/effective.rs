//! Reduces a setting to the value that takes effect, so that two spellings of one value are equal.

use std::path::{Path, PathBuf};

use super::access::{parse_clients, parse_paths};
use super::digest_algorithm::DigestAlgorithm;
use super::keys::{self, ConfigValueKind, Key};
use super::quorum::parse_member;
use super::report::{KeyReport, KeyVerdict};
use super::selector::Selector;
use super::settings::Settings;
use super::sources::SettingName;
use super::values::{ConfigValue, ValueCheck, default_of};
use super::{interval, java_values};

/// The keys whose values can change although their own lines do not.
pub const DERIVED_KEYS: [&Key; 6] = [
    keys::MIN_SESSION_TIMEOUT.entry(),
    keys::MAX_SESSION_TIMEOUT.entry(),
    keys::CLIENT_PORT.entry(),
    keys::CLIENT_PORT_ADDRESS.entry(),
    keys::SECURE_CLIENT_PORT.entry(),
    keys::SECURE_CLIENT_PORT_ADDRESS.entry(),
];

/// The value that takes effect. It has no `Debug`, because its text may be a secret.
#[derive(Clone, PartialEq, Eq)]
pub enum EffectiveValue {
    /// A number, a word from the key table or a default, which is no secret.
    Public(String),
    /// The operator's text, or the items of a list.
    Text(Vec<String>),
}

impl EffectiveValue {
    pub fn items(&self) -> &[String] {
        match self {
            EffectiveValue::Public(text) => std::slice::from_ref(text),
            EffectiveValue::Text(items) => items,
        }
    }
}

/// Returns the table entry of a setting that has an effect, and the id that all spellings of its name share.
pub fn identify(setting: &KeyReport) -> Option<(&'static Key, String)> {
    if !matches!(setting.verdict, KeyVerdict::Works | KeyVerdict::Wrong { .. }) {
        return None;
    }
    let names = [SettingName::Key(setting.key.clone()), SettingName::Property(setting.key.clone())];
    let (key, id, _) = names.iter().find_map(SettingName::resolve)?;
    Some((key, id))
}

/// Returns the value of `key` in `settings`, whose files have the text `written` for it.
pub fn value(key: &Key, written: Option<&str>, settings: &Settings) -> Option<EffectiveValue> {
    if let Some(derived) = derived(key, settings) {
        return derived.map(EffectiveValue::Public);
    }
    let given = written.and_then(|text| match java_values::interpret(key, text) {
        ValueCheck::Valid(value) | ValueCheck::Adjusted(value, ..) => Some(value),
        ValueCheck::Unset(..) => None,
        ValueCheck::Invalid(..) => Some(ConfigValue::Text(text.to_owned())),
    });
    let is_default = given.is_none();
    let items = match given.or_else(|| default_of(key))? {
        ConfigValue::Text(text) if text.is_empty() => return None,
        ConfigValue::Text(text) => canonical_items(key, &text).unwrap_or_else(|| vec![text]),
        other => return Some(EffectiveValue::Public(other.to_string())),
    };
    Some(if is_default { EffectiveValue::Public(items.concat()) } else { EffectiveValue::Text(items) })
}

/// Returns the value of a key in [`DERIVED_KEYS`], or `None` for another key.
fn derived(key: &Key, settings: &Settings) -> Option<Option<String>> {
    let Settings { session, client, .. } = settings;
    let values = [
        Some(session.min_session_timeout.to_string()),
        Some(session.max_session_timeout.to_string()),
        client.client_port.map(|port| port.to_string()),
        client.client_port_address.clone(),
        client.secure_client_port.map(|port| port.to_string()),
        client.secure_client_port_address.clone(),
    ];
    DERIVED_KEYS.iter().zip(values).find(|(derived, _)| derived.id() == key.id()).map(|(_, value)| value)
}

/// Returns `None` if `text` has no other spellings, or is invalid.
fn canonical_items(key: &Key, text: &str) -> Option<Vec<String>> {
    let is_rule = [keys::POLICIES.id(), keys::ACCESS.id()].contains(&key.id());
    let mut items = match key.kind {
        _ if is_rule && text.starts_with('/') => parse_paths(text).ok()?,
        _ if is_rule => parse_clients(text).ok()?.iter().map(selector_with_hash).collect(),
        ConfigValueKind::List => {
            text.split(',').map(str::trim).filter(|item| !item.is_empty()).map(str::to_owned).collect()
        }
        ConfigValueKind::Path => {
            vec![Path::new(text).components().collect::<PathBuf>().display().to_string()]
        }
        ConfigValueKind::Member => vec![parse_member(text).ok()?.to_string()],
        ConfigValueKind::Digest => vec![format!("{:?}", DigestAlgorithm::from_name(text)?).to_uppercase()],
        ConfigValueKind::Interval => vec![interval_text(interval::parse(text)?.as_millis())],
        _ => return None,
    };
    // Only the order of cipher suites has an effect.
    if !key.id().ends_with("ciphersuites") {
        items.sort();
        items.dedup();
    }
    Some(items)
}

fn selector_with_hash(selector: &Selector) -> String {
    match selector {
        Selector::Identity(who) => format!("{}:{}", who.scheme(), who.id().reveal()),
        other => other.to_string(),
    }
}

/// Always names the unit, because a bare number of hours is easily taken for seconds.
fn interval_text(millis: u128) -> String {
    let units = [(3_600_000, "h"), (60_000, "m"), (1000, "s")];
    let (size, unit) = units.into_iter().find(|(size, _)| millis.is_multiple_of(*size)).unwrap_or((1, "ms"));
    format!("{}{unit}", millis / size)
}
