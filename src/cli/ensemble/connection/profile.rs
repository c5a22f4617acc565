//! The client profile: a file of connection options that `OXKEEPER_PROFILE` names.
//!
//! Its keys are the names of the options. Relative paths start at the profile's directory.

use std::path::{Path, PathBuf};

use super::{ConnectionConfig, TlsArgs};
use crate::client::properties;
use crate::client::{ClientError, LoginOptions};
use crate::config::ConfigFileReader as _;
use crate::config::finding::clip;
use crate::config::properties::parse_properties;
use crate::host::configuration::OnDisk;
use crate::limits::CONFIG_MAX_BYTES;

const VARIABLE: &str = "OXKEEPER_PROFILE";

pub(super) fn path() -> Option<PathBuf> {
    std::env::var_os(VARIABLE).filter(|path| !path.is_empty()).map(PathBuf::from)
}

pub(crate) fn has_profile() -> bool {
    path().is_some()
}

/// Reads the profile at `path`.
pub(super) fn read(path: &Path) -> Result<ConnectionConfig, ClientError> {
    let wrong =
        |why: &dyn std::fmt::Display| ClientError::Config(format!("{VARIABLE}: {}: {why}", path.display()));
    let bytes = OnDisk.read(path, CONFIG_MAX_BYTES).map_err(|why| wrong(&why))?;
    let bytes = bytes.ok_or_else(|| wrong(&"the file does not exist; correct or unset the variable"))?;
    let directory = path.parent().unwrap_or(Path::new(""));
    let mut profile = ConnectionConfig::new(None, TlsArgs::default(), LoginOptions::default(), None);
    for entry in parse_properties(&bytes).map_err(|why| wrong(&why))? {
        set(&mut profile, &entry.key, &entry.value, directory)
            .map_err(|why| wrong(&format_args!("line {}: {why}", entry.line)))?;
    }
    if profile.tls.is_contradictory() {
        return Err(wrong(&"tls=false contradicts the other TLS options; remove it, or remove them"));
    }
    match profile.server {
        Some(_) => Ok(profile),
        None => Err(wrong(&"the profile names no server; add a line such as server=zk1.example.com:2281")),
    }
}

/// Returns the reason if the line is invalid.
fn set(profile: &mut ConnectionConfig, key: &str, value: &str, directory: &Path) -> Result<(), String> {
    let file = || directory.join(value);
    let is_on =
        || value.to_ascii_lowercase().parse::<bool>().map_err(|_| format!("{key} must be true or false"));
    match key {
        _ if value.is_empty() => return Err("this line has no value; complete or remove it".to_owned()),
        "server" => profile.server = Some(value.to_owned()),
        "tls" => profile.tls.set(if is_on()? { "--tls" } else { "--no-tls" }, ""),
        "tls-ca" | "tls-cert" | "tls-password-file" => profile.tls.set(&format!("--{key}"), file()),
        "kerberos" => profile.login.kerberos = is_on()?,
        "keytab" => profile.login.keytab = Some(file()),
        "password-file" => profile.login.password_file = Some(file()),
        "auth-file" => profile.auth_file = Some(file()),
        "ccache" => profile.login.ccache = Some(cache_name(value, directory)),
        "principal" | "server-principal" | "user" => {
            profile.login.set_flag(&format!("--{key}"), value);
        }
        // A file that is not a profile may hold a secret, so only a plausible key is quoted.
        _ if key.len() < 20 => {
            return Err(format!("{} is not a connection option; see command-line.md", clip(key)));
        }
        _ => return Err("this is not a connection option; see command-line.md".to_owned()),
    }
    Ok(())
}

/// Resolves the path in the name of a ticket cache, if its type has one.
fn cache_name(value: &str, directory: &Path) -> String {
    match value.split_once(':').filter(|(kind, _)| !kind.contains('/')) {
        None => format!("FILE:{}", directory.join(value).display()),
        // `DIR::` is followed by an absolute path.
        Some((kind @ ("FILE" | "DIR"), path)) if !path.starts_with(':') => {
            format!("{kind}:{}", directory.join(path).display())
        }
        Some(_) => value.to_owned(),
    }
}

