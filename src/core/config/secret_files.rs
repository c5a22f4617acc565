//! Lists the configured files that contain secrets.
//!
//! This module does not access the files. `oxkeeper check` and the server's startup code use the list to
//! check their permissions.

use std::collections::BTreeMap;
use std::path::PathBuf;

use super::jaas::Jaas;
use super::report::KeyReport;
use super::settings::{SecretFile, Settings, TlsSide};

/// Returns the files that contain secrets, among both the configuration files and the files that they refer
/// to. The result is sorted by path and has no duplicates.
pub(crate) fn collect(keys: &[KeyReport], jaas: Option<&Jaas>, settings: &Settings) -> Vec<SecretFile> {
    let mut files: BTreeMap<PathBuf, &'static str> = BTreeMap::new();
    let in_a_file = |key: &&KeyReport| key.is_secret && key.line.is_some();
    for key in keys.iter().filter(in_a_file) {
        files.insert(PathBuf::from(&key.source), "a configuration file with secrets");
    }
    if let (Some(path), Some(jaas)) = (&settings.auth.login_config, jaas) {
        let modules = || jaas.sections.iter().flat_map(|section| &section.modules);
        if modules().any(|m| m.digest_users().next().is_some() || m.digest_login().is_some()) {
            files.insert(path.clone(), "a JAAS file with passwords");
        }
        for keytab in modules().filter_map(|m| m.kerberos()?.keytab) {
            files.insert(keytab, "a keytab");
        }
    }
    for keytab in [&settings.auth.kerberos_keytab, &settings.admin.auth.kerberos_keytab] {
        files.extend(keytab.clone().map(|path| (path, "a keytab")));
    }
    files.extend(settings.auth.session_secret_file.clone().map(|path| (path, "a file with session secrets")));
    for side in [&settings.tls.client, &settings.tls.quorum, &settings.metrics.tls] {
        files.extend(stores(side));
    }
    files.into_iter().map(|(path, what)| SecretFile { path, description: what }).collect()
}

/// Returns the key store and the password files of one TLS configuration. The trust store itself is not
/// secret, but its password is.
fn stores(side: &TlsSide) -> Vec<(PathBuf, &'static str)> {
    let keys =
        [&side.key_store, &side.client_key_store].into_iter().filter_map(|store| store.location.clone());
    let passwords = side.stores().into_iter().filter_map(|store| store.password_path.clone());
    keys.map(|path| (path, "a key store")).chain(passwords.map(|path| (path, "a password file"))).collect()
}

#[cfg(test)]
mod tests {
    use super::super::{LoadRequest, load, sources::ConfigFileReader};
    use std::path::Path;

    struct OneFile(String);

    impl ConfigFileReader for OneFile {
        fn read(&self, path: &Path, _limit: usize) -> Result<Option<Vec<u8>>, String> {
            Ok((path == Path::new("/c/zoo.cfg")).then(|| self.0.clone().into_bytes()))
        }
    }

    #[test]
    fn a_configuration_holds_secrets_where_a_key_for_one_has_a_value() {
        let holds = |line: &str| {
            let text = format!("dataDir=/d\nclientPort=2181\n{line}\n");
            let loaded = load(&LoadRequest::file("/c/zoo.cfg"), &OneFile(text));
            !loaded.settings.expect("it starts").secret_files.is_empty()
        };
        for line in [
            "jaasLoginRenew=3600000",
            "requireClientAuthScheme=sasl",
            "clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty",
            "client.secure=true",
            "metricsProvider.interval=5",
            "ssl.keyStore.password=",
        ] {
            assert!(!holds(line), "{line}");
        }
        for line in [
            "ssl.keyStore.password=x",
            "DigestAuthenticationProvider.superDigest=super:x",
            "my.keystorePassword=x",
            "metricsProvider.apiToken=x",
            "admin.auth.kerberos.keytab=/c/http.keytab",
        ] {
            assert!(holds(line), "{line}");
        }
    }
}
