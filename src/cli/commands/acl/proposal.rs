//! Proposes the lines for zoo.cfg that permit what the rules in report mode have recorded.
//!
//! # Invariants
//!
//! * A request that an enforced rule refused never leads to a line.
//! * A client's name or path is used only if the server would parse it as exactly that one name or path.

use std::collections::{BTreeMap, BTreeSet};

use crate::auth::policy::report::ClientViolations;
use crate::auth::policy::violations::{ViolationRow, is_whole};
use crate::common::error::sanitize;
use crate::config::access::{
    AccessKeyError, AccessKeys, AccessSettings, PERMISSION_NAMES, Policy, PolicyMode, parse_clients,
    parse_paths,
};
use crate::config::properties::escape;
use crate::config::selector::Selector;
use crate::types::path::is_at_or_below;
use crate::types::perms;

const ANONYMOUS: &str = "access.anonymous";
const ANYONE: &str = "world:anyone";

/// The clients of a policy, each after the name of its permission.
type PolicyEntries = BTreeSet<(&'static str, String)>;

#[derive(Debug, Default)]
pub(super) struct RuleProposal {
    /// The keys that are new or have a new value.
    pub lines: Vec<String>,
    /// What the lines leave out, and why.
    pub omissions: Vec<String>,
    /// What the lines permit that deserves a second look.
    pub warnings: Vec<String>,
}

#[derive(Debug, thiserror::Error)]
enum Omission {
    #[error("the report has no password hashes; add the client as digest:<user>:<hash>")]
    Digest,
    #[error("the name or the path cannot be written in a policy")]
    Text,
    #[error(
        "a line for / would open the whole tree to anonymous readers; exempt the client's address instead"
    )]
    Root,
}

pub(super) fn propose(current: &AccessKeys, violations: &[ClientViolations]) -> RuleProposal {
    let settings = parse(current).0;
    let mut draft = RuleDraft { keys: current.clone(), subtrees: BTreeMap::new() };
    let mut proposal = RuleProposal::default();
    for seen in violations.iter().filter(|seen| !seen.row.is_refused) {
        if let Err(why) = draft.permit(&settings, &seen.service, &seen.row) {
            proposal.omissions.push(format!(
                "no line permits {} in {}: {why}",
                sanitize(&seen.client),
                sanitize(&seen.row.subtree)
            ));
        }
    }
    // An anonymous client has a row for each of two rules.
    proposal.omissions.dedup();
    let keys = draft.finish();
    if let Some((key, why)) = parse(&keys).1.pop() {
        proposal.omissions.push(format!("no lines are proposed, because {key} would be invalid: {why}"));
        return proposal;
    }
    let mut changed: Vec<_> = keys.iter().filter(|(key, items)| current.get(*key) != Some(*items)).collect();
    changed.sort_by_key(|&(key, _)| key.rsplit_once('.').map(|(rule, setting)| (rule, setting != "path")));
    for (key, items) in changed {
        for address in items.iter().filter(|item| key.ends_with(".all") && item.starts_with("ip:")) {
            proposal.warnings.push(format!(
                "{} gives all permissions to every user at {}; let that client authenticate instead",
                sanitize(key),
                sanitize(address)
            ));
        }
        let line = format!("{}={}", escape(key, " =:"), escape(&join(items), ""));
        if items.iter().any(|item| item.ends_with(":***")) {
            proposal.omissions.push(format!("complete this line with its password hashes: {line}"));
        } else {
            proposal.lines.push(line);
        }
    }
    proposal
}

struct RuleDraft {
    keys: AccessKeys,
    /// The top-level znodes that get a new policy.
    subtrees: BTreeMap<String, PolicyEntries>,
}

impl RuleDraft {
    fn add(&mut self, key: String, item: &str) {
        self.keys.entry(key).or_default().insert(item.to_owned());
    }

