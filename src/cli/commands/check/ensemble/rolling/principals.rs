//! Judges the principals that no handshake can test: those of other members, and those that are not in use yet.

use std::collections::BTreeSet;

use crate::commands::check::ensemble::EnsembleFinding;
use crate::config::Settings;
use crate::ensemble::connection::is_shared;
use crate::kerberos::quorum::config_warning;

/// Returns a finding if a list takes effect among members that each have a principal of their own.
pub(super) fn judge_list(installed: &Settings, new: &Settings) -> Option<EnsembleFinding> {
    let before = &installed.quorum.sasl;
    let sasl = &new.quorum.sasl;
    let listed = &sasl.allowed_principals;
    let only_grows = before.learner_require
        && !before.allowed_principals.is_empty()
        && before.allowed_principals.iter().all(|principal| listed.contains(principal));
    let own = new.jaas.as_ref()?.section(&sasl.learner_login_context)?.kerberos()?.principal?;
    let has_own_principals = sasl.service_principal.contains("_HOST") && !is_shared(&own, installed);
    if listed.is_empty() || !sasl.learner_require || only_grows || !has_own_principals {
        return None;
    }
    let hosts = host_count(installed).min(host_count(new));
    Some(if listed.len() < hosts {
        EnsembleFinding::differs(format!(
            "other members could no longer connect to this one: quorum.auth.allowedPrincipals must list the \
             principals of all {hosts} hosts"
        ))
    } else {
        EnsembleFinding::unchecked("the other members' names in quorum.auth.allowedPrincipals".to_owned())
    })
}

/// Returns a note at stage 1 if the names that DNS gives this host will not do for stage 2. `setup` predicts the
/// failures that do not depend on DNS.
pub(super) fn predict_second_stage(new: &Settings) -> Option<EnsembleFinding> {
    if new.quorum.sasl.learner_require || !new.quorum.sasl.canonicalize_host_names {
        return None;
    }
    let mut next = new.clone();
    next.quorum.sasl.learner_require = true;
    Some(EnsembleFinding::note(format!("stage 2 would fail: {}", config_warning(&next).ok()??)))
}

fn host_count(settings: &Settings) -> usize {
    let addresses = settings.quorum.ensemble.members.values().filter_map(|member| member.addresses.first());
    addresses.map(|address| &address.host).collect::<BTreeSet<_>>().len()
}
