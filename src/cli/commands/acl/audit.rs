//! `oxkeeper acl audit`: finds ACLs that are probably more open or more restrictive than intended.
//!
//! Every znode in the subtree is examined. Znodes that cannot be read are counted and reported.

use super::plan::AclChange;
use super::policies::{grants_of_any_user, is_protected};
use super::principals::KnownPrincipals;
use super::survey::{AclSurvey, SurveyTotals, is_open, parse_owner, restricted_acl};
use crate::common::error::CommandError;
use crate::common::output;
use crate::common::output::counted;
use crate::ensemble::tree_args::TreeArgs;
use crate::host::server_config::ServerConfig;
use clap::Args;
use serde_json::json;
use std::cmp::Reverse;
use std::fs::{File, OpenOptions};
use std::io::{BufWriter, Write};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

/// Find ACLs that are too open, or that no client can use
///
/// Reads a running ensemble (--server, --live), a data directory (--config, --data-dir) or a backup
/// (--from).
///
/// Exits with status 0 if no problem was found, 1 if there are problems or some znodes could not be read, and
/// 2 if the tree cannot be read at all.
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper acl audit --local
  oxkeeper acl audit /app --server zk1:2181 --plan close.jsonl --owner sasl:app")]
pub(crate) struct AuditAclsArgs {
    /// The root of the subtree to audit
    #[arg(default_value = "/")]
    pub path: String,
    /// Report ACL entries for users that are not in this file; each line is a Kerberos principal (mapped by
    /// the rules of --rules), a user name, or an identity such as sasl:alice
    #[arg(long, value_name = "FILE")]
    principals: Option<PathBuf>,
    /// Write a plan for "oxkeeper acl apply" that restricts the znodes that any client can change; requires
    /// --owner
    #[arg(long, value_name = "FILE", requires = "owner")]
    plan: Option<PathBuf>,
    /// The identity that gets all permissions on the znodes in the plan, such as sasl:hbase
    #[arg(long, value_name = "SCHEME:ID")]
    owner: Option<String>,
    /// Read the principal mapping rules and access policies from this zoo.cfg [default: that of --config, or
    /// of the local member]
    #[arg(long, value_name = "ZOO_CFG")]
    rules: Option<PathBuf>,
    /// Skip ephemeral znodes
    #[arg(long)]
    no_ephemerals: bool,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    /// The tree to audit.
    #[command(flatten)]
    tree: TreeArgs,
}

/// Audits the tree and prints the result. Returns `true` if every znode could be read and no problem was
/// found.
pub(crate) fn run(args: &AuditAclsArgs, property: &[String]) -> Result<bool, CommandError> {
    output::warn_if_redundant(args.owner.is_some() && args.plan.is_none(), "--owner", "without --plan");
    let owner =
        args.owner.as_deref().map(parse_owner).transpose().map_err(|e| CommandError::Usage(e.to_string()))?;
    let context = ServerConfig::for_rules(args.rules.clone().or_else(|| args.tree.config()), property);
    match context.require_rules() {
        // Without the policies, the audit can only find more problems.
        Err(why) if args.rules.is_none() && args.principals.is_none() => eprintln!("warning: {why}"),
        loaded => loaded?,
    }
    let any_user = grants_of_any_user(&context.settings.access);
    let known = args.principals.as_deref().map(|path| KnownPrincipals::read(path, &context));
    let mut survey = AclSurvey::new(known.transpose()?);
    let mut plan = args.plan.as_deref().map(PlanFile::create).transpose()?;
    let mut planned = 0;
    let visited = args.tree.visit(property, &args.path, &mut |seen| {
        if !(seen.ephemeral && args.no_ephemerals) {
            match is_protected(&any_user, seen.path, seen.acl) {
                true => survey.add_protected(seen.path, seen.acl),
                false => survey.add(seen.path, seen.acl),
            }
        }
        if let (Some(plan), Some(owner)) = (&mut plan, &owner)
            && is_open(seen.acl)
            && !seen.ephemeral
        {
            let acl = restricted_acl(seen.acl, owner);
            let change = AclChange { path: seen.path.to_owned(), acl, was: Some(seen.acl.to_vec()) };
            plan.add(&change)?;
            planned += 1;
        }
        Ok(())
    });
    let forbidden = match plan {
        Some(plan) => plan.finish(visited)?,
        None => visited?,
    };
    let totals = survey.finish();
    if args.json {
        print_json(&totals, forbidden, planned)?;
    } else {
        print_text(args, &totals, forbidden, planned)?;
    }
    Ok(totals.problems.is_empty() && forbidden == 0)
}