    fn permit(
        &mut self,
        settings: &AccessSettings,
        client: &str,
        row: &ViolationRow,
    ) -> Result<(), Omission> {
        check_text(client, &row.subtree)?;
        let only_reads = row.permissions == perms::READ;
        // `status` and `check` read the member list there. A line for them would admit every anonymous session.
        if only_reads && client.starts_with("ip:") && is_at_or_below(&row.subtree, "/zookeeper") {
            return Ok(());
        }
        if row.rule == ANONYMOUS {
            match only_reads {
                true if row.subtree == "/" => return Err(Omission::Root),
                true => self.add(format!("{ANONYMOUS}.read"), &row.subtree),
                false => self.add(format!("{ANONYMOUS}.exempt"), client),
            }
        }
        let Some((policy, root)) = reporting_policy(settings, row) else { return Ok(()) };
        // A service that changes a subtree will also need the permissions that it uses rarely, as in a failover.
        let permission = if only_reads { "read" } else { "all" };
        // Anonymous readers are typically tasks, which run on any host.
        let client = if only_reads && client.starts_with("ip:") { ANYONE } else { client };
        if root != "/" {
            self.add(format!("policy.{}.{permission}", policy.name), client);
        } else if !matches!(row.subtree.as_str(), "/" | "/zookeeper") {
            // The clients that the outer policy permits were not recorded, and must keep their access.
            let entries = self.subtrees.entry(row.subtree.clone()).or_insert_with(|| entries_of(policy));
            entries.insert((permission, client.to_owned()));
        }
        Ok(())
    }

    /// Adds one policy for each set of subtrees that have the same clients.
    fn finish(mut self) -> AccessKeys {
        let mut names: BTreeMap<PolicyEntries, String> = BTreeMap::new();
        for (subtree, entries) in std::mem::take(&mut self.subtrees) {
            let has =
                |permission: &'static str, client: &str| entries.contains(&(permission, client.to_owned()));
            let mut needed = entries.clone();
            needed.retain(|(permission, client)| {
                *permission != "read" || client == ANYONE || !(has("all", client) || has("read", ANYONE))
            });
            let name = names.entry(needed.clone()).or_insert_with(|| self.unused_name(&subtree));
            self.add(format!("policy.{name}.path"), &subtree);
            // The owner of these subtrees was idle, and an enforced policy would lock it out.
            if needed.iter().all(|(permission, _)| *permission == "read") {
                self.add(format!("policy.{name}.mode"), "report");
            }
            for (permission, client) in needed {
                self.add(format!("policy.{name}.{permission}"), &client);
            }
        }
        self.keys
    }

    fn unused_name(&self, subtree: &str) -> String {
        let base = subtree[1..].replace(|c: char| !c.is_ascii_alphanumeric(), "-");
        let mut name = base.clone();
        let mut number = 1;
        while self.keys.contains_key(&format!("policy.{name}.path")) {
            number += 1;
            name = format!("{base}-{number}");
        }
        name
    }
}

/// Returns the policy in report mode that recorded a row, and its root.
fn reporting_policy<'a>(settings: &'a AccessSettings, row: &ViolationRow) -> Option<(&'a Policy, &'a str)> {
    let name = row.rule.strip_prefix("policy.")?;
    let policy =
        settings.policies.iter().find(|policy| policy.name == name && policy.mode == PolicyMode::Report)?;
    let roots = policy.paths.iter().filter(|root| is_at_or_below(&row.subtree, root));
    Some((policy, roots.max_by_key(|root| root.len())?.as_str()))
}

fn entries_of(policy: &Policy) -> PolicyEntries {
    let with_permission = |(name, bits): (&'static str, i32)| {
        policy.clients(bits).map(move |client| (name, client.to_string()))
    };
    PERMISSION_NAMES.into_iter().flat_map(with_permission).collect()
}

