//! `oxkeeper acl can <principal> <permission> <path>`: reports whether a principal has a permission on a
//! znode, and which ACL entry or access rule is responsible.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use serde::Serialize;

use super::access::Access;
use super::diagnosis::{Diagnosis, diagnose};
use super::plan::parse_permissions;
use super::policies;
use crate::acl::text::{PERMISSIONS, display_acl};
use crate::client::HostPort;
use crate::common::error::{CommandError, sanitize};
use crate::control::views::access::{AccessFacts, AccessQuery, RuleVerdict, Unmapped};
use crate::control::views::{MemberId, member_name};
use crate::ensemble::connection::ConnectionConfig;
use crate::ensemble::connection::survey::{self, SurveyOptions, parse_member};
use crate::ensemble::members::{MemberSessions, TIMEOUT_SECONDS, print_problems, problems};
use crate::ensemble::tree_args::{ProtectedZnode, TreeArgs, with_ancestors};
use crate::host::server_config::ServerConfig;
use crate::types::{Acl, path, perms};

const NO_RULES: &str = "access policies were not checked, and the default mapping of principals was assumed; authenticate as a \
     super user or with the operate role, or pass the server's zoo.cfg with --rules";

/// Explain whether a principal has a permission on a znode
///
/// The create and delete permissions apply to a znode's children. To find out whether a znode can be deleted,
/// check the delete permission on its parent. For a znode that does not exist, the create permission is
/// whether that znode can be created.
///
/// For a super user or a user with the operate role, the running members apply their own mapping of principals and
/// their policies.
///
/// If the ACL denies the permission, the last lines give the cause and the remedy.
///
/// Exits with status 0 if the permission is granted, 1 if it is denied, and 2 if the ACL cannot be read.
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper acl can hbase/h1@EXAMPLE.COM write /hbase --local")]
pub(crate) struct CanArgs {
    /// A Kerberos principal, an identity in the form scheme:id, or "anyone"
    #[arg(value_name = "PRINCIPAL")]
    who: String,
    /// One of read, write, create, delete and admin, or any combination of the letters cdrwa
    permission: String,
    /// The path of the znode
    path: String,
    /// Read the principal mapping rules, ACL settings and access policies from this zoo.cfg [default: those of
    /// the running members, or else of --config or the local member]
    #[arg(long, value_name = "ZOO_CFG")]
    rules: Option<PathBuf>,
    /// A member's client address, if it cannot be derived from the configuration
    #[arg(long, value_name = "ID=HOST:PORT", value_delimiter = ',', value_parser = parse_member)]
    member: Vec<(u64, HostPort)>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    /// The tree that contains the znode.
    #[command(flatten)]
    tree: TreeArgs,
}

/// How the identity is treated, according to each member or to a file.
type Treatments = Vec<(MemberId, Result<AccessFacts, Unmapped>)>;

#[derive(Serialize)]
struct PermissionAnswer {
    permission: &'static str,
    granted: bool,
    reason: String,
    #[serde(skip)]
    meaning: String,
}

/// Prints the decision on each requested permission. Returns `true` if all of them are granted.
pub(crate) fn run(args: &CanArgs, property: &[String]) -> Result<bool, CommandError> {
    let wanted = parse_permission(&args.permission)?;
    path::validate(&args.path).map_err(|e| {
        CommandError::Usage(format!("{} is not a valid znode path: {e}", sanitize(&args.path)))
    })?;
    let here = ServerConfig::for_rules(args.rules.clone().or_else(|| args.tree.config()), property);
    here.require_rules()?;
    let connection = args.tree.connection(property)?;
    let ProtectedZnode { path: znode, acl, .. } = deciding_znode(args, connection.as_ref(), wanted)?;
    let query = AccessQuery { who: args.who.clone(), path: args.path.clone(), znode: znode.to_owned() };
    // The members' policies name full paths, which differ from those below a chroot.
    let live = connection.as_ref().filter(|_| args.rules.is_none() && !args.tree.has_chroot());
    let (mut treatments, problems) =
        live.map(|connection| ask_members(args, connection, &query)).unwrap_or_default();
    let source = match &here.config {
        _ if !treatments.is_empty() => RuleSource::Members,
        Some(file) => RuleSource::File(file),
        None => RuleSource::Defaults,
    };
    if treatments.is_empty() {
        treatments.push((None, policies::facts_of(&query, &here)?));
    }
    let mut explanation = Explanation::new(&query, wanted, &acl, &treatments, source)?;
    explanation.problems = problems;
    if args.json {
        explanation.print_json()
    } else {
        explanation.print(live.is_some())
    }
    Ok(explanation.is_granted())
}

