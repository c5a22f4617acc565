//! Finds problems in the ACLs of a tree, and computes restricted replacements for ACLs that are too open.
//!
//! Memory use does not grow with the tree: a survey keeps only counts, a few examples and a limited number of
//! identities.

use std::collections::{BTreeMap, BTreeSet};

use super::plan::grants_admin;
use super::principals::{KnownPrincipals, Listing};
use crate::acl::text::display_acl;
use crate::auth::Providers;
use crate::common::error::sanitize;
use crate::common::limits::AUDIT_IDENTITIES;
use crate::config::settings::DigestAlgorithm;
use crate::tree::CONFIG_PATH;
use crate::types::{Acl, Id, perms};

/// Number of example paths that an ACL audit prints for each finding. The plan that the audit produces
/// contains all paths.
const AUDIT_EXAMPLES: usize = 10;

/// The permissions that allow changes. They should only be granted to specific identities.
const MODIFY_PERMS: i32 = perms::WRITE | perms::CREATE | perms::DELETE | perms::ADMIN;

/// A kind of problem that an ACL can have.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum AclProblem {
    Empty,
    WorldWritable,
    NoAdmin,
    EveryAddress,
    UnknownScheme,
    BadId,
    Orphan,
    UncheckedId,
    NoPermission,
    DuplicateIdentity,
}

impl AclProblem {
    /// Returns the problem's name, description and remedy.
    pub(crate) fn text(self) -> (&'static str, &'static str, &'static str) {
        match self {
            AclProblem::Empty => {
                ("empty", "the ACL is empty, so every client has all permissions", "set an ACL")
            }
            AclProblem::WorldWritable => (
                "world-writable",
                "any client can set the data, create or delete children, or set the ACL",
                "run oxkeeper acl audit --plan <file> --owner <scheme:id>, then oxkeeper acl apply <file>",
            ),
            AclProblem::NoAdmin => (
                "no-admin",
                "no entry grants ADMIN, so only the super user can change the ACL",
                "run setAcl as the super user, or in a session that oxkeeper rescue has given super \
                 user rights",
            ),
            AclProblem::EveryAddress => (
                "every-address",
                "an ip entry matches every address, so any client can make changes",
                "restrict the entry to a smaller network",
            ),
            AclProblem::UnknownScheme => (
                "unknown-scheme",
                "an entry uses a scheme that is not built into the server, so it grants nothing",
                "remove the entry, or register its provider",
            ),
            AclProblem::BadId => (
                "bad-id",
                "the id of an entry is not valid for its scheme, so the entry grants nothing",
                "correct the entry",
            ),
            AclProblem::Orphan => (
                "orphan",
                "an entry is for a principal that is not listed in the --principals file",
                "remove or rename the entry",
            ),
            AclProblem::UncheckedId => (
                "unchecked-id",
                "an entry is for an id that is not in the --principals file, but the server may map a listed principal to it",
                "pass the server's zoo.cfg with --rules",
            ),
            AclProblem::NoPermission => {
                ("no-permission", "an entry grants no permissions", "remove the entry")
            }
            AclProblem::DuplicateIdentity => {
                ("twice", "the same identity appears in several entries", "merge the entries")
            }
        }
    }
}

/// The znodes that have one kind of [`AclProblem`].
#[derive(Default)]
pub(crate) struct Occurrences {
    pub count: u64,
    /// The first few paths, each followed by its ACL.
    pub examples: Vec<String>,
}

/// The results of a survey.
#[derive(Default)]
pub(crate) struct SurveyTotals {
    pub znodes: u64,
    /// The number of znodes with an open ACL that a policy protects.
    pub protected: u64,
    pub problems: BTreeMap<AclProblem, Occurrences>,
    /// The number of ACL entries for each identity.
    pub identities: BTreeMap<String, u64>,
    /// The number of ACL entries for identities that were not tracked because [`AUDIT_IDENTITIES`] was
    /// reached.
    pub other_identities: u64,
}

/// Collects the problems and identities in the ACLs that are added to it.
pub(crate) struct AclSurvey {
    known: Option<KnownPrincipals>,
    totals: SurveyTotals,
}

impl AclSurvey {
    /// Creates an empty survey. If `known` principals are given, entries for any other principal are reported
    /// as orphans.
    pub(crate) fn new(known: Option<KnownPrincipals>) -> AclSurvey {
        AclSurvey { known, totals: SurveyTotals::default() }
    }

    pub(crate) fn add(&mut self, path: &str, acl: &[Acl]) {
        self.record(path, acl, self.find_problems(acl));
    }

