//! The part of `oxkeeper check` that warns about `limit.<name>.who` rules that no client can match.
//!
//! `security.auth_to_local` can map any principal to any short name, so almost any id might belong to a real
//! client. A limit is therefore reported only if no client can use its scheme, or if its id has a form that
//! no client's id can have.

use crate::auth::is_x509_subject;
use crate::auth::names::NamePolicy;
use crate::config::fair_share::LimitSubject;
use crate::config::settings::ClientAuth;
use crate::config::{LoadedConfig, Settings};
use crate::kerberos::krb5_conf::Krb5Conf;
use crate::kerberos::name_policy;

use super::key_warning::warn_about_key;

/// The reason why a rule matches no client, and how to fix the rule.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Mismatch {
    pub reason: String,
    pub remedy: String,
}

impl Mismatch {
    pub(super) fn new(reason: impl Into<String>, remedy: impl Into<String>) -> Self {
        Mismatch { reason: reason.into(), remedy: remedy.into() }
    }
}

/// Adds a warning for each rule that can never apply to a client.
pub(crate) fn check(loaded: &mut LoadedConfig) {
    let Some(settings) = &loaded.settings.clone() else { return };
    let conf = Krb5Conf::of_process();
    // Invalid mapping rules have already been reported as an error.
    let Ok(names) = name_policy(settings, &conf) else { return };
    for limit in &settings.fair_share {
        let found = match &limit.subject {
            LimitSubject::Identity(who) => unavailable_scheme(settings, who.scheme())
                .or_else(|| impossible_id(settings, &names, who.scheme(), who.id().reveal())),
            LimitSubject::EachIdentity(scheme) => unavailable_scheme(settings, scheme),
            LimitSubject::Group(_) | LimitSubject::Path(_) => None,
        };
        let Some(Mismatch { reason, remedy }) = found else { continue };
        let key = format!("limit.{}.who", limit.name);
        warn_about_key(loaded, &key, format!("this limit does not apply to any client: {reason}"), remedy);
    }
}

/// Returns a mismatch if this configuration does not let any client authenticate with `scheme`.
pub(super) fn unavailable_scheme(settings: &Settings, scheme: &str) -> Option<Mismatch> {
    let has_tls = settings.client.secure_client_port.is_some() || settings.client.port_unification;
    match scheme {
        "sasl" if !settings.accepts_kerberos() && settings.password_users().is_empty() => {
            Some(Mismatch::new(
                "this server does not accept SASL authentication",
                "set kerberos.keytab, configure a JAAS file, or use another scheme",
            ))
        }
        "x509" if !has_tls || settings.tls.client.client_auth == ClientAuth::None => Some(Mismatch::new(
            "clients are not asked for certificates",
            "use a TLS port with ssl.clientAuth=need or want, or use another scheme",
        )),
        "digest" if !settings.auth.digest_enabled => {
            Some(Mismatch::new("the digest scheme is disabled", "use another scheme"))
        }
        _ => None,
    }
}

/// Returns a mismatch if no client of `scheme` can have the id `id`.
pub(super) fn impossible_id(
    settings: &Settings,
    names: &NamePolicy,
    scheme: &str,
    id: &str,
) -> Option<Mismatch> {
    match scheme {
        "digest" if !id.contains(':') => Some(Mismatch::new(
            "a digest id must include the password hash",
            "write digest:user:hash, as in an ACL",
        )),
        "x509" if !is_x509_subject(id) => Some(Mismatch::new(
            "no certificate has a subject in this format",
            "write it as in RFC 2253, such as CN=ops,O=Example; the shell's whoami prints it",
        )),
        "sasl" => impossible_acl_id(settings, names, id),
        _ => None,
    }
}

fn impossible_acl_id(settings: &Settings, names: &NamePolicy, id: &str) -> Option<Mismatch> {
    let auth = &settings.auth;
    let is_password_user = |user: &&str| names.id_of_user(user).is_ok_and(|theirs| theirs == id);
    if auth.let_any_sasl_user_do_x.as_deref() == Some(id)
        || settings.password_users().iter().any(is_password_user)
    {
        return None;
    }
    let realm = id.rsplit_once('@').map(|(_, realm)| realm);
    // When short names are compared, the id matches regardless of how the principal's host and default realm
    // are mapped.
    if auth.compare_short_name && (realm.is_none() || realm == names.default_realm()) {
        return None;
    }
    if !settings.accepts_kerberos() {
        return Some(Mismatch::new(
            "the JAAS file has no such user",
            "use one of the users in the JAAS file",
        ));
    }
    impossible_sasl_id(settings, names, id, "sasl:")
}

