//! Key table entries for TLS, both for client connections (`ssl.*`) and between servers (`ssl.quorum.*`).
//!
//! The two prefixes have the same keys, so one macro generates both sets.

use super::row::*;

pub use single::*;

const STORES: ConfigValueKind = word(&["JKS", "PEM", "PKCS12", "BCFKS", ""]);
const CLIENT_AUTH: ConfigValueKind = word(&["NONE", "WANT", "NEED", ""]);
const CONTEXT: KeySupport = KeySupport::Refused(
    "Oxkeeper cannot load Java classes; configure the stores with ssl.keyStore.* and ssl.trustStore.* \
     instead",
);
const OCSP: KeySupport = KeySupport::Refused(
    "Oxkeeper does not check certificate status over the network; configure revocation lists with \
     crlPath instead",
);
const NO_RESOLVER: KeySupport = KeySupport::NoMeaning(
    "Oxkeeper never uses DNS to verify a peer; list the permitted names in allowedNames instead",
);
const NO_DETECTION: KeySupport = KeySupport::NoMeaning(
    "on every client port, a silent client is disconnected after nio.sessionlessCnxnTimeout, as in ZooKeeper",
);
const PROTOCOLS: ConfigValueKind = word(&["TLS", "TLSv1.1", "TLSv1.2", "TLSv1.3"]);

/// Handles for the keys of one key store or trust store.
#[derive(Debug)]
pub struct StoreKeys {
    pub location: TypedKey<PathBuf>,
    pub password: TypedKey<Secret>,
    pub password_path: TypedKey<PathBuf>,
    pub kind: TypedKey<String>,
}

/// Handles for the TLS keys under one prefix, either [`CLIENT_TLS`] or [`QUORUM_TLS`].
#[derive(Debug)]
pub struct TlsKeys {
    pub prefix: &'static str,
    pub protocol: TypedKey<String>,
    pub enabled_protocols: TypedKey<Vec<String>>,
    pub ciphersuites: TypedKey<Vec<String>>,
    pub key_store: StoreKeys,
    pub trust_store: StoreKeys,
    pub client_key_store: StoreKeys,
    pub server_trust_store: StoreKeys,
    pub context_supplier_class: TypedKey<String>,
    pub hostname_verification: TypedKey<bool>,
    pub client_hostname_verification: TypedKey<bool>,
    pub allowed_names: TypedKey<Vec<String>>,
    pub allow_reverse_dns_lookup: TypedKey<bool>,
    pub crl: TypedKey<bool>,
    pub crl_path: TypedKey<Vec<String>>,
    pub ocsp: TypedKey<bool>,
    pub client_auth: TypedKey<String>,
    pub handshake_detection_timeout_millis: TypedKey<i64>,
}

impl TlsKeys {
    /// Returns the entries of all fields, in the order in which the documentation lists them.
    const fn entries(&self) -> [Key; 29] {
        [
            *self.protocol.entry(),
            *self.enabled_protocols.entry(),
            *self.ciphersuites.entry(),
            *self.key_store.location.entry(),
            *self.key_store.password.entry(),
            *self.key_store.password_path.entry(),
            *self.key_store.kind.entry(),
            *self.trust_store.location.entry(),
            *self.trust_store.password.entry(),
            *self.trust_store.password_path.entry(),
            *self.trust_store.kind.entry(),
            *self.client_key_store.location.entry(),
            *self.client_key_store.password.entry(),
            *self.client_key_store.password_path.entry(),
            *self.client_key_store.kind.entry(),
            *self.server_trust_store.location.entry(),
            *self.server_trust_store.password.entry(),
            *self.server_trust_store.password_path.entry(),
            *self.server_trust_store.kind.entry(),
            *self.context_supplier_class.entry(),
            *self.hostname_verification.entry(),
            *self.client_hostname_verification.entry(),
            *self.allowed_names.entry(),
            *self.allow_reverse_dns_lookup.entry(),
            *self.crl.entry(),
            *self.crl_path.entry(),
            *self.ocsp.entry(),
            *self.client_auth.entry(),
            *self.handshake_detection_timeout_millis.entry(),
        ]
    }
}

