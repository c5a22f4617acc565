//! Validated configuration values, with typed accessors that fall back to the defaults in the key table.
//!
//! Each value has been checked against its entry in the key table before it is inserted, so the accessors
//! cannot fail. Each accessor takes a [`TypedKey`], so the compiler checks both the key and its type.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use super::finding::{ConfigLocation, Findings};
use super::keys::{Family, TypedKey};
use super::secret::Secret;
use super::values::{ConfigValue, default_of};

/// The explicitly configured values, indexed by key id. A member of a key family, such as `server.1`, is
/// indexed by its full name.
#[derive(Debug, Clone, Default)]
pub(crate) struct ParsedValues {
    values: BTreeMap<String, (ConfigValue, ConfigLocation)>,
}

impl ParsedValues {
    /// Stores a validated value.
    pub(crate) fn insert(&mut self, id: String, value: ConfigValue, location: ConfigLocation) {
        self.values.insert(id, (value, location));
    }

    /// Returns whether the key was set explicitly.
    pub(crate) fn has<T>(&self, key: TypedKey<T>) -> bool {
        self.values.contains_key(key.id())
    }

    /// Returns where the key was set, or [`ConfigLocation::unspecified`] if it was not.
    pub(crate) fn location_of<T>(&self, key: TypedKey<T>) -> ConfigLocation {
        self.location_of_name(key.id())
    }

    /// Returns where the operator set `name`, which may be one key of a family, such as `server.1`.
    pub(super) fn location_of_name(&self, name: &str) -> ConfigLocation {
        self.values.get(name).map_or_else(ConfigLocation::unspecified, |(_, location)| location.clone())
    }

    /// Iterates over the text values whose keys start with the prefix of `family`. Each item is the rest of
    /// the key and the value.
    pub(crate) fn family(&self, family: TypedKey<Family>) -> impl Iterator<Item = (&str, &str)> {
        let prefix = family.prefix();
        let in_family = self.values.iter().filter_map(move |(id, (value, _))| {
            let ConfigValue::Text(text) = value else {
                return None;
            };
            Some((id.strip_prefix(prefix)?, text.as_str()))
        });
        in_family.filter(|(suffix, _)| !suffix.is_empty())
    }

    /// Returns the configured value, or else the default.
    fn value<T>(&self, key: TypedKey<T>) -> Option<ConfigValue> {
        match self.values.get(key.id()) {
            Some((value, _)) => Some(value.clone()),
            None => default_of(key.entry()),
        }
    }

    /// Returns the value of a key that is stored as text, or `None` if it is unset or empty.
    fn stored_text<T>(&self, key: TypedKey<T>) -> Option<String> {
        match self.value(key) {
            Some(ConfigValue::Text(text)) if !text.is_empty() => Some(text),
            _ => None,
        }
    }

    /// Returns a boolean value.
    pub(crate) fn flag(&self, key: TypedKey<bool>) -> bool {
        match self.value(key) {
            Some(ConfigValue::Bool(v)) => v,
            // Some keys, such as `forceSync`, take `yes` or `no` instead.
            Some(ConfigValue::Text(word)) => word == "yes",
            other => unreachable!("the boolean key {key} has the value {other:?}"),
        }
    }

    /// Returns an integer value, or 0 if there is none.
    pub(crate) fn int(&self, key: TypedKey<i64>) -> i64 {
        match self.value(key) {
            Some(ConfigValue::Int(v)) => v,
            _ => 0,
        }
    }

    /// Returns an integer value, clamped to the range of `u32`.
    pub(crate) fn number(&self, key: TypedKey<i64>) -> u32 {
        u32::try_from(self.int(key).max(0)).unwrap_or(u32::MAX)
    }

    /// Returns an integer value as a `u64`. Negative values become 0.
    pub(crate) fn long(&self, key: TypedKey<i64>) -> u64 {
        u64::try_from(self.int(key)).unwrap_or(0)
    }

    /// Returns an integer value as a `usize`. Negative values become 0.
    pub(crate) fn size(&self, key: TypedKey<i64>) -> usize {
        usize::try_from(self.int(key)).unwrap_or(0)
    }

    /// Returns a positive integer value, or `None` for zero and negative values, which mean "disabled".
    pub(crate) fn limit(&self, key: TypedKey<i64>) -> Option<u32> {
        Some(self.number(key)).filter(|&n| n > 0)
    }

    /// Returns a time interval, or `None` for zero and negative values, which mean "disabled".
    pub(crate) fn interval(&self, key: TypedKey<Duration>) -> Option<Duration> {
        super::interval::parse(&self.stored_text(key)?).filter(|interval| !interval.is_zero())
    }

    /// Returns a port, or `None` if the key has no value or the value is outside the port range.
    pub(crate) fn port(&self, key: TypedKey<i64>) -> Option<u16> {
        match self.value(key) {
            Some(ConfigValue::Int(v)) => u16::try_from(v).ok(),
            _ => None,
        }
    }

    /// Returns a floating-point value.
    pub(crate) fn float(&self, key: TypedKey<f64>) -> f64 {
        match self.value(key) {
            Some(ConfigValue::Float(v)) => v,
            other => unreachable!("the floating-point key {key} has the value {other:?}"),
        }
    }

    /// Returns a string value, or `None` if it is unset or empty.
    pub(crate) fn text(&self, key: TypedKey<String>) -> Option<String> {
        self.stored_text(key)
    }

    /// Returns a string value, which is empty if the key is unset and has no default.
    pub(crate) fn word(&self, key: TypedKey<String>) -> String {
        self.text(key).unwrap_or_default()
    }

    pub(crate) fn path(&self, key: TypedKey<PathBuf>) -> Option<PathBuf> {
        self.stored_text(key).map(PathBuf::from)
    }

    pub(crate) fn secret(&self, key: TypedKey<Secret>) -> Option<Secret> {
        self.stored_text(key).map(Secret::new)
    }

    /// Splits a value at commas, trims the items and omits empty ones.
    pub(crate) fn list(&self, key: TypedKey<Vec<String>>) -> Vec<String> {
        let text = self.stored_text(key).unwrap_or_default();
        text.split(',').map(str::trim).filter(|t| !t.is_empty()).map(str::to_owned).collect()
    }
}

impl Findings {
    /// Adds an error about `key`, at the line that sets it.
    pub(super) fn error_for<T>(
        &mut self,
        given: &ParsedValues,
        key: TypedKey<T>,
        what: impl Into<String>,
        remedy: impl Into<String>,
    ) {
        self.error(&given.location_of(key), key.id(), what, remedy);
    }

    /// Adds a warning about `key`, at the line that sets it.
    pub(super) fn warn_for<T>(
        &mut self,
        given: &ParsedValues,
        key: TypedKey<T>,
        what: impl Into<String>,
        remedy: impl Into<String>,
    ) {
        self.warn(&given.location_of(key), key.id(), what, remedy);
    }
}