/// Returns a mismatch if no principal is mapped to `id`. `prefix` is what precedes an id in the setting.
pub(super) fn impossible_sasl_id(
    settings: &Settings,
    names: &NamePolicy,
    id: &str,
    prefix: &str,
) -> Option<Mismatch> {
    let auth = &settings.auth;
    let realm = id.rsplit_once('@').map(|(_, realm)| realm);
    // Treat the id as a principal, adding a realm if it has none, and see which id the server would map it
    // to.
    let principal = match realm {
        Some(_) => id.to_owned(),
        None => format!("{id}@{}", names.mapped_realms().first().map_or("REALM", String::as_str)),
    };
    let actual = match names.id_of(&principal) {
        Ok(actual) => actual,
        Err(refusal) => {
            let reason = format!("{principal} cannot authenticate: {}", refusal.detail);
            return Some(Mismatch::new(reason, "use a principal that can authenticate"));
        }
    };
    // It is not enough for a warning that `actual` differs from `id`, because a mapping rule could produce
    // `id` from another principal. Warn only if the realm or host part also contradicts the
    // `kerberos.remove*FromPrincipal` settings.
    let realm_differs = realm.is_some() == auth.kerberos_remove_realm_from_principal;
    let host_differs = id.contains('/') && auth.kerberos_remove_host_from_principal;
    (actual != id && (realm_differs || host_differs)).then(|| {
        Mismatch::new(
            format!("no principal is mapped to the id {id}"),
            format!("write {prefix}{actual}; `oxkeeper doctor map PRINCIPAL` prints the id of any principal"),
        )
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::config::jaas::parse_jaas;

    fn kerberos() -> Settings {
        let mut settings = Settings::default();
        settings.auth.kerberos_keytab = Some("zookeeper.keytab".into());
        settings
    }

    fn remedy(settings: &Settings, id: &str) -> Option<String> {
        let names = NamePolicy::new(&settings.auth, Some("OWN")).unwrap();
        let mismatch = impossible_id(settings, &names, "sasl", id)?;
        mismatch.remedy.split(';').next().map(str::to_owned)
    }

    #[test]
    fn an_id_must_have_the_form_that_principals_are_mapped_to() {
        let mut settings = kerberos();
        assert_eq!(remedy(&settings, "batch").unwrap(), "write sasl:batch@OWN");
        assert_eq!(remedy(&settings, "batch/host@OWN"), None);
        settings.auth.kerberos_remove_host_from_principal = true;
        assert_eq!(remedy(&settings, "batch/host@OWN").unwrap(), "write sasl:batch@OWN");
        settings.auth.kerberos_remove_realm_from_principal = true;
        assert_eq!(remedy(&settings, "batch@OWN").unwrap(), "write sasl:batch");
        assert_eq!(remedy(&settings, "batch"), None);
        assert_eq!(remedy(&settings, "batch/host@FAR"), None);
        settings.auth.kerberos_allowed_realms = vec!["OWN".to_owned()];
        assert_eq!(remedy(&settings, "batch@FAR").unwrap(), "use a principal that can authenticate");
    }

    #[test]
    fn short_names_match_password_users_and_with_compare_short_name() {
        let mut settings = kerberos();
        let jaas = "Server { org.apache.zookeeper.server.auth.DigestLoginModule required user_job=\"p\"; };";
        settings.jaas = Some(Arc::new(parse_jaas(jaas, &|_| None).unwrap()));
        assert_eq!(remedy(&settings, "job"), None);
        assert!(remedy(&settings, "batch").is_some());
        settings.auth.compare_short_name = true;
        assert_eq!(remedy(&settings, "batch"), None);
    }

    #[test]
    fn a_scheme_that_no_client_can_use_matches_nobody() {
        let plain = Settings::default();
        assert!(unavailable_scheme(&plain, "sasl").is_some() && unavailable_scheme(&plain, "x509").is_some());
        assert_eq!(unavailable_scheme(&plain, "ip"), None);
        assert_eq!(unavailable_scheme(&kerberos(), "sasl"), None);
    }
}
