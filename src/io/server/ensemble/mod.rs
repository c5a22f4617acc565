//! Runs an ensemble member by connecting the state machine in [`crate::member`] to the network and
//! the disk.
//!
//! ```text
//! clients  ---> core loop: EnsembleMember ---> disk thread: log, epochs, snapshot installs
//! election <-->     |   ^                 <--- proofs of durability
//! quorum   <--> MemberIo   EnsembleStatus ---> four-letter words, metrics, client service
//! ```
//!
//! | module | purpose |
//! |---|---|
//! | [`setup`] | builds and starts a member from the settings |
//! | [`state_machine`] | adapts the member to the core loop |
//! | [`io`] | carries out the member's actions on peer and client connections |
//! | [`store`] | moves snapshots and logs between peer connections and the disk |
//! | [`figures`] | updates the metrics about the member's part in the ensemble |
//! | [`learners`] | tracks the learners of this member, for the admin server |
//! | [`membership`] | keeps a member from starting as a standalone server |
//! | [`config_files`] | writes the configuration files after a reconfiguration |
//! | [`kept_config`] | stores a configuration that could not be written next to zoo.cfg |
//!
//! # Invariants
//!
//! * Only one thread at a time runs the member, and all of its input arrives through the inbox of the core
//!   loop.

pub(crate) mod config_files;
pub(crate) mod figures;
pub(crate) mod io;
pub(crate) mod kept_config;
pub(crate) mod learners;
pub(crate) mod membership;
pub(crate) mod setup;
pub(crate) mod state_machine;
pub(crate) mod store;
