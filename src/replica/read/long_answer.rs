//! Answers `getEphemerals` and multi-reads, whose length the client decides.
//!
//! A short answer is built at once. A long one is built by the core in pieces, and the core applies nothing in between.
//! The parts of a multi-read are independent: a refused part is an error result among the others. Their watch flags are
//! ignored. A reply larger than [`OUTGOING_HARD`] fails with `MarshallingError`.

use super::ask::{Ask, readable, write_data};
use crate::error::Code;
use crate::jute::Writer;
use crate::limits::{ACL_ENTRIES_A_UNIT, BYTES_A_UNIT, OUTGOING_HARD, READS_A_PART};
use crate::proto::{MULTI_END, MultiCursor, OpCode, Request, write_multi_end, write_multi_header};
use crate::replica::audit::DeniedParts;
use crate::replica::shared::Shared;
use crate::replica::store::Store;
use crate::tree::NodeId;
use crate::types::Zxid;
use bytes::Bytes;

/// The size of a piece, where a part, a name and half a KiB of data each count as 1.
fn piece_size(shared: &Shared) -> usize {
    READS_A_PART * shared.config.portion("long-read-at-once")
}

/// Whether the request is one of these two, and its answer needs more than one piece.
#[inline]
pub fn is_long(shared: &Shared, store: &Store, ask: &Ask<'_>) -> bool {
    match ask.op {
        OpCode::GetEphemerals => has_long_ephemerals(store, ask.conn.session_id().0, piece_size(shared)),
        OpCode::MultiRead => has_long_parts(store, ask, piece_size(shared)),
        _ => false,
    }
}

fn has_long_ephemerals(store: &Store, session: i64, most: usize) -> bool {
    let mut size = 0;
    store.tree.ephemerals_of(session) > most
        || store.tree.ephemerals(session).any(|path| {
            size += 1 + path.len() / BYTES_A_UNIT;
            size > most
        })
}

fn has_long_parts(store: &Store, ask: &Ask<'_>, most: usize) -> bool {
    let identities = ask.conn.identities().len();
    let (mut cursor, mut size) = (MultiCursor::default(), 0);
    while size <= most
        && let Ok(Some(part)) = cursor.next(ask.record)
    {
        let node = part.request.path().and_then(|path| store.tree.get(path));
        size += 1 + node.map_or(0, |node| match part.op {
            OpCode::GetChildren => node.child_count() + node.list_bytes() / BYTES_A_UNIT,
            _ => node.data_len() / BYTES_A_UNIT,
        });
        size += node.map_or(0, |node| READS_A_PART * ((node.acl().len() + identities) / ACL_ENTRIES_A_UNIT));
    }
    size > most
}

/// The progress of an answer.
#[derive(Debug, Default)]
pub struct LongAnswer {
    pieces: Vec<Bytes>,
    /// The total size of the pieces.
    len: usize,
    /// The state of the tree that all pieces must show.
    zxid: Option<Zxid>,
    /// For `getEphemerals`: the next ephemeral, and the number of paths so far.
    ephemeral: NodeId,
    paths: usize,
    /// For a multi-read: the next part, and the next child if the last piece ended within a listing.
    part: MultiCursor,
    child: Option<usize>,
    denied: DeniedParts,
}

impl LongAnswer {
    /// Appends the whole body of a short answer.
    pub fn write_short(shared: &Shared, store: &Store, ask: &Ask<'_>, out: &mut Vec<u8>) -> Result<(), Code> {
        let (mut answer, start) = (LongAnswer::default(), out.len());
        answer.write_head(ask.op, out);
        answer.write(shared, store, ask, usize::MAX, out)?;
        if ask.op == OpCode::GetEphemerals {
            out[start..start + 4].copy_from_slice(&(answer.paths as u32).to_be_bytes());
        }
        Ok(())
    }

    /// Builds one piece. Returns true if it was the last one.
    pub fn make_piece(&mut self, shared: &Shared, store: &Store, ask: &Ask<'_>) -> Result<bool, Code> {
        let zxid = store.tree.last_zxid();
        assert_eq!(*self.zxid.get_or_insert(zxid), zxid, "the tree has changed under a long answer");
        let mut piece = Vec::new();
        let complete = self.write(shared, store, ask, piece_size(shared), &mut piece)?;
        self.len += piece.len();
        self.pieces.push(piece.into());
        Ok(complete)
    }

