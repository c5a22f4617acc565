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

#[allow(unused_imports)] // the list below shadows all handles of a module that has no newer key
pub(crate) use self::{access::*, basic::*, net::*, operate::*, quorum::*, storage::*, throttle::*, tls::*};
pub(crate) use typed::{Family, TypedKey};
pub(crate) use vocabulary::Area;
pub use vocabulary::{ConfigValueKind, KeySupport};

// The handles that releases up to 0.6.0 have exported. Do not add new keys to this list.
pub use access::{
    ACCESS, ACL_COMPARE_SHORT_NAME, ACL_EXISTS_NEEDS_READ, ALLOW_SASL_FAILED_CLIENTS, AUTH_PROVIDERS,
    CLOSE_EXPIRED_CREDENTIALS, DIGEST_AUTH_DIGEST_ALG, DIGEST_AUTH_ENABLED, DIGEST_AUTH_HASH_CHARSET,
    DIGEST_AUTH_PASSWORD_CHARSET, DIGEST_AUTH_SUPER_DIGEST, ENABLE_EAGER_ACL_CHECK, ENFORCE_AUTH_ENABLED,
    ENFORCE_AUTH_SCHEMES, ENFORCE_QUOTA, ENSEMBLE_AUTH_NAME, EXTRA_SUPER_USERS, IP_AUTH_USE_X_FORWARDED_FOR,
    JAAS_CONFIG, KERBEROS_ALLOWED_REALMS, KERBEROS_KEYTAB, KERBEROS_MIN_RE_LOGIN_TIME_MS, KERBEROS_PRINCIPAL,
    KERBEROS_REMOVE_HOST_FROM_PRINCIPAL, KERBEROS_REMOVE_REALM_FROM_PRINCIPAL, KRB5_CONF, KRB5_KDC,
    KRB5_REALM, LET_ANY_SASL_USER_DO_X, POLICIES, REQUIRE_KERBEROS_CONFIG, SASL_AUTH_SUPER_PASSWORD,
    SASL_SERVERCONFIG, SECURITY_AUTH_TO_LOCAL, SESSION_REQUIRE_CLIENT_SASL_AUTH, SESSION_SECRET_FILE,
    SESSIONS_WITHOUT_LOGIN_MAX, SESSIONS_WITHOUT_LOGIN_MAX_BYTES, SESSIONS_WITHOUT_LOGIN_MAX_PER_SOURCE,
    SESSIONS_WITHOUT_LOGIN_TIMEOUT_MS, SKIP_ACL, SUPER_USER, X509_AUTH_SUPER_USER,
};
pub use basic::{
    DATA_DIR, EMULATE_353_TTL_NODES, EXTENDED_TYPES_ENABLED, LOCAL_SESSIONS_ENABLED,
    LOCAL_SESSIONS_UPGRADING_ENABLED, MAX_SESSION_TIMEOUT, MIN_SESSION_TIMEOUT, READONLYMODE_ENABLED,
    TICK_TIME, ZNODE_CONTAINER_CHECK_INTERVAL_MS, ZNODE_CONTAINER_MAX_NEVER_USED_INTERVAL_MS,
    ZNODE_CONTAINER_MAX_PER_MINUTE,
};
pub use net::{
    CLIENT_PORT, CLIENT_PORT_ADDRESS, CLIENT_PORT_LISTEN_BACKLOG, CLIENT_TCP_KEEP_ALIVE,
    FOUR_LETTER_WHITELIST, JUTE_MAXBUFFER, JUTE_MAXBUFFER_EXTRASIZE, MAX_CLIENT_CNXNS, MAX_CNXNS,
    MULTI_READ_MAX_OPS, MULTI_READ_MAX_RESPONSE_BYTES, NIO_SESSIONLESS_CNXN_TIMEOUT, PREFER_IPV4_STACK,
};
pub use operate::{
    ADMIN_AUTH_DIGEST, ADMIN_AUTH_KERBEROS, ADMIN_AUTH_KERBEROS_KEYTAB, ADMIN_AUTH_KERBEROS_PRINCIPAL,
    ADMIN_AUTH_OPERATE, ADMIN_AUTH_READ, ADMIN_AUTH_RESTORE, ADMIN_AUTH_X509, ADMIN_COMMAND_URL,
    ADMIN_ENABLE_SERVER, ADMIN_FORCE_HTTPS, ADMIN_IDLE_TIMEOUT, ADMIN_NEED_CLIENT_AUTH,
    ADMIN_PORT_UNIFICATION, ADMIN_RATE_LIMITER_INTERVAL_IN_MS, ADMIN_RESTORE_ENABLED, ADMIN_SERVER_ADDRESS,
    ADMIN_SERVER_PORT, ADMIN_SNAPSHOT_ENABLED, AUDIT_ENABLE, AUDIT_FILE, AUDIT_FILE_MAX_COUNT,
    AUDIT_FILE_MAX_SIZE_MB, AUDIT_LAYOUT, AUDIT_MIN_RETENTION_HOURS, AUDIT_REQUIRED, AUDIT_WHEN_FLOODED,
    AUDIT_WHEN_FULL, FORCE_SNAPSHOT_SYNC, FSYNC_WARNING_THRESHOLD_MS, KERBEROS_KEYTAB_MAX_AGE_DAYS,
    LEADER_ACK_LOGGING_FREQUENCY, MEMORY_MAX_DATA_MB, METRICS_PROVIDER_CLASS_NAME,
    METRICS_PROVIDER_EXPORT_JVM_INFO, METRICS_PROVIDER_HTTP_HOST, METRICS_PROVIDER_HTTP_PORT,
    METRICS_PROVIDER_HTTPS_PORT, METRICS_PROVIDER_JVM_ALIASES, METRICS_PROVIDER_OTHER,
    METRICS_PROVIDER_SSL_CIPHERSUITES, METRICS_PROVIDER_SSL_ENABLED_PROTOCOLS,
    METRICS_PROVIDER_SSL_KEY_STORE_LOCATION, METRICS_PROVIDER_SSL_KEY_STORE_PASSWORD,
    METRICS_PROVIDER_SSL_KEY_STORE_TYPE, METRICS_PROVIDER_SSL_NEED_CLIENT_AUTH,
    METRICS_PROVIDER_SSL_TRUST_STORE_LOCATION, METRICS_PROVIDER_SSL_TRUST_STORE_PASSWORD,
    METRICS_PROVIDER_SSL_TRUST_STORE_TYPE, METRICS_PROVIDER_SSL_WANT_CLIENT_AUTH, PROCESS_CORE_DUMPS,
    RESCUE_SOCKET, SECRETS_STRICT_PERMISSIONS, SLOW_OPERATIONS_THRESHOLD_MS, SYSTEMD_READY_WHEN, TIME_ZONE,
};
pub use quorum::{
    CNX_TIMEOUT, COMMIT_LOG_COUNT, CONNECT_TO_LEARNER_MASTER_LIMIT, DYNAMIC_CONFIG_FILE, ELECTION_HOLD_MS,
    ELECTION_PORT_BIND_RETRY, EMPTY_MEMBER_WAIT, FASTLEADER_MAX_NOTIFICATION_INTERVAL,
    FASTLEADER_MIN_NOTIFICATION_INTERVAL, FOLLOWER_NODELAY, INIT_LIMIT, KERBEROS_CANONICALIZE_HOST_NAMES,
    LEADER_CONNECT_DELAY_DURING_RETRY_MS, LEADER_EPOCH_END, LEADER_MAX_CONCURRENT_DIFF_SYNCS,
    LEADER_MAX_CONCURRENT_SNAP_SYNCS, LEADER_MAX_TIME_TO_WAIT_FOR_EPOCH, LEADER_NODELAY, LEADER_SERVES,
    LINEARIZABLE_SYNC, MULTI_ADDRESS_ENABLED, MULTI_ADDRESS_REACHABILITY_CHECK_ENABLED,
    MULTI_ADDRESS_REACHABILITY_CHECK_TIMEOUT_MS, OBSERVER_ELECTION_DELAY_MS, OBSERVER_MASTER_PORT,
    OBSERVER_MASTER_SIZE_LIMIT, OBSERVER_RECONNECT_DELAY_MS, ORACLE_PATH, PEER_SILENCE_MS, PEER_TYPE,
    QUORUM_AUTH_ALLOWED_PRINCIPALS, QUORUM_AUTH_ENABLE_SASL, QUORUM_AUTH_KERBEROS_SERVICE_PRINCIPAL,
    QUORUM_AUTH_LEARNER_REQUIRE_SASL, QUORUM_AUTH_LEARNER_SASL_LOGIN_CONTEXT,
    QUORUM_AUTH_SERVER_REQUIRE_SASL, QUORUM_AUTH_SERVER_SASL_LOGIN_CONTEXT, QUORUM_CNXN_TIMEOUT_MS,
    QUORUM_LISTEN_ON_ALL_IPS, RECONFIG_ENABLED, SECOND_SITE_BANDWIDTH, SECOND_SITE_SERVERS, SERVER_LINES,
    SERVER_REALM, SESSION_LEASES, SHUTDOWN_DRAIN_MS, SNAPSHOT_SIZE_FACTOR, STANDALONE_ENABLED, SYNC_ENABLED,
    SYNC_LIMIT, TCP_KEEP_ALIVE,
};
pub use storage::{
    AUTOPURGE_PURGE_INTERVAL, AUTOPURGE_SNAP_RETAIN_COUNT, CLOSE_SESSION_TXN_ENABLED, DATA_LOG_DIR,
    DATADIR_AUTOCREATE, DB_AUTOCREATE, DIGEST_ENABLED, FORCE_SYNC, PRE_ALLOC_SIZE, SELF_REPAIR,
    SERIALIZE_LAST_PROCESSED_ZXID_ENABLED, SNAP_COUNT, SNAP_SIZE_LIMIT_IN_KB, SNAPSHOT_COMPRESSION_METHOD,
    SNAPSHOT_TRUST_EMPTY, TXN_LOG_SIZE_LIMIT_IN_KB,
};
pub use throttle::{
    COMPATIBLE_ERROR_CODES, CONNECTION_THROTTLE_DECREASE_RATIO, CONNECTION_THROTTLE_DROP_DECREASE,
    CONNECTION_THROTTLE_DROP_INCREASE, CONNECTION_THROTTLE_FILL_COUNT, CONNECTION_THROTTLE_FILL_TIME,
    CONNECTION_THROTTLE_FREEZE_TIME, CONNECTION_THROTTLE_GLOBAL_SESSION_WEIGHT,
    CONNECTION_THROTTLE_LOCAL_SESSION_WEIGHT, CONNECTION_THROTTLE_RENEW_SESSION_WEIGHT,
    CONNECTION_THROTTLE_TOKENS, CONNECTION_THROTTLE_WEIGHT_ENABLED, FLUSH_DELAY, GLOBAL_OUTSTANDING_LIMIT,
    LARGE_REQUEST_MAX_BYTES, LARGE_REQUEST_THRESHOLD, LIMITS, MAX_BATCH_SIZE, MAX_WRITE_QUEUE_POLL_TIME,
    REQUEST_STALE_CONNECTION_CHECK, REQUEST_STALE_LATENCY_CHECK, REQUEST_THROTTLE_DROP_STALE,
    REQUEST_THROTTLE_MAX_REQUESTS, REQUEST_THROTTLE_STALL_TIME, REQUEST_THROTTLER_SHUTDOWN_TIMEOUT,
    THROTTLED_OP_WAIT_TIME,
};
pub use tls::{
    CLIENT_CERT_RELOAD, CLIENT_PORT_UNIFICATION, EARLY_DROP_SECURE_HANDSHAKES, FIPS_MODE,
    OUTSTANDING_HANDSHAKE_LIMIT, QUORUM_PORT_UNIFICATION, SECURE_CLIENT_PORT, SECURE_CLIENT_PORT_ADDRESS,
    SSL_AUTH_PROVIDER, SSL_QUORUM, SSL_QUORUM_RELOAD_CERT_FILES,
};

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
    pub(crate) is_oxkeeper_only: bool,
    /// Whether a reload applies a new value, which `server::lifecycle::reload` has to implement.
    pub(crate) is_reloadable: bool,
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
    pub(crate) const fn id(&self) -> &'static str {
        if self.name.is_empty() { self.property } else { self.name }
    }

    /// Returns the common prefix if this entry describes a family of keys.
    pub(crate) fn family(&self) -> Option<&'static str> {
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
    pub(crate) fn masked<'a>(&self, value: &'a str) -> Cow<'a, str> {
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
    pub(crate) fn is_environment(&self) -> bool {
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
pub(crate) fn by_name(name: &str) -> Option<&'static Key> {
    if name.is_empty() {
        return None;
    }
    INDEX.names.get(name).copied().or_else(|| of_family(&INDEX.families, name))
}

/// Returns the entry for a system property. An exact match takes precedence over a key family.
pub(crate) fn by_property(property: &str) -> Option<&'static Key> {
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
        #[allow(unreachable_pub)] // only the released handles are exported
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

    /// The name and system property of every key in ZooKeeper 3.9.5 and on its master branch.
    const REFERENCE: &str = include_str!("../../../tests/data/config-keys.txt");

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
