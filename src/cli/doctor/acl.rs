//! `oxkeeper doctor acl <path> --as <principal>`: `oxkeeper acl can` in the form of a doctor's report, with a remedy
//! for each common cause of a denial.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use clap::Args;

use super::Usage;
use super::codes::Doc;
use super::context::DoctorContext;
use super::link::{self, Link};
use super::report::{Finding, Report};
use crate::auth::reason::Reason;
use crate::cli::acl::access::{Access, Subject, SubjectError};
use crate::cli::acl::plan::somebody_rules;
use crate::cli::acl::text::{PERMISSIONS, letters, quoted, set_acl_argument, shown};
use crate::cli::connection::ConnectionArgs;
use crate::types::{Acl, Id, perms};

/// Ids of the tree that are listed.
const LISTED: usize = 40;

/// Explain the ACL of a znode for a principal, like oxkeeper acl can
#[derive(Debug, Clone, Args)]
#[command(after_help = "Examples:
  oxkeeper doctor acl /hbase --as sasl:hbase --config /etc/oxkeeper/zoo.cfg")]
pub struct AclArgs {
    /// The znode
    pub path: String,
    /// Who: a principal, which the rules map, or scheme:id
    #[arg(long = "as", value_name = "PRINCIPAL")]
    pub who: String,
    /// Permissions that are needed
    #[arg(long, default_value = "cdrwa")]
    pub need: String,
    /// Where the server is, and as whom to look.
    #[command(flatten)]
    pub link: ConnectionArgs,
}

/// Looks.
///
/// # Errors
///
/// The name rules cannot be read.
pub fn run(
    args: &AclArgs,
    properties: &[String],
    here: &DoctorContext,
    report: &mut Report,
) -> Result<(), Usage> {
    ways_around(here, report);
    let Some(held) = identity(&args.who, here, report)? else { return Ok(()) };
    let Some(link) = link::open(&args.link, properties, here, report) else { return Ok(()) };
    let list = match link.acl(&args.path) {
        Ok(list) => list,
        Err(error) => {
            link::unreadable(&args.path, &error, report);
            return Ok(());
        }
    };
    // `skipACL` has a finding of its own, and must not hide what the ACL would deny.
    let access = Access::new(held, here).enforced();
    let diagnosis = Diagnosis { path: &args.path, access: &access, list: &list };
    let lacks = diagnosis.bits(&args.need, report);
    diagnosis.reasons(lacks, report);
    list_ids(&access, &link, report);
    Ok(())
}

/// Switches that leave ACLs unchecked.
fn ways_around(here: &DoctorContext, report: &mut Report) {
    let auth = &here.settings.auth;
    let set = [
        (auth.skip_acl, "skipACL=yes: no ACL is checked"),
        (auth.super_digest.is_some(), "DigestAuthenticationProvider.superDigest is set"),
    ];
    for (_, what) in set.iter().filter(|(set, _)| *set) {
        report.find(Finding::warning(Doc::SuperSet, *what));
    }
}

/// The identity that is meant.
fn identity(who: &str, here: &DoctorContext, report: &mut Report) -> Result<Option<Id>, Usage> {
    match Subject::parse(who, here) {
        Ok(Subject { id, principal }) => {
            if let Some(principal) = principal {
                report.fact(principal, id.to_string());
            }
            Ok(Some(id))
        }
        Err(SubjectError::Rules(what)) => Err(Usage(what)),
        Err(SubjectError::Unmapped { principal, refusal }) => {
            let what = format!("{principal}: {}", refusal.detail);
            report
                .find(Finding::error(refusal.reason, what).cure(format!("oxkeeper doctor map {principal}")));
            Ok(None)
        }
    }
}

struct Diagnosis<'a> {
    path: &'a str,
    access: &'a Access,
    list: &'a [Acl],
}