    /// Appends the bytes that precede the pieces. They are known only when all pieces are built.
    pub fn write_head(&self, op: OpCode, out: &mut Vec<u8>) {
        if op == OpCode::GetEphemerals {
            Writer::new(out).length(self.paths);
        }
    }

    /// The pieces and their total size.
    pub fn into_pieces(self) -> (Vec<Bytes>, usize) {
        (self.pieces, self.len)
    }

    fn write(
        &mut self,
        shared: &Shared,
        store: &Store,
        ask: &Ask<'_>,
        most: usize,
        out: &mut Vec<u8>,
    ) -> Result<bool, Code> {
        match ask.op {
            OpCode::GetEphemerals => self.write_ephemerals(store, ask, most, out),
            _ => {
                let complete = self.write_parts(shared, store, ask, most, out);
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
        ask: &Ask<'_>,
        most: usize,
        out: &mut Vec<u8>,
    ) -> Result<bool, Code> {
        let Some(Request::GetEphemerals { prefix }) = Request::of_record(ask.op, ask.record) else {
            return Err(Code::MarshallingError);
        };
        let all = matches!(prefix.trim_matches(|c| c <= ' '), "" | "/");
        let (session, mut size) = (ask.conn.session_id().0, 0);
        store.tree.note_visited(store.tree.ephemerals_of(session).min(most));
        for node in store.tree.ephemeral_nodes_from(session, self.ephemeral) {
            if size >= most {
                self.ephemeral = node.id();
                return Ok(false);
            }
            let path = node.path();
            size += 1 + path.len() / BYTES_A_UNIT;
            if all || path.starts_with(&*prefix) {
                Writer::new(out).string(Some(&path));
                self.paths += 1;
            }
        }
        Ok(true)
    }

    fn write_parts(
        &mut self,
        shared: &Shared,
        store: &Store,
        ask: &Ask<'_>,
        most: usize,
        out: &mut Vec<u8>,
    ) -> Result<bool, Code> {
        let (start, mut size) = (out.len(), 0);
        while size < most {
            let mut next = self.part;
            let Some(part) = next.next(ask.record).map_err(|_| Code::MarshallingError)? else {
                write_multi_end(out);
                return Ok(true);
            };
            let (Request::GetData { path, .. } | Request::GetChildren { path, .. }) = &part.request else {
                return Err(Code::MarshallingError);
            };
            if self.child.is_none() && self.len + out.len() - start > OUTGOING_HARD {
                return Err(Code::MarshallingError);
            }
            let checked = ask.checks.cost();
            size += self.write_part(shared, store, &Ask { op: part.op, ..*ask }, path, most - size, out);
            size += READS_A_PART * (ask.checks.cost() - checked) as usize;
            if self.child.is_none() {
                self.part = next;
            }
        }
        Ok(false)
    }

    /// Writes one result, or names of a listing up to the size `most`. Returns the size written, in the units of a piece.
    fn write_part(
        &mut self,
        shared: &Shared,
        store: &Store,
        ask: &Ask<'_>,
        path: &str,
        most: usize,
        out: &mut Vec<u8>,
    ) -> usize {
        let node = match readable(shared, store, ask, path) {
            Ok(node) => node,
            Err(code) => {
                write_multi_header(out, MULTI_END, code.number());
                Writer::new(out).i32(code.number());
                if !shared.audited() {
                    return 1;
                }
                self.denied.refused(shared, ask, path, code);
                return READS_A_PART;
            }
        };
        if ask.op == OpCode::GetData {
            write_multi_header(out, ask.op.number(), 0);
            write_data(&node, out);
            return 1 + node.data_len() / BYTES_A_UNIT;
        }
        let first = self.child.unwrap_or_else(|| {
            write_multi_header(out, ask.op.number(), 0);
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
            names += 1;
            size += 1 + child.name().len() / BYTES_A_UNIT;
        }
        store.tree.note_visited(names);
        self.child = Some(first + names).filter(|next| *next < node.child_count());
        1 + size
    }
}
