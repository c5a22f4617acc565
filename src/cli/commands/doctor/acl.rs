//! `oxkeeper doctor acl <path> --as <principal>`, which explains what a znode's ACL allows a principal to do.
//!
//! It makes the same decisions as `oxkeeper acl can`, but presents them as a doctor report with a remedy for
//! each common cause of a denial.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use clap::Args;

use super::DoctorUsageError;
use super::codes::Doc;
use super::context::DoctorContext;
use super::link::{self, DoctorSession};
use super::report::{DoctorReport, Finding};
use crate::acl::text::{PERMISSIONS, display_acl, letters, set_acl_argument};
use crate::auth::reason::Reason;
use crate::commands::acl::access::{Access, AclSubject, SubjectError};
use crate::commands::acl::can::parse_permission;
use crate::commands::acl::plan::grants_admin;
use crate::common::output::counted;
use crate::ensemble::connection::ConnectionArgs;
use crate::types::text::shell_word;
use crate::types::{Acl, Id, perms};

/// Maximum number of distinct ACL ids to list.
const MAX_LISTED_IDS: usize = 40;

/// Explain what a znode's ACL allows a principal to do, like oxkeeper acl can
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper doctor acl /hbase --as sasl:hbase")]
pub(crate) struct AclArgs {
    /// Path of the znode
    pub path: String,
    /// Identity to check: a Kerberos principal, which is mapped by the name rules, or scheme:id
    #[arg(long = "as", value_name = "PRINCIPAL")]
    pub who: String,
    /// Permissions that the identity needs, as letters from cdrwa or as one name, such as write
    #[arg(long, default_value = "cdrwa")]
    pub need: String,
    /// The server to connect to, and the credentials for reading the ACLs.
    #[command(flatten)]
    pub link: ConnectionArgs,
}

/// Checks the ACL and adds the results to `report`.
///
/// # Errors
///
/// Fails if `--need` or the name mapping rules are invalid.
pub(crate) fn run(
    args: &AclArgs,
    properties: &[String],
    here: &DoctorContext,
    report: &mut DoctorReport,
) -> Result<(), DoctorUsageError> {
    let need = parse_permission(&args.need.replace(',', "")).map_err(|e| DoctorUsageError(e.to_string()))?;
    check_acl_bypasses(here, report);
    let Some(held) = resolve_identity(&args.who, here, report)? else { return Ok(()) };
    let Some(link) = link::open(&args.link, properties, here, report) else { return Ok(()) };
    let list = match link.acl(&args.path) {
        Ok(list) => list,
        Err(error) => {
            link::report_unreadable_acl(&args.path, &error, report);
            return Ok(());
        }
    };
    // Evaluate the ACL as if it were enforced. `skipACL` is reported separately, and must not hide what the
    // ACL would deny.
    let access = Access::new(held, &here.server).enforced();
    let diagnosis = Diagnosis { path: &args.path, access: &access, list: &list };
    let lacks = diagnosis.report_permissions(need, report);
    diagnosis.report_causes(lacks, report);
    list_ids(&access, &link, report);
    Ok(())
}

/// Warns about settings that bypass ACL checks.
fn check_acl_bypasses(here: &DoctorContext, report: &mut DoctorReport) {
    let auth = &here.server.settings.auth;
    let set = [
        (auth.skip_acl, "skipACL=yes is set, so ACLs are not checked"),
        (auth.super_digest.is_some(), "DigestAuthenticationProvider.superDigest is set"),
    ];
    for (_, what) in set.iter().filter(|(set, _)| *set) {
        report.add_finding(Finding::warning(Doc::SuperSet, *what));
    }
}

/// Resolves the value of `--as` to an ACL id. Returns `None`, and adds a finding, if the server would refuse
/// the principal.
fn resolve_identity(
    who: &str,
    here: &DoctorContext,
    report: &mut DoctorReport,
) -> Result<Option<Id>, DoctorUsageError> {
    match AclSubject::parse(who, &here.server) {
        Ok(AclSubject { id, principal }) => {
            if let Some(principal) = principal {
                report.add_fact(principal, id.to_string());
            }
            Ok(Some(id))
        }
        Err(SubjectError::Rules(what)) => Err(DoctorUsageError(what)),
        Err(SubjectError::Unmapped { principal, refusal }) => {
            let what = format!("{principal}: {}", refusal.detail);
            report.add_finding(
                Finding::error(refusal.reason, what).with_remedy(format!("oxkeeper doctor map {principal}")),
            );
            Ok(None)
        }
    }
}

/// Explains one identity's access to one znode.
struct Diagnosis<'a> {
    path: &'a str,
    access: &'a Access,
    list: &'a [Acl],
}

