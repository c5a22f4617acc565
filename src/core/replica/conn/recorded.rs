//! Holds a connection's output back until the audit records about it have been written.
//!
//! A client that pipelines its writes may always have a record that is newer than the audit file. Its earlier replies
//! must not wait for that one. The queue therefore remembers how long it was when it first had to wait, and releases
//! that much as soon as the records of that moment are written.

use std::sync::atomic::Ordering;

use super::{AfterSend, Conn, OutgoingQueue};

/// The first bytes of a queue, and the last audit record that they can depend on.
#[derive(Clone, Copy, Default)]
pub(super) struct AuditedPrefix {
    len: usize,
    position: u64,
}

impl OutgoingQueue {
    /// Moves the audited prefix to the end of `into`. `limit` applies only to long replies.
    fn take_prefix(&mut self, into: &mut Vec<u8>, limit: usize) {
        let end = into.len() + self.audited_prefix.len;
        if let Some(long) = &mut self.long {
            long.take(into, limit.min(end));
        }
        self.long.take_if(|long| long.pieces.is_empty());
        if self.long.is_none() {
            into.extend(self.bytes.drain(..end - into.len()));
        }
        self.audited_prefix.len = end - into.len();
    }
}

impl Conn {
    /// Holds back further output until the audit records up to the position `sequence` are written.
    pub fn wait_for_record(&self, sequence: u64) {
        self.audit_position.fetch_max(sequence, Ordering::AcqRel);
    }

    /// Like [`Conn::take_chunk_of`], but takes nothing that may depend on an audit record after the position `safe`.
    pub fn take_if_recorded(
        &self,
        safe: u64,
        chunk: usize,
        into: &mut Vec<u8>,
        may_send: impl FnOnce() -> bool,
    ) -> Option<AfterSend> {
        let mut q = self.queue.lock();
        // A record's position is stored before its reply is queued. Reading the position with the queue
        // locked therefore covers every reply in the queue.
        let position = self.audit_position.load(Ordering::Acquire);
        if position <= safe {
            q.audited_prefix = AuditedPrefix::default();
            return q.is_sendable(may_send).then(|| self.take(&mut q, into, chunk));
        }
        if q.audited_prefix.len == 0 {
            let len = q.bytes.len() + q.long.as_ref().map_or(0, |long| long.size);
            q.audited_prefix = AuditedPrefix { len, position };
        }
        if q.audited_prefix.position > safe || !q.is_sendable(may_send) {
            return None;
        }
        q.take_prefix(into, chunk);
        self.queued.store(q.len(), Ordering::Relaxed);
        Some(AfterSend { close_after: false, more: true })
    }
}
