//! The threads of a running server. A standalone server and an ensemble member use the same ones.
//!
//! ```text
//!   connections (tokio)           core loop                   disk thread
//!   answer reads directly   --->  runs the state     ------>  appends to the log, syncs,
//!   forward all the rest    <---  machine            <------  writes epochs, installs snapshots
//!                        replies,     |              results        ^
//!                        events       | snapshot due                | purge
//!                                     v                             |
//!                                 snapshot thread ------------------+
//! ```
//!
//! # Threads and queues
//!
//! The core loop, the disk thread and the snapshot thread each have one inbox, a [`Queue`]. The consumer
//! takes everything in its inbox at once, so batches grow by themselves under load. Queues are unbounded and
//! producers never block. Backpressure is applied earlier, by not reading from a connection or a link.
//!
//! * The core loop owns the state machine. It takes client requests, packets from other members and disk
//!   results, and produces packets, disk operations and replies. It normally runs on the thread named `core`,
//!   but another thread may run it while it is idle (see [`executor`]).
//! * The disk thread (`log`) executes disk operations in order and sends the results to the core loop.
//!   Transactions that arrive during one sync are written together by the next one (group commit).
//! * The snapshot thread (`snapshots`) writes snapshots at a limited rate and schedules purges.
//!
//! A further thread (`log background`) searches the log on behalf of learners. [`super::lifecycle`]
//! describes the order in which the server starts and stops.
//!
//! # Modules
//!
//! | module | purpose |
//! |---|---|
//! | [`state`], [`listeners`] | whether the server is serving, the handles to the running core, and the open connections |
//! | [`ensemble_status`] | publishes a member's state to other threads |
//! | [`actions`] | ends a session or transfers the leadership at an operator's request |
//! | [`handles`] | what a state machine needs before the threads exist |
//! | [`watchdog`] | tells systemd that the core loop is alive |
//! | [`vital`] | threads whose panic aborts the process |
//! | [`state_machine`] | the interface that the core loop drives |
//! | [`standalone`] | its standalone implementation; the one for a member is in [`super::ensemble`] |
//! | [`core_loop`], [`message`] | one iteration of the core loop, and the messages that it receives |
//! | [`lanes`] | the time limit of a batch, and the messages left over for the next one |
//! | [`executor`] | decides which thread runs the core loop |
//! | [`disk_thread`] | writes the transaction log and executes other disk operations |
//! | [`snapshots`] | the snapshot thread |
//! | [`snapshot_service`], [`restore`] | on-demand snapshots and restores: interface and implementation |
//! | [`dispose`] | frees large data structures on another thread |
//! | [`queue`] | the queue between threads |
//! | [`throttle`] | the request throttle |
//! | `log_activity`, `append_timing`, `batch_timing` | metrics and log lines about the disk thread and the core loop |
//!
//! # Invariants
//!
//! * A write is acknowledged only after it has been appended and synced, and the disk's `Durable` result has
//!   reached the state machine.
//! * Only one thread at a time runs the core loop.

pub(crate) mod actions;
mod append_timing;
mod batch_timing;
pub(crate) mod core_loop;
pub(crate) mod disk_thread;
pub(crate) mod dispose;
pub(crate) mod ensemble_status;
pub(crate) mod executor;
pub(crate) mod handles;
pub(crate) mod lanes;
pub(crate) mod listeners;
pub(super) mod log_activity;
pub(crate) mod message;
pub(crate) mod queue;
pub(crate) mod restore;
pub(crate) mod slow_syncs;
pub(crate) mod snapshot_service;
pub(crate) mod snapshots;
pub(crate) mod standalone;
pub(crate) mod state;
pub(crate) mod state_machine;
pub(crate) mod throttle;
pub(crate) mod vital;
pub(crate) mod watchdog;

pub(crate) use message::CoreMessage;
pub(crate) use queue::Queue;
