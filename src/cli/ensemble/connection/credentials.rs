//! Chooses the SASL credentials for a command.
//!
//! Credentials given by the user always take precedence. If there are none and the member's configuration
//! requires SASL, the command uses the `Client` section of the server's JAAS file. If there is no such
//! section, the command uses the server's keytab, or the user's own tickets if the keytab is not readable.

use std::path::{Path, PathBuf};

use super::full_names::{is_local, is_own_full_name};
use crate::client::properties;
use crate::client::{ClientError, LoginOptions};
use crate::common::input::read_config_file;
use crate::config::jaas::JaasSection;
use crate::config::{Secret, Settings};
use crate::kerberos::initiator::InitiatorConfig;
use crate::kerberos::{keytab, keytab_of};

const JAAS_FILE: &str = properties::JAAS_CONFIG;
const SERVICE: &str = properties::SERVICE_NAME;
const SERVER_PRINCIPAL: &str = properties::SERVER_PRINCIPAL;

/// Returns the SASL credentials for a session, or `None` if the session should not use SASL.
pub(super) fn sasl_credentials(
    given: &LoginOptions,
    settings: Option<&Settings>,
) -> Result<Option<InitiatorConfig>, ClientError> {
    let read = |path: &Path| read_config_file(path);
    let Some(settings) = settings else { return given.sasl_settings(&read) };
    let mut login = given.clone();
    let identity = ServerIdentity::from_settings(settings);
    // The server's service name need not be `zookeeper`, and the client must request a ticket for the right
    // one.
    if let Some(identity) = &identity {
        set_default(&mut login, SERVICE, identity.service());
    }
    let is_disabled =
        given.property(properties::SASL_ENABLED).is_some_and(|on| !on.eq_ignore_ascii_case("true"));
    let outward = login.sasl_settings(&read)?;
    if outward.is_some() || is_disabled || !requires_sasl(settings) {
        return Ok(outward);
    }
    let has_client_section = settings.jaas.as_ref().is_some_and(|jaas| jaas.section("Client").is_some());
    match (&settings.auth.login_config, &identity) {
        (Some(file), _) if has_client_section => {
            set_default(&mut login, JAAS_FILE, &file.to_string_lossy());
            if let Some(principal) = identity.as_ref().and_then(ServerIdentity::readable_principal)
                && is_shared(&principal, settings)
                && host_of_principal(settings).is_some_and(|host| !is_local(&host))
            {
                set_default(&mut login, SERVER_PRINCIPAL, &principal);
            }
        }
        (_, Some(identity)) => identity.apply_to(&mut login, settings),
        (_, None) => {}
    }
    login.sasl_settings(&read)
}

fn set_default(login: &mut LoginOptions, property: &str, value: &str) {
    login.properties.entry(property.to_owned()).or_insert_with(|| Secret::new(value));
}

pub(crate) fn requires_sasl(settings: &Settings) -> bool {
    let auth = &settings.auth;
    auth.session_require_client_sasl_auth
        || (auth.enforce_auth_enabled && auth.enforce_auth_schemes.iter().any(|scheme| scheme == "sasl"))
}

/// Returns the second component of the server's principal.
pub(super) fn host_of_principal(settings: &Settings) -> Option<String> {
    let identity = ServerIdentity::from_settings(settings)?;
    let principal = identity.readable_principal().unwrap_or(identity.principal);
    Some(principal.split('@').next()?.split_once('/')?.1.to_owned())
}

/// The keytab and principal that a server uses to authenticate clients.
struct ServerIdentity {
    keytab: PathBuf,
    /// Either a full principal or only its first component, the service name.
    principal: String,
}

impl ServerIdentity {
    fn from_settings(settings: &Settings) -> Option<ServerIdentity> {
        let auth = &settings.auth;
        let section = settings.jaas.as_ref().and_then(|jaas| jaas.section(&auth.sasl_serverconfig));
        let (keytab, principal) = match section.and_then(JaasSection::kerberos) {
            Some(module) => (keytab_of(&module)?, module.principal),
            None => (auth.kerberos_keytab.clone()?, auth.kerberos_principal.clone()),
        };
        let principal = principal.filter(|name| name != "*").unwrap_or_else(|| "zookeeper".to_owned());
        Some(ServerIdentity { keytab, principal })
    }

    fn service(&self) -> &str {
        self.principal.split(['/', '@']).next().unwrap_or_default()
    }

    /// Looks up the full principal in the keytab. Returns `None` if the current user cannot read the keytab
    /// or it has no matching key.
    fn readable_principal(&self) -> Option<String> {
        let keytab = keytab::read(&self.keytab).ok()?;
        let entry =
            keytab.find_principal(&self.principal).or_else(|| keytab.of_service(self.service()).next())?;
        Some(entry.principal())
    }

    /// Configures `login` to authenticate as the server, or with the user's own tickets if the keytab is not
    /// readable.
    fn apply_to(&self, login: &mut LoginOptions, settings: &Settings) {
        let Some(principal) = self.readable_principal() else {
            login.kerberos = true;
            return;
        };
        // By default the client derives the server principal from each host name, which is wrong if all
        // members share one principal.
        if is_shared(&principal, settings) {
            set_default(login, SERVER_PRINCIPAL, &principal);
        }
        login.keytab = Some(self.keytab.clone());
        login.principal = Some(principal);
    }
}

/// Returns whether all members appear to share `principal`, as they do on Huawei MRS. This is assumed if the
/// principal is not named after any member's host.
pub(crate) fn is_shared(principal: &str, settings: &Settings) -> bool {
    let name = principal.split('@').next().unwrap_or_default();
    let Some((_, instance)) = name.split_once('/') else { return true };
    let between_members = &settings.quorum.sasl;
    if between_members.learner_require && between_members.service_principal.split('@').next() == Some(name) {
        return true;
    }
    let is_named_after = |host: &str| {
        instance.eq_ignore_ascii_case(host)
            || instance.split('.').next().is_some_and(|short| short.eq_ignore_ascii_case(host))
    };
    let mut addresses = settings.quorum.ensemble.members.values().flat_map(|member| &member.addresses);
    !addresses.any(|address| is_named_after(&address.host)) && !is_own_full_name(instance, settings)
}
