//! Settings for ACLs, authentication providers, SASL and Kerberos.

use std::collections::BTreeMap;
use std::path::PathBuf;

use super::super::digest_algorithm::DigestAlgorithm;
use super::super::jaas;
use super::super::parsed_values::ParsedValues;
use super::super::secret::Secret;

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
    /// `IPAuthenticationProvider.usexforwardedfor` (admin requests only).
    pub ip_use_x_forwarded_for: bool,
    /// `X509AuthenticationProvider.superUser`: exact X.500 name.
    pub x509_super_user: Option<String>,
    /// `superUser` and `superUser.*`: exact SASL ids.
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
    /// `kerberos.allowedRealms`: the realms whose principals may authenticate. If empty, all trusted realms
    /// may, but only principals of the default realm and of realms named in a rule are mapped to short names.
    pub kerberos_allowed_realms: Vec<String>,
    /// `fips-mode`, or `None` if it is not set explicitly. Only an explicit `true` disables DIGEST-MD5,
    /// although the key defaults to `true`.
    pub explicit_fips_mode: Option<bool>,
    /// `requireKerberosConfig`.
    pub require_kerberos_config: bool,
}

impl AuthSettings {
    pub(super) fn read(given: &ParsedValues) -> Self {
        let mut super_users: Vec<String> = given.text("superUser").into_iter().collect();
        super_users.extend(given.family("superUser.").map(|(_, id)| id.to_owned()));
        let providers = given.family("authProvider.");
        AuthSettings {
            skip_acl: given.flag("skipACL"),
            enable_eager_acl_check: given.flag("enableEagerACLCheck"),
            digest_enabled: given.flag("DigestAuthenticationProvider.enabled"),
            super_digest: given.secret("DigestAuthenticationProvider.superDigest"),
            digest_alg: DigestAlgorithm::from_name(&given.word("DigestAuthenticationProvider.digestAlg"))
                .unwrap_or_default(),
            ip_use_x_forwarded_for: given.flag("IPAuthenticationProvider.usexforwardedfor"),
            x509_super_user: given.text("X509AuthenticationProvider.superUser"),
            super_users,
            sasl_super_password: given.secret("SASLAuthenticationProvider.superPassword"),
            let_any_sasl_user_do_x: given.text("letAnySaslUserDoX"),
            ensemble_auth_names: given.list("ensembleAuthName"),
            auth_providers: providers.map(|(n, c)| (n.to_owned(), c.to_owned())).collect(),
            ssl_auth_provider: given.word("ssl.authProvider"),
            compare_short_name: given.flag("acl.compare.shortName"),
            enforce_auth_enabled: given.flag("enforce.auth.enabled"),
            enforce_auth_schemes: given.list("enforce.auth.schemes"),
            session_require_client_sasl_auth: given.flag("sessionRequireClientSASLAuth"),
            allow_sasl_failed_clients: given.flag("allowSaslFailedClients"),
            sasl_serverconfig: given.word("sasl.serverconfig"),
            login_config: given.text("java.security.auth.login.config").map(|t| login_config(&t)),
            krb5_conf: given.path("java.security.krb5.conf"),
            kerberos_remove_host_from_principal: given.flag("kerberos.removeHostFromPrincipal"),
            kerberos_remove_realm_from_principal: given.flag("kerberos.removeRealmFromPrincipal"),
            kerberos_min_re_login_time_ms: given.long("kerberos.minReLoginTimeMs"),
            auth_to_local: given.word("security.auth_to_local"),
            kerberos_keytab: given.path("kerberos.keytab"),
            kerberos_principal: given.text("kerberos.principal"),
            without_login_per_source: given.number("sessionsWithoutLogin.maxPerSource"),
            without_login_max: given.number("sessionsWithoutLogin.max"),
            without_login_timeout_ms: given.number("sessionsWithoutLogin.timeoutMs"),
            without_login_bytes: given.number("sessionsWithoutLogin.maxBytes"),
            kerberos_allowed_realms: given.list("kerberos.allowedRealms"),
            explicit_fips_mode: given.has("fips-mode").then(|| given.flag("fips-mode")),
            require_kerberos_config: given.flag("requireKerberosConfig"),
        }
    }
}

/// Parses the location of the JAAS file, which is a path or a `file:` URL. Java also allows
/// `-Dproperty==path`, which leaves an extra `=` at the start of the value.
fn login_config(text: &str) -> PathBuf {
    jaas::path(text.trim_start_matches('='))
}
