//! ACL entries and permission bits (ZooKeeper's `data.ACL`, `data.Id`, `ZooDefs.Perms`).
//!
//! # Invariants
//!
//! * An ACL list keeps its order: lists that differ in order are different lists
//!   (the ACL table and Java's ACL cache compare so).

use std::fmt;

/// Permission bits.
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
    /// All of them.
    pub const ALL: i32 = 31;
}

/// An identity: a scheme and its own spelling of who that is.
///
/// The id of the scheme `digest` contains a password hash. `Display` and `Debug` leave it out.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Id {
    /// `world`, `auth`, `digest`, `ip`, `sasl`, `x509`, `super`, …
    pub scheme: String,
    /// The scheme's text.
    pub id: String,
}

impl Id {
    /// Builds an identity.
    pub fn new(scheme: impl Into<String>, id: impl Into<String>) -> Id {
        Id { scheme: scheme.into(), id: id.into() }
    }

    /// The part of the id that may be shown: for `digest` the user's name, otherwise all of it.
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

/// One entry of an ACL list.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Acl {
    /// Bits of [`perms`]; not range-checked, as in ZooKeeper.
    pub perms: i32,
    /// Whom the bits are given to.
    pub id: Id,
}

impl Acl {
    /// `world:anyone` with all permissions.
    pub fn open() -> Acl {
        Acl { perms: perms::ALL, id: Id::new("world", "anyone") }
    }

    /// `world:anyone` with READ only.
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
