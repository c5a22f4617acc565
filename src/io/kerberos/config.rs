//! Derives the SASL configuration for client connections from the server's settings.
//!
//! The login module is taken from the server's section of the JAAS file (`sasl.serverconfig`, by default
//! `Server`). If that section does not configure Kerberos, the keys `kerberos.keytab` and
//! `kerberos.principal` in zoo.cfg can be used instead.
//!
//! The JAAS file has already been parsed as part of the settings. This module does not open the keytab, and
//! reads krb5.conf only to find the default keytab. Errors name the file and line. A server that requires
//! authentication must not start without a mechanism to offer.

use std::path::Path;
use std::sync::Arc;

use super::acceptor_config::GssapiConfig;
use super::default_keytab::keytab_of;
use super::digest_md5::{self, DigestConfig};
use super::errors::KerberosError;
use super::server::{DigestMode, KerberosMetrics, NameMapper, SaslServerConfig};
use crate::config::Settings;
use crate::config::jaas::{Jaas, JaasSection, LoginModule, LoginModuleKind};

/// The file name of the replay cache. The cache is kept in the data directory because it must survive a
/// restart and must not be shared with another server.
const REPLAY_CACHE: &str = "krb5.seen";
/// The service name that is used if `kerberos.principal` is not set.
pub(super) const DEFAULT_SERVICE: &str = "zookeeper";

/// Returns the mechanisms that clients may authenticate with. The result is empty if none is configured.
///
/// # Errors
///
/// Fails if the JAAS section has no supported login module, lacks a keytab or principal, or has an invalid
/// user. Also fails if authentication is required but the JAAS file has no such section and `kerberos.keytab`
/// is not set.
pub fn from_settings(
    settings: &Settings,
    names: NameMapper,
    meters: Arc<dyn KerberosMetrics>,
) -> Result<SaslServerConfig, KerberosError> {
    let auth = &settings.auth;
    let mut config = SaslServerConfig { gssapi: None, digest: None, names, meters };
    let replay_cache = Some(settings.storage.data_dir.join(REPLAY_CACHE));
    let file = auth.login_config.as_deref().unwrap_or(Path::new("JAAS file"));
    let section = settings.jaas.as_ref().and_then(|jaas| jaas.section(&auth.sasl_serverconfig));
    match (section, &settings.jaas) {
        (Some(section), _) => {
            let located = LocatedSection { file, section };
            let module = located.module()?;
            match module.kind() {
                LoginModuleKind::Kerberos | LoginModuleKind::IbmKerberos => {
                    config.gssapi = Some(located.gssapi(module, replay_cache)?);
                }
                // Digest modules are handled below, because a digest module may also appear next to a
                // Kerberos module.
                LoginModuleKind::Digest => {}
                LoginModuleKind::Other => {
                    let what = located.with_location(
                        module.line,
                        &format!("the login module {} is not supported", module.class),
                    );
                    return Err(KerberosError::config(what, "use Krb5LoginModule or DigestLoginModule"));
                }
            }
            if let Some(module) = section.modules.iter().find(|m| m.kind() == LoginModuleKind::Digest) {
                config.digest = Some(located.digest(module, settings)?);
            }
        }
        (None, Some(jaas)) if sasl_required(settings) && auth.kerberos_keytab.is_none() => {
            return Err(missing_section_error(file, &auth.sasl_serverconfig, jaas));
        }
        (None, _) => {}
    }
    if let (None, Some(keytab)) = (&config.gssapi, &auth.kerberos_keytab) {
        let principal = auth.kerberos_principal.clone().unwrap_or_else(|| DEFAULT_SERVICE.to_owned());
        let replay_cache = Some(settings.storage.data_dir.join(REPLAY_CACHE));
        config.gssapi = Some(GssapiConfig { keytab: keytab.clone(), principal, replay_cache });
    }
    let ambiguous = settings.password_users().into_iter().find(|user| user.contains('@'));
    if let (Some(user), Some(_), Some(DigestMode::Users(_))) = (ambiguous, &config.gssapi, &config.digest) {
        let what = format!(
            "{}: the DIGEST-MD5 user {user} would have the id of a Kerberos principal",
            file.display()
        );
        return Err(KerberosError::config(what, "give that user a name without @").with_file(file));
    }
    Ok(config)
}