/// Expands to the [`TlsKeys`] for the key prefix `$p`.
///
/// `$detect` is the status of `handshakeDetectionTimeoutMillis`. `$client_names` and `$reverse` are the
/// defaults of `clientHostnameVerification` and `allowReverseDnsLookup`.
macro_rules! side {
    ($area:expr, $p:literal, $status:expr, $detect:expr, $client_names:literal, $reverse:literal) => {
        TlsKeys {
            prefix: $p,
            protocol: row!(
                $area,
                $p,
                "protocol",
                PROTOCOLS,
                "= TLSv1.3 and TLSv1.2",
                "",
                $status,
                "The TLS version to accept if enabledProtocols is not set. `TLS` accepts both 1.3 and \
                 1.2. TLSv1.1 is refused."
            ),
            enabled_protocols: row!(
                $area,
                $p,
                "enabledProtocols",
                LIST,
                "= the value of protocol, otherwise TLSv1.3 and TLSv1.2",
                "",
                $status,
                "TLS versions to accept: TLSv1.3, TLSv1.2 or both."
            ),
            ciphersuites: row!(
                $area,
                $p,
                "ciphersuites",
                LIST,
                "= built-in list",
                "",
                $status,
                "Cipher suites to accept, by their Java names and in order of preference."
            ),
            key_store: store!(
                $area,
                $p,
                "keyStore",
                "key store",
                "File that holds this server's private key and certificate chain."
            ),
            trust_store: store!($area, $p, "trustStore", "trust store", "File that holds the trusted certificates."),
            client_key_store: store!(
                $area,
                $p,
                "client.keyStore",
                "key store for outgoing connections",
                "File with the key and certificate chain to present on outgoing connections, instead of keyStore. \
                 This key comes from ZooKeeper 3.10."
            ),
            server_trust_store: store!(
                $area,
                $p,
                "server.trustStore",
                "trust store for incoming connections",
                "File with the certificates to trust on incoming connections, instead of trustStore. This key comes \
                 from ZooKeeper 3.10."
            ),
            context_supplier_class: row!(
                $area,
                $p,
                "context.supplier.class",
                TEXT,
                "",
                "",
                CONTEXT,
                "Java class that supplies the TLS context."
            ),
            hostname_verification: row!(
                $area,
                $p,
                "hostnameVerification",
                BOOL,
                "true",
                "",
                $status,
                "Verify the host name in the peer's certificate."
            ),
            client_hostname_verification: row!(
                $area,
                $p,
                "clientHostnameVerification",
                BOOL,
                $client_names,
                "",
                $status,
                "Also verify the host name in the certificate of a peer that connects to this server. \
                 Requires hostnameVerification."
            ),
            allowed_names: row!(
                $area,
                $p,
                "allowedNames",
                LIST,
                "",
                "",
                $status,
                oxkeeper_only,
                "Additional DNS names and IP addresses to accept in the certificate of a connecting peer \
                 when clientHostnameVerification is enabled. You do not need to list a client's own address, \
                 or the hosts in the server lines for connections between servers. Between servers, the \
                 listed names are accepted for both the connecting server and the server that it connects \
                 to."
            ),
            allow_reverse_dns_lookup: row!(
                $area,
                $p,
                "allowReverseDnsLookup",
                BOOL,
                $reverse,
                "",
                NO_RESOLVER,
                "Accept a certificate that matches a name found by reverse DNS lookup."
            ),
            crl: row!(
                $area,
                $p,
                "crl",
                BOOL,
                "false",
                "",
                $status,
                "Check certificates against the revocation lists in crlPath."
            ),
            crl_path: row!(
                $area,
                $p,
                "crlPath",
                LIST,
                "",
                "",
                $status,
                oxkeeper_only,
                "Files that hold certificate revocation lists, in PEM or DER format. Setting this key \
                 enables the revocation check."
            ),
            ocsp: row!(
                $area,
                $p,
                "ocsp",
                BOOL,
                "false",
                "",
                OCSP,
                "Check the revocation status of certificates with OCSP."
            ),
            client_auth: row!(
                $area,
                $p,
                "clientAuth",
                CLIENT_AUTH,
                "NEED",
                "",
                $status,
                "Whether a connecting peer must present a certificate (NEED), is asked for an optional \
                 one (WANT), or is not asked (NONE)."
            ),
            handshake_detection_timeout_millis: row!(
                $area,
                $p,
                "handshakeDetectionTimeoutMillis",
                from(1),
                "5000",
                "ms",
                $detect,
                "On a port that accepts both TLS and plaintext, how long to wait for the first bytes \
                 that identify the protocol."
            ),
        }
    };
}

