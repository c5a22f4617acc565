//! Sends [queries](crate::control::query) to the client ports of all members.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use clap::Args;

use super::connection::survey::{self, MemberSurvey, MemberUnavailable, SurveyOptions, parse_member};
use super::connection::{ConnectionArgs, ConnectionConfig, HEADING};
use crate::auth::rules::AdminRole;
use crate::client::{Blocking, ClientError, HostPort, SessionState};
use crate::common::error::CommandError;
use crate::common::progress::Progress;
use crate::control::query::{MemberQuery, QueryReply};
use crate::control::views::{AllMembers, MemberId, Transport, ViewQuery, ViewReply, member_name};
use crate::error::Code;
use crate::types::Stat;
use crate::types::text::escape;

/// The pause before a member is asked again for an answer that it is still searching for. Most searches are short, so
/// the pause starts small, and doubles.
const FIRST_POLL: Duration = Duration::from_millis(1);
const LONGEST_POLL: Duration = Duration::from_millis(50);

/// How long a command waits for a member, unless it has an option for that.
pub(crate) const TIMEOUT_SECONDS: u64 = 10;

/// The options of a command that asks all members.
#[derive(Debug, Clone, Args)]
pub(crate) struct MemberArgs {
    /// A member's client address, if it cannot be derived from the configuration
    #[arg(long, value_name = "ID=HOST:PORT", value_delimiter = ',', value_parser = parse_member)]
    member: Vec<(u64, HostPort)>,
    /// How long to wait for a connection to each server, and for its report
    #[arg(long, value_name = "SECONDS", default_value_t = TIMEOUT_SECONDS, value_parser = clap::value_parser!(u64).range(1..=3600))]
    timeout: u64,
    /// Set a system property of ZooKeeper's Java client
    #[arg(short = 'D', value_name = "NAME=VALUE", help_heading = HEADING)]
    property: Vec<String>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

impl MemberArgs {
    pub(crate) fn timeout(&self) -> Duration {
        Duration::from_secs(self.timeout)
    }

    /// Returns whether an option says where to connect, or how to authenticate.
    pub(crate) fn is_given(&self) -> bool {
        self.connection.is_given() || !self.member.is_empty()
    }

    /// Combines the options with `config` or the installed `zoo.cfg`. This must precede the start of any thread.
    pub(crate) fn resolve(&self, config: Option<PathBuf>) -> Result<ConnectionConfig, CommandError> {
        if self.connection.has_chroot() {
            let why = "this command covers the whole tree; remove the chroot from --server";
            return Err(CommandError::Usage(why.to_owned()));
        }
        let config = config.or_else(|| self.connection.default_config());
        Ok(self.connection.resolve(config.as_deref(), &self.property)?)
    }

    pub(crate) fn survey<'a>(
        &self,
        connection: &'a ConnectionConfig,
    ) -> Result<MemberSurvey<'a>, CommandError> {
        let options = SurveyOptions {
            addresses: self.member.iter().cloned().collect(),
            timeout: self.timeout(),
            confirms_members: false,
        };
        survey::run(connection, &options).map_err(|error| CommandError::Usage(error.to_string()))
    }
}

/// The reason why a member contributes nothing.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MemberError {
    #[error(transparent)]
    Unavailable(#[from] MemberUnavailable),
    #[error(
        "you must be a super user or have {}; authenticate with --kerberos for your ticket, or with --keytab",
        if *.0 == AdminRole::Read { "an admin role, which release 0.7.0 ignores for this" } else { "the operate role" }
    )]
    NotPermitted(AdminRole),
    #[error("it runs ZooKeeper or another release of Oxkeeper")]
    Unsupported,
    #[error("its disk is slow, or it is busy with other searches; raise --timeout")]
    Stalled,
    #[error("{0}")]
    Failed(String),
    #[error(transparent)]
    Client(#[from] ClientError),
}

