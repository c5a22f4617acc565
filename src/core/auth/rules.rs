//! Defines the permissions that client operations and watch events require, and the access levels for
//! four-letter words and admin commands.
//!
//! Code that serves a request takes the required permission from this module instead of hard-coding it. The
//! [access policies](super::policy) require the same permissions.
//!
//! # Invariants
//!
//! * Every `match` is exhaustive, so adding an operation, event, four-letter word or command without a rule
//!   is a compile error.
//! * A rule that does not refer to an ACL has no permission bits. If it is checked against an ACL by mistake,
//!   no entry grants access.

use crate::proto::{EventKind, OpCode};
use crate::types::perms;

/// The permission that an operation requires. If a variant has several permission bits, any one of them is
/// enough.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AccessRule {
    /// No permission is required, because the operation reads no znode or affects only the caller.
    Open,
    /// The permission is required on the znode itself.
    Node(i32),
    /// The permission is required on the znode's parent.
    Parent(i32),
    /// The permission is required on the znode if the znode exists.
    NodeIfExists(i32),
    /// The permission is required on `/zookeeper/config`.
    Config(i32),
    /// Each sub-operation is checked against its own rule.
    PerPart,
    /// Clients may not send this operation.
    ServerOnly,
}

impl AccessRule {
    /// Returns the permission bits, of which at least one must be granted. Returns 0 if the rule does not
    /// refer to an ACL.
    pub(crate) const fn bits(self) -> i32 {
        match self {
            AccessRule::Node(bits)
            | AccessRule::Parent(bits)
            | AccessRule::NodeIfExists(bits)
            | AccessRule::Config(bits) => bits,
            AccessRule::Open | AccessRule::PerPart | AccessRule::ServerOnly => 0,
        }
    }
}

/// Returns the permission that `op` requires.
pub const fn rule(op: OpCode) -> AccessRule {
    match op {
        OpCode::Create | OpCode::Create2 | OpCode::CreateContainer | OpCode::CreateTtl => {
            AccessRule::Parent(perms::CREATE)
        }
        OpCode::Delete => AccessRule::Parent(perms::DELETE),
        OpCode::Exists => AccessRule::NodeIfExists(perms::READ),
        OpCode::GetData
        | OpCode::GetChildren
        | OpCode::GetChildren2
        | OpCode::GetAllChildrenNumber
        | OpCode::Check => AccessRule::Node(perms::READ),
        OpCode::SetData => AccessRule::Node(perms::WRITE),
        OpCode::GetAcl => AccessRule::Node(perms::READ | perms::ADMIN),
        OpCode::SetAcl => AccessRule::Node(perms::ADMIN),
        OpCode::Reconfig => AccessRule::Config(perms::WRITE),
        OpCode::Multi | OpCode::MultiRead => AccessRule::PerPart,
        OpCode::DeleteContainer => AccessRule::ServerOnly,
        OpCode::Sync
        | OpCode::Ping
        | OpCode::CheckWatches
        | OpCode::RemoveWatches
        | OpCode::Auth
        | OpCode::SetWatches
        | OpCode::SetWatches2
        | OpCode::Sasl
        | OpCode::GetEphemerals
        | OpCode::AddWatch
        | OpCode::WhoAmI
        | OpCode::CreateSession
        | OpCode::CloseSession => AccessRule::Open,
    }
}

/// The permission that is needed to see the digest hashes in an ACL. Other callers see `x` instead of each
/// hash.
pub const VIEW_HASHES_PERMISSION: i32 = perms::ADMIN;

/// The kind of compound request in which an operation may appear.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum PartOf {
    /// A `multi`, whose operations are applied atomically.
    Multi,
    MultiRead,
    /// The operation can only be sent on its own.
    Nothing,
}

/// Returns the kind of compound request that may contain `op`. Compound requests cannot be nested. A
/// sub-operation requires the same permission as it would on its own (see [`rule`]).
pub(crate) const fn part_of(op: OpCode) -> PartOf {
    match op {
        OpCode::Create
        | OpCode::Create2
        | OpCode::CreateContainer
        | OpCode::CreateTtl
        | OpCode::Delete
        | OpCode::SetData
        | OpCode::Check => PartOf::Multi,
        OpCode::GetData | OpCode::GetChildren => PartOf::MultiRead,
        OpCode::Multi
        | OpCode::MultiRead
        | OpCode::Exists
        | OpCode::GetChildren2
        | OpCode::GetAllChildrenNumber
        | OpCode::GetAcl
        | OpCode::SetAcl
        | OpCode::Reconfig
        | OpCode::DeleteContainer
        | OpCode::Sync
        | OpCode::Ping
        | OpCode::CheckWatches
        | OpCode::RemoveWatches
        | OpCode::Auth
        | OpCode::SetWatches
        | OpCode::SetWatches2
        | OpCode::Sasl
        | OpCode::GetEphemerals
        | OpCode::AddWatch
        | OpCode::WhoAmI
        | OpCode::CreateSession
        | OpCode::CloseSession => PartOf::Nothing,
    }
}

/// Returns the permission that a watcher must have, at the time of the change, to receive an event.
///
/// For a creation, the permission is checked against the ACL of the new znode. For a deletion or a data
/// change, it is checked against the ACL that the znode had at that time. For a change of children, it is
/// checked against the parent's ACL.
pub(crate) const fn event_bits(kind: EventKind) -> i32 {
    match kind {
        EventKind::Created | EventKind::Deleted | EventKind::DataChanged | EventKind::ChildrenChanged => {
            perms::READ
        }
    }
}

/// The access rule for a four-letter word. No four-letter word modifies the tree or a session.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WordRule {
    /// Always allowed, regardless of the whitelist.
    Everybody,
    /// Allowed if the word is in the whitelist.
    Listed,
    /// Allowed if the word is in the whitelist, but with limits on rate, concurrency and response size,
    /// because the response grows with the number of connections or watches.
    ListedAndLimited,
}

/// A level of access to the admin server. Each role includes the rights of the roles listed before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum AdminRole {
    /// May run read-only commands and view the console.
    Read,
    /// May also reset statistics, set the trace mask, shed connections, end sessions and transfer leadership.
    Operate,
    /// May also download all data as a snapshot, and replace all data by restoring a snapshot.
    Restore,
}

impl AdminRole {
    /// Returns the name of the role as it appears in settings and messages.
    pub const fn name(self) -> &'static str {
        match self {
            AdminRole::Read => "read",
            AdminRole::Operate => "operate",
            AdminRole::Restore => "restore",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn container_deletes_are_not_for_clients() {
        assert_eq!(rule(OpCode::DeleteContainer), AccessRule::ServerOnly);
        assert_eq!(rule(OpCode::Create2), AccessRule::Parent(perms::CREATE));
    }

    #[test]
    fn sub_operations_have_matching_permissions_and_cannot_be_nested() {
        for op in OpCode::ALL.iter().copied() {
            let bits = rule(op).bits();
            match part_of(op) {
                PartOf::Multi => assert!(op == OpCode::Check || bits & perms::READ == 0, "{op:?}"),
                PartOf::MultiRead => assert_eq!(bits, perms::READ, "{op:?}"),
                PartOf::Nothing => continue,
            }
            assert!(bits != 0 && !matches!(rule(op), AccessRule::PerPart | AccessRule::ServerOnly), "{op:?}");
        }
    }
}
