//! Client requests, decoded so that they borrow from their frame.
//!
//! As in ZooKeeper, bytes after a complete record are ignored. A request that cannot be decoded yields a
//! [`JuteError`]; the server then replies with `MarshallingError` and keeps the connection open.

use super::multi::{MultiOp, read_multi};
use super::op::OpCode;
use crate::jute::records::{read_requested_acls, write_acls};
use crate::jute::{JuteError, Reader, Writer};
use crate::types::Acl;
use std::borrow::Cow;

/// ZooKeeper's `RequestHeader`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RequestHeader {
    /// The id that the client assigned to the request. The reply carries the same id.
    pub xid: i32,
    /// The numeric op code, which may be unknown.
    pub op: i32,
}

impl RequestHeader {
    /// Reads the header at the start of a frame's body.
    pub fn decode(r: &mut Reader<'_>) -> Result<RequestHeader, JuteError> {
        Ok(RequestHeader { xid: r.i32()?, op: r.i32()? })
    }

    /// Splits a frame's body into the header and the record after it. Returns `None` if the body is too
    /// short.
    pub fn split(body: &[u8]) -> Option<(RequestHeader, &[u8])> {
        let mut r = Reader::new(body);
        let header = RequestHeader::decode(&mut r).ok()?;
        Some((header, r.rest()))
    }
}

/// The variant of a create request, which determines the transaction type and the contents of the reply.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CreateKind {
    /// Op code 1. The reply contains the path.
    Create,
    /// Op code 15. The reply contains the path and the stat.
    Create2,
    /// Op code 19. The reply contains the path and the stat.
    Container,
    /// Op code 21, with the TTL in milliseconds. The reply contains the path and the stat.
    Ttl(i64),
}

impl CreateKind {
    /// Returns the op code of this variant.
    pub fn op(self) -> OpCode {
        match self {
            CreateKind::Create => OpCode::Create,
            CreateKind::Create2 => OpCode::Create2,
            CreateKind::Container => OpCode::CreateContainer,
            CreateKind::Ttl(_) => OpCode::CreateTtl,
        }
    }
}

/// The modes of `addWatch` (ZooKeeper's `AddWatchMode`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AddWatchMode {
    /// A watch on one path that remains set after it fires (mode 0).
    Persistent,
    /// A watch on a path and all its descendants that remains set after it fires (mode 1).
    PersistentRecursive,
}

/// The kinds of watches that `checkWatches` and `removeWatches` can select (ZooKeeper's
/// `Watcher.WatcherType`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WatcherType {
    /// One-shot child watches (type 1).
    Children,
    /// One-shot data and existence watches (type 2).
    Data,
    /// Watches of any kind (type 3).
    Any,
    /// Persistent watches (type 4).
    Persistent,
    /// Persistent recursive watches (type 5).
    PersistentRecursive,
}

impl WatcherType {
    /// Returns the watcher type with the given number, or `None` if it is unknown. Such a request fails with
    /// `MarshallingError`.
    pub(crate) fn from_number(n: i32) -> Option<WatcherType> {
        Some(match n {
            1 => WatcherType::Children,
            2 => WatcherType::Data,
            3 => WatcherType::Any,
            4 => WatcherType::Persistent,
            5 => WatcherType::PersistentRecursive,
            _ => return None,
        })
    }
}

