//! The summary of a znode that `oxkeeper diff` compares, and the order in which znodes are compared.
//!
//! # Invariants
//!
//! * The order matches a depth-first traversal of a live tree: each znode comes directly before its
//!   descendants. To achieve this, `/` sorts before every character that a name may contain.

use crate::types::{Acl, Id, Owner};
use sha2::{Digest as _, Sha256};
use std::cmp::Ordering;

/// The type of a znode.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ZnodeKind {
    Persistent,
    /// An ephemeral znode, with the id of the session that owns it.
    Ephemeral(i64),
    /// A container or TTL znode. The client protocol reports both as persistent.
    ContainerOrTtl,
}

impl From<Owner> for ZnodeKind {
    fn from(owner: Owner) -> ZnodeKind {
        match owner {
            Owner::Persistent => ZnodeKind::Persistent,
            Owner::Session(id) => ZnodeKind::Ephemeral(id),
            Owner::Container | Owner::Ttl(_) => ZnodeKind::ContainerOrTtl,
        }
    }
}

/// The `Stat` fields that are available both from data files and through the client protocol.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct StatFields {
    /// The zxid of the transaction that created the znode.
    pub czxid: i64,
    /// The zxid of the last change to its data.
    pub mzxid: i64,
    /// The zxid of the last change to its list of children.
    pub pzxid: i64,
    /// Creation time, in milliseconds since the Unix epoch.
    pub ctime: i64,
    /// Time of the last change to its data, in milliseconds since the Unix epoch.
    pub mtime: i64,
    /// Version of the data.
    pub version: i32,
    /// Version of the ACL.
    pub aversion: i32,
}

/// A znode with its data and ACL replaced by hashes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct ZnodeSummary {
    pub path: String,
    pub kind: ZnodeKind,
    /// Length of the data in bytes, or -1 if the data is null.
    pub len: i64,
    /// The first 16 bytes of the SHA-256 hash of the data.
    pub data: [u8; 16],
    /// The first 16 bytes of the SHA-256 hash of the ACL.
    pub acl: [u8; 16],
    pub numbers: StatFields,
}

impl ZnodeSummary {
    /// Summarizes a znode by hashing its data and ACL.
    pub(crate) fn new(
        path: String,
        kind: ZnodeKind,
        data: Option<&[u8]>,
        acl: &[Acl],
        numbers: StatFields,
    ) -> ZnodeSummary {
        let len = data.map_or(-1, |d| i64::try_from(d.len()).unwrap_or(i64::MAX));
        ZnodeSummary {
            path,
            kind,
            len,
            data: truncate_hash(Sha256::digest(data.unwrap_or(&[])).as_slice()),
            acl: hash_acl(acl),
            numbers,
        }
    }

    /// Returns the approximate memory use in bytes.
    pub(crate) fn memory_size(&self) -> usize {
        self.path.len() + size_of::<ZnodeSummary>() + 16
    }

    /// Returns the names of the fields in which two znodes with the same path differ. The `Stat` fields and
    /// the owning session are compared only if `numbers` is set.
    pub(crate) fn differences(&self, other: &ZnodeSummary, numbers: bool) -> Vec<&'static str> {
        let n = |differs: bool| differs && numbers;
        let a = &self.numbers;
        let b = &other.numbers;
        // A client cannot distinguish container and TTL znodes from persistent ones, so compare only whether
        // the znodes are ephemeral.
        let ephemeral = |k: ZnodeKind| matches!(k, ZnodeKind::Ephemeral(_));
        let kind = ephemeral(self.kind) != ephemeral(other.kind)
            || n(ephemeral(self.kind) && self.kind != other.kind);
        let all = [
            (kind, "kind"),
            ((self.len, self.data) != (other.len, other.data), "data"),
            (self.acl != other.acl, "acl"),
            (n(a.version != b.version), "version"),
            (n(a.aversion != b.aversion), "aversion"),
            (n(a.czxid != b.czxid), "czxid"),
            (n(a.mzxid != b.mzxid), "mzxid"),
            (n(a.pzxid != b.pzxid), "pzxid"),
            (n(a.ctime != b.ctime), "ctime"),
            (n(a.mtime != b.mtime), "mtime"),
        ];
        all.iter().filter(|(differs, _)| *differs).map(|(_, what)| *what).collect()
    }
}

fn truncate_hash(sum: &[u8]) -> [u8; 16] {
    sum.first_chunk().copied().unwrap_or_default()
}

/// Hashes an ACL. The order of the entries affects the result.
fn hash_acl(acl: &[Acl]) -> [u8; 16] {
    let mut sha = Sha256::new();
    for Acl { perms, id: Id { scheme, id } } in acl {
        sha.update(perms.to_be_bytes());
        for text in [scheme, id] {
            sha.update((text.len() as u64).to_be_bytes());
            sha.update(text.as_bytes());
        }
    }
    truncate_hash(sha.finalize().as_slice())
}

/// Compares two paths in depth-first order.
pub(crate) fn compare_paths(a: &str, b: &str) -> Ordering {
    // Treat the root as the empty path, which is a prefix of every other path.
    let of = |path: &'_ str| if path == "/" { 0 } else { path.len() };
    let key = |c: u8| if c == b'/' { 0 } else { c };
    a.bytes().take(of(a)).map(key).cmp(b.bytes().take(of(b)).map(key))
}

/// Returns whether the znode is maintained by the server itself, and is therefore never compared. This
/// applies to the member list and the quota usage counters.
pub(crate) fn is_server_managed(path: &str) -> bool {
    path == "/zookeeper/config"
        || (path.starts_with("/zookeeper/quota/") && path.ends_with("/zookeeper_stats"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn znodes_sort_directly_before_their_descendants() {
        let mut paths = vec!["/a-b", "/a/b", "/", "/a", "/a/b/c", "/b", "/a.x"];
        paths.sort_by(|a, b| compare_paths(a, b));
        assert_eq!(paths, ["/", "/a", "/a/b", "/a/b/c", "/a-b", "/a.x", "/b"]);
    }

    #[test]
    fn stat_fields_are_compared_only_on_request() {
        let row = |version, data: &[u8]| {
            let numbers = StatFields { version, ..StatFields::default() };
            ZnodeSummary::new("/a".into(), ZnodeKind::Persistent, Some(data), &[Acl::open()], numbers)
        };
        assert_eq!(row(1, b"x").differences(&row(2, b"x"), false), Vec::<&str>::new());
        assert_eq!(row(1, b"x").differences(&row(2, b"y"), true), ["data", "version"]);
        let null = ZnodeSummary::new(
            "/a".into(),
            ZnodeKind::ContainerOrTtl,
            None,
            &[Acl::open()],
            StatFields::default(),
        );
        assert_eq!(null.differences(&row(0, b""), true), ["data"]);
    }
}
