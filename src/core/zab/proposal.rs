//! Reads the parts of an encoded transaction that the protocol needs: its zxid, the session that it closes
//! and, for a reconfiguration, the new configuration.
//!
//! The protocol treats the rest of a transaction as opaque bytes. Malformed input yields `None` and never
//! panics.

use super::types::Proposal;
use crate::config::quorum::Ensemble;
use crate::txn::{self, Txn, kind};
use crate::types::{SessionId, Zxid};

/// Offset of the zxid in the transaction header, after the session id and the xid.
const ZXID_AT: usize = 8 + 4;

/// Offset of the transaction type, after the zxid and the timestamp.
const KIND_AT: usize = ZXID_AT + 8 + 8;

impl Proposal {
    /// The zxid in the encoded header, which must match the zxid under which the transaction is proposed.
    pub(super) fn inner_zxid(&self) -> Option<Zxid> {
        let bytes = self.bytes.get(ZXID_AT..ZXID_AT + 8)?;
        bytes.try_into().ok().map(|b| Zxid(i64::from_be_bytes(b)))
    }

    fn kind(&self) -> Option<i32> {
        self.bytes.get(KIND_AT..KIND_AT + 4)?.try_into().ok().map(i32::from_be_bytes)
    }

    /// Returns the session if this transaction closes one.
    pub(super) fn closed_session(&self) -> Option<SessionId> {
        let session = SessionId(i64::from_be_bytes(*self.bytes.first_chunk()?));
        (self.kind()? == kind::CLOSE_SESSION).then_some(session)
    }

    /// Returns the proposed configuration if this transaction is a reconfiguration.
    pub(crate) fn configuration(&self) -> Option<Ensemble> {
        // Check the type first, so that ordinary transactions do not have to be decoded.
        if self.kind()? != kind::RECONFIG {
            return None;
        }
        match txn::decode(&self.bytes).ok()?.txn {
            Txn::SetData { data: Some(data), .. } => {
                Ensemble::parse(std::str::from_utf8(&data).ok()?, true).ok()
            }
            _ => None,
        }
    }
}
