//! `oxkeeper acl can <principal> <permission> <path>`: reports whether a principal has a permission on a
//! znode, and which ACL entry or access rule is responsible.

use super::access::{Access, AclSubject, SubjectError};
use super::diagnosis::diagnose;
use super::plan::parse_permissions;
use super::policies;
use crate::acl::text::{PERMISSIONS, display_acl};
use crate::auth::policy::Verdict;
use crate::common::error::{CommandError, sanitize};
use crate::ensemble::tree_args::{ProtectedZnode, TreeArgs, with_ancestors};
use crate::host::server_config::ServerConfig;
use crate::types::{path, perms};
use clap::Args;
use std::path::PathBuf;

/// Explain whether a principal has a permission on a znode
///
/// The create and delete permissions apply to a znode's children. To find out whether a znode can be deleted,
/// check the delete permission on its parent. For a znode that does not exist, the create permission is
/// whether that znode can be created.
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
    /// Read the principal mapping rules, ACL settings and access policies from this zoo.cfg [default: that of
    /// --config, or of the local member]
    #[arg(long, value_name = "ZOO_CFG")]
    rules: Option<PathBuf>,
    /// The tree that contains the znode.
    #[command(flatten)]
    tree: TreeArgs,
}

/// Prints the decision on each requested permission. Returns `true` if all of them are granted.
pub(crate) fn run(args: &CanArgs, property: &[String]) -> Result<bool, CommandError> {
    let wanted = parse_permission(&args.permission)?;
    path::validate(&args.path).map_err(|e| {
        CommandError::Usage(format!("{} is not a valid znode path: {e}", sanitize(&args.path)))
    })?;
    let rules = args.rules.clone().or_else(|| args.tree.config());
    let here = ServerConfig::new(rules, property, None);
    here.require_rules()?;
    let subject = AclSubject::parse(&args.who, &here).map_err(to_command_error)?;
    if let Some(principal) = &subject.principal {
        println!("{} maps to sasl:{}", sanitize(principal), sanitize(&subject.id.id));
    }
    let ProtectedZnode { path: znode, acl, .. } = deciding_znode(args, property, wanted)?;
    let missing: Vec<&str> = with_ancestors(&args.path).take_while(|path| *path != znode).collect();
    if !missing.is_empty() {
        let relation = if missing.len() == 1 { "parent" } else { "nearest existing ancestor" };
        let path = sanitize(&args.path);
        println!(
            "{path} does not exist; to create it, the ACL of its {relation} {} applies",
            sanitize(znode)
        );
    }
    let grants = policies::grants_of(&subject, &here);
    let access = Access::new(subject.id, &here);
    let mut asked: Vec<_> = PERMISSIONS.iter().filter(|permission| wanted & permission.bit != 0).collect();
    asked.sort_by_key(|permission| permission.bit);
    let mut all = true;
    for permission in asked {
        let verdict = access.explain(&acl, permission.bit);
        // Unlike an ACL, a policy also applies to the creation of its own root.
        let by_rules = missing.iter().map(|path| grants.check(path, permission.bit)).max();
        let by_rules = by_rules.unwrap_or_else(|| policies::decide(&grants, znode, permission.bit));
        all &= verdict.is_granted() && !by_rules.is_refusal();
        let answer = if by_rules.is_refusal() { "no" } else { verdict.answer() };
        let reason = match by_rules {
            Verdict::Permitted => verdict.to_string(),
            Verdict::Reported(rule) => {
                format!("{verdict}; {} would refuse it, but is in report mode", grants.rule_name(rule))
            }
            Verdict::Refused(rule) => format!("refused by {}; in the ACL: {verdict}", grants.rule_name(rule)),
        };
        let hint = match permission.bit {
            perms::DELETE => "; to delete this znode itself, check its parent",
            perms::CREATE if missing.is_empty() => "; to create this znode itself, check its parent",
            _ => "",
        };
        println!("{}: {answer} ({}{hint}): {reason}", permission.name, permission.allows);
    }
    println!("the ACL of {} is {}", sanitize(znode), display_acl(&acl));
    if here.config.is_none() {
        println!("access policies were not checked; pass the server's zoo.cfg with --rules");
    }
    for diagnosis in diagnose(access.id(), wanted, znode, &acl, &here) {
        println!("{diagnosis}");
    }
    Ok(all)
}

/// Returns the znode itself or, for the creation of a missing one, its nearest ancestor.
fn deciding_znode<'a>(
    args: &'a CanArgs,
    property: &[String],
    wanted: i32,
) -> Result<ProtectedZnode<'a>, CommandError> {
    let candidates: Vec<&str> =
        if wanted == perms::CREATE { with_ancestors(&args.path).collect() } else { vec![&args.path] };
    let missing = format!("{} does not exist", sanitize(&args.path));
    match args.tree.first_existing(property, &candidates)? {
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

fn to_command_error(error: SubjectError) -> CommandError {
    match error {
        SubjectError::Rules(what) => CommandError::Usage(what),
        SubjectError::Unmapped { principal, refusal } => CommandError::Refused(format!(
            "{0} would fail to authenticate: {1}; run oxkeeper doctor map {0} to see why",
            sanitize(&principal),
            refusal.detail
        )),
    }
}
