//! Searches this member's log and session journal, for `oxkeeper history` and for the console.
//!
//! # Invariants
//!
//! * A client must be a super user or have the `operate` role, and sees only the znodes that it may read.
//! * [`HistoryService::poll`] runs while the tree is locked. It neither reads files nor locks the tree.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::auth::policy::Client;
use crate::auth::rules::AdminRole;
use crate::auth::{AclCaller, Providers, is_super};
use crate::config::Settings;
use crate::error::Code;
use crate::history::journal::{self, Journal};
use crate::history::query::{Gap, HistoryReply, HistoryRequest, LogExcerpt, LogQuery, Subject};
use crate::history::search::search;
use crate::history::session::{LinkState, SessionRecord};
use crate::limits::TIMELINE_PATH_CHARS;
use crate::os::clock;
use crate::replica::{Conn, Shared};
use crate::server::auth::roles::AdminRoles;
use crate::server::auth::tree_reader::TreeReader;
use crate::server::runtime::state::ServerState;
use crate::server::telemetry::session_journal::describe;
use crate::storage::{Dirs, StorageError};
use crate::types::{ConnId, Id, Instant, perms};

/// A search is abandoned if its client has not asked for the result for this long.
const TIMELINE_ABANDONED_MS: u64 = 10_000;

/// Searches that a server runs for clients at a time. They read from the disk that holds the log.
const TIMELINE_SEARCHES: usize = 2;

/// Bounds the threads even if abandoned searches are stuck on the disk.
static SEARCH_THREADS: Semaphore = Semaphore::const_new(TIMELINE_SEARCHES);

#[derive(Debug, thiserror::Error)]
pub(crate) enum HistoryError {
    #[error("an ACL or a policy does not allow you to read this znode")]
    Forbidden,
    #[error("the server is starting or stopping")]
    NotRunning,
    #[error(transparent)]
    Storage(#[from] StorageError),
}

/// A request whose reply the client has not fetched yet.
struct Job {
    request: HistoryRequest,
    polled: Instant,
    records: u64,
    reply: Option<Vec<u8>>,
}

impl Job {
    fn is_wanted(&self) -> bool {
        clock::mono().since(self.polled) < Duration::from_millis(TIMELINE_ABANDONED_MS)
    }
}

pub(crate) struct HistoryService {
    dirs: Dirs,
    journal: Journal,
    state: Arc<ServerState>,
    roles: Arc<AdminRoles>,
    providers: Providers,
    jobs: Mutex<HashMap<ConnId, Arc<Mutex<Job>>>>,
}

impl HistoryService {
    pub(crate) fn start(
        settings: &Settings,
        state: &Arc<ServerState>,
        roles: &Arc<AdminRoles>,
        providers: &Providers,
    ) -> Arc<HistoryService> {
        let dirs = Dirs::new(&settings.storage.data_dir, &settings.storage.data_log_dir);
        Arc::new(HistoryService {
            journal: Journal::start(&dirs),
            dirs,
            state: Arc::clone(state),
            roles: Arc::clone(roles),
            providers: providers.clone(),
            jobs: Mutex::default(),
        })
    }

    pub(crate) fn journal(&self) -> &Journal {
        &self.journal
    }

    /// Starts or continues the request in `path`, and returns an encoded [`HistoryReply`].
    pub(crate) fn poll(self: &Arc<Self>, conn: &Conn, path: &str) -> Result<Vec<u8>, Code> {
        if self.roles.role_of_connection(conn, &self.providers) < Some(AdminRole::Operate) {
            return Err(Code::NoAuth);
        }
        let request = HistoryRequest::from_path(path).ok_or(Code::BadArguments)?;
        let mut jobs = self.jobs.lock();
        jobs.retain(|_, job| job.lock().is_wanted());
        let running = jobs.remove(&conn.id).filter(|job| job.lock().request == request);
        let has_room = jobs.len() < TIMELINE_SEARCHES;
        let mut records = 0;
        if let Some(handle) = running.or_else(|| if has_room { self.spawn(conn, request) } else { None }) {
            let mut job = handle.lock();
            if let Some(reply) = job.reply.take() {
                return Ok(reply);
            }
            job.polled = clock::mono();
            records = job.records;
            jobs.insert(conn.id, Arc::clone(&handle));
        }
        serde_json::to_vec(&HistoryReply::Searching { records }).map_err(|_| Code::MarshallingError)
    }

    fn spawn(self: &Arc<Self>, conn: &Conn, request: HistoryRequest) -> Option<Arc<Mutex<Job>>> {
        let permit = SEARCH_THREADS.try_acquire().ok()?;
        let job = Arc::new(Mutex::new(Job { request, polled: clock::mono(), records: 0, reply: None }));
        let handle = Arc::clone(&job);
        let service = Arc::clone(self);
        let identities = conn.identities();
        let login = conn.login();
        let run = move || {
            let _permit = permit;
            let principal = login.as_ref().map(|login| login.principal.as_str());
            let reply = service
                .run(&job, &identities, principal)
                .unwrap_or_else(|error| HistoryReply::Failed(error.to_string()));
            let encoded = serde_json::to_vec(&reply).unwrap_or_default();
            job.lock().reply = Some(encoded);
        };
        thread::Builder::new().name("history".to_owned()).spawn(run).ok()?;
        Some(handle)
    }

    fn run(
        &self,
        job: &Mutex<Job>,
        identities: &[Id],
        principal: Option<&str>,
    ) -> Result<HistoryReply, HistoryError> {
        let request = job.lock().request.clone();
        let query = match request {
            HistoryRequest::Sessions(ids) => return self.sessions(&ids).map(HistoryReply::Sessions),
            HistoryRequest::Log(query) => query,
        };
        let shared = self.state.shared().ok_or(HistoryError::NotRunning)?;
        let config = shared.config();
        let caller = AclCaller { providers: &config.providers, identities };
        let client = Client { caller, principal, required_schemes: config.enforcement.schemes.as_deref() };
        let reader = TreeReader { caller, grants: config.access.grants(&client) };
        let mut progress = |records: u64| {
            let mut job = job.lock();
            job.records = records;
            job.is_wanted()
        };
        self.log(shared, &reader, &query, &mut progress).map(HistoryReply::Log)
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
        let conns = self.state.shared().map(|shared| shared.connections()).unwrap_or_default();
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
