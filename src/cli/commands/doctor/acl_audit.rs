//! `oxkeeper doctor acl-audit [prefix]`, which finds *open* znodes: those that any client may modify.
//!
//! It runs the same survey as `oxkeeper acl audit`, but presents the result as a doctor report with commands
//! that restrict the open znodes. The commands are only printed, never run.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use clap::Args;

use super::DoctorUsageError;
use super::codes::Doc;
use super::context::DoctorContext;
use super::link;
use super::report::{DoctorReport, Finding};
use crate::acl::text::set_acl_argument;
use crate::commands::acl::survey::{AclSurvey, is_open, parse_owner, restricted_acl};
use crate::common::limits::AUDIT_IDENTITIES;
use crate::common::output::counted;
use crate::ensemble::connection::ConnectionArgs;
use crate::ensemble::tree_args::visit_live_tree;
use crate::types::text::is_control;
use crate::types::text::shell_word;
use crate::types::{Acl, Id, perms};

/// Maximum number of znodes for which commands are printed.
const MAX_BATCH_ZNODES: usize = 1000;
/// Maximum number of top-level znodes for which the count of open znodes is listed.
const MAX_LISTED_PREFIXES: usize = 10;

/// Find znodes that any client may modify, like oxkeeper acl audit
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper doctor acl-audit")]
pub(crate) struct AclAuditArgs {
    /// Root of the subtree to audit
    #[arg(default_value = "/")]
    pub prefix: String,
    /// New owner for those znodes, as scheme:id [default: the most common owner in the subtree]
    #[arg(long)]
    pub owner: Option<String>,
    /// The server to connect to, and the credentials for reading the ACLs.
    #[command(flatten)]
    pub link: ConnectionArgs,
}

/// Audits the ACLs on a running server and adds the results to `report`.
///
/// # Errors
///
/// Fails if `--owner` is not a valid identity.
pub(crate) fn run(
    args: &AclAuditArgs,
    properties: &[String],
    here: &DoctorContext,
    report: &mut DoctorReport,
) -> Result<(), DoctorUsageError> {
    let owner =
        args.owner.as_deref().map(parse_owner).transpose().map_err(|e| DoctorUsageError(e.to_string()))?;
    let Some(link) = link::open(&args.link, properties, here, report) else { return Ok(()) };
    if let Err(error) = link.acl(&args.prefix) {
        link::report_unreadable_acl(&args.prefix, &error, report);
        return Ok(());
    }
    let mut survey = AclSurvey::new(None);
    let mut open = OpenZnodes::default();
    let walked = visit_live_tree(link.session(), &args.prefix, &mut |seen| {
        survey.add(seen.path, seen.acl);
        open.add(seen.path, seen.acl);
        Ok(())
    });
    match walked {
        Ok(0) => {}
        Ok(forbidden) => report.add_incomplete(
            "could not be read",
            format!(
                "{}; authenticate as the super user to audit the whole tree",
                counted(forbidden, "znode")
            ),
        ),
        Err(fault) => {
            report.add_finding(Finding::error(Doc::ServerUnreachable, format!("{}: {fault}", link.server)))
        }
    }
    let totals = survey.finish();
    report.add_fact("znodes", totals.znodes.to_string());
    report.add_fact(
        "anybody may change",
        format!("{} ({}%)", open.count, 100 * open.count / totals.znodes.max(1)),
    );
    for (problem, found) in &totals.problems {
        let (name, meaning, _) = problem.text();
        report.add_fact(name, format!("{}; {meaning}", counted(found.count, "znode")));
    }
    if open.count > 0 {
        let owner = owner.unwrap_or_else(|| open.usual_owner());
        open.describe(totals.znodes, &owner, report);
        open.paste_batch(&args.prefix, &link.server, &owner, report);
    }
    Ok(())
}

/// The znodes that any client may modify, and the owners found in the audited subtree.
#[derive(Default)]
struct OpenZnodes {
    count: u64,
    /// The first `MAX_BATCH_ZNODES` open znodes, with their ACLs.
    first: Vec<(String, Vec<Acl>)>,
    /// The number of open znodes under each top-level znode.
    by_prefix: BTreeMap<String, u64>,
    /// The number of ACL entries that grant each id all permissions.
    owners: BTreeMap<Id, u64>,
}

