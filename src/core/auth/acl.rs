//! Checks permissions against ACLs, validates the ACLs that clients send, and masks password hashes in ACLs
//! that are returned to clients.
//!
//! # Invariants
//!
//! * An empty ACL on a znode allows everything. This is ZooKeeper's rule for data that predates ACLs.
//! * A `super` identity passes every check of a znode's ACL, but does not bypass any other check.

use super::Providers;
use crate::limits::ACL_ENTRIES_PER_UNIT;
use crate::types::{Acl, Id, mutant};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// An ACL entry is charged as one additional entry for every this many bytes of its ID, because long IDs take
/// longer to compare.
const ACL_ID_BYTES_PER_ENTRY: usize = 256;

/// The size up to which a permission check compares every ACL entry with every identity. If the ACL and the
/// client's list of identities are both longer than this, the identities are sorted and searched instead, to
/// avoid quadratic cost.
const ACL_COMPARED_PAIRWISE: usize = 8;

/// The client whose permissions are being checked.
#[derive(Clone, Copy, Debug)]
pub struct AclCaller<'a> {
    /// The server's authentication schemes.
    pub providers: &'a Providers,
    /// The identities of the client's connection.
    pub identities: &'a [Id],
}

/// Returns whether the identities include that of a super user.
pub fn is_super(identities: &[Id]) -> bool {
    identities.iter().any(|id| id.scheme == "super")
}

/// Returns whether the ACL `list` grants the caller at least one of the permission bits in `perms`.
pub fn any_of(list: &[Acl], perms: i32, caller: AclCaller<'_>) -> bool {
    if caller.providers.skip_acl || list.is_empty() {
        return true;
    }
    // Check the common case first: a `world:anyone` entry grants access whatever the caller's identities are.
    if list.iter().any(|a| is_open(a, perms)) {
        return true;
    }
    if is_super(caller.identities) {
        return true;
    }
    let mut entries = list.iter().filter(|a| a.perms & perms != 0);
    if list.len().min(caller.identities.len()) <= ACL_COMPARED_PAIRWISE {
        return entries.any(|entry| caller.identities.iter().any(|held| matches(held, entry, caller)));
    }
    // A client can add hundreds of digest identities, so comparing each with every entry would take quadratic
    // time. `digest` and `x509` identities match only an identical ID, so they can be sorted once and then
    // looked up by binary search.
    let is_exact = |held: &&Id| matches!(held.scheme.as_str(), "digest" | "x509");
    let others: Vec<&Id> = caller.identities.iter().filter(|held| !is_exact(held)).collect();
    let mut exact: Vec<_> = caller.identities.iter().filter(is_exact).map(search_key).collect();
    exact.sort_unstable();
    entries.any(|entry| {
        exact.binary_search(&search_key(&entry.id)).is_ok_and(|at| matches(exact[at].1, entry, caller))
            || others.iter().any(|held| matches(held, entry, caller))
    })
}

/// Returns whether `entry` grants every client at least one of the permission bits in `perms`.
#[inline(always)]
fn is_open(entry: &Acl, perms: i32) -> bool {
    entry.perms & perms != 0 && entry.id.scheme == "world" && entry.id.id == "anyone"
}

/// Returns a sort key that starts with the last eight bytes of the ID. A digest ID ends with a hash, so
/// nearly every step of a search compares two integers instead of two pairs of strings.
fn search_key(id: &Id) -> (u64, &Id) {
    (id.id.as_bytes().last_chunk().map_or(0, |tail| u64::from_le_bytes(*tail)), id)
}

/// Returns the worst-case cost of [`any_of`] in work units, which the server counts to decide when to yield.
/// The cost is 0 for ACLs and identity lists of typical size.
#[inline(always)]
fn check_cost(list: &[Acl], caller: AclCaller<'_>) -> u64 {
    if caller.providers.skip_acl {
        return 0;
    }
    let entries: usize = list.iter().map(|entry| 1 + entry.id.id.len() / ACL_ID_BYTES_PER_ENTRY).sum();
    ((entries + caller.identities.len()) / ACL_ENTRIES_PER_UNIT) as u64
}

/// The result of a permission check.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct CheckOutcome {
    pub is_allowed: bool,
    /// The cost of the check, in work units.
    pub cost: u64,
}

impl CheckOutcome {
    /// Runs [`any_of`] and computes its cost.
    #[inline]
    pub(crate) fn of(list: &[Acl], perms: i32, caller: AclCaller<'_>) -> CheckOutcome {
        CheckOutcome { is_allowed: any_of(list, perms, caller), cost: check_cost(list, caller) }
    }
}

