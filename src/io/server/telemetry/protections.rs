//! Reports on the automatic session secret, and on learners that are not members.

use super::monitor::ServerMonitor;
use crate::control::learners::IrregularLearner;
use crate::control::problem::{Problem, ProblemKind};
use crate::control::session_secret::{RetirementState, SecretReport, Stage};
use crate::os::disk::RealDisk;
use crate::replica::{ConnPhase, Shared};
use crate::server::runtime::state::ServerState;
use crate::storage::session_secret;
use crate::types::SessionId;
use crate::types::session_secret::SecretStage;

/// With `reconfigEnabled`, nothing else bounds the list.
const MAX_LEARNERS: usize = 128;

pub(crate) fn stage(state: &ServerState, shared: &Shared) -> Stage {
    match shared.config().passwords.automatic().map(|secret| secret.stage) {
        None => Stage::Absent,
        Some(SecretStage::Held) if state.ensemble_status().is_some() => Stage::Held,
        Some(SecretStage::Held | SecretStage::InUse) => Stage::InUse,
        Some(SecretStage::Retired) => Stage::Retired,
    }
}

pub(crate) fn secret_report(state: &ServerState) -> Option<SecretReport> {
    let shared = state.shared()?;
    let passwords = &shared.config().passwords;
    let stage = stage(state, shared);
    let store = shared.store();
    let sessions = store.sessions.len() as u64;
    let protected_sessions = store.sessions.keys().filter(|id| SessionId(**id).is_protected()).count() as u64;
    drop(store);
    let sessions_without_secret = match stage {
        // If the file protects an ordinary id, it protects all sessions.
        _ if passwords.is_secret(SessionId::NONE) => 0,
        Stage::Held | Stage::InUse => sessions - protected_sessions,
        Stage::Absent | Stage::Retired => sessions,
    };
    let has_file = passwords.has_file();
    Some(SecretReport { stage, has_file, sessions, protected_sessions, sessions_without_secret })
}

/// Reads the secret's file, so it may block.
pub(crate) fn retirement_state(monitor: &ServerMonitor) -> Option<RetirementState> {
    let shared = monitor.state().shared()?;
    let passwords = &shared.config().passwords;
    let has_secret = passwords.automatic().is_some();
    let stored = session_secret::load(&RealDisk::new(), &monitor.facts().dirs).ok().flatten();
    let is_retired = stored == passwords.automatic() && stored.is_some_and(|secret| secret.is_retired());
    let is_finished = !has_secret || (is_retired && !passwords.has_outdated());
    let mut conns = shared.connections();
    conns.retain(|conn| conn.phase() == ConnPhase::Established && conn.session_id().is_protected());
    let store = shared.store();
    let connected = conns.iter().filter(|conn| store.sessions.contains_key(&conn.session_id().0)).count();
    Some(RetirementState { is_finished, has_secret, connected_sessions: connected as u64 })
}

pub(super) fn irregular_learners(state: &ServerState) -> Vec<IrregularLearner> {
    let mut found =
        state.ensemble_status().map(|status| status.gate.irregular_learners()).unwrap_or_default();
    found.truncate(MAX_LEARNERS);
    found
}

pub(super) fn problems(state: &ServerState) -> Vec<Problem> {
    let of_learner = |learner: IrregularLearner| Problem::new(learner.problem_kind(), learner.to_string());
    let mut found: Vec<Problem> = irregular_learners(state).into_iter().map(of_learner).collect();
    // A member without a role keeps the list from its last one.
    if let Some(serving) = state.serving()
        && let Some(status) = &serving.ensemble
        && stage(state, &serving.shared).needs_retirement()
    {
        let older = status.secret_progress().unsupported.into_iter();
        found.extend(
            older.map(|id| Problem::caused_by(ProblemKind::SecretUnsupported, format!("server {id}"))),
        );
    }
    found
}
