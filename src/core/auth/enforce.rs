//! Determines which authentication the settings require of every session, and rejects settings that conflict
//! with krb5.conf.
//!
//! The server is in *secure mode* if `sessionRequireClientSASLAuth=true`, or if `enforce.auth.enabled=true`
//! and `enforce.auth.schemes` includes `sasl`. In secure mode, clients must authenticate before they are
//! served, and the number of unauthenticated sessions is limited.

use super::names::NamePolicy;
use crate::config::settings::AuthSettings;

/// The authentication that is required of clients. Corresponds to ZooKeeper's `AuthenticationHelper`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Enforcement {
    /// A connection must have an identity of one of these schemes before its requests are served. `None` if
    /// authentication is not required.
    pub schemes: Option<Vec<String>>,
    /// Whether a connection stays open, without a SASL identity, after SASL authentication has failed
    /// (`allowSaslFailedClients`).
    pub keep_failed: bool,
}

impl Enforcement {
    /// Derives the requirements from the settings. `sessionRequireClientSASLAuth` takes precedence over
    /// `enforce.auth.*`.
    pub fn of(auth: &AuthSettings) -> Enforcement {
        let schemes = if auth.session_require_client_sasl_auth {
            Some(vec!["sasl".to_owned()])
        } else {
            auth.enforce_auth_enabled.then(|| auth.enforce_auth_schemes.clone())
        };
        Enforcement { schemes, keep_failed: auth.allow_sasl_failed_clients }
    }

    /// Returns whether the server is in secure mode, that is, whether `sasl` is one of the required schemes.
    pub fn is_secure(&self) -> bool {
        self.schemes.as_ref().is_some_and(|schemes| schemes.iter().any(|s| s == "sasl"))
    }
}

/// Checks the settings against the realms in `names`. If the server must not start with them, returns a
/// message with the problem and the remedy.
pub fn configuration_error(auth: &AuthSettings, names: &NamePolicy) -> Option<String> {
    if auth.require_kerberos_config && names.default_realm().is_none() {
        return Some(
            "requireKerberosConfig=true, but krb5.conf has no default_realm: set default_realm in its \
             [libdefaults] section"
                .to_owned(),
        );
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(auth: &AuthSettings, realm: Option<&str>) -> bool {
        configuration_error(auth, &NamePolicy::new(auth, realm).unwrap()).is_some()
    }

    #[test]
    fn either_setting_enables_secure_mode() {
        let plain = AuthSettings::default();
        let both = |schemes: &[&str]| AuthSettings {
            enforce_auth_enabled: true,
            enforce_auth_schemes: schemes.iter().map(|s| (*s).to_owned()).collect(),
            ..plain.clone()
        };
        let required = AuthSettings { session_require_client_sasl_auth: true, ..both(&["digest"]) };
        assert!(!Enforcement::of(&plain).is_secure() && Enforcement::of(&plain).schemes.is_none());
        assert!(!Enforcement::of(&both(&["digest"])).is_secure());
        assert!(Enforcement::of(&both(&["digest", "sasl"])).is_secure());
        assert_eq!(Enforcement::of(&required).schemes, Some(vec!["sasl".to_owned()]));
    }

    #[test]
    fn only_a_missing_required_realm_is_refused() {
        let required = AuthSettings { require_kerberos_config: true, ..AuthSettings::default() };
        assert!(refused(&required, None) && !refused(&required, Some("R")));
        let short = AuthSettings {
            compare_short_name: true,
            kerberos_remove_realm_from_principal: true,
            ..AuthSettings::default()
        };
        assert!(!refused(&short, Some("R")) && !refused(&AuthSettings::default(), None));
        let realms = vec!["R".to_owned(), "S".to_owned()];
        assert!(!refused(&AuthSettings { kerberos_allowed_realms: realms, ..short }, Some("R")));
    }
}
