//! Tests of the files in a data directory and of the tools that work on them, including compatibility with
//! ZooKeeper in both directions:
//!
//! * Files written by ZooKeeper load into a tree that matches their recorded digests, and are encoded back to
//!   the same bytes.
//! * Files written by Oxkeeper can be printed by ZooKeeper's tools, and a ZooKeeper server can start from
//!   them.

mod archives;
pub mod backup;
mod damaged_logs;
pub mod files;
mod golden;
mod growth;
mod operators;
mod recovery;
mod released;
mod restore_sources;
mod self_repair;
mod takeover;
