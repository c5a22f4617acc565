//! The permission checks for a connection's reads and notifications.
//!
//! A check may scan a whole ACL, so a very small request can be expensive. Two mechanisms keep this cost from
//! delaying other clients:
//!
//! * Each connection caches its most recent results for long ACLs, so repeating a check costs nothing.
//! * Each connection counts the work of the checks that run on its own thread, and its task yields when it
//!   has used up its budget. This also limits a client that reads znodes with many different ACLs, where the
//!   cache does not help.
//!
//! Checks that run on the core are charged to the budget of the current step instead.

use super::verdicts::VerdictCache;
use super::{Conn, free_if_unused};
use crate::auth::{AclCaller, CheckOutcome, Identities, Providers};
use crate::tree::AclList;
use std::sync::atomic::Ordering;

/// Minimum number of entries an ACL must have for a connection to cache the result of checking it. Shorter
/// ACLs are checked every time.
const ACL_CACHED_FROM_ENTRIES: usize = 64;

/// Work units that a connection may spend on ACL checks before it yields its thread to other connections.
/// This corresponds to about 4,000 ACL entries.
const ACL_WORK_BEFORE_YIELD: u32 = 256;

impl Conn {
    /// Checks whether `list` grants `identities` at least one of the permission bits in `perms`.
    ///
    /// `identities` are either the connection's current identities or those that it had when the request
    /// arrived. A cached result has the cost 0.
    #[inline]
    pub(in crate::replica) fn check_acl(
        &self,
        providers: &Providers,
        identities: &Identities,
        list: &AclList,
        perms: i32,
    ) -> CheckOutcome {
        let check = || CheckOutcome::of(list, perms, AclCaller { providers, identities });
        // With a short ACL or with `skipACL`, the check is too cheap to be worth a lock and a cache entry.
        if list.len() < ACL_CACHED_FROM_ENTRIES || providers.skip_acl {
            return check();
        }
        let cached = self.lazy.lock().as_ref().and_then(|busy| busy.verdicts.get(list, perms, identities));
        if let Some(is_allowed) = cached {
            return CheckOutcome { is_allowed, cost: 0 };
        }
        // The scan runs without the lock, because another thread may need the lazy state in the meantime.
        let outcome = check();
        self.with_lazy(|busy| busy.verdicts.insert(list, perms, identities, outcome.is_allowed));
        outcome
    }

    /// Frees the cached results of ACL checks.
    pub(super) fn forget_verdicts(&self) {
        let mut held = self.lazy.lock();
        if let Some(busy) = held.as_deref_mut() {
            busy.verdicts = VerdictCache::default();
            free_if_unused(&mut held);
        }
    }

    /// Adds the cost of ACL checks that ran on the connection's own thread.
    #[inline]
    pub(in crate::replica) fn charge_acl_work(&self, cost: u64) {
        if cost > 0 {
            // Any cost above the whole budget has the same effect, and could overflow the counter.
            let cost = cost.min(u64::from(ACL_WORK_BEFORE_YIELD)) as u32;
            self.acl_work.fetch_add(cost, Ordering::Relaxed);
        }
    }

    /// If the connection has spent its budget for ACL checks, resets the budget and returns true. The caller
    /// must then let other connections run before it handles this connection's next request.
    #[inline]
    pub fn renew_spent_acl_budget(&self) -> bool {
        let is_spent = self.acl_work.load(Ordering::Relaxed) >= ACL_WORK_BEFORE_YIELD;
        if is_spent {
            self.acl_work.store(0, Ordering::Relaxed);
        }
        is_spent
    }
}
