//! Settings for operating the server: four-letter commands, the admin server, metrics, auditing and the
//! protection of secrets.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use super::super::identity::ConfiguredId;
use super::super::keys;
use super::super::parsed_values::ParsedValues;
use super::super::secret::Secret;
use super::super::values::is_host;
use super::tls::TlsSide;
use crate::types::capacity::DataCapacity;

/// All four-letter commands, as they are spelled in `4lw.commands.whitelist`.
pub const FOUR_LETTER_WORDS: [&str; 20] = [
    "ruok",
    "isro",
    "gtmk",
    "stmk",
    "conf",
    "cons",
    "crst",
    "srst",
    "dirs",
    "dump",
    "envi",
    "stat",
    "srvr",
    "wchs",
    "wchc",
    "wchp",
    "hash",
    "mntr",
    "hlth",
    "telnet close",
];

/// `4lw.commands.whitelist`: the enabled four-letter commands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FourLw {
    /// All commands are enabled (`*`).
    All,
    /// Only these commands are enabled. The set always includes `srvr`, and includes `isro` if read-only mode
    /// is enabled.
    Only(BTreeSet<String>),
}

impl FourLw {
    pub(super) fn read(given: &ParsedValues) -> Self {
        let mut words: BTreeSet<String> = given.list(keys::FOUR_LETTER_WHITELIST).into_iter().collect();
        if words.contains("*") {
            return FourLw::All;
        }
        words.insert("srvr".to_owned());
        if given.flag(keys::READONLYMODE_ENABLED) {
            words.insert("isro".to_owned());
        }
        FourLw::Only(words)
    }

    /// Returns whether the command `word` is enabled.
    pub fn allows(&self, word: &str) -> bool {
        match self {
            FourLw::All => true,
            FourLw::Only(words) => words.contains(word),
        }
    }
}

/// Settings for the HTTP admin server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdminSettings {
    /// `admin.enableServer`.
    pub enable_server: bool,
    /// `admin.serverAddress`.
    pub server_address: String,
    /// `admin.serverPort`.
    pub server_port: u16,
    /// `admin.idleTimeout`, milliseconds.
    pub idle_timeout: u32,
    /// `admin.commandURL`.
    pub command_url: String,
    /// `admin.portUnification`.
    pub port_unification: bool,
    /// `admin.forceHttps`.
    pub force_https: bool,
    /// `admin.needClientAuth`.
    pub need_client_auth: bool,
    /// `admin.rateLimiterIntervalInMS`.
    pub rate_limiter_interval_ms: u32,
    /// `admin.snapshot.enabled`.
    pub snapshot_enabled: bool,
    /// `admin.restore.enabled`.
    pub restore_enabled: bool,
    /// `admin.serverPort` or `admin.serverAddress` is set explicitly. If so, a port that is already in use is
    /// an error.
    pub address_is_explicit: bool,
    /// Authentication and roles.
    pub auth: AdminAuth,
}

/// Authentication and roles for the admin server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdminAuth {
    /// Whether any `admin.auth` key is set. If so, unauthenticated clients can read only health and metrics.
    pub is_configured: bool,
    /// `admin.auth.kerberos`.
    pub kerberos: bool,
    /// `admin.auth.kerberos.keytab`.
    pub kerberos_keytab: Option<PathBuf>,
    /// `admin.auth.kerberos.principal`.
    pub kerberos_principal: String,
    /// `admin.auth.x509`: whether client certificates are requested.
    pub x509: bool,
    /// `admin.auth.digest`: whether user names and passwords are accepted.
    pub digest: bool,
    /// `admin.auth.read.<n>`: `scheme:id`.
    pub readers: Vec<ConfiguredId>,
    /// `admin.auth.operate.<n>`: `scheme:id`.
    pub operators: Vec<ConfiguredId>,
    /// `admin.auth.restore.<n>`: `scheme:id`.
    pub restorers: Vec<ConfiguredId>,
}

impl AdminAuth {
    /// Returns the entries of all three role lists.
    pub fn role_holders(&self) -> impl Iterator<Item = &ConfiguredId> {
        self.readers.iter().chain(&self.operators).chain(&self.restorers)
    }