impl ConnectionConfig {
    /// Takes from `profile` what the command line leaves open. Credentials are never mixed, because they name one user.
    pub(super) fn complete_with(&mut self, profile: ConnectionConfig) {
        if !self.has_credentials() {
            let properties = std::mem::take(&mut self.login.properties);
            let server_principal = self.login.server_principal.take();
            self.login = LoginOptions { properties, server_principal, ..profile.login.clone() };
            self.auth_file = profile.auth_file;
        }
        self.login.server_principal = self.login.server_principal.take().or(profile.login.server_principal);
        self.server = self.server.take().or(profile.server);
        self.tls.complete_with(profile.tls);
    }

    pub(super) fn has_credentials(&self) -> bool {
        self.has_sasl_credentials() || self.auth_file.is_some()
    }

    pub(super) fn has_sasl_credentials(&self) -> bool {
        self.login.has_credential_flags() || self.login.property(properties::JAAS_CONFIG).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ensemble::connection::ConnectionArgs;

    const PROFILE: &str =
        "\u{feff}# admin\r\nserver = zk1:2281,zk2:2281\r\ntls-ca=../ca.pem\nkeytab=/k\nprincipal=admin@R\n";

    fn completed(args: &ConnectionArgs, text: &str) -> Result<(ConnectionConfig, PathBuf), String> {
        let home = tempfile::tempdir().unwrap();
        std::fs::write(home.path().join("profile"), text).unwrap();
        let mut connection = args.with_settings(None, &[]);
        connection.complete_with(read(&home.path().join("profile")).map_err(|why| why.to_string())?);
        Ok((connection, home.path().to_owned()))
    }

    #[test]
    fn the_profile_supplies_what_the_command_line_does_not() {
        let (plain, home) = completed(&ConnectionArgs::default(), PROFILE).unwrap();
        let mut tls = TlsArgs::default();
        tls.set("--tls-ca", home.join("../ca.pem"));
        assert_eq!((plain.connect_string().as_str(), &plain.tls), ("zk1:2281,zk2:2281", &tls));
        assert_eq!(plain.login.keytab, Some("/k".into()));

        let mut args = ConnectionArgs {
            server: Some("zk3:2181".to_owned()),
            kerberos: true,
            ..ConnectionArgs::default()
        };
        args.tls.set("--no-tls", "");
        let (own, _) = completed(&args, PROFILE).unwrap();
        assert_eq!((own.connect_string().as_str(), own.tls.requested()), ("zk3:2181", Some(false)));
        assert_eq!(own.login, LoginOptions { kerberos: true, ..LoginOptions::default() });
    }

    #[test]
    fn a_relative_ticket_cache_starts_at_the_profile() {
        let names = ["a.cc", "FILE:a.cc", "/a.cc", "DIR:d", "DIR::/d/tkt", "KEYRING:persistent:0"];
        assert_eq!(
            names.map(|name| cache_name(name, Path::new("/p"))),
            ["FILE:/p/a.cc", "FILE:/p/a.cc", "FILE:/a.cc", "DIR:/p/d", "DIR::/d/tkt", "KEYRING:persistent:0"]
        );
    }

    #[test]
    fn a_mistake_in_the_profile_is_an_error() {
        for (text, expected) in [
            ("server=a:1\ntls_ca=x", "line 2: tls_ca is not a connection option"),
            ("server=a:1\ntls=yes", "tls must be true or false"),
            ("tls=true", "names no server"),
            ("server=a:1\nprincipal=", "line 2: this line has no value"),
            ("server=a:1\ntls-ca=x\ntls=False", "tls=false contradicts"),
            ("SECRET", "line 1: this line has no value"),
        ] {
            let error = completed(&ConnectionArgs::default(), text).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn released_profiles_have_their_options() {
        let releases =
            std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/released")).unwrap();
        let mut folders: Vec<_> =
            releases.map(|release| release.unwrap().path().join("generated/admin")).collect();
        folders.retain(|folder| folder.join("profile").exists());
        assert!(!folders.is_empty());
        for folder in folders {
            let profile = read(&folder.join("profile")).unwrap();
            let mut tls = TlsArgs::default();
            tls.set("--tls", "");
            tls.set("--tls-ca", folder.join("../clients/ca.pem"));
            assert_eq!(profile.tls, tls, "{folder:?}");
            assert_eq!(
                profile.connect_string(),
                "zk1.example.com:2281,zk2.example.com:2281,zk3.example.com:2281"
            );
            assert_eq!(profile.login.keytab, Some(folder.join("admin.keytab")));
            assert_eq!(profile.login.principal.as_deref(), Some("keeper@EXAMPLE.COM"), "{folder:?}");
        }
    }
}
