//! TLS settings for client connections (`ssl.*`), connections between servers (`ssl.quorum.*`) and the
//! metrics listener (`metricsProvider.ssl.*`). All three are represented by [`TlsSide`].

use std::path::PathBuf;

use super::super::finding::ConfigLocation;
use super::super::java_values::interpret;
use super::super::keys::{self, TlsKeys};
use super::super::parsed_values::ParsedValues;
use super::super::secret::Secret;
use super::super::values::ValueCheck;

/// `ssl.clientAuth`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ClientAuth {
    /// No certificate is requested.
    None,
    /// A certificate is requested, and is verified if the peer presents one.
    Want,
    /// The connection is refused unless the peer presents a valid certificate.
    #[default]
    Need,
}

/// `ssl.keyStore.type`, `ssl.trustStore.type`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StoreKind {
    /// Java key store.
    Jks,
    /// PEM text.
    Pem,
    Pkcs12,
    /// Bouncy Castle FIPS key store.
    Bcfks,
}

/// A key store or a trust store.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TlsStoreSettings {
    /// `location`.
    pub location: Option<PathBuf>,
    /// `password`.
    pub password: Secret,
    /// `passwordPath`: a file that holds the password. Takes precedence over `password`.
    pub password_path: Option<PathBuf>,
    /// `type`. The file's content determines how it is read.
    pub kind: Option<StoreKind>,
}

impl TlsStoreSettings {
    fn read(given: &ParsedValues, store: &keys::StoreKeys) -> Self {
        TlsStoreSettings {
            location: given.path(store.location),
            password: given.secret(store.password).unwrap_or_default(),
            password_path: given.path(store.password_path),
            kind: kind_of(&given.word(store.kind)),
        }
    }
}

/// The TLS configuration for one kind of connection: client, quorum or metrics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsSide {
    /// `protocol`, or `None` to allow both TLS 1.3 and TLS 1.2.
    pub protocol: Option<String>,
    /// `enabledProtocols`. If empty, `protocol` applies.
    pub enabled_protocols: Vec<String>,
    /// `ciphersuites`; empty means the built-in list.
    pub ciphersuites: Vec<String>,
    /// `keyStore.*`.
    pub key_store: TlsStoreSettings,
    /// `trustStore.*`.
    pub trust_store: TlsStoreSettings,
    /// `client.keyStore.*`. If it has a location, outgoing connections use it instead of `key_store`.
    pub client_key_store: TlsStoreSettings,
    /// `server.trustStore.*`. If it has a location, incoming connections use it instead of `trust_store`.
    pub server_trust_store: TlsStoreSettings,
    /// `hostnameVerification`.
    pub hostname_verification: bool,
    /// `clientHostnameVerification`.
    pub client_hostname_verification: bool,
    /// `allowReverseDnsLookup`.
    pub allow_reverse_dns_lookup: bool,
    /// `allowedNames`: names to accept in a connecting peer's certificate, in addition to the peer's address
    /// or the `server.N` hosts.
    pub allowed_names: Vec<String>,
    /// `crl`.
    pub crl: bool,
    /// `crlPath`: files with certificate revocation lists. Any entry enables the revocation check.
    pub crl_path: Vec<PathBuf>,
    /// `ocsp`.
    pub ocsp: bool,
    /// `clientAuth`.
    pub client_auth: ClientAuth,
    /// `handshakeDetectionTimeoutMillis`. At least 1.
    pub handshake_detection_timeout_millis: u32,
}

impl TlsSide {
    /// Builds a client's TLS configuration from the system properties `zookeeper.ssl.*`. `property` looks up
    /// a property by its full name.
    ///
    /// # Errors
    ///
    /// Returns a message that names the first property with an invalid value.
    pub fn from_properties(property: &dyn Fn(&str) -> Option<String>) -> Result<TlsSide, String> {
        let mut given = ParsedValues::default();
        for key in keys::all().filter(|key| key.name.starts_with(keys::CLIENT_TLS.prefix)) {
            let Some(text) = property(key.property) else { continue };
            match interpret(key, text.trim()) {
                ValueCheck::Valid(value) | ValueCheck::Adjusted(value, ..) => {
                    given.insert(key.id().to_owned(), value, ConfigLocation::whole(key.property));
                }
                ValueCheck::Unset(..) => {}
                ValueCheck::Invalid(what, remedy) => {
                    return Err(format!("{}: {what}: {remedy}", key.property));
                }
            }
        }
        Ok(TlsSide::read(&given, &keys::CLIENT_TLS).for_client())
    }

    /// Leaves a key store and a trust store: those that a program needs which only opens connections.
    #[must_use]
    pub fn for_client(mut self) -> TlsSide {
        let separate = std::mem::take(&mut self.client_key_store);
        if separate.location.is_some() {
            self.key_store = separate;
        }
        TlsSide { server_trust_store: TlsStoreSettings::default(), ..self }
    }

