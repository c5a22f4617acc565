//! Settings that apply to both standalone servers and ensemble members: listeners, sessions, storage,
//! throttling and the data tree.
//!
//! Where ZooKeeper uses 0 or -1 for "disabled" or "unlimited", these structs generally use `None`, so that
//! callers need not know which number a key uses.

use std::path::PathBuf;
use std::time::Duration;

use super::super::parsed_values::ParsedValues;

/// Settings for the client listeners and their connection limits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientSettings {
    /// `clientPort`: the plaintext port, or `None` if not configured. 0 selects any free port.
    pub client_port: Option<u16>,
    /// `clientPortAddress`: the host or address to bind, or `None` for all addresses.
    pub client_port_address: Option<String>,
    /// `secureClientPort`: the TLS port.
    pub secure_client_port: Option<u16>,
    /// `secureClientPortAddress`: the host or address to bind, or `None` for all addresses.
    pub secure_client_port_address: Option<String>,
    /// `clientPortListenBacklog`, or `None` for the built-in default.
    pub client_port_listen_backlog: Option<u32>,
    /// `maxClientCnxns`: the maximum number of connections per client address, or `None` if unlimited.
    pub max_client_cnxns: Option<u32>,
    /// `maxCnxns`: the maximum total number of connections per listener, or `None` if unlimited.
    pub max_cnxns: Option<u32>,
    /// `clientTcpKeepAlive`.
    pub client_tcp_keep_alive: bool,
    /// `nio.sessionlessCnxnTimeout`, in milliseconds: the idle timeout for connections without a session.
    pub sessionless_cnxn_timeout: u32,
    /// `client.portUnification`: whether the plaintext port also accepts TLS.
    pub port_unification: bool,
    /// `client.certReload`: whether the key store and trust store are reloaded when they change.
    pub cert_reload: bool,
    /// `netty.server.outstandingHandshake.limit`, or `None` for the built-in limit.
    pub outstanding_handshake_limit: Option<u32>,
    /// `netty.server.earlyDropSecureConnectionHandshakes`.
    pub early_drop_secure_connection_handshakes: bool,
}

impl ClientSettings {
    pub(super) fn read(given: &ParsedValues) -> Self {
        ClientSettings {
            client_port: given.port("clientPort"),
            client_port_address: given.text("clientPortAddress"),
            secure_client_port: given.port("secureClientPort"),
            secure_client_port_address: given.text("secureClientPortAddress"),
            client_port_listen_backlog: u32::try_from(given.int("clientPortListenBacklog")).ok(),
            max_client_cnxns: given.limit("maxClientCnxns"),
            max_cnxns: given.limit("maxCnxns"),
            client_tcp_keep_alive: given.flag("clientTcpKeepAlive"),
            sessionless_cnxn_timeout: given.number("nio.sessionlessCnxnTimeout"),
            port_unification: given.flag("client.portUnification"),
            cert_reload: given.flag("client.certReload"),
            outstanding_handshake_limit: given.limit("netty.server.outstandingHandshake.limit"),
            early_drop_secure_connection_handshakes: given
                .flag("netty.server.earlyDropSecureConnectionHandshakes"),
        }
    }
}

/// The IP versions that a server listens on (`java.net.preferIPv4Stack`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum IpStack {
    /// IPv4 and IPv6.
    Dual,
    /// IPv4 only, except for a host without a local IPv4 address.
    PreferIpv4,
}

impl IpStack {
    pub(super) fn read(given: &ParsedValues) -> Self {
        if given.flag("java.net.preferIPv4Stack") { IpStack::PreferIpv4 } else { IpStack::Dual }
    }
}

/// Settings for ticks, session timeouts, local sessions and read-only mode. Times are in milliseconds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionSettings {
    /// `tickTime`. Always positive.
    pub tick_time: i32,
    /// `minSessionTimeout`. Defaults to 2 ticks.
    pub min_session_timeout: i32,
    /// `maxSessionTimeout`. Defaults to 20 ticks, and is never less than the minimum.
    pub max_session_timeout: i32,
    /// `localSessionsEnabled`.
    pub local_sessions_enabled: bool,
    /// `localSessionsUpgradingEnabled`.
    pub local_sessions_upgrading_enabled: bool,
    /// `readonlymode.enabled`: serve reads while the ensemble has no leader.
    pub readonlymode_enabled: bool,
}

