//! Lists the live sessions, with what this member knows about their clients.
//!
//! Every member lists every session that matches, because the table of sessions and their ephemeral znodes are
//! replicated. A lock therefore has a row even if its holder is connected nowhere.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

use foldhash::{HashMap, HashMapExt as _};

use super::watches::{self, PATH_BYTES};
use crate::control::views::clients::{ClientOrder, ClientQuery, ClientRow, Connection, PathSample};
use crate::control::views::{Excerpt, MemberId};
use crate::history::session::SessionRecord;
use crate::metrics::top::truncate;
use crate::os::clock;
use crate::replica::{Conn, ConnPhase, Shared};
use crate::server::telemetry::ended_sessions::{EndedSessions, names_of};
use crate::server::telemetry::history::HistoryService;
use crate::tree::NodeId;
use crate::types::path::is_at_or_below;
use crate::types::{ConnId, Owner, SessionId};

/// The ephemeral znodes whose paths are built before the tree is released.
const EPHEMERALS_AT_ONCE: usize = 256;

/// Bounds the size of one row, so that it always fits into a reply.
const ROW_IDENTITIES: usize = 32;
const ROW_PATHS: usize = 20;

pub(super) struct Source<'a> {
    pub shared: &'a Shared,
    pub member: MemberId,
    pub ended_sessions: &'a EndedSessions,
    pub history: &'a HistoryService,
}

/// A session that may belong into the list.
struct Candidate {
    session: i64,
    conn: Option<Arc<Conn>>,
    owned: PathSample,
    watched: PathSample,
}