    /// Adds a znode whose open ACL is not a problem, because a policy protects the znode.
    pub(super) fn add_protected(&mut self, path: &str, acl: &[Acl]) {
        self.totals.protected += 1;
        let open = BTreeSet::from([AclProblem::Empty, AclProblem::WorldWritable, AclProblem::EveryAddress]);
        self.record(path, acl, &self.find_problems(acl) - &open);
    }

    fn record(&mut self, path: &str, acl: &[Acl], mut problems: BTreeSet<AclProblem>) {
        self.totals.znodes += 1;
        if path == CONFIG_PATH {
            // The server creates this znode with a read-only ACL on purpose, because only `reconfig` changes
            // it.
            problems.remove(&AclProblem::NoAdmin);
        }
        for problem in problems {
            let occurrences = self.totals.problems.entry(problem).or_default();
            occurrences.count += 1;
            if occurrences.examples.len() < AUDIT_EXAMPLES {
                occurrences.examples.push(format!("{}  {}", path.escape_debug(), display_acl(acl)));
            }
        }
        for entry in acl {
            self.count_identity(&entry.id);
        }
    }

    pub(crate) fn finish(self) -> SurveyTotals {
        self.totals
    }

    fn count_identity(&mut self, id: &Id) {
        let name = format!("{}:{}", sanitize(&id.scheme), sanitize(id.name()));
        let identities = &mut self.totals.identities;
        if identities.len() < AUDIT_IDENTITIES || identities.contains_key(&name) {
            *identities.entry(name).or_default() += 1;
        } else {
            self.totals.other_identities += 1;
        }
    }

    fn find_problems(&self, acl: &[Acl]) -> BTreeSet<AclProblem> {
        let mut problems = BTreeSet::new();
        if acl.is_empty() {
            problems.insert(AclProblem::Empty);
            return problems;
        }
        if !grants_admin(acl) {
            problems.insert(AclProblem::NoAdmin);
        }
        let mut seen = BTreeSet::new();
        for entry in acl {
            let Id { scheme, id } = &entry.id;
            if !seen.insert(&entry.id) {
                problems.insert(AclProblem::DuplicateIdentity);
            }
            if entry.perms & perms::ALL == 0 {
                problems.insert(AclProblem::NoPermission);
            }
            problems.extend(self.find_id_problem(scheme, id, lets_anyone_modify(entry)));
        }
        problems
    }

    /// Returns the problem with the id of an entry, if there is one. `is_open` is whether the entry lets any
    /// client make changes.
    fn find_id_problem(&self, scheme: &str, id: &str, is_open: bool) -> Option<AclProblem> {
        match scheme {
            "world" if id != "anyone" => Some(AclProblem::BadId),
            "world" => is_open.then_some(AclProblem::WorldWritable),
            "ip" if is_open => Some(AclProblem::EveryAddress),
            "digest" | "ip" | "sasl" | "x509" if !every_scheme().valid(scheme, id) => Some(AclProblem::BadId),
            "sasl" | "x509" | "digest" => match self.known.as_ref()?.look_up(scheme, id) {
                Listing::Listed => None,
                Listing::Absent => Some(AclProblem::Orphan),
                Listing::Unknown => Some(AclProblem::UncheckedId),
            },
            "ip" | "super" => None,
            _ => Some(AclProblem::UnknownScheme),
        }
    }
}

/// Returns providers with all built-in schemes enabled.
fn every_scheme() -> Providers {
    Providers { digest: Some(DigestAlgorithm::Sha1), sasl: true, x509: true, ..Providers::default() }
}

fn lets_anyone_modify(entry: &Acl) -> bool {
    let Id { scheme, id } = &entry.id;
    // The server parses the prefix length as a number, so `/00` and `/+0` also match every address.
    let has_empty_mask = || id.split_once('/').is_some_and(|(_, bits)| bits.parse() == Ok(0_i64));
    let is_anybody = scheme == "world" || (scheme == "ip" && has_empty_mask());
    is_anybody && entry.perms & MODIFY_PERMS != 0
}

/// Returns whether this ACL lets any client change the znode.
pub(crate) fn is_open(acl: &[Acl]) -> bool {
    open_permissions(acl) != 0
}

/// Returns the permissions to make changes that this ACL gives to any client.
pub(super) fn open_permissions(acl: &[Acl]) -> i32 {
    let granted =
        acl.iter().filter(|entry| lets_anyone_modify(entry)).fold(0, |all, entry| all | entry.perms);
    if acl.is_empty() { MODIFY_PERMS } else { granted & MODIFY_PERMS }
}

