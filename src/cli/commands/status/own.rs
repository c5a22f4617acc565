//! Judges the member on this host for the playbooks: whether it has joined, and whether it could return from a restart.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use serde::Serialize;

use super::problems::{self, MemberProblem};
use super::report::{EnsembleHealth, MemberRole, ReportedHealth};
use super::survey::{self, EnsembleSurvey};
use crate::client::{ClientError, ConnectString};
use crate::control::problem::{ProblemKind, RestartRisk};
use crate::ensemble::connection::ConnectionArgs;
use crate::ensemble::connection::probe::Prober;
use crate::ensemble::connection::survey::{MemberSource, SurveyError, SurveyOptions};

const TIMEOUT: Duration = Duration::from_secs(5);

/// The problems that only a reload with another file ends.
const REJECTED_FILES: [ProblemKind; 5] = [
    ProblemKind::ConfigRejected,
    ProblemKind::CertificateRejected,
    ProblemKind::KeytabRejected,
    ProblemKind::Krb5ConfRejected,
    ProblemKind::StartupFileUnusable,
];

#[derive(Debug, Clone, Args)]
pub(crate) struct HealthArgs {
    config: PathBuf,
    /// Do not log in
    #[arg(long)]
    anonymous: bool,
    /// Open a session, as the check before a stop does
    #[arg(long)]
    session: bool,
    /// The kinds of the problems that the member had before a change
    #[arg(long, value_name = "KINDS", default_value = "")]
    known: String,
}

/// The member on this host, and what it needs to know about the others.
#[derive(Debug, Default, Serialize)]
pub(crate) struct OwnHealth {
    /// `None` if the ensemble does not list this member, or its configuration is invalid.
    address: Option<String>,
    role: Option<MemberRole>,
    version: Option<String>,
    pub(super) has_joined: bool,
    /// Differences between the members have no kind, and are expected during a rolling change.
    problem: Vec<&'static str>,
    warning: Vec<&'static str>,
    /// The problems that a change may have caused.
    pub(super) new_problem: Vec<&'static str>,
    pub(super) has_rejected_file: bool,
    /// Describes each problem with which the member may not come back from a restart.
    pub(super) restart_risk: Vec<String>,
    /// The IDs of the members that have caught up with the leader.
    without_lag: Vec<u64>,
    /// The other members that are in sync, if the check before a stop lacks a session that one of them could provide.
    pub(super) witness: Vec<String>,
    /// Whether all members are in sync, and no session depends on an older session secret.
    pub(super) is_old_secret_unused: bool,
}

pub(crate) fn health(args: &HealthArgs) -> Result<OwnHealth, SurveyError> {
    let properties = Vec::from_iter(args.anonymous.then(|| "zookeeper.sasl.client=false".to_owned()));
    let options =
        SurveyOptions { addresses: BTreeMap::new(), timeout: TIMEOUT, confirms_members: args.session };
    let connection = ConnectionArgs::default().resolve(Some(&args.config), &properties);
    let surveyed = connection.map_err(SurveyError::from).and_then(|connection| {
        let quorum = connection.settings().map(|settings| &settings.quorum);
        let survey = survey::run(&connection, &options)?;
        Ok((survey, quorum.and_then(|own| own.my_id), quorum.is_some_and(|own| own.sasl.learner_require)))
    });
    match surveyed {
        Ok((survey, id, logs_in)) => {
            // The caller must learn of a login that the KDC has rejected, so that it does not repeat it.
            if let Some(why) = session_failure(&survey) {
                eprintln!("warning: no session could be opened: {why}");
            }
            Ok(OwnHealth::new(&survey, id, logs_in, &args.known))
        }
        Err(SurveyError::Connection(error @ ClientError::Config(_))) => {
            eprintln!("warning: {error}");
            Ok(OwnHealth { has_rejected_file: true, ..OwnHealth::default() })
        }
        Err(error) => Err(error),
    }
}

