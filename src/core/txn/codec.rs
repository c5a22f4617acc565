//! Encodes and decodes transactions (ZooKeeper's `SerializeUtils.deserializeTxn` and `TxnLogEntry`).
//!
//! The decoder also accepts two legacy forms: the `CreateTxnV0` of ZooKeeper 3.3, which lacks the last field
//! of a create, and the session close of 3.5, which has no body.
//!
//! # Invariants
//!
//! * The time and memory needed to decode an entry are bounded by its length.
//! * An unknown transaction type is an error and is never skipped.

use super::{CreateTxn, DIGEST_VERSION, Record, SubTxn, Txn, TxnDigest, TxnHeader, kind};
use crate::jute::records::{read_acls, write_acls};
use crate::jute::{Buffer, JuteError, Reader, Sink, Writer};
use crate::limits::MULTI_OPS;
use crate::types::Zxid;
use bytes::Bytes;

/// The reason why a transaction could not be decoded.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum TxnError {
    /// A field is truncated or invalid.
    #[error(transparent)]
    Jute(#[from] JuteError),
    /// The transaction type is unknown.
    #[error("unknown transaction type {0}")]
    UnknownKind(i32),
    /// A multi contains a part of a type that is not allowed there, such as another multi.
    #[error("transaction type {0} cannot be part of a multi")]
    BadPart(i32),
    /// A multi has more than [`MULTI_OPS`] parts.
    #[error("a multi has {0} operations, which exceeds the limit of {MULTI_OPS}")]
    TooManyParts(i32),
}

/// Appends the encoded header, body and digest of `record` to `out`.
pub(crate) fn encode<S: Buffer + ?Sized>(record: &Record, out: &mut S) {
    let h = &record.header;
    let mut b = [0u8; 32];
    b[0..8].copy_from_slice(&h.client_id.to_be_bytes());
    b[8..12].copy_from_slice(&h.cxid.to_be_bytes());
    b[12..20].copy_from_slice(&h.zxid.0.to_be_bytes());
    b[20..28].copy_from_slice(&h.time.to_be_bytes());
    b[28..32].copy_from_slice(&h.kind.to_be_bytes());
    out.put(&b);
    encode_body(&record.txn, out);
    if let Some(d) = record.digest {
        let mut w = Writer::new(out);
        w.i32(d.version);
        w.i64(d.digest);
    }
}

/// Appends only the body of a transaction to `out`. The parts of a multi are encoded this way.
pub fn encode_body<S: Buffer + ?Sized>(txn: &Txn, out: &mut S) {
    let mut w = Writer::new(out);
    match txn {
        Txn::CreateSession { timeout } => w.i32(*timeout),
        Txn::CloseSession { paths: None } => {}
        Txn::CloseSession { paths: Some(paths) } => w.vector(paths, |w, p| w.string(Some(p))),
        Txn::Create(c) => {
            create_head(&mut w, c);
            w.bool(c.ephemeral);
            w.i32(c.parent_cversion);
        }
        Txn::CreateTtl(c, ttl) => {
            create_head(&mut w, c);
            w.i32(c.parent_cversion);
            w.i64(*ttl);
        }
        Txn::CreateContainer(c) => {
            create_head(&mut w, c);
            w.i32(c.parent_cversion);
        }
        Txn::Delete { path } => w.string(Some(path)),
        Txn::SetData { path, data, version } => {
            w.string(Some(path));
            w.buffer(data.as_deref());
            w.i32(*version);
        }
        Txn::SetAcl { path, acl, version } => {
            w.string(Some(path));
            write_acls(&mut w, acl);
            w.i32(*version);
        }
        Txn::Check { path, version } => {
            w.string(Some(path));
            w.i32(*version);
        }
        Txn::Error { err } => w.i32(*err),
        Txn::Multi(parts) => {
            w.vector(parts, |w, part| {
                w.i32(part.kind);
                w.framed(|out| encode_body(&part.txn, out));
            });
        }
    }
}

fn create_head<S: Sink + ?Sized>(w: &mut Writer<'_, S>, c: &CreateTxn) {
    w.string(Some(&c.path));
    w.buffer(c.data.as_deref());
    write_acls(w, &c.acl);
}

