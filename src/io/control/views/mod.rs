//! The views of the whole ensemble, which the commands and the console share.
//!
//! Each member knows only its own clients, watches and audit records. A view therefore sends the same [`ViewQuery`]
//! to all members, and merges their replies. The commands send it to the client ports, and the console sends it as an
//! inquiry. That is the only difference between them, and [`Transport`] hides it.
//!
//! # Invariants
//!
//! * A member either contributes its reply, or is listed as a [`MissingMember`].
//! * A figure that no member has reported is `None`, never zero.

pub mod access;
pub mod clients;
pub mod watches;

use std::cmp::Reverse;

use serde::{Deserialize, Serialize};

use self::access::{AccessFacts, AccessQuery, Unmapped};
use self::clients::{ClientQuery, ClientRow};
use self::watches::{WatchQuery, WatchRow};
use crate::auth::rules::AdminRole;
use crate::types::audit_event::{AuditQuery, AuditRecords, ParsedAuditRecord};
use crate::types::load::LoadReport;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ViewQuery {
    Clients(ClientQuery),
    Watches(WatchQuery),
    Load,
    Audit(AuditQuery),
    Access(AccessQuery),
}

impl ViewQuery {
    /// Returns the role that the user needs at the member that answers.
    pub(crate) fn role(&self) -> AdminRole {
        match self {
            // The admin commands `connections`, `dump` and `watches` show the same clients and paths.
            ViewQuery::Clients(_) | ViewQuery::Watches(_) | ViewQuery::Load => AdminRole::Read,
            ViewQuery::Audit(_) | ViewQuery::Access(_) => AdminRole::Operate,
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub enum ViewReply {
    Clients(Excerpt<ClientRow>),
    Watches(Excerpt<WatchRow>),
    Load(LoadReport),
    Audit(AuditRecords),
    Access(Result<AccessFacts, Unmapped>),
}

/// The first rows of a sorted list.
#[derive(Debug, Serialize, Deserialize)]
pub struct Excerpt<T> {
    pub rows: Vec<T>,
    pub has_more: bool,
}

impl<T: Serialize> Excerpt<T> {
    /// Takes at most `limit` of the sorted `rows`, and no more than fit into `bytes` of JSON.
    pub(crate) fn take(rows: impl IntoIterator<Item = T>, limit: usize, bytes: usize) -> Excerpt<T> {
        let mut excerpt = Excerpt { rows: Vec::new(), has_more: false };
        let mut size = 0;
        for row in rows {
            size += serde_json::to_vec(&row).map_or(0, |json| json.len() + 1);
            excerpt.has_more = excerpt.rows.len() == limit || size > bytes;
            if excerpt.has_more {
                break;
            }
            excerpt.rows.push(row);
        }
        excerpt
    }
}

impl<T> Excerpt<T> {
    /// Returns the rank up to which `parts` contain every row, or `None` if they are complete. A merged list must end
    /// there, because beyond it the rows of one member would be missing between those of the others.
    fn common_end<K: Ord>(parts: &[Excerpt<T>], rank: impl Fn(&T) -> K) -> Option<K> {
        parts.iter().filter(|part| part.has_more).filter_map(|part| part.rows.iter().map(&rank).max()).min()
    }

    fn sorted<K: Ord>(mut rows: Vec<T>, end: Option<K>, limit: usize, rank: impl Fn(&T) -> K) -> Excerpt<T> {
        rows.retain(|row| end.as_ref().is_none_or(|end| rank(row) <= *end));
        rows.sort_by_cached_key(rank);
        let has_more = end.is_some() || rows.len() > limit;
        rows.truncate(limit);
        Excerpt { rows, has_more }
    }

    fn merge<K: Ord>(parts: Vec<Excerpt<T>>, limit: usize, rank: impl Fn(&T) -> K) -> Excerpt<T> {
        let end = Excerpt::common_end(&parts, &rank);
        Excerpt::sorted(parts.into_iter().flat_map(|part| part.rows).collect(), end, limit, rank)
    }
}

/// The ID of a member, or `None` for a standalone server.
pub type MemberId = Option<u64>;

/// A member whose part of a view is missing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct MissingMember {
    pub member: MemberId,
    pub reason: String,
}

/// Returns "member 2", or "the server" if it is standalone.
pub fn member_name(member: MemberId) -> String {
    member.map_or_else(|| "the server".to_owned(), |id| format!("member {id}"))
}

/// A way to reach all members.
pub trait Transport {
    /// Returns the reply of each member that is not in `skipped`, or the reason why there is none.
    fn send(&mut self, query: &ViewQuery, skipped: &[MemberId])
    -> Vec<(MemberId, Result<ViewReply, String>)>;
}

/// Asks all members, and remembers those that have failed, so that a further query does not wait for them again.
pub struct AllMembers<T> {
    transport: T,
    missing: Vec<MissingMember>,
}

/// An audit record, with the member that has written it.
#[derive(Debug, Serialize)]
pub struct AuditRow {
    pub member: MemberId,
    #[serde(flatten)]
    pub record: ParsedAuditRecord,
}

/// What the search of one member's audit files has covered.
#[derive(Debug, Serialize)]
pub struct AuditCoverage {
    pub member: MemberId,
    /// The time of the oldest record that was read.
    pub from: Option<String>,
    /// Whether the search ran out of time before it had read everything or found enough.
    pub was_stopped: bool,
}

#[derive(Debug)]
pub struct AuditTrail {
    /// Newest first.
    pub records: Excerpt<AuditRow>,
    pub coverage: Vec<AuditCoverage>,
    /// See [`AuditRecords::shared_id`].
    pub shared_id: Option<String>,
}

impl<T: Transport> AllMembers<T> {
    pub fn new(transport: T) -> AllMembers<T> {
        AllMembers { transport, missing: Vec::new() }
    }

    pub fn transport(&self) -> &T {
        &self.transport
    }

    pub fn missing(&self) -> &[MissingMember] {
        &self.missing
    }

    fn ask<R>(&mut self, query: &ViewQuery, unpack: impl Fn(ViewReply) -> Option<R>) -> Vec<(MemberId, R)> {
        let skipped: Vec<MemberId> = self.missing.iter().map(|missing| missing.member).collect();
        let mut reports = Vec::new();
        for (member, reply) in self.transport.send(query, &skipped) {
            match reply
                .and_then(|reply| unpack(reply).ok_or_else(|| "it answered another question".to_owned()))
            {
                Ok(report) => reports.push((member, report)),
                Err(reason) => self.missing.push(MissingMember { member, reason }),
            }
        }
        self.missing.sort_by_key(|missing| missing.member);
        reports
    }

    /// Lists the sessions that match `query`, each with the best knowledge that any member has of it.
    pub fn clients(&mut self, query: &ClientQuery) -> Excerpt<ClientRow> {
        let first = self.client_reports(query);
        let end = Excerpt::common_end(&first, |row| query.rank(row));
        let rows = clients::join(first.into_iter().flat_map(|part| part.rows));
        let mut list = Excerpt::sorted(rows, end, query.limit, |row| query.rank(row));
        // A client may have moved to a member at which the filter does not match it. Or its member has been restarted,
        // and knows it only from the session journal. Asking for the session itself settles both.
        let open: Vec<i64> =
            list.rows.iter().filter(|row| row.connection.is_none()).map(|row| row.session).collect();
        if !open.is_empty() {
            let mut rows = list.rows;
            for sessions in open.chunks(clients::SESSIONS_PER_QUERY) {
                let again = ClientQuery {
                    sessions: sessions.to_vec(),
                    limit: sessions.len(),
                    reads_journal: true,
                    ..query.clone()
                };
                rows.extend(self.client_reports(&again).into_iter().flat_map(|part| part.rows));
            }
            list.rows = clients::join(rows);
            list.rows.sort_by_key(|row| query.rank(row));
        }
        list
    }

    fn client_reports(&mut self, query: &ClientQuery) -> Vec<Excerpt<ClientRow>> {
        let unpack = |reply| if let ViewReply::Clients(report) = reply { Some(report) } else { None };
        self.ask(&ViewQuery::Clients(query.clone()), unpack).into_iter().map(|(_, report)| report).collect()
    }

    pub(crate) fn watches(&mut self, query: &WatchQuery) -> Excerpt<WatchRow> {
        let unpack = |reply| if let ViewReply::Watches(report) = reply { Some(report) } else { None };
        let reports = self.ask(&ViewQuery::Watches(query.clone()), unpack);
        Excerpt::merge(reports.into_iter().map(|(_, report)| report).collect(), query.limit, |row| {
            row.position.clone()
        })
    }

    pub(crate) fn load(&mut self) -> LoadReport {
        let unpack = |reply| if let ViewReply::Load(report) = reply { Some(report) } else { None };
        let mut sum = LoadReport::default();
        self.ask(&ViewQuery::Load, unpack).iter().for_each(|(_, report)| sum.merge(report));
        sum
    }

    pub fn audit(&mut self, query: &AuditQuery) -> AuditTrail {
        let unpack = |reply| if let ViewReply::Audit(report) = reply { Some(report) } else { None };
        let mut parts = Vec::new();
        let mut coverage = Vec::new();
        let mut shared_id = None;
        for (member, found) in self.ask(&ViewQuery::Audit(query.clone()), unpack) {
            coverage.push(AuditCoverage { member, from: found.oldest, was_stopped: found.was_stopped });
            shared_id = shared_id.or(found.shared_id);
            let rows = found.newest.into_iter().map(|record| AuditRow { member, record }).collect();
            parts.push(Excerpt { rows, has_more: found.truncated });
        }
        // The sort is stable, so the records of one millisecond keep the order of their file.
        let records = Excerpt::merge(parts, query.limit, |row| Reverse(row.record.time.clone()));
        AuditTrail { records, coverage, shared_id }
    }

    /// Returns how each member treats the identity in `query`.
    pub fn access(&mut self, query: &AccessQuery) -> Vec<(MemberId, Result<AccessFacts, Unmapped>)> {
        let unpack = |reply| if let ViewReply::Access(facts) = reply { Some(facts) } else { None };
        if query.who.starts_with("digest:") {
            // A member audits a request that it refuses, which must not put a password hash into its files.
            self.ask(&ViewQuery::Access(AccessQuery { who: "anyone".to_owned(), ..query.clone() }), unpack);
        }
        self.ask(&ViewQuery::Access(query.clone()), unpack)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_merged_list_ends_where_the_rows_of_one_member_end() {
        let shortened = Excerpt::take([1, 4, 5, 6], 9, "1,4,".len());
        let whole = Excerpt::take([2, 3, 7], 3, usize::MAX);
        assert_eq!((shortened.has_more, whole.has_more), (true, false));
        let merged = Excerpt::merge(vec![shortened, whole], 9, |row| *row);
        assert_eq!((merged.rows, merged.has_more), (vec![1, 2, 3, 4], true));
    }

    /// Member 1 remembers the client, which has moved to member 2. Member 3 is down.
    struct Moved(Vec<Vec<MemberId>>);

    impl Transport for Moved {
        fn send(
            &mut self,
            query: &ViewQuery,
            skipped: &[MemberId],
        ) -> Vec<(MemberId, Result<ViewReply, String>)> {
            self.0.push(skipped.to_vec());
            let is_by_id = matches!(query, ViewQuery::Clients(query) if query.sessions == [7]);
            let old = ClientRow { session: 7, member: Some(1), silent_ms: Some(1), ..ClientRow::default() };
            let new = ClientRow { member: Some(2), connection: Some(Default::default()), ..old.clone() };
            let reply = |row: Option<ClientRow>| Ok(ViewReply::Clients(Excerpt::take(row, 9, usize::MAX)));
            let mut replies = vec![(Some(1), reply(Some(old))), (Some(2), reply(is_by_id.then_some(new)))];
            replies.extend(skipped.is_empty().then(|| (Some(3), Err("down".to_owned()))));
            replies
        }
    }

    #[test]
    fn a_client_that_has_moved_is_not_called_disconnected_and_a_failed_member_is_asked_once() {
        let mut members = AllMembers::new(Moved(Vec::new()));
        let list = members.clients(&ClientQuery { limit: 9, ..ClientQuery::default() });
        assert!(
            matches!(&list.rows[..], [ClientRow { member: Some(2), connection: Some(_), .. }]),
            "{list:?}"
        );
        assert_eq!(members.missing(), [MissingMember { member: Some(3), reason: "down".to_owned() }]);
        assert_eq!(members.transport().0, [vec![], vec![Some(3)]]);
    }
}
