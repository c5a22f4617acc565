//! The table of all configuration keys.
//!
//! Each entry gives a key's name and system property, the values it accepts, its default, its description,
//! and how far Oxkeeper supports it. The loader, `oxkeeper check`, `oxkeeper keys` and the generator of
//! `docs/reference/configuration.md` all use this table. The entries are split by topic over the submodules.
//!
//! An entry that the code refers to starts with a name and a type, as in `TICK_TIME: i64 = ...`. This defines
//! the constant [`TICK_TIME`], a [`TypedKey`], which is the only way to read the key's value. To add a
//! setting, add such an entry and read it in `settings`, for example with `given.number(keys::TICK_TIME)`.
//! The constant of a new key is visible only in this crate.
//!
//! # Invariants
//!
//! * Every key of ZooKeeper 3.9.5 has an entry, with both its zoo.cfg name and its system property.
//! * Every default is a valid value for its key, unless it starts with `=` and a space. That prefix marks a
//!   description of the default, as in `= flushDelay / 3`.

mod access;
mod basic;
mod net;
mod operate;
mod quorum;
mod storage;
mod throttle;
mod tls;
mod typed;
mod vocabulary;

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::LazyLock;

pub use self::{access::*, basic::*, net::*, operate::*, quorum::*, storage::*, throttle::*, tls::*};
pub(crate) use typed::{Family, TypedKey};
pub use vocabulary::Area;
pub use vocabulary::{ConfigValueKind, KeySupport};

/// One entry of the key table.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Key {
    /// The name in zoo.cfg, or empty if there is none. In a family of keys such as `server.<id>`, `<...>`
    /// marks the variable part.
    pub name: &'static str,
    /// The Java system property, or empty if there is none. `env:X` denotes the environment variable `X`.
    pub property: &'static str,
    /// The values that the key accepts.
    pub kind: ConfigValueKind,
    /// The default value, or empty if there is none. Text that starts with `=` and a space describes the
    /// default in words and is not a value.
    pub default: &'static str,
    /// The unit of the value, or empty if it has none.
    pub unit: &'static str,
    /// The section of the documentation that lists the key.
    pub area: Area,
    /// How far Oxkeeper supports the key.
    pub status: KeySupport,
    /// Whether ZooKeeper lacks the key. No existing ZooKeeper deployment depends on such a key, so an invalid
    /// value is an error.
    pub is_oxkeeper_only: bool,
    /// Whether a reload applies a new value, which `server::lifecycle::reload` has to implement.
    pub is_reloadable: bool,
    /// The description shown to operators.
    pub doc: &'static str,
}

impl Key {
    const fn oxkeeper_only(self) -> Key {
        Key { is_oxkeeper_only: true, ..self }
    }

    const fn reloadable(self) -> Key {
        Key { is_reloadable: true, ..self }
    }

    /// Returns the identifier of the key: its zoo.cfg name if it has one, and otherwise its system property.
    pub const fn id(&self) -> &'static str {
        if self.name.is_empty() { self.property } else { self.name }
    }

    /// Returns the common prefix if this entry describes a family of keys.
    pub fn family(&self) -> Option<&'static str> {
        let (prefix, _) = self.name.split_once('<')?;
        Some(match prefix {
            // ZooKeeper matches these two prefixes without the dot.
            "group." => "group",
            "weight." => "weight",
            other => other,
        })
    }

    /// Returns `value` in a form that is safe to print. A secret, or the password hash in an identity, is
    /// replaced by `***`.
    pub fn masked<'a>(&self, value: &'a str) -> Cow<'a, str> {
        let holds_identity = self.family().is_some_and(|family| {
            matches!(family, "limit." | "policy." | "access.") || family.starts_with("admin.auth.")
        });
        match self.kind {
            ConfigValueKind::Secret => "***".into(),
            _ if holds_identity => super::identity::without_hash(value),
            _ => value.into(),
        }
    }

    /// Returns whether this entry describes an environment variable.
    pub fn is_environment(&self) -> bool {
        self.kind == ConfigValueKind::Environment
    }
}

