//! The Kerberos part of `oxkeeper check`.
//!
//! It reports which id the users of each realm get in ACLs, and warns if the other members would reject this
//! server's credentials. The answers come from the same code that the server uses to authenticate, so no rule
//! is duplicated here.

use super::key_warning::warn_about_key;
use super::names::{self, uses_principals};
use crate::auth::names::NamePolicy;
use crate::config::{ConfigLocation, LoadedConfig};
use crate::kerberos::krb5_conf::Krb5Conf;
use crate::kerberos::{library_warning, name_policy, quorum};

/// Maximum number of realms to report on.
const MAX_REALMS: usize = 32;

/// Checks the mapping rules and the configured names, and reports the ids that users get.
pub(crate) fn report_realms(loaded: &mut LoadedConfig) {
    let Some(settings) = loaded.settings.clone() else { return };
    let conf = Krb5Conf::of_process();
    // Invalid mapping rules have already been reported as an error.
    let Ok(policy) = name_policy(&settings, &conf) else { return };
    names::check(loaded, &settings, &policy);
    if let Some(warning) = library_warning() {
        loaded.findings.warn(&ConfigLocation::whole("Kerberos"), "", warning, "");
    }
    if uses_principals(&settings) {
        for warning in policy.warnings(&conf.known_realms()) {
            warn_about_key(loaded, "security.auth_to_local", warning.to_string(), "");
        }
    }
    let sasl = &settings.quorum.sasl;
    if sasl.enable && sasl.learner_require && conf.bool_setting("canonicalize", false) {
        let what = "krb5.conf sets canonicalize, with which Active Directory puts the account's name into this \
                    member's tickets, and the other members may refuse that name";
        loaded.findings.note(
            &ConfigLocation::whole("Kerberos"),
            "",
            what,
            "test it with oxkeeper doctor keytab",
        );
    }
    if settings.accepts_kerberos() {
        note_realms(loaded, &conf, &policy);
    }
}

/// Adds a note for each realm that appears in `krb5.conf`, in the name mapping rules or in
/// `kerberos.allowedRealms`.
fn note_realms(loaded: &mut LoadedConfig, conf: &Krb5Conf, names: &NamePolicy) {
    let mut realms = conf.known_realms();
    for realm in names.mapped_realms() {
        if !realms.contains(&realm.as_str()) {
            realms.push(realm);
        }
    }
    let location = ConfigLocation::whole("Kerberos");
    for realm in realms.into_iter().take(MAX_REALMS) {
        loaded.findings.note(&location, "", describe_realm(names, realm), "");
    }
    if names.allows_other_realms() {
        let what = "users of any other realm that the KDC trusts can authenticate, and their id keeps the \
             realm unless a rule selects it";
        loaded.findings.note(&location, "", what, "set kerberos.allowedRealms to reject them");
    }
}

/// Warns if members with the same configuration would reject this server's quorum authentication.
pub(crate) fn check_quorum_auth(loaded: &mut LoadedConfig) {
    let Some(settings) = &loaded.settings else { return };
    // An unusable JAAS section, principal or keytab has already been reported as an error.
    let Ok(Some(doubt)) = quorum::config_warning(settings) else { return };
    let file = settings.auth.login_config.as_deref().map(|file| file.display().to_string());
    loaded.findings.warn(&ConfigLocation::whole(file.as_deref().unwrap_or("JAAS")), "", doubt, "");
}

/// Describes how users of `realm` are treated, using the principal `alice@<realm>` as an example.
fn describe_realm(names: &NamePolicy, realm: &str) -> String {
    match names.id_of(&format!("alice@{realm}")) {
        Ok(id) => format!("users of {realm} can authenticate: alice@{realm} is sasl:{id} in ACLs"),
        Err(refusal) => format!("users of {realm} are refused: {}", refusal.detail),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::settings::AuthSettings;

    #[test]
    fn each_realm_is_described_with_an_example_user() {
        let findings_of = |auth: &AuthSettings, realm: &str| {
            describe_realm(&NamePolicy::new(auth, Some("OWN")).unwrap(), realm)
        };
        let bare = AuthSettings { kerberos_remove_realm_from_principal: true, ..AuthSettings::default() };
        assert_eq!(
            findings_of(&bare, "OWN"),
            "users of OWN can authenticate: alice@OWN is sasl:alice in ACLs"
        );
        assert_eq!(
            findings_of(&bare, "FAR"),
            "users of FAR can authenticate: alice@FAR is sasl:alice@FAR in ACLs"
        );
        let listed =
            AuthSettings { kerberos_allowed_realms: vec!["OWN".to_owned()], ..AuthSettings::default() };
        assert_eq!(findings_of(&listed, "FAR"), "users of FAR are refused: kerberos.allowedRealms is OWN");
    }
}
