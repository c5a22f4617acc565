//! Predicts at stage 1 of securing.md whether the members will accept each other's principals at stage 2.
//!
//! A missing setting cannot be added together with stage 2, because the members that are still at stage 1 need it too.

use std::collections::BTreeSet;

use crate::commands::setup::names::Host;
use crate::config::{LoadedConfig, keys};

/// The Kerberos settings of one member for its connections with the others.
pub(super) struct PeerLogin {
    /// The host in its server line.
    host: Host,
    server_principal: String,
    learner_principal: String,
    /// The principal that it requests tickets for, which may contain `_HOST`.
    requested: String,
    allowed: Vec<String>,
    canonicalizes: bool,
}

impl PeerLogin {
    /// Returns `None` at other stages, and if the principals are unknown.
    pub(super) fn at_first_stage(loaded: &LoadedConfig, host: &Host, full_name: &Host) -> Option<Self> {
        let settings = loaded.settings.as_ref().or(loaded.rejected_settings.as_deref())?;
        let sasl = Some(&settings.quorum.sasl).filter(|sasl| sasl.enable && !sasl.learner_require)?;
        let jaas = settings.jaas.as_ref().or(loaded.jaas.as_ref())?;
        let principal = |section: &str| {
            // A wildcard or a machine account stands for principals that only the keytab or the KDC knows.
            let name =
                jaas.section(section)?.kerberos()?.principal.filter(|name| !name.contains(['*', '$']))?;
            Some(name.replace("_HOST", full_name.as_str()))
        };
        Some(PeerLogin {
            host: host.clone(),
            server_principal: principal(&sasl.server_login_context)?,
            learner_principal: principal(&sasl.learner_login_context)?,
            requested: sasl.service_principal.clone(),
            allowed: sasl.allowed_principals.clone(),
            canonicalizes: sasl.canonicalize_host_names,
        })
    }

    fn lacks_canonical_name(&self, principal: &str) -> bool {
        let parts = without_realm(principal).split_once('/');
        !self.canonicalizes && parts.is_some_and(|(_, host)| !host.eq_ignore_ascii_case(self.host.as_str()))
    }
}

pub(super) fn warning(members: &[PeerLogin]) -> Option<String> {
    let [first, _, ..] = members else { return None };
    let lines: BTreeSet<_> = members.iter().flat_map(|own| missing_lines(own, members)).collect();
    (!lines.is_empty()).then(|| {
        format!(
            "stage 2 would reject the members' principals, such as {} for {}; add to site.cfg, one on each line, and \
             apply before stage 2: {}",
            first.server_principal,
            first.host,
            Vec::from_iter(lines).join(" ")
        )
    })
}

fn missing_lines(own: &PeerLogin, members: &[PeerLogin]) -> Vec<String> {
    let mut lines = Vec::new();
    let is_shared = members.iter().all(|other| other.server_principal == own.server_principal);
    let name = without_realm(&own.server_principal);
    let pattern = match name.split_once('/') {
        _ if is_shared => Some(name.to_owned()),
        parts => parts.map(|(service, _)| format!("{service}/_HOST")),
    };
    if let Some(pattern) = pattern.filter(|pattern| pattern != without_realm(&own.requested)) {
        lines.push(format!("{}={pattern}", keys::QUORUM_AUTH_KERBEROS_SERVICE_PRINCIPAL.id()));
    }
    let mut learners: BTreeSet<_> = members.iter().map(|other| other.learner_principal.as_str()).collect();
    let needs_list =
        !own.allowed.is_empty() || learners.len() < members.len() || !own.learner_principal.contains('/');
    learners
        .retain(|name| !own.allowed.iter().any(|listed| listed == name || without_realm(listed) == *name));
    if needs_list && !learners.is_empty() {
        let with_realm =
            |name: &str| if name.contains('@') { name.to_owned() } else { format!("{name}@REALM") };
        let list: Vec<_> = own.allowed.iter().cloned().chain(learners.into_iter().map(with_realm)).collect();
        lines.push(format!("{}={}", keys::QUORUM_AUTH_ALLOWED_PRINCIPALS.id(), list.join(",")));
    }
    if (!is_shared && own.lacks_canonical_name(&own.server_principal))
        || (!needs_list && own.lacks_canonical_name(&own.learner_principal))
    {
        lines.push(format!("{}=true", keys::KERBEROS_CANONICALIZE_HOST_NAMES.id()));
    }
    lines
}

fn without_realm(principal: &str) -> &str {
    principal.split_once('@').map_or(principal, |(name, _)| name)
}
