//! Settings for operating the server: four-letter commands, the admin server, metrics, auditing and the
//! protection of secrets.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use super::super::identity::ConfiguredId;
use super::super::parsed_values::ParsedValues;
use super::super::secret::Secret;
use super::super::values::is_host;
use super::tls::TlsSide;

/// All four-letter commands, as they are spelled in `4lw.commands.whitelist`.
pub const FOUR_LETTER_WORDS: [&str; 19] = [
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
        let mut words: BTreeSet<String> = given.list("4lw.commands.whitelist").into_iter().collect();
        if words.contains("*") {
            return FourLw::All;
        }
        words.insert("srvr".to_owned());
        if given.flag("readonlymode.enabled") {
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
    /// `admin.serverPort` or `admin.serverAddress` is set explicitly. In that case it is an error if the port
    /// is already in use.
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
    pub(super) fn read(given: &ParsedValues) -> Self {
        let switches = ["kerberos", "kerberos.keytab", "kerberos.principal", "x509", "digest"]
            .map(|k| format!("admin.auth.{k}"));
        let named = |role: &str| -> Vec<ConfiguredId> {
            given.family(&format!("admin.auth.{role}.")).map(|(_, id)| ConfiguredId::parse(id)).collect()
        };
        let (readers, operators, restorers) = (named("read"), named("operate"), named("restore"));
        let nobody = readers.is_empty() && operators.is_empty() && restorers.is_empty();
        AdminAuth {
            is_configured: !nobody || switches.iter().any(|key| given.has(key)),
            kerberos: given.flag("admin.auth.kerberos"),
            kerberos_keytab: given.path("admin.auth.kerberos.keytab"),
            kerberos_principal: given.word("admin.auth.kerberos.principal"),
            x509: given.flag("admin.auth.x509"),
            digest: given.flag("admin.auth.digest"),
            readers,
            operators,
            restorers,
        }
    }
}

impl AdminSettings {
    pub(super) fn read(given: &ParsedValues) -> Self {
        let server_address = given.word("admin.serverAddress");
        // An invalid port or address disables the admin server, as in ZooKeeper.
        let can_listen = given.port("admin.serverPort").is_some() && is_host(&server_address);
        AdminSettings {
            enable_server: given.flag("admin.enableServer") && can_listen,
            server_address,
            server_port: given.port("admin.serverPort").unwrap_or(0),
            idle_timeout: given.number("admin.idleTimeout"),
            command_url: given.word("admin.commandURL"),
            port_unification: given.flag("admin.portUnification"),
            force_https: given.flag("admin.forceHttps"),
            need_client_auth: given.flag("admin.needClientAuth"),
            rate_limiter_interval_ms: given.number("admin.rateLimiterIntervalInMS"),
            snapshot_enabled: given.flag("admin.snapshot.enabled"),
            restore_enabled: given.flag("admin.restore.enabled"),
            address_is_explicit: given.has("admin.serverPort") || given.has("admin.serverAddress"),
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
        let own = given.family("metricsProvider.");
        let https_port = u16::try_from(given.int("metricsProvider.httpsPort")).ok();
        let http_port = given.port("metricsProvider.httpPort");
        // With an HTTPS port, plain HTTP is served only if its port is set explicitly and is a different one.
        let plain = https_port.is_none() || given.has("metricsProvider.httpPort");
        let provider = given.word("metricsProvider.className");
        MetricsSettings {
            prometheus: provider.ends_with("PrometheusMetricsProvider"),
            null_provider: provider.ends_with("NullMetricsProvider"),
            http_host: given.word("metricsProvider.httpHost"),
            http_port: http_port.filter(|_| plain && http_port != https_port),
            export_jvm_info: given.flag("metricsProvider.exportJvmInfo"),
            jvm_aliases: given.flag("metricsProvider.jvmAliases"),
            https_port,
            tls: TlsSide::for_metrics(given),
            slow_threshold_ms: given.limit("slow.operations.thresholdMs"),
            keytab_max_age_days: given.limit("kerberos.keytab.maxAgeDays"),
            ack_logging_frequency: given.limit("leader.ackLoggingFrequency"),
            other: own.map(|(key, text)| (key.to_owned(), Secret::new(text))).collect(),
        }
    }
}

/// Settings for the protection of secrets, the rescue socket and systemd readiness.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SafetySettings {
    /// `secrets.strictPermissions`: refuse to start if other users can read a file with secrets.
    pub strict_permissions: bool,
    /// `process.coreDumps`: whether core dumps are allowed.
    pub core_dumps: bool,
    /// `rescue.socket`.
    pub rescue_socket: Option<PathBuf>,
    /// `systemd.readyWhen` is `quorum`, not `started`.
    pub ready_with_quorum: bool,
}

impl SafetySettings {
    pub(super) fn read(given: &ParsedValues) -> Self {
        SafetySettings {
            strict_permissions: given.flag("secrets.strictPermissions"),
            core_dumps: given.flag("process.coreDumps"),
            rescue_socket: given.path("rescue.socket"),
            ready_with_quorum: given.word("systemd.readyWhen") == "quorum",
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
    /// `audit.whenFull` is `drop`. This is always false with `audit.required`, because a reply would wait
    /// forever for a dropped record.
    pub drop_when_full: bool,
    /// `audit.required`: a reply is sent only after its audit record is on disk.
    pub required: bool,
}

impl AuditSettings {
    pub(super) fn read(given: &ParsedValues) -> Self {
        AuditSettings {
            enable: given.flag("audit.enable"),
            layout: given.word("audit.layout"),
            file: given.path("audit.file"),
            file_max_size_mb: given.number("audit.file.maxSizeMB"),
            file_max_count: given.number("audit.file.maxCount"),
            drop_when_full: given.word("audit.whenFull") == "drop" && !given.flag("audit.required"),
            required: given.flag("audit.required"),
        }
    }
}