/// Decodes a log entry: the header, the body and, if enough bytes remain, the digest.
pub fn decode(bytes: &[u8]) -> Result<Record, TxnError> {
    let mut r = Reader::new(bytes);
    let header = header(&mut r)?;
    let txn = body(header.kind, &mut r, false)?;
    Ok(Record { header, txn, digest: digest(&mut r)? })
}

/// Like [`decode`], but defers the parts of a multi that has more than `most` of them.
///
/// Those parts are validated without being kept. The returned record then holds an empty multi, and the
/// caller decodes the parts in batches from the returned [`UnreadParts`].
#[inline]
pub(crate) fn decode_lazily(
    bytes: &Bytes,
    most: usize,
) -> Result<(Record, Option<Box<UnreadParts>>), TxnError> {
    let mut r = Reader::new(bytes);
    let header = header(&mut r)?;
    let count = if header.kind == kind::MULTI { usize::try_from(r.clone().i32()?).unwrap_or(0) } else { 0 };
    // A multi with too many parts also takes this branch, so that `body` reports the error.
    if count <= most || count > MULTI_OPS {
        let txn = body(header.kind, &mut r, false)?;
        return Ok((Record { header, txn, digest: digest(&mut r)? }, None));
    }
    r.i32()?;
    let unread = UnreadParts { bytes: bytes.slice_ref(r.rest()), left: count };
    // Validate every part now. `UnreadParts::read` then cannot fail, and the reader ends up at the digest.
    (0..count).try_for_each(|_| part(&mut r).map(drop))?;
    let txn = Txn::Multi(Vec::with_capacity(count));
    Ok((Record { header, txn, digest: digest(&mut r)? }, Some(Box::new(unread))))
}

/// The parts of a multi that have been validated but not yet decoded.
#[derive(Debug)]
pub(crate) struct UnreadParts {
    bytes: Bytes,
    left: usize,
}

impl UnreadParts {
    /// Returns the number of parts that remain.
    pub(crate) fn left(&self) -> usize {
        self.left
    }

    /// Decodes up to `most` parts and appends them to `into`.
    pub(crate) fn read(&mut self, most: usize, into: &mut Vec<SubTxn>) {
        let mut r = Reader::new(&self.bytes);
        let count = most.min(self.left);
        into.extend((0..count).map(|_| part(&mut r).expect("decode_lazily has validated every part")));
        (self.bytes, self.left) = (self.bytes.slice_ref(r.rest()), self.left - count);
    }
}

#[inline]
fn header(r: &mut Reader<'_>) -> Result<TxnHeader, JuteError> {
    Ok(TxnHeader {
        client_id: r.i64()?,
        cxid: r.i32()?,
        zxid: Zxid(r.i64()?),
        time: r.i64()?,
        kind: r.i32()?,
    })
}

#[inline]
fn digest(r: &mut Reader<'_>) -> Result<Option<TxnDigest>, JuteError> {
    Ok(if r.remaining() >= 12 { Some(TxnDigest { version: r.i32()?, digest: r.i64()? }) } else { None })
}

/// Decodes a body of type `k`. `part` is true inside a multi, where another multi is not allowed.
fn body(k: i32, r: &mut Reader<'_>, part: bool) -> Result<Txn, TxnError> {
    Ok(match k {
        kind::CREATE_SESSION => Txn::CreateSession { timeout: r.i32()? },
        kind::CLOSE_SESSION => close_session(r)?,
        kind::CREATE => create(r, true)?,
        kind::CREATE2 => create(r, false)?,
        kind::CREATE_TTL => {
            let (path, data, acl) = head(r)?;
            let parent_cversion = r.i32()?;
            Txn::CreateTtl(CreateTxn { path, data, acl, ephemeral: false, parent_cversion }, r.i64()?)
        }
        kind::CREATE_CONTAINER => {
            let (path, data, acl) = head(r)?;
            Txn::CreateContainer(CreateTxn { path, data, acl, ephemeral: false, parent_cversion: r.i32()? })
        }
        kind::DELETE | kind::DELETE_CONTAINER => Txn::Delete { path: path(r)? },
        kind::SET_DATA | kind::RECONFIG => {
            Txn::SetData { path: path(r)?, data: r.buffer()?.map(Bytes::copy_from_slice), version: r.i32()? }
        }
        kind::SET_ACL => Txn::SetAcl { path: path(r)?, acl: read_acls(r)?, version: r.i32()? },
        kind::CHECK => Txn::Check { path: path(r)?, version: r.i32()? },
        kind::ERROR => Txn::Error { err: r.i32()? },
        kind::MULTI if !part => multi(r)?,
        kind::MULTI => return Err(TxnError::BadPart(k)),
        _ => return Err(TxnError::UnknownKind(k)),
    })
}