impl Diagnosis<'_> {
    /// Reports whether each permission is granted. Returns the permission bits that are needed but denied.
    fn report_permissions(&self, need: i32, report: &mut DoctorReport) -> i32 {
        for entry in self.list.chunks(1) {
            report.add_fact(format!("ACL of {}", self.path), display_acl(entry));
        }
        let mut lacks = 0;
        for permission in &PERMISSIONS {
            let verdict = self.access.explain(self.list, permission.bit);
            if !verdict.is_granted() && need & permission.bit != 0 {
                lacks |= permission.bit;
            }
            let name = format!("{} {}", permission.letter, permission.allows);
            report.add_fact(name, format!("{}, {verdict}", verdict.answer()));
        }
        lacks
    }

    /// Reports why the permissions in `lacks` are denied. The cause is one of: a YARN ResourceManager has
    /// fenced the znode, the ACL lists the user under another form of the name, or the ACL does not grant
    /// them to the user at all.
    ///
    /// Also reports an ACL that no client can change, because it grants ADMIN to no one.
    fn report_causes(&self, lacks: i32, report: &mut DoctorReport) {
        if !self.list.is_empty() && !grants_admin(self.list) {
            let what = format!("{}: no ACL entry grants the ADMIN permission (a)", self.path);
            report.add_finding(Finding::error(Doc::NoAdmin, what).with_remedy(
                "if rescue.socket is configured, run as root on the server's host: oxkeeper rescue \
                 --session <0x...> --minutes 5, then run setAcl in that session; otherwise restart the \
                 server once with skipACL=yes and run setAcl",
            ));
        }
        if lacks == 0 {
            return;
        }
        let what = format!("{}: {} lacks the permissions {}", self.path, self.access.id(), letters(lacks));
        // The active ResourceManager fences its state store by granting exactly CREATE and DELETE to a digest
        // id of its own.
        let fence = perms::CREATE | perms::DELETE;
        if lacks & fence != 0 && self.list.iter().any(|e| e.id.scheme == "digest" && e.perms == fence) {
            let what = format!("{what}; only the digest id of the active ResourceManager has c and d");
            return report.add_finding(Finding::error(Doc::Fencing, what).with_remedy(format!(
                "start the ResourceManager that owns this state store; if it no longer exists, run as \
                 its user, who needs the ADMIN permission: {} (never run deleteall without saving the \
                 data first: oxkeeper dump)",
                self.grant_command(&[])
            )));
        }
        let grant = self.grant_command(self.list);
        report.add_finding(
            match self.list.iter().find(|e| e.id.scheme == "sasl" && self.access.is_other_form(&e.id)) {
                Some(entry) => {
                    let what = format!("{what}; the ACL has {}", display_acl(std::slice::from_ref(entry)));
                    Finding::error(Doc::IdShape, what)
                        .with_remedy(format!("{grant}; or set in zoo.cfg: {}", self.settings_for(entry)))
                }
                None => Finding::error(Reason::AclDenied, what)
                    .with_remedy(format!("as a user with the ADMIN permission, run: {grant}")),
            },
        );
    }

    /// Returns the `zoo.cfg` settings that would make the identity match `entry`.
    fn settings_for(&self, entry: &Acl) -> String {
        let mut keys = Vec::new();
        for (c, key) in
            [('/', "kerberos.removeHostFromPrincipal"), ('@', "kerberos.removeRealmFromPrincipal")]
        {
            match (self.access.id().id.contains(c), entry.id.id.contains(c)) {
                (true, false) => keys.push(format!("{key}=true")),
                (false, true) => keys.push(format!("{key}=false")),
                _ => {}
            }
        }
        if keys.is_empty() {
            keys.push("acl.compare.shortName=true (host parts differ)".to_owned());
        }
        keys.join(" and ")
    }

    /// Returns a command that grants the identity all permissions and retains the entries in `kept`.
    fn grant_command(&self, kept: &[Acl]) -> String {
        let id = self.access.id();
        let mut list: Vec<Acl> = kept.iter().filter(|entry| entry.id != *id).cloned().collect();
        list.push(Acl { perms: perms::ALL, id: id.clone() });
        // Some ACLs cannot be written as a `setAcl` argument, such as those with a digest id or an id that
        // contains a comma.
        match set_acl_argument(&list) {
            Some(argument) => format!("setAcl {} {}", shell_word(self.path), shell_word(&argument)),
            None => {
                format!(
                    "grant {id} the permissions cdrwa on {} by writing a plan for oxkeeper acl apply",
                    self.path
                )
            }
        }
    }
}

/// Lists the most frequent ACL ids in the upper levels of the tree, and whether each one matches the
/// identity.
fn list_ids(access: &Access, link: &DoctorSession, report: &mut DoctorReport) {
    let mut seen: BTreeMap<Id, usize> = BTreeMap::new();
    let whole = link.walk("/", |_, list| {
        for entry in list {
            *seen.entry(entry.id.clone()).or_default() += 1;
        }
    });
    let mut ids: Vec<(Id, usize)> = seen.into_iter().collect();
    ids.sort_by_key(|(_, znodes)| Reverse(*znodes));
    for (id, znodes) in ids.into_iter().take(MAX_LISTED_IDS) {
        let matches = if access.matches(&id) { "matches" } else { "does not match" };
        report.add_fact(
            format!("id {}", id.to_string().escape_debug()),
            format!("{}, {matches}", counted(znodes, "znode")),
        );
    }
    if !whole {
        report.add_fact(
            "ids",
            "counted for the upper levels only, because the tree is too large to scan completely",
        );
    }
}
