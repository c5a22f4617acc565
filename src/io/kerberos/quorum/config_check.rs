//! Predicts, before any connection is made, whether the members will be able to authenticate to each other.
//!
//! Only this member's files are available, so the checks assume that the other members have the same
//! configuration. That assumption may be wrong, so a problem found here is only a warning and never prevents
//! startup.
//!
//! Principals and passwords are checked by the same code as in a real authentication. No KDC is contacted and
//! no file is written.

use super::config::{
    allowed_principals, learner_login, learner_principal, section, server_logins, with_realm,
};
use super::{AuthLearner, AuthServer, HostNaming, LearnerStep, ServerStep, token_verifier};
use crate::auth::sasl::AuthRefusal;
use crate::config::Settings;
use crate::config::jaas::LoginModuleKind;
use crate::config::quorum::MemberAddress;
use crate::kerberos::errors::KerberosError;
use crate::kerberos::initiator::ServiceRule;
use crate::kerberos::{keytab, keytab_of};
use crate::limits::QUORUM_AUTH_ROUNDS;

/// Returns a warning, including the remedy, if members with the same configuration would be unable to
/// authenticate to each other.
///
/// # Errors
///
/// Fails if a JAAS section, principal or keytab is missing or unusable.
pub fn config_warning(settings: &Settings) -> Result<Option<String>, KerberosError> {
    let sasl = &settings.quorum.sasl;
    if !sasl.enable || !sasl.learner_require {
        return Ok(None);
    }
    let sections = [&sasl.learner_login_context, &sasl.server_login_context];
    let mut by_password = [false; 2];
    for (name, is_digest) in sections.iter().zip(&mut by_password) {
        *is_digest = section(settings, name)?.1.kind() == LoginModuleKind::Digest;
    }
    let [learner, server] = sections;
    match by_password {
        [true, true] => Ok(refused_password(settings)?.map(|why| {
            format!(
                "quorum.auth: members that use this JAAS file will reject the credentials in its \
                 section {learner} ({}: {}); add that user and password as a user_ entry to the section \
                 {server}",
                why.reason, why.detail
            )
        })),
        [false, false] => {
            let warnings = [unknown_principal(settings)?, wrong_service_principal(settings)?];
            Ok(warnings.into_iter().flatten().reduce(|first, second| format!("{first}; also {second}")))
        }
        _ => Ok(Some(format!(
            "quorum.auth: the sections {learner} and {server} use different SASL mechanisms; use the \
             same login module in both"
        ))),
    }
}

/// Runs a DIGEST-MD5 exchange in memory between this member's own learner and server sides. Returns the
/// refusal if it fails.
fn refused_password(settings: &Settings) -> Result<Option<AuthRefusal>, KerberosError> {
    let (Some((takes, _)), Some(login)) = (server_logins(settings)?, learner_login(settings)?) else {
        return Ok(None);
    };
    let converse = || -> Result<(), AuthRefusal> {
        let mut learner = AuthLearner::new(login.begin("localhost")?);
        let mut server = AuthServer::new(token_verifier(&takes), true);
        let mut step = learner.begin()?;
        for _ in 0..=QUORUM_AUTH_ROUNDS {
            let LearnerStep::Send(packet) = step else { break };
            step = match server.packet(&packet) {
                ServerStep::Reply(packet) => learner.packet(&packet)?,
                ServerStep::Admit(..) => break,
                ServerStep::Close(_, refusal) => return Err(refusal),
            };
        }
        Ok(())
    };
    Ok(converse().err())
}

/// Warns if the other members would not recognize this member's principal as that of an ensemble member.
fn unknown_principal(settings: &Settings) -> Result<Option<String>, KerberosError> {
    let Some(principal) = learner_principal(settings) else { return Ok(None) };
    let principal = with_realm(settings, &principal)?;
    let quorum = &settings.quorum;
    let takes = section(settings, &quorum.sasl.server_login_context)?.1.kerberos().unwrap_or_default();
    let mut members = allowed_principals(settings, takes.principal.as_deref())?;
    // The principal must match this member's own host, not just any host in the ensemble.
    if let Some(own) = quorum.my_id.and_then(|id| quorum.ensemble.members.get(&id)) {
        if quorum.sasl.allowed_principals.is_empty() && own.addresses.iter().any(MemberAddress::is_wildcard) {
            return Ok(None);
        }
        members = members.with_hosts(own.addresses.iter().map(|address| address.host.as_str()));
    }
    Ok((!members.allows(&principal)).then(|| {
        format!(
            "quorum.auth: the other members will reject this server's principal {principal}, because it \
             is not listed as allowed and does not match this server's host in the server.N lines; on \
             every server, list it together with the principals of the other members: \
             quorum.auth.allowedPrincipals={principal}"
        )
    }))
}