/// A decoded request.
#[derive(Clone, PartialEq, Debug)]
pub enum Request<'a> {
    Create {
        kind: CreateKind,
        path: Cow<'a, str>,
        data: Option<&'a [u8]>,
        acl: Vec<Acl>,
        flags: i32,
    },
    Delete {
        path: Cow<'a, str>,
        version: i32,
    },
    DeleteContainer {
        path: Cow<'a, str>,
    },
    Exists {
        path: Cow<'a, str>,
        watch: bool,
    },
    GetData {
        path: Cow<'a, str>,
        watch: bool,
    },
    SetData {
        path: Cow<'a, str>,
        data: Option<&'a [u8]>,
        version: i32,
    },
    GetAcl {
        path: Cow<'a, str>,
    },
    SetAcl {
        path: Cow<'a, str>,
        acl: Vec<Acl>,
        version: i32,
    },
    /// `getChildren`, or `getChildren2` if `with_stat` is set.
    GetChildren {
        path: Cow<'a, str>,
        watch: bool,
        with_stat: bool,
    },
    Sync {
        path: Cow<'a, str>,
    },
    Check {
        path: Cow<'a, str>,
        version: i32,
    },
    Multi(Vec<MultiOp<'a>>),
    MultiRead(Vec<MultiOp<'a>>),
    Reconfig {
        joining: Option<Cow<'a, str>>,
        leaving: Option<Cow<'a, str>>,
        members: Option<Cow<'a, str>>,
        config_id: i64,
    },
    CheckWatches {
        path: Cow<'a, str>,
        kind: WatcherType,
    },
    RemoveWatches {
        path: Cow<'a, str>,
        kind: WatcherType,
    },
    AddWatch {
        path: Cow<'a, str>,
        mode: AddWatchMode,
    },
    /// `setWatches` or `setWatches2`. Only the latter has lists of persistent watches.
    SetWatches(SetWatches<'a>),
    /// Lists the session's ephemerals under a prefix. A null prefix is read as an empty one, which matches
    /// all of them.
    GetEphemerals {
        prefix: Cow<'a, str>,
    },
    GetAllChildrenNumber {
        path: Cow<'a, str>,
    },
    WhoAmI,
    Ping,
    CloseSession,
    Auth {
        scheme: Cow<'a, str>,
        auth: Option<AuthSecret<'a>>,
    },
    Sasl {
        token: Option<AuthSecret<'a>>,
    },
}

/// A secret with which a client authenticates, such as a password or a SASL token. The `Debug` output shows
/// only its length.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct AuthSecret<'a>(pub &'a [u8]);

impl std::fmt::Debug for AuthSecret<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "*** ({} bytes)", self.0.len())
    }
}

/// The watches that a reconnecting client restores with `setWatches` or `setWatches2`. The lists are
/// processed in the order of the fields.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SetWatches<'a> {
    /// The last zxid that the client has seen. A one-shot watch fires immediately if its node has changed
    /// since then.
    pub relative_zxid: i64,
    /// One-shot data watches on nodes that existed.
    pub data: Vec<Cow<'a, str>>,
    /// One-shot watches on nodes that did not exist.
    pub exist: Vec<Cow<'a, str>>,
    /// One-shot child watches.
    pub child: Vec<Cow<'a, str>>,
    /// Persistent watches.
    pub persistent: Vec<Cow<'a, str>>,
    /// Persistent recursive watches.
    pub recursive: Vec<Cow<'a, str>>,
}

