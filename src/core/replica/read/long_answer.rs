//! Answers `getEphemerals` and multi-reads, whose replies can be arbitrarily large.
//!
//! A short reply is built in one go. A long reply is built by the core loop, one piece per step. The loop
//! applies no transaction between those steps, so all pieces show the same state of the tree.
//!
//! The parts of a multi-read are independent: a part that fails gets an error result, and the other parts
//! still run. Watch flags on the parts are ignored. A multi-read whose reply grows beyond [`OUTGOING_HARD`]
//! fails with `MarshallingError`, and one that exceeds a `multiRead.*` limit with `BadArguments`.

use super::ask::{ReadRequest, check_readable, write_data};
use crate::error::Code;
use crate::jute::Writer;
use crate::jute::records::write_stat;
use crate::limits::{
    ACL_ENTRIES_PER_UNIT, BYTES_PER_UNIT, OUTGOING_HARD, READS_PER_PART, SHARED_VALUE_BYTES,
};
use crate::proto::{
    MultiCursor, OpCode, ReadPart, Request, write_multi_end, write_multi_error, write_multi_header,
};
use crate::replica::audit::DeniedParts;
use crate::replica::shared::Shared;
use crate::replica::store::Store;
use crate::tree::{NodeId, NodeView};
use crate::types::Zxid;
use bytes::Bytes;

/// Returns the size limit of one piece. In this module, each of the following counts as one *unit*: a part
/// (one operation) of a multi-read, a child name or path in a listing, and 512 bytes of data.
/// `READS_PER_PART` of these units make one unit of the core's work.
fn piece_size(shared: &Shared) -> usize {
    READS_PER_PART * shared.config.batch_size("long-read-at-once")
}

/// A part of a multi-read, with its znode if that exists.
pub(super) type ResolvedPart<'a> = (ReadPart<'a>, Option<NodeView<'a>>);

/// Returns `None` if the request is a `getEphemerals` or a multi-read whose reply needs more than one piece.
/// Otherwise returns its parts, which only a multi-read has, so that they need not be looked up again.
#[inline]
pub(super) fn parts_if_short<'a>(
    shared: &Shared,
    store: &'a Store,
    ask: &ReadRequest<'a>,
) -> Option<Vec<ResolvedPart<'a>>> {
    match ask.op {
        OpCode::GetEphemerals if has_long_ephemerals(store, ask.conn.session_id().0, piece_size(shared)) => {
            None
        }
        OpCode::MultiRead => resolve_within(store, ask, piece_size(shared)),
        _ => Some(Vec::new()),
    }
}

/// Returns whether the paths of the session's ephemerals add up to more than `most` units.
fn has_long_ephemerals(store: &Store, session: i64, most: usize) -> bool {
    let mut size = 0;
    // Compare the count first because it is cheap. A few very long paths can also exceed the limit.
    store.tree.ephemerals_of(session) > most
        || store.tree.ephemerals(session).any(|path| {
            size += 1 + path.len() / BYTES_PER_UNIT;
            size > most
        })
}

fn resolve_from<'a>(
    store: &'a Store,
    from: MultiCursor,
    record: &'a [u8],
) -> impl Iterator<Item = ResolvedPart<'a>> {
    store.tree.get_each(from.reads(record), |part| &part.path)
}

/// Resolves the parts of a multi-read, unless answering it would cost more than `most` units. The estimate stops at
/// that limit, so its own cost is bounded too.
fn resolve_within<'a>(store: &'a Store, ask: &ReadRequest<'a>, most: usize) -> Option<Vec<ResolvedPart<'a>>> {
    let identities = ask.conn.identities().len();
    let mut parts = Vec::new();
    let mut size = 0;
    for (part, node) in resolve_from(store, MultiCursor::default(), ask.record) {
        size += 1 + node.map_or(0, |node| match part.op {
            OpCode::GetChildren => node.child_count() + node.list_bytes() / BYTES_PER_UNIT,
            _ => node.data_len() / BYTES_PER_UNIT,
        });
        // A permission check takes longer with a long ACL or many identities, even if the reply is small.
        size +=
            node.map_or(0, |node| READS_PER_PART * ((node.acl().len() + identities) / ACL_ENTRIES_PER_UNIT));
        if size > most {
            return None;
        }
        parts.push((part, node));
    }
    Some(parts)
}

