//! The bounded cache of a connection's verdicts on long ACLs: see [`super::permissions`].
//!
//! Lists and sets of identities are immutable: a change allocates a new one. So the cache recognizes both by their
//! addresses and needs no invalidation. It holds a reference to each, which keeps the address from being reused.

use crate::auth::Identities;
use crate::limits::ACL_CACHED_VERDICTS;
use crate::tree::AclList;
use crate::types::Acl;
use std::sync::{Arc, Weak};

#[derive(Default)]
pub(super) struct VerdictCache {
    /// The identities that all verdicts are for.
    identities: Option<Identities>,
    /// Oldest first.
    verdicts: Vec<CachedVerdict>,
}

struct CachedVerdict {
    /// Weak, so that the ids of a list are freed with the last znode that has it.
    list: Weak<[Acl]>,
    perms: i32,
    is_allowed: bool,
}

impl VerdictCache {
    pub fn is_empty(&self) -> bool {
        self.verdicts.is_empty()
    }

    pub fn get(&self, list: &AclList, perms: i32, identities: &Identities) -> Option<bool> {
        if !self.is_for(identities) {
            return None;
        }
        self.verdicts
            .iter()
            .find(|cached| cached.perms == perms && std::ptr::eq(cached.list.as_ptr(), Arc::as_ptr(list)))
            .map(|cached| cached.is_allowed)
    }

    /// Adds a verdict. Drops those for other identities or for deleted lists, and the oldest if the cache is full.
    pub fn insert(&mut self, list: &AclList, perms: i32, identities: &Identities, is_allowed: bool) {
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