impl<'a> Request<'a> {
    /// Decodes a request from the bytes after its header. Returns `None` if it is malformed.
    pub fn of_record(op: OpCode, record: &'a [u8]) -> Option<Request<'a>> {
        Request::decode(op, &mut Reader::new(record)).ok()
    }

    /// Decodes the record that follows the header of a request with op code `op`.
    pub fn decode(op: OpCode, r: &mut Reader<'a>) -> Result<Request<'a>, JuteError> {
        Ok(match op {
            OpCode::Create => create(CreateKind::Create, r)?,
            OpCode::Create2 => create(CreateKind::Create2, r)?,
            OpCode::CreateContainer => create(CreateKind::Container, r)?,
            OpCode::CreateTtl => create_ttl(r)?,
            OpCode::Delete => Request::Delete { path: path(r)?, version: r.i32()? },
            OpCode::DeleteContainer => Request::DeleteContainer { path: path(r)? },
            OpCode::Exists => Request::Exists { path: path(r)?, watch: r.bool()? },
            OpCode::GetData => Request::GetData { path: path(r)?, watch: r.bool()? },
            OpCode::SetData => Request::SetData { path: path(r)?, data: r.buffer()?, version: r.i32()? },
            OpCode::GetAcl => Request::GetAcl { path: path(r)? },
            OpCode::SetAcl => {
                Request::SetAcl { path: path(r)?, acl: read_requested_acls(r)?, version: r.i32()? }
            }
            OpCode::GetChildren => {
                Request::GetChildren { path: path(r)?, watch: r.bool()?, with_stat: false }
            }
            OpCode::GetChildren2 => {
                Request::GetChildren { path: path(r)?, watch: r.bool()?, with_stat: true }
            }
            OpCode::Sync => Request::Sync { path: path(r)? },
            OpCode::Check => Request::Check { path: path(r)?, version: r.i32()? },
            OpCode::Multi => Request::Multi(read_multi(r)?),
            OpCode::MultiRead => Request::MultiRead(read_multi(r)?),
            OpCode::Reconfig => Request::Reconfig {
                joining: r.string()?,
                leaving: r.string()?,
                members: r.string()?,
                config_id: r.i64()?,
            },
            OpCode::CheckWatches => Request::CheckWatches { path: path(r)?, kind: watcher_type(r)? },
            OpCode::RemoveWatches => Request::RemoveWatches { path: path(r)?, kind: watcher_type(r)? },
            OpCode::AddWatch => Request::AddWatch { path: path(r)?, mode: add_watch_mode(r)? },
            OpCode::SetWatches => Request::SetWatches(set_watches(r, false)?),
            OpCode::SetWatches2 => Request::SetWatches(set_watches(r, true)?),
            OpCode::GetEphemerals => Request::GetEphemerals { prefix: r.string()?.unwrap_or_default() },
            OpCode::GetAllChildrenNumber => Request::GetAllChildrenNumber { path: path(r)? },
            OpCode::Auth => {
                // Skip the `type` field of `AuthPacket`, which is unused.
                r.i32()?;
                Request::Auth { scheme: r.required_string("scheme")?, auth: r.buffer()?.map(AuthSecret) }
            }
            OpCode::Sasl => Request::Sasl { token: r.buffer()?.map(AuthSecret) },
            OpCode::WhoAmI => Request::WhoAmI,
            OpCode::Ping => Request::Ping,
            OpCode::CloseSession => Request::CloseSession,
            // Sessions are created by the connect handshake, never by a request.
            OpCode::CreateSession => return Err(JuteError::Value("op", i64::from(op.number()))),
        })
    }

    /// Appends the record that follows the request header. Used by clients, for the parts of a multi, and in
    /// tests.
    pub fn encode_record(&self, out: &mut Vec<u8>) {
        let mut w = Writer::new(out);
        match self {
            Request::Create { kind, path, data, acl, flags } => {
                w.string(Some(path));
                w.buffer(*data);
                write_acls(&mut w, acl);
                w.i32(*flags);
                if let CreateKind::Ttl(ttl) = kind {
                    w.i64(*ttl);
                }
            }
            Request::Delete { path, version } | Request::Check { path, version } => {
                w.string(Some(path));
                w.i32(*version);
            }
            Request::Exists { path, watch }
            | Request::GetData { path, watch }
            | Request::GetChildren { path, watch, .. } => {
                w.string(Some(path));
                w.bool(*watch);
            }
            Request::SetData { path, data, version } => {
                w.string(Some(path));
                w.buffer(*data);
                w.i32(*version);
            }
            Request::SetAcl { path, acl, version } => {
                w.string(Some(path));
                write_acls(&mut w, acl);
                w.i32(*version);
            }
            Request::DeleteContainer { path }
            | Request::GetAcl { path }
            | Request::Sync { path }
            | Request::GetAllChildrenNumber { path } => w.string(Some(path)),
            Request::GetEphemerals { prefix } => w.string(Some(prefix)),
            Request::Multi(ops) | Request::MultiRead(ops) => super::multi::write_multi(out, ops),
            Request::Reconfig { joining, leaving, members, config_id } => {
                w.string(joining.as_deref());
                w.string(leaving.as_deref());
                w.string(members.as_deref());
                w.i64(*config_id);
            }
            Request::CheckWatches { path, kind } | Request::RemoveWatches { path, kind } => {
                w.string(Some(path));
                // The wire values of `WatcherType` start at 1.
                w.i32(*kind as i32 + 1);
            }
            Request::AddWatch { path, mode } => {
                w.string(Some(path));
                w.i32(*mode as i32);
            }
            Request::SetWatches(lists) => write_set_watches(&mut w, lists),
            Request::Auth { scheme, auth } => {
                w.i32(0);
                w.string(Some(scheme));
                w.buffer(auth.map(|proof| proof.0));
            }
            Request::Sasl { token } => w.buffer(token.map(|proof| proof.0)),
            Request::WhoAmI | Request::Ping | Request::CloseSession => {}
        }
    }

    /// Returns the path of the znode that the request refers to, if it refers to exactly one.
    pub fn path(&self) -> Option<&str> {
        match self {
            Request::Create { path, .. }
            | Request::Delete { path, .. }
            | Request::DeleteContainer { path }
            | Request::Exists { path, .. }
            | Request::GetData { path, .. }
            | Request::SetData { path, .. }
            | Request::GetAcl { path }
            | Request::SetAcl { path, .. }
            | Request::GetChildren { path, .. }
            | Request::Sync { path }
            | Request::Check { path, .. }
            | Request::CheckWatches { path, .. }
            | Request::RemoveWatches { path, .. }
            | Request::AddWatch { path, .. }
            | Request::GetAllChildrenNumber { path } => Some(path),
            _ => None,
        }
    }
}

#[inline(always)]
fn path<'a>(r: &mut Reader<'a>) -> Result<Cow<'a, str>, JuteError> {
    r.required_string("path")
}

fn create<'a>(kind: CreateKind, r: &mut Reader<'a>) -> Result<Request<'a>, JuteError> {
    Ok(Request::Create {
        kind,
        path: path(r)?,
        data: r.buffer()?,
        acl: read_requested_acls(r)?,
        flags: r.i32()?,
    })
}

