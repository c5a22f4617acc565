//! `oxkeeper acl audit`: where ACLs let in more, or fewer, than anybody can have meant.
//!
//! # Invariants
//!
//! * Every znode is looked at; what may not be read is counted and said.

use super::plan::AclChange;
use super::survey::{Survey, Totals, closed, is_open, parse_owner};
use crate::cli::fault::Fault;
use crate::cli::tree_args::TreeArgs;
use clap::Args;
use serde_json::json;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fs::OpenOptions;
use std::io::{BufWriter, Write};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;

/// Find ACLs that are too open, or that nobody can use
///
/// Reads a running ensemble (--server, --live), a data directory (--config, --data-dir) or an archive. Exits with
/// status 0 if nothing was found, 1 if something was, and 2 if the tree cannot be read.
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper acl audit --live --config /etc/oxkeeper/zoo.cfg
  oxkeeper acl audit /app --server zk1:2181 --plan close.jsonl --owner sasl:app")]
pub struct AuditArgs {
    /// The root of the subtree
    #[arg(default_value = "/")]
    pub path: String,
    /// File with the existing principals, one per line; ACL entries for others are reported
    #[arg(long, value_name = "FILE")]
    principals: Option<PathBuf>,
    /// Write a plan for oxkeeper acl apply that closes what anybody may change; needs --owner
    #[arg(long, value_name = "FILE", requires = "owner")]
    plan: Option<PathBuf>,
    /// The new owner of the znodes that the plan closes, such as sasl:hbase
    #[arg(long, value_name = "SCHEME:ID")]
    owner: Option<String>,
    /// Leave ephemeral znodes out
    #[arg(long)]
    no_ephemerals: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
    /// Which tree.
    #[command(flatten)]
    tree: TreeArgs,
}

/// Surveys the tree. Returns true if nothing was found.
pub fn run(args: &AuditArgs, property: &[String]) -> Result<bool, Fault> {
    let owner =
        args.owner.as_deref().map(parse_owner).transpose().map_err(|e| Fault::Usage(e.to_string()))?;
    let mut survey = Survey::new(args.principals.as_deref().map(principals).transpose()?);
    let mut plan = match &args.plan {
        Some(path) => {
            let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
            Some(BufWriter::new(file.map_err(|e| Fault::io("cannot make the plan", path, &e))?))
        }
        None => None,
    };
    let mut planned = 0;
    let forbidden = args.tree.visit(property, &args.path, &mut |seen| {
        if !(seen.ephemeral && args.no_ephemerals) {
            survey.add(seen.path, seen.acl);
        }
        if let (Some(plan), Some(owner)) = (&mut plan, &owner)
            && is_open(seen.acl)
            && !seen.ephemeral
        {
            let acl = closed(seen.acl, owner);
            let change = AclChange { path: seen.path.to_owned(), acl, was: Some(seen.acl.to_vec()) };
            writeln!(plan, "{}", change.to_line())?;
            planned += 1;
        }
        Ok(())
    })?;
    if let (Some(plan), Some(path)) = (&mut plan, &args.plan) {
        let synced = plan.flush().and_then(|()| plan.get_ref().sync_all());
        synced.map_err(|e| Fault::io("cannot write the plan", path, &e))?;
    }
    let totals = survey.finish();
    if args.json {
        print_json(&totals, forbidden, planned)?;
    } else {
        print_text(args, &totals, forbidden, planned)?;
    }
    Ok(totals.problems.is_empty() && forbidden == 0)
}

fn principals(path: &std::path::Path) -> Result<BTreeSet<String>, Fault> {
    let text = std::fs::read_to_string(path).map_err(|e| Fault::io("cannot read", path, &e))?;
    let lines = text.lines().map(str::trim).filter(|l| !l.is_empty() && !l.starts_with('#'));
    Ok(lines.map(str::to_owned).collect())
}

fn print_json(totals: &Totals, forbidden: u64, planned: u64) -> std::io::Result<()> {
    let findings = totals.problems.iter().map(|(problem, found)| {
        let (name, meaning, cure) = problem.text();
        json!({ "finding": name, "meaning": meaning, "cure": cure, "znodes": found.count, "examples": found.examples })
    });
    let all = json!({ "znodes": totals.znodes, "forbidden": forbidden, "findings": findings.collect::<Vec<_>>(),
        "identities": totals.identities, "otherIdentities": totals.other_identities, "planned": planned });
    writeln!(std::io::stdout(), "{all}")
}

fn print_text(args: &AuditArgs, totals: &Totals, forbidden: u64, planned: u64) -> std::io::Result<()> {
    let mut out = std::io::stdout().lock();
    writeln!(out, "{} znodes below {}", totals.znodes, args.path.escape_debug())?;
    if forbidden > 0 {
        writeln!(out, "{forbidden} could not be looked at: log in as super to see all")?;
    }
    for (problem, found) in &totals.problems {
        let (name, meaning, cure) = problem.text();
        writeln!(out, "{name}: {} znodes; {meaning}. Cure: {cure}", found.count)?;
        found.examples.iter().try_for_each(|example| writeln!(out, "    {example}"))?;
    }
    writeln!(out, "identities by the number of their entries:")?;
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
        writeln!(out, "{plan}: {planned} lines; look at it, then oxkeeper acl apply {plan} --dry-run")?;
    }
    Ok(())
}
