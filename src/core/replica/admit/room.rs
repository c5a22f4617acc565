//! Keeps a transaction within the size that ZooKeeper can read.
//!
//! A transaction can be much larger than its request: an `auth` ACL entry expands to all of the client's
//! identities, and each invalid UTF-8 byte in an id becomes a three-byte replacement character. ZooKeeper
//! rejects any log record or proposal that is larger than `jute.maxbuffer` plus `jute.maxbuffer.extrasize`.
//! Oxkeeper must never write such a transaction, so that ZooKeeper servers can be members of the same
//! ensemble and can take over Oxkeeper's data.

use super::AdmissionError;
use crate::error::Code;
use crate::limits::SNAPSHOT_ACL_ENTRIES;
use crate::replica::config::ReplicaConfig;
use crate::types::Acl;

/// The size of the transaction header, the digest, and the length field of the list in a multi or a close.
const FIXED_BYTES: usize = 32 + 12 + 4;

/// The fixed size of one operation: the type and length fields of a part of a multi, the length of the path,
/// and a version.
const OPERATION_BYTES: usize = 4 + 4 + 4 + 4;

/// The number of bytes by which a transaction may still grow.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TxnSizeBudget(usize);

impl TxnSizeBudget {
    pub(crate) fn new(config: &ReplicaConfig) -> TxnSizeBudget {
        TxnSizeBudget(config.max_transaction.saturating_sub(FIXED_BYTES))
    }

    /// Reserves space for an operation on `path`. `bytes` is the size of its fields other than the path and
    /// the version.
    #[inline]
    pub(super) fn reserve_operation(&mut self, path: &str, bytes: usize) -> Result<(), AdmissionError> {
        self.0 = self.0.checked_sub(OPERATION_BYTES + path.len() + bytes).ok_or(Code::BadArguments)?;
        Ok(())
    }

    /// Reserves space for an ACL. Also refuses an ACL that is too large for a `getACL` reply or for a
    /// snapshot.
    #[inline]
    pub(super) fn reserve_acl(&mut self, config: &ReplicaConfig, acl: &[Acl]) -> Result<(), AdmissionError> {
        // Each entry has 12 fixed bytes: the permissions, and the lengths of its two strings.
        let entries: usize = acl.iter().map(|entry| 12 + entry.id.scheme.len() + entry.id.id.len()).sum();
        let is_readable = entries <= config.max_request && acl.len() <= SNAPSHOT_ACL_ENTRIES;
        self.0 = self.0.checked_sub(4 + entries).filter(|_| is_readable).ok_or(Code::InvalidAcl)?;
        Ok(())
    }

    /// Returns whether these paths fit in the transaction that closes a session.
    pub(super) fn fits_paths(self, paths: &[String]) -> bool {
        paths.iter().map(|path| 4 + path.len()).sum::<usize>() <= self.0
    }
}
