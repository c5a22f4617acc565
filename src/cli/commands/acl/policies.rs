//! Applies the access rules of a zoo.cfg for `acl can` and `acl audit`, with the server's own code.

use std::collections::BTreeMap;

use super::survey::open_permissions;
use crate::acl::text::PERMISSIONS;
use crate::auth::enforce::Enforcement;
use crate::auth::policy::{AccessControl, Client, Grants, lower_case_account};
use crate::auth::{AclCaller, Providers};
use crate::common::error::CommandError;
use crate::config::access::AccessSettings;
use crate::control::views::access::{AccessFacts, AccessQuery, IdentityRules, Unmapped, verdict_on_znode};
use crate::host::server_config::ServerConfig;
use crate::kerberos::{self, accounts};
use crate::replica::ReplicaConfig;
use crate::types::{Acl, Id};

/// Returns how a server with the settings of `context` treats an identity, with the groups that it has on this host.
pub(super) fn facts_of(
    query: &AccessQuery,
    context: &ServerConfig,
) -> Result<Result<AccessFacts, Unmapped>, CommandError> {
    let settings = &context.settings;
    let names =
        kerberos::name_policy(settings, &context.krb5).map_err(|e| CommandError::Usage(e.to_string()))?;
    let providers = Providers {
        default_realm: names.default_realm().map(str::to_owned),
        ..ReplicaConfig::standalone(settings, 0).providers
    };
    let rules = IdentityRules {
        names: &names,
        providers: &providers,
        x509_super_user: settings.auth.x509_super_user.as_deref(),
    };
    let enforcement = Enforcement::of(&settings.auth);
    Ok(AccessFacts::new(query, &rules, |identities, principal| {
        let caller = AclCaller { providers: &providers, identities };
        let client = Client { caller, principal, required_schemes: enforcement.schemes.as_deref() };
        let access = AccessControl::new(&settings.access);
        look_up_groups(&access, client.system_accounts(), &settings.access);
        access.grants(&client)
    }))
}

/// Records the members of the groups that the rules name, as a server does for a client with these `users` as accounts.
fn look_up_groups(access: &AccessControl, mut users: Vec<String>, settings: &AccessSettings) {
    let others: Vec<_> = users.iter().filter_map(|user| lower_case_account(user)).collect();
    users.extend(others);
    let mut groups_by_user: BTreeMap<String, Vec<String>> =
        users.iter().map(|user| (user.clone(), Vec::new())).collect();
    for name in settings.keys().values().flatten().filter_map(|item| item.strip_prefix("group:")) {
        let Some((id, listed)) = accounts::group(name) else { continue };
        let by_id =
            users.iter().filter(|user| accounts::group_ids(user).is_some_and(|ids| ids.contains(&id)));
        for user in by_id.cloned().chain(listed) {
            groups_by_user.entry(user).or_default().push(name.to_owned());
        }
    }
    for (user, groups) in groups_by_user {
        access.set_system_groups(&user, &groups);
    }
}

/// Returns what the policies permit a client that has authenticated, but that no rule names.
pub(super) fn grants_of_any_user(settings: &AccessSettings) -> Grants {
    let policies = AccessSettings { denied: Default::default(), anonymous: None, ..settings.clone() };
    let identities = [("sasl", ""), ("x509", ""), ("ip", "0.0.0.0"), ("ip", "0:0:0:0:0:0:0:0")]
        .map(|(scheme, id)| Id::new(scheme, id));
    let caller = AclCaller { providers: &Providers::default(), identities: &identities };
    AccessControl::new(&policies).grants(&Client { caller, principal: None, required_schemes: None })
}

/// Returns whether `acl` lets any client make changes, but the policies refuse all of those changes.
pub(super) fn is_protected(any_user: &Grants, path: &str, acl: &[Acl]) -> bool {
    let open = open_permissions(acl);
    open != 0
        && PERMISSIONS.iter().all(|permission| {
            open & permission.bit == 0 || verdict_on_znode(any_user, path, permission.bit).is_refusal()
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::views::access::RuleVerdict;
    use crate::types::perms;

    #[test]
    fn a_subject_has_its_system_groups_and_super_user_rights() {
        let properties = ["policy.a.path=/a", "policy.a.all=group:root", "superUser=zk-admin"];
        let context = ServerConfig::new(None, &properties.map(|line| format!("zookeeper.{line}")), None);
        for (user, is_refused) in [("root", false), ("zk-admin", false), ("no-such-user", true)] {
            let query =
                AccessQuery { who: format!("sasl:{user}"), path: "/a".to_owned(), znode: "/a".to_owned() };
            let verdicts = facts_of(&query, &context).unwrap().unwrap().verdicts;
            assert_eq!(!verdicts.contains(&(perms::CREATE, RuleVerdict::Permitted)), is_refused, "{user}");
        }
    }

    #[test]
    fn only_an_enforced_policy_for_specific_clients_protects_an_open_znode() {
        for (key, value, expected) in [
            ("policy.a.all", "sasl:ann", true),
            ("policy.a.read", "world:anyone", true),
            ("policy.a.create", "sasl:*", false),
            ("policy.a.write", "ip:0.0.0.0/0", false),
            ("policy.a.mode", "report", false),
        ] {
            let settings =
                AccessSettings::parse([("policy.a.path".to_owned(), "/a"), (key.to_owned(), value)]).0;
            let any_user = grants_of_any_user(&settings);
            assert_eq!(is_protected(&any_user, "/a", &[Acl::open()]), expected, "{key}");
            assert!(!is_protected(&any_user, "/", &[]));
        }
    }
}
