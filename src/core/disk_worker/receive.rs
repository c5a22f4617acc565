//! Receives a snapshot from a leader.
//!
//! On the wire, a snapshot consists of the records of a snapshot file without the file header and the
//! checksums, followed by the signature string "BenWasHere". See ZooKeeper's `LearnerHandler` and
//! `Learner.syncWithLeader`. The stream has no length prefix, so the receiver must parse every record to find
//! its end.
//!
//! # Invariants
//!
//! * Records are written to a temporary file and added to a new tree as they arrive. Both are discarded
//!   unless the signature is reached, and neither replaces any data until [`super::MemberWorker`] installs
//!   the snapshot.
//! * At most one incomplete record is buffered, and it may not exceed [`SNAPSHOT_RECORD_BYTES`]. No memory is
//!   allocated based on a length field alone.
//! * Any bytes after the signature are left in the caller's buffer.

use crate::disk::Disk;
use crate::jute::{JuteError, Reader};
use crate::limits::SNAPSHOT_RECORD_BYTES;
use crate::replica::{Rebuild, RebuildError, RecoveredDatabase};
use crate::storage::snapshot::SnapshotKind;
use crate::storage::{SnapshotTrailers, SnapshotWriter, StorageError, StorageRules, ZxidDigest};
use crate::tree::TreeConfig;
use crate::txn::DIGEST_VERSION;
use crate::txn::measure::{self, Measure};
use crate::txn::snapshot::{self, SnapshotHead};
use crate::types::{Acl, LinkId, Zxid};
use bytes::{Buf, BytesMut};
use std::path::Path;

/// Number of bytes after which an incoming snapshot is synced. No append waits meanwhile, but the leader does, so
/// these syncs only serve to keep the final one short.
const RECEIVED_SYNC_BYTES: u64 = 16 << 20;

/// The reason why a snapshot could not be received.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum SnapshotReceiveError {
    #[error("peer: the leader sent an invalid snapshot: {0}")]
    Peer(InvalidSnapshot),
    /// The snapshot could not be written to disk.
    #[error(transparent)]
    Disk(StorageError),
}

/// What is wrong with the snapshot that a peer has sent.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum InvalidSnapshot {
    #[error("a record of {0} bytes exceeds the size limit")]
    RecordTooLarge(usize),
    /// The length of a record cannot be determined (see [`Measure::Invalid`]).
    #[error("{0}")]
    Framing(String),
    #[error(transparent)]
    Encoding(#[from] JuteError),
    #[error(transparent)]
    Contents(#[from] RebuildError),
    #[error("the data ends before the signature")]
    Truncated,
}

/// A snapshot that has been received completely and is ready to be installed.
pub struct StagedSnapshot<D: Disk> {
    pub(super) writer: SnapshotWriter<D>,
    pub(super) tail: SnapshotTrailers,
    pub(super) recovered: RecoveredDatabase,
}

impl<D: Disk> StagedSnapshot<D> {
    /// Creates a staged snapshot from its temporary file, its trailers and the database that it contains.
    pub fn new(
        writer: SnapshotWriter<D>,
        tail: SnapshotTrailers,
        recovered: RecoveredDatabase,
    ) -> StagedSnapshot<D> {
        StagedSnapshot { writer, tail, recovered }
    }
}

/// The kind of record that the receiver expects next. `Session` and `Acl` hold the number of remaining
/// records of that kind.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum NextRecord {
    SessionCount,
    Session(usize),
    AclCount,
    Acl(usize),
    Node,
    Signature,
    /// The signature has been read, so the snapshot is complete.
    Done,
}

/// Receives a snapshot incrementally, in chunks of any size.
pub struct SnapshotReceiver<D: Disk> {
    writer: SnapshotWriter<D>,
    rebuild: Rebuild,
    tree: TreeConfig,
    last_zxid: Option<Zxid>,
    next: NextRecord,
    sessions: Vec<(i64, i32)>,
    acls: Vec<(i64, Vec<Acl>)>,
    nodes: u64,
    bytes: u64,
}

impl<D: Disk> SnapshotReceiver<D> {
    /// Creates the temporary file for a snapshot at `zxid` that arrives on `link`. `dir` is the `version-2`
    /// directory.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be created.
    pub fn begin(
        disk: &D,
        dir: &Path,
        rules: &StorageRules,
        tree: TreeConfig,
        link: LinkId,
        zxid: Zxid,
    ) -> Result<SnapshotReceiver<D>, StorageError> {
        // The file name includes the link, because a transfer on an abandoned link may still be writing its
        // own file.
        let writer = SnapshotWriter::begin_tagged(
            disk,
            dir,
            zxid,
            &format!("{}.", link.0),
            SnapshotKind::Regular,
            rules.compression,
        )?
        .with_sync_interval(RECEIVED_SYNC_BYTES);
        let mut rebuild = Rebuild::new(tree);
        rebuild.begin_snapshot();
        Ok(SnapshotReceiver {
            writer,
            rebuild,
            tree,
            last_zxid: rules.serialize_last_zxid.then_some(zxid),
            next: NextRecord::SessionCount,
            sessions: Vec::new(),
            acls: Vec::new(),
            nodes: 0,
            bytes: 0,
        })
    }

    /// Returns the zxid of the snapshot, as announced by the leader.
    pub fn zxid(&self) -> Zxid {
        self.writer.zxid()
    }

