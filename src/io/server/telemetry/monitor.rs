//! The view of the running server from which gauges, four-letter words and the metrics endpoint are produced.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::thread::Thread;

use parking_lot::Mutex;
use tracing::{error, info};

use super::status::Facts;
use crate::admin::{FourLetterWords, Whitelist};
use crate::config::Settings;
use crate::control::problem::{Problem, Urgency};
use crate::metrics::Metrics;
use crate::os::clock;
use crate::server::admission::AdmissionControl;
use crate::server::runtime::state::ServerState;
use crate::server::tls::keys::TlsKeys;

/// A background check whose latest result is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ProblemSource {
    Files,
    Keytabs,
    PeerTickets,
    Krb5Conf,
    /// The KDCs of a changed krb5.conf.
    Kdcs,
    Kerberos,
    Connections,
    Reload,
    /// The rehearsal of the next start, which follows a reload.
    Rehearsal,
}

/// Everything that is needed to report on the server. It works even before the server has begun to serve.
///
/// The accessors for the observed components (state, admission control and keys) are private to the
/// `telemetry` module. Other code that needs one of these components keeps its own reference to it.
pub(crate) struct ServerMonitor {
    state: Arc<ServerState>,
    admission: Arc<AdmissionControl>,
    keys: Arc<TlsKeys>,
    metrics: Arc<Metrics>,
    facts: Facts,
    words: FourLetterWords,
    problems: Mutex<BTreeMap<ProblemSource, Vec<Problem>>>,
    /// The threads of the periodic checks, which are parked between their rounds.
    checkers: Mutex<Vec<Thread>>,
}

impl ServerMonitor {
    pub(crate) fn new(
        settings: &Settings,
        state: Arc<ServerState>,
        admission: Arc<AdmissionControl>,
        keys: Arc<TlsKeys>,
        metrics: Arc<Metrics>,
    ) -> ServerMonitor {
        let words = FourLetterWords::new(whitelist(settings));
        metrics.activity.set_configured(clock::wall_ms());
        ServerMonitor {
            state,
            admission,
            keys,
            metrics,
            facts: Facts::new(settings),
            words,
            problems: Mutex::default(),
            checkers: Mutex::default(),
        }
    }

    /// Applies the whitelist of four-letter words after a reload, and updates the settings that are reported.
    pub(crate) fn apply_settings(&self, settings: &Settings) {
        self.words.set_whitelist(whitelist(settings));
        self.facts.set_max_client_cnxns(settings.client.max_client_cnxns);
    }

    pub(crate) fn metrics(&self) -> &Arc<Metrics> {
        &self.metrics
    }

    /// Returns the mostly static information about the server.
    pub(crate) fn facts(&self) -> &Facts {
        &self.facts
    }

    /// Returns the handler of the four-letter words. The admin commands share its trace mask and rate
    /// limiter.
    pub(crate) fn words(&self) -> &FourLetterWords {
        &self.words
    }

    pub(crate) fn add_checker(&self, thread: Thread) {
        self.checkers.lock().push(thread);
    }

    /// Starts the next round of every periodic check now.
    pub(crate) fn check_again(&self) {
        self.checkers.lock().iter().for_each(Thread::unpark);
    }

    /// Replaces the result of a background check, and logs the critical problems that begin or end.
    pub(crate) fn record_problems(&self, source: ProblemSource, now: Vec<Problem>) {
        let before = self.problems.lock().insert(source, now.clone()).unwrap_or_default();
        let is_news = |problem: &Problem, others: &[Problem]| {
            problem.kind.urgency() == Urgency::Critical
                && others.iter().all(|other| other.kind != problem.kind)
        };
        for problem in now.iter().filter(|problem| is_news(problem, &before)) {
            error!("{}; {}", problem.what, problem.kind.remedy());
        }
        for problem in before.iter().filter(|problem| is_news(problem, &now)) {
            info!("the problem {} has ended", problem.kind.name());
        }
    }

    pub(super) fn recorded_problems(&self) -> Vec<Problem> {
        self.problems.lock().values().flatten().cloned().collect()
    }

    pub(crate) fn state(&self) -> &ServerState {
        &self.state
    }

    pub(super) fn admission(&self) -> &AdmissionControl {
        &self.admission
    }

    pub(super) fn keys(&self) -> &TlsKeys {
        &self.keys
    }
}

fn whitelist(settings: &Settings) -> Whitelist {
    Whitelist::new(&settings.fourlw, settings.session.readonlymode_enabled)
}
