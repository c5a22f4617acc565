//! The decisions of Oxkeeper: its protocols, state machines and file formats.
//!
//! This crate does no I/O, writes no log and links no C library. It receives bytes, the time and random numbers as
//! arguments, and returns its decisions as values. The simulator therefore runs the same code as the server, which is in
//! the crate `oxkeeper-io`.
//!
//! # Interface
//!
//! A module imports only from its own layer and those before it. `tests/architecture.rs` has the exact rules.
//!
//! | layer | module | main items |
//! |---|---|---|
//! | values | [`types`], [`limits`], [`error`] | ids, zxids, paths, ACLs and times; shared limits; error and exit codes |
//! | formats | [`config`] | [`config::load()`] turns the configuration files into [`config::Settings`] |
//! | | [`jute`], [`proto`], [`peer_proto`], [`txn`] | the encodings of requests, of packets between members, and of transactions |
//! | | [`lineage`] | the summaries by which members compare their histories |
//! | | [`disk`] | [`disk::Disk`], which the I/O layer and the simulator implement, and [`disk::Durable`] |
//! | state | [`tree`], [`watch`], [`session`], [`auth`] | znodes, watches, sessions, identities and access rules |
//! | | [`zab`] | the election, the leader and the learner |
//! | | [`replica`] | [`replica::Replica`] turns requests into transactions, and applies the committed ones |
//! | | [`member`] | [`member::Member`] runs ZAB around a replica |
//! | files | [`storage`] | the log, the snapshots and recovery |
//! | | [`disk_worker`] | loads a database, and executes the disk operations that the state machines request |
//!
//! # Invariants
//!
//! * Telling a client or another member that something is durable requires a [`disk::Durable`] value. Only a
//!   completed sync creates one, unless `forceSync=no` is set.
//! * No code accesses clocks, files, threads, sockets or sources of randomness directly.
//! * The same inputs produce the same outputs, byte for byte.

// An item is `pub` only if another crate or a test program uses it, so that the compiler finds unused code.
#![warn(unreachable_pub)]
// This documentation is for contributors, and is built with `--document-private-items`.
#![allow(rustdoc::private_intra_doc_links)]

pub mod auth;
pub mod config;
pub mod disk;
pub mod disk_worker;
pub mod error;
pub mod jute;
pub mod limits;
pub mod lineage;
pub mod member;
pub mod peer_proto;
pub mod proto;
pub mod replica;
pub mod session;
pub mod storage;
pub mod tree;
pub mod txn;
pub mod types;
pub mod watch;
pub mod zab;
