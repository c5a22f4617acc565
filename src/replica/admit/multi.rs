//! Admits a multi: all its parts under one zxid, or none. A long one takes several steps.
//!
//! # Invariants
//!
//! * Every part sees the changes of the parts before it, and the same time and session state as the first one.
//! * After the first refusal all changes of the multi are undone. The transaction then has only error parts: OK before the
//!   refused part, the refusal's code for it, and RUNTIMEINCONSISTENCY after it.
//! * A part that cannot be decoded, or that is not a write, fails the whole request, even if it comes after a refusal.

use super::changes::Mark;
use super::{Admission, Admitted, NO_ROOM, Refusal, Room};
use crate::auth::rules::{PartOf, part_of};
use crate::error::Code;
use crate::proto::MultiCursor;
use crate::txn::{SubTxn, Txn, kind};
use crate::types::mutant;
use bytes::Bytes;
use std::cell::OnceCell;

/// Changes that a part records at most: its znode and the parent.
const CHANGES_A_PART: usize = 2;

/// A multi between two steps of its admission.
pub struct OpenMulti {
    progress: Progress,
    frame: Bytes,
    checked: OnceCell<Result<(), Refusal>>,
    room: Room,
    wall_ms: i64,
}

struct Progress {
    cursor: MultiCursor,
    mark: Mark,
    parts: Vec<SubTxn>,
    /// The part that was refused, and why.
    refused: Option<(usize, Code)>,
    malformed: bool,
    /// Parts that have become error parts.
    errors: usize,
}

impl Admission<'_> {
    pub(super) fn multi(&mut self, frame: &Bytes) -> Admitted {
        let (cursor, mark, parts) = (MultiCursor::default(), self.outstanding.mark(), self.txn_pool.list());
        self.multi_step(Progress { cursor, mark, parts, refused: None, malformed: false, errors: 0 }, frame)
    }

    /// Takes the next step of a multi.
    pub fn resume(&mut self, open: OpenMulti) -> Admitted {
        (self.checked, self.room, self.wall_ms) = (open.checked, open.room, open.wall_ms);
        self.multi_step(open.progress, &open.frame)
    }

    fn multi_step(&mut self, mut multi: Progress, frame: &Bytes) -> Admitted {
        let most = self.config.portion("multi-admitted-at-once");
        let is_read = self.admit_parts(&mut multi, frame, most);
        let fails = multi.malformed || multi.refused.is_some();
        if is_read && fails && mutant::on("multi-partial") {
            multi.parts.truncate(1);
        } else if !is_read || fails && !self.take_back(&mut multi, most) {
            let (checked, room, wall_ms) = (self.checked.clone(), self.room, self.wall_ms);
            let open = OpenMulti { progress: multi, frame: frame.clone(), checked, room, wall_ms };
            return Admitted::Open(Box::new(open));
        }
        self.outstanding.keep(multi.mark);
        match multi.refused {
            _ if multi.malformed => Admitted::Txn(self.failed(Code::MarshallingError)),
            Some((_, code)) if code == NO_ROOM.0 => Admitted::Refused(code),
            _ => Admitted::Txn(self.record(kind::MULTI, Txn::Multi(multi.parts))),
        }
    }

    /// Reads up to `most` parts, fewer if their permission checks are expensive, and admits those before a refusal.
    /// Returns true when there are no more to read.
    fn admit_parts(&mut self, multi: &mut Progress, frame: &Bytes, most: usize) -> bool {
        for admitted in 0..most {
            let is_spent = admitted as u64 + self.checks.cost() >= most as u64;
            if multi.malformed || is_spent && !mutant::on("acl-checks-unbounded") {
                break;
            }
            match multi.cursor.next(frame) {
                Ok(None) => return true,
                Ok(Some(op)) if part_of(op.op) != PartOf::Multi => multi.malformed = true,
                Ok(Some(_)) if multi.refused.is_some() => {}
                Ok(Some(mut op)) => match self.one(&mut op.request, frame, Some(&mut multi.mark)) {
                    Ok(part) => multi.parts.push(part),
                    Err(Refusal(code)) => multi.refused = Some((multi.parts.len(), code)),
                },
                Err(_) => multi.malformed = true,
            }
        }
        multi.malformed || multi.cursor.is_at_end(frame)
    }

    /// Undoes up to `most` parts, and turns as many into errors; true when that was all.
    fn take_back(&mut self, multi: &mut Progress, most: usize) -> bool {
        let undone = self.outstanding.undo(&mut multi.mark, most * CHANGES_A_PART);
        let (failed, code) = multi.refused.unwrap_or((0, Code::MarshallingError));
        let end = multi.cursor.count().min(multi.errors + most);
        for i in std::mem::replace(&mut multi.errors, end)..end {
            match multi.parts.get_mut(i) {
                Some(part) => *part = error_part(i, failed, code),
                None => multi.parts.push(error_part(i, failed, code)),
            }
        }
        undone && end == multi.cursor.count()
    }
}

fn error_part(i: usize, failed: usize, code: Code) -> SubTxn {
    let err = match i.cmp(&failed) {
        std::cmp::Ordering::Less => Code::Ok,
        std::cmp::Ordering::Equal => code,
        std::cmp::Ordering::Greater => Code::RuntimeInconsistency,
    };
    SubTxn { kind: kind::ERROR, txn: Txn::Error { err: err.number() } }
}