/// Tracks the permission checks of one request.
///
/// This type adds up the cost of the checks, so that the code that serves the request can yield when its work
/// budget is used up. It also caches the results of expensive checks, because the operations in a multi often
/// check the same ACL many times.
#[derive(Debug, Default)]
pub(crate) struct AclChecks {
    /// The cached results, keyed by the memory address of the ACL and the permission bits. Every read has its own
    /// `AclChecks`, and dropping even an empty map would be a measurable part of its cost.
    verdicts: RefCell<Option<BTreeMap<(usize, i32), CachedCheck>>>,
    cost: Cell<u64>,
}

#[derive(Debug)]
struct CachedCheck {
    is_allowed: bool,
    /// Keeps the ACL alive, so that no other ACL can be allocated at the address that is used as the key.
    _list: Arc<[Acl]>,
}

impl AclChecks {
    /// Like [`any_of`], but uses the cache. `caller` must be the same in all calls until
    /// [`AclChecks::clear_cache`] is called.
    #[inline(always)]
    pub(crate) fn any_of(&self, list: &Arc<[Acl]>, perms: i32, caller: AclCaller<'_>) -> bool {
        // The most common check has no cost to count and no result to cache.
        if matches!(&list[..], [only] if is_open(only, perms)) && check_cost(list, caller) == 0 {
            return true;
        }
        self.check_once(list, perms, || CheckOutcome::of(list, perms, caller))
    }

    /// Returns the cached result for `list` and `perms`, or calls `check` if there is none.
    #[inline]
    pub(crate) fn check_once(
        &self,
        list: &Arc<[Acl]>,
        perms: i32,
        check: impl FnOnce() -> CheckOutcome,
    ) -> bool {
        let key = (list.as_ptr().addr(), perms);
        if let Some(verdict) = self.verdicts.borrow().as_ref().and_then(|verdicts| verdicts.get(&key)) {
            return verdict.is_allowed;
        }
        let CheckOutcome { is_allowed, cost } = check();
        self.cost.set(self.cost.get() + cost);
        // Cheap checks are not cached, so a typical request does not allocate here.
        if cost > 0 && !mutant::on("acl-checks-unbounded") {
            let verdict = CachedCheck { is_allowed, _list: list.clone() };
            self.verdicts.borrow_mut().get_or_insert_default().insert(key, verdict);
        }
        is_allowed
    }

    /// Discards the cached results. Must be called before checking a request from a different client.
    #[inline]
    pub(crate) fn clear_cache(&self) {
        self.verdicts.take();
    }

    /// Returns the work units accumulated since the last call to [`AclChecks::take_cost`].
    #[inline]
    pub(crate) fn cost(&self) -> u64 {
        self.cost.get()
    }

    #[inline]
    pub(crate) fn take_cost(&self) -> u64 {
        self.cost.take()
    }
}

/// Returns whether the ACL `list` grants the caller all of the permission bits in `perms`. Different bits may
/// be granted by different entries.
pub fn all_of(list: &[Acl], perms: i32, caller: AclCaller<'_>) -> bool {
    (0..32).map(|bit| 1i32 << bit).filter(|bit| perms & bit != 0).all(|bit| any_of(list, bit, caller))
}

fn matches(held: &Id, entry: &Acl, caller: AclCaller<'_>) -> bool {
    held.scheme == entry.id.scheme && caller.providers.matches(&held.scheme, &held.id, &entry.id.id)
}

/// The result of [`fix_up`]: the ACL to store, or an error that the client receives as `INVALIDACL`.
pub(crate) type Fixup = Result<Vec<Acl>, InvalidAcl>;

/// The error for an ACL that is empty, or that has an entry with an unknown scheme or an invalid ID. An
/// `auth` entry is also invalid if the caller has no authenticated identity, or if the entries that replace
/// it would be too large.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct InvalidAcl;

