//! A bounded cache of the results of a connection's checks against long ACLs. See [`super::permissions`].
//!
//! ACLs and lists of identities are immutable: every change allocates a new one. The cache can therefore
//! identify both by their addresses, and never has to be invalidated. It holds a reference to each, which
//! prevents the address from being reused.

use crate::auth::Identities;
use crate::limits::ACL_CACHED_VERDICTS;
use crate::tree::AclList;
use crate::types::Acl;
use std::sync::{Arc, Weak};

#[derive(Default)]
pub(super) struct VerdictCache {
    /// The identities that all cached results apply to.
    identities: Option<Identities>,
    /// The cached results, oldest first.
    verdicts: Vec<CachedVerdict>,
}

struct CachedVerdict {
    /// The reference is weak so that the ACL's strings are freed when the last znode that uses it is deleted.
    list: Weak<[Acl]>,
    perms: i32,
    is_allowed: bool,
}

impl VerdictCache {
    pub(crate) fn is_empty(&self) -> bool {
        self.verdicts.is_empty()
    }

    pub(crate) fn get(&self, list: &AclList, perms: i32, identities: &Identities) -> Option<bool> {
        if !self.is_for(identities) {
            return None;
        }
        self.verdicts
            .iter()
            .find(|cached| cached.perms == perms && std::ptr::eq(cached.list.as_ptr(), Arc::as_ptr(list)))
            .map(|cached| cached.is_allowed)
    }

    /// Adds a result. Results for other identities or for ACLs that no longer exist are removed first, and
    /// then the oldest result if the cache is still full.
    pub(crate) fn insert(&mut self, list: &AclList, perms: i32, identities: &Identities, is_allowed: bool) {
        if !self.is_for(identities) {
            self.identities = Some(identities.clone());
            self.verdicts.clear();
        }
        self.verdicts.retain(|cached| cached.list.strong_count() > 0);
        if self.verdicts.len() == ACL_CACHED_VERDICTS {
            self.verdicts.remove(0);
        }
        self.verdicts.push(CachedVerdict { list: Arc::downgrade(list), perms, is_allowed });
    }

    fn is_for(&self, identities: &Identities) -> bool {
        self.identities.as_ref().is_some_and(|own| Arc::ptr_eq(own, identities))
    }
}
