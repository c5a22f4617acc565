//! Describes the contents of a history in a few hundred bytes, so that two members can compare theirs.
//!
//! ZAB identifies a transaction by its zxid, because only one leader assigns the zxids of an epoch. That no
//! longer holds if a member has run as a standalone server, or has the files of another ensemble.
//!
//! A [`Lineage`] therefore divides a history into *spans*. A span consists of the consecutive transactions of
//! one writer: the leader of an epoch, or a standalone server that continued the files of a member. The
//! [`Fingerprint`] of its first transaction identifies the writer. A writer never assigns a zxid twice, so two
//! histories that have a span in common are equal up to the end of the shorter copy of that span.
//!
//! Spans are derived from the transactions themselves. The log keeps ZooKeeper's format, and a member also
//! knows the spans that it received from a ZooKeeper leader.
//!
//! # Invariants
//!
//! * The spans are ordered, and contain exactly the transactions after [`Lineage::base`].
//! * A lineage may cover only the end of a history. Nothing is concluded about the part before it.

mod authorship;
mod codec;
mod discarded;
mod evidence;
mod relation;
mod summary;
mod tracker;

#[cfg(test)]
mod tests;

pub use authorship::Authorship;
pub use authorship::IGNORED_DIGEST;
pub(crate) use discarded::DiscardedZxids;
pub(crate) use evidence::{Readability, ReadableHistory};
pub(crate) use relation::{Comparison, Relation};
pub(crate) use summary::Doubt;
pub use summary::{Conflict, ConflictKind, HistorySummary};
pub(crate) use tracker::LineageTracker;
pub(crate) use tracker::SeenChanges;

use crate::jute::Reader;
use crate::types::{Zxid, mutant};
use std::num::NonZeroU64;

/// The number of spans that a lineage keeps, which makes its encoding about 2 KiB long. Histories that are
/// more epochs apart than this are compared by their ensemble id.
const MAX_SPANS: usize = 64;

/// Identifies a transaction by the request that caused it and by the time at which it was created.
///
/// The body is left out because ZooKeeper servers encode it again when they forward it, and older ones drop
/// the fields that they do not know.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Fingerprint {
    /// The writer's wall-clock time, in milliseconds since the Unix epoch.
    pub time: i64,
    /// A hash of the session id, the xid and the time.
    hash: u32,
}

impl Fingerprint {
    pub(crate) fn new(session: i64, xid: i32, time: i64) -> Fingerprint {
        // The hash is stored and sent to other members, so this function must never change.
        let mix = |state: u64, field: i64| {
            (state.rotate_left(32) ^ field.cast_unsigned()).wrapping_mul(0x9e37_79b9_7f4a_7c15)
        };
        let mixed = [session, i64::from(xid), time].into_iter().fold(0, mix);
        Fingerprint { time, hash: (mixed >> 32) as u32 }
    }

    /// Reads the header of an encoded transaction. Fields that are missing count as zero.
    pub(crate) fn of_encoded(transaction: &[u8]) -> Fingerprint {
        let mut header = Reader::new(transaction);
        let session = header.i64().unwrap_or(0);
        let xid = header.i32().unwrap_or(0);
        let _zxid = header.i64();
        Fingerprint::new(session, xid, header.i64().unwrap_or(0))
    }
}

/// The writer of a span, with the fingerprint of its first transaction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SpanOrigin {
    /// The writer's first transaction is before the base of the lineage.
    Unknown,
    /// The span starts an epoch. In epoch 0, the writer is a server that has always been standalone.
    Epoch(Fingerprint),
    /// A standalone server continued an epoch of an ensemble.
    Standalone(Fingerprint),
}

/// Consecutive transactions of one writer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Span {
    pub first: Zxid,
    pub last: Zxid,
    pub origin: SpanOrigin,
}

/// How two lineages compare at the highest zxid that both contain.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Overlap {
    /// No zxid is in both.
    Disjoint,
    /// Both contain this zxid, and nothing shows that the transactions differ.
    EqualUpTo(Zxid),
    /// Different writers have used the same zxid.
    Different,
}

