//! Backup archives. An archive consists of snapshots, parts of the transaction log and a manifest, stored in
//! a directory or a tar file.
//!
//! As in tar, the snapshot and log files of an archive are called its *members*.
//!
//! A backup directory has the layout of a data directory (`version-2/snapshot.…` and `version-2/log.…`,
//! without padding), so all tools can read it, including ZooKeeper's. Extracting a tar archive with `tar -x`
//! produces such a directory. Each incremental backup adds the next part of the log.
//!
//! # Invariants
//!
//! * Nothing is restored from a member that is truncated or modified, or from an archive whose manifest is.
//! * The manifest is written last. A file that it does not list is not part of the archive.
//! * Memory use does not grow with the archive: members are streamed, and the size of the manifest is
//!   limited.

pub(crate) mod checksum;
pub(crate) mod daily;
pub(crate) mod disk;
mod empty;
pub(crate) mod folder;
pub(crate) mod kept;
pub(crate) mod manifest;
pub mod open;
pub(crate) mod plan;
pub(crate) mod source;
pub(crate) mod tar;
pub mod verify;

pub use checksum::CopyThrottle;
pub use manifest::Manifest;
pub(crate) use open::Archive;
pub use open::open;
