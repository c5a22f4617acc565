//! The I/O layer of Oxkeeper, and the server that it builds around the state machines of [`oxkeeper_core`].
//!
//! The package is called `oxkeeper-io`, but the library is called `oxkeeper`, because the path of a module is the target
//! of its log messages. Moving a module that logs therefore needs a step in `docs/upgrading.md`.
//!
//! # Interface
//!
//! `tests/architecture.rs` defines which modules may import which.
//!
//! | module | main items |
//! |---|---|
//! | [`os`] | real files, clocks, memory, systemd and the log |
//! | [`tls`], [`kerberos`] | encryption and authentication; all `unsafe` code is in `kerberos` |
//! | [`net`] | the sockets of clients, of members and of HTTP |
//! | [`client`] | [`client::Client`], with which the commands and the tests reach a server |
//! | [`control`] | the messages between the commands and a running server |
//! | [`metrics`], [`audit`], [`history`] | what a server records, and the code that reads it again |
//! | [`admin`] | the replies to four-letter words and admin commands, and the pages of the console |
//! | [`server`] | [`server::run`] starts the threads and the ports, and serves until it is stopped |
//! | [`limits`], [`version`] | shared limits, and the version strings |

// An item is `pub` only if another crate or a test program uses it, so that the compiler finds unused code.
#![warn(unreachable_pub)]
// This documentation is for contributors, and is built with `--document-private-items`.
#![allow(rustdoc::private_intra_doc_links)]

pub mod admin;
pub mod audit;
pub mod client;
pub mod control;
pub mod history;
pub mod kerberos;
pub mod limits;
pub mod metrics;
pub mod net;
pub mod os;
pub mod server;
pub mod tls;
pub mod version;

#[cfg(test)]
mod released;

// The modules of the core that this crate uses, which it names as `crate::types` and so on.
use oxkeeper_core::{
    auth, config, disk, disk_worker, error, jute, lineage, member, peer_proto, proto, replica, session,
    storage, tree, txn, types, watch, zab,
};