/// The most recent spans of a history. The default value describes an empty history.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Lineage {
    /// A random number that a leader has assigned to the ensemble.
    ensemble_id: Option<NonZeroU64>,
    /// The epoch at which an operator last made this history replace another one, as a restore does.
    chosen_at: Option<u32>,
    /// The last zxid before the first span.
    base: Zxid,
    spans: Vec<Span>,
    /// No later transaction has changed a znode. The stored value can be outdated, and recovery raises it to the
    /// latest zxid in the snapshot's znodes. It is stored because a znode does not show when its ACL was set.
    last_change: Zxid,
    /// Whether an operator has told this member not to wait for absent voters. This is not sent to other members.
    is_wait_waived: bool,
    authorship: Authorship,
}

impl Lineage {
    /// Describes a history of which only the last zxid is known.
    pub(crate) fn ending_at(last: Zxid) -> Lineage {
        Lineage { base: last, last_change: last, ..Lineage::default() }
    }

    /// Describes a history of which only the ensemble is known.
    pub(crate) fn of_ensemble(ensemble_id: Option<NonZeroU64>) -> Lineage {
        Lineage { ensemble_id, ..Lineage::default() }
    }

    pub fn base(&self) -> Zxid {
        self.base
    }

    pub fn last(&self) -> Zxid {
        self.spans.last().map_or(self.base, |span| span.last)
    }

    /// Returns the transaction on which the last writer has built, or its first one if it had no predecessor.
    pub(crate) fn foundation(&self) -> Zxid {
        match self.spans[..] {
            [.., previous, _] => previous.last,
            [only] if self.base == Zxid::ZERO => only.first,
            _ => self.base,
        }
    }

    pub fn spans(&self) -> &[Span] {
        &self.spans
    }

    pub fn ensemble_id(&self) -> Option<NonZeroU64> {
        self.ensemble_id
    }

    pub(crate) fn last_change(&self) -> Zxid {
        if mutant::on("sessions-count-as-data") { self.last() } else { self.last_change }
    }

    pub(crate) fn record_change(&mut self, zxid: Zxid) {
        if !mutant::on("changes-count-as-sessions") {
            self.last_change = self.last_change.max(zxid);
        }
    }

    pub fn authorship(&self) -> Authorship {
        self.authorship
    }

    /// Returns whether the last leader may have given way because its tree was in doubt. The transfer is then the only
    /// transaction of its epoch, and the last change to a znode is ZooKeeper's.
    pub(crate) fn may_end_in_doubt(&self) -> bool {
        let is_own = |zxid| self.authorship.is_oxkeepers(zxid);
        self.last().counter() == 1
            && is_own(self.last())
            && self.last_change > Zxid::ZERO
            && !is_own(self.last_change)
    }

    pub(crate) fn set_authorship(&mut self, authorship: Authorship) {
        self.authorship = authorship;
    }

    pub(crate) fn is_wait_waived(&self) -> bool {
        self.is_wait_waived
    }

    pub fn waive_wait(&mut self) {
        self.is_wait_waived = true;
    }

    /// Records that an operator has chosen this history over those of all epochs before `epoch`.
    pub fn mark_chosen(&mut self, epoch: u32) {
        self.chosen_at = Some(epoch);
    }

    /// Returns whether an operator chose this history after `epoch`.
    pub fn is_chosen_after(&self, epoch: u32) -> bool {
        self.chosen_at.is_some_and(|chosen_at| chosen_at > epoch)
    }

    /// Returns whether the history ends with transactions that a standalone server added to an ensemble's.
    pub fn has_standalone_tail(&self) -> bool {
        self.spans.last().is_some_and(|span| matches!(span.origin, SpanOrigin::Standalone(_)))
    }

    /// Returns whether the history has a transaction with this zxid, or `None` if that is unknown.
    pub(crate) fn contains(&self, zxid: Zxid) -> Option<bool> {
        let is_listed = self.spans.iter().any(|span| (span.first..=span.last).contains(&zxid));
        (zxid >= self.base).then_some(is_listed || zxid == self.base)
    }

