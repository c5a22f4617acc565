//! Finds the keytabs and principals with which the playbooks test Kerberos.

use std::path::Path;

use serde::Serialize;

use crate::commands::check::draft::Draft;
use crate::config::Settings;
use crate::config::jaas::{JaasSection, LoginModuleKind};
use crate::ensemble::connection::requires_sasl;
use crate::kerberos::keytab::{self, Keytab};
use crate::kerberos::{keytab_of, krb5_conf};

const CLIENT_SECTION: &str = "Client";
const DEFAULT_SERVICE: &str = "zookeeper";

/// What a login depends on, apart from the settings.
pub(super) struct ServiceHost<'a> {
    pub name: &'a str,
    /// The service's variable `KRB5_CONFIG`.
    pub krb5_config: Option<&'a Path>,
    pub draft: Option<&'a Draft>,
}

impl ServiceHost<'_> {
    /// Returns the file that has the future contents of `path`.
    fn locate<'a>(&'a self, path: &'a Path) -> &'a Path {
        self.draft.and_then(|draft| draft.replacement(path)).unwrap_or(path)
    }

    fn login(&self, keytab: &Path, name: Option<String>) -> Login {
        let keytab = self.locate(keytab);
        let name = name.filter(|name| name != "*").unwrap_or_else(|| DEFAULT_SERVICE.to_owned());
        let principals = keytab::read(keytab).as_ref().map(Keytab::principals).unwrap_or_default();
        Login { keytab: keytab.display().to_string(), principal: complete(name, principals, self.name) }
    }
}

#[derive(Debug, PartialEq, Eq, Serialize)]
struct Login {
    keytab: String,
    principal: String,
}

#[derive(Debug, Serialize)]
pub(super) struct Logins {
    /// `None` if the server offers no Kerberos to its clients.
    server: Option<Login>,
    /// The other logins of the member and of the commands, if the draft changes their keytabs.
    changed: Vec<Login>,
    krb5_conf: String,
    /// Options that give a command the realm and the KDCs of the settings. They have no spaces.
    realm_flag: Vec<String>,
    /// Whether `status` and `shell` log in with Kerberos by themselves.
    commands_use_kerberos: bool,
    /// Whether the server has users with passwords, but the commands have no credentials.
    commands_lack_password: bool,
    /// Whether a SASL provider or a JAAS file is configured.
    has_sasl_settings: bool,
    /// Whether clients can have ids from SASL.
    has_sasl_ids: bool,
}

impl Logins {
    pub(super) fn of(settings: &Settings, host: &ServiceHost<'_>) -> Logins {
        let auth = &settings.auth;
        let sasl = &settings.quorum.sasl;
        let section = |name: &str| settings.jaas.as_ref()?.section(name);
        let login_of = |name: &str| {
            let options = section(name)?.kerberos()?;
            Some((keytab_of(&options)?, options.principal))
        };
        let server = login_of(&auth.sasl_serverconfig)
            .or_else(|| Some((auth.kerberos_keytab.clone()?, auth.kerberos_principal.clone())))
            .map(|(keytab, name)| host.login(&keytab, name));
        let client = section(CLIENT_SECTION).and_then(JaasSection::login_module);
        let commands_use_kerberos =
            requires_sasl(settings) && client.is_none_or(|module| module.kind() != LoginModuleKind::Digest);
        let others = [
            commands_use_kerberos.then_some(CLIENT_SECTION),
            sasl.learner_require.then_some(sasl.learner_login_context.as_str()),
        ];
        let changed = (others.into_iter().flatten().filter_map(login_of))
            .filter(|(keytab, name)| name.is_some() && host.draft.is_some_and(|draft| draft.changes(keytab)))
            .map(|(keytab, name)| host.login(&keytab, name))
            .filter(|login| Some(login) != server.as_ref())
            .collect();
        let krb5_conf = auth.krb5_conf.as_deref().or(host.krb5_config);
        Logins {
            server,
            changed,
            krb5_conf: host
                .locate(krb5_conf.unwrap_or(Path::new(krb5_conf::DEFAULT_PATH)))
                .display()
                .to_string(),
            realm_flag: realm_flags(settings),
            commands_use_kerberos,
            commands_lack_password: client.is_none() && !settings.password_users().is_empty(),
            has_sasl_settings: auth.login_config.is_some()
                || auth.auth_providers.values().any(|class| class.contains("SASLAuthenticationProvider")),
            has_sasl_ids: settings.jaas.is_some() || auth.kerberos_keytab.is_some(),
        }
    }
}

fn realm_flags(settings: &Settings) -> Vec<String> {
    let flag = |(name, value): (&str, &Option<String>)| {
        Some(format!("-Djava.security.krb5.{name}={}", value.as_ref()?.replace(' ', ":")))
    };
    [("realm", &settings.auth.krb5_realm), ("kdc", &settings.auth.krb5_kdc)]
        .into_iter()
        .filter_map(flag)
        .collect()
}

/// Returns the principal that `name` stands for. A configured name may lack the realm or the host, or differ in case.
fn complete(name: String, principals: Vec<String>, host: &str) -> String {
    let short_host = host.split('.').next().unwrap_or_default();
    let begins = |principal: &str, start: String| {
        format!("{principal}@").to_lowercase().starts_with(&start.to_lowercase())
    };
    let first =
        |is_match: &dyn Fn(&str) -> bool| principals.iter().find(|principal| is_match(principal)).cloned();
    first(&|principal| principal == name)
        .or_else(|| first(&|principal| begins(principal, format!("{name}@"))))
        .or_else(|| first(&|principal| begins(principal, format!("{name}/{short_host}"))))
        .or_else(|| first(&|principal| begins(principal, format!("{name}/"))))
        .unwrap_or(name)
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_name_is_completed_with_the_closest_principal() {
        let principals = ["zk/a.test@R", "zk/B.test@R", "zk/b.test@R", "zkadmin@R"].map(str::to_owned);
        for (name, host, expected) in [
            ("zk/b.test@R", "a", "zk/b.test@R"),
            ("zk/A.test", "b", "zk/a.test@R"),
            ("zk", "b.example.com", "zk/B.test@R"),
            ("zk", "c", "zk/a.test@R"),
            ("other", "a", "other"),
        ] {
            assert_eq!(super::complete(name.to_owned(), principals.to_vec(), host), expected);
        }
    }
}
