//! The framing of multi requests and their replies.
//!
//! A multi is a sequence of *parts*, each preceded by a [`MultiHeader`]. It ends with a header that has
//! `done` set and type -1, and any bytes after that are ignored.
//!
//! Both write and read operations are decoded here. Whether they may be combined in one multi is checked
//! later, when the request is admitted.

use super::op::OpCode;
use super::request::{CreateKind, Request};
use crate::jute::{JuteError, Reader, Sink, Writer};
use crate::limits::{MULTI_AT_ONCE, MULTI_OPS};
use crate::types::CreateMode;
use std::borrow::Cow;

/// The value of `MultiHeader::kind` for the end marker and for an error result.
pub const MULTI_END: i32 = -1;

/// Estimated size of a typical part including its header, used to size the vector of parts.
const TYPICAL_PART_BYTES: usize = 128;

/// One part of a multi request.
#[derive(Clone, PartialEq, Debug)]
pub struct MultiOp<'a> {
    /// The op code that the client sent. For a create, it is adjusted to match the create flags.
    pub op: OpCode,
    /// The decoded operation.
    pub request: Request<'a>,
}

/// A `getData` or `getChildren` in a multi-read.
#[derive(Debug)]
pub(crate) struct ReadPart<'a> {
    pub op: OpCode,
    pub path: Cow<'a, str>,
    /// The position after this part.
    pub next: MultiCursor,
}

/// ZooKeeper's `MultiHeader`, which precedes each part of a request or reply.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MultiHeader {
    /// The op code, or -1 for an error result and for the end marker.
    pub kind: i32,
    /// Whether this header is the end marker.
    pub done: bool,
    /// Error code.
    pub err: i32,
}

impl MultiHeader {
    /// Reads a header.
    #[inline]
    pub fn decode(r: &mut Reader<'_>) -> Result<MultiHeader, JuteError> {
        Ok(MultiHeader { kind: r.i32()?, done: r.bool()?, err: r.i32()? })
    }
}

/// A position in an encoded multi. It lets the caller decode the parts one at a time and pause in between.
#[derive(Clone, Copy, Debug, Default)]
pub struct MultiCursor {
    offset: usize,
    count: usize,
}

impl MultiCursor {
    /// Decodes the next part, or returns `None` at the end marker. An error invalidates the whole request.
    #[inline(always)]
    pub fn next<'a>(&mut self, record: &'a [u8]) -> Result<Option<MultiOp<'a>>, JuteError> {
        let mut r = Reader::new(&record[self.offset..]);
        let Some(part) = read_part(&mut r)? else { return Ok(None) };
        (self.offset, self.count) = (record.len() - r.remaining(), self.count + 1);
        if self.count > MULTI_OPS {
            let count = i64::try_from(self.count).unwrap_or(i64::MAX);
            return Err(JuteError::Value("number of multi parts", count));
        }
        Ok(Some(part))
    }

    /// Decodes the next part if it is a well-formed `setData`, and returns its path, data and version.
    /// Otherwise the cursor does not move, and [`MultiCursor::next`] gives the part or the error.
    ///
    /// Building, moving and dropping a [`Request`] costs several times as much as reading these fields.
    #[inline(always)]
    pub(crate) fn next_set_data<'a>(&mut self, record: &'a [u8]) -> Option<(&'a str, Option<&'a [u8]>, i32)> {
        let mut r = Reader::new(&record[self.offset..]);
        let header = MultiHeader::decode(&mut r).ok()?;
        if header.done || header.kind != OpCode::SetData.number() || self.count >= MULTI_OPS {
            return None;
        }
        let path = std::str::from_utf8(r.buffer().ok()??).ok()?;
        let data = r.buffer().ok()?;
        let version = r.i32().ok()?;
        self.offset = record.len() - r.remaining();
        self.count += 1;
        Some((path, data, version))
    }

    /// Returns the parts from this position on, as long as they are well-formed reads. Like
    /// [`MultiCursor::next_set_data`], it avoids the cost of a [`Request`].
    pub(crate) fn reads(mut self, record: &[u8]) -> impl Iterator<Item = ReadPart<'_>> {
        std::iter::from_fn(move || {
            let mut r = Reader::new(&record[self.offset..]);
            let header = MultiHeader::decode(&mut r).ok().filter(|header| !header.done)?;
            let op = OpCode::from_number(header.kind)?;
            if !matches!(op, OpCode::GetData | OpCode::GetChildren) || self.count >= MULTI_OPS {
                return None;
            }
            let path = r.string().ok()??;
            let _watch = r.bool().ok()?;
            self = MultiCursor { offset: record.len() - r.remaining(), count: self.count + 1 };
            Some(ReadPart { op, path, next: self })
        })
    }

    /// Returns whether the end marker comes next.
    pub(crate) fn is_at_end(&self, record: &[u8]) -> bool {
        MultiHeader::decode(&mut Reader::new(&record[self.offset..])).is_ok_and(|header| header.done)
    }

    /// Returns the number of parts read so far.
    pub(crate) fn count(&self) -> usize {
        self.count
    }

    /// Calls `visit` for each part of `record` without collecting the parts, and returns their number.
    pub(crate) fn each<'a>(record: &'a [u8], mut visit: impl FnMut(MultiOp<'a>)) -> Result<usize, JuteError> {
        let mut cursor = MultiCursor::default();
        while let Some(part) = cursor.next(record)? {
            visit(part);
        }
        Ok(cursor.count)
    }
}

