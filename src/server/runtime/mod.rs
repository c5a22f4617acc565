//! The threads of a running server, the same for a standalone server and for a member of an ensemble.
//!
//! ```text
//!   connections (tokio workers)       core loop                    disk thread
//!   reads are answered there   --->   state machine: decide  --->  append, sync, epochs, installs
//!   everything else in batches <---   replies, events        <---  proofs
//!                                        | due                        ^ purge
//!                                        v                            |
//!                                     snapshot thread  ---------------+
//! ```
//!
//! | module | |
//! |---|---|
//! | [`start`] | from settings to a serving server |
//! | [`stop`] | from a signal or a failure to the end |
//! | [`vital`] | threads without which there is no server |
//! | [`state_machine`] | what the core loop drives |
//! | [`standalone`] | a standalone server as that; a member of an ensemble is [`super::ensemble`] |
//! | [`core_loop`], [`message`] | one batch of the core, and what it is told |
//! | [`backlog`] | messages that wait for the next batch, and how much one batch handles |
//! | [`executor`] | which thread runs the core loop |
//! | [`disk_thread`] | the log and all else that is written for the core |
//! | [`snapshots`] | the snapshot thread |
//! | [`snapshot_service`], [`restore`] | snapshots on demand, out and in: what can be asked, and who does it |
//! | `drain` | a stopping member closes its client connections gradually |
//! | [`dispose`] | large memory is freed on another thread |
//! | [`queue`] | what lies between threads |
//! | [`throttle`] | the request throttle |
//! | `log_activity`, `append_timing`, `batch_timing` | what log and core do, as metrics and log lines |
//!
//! # Invariants
//!
//! * Append, sync, acknowledge: what depends on the disk is told after its proof has come back.
//! * One thread at a time runs the core loop.

mod append_timing;
pub mod backlog;
mod batch_timing;
pub mod core_loop;
pub mod disk_thread;
pub mod dispose;
mod drain;
pub mod executor;
mod log_activity;
pub mod message;
pub mod queue;
pub mod restore;
pub mod snapshot_service;
pub mod snapshots;
pub mod standalone;
pub mod start;
pub mod state_machine;
pub mod stop;
pub mod throttle;
pub mod vital;

pub use message::CoreMessage;
pub use queue::Queue;
