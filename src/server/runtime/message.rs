//! What the core loop is told.

use std::sync::Arc;

use super::snapshot_service::Restoring;
use crate::net::LargeGuard;
use crate::net::quorum::Charge;
use crate::peer::Packet;
use crate::replica::member::MemberInput;
use crate::replica::{Conn, DiskDone, Input};
use crate::types::LinkId;

/// A message to the core loop.
pub enum CoreMessage {
    /// By a connection.
    Input(Input),
    /// By a connection: its request, just handed in, takes so much of the budget of large
    /// requests until everything of it is answered.
    Large(Arc<Conn>, LargeGuard),
    /// By the disk: what it has carried out.
    Disk(Vec<DiskDone>),
    /// By the connections between members.
    Member(MemberInput),
    /// By a link of a member: packets, in order.
    Packets {
        link: LinkId,
        /// What came.
        packets: Vec<Packet>,
        /// Holds the link back until it is dropped.
        charge: Charge,
    },
    /// By an administrator: this state takes the place of the present one.
    Restore(Box<Restoring>),
    /// By the server: finish what is under way, then end.
    Finish,
}