fn create_ttl<'a>(r: &mut Reader<'a>) -> Result<Request<'a>, JuteError> {
    let path = path(r)?;
    let data = r.buffer()?;
    let acl = read_requested_acls(r)?;
    let flags = r.i32()?;
    Ok(Request::Create { kind: CreateKind::Ttl(r.i64()?), path, data, acl, flags })
}

fn watcher_type(r: &mut Reader<'_>) -> Result<WatcherType, JuteError> {
    let n = r.i32()?;
    WatcherType::from_number(n).ok_or(JuteError::Value("watcher type", i64::from(n)))
}

fn add_watch_mode(r: &mut Reader<'_>) -> Result<AddWatchMode, JuteError> {
    match r.i32()? {
        0 => Ok(AddWatchMode::Persistent),
        1 => Ok(AddWatchMode::PersistentRecursive),
        n => Err(JuteError::Value("watch mode", i64::from(n))),
    }
}

/// Decodes `setWatches`, or `setWatches2` if `two` is set.
fn set_watches<'a>(r: &mut Reader<'a>, two: bool) -> Result<SetWatches<'a>, JuteError> {
    let relative_zxid = r.i64()?;
    let mut list = || -> Result<Vec<Cow<'a, str>>, JuteError> {
        r.vector(path)?.ok_or(JuteError::Null("list of watches"))
    };
    let data = list()?;
    let exist = list()?;
    let child = list()?;
    let (persistent, recursive) = if two { (list()?, list()?) } else { (Vec::new(), Vec::new()) };
    Ok(SetWatches { relative_zxid, data, exist, child, persistent, recursive })
}

fn write_set_watches(w: &mut Writer<'_, Vec<u8>>, s: &SetWatches<'_>) {
    w.i64(s.relative_zxid);
    for list in [&s.data, &s.exist, &s.child, &s.persistent, &s.recursive] {
        w.vector(list, |w, p| w.string(Some(p)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn assert_round_trip(op: OpCode, request: Request<'_>) {
        let mut out = Vec::new();
        request.encode_record(&mut out);
        out.push(0xee);
        assert_eq!(Request::decode(op, &mut Reader::new(&out)), Ok(request));
    }

    #[test]
    fn requests_round_trip_and_trailing_bytes_are_ignored() {
        let acl = vec![Acl::open()];
        assert_round_trip(
            OpCode::CreateTtl,
            Request::Create {
                kind: CreateKind::Ttl(5),
                path: "/a".into(),
                data: None,
                acl: acl.clone(),
                flags: 5,
            },
        );
        assert_round_trip(
            OpCode::Create,
            Request::Create {
                kind: CreateKind::Create,
                path: "/a".into(),
                data: Some(b"x"),
                acl: acl.clone(),
                flags: 0,
            },
        );
        assert_round_trip(OpCode::SetAcl, Request::SetAcl { path: "/a".into(), acl, version: -1 });
        assert_round_trip(
            OpCode::RemoveWatches,
            Request::RemoveWatches { path: "/a".into(), kind: WatcherType::Any },
        );
        assert_round_trip(
            OpCode::AddWatch,
            Request::AddWatch { path: "/a".into(), mode: AddWatchMode::PersistentRecursive },
        );
        assert_round_trip(
            OpCode::SetWatches2,
            Request::SetWatches(SetWatches {
                relative_zxid: 3,
                data: vec!["/d".into()],
                ..Default::default()
            }),
        );
        assert_round_trip(
            OpCode::Reconfig,
            Request::Reconfig { joining: None, leaving: Some("1".into()), members: None, config_id: -1 },
        );
        assert_round_trip(
            OpCode::Auth,
            Request::Auth { scheme: "digest".into(), auth: Some(AuthSecret(b"u:p")) },
        );
    }

    #[test]
    fn impossible_enums_are_marshalling_errors() {
        let mut out = Vec::new();
        let mut w = Writer::new(&mut out);
        w.string(Some("/a"));
        w.i32(9);
        assert!(Request::decode(OpCode::AddWatch, &mut Reader::new(&out)).is_err());
        assert!(Request::decode(OpCode::CheckWatches, &mut Reader::new(&out)).is_err());
    }

    proptest! {
        #[test]
        fn any_bytes_decode_or_fail_without_panic(op in 0usize..31, bytes in proptest::collection::vec(any::<u8>(), 0..80)) {
            let _ = Request::decode(OpCode::ALL[op % OpCode::ALL.len()], &mut Reader::new(&bytes));
        }
    }
}
