//! Keeps a transaction within the size that ZooKeeper reads.
//!
//! A transaction can be much longer than its request: an `auth` entry stands for all of the client's identities, and
//! each invalid byte of an id becomes three. ZooKeeper refuses a longer log record or proposal than `jute.maxbuffer`
//! plus `jute.maxbuffer.extrasize`. One such transaction would stop Java members and prevent a return to ZooKeeper.

use super::Refusal;
use crate::error::Code;
use crate::limits::SNAPSHOT_ACL_ENTRIES;
use crate::replica::config::ReplicaConfig;
use crate::types::Acl;

/// The transaction's header, its digest, and the length of the list in a multi or a close.
const FIXED_BYTES: usize = 32 + 12 + 4;

/// The type and the length of a part of a multi, the length of its path, and a version.
const OPERATION_BYTES: usize = 4 + 4 + 4 + 4;

/// The bytes that the transaction may still grow by.
#[derive(Clone, Copy, Debug)]
pub struct Room(usize);

impl Room {
    pub fn new(config: &ReplicaConfig) -> Room {
        Room(config.max_transaction.saturating_sub(FIXED_BYTES))
    }

    /// Reserves room for an operation on `path` whose other fields, apart from its version, take `bytes`.
    #[inline]
    pub(super) fn reserve_operation(&mut self, path: &str, bytes: usize) -> Result<(), Refusal> {
        self.0 = self.0.checked_sub(OPERATION_BYTES + path.len() + bytes).ok_or(Code::BadArguments)?;
        Ok(())
    }

    /// Reserves room for an ACL. An ACL that no reply to `getACL` or no snapshot could hold is refused too.
    #[inline]
    pub(super) fn reserve_acl(&mut self, config: &ReplicaConfig, acl: &[Acl]) -> Result<(), Refusal> {
        let entries: usize = acl.iter().map(|entry| 12 + entry.id.scheme.len() + entry.id.id.len()).sum();
        let is_readable = entries <= config.max_request && acl.len() <= SNAPSHOT_ACL_ENTRIES;
        self.0 = self.0.checked_sub(4 + entries).filter(|_| is_readable).ok_or(Code::InvalidAcl)?;
        Ok(())
    }

    /// Whether the close of a session can list these paths.
    pub(super) fn fits_paths(self, paths: &[String]) -> bool {
        paths.iter().map(|path| 4 + path.len()).sum::<usize>() <= self.0
    }
}
