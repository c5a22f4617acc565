//! Turns the authentication options of a command-line tool into the SASL settings of the client, an
//! [`InitiatorConfig`].
//!
//! Users can configure authentication in three ways:
//!
//! * with flags such as `--keytab`, `--ccache` and `--user`;
//! * with a JAAS file and `-D` system properties, as for `zkCli.sh`;
//! * with the same properties in a client configuration file.
//!
//! Flags take precedence over properties.
//!
//! # Invariants
//!
//! * If the user asked for authentication, the result is a complete configuration or an error. The client
//!   never falls back to an unauthenticated connection.
//! * If the user did not ask for authentication, the client does not attempt it.

use super::error::ClientError;
use crate::client::properties;
use crate::config::Secret;
use crate::config::jaas::decode_jaas;
use crate::config::jaas::{parse_jaas, path};
use crate::kerberos::digest_md5::CLIENTS;
use crate::kerberos::initiator::{InitiatorConfig, InitiatorCredentials, ServiceRule, of_module};
use crate::types::text_file::TextFile;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// A function that reads a whole file. Tests pass one that does not use the disk.
pub(crate) type ReadFile<'a> = &'a dyn Fn(&Path) -> std::io::Result<Vec<u8>>;

/// The flags and properties that determine how a tool authenticates.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LoginOptions {
    /// `--kerberos`: authenticate with the default Kerberos ticket cache.
    pub kerberos: bool,
    /// `--keytab`: authenticate with a key from this keytab. Requires `principal`.
    pub keytab: Option<PathBuf>,
    /// `--ccache`: authenticate with this Kerberos ticket cache.
    pub ccache: Option<String>,
    /// `--principal`: the client's Kerberos principal.
    pub principal: Option<String>,
    /// `--server-principal`: the server's Kerberos principal.
    pub server_principal: Option<String>,
    /// `--user`: authenticate as this user with DIGEST-MD5.
    pub user: Option<String>,
    /// `--password-file`: the file that contains the password of `user`.
    pub password_file: Option<PathBuf>,
    /// Java system properties, from `-Dname=value` arguments, `JVMFLAGS` or a client configuration file.
    pub properties: BTreeMap<String, Secret>,
}

impl LoginOptions {
    /// The authentication flags that take a value.
    pub const FLAGS: [&str; 6] =
        ["--keytab", "--ccache", "--principal", "--server-principal", "--user", "--password-file"];

    /// Stores the value of a flag. Returns `false` if the flag is not one of [`LoginOptions::FLAGS`].
    pub fn set_flag(&mut self, flag: &str, value: &str) -> bool {
        match flag {
            "--keytab" => self.keytab = Some(value.into()),
            "--ccache" => self.ccache = Some(value.to_owned()),
            "--principal" => self.principal = Some(value.to_owned()),
            "--server-principal" => self.server_principal = Some(value.to_owned()),
            "--user" => self.user = Some(value.to_owned()),
            "--password-file" => self.password_file = Some(value.into()),
            _ => return false,
        }
        true
    }

    /// Returns whether a flag asks for authentication.
    pub fn has_credential_flags(&self) -> bool {
        let files = [&self.keytab, &self.password_file];
        let names = [&self.ccache, &self.principal, &self.user];
        self.kerberos || files.iter().any(|file| file.is_some()) || names.iter().any(|name| name.is_some())
    }

    /// Returns the value of a property. An empty value counts as unset.
    pub fn property(&self, name: &str) -> Option<&str> {
        self.properties.get(name).map(Secret::reveal).filter(|v| !v.is_empty())
    }

    /// Returns the value of a boolean property. As in Java, any value other than `true` (ignoring case) means
    /// false.
    fn bool_property(&self, name: &str, default: bool) -> bool {
        self.property(name).map_or(default, |v| v.eq_ignore_ascii_case("true"))
    }

    /// Returns the SASL settings that the options describe, or `None` if the user did not ask for
    /// authentication.
    ///
    /// # Errors
    ///
    /// Fails if the options are incomplete or contradictory, or if the password file or JAAS file cannot be
    /// used. The message names the flag or file to correct.
    pub fn sasl_settings(&self, read: ReadFile<'_>) -> Result<Option<InitiatorConfig>, ClientError> {
        let credentials = match self.credentials_from_flags(read)? {
            Some(credentials) => credentials,
            // `zookeeper.sasl.client=false` disables only the JAAS file. It does not override the flags.
            None if !self.bool_property(properties::SASL_ENABLED, true) => return Ok(None),
            None => match self.credentials_from_jaas(read)? {
                Some(credentials) => credentials,
                None => return Ok(None),
            },
        };
        let fips = self.property(properties::FIPS_MODE).map(|v| v.eq_ignore_ascii_case("true"));
        Ok(Some(InitiatorConfig { credentials, service: self.service(), names: CLIENTS, mutual: true, fips }))
    }

