//! Evaluates the installed and the new access rules for each connected client, with the server's own code.

use std::collections::{BTreeMap, BTreeSet};

use super::finding::{FindingKind, PlanFinding};
use super::os_groups;
use super::sessions::{describe, describe_each};
use crate::auth::enforce::Enforcement;
use crate::auth::policy::{AccessControl, Client, Grants, Verdict, lower_case_account};
use crate::auth::sasl::{Mechanism, SaslLogin};
use crate::auth::{AclCaller, Identities, Providers};
use crate::commands::check::identities::mapping::IdMapping;
use crate::commands::check::identities::mapping_of;
use crate::config::Settings;
use crate::config::access::PolicyMode;
use crate::config::finding::clip;
use crate::config::keys::{ENFORCE_AUTH_SCHEMES, SESSION_REQUIRE_CLIENT_SASL_AUTH};
use crate::control::client_facts::{ConnectedClient, SessionGroup};
use crate::server::auth::groups::named_groups;
use crate::server::fair_share::rules::ActiveLimits;
use crate::types::{Id, perms};

/// Why the rules cannot be evaluated.
#[derive(Debug, thiserror::Error)]
pub(super) enum RulesError {
    #[error("security.auth_to_local is invalid")]
    Mapping,
    #[error("the lookup of the operating system's groups has not finished in time")]
    Groups,
}

/// The access rules of one configuration.
struct Rules<'a> {
    mapping: IdMapping<'a>,
    providers: Providers,
    access: AccessControl,
    enforcement: Enforcement,
}

/// A client as a server with certain settings sees it.
struct Identified {
    identities: Identities,
    principal: Option<String>,
}

/// What one configuration permits a client.
struct Standing {
    grants: Grants,
    /// Whether the client meets the requirement to authenticate.
    is_served: bool,
}

/// A group of sessions under both configurations.
pub(super) struct JudgedGroup {
    pub group: SessionGroup,
    before: Standing,
    after: Standing,
    /// The names of the new and the changed limits that apply to it.
    limits: BTreeSet<String>,
}

impl JudgedGroup {
    /// Returns the name of the new `access.deny` key that lists the client.
    pub(super) fn denied_by(&self) -> Option<&str> {
        self.after.grants.denied_by()
    }

    /// Returns whether only the second of the two configurations leaves the client one of these permissions.
    pub(super) fn gains(&self, path: &str, bits: i32) -> bool {
        let permits =
            |standing: &Standing| standing.is_served && !standing.grants.check(path, bits).is_refusal();
        !permits(&self.before) && permits(&self.after)
    }
}

impl<'a> Rules<'a> {
    fn new(settings: &'a Settings) -> Result<Rules<'a>, RulesError> {
        let mapping = mapping_of(settings).ok_or(RulesError::Mapping)?;
        // A client that has an identity proves that the server has its scheme, even if a launcher's flags register it.
        let providers = Providers { sasl: true, x509: true, ..mapping.providers().clone() };
        let access = AccessControl::new(&settings.access);
        Ok(Rules { mapping, providers, access, enforcement: Enforcement::of(&settings.auth) })
    }

    /// Predicts the identities of a client that is connected to a server with the rules `installed`.
    fn identify(&self, client: &ConnectedClient, installed: &Rules<'_>) -> Identified {
        let mut identities: Vec<Id> =
            client.identities.iter().map(|(scheme, id)| Id::new(scheme.as_str(), id.as_str())).collect();
        let Some(present) = &client.login else {
            return Identified { identities: identities.into(), principal: None };
        };
        let mechanism = if present.is_kerberos { Mechanism::Gssapi } else { Mechanism::DigestMd5 };
        let principal = present.principal.clone();
        let mut login = SaslLogin {
            mechanism,
            principal,
            id: present.id.clone(),
            service: None,
            expires_at: None,
            key: None,
        };
        let from_login = installed.providers.login_identities(&login);
        identities.retain(|id| !from_login.contains(id));
        // The files predict the new id only if they also explain the present one.
        if installed.mapping.id_of(mechanism, &login.principal).as_ref() == Some(&login.id) {
            login.id = self.mapping.id_of(mechanism, &login.principal).unwrap_or(login.id);
        }
        identities.extend(self.providers.login_identities(&login));
        Identified { identities: identities.into(), principal: Some(login.principal) }
    }

    fn client<'b>(&'b self, identified: &'b Identified) -> Client<'b> {
        Client {
            caller: AclCaller { providers: &self.providers, identities: &identified.identities },
            principal: identified.principal.as_deref(),
            required_schemes: self.enforcement.schemes.as_deref(),
        }
    }

    fn standing(&self, identified: &Identified) -> Standing {
        let grants = self.access.grants(&self.client(identified));
        let has_scheme = |scheme: &String| identified.identities.iter().any(|id| id.scheme == *scheme);
        let meets_requirement =
            self.enforcement.schemes.as_ref().is_none_or(|all| all.iter().any(has_scheme));
        let is_served = (meets_requirement && !grants.lacks_authentication) || grants.waives_authentication();
        Standing { grants, is_served }
    }
}

pub(super) fn evaluate(
    old: &Settings,
    new: &Settings,
    groups: Vec<SessionGroup>,
) -> Result<Vec<JudgedGroup>, RulesError> {
    let before = Rules::new(old)?;
    let after = Rules::new(new)?;
    let identify =
        |group: &SessionGroup| [&before, &after].map(|rules| rules.identify(&group.client, &before));
    let clients: Vec<[Identified; 2]> = groups.iter().map(identify).collect();
    let mut accounts: BTreeSet<String> =
        clients.iter().flatten().flat_map(|client| after.client(client).system_accounts()).collect();
    accounts.extend(accounts.iter().filter_map(|account| lower_case_account(account)).collect::<Vec<_>>());
    let named = &named_groups(old) | &named_groups(new);
    for (account, groups) in os_groups::look_up(named, accounts).ok_or(RulesError::Groups)? {
        before.access.set_system_groups(&account, &groups);
        after.access.set_system_groups(&account, &groups);
    }
    let changed: Vec<_> =
        new.fair_share.iter().filter(|limit| !old.fair_share.contains(limit)).cloned().collect();
    let limits = ActiveLimits::new(&changed);
    let judge = |(group, [present, future]): (SessionGroup, [Identified; 2])| {
        let is_in_group = |name: &str| after.access.is_member(&after.client(&future), name);
        let meters = limits.of_client(&future.identities, &after.providers, is_in_group);
        let limits = meters.iter().map(|meter| meter.rule.limit.name.clone()).collect();
        JudgedGroup { group, before: before.standing(&present), after: after.standing(&future), limits }
    };
    Ok(groups.into_iter().zip(clients).map(judge).collect())
}

/// Lists the sessions that a new `access.deny` key ends, and refuses other rules that turn a client away.
pub(super) fn judge_rules(
    old: &Settings,
    new: &Settings,
    groups: &[JudgedGroup],
    keys: &[String],
) -> Vec<PlanFinding> {
    let mut denied: BTreeMap<&str, Vec<&SessionGroup>> = BTreeMap::new();
    let mut unauthenticated = Vec::new();
    let mut lost: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for judged in groups {
        if let Some(name) = judged.denied_by() {
            denied.entry(name).or_default().push(&judged.group);
        } else if judged.before.is_served && !judged.after.is_served {
            unauthenticated.push(&judged.group);
        } else if let Some((rule, path)) = lost_ephemeral(judged) {
            let owner = describe(&[&judged.group]);
            lost.entry(rule).or_default().push(format!("the ephemeral znode {} of {owner}", clip(path)));
        }
    }
    let mut findings = Vec::new();
    for (name, groups) in denied {
        let key = format!("access.deny.{name}");
        let cause = format!("{key} ends sessions");
        findings.extend(PlanFinding::listed(FindingKind::Hit, &[key], &cause, describe_each(groups)));
    }
    let cause =
        format!("{} would refuse clients that have not authenticated as required", requiring_key(new));
    findings.extend(PlanFinding::listed(FindingKind::Refusal, keys, &cause, describe_each(unauthenticated)));
    for (rule, znodes) in lost {
        let cause = format!("{rule} would keep a client from creating its znode again");
        findings.extend(PlanFinding::listed(FindingKind::Refusal, keys, &cause, znodes));
    }
    findings.extend(unchecked_requests(old, new, keys));
    findings
}

fn requiring_key(settings: &Settings) -> &'static str {
    if settings.auth.session_require_client_sasl_auth {
        SESSION_REQUIRE_CLIENT_SASL_AUTH.id()
    } else if settings.auth.enforce_auth_enabled {
        ENFORCE_AUTH_SCHEMES.id()
    } else {
        "access.anonymous"
    }
}

