//! The server's configuration as typed, validated values.
//!
//! Fields are grouped by the component that reads them, and are mostly named after their keys in snake case.
//! A field has the same unit as its key unless its documentation says otherwise. A field's documentation must
//! start with its key in backticks, because `usage_tests` maps fields to keys that way.
//!
//! # Invariants
//!
//! * A `Settings` returned by the loader has passed all validation. For example, ports are in range, and the
//!   minimum session timeout is an actual time (never -1) that does not exceed the maximum.
//! * [`Settings::default`] corresponds to an empty zoo.cfg. The data directory has no default and is an empty
//!   path.
//! * Passwords and digests are stored as [`Secret`]s.

mod auth;
mod operate;
mod quorum;
mod server;
mod tls;
#[cfg(test)]
mod usage_tests;

pub use super::digest_algorithm::DigestAlgorithm;
pub use auth::AuthSettings;
pub(crate) use auth::DigestCharsets;
pub use operate::FOUR_LETTER_WORDS;
pub use operate::{AdminAuth, FourLw};
pub use operate::{AdminSettings, AuditSettings};
pub(crate) use operate::{MetricsSettings, SafetySettings};
pub use quorum::QuorumSettings;
pub use server::Compression;
pub(crate) use server::{ClientSettings, MultiReadLimits, SessionSettings, SizeLimitSettings, TreeSettings};
pub use server::{ConnectionThrottle, IpStack, StorageSettings, ThrottleSettings};
pub use tls::StoreKind;
pub(crate) use tls::TlsSettings;
pub use tls::{ClientAuth, TlsSide, TlsStoreSettings};

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use super::access::{self, AccessSettings};
use super::fair_share::{self, Limit};
use super::jaas::Jaas;
use super::parsed_values::ParsedValues;
pub use super::secret::Secret;
use crate::limits::PEER_HANDSHAKE_MS;

/// A file that contains a secret.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SecretFile {
    pub path: PathBuf,
    /// A description of the file for use in messages, such as "a keytab".
    pub description: &'static str,
}

/// The complete configuration of a server.
#[derive(Debug, Clone, PartialEq)]
pub struct Settings {
    /// Client listeners and connection limits.
    pub client: ClientSettings,
    /// The IP versions that all listeners use.
    pub ip_stack: IpStack,
    /// Ticks, session timeouts, local sessions and read-only mode.
    pub session: SessionSettings,
    /// Directories, the transaction log, snapshots, group commit and purging.
    pub storage: StorageSettings,
    /// Request and connection throttles.
    pub throttle: ThrottleSettings,
    /// Size limits for requests and transactions.
    pub limits: SizeLimitSettings,
    /// Resource limits for clients and subtrees.
    pub fair_share: Vec<Limit>,
    /// Policies, groups and denied clients.
    pub access: AccessSettings,
    /// The tree digest, TTL and container znodes, and quotas.
    pub tree: TreeSettings,
    /// ACL checks, authentication providers, SASL and Kerberos.
    pub auth: AuthSettings,
    /// The enabled four-letter commands.
    pub fourlw: FourLw,
    /// The HTTP admin server.
    pub admin: AdminSettings,
    /// The metrics provider.
    pub metrics: MetricsSettings,
    /// The audit log.
    pub audit: AuditSettings,
    /// Protection of secrets, the rescue socket and systemd readiness.
    pub safety: SafetySettings,
    /// TLS for client connections and between servers.
    pub tls: TlsSettings,
    /// Ensemble membership and communication between members.
    pub quorum: QuorumSettings,
    /// `user.timezone`: the time zone of the logs, if it is not the system's.
    pub time_zone: Option<String>,
    /// The parsed JAAS file (`java.security.auth.login.config`), if one is configured.
    pub jaas: Option<Arc<Jaas>>,
    /// The configured files that contain secrets.
    pub secret_files: Vec<SecretFile>,
    /// The explicitly configured values by system property name, in a form that is safe to show. Secrets are
    /// replaced by `***`, and unknown keys are omitted.
    pub configured_properties: BTreeMap<String, String>,
    /// Unknown keys. As in ZooKeeper, they are stored under their system property names (`zookeeper.x`).
    /// Their values could be secrets and must not be printed.
    pub unknown_properties: BTreeMap<String, Secret>,
}

impl Settings {
    /// Returns whether clients can authenticate with Kerberos.
    pub fn accepts_kerberos(&self) -> bool {
        let section = self.jaas.as_ref().and_then(|jaas| jaas.section(&self.auth.sasl_serverconfig));
        self.auth.kerberos_keytab.is_some() || section.is_some_and(|section| section.kerberos().is_some())
    }