impl SessionSettings {
    pub(super) fn read(given: &ParsedValues) -> Self {
        let time = |id| i32::try_from(given.int(id)).unwrap_or(i32::MAX);
        let tick_time = time("tickTime");
        let ticks = |id, ticks: i32| match time(id) {
            -1 => tick_time.saturating_mul(ticks),
            given => given,
        };
        SessionSettings {
            tick_time,
            min_session_timeout: ticks("minSessionTimeout", 2),
            max_session_timeout: ticks("maxSessionTimeout", 20),
            local_sessions_enabled: given.flag("localSessionsEnabled"),
            local_sessions_upgrading_enabled: given.flag("localSessionsUpgradingEnabled"),
            readonlymode_enabled: given.flag("readonlymode.enabled"),
        }
    }
}

/// `snapshot.compression.method`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Compression {
    /// Snapshots are not compressed.
    #[default]
    None,
    /// `gz`.
    Gzip,
    /// `snappy`.
    Snappy,
}

/// Settings for directories, the transaction log, snapshots, group commit and purging.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StorageSettings {
    /// `dataDir`: holds `myid`, and the `version-2` directory with the snapshots and epoch files.
    pub data_dir: PathBuf,
    /// `dataLogDir`: holds the transaction logs. Defaults to the data directory.
    pub data_log_dir: PathBuf,
    /// `autopurge.snapRetainCount`. At least 3.
    pub snap_retain_count: u32,
    /// `autopurge.purgeInterval`, or `None` if purging is disabled.
    pub purge_interval: Option<Duration>,
    /// `preAllocSize`, converted from KiB to bytes. 0 disables preallocation.
    pub pre_alloc_size: u64,
    /// `snapCount`. At least 2.
    pub snap_count: u32,
    /// `snapSizeLimitInKb` converted to bytes, or `None` if disabled.
    pub snap_size_limit: Option<u64>,
    /// `txnLogSizeLimitInKb` converted to bytes, or `None` if disabled.
    pub txn_log_size_limit: Option<u64>,
    /// `forceSync`: whether the log is synced to disk before a write is acknowledged.
    pub force_sync: bool,
    /// `fsync.warningthresholdms`, milliseconds.
    pub fsync_warning_threshold_ms: u64,
    /// `snapshot.compression.method`.
    pub snapshot_compression: Compression,
    /// `snapshot.trust.empty`: start from the transaction logs even if there is no snapshot.
    pub snapshot_trust_empty: bool,
    /// `datadir.autocreate`: create missing `version-2` directories.
    pub datadir_autocreate: bool,
    /// `db.autocreate`: an empty database counts as valid without the `initialize` file.
    pub db_autocreate: bool,
    /// `selfRepair`: a member whose files are damaged or lost fetches the data from the leader again.
    pub self_repair: bool,
    /// `serializeLastProcessedZxid.enabled`: write the last processed zxid as the third trailer of a
    /// snapshot.
    pub serialize_last_processed_zxid: bool,
    /// `flushDelay`, milliseconds.
    pub flush_delay: u64,
    /// `maxWriteQueuePollTime`, in milliseconds. Defaults to a third of the flush delay.
    pub max_write_queue_poll_time: u64,
    /// `maxBatchSize`: the maximum number of requests in a group commit, or `None` if unlimited.
    pub max_batch_size: Option<u32>,
    /// `commitLogCount`: the number of committed proposals kept in memory. At least 500.
    pub commit_log_count: u32,
}