fn path(r: &mut Reader<'_>) -> Result<String, JuteError> {
    Ok(r.required_string("path")?.into_owned())
}

type Head = (String, Option<Bytes>, Vec<crate::types::Acl>);

fn head(r: &mut Reader<'_>) -> Result<Head, JuteError> {
    Ok((path(r)?, r.buffer()?.map(Bytes::copy_from_slice), read_acls(r)?))
}

/// Decodes a create. If `v0_allowed` is set and the last field is missing, the record is a `CreateTxnV0`.
///
/// A digest cannot be mistaken for that field, because logs from ZooKeeper 3.3 have no digests.
fn create(r: &mut Reader<'_>, v0_allowed: bool) -> Result<Txn, TxnError> {
    let (path, data, acl) = head(r)?;
    let ephemeral = r.bool()?;
    let parent_cversion = if v0_allowed && r.remaining() < 4 { -1 } else { r.i32()? };
    Ok(Txn::Create(CreateTxn { path, data, acl, ephemeral, parent_cversion }))
}

/// Decodes a session close, whose list of paths is optional.
///
/// Without a list, the header is followed by nothing or by the 12-byte digest. The digest starts with its
/// version, 2, which looks like the count of a list. There is no ambiguity, because a list of two paths needs
/// more than 12 bytes.
fn close_session(r: &mut Reader<'_>) -> Result<Txn, TxnError> {
    let only_digest = r.remaining() == 12 && r.clone().i32()? == DIGEST_VERSION;
    if r.is_empty() || only_digest {
        return Ok(Txn::CloseSession { paths: None });
    }
    Ok(Txn::CloseSession { paths: Some(r.vector(path)?.unwrap_or_default()) })
}

fn multi(r: &mut Reader<'_>) -> Result<Txn, TxnError> {
    let n = r.clone().i32()?;
    if usize::try_from(n).is_ok_and(|n| n > MULTI_OPS) {
        return Err(TxnError::TooManyParts(n));
    }
    // `Reader::vector` can only return a `JuteError`, so any other error is passed out through this variable.
    let mut failure = None;
    let parts = r.vector(|r| {
        let kind = r.clone().i32()?;
        part(r).map_err(|e| match e {
            TxnError::Jute(e) => e,
            other => {
                failure = Some(other);
                JuteError::Value("type of a multi part", i64::from(kind))
            }
        })
    });
    match (parts, failure) {
        (Ok(parts), _) => Ok(Txn::Multi(parts.unwrap_or_default())),
        (Err(_), Some(other)) => Err(other),
        (Err(e), None) => Err(e.into()),
    }
}

