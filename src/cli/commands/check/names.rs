//! The part of `oxkeeper check` that finds configured users, roles and realms that can match no client or
//! member.

use std::net::IpAddr;

use super::key_warning::{bare_key, warn_about_key};
use super::limits::{Mismatch, impossible_id, impossible_sasl_id, unavailable_scheme};
use crate::auth::generate_digest;
use crate::auth::names::{NamePolicy, Principal, SUPER};
use crate::config::report::KeyVerdict;
use crate::config::{ConfigLocation, ConfiguredId, LoadedConfig, Settings, Severity};

/// Adds a warning for each name that can match nothing.
pub(super) fn check(loaded: &mut LoadedConfig, settings: &Settings, names: &NamePolicy) {
    let working = loaded.keys.iter().filter(|report| report.verdict == KeyVerdict::Works);
    let found: Vec<(String, Mismatch)> = working
        .filter_map(|report| {
            let key = bare_key(report);
            Some((key.to_owned(), find_mismatch(settings, names, key, report.written().reveal().trim())?))
        })
        .collect();
    for (key, Mismatch { reason, remedy }) in found {
        warn_about_key(loaded, &key, reason, remedy);
    }
    check_admin_users(loaded, settings);
}

/// The source of the finding about an admin server without roles.
pub(super) const ADMIN_SERVER: &str = "admin server";

/// Reports an admin server on which no user has a role, whereas ZooKeeper's would answer everyone. This is only
/// a note if nothing suggests that the site uses that server.
fn check_admin_users(loaded: &mut LoadedConfig, settings: &Settings) {
    let admin = &settings.admin;
    let address = &admin.server_address;
    let is_local = address == "localhost" || address.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
    if admin.enable_server && !admin.auth.is_configured && !is_local {
        loaded.findings.add(
            if admin.address_is_explicit { Severity::Warning } else { Severity::Note },
            &ConfigLocation::whole(ADMIN_SERVER),
            "",
            "unlike in ZooKeeper, commands other than ruok and monitor require authentication",
            "assign a role with admin.auth.read.<n>, or set admin.serverAddress=127.0.0.1 for root and the server's account",
        );
    }
}

fn find_mismatch(settings: &Settings, names: &NamePolicy, key: &str, value: &str) -> Option<Mismatch> {
    let auth = &settings.auth;
    let parts: Vec<&str> = key.split('.').collect();
    match parts.as_slice() {
        _ if value.is_empty() => None,
        ["superUser", ..] => sasl_user(settings, names, value, ""),
        ["X509AuthenticationProvider", "superUser"] => unavailable_scheme(settings, "x509")
            .filter(|_| !admin_accepts(settings, "x509"))
            .or_else(|| impossible_id(settings, names, "x509", value)),
        ["DigestAuthenticationProvider", "superDigest"] => {
            unavailable_scheme(settings, "digest").or_else(|| digest_length(settings, value))
        }
        ["SASLAuthenticationProvider", "superPassword"] if !settings.password_users().contains(&SUPER) => {
            Some(Mismatch::new("the JAAS file has no user super", "add user_super to its DigestLoginModule"))
        }
        ["admin", "auth", ..]
            if value.strip_prefix("group:").is_some_and(|name| !name.contains([':', '*', ','])) =>
        {
            None
        }
        ["admin", "auth", "read" | "operate" | "restore", ..] => role(settings, names, value),
        ["java", "security", "krb5", "kdc"] if auth.krb5_realm.is_none() => {
            Some(Mismatch::new("these KDCs belong to no realm", "set java.security.krb5.realm as well"))
        }
        ["acl", "compare", "shortName"] if auth.compare_short_name => short_names(settings, names),
        ["letAnySaslUserDoX"] => unavailable_scheme(settings, "sasl"),
        ["security", "auth_to_local"] | ["kerberos", "allowedRealms"] if !uses_principals(settings) => {
            Some(Mismatch::new(
                "no client can authenticate with Kerberos",
                "set kerberos.keytab, or remove this key",
            ))
        }
        ["kerberos", "allowedRealms"] => {
            let own =
                names.own_realm().filter(|own| !names.mapped_realms().iter().any(|realm| realm == own))?;
            let reason = format!("users and services of the server's own realm {own} are refused");
            Some(Mismatch::new(reason, format!("add {own}, in exactly this spelling")))
        }
        ["quorum", "auth", "allowedPrincipals"] => {
            let is_unusable = |entry: &&String| {
                Principal::parse(entry).is_err() || entry.contains("/_HOST@") || entry.contains('*')
            };
            let entry = settings.quorum.sasl.allowed_principals.iter().find(is_unusable)?;
            Some(Mismatch::new(
                format!("{entry} matches no member"),
                "list each principal in full, with its realm",
            ))
        }
        ["ensembleAuthName"] if !auth.auth_providers.values().any(|class| class.contains("Ensemble")) => {
            Some(Mismatch::new(
                "the ensemble scheme is not registered",
                "add EnsembleAuthenticationProvider with authProvider.<n>",
            ))
        }
        _ => None,
    }
}