impl StorageSettings {
    pub(super) fn read(given: &ParsedValues) -> Self {
        let kib = |id| Some(given.long(id)).filter(|&kib| kib > 0).map(|kib| kib << 10);
        let data_dir = given.path("dataDir").unwrap_or_default();
        let flush_delay = given.long("flushDelay");
        StorageSettings {
            data_log_dir: given.path("dataLogDir").unwrap_or_else(|| data_dir.clone()),
            data_dir,
            snap_retain_count: given.number("autopurge.snapRetainCount"),
            purge_interval: given.interval("autopurge.purgeInterval"),
            pre_alloc_size: kib("preAllocSize").unwrap_or(0),
            snap_count: given.number("snapCount"),
            snap_size_limit: kib("snapSizeLimitInKb"),
            txn_log_size_limit: kib("txnLogSizeLimitInKb"),
            force_sync: given.flag("forceSync"),
            fsync_warning_threshold_ms: given.long("fsync.warningthresholdms"),
            snapshot_compression: match given.word("snapshot.compression.method").as_str() {
                "gz" => Compression::Gzip,
                "snappy" => Compression::Snappy,
                _ => Compression::None,
            },
            snapshot_trust_empty: given.flag("snapshot.trust.empty"),
            datadir_autocreate: given.flag("datadir.autocreate"),
            db_autocreate: given.flag("db.autocreate"),
            self_repair: given.flag("selfRepair"),
            serialize_last_processed_zxid: given.flag("serializeLastProcessedZxid.enabled"),
            flush_delay,
            max_write_queue_poll_time: match given.has("maxWriteQueuePollTime") {
                true => given.long("maxWriteQueuePollTime"),
                false => flush_delay / 3,
            },
            max_batch_size: given.limit("maxBatchSize"),
            commit_log_count: given.number("commitLogCount"),
        }
    }
}

/// Settings for request throttling.
#[derive(Debug, Clone, PartialEq)]
pub struct ThrottleSettings {
    /// `globalOutstandingLimit`: the limit on requests in progress, over all clients.
    pub global_outstanding_limit: u32,
    /// `request_throttle_max_requests`, or `None` if disabled.
    pub request_throttle_max_requests: Option<u32>,
    /// `request_throttle_stall_time`, milliseconds.
    pub request_throttle_stall_time: u32,
    /// `request_throttle_drop_stale`.
    pub request_throttle_drop_stale: bool,
    /// `request_stale_latency_check`.
    pub request_stale_latency_check: bool,
    /// `request_stale_connection_check`.
    pub request_stale_connection_check: bool,
    /// `request_throttler.shutdownTimeout`, milliseconds.
    pub request_throttler_shutdown_timeout: u32,
    /// `compatibleErrorCodes`: send only error codes that old clients know.
    pub compatible_error_codes: bool,
    /// `throttled_op_wait_time` in milliseconds, or `None` if disabled.
    pub throttled_op_wait_time: Option<u32>,
    /// `largeRequestMaxBytes`: the maximum combined size of all large requests in progress.
    pub large_request_max_bytes: usize,
    /// `largeRequestThreshold` in bytes, or `None` if disabled.
    pub large_request_threshold: Option<usize>,
    /// `connection_throttle_*`.
    pub connection: ConnectionThrottle,
}

impl ThrottleSettings {
    pub(super) fn read(given: &ParsedValues) -> Self {
        ThrottleSettings {
            global_outstanding_limit: given.number("globalOutstandingLimit"),
            request_throttle_max_requests: given.limit("request_throttle_max_requests"),
            request_throttle_stall_time: given.number("request_throttle_stall_time"),
            request_throttle_drop_stale: given.flag("request_throttle_drop_stale"),
            request_stale_latency_check: given.flag("request_stale_latency_check"),
            request_stale_connection_check: given.flag("request_stale_connection_check"),
            request_throttler_shutdown_timeout: given.number("request_throttler.shutdownTimeout"),
            compatible_error_codes: given.flag("compatibleErrorCodes"),
            throttled_op_wait_time: given.limit("throttled_op_wait_time"),
            large_request_max_bytes: given.size("largeRequestMaxBytes"),
            large_request_threshold: Some(given.size("largeRequestThreshold")).filter(|&n| n > 0),
            connection: ConnectionThrottle::read(given),
        }
    }
}

/// `connection_throttle_*`: the token bucket that throttles new connections (ZooKeeper's `BlueThrottle`).
///
/// The global and renewal weights have already been raised to at least the local weight. If weights are
/// enabled, `tokens` and `fill_count` have already been multiplied by the global weight.
#[derive(Debug, Clone, PartialEq)]
pub struct ConnectionThrottle {
    /// `..._tokens`, or `None` if the throttle is disabled.
    pub tokens: Option<u32>,
    /// `..._fill_time`, milliseconds.
    pub fill_time: u32,
    /// `..._fill_count`: the tokens added by each refill.
    pub fill_count: u32,
    /// `..._freeze_time` in milliseconds, or `None` if disabled.
    pub freeze_time: Option<u32>,
    /// `..._drop_increase`.
    pub drop_increase: f64,
    /// `..._drop_decrease`.
    pub drop_decrease: f64,
    /// `..._decrease_ratio`.
    pub decrease_ratio: f64,
    /// `..._weight_enabled`.
    pub weight_enabled: bool,
    /// `..._global_session_weight`.
    pub global_session_weight: u32,
    /// `..._local_session_weight`.
    pub local_session_weight: u32,
    /// `..._renew_session_weight`.
    pub renew_session_weight: u32,
}