/// A reply that is being built piece by piece, with the position at which the next piece continues.
#[derive(Debug, Default)]
pub(crate) struct LongAnswer {
    pieces: Vec<Bytes>,
    /// The total size of the pieces, in bytes.
    len: usize,
    /// The part of `len` that refers to data in the tree.
    pub(super) reused: usize,
    /// The last zxid of the tree when the first piece was built. It must be the same for every piece.
    zxid: Option<Zxid>,
    /// For `getEphemerals`: the ephemeral at which the next piece starts.
    ephemeral: NodeId,
    /// For `getEphemerals`: the number of paths written so far.
    paths: usize,
    /// For a multi-read: the part at which the next piece starts.
    part: MultiCursor,
    /// For a multi-read: the index of the next child, if the previous piece ended in the middle of a listing.
    child: Option<usize>,
    /// For a multi-read: the size that ZooKeeper compares with `multiRead.maxResponseBytes`. It includes the data,
    /// and for each child four bytes and the length of its name as a Java string.
    payload: usize,
    /// For a multi-read: the refused parts, for the audit log.
    denied: DeniedParts,
}

impl LongAnswer {
    /// Appends the complete body of a short reply to `out`.
    pub(super) fn write_short(
        shared: &Shared,
        store: &Store,
        ask: &ReadRequest<'_>,
        parts: Vec<ResolvedPart<'_>>,
        out: &mut Vec<u8>,
    ) -> Result<(), Code> {
        let mut answer = LongAnswer::default();
        let start = out.len();
        answer.write_head(ask.op, out);
        answer.write(shared, store, ask, parts.into_iter(), usize::MAX, out)?;
        // The number of paths precedes the paths but is known only now. Overwrite the 0 that `write_head`
        // wrote.
        if ask.op == OpCode::GetEphemerals {
            out[start..start + 4].copy_from_slice(&(answer.paths as u32).to_be_bytes());
        }
        Ok(())
    }

    /// Builds the next piece. Returns true if the reply is now complete.
    pub(crate) fn make_piece(
        &mut self,
        shared: &Shared,
        store: &Store,
        ask: &ReadRequest<'_>,
    ) -> Result<bool, Code> {
        let zxid = store.tree.last_zxid();
        assert_eq!(
            *self.zxid.get_or_insert(zxid),
            zxid,
            "the tree changed while a long reply was being built"
        );
        let mut piece = Vec::new();
        let parts = resolve_from(store, self.part, ask.record);
        let complete = self.write(shared, store, ask, parts, piece_size(shared), &mut piece)?;
        self.len += piece.len();
        self.pieces.push(piece.into());
        Ok(complete)
    }

    /// Appends the start of the reply body, which precedes the pieces. For `getEphemerals` this is the number
    /// of paths, which is known only after the last piece.
    pub(crate) fn write_head(&self, op: OpCode, out: &mut Vec<u8>) {
        if op == OpCode::GetEphemerals {
            Writer::new(out).length(self.paths);
        }
    }

    /// Returns the pieces and their total size in bytes.
    pub(crate) fn into_pieces(self) -> (Vec<Bytes>, usize) {
        (self.pieces, self.len)
    }

