//! Collects a timeline from the members of an ensemble, or from a data directory.

use std::time::Duration;

use crate::common::error::CommandError;
use crate::common::progress::Progress;
use crate::control::query::{MemberQuery, QueryReply};
use crate::ensemble::connection::ConnectionConfig;
use crate::ensemble::connection::survey::{self, MemberSurvey, SurveyOptions};
use crate::ensemble::members::{self, MemberError};
use crate::history::journal;
use crate::history::query::{Gap, LogExcerpt, LogQuery};
use crate::history::search::search;
use crate::history::session::SessionRecords;
use crate::history::timeline::Timeline;
use crate::limits::TIMELINE_REQUEST_SESSIONS;
use crate::storage::Dirs;

pub(super) fn from_directory(
    dirs: &Dirs,
    query: &LogQuery,
    mut problems: Vec<String>,
) -> Result<Timeline, CommandError> {
    let mut progress = Progress::on_terminal();
    let log = search(dirs, query, &mut |records| {
        progress.count(records, "records");
        true
    })?;
    let records = journal::read(dirs, &log.sessions(&query.subject)).unwrap_or_else(|error| {
        problems.push(error.to_string());
        SessionRecords::default()
    });
    Ok(Timeline::new(&query.subject, &log, records, problems))
}

pub(super) fn from_ensemble(
    connection: &ConnectionConfig,
    options: &SurveyOptions,
    query: &LogQuery,
) -> Result<Timeline, CommandError> {
    let found = survey::run(connection, options).map_err(|error| CommandError::Usage(error.to_string()))?;
    let mut problems: Vec<String> = found.membership_problem().into_iter().collect();
    let mut members: Vec<Member<'_>> =
        found.ids().into_iter().map(|id| Member { id, survey: &found, timeout: options.timeout }).collect();
    // The leader's log is preferred, because the others may lag.
    members.sort_by_key(|member| found.probes.get(&member.id).is_none_or(|probe| probe.mode() != "leader"));
    if query.since_ms.is_none() {
        // Members purge at different times. A search for a period before any log reads just one transaction.
        let first = LogQuery { until_ms: Some(0), ..query.clone() };
        members.sort_by_cached_key(|member| {
            member.log(&first).ok().and_then(|log| log.searched_ms).map_or(i64::MAX, |(from, _)| from)
        });
    }
    let log = match best_log(&members, query) {
        Ok(log) => log,
        Err(failures) => return from_local_member(connection, query, [problems, failures].concat()),
    };
    let sessions: Vec<i64> = log.sessions(&query.subject).into_iter().collect();
    let mut records = SessionRecords::default();
    for member in &members {
        if let Err(why) = member.add_sessions(&sessions, found.member_id(member.id), &mut records) {
            problems.push(format!("member {}: its records of sessions are missing: {why}", member.id));
        }
    }
    Ok(Timeline::new(&query.subject, &log, records, problems))
}

/// Asks one member after another until a log has no gaps, and returns the last of those with the most events.
/// If no member answers, returns their reasons.
fn best_log(members: &[Member<'_>], query: &LogQuery) -> Result<LogExcerpt, Vec<String>> {
    let mut logs = Vec::new();
    let mut failures = Vec::new();
    for member in members {
        match member.log(query) {
            Ok(log) if log.gaps.iter().all(|gap| *gap == Gap::Hidden) => {
                logs.push(log);
                break;
            }
            Ok(log) => logs.push(log),
            Err(why @ MemberError::Unsupported) => {
                failures.push(format!("member {}: {why}; use --data-dir on its host", member.id))
            }
            Err(why) => failures.push(format!("member {}: {why}", member.id)),
        }
    }
    logs.into_iter().max_by_key(|log| log.events.len()).ok_or(failures)
}

/// Falls back to the files that `zoo.cfg` names, which works without a quorum and with ZooKeeper.
fn from_local_member(
    connection: &ConnectionConfig,
    query: &LogQuery,
    mut problems: Vec<String>,
) -> Result<Timeline, CommandError> {
    let reasons = format!("no member could be searched:\n  {}", problems.join("\n  "));
    let Some(settings) = connection.settings() else { return Err(CommandError::Refused(reasons)) };
    let dirs = Dirs::new(&settings.storage.data_dir, &settings.storage.data_log_dir);
    problems.push(format!("only the files in {} were searched", dirs.data_log().display()));
    from_directory(&dirs, query, problems)
        .map_err(|error| CommandError::Refused(format!("{reasons}\n  local files: {error}")))
}

struct Member<'a> {
    id: u64,
    survey: &'a MemberSurvey<'a>,
    timeout: Duration,
}

impl Member<'_> {
    fn log(&self, query: &LogQuery) -> Result<LogExcerpt, MemberError> {
        let QueryReply::Log(log) = self.ask(&MemberQuery::Log(query.clone()))? else {
            return Err(MemberError::Unsupported);
        };
        Ok(log)
    }

    fn add_sessions(
        &self,
        sessions: &[i64],
        label: Option<u64>,
        records: &mut SessionRecords,
    ) -> Result<(), MemberError> {
        for chunk in sessions.chunks(TIMELINE_REQUEST_SESSIONS) {
            let request = MemberQuery::Sessions(chunk.iter().copied().collect());
            let QueryReply::Sessions(found) = self.ask(&request)? else {
                return Err(MemberError::Unsupported);
            };
            records.add(label, found);
        }
        Ok(())
    }

    fn ask(&self, request: &MemberQuery) -> Result<QueryReply, MemberError> {
        let session = self.survey.open(self.id)?;
        let reply = members::ask(&session, request, self.timeout);
        session.close();
        reply
    }
}