/// Returns whether any user's name passes through the mapping rules.
pub(super) fn uses_principals(settings: &Settings) -> bool {
    settings.accepts_kerberos()
        || settings.admin.auth.kerberos
        || settings.password_users().iter().any(|user| user.contains('@'))
}

pub(super) fn admin_accepts(settings: &Settings, scheme: &str) -> bool {
    let admin = &settings.admin;
    admin.enable_server
        && match scheme {
            "sasl" => admin.auth.kerberos,
            "x509" => admin.auth.x509 || admin.need_client_auth,
            "digest" => admin.auth.digest && settings.auth.digest_enabled,
            _ => false,
        }
}

/// Checks an entry that is compared with both the authenticated name and its ID. `prefix` is what precedes it
/// in the setting.
pub(super) fn sasl_user(
    settings: &Settings,
    names: &NamePolicy,
    entry: &str,
    prefix: &str,
) -> Option<Mismatch> {
    if settings.password_users().contains(&entry) {
        return None;
    }
    if entry.contains([',', '*', '"']) || entry.contains("/_HOST") || entry.starts_with("sasl:") {
        return Some(Mismatch::new(
            format!("{entry} is compared literally, and matches no user"),
            "give one principal per key, without quotes or placeholders",
        ));
    }
    if !uses_principals(settings) {
        return Some(Mismatch::new(
            format!("{entry} is not a user in the JAAS file, and Kerberos is not configured"),
            "add the user, or set kerberos.keytab",
        ));
    }
    let realms = names.mapped_realms();
    if let Some((name, realm)) = entry.split_once('@')
        && !realms.iter().any(|known| known == realm)
        && let Some(meant) = realms.iter().find(|known| known.eq_ignore_ascii_case(realm))
    {
        return Some(Mismatch::new("realms are case-sensitive", format!("write {prefix}{name}@{meant}")));
    }
    names.id_of(entry).err().and_then(|_| impossible_sasl_id(settings, names, entry, prefix))
}

fn short_names(settings: &Settings, names: &NamePolicy) -> Option<Mismatch> {
    let other = names.mapped_realms().iter().find(|realm| names.default_realm() != Some(realm.as_str()))?;
    (!settings.auth.kerberos_remove_realm_from_principal).then(|| {
        Mismatch::new(
            format!("ids of {other} are compared in full, because it is not the default realm"),
            "if it is the cluster's realm, set java.security.krb5.realm to it; otherwise use full ids in ACLs",
        )
    })
}

