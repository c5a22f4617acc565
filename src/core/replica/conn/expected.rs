//! Estimates the size of replies, for the flow control of the reads that wait in the core.
//!
//! The core cannot make a queued read wait for its client. The read must not see a later write of its
//! session, and that write cannot be delayed without delaying every transaction after it. A connection
//! therefore stops accepting requests as soon as its queued reads are *expected* to produce
//! [`EXPECTED_REPLY_BYTES`]. The remaining requests stay in the socket, so nothing is reordered.
//!
//! The estimate is too low if another session enlarges a znode while reads of it are queued. Their replies
//! then refer to the data in the tree.

use crate::limits::REPLY_ITEM_BYTES;
use crate::proto::{MultiCursor, OpCode, Request};
use crate::replica::store::Store;
use crate::tree::{NodeView, Tree};
use crate::types::{SessionId, mutant};
use parking_lot::RwLockReadGuard;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

/// Expected size of the replies to a connection's queued reads, in bytes, at which the server stops reading
/// from that connection. A client that alternates writes and large reads gets this much per commit.
const EXPECTED_REPLY_BYTES: u32 = 1 << 20;

#[derive(Default)]
pub(in crate::replica) struct ExpectedReplies {
    /// The sum of the estimates for the queued reads.
    bytes: AtomicU32,
    /// The size of the largest write since the connection had nothing in flight. A queued read may return
    /// that data, which is not in the tree yet.
    largest_write: AtomicU32,
}

impl ExpectedReplies {
    /// Forgets all requests, including those that were refused. Nothing may be in flight.
    #[inline]
    pub(super) fn reset(&self) {
        self.bytes.store(0, Relaxed);
        self.largest_write.store(0, Relaxed);
    }

    /// Counts a request that goes to the core. Returns the value to pass to [`ExpectedReplies::answered`].
    /// Only reads lock the store.
    #[inline]
    pub(super) fn add<'s>(
        &self,
        store: impl FnOnce() -> RwLockReadGuard<'s, Store>,
        session: SessionId,
        op: OpCode,
        record: &[u8],
    ) -> u32 {
        let Some(estimate) = self.of_read(store, session, op, record) else {
            if op.is_ordered() && capped(record.len()) > self.largest_write.load(Relaxed) {
                self.largest_write.store(capped(record.len()), Relaxed);
            }
            return 0;
        };
        self.bytes.fetch_add(estimate, Relaxed);
        estimate
    }

    /// Returns `None` for the other requests. Their replies are short, or proportional to the requests, which have
    /// their own limit.
    #[inline]
    pub(super) fn of_read<'s>(
        &self,
        store: impl FnOnce() -> RwLockReadGuard<'s, Store>,
        session: SessionId,
        op: OpCode,
        record: &[u8],
    ) -> Option<u32> {
        match op {
            OpCode::GetData | OpCode::GetChildren | OpCode::GetChildren2 | OpCode::GetAcl => {
                Some(Request::of_record(op, record).map_or(0, |read| self.estimate(&store().tree, &read)))
            }
            OpCode::MultiRead => Some(self.estimate_parts(&store().tree, record)),
            OpCode::GetEphemerals => Some(capped(store().tree.ephemerals_of(session.0) * REPLY_ITEM_BYTES)),
            _ => None,
        }
    }

    /// Removes a read whose reply is in the outgoing queue, where it counts with its real size.
    #[inline]
    pub(in crate::replica) fn answered(&self, estimate: u32) {
        let _ = self.bytes.try_update(Relaxed, Relaxed, |bytes| Some(bytes.saturating_sub(estimate)));
    }

    #[inline]
    pub(super) fn is_full(&self) -> bool {
        self.bytes.load(Relaxed) >= EXPECTED_REPLY_BYTES && !mutant::on("queued-reads-unlimited")
    }

    fn estimate(&self, tree: &Tree, read: &Request<'_>) -> u32 {
        let size = |node: NodeView<'_>| match read {
            Request::GetChildren { .. } => node.list_bytes(),
            Request::GetAcl { .. } => node.acl().len() * REPLY_ITEM_BYTES,
            _ => node.data_len(),
        };
        let current = read.path().and_then(|path| tree.get(path)).map_or(0, size);
        capped(REPLY_ITEM_BYTES + current).max(self.largest_write.load(Relaxed))
    }

    /// Stops at the limit, which bounds the number of lookups under the store's lock.
    fn estimate_parts(&self, tree: &Tree, record: &[u8]) -> u32 {
        let mut cursor = MultiCursor::default();
        let mut sum = 0;
        while sum < EXPECTED_REPLY_BYTES
            && let Ok(Some(part)) = cursor.next(record)
        {
            sum += self.estimate(tree, &part.request);
        }
        sum
    }
}

/// All sizes from the limit upward have the same effect.
fn capped(bytes: usize) -> u32 {
    bytes.min(EXPECTED_REPLY_BYTES as usize) as u32
}