/// Returns the server's own principal, if it has one. The audit log records it as the user who starts and
/// stops the server, like ZooKeeper's `Login.getUserName`.
pub(crate) fn own_principal(settings: &Settings) -> Option<String> {
    let auth = &settings.auth;
    match settings.jaas.as_ref().and_then(|jaas| jaas.section(&auth.sasl_serverconfig)) {
        Some(section) => section.kerberos()?.principal.filter(|p| p != "*"),
        None => auth.kerberos_keytab.is_some().then(|| auth.kerberos_principal.clone())?,
    }
}

/// Returns whether clients must authenticate with SASL before they can use a session.
fn sasl_required(settings: &Settings) -> bool {
    let auth = &settings.auth;
    let enforced = auth.enforce_auth_schemes.iter().any(|scheme| scheme == "sasl");
    auth.session_require_client_sasl_auth || (auth.enforce_auth_enabled && enforced)
}

fn missing_section_error(file: &Path, name: &str, jaas: &Jaas) -> KerberosError {
    let had: Vec<String> = jaas.sections.iter().map(|s| format!("{} (line {})", s.name, s.line)).collect();
    let had = if had.is_empty() { "no sections".to_owned() } else { had.join(", ") };
    let what = format!(
        "authentication is required, but {} has no section {name}; it contains {had}",
        file.display()
    );
    KerberosError::config(
        what,
        format!("add a section named {name}, or set sasl.serverconfig to an existing section"),
    )
}

/// A JAAS section together with the path of its file, so that errors can give the location.
struct LocatedSection<'a> {
    file: &'a Path,
    section: &'a JaasSection,
}

impl<'a> LocatedSection<'a> {
    /// Prefixes a message with the file, line and section that it refers to.
    fn with_location(&self, line: usize, what: &str) -> String {
        format!("{}:{line}: section {}: {what}", self.file.display(), self.section.name)
    }

    fn module(&self) -> Result<&'a LoginModule, KerberosError> {
        self.section.login_module().ok_or_else(|| {
            let what = self.with_location(self.section.line, "no login module");
            KerberosError::config(what, "add Krb5LoginModule or DigestLoginModule")
        })
    }

    /// Reads the users of a `DigestLoginModule`. DIGEST-MD5 is enabled only if the section has such a module.
    fn digest(&self, module: &LoginModule, settings: &Settings) -> Result<DigestMode, KerberosError> {
        if digest_md5::forbidden_by_fips(settings.auth.explicit_fips_mode) {
            return Ok(DigestMode::Forbidden);
        }
        let super_password = settings.auth.sasl_super_password.as_ref();
        let users = DigestConfig::of_clients(module, super_password).map_err(|what| {
            KerberosError::config(
                self.with_location(module.line, &what),
                "correct the user_ entries of this module",
            )
        })?;
        Ok(DigestMode::Users(Arc::new(users)))
    }

    fn gssapi(
        &self,
        module: &LoginModule,
        replay_cache: Option<std::path::PathBuf>,
    ) -> Result<GssapiConfig, KerberosError> {
        let kerberos = module.kerberos().unwrap_or_default();
        let lacks =
            |what: &str, remedy: &str| KerberosError::config(self.with_location(module.line, what), remedy);
        let keytab = keytab_of(&kerberos);
        // In Java, the principal `*` means any principal in the keytab. That is not supported, because the
        // service name is derived from the principal.
        let principal = kerberos.principal.filter(|p| p != "*").ok_or_else(|| {
            lacks(
                "no principal",
                "add principal=\"zookeeper/host@REALM\"; its first component is the service name",
            )
        })?;
        let keytab = keytab.ok_or_else(|| {
            let remedy = match module.kind() {
                LoginModuleKind::IbmKerberos => "add useKeytab=\"file:/path/to/keytab\" and credsType=both",
                _ => {
                    "add useKeyTab=true and keyTab=\"/path/to/keytab\"; a ticket cache is not enough to \
                     authenticate clients"
                }
            };
            lacks("no keytab", remedy)
        })?;
        Ok(GssapiConfig { keytab, principal, replay_cache })
    }
}