/// Returns the rule that newly keeps the owner from creating one of its ephemeral znodes, and that znode.
fn lost_ephemeral(judged: &JudgedGroup) -> Option<(String, &str)> {
    let permitted = |path: &&String| !judged.before.grants.check(path, perms::CREATE).is_refusal();
    judged.group.ephemerals.iter().filter(permitted).find_map(|path| {
        match judged.after.grants.check(path, perms::CREATE) {
            Verdict::Refused(objection) => Some((judged.after.grants.rule_name(objection), path.as_str())),
            Verdict::Permitted | Verdict::Reported(_) => None,
        }
    })
}

/// The server does not know which requests a client will send, so only a trial in report mode can test a rule fully.
fn unchecked_requests(old: &Settings, new: &Settings, keys: &[String]) -> Option<PlanFinding> {
    let enforced = |settings: &Settings| {
        let mut rules = settings.access.clone();
        rules.denied.clear();
        rules.policies.retain(|policy| policy.mode == PolicyMode::Enforce);
        rules.anonymous =
            rules.anonymous.filter(|rule| rule.mode == PolicyMode::Enforce && !rule.readable.is_empty());
        (!rules.policies.is_empty() || rules.anonymous.is_some()).then(|| rules.keys())
    };
    let after = enforced(new)?;
    let before = enforced(old).unwrap_or_default();
    let differs = |key: &&String| !key.starts_with("access.deny.") && before.get(*key) != after.get(*key);
    let keys: Vec<String> = keys.iter().filter(differs).cloned().collect();
    let subject = "requests other than those for the present ephemeral znodes (mode=report tries a rule out)";
    (!keys.is_empty()).then(|| PlanFinding::left_to_trial(keys, subject))
}

/// Lists the sessions to which a new or changed limit applies.
pub(super) fn judge_limits(groups: &[JudgedGroup], keys: &[String]) -> Vec<PlanFinding> {
    let mut by_limit: BTreeMap<&str, Vec<&SessionGroup>> = BTreeMap::new();
    for judged in groups.iter().filter(|judged| judged.denied_by().is_none()) {
        judged.limits.iter().for_each(|name| by_limit.entry(name).or_default().push(&judged.group));
    }
    let describe = |(name, groups): (&str, Vec<&SessionGroup>)| {
        let prefix = format!("limit.{name}.");
        let own: Vec<String> = keys.iter().filter(|key| key.starts_with(&prefix)).cloned().collect();
        PlanFinding::listed(
            FindingKind::Hit,
            &own,
            &format!("limit.{name} applies to sessions"),
            describe_each(groups),
        )
    };
    by_limit.into_iter().flat_map(describe).collect()
}