impl Diagnosis<'_> {
    /// Reports the verdict on each permission. Returns the bits that are needed and denied.
    fn bits(&self, need: &str, report: &mut Report) -> i32 {
        for entry in self.list.chunks(1) {
            report.fact(format!("ACL of {}", self.path), shown(entry));
        }
        let mut lacks = 0;
        for permission in &PERMISSIONS {
            let verdict = self.access.explain(self.list, permission.bit);
            if !verdict.is_granted() && need.contains(permission.letter) {
                lacks |= permission.bit;
            }
            let name = format!("{} {}", permission.letter, permission.allows);
            report.fact(name, format!("{}, {verdict}", verdict.answer()));
        }
        lacks
    }

    /// Why bits are lacking: the user under another form of its name, a fence, or simply not in the list.
    fn reasons(&self, lacks: i32, report: &mut Report) {
        if !self.list.is_empty() && !somebody_rules(self.list) {
            let what = format!("{}: no entry has a", self.path);
            report.find(Finding::error(Doc::NoAdmin, what).cure(
                "on the server's host as root, with rescue.socket configured: oxkeeper rescue --session <0x...> \
                 --minutes 5, then in that session setAcl; without it: restart once with skipACL=yes",
            ));
        }
        if lacks == 0 {
            return;
        }
        let what = format!("{}: {} lacks {}", self.path, self.access.id(), letters(lacks));
        let fence = perms::CREATE | perms::DELETE;
        if lacks & fence != 0 && self.list.iter().any(|e| e.id.scheme == "digest" && e.perms == fence) {
            let what = format!("{what}; c and d belong to the digest of the active ResourceManager alone");
            return report.find(Finding::error(Doc::Fencing, what).cure(format!(
                "start the ResourceManager whose store this is; if it is gone for good, as its user with ADMIN: {} \
                 (never deleteall without a dump: oxkeeper dump)",
                self.grant(&[])
            )));
        }
        let grant = self.grant(self.list);
        report.find(
            match self.list.iter().find(|e| e.id.scheme == "sasl" && self.access.is_other_form(&e.id)) {
                Some(entry) => {
                    let what = format!("{what}; the ACL has {}", shown(std::slice::from_ref(entry)));
                    Finding::error(Doc::IdShape, what)
                        .cure(format!("{grant}; or in zoo.cfg: {}", self.settings_for(entry)))
                }
                None => {
                    Finding::error(Reason::AclDenied, what).cure(format!("as somebody with ADMIN: {grant}"))
                }
            },
        );
    }

    /// The settings that make the identity match `entry`.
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

    /// How to give the identity every permission, next to the entries of `kept`.
    fn grant(&self, kept: &[Acl]) -> String {
        let id = self.access.id();
        let mut list: Vec<Acl> = kept.iter().filter(|entry| entry.id != *id).cloned().collect();
        list.push(Acl { perms: perms::ALL, id: id.clone() });
        match set_acl_argument(&list) {
            Some(argument) => format!("setAcl {} {}", quoted(self.path), quoted(&argument)),
            None => {
                format!("give {id} the permissions cdrwa on {} with a plan for oxkeeper acl apply", self.path)
            }
        }
    }
}

/// Lists the most frequent ids at the top of the tree, and whether each matches the identity.
fn list_ids(access: &Access, link: &Link, report: &mut Report) {
    let mut seen: BTreeMap<Id, usize> = BTreeMap::new();
    let whole = link.walk("/", |_, list| {
        for entry in list {
            *seen.entry(entry.id.clone()).or_default() += 1;
        }
    });
    let mut ids: Vec<(Id, usize)> = seen.into_iter().collect();
    ids.sort_by_key(|(_, znodes)| Reverse(*znodes));
    for (id, znodes) in ids.into_iter().take(LISTED) {
        let matches = if access.matches(&id) { "matches" } else { "does not match" };
        report.fact(format!("id {}", id.to_string().escape_debug()), format!("{znodes} znodes, {matches}"));
    }
    if !whole {
        report.fact("ids", "of the first znodes alone, the tree is larger");
    }
}
