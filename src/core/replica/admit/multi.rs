//! Admits a multi, whose parts either all succeed under one zxid or all fail. A long multi is admitted in
//! several steps.
//!
//! # Invariants
//!
//! * Every part sees the changes of the parts before it, and the same time and session state as the first
//!   part.
//! * If a part is refused, all changes of the multi are undone, and the transaction contains only error
//!   parts. The parts before the refused one have the code `Ok`, the refused part has its own error, and the
//!   parts after it have `RuntimeInconsistency`.
//! * A part that cannot be decoded, or that is not allowed in a multi, fails the whole request with
//!   `MarshallingError`, even if it comes after a refused part.

use super::changes::Savepoint;
use super::{Admission, AdmissionError, Admitted, NO_SPACE, TxnSizeBudget};
use crate::auth::rules::{PartOf, part_of};
use crate::error::Code;
use crate::proto::{MultiCursor, OpCode};
use crate::replica::refusal::Refusal;
use crate::txn::{SubTxn, Txn, kind};
use crate::types::mutant;
use bytes::Bytes;
use std::cell::OnceCell;

/// The maximum number of changes that one part records: one for its znode and one for the parent.
const CHANGES_PER_PART: usize = 2;

/// A multi between two steps of its admission.
pub(crate) struct OpenMulti {
    progress: MultiAdmission,
    frame: Bytes,
    session_check: OnceCell<Result<(), AdmissionError>>,
    size_budget: TxnSizeBudget,
    wall_ms: i64,
}

/// The progress of a multi's admission.
struct MultiAdmission {
    cursor: MultiCursor,
    savepoint: Savepoint,
    parts: Vec<SubTxn>,
    refused: Option<Refusal>,
    /// Whether a part could not be decoded or is not allowed in a multi.
    malformed: bool,
    /// The number of parts that have been replaced by error parts so far.
    errors: usize,
}

impl MultiAdmission {
    /// Records the result of admitting the next part.
    #[inline(always)]
    fn record(&mut self, result: Result<SubTxn, AdmissionError>) {
        match result {
            Ok(part) => self.parts.push(part),
            Err(AdmissionError(code)) => self.refused = Some(Refusal::of_operation(self.parts.len(), code)),
        }
    }

    /// Returns the part that gets the error if the multi as a whole does not fit into memory.
    fn first_part_with_data(&self) -> usize {
        self.parts
            .iter()
            .position(|part| !matches!(part.txn, Txn::Check { .. } | Txn::Delete { .. }))
            .unwrap_or(0)
    }
}

impl Admission<'_> {
    /// Runs the first step of admitting a multi.
    pub(super) fn multi(&mut self, frame: &Bytes) -> Admitted {
        let cursor = MultiCursor::default();
        let mark = self.outstanding.savepoint();
        let parts = self.txn_pool.list();
        self.multi_step(
            MultiAdmission { cursor, savepoint: mark, parts, refused: None, malformed: false, errors: 0 },
            frame,
        )
    }

    /// Like [`Admission::multi`], for a session that is known to have ended. The first part fails.
    pub(crate) fn fail_multi_as_expired(&mut self, frame: &Bytes) -> Admitted {
        self.session_check = OnceCell::from(Err(Code::SessionExpired.into()));
        self.admit(OpCode::Multi, frame)
    }

    /// Runs the next step of admitting a multi.
    pub(crate) fn resume(&mut self, open: OpenMulti) -> Admitted {
        // Each step has a new `Admission`, so restore the values that must carry over from the previous step.
        (self.session_check, self.size_budget, self.wall_ms) =
            (open.session_check, open.size_budget, open.wall_ms);
        self.multi_step(open.progress, &open.frame)
    }

    fn multi_step(&mut self, mut multi: MultiAdmission, frame: &Bytes) -> Admitted {
        let most = self.config.batch_size("multi-admitted-at-once");
        let is_read = self.admit_parts(&mut multi, frame, most);
        if is_read && !multi.malformed && multi.refused.is_none() {
            match self.check_memory(self.outstanding.memory.request) {
                Ok(()) => self.reserve_memory(),
                Err(AdmissionError(code)) => {
                    multi.refused = Some(Refusal::of_operation(multi.first_part_with_data(), code))
                }
            }
        }
        let fails = multi.malformed || multi.refused.is_some();
        if is_read && fails && mutant::on("multi-partial") {
            multi.parts.truncate(1);
        } else if !is_read || fails && !self.roll_back(&mut multi, most) {
            // Parts are left to read or to undo, so the multi stays open until the next step.
            let checked = self.session_check.clone();
            let room = self.size_budget;
            let wall_ms = self.wall_ms;
            let open = OpenMulti {
                progress: multi,
                frame: frame.clone(),
                session_check: checked,
                size_budget: room,
                wall_ms,
            };
            return Admitted::Open(Box::new(open));
        }
        self.outstanding.release_savepoint(multi.savepoint);
        match multi.refused {
            _ if multi.malformed => Admitted::Txn(self.error_txn(Code::MarshallingError)),
            // As for a single write, nothing is logged for lack of space unless a learner waits for it.
            Some(refusal) if refusal.code() == NO_SPACE.0 && !self.is_forwarded => Admitted::Refused(refusal),
            _ => Admitted::Txn(self.make_record(kind::MULTI, Txn::Multi(multi.parts))),
        }
    }

    /// Decodes up to `most` parts, or fewer if their permission checks are expensive, and admits them until
    /// one is refused. Returns true when there is nothing more to decode.
    fn admit_parts(&mut self, multi: &mut MultiAdmission, frame: &Bytes, most: usize) -> bool {
        for admitted in 0..most {
            let is_spent = admitted as u64 + self.checks.cost() >= most as u64;
            if multi.malformed || is_spent && !mutant::on("acl-checks-unbounded") {
                break;
            }
            if multi.refused.is_none()
                && let Some((path, data, version)) = multi.cursor.next_set_data(frame)
            {
                let result = self.set_data(path, data, version, frame, Some(&mut multi.savepoint));
                multi.record(result);
                continue;
            }
            match &mut multi.cursor.next(frame) {
                Ok(None) => return true,
                Ok(Some(op)) if part_of(op.op) != PartOf::Multi => multi.malformed = true,
                // The parts after a refusal are still decoded: each needs an error result, and any of them
                // could be malformed.
                Ok(Some(_)) if multi.refused.is_some() => {}
                Ok(Some(op)) => {
                    let result = self.admit_operation(&mut op.request, frame, Some(&mut multi.savepoint));
                    multi.record(result);
                }
                Err(_) => multi.malformed = true,
            }
        }
        multi.malformed || multi.cursor.is_at_end(frame)
    }

    /// Undoes the changes of up to `most` parts, and replaces up to `most` parts with errors. Returns true
    /// when the rollback is complete.
    fn roll_back(&mut self, multi: &mut MultiAdmission, most: usize) -> bool {
        let undone = self.outstanding.undo(&mut multi.savepoint, most * CHANGES_PER_PART);
        let refusal = multi.refused.unwrap_or(Refusal::Request(Code::MarshallingError));
        let end = multi.cursor.count().min(multi.errors + most);
        for i in std::mem::replace(&mut multi.errors, end)..end {
            match multi.parts.get_mut(i) {
                Some(part) => *part = error_part(refusal.code_of_part(i)),
                // The refused part and those after it were never added to the list.
                None => multi.parts.push(error_part(refusal.code_of_part(i))),
            }
        }
        undone && end == multi.cursor.count()
    }
}

fn error_part(code: Code) -> SubTxn {
    SubTxn { kind: kind::ERROR, txn: Txn::Error { err: code.number() } }
}