impl OpenZnodes {
    fn add(&mut self, path: &str, acl: &[Acl]) {
        // Never suggest an `ip` id as the owner, because its address range may be wide enough to leave the
        // tree open.
        for entry in acl.iter().filter(|entry| entry.perms == perms::ALL && entry.id.scheme != "ip") {
            let alone = std::slice::from_ref(entry);
            if !is_open(alone) && set_acl_argument(alone).is_some() {
                count_bounded(&mut self.owners, entry.id.clone());
            }
        }
        if is_open(acl) {
            self.count += 1;
            count_bounded(&mut self.by_prefix, format!("/{}", path.split('/').nth(1).unwrap_or_default()));
            if self.first.len() < MAX_BATCH_ZNODES {
                self.first.push((path.to_owned(), acl.to_vec()));
            }
        }
    }

    /// Returns the most common owner, or a placeholder if none was found.
    fn usual_owner(&self) -> Id {
        let usual = self.owners.iter().max_by_key(|(_, count)| **count);
        usual.map_or_else(|| Id::new("sasl", "<owner>"), |(owner, _)| owner.clone())
    }

    fn describe(&self, znodes: u64, owner: &Id, report: &mut DoctorReport) {
        let mut worst: Vec<(&String, &u64)> = self.by_prefix.iter().collect();
        worst.sort_by_key(|(_, count)| Reverse(**count));
        for (prefix, count) in worst.iter().take(MAX_LISTED_PREFIXES) {
            // Every other znode is counted under its top-level znode, so `/` stands for the root alone.
            let name = if *prefix == "/" { "/ itself".to_owned() } else { format!("below {prefix}") };
            report.add_fact(name, format!("{} that anybody may change", counted(count, "znode")));
        }
        let examples: Vec<&str> = self.first.iter().take(3).map(|(path, _)| path.as_str()).collect();
        let what = format!("{} of {}, such as {}", self.count, counted(znodes, "znode"), examples.join(" "));
        let remedy = format!(
            "review the current ACLs with the dry run below, check that {owner} is the right owner \
             (change it with --owner), then run the setAcl commands"
        );
        report.add_finding(Finding::error(Doc::WorldWritable, what).with_remedy(remedy));
    }

    /// Adds the commands that show and then restrict the ACLs of the open znodes.
    fn paste_batch(&self, prefix: &str, server: &str, owner: &Id, report: &mut DoctorReport) {
        let server = shell_word(server);
        let batch: Vec<(String, String)> = self
            .first
            .iter()
            // The report replaces control characters, so the printed command would refer to a different
            // znode.
            .filter(|(path, _)| !path.contains(is_control))
            .filter_map(|(path, acl)| {
                Some((shell_word(path), shell_word(&set_acl_argument(&restricted_acl(acl, owner))?)))
            })
            .collect();
        report.add_snippet(
            "# run these commands with the same connection options (TLS, authentication) as this one",
        );
        report.add_snippet("# dry run: show the current ACLs");
        for (path, _) in &batch {
            report.add_snippet(format!("oxkeeper shell -server {server} getAcl {path}"));
        }
        report.add_snippet("# restrict the ACLs; existing read access is kept");
        for (path, acl) in &batch {
            report.add_snippet(format!("oxkeeper shell -server {server} setAcl {path} {acl}"));
        }
        let left = self.count - batch.len() as u64;
        if left > 0 {
            let hash = if owner.scheme == "digest" { ":<hash>" } else { "" };
            let owner = shell_word(&format!("{owner}{hash}"));
            let prefix = shell_word(prefix);
            report.add_snippet(format!(
                "# a plan is needed for {}, because of the limit of {MAX_BATCH_ZNODES}, a digest id, an id with \
                 a comma, or a control character", counted(left, "more znode")
            ));
            report.add_snippet(format!(
                "oxkeeper acl audit {prefix} --server {server} --owner {owner} --plan close.jsonl"
            ));
            report.add_snippet(format!("oxkeeper acl apply close.jsonl --server {server} --undo undo.jsonl"));
        }
    }
}

/// Increments the count for `key`. A new key is ignored once the map is full, which bounds memory use.
fn count_bounded<K: Ord>(counts: &mut BTreeMap<K, u64>, key: K) {
    if counts.len() < AUDIT_IDENTITIES || counts.contains_key(&key) {
        *counts.entry(key).or_default() += 1;
    }
}