    /// Returns the users as which clients can authenticate with DIGEST-MD5.
    pub fn password_users(&self) -> Vec<&str> {
        let section = self.jaas.as_ref().and_then(|jaas| jaas.section(&self.auth.sasl_serverconfig));
        let modules = section.into_iter().flat_map(|section| &section.modules);
        modules.flat_map(|module| module.digest_users()).map(|(user, _)| user).collect()
    }

    /// Returns the longest time that a TLS handshake or an authentication between two members may take. ZooKeeper
    /// waits for `initLimit` ticks on the quorum port, and for `quorumCnxnTimeoutMs` on the election port.
    pub fn member_handshake_timeout(&self) -> Duration {
        let init_ms = u64::from(self.session.tick_time.unsigned_abs()) * u64::from(self.quorum.init_limit);
        let election_ms = u64::from(self.quorum.quorum_cnxn_timeout_ms);
        Duration::from_millis(init_ms.max(election_ms).max(PEER_HANDSHAKE_MS))
    }

    /// Builds the settings from validated values. The loader later fills in the parts that come from other
    /// files.
    pub(crate) fn read(given: &ParsedValues) -> Self {
        Settings {
            client: ClientSettings::read(given),
            ip_stack: IpStack::read(given),
            time_zone: given.text(super::keys::TIME_ZONE).filter(|name| !name.is_empty()),
            session: SessionSettings::read(given),
            storage: StorageSettings::read(given),
            throttle: ThrottleSettings::read(given),
            limits: SizeLimitSettings::read(given),
            fair_share: fair_share::read(given),
            access: access::read(given),
            tree: TreeSettings::read(given),
            auth: AuthSettings::read(given),
            fourlw: FourLw::read(given),
            admin: AdminSettings::read(given),
            metrics: MetricsSettings::read(given),
            audit: AuditSettings::read(given),
            safety: SafetySettings::read(given),
            tls: TlsSettings::read(given),
            quorum: QuorumSettings::read(given),
            jaas: None,
            secret_files: Vec::new(),
            configured_properties: BTreeMap::new(),
            unknown_properties: BTreeMap::new(),
        }
    }
}

impl Default for Settings {
    fn default() -> Self {
        Settings::read(&ParsedValues::default())
    }
}

/// Implements `Default` for each settings group, using the defaults from the key table.
macro_rules! defaults {
    ($($group:ty),*) => {$(
        impl Default for $group {
            fn default() -> Self {
                <$group>::read(&ParsedValues::default())
            }
        }
    )*};
}
defaults!(
    ClientSettings,
    SessionSettings,
    StorageSettings,
    ThrottleSettings,
    ConnectionThrottle,
    SizeLimitSettings,
    TreeSettings,
    AuthSettings,
    FourLw,
    AdminSettings,
    AdminAuth,
    MetricsSettings,
    AuditSettings,
    SafetySettings,
    TlsSettings,
    QuorumSettings
);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_match_zookeeper() {
        let s = Settings::default();
        assert_eq!((s.session.tick_time, s.session.min_session_timeout), (3000, 6000));
        assert_eq!(s.session.max_session_timeout, 60_000);
        assert_eq!((s.client.max_client_cnxns, s.client.max_cnxns), (Some(60), None));
        assert_eq!((s.client.client_port, s.client.client_port_listen_backlog), (None, None));
        assert_eq!((s.limits.jute_maxbuffer, s.limits.jute_maxbuffer_extrasize), (0xf_ffff, 0xf_ffff));
        assert_eq!((s.storage.pre_alloc_size, s.storage.snap_size_limit), (64 << 20, Some(4 << 30)));
        assert_eq!((s.storage.txn_log_size_limit, s.storage.snap_count), (None, 100_000));
        assert!(s.storage.force_sync && s.tree.digest_enabled && !s.auth.skip_acl);
        assert_eq!(s.tree.container_max_never_used_interval_ms, None);
        assert_eq!((s.throttle.large_request_threshold, s.throttle.connection.tokens), (None, None));
        assert!(s.fourlw.allows("srvr") && !s.fourlw.allows("ruok"));
        assert_eq!((s.admin.server_port, s.metrics.http_port), (8080, Some(7000)));
        assert!(!s.quorum.is_distributed() && !s.metrics.prometheus && !s.audit.enable);
        assert!(!s.tls.client.allow_reverse_dns_lookup && s.tls.quorum.allow_reverse_dns_lookup);
        assert_eq!(s.quorum.sasl.service_principal, "zkquorum/localhost");
    }
}
