//! Settings for ACLs, authentication providers, SASL and Kerberos.

use std::collections::BTreeMap;
use std::path::PathBuf;

use super::super::digest_algorithm::DigestAlgorithm;
use super::super::jaas;
use super::super::keys;
use super::super::parsed_values::ParsedValues;
use super::super::secret::Secret;
use crate::types::Charset;

/// Settings for ACL checks and client authentication.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuthSettings {
    /// `skipACL`: disables all ACL checks.
    pub skip_acl: bool,
    /// `enableEagerACLCheck`: the client's server checks ACLs before forwarding a write. Not implemented.
    pub enable_eager_acl_check: bool,
    /// `DigestAuthenticationProvider.enabled`: whether the digest scheme is available.
    pub digest_enabled: bool,
    /// `DigestAuthenticationProvider.superDigest`: `user:base64`.
    pub super_digest: Option<Secret>,
    /// `DigestAuthenticationProvider.digestAlg`.
    pub digest_alg: DigestAlgorithm,
    /// `DigestAuthenticationProvider.passwordCharset` and `hashCharset`.
    pub digest_charsets: DigestCharsets,
    /// `acl.existsNeedsRead`.
    pub exists_needs_read: bool,
    /// `IPAuthenticationProvider.usexforwardedfor` (admin requests only).
    pub ip_use_x_forwarded_for: bool,
    /// `X509AuthenticationProvider.superUser`: exact X.500 name.
    pub x509_super_user: Option<String>,
    /// `superUser` and `superUser.*`: SASL ids or full Kerberos principals.
    pub super_users: Vec<String>,
    /// `SASLAuthenticationProvider.superPassword`.
    pub sasl_super_password: Option<Secret>,
    /// `letAnySaslUserDoX`: every SASL user matches this ACL id.
    pub let_any_sasl_user_do_x: Option<String>,
    /// `ensembleAuthName`.
    pub ensemble_auth_names: Vec<String>,
    /// `authProvider.*`: the provider class for each key suffix.
    pub auth_providers: BTreeMap<String, String>,
    /// `ssl.authProvider`: the scheme used for identities from client certificates.
    pub ssl_auth_provider: String,
    /// `acl.compare.shortName` (FusionInsight MRS).
    pub compare_short_name: bool,
    /// `enforce.auth.enabled`.
    pub enforce_auth_enabled: bool,
    /// `enforce.auth.schemes`.
    pub enforce_auth_schemes: Vec<String>,
    /// `sessionRequireClientSASLAuth`.
    pub session_require_client_sasl_auth: bool,
    /// `allowSaslFailedClients`.
    pub allow_sasl_failed_clients: bool,
    /// `sasl.serverconfig`: JAAS section of the server.
    pub sasl_serverconfig: String,
    /// `java.security.auth.login.config`: the JAAS file.
    pub login_config: Option<PathBuf>,
    /// `java.security.krb5.conf`.
    pub krb5_conf: Option<PathBuf>,
    /// `java.security.krb5.realm`.
    pub krb5_realm: Option<String>,
    /// `java.security.krb5.kdc`.
    pub krb5_kdc: Option<String>,
    /// `kerberos.removeHostFromPrincipal`.
    pub kerberos_remove_host_from_principal: bool,
    /// `kerberos.removeRealmFromPrincipal`.
    pub kerberos_remove_realm_from_principal: bool,
    /// `kerberos.minReLoginTimeMs`.
    pub kerberos_min_re_login_time_ms: u64,
    /// `security.auth_to_local`: rules that map a principal to a short name.
    pub auth_to_local: String,
    /// `kerberos.keytab`: the server's keytab, as an alternative to a JAAS file.
    pub kerberos_keytab: Option<PathBuf>,
    /// `kerberos.principal`: the server's principal, or only its service name.
    pub kerberos_principal: Option<String>,
    /// `sessionsWithoutLogin.maxPerSource`.
    pub without_login_per_source: u32,
    /// `sessionsWithoutLogin.max`.
    pub without_login_max: u32,
    /// `sessionsWithoutLogin.timeoutMs`.
    pub without_login_timeout_ms: u32,
    /// `sessionsWithoutLogin.maxBytes`.
    pub without_login_bytes: u32,
    /// `kerberos.allowedRealms`: the realms whose principals may authenticate. If the list is empty,
    /// principals of all trusted realms may authenticate.
    pub kerberos_allowed_realms: Vec<String>,
    /// `fips-mode`, or `None` if it is not set explicitly. Only an explicit `true` disables DIGEST-MD5,
    /// although the key defaults to `true`.
    pub explicit_fips_mode: Option<bool>,
    /// `closeExpiredCredentials`.
    pub close_expired_credentials: bool,
    /// `sessionSecret.file`.
    pub session_secret_file: Option<PathBuf>,
    /// `requireKerberosConfig`.
    pub require_kerberos_config: bool,
}

