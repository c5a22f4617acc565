//! A guard for a snapshot that is queued for a learner.

use crate::replica::{Shared, SnapshotTask};
use crate::types::Zxid;
use std::sync::Arc;

/// A consistent view of the tree at one zxid. The tree keeps old versions of znodes while the view exists, so dropping the
/// guard ends the view. That also covers a link that is lost before the snapshot is sent.
#[derive(Debug)]
pub struct OpenSnapshot {
    shared: Arc<Shared>,
    task: Option<SnapshotTask>,
}

impl OpenSnapshot {
    /// Opens a view of the tree as it is now. Returns `None` while a multi is partly applied.
    pub fn begin(shared: &Arc<Shared>) -> Option<OpenSnapshot> {
        Some(OpenSnapshot { task: Some(shared.begin_snapshot()?), shared: shared.clone() })
    }

    /// Passes the view, and the duty to end it, to a sender.
    pub fn into_parts(mut self) -> Option<(Arc<Shared>, SnapshotTask)> {
        let task = self.task.take()?;
        Some((self.shared.clone(), task))
    }

    /// The last transaction in the snapshot.
    pub fn zxid(&self) -> Zxid {
        self.task.as_ref().map_or(Zxid::ZERO, SnapshotTask::zxid)
    }
}

impl Drop for OpenSnapshot {
    fn drop(&mut self) {
        if let Some(task) = self.task.take() {
            self.shared.end_snapshot(task);
        }
    }
}
