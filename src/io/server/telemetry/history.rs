//! Searches this member's log and session journal, for `oxkeeper history` and for the console.
//!
//! # Invariants
//!
//! * A user sees only the znodes that she may read.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::monitor::ServerMonitor;
use super::session_journal::describe;
use crate::auth::is_super;
use crate::config::Settings;
use crate::history::journal::{self, Journal};
use crate::history::query::{Gap, LogExcerpt, LogQuery, Subject};
use crate::history::search::search;
use crate::history::session::{LinkState, SessionRecord};
use crate::limits::TIMELINE_PATH_CHARS;
use crate::replica::Shared;
use crate::server::auth::tree_reader::TreeReader;
use crate::storage::{Dirs, StorageError};
use crate::types::perms;

#[derive(Debug, thiserror::Error)]
pub(crate) enum HistoryError {
    #[error("an ACL or a policy does not allow you to read this znode")]
    Forbidden,
    #[error("the server is starting or stopping")]
    NotRunning,
    #[error(transparent)]
    Storage(#[from] StorageError),
}

pub(crate) struct HistoryService {
    dirs: Dirs,
    journal: Journal,
    monitor: Arc<ServerMonitor>,
}

impl HistoryService {
    pub(super) fn start(settings: &Settings, monitor: &Arc<ServerMonitor>) -> HistoryService {
        let dirs = Dirs::new(&settings.storage.data_dir, &settings.storage.data_log_dir);
        HistoryService { journal: Journal::start(&dirs), dirs, monitor: Arc::clone(monitor) }
    }

    pub(crate) fn journal(&self) -> &Journal {
        &self.journal
    }

    /// Searches the log, and leaves out the znodes that `reader` may not read.
    pub(crate) fn log(
        &self,
        shared: &Shared,
        reader: &TreeReader<'_>,
        query: &LogQuery,
        progress: &mut dyn FnMut(u64) -> bool,
    ) -> Result<LogExcerpt, HistoryError> {
        let root = match &query.subject {
            Subject::Znode(path) | Subject::Subtree(path) if may_read(shared, reader, path, path) => {
                path.as_str()
            }
            Subject::Znode(_) | Subject::Subtree(_) => return Err(HistoryError::Forbidden),
            Subject::Session(_) => "/",
        };
        let is_visible = |path: &str| {
            // A path that has been shortened no longer leads to its znode's ACL.
            let is_whole = path.chars().count() <= TIMELINE_PATH_CHARS;
            (is_whole || is_super(reader.caller.identities)) && may_read(shared, reader, root, path)
        };
        let mut log = search(&self.dirs, query, progress)?;
        let found = log.events.len();
        log.events.retain(|event| event.path.as_deref().is_none_or(is_visible));
        if log.events.len() < found {
            log.gaps.push(Gap::Hidden);
        }
        Ok(log)
    }

    pub(crate) fn sessions(&self, ids: &BTreeSet<i64>) -> Result<Vec<SessionRecord>, HistoryError> {
        self.journal.flush(Duration::MAX);
        let mut records = journal::read(&self.dirs, ids)?;
        // A connection can be older than the oldest record in the journal.
        let conns = self.monitor.state().shared().map(|shared| shared.connections()).unwrap_or_default();
        let wanted = conns.iter().filter(|conn| ids.contains(&conn.session_id().0));
        records.add(None, wanted.map(|conn| describe(conn.session_id(), conn, LinkState::Established)));
        Ok(records.into_vec())
    }
}

/// Requires read permission for the znode, its parent, and all ancestors from `root` down, because each protects the
/// name of the next. In place of znodes that no longer exist, the nearest ancestors count.
fn may_read(shared: &Shared, reader: &TreeReader<'_>, root: &str, path: &str) -> bool {
    let store = shared.store();
    let ancestors = path.match_indices('/').map(|(at, _)| &path[..at.max(1)]);
    let existing: Vec<_> = ancestors.chain([path]).map_while(|prefix| store.tree.get(prefix)).collect();
    let above_root = root.trim_end_matches('/').matches('/').count();
    let exempt = above_root.min(existing.len().saturating_sub(2));
    !existing.is_empty() && existing.iter().skip(exempt).all(|node| reader.has(path, node.acl(), perms::READ))
}