/// Decodes all parts up to the end marker.
///
/// An op code that ZooKeeper's `MultiOperationRecord` does not support makes the whole request fail. A large
/// multi is validated to its end before memory is allocated for its parts.
pub(crate) fn read_multi<'a>(r: &mut Reader<'a>) -> Result<Vec<MultiOp<'a>>, JuteError> {
    let count = if r.remaining() > MULTI_AT_ONCE { MultiCursor::each(r.rest(), drop)? } else { 0 };
    // For a small multi, estimate the number of parts instead of counting them. A low estimate only costs a
    // reallocation.
    let room = if count > 0 { count } else { r.remaining() / TYPICAL_PART_BYTES + 1 };
    let mut ops = Vec::with_capacity(room);
    while let Some(part) = read_part(r)? {
        ops.push(part);
    }
    Ok(ops)
}

/// Decodes the next part, or returns `None` at the end marker.
#[inline(always)]
fn read_part<'a>(r: &mut Reader<'a>) -> Result<Option<MultiOp<'a>>, JuteError> {
    let header = MultiHeader::decode(r)?;
    if header.done {
        return Ok(None);
    }
    match OpCode::from_number(header.kind) {
        Some(op) if allowed(op) => {
            let record = r.clone();
            let mut request = Request::decode(op, r)?;
            let mut op = op;
            if let Request::Create { kind, flags, .. } = &mut request {
                *kind = part_kind(*kind, *flags, record)?;
                op = kind.op();
            }
            Ok(Some(MultiOp { op, request }))
        }
        _ => Err(JuteError::Value("type of a multi part", i64::from(header.kind))),
    }
}

/// Determines the kind of node that a create inside a multi makes.
///
/// Inside a multi, the create flags take precedence over the op code, and unsuitable flags make the whole
/// request undecodable. This matches ZooKeeper's `Op.create` and `CreateOptions`.
fn part_kind(kind: CreateKind, flags: i32, mut record: Reader<'_>) -> Result<CreateKind, JuteError> {
    let mode = CreateMode::from_flags(flags);
    if let CreateKind::Ttl(ttl) = kind {
        return Ok(match mode {
            Some(mode) if mode.is_ttl() => CreateKind::Ttl(ttl),
            Some(CreateMode::Container) => CreateKind::Container,
            _ => CreateKind::Create,
        });
    }
    // The decoded request cannot distinguish a null ACL from an empty one, so skip the path and the data and
    // inspect the ACL's count directly.
    record.string()?;
    record.buffer()?;
    if record.i32()? == -1 {
        return Err(JuteError::Null("acl of a multi part"));
    }
    match mode {
        Some(CreateMode::Container) => Ok(CreateKind::Container),
        Some(mode) if !mode.is_ttl() => Ok(kind),
        _ => Err(JuteError::Value("flags of a multi part", i64::from(flags))),
    }
}

/// Returns whether `op` may be part of a multi.
fn allowed(op: OpCode) -> bool {
    use OpCode::*;
    matches!(
        op,
        Create | Create2 | CreateContainer | CreateTtl | Delete | SetData | Check | GetData | GetChildren
    )
}

/// Appends the header of a request part or of a result.
#[inline]
pub fn write_multi_header<S: Sink + ?Sized>(out: &mut S, kind: i32, err: i32) {
    let mut b = [0u8; 9]; // type (4 bytes), done = false (1 byte), error (4 bytes)
    b[0..4].copy_from_slice(&kind.to_be_bytes());
    b[5..9].copy_from_slice(&err.to_be_bytes());
    out.put(&b);
}

/// Appends an error result. It has the type -1, like the end marker, and the code in both its header and its body.
pub(crate) fn write_multi_error(out: &mut Vec<u8>, err: i32) {
    write_multi_header(out, MULTI_END, err);
    Writer::new(out).i32(err);
}

/// Appends the end marker.
pub fn write_multi_end<S: Sink + ?Sized>(out: &mut S) {
    let mut w = Writer::new(out);
    w.i32(MULTI_END);
    w.bool(true);
    w.i32(-1);
}