    pub fn stores(&self) -> [&TlsStoreSettings; 4] {
        [&self.key_store, &self.trust_store, &self.client_key_store, &self.server_trust_store]
    }

    /// Builds the TLS configuration of the metrics listener, which has fewer keys (`metricsProvider.ssl.*`).
    /// Client certificates are required by default.
    pub(super) fn for_metrics(given: &ParsedValues) -> Self {
        let need = given.flag(keys::METRICS_PROVIDER_SSL_NEED_CLIENT_AUTH);
        let want = given.flag(keys::METRICS_PROVIDER_SSL_WANT_CLIENT_AUTH);
        let client_auth = match (need, want) {
            (true, _) => ClientAuth::Need,
            (false, true) => ClientAuth::Want,
            (false, false) => ClientAuth::None,
        };
        TlsSide {
            protocol: None,
            enabled_protocols: given.list(keys::METRICS_PROVIDER_SSL_ENABLED_PROTOCOLS),
            ciphersuites: given.list(keys::METRICS_PROVIDER_SSL_CIPHERSUITES),
            key_store: TlsStoreSettings {
                location: given.path(keys::METRICS_PROVIDER_SSL_KEY_STORE_LOCATION),
                password: given.secret(keys::METRICS_PROVIDER_SSL_KEY_STORE_PASSWORD).unwrap_or_default(),
                password_path: None,
                kind: kind_of(&given.word(keys::METRICS_PROVIDER_SSL_KEY_STORE_TYPE)),
            },
            trust_store: TlsStoreSettings {
                location: given.path(keys::METRICS_PROVIDER_SSL_TRUST_STORE_LOCATION),
                password: given.secret(keys::METRICS_PROVIDER_SSL_TRUST_STORE_PASSWORD).unwrap_or_default(),
                password_path: None,
                kind: kind_of(&given.word(keys::METRICS_PROVIDER_SSL_TRUST_STORE_TYPE)),
            },
            client_key_store: TlsStoreSettings::default(),
            server_trust_store: TlsStoreSettings::default(),
            hostname_verification: false,
            client_hostname_verification: false,
            allow_reverse_dns_lookup: false,
            allowed_names: Vec::new(),
            crl: false,
            crl_path: Vec::new(),
            ocsp: false,
            client_auth,
            handshake_detection_timeout_millis: given
                .number(keys::CLIENT_TLS.handshake_detection_timeout_millis),
        }
    }

    fn read(given: &ParsedValues, tls: &TlsKeys) -> Self {
        TlsSide {
            protocol: given.text(tls.protocol),
            enabled_protocols: given.list(tls.enabled_protocols),
            ciphersuites: given.list(tls.ciphersuites),
            key_store: TlsStoreSettings::read(given, &tls.key_store),
            trust_store: TlsStoreSettings::read(given, &tls.trust_store),
            client_key_store: TlsStoreSettings::read(given, &tls.client_key_store),
            server_trust_store: TlsStoreSettings::read(given, &tls.server_trust_store),
            hostname_verification: given.flag(tls.hostname_verification),
            client_hostname_verification: given.flag(tls.client_hostname_verification),
            allow_reverse_dns_lookup: given.flag(tls.allow_reverse_dns_lookup),
            allowed_names: given.list(tls.allowed_names),
            crl: given.flag(tls.crl),
            crl_path: given.list(tls.crl_path).into_iter().map(PathBuf::from).collect(),
            ocsp: given.flag(tls.ocsp),
            client_auth: match given.word(tls.client_auth).as_str() {
                "NONE" => ClientAuth::None,
                "WANT" => ClientAuth::Want,
                _ => ClientAuth::Need,
            },
            handshake_detection_timeout_millis: given.number(tls.handshake_detection_timeout_millis),
        }
    }
}

/// Parses a store type.
fn kind_of(word: &str) -> Option<StoreKind> {
    match word {
        "JKS" => Some(StoreKind::Jks),
        "PEM" => Some(StoreKind::Pem),
        "PKCS12" => Some(StoreKind::Pkcs12),
        "BCFKS" => Some(StoreKind::Bcfks),
        _ => None,
    }
}

/// TLS settings for client connections and between servers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsSettings {
    /// `ssl.*`.
    pub client: TlsSide,
    /// `ssl.quorum.*`.
    pub quorum: TlsSide,
    /// `ssl.client.keyStore.*`. It is not part of `client`, because only the commands connect to a client port, and the
    /// server need not be able to read it.
    pub command_key_store: TlsStoreSettings,
}

impl TlsSettings {
    pub(super) fn read(given: &ParsedValues) -> Self {
        let mut client = TlsSide::read(given, &keys::CLIENT_TLS);
        TlsSettings {
            command_key_store: std::mem::take(&mut client.client_key_store),
            client,
            quorum: TlsSide::read(given, &keys::QUORUM_TLS),
        }
    }
}
