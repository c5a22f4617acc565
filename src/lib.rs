//! Oxkeeper is a hardened coordination server and a drop-in replacement for Apache ZooKeeper 3.9.
//!
//! # Layers
//!
//! All decision-making code is free of I/O. It receives bytes, the time and random numbers as arguments, and
//! returns its decisions as values. This lets the simulator run the same code as production. Real files,
//! sockets, clocks and threads are used only in the I/O layers, L4 and above.
//!
//! | layer | modules |
//! |---|---|
//! | L0 | [`types`], [`limits`], [`error`] |
//! | L1 | [`disk`], [`jute`], [`lineage`], [`proto`], [`peer_proto`], [`txn`], [`config`] |
//! | L2 | [`tree`], [`watch`], [`session`], [`auth`], [`zab`], [`replica`], [`member`] |
//! | L3 | [`storage`], [`disk_worker`] |
//! | | **I/O begins here** |
//! | L4 | [`os`], [`tls`], [`kerberos`], [`client`], [`net`], [`server`], [`admin`], [`metrics`], [`audit`], [`history`] |
//! | L5 | [`tool`], [`backup`] |
//! | L6 | [`cli`] |
//!
//! `tests/architecture.rs` defines which modules may import which, and reports the file and line of any
//! violation.
//!
//! # Invariants
//!
//! * Telling a client or another member that something is durable requires a [`disk::Durable`] value. Only a
//!   completed sync creates one, unless `forceSync=no` is set.
//! * Code below L4 does not directly access clocks, files, threads, sockets or sources of randomness.
//! * Code below L4 is deterministic: the same inputs produce the same outputs, byte for byte.

// An item is `pub` only if the binary or a test program needs it, so that the compiler finds unused code.
#![warn(unreachable_pub)]
// This documentation is for contributors, and is built with `--document-private-items`.
#![allow(rustdoc::private_intra_doc_links)]

pub mod error;
pub mod limits;
pub mod types;

pub mod config;
pub mod disk;
pub mod jute;
pub mod lineage;
pub mod peer_proto;
pub mod proto;
pub mod txn;

pub mod auth;
pub mod member;
pub mod replica;
pub mod session;
pub mod tree;
pub mod watch;
pub mod zab;

pub mod disk_worker;
pub mod storage;

pub mod admin;
pub mod audit;
pub mod cli;
pub mod client;
pub mod control;
mod history;
pub mod kerberos;
pub mod metrics;
pub mod net;
pub mod os;
pub mod server;
pub mod tls;
