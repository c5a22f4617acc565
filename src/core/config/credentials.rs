//! Support for systemd credentials (`LoadCredential=`).
//!
//! A path in zoo.cfg or in a JVM flag may begin with `${CREDENTIALS_DIRECTORY}/`, which is replaced with the
//! directory that systemd provides. The JAAS file can use the same variable. Only this exact prefix is
//! expanded, so a value cannot refer to any other environment variable. If the variable is not set, the
//! setting is reported as an error instead of being treated as a literal file name.

use super::finding::{ConfigLocation, Findings};

/// The environment variable in which systemd passes the credentials directory.
pub(crate) const VARIABLE: &str = "CREDENTIALS_DIRECTORY";

const PREFIX: &str = "${CREDENTIALS_DIRECTORY}/";

/// Expands the credentials prefix in `value`, which is set for `key` at `location`.
pub(crate) fn expand(
    value: &mut String,
    directory: Option<&str>,
    location: &ConfigLocation,
    key: &str,
    findings: &mut Findings,
) {
    let Some(name) = value.strip_prefix(PREFIX) else { return };
    match directory {
        Some(directory) => *value = format!("{}/{name}", directory.trim_end_matches('/')),
        None => {
            let what = format!("the path uses {VARIABLE}, but that environment variable is not set");
            let remedy = "start the server from a systemd unit that has LoadCredential=, or use a plain path";
            findings.error(location, key, what, remedy);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::path::{Path, PathBuf};

    use crate::config::{ConfigFileReader, LoadRequest, LoadedConfig, load};

    struct Texts(BTreeMap<PathBuf, String>);

    impl ConfigFileReader for Texts {
        fn read(&self, path: &Path, _limit: usize) -> Result<Option<Vec<u8>>, String> {
            Ok(self.0.get(path).map(|text| text.clone().into_bytes()))
        }
    }

    fn loaded(directory: Option<&str>) -> LoadedConfig {
        let zoo = "dataDir=/d\nclientPort=1\nsecureClientPort=2\nssl.clientAuth=none\nssl.keyStore.location=${CREDENTIALS_DIRECTORY}/tls.pem\n\
                   java.security.auth.login.config=/etc/jaas.conf\n";
        let jaas = "Server { com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true \
                    keyTab=\"${CREDENTIALS_DIRECTORY}/zk.keytab\" principal=\"zookeeper/a@R\"; };";
        let files = [("/etc/zoo.cfg", zoo), ("/etc/jaas.conf", jaas)];
        let files = files.map(|(path, text)| (PathBuf::from(path), text.to_owned()));
        let mut request = LoadRequest::file("/etc/zoo.cfg");
        let variable = |directory: &str| (super::VARIABLE.to_owned(), directory.to_owned());
        request.environment.extend(directory.map(variable));
        load(&request, &Texts(files.into()))
    }

    #[test]
    fn credentials_are_found_in_their_directory() {
        let loaded = loaded(Some("/run/credentials/oxkeeper.service"));
        let settings = loaded.settings.unwrap_or_else(|| panic!("{:?}", loaded.findings));
        let key = settings.tls.client.key_store.location;
        assert_eq!(key.as_deref(), Some(Path::new("/run/credentials/oxkeeper.service/tls.pem")));
        let jaas = settings.jaas.expect("a JAAS file");
        let keytab = jaas.section("Server").and_then(|s| s.kerberos()?.keytab);
        assert_eq!(keytab.as_deref(), Some(Path::new("/run/credentials/oxkeeper.service/zk.keytab")));
    }

    #[test]
    fn without_systemd_they_are_errors() {
        let loaded = loaded(None);
        assert!(loaded.settings.is_none());
        let said: Vec<String> = loaded.findings.iter().map(ToString::to_string).collect();
        assert!(
            said.iter().any(|f| f.contains("ssl.keyStore.location") && f.contains("LoadCredential")),
            "{said:?}"
        );
    }
}
