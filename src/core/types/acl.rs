//! ACL entries and permission bits (ZooKeeper's `data.ACL`, `data.Id` and `ZooDefs.Perms`).
//!
//! The order of the entries in an ACL is preserved. Like ZooKeeper's ACL cache, the tree's ACL table treats
//! two lists with the same entries in a different order as different ACLs.

use std::fmt;

/// The permission bits of an ACL entry.
pub mod perms {
    /// Read data and list children.
    pub const READ: i32 = 1;
    /// Set data.
    pub const WRITE: i32 = 2;
    /// Create children.
    pub const CREATE: i32 = 4;
    /// Delete children.
    pub const DELETE: i32 = 8;
    /// Set the ACL.
    pub const ADMIN: i32 = 16;
    /// All permissions.
    pub const ALL: i32 = 31;
}

/// An identity, consisting of an authentication scheme and an ID in that scheme's format.
///
/// An ID of the `digest` scheme contains a password hash. `Display` and `Debug` omit the hash.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Id {
    /// The scheme, such as `world`, `auth`, `digest`, `ip`, `sasl`, `x509` or `super`.
    pub scheme: String,
    /// The ID within the scheme, such as a user name or an IP address.
    pub id: String,
}

impl Id {
    /// Creates an identity.
    pub fn new(scheme: impl Into<String>, id: impl Into<String>) -> Id {
        Id { scheme: scheme.into(), id: id.into() }
    }

    /// Returns the part of the ID that is safe to display: the user name for `digest`, and the whole ID for
    /// other schemes.
    pub fn name(&self) -> &str {
        match self.id.split_once(':') {
            Some((user, _hash)) if self.scheme == "digest" => user,
            _ => &self.id,
        }
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.scheme, self.name())
    }
}

impl fmt::Debug for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hash = if self.name().len() < self.id.len() { ":***" } else { "" };
        let id = format!("{}{hash}", self.name());
        f.debug_struct("Id").field("scheme", &self.scheme).field("id", &id).finish()
    }
}

/// One entry of an ACL.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Acl {
    /// A combination of the bits in [`perms`]. As in ZooKeeper, unknown bits are not rejected.
    pub perms: i32,
    /// The identity to which the permissions are granted.
    pub id: Id,
}

impl Acl {
    /// Returns the entry that grants all permissions to `world:anyone`.
    pub fn open() -> Acl {
        Acl { perms: perms::ALL, id: Id::new("world", "anyone") }
    }

    /// Returns the entry that grants only READ to `world:anyone`.
    pub fn read_only() -> Acl {
        Acl { perms: perms::READ, id: Id::new("world", "anyone") }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_printed_without_its_hash() {
        let id = Id::new("digest", "bob:c2VjcmV0");
        assert_eq!(format!("{id} {id:?}"), r#"digest:bob Id { scheme: "digest", id: "bob:***" }"#);
        assert_eq!(Id::new("ip", "::1").to_string(), "ip:::1");
    }
}