    /// Compares the latest spans that have a zxid in common. Earlier spans need no comparison, because a
    /// writer starts from one history only.
    pub(crate) fn overlap(&self, other: &Lineage) -> Overlap {
        let Some((own, theirs)) = self.overlapping_spans(other).next() else { return Overlap::Disjoint };
        let are_known = own.origin != SpanOrigin::Unknown && theirs.origin != SpanOrigin::Unknown;
        if are_known && own.origin != theirs.origin {
            Overlap::Different
        } else {
            Overlap::EqualUpTo(own.last.min(theirs.last))
        }
    }

    /// Returns all pairs of spans that have a zxid in common, latest first.
    fn overlapping_spans<'a>(&'a self, other: &'a Lineage) -> impl Iterator<Item = (&'a Span, &'a Span)> {
        self.spans.iter().rev().flat_map(move |own| {
            let earlier = other.spans.iter().rev().skip_while(move |theirs| theirs.first > own.last);
            earlier.take_while(move |theirs| theirs.last >= own.first).map(move |theirs| (own, theirs))
        })
    }

    fn differs_from(&self, other: &Lineage) -> bool {
        self.overlap(other) == Overlap::Different
    }

    fn has_other_id_than(&self, other: &Lineage) -> bool {
        self.ensemble_id.zip(other.ensemble_id).is_some_and(|(own, theirs)| own != theirs)
    }

    /// Returns the highest zxid up to which the spans suggest that both histories are equal.
    ///
    /// An unknown writer is presumed to be the epoch's leader, so it shares nothing with a standalone server.
    fn shared_up_to(&self, other: &Lineage) -> Zxid {
        let shared = self.overlapping_spans(other).find(|(own, theirs)| match (own.origin, theirs.origin) {
            (SpanOrigin::Unknown, SpanOrigin::Epoch(_)) | (SpanOrigin::Epoch(_), SpanOrigin::Unknown) => true,
            (own, theirs) => own == theirs,
        });
        let base = self.base.max(other.base);
        let is_standalone = |span: &Span| {
            matches!(span.origin, SpanOrigin::Standalone(_)) && (span.first..=span.last).contains(&base)
        };
        let has_base = |lineage: &Lineage| {
            lineage.contains(base) == Some(true) && !lineage.spans.iter().any(is_standalone)
        };
        match shared {
            Some((own, theirs)) => own.last.min(theirs.last),
            None if has_base(self) && has_base(other) && !self.has_other_id_than(other) => base,
            None => Zxid::ZERO,
        }
    }

    /// Like [`Lineage::shared_up_to`], but presumes nothing about unknown writers, or about who has extended the last
    /// span of this history.
    fn proven_up_to(&self, other: &Lineage) -> Zxid {
        let mut pairs = self.overlapping_spans(other);
        match pairs.find(|(own, theirs)| own.origin == theirs.origin && own.origin != SpanOrigin::Unknown) {
            Some((own, _)) if own.last == self.last() => own.first,
            Some((own, theirs)) => own.last.min(theirs.last),
            None => Zxid::ZERO,
        }
    }

    /// Adds the first transaction that a standalone server appends.
    pub(crate) fn begin_standalone(&mut self, zxid: Zxid, fingerprint: Fingerprint) {
        self.push(Span { first: zxid, last: zxid, origin: SpanOrigin::Standalone(fingerprint) });
    }

    fn push(&mut self, span: Span) {
        if self.spans.len() == MAX_SPANS {
            self.base = self.spans.remove(0).last;
        }
        self.spans.push(span);
    }

    /// Makes the lineage describe the same history at `last`, which may be before or after its present end.
    ///
    /// A stored lineage is updated only when a span begins, so its last span may have grown since. If `last`
    /// is in another epoch, the transactions in between are unknown, and the lineage starts again at `last`.
    fn set_last(&mut self, last: Zxid) {
        self.last_change = self.last_change.min(last);
        self.spans.retain(|span| span.first <= last);
        match self.spans.last_mut() {
            Some(span) if span.first.epoch() == last.epoch() => span.last = last,
            _ => {
                self.spans.clear();
                self.base = last;
            }
        }
    }
}