impl ConnectionThrottle {
    pub(super) fn read(given: &ParsedValues) -> Self {
        let weight_enabled = given.flag("connection_throttle_weight_enabled");
        let local = given.number("connection_throttle_local_session_weight");
        let at_least_local = |id| given.number(id).max(local);
        let global = at_least_local("connection_throttle_global_session_weight");
        let factor = if weight_enabled { global } else { 1 };
        ConnectionThrottle {
            tokens: given.limit("connection_throttle_tokens").map(|n| n.saturating_mul(factor)),
            fill_time: given.number("connection_throttle_fill_time"),
            fill_count: given.number("connection_throttle_fill_count").saturating_mul(factor),
            freeze_time: u32::try_from(given.int("connection_throttle_freeze_time")).ok(),
            drop_increase: given.float("connection_throttle_drop_increase"),
            drop_decrease: given.float("connection_throttle_drop_decrease"),
            decrease_ratio: given.float("connection_throttle_decrease_ratio"),
            weight_enabled,
            global_session_weight: global,
            local_session_weight: local,
            renew_session_weight: at_least_local("connection_throttle_renew_session_weight"),
        }
    }
}

/// Size limits for requests and transactions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SizeLimitSettings {
    /// `jute.maxbuffer`: the maximum size of a client frame, in bytes.
    pub jute_maxbuffer: usize,
    /// `jute.maxbuffer.extrasize`: the number of bytes by which a transaction record may exceed that size.
    pub jute_maxbuffer_extrasize: usize,
}

impl SizeLimitSettings {
    pub(super) fn read(given: &ParsedValues) -> Self {
        let jute_maxbuffer = given.size("jute.maxbuffer");
        SizeLimitSettings {
            jute_maxbuffer,
            jute_maxbuffer_extrasize: match given.has("jute.maxbuffer.extrasize") {
                true => given.size("jute.maxbuffer.extrasize"),
                false => jute_maxbuffer.max(1024),
            },
        }
    }
}

/// Settings for the tree digest, TTL and container znodes, and quotas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TreeSettings {
    /// `digest.enabled`: whether the tree digest is maintained and recorded.
    pub digest_enabled: bool,
    /// `extendedTypesEnabled`: TTL nodes may be created.
    pub extended_types_enabled: bool,
    /// `emulate353TTLNodes`: also recognize TTL znodes whose owner field uses the encoding of ZooKeeper
    /// 3.5.3.
    pub emulate_353_ttl_nodes: bool,
    /// `enforceQuota`: reject writes that would exceed a hard quota.
    pub enforce_quota: bool,
    /// `closeSessionTxn.enabled`: a `closeSession` transaction lists the session's ephemeral paths.
    pub close_session_txn_enabled: bool,
    /// `znode.container.checkIntervalMs`.
    pub container_check_interval_ms: u32,
    /// `znode.container.maxPerMinute`. At least 1.
    pub container_max_per_minute: u32,
    /// `znode.container.maxNeverUsedIntervalMs`, or `None` if unused containers are never deleted.
    pub container_max_never_used_interval_ms: Option<u64>,
}

impl TreeSettings {
    pub(super) fn read(given: &ParsedValues) -> Self {
        TreeSettings {
            digest_enabled: given.flag("digest.enabled"),
            extended_types_enabled: given.flag("extendedTypesEnabled"),
            emulate_353_ttl_nodes: given.flag("emulate353TTLNodes"),
            enforce_quota: given.flag("enforceQuota"),
            close_session_txn_enabled: given.flag("closeSessionTxn.enabled"),
            container_check_interval_ms: given.number("znode.container.checkIntervalMs"),
            container_max_per_minute: given.number("znode.container.maxPerMinute"),
            container_max_never_used_interval_ms: Some(given.long("znode.container.maxNeverUsedIntervalMs"))
                .filter(|&ms| ms > 0),
        }
    }
}
