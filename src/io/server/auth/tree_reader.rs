//! Decides what a user of the console or of `oxkeeper history` may see of the tree.

use crate::auth::policy::Grants;
use crate::auth::rules::{AccessRule, rule};
use crate::auth::{AclCaller, any_of};
use crate::proto::OpCode;
use crate::types::Acl;

/// A user's identities, and what the policies grant to them.
pub(crate) struct TreeReader<'a> {
    pub caller: AclCaller<'a>,
    pub grants: Grants,
}

impl TreeReader<'_> {
    /// Returns whether both the ACL and the policies give the user one of the permission `bits`.
    pub(crate) fn has(&self, path: &str, acl: &[Acl], bits: i32) -> bool {
        any_of(acl, bits, self.caller) && !self.grants.check(path, bits).is_refusal()
    }

    pub(crate) fn may(&self, path: &str, acl: &[Acl], op: OpCode) -> bool {
        matches!(rule(op), AccessRule::Node(bits) if self.has(path, acl, bits))
    }
}