/// The file given to `--plan`.
struct PlanFile<'a> {
    out: BufWriter<File>,
    path: &'a Path,
}

impl<'a> PlanFile<'a> {
    fn create(path: &'a Path) -> Result<PlanFile<'a>, CommandError> {
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
        let file = file.map_err(|e| CommandError::named_file("cannot create the plan file", path, &e))?;
        Ok(PlanFile { out: BufWriter::new(file), path })
    }

    fn add(&mut self, change: &AclChange) -> Result<(), CommandError> {
        writeln!(self.out, "{}", change.to_line()).map_err(|e| self.write_error(&e))
    }

    /// Syncs the plan and returns `audited`, the result of the audit. If the audit or the sync has failed,
    /// removes the file. An incomplete plan could be applied by mistake, and a second run of the command
    /// would refuse to overwrite it.
    fn finish<T>(mut self, audited: Result<T, CommandError>) -> Result<T, CommandError> {
        let finished = audited.and_then(|value| {
            let synced = self.out.flush().and_then(|()| self.out.get_ref().sync_all());
            synced.map(|()| value).map_err(|e| self.write_error(&e))
        });
        if finished.is_err() {
            let _ = std::fs::remove_file(self.path);
        }
        finished
    }

    fn write_error(&self, e: &std::io::Error) -> CommandError {
        CommandError::io("cannot write the plan file", self.path, e)
    }
}

fn print_json(totals: &SurveyTotals, forbidden: u64, planned: u64) -> std::io::Result<()> {
    let findings = totals.problems.iter().map(|(problem, found)| {
        let (name, meaning, remedy) = problem.text();
        json!({ "finding": name, "meaning": meaning, "cure": remedy, "znodes": found.count, "examples": found.examples })
    });
    let all = json!({ "znodes": totals.znodes, "forbidden": forbidden, "findings": findings.collect::<Vec<_>>(),
        "identities": totals.identities, "otherIdentities": totals.other_identities, "planned": planned,
        "protectedByPolicy": totals.protected });
    writeln!(std::io::stdout(), "{all}")
}

fn print_text(
    args: &AuditAclsArgs,
    totals: &SurveyTotals,
    forbidden: u64,
    planned: u64,
) -> std::io::Result<()> {
    let mut out = std::io::stdout().lock();
    writeln!(out, "{} below {}", counted(totals.znodes, "znode"), args.path.escape_debug())?;
    if totals.protected > 0 {
        writeln!(out, "policies protect {} with an open ACL", counted(totals.protected, "znode"))?;
    }
    if forbidden > 0 {
        writeln!(
            out,
            "ACLs prevented reading {}: authenticate as the super user to audit the whole tree",
            counted(forbidden, "znode")
        )?;
    }
    for (problem, found) in &totals.problems {
        let (name, meaning, remedy) = problem.text();
        writeln!(out, "{name}: {}; {meaning}. Remedy: {remedy}", counted(found.count, "znode"))?;
        found.examples.iter().try_for_each(|example| writeln!(out, "    {example}"))?;
    }
    writeln!(out, "number of ACL entries per identity:")?;
    let mut identities: Vec<(&String, &u64)> = totals.identities.iter().collect();
    identities.sort_by_key(|(_, count)| Reverse(**count));
    for (name, count) in identities {
        writeln!(out, "    {count:>9}  {name}")?;
    }
    if totals.other_identities > 0 {
        writeln!(out, "    {:>9}  others", totals.other_identities)?;
    }
    if let Some(plan) = &args.plan {
        let plan = plan.display();
        writeln!(
            out,
            "{plan}: {} planned; review the file, then run with the same connection options: oxkeeper acl \
             apply {plan} --dry-run",
            counted(planned, "change")
        )?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Acl;

    #[test]
    fn a_plan_that_cannot_be_written_is_named_and_removed() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("close.jsonl");
        let mut plan = PlanFile::create(&path).unwrap();
        // Every write to a read-only handle fails.
        plan.out = BufWriter::with_capacity(0, File::open(&path).unwrap());
        let added = plan.add(&AclChange { path: "/a".to_owned(), acl: vec![Acl::open()], was: None });
        let message = plan.finish(added).unwrap_err().to_string();
        assert!(message.contains("close.jsonl"), "{message}");
        assert!(!path.exists());
    }
}