    /// Appends about `most` units of the reply to `out`. Returns true if the reply is now complete.
    fn write<'a>(
        &mut self,
        shared: &Shared,
        store: &Store,
        ask: &ReadRequest<'_>,
        parts: impl Iterator<Item = ResolvedPart<'a>>,
        most: usize,
        out: &mut Vec<u8>,
    ) -> Result<bool, Code> {
        match ask.op {
            OpCode::GetEphemerals => self.write_ephemerals(store, ask, most, out),
            _ => {
                let complete = self.write_parts(shared, store, ask, parts, most, out);
                // Finish the audit of refused parts when the request ends, whether it succeeded or failed.
                if complete != Ok(false) {
                    self.denied.finish(shared, ask);
                }
                complete
            }
        }
    }

    fn write_ephemerals(
        &mut self,
        store: &Store,
        ask: &ReadRequest<'_>,
        most: usize,
        out: &mut Vec<u8>,
    ) -> Result<bool, Code> {
        let Some(Request::GetEphemerals { prefix }) = Request::of_record(ask.op, ask.record) else {
            return Err(Code::MarshallingError);
        };
        // As in ZooKeeper, a blank prefix or "/" matches every path. The trimming follows Java's
        // `String.trim`.
        let all = matches!(prefix.trim_matches(|c| c <= ' '), "" | "/");
        let session = ask.conn.session_id().0;
        let mut size = 0;
        store.tree.note_visited(store.tree.ephemerals_of(session).min(most));
        for node in store.tree.ephemeral_nodes_from(session, self.ephemeral) {
            if size >= most {
                self.ephemeral = node.id();
                return Ok(false);
            }
            let path = node.path();
            // Building a path costs work even if it does not match the prefix.
            size += 1 + path.len() / BYTES_PER_UNIT;
            if all || path.starts_with(&*prefix) {
                Writer::new(out).string(Some(&path));
                self.paths += 1;
            }
        }
        Ok(true)
    }

    fn write_parts<'a>(
        &mut self,
        shared: &Shared,
        store: &Store,
        ask: &ReadRequest<'_>,
        mut parts: impl Iterator<Item = ResolvedPart<'a>>,
        most: usize,
        out: &mut Vec<u8>,
    ) -> Result<bool, Code> {
        let start = out.len();
        let multi_read = shared.config.memory.multi_read;
        let mut size = 0;
        while size < most {
            let Some((part, node)) = parts.next() else {
                if !self.part.is_at_end(ask.record) {
                    return Err(Code::MarshallingError);
                }
                write_multi_end(out);
                return Ok(true);
            };
            if multi_read.max_ops.is_some_and(|limit| part.next.count() > limit) {
                return Err(Code::BadArguments);
            }
            // A small request can ask for the same large znode many times, so the size of the reply needs its
            // own limit, which is checked before each new part.
            if self.child.is_none() && self.len + out.len() - start > OUTGOING_HARD {
                return Err(Code::MarshallingError);
            }
            let checked = ask.checks.cost();
            let part_ask = ReadRequest { op: part.op, ..*ask };
            size += match self.permitted_node(shared, &part_ask, &part.path, node) {
                Ok(node) if part.op == OpCode::GetData => self.write_value(shared, &node, out),
                Ok(node) => self.write_listing(shared, store, &node, most - size, out),
                Err(code) => self.write_error(shared, &part_ask, &part.path, code, out),
            };
            if multi_read.max_response_bytes.is_some_and(|limit| self.payload > limit) {
                return Err(Code::BadArguments);
            }
            // Count the part's ACL check towards the size of the piece.
            size += READS_PER_PART * (ask.checks.cost() - checked) as usize;
            // If this piece ends in the middle of a listing, the next piece starts with the same part.
            if self.child.is_some() {
                break;
            }
            self.part = part.next;
        }
        Ok(false)
    }

    /// Returns the znode of a part if it exists, and its ACL and the policies let the caller read it.
    fn permitted_node<'s>(
        &self,
        shared: &Shared,
        ask: &ReadRequest<'_>,
        path: &str,
        node: Option<NodeView<'s>>,
    ) -> Result<NodeView<'s>, Code> {
        let found = check_readable(shared, ask, node);
        let acl_refuses = matches!(found, Err(Code::NoAuth));
        // A listing that has begun must be completed, even if the policies have changed since.
        let is_permitted = self.child.is_some() || ask.conn.policy_permits_read(shared, path, acl_refuses);
        if is_permitted { found } else { Err(Code::NoAuth) }
    }

    /// Writes the result of a part that has failed, and returns the number of units used.
    fn write_error(
        &mut self,
        shared: &Shared,
        ask: &ReadRequest<'_>,
        path: &str,
        code: Code,
        out: &mut Vec<u8>,
    ) -> usize {
        write_multi_error(out, code.number());
        if !shared.audited() {
            return 1;
        }
        // Auditing the refusal makes this part more expensive than a plain error result.
        self.denied.refused(shared, ask, path, code);
        READS_PER_PART
    }

    /// Writes the result of a `getData`, and returns the number of units used. In a long reply, large data becomes
    /// a shared piece of its own.
    fn write_value(&mut self, shared: &Shared, node: &NodeView<'_>, out: &mut Vec<u8>) -> usize {
        write_multi_header(out, OpCode::GetData.number(), 0);
        self.payload += node.data_len();
        let is_in_pieces = self.zxid.is_some();
        if !is_in_pieces || node.data_len() < SHARED_VALUE_BYTES || shared.config.output_pressure.is_none() {
            write_data(node, out);
        } else {
            let value = node.shared_data();
            Writer::new(out).length(value.len());
            self.len += out.len() + value.len();
            self.reused += value.len();
            self.pieces.extend([std::mem::take(out).into(), value]);
            write_stat(&mut Writer::new(out), &node.stat());
        }
        1 + node.data_len() / BYTES_PER_UNIT
    }

    /// Writes the result of a `getChildren`, and returns the number of units used. It stops after about `most`
    /// units and continues in the next piece.
    fn write_listing(
        &mut self,
        shared: &Shared,
        store: &Store,
        node: &NodeView<'_>,
        most: usize,
        out: &mut Vec<u8>,
    ) -> usize {
        // The header and the child count are written only at the start of a listing, not when a piece
        // continues one.
        let first = self.child.unwrap_or_else(|| {
            write_multi_header(out, OpCode::GetChildren.number(), 0);
            Writer::new(out).length(node.child_count());
            0
        });
        let mut names = 0;
        let mut size = 0;
        for child in node.children_from(first) {
            if size >= most {
                break;
            }
            Writer::new(out).string(Some(child.name()));
            if shared.config.memory.multi_read.max_response_bytes.is_some() {
                self.payload += 4 + child.name().encode_utf16().count();
            }
            names += 1;
            size += 1 + child.name().len() / BYTES_PER_UNIT;
        }
        store.tree.note_visited(names);
        self.child = Some(first + names).filter(|next| *next < node.child_count());
        1 + size
    }
}
