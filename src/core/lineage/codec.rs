//! The encodings of lineages, summaries and conflicts, on the wire and in files.
//!
//! ```text
//! lineage:   ensemble id (8)   chosen at (4)   base (8)   count (1)   spans
//! span:      first (8)   last (8)   origin (1)   unless the origin is unknown: time (8), hash (4)
//! summary:   "OXH1"   epoch (4)   committed (8)   last hash or -1 (8)   has diverged (1)   lineage
//! conflict:  is a refusal (1)   server (8)   local summary   other summary
//!
//! message:   summary   last change (8)   doubt (1)   hash of the last change or -1 (8)   authorship
//!            is the tree in doubt (1)
//! file:      lineage   last change (8)   is the wait waived (1)   authorship
//!
//! authorship: the first zxid from which Oxkeeper has created all transactions, or -1 (8)
//! ```
//!
//! Release 0.2.0 has no fields after the summary or the lineage, so all of its transactions count as changes.
//! An ensemble id or a "chosen at" epoch of 0 means that there is none. The decoders return `None` for
//! malformed input, and ignore trailing bytes so that a later version can add fields.

use super::{
    Authorship, Conflict, ConflictKind, Doubt, Fingerprint, HistorySummary, Lineage, MAX_SPANS, Span,
    SpanOrigin,
};
use crate::jute::{Reader, Writer};
use crate::types::{ServerId, Zxid};
use std::num::NonZeroU64;

const SUMMARY_MARKER: &[u8] = b"OXH1";

fn read_zxid(r: &mut Reader<'_>) -> Option<Zxid> {
    r.i64().ok().map(Zxid).filter(|zxid| *zxid >= Zxid::ZERO)
}

fn read_u32(r: &mut Reader<'_>) -> Option<u32> {
    r.i32().ok().map(i32::cast_unsigned)
}

impl Span {
    fn encode(&self, out: &mut Vec<u8>) {
        let mut w = Writer::new(out);
        w.i64(self.first.0);
        w.i64(self.last.0);
        let (tag, fingerprint) = match self.origin {
            SpanOrigin::Unknown => return w.u8(0),
            SpanOrigin::Epoch(fingerprint) => (1, fingerprint),
            SpanOrigin::Standalone(fingerprint) => (2, fingerprint),
        };
        w.u8(tag);
        w.i64(fingerprint.time);
        w.i32(fingerprint.hash.cast_signed());
    }

    fn read(r: &mut Reader<'_>) -> Option<Span> {
        let first = read_zxid(r)?;
        let last = read_zxid(r).filter(|last| *last >= first && last.epoch() == first.epoch())?;
        let fingerprint = |r: &mut Reader<'_>| Some(Fingerprint { time: r.i64().ok()?, hash: read_u32(r)? });
        let origin = match r.u8().ok()? {
            0 => SpanOrigin::Unknown,
            1 => SpanOrigin::Epoch(fingerprint(r)?),
            2 => SpanOrigin::Standalone(fingerprint(r)?),
            _ => return None,
        };
        Some(Span { first, last, origin })
    }
}

impl Lineage {
    pub(crate) fn encode_file(&self, out: &mut Vec<u8>) {
        self.encode(out);
        let mut w = Writer::new(out);
        w.i64(self.last_change.0);
        w.bool(self.is_wait_waived);
        w.i64(self.authorship.encode());
    }

    pub(crate) fn read_file(r: &mut Reader<'_>) -> Option<Lineage> {
        let lineage = Lineage::read(r)?;
        let last_change = read_zxid(r).unwrap_or(lineage.last());
        let is_wait_waived = r.bool().unwrap_or(false);
        let authorship = Authorship::decode(read_zxid(r));
        Some(Lineage { last_change, is_wait_waived, authorship, ..lineage })
    }

    fn encode(&self, out: &mut Vec<u8>) {
        let mut w = Writer::new(out);
        w.i64(self.ensemble_id.map_or(0, NonZeroU64::get).cast_signed());
        w.i32(self.chosen_at.unwrap_or(0).cast_signed());
        w.i64(self.base.0);
        w.u8(u8::try_from(self.spans.len()).expect("a lineage has at most MAX_SPANS spans"));
        self.spans.iter().for_each(|span| span.encode(out));
    }

    fn read(r: &mut Reader<'_>) -> Option<Lineage> {
        let mut lineage = Lineage {
            ensemble_id: NonZeroU64::new(r.i64().ok()?.cast_unsigned()),
            chosen_at: Some(read_u32(r)?).filter(|epoch| *epoch > 0),
            base: read_zxid(r)?,
            ..Lineage::default()
        };
        for _ in 0..r.u8().ok().filter(|count| usize::from(*count) <= MAX_SPANS)? {
            lineage.push(Span::read(r).filter(|span| span.first > lineage.last())?);
        }
        Some(Lineage { last_change: lineage.last(), ..lineage })
    }
}

impl HistorySummary {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        self.encode_base(out);
        let mut w = Writer::new(out);
        w.i64(self.lineage.last_change.0);
        w.u8(match self.doubt {
            None => 0,
            Some(Doubt::Tail) => 1,
            Some(Doubt::Shortened) => 2,
        });
        w.i64(self.change_hash.map_or(-1, i64::from));
        w.i64(self.lineage.authorship.encode());
        w.bool(self.is_tree_in_doubt);
    }

    pub(crate) fn read(r: &mut Reader<'_>) -> Option<HistorySummary> {
        let mut summary = HistorySummary::read_base(r)?;
        if let Some((last_change, doubt)) = read_zxid(r).zip(r.u8().ok()) {
            summary.lineage.last_change = last_change;
            summary.doubt = match doubt {
                0 => None,
                1 => Some(Doubt::Tail),
                _ => Some(Doubt::Shortened),
            };
            summary.change_hash = r.i64().ok().and_then(|hash| u32::try_from(hash).ok());
            summary.lineage.authorship = Authorship::decode(read_zxid(r));
            summary.is_tree_in_doubt = r.bool().unwrap_or(false);
        }
        Some(summary)
    }

    fn encode_base(&self, out: &mut Vec<u8>) {
        let mut w = Writer::new(out);
        w.raw(SUMMARY_MARKER);
        w.i32(self.epoch.cast_signed());
        w.i64(self.committed.0);
        w.i64(self.last_hash.map_or(-1, i64::from));
        w.bool(self.has_diverged);
        self.lineage.encode(out);
    }

    fn read_base(r: &mut Reader<'_>) -> Option<HistorySummary> {
        r.take(SUMMARY_MARKER.len()).ok().filter(|marker| *marker == SUMMARY_MARKER)?;
        Some(HistorySummary {
            epoch: read_u32(r)?,
            committed: read_zxid(r)?,
            last_hash: u32::try_from(r.i64().ok()?).ok(),
            has_diverged: r.bool().ok()?,
            is_tree_in_doubt: false,
            change_hash: None,
            doubt: None,
            lineage: Lineage::read(r)?,
        })
    }
}

impl Conflict {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let mut w = Writer::new(out);
        w.bool(self.kind == ConflictKind::RefusedLeader);
        w.i64(self.server.0);
        self.local.encode_base(out);
        self.other.encode_base(out);
    }

    pub(crate) fn read(r: &mut Reader<'_>) -> Option<Conflict> {
        Some(Conflict {
            kind: if r.bool().ok()? { ConflictKind::RefusedLeader } else { ConflictKind::Voter },
            server: ServerId(r.i64().ok()?),
            local: HistorySummary::read_base(r)?,
            other: HistorySummary::read_base(r)?,
        })
    }
}
