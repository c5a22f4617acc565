//! Determines the default realm and the server's own realm. The server and all commands get their
//! [`NamePolicy`] here, so they agree on the ID of every principal.

use super::config::{DEFAULT_SERVICE, own_principal};
use super::krb5_conf::Krb5Conf;
use super::{keytab, keytab_of, krb5_ffi};
use crate::auth::names::{BadRules, NamePolicy};
use crate::config::Settings;

/// Builds the policy that maps authenticated names to IDs.
///
/// # Errors
///
/// Fails if a mapping rule is invalid.
pub fn name_policy(settings: &Settings, conf: &Krb5Conf) -> Result<NamePolicy, BadRules> {
    let names = NamePolicy::new(&settings.auth, default_realm(settings, conf).as_deref())?;
    Ok(names.with_own_realm(own_realm(settings)))
}

/// Returns the default realm from the same sources as Java: `java.security.krb5.realm`, then `conf`, and then
/// DNS if `conf` allows that.
pub fn default_realm(settings: &Settings, conf: &Krb5Conf) -> Option<String> {
    let configured = settings.auth.krb5_realm.as_deref().or(conf.default_realm());
    configured.map(str::to_owned).or_else(|| {
        // libkrb5 can answer only for the files that it reads itself.
        (conf.files == Krb5Conf::of_process().files).then(krb5_ffi::default_realm)?.ok()
    })
}

/// Returns the realm of the principal to which clients authenticate. If the settings do not name it, it is
/// taken from the keytab, provided that the keys of the service all belong to one realm.
fn own_realm(settings: &Settings) -> Option<String> {
    let auth = &settings.auth;
    let principal = own_principal(settings).or_else(|| auth.kerberos_principal.clone());
    let principal = principal.as_deref().unwrap_or(DEFAULT_SERVICE);
    let section = settings.jaas.as_ref().and_then(|jaas| jaas.section(&auth.sasl_serverconfig));
    let path = section.and_then(|section| keytab_of(&section.kerberos()?));
    let keys = keytab::read(path.as_ref().or(auth.kerberos_keytab.as_ref())?).unwrap_or_default();
    if let Some((_, realm)) = principal.rsplit_once('@') {
        // The keytab has the spelling that appears in tickets.
        return Some(keys.find_principal(principal).map_or(realm, |entry| &entry.realm).to_owned());
    }
    let service = super::names::primary(principal);
    let mut own = keys.entries.iter().filter(|entry| entry.primary().eq_ignore_ascii_case(service));
    let realm = &own.next()?.realm;
    own.all(|entry| entry.realm == *realm).then(|| realm.clone())
}