/// Expands to the [`StoreKeys`] of the store `$name`. `$doc` describes its location.
macro_rules! store {
    ($area:expr, $p:literal, $name:literal, $what:literal, $doc:literal) => {
        StoreKeys {
            location: store!(@row $area, $p, $name, ".location", PATH, $doc),
            password: store!(@row $area, $p, $name, ".password", SECRET, concat!("Password of the ", $what, ".")),
            password_path: store!(@row $area, $p, $name, ".passwordPath", PATH, concat!(
                "File that holds the password of the ", $what, ". Takes precedence over ", $name, ".password."
            )),
            kind: store!(@row $area, $p, $name, ".type", STORES, concat!(
                "Format of the ", $what, ". Optional, because the content determines it. BCFKS is not supported."
            )),
        }
    };
    (@row $area:expr, $p:literal, $name:literal, $field:literal, $kind:expr, $doc:expr) => {
        TypedKey::new(&entry!(
            $area, concat!($p, $name, $field), concat!("zookeeper.", $p, $name, $field), $kind, "", "", WORKS, $doc
        ))
    };
}

macro_rules! row {
    ($area:expr, $p:literal, $name:literal, $kind:expr, $default:literal, $unit:literal, $status:expr, $($mark:ident,)* $doc:literal) => {
        TypedKey::new(
            &entry!($area, concat!($p, $name), concat!("zookeeper.", $p, $name), $kind, $default, $unit, $status, $doc)
                $(.$mark())*
        )
    };
}

/// The keys `ssl.*`.
pub const CLIENT_TLS: TlsKeys = side!(Area::TlsClient, "ssl.", WORKS, NO_DETECTION, "false", "false");
/// The keys `ssl.quorum.*`.
pub(crate) const QUORUM_TLS: TlsKeys = side!(Area::TlsQuorum, "ssl.quorum.", WORKS, WORKS, "true", "true");

const CLIENT_KEYS: [Key; 29] = CLIENT_TLS.entries();
const QUORUM_KEYS: [Key; 29] = QUORUM_TLS.entries();

/// The TLS keys that are not part of the set that `ssl.` and `ssl.quorum.` have in common.
mod single {
    use super::super::row::*;

    /// If a mistyped key were only unknown, the server would fall back to the common store and trust other CAs.
    const MISTYPED: KeySupport =
        KeySupport::Refused("the settings of a store are location, password, passwordPath and type");

