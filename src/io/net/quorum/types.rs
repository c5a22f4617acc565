//! The types through which links communicate with the rest of the server: outgoing data, events and snapshot
//! storage.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use tokio::sync::OwnedSemaphorePermit;

use super::error::{LinkError, StreamError};
use crate::peer_proto::Packet;
use crate::types::{LinkId, Zxid};

/// Data to be sent on a link.
pub enum LinkOut {
    /// One or more complete, encoded packets.
    Bytes(Bytes),
    /// A large amount of data that is produced incrementally, such as transactions from the log or a
    /// snapshot.
    Stream(Box<dyn Chunks>),
}

impl std::fmt::Debug for LinkOut {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            LinkOut::Bytes(bytes) => write!(f, "Bytes({})", bytes.len()),
            LinkOut::Stream(_) => f.write_str("Stream"),
        }
    }
}

/// Produces the data of a [`LinkOut::Stream`] chunk by chunk.
pub trait Chunks: Send {
    /// Appends the next chunk, typically a few hundred KiB, to `out`. Returns false if it was the last one.
    /// This may block.
    ///
    /// # Errors
    ///
    /// Fails if the chunk cannot be produced. The link is then closed with the error as its reason.
    fn next(&mut self, out: &mut Vec<u8>) -> Result<bool, StreamError>;
}

/// Stores a snapshot as it arrives on a link.
pub trait Staging: Send {
    /// Consumes snapshot data from the start of `from`, leaving any bytes that it cannot use yet. This may
    /// block.
    ///
    /// Returns true when the snapshot is complete and staged. The bytes that then remain in `from` belong to
    /// the packets after the snapshot.
    ///
    /// # Errors
    ///
    /// Fails if the data is not a valid snapshot or cannot be stored. The link is then closed with the error
    /// as its reason.
    fn feed(&mut self, from: &mut BytesMut) -> Result<bool, StreamError>;
}

/// Provides staging areas for incoming snapshots.
pub trait StagingProvider: Send + Sync {
    /// Creates the staging area for a snapshot with this zxid that is starting to arrive on `link`.
    fn receive(&self, link: LinkId, zxid: Zxid) -> Box<dyn Staging>;
}

/// Counts received packets against their link's limit on unhandled data.
///
/// Drop it as soon as the packets have been handled, because the link is not read while the limit is reached.
#[derive(Debug, Default)]
pub struct InboxPermit {
    _room: Option<OwnedSemaphorePermit>,
}

impl InboxPermit {
    pub(super) fn new(permit: OwnedSemaphorePermit) -> InboxPermit {
        InboxPermit { _room: Some(permit) }
    }
}

/// An event that the links report to the core loop.
#[derive(Debug)]
pub enum LinkEvent {
    /// An outgoing connection has been established.
    Up { link: LinkId },
    /// A learner has connected. Its first packet follows in the next event for this link.
    Accepted {
        link: LinkId,
        /// The learner's address and, if it authenticated, its name. The text is escaped for logging.
        from: String,
    },
    /// The learner on an accepted link is known to be a listed member.
    Verified { link: LinkId },
    /// A link has ended, or could not be established.
    Down { link: LinkId, why: LinkError },
    /// Packets have arrived.
    Packets {
        link: LinkId,
        /// The packets, in the order in which they were received.
        packets: Vec<Packet>,
        /// Must be dropped when the packets have been handled.
        permit: InboxPermit,
    },
    /// The link is active although it has no packet to deliver: a stream or snapshot has advanced in either
    /// direction, or a keep-alive or part of a packet has arrived.
    Progress { link: LinkId },
    /// A [`LinkOut::Stream`] and everything queued before it have been written to the connection.
    Sent { link: LinkId },
    /// The snapshot that followed a SNAP packet is complete and staged. The packets after it are reported
    /// next.
    SnapshotReceived {
        link: LinkId,
        /// The zxid of the SNAP packet.
        zxid: Zxid,
    },
}

/// The callback that receives [`LinkEvent`]s.
pub(crate) type LinkEvents = Arc<dyn Fn(LinkEvent) + Send + Sync>;