/// The parts of the table, one per submodule.
pub(crate) const PARTS: [&[Key]; 8] = [
    basic::KEYS,
    storage::KEYS,
    net::KEYS,
    throttle::KEYS,
    access::KEYS,
    tls::KEYS,
    quorum::KEYS,
    operate::KEYS,
];

/// Iterates over all entries.
pub fn all() -> impl Iterator<Item = &'static Key> {
    PARTS.into_iter().flatten()
}

/// Lookup tables for the entries. Loading a configuration looks up each key several times.
struct KeyTableIndex {
    names: HashMap<&'static str, &'static Key>,
    properties: HashMap<&'static str, &'static Key>,
    /// The name prefixes of the key families, in table order.
    families: Vec<(&'static str, &'static Key)>,
    /// The system property prefixes of the key families, in table order.
    property_families: Vec<(&'static str, &'static Key)>,
}

static INDEX: LazyLock<KeyTableIndex> = LazyLock::new(|| {
    let mut index = KeyTableIndex {
        names: HashMap::new(),
        properties: HashMap::new(),
        families: Vec::new(),
        property_families: Vec::new(),
    };
    for key in all() {
        match key.family() {
            None => drop(index.names.entry(key.name).or_insert(key)),
            // The entry `<any other key>` exists only for the documentation and must not match every name.
            Some("") => {}
            Some(prefix) => index.families.push((prefix, key)),
        }
        if key.property.is_empty() || key.is_environment() {
            continue;
        }
        index.properties.entry(key.property).or_insert(key);
        // Likewise, skip `zookeeper.<key>`, which would match every property.
        if let Some((prefix, _)) = key.property.split_once('<')
            && prefix.len() > PREFIX.len()
        {
            index.property_families.push((prefix, key));
        }
    }
    index
});

fn of_family(families: &[(&str, &'static Key)], name: &str) -> Option<&'static Key> {
    families.iter().find(|(prefix, _)| name.starts_with(prefix)).map(|(_, key)| *key)
}

/// Returns the first entry with the given id.
#[cfg(test)]
pub(crate) fn by_id(id: &str) -> Option<&'static Key> {
    all().find(|key| key.id() == id)
}

/// Returns the entry for a zoo.cfg key. An exact match takes precedence over a key family.
pub fn by_name(name: &str) -> Option<&'static Key> {
    if name.is_empty() {
        return None;
    }
    INDEX.names.get(name).copied().or_else(|| of_family(&INDEX.families, name))
}

/// Returns the entry for a system property. An exact match takes precedence over a key family.
pub fn by_property(property: &str) -> Option<&'static Key> {
    INDEX.properties.get(property).copied().or_else(|| of_family(&INDEX.property_families, property))
}

/// The prefix of most of ZooKeeper's system properties.
pub(crate) const PREFIX: &str = "zookeeper.";