/// Returns the answers of the running members, and why others are missing.
fn ask_members(
    args: &CanArgs,
    connection: &ConnectionConfig,
    query: &AccessQuery,
) -> (Treatments, Vec<String>) {
    let timeout = Duration::from_secs(TIMEOUT_SECONDS);
    let options =
        SurveyOptions { addresses: args.member.iter().cloned().collect(), timeout, confirms_members: false };
    match survey::run(connection, &options) {
        Ok(survey) => {
            let mut members = MemberSessions::open(&survey, timeout);
            (members.access(query), problems(&members))
        }
        Err(error) => (Vec::new(), vec![error.to_string()]),
    }
}

/// Where the mapping of principals and the policies come from.
#[derive(Clone, Copy)]
enum RuleSource<'a> {
    Members,
    File(&'a PathBuf),
    Defaults,
}

struct Explanation<'a> {
    query: &'a AccessQuery,
    acl: &'a [Acl],
    source: RuleSource<'a>,
    facts: &'a AccessFacts,
    answers: Vec<PermissionAnswer>,
    findings: Vec<Diagnosis>,
    /// The members that grant what is shown as denied.
    dissenters: Vec<MemberId>,
    problems: Vec<String>,
}

impl<'a> Explanation<'a> {
    /// Explains the decision of the strictest member, because a client may be connected to any of them.
    fn new(
        query: &'a AccessQuery,
        wanted: i32,
        acl: &'a [Acl],
        treatments: &'a Treatments,
        source: RuleSource<'a>,
    ) -> Result<Explanation<'a>, CommandError> {
        let mut decided = Vec::new();
        for (member, treatment) in treatments {
            let facts = treatment.as_ref().map_err(|unmapped| refusal(*member, unmapped))?;
            decided.push((*member, facts, answers(query, wanted, acl, facts)));
        }
        let granted =
            |answers: &[PermissionAnswer]| answers.iter().map(|answer| answer.granted).collect::<Vec<_>>();
        decided.sort_by_key(|(_, _, answers)| answers.iter().filter(|answer| answer.granted).count());
        let (_, facts, answers) = decided.remove(0);
        decided.retain(|(_, _, others)| granted(others) != granted(&answers));
        let dissenters = decided.into_iter().map(|(member, ..)| member).collect();
        let findings = diagnose(facts, wanted, &query.znode, acl);
        Ok(Explanation { query, acl, source, facts, answers, findings, dissenters, problems: Vec::new() })
    }

    fn is_granted(&self) -> bool {
        self.answers.iter().all(|answer| answer.granted)
    }

    fn print(&self, has_asked: bool) {
        let AccessQuery { path, znode, .. } = self.query;
        if let Some(principal) = &self.facts.principal {
            println!("{} maps to sasl:{}", sanitize(principal), sanitize(&self.facts.id.1));
        }
        if path != znode {
            let is_parent = path::split(path).is_some_and(|(parent, _)| parent == znode);
            let relation = if is_parent { "parent" } else { "nearest existing ancestor" };
            let [path, znode] = [path, znode].map(|text| sanitize(text));
            println!("{path} does not exist; to create it, the ACL of its {relation} {znode} applies");
        }
        for PermissionAnswer { permission, granted, reason, meaning } in &self.answers {
            println!("{permission}: {} ({meaning}): {reason}", if *granted { "yes" } else { "no" });
        }
        println!("the ACL of {} is {}", sanitize(znode), display_acl(self.acl));
        match self.source {
            RuleSource::Members => print_problems(&self.problems),
            RuleSource::File(file) if has_asked => {
                println!(
                    "the mapping and the policies are those of {}, because no member reported its own",
                    file.display()
                );
            }
            RuleSource::File(_) => {}
            RuleSource::Defaults => println!("{NO_RULES}"),
        }
        for member in &self.dissenters {
            println!("{} decides differently, because it has other rules or groups", member_name(*member));
        }
        self.findings.iter().for_each(|finding| println!("{finding}"));
    }

    fn print_json(&self) {
        let rules = match self.source {
            RuleSource::Members => "members",
            RuleSource::File(_) => "file",
            RuleSource::Defaults => "defaults",
        };
        let result = serde_json::json!({
            "granted": self.is_granted(),
            "principal": self.facts.principal,
            // Unlike the id itself, its text has no password hash.
            "id": Access::new(self.facts).id().to_string(),
            "znode": self.query.znode,
            "acl": display_acl(self.acl),
            "permissions": self.answers,
            "rules": rules,
            "differing_members": self.dissenters,
            "findings": self.findings.iter().map(Diagnosis::to_json).collect::<Vec<_>>(),
            "problems": self.problems,
        });
        println!("{result:#}");
    }
}

