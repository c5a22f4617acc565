//! Validated configuration values, with typed accessors that fall back to the defaults in the key table.
//!
//! Each value has been checked against its entry in the key table before it is inserted, so the accessors
//! cannot fail.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use super::finding::ConfigLocation;
use super::keys;
use super::secret::Secret;
use super::values::{ConfigValue, default_of};

/// The explicitly configured values, indexed by key id. A member of a key family, such as `server.1`, is
/// indexed by its full name.
#[derive(Debug, Clone, Default)]
pub struct ParsedValues {
    values: BTreeMap<String, (ConfigValue, ConfigLocation)>,
}

impl ParsedValues {
    /// Stores a validated value.
    pub fn insert(&mut self, id: String, value: ConfigValue, place: ConfigLocation) {
        self.values.insert(id, (value, place));
    }

    /// Returns whether the key was set explicitly.
    pub fn has(&self, id: &str) -> bool {
        self.values.contains_key(id)
    }

    /// Returns where the key was set.
    pub fn location(&self, id: &str) -> Option<&ConfigLocation> {
        self.values.get(id).map(|(_, place)| place)
    }

    /// Iterates over the text values whose keys start with `prefix`. Each item is the rest of the key and the
    /// value.
    pub fn family(&self, prefix: &str) -> impl Iterator<Item = (&str, &str)> {
        let in_family = self.values.iter().filter_map(move |(id, (value, _))| {
            let ConfigValue::Text(text) = value else {
                return None;
            };
            Some((id.strip_prefix(prefix)?, text.as_str()))
        });
        in_family.filter(|(suffix, _)| !suffix.is_empty())
    }

    fn value(&self, id: &str) -> Option<ConfigValue> {
        match self.values.get(id) {
            Some((value, _)) => Some(value.clone()),
            None => {
                let row = keys::by_id(id);
                debug_assert!(row.is_some(), "{id} is not in the key table");
                row.and_then(default_of)
            }
        }
    }

    /// Returns a boolean value.
    pub fn flag(&self, id: &str) -> bool {
        match self.value(id) {
            Some(ConfigValue::Bool(v)) => v,
            // Some keys, such as `forceSync`, take `yes` or `no` instead.
            Some(ConfigValue::Text(word)) => word == "yes",
            _ => false,
        }
    }

    /// Returns an integer value, or 0 if there is none.
    pub fn int(&self, id: &str) -> i64 {
        match self.value(id) {
            Some(ConfigValue::Int(v)) => v,
            _ => 0,
        }
    }

    /// Returns an integer value, clamped to the range of `u32`.
    pub fn number(&self, id: &str) -> u32 {
        u32::try_from(self.int(id).max(0)).unwrap_or(u32::MAX)
    }

    /// Returns an integer value as a `u64`. Negative values become 0.
    pub fn long(&self, id: &str) -> u64 {
        u64::try_from(self.int(id)).unwrap_or(0)
    }

    /// Returns an integer value as a `usize`. Negative values become 0.
    pub fn size(&self, id: &str) -> usize {
        usize::try_from(self.int(id)).unwrap_or(0)
    }

    /// Returns a positive integer value, or `None` for zero and negative values, which mean "disabled".
    pub fn limit(&self, id: &str) -> Option<u32> {
        Some(self.number(id)).filter(|&n| n > 0)
    }

    /// Returns a time interval, or `None` for zero and negative values, which mean "disabled".
    pub fn interval(&self, id: &str) -> Option<Duration> {
        super::interval::parse(&self.word(id)).filter(|interval| !interval.is_zero())
    }

    /// Returns a port, or `None` if the key has no value or the value is outside the port range.
    pub fn port(&self, id: &str) -> Option<u16> {
        match self.value(id) {
            Some(ConfigValue::Int(v)) => u16::try_from(v).ok(),
            _ => None,
        }
    }

    /// Returns a floating-point value.
    pub fn float(&self, id: &str) -> f64 {
        match self.value(id) {
            Some(ConfigValue::Float(v)) => v,
            _ => 0.0,
        }
    }

    /// Returns a string value, or `None` if it is unset or empty.
    pub fn text(&self, id: &str) -> Option<String> {
        match self.value(id) {
            Some(ConfigValue::Text(text)) if !text.is_empty() => Some(text),
            _ => None,
        }
    }

    /// Returns a string value, which is empty if the key is unset and has no default.
    pub fn word(&self, id: &str) -> String {
        self.text(id).unwrap_or_default()
    }

    pub fn path(&self, id: &str) -> Option<PathBuf> {
        self.text(id).map(PathBuf::from)
    }

    pub fn secret(&self, id: &str) -> Option<Secret> {
        self.text(id).map(Secret::new)
    }

    /// Splits a value at commas, trims the items and omits empty ones.
    pub fn list(&self, id: &str) -> Vec<String> {
        let text = self.word(id);
        text.split(',').map(str::trim).filter(|t| !t.is_empty()).map(str::to_owned).collect()
    }
}
