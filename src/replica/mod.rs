//! Composes tree, watch, session, auth and zab into one node of the ensemble.
//!
//! A request travels: [`accept`] (where its connection lives) answers reads from the
//! shared tree at once; everything else goes, in order, to the [`Node`], which turns it
//! into a transaction ([`admit`]), has it logged, applies it once committed, fires the
//! watches and replies. A standalone server is a node with one voter: what is durable
//! here is committed. A leader's transactions are committed by a quorum; a learner hands
//! its clients' requests to its leader and answers when their transactions come back.
//!
//! # Invariants
//!
//! * Replies of one session leave in the order of its requests.
//! * A read sees every write that its session was answered before it, and none that its
//!   session sent after it.
//! * An event of a transaction leaves before any reply that was computed after it.
//! * Nothing is applied before it is durable: here on a standalone server, on a quorum in
//!   an ensemble. Every applied transaction's digest equals the one that was computed at
//!   admission, or the node stops serving.
//! * While a node looks for a leader its tree is exactly what its log holds durably.

mod accept;
mod admission_queue;
mod admit;
mod applied_state;
mod arena;
mod ask;
mod audit;
mod budget;
mod changes;
mod commit;
mod config;
mod conn;
mod connect;
mod deferred;
mod digest_state;
mod expiry;
mod forwarded;
mod input;
mod io;
mod leader_sessions;
mod learner;
mod listing;
mod local;
mod login;
mod login_state;
mod long_answer;
mod long_steps;
pub mod member;
mod node;
mod observe;
mod pipeline;
mod propose;
mod proposer;
mod read;
mod reaper;
mod recovery;
mod reply;
mod role;
mod role_end;
mod role_state;
mod scheduler;
mod session_queues;
mod sessions;
mod set_watches;
mod shared;
mod snapshot;
mod store;
mod subtree_limits;
mod tasks;
mod txn_pool;
mod verify;
mod watches;
mod written;

#[cfg(test)]
mod tests;

pub use accept::{accept, accept_connect};
pub use admit::Standing;
pub use audit::operation_of;
pub use config::ReplicaConfig;
pub use conn::{Conn, ConnStats, Outgoing, Phase, Wake};
pub use digest_state::Divergence;
pub use input::Accepted;
pub use input::{Input, Recovered, StorageState};
pub use io::{DiskDone, DiskOp};
pub use listing::prepare;
pub use login::{SaslEnd, finish_sasl, is_proven, note_refusal, sasl_token_refusal, turn_away, without_sasl};
pub use node::Node;
pub use observe::{Applied, Event, Observe, Round, SessionEvent, SessionQueue, Silent, Work};
pub use pipeline::Request;
pub use recovery::{DigestDifference, Rebuild};
pub use session_queues::ToLeader;
pub use shared::Shared;
pub use snapshot::SnapshotTask;
pub use store::Store;
pub use subtree_limits::SubtreeLimits;
