//! Encodes and decodes the records of a snapshot: sessions, the ACL table and nodes (ZooKeeper's
//! `SerializeUtils.serializeSnapshot`).
//!
//! The encoding is identical to ZooKeeper's. Records can be decoded one at a time, so a reader never needs
//! the whole snapshot in memory. The file header, the checksums and the trailers are handled by
//! `storage::snapshot`.

use crate::jute::records::{read_acls, read_stat_persisted, stat_persisted_bytes, write_acls};
use crate::jute::{JuteError, Reader, Sink, Writer};
use crate::types::{Acl, StatPersisted};
use std::ops::Deref;

/// The path that marks the end of the node list. It is unambiguous, because the root is stored with an empty
/// path.
pub(crate) const END_MARK: &str = "/";

/// One znode of a snapshot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SnapshotNode<'a> {
    /// The full path. The root has the empty path.
    pub path: &'a str,
    /// The node's data. `None` is Java's null, which is distinct from empty data.
    pub data: Option<&'a [u8]>,
    /// The id of the node's ACL in the snapshot's ACL table, or -1 for the open ACL.
    pub acl: i64,
    /// The stat in its persisted form.
    pub stat: StatPersisted,
}

/// The part of a snapshot that precedes the nodes.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SnapshotHead {
    /// The id and the timeout in milliseconds of each session.
    pub sessions: Vec<(i64, i32)>,
    /// The ACL table, as pairs of an id and an ACL.
    pub acls: Vec<(i64, Vec<Acl>)>,
}

/// Appends the sessions and the ACL table.
pub fn encode_head<S, L>(sessions: &[(i64, i32)], acls: &[(i64, L)], out: &mut S)
where
    S: Sink + ?Sized,
    L: Deref<Target = [Acl]>,
{
    let mut w = Writer::new(out);
    w.length(sessions.len());
    for (id, timeout) in sessions {
        w.i64(*id);
        w.i32(*timeout);
    }
    w.length(acls.len());
    for (id, list) in acls {
        w.i64(*id);
        write_acls(&mut w, list);
    }
}

/// Reads the sessions and the ACL table.
#[cfg(test)]
pub(crate) fn decode_head(r: &mut Reader<'_>) -> Result<SnapshotHead, JuteError> {
    let sessions = r.vector(decode_session)?.unwrap_or_default();
    let acls = r.vector(decode_acl)?.unwrap_or_default();
    Ok(SnapshotHead { sessions, acls })
}

/// Reads one session, which takes 12 bytes.
///
/// This and [`decode_acl`] are for readers that do not have the whole head in memory. Each of the two lists
/// is preceded by its count as a 32-bit integer, which the caller has to read.
pub(crate) fn decode_session(r: &mut Reader<'_>) -> Result<(i64, i32), JuteError> {
    Ok((r.i64()?, r.i32()?))
}

/// Reads one entry of the ACL table.
pub(crate) fn decode_acl(r: &mut Reader<'_>) -> Result<(i64, Vec<Acl>), JuteError> {
    Ok((r.i64()?, read_acls(r)?))
}

/// Appends one node.
pub fn encode_node<S: Sink + ?Sized>(node: &SnapshotNode<'_>, out: &mut S) {
    let mut w = Writer::new(out);
    w.string(Some(node.path));
    w.buffer(node.data);
    w.i64(node.acl);
    w.raw(&stat_persisted_bytes(&node.stat));
}

/// Appends the marker that ends the node list.
pub fn encode_end<S: Sink + ?Sized>(out: &mut S) {
    Writer::new(out).string(Some(END_MARK));
}

/// Reads one node, or returns `None` at the end marker.
#[inline]
pub fn decode_node<'a>(r: &mut Reader<'a>) -> Result<Option<SnapshotNode<'a>>, JuteError> {
    let path = r.buffer()?.ok_or(JuteError::Null("path of a node"))?;
    let path = std::str::from_utf8(path).map_err(|e| {
        JuteError::Value(
            "a node's path is not valid UTF-8: the length of its valid prefix",
            e.valid_up_to() as i64,
        )
    })?;
    if path == END_MARK {
        return Ok(None);
    }
    Ok(Some(SnapshotNode { path, data: r.buffer()?, acl: r.i64()?, stat: read_stat_persisted(r)? }))
}

/// The string that follows a snapshot when a leader sends it to a learner.
pub(crate) const SIGNATURE: &str = "BenWasHere";

/// Appends [`SIGNATURE`].
pub(crate) fn encode_signature<S: Sink + ?Sized>(out: &mut S) {
    Writer::new(out).string(Some(SIGNATURE));
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn head_and_nodes_round_trip() {
        let head = SnapshotHead {
            sessions: vec![(5, 4000), (-7, 1)],
            acls: vec![(3, vec![Acl::open()]), (9, vec![])],
        };
        let mut out = Vec::new();
        encode_head(&head.sessions, &head.acls, &mut out);
        let stat = StatPersisted { czxid: 1, mzxid: 2, cversion: -1, pzxid: 9, ..Default::default() };
        let nodes = [
            SnapshotNode { path: "", data: Some(b""), acl: -1, stat },
            SnapshotNode { path: "/a", data: None, acl: 3, stat },
        ];
        for node in &nodes {
            encode_node(node, &mut out);
        }
        encode_end(&mut out);
        let mut r = Reader::new(&out);
        assert_eq!(decode_head(&mut r), Ok(head));
        assert_eq!(decode_node(&mut r), Ok(Some(nodes[0])));
        assert_eq!(decode_node(&mut r), Ok(Some(nodes[1])));
        assert_eq!(decode_node(&mut r), Ok(None));
        assert!(r.is_empty());
    }

    #[test]
    fn an_empty_snapshot_is_as_java_writes_it() {
        let mut out = Vec::new();
        encode_head::<_, Vec<Acl>>(&[], &[], &mut out);
        encode_end(&mut out);
        assert_eq!(out, [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, b'/']);
    }

    proptest! {
        #[test]
        fn any_bytes_are_read_without_panic(bytes in proptest::collection::vec(any::<u8>(), 0..120)) {
            let _ = decode_head(&mut Reader::new(&bytes));
            let _ = decode_node(&mut Reader::new(&bytes));
        }
    }
}
