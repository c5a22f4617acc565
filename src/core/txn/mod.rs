//! Transactions, and their encoding in the transaction log and in proposals.
//!
//! # Invariants
//!
//! * Decoding a transaction that ZooKeeper wrote and encoding it again yields the same bytes. The exceptions
//!   are the legacy `CreateTxnV0`, which ZooKeeper itself upgrades to the current form, and a null list,
//!   which is encoded as an empty one.
//! * A transaction is self-contained: applying it needs nothing but the tree.

mod changes;
mod codec;
pub(crate) mod measure;
pub mod snapshot;

pub use changes::Change;
pub use codec::decode;
pub use codec::encode_body;
pub(crate) use codec::{TxnError, UnreadParts, decode_lazily, encode};

use crate::limits::CLOSE_PATHS_BYTES;
use crate::types::{Acl, Zxid};
use bytes::Bytes;

/// ZooKeeper's `TxnHeader`, which identifies a transaction and the request that caused it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct TxnHeader {
    /// The session that sent the request, or 0 when the server itself deletes a container or TTL node.
    pub client_id: i64,
    /// The xid of the client's request.
    pub cxid: i32,
    /// The transaction's position in the history.
    pub zxid: Zxid,
    /// The leader's wall-clock time in milliseconds since the Unix epoch. It becomes the `ctime` or `mtime`
    /// of the affected nodes.
    pub time: i64,
    /// The transaction type: an op code, or -1 for a failed operation (see [`kind`]).
    pub kind: i32,
}

/// Transaction types, which are the op codes from `ZooDefs.OpCode`.
pub mod kind {
    pub const ERROR: i32 = -1;
    pub const CREATE: i32 = 1;
    pub const DELETE: i32 = 2;
    pub const SET_DATA: i32 = 5;
    pub const SET_ACL: i32 = 7;
    pub(crate) const CHECK: i32 = 13;
    pub const MULTI: i32 = 14;
    pub const CREATE2: i32 = 15;
    pub const RECONFIG: i32 = 16;
    pub const CREATE_CONTAINER: i32 = 19;
    pub const DELETE_CONTAINER: i32 = 20;
    pub const CREATE_TTL: i32 = 21;
    pub const CREATE_SESSION: i32 = -10;
    pub const CLOSE_SESSION: i32 = -11;

    /// Returns the type in the header of an encoded transaction.
    pub(crate) fn of_encoded(transaction: &[u8]) -> Option<i32> {
        Some(i32::from_be_bytes(transaction.get(28..32)?.try_into().ok()?))
    }
}

/// The body of a transaction that creates a znode.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct CreateTxn {
    /// The full path, including the sequence number of a sequential node.
    pub path: String,
    /// The node's data. `None` is Java's null, which is distinct from empty data.
    pub data: Option<Bytes>,
    /// The ACL after validation and expansion of `auth` entries (ZooKeeper's `fixupACL`).
    pub acl: Vec<Acl>,
    /// Whether the node is ephemeral. Its owner is the session in the transaction header.
    pub ephemeral: bool,
    /// The parent's `cversion` after this create. In logs from ZooKeeper 3.3 it is -1, which means that the
    /// current value is incremented.
    pub parent_cversion: i32,
}

/// Returns the ephemeral paths to list in a session's close transaction.
///
/// The list ends once its total length reaches [`CLOSE_PATHS_BYTES`], which bounds the size of the
/// transaction. Applying the transaction deletes all of the session's ephemerals, whether they are listed or
/// not.
pub fn limit_close_paths(ephemerals: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut bytes = 0;
    let fits = |path: &String| {
        let fits = bytes < CLOSE_PATHS_BYTES;
        bytes += path.len();
        fits
    };
    ephemerals.into_iter().take_while(fits).collect()
}

/// Returns whether a list from [`limit_close_paths`] is below the size limit, and therefore known to contain
/// all of the session's ephemerals.
pub fn close_paths_are_complete(listed: &[String]) -> bool {
    listed.iter().map(String::len).sum::<usize>() < CLOSE_PATHS_BYTES
}