/// Validates and expands an ACL from a client, like ZooKeeper's `PrepRequestProcessor.fixupACL`.
///
/// Exact duplicates are removed, and the order is preserved. Each `auth` entry is replaced by one entry for
/// every authenticated identity of the caller. These new entries may take up to `room` bytes, and their size
/// is subtracted from `room`.
pub fn fix_up(list: &[Acl], caller: AclCaller<'_>, room: &mut usize) -> Fixup {
    let mut seen = BTreeSet::new();
    let mut fixed = Vec::with_capacity(list.len());
    for entry in list {
        if !seen.insert((entry.perms, &entry.id)) {
            continue;
        }
        match (entry.id.scheme.as_str(), entry.id.id.as_str()) {
            ("world", "anyone") => fixed.push(entry.clone()),
            ("auth", _) => expand_auth(entry.perms, caller, room, &mut fixed)?,
            (scheme, id) if caller.providers.valid(scheme, id) => fixed.push(entry.clone()),
            _ => return Err(InvalidAcl),
        }
    }
    if fixed.is_empty() { Err(InvalidAcl) } else { Ok(fixed) }
}

fn expand_auth(
    perms: i32,
    caller: AclCaller<'_>,
    room: &mut usize,
    out: &mut Vec<Acl>,
) -> Result<(), InvalidAcl> {
    let before = out.len();
    for id in caller.identities.iter().filter(|i| caller.providers.counts_as_authenticated(&i.scheme)) {
        // An encoded entry has three 4-byte fields: the permissions and the lengths of the two strings.
        let bytes = 12 + id.scheme.len() + id.id.len();
        *room = room.checked_sub(bytes).ok_or(InvalidAcl)?;
        out.push(Acl { perms, id: id.clone() });
    }
    if out.len() == before && !mutant::on("auth-empty") { Err(InvalidAcl) } else { Ok(()) }
}

