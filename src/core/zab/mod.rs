//! ZAB, the atomic broadcast protocol with which ZooKeeper replicates its transactions.
//!
//! The protocol is described in "Zab: High-performance broadcast for primary-backup systems" (Junqueira, Reed
//! and Serafini, 2011), which the comments in this module call "the paper". This implementation follows
//! ZooKeeper's variant of it and is compatible with ZooKeeper on the wire.
//!
//! The state machines here do no I/O and read no clock. They receive packets, completed disk operations and
//! the current time, and return packets to send and operations to perform. `replica::member` drives them: it
//! passes the operations to the disk and to the data tree, and reports the results back.
//!
//! # Phases
//!
//! An [`election`] chooses a prospective [`leader`]. The other members connect to it as [`learner`]s, which
//! is ZooKeeper's collective term for followers and observers. Together they go through the three phases of
//! the paper:
//!
//! | phase | sender | in the paper | on the wire |
//! |---|---|---|---|
//! | 1, discovery | learner | CEPOCH | FOLLOWERINFO or OBSERVERINFO |
//! | | leader | NEWEPOCH | LEADERINFO |
//! | | learner | ACK-E | ACKEPOCH |
//! | 2, synchronization | leader | NEWLEADER | DIFF, TRUNC or SNAP, then NEWLEADER |
//! | | learner | ACK-LD | ACK of NEWLEADER |
//! | | leader | COMMIT-LD | UPTODATE |
//! | 3, broadcast | leader | PROPOSE | PROPOSAL |
//! | | follower | ACK | ACK |
//! | | leader | COMMIT | COMMIT, or INFORM to an observer |
//!
//! A leader is *established* once a quorum has acknowledged its NEWLEADER. The paper's `f.p`, the last
//! NEWEPOCH that a follower acknowledged, is the file `acceptedEpoch`. Its `f.a`, the last NEWLEADER that the
//! follower acknowledged, is the file `currentEpoch`. A member *accepts* an epoch by writing the first file,
//! and *adopts* it by writing the second.
//!
//! # Differences from the paper
//!
//! * The leader does not fetch the most recent history from a follower during discovery. The election prefers
//!   the member that has that history, and discovery only verifies the result.
//! * NEWLEADER does not carry the history. The leader first sends each learner the part that it lacks.
//! * Observers receive committed transactions, but do not vote.
//!
//! # Invariants
//!
//! * A vote, an ACKEPOCH or an ACK is sent only after the state that it reports is on disk. The proof of that
//!   is a [`Durable`](crate::disk::Durable) value.
//! * Disk operations are performed in the order in which they were requested. In particular, `currentEpoch`
//!   is written after the history that belongs to that epoch.
//! * Each proposal directly follows the previous transaction. A learner that sees a gap closes the
//!   connection.

pub mod admission;
mod answers;
mod choice;
pub mod dialling;
pub(crate) mod election;
pub mod leader;
pub mod learner;
pub(crate) mod membership;
mod peers;
pub(crate) mod pre_vote;
mod proposal;
pub mod quorum;
mod responses;
mod silence;
pub mod sites;
mod types;
mod window;

pub(crate) use election::ElectionClaim;
pub use election::{Election, ElectionConfig, ElectionOutput};
pub(crate) use membership::Membership;
pub use quorum::{Quorum, Quorums};
pub(crate) use silence::{MISSED_PINGS, SilenceTimer, peer_limit};
pub use types::{DurableState, LogView, Proposal, Vote};
pub use window::CommitWindow;
