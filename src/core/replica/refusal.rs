//! Describes why a request is refused, and encodes the reply to it.
//!
//! # Invariants
//!
//! * The reply to a well-formed multi has one result for each part, whatever has refused it. The C client reads
//!   the results without looking at the reply's header, and aborts its process if they are missing.
//! * An error that ZooKeeper reports in the header is in the header here too. kazoo raises an exception only for
//!   such an error, so an application that ignores the results would otherwise miss it.

use crate::error::Code;
use crate::proto::{
    ErrorCodes, FrameBuilder, MultiCursor, OpCode, ReplyHeader, write_multi_end, write_multi_error,
};
use crate::types::Zxid;
use std::cmp::Ordering;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Refusal {
    /// One operation is refused, for example by an ACL or a policy, or for lack of space. `index` is its position
    /// in a multi, and 0 in any other request.
    Operation { index: u32, code: Code },
    /// The request is refused whatever its operations are, because of the state of the server or the session.
    Request(Code),
}

impl Refusal {
    pub(crate) fn of_operation(index: usize, code: Code) -> Refusal {
        // `MULTI_OPS` keeps the index within 32 bits.
        Refusal::Operation { index: index as u32, code }
    }

    pub(crate) fn code(self) -> Code {
        match self {
            Refusal::Operation { code, .. } | Refusal::Request(code) => code,
        }
    }

    /// Returns the position of the part of a multi whose result has the error.
    pub(crate) fn failed_part(self) -> usize {
        match self {
            Refusal::Operation { index, .. } => index as usize,
            Refusal::Request(_) => 0,
        }
    }

    /// Returns the result of a part of the refused multi, as ZooKeeper's `PrepRequestProcessor` assigns it.
    pub(crate) fn code_of_part(self, part: usize) -> Code {
        match part.cmp(&self.failed_part()) {
            Ordering::Less => Code::Ok,
            Ordering::Equal => self.code(),
            Ordering::Greater => Code::RuntimeInconsistency,
        }
    }

    /// Returns the number of results in the reply, or `None` if the reply has only a header. As in ZooKeeper, a
    /// malformed multi gets no results.
    pub(crate) fn result_count(self, op: OpCode, record: &[u8]) -> Option<usize> {
        let has_results = op == OpCode::Multi && self.code() != Code::MarshallingError;
        has_results.then(|| MultiCursor::each(record, drop).ok())?
    }

    /// Appends the reply frame to `out` and returns its length. `results` comes from [`Refusal::result_count`].
    pub(crate) fn encode(
        self,
        xid: i32,
        zxid: Zxid,
        results: Option<usize>,
        codes: ErrorCodes,
        out: &mut Vec<u8>,
    ) -> usize {
        let in_header = match (self, results) {
            (Refusal::Operation { .. }, Some(_)) => Code::Ok,
            _ => codes.translate(self.code()),
        };
        let frame = FrameBuilder::reply(out, ReplyHeader { xid, zxid, err: in_header.number() });
        if let Some(count) = results {
            for part in 0..count {
                write_multi_error(out, codes.translate(self.code_of_part(part)).number());
            }
            write_multi_end(out);
        }
        frame.finish(out)
    }
}