    pub(super) fn read(given: &ParsedValues) -> Self {
        let has_switch = given.has(keys::ADMIN_AUTH_KERBEROS)
            || given.has(keys::ADMIN_AUTH_KERBEROS_KEYTAB)
            || given.has(keys::ADMIN_AUTH_KERBEROS_PRINCIPAL)
            || given.has(keys::ADMIN_AUTH_X509)
            || given.has(keys::ADMIN_AUTH_DIGEST);
        let identities = |role| -> Vec<ConfiguredId> {
            given.family(role).map(|(_, id)| ConfiguredId::parse(id)).collect()
        };
        let readers = identities(keys::ADMIN_AUTH_READ);
        let operators = identities(keys::ADMIN_AUTH_OPERATE);
        let restorers = identities(keys::ADMIN_AUTH_RESTORE);
        let nobody = readers.is_empty() && operators.is_empty() && restorers.is_empty();
        AdminAuth {
            is_configured: !nobody || has_switch,
            kerberos: given.flag(keys::ADMIN_AUTH_KERBEROS),
            kerberos_keytab: given.path(keys::ADMIN_AUTH_KERBEROS_KEYTAB),
            kerberos_principal: given.word(keys::ADMIN_AUTH_KERBEROS_PRINCIPAL),
            x509: given.flag(keys::ADMIN_AUTH_X509),
            digest: given.flag(keys::ADMIN_AUTH_DIGEST),
            readers,
            operators,
            restorers,
        }
    }
}

impl AdminSettings {
    pub(super) fn read(given: &ParsedValues) -> Self {
        let server_address = given.word(keys::ADMIN_SERVER_ADDRESS);
        // An invalid port or address disables the admin server, as in ZooKeeper.
        let can_listen = given.port(keys::ADMIN_SERVER_PORT).is_some() && is_host(&server_address);
        AdminSettings {
            enable_server: given.flag(keys::ADMIN_ENABLE_SERVER) && can_listen,
            server_address,
            server_port: given.port(keys::ADMIN_SERVER_PORT).unwrap_or(0),
            idle_timeout: given.number(keys::ADMIN_IDLE_TIMEOUT),
            command_url: given.word(keys::ADMIN_COMMAND_URL),
            port_unification: given.flag(keys::ADMIN_PORT_UNIFICATION),
            force_https: given.flag(keys::ADMIN_FORCE_HTTPS),
            need_client_auth: given.flag(keys::ADMIN_NEED_CLIENT_AUTH),
            rate_limiter_interval_ms: given.number(keys::ADMIN_RATE_LIMITER_INTERVAL_IN_MS),
            snapshot_enabled: given.flag(keys::ADMIN_SNAPSHOT_ENABLED),
            restore_enabled: given.flag(keys::ADMIN_RESTORE_ENABLED),
            address_is_explicit: given.has(keys::ADMIN_SERVER_PORT) || given.has(keys::ADMIN_SERVER_ADDRESS),
            auth: AdminAuth::read(given),
        }
    }
}

/// Settings for the metrics provider.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MetricsSettings {
    /// `metricsProvider.className` selects the Prometheus provider.
    pub prometheus: bool,
    /// `metricsProvider.className` selects the null provider, which publishes no metrics.
    pub null_provider: bool,
    /// `metricsProvider.httpHost`.
    pub http_host: String,
    /// `metricsProvider.httpPort`, or `None` if metrics are served only over HTTPS.
    pub http_port: Option<u16>,
    /// `metricsProvider.exportJvmInfo`: whether the `process_` series are exported.
    pub export_jvm_info: bool,
    /// `metricsProvider.jvmAliases`: whether `jvm_` series are derived from the process metrics.
    pub jvm_aliases: bool,
    /// `metricsProvider.httpsPort`, or `None` if HTTPS is disabled.
    pub https_port: Option<u16>,
    /// The TLS configuration from `metricsProvider.ssl.*`.
    pub tls: TlsSide,
    /// `slow.operations.thresholdMs`, or `None` if disabled.
    pub slow_threshold_ms: Option<u32>,
    /// `kerberos.keytab.maxAgeDays`, or `None` if unknown.
    pub keytab_max_age_days: Option<u32>,
    /// `leader.ackLoggingFrequency`, or `None` if disabled.
    pub ack_logging_frequency: Option<u32>,
    /// All text-valued `metricsProvider.x` settings, with the prefix removed from the key.
    pub other: BTreeMap<String, Secret>,
}