    /// Returns the rule for deriving the server's principal, from the same properties that the Java client
    /// uses. `--server-principal` overrides `zookeeper.server.principal`.
    pub(crate) fn service(&self) -> ServiceRule {
        let text = |name: &str| self.property(name).map(str::to_owned);
        let default = ServiceRule::default();
        ServiceRule {
            principal: self.server_principal.clone().or_else(|| text(properties::SERVER_PRINCIPAL)),
            username: text(properties::SERVICE_NAME).unwrap_or(default.username),
            canonicalize: self.bool_property(properties::CANONICALIZE_HOSTNAME, default.canonicalize),
            realm: text(properties::SERVER_REALM),
        }
    }

    /// Returns the credentials that the flags select, or `None` if no such flag was given.
    fn credentials_from_flags(
        &self,
        read: ReadFile<'_>,
    ) -> Result<Option<InitiatorCredentials>, ClientError> {
        let principal = self.principal.clone();
        let tickets = self.ccache.is_some() || self.kerberos;
        match (&self.keytab, tickets, &self.user) {
            (None, false, None) => match (&self.principal, &self.password_file) {
                (None, None) => Ok(None),
                (Some(_), _) => {
                    // `--principal` on its own means that principal's tickets in the default cache.
                    Ok(Some(InitiatorCredentials::TicketCache { name: None, principal }))
                }
                (None, Some(_)) => Err(login_error("--password-file requires --user")),
            },
            (Some(path), false, None) => match principal {
                Some(principal) => Ok(Some(InitiatorCredentials::Keytab { path: path.clone(), principal })),
                None => Err(login_error(
                    "--keytab requires --principal; `klist -k` lists the principals in a keytab",
                )),
            },
            (None, true, None) => {
                Ok(Some(InitiatorCredentials::TicketCache { name: self.ccache.clone(), principal }))
            }
            (None, false, Some(user)) => {
                let file = self
                    .password_file
                    .as_ref()
                    .ok_or_else(|| login_error("--user requires --password-file"))?;
                let bytes = read(file).map_err(|e| login_error(&format!("{}: {e}", file.display())))?;
                let text = TextFile::new(&bytes).utf8().ok_or_else(|| {
                    login_error(&format!("{}: the password is not valid UTF-8", file.display()))
                })?;
                let password = Secret::new(text.trim_end_matches(['\r', '\n']));
                Ok(Some(InitiatorCredentials::Password { user: user.clone(), password }))
            }
            _ => Err(login_error(
                "use only one authentication method: a keytab (--keytab), a ticket cache (--ccache or \
                 --kerberos), or a password (--user)",
            )),
        }
    }

    /// Returns the credentials from the JAAS file, or `None` if no JAAS file is configured.
    fn credentials_from_jaas(&self, read: ReadFile<'_>) -> Result<Option<InitiatorCredentials>, ClientError> {
        const FILE: &str = properties::JAAS_CONFIG;
        let section = self.property(properties::JAAS_SECTION);
        let Some(file) = self.property(FILE) else {
            return match section {
                None => Ok(None),
                Some(section) => Err(login_error(&format!(
                    "zookeeper.sasl.clientconfig selects the section {section}, but no JAAS file is \
                     configured; set -D{FILE}"
                ))),
            };
        };
        // Java also accepts `-Djava.security.auth.login.config==file`, which leaves a leading `=` in the
        // value.
        let file = path(file.trim_start_matches('='));
        let at = |what: String| login_error(&format!("{}: {what}", file.display()));
        let bytes = read(&file).map_err(|e| at(e.to_string()))?;
        let text = decode_jaas(&bytes).map_err(|bad| at(bad.to_string()))?;
        let property = |name: &str| self.property(name).map(str::to_owned);
        let jaas = parse_jaas(&text, &property)
            .map_err(|e| at(format!("line {}: expected {}", e.line, e.expected)))?;
        let section = section.unwrap_or("Client");
        let module = jaas.section(section).and_then(|s| s.login_module()).ok_or_else(|| {
            at(format!(
                "there is no section {section} with a login module; add one, or remove -D{FILE} to \
                 connect without authentication"
            ))
        })?;
        of_module(module)
            .map(Some)
            .map_err(|what| at(format!("section {section}, line {}: {what}", module.line)))
    }
}