/// Returns the replacement for an ACL that lets any client change the znode.
///
/// `owner` gets all permissions. Entries that apply to every client keep only their read permission, and all
/// other entries are unchanged.
pub(crate) fn restricted_acl(acl: &[Acl], owner: &Id) -> Vec<Acl> {
    let mut list = vec![Acl { perms: perms::ALL, id: owner.clone() }];
    for entry in acl.iter().filter(|entry| entry.id.scheme != "world" && entry.id != *owner) {
        if !lets_anyone_modify(entry) {
            list.push(entry.clone());
        } else if entry.perms & perms::READ != 0 {
            list.push(Acl { perms: perms::READ, id: entry.id.clone() });
        }
    }
    if acl.is_empty() || acl.iter().any(|entry| entry.id.scheme == "world" && entry.perms & perms::READ != 0)
    {
        list.push(Acl::read_only());
    }
    list
}

/// The argument of `--owner` is not a specific identity in the form `scheme:id`.
#[derive(Debug, thiserror::Error)]
#[error("--owner {0}: expected a specific identity in the form scheme:id, such as sasl:hbase")]
pub(crate) struct BadOwner(String);

/// Parses the argument of `--owner`.
pub(crate) fn parse_owner(text: &str) -> Result<Id, BadOwner> {
    match text.split_once(':') {
        Some((scheme, id)) if !id.is_empty() && scheme != "world" => Ok(Id::new(scheme, id)),
        _ => Err(BadOwner(sanitize(text))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn acl(scheme: &str, id: &str, perms: i32) -> Acl {
        Acl { perms, id: Id::new(scheme, id) }
    }

    #[test]
    fn each_problem_is_detected_and_a_good_acl_has_none() {
        let known = KnownPrincipals::of(&["hbase", "kafka/h@R"]);
        let survey = AclSurvey::new(Some(known));
        let of = |list: &[Acl]| survey.find_problems(list).into_iter().collect::<Vec<_>>();
        assert_eq!(of(&[acl("sasl", "hbase/h@R", 31), Acl::read_only()]), []);
        assert_eq!(of(&[]), [AclProblem::Empty]);
        assert_eq!(of(&[Acl::open()]), [AclProblem::WorldWritable]);
        assert_eq!(of(&[acl("sasl", "kafka/h@R", 15)]), [AclProblem::NoAdmin]);
        assert_eq!(of(&[acl("sasl", "gone", 31)]), [AclProblem::Orphan]);
        assert_eq!(of(&[acl("ip", "0.0.0.0/0", 31)]), [AclProblem::EveryAddress]);
        assert_eq!(of(&[acl("krb", "x", 31)]), [AclProblem::UnknownScheme]);
        assert_eq!(of(&[acl("digest", "nocolon", 31)]), [AclProblem::BadId]);
        assert_eq!(of(&[acl("sasl", "hbase", 31), acl("ip", "1.2.3.4", 0)]), [AclProblem::NoPermission]);
        assert_eq!(of(&[acl("sasl", "hbase", 31), acl("sasl", "hbase", 1)]), [AclProblem::DuplicateIdentity]);
    }

    #[test]
    fn a_restricted_acl_keeps_its_readers_and_gets_an_owner() {
        let owner = Id::new("sasl", "hbase");
        let was = [Acl::open(), acl("sasl", "hbase", 1), acl("digest", "a:b", 1)];
        assert_eq!(
            restricted_acl(&was, &owner),
            [acl("sasl", "hbase", 31), acl("digest", "a:b", 1), Acl::read_only()]
        );
        assert_eq!(
            restricted_acl(&[acl("world", "anyone", perms::WRITE)], &owner),
            [acl("sasl", "hbase", 31)]
        );
        assert_eq!(
            restricted_acl(&[acl("ip", "0.0.0.0/0", 31), acl("ip", "10.0.0.0/8", 31)], &owner),
            [acl("sasl", "hbase", 31), acl("ip", "0.0.0.0/0", 1), acl("ip", "10.0.0.0/8", 31)]
        );
    }

    #[test]
    fn every_spelling_of_an_empty_mask_is_open() {
        let is_network_open = |id| is_open(&[Acl { perms: perms::ALL, id: Id::new("ip", id) }]);
        for id in ["0.0.0.0/0", "0.0.0.0/00", "10.0.0.1/+0", "::/-0"] {
            assert!(is_network_open(id), "{id}");
        }
        assert!(!is_network_open("10.0.0.0/10"));
    }
}