fn part(r: &mut Reader<'_>) -> Result<SubTxn, TxnError> {
    let kind = r.i32()?;
    let bytes = r.buffer()?.ok_or(JuteError::Null("part of a multi"))?;
    Ok(SubTxn { kind, txn: body(kind, &mut Reader::new(bytes), true)? })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Acl;
    use proptest::prelude::*;

    fn record(kind: i32, txn: Txn) -> Record {
        let header = TxnHeader { client_id: 0x1234, cxid: 5, zxid: Zxid(9), time: 77, kind };
        Record { header, txn, digest: Some(TxnDigest { version: 2, digest: -5 }) }
    }

    fn sample_create() -> CreateTxn {
        CreateTxn {
            path: "/a/b".into(),
            data: Some(Bytes::from_static(b"x")),
            acl: vec![Acl::open()],
            ephemeral: true,
            parent_cversion: 3,
        }
    }

    fn every_kind() -> Vec<Record> {
        let plain = CreateTxn { ephemeral: false, data: None, ..sample_create() };
        vec![
            record(kind::CREATE, Txn::Create(sample_create())),
            record(kind::CREATE2, Txn::Create(sample_create())),
            record(kind::CREATE_TTL, Txn::CreateTtl(plain.clone(), 99)),
            record(kind::CREATE_CONTAINER, Txn::CreateContainer(plain)),
            record(kind::DELETE, Txn::Delete { path: "/a".into() }),
            record(kind::SET_DATA, Txn::SetData { path: "/a".into(), data: Some(Bytes::new()), version: 4 }),
            record(kind::SET_ACL, Txn::SetAcl { path: "/a".into(), acl: vec![Acl::read_only()], version: 4 }),
            record(kind::ERROR, Txn::Error { err: -101 }),
            record(kind::CREATE_SESSION, Txn::CreateSession { timeout: 4000 }),
            record(kind::CLOSE_SESSION, Txn::CloseSession { paths: Some(vec!["/e1".into(), "/e2".into()]) }),
            record(kind::CLOSE_SESSION, Txn::CloseSession { paths: Some(vec![]) }),
            record(kind::CLOSE_SESSION, Txn::CloseSession { paths: None }),
            record(
                kind::MULTI,
                Txn::Multi(vec![
                    SubTxn { kind: kind::CHECK, txn: Txn::Check { path: "/a".into(), version: 1 } },
                    SubTxn { kind: kind::DELETE, txn: Txn::Delete { path: "/a".into() } },
                ]),
            ),
        ]
    }

    #[test]
    fn every_kind_round_trips_with_and_without_digest() {
        for mut r in every_kind() {
            assert_eq!(decode(&r.to_bytes()).as_ref(), Ok(&r));
            r.digest = None;
            assert_eq!(decode(&r.to_bytes()).as_ref(), Ok(&r));
        }
    }

    #[test]
    fn a_create_of_3_3_has_no_parent_version() {
        let mut r = record(kind::CREATE, Txn::Create(sample_create()));
        r.digest = None;
        let bytes = r.to_bytes();
        match decode(&bytes[..bytes.len() - 4]).unwrap().txn {
            Txn::Create(c) => assert_eq!(c.parent_cversion, -1),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_multi_in_a_multi_and_unknown_types_are_refused() {
        let inner = Txn::Multi(vec![]);
        let r = record(kind::MULTI, Txn::Multi(vec![SubTxn { kind: kind::MULTI, txn: inner }]));
        assert_eq!(decode(&r.to_bytes()), Err(TxnError::BadPart(kind::MULTI)));
        let r = record(1000, Txn::Error { err: 0 });
        assert_eq!(decode(&r.to_bytes()), Err(TxnError::UnknownKind(1000)));
    }

    proptest! {
        #[test]
        fn truncations_and_noise_never_panic(i in 0usize..13, cut in 0usize..200, flip in 0usize..200, with: u8) {
            let mut bytes = every_kind()[i].to_bytes();
            let n = bytes.len();
            bytes[flip % n] ^= with;
            bytes.truncate(cut.min(n));
            let _ = decode(&bytes);
        }

        #[test]
        fn lazy_decoding_agrees_with_eager_decoding(cut in 0usize..200, flip in 0usize..200, with: u8) {
            let mut bytes = every_kind()[12].to_bytes();
            let n = bytes.len();
            bytes[flip % n] ^= if flip < n { with } else { 0 };
            bytes.truncate(cut.min(n));
            let lazy = decode_lazily(&Bytes::from(bytes.clone()), 1).ok().map(|(mut record, unread)| {
                if let (Txn::Multi(parts), Some(mut unread)) = (&mut record.txn, unread) {
                    (0..unread.left()).for_each(|_| unread.read(1, parts));
                }
                record
            });
            prop_assert_eq!(lazy, decode(&bytes).ok());
        }
    }
}