fn login_error(what: &str) -> ClientError {
    ClientError::Config(format!("login: {what}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io;

    const JAAS: &str = r#"
        Client {
          com.sun.security.auth.module.Krb5LoginModule required
          useKeyTab=true keyTab="/k" principal="a@R";
        };
        Tickets { com.sun.security.auth.module.Krb5LoginModule required useTicketCache=true ticketCache="/cc"; };
        Digest { org.apache.zookeeper.server.auth.DigestLoginModule required username="bob" password="pw"; };
        Nothing { com.sun.security.auth.module.Krb5LoginModule required; };
        Acceptor { com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true keyTab="/k" principal="a" isInitiator=false; };
        Unknown { com.example.LoginModule required; };
    "#;

    fn read(path: &Path) -> io::Result<Vec<u8>> {
        match path.to_str() {
            Some("/jaas") => Ok(JAAS.into()),
            Some("/pw") => Ok(b"pass word\r\n".to_vec()),
            _ => Err(io::ErrorKind::NotFound.into()),
        }
    }

    fn options(flags: &[&str]) -> LoginOptions {
        let mut options = LoginOptions::default();
        for flag in flags {
            match flag.split_once(' ') {
                Some((name, value)) => assert!(options.set_flag(name, value), "{flag}"),
                None if *flag == "--kerberos" => options.kerberos = true,
                None => {
                    let (name, value) = flag.trim_start_matches("-D").split_once('=').unwrap();
                    options.properties.insert(name.into(), Secret::new(value));
                }
            }
        }
        options
    }

    fn credentials(flags: &[&str]) -> Result<Option<InitiatorCredentials>, ClientError> {
        options(flags).sasl_settings(&read).map(|o| o.map(|o| o.credentials))
    }

    const FILE: &str = "-Djava.security.auth.login.config=/jaas";

    #[test]
    fn without_login_options_the_client_does_not_authenticate() {
        assert_eq!(credentials(&[]), Ok(None));
        assert_eq!(credentials(&["-Dzookeeper.server.principal=zookeeper/h"]), Ok(None));
        assert_eq!(credentials(&[FILE, "-Dzookeeper.sasl.client=false"]), Ok(None));
    }

    #[test]
    fn flags_select_the_credentials() {
        let cache = |name: Option<&str>, principal: Option<&str>| {
            Ok(Some(InitiatorCredentials::TicketCache {
                name: name.map(Into::into),
                principal: principal.map(Into::into),
            }))
        };
        let keytab = InitiatorCredentials::Keytab { path: "/k".into(), principal: "a@R".into() };
        assert_eq!(credentials(&["--keytab /k", "--principal a@R"]), Ok(Some(keytab)));
        assert_eq!(credentials(&["--ccache FILE:/cc"]), cache(Some("FILE:/cc"), None));
        assert_eq!(credentials(&["--kerberos", "--principal a"]), cache(None, Some("a")));
        assert_eq!(credentials(&["--principal a"]), cache(None, Some("a")));
        let password =
            InitiatorCredentials::Password { user: "bob".into(), password: Secret::new("pass word") };
        assert_eq!(credentials(&["--user bob", "--password-file /pw"]), Ok(Some(password)));
        for wrong in [
            &["--keytab /k"][..],
            &["--keytab /k", "--principal a", "--ccache x"],
            &["--user bob"],
            &["--user bob", "--password-file /none"],
            &["--password-file /pw"],
            &["--user bob", "--password-file /pw", "--kerberos"],
        ] {
            assert!(credentials(wrong).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn a_jaas_file_yields_credentials_or_an_error() {
        let of = |section: &str| credentials(&[FILE, &format!("-Dzookeeper.sasl.clientconfig={section}")]);
        let keytab = InitiatorCredentials::Keytab { path: "/k".into(), principal: "a@R".into() };
        assert_eq!(credentials(&[FILE]), Ok(Some(keytab)));
        let tickets = InitiatorCredentials::TicketCache { name: Some("FILE:/cc".into()), principal: None };
        assert_eq!(of("Tickets"), Ok(Some(tickets)));
        let password = InitiatorCredentials::Password { user: "bob".into(), password: Secret::new("pw") };
        assert_eq!(of("Digest"), Ok(Some(password)));
        for section in ["Missing", "Nothing", "Acceptor", "Unknown"] {
            let text = of(section).unwrap_err().to_string();
            assert!(text.contains("/jaas") && text.contains(section), "{text}");
        }
        assert!(credentials(&["-Djava.security.auth.login.config=/none"]).is_err());
        assert!(credentials(&["-Dzookeeper.sasl.clientconfig=Client"]).is_err());
    }

    #[test]
    fn properties_determine_the_server_principal() {
        let service = |flags: &[&str]| options(flags).service();
        assert_eq!(service(&[]), ServiceRule::default());
        let rule = service(&[
            "-Dzookeeper.sasl.client.username=zk",
            "-Dzookeeper.sasl.client.canonicalize.hostname=false",
            "-Dzookeeper.server.realm=S",
        ]);
        assert_eq!(rule.name("h", Some("x"), |_| "R".to_owned()), "zk/h@S");
        let named = service(&["-Dzookeeper.server.principal=a/b", "--server-principal c/d@X"]);
        assert_eq!(named.name("h", None, |_| "R".to_owned()), "c/d@X");
    }
}
