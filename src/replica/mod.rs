//! One server as a state machine without I/O: the tree, watches, sessions and authentication, driven by ZAB.
//!
//! A request enters at [`accept`], on the thread of its connection, which answers reads from the shared tree. Everything
//! else goes to the [`Node`], in order. The node turns a write into a transaction, has it logged, applies it once it is
//! committed, notifies the watchers and replies. A standalone server commits what is durable on its own disk, and a
//! leader what a quorum has acknowledged. A learner forwards writes to its leader, and replies when their transactions
//! come back. [`member::Member`] runs the elections and the replication protocol around the node.
//!
//! | folder | job | state |
//! |---|---|---|
//! | `conn` | a client's connection: its frames, identities and outgoing queue | [`Conn`] |
//! | `read` | answers to requests that change nothing | |
//! | `admit` | the checks of a write against the tree and all uncommitted writes | `OutstandingChanges` |
//! | `propose` | the order of admission, zxids and log entries | `Admitter`, `Proposer` |
//! | `apply` | committed transactions, notifications and replies | `Applier` |
//! | `session` | opening, renewing and expiring sessions | `Sessions`, `Expiry` |
//! | `role` | what only a leader or only a learner needs | `RoleState` |
//! | `lease` | for how long a member that is cut off may still answer its clients | `Lease` |
//! | `node` | owns these parts, routes inputs to them and schedules their work | [`Node`] |
//!
//! # Invariants
//!
//! * The replies of a session leave in the order of its requests.
//! * A read sees every write that its session sent before it, and none that the session sent after it.
//! * The notifications of a transaction leave before any reply that is computed after that transaction.
//! * A transaction is applied only after it is durable: on the local disk of a standalone server, or on a quorum.
//! * After each transaction the tree has the digest that was computed at admission, or the member stops serving.
//! * During an election the tree contains exactly the transactions that are durable in the local log. While connections are
//!   held, those that are not known to be committed are in the pipeline instead (`node::hold`).

mod admit;
mod apply;
mod arena;
mod audit;
mod audited_write;
mod config;
mod conn;
mod context;
mod digest_check;
mod digest_state;
mod input;
mod io;
mod lease;
pub mod member;
mod node;
mod observe;
mod propose;
mod read;
mod recovery;
mod request;
mod role;
mod session;
mod shared;
mod snapshot;
mod store;
mod subtree_limits;
mod work;

#[cfg(test)]
mod tests;

pub use admit::Standing;
pub use audit::describe_write;
pub use audited_write::operation_of;
pub use config::ReplicaConfig;
pub use conn::accept::{accept, accept_connect};
pub use conn::login::{
    SaslEnd, finish_sasl, is_proven, note_refusal, sasl_token_refusal, turn_away, without_sasl,
};
pub use conn::{Conn, ConnStats, Outgoing, Phase, Wake};
pub use digest_state::Divergence;
pub use input::{Accepted, Input, Recovered, StorageState};
pub use io::{DiskDone, DiskOp};
pub use lease::Contact;
pub use node::{BadProposal, CannotPropose, Node};
pub use observe::{
    Applied, Event, HoldEvent, Observe, Round, SessionEnded, SessionEvent, SessionQueue, Silent, Work,
};
pub use read::listing::prepare;
pub use recovery::{DigestDifference, Rebuild};
pub use request::Request;
pub use role::{LearnerLink, ToLeader};
pub use shared::Shared;
pub use snapshot::SnapshotTask;
pub use store::Store;
pub use subtree_limits::SubtreeLimits;