impl Source<'_> {
    pub(super) fn list(&self, query: &ClientQuery, bytes: usize) -> Excerpt<ClientRow> {
        let is_by_id = !query.sessions.is_empty();
        let most_paths = query.paths.min(ROW_PATHS);
        let mut candidates = self.candidates(query);
        if let Some(root) = &query.path {
            self.add_owned(&mut candidates, root, most_paths);
            self.add_watched(&mut candidates, root, most_paths);
            candidates.retain(|candidate| is_by_id || candidate.owned.count + candidate.watched.count > 0);
        }
        candidates.sort_by_cached_key(|candidate| {
            let figure = candidate.conn.as_ref().map_or(0, |conn| self.figure(conn, query.order));
            (Reverse(figure), candidate.session.cast_unsigned())
        });
        let journal =
            if is_by_id && query.reads_journal { self.journal_records(&candidates) } else { HashMap::new() };
        let rows = candidates.into_iter().filter_map(|candidate| {
            let record = journal.get(&candidate.session);
            let mut row = self.client(&candidate, record);
            if !is_by_id && !query.matches_names(&row) {
                return None;
            }
            if row.identities.len() > ROW_IDENTITIES {
                let omitted = row.identities.split_off(ROW_IDENTITIES).len();
                row.identities.push(format!("({omitted} more)"));
            }
            row.owned = candidate.owned;
            row.watched = candidate.watched;
            self.add_replicated(&mut row, query.path.is_none().then_some(most_paths));
            Some(row)
        });
        Excerpt::take(rows, query.limit, bytes)
    }

    fn candidates(&self, query: &ClientQuery) -> Vec<Candidate> {
        let replicated: Vec<i64> = self.shared.store().sessions.keys().copied().collect();
        let mut sessions: HashMap<i64, Option<Arc<Conn>>> =
            replicated.into_iter().map(|id| (id, None)).collect();
        // Local sessions are not in the replicated table.
        let established =
            self.shared.connections().into_iter().filter(|conn| conn.phase() == ConnPhase::Established);
        sessions.extend(established.map(|conn| (conn.session_id().0, Some(conn))));
        for id in &query.except {
            sessions.remove(id);
        }
        if !query.sessions.is_empty() {
            sessions = query.sessions.iter().filter_map(|id| sessions.remove_entry(id)).collect();
        }
        let is_on_or_after_page =
            |id: i64| query.after.is_none_or(|after| id.cast_unsigned() > after.cast_unsigned());
        let wanted = sessions.into_iter().filter(|(id, _)| is_on_or_after_page(*id));
        wanted
            .map(|(session, conn)| Candidate {
                session,
                conn,
                owned: PathSample::default(),
                watched: PathSample::default(),
            })
            .collect()
    }

    fn add_owned(&self, candidates: &mut [Candidate], root: &str, most: usize) {
        let znode = self.shared.store().tree.get(root).map(|znode| (znode.owner(), znode.child_count()));
        let Some((owner, children)) = znode else { return };
        for candidate in candidates {
            if matches!(owner, Owner::Session(id) if id == candidate.session) {
                add_path(&mut candidate.owned, root, root, most);
            }
            let mut next = (children > 0).then(NodeId::default);
            while let Some(first) = next {
                let (paths, rest) =
                    self.shared.store().tree.ephemeral_batch(candidate.session, first, EPHEMERALS_AT_ONCE);
                next = rest;
                for path in paths.iter().filter(|path| is_at_or_below(path, root)) {
                    add_path(&mut candidate.owned, path, root, most);
                }
            }
        }
    }

    fn add_watched(&self, candidates: &mut [Candidate], root: &str, most: usize) {
        let mut samples: HashMap<ConnId, &mut PathSample> = candidates
            .iter_mut()
            .filter_map(|candidate| Some((candidate.conn.as_ref()?.id, &mut candidate.watched)))
            .collect();
        if samples.is_empty() {
            return;
        }
        watches::scan(self.shared, |watch| {
            if watches::covers(watch, root)
                && let Some(sample) = samples.get_mut(&watch.conn)
            {
                add_path(sample, watch.path, root, most);
            }
        });
    }

    fn figure(&self, conn: &Conn, order: ClientOrder) -> u64 {
        match order {
            ClientOrder::Session => 0,
            ClientOrder::Requests => conn.request_rate.per_minute(clock::mono()),
            ClientOrder::Watches => self.shared.with_watches(|watches| watches.count_of(conn.id)) as u64,
        }
    }

    /// Reads what the journal has about the sessions that this member does not remember. If it cannot be read, their
    /// clients stay unknown.
    fn journal_records(&self, candidates: &[Candidate]) -> HashMap<i64, SessionRecord> {
        let is_unknown = |candidate: &&Candidate| {
            candidate.conn.is_none()
                && self.ended_sessions.last_client(SessionId(candidate.session)).is_none()
        };
        let ids: BTreeSet<i64> =
            candidates.iter().filter(is_unknown).map(|candidate| candidate.session).collect();
        let records =
            if ids.is_empty() { Vec::new() } else { self.history.sessions(&ids).unwrap_or_default() };
        records.into_iter().map(|record| (record.id, record)).collect()
    }

    /// Describes the session's client, by its connection or else by the last one.
    fn client(&self, candidate: &Candidate, record: Option<&SessionRecord>) -> ClientRow {
        let now = clock::now();
        let mut row = ClientRow { session: candidate.session, ..ClientRow::default() };
        if let Some((conn, session)) = candidate.conn.as_ref().and_then(|conn| Some((conn, conn.session()?)))
        {
            row.address = Some(conn.peer.to_string());
            row.identities = names_of(conn);
            row.timeout_ms = Some(session.timeout_ms().into());
            row.silent_ms = Some(now.mono.millis().saturating_sub(session.heard_ms()));
            row.connection = Some(Connection {
                tls: conn.encrypted().then(|| tls_version(conn).to_owned()),
                ticket_expires_ms: conn
                    .login()
                    .and_then(|login| login.expires_at)
                    .map(|at| at.saturating_mul(1000)),
                requests_per_minute: self.figure(conn, ClientOrder::Requests),
                watches: self.figure(conn, ClientOrder::Watches),
            });
        } else if let Some(last) = self.ended_sessions.last_client(SessionId(candidate.session)) {
            row.address = Some(last.address);
            row.identities.extend(last.identity);
            row.silent_ms = last.heard.map(|heard| now.mono.since(heard).as_millis() as u64);
        } else if let Some(last) = record.and_then(|record| record.connections.last()) {
            row.address = Some(last.address.clone());
            row.identities.extend(last.principal.clone());
            row.silent_ms =
                last.heard_ms.map(|heard| now.wall_ms.saturating_sub(heard).max(0).unsigned_abs());
        }
        row.member = row.silent_ms.and(self.member);
        row
    }

    /// Adds the timeout and the ephemeral znodes. `sample` is the number of those to name, if they were not searched.
    fn add_replicated(&self, row: &mut ClientRow, sample: Option<usize>) {
        let tracked = || {
            let status = self.shared.with_sessions(|tracker| tracker.get(SessionId(row.session)))?;
            Some((i64::from(status.timeout_ms), clock::mono().since(status.heard).as_millis() as u64))
        };
        let timing = if row.connection.is_some() { row.timeout_ms.zip(row.silent_ms) } else { tracked() };
        row.left_ms = timing.map(|(timeout_ms, silent_ms)| timeout_ms.saturating_sub_unsigned(silent_ms));
        let store = self.shared.store();
        row.timeout_ms = row.timeout_ms.or_else(|| store.sessions.get(&row.session).map(|ms| i64::from(*ms)));
        row.ephemerals = store.tree.ephemerals_of(row.session) as u64;
        if let Some(most) = sample {
            let (paths, _) = store.tree.ephemeral_batch(row.session, NodeId::default(), most);
            row.owned = PathSample {
                count: row.ephemerals,
                paths: paths.iter().map(|path| shortened(path)).collect(),
            };
        }
    }
}

/// Counts `path`, and names it if there is room. The searched znode itself is always named.
fn add_path(sample: &mut PathSample, path: &str, root: &str, most: usize) {
    sample.count += 1;
    if path.len() <= root.len() {
        sample.paths.insert(0, shortened(path));
        sample.paths.truncate(most);
    } else if sample.paths.len() < most {
        sample.paths.push(shortened(path));
    }
}

fn shortened(path: &str) -> String {
    if path.len() > PATH_BYTES { format!("{}…", truncate(path, PATH_BYTES)) } else { path.to_owned() }
}

fn tls_version(conn: &Conn) -> &'static str {
    match conn.tls_peer().and_then(|peer| peer.version) {
        Some(0x0303) => "TLSv1.2",
        Some(0x0304) => "TLSv1.3",
        _ => "TLS",
    }
}