fn session_failure(survey: &EnsembleSurvey) -> Option<&String> {
    match &survey.source {
        MemberSource::Unconfirmed(why) => Some(why),
        MemberSource::Ensemble | MemberSource::Config => survey.failed_session.as_ref(),
    }
}

impl OwnHealth {
    /// `logs_in` is whether the member needs its keytab to connect to the others.
    pub(super) fn new(survey: &EnsembleSurvey, id: Option<u64>, logs_in: bool, known: &str) -> OwnHealth {
        let members = EnsembleHealth::new(survey, None).expect("no member is named").members;
        let others = members.iter().filter(|member| Some(member.id) != id && member.in_sync);
        let witnesses = others.filter(|_| session_failure(survey).is_some());
        let is_settled = |member: &ReportedHealth| {
            member.in_sync && !member.warning_kinds.contains(&ProblemKind::OldSessionSecret.name())
        };
        let ensemble = OwnHealth {
            without_lag: members
                .iter()
                .filter(|member| member.lag == Some(0))
                .map(|member| member.id)
                .collect(),
            witness: witnesses.filter_map(|member| member.address.clone()).collect(),
            is_old_secret_unused: !members.is_empty() && members.iter().all(is_settled),
            ..OwnHealth::default()
        };
        let Some(own) = members.into_iter().find(|member| Some(member.id) == id) else { return ensemble };
        let reported = || survey.reported.get(&own.id).into_iter().flat_map(|report| &report.problems);
        let is_serving = matches!(own.role, MemberRole::Leader | MemberRole::Follower | MemberRole::Observer);
        let is_risk = |kind: ProblemKind| match kind.restart_risk() {
            RestartRisk::Restartable => false,
            RestartRisk::MayNotReturn => true,
            RestartRisk::MayNotRejoin => is_serving && (logs_in || kind != ProblemKind::KeytabOutdated),
        };
        let known: Vec<&str> = known.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').collect();
        // A reload also reports a mistake in the host's krb5.conf, which no playbook changes.
        let is_new = |kind: &&str| !known.contains(kind) && *kind != ProblemKind::Krb5ConfRejected.name();
        // If the leader answers `conf`, it lists a promoted member as an observer until it has been restarted itself.
        let is_promoted_first = !own.voter && own.role == MemberRole::Follower && own.lag == Some(0);
        OwnHealth {
            has_joined: own.in_sync || is_promoted_first,
            new_problem: own.problem_kinds.iter().copied().filter(is_new).collect(),
            has_rejected_file: reported()
                .filter_map(|problem| problem.kind)
                .any(|kind| REJECTED_FILES.contains(&kind)),
            restart_risk: describe(reported(), is_risk),
            address: own.address,
            role: Some(own.role),
            version: own.version,
            problem: own.problem_kinds,
            warning: own.warning_kinds,
            ..ensemble
        }
    }
}

fn describe<'a>(
    problems: impl Iterator<Item = &'a MemberProblem>,
    is_selected: impl Fn(ProblemKind) -> bool,
) -> Vec<String> {
    problems
        .filter(|problem| problem.kind.is_some_and(&is_selected))
        .map(|problem| problem.text.clone())
        .collect()
}

#[derive(Debug, Serialize)]
pub(crate) struct OwnCredentials {
    /// Describes each problem that only a renewed keytab or certificate ends.
    outdated: Vec<String>,
}

/// Asks only the local member, and opens no session.
pub(crate) fn credentials(config: &Path) -> Result<OwnCredentials, SurveyError> {
    let connection = ConnectionArgs::default().resolve(Some(config), &[])?;
    let mut own = ConnectString::parse(&connection.connect_string())?.servers;
    own.truncate(1);
    let prober = Prober::new(connection.connector(connection.transport(&own))?, TIMEOUT);
    let probes = prober.roles(&own);
    let reports = problems::query(&prober, &own.iter().zip(&probes).collect::<Vec<_>>(), None);
    let reported = reports.iter().flat_map(|report| &report.problems);
    Ok(OwnCredentials {
        outdated: describe(reported, |kind| kind.restart_risk() == RestartRisk::MayNotRejoin),
    })
}
