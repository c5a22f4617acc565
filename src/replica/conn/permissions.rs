//! The permission checks of a connection's reads and notifications.
//!
//! A check goes through the whole ACL, and a request of a few bytes can ask for one. Two things keep a client from
//! multiplying that cost at the expense of others. The connection caches its last verdicts on long lists, which makes
//! repeated checks free. And it counts the work of the checks on its own thread, so that its task yields in time when the
//! lists differ. The core counts its checks in the budget of a step.

use super::verdicts::VerdictCache;
use super::{Conn, release};
use crate::auth::{Caller, CheckOutcome, Identities, Providers};
use crate::limits::{ACL_CACHED_FROM_ENTRIES, ACL_WORK_BEFORE_YIELD};
use crate::tree::AclList;
use std::sync::atomic::Ordering;

impl Conn {
    /// Checks whether `list` gives `identities` one of the bits of `perms`. The identities are the connection's current
    /// ones, or those that it had when a request arrived. A cached verdict has the cost 0.
    #[inline]
    pub(in crate::replica) fn check_acl(
        &self,
        providers: &Providers,
        identities: &Identities,
        list: &AclList,
        perms: i32,
    ) -> CheckOutcome {
        let check = || CheckOutcome::of(list, perms, Caller { providers, identities });
        if list.len() < ACL_CACHED_FROM_ENTRIES || providers.skip_acl {
            return check();
        }
        let cached = self.busy.lock().as_ref().and_then(|busy| busy.verdicts.get(list, perms, identities));
        if let Some(is_allowed) = cached {
            return CheckOutcome { is_allowed, cost: 0 };
        }
        let outcome = check();
        self.with_busy(|busy| busy.verdicts.insert(list, perms, identities, outcome.is_allowed));
        outcome
    }

    /// Frees the cached verdicts.
    pub(super) fn forget_verdicts(&self) {
        let mut held = self.busy.lock();
        if let Some(busy) = held.as_deref_mut() {
            busy.verdicts = VerdictCache::default();
            release(&mut held);
        }
    }

    /// Counts the cost of checks that were made on the connection's thread.
    #[inline]
    pub(in crate::replica) fn charge_acl_work(&self, cost: u64) {
        if cost > 0 {
            // More than the whole budget makes no difference, and could overflow the counter.
            let cost = cost.min(u64::from(ACL_WORK_BEFORE_YIELD)) as u32;
            self.acl_work.fetch_add(cost, Ordering::Relaxed);
        }
    }

    /// Returns true, and starts a new budget, if the connection has spent its budget of ACL work. The caller must then
    /// let other connections run before it passes on the next request.
    #[inline]
    pub fn renew_spent_acl_budget(&self) -> bool {
        let is_spent = self.acl_work.load(Ordering::Relaxed) >= ACL_WORK_BEFORE_YIELD;
        if is_spent {
            self.acl_work.store(0, Ordering::Relaxed);
        }
        is_spent
    }
}