/// Appends all parts of a multi request and the end marker. Used by clients.
pub(crate) fn write_multi(out: &mut Vec<u8>, ops: &[MultiOp<'_>]) {
    for part in ops {
        let kind = match &part.request {
            Request::Create { kind: CreateKind::Ttl(_), .. } => OpCode::CreateTtl.number(),
            _ => part.op.number(),
        };
        write_multi_header(out, kind, -1);
        part.request.encode_record(out);
    }
    write_multi_end(out);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_round_trip_and_foreign_parts_are_refused() {
        let ops = vec![
            MultiOp { op: OpCode::Delete, request: Request::Delete { path: "/a".into(), version: 2 } },
            MultiOp { op: OpCode::Check, request: Request::Check { path: "/b".into(), version: -1 } },
        ];
        let mut out = Vec::new();
        write_multi(&mut out, &ops);
        assert_eq!(read_multi(&mut Reader::new(&out)), Ok(ops));
        let mut out = Vec::new();
        write_multi_header(&mut out, OpCode::SetAcl.number(), -1);
        assert!(read_multi(&mut Reader::new(&out)).is_err());
        assert!(read_multi(&mut Reader::new(&[])).is_err());
    }

    #[test]
    fn flags_of_create_parts_decide_what_they_make() {
        let part = |kind: CreateKind, sent: OpCode, flags: i32, acl: Option<()>| {
            let mut out = Vec::new();
            write_multi_header(&mut out, sent.number(), -1);
            let path = "/a".into();
            let data = None;
            Request::Create { kind, path, data, acl: vec![], flags }.encode_record(&mut out);
            if acl.is_none() {
                let at = out.len() - 8 - if matches!(kind, CreateKind::Ttl(_)) { 8 } else { 0 };
                out[at..at + 4].copy_from_slice(&[0xff; 4]);
            }
            write_multi_end(&mut out);
            read_multi(&mut Reader::new(&out)).map(|ops| ops[0].op)
        };
        use CreateKind::{Container, Create, Create2, Ttl};
        for (kind, flags, made) in [
            (Create, 0, Some(OpCode::Create)),
            (Create2, 3, Some(OpCode::Create2)),
            (Create, 4, Some(OpCode::CreateContainer)),
            (Container, 0, Some(OpCode::CreateContainer)),
            (Ttl(5), 5, Some(OpCode::CreateTtl)),
            (Ttl(5), 4, Some(OpCode::CreateContainer)),
            (Ttl(5), 1, Some(OpCode::Create)),
            (Ttl(5), 9, Some(OpCode::Create)), // decodes, but this part is rejected later
            (Create, 5, None),
            (Create2, 7, None),
            (Container, -1, None),
        ] {
            assert_eq!(part(kind, kind.op(), flags, Some(())).ok(), made, "{kind:?} {flags}");
        }
        assert!(part(Create, OpCode::Create, 0, None).is_err(), "a null ACL");
        assert!(part(Ttl(5), OpCode::CreateTtl, 5, None).is_ok(), "decodes, but this part is rejected later");
    }

    #[test]
    fn both_decoders_agree_on_reads() {
        let get = Request::GetData { path: "/a".into(), watch: true };
        let list = Request::GetChildren { path: "/b".into(), watch: false, with_stat: false };
        let mut whole = Vec::new();
        write_multi(
            &mut whole,
            &[
                MultiOp { op: OpCode::GetData, request: get },
                MultiOp { op: OpCode::GetChildren, request: list },
            ],
        );
        assert_eq!(MultiCursor::default().reads(&whole).count(), 2);
        assert_eq!(MultiCursor { offset: 0, count: MULTI_OPS - 1 }.reads(&whole).count(), 1);
        for at in 0..whole.len() {
            for patch in [&[0u8][..], &[1], &[2], &[0xff], &[0xff; 4]] {
                let damaged =
                    [&whole[..at], patch, whole.get(at + patch.len()..).unwrap_or_default()].concat();
                for record in [&damaged[..], &whole[..at]] {
                    let mut general = MultiCursor::default();
                    for fast in general.reads(record) {
                        let part = general.next(record).unwrap().unwrap();
                        assert_eq!((fast.op, Some(&*fast.path)), (part.op, part.request.path()));
                        assert_eq!((fast.next.offset, fast.next.count), (general.offset, general.count));
                    }
                    let rest = general.next(record).ok().flatten().map(|part| part.op);
                    assert!(!matches!(rest, Some(OpCode::GetData | OpCode::GetChildren)), "{record:?}");
                }
            }
        }
    }

    #[test]
    fn both_decoders_agree_on_a_set_data() {
        let request = Request::SetData { path: "/a".into(), data: Some(&b"data"[..]), version: 7 };
        let mut whole = Vec::new();
        write_multi(&mut whole, &[MultiOp { op: OpCode::SetData, request }]);
        assert!(MultiCursor::default().next_set_data(&whole).is_some());
        assert_eq!(MultiCursor { offset: 0, count: MULTI_OPS }.next_set_data(&whole), None);
        for at in 0..whole.len() {
            for patch in [&[0u8][..], &[1], &[0xff], &[0xff; 4]] {
                let rest = whole.get(at + patch.len()..).unwrap_or_default();
                let damaged = [&whole[..at], patch, rest].concat();
                for record in [&damaged[..], &whole[..at]] {
                    let mut fast = MultiCursor::default();
                    let mut general = MultiCursor::default();
                    if let Some((path, data, version)) = fast.next_set_data(record) {
                        let request = Request::SetData { path: path.into(), data, version };
                        assert_eq!(general.next(record), Ok(Some(MultiOp { op: OpCode::SetData, request })));
                    }
                    assert_eq!((fast.offset, fast.count), (general.offset, general.count));
                }
            }
        }
    }
}
