//! Quorum and election wire: what members say to each other, and the login in front of it.
//!
//! # Invariants
//!
//! * Every decoder is total and bounded.
//! * What Java sends is read; what is written Java reads (3.4 to 3.9).

pub mod auth_packet;
pub mod codec;
mod error;
mod heartbeat;
mod initial;
mod notification;
mod packet;
pub mod payload;
mod ping;

pub use error::BadPacket;
pub use heartbeat::{Heartbeat, Lag, Position};
pub use initial::{ElectionAddress, Initial, InitialDecoded, InitialProtocol};
pub use notification::{Notification, PeerState};
pub use packet::{Activation, Forwarded, LearnerInfo, Packet, PacketKind, Revalidation, Touch};
pub use ping::{KEEP_ALIVE, Ping, Pong, Round};
