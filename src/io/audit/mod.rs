//! The audit log (`audit.enable`), which records who did what.
//!
//! The code that handles a request describes its outcome as a `Decision` (see [`crate::types::audit_event`]).
//! This module turns each decision into a record. Records go either to the server's main log, as in
//! ZooKeeper, or to separate files that are protected by a hash chain (`audit.file`).
//!
//! | module | purpose |
//! |---|---|
//! | [`trail`] | accepts decisions in a running server |
//! | [`queue`] | passes records to the writer thread, and notices when that thread stalls |
//! | `writer` | the writer thread |
//! | `progress` | remembers up to which zxid the files are complete |
//! | [`layout`], `json`, `values` | format a record as one line |
//! | [`shorten`] | limits the length of the text that a client can put into a record |
//! | `fields` | parses the fields of a record |
//! | [`chain`] | computes the hash chain that links the lines of the files |
//! | [`files`] | appends to the files, rotates them and repairs them after a crash |
//! | `retention` | selects the records to preserve when one client fills the files |
//! | [`throttle`] | limits the share of the files that one client can fill |
//! | `opened`, [`scan`], [`verify`] | check the files for `oxkeeper audit verify` |
//! | [`records`] | finds the records of one znode |
//!
//! # Invariants
//!
//! * Every event that ZooKeeper audits is recorded exactly once.
//! * A record never contains znode data, passwords or tokens.
//! * Text from a client is escaped, so it can never be mistaken for another field or record.

pub mod chain;
mod fields;
pub mod files;
mod json;
pub mod layout;
mod opened;
mod progress;
pub(crate) mod queue;
pub mod records;
mod retention;
pub(crate) mod scan;
pub(crate) mod shorten;
pub(crate) mod throttle;
pub(crate) mod trail;
mod values;
pub mod verify;
mod writer;

pub use layout::Layout;
pub(crate) use trail::Trail;
pub(crate) use writer::TrailListener;