fn answers(query: &AccessQuery, wanted: i32, acl: &[Acl], facts: &AccessFacts) -> Vec<PermissionAnswer> {
    let access = Access::new(facts);
    let answer = |(bit, by_rules): &(i32, RuleVerdict)| {
        let permission = PERMISSIONS.iter().find(|permission| permission.bit == wanted & bit)?;
        let by_acl = access.explain(acl, *bit);
        let reason = match by_rules {
            RuleVerdict::Permitted => by_acl.to_string(),
            RuleVerdict::Reported(rule) => format!("{by_acl}; {rule} would refuse it, but is in report mode"),
            RuleVerdict::Refused(rule) => format!("refused by {rule}; in the ACL: {by_acl}"),
        };
        let hint = match *bit {
            perms::DELETE => "; to delete this znode itself, check its parent",
            perms::CREATE if query.path == query.znode => "; to create this znode itself, check its parent",
            _ => "",
        };
        let granted = by_acl.is_granted() && !matches!(by_rules, RuleVerdict::Refused(_));
        Some(PermissionAnswer {
            permission: permission.name,
            granted,
            reason,
            meaning: format!("{}{hint}", permission.allows),
        })
    };
    facts.verdicts.iter().filter_map(answer).collect()
}

/// Returns the znode itself or, for the creation of a missing one, its nearest ancestor.
fn deciding_znode<'a>(
    args: &'a CanArgs,
    connection: Option<&ConnectionConfig>,
    wanted: i32,
) -> Result<ProtectedZnode<'a>, CommandError> {
    let candidates: Vec<&str> =
        if wanted == perms::CREATE { with_ancestors(&args.path).collect() } else { vec![&args.path] };
    let missing = format!("{} does not exist", sanitize(&args.path));
    match args.tree.first_existing(connection, &candidates)? {
        Some(znode) if znode.ephemeral && znode.path != args.path => Err(CommandError::Refused(format!(
            "{missing}, and cannot be created below the ephemeral znode {}",
            sanitize(znode.path)
        ))),
        found => found.ok_or(CommandError::Refused(missing)),
    }
}

fn parse_permission(text: &str) -> Result<i32, CommandError> {
    match PERMISSIONS.iter().find(|permission| permission.name == text) {
        Some(permission) => Ok(permission.bit),
        None => parse_permissions(text).ok().filter(|b| *b != 0).ok_or_else(|| {
            CommandError::Usage(format!(
                "invalid permission {}: expected read, write, create, delete, admin, or a combination \
                 of the letters cdrwa",
                sanitize(text)
            ))
        }),
    }
}

fn refusal(member: MemberId, unmapped: &Unmapped) -> CommandError {
    let place = member.map(|id| format!(" at member {id}")).unwrap_or_default();
    CommandError::Refused(format!(
        "{0} would fail to authenticate{place}: {1}; run oxkeeper doctor map {0} to see why",
        sanitize(&unmapped.principal),
        unmapped.detail
    ))
}