#[cfg(test)]
mod tests {
    use super::super::server::NoKerberosMetrics;
    use super::*;
    use crate::config::jaas::parse_jaas;
    use std::path::PathBuf;

    fn of_jaas(text: &str, demanded: bool) -> Result<SaslServerConfig, String> {
        let mut settings = Settings::default();
        settings.storage.data_dir = PathBuf::from("/data");
        settings.auth.login_config = Some(PathBuf::from("/etc/jaas.conf"));
        settings.auth.session_require_client_sasl_auth = demanded;
        settings.jaas = Some(Arc::new(parse_jaas(text, &|_| None).unwrap()));
        from_settings(&settings, Arc::new(|_, name| Ok(name.to_owned())), Arc::new(NoKerberosMetrics))
            .map_err(|e| e.to_string())
    }

    #[test]
    fn sun_and_ibm_modules_give_the_same_config() {
        let sun = "Server {\n com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true\n \
                   keyTab=\"/etc/zk.keytab\" storeKey=true principal=\"zookeeper/zk1@R\"; };";
        let ibm = "Server { com.ibm.security.auth.module.Krb5LoginModule required\n \
                   useKeytab=\"file:///etc/zk.keytab\" credsType=both principal=\"zookeeper/zk1@R\"; };";
        let read = of_jaas(sun, true).unwrap().gssapi;
        assert_eq!(read, of_jaas(ibm, true).unwrap().gssapi);
        let replay_cache = Some(PathBuf::from("/data/krb5.seen"));
        let keytab = PathBuf::from("/etc/zk.keytab");
        let principal = "zookeeper/zk1@R".to_owned();
        assert_eq!(read, Some(GssapiConfig { keytab, principal, replay_cache }));
    }

    #[test]
    fn a_password_user_may_look_like_a_principal_only_without_kerberos() {
        let digest = "org.apache.zookeeper.server.auth.DigestLoginModule required \"user_bob@R\"=\"x\";";
        let kerberos =
            "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true keyTab=k principal=z;";
        assert!(of_jaas(&format!("Server {{ {digest} }};"), true).is_ok());
        let both = of_jaas(&format!("Server {{ {kerberos} {digest} }};"), true);
        assert!(both.err().unwrap().contains("a name without @"));
    }

    #[test]
    fn the_servers_own_name_is_its_principal() {
        let named = |text: &str| {
            let jaas = Some(Arc::new(parse_jaas(text, &|_| None).unwrap()));
            own_principal(&Settings { jaas, ..Settings::default() })
        };
        let kerberos = "Server { com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true \
                        keyTab=\"/k\" principal=\"zookeeper/zk1@R\"; };";
        assert_eq!(named(kerberos).as_deref(), Some("zookeeper/zk1@R"));
        let digest =
            "Server { org.apache.zookeeper.server.auth.DigestLoginModule required user_bob=\"b\"; };";
        assert_eq!(named(digest), None);
        let mut plain = Settings::default();
        plain.auth.kerberos_principal = Some("zookeeper/zk1@R".to_owned());
        assert_eq!(own_principal(&plain), None, "without a keytab the server has no principal");
        plain.auth.kerberos_keytab = Some(PathBuf::from("/k"));
        assert_eq!(own_principal(&plain).as_deref(), Some("zookeeper/zk1@R"));
    }