impl MetricsSettings {
    pub(super) fn read(given: &ParsedValues) -> Self {
        let own = given.family(keys::METRICS_PROVIDER_OTHER);
        let https_port = u16::try_from(given.int(keys::METRICS_PROVIDER_HTTPS_PORT)).ok();
        let http_port = given.port(keys::METRICS_PROVIDER_HTTP_PORT);
        // If there is an HTTPS port, plain HTTP is served only if the HTTP port is set explicitly and differs
        // from it.
        let plain = https_port.is_none() || given.has(keys::METRICS_PROVIDER_HTTP_PORT);
        let provider = given.word(keys::METRICS_PROVIDER_CLASS_NAME);
        MetricsSettings {
            prometheus: provider.ends_with("PrometheusMetricsProvider"),
            null_provider: provider.ends_with("NullMetricsProvider"),
            http_host: given.word(keys::METRICS_PROVIDER_HTTP_HOST),
            http_port: http_port.filter(|_| plain && http_port != https_port),
            export_jvm_info: given.flag(keys::METRICS_PROVIDER_EXPORT_JVM_INFO),
            jvm_aliases: given.flag(keys::METRICS_PROVIDER_JVM_ALIASES),
            https_port,
            tls: TlsSide::for_metrics(given),
            slow_threshold_ms: given.limit(keys::SLOW_OPERATIONS_THRESHOLD_MS),
            keytab_max_age_days: given.limit(keys::KERBEROS_KEYTAB_MAX_AGE_DAYS),
            ack_logging_frequency: given.limit(keys::LEADER_ACK_LOGGING_FREQUENCY),
            other: own.map(|(key, text)| (key.to_owned(), Secret::new(text))).collect(),
        }
    }
}

/// Settings for the protection of secrets and memory, the rescue socket and systemd readiness.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SafetySettings {
    /// `secrets.strictPermissions`: refuse to start if other users can read a file with secrets.
    pub strict_permissions: bool,
    /// `process.coreDumps`: whether core dumps are allowed.
    pub core_dumps: bool,
    /// `memory.maxDataMb`, or `None` to derive the capacity from the memory limit.
    pub data_capacity: Option<DataCapacity>,
    /// `rescue.socket`.
    pub rescue_socket: Option<PathBuf>,
    /// `systemd.readyWhen` is `quorum`, not `started`.
    pub ready_with_quorum: bool,
}

impl SafetySettings {
    pub(super) fn read(given: &ParsedValues) -> Self {
        SafetySettings {
            strict_permissions: given.flag(keys::SECRETS_STRICT_PERMISSIONS),
            core_dumps: given.flag(keys::PROCESS_CORE_DUMPS),
            data_capacity: match u64::try_from(given.int(keys::MEMORY_MAX_DATA_MB)) {
                Err(_) => None,
                Ok(0) => Some(DataCapacity::UNLIMITED),
                Ok(mebibytes) => Some(DataCapacity(mebibytes << 20)),
            },
            rescue_socket: given.path(keys::RESCUE_SOCKET),
            ready_with_quorum: given.word(keys::SYSTEMD_READY_WHEN) == "quorum",
        }
    }
}

/// Settings for the audit log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuditSettings {
    /// `audit.enable`.
    pub enable: bool,
    /// `audit.layout`: java, mrs or json.
    pub layout: String,
    /// `audit.file`, or `None` to write the records to the server's log.
    pub file: Option<PathBuf>,
    /// `audit.file.maxSizeMB`.
    pub file_max_size_mb: u32,
    /// `audit.file.maxCount`, which includes the current file.
    pub file_max_count: u32,
    /// `audit.minRetentionHours`.
    pub min_retention_hours: u32,
    /// `audit.whenFlooded` is `throttle`.
    pub throttle_floods: bool,
    /// `audit.whenFull` is `drop`. This is always false with `audit.required`, because a reply would wait
    /// forever for a dropped record.
    pub drop_when_full: bool,
    /// `audit.required`: a reply is sent only after its audit record is on disk.
    pub required: bool,
}

impl AuditSettings {
    pub(super) fn read(given: &ParsedValues) -> Self {
        AuditSettings {
            enable: given.flag(keys::AUDIT_ENABLE),
            layout: given.word(keys::AUDIT_LAYOUT),
            file: given.path(keys::AUDIT_FILE),
            file_max_size_mb: given.number(keys::AUDIT_FILE_MAX_SIZE_MB),
            file_max_count: given.number(keys::AUDIT_FILE_MAX_COUNT),
            min_retention_hours: given.number(keys::AUDIT_MIN_RETENTION_HOURS),
            throttle_floods: given.word(keys::AUDIT_WHEN_FLOODED) == "throttle",
            drop_when_full: given.word(keys::AUDIT_WHEN_FULL) == "drop" && !given.flag(keys::AUDIT_REQUIRED),
            required: given.flag(keys::AUDIT_REQUIRED),
        }
    }
}