    /// Returns the number of bytes consumed so far.
    #[cfg(test)]
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Consumes the complete records at the front of `from`. Returns true when the whole snapshot has been
    /// received.
    ///
    /// # Errors
    ///
    /// Fails if the data is not a valid snapshot or cannot be written to disk. The receiver must not be used
    /// after an error.
    pub fn feed(&mut self, from: &mut BytesMut) -> Result<bool, SnapshotReceiveError> {
        loop {
            let (taken, kept) = self.parse_records(from)?;
            let body = from.get(..kept).unwrap_or(&[]);
            self.writer.chunk(body).map_err(SnapshotReceiveError::Disk)?;
            from.advance(taken);
            self.bytes += taken as u64;
            if taken == 0 || self.next == NextRecord::Done {
                return Ok(self.next == NextRecord::Done);
            }
        }
    }

    /// Parses the complete records at the front of `from`. Returns the number of bytes consumed, and how many
    /// of those belong in the snapshot file.
    fn parse_records(&mut self, from: &[u8]) -> Result<(usize, usize), SnapshotReceiveError> {
        let mut at = 0;
        loop {
            let rest = from.get(at..).unwrap_or(&[]);
            let measured = match self.next {
                NextRecord::Done => return Ok((at, at)),
                NextRecord::SessionCount | NextRecord::AclCount => measure::count(rest),
                NextRecord::Session(_) => measure::session(rest),
                NextRecord::Acl(_) => measure::acl(rest),
                NextRecord::Node => measure::node(rest),
                NextRecord::Signature => measure::signature(rest),
            };
            let len = match measured {
                Measure::Complete(len) => len,
                Measure::NeedMore(need) if need > SNAPSHOT_RECORD_BYTES => {
                    return Err(SnapshotReceiveError::Peer(InvalidSnapshot::RecordTooLarge(need)));
                }
                // The record is incomplete. It stays in the caller's buffer until more data arrives.
                Measure::NeedMore(_) => return Ok((at, at)),
                Measure::Invalid(what) => {
                    return Err(SnapshotReceiveError::Peer(InvalidSnapshot::Framing(what)));
                }
            };
            let record = rest.get(..len).unwrap_or(&[]);
            // The signature exists only on the wire, so it is consumed but not written to the file.
            if self.next == NextRecord::Signature {
                self.next = NextRecord::Done;
                return Ok((at + len, at));
            }
            self.apply_record(record).map_err(SnapshotReceiveError::Peer)?;
            at += len;
        }
    }

    /// Decodes one complete record, and adds its contents to the new database.
    fn apply_record(&mut self, record: &[u8]) -> Result<(), InvalidSnapshot> {
        let mut r = Reader::new(record);
        self.next = match self.next {
            NextRecord::SessionCount => sessions(r.i32()?),
            NextRecord::Session(left) => {
                self.sessions.push(snapshot::decode_session(&mut r)?);
                sessions(left as i32 - 1)
            }
            NextRecord::AclCount => acls(r.i32()?),
            NextRecord::Acl(left) => {
                self.acls.push(snapshot::decode_acl(&mut r)?);
                acls(left as i32 - 1)
            }
            NextRecord::Node => match snapshot::decode_node(&mut r)? {
                Some(node) => {
                    self.nodes += 1;
                    self.rebuild.node(&node)?;
                    NextRecord::Node
                }
                // The end marker after the last znode.
                None => NextRecord::Signature,
            },
            other => other,
        };
        // The sessions and ACLs are complete. They must be added before the first znode, because znodes refer
        // to the ACLs by id.
        if self.next == NextRecord::Node && self.nodes == 0 {
            let sessions = std::mem::take(&mut self.sessions);
            let acls = std::mem::take(&mut self.acls);
            self.rebuild.head(SnapshotHead { sessions, acls });
        }
        Ok(())
    }

    /// Finishes receiving, and returns the snapshot to pass to [`super::MemberWorker::stage`].
    ///
    /// # Errors
    ///
    /// Fails if the signature has not been reached, or if the records do not form a valid tree.
    pub fn finish(self) -> Result<StagedSnapshot<D>, SnapshotReceiveError> {
        let SnapshotReceiver { writer, mut rebuild, tree, last_zxid, next, .. } = self;
        if next != NextRecord::Done {
            return Err(SnapshotReceiveError::Peer(InvalidSnapshot::Truncated));
        }
        let zxid = writer.zxid();
        rebuild.end_snapshot(zxid, None).map_err(|e| SnapshotReceiveError::Peer(e.into()))?;
        let recovered = rebuild.finish();
        // The stream has no trailers, so the digest for the file is computed from the new tree.
        let digest = tree.digest.then(|| {
            // Before the first transaction, the digest trailer contains a zero digest, as in ZooKeeper.
            let digest = if zxid == Zxid::ZERO { 0 } else { recovered.tree.digest() };
            ZxidDigest { zxid, version: DIGEST_VERSION, digest }
        });
        Ok(StagedSnapshot { writer, tail: SnapshotTrailers { digest, last_zxid }, recovered })
    }
}

fn sessions(left: i32) -> NextRecord {
    usize::try_from(left).ok().filter(|n| *n > 0).map_or(NextRecord::AclCount, NextRecord::Session)
}

fn acls(left: i32) -> NextRecord {
    usize::try_from(left).ok().filter(|n| *n > 0).map_or(NextRecord::Node, NextRecord::Acl)
}
