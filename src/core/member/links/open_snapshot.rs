//! A guard for a snapshot that is queued to be sent to a learner.

use crate::replica::{Shared, SnapshotTask};
use crate::types::Zxid;
use std::sync::Arc;

/// A consistent view of the tree at one zxid.
///
/// The tree keeps old versions of znodes for as long as the view is open. Dropping the guard closes the view,
/// so it is not leaked if the link is lost before the snapshot is sent.
#[derive(Debug)]
pub struct OpenSnapshot {
    shared: Arc<Shared>,
    task: Option<Box<SnapshotTask>>,
}

impl OpenSnapshot {
    /// Opens a view of the current tree. Returns `None` while a multi is partly applied.
    pub(crate) fn begin(shared: &Arc<Shared>) -> Option<OpenSnapshot> {
        Some(OpenSnapshot { task: Some(Box::new(shared.begin_snapshot()?)), shared: shared.clone() })
    }

    /// Takes the view out of the guard. The caller becomes responsible for closing it.
    pub fn into_parts(mut self) -> Option<(Arc<Shared>, SnapshotTask)> {
        let task = self.task.take()?;
        Some((self.shared.clone(), *task))
    }

    /// Returns the zxid of the last transaction in the snapshot.
    pub(crate) fn zxid(&self) -> Zxid {
        self.task.as_deref().map_or(Zxid::ZERO, SnapshotTask::zxid)
    }
}

impl Drop for OpenSnapshot {
    fn drop(&mut self) {
        if let Some(task) = self.task.take() {
            self.shared.end_snapshot(*task);
        }
    }
}