/// How the credentials of the `digest` scheme are converted before they are hashed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct DigestCharsets {
    /// The character set in which the client's bytes are read.
    pub password: Charset,
    /// The character set in which the resulting text is hashed.
    pub hash: Charset,
}

impl AuthSettings {
    pub(super) fn read(given: &ParsedValues) -> Self {
        let mut super_users: Vec<String> = given.text(keys::SUPER_USER).into_iter().collect();
        super_users.extend(given.family(keys::EXTRA_SUPER_USERS).map(|(_, id)| id.to_owned()));
        let providers = given.family(keys::AUTH_PROVIDERS);
        let charset = |key| Charset::from_name(&given.word(key)).unwrap_or_default();
        AuthSettings {
            skip_acl: given.flag(keys::SKIP_ACL),
            enable_eager_acl_check: given.flag(keys::ENABLE_EAGER_ACL_CHECK),
            digest_enabled: given.flag(keys::DIGEST_AUTH_ENABLED),
            super_digest: given.secret(keys::DIGEST_AUTH_SUPER_DIGEST),
            digest_alg: DigestAlgorithm::from_name(&given.word(keys::DIGEST_AUTH_DIGEST_ALG))
                .unwrap_or_default(),
            digest_charsets: DigestCharsets {
                password: charset(keys::DIGEST_AUTH_PASSWORD_CHARSET),
                hash: charset(keys::DIGEST_AUTH_HASH_CHARSET),
            },
            exists_needs_read: given.flag(keys::ACL_EXISTS_NEEDS_READ),
            ip_use_x_forwarded_for: given.flag(keys::IP_AUTH_USE_X_FORWARDED_FOR),
            x509_super_user: given.text(keys::X509_AUTH_SUPER_USER),
            super_users,
            sasl_super_password: given.secret(keys::SASL_AUTH_SUPER_PASSWORD),
            let_any_sasl_user_do_x: given.text(keys::LET_ANY_SASL_USER_DO_X),
            ensemble_auth_names: given.list(keys::ENSEMBLE_AUTH_NAME),
            auth_providers: providers.map(|(n, c)| (n.to_owned(), c.to_owned())).collect(),
            ssl_auth_provider: given.word(keys::SSL_AUTH_PROVIDER),
            compare_short_name: given.flag(keys::ACL_COMPARE_SHORT_NAME),
            enforce_auth_enabled: given.flag(keys::ENFORCE_AUTH_ENABLED),
            enforce_auth_schemes: given.list(keys::ENFORCE_AUTH_SCHEMES),
            session_require_client_sasl_auth: given.flag(keys::SESSION_REQUIRE_CLIENT_SASL_AUTH),
            allow_sasl_failed_clients: given.flag(keys::ALLOW_SASL_FAILED_CLIENTS),
            sasl_serverconfig: given.word(keys::SASL_SERVERCONFIG),
            login_config: given.path(keys::JAAS_CONFIG).map(|path| login_config(&path.to_string_lossy())),
            krb5_conf: given.path(keys::KRB5_CONF),
            krb5_realm: given.text(keys::KRB5_REALM).filter(|realm| !realm.is_empty()),
            krb5_kdc: given.text(keys::KRB5_KDC),
            kerberos_remove_host_from_principal: given.flag(keys::KERBEROS_REMOVE_HOST_FROM_PRINCIPAL),
            kerberos_remove_realm_from_principal: given.flag(keys::KERBEROS_REMOVE_REALM_FROM_PRINCIPAL),
            kerberos_min_re_login_time_ms: given.long(keys::KERBEROS_MIN_RE_LOGIN_TIME_MS),
            auth_to_local: given.word(keys::SECURITY_AUTH_TO_LOCAL),
            kerberos_keytab: given.path(keys::KERBEROS_KEYTAB),
            kerberos_principal: given.text(keys::KERBEROS_PRINCIPAL),
            without_login_per_source: given.number(keys::SESSIONS_WITHOUT_LOGIN_MAX_PER_SOURCE),
            without_login_max: given.number(keys::SESSIONS_WITHOUT_LOGIN_MAX),
            without_login_timeout_ms: given.number(keys::SESSIONS_WITHOUT_LOGIN_TIMEOUT_MS),
            without_login_bytes: given.number(keys::SESSIONS_WITHOUT_LOGIN_MAX_BYTES),
            kerberos_allowed_realms: given.list(keys::KERBEROS_ALLOWED_REALMS),
            explicit_fips_mode: given.has(keys::FIPS_MODE).then(|| given.flag(keys::FIPS_MODE)),
            close_expired_credentials: given.flag(keys::CLOSE_EXPIRED_CREDENTIALS),
            session_secret_file: given.path(keys::SESSION_SECRET_FILE),
            require_kerberos_config: given.flag(keys::REQUIRE_KERBEROS_CONFIG),
        }
    }
}

/// Parses the location of the JAAS file, which is a path or a `file:` URL. Java also allows
/// `-Dproperty==path`, which leaves an extra `=` at the start of the value.
fn login_config(text: &str) -> PathBuf {
    jaas::path(text.trim_start_matches('='))
}
