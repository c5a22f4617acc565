//! Words what the servers report about the automatic session secret.

use serde::Serialize;

use super::survey::EnsembleSurvey;
use crate::common::output::counted;
use crate::control::session_secret::{SecretReport, Stage};

/// The state of the secret in the whole ensemble.
#[derive(Debug, Clone, Copy, Serialize)]
#[serde(transparent)]
pub(crate) struct SecretSummary(SecretReport);

impl SecretSummary {
    /// Takes the report of the serving member that has most to lose. Members differ only briefly, unless the leader
    /// runs ZooKeeper or 0.7.0.
    pub(super) fn of(survey: &EnsembleSurvey) -> Option<SecretSummary> {
        let serving = survey.reported.iter().filter(|(id, _)| survey.probes[*id].trouble.is_none());
        let reports = serving.filter_map(|(_, report)| report.secret);
        let rank = |report: &SecretReport| match report.stage {
            Stage::Absent => 0,
            Stage::Retired => 1,
            Stage::Held => 2,
            Stage::InUse => 3,
        };
        reports.max_by_key(rank).map(SecretSummary)
    }

    pub(super) fn line(&self) -> String {
        let report = &self.0;
        let stage = match report.stage {
            _ if report.has_file => "from sessionSecret.file",
            Stage::Absent => "none yet",
            Stage::Held => {
                "stored, but not used for new sessions until all members have supported it for sessionSecret.delayMs"
            }
            Stage::InUse => "in use",
            Stage::Retired => "retired",
        };
        format!(
            "Session secret: {stage}; sessions without it: {} of {}.",
            report.sessions_without_secret, report.sessions
        )
    }

    /// Returns the warning for a member that runs ZooKeeper or 0.7.0.
    pub(super) fn risk_on_older_member(&self) -> Option<String> {
        let report = &self.0;
        if report.stage.needs_retirement() {
            let text = "it does not know the automatic session secret, so its clients may expire; upgrade it, or run \
                oxkeeper reload --retire-secret on another member";
            return Some(text.to_owned());
        }
        (report.protected_sessions > 0).then(|| {
            format!(
                "its clients may expire if they still have a password from the automatic session secret, which can \
                 affect {}; restart the clients that keep their first password",
                counted(report.protected_sessions, "session")
            )
        })
    }
}