fn role(settings: &Settings, names: &NamePolicy, value: &str) -> Option<Mismatch> {
    let who = ConfiguredId::parse(value);
    if !admin_accepts(settings, who.scheme()) {
        return Some(Mismatch::new(
            format!("{who} cannot authenticate to the admin server"),
            "enable the method with admin.auth.kerberos, admin.auth.x509 or admin.auth.digest",
        ));
    }
    match (who.scheme(), who.id().reveal()) {
        ("sasl" | "x509", "*") => None,
        ("sasl", id) => sasl_user(settings, names, id, "sasl:"),
        (scheme, id) => impossible_id(settings, names, scheme, id)
            .or_else(|| digest_length(settings, id).filter(|_| scheme == "digest")),
    }
}

/// Detects a password in place of its hash, and a hash that was made with another algorithm.
pub(super) fn digest_length(settings: &Settings, id: &str) -> Option<Mismatch> {
    let hash_length = |id: &str| id.split_once(':').map(|(_, hash)| hash.len());
    let expected = hash_length(&generate_digest(settings.auth.digest_alg, "user:password"));
    (hash_length(id) != expected).then(|| {
        Mismatch::new(
            "no password has this hash, because its length is wrong",
            "write user:hash, with the base64 hash of user:password by DigestAuthenticationProvider.digestAlg",
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::configuration::ConfigArgs;

    /// Returns the warnings about the last of `lines`.
    fn warnings(lines: &str) -> String {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("zoo.cfg");
        std::fs::write(
            &path,
            format!("dataDir=/d\nclientPort=1\nadmin.serverAddress=::1\nkerberos.keytab=/k\n{lines}"),
        )
        .unwrap();
        let mut loaded = ConfigArgs { config: vec![path.into()], property: Vec::new() }.load();
        let settings = loaded.settings.clone().unwrap_or_else(|| panic!("{:?}", loaded.findings));
        let names = NamePolicy::new(&settings.auth, Some("R")).unwrap().with_own_realm(Some("R".to_owned()));
        loaded.findings.0.clear();
        check(&mut loaded, &settings, &names);
        let found: String = loaded.findings.iter().map(ToString::to_string).collect();
        let last = loaded.keys.iter().max_by_key(|report| report.line).unwrap();
        assert_eq!(last.verdict == KeyVerdict::Works, found.is_empty(), "{lines}: {found}");
        found
    }

    #[test]
    fn a_name_that_matches_nothing_is_not_said_to_work() {
        for (lines, expected) in [
            ("superUser=hbase", "hbase@R"),
            ("acl.compare.shortName=true\nsuperUser=hbase", "hbase@R"),
            ("superUser.2=hbase@r", "write hbase@R"),
            ("superUser=zk/_HOST@R", "literally"),
            ("superUser=a@R,b@R", "literally"),
            ("kerberos.allowedRealms=R\nsuperUser=a@S", "cannot authenticate"),
            ("kerberos.allowedRealms=r", "add R"),
            ("X509AuthenticationProvider.superUser=CN=a", "not asked for certificates"),
            ("DigestAuthenticationProvider.superDigest=super:hunter2", "length"),
            ("SASLAuthenticationProvider.superPassword=hunter2", "no user super"),
            ("admin.auth.read.1=sasl:*", "admin.auth.kerberos"),
            ("admin.auth.operate.1=digest:bob:hunter2", "length"),
            ("quorum.auth.allowedPrincipals=zk/a@R,zk/b", "zk/b matches no member"),
            ("ensembleAuthName=one", "not registered"),
        ] {
            let found = warnings(lines);
            assert!(found.contains(expected) && !found.contains("hunter2"), "{lines}: {found}");
        }
    }

    #[test]
    fn names_that_can_match_cause_no_warning() {
        for lines in [
            "superUser=hbase/h@ELSEWHERE",
            "kerberos.removeRealmFromPrincipal=true\nsuperUser=hbase",
            "kerberos.removeRealmFromPrincipal=true\nsuperUser=hbase/h@R",
            "kerberos.allowedRealms=S,R",
            &format!("admin.auth.read.1=digest:{}", generate_digest(Default::default(), "bob:b")),
        ] {
            assert_eq!(warnings(lines), "");
        }
    }
}