/// Names that appear in ZooKeeper's administrator guide but that ZooKeeper never reads, each paired with the
/// key that ZooKeeper reads instead. They are used only to suggest the correct key for an unknown one.
pub(crate) const DOCUMENTED_ALIASES: [(&str, &str); 20] = [
    ("advancedFlowControlEnabled", "netty.advancedFlowControl.enabled"),
    ("outstandingHandshake.limit", "netty.server.outstandingHandshake.limit"),
    ("requestThrottleLimit", "request_throttle_max_requests"),
    ("requestThrottleStallTime", "request_throttle_stall_time"),
    ("requestThrottleDropStale", "request_throttle_drop_stale"),
    ("requestStaleLatencyCheck", "request_stale_latency_check"),
    ("requestStaleConnectionCheck", "request_stale_connection_check"),
    ("throttledOpWaitTime", "throttled_op_wait_time"),
    ("connectionMaxTokens", "connection_throttle_tokens"),
    ("connectionTokenFillTime", "connection_throttle_fill_time"),
    ("connectionTokenFillCount", "connection_throttle_fill_count"),
    ("connectionFreezeTime", "connection_throttle_freeze_time"),
    ("connectionDropIncrease", "connection_throttle_drop_increase"),
    ("connectionDropDecrease", "connection_throttle_drop_decrease"),
    ("connectionDecreaseRatio", "connection_throttle_decrease_ratio"),
    ("maxTimeToWaitForEpoch", "leader.maxTimeToWaitForEpoch"),
    ("maxConcurrentSnapSyncs", "leader.maxConcurrentSnapSyncs"),
    ("maxConcurrentDiffSyncs", "leader.maxConcurrentDiffSyncs"),
    ("skipAcl", "skipACL"),
    ("fsyncWarningThresholdMS", "fsync.warningthresholdms"),
];

/// Defines one part of the table as `KEYS`. Entries have the form
/// `name property kind, default unit status, doc;` and are grouped in `area => { ... }` blocks. An entry that
/// is preceded by `HANDLE: Type =` also defines the constant `HANDLE`, a `TypedKey<Type>`.
/// The marks `oxkeeper_only,` and `reloadable,` go before `doc`.
macro_rules! table {
    (@handle [] $entry:expr) => {};
    (@handle [$handle:ident: $type:ty] $entry:expr) => {
        pub const $handle: TypedKey<$type> = TypedKey::new(&$entry);
    };
    ($($area:expr => {$(
        $($handle:ident: $type:ty =)?
        $name:literal $property:literal $kind:expr, $default:literal $unit:literal $status:expr,
        $($mark:ident,)* $doc:literal;
    )*})*) => {
        pub(super) const KEYS: &[Key] =
            &[$($(entry!($area, $name, $property, $kind, $default, $unit, $status, $doc)$(.$mark())*,)*)*];

        $($(
            table!(
                @handle [$($handle: $type)?]
                entry!($area, $name, $property, $kind, $default, $unit, $status, $doc)$(.$mark())*
            );
        )*)*
    };
}
use table;

/// Expands to one [`Key`].
macro_rules! entry {
    ($area:expr, $name:expr, $property:expr, $kind:expr, $default:expr, $unit:expr, $status:expr, $doc:expr) => {
        Key {
            name: $name,
            property: $property,
            kind: $kind,
            default: $default,
            unit: $unit,
            area: $area,
            status: $status,
            is_oxkeeper_only: false,
            is_reloadable: false,
            doc: $doc,
        }
    };
}
use entry;

/// Shorthands for writing table entries.
mod row {
    pub(super) use std::path::PathBuf;
    pub(super) use std::time::Duration;

    pub(super) use super::super::secret::Secret;
    pub(super) use super::{Area, ConfigValueKind, Family, Key, KeySupport, TypedKey, entry, table};

    pub(super) const BOOL: ConfigValueKind = ConfigValueKind::Bool;
    pub(super) const TEXT: ConfigValueKind = ConfigValueKind::Text;
    pub(super) const PATH: ConfigValueKind = ConfigValueKind::Path;
    pub(super) const HOST: ConfigValueKind = ConfigValueKind::Host;
    pub(super) const LIST: ConfigValueKind = ConfigValueKind::List;
    pub(super) const SECRET: ConfigValueKind = ConfigValueKind::Secret;
    pub(super) const ENV: ConfigValueKind = ConfigValueKind::Environment;
    pub(super) const PORT: ConfigValueKind = int(0, 65_535);
    pub(super) const ANY_INT: ConfigValueKind = int(i32::MIN as i64, INT_MAX);
    pub(super) const INT_MAX: i64 = i32::MAX as i64;
    pub(super) const YES_NO: ConfigValueKind = ConfigValueKind::Word { of: &["yes", "no"], exact: true };

