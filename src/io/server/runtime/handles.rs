//! The handles to the core loop and the disk, before their threads exist.

use std::sync::Arc;

use super::core_loop::CoreLoop;
use super::disk_thread::DiskService;
use super::executor::CallerRunsExecutor;
use crate::disk_worker::HistoryLock;
use crate::os::disk::RealDisk;
use crate::storage::LogReader;

/// The handles that the server's threads share. They are created first, because building the state machine
/// needs them.
pub(crate) struct Handles<M> {
    /// Runs the core loop.
    pub executor: Arc<CallerRunsExecutor<CoreLoop<M, RealDisk>>>,
    pub disk: Arc<DiskService<RealDisk>>,
    /// Tracks whether the tree in memory matches the files on disk.
    pub branch: HistoryLock,
    /// Reads the transaction log independently of the disk thread.
    pub log: LogReader<RealDisk>,
}