/// Repeats `query` until the member has answered it. `patience` is how long it may go without progress.
pub(crate) fn ask(
    session: &Blocking,
    query: &MemberQuery,
    patience: Duration,
) -> Result<QueryReply, MemberError> {
    let path = query.to_path();
    let mut progress = Progress::on_terminal();
    let mut searched = 0;
    let mut advanced = Instant::now();
    let mut pause = FIRST_POLL;
    loop {
        let data = match session.wait(session.client().get(&path, false)) {
            Ok((Some(data), stat)) if stat == Stat::default() => data,
            Ok(_) | Err(ClientError::Refused { code: Code::NoNode | Code::BadArguments, .. }) => {
                return Err(MemberError::Unsupported);
            }
            Err(ClientError::Refused { code: Code::NoAuth, .. }) => {
                return Err(MemberError::NotPermitted(query.role()));
            }
            Err(error) => return Err(error.into()),
        };
        match serde_json::from_slice(&data).map_err(|_| MemberError::Unsupported)? {
            QueryReply::Searching { records } if records != searched => {
                searched = records;
                advanced = Instant::now();
                progress.count(records, "records");
            }
            QueryReply::Searching { .. } if advanced.elapsed() > patience => {
                return Err(MemberError::Stalled);
            }
            QueryReply::Searching { .. } => {}
            QueryReply::Failed(why) => return Err(MemberError::Failed(why)),
            reply => return Ok(reply),
        }
        sleep(pause);
        pause = LONGEST_POLL.min(pause * 2);
    }
}

/// One session with each member that accepts one.
pub(crate) struct MemberSessions {
    sessions: BTreeMap<MemberId, Result<Blocking, String>>,
    patience: Duration,
    /// Set if the ensemble may have further members.
    membership_problem: Option<String>,
}

impl MemberSessions {
    pub(crate) fn open(survey: &MemberSurvey<'_>, patience: Duration) -> AllMembers<MemberSessions> {
        let open = |id: u64| (survey.member_id(id), survey.open(id).map_err(|why| why.to_string()));
        let sessions = in_parallel(survey.ids(), open).into_iter().collect();
        AllMembers::new(MemberSessions {
            sessions,
            patience,
            membership_problem: survey.membership_problem(),
        })
    }

    /// Returns the IDs of the sessions, which are not among the clients that the operator asks about.
    pub(crate) fn ids(&self) -> Vec<i64> {
        let id = |session: &Blocking| match session.client().state() {
            SessionState::Connected { credentials, .. } => Some(credentials.id.0),
            _ => None,
        };
        self.sessions.values().flatten().filter_map(id).collect()
    }
}

impl Transport for MemberSessions {
    fn send(
        &mut self,
        query: &ViewQuery,
        skipped: &[MemberId],
    ) -> Vec<(MemberId, Result<ViewReply, String>)> {
        let query = MemberQuery::View(query.clone());
        let view = |session: &Blocking| match ask(session, &query, self.patience)? {
            QueryReply::View(reply) => Ok(reply),
            _ => Err(MemberError::Unsupported),
        };
        in_parallel(
            self.sessions.iter().filter(|(member, _)| !skipped.contains(member)),
            |(member, session)| {
                let session = session.as_ref().map_err(String::clone);
                (*member, session.and_then(|session| view(session).map_err(|why| why.to_string())))
            },
        )
    }
}

impl Drop for MemberSessions {
    fn drop(&mut self) {
        in_parallel(self.sessions.values().flatten(), Blocking::close);
    }
}

fn in_parallel<T: Send, R: Send>(items: impl IntoIterator<Item = T>, work: impl Fn(T) -> R + Sync) -> Vec<R> {
    let work = &work;
    thread::scope(|scope| {
        let threads: Vec<_> = items.into_iter().map(|item| scope.spawn(move || work(item))).collect();
        threads
            .into_iter()
            .map(|thread| thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect()
    })
}

/// Returns the reasons why what `members` have answered is incomplete.
pub(crate) fn problems(members: &AllMembers<MemberSessions>) -> Vec<String> {
    let missing = members.missing().iter().map(|gap| format!("{}: {}", member_name(gap.member), gap.reason));
    missing.chain(members.transport().membership_problem.clone()).collect()
}

/// Fails if no member has answered, because an empty result would then look like a finding.
pub(crate) fn require_answer(members: &AllMembers<MemberSessions>) -> Result<(), CommandError> {
    if members.missing().len() < members.transport().sessions.len() {
        return Ok(());
    }
    Err(CommandError::Refused(format!("no member has answered:\n  {}", problems(members).join("\n  "))))
}

pub(crate) fn print_problems(problems: &[String]) {
    problems.iter().for_each(|problem| eprintln!("incomplete: {}", escape(problem)));
}