fn check_text(client: &str, subtree: &str) -> Result<(), Omission> {
    if client.starts_with("digest:") {
        return Err(Omission::Digest);
    }
    // The second item shows that the name does not absorb its neighbor in a list.
    let clients = parse_clients(&format!("{client}, {ANYONE}")).unwrap_or_default();
    let is_exact = matches!(&clients[..], [Selector::Identity(who), Selector::Anyone] if who.to_string() == client)
        && parse_paths(subtree).is_ok_and(|paths| paths == [subtree])
        && [client, subtree].into_iter().all(|text| is_whole(text) && !text.contains(char::is_control));
    if is_exact { Ok(()) } else { Err(Omission::Text) }
}

fn join(items: &BTreeSet<String>) -> String {
    items.iter().map(String::as_str).collect::<Vec<_>>().join(", ")
}

fn parse(keys: &AccessKeys) -> (AccessSettings, Vec<(String, AccessKeyError)>) {
    let values: Vec<String> = keys.values().map(join).collect();
    AccessSettings::parse(keys.keys().cloned().zip(values.iter().map(String::as_str)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth::policy::report::AccessReport;
    use crate::auth::policy::{AccessControl, Client};
    use crate::auth::{AclCaller, Providers};
    use crate::config::properties::parse_properties;
    use crate::types::Id;
    use crate::types::perms::{CREATE, READ, WRITE};

    const SURVEY: &str = "policy.survey.path=/\npolicy.survey.mode=report\naccess.anonymous.mode=report";

    fn record(config: &str, requests: &[(&str, &str, i32)]) -> AccessReport {
        let entries = parse_properties(config.as_bytes()).unwrap();
        let last: BTreeMap<_, _> =
            entries.iter().map(|entry| (entry.key.clone(), entry.value.as_str())).collect();
        let (settings, errors) = AccessSettings::parse(last);
        assert_eq!(errors, []);
        let access = AccessControl::new(&settings);
        let providers = Providers { default_realm: Some("R".to_owned()), ..Providers::default() };
        for &(client, path, bits) in requests {
            let (scheme, id) = client.split_once(':').unwrap();
            let caller = AclCaller { providers: &providers, identities: &[Id::new(scheme, id)] };
            let grants = access.grants(&Client { caller, principal: None, required_schemes: None });
            grants.record(grants.check(path, bits), path, bits, [10, 0, 0, 1].into());
        }
        let log = access.rules().violations.lock().clone();
        AccessReport::new(&settings, log, Some("R"))
    }

    fn proposal(config: &str, requests: &[(&str, &str, i32)]) -> RuleProposal {
        let report = record(config, requests);
        propose(&report.rules, &report.violations)
    }

    /// Returns the proposed lines, after checking that they permit all of `requests`.
    fn sufficient_lines(config: &str, requests: &[(&str, &str, i32)]) -> Vec<String> {
        let lines = proposal(config, requests).lines;
        let after = record(&format!("{config}\n{}", lines.join("\n")), requests);
        assert!(after.violations.is_empty(), "{after:?}");
        lines
    }

    #[test]
    fn a_survey_becomes_few_lines() {
        let requests = [
            ("sasl:yarn/rm1@R", "/rmstore/a", WRITE),
            ("sasl:yarn/rm2@R", "/rmstore/a", READ),
            ("sasl:yarn/rm1@R", "/yarn-leader-election", CREATE),
            ("sasl:hbase/h@FAR", "/hbase/rs", CREATE),
            ("sasl:ann@R", "/hbase/rs", READ),
            ("ip:10.0.0.7", "/hbase/master", READ),
        ];
        let expected = [
            "access.anonymous.read=/hbase",
            "policy.hbase.path=/hbase",
            "policy.hbase.all=sasl:hbase/h@FAR",
            "policy.hbase.read=world:anyone",
            "policy.rmstore.path=/rmstore, /yarn-leader-election",
            "policy.rmstore.all=sasl:yarn",
        ];
        assert_eq!(sufficient_lines(SURVEY, &requests), expected);
    }

    #[test]
    fn the_checks_of_the_members_lead_to_no_line() {
        let proposal = proposal(SURVEY, &[("ip:10.0.0.1", "/zookeeper/config", READ)]);
        assert!(proposal.lines.is_empty() && proposal.omissions.is_empty(), "{proposal:?}");
    }

    #[test]
    fn a_subtree_without_a_known_writer_stays_in_report_mode() {
        let lines = sufficient_lines(SURVEY, &[("sasl:kafka", "/admin", READ)]);
        assert_eq!(
            lines,
            ["policy.admin.path=/admin", "policy.admin.mode=report", "policy.admin.read=sasl:kafka"]
        );
    }

    #[test]
    fn an_anonymous_reader_is_recorded_under_both_rules() {
        let config = format!("{SURVEY}\npolicy.a.path=/apps/a\npolicy.a.read=world:anyone");
        let requests = [
            ("sasl:ann", "/apps/o", CREATE),
            ("ip:10.0.0.7", "/apps/a", READ),
            ("ip:10.0.0.7", "/apps/o", READ),
        ];
        assert!(sufficient_lines(&config, &requests).contains(&"policy.apps.read=world:anyone".to_owned()));
    }

    #[test]
    fn all_permissions_for_an_address_cause_a_warning() {
        for (client, bits, count) in
            [("ip:10.0.0.7", WRITE, 1), ("ip:10.0.0.7", READ, 0), ("sasl:ann", WRITE, 0)]
        {
            assert_eq!(proposal(SURVEY, &[(client, "/a", bits)]).warnings.len(), count, "{client}");
        }
    }

    #[test]
    fn existing_rules_keep_their_clients_and_names() {
        let config = format!(
            "{SURVEY}\npolicy.survey.read=sasl:ops\npolicy.a.path=/x/y\npolicy.a.mode=report\npolicy.a.all=sasl:ann"
        );
        let requests =
            [("sasl:bob", "/x/y/z", WRITE), ("ip:10.0.0.7", "/a", WRITE), ("sasl:ops", "/a", READ)];
        assert!(sufficient_lines(&config, &requests).contains(&"policy.a.all=sasl:ann, sasl:bob".to_owned()));
        let with_hash = proposal(&format!("{config}, digest:u:SECRET"), &requests[..1]);
        assert!(with_hash.lines.is_empty() && with_hash.omissions[0].contains("digest:u:***"));
    }

    #[test]
    fn refusals_and_shared_znodes_lead_to_no_line() {
        let requests =
            [("sasl:eve", "/a", WRITE), ("sasl:eve", "/", READ), ("sasl:eve", "/zookeeper/config", READ)];
        let proposed = proposal(&format!("{SURVEY}\npolicy.a.path=/a"), &requests);
        assert!(proposed.lines.is_empty() && proposed.omissions.is_empty(), "{proposed:?}");
    }

    #[test]
    fn text_from_clients_is_escaped_or_left_out() {
        assert_eq!(sufficient_lines(SURVEY, &[("x509:CN=a\\, b,O=é", "/a=b\\", WRITE)]).len(), 2);
        let long = format!("sasl:hbase/{}@FAR", "h".repeat(300));
        for (client, path) in [
            ("sasl:eve", "/a\nskipACL=yes"),
            ("sasl:eve", "/hbase,"),
            ("sasl:eve", "/hbase "),
            ("sasl:*", "/a"),
            ("sasl:eve,world:anyone", "/a"),
            ("x509:CN=a\\", "/a"),
            ("digest:eve:hash", "/a"),
            ("ip:10.0.0.7", "/"),
            (long.as_str(), "/a"),
        ] {
            let proposed = proposal(SURVEY, &[(client, path, READ)]);
            assert_eq!((proposed.lines.len(), proposed.omissions.len()), (0, 1), "{client} {path}");
        }
    }
}