/// The body of a transaction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Txn {
    /// Creates a session (type -10).
    CreateSession {
        /// The negotiated session timeout in milliseconds.
        timeout: i32,
    },
    /// Closes a session (type -11).
    CloseSession {
        /// The ephemerals to delete, in order. Any that [`limit_close_paths`] omitted are deleted after them.
        ///
        /// This is `None` in logs from ZooKeeper 3.5 and older, with `closeSessionTxn.enabled=false`, and if
        /// the list would make the transaction too large.
        paths: Option<Vec<String>>,
    },
    /// Creates a znode (type 1, or type 15 for `create2`).
    Create(CreateTxn),
    /// Creates a znode with a TTL in milliseconds (type 21).
    CreateTtl(CreateTxn, i64),
    /// Creates a container znode (type 19).
    CreateContainer(CreateTxn),
    /// Deletes a znode (type 2, or type 20 for `deleteContainer`).
    Delete {
        /// Path of the node.
        path: String,
    },
    /// Sets the data of a znode (type 5, or type 16 for a reconfiguration).
    SetData {
        /// Path of the node.
        path: String,
        /// New data.
        data: Option<Bytes>,
        /// New version.
        version: i32,
    },
    /// Sets the ACL of a znode (type 7).
    SetAcl {
        /// Path of the node.
        path: String,
        /// New ACL.
        acl: Vec<Acl>,
        /// New ACL version.
        version: i32,
    },
    /// A version check that succeeded (type 13). It occurs only inside a multi and has no effect.
    Check {
        /// Path of the node.
        path: String,
        /// The node's version at the time of the check, plus one.
        version: i32,
    },
    /// A failed operation (type -1). It has no effect, but still uses up a zxid.
    Error {
        /// The numeric error code (see `Code`).
        err: i32,
    },
    /// Several operations that are applied atomically (type 14). If any part is an error, none is applied.
    Multi(Vec<SubTxn>),
}

impl Txn {
    /// Returns the indices of the parts of a multi that have the type `of`. The result is empty for other
    /// transactions.
    #[inline]
    pub fn parts_of_kind(&self, of: i32) -> Vec<usize> {
        let Txn::Multi(parts) = self else { return Vec::new() };
        parts.iter().enumerate().filter(|(_, part)| part.kind == of).map(|(at, _)| at).collect()
    }

    /// Changes the type of the creates at the given indices of a multi to `to`, which is [`kind::CREATE`] or
    /// [`kind::CREATE2`].
    ///
    /// Both types have the same body and the same effect, and differ only in the reply. The parts of a failed
    /// multi are errors and are left unchanged.
    #[inline]
    pub(crate) fn retype_creates(&mut self, positions: &[usize], to: i32) {
        let Txn::Multi(parts) = self else { return };
        for at in positions {
            if let Some(SubTxn { kind, txn: Txn::Create(_) }) = parts.get_mut(*at) {
                *kind = to;
            }
        }
    }
}

/// One part of a multi transaction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SubTxn {
    /// The transaction type of the part.
    pub kind: i32,
    /// The body of the part.
    pub txn: Txn,
}

/// ZooKeeper's `TxnDigest`: the digest of the tree after the transaction has been applied.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TxnDigest {
    /// Version of the digest algorithm. A digest with a version other than [`DIGEST_VERSION`] is not
    /// compared.
    pub version: i32,
    /// The wrapping 64-bit sum of the digests of all nodes.
    pub digest: i64,
}

/// The version of the digest algorithm that Oxkeeper writes and compares, which is the one in ZooKeeper 3.9.
pub const DIGEST_VERSION: i32 = 2;

/// A complete transaction as it is stored in the log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Record {
    pub header: TxnHeader,
    /// The body of the transaction.
    pub txn: Txn,
    /// The digest. It is absent if `digest.enabled=false`, and in logs from before ZooKeeper 3.6. Oxkeeper
    /// also omits it from most error transactions, and from a close whose list of paths was too large.
    pub digest: Option<TxnDigest>,
}

/// Estimated size of an encoded transaction with a typical path and little data, used to size buffers.
const TYPICAL_ENTRY_BYTES: usize = 160;

impl Record {
    /// Encodes the header, body and digest. The result is both the log entry and the payload of a proposal.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.expected_len());
        encode(self, &mut out);
        out
    }

    /// Estimates the size of the output of [`encode`], for preallocating a buffer. Unusually long paths, ACLs
    /// or multi parts can exceed the estimate.
    pub(crate) fn expected_len(&self) -> usize {
        match &self.txn {
            Txn::SetData { data: Some(data), .. } | Txn::Create(CreateTxn { data: Some(data), .. }) => {
                TYPICAL_ENTRY_BYTES + data.len()
            }
            Txn::Multi(parts) => TYPICAL_ENTRY_BYTES * parts.len().max(1) + TYPICAL_ENTRY_BYTES / 2,
            _ => TYPICAL_ENTRY_BYTES + TYPICAL_ENTRY_BYTES / 2,
        }
    }
}