    table! {
        Area::TlsClient => {
            SECURE_CLIENT_PORT: i64 =
                "secureClientPort" "" PORT, "" "port" WORKS, "Port for TLS client connections.";
            SECURE_CLIENT_PORT_ADDRESS: String =
                "secureClientPortAddress" "" HOST, "" "" WORKS, "Address that the secure client port binds to. If unset, it binds to all addresses. \
                     Requires secureClientPort.";
            CLIENT_PORT_UNIFICATION: bool =
                "client.portUnification" "zookeeper.client.portUnification" BOOL, "false" "" WORKS, "Accept both TLS and plaintext connections on the client port.";
            CLIENT_CERT_RELOAD: bool =
                "client.certReload" "zookeeper.client.certReload" BOOL, "true" "" WORKS, "Reload the key store, trust store and revocation lists when their files change.";
            OUTSTANDING_HANDSHAKE_LIMIT: i64 =
                "netty.server.outstandingHandshake.limit" "zookeeper.netty.server.outstandingHandshake.limit" ANY_INT, "-1" "handshakes" WORKS, "Maximum number of TLS handshakes in progress. Further connections are closed. -1 \
                     selects the built-in limit.";
            EARLY_DROP_SECURE_HANDSHAKES: bool =
                "netty.server.earlyDropSecureConnectionHandshakes" "zookeeper.netty.server.earlyDropSecureConnectionHandshakes" BOOL, "false" "" WORKS, "Drop new TLS connections while the server is not serving requests.";
            SSL_AUTH_PROVIDER: String =
                "ssl.authProvider" "zookeeper.ssl.authProvider" TEXT, "x509" "" WORKS, "Authentication scheme for identities from client certificates. Only x509 is supported.";
            "ssl.sslProvider" "zookeeper.ssl.sslProvider" word(&["JDK", "OPENSSL", "OPENSSL_REFCNT"]), "JDK" "" no_effect("Oxkeeper has a single, built-in TLS implementation"), "Selects the TLS implementation of ZooKeeper's Netty layer.";
            FIPS_MODE: bool =
                "fips-mode" "zookeeper.fips-mode" BOOL, "true" "" WORKS, "If you set this key to true, DIGEST-MD5 is disabled. If you leave it unset, \
                     DIGEST-MD5 stays available, even though the default is true. A FIPS build always \
                     disables DIGEST-MD5.";
            "ssl.server.trustStore.<setting>" "zookeeper.ssl.server.trustStore.<setting>" SECRET, "" "" MISTYPED, "Any other setting of the trust store for incoming connections.";
            "ssl.client.keyStore.<setting>" "zookeeper.ssl.client.keyStore.<setting>" SECRET, "" "" MISTYPED, "Any other setting of the key store for outgoing connections.";
        }
        Area::TlsQuorum => {
            SSL_QUORUM: bool =
                "sslQuorum" "" BOOL, "false" "" WORKS, "Use TLS between servers.";
            QUORUM_PORT_UNIFICATION: bool =
                "portUnification" "" BOOL, "false" "" WORKS, "Accept both TLS and plaintext connections on the quorum and election ports.";
            SSL_QUORUM_RELOAD_CERT_FILES: bool =
                "sslQuorumReloadCertFiles" "" BOOL, "true" "" WORKS, "Reload the key store, trust store and revocation lists used between servers when their \
                     files change.";
            "ssl.quorum.server.trustStore.<setting>" "zookeeper.ssl.quorum.server.trustStore.<setting>" SECRET, "" "" MISTYPED, "Any other setting of the trust store for incoming connections.";
            "ssl.quorum.client.keyStore.<setting>" "zookeeper.ssl.quorum.client.keyStore.<setting>" SECRET, "" "" MISTYPED, "Any other setting of the key store for outgoing connections.";
        }
    }
}

const COUNT: usize = CLIENT_KEYS.len() + QUORUM_KEYS.len() + single::KEYS.len();

/// Concatenates `single::KEYS`, `CLIENT_KEYS` and `QUORUM_KEYS` at compile time.
const fn join() -> [Key; COUNT] {
    let mut all = [single::KEYS[0]; COUNT];
    let mut i = 0;
    let single = single::KEYS.len();
    while i < COUNT {
        all[i] = if i < single {
            single::KEYS[i]
        } else if i < single + CLIENT_KEYS.len() {
            CLIENT_KEYS[i - single]
        } else {
            QUORUM_KEYS[i - single - CLIENT_KEYS.len()]
        };
        i += 1;
    }
    all
}

pub(super) const KEYS: &[Key] = &join();
