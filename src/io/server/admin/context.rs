//! The parts of the running server that the admin server reports on and controls.

use std::sync::{Arc, OnceLock};

use crate::control::member_report::{ConsolePort, ReportedProblem};
use crate::metrics::Metrics;
use crate::server::admission::AdmissionControl;
use crate::server::auth::roles::AdminRoles;
use crate::server::fair_share::FairShare;
use crate::server::runtime::state::ServerState;
use crate::server::telemetry::audit::Auditor;
use crate::server::telemetry::ended_sessions::EndedSessions;
use crate::server::telemetry::monitor::ServerMonitor;
use crate::server::telemetry::problems;
use crate::server::telemetry::status::Facts;
use crate::server::telemetry::views::MemberViews;
use crate::server::tls::keys::TlsKeys;

/// The admin server's handles to the rest of the server. It is assembled once, at startup.
pub(crate) struct AdminContext {
    state: Arc<ServerState>,
    admission: Arc<AdmissionControl>,
    keys: Arc<TlsKeys>,
    monitor: Arc<ServerMonitor>,
    ended_sessions: Arc<EndedSessions>,
    audit: Option<Auditor>,
    roles: Arc<AdminRoles>,
    views: Arc<MemberViews>,
    console_port: OnceLock<ConsolePort>,
}

impl AdminContext {
    pub(crate) fn new(
        state: Arc<ServerState>,
        admission: Arc<AdmissionControl>,
        keys: Arc<TlsKeys>,
        monitor: Arc<ServerMonitor>,
        ended_sessions: Arc<EndedSessions>,
        audit: Option<Auditor>,
        roles: Arc<AdminRoles>,
        views: Arc<MemberViews>,
    ) -> AdminContext {
        AdminContext {
            state,
            admission,
            keys,
            monitor,
            ended_sessions,
            audit,
            roles,
            views,
            console_port: OnceLock::new(),
        }
    }

    pub(super) fn state(&self) -> &ServerState {
        &self.state
    }

    pub(super) fn fair_share(&self) -> &FairShare {
        self.admission.fair_share()
    }

    pub(super) fn roles(&self) -> &Arc<AdminRoles> {
        &self.roles
    }

    pub(super) fn views(&self) -> &MemberViews {
        &self.views
    }

    /// Returns where the admin server listens. It is set once the port has been opened.
    pub(super) fn console_port(&self) -> &OnceLock<ConsolePort> {
        &self.console_port
    }

    pub(super) fn keys(&self) -> &TlsKeys {
        &self.keys
    }

    pub(super) fn monitor(&self) -> &ServerMonitor {
        &self.monitor
    }

    pub(super) fn metrics(&self) -> &Arc<Metrics> {
        self.monitor.metrics()
    }

    pub(super) fn facts(&self) -> &Facts {
        self.monitor.facts()
    }

    pub(super) fn ended_sessions(&self) -> &EndedSessions {
        &self.ended_sessions
    }

    /// Returns this server's problems in the form that the console shows.
    pub(super) fn problems(&self) -> Vec<ReportedProblem> {
        let all = problems::all(&self.monitor).into_iter();
        all.map(|problem| ReportedProblem::new(problem.what, problem.kind.remedy())).collect()
    }

    /// Returns the keys that a reload has changed, but that take effect only after a restart.
    pub(super) fn pending_keys(&self) -> Vec<String> {
        let recorded = problems::recorded(&self.monitor);
        recorded.iter().flat_map(|problem| problem.pending_keys()).map(str::to_owned).collect()
    }

    /// Returns the audit log, if auditing is enabled.
    pub(super) fn audit(&self) -> Option<&Auditor> {
        self.audit.as_ref()
    }
}