/// Returns the ACL as it is shown to a caller without the `ADMIN` permission, with the hash in each digest ID
/// replaced by `x`.
pub fn masked(list: &[Acl]) -> Vec<Acl> {
    let mask = |a: &Acl| match a.id.id.split_once(':') {
        Some((user, _)) if a.id.scheme == "digest" => {
            Acl { perms: a.perms, id: Id::new("digest", format!("{user}:x")) }
        }
        _ => a.clone(),
    };
    list.iter().map(mask).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::settings::DigestAlgorithm;
    use crate::types::cpu_time::thread_cpu_time;
    use crate::types::perms;

    fn acl(perms: i32, scheme: &str, id: &str) -> Acl {
        Acl { perms, id: Id::new(scheme, id) }
    }

    fn providers() -> Providers {
        Providers { digest: Some(DigestAlgorithm::Sha1), ..Default::default() }
    }

    fn with<R>(ids: &[(&str, &str)], f: impl FnOnce(AclCaller<'_>) -> R) -> R {
        let identities: Vec<Id> = ids.iter().map(|(s, i)| Id::new(*s, *i)).collect();
        f(AclCaller { providers: &providers(), identities: &identities })
    }

    #[test]
    fn any_of_and_all_of_differ() {
        let list = [acl(perms::READ, "digest", "a:x"), acl(perms::WRITE, "world", "anyone")];
        with(&[("digest", "a:x")], |c| {
            assert!(any_of(&list, perms::READ | perms::ADMIN, c));
            assert!(!all_of(&list, perms::READ | perms::ADMIN, c));
            assert!(all_of(&list, perms::READ | perms::WRITE, c));
        });
        with(&[("ip", "1.2.3.4")], |c| {
            assert!(!any_of(&list, perms::READ, c));
            assert!(any_of(&list, perms::WRITE, c));
        });
        with(&[("super", "")], |c| assert!(all_of(&list, perms::ALL, c)));
        with(&[], |c| assert!(any_of(&[], perms::ALL, c)));
    }

    #[test]
    fn fix_up_expands_auth_and_refuses_the_rest() {
        with(&[("ip", "1.2.3.4"), ("digest", "a:x"), ("super", "")], |c| {
            let fixed = fix_up(
                &[acl(31, "auth", "ignored"), acl(31, "auth", "ignored"), acl(1, "world", "anyone")],
                c,
                &mut 1000,
            );
            assert_eq!(fixed, Ok(vec![acl(31, "digest", "a:x"), acl(1, "world", "anyone")]));
            assert_eq!(fix_up(&[acl(31, "world", "everyone")], c, &mut 1000), Err(InvalidAcl));
            assert_eq!(fix_up(&[acl(31, "sasl", "a@R")], c, &mut 1000), Err(InvalidAcl));
            assert_eq!(fix_up(&[acl(31, "digest", "nocolon")], c, &mut 1000), Err(InvalidAcl));
            assert_eq!(fix_up(&[], c, &mut 1000), Err(InvalidAcl));
            assert!(fix_up(&[acl(0, "ip", "10.0.0.0/8")], c, &mut 0).is_ok());
            let mut room = 60;
            let twice = [acl(1, "auth", ""), acl(2, "auth", "")];
            assert_eq!(fix_up(&twice, c, &mut room).map(|fixed| fixed.len()), Ok(2));
            assert_eq!(
                fix_up(&twice, c, &mut room),
                Err(InvalidAcl),
                "the remaining room is too small for a second expansion"
            );
        });
        with(&[("ip", "1.2.3.4")], |c| {
            assert_eq!(fix_up(&[acl(31, "auth", "")], c, &mut 1000), Err(InvalidAcl))
        });
    }

    #[test]
    fn fix_up_is_fast_for_long_lists() {
        let list: Vec<Acl> = (0..60_000).map(|n| acl(n / 2, "digest", "a:x")).collect();
        let begun = thread_cpu_time();
        with(&[], |c| assert_eq!(fix_up(&list, c, &mut 0).map(|fixed| fixed.len()), Ok(30_000)));
        let used = thread_cpu_time() - begun;
        assert!(used.as_secs() < 1, "{used:?}");
    }

    #[test]
    fn many_identities_are_searched_with_the_same_verdicts() {
        let names: Vec<String> = (0..20).map(|n| format!("u{n}:x")).collect();
        let mut ids: Vec<(&str, &str)> = names.iter().map(|name| ("digest", name.as_str())).collect();
        ids.extend([("ip", "10.1.2.3"), ("x509", "CN=unregistered")]);
        for (last, expected) in [
            (acl(perms::READ, "digest", "u7:x"), true),
            (acl(perms::READ, "ip", "10.0.0.0/8"), true),
            (acl(perms::WRITE, "digest", "u7:x"), false),
            (acl(perms::READ, "digest", "u7:y"), false),
            (acl(perms::READ, "ip", "u7:x"), false),
            (acl(perms::READ, "x509", "CN=unregistered"), false),
        ] {
            let others = (0..20).map(|n| acl(perms::ALL, "digest", &format!("v{n}:x")));
            let list: Vec<Acl> = others.chain([last.clone()]).collect();
            assert_eq!(with(&ids, |c| any_of(&list, perms::READ, c)), expected, "{last:?}");
        }
    }

    #[test]
    fn identities_with_the_same_suffix_are_distinguished() {
        let names: Vec<String> = (0..20).map(|n| format!("u{n}:the-same-hash")).collect();
        let ids: Vec<(&str, &str)> = names.iter().map(|name| ("digest", name.as_str())).collect();
        for n in 0..40 {
            let list = vec![acl(perms::READ, "digest", &format!("u{n}:the-same-hash")); 20];
            assert_eq!(with(&ids, |c| any_of(&list, perms::READ, c)), n < 20, "{n}");
        }
    }

    #[test]
    fn a_verdict_is_remembered_for_its_permission_and_its_caller_only() {
        let list: Arc<[Acl]> = (0..100).map(|n| acl(perms::READ, "digest", &format!("u{n}:x"))).collect();
        let checks = AclChecks::default();
        with(&[("digest", "u99:x")], |c| {
            assert!(checks.any_of(&list, perms::READ, c) && checks.take_cost() > 0);
            assert!(checks.any_of(&list, perms::READ, c) && checks.take_cost() == 0);
            assert!(!checks.any_of(&list, perms::WRITE, c));
        });
        checks.clear_cache();
        with(&[("digest", "other:x")], |c| assert!(!checks.any_of(&list, perms::READ, c)));
    }

    #[test]
    fn hashes_are_masked() {
        let list = [acl(31, "digest", "bob:abc:d"), acl(1, "ip", "::1")];
        assert_eq!(masked(&list), vec![acl(31, "digest", "bob:x"), acl(1, "ip", "::1")]);
    }

    #[test]
    fn a_single_entry_grants_only_its_permissions_to_its_id() {
        for (entry, expected) in [
            (acl(perms::WRITE, "world", "anyone"), true),
            (acl(perms::READ, "world", "anyone"), false),
            (acl(perms::WRITE, "world", "other"), false),
            (acl(perms::WRITE, "sasl", "anyone"), false),
        ] {
            let list: Arc<[Acl]> = Arc::new([entry]);
            let is_allowed = with(&[], |c| AclChecks::default().any_of(&list, perms::WRITE, c));
            assert_eq!(is_allowed, expected, "{list:?}");
        }
    }
}
