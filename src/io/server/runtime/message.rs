//! The messages that other threads send to the core loop.

use std::sync::Arc;

use super::snapshot_service::PendingRestore;
use crate::member::MemberInput;
use crate::net::LargeGuard;
use crate::net::quorum::InboxPermit;
use crate::peer_proto::Packet;
use crate::replica::{Conn, DiskDone, Input};
use crate::types::LinkId;

/// A message to the core loop.
pub(crate) enum CoreMessage {
    /// Input from a client connection.
    Input(Input),
    /// Follows a large request and carries its share of the large-request budget. The core loop holds the
    /// share until the connection has no request in flight.
    Large(Arc<Conn>, LargeGuard),
    /// Results of disk operations.
    Disk(Vec<DiskDone>),
    /// An event from the election or quorum network, or a command for the member.
    Member(MemberInput),
    /// Packets from another member.
    Packets {
        link: LinkId,
        /// The packets, in the order in which they were received.
        packets: Vec<Packet>,
        /// The buffer space that the packets occupy. The link cannot reuse it until this is dropped, which
        /// limits how far the link reads ahead.
        charge: InboxPermit,
    },
    /// An administrator's request to replace the database.
    Restore(Box<PendingRestore>),
    /// The server is shutting down. Complete the requests in flight, then exit.
    Finish,
}