    pub(super) const WORKS: KeySupport = KeySupport::Works;

    pub(super) const fn int(min: i64, max: i64) -> ConfigValueKind {
        ConfigValueKind::Int { min, max, raise: None }
    }

    /// An integer from `min` to the maximum of a Java `int`.
    pub(super) const fn from(min: i64) -> ConfigValueKind {
        int(min, INT_MAX)
    }

    /// An integer from `min` to the maximum of a Java `long`.
    pub(super) const fn long(min: i64) -> ConfigValueKind {
        int(min, i64::MAX)
    }

    /// Any Java `int`. Values below `to` are raised to `to` with a warning.
    pub(super) const fn raised(to: i64) -> ConfigValueKind {
        ConfigValueKind::Int { min: i32::MIN as i64, max: INT_MAX, raise: Some(to) }
    }

    pub(super) const fn no_effect(why: &'static str) -> KeySupport {
        KeySupport::NoMeaning(why)
    }

    pub(super) const fn word(of: &'static [&'static str]) -> ConfigValueKind {
        ConfigValueKind::Word { of, exact: false }
    }

    pub(super) const fn class(known: &'static [&'static str]) -> ConfigValueKind {
        ConfigValueKind::Class { known, strict: true }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// The name and system property of every key in ZooKeeper 3.9.5 to 3.10.0.
    const REFERENCE: &str = include_str!("../../../../tests/data/config-keys.txt");

    #[test]
    fn every_key_of_zookeeper_has_a_row() {
        let have: BTreeSet<(&str, &str)> = all().map(|k| (k.name, k.property)).collect();
        let missing: Vec<&str> = REFERENCE
            .lines()
            .filter(|line| !line.starts_with('#'))
            .filter(|line| !have.contains(&line.split_once('\t').unwrap_or_default()))
            .collect();
        assert_eq!(missing, Vec::<&str>::new());
        assert!(have.len() >= 289);
    }

    #[test]
    fn no_row_is_there_twice_and_all_are_described() {
        let mut seen = BTreeSet::new();
        for key in all() {
            assert!(seen.insert((key.name, key.property)), "{} twice", key.id());
            assert!(key.doc.ends_with('.') && key.doc.len() > 10, "{}", key.id());
            assert!(!key.id().is_empty());
            if let KeySupport::NoMeaning(why) | KeySupport::Refused(why) = key.status {
                assert!(why.len() > 10, "{}", key.id());
            }
        }
    }

    #[test]
    fn keys_are_found_by_name_property_and_family() {
        assert_eq!(by_name("tickTime").map(Key::id), Some("tickTime"));
        assert_eq!(by_name("server.3").map(Key::id), Some("server.<id>"));
        assert_eq!(by_name("server.realm").map(Key::id), Some("server.realm"));
        assert_eq!(by_name("groupies").map(Key::id), Some("group.<gid>"));
        assert_eq!(by_name("superUser.a").map(Key::id), Some("superUser.<suffix>"));
        assert_eq!(by_name("tickTimes"), None);
        assert_eq!(by_name(""), None);
        let by = |p| by_property(p).map(Key::id);
        assert_eq!(by("zookeeper.snapCount"), Some("snapCount"));
        assert_eq!(by("zookeeper.authProvider.sasl"), Some("authProvider.<n>"));
        assert_eq!(by("jute.maxbuffer"), Some("jute.maxbuffer"));
        assert_eq!(by("zookeeper.nonsense"), None);
        assert_eq!(by("env:JVMFLAGS"), None);
    }

    #[test]
    fn documented_aliases_are_not_keys_but_map_to_keys() {
        for (alias, key) in DOCUMENTED_ALIASES {
            assert!(by_name(alias).is_none(), "{alias}");
            assert!(by_name(key).is_some(), "{key}");
        }
    }
}