    #[test]
    fn zoo_cfg_keys_work_without_a_jaas_file() {
        let mut settings = Settings::default();
        settings.auth.kerberos_keytab = Some(PathBuf::from("/etc/zk.keytab"));
        let read = || -> NameMapper { Arc::new(|_, name| Ok(name.to_owned())) };
        let principal = |s: &Settings| {
            from_settings(s, read(), Arc::new(NoKerberosMetrics)).unwrap().gssapi.unwrap().principal
        };
        assert_eq!(principal(&settings), "zookeeper");
        settings.auth.kerberos_principal = Some("mr_zk/hadoop.hadoop.com".to_owned());
        assert_eq!(principal(&settings), "mr_zk/hadoop.hadoop.com");
    }

    #[test]
    fn digest_users_alone_or_beside_kerberos_switch_digest_md5_on() {
        let krb = "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true keyTab=\"/k\" principal=\"z/h@R\";";
        let digest =
            "org.apache.zookeeper.server.auth.DigestLoginModule required user_bob=\"pw\" user_super=\"s\";";
        let users = |text: &str| match of_jaas(text, true).unwrap().digest {
            Some(DigestMode::Users(users)) => Some(users.len()),
            _ => None,
        };
        assert_eq!(users(&format!("Server {{ {digest} }};")), Some(2));
        assert_eq!(users(&format!("Server {{ {krb} {digest} }};")), Some(2));
        assert_eq!(users(&format!("Server {{ {krb} }};")), None);
        let wrong = of_jaas(&format!("Server {{\n{} }};", digest.replace("user_bob", "user_")), true).err();
        assert!(
            wrong.as_ref().is_some_and(|w| w.contains("/etc/jaas.conf:2: section Server: ")),
            "{wrong:?}"
        );
    }

    #[test]
    fn kerberos_module_after_digest_module_is_used_unless_digest_is_sufficient() {
        let offered = |flag: &str| {
            let text = format!(
                "Server {{ DigestLoginModule {flag} user_bob=\"pw\"; \
                 Krb5LoginModule required useKeyTab=true keyTab=\"/k\" principal=\"z/h@R\"; }};"
            );
            let config = of_jaas(&text, true).unwrap();
            (config.gssapi.map(|gssapi| gssapi.principal), config.digest.is_some())
        };
        for flag in ["required", "requisite", "optional"] {
            assert_eq!(offered(flag), (Some("z/h@R".to_owned()), true), "{flag}");
        }
        assert_eq!(offered("sufficient"), (None, true));
    }

    #[test]
    fn errors_name_the_missing_option_and_its_line() {
        let module = "com.sun.security.auth.module.Krb5LoginModule required";
        let says = |text: &str, demanded| of_jaas(text, demanded).err().unwrap_or_default();
        let no_principal = says(&format!("Server {{\n\n {module} useKeyTab=true keyTab=\"/k\"; }};"), false);
        assert!(no_principal.contains("/etc/jaas.conf:3: section Server: no principal;"), "{no_principal}");
        let no_keytab =
            says(&format!("Server {{ {module} useTicketCache=true principal=\"zk@R\"; }};"), false);
        assert!(no_keytab.contains(":1: section Server: no keytab; add useKeyTab=true"), "{no_keytab}");
        let other = format!("\nQuorumServer {{ {module}; }};");
        assert_eq!(says(&other, false), "", "a JAAS file for the quorum alone is fine");
        let wanted = "authentication is required, but /etc/jaas.conf has no section Server; it contains \
            QuorumServer (line 2); add a section";
        assert!(says(&other, true).contains(wanted), "{}", says(&other, true));
        assert!(says("Server { my.Module required; };", false).contains("my.Module is not supported"));
        assert!(says("Server { };", false).contains("no login module"));
    }
}