/// Warns if the other members would request a ticket for a principal whose key this server does not have.
fn wrong_service_principal(settings: &Settings) -> Result<Option<String>, KerberosError> {
    let quorum = &settings.quorum;
    let pattern = &quorum.sasl.service_principal;
    let login = section(settings, &quorum.sasl.server_login_context)?.1.kerberos().unwrap_or_default();
    let own_line = quorum.my_id.and_then(|id| quorum.ensemble.members.get(&id));
    let (Some(principal), Some(own_line)) = (&login.principal, own_line) else { return Ok(None) };
    let own = without_realm(principal);
    // The service principals of an Active Directory machine account share the account's key, so they do not
    // have to be in the keytab.
    let is_machine_account =
        own.ends_with('$') && *pattern != Settings::default().quorum.sasl.service_principal;
    if is_machine_account || !quorum.is_distributed() {
        return Ok(None);
    }
    let mut held =
        keytab_of(&login).and_then(|path| keytab::read(&path).ok()).unwrap_or_default().principals();
    held.push(principal.clone());
    let is_held = |requested: &String| {
        held.iter().any(|name| without_realm(name).eq_ignore_ascii_case(without_realm(requested)))
    };
    let naming = HostNaming::of(settings);
    for address in
        own_line.addresses.iter().filter(|address| !(address.is_wildcard() && pattern.contains("_HOST")))
    {
        naming.refresh(&address.host);
        let principal_of = |name: &String| ServiceRule::between_servers(pattern, name, None).principal;
        let candidates: Vec<String> = naming.names(&address.host).iter().filter_map(principal_of).collect();
        let Some(requested) = candidates.first().filter(|_| !candidates.iter().any(is_held)) else {
            continue;
        };
        let remedy = match own.split_once('/') {
            Some((service, host)) if naming.is_name_of(&address.host, host) => {
                format!("set this on every server: quorum.auth.kerberos.servicePrincipal={service}/_HOST")
            }
            _ => format!(
                "make the hosts in the server.N lines match those in the principals (for aliases and \
                 addresses, set kerberos.canonicalizeHostNames=true and check reverse DNS), and use _HOST in \
                 quorum.auth.kerberos.servicePrincipal; if all servers share this principal, set that \
                 key to {own}"
            ),
        };
        return Ok(Some(format!(
            "quorum.auth: the other members request a ticket for {requested}, but this server has the \
             key for {principal}, so they cannot connect to it; {remedy}"
        )));
    }
    Ok(None)
}

fn without_realm(principal: &str) -> &str {
    principal.split_once('@').map_or(principal, |(name, _)| name)
}

#[cfg(test)]
mod tests {
    use super::super::config::tests::settings;
    use super::*;

    fn digest(user: &str, password: &str) -> String {
        let module = "org.apache.zookeeper.server.auth.DigestLoginModule required";
        format!(
            "QuorumServer {{ {module} user_zk=\"p\"; }};
             QuorumLearner {{ {module} username=\"{user}\" password=\"{password}\"; }};"
        )
    }

    #[test]
    fn warns_about_a_password_that_members_would_reject() {
        let of = |user: &str, password: &str| config_warning(&settings(&digest(user, password))).unwrap();
        assert_eq!(of("zk", "p"), None);
        for (user, password) in [("zk", "q"), ("zk1", "p")] {
            let warning = of(user, password).unwrap();
            assert!(warning.contains("QuorumLearner") && warning.contains("user_ entry"), "{warning}");
        }
    }

    #[test]
    fn warns_about_a_service_principal_without_a_key() {
        let of = |principal: &str, pattern: Option<&str>| {
            let module = "com.sun.security.auth.module.Krb5LoginModule required";
            let mut settings = settings(&format!("QuorumServer {{ {module} principal=\"{principal}\"; }};"));
            let quorum = &mut settings.quorum;
            quorum.my_id = Some(1);
            quorum.ensemble.members.insert(2, crate::config::quorum::parse_member("zk2:2888:3888").unwrap());
            if let Some(pattern) = pattern {
                quorum.sasl.service_principal = pattern.to_owned();
            }
            wrong_service_principal(&settings).unwrap()
        };
        let missing = of("zookeeper/zk1@R", None).unwrap();
        assert!(missing.contains("zkquorum/localhost"), "{missing}");
        assert!(missing.ends_with("quorum.auth.kerberos.servicePrincipal=zookeeper/_HOST"), "{missing}");
        let other_host = of("zookeeper/hadoop.r@R", Some("zookeeper/_HOST")).unwrap();
        assert!(other_host.ends_with("set that key to zookeeper/hadoop.r"), "{other_host}");
        assert_eq!(of("zookeeper/zk1@R", Some("zookeeper/_HOST@R")), None);
        assert_eq!(of("zookeeper/hadoop.r@R", Some("zookeeper/hadoop.r")), None);
        assert_eq!(of("ZK1$@R", Some("zookeeper/_HOST")), None);
    }

    #[test]
    fn warns_about_different_mechanisms() {
        let krb = "com.sun.security.auth.module.Krb5LoginModule required useTicketCache=true";
        let mixed = digest("zk", "p").replace("QuorumServer", "Old") + &format!("QuorumServer {{ {krb}; }};");
        assert!(config_warning(&settings(&mixed)).unwrap().unwrap().contains("different SASL mechanisms"));
        let mut off = settings(&mixed);
        off.quorum.sasl.learner_require = false;
        assert_eq!(config_warning(&off).unwrap(), None);
    }
}
