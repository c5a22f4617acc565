//! `oxkeeper check --changes-to DIR`, which shows the settings that new files change, and compares them with the
//! clients of this host's server.
//!
//! # Invariants
//!
//! * A change is refused only because of a fact. Whatever is not known is reported as not checked.
//! * Only what changes is judged, so a looser value is never refused. Nor is a limit on rates, or a deny
//!   rule that names its clients.
//! * The server is asked only if a comparison needs its facts.

mod access;
mod comparison;
mod credentials;
mod denials;
mod diff;
mod files;
mod finding;
mod impact;
mod os_groups;
mod sessions;
#[cfg(test)]
mod tests;
pub(crate) mod trial;

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

use serde::Serialize;

use super::draft::{Draft, DraftError};
use crate::common::exit::ExitStatus;
use crate::common::output;
use crate::config::{Invocation, LoadRequest, Settings, keys, load};
use crate::control::client_facts::{ClientFacts, FactsQuery};
use crate::control::reload_socket::FactsError;
use crate::host::configuration::OnDisk;
use crate::host::local_server::{self, ServerProcess};
use crate::types::text::escape;
use comparison::{Comparison, Scene};
use diff::Change;
use finding::{FindingKind, PlanFinding};
use impact::Impact;

const FACTS_TIMEOUT: Duration = Duration::from_secs(10);

/// The result of the command. The playbooks read its JSON form, so fields are only added.
#[derive(Debug, Serialize)]
struct Plan {
    refused: bool,
    /// Whether anything changes that clients could notice, other than added deny rules.
    needs_trial: bool,
    changes: Vec<Change>,
    findings: Vec<PlanFinding>,
}

/// Compares the files below `root` with the configuration of `request`.
pub(super) fn run(
    request: &LoadRequest,
    root: &Path,
    pid: Option<i32>,
    precedes_trial: bool,
    is_json: bool,
) -> ExitStatus {
    let ask = |query: &FactsQuery| local_server::facts(server_pid(request, pid)?, query, FACTS_TIMEOUT);
    let plan = match examine(request, root, precedes_trial, ask) {
        Ok(plan) => plan,
        Err(error) => {
            eprintln!("error: {error}");
            return ExitStatus::Usage;
        }
    };
    let out = &mut output::stdout();
    let written = if is_json {
        serde_json::to_writer_pretty(&mut *out, &plan).map_err(io::Error::from).and_then(|()| writeln!(out))
    } else {
        plan.print(out)
    };
    output::report_write_error("check", written.and_then(|()| out.flush()));
    ExitStatus::failure_if(plan.refused)
}

/// Returns `given`, or else finds the server that was started with the configuration.
fn server_pid(request: &LoadRequest, given: Option<i32>) -> Result<i32, FactsError> {
    let found = || match &request.invocation {
        Invocation::File(file) => ServerProcess::find(file).map(|process| process.pid()),
        Invocation::Arguments(_) => None,
    };
    given.or_else(found).ok_or(FactsError::NotRunning)
}

fn examine(
    request: &LoadRequest,
    root: &Path,
    precedes_trial: bool,
    ask: impl FnOnce(&FactsQuery) -> Result<ClientFacts, FactsError>,
) -> Result<Plan, DraftError> {
    let draft = Draft::open(root)?;
    let drafted = load(request, &draft);
    let (mut new, _) = draft.accept(request, &drafted)?;
    let installed = load(request, &OnDisk);
    let mut changes = diff::between(&installed, &drafted, &draft);
    let mut findings = Vec::new();
    let mut needs_trial = false;
    if let Some(old) = &installed.settings {
        let for_trial = files::shown_by_trial(old, &new, &draft);
        needs_trial =
            !for_trial.is_empty() || changes.iter().any(|change| concerns_clients(change, old, &new));
        let is_tried = precedes_trial && needs_trial;
        findings.extend(uncompared(&changes, old, is_tried));
        findings.extend(for_trial.into_iter().filter(|_| !is_tried));
        findings.extend(files::unchecked(old, &draft));
        draft.redirect(&mut new);
        findings.extend(files::judge_suites(old, &new, &changes)?);
        findings.extend(credentials::judge_key_store(old, &new));
        findings.extend(denials::judge_members(old, &new));
        findings.extend(compare(old, &new, &changes, ask));
        findings.retain(|finding| !(is_tried && finding.is_shown_by_trial));
    } else {
        let keys =
            changes.iter().filter(|change| change.impact != Impact::None).map(|change| change.key.clone());
        let text = "the effect on clients, because the installed configuration has errors";
        findings.push(PlanFinding::new(FindingKind::NotChecked, keys.collect(), text));
    }
    findings.sort_by_key(|finding| finding.kind);
    let unchecked = findings.iter().filter(|finding| finding.kind == FindingKind::NotChecked);
    let unchecked: BTreeSet<&String> = unchecked.flat_map(|finding| &finding.keys).collect();
    for change in changes.iter_mut().filter(|change| unchecked.contains(&change.key)) {
        change.summary.push_str(" (not checked)");
    }
    let refused = findings.iter().any(|finding| finding.kind == FindingKind::Refusal);
    Ok(Plan { refused, needs_trial, changes, findings })
}

/// A deny rule that is added or extended is an emergency measure, which must neither wait for a trial nor be undone.
fn concerns_clients(change: &Change, old: &Settings, new: &Settings) -> bool {
    let Some(name) = change.key.strip_prefix("access.deny.") else {
        return !change.key.starts_with("server.");
    };
    let before = old.access.denied.get(name).map_or(&[][..], Vec::as_slice);
    !new.access.denied.get(name).is_some_and(|after| before.iter().all(|selector| after.contains(selector)))
}

/// Reports the changes that can turn a client away, but that no fact can decide.
fn uncompared(changes: &[Change], old: &Settings, is_tried: bool) -> Option<PlanFinding> {
    let is_uncompared = |change: &&Change| match change.impact {
        _ if is_tried && trial::causes::is_shown_by_trial(&change.key) => false,
        Impact::None | Impact::Compared(_) => false,
        Impact::Unchecked => true,
        Impact::UncheckedIfReplaced => change.before.is_some(),
        Impact::UncheckedWithTls => credentials::serves_tls(old),
    };
    let keys: Vec<String> = changes.iter().filter(is_uncompared).map(|change| change.key.clone()).collect();
    (!keys.is_empty()).then(|| PlanFinding::unchecked(keys, "whether all clients still work"))
}

/// Returns whether `comparison` judges the key. For some keys it finds only the certain harm, so they stay unchecked.
fn covers(comparison: Comparison, change: &Change) -> bool {
    let is_one_of = |ids: [&str; 2]| ids.contains(&change.key.as_str());
    match comparison {
        Comparison::Handshakes => change.impact == Impact::UncheckedWithTls,
        Comparison::Digests => is_one_of([keys::DIGEST_AUTH_ENABLED.id(), keys::DIGEST_AUTH_DIGEST_ALG.id()]),
        Comparison::LocalSessions => {
            is_one_of([keys::LOCAL_SESSIONS_ENABLED.id(), keys::LOCAL_SESSIONS_UPGRADING_ENABLED.id()])
        }
        _ => change.impact == Impact::Compared(comparison),
    }
}

fn compare(
    old: &Settings,
    new: &Settings,
    changes: &[Change],
    ask: impl FnOnce(&FactsQuery) -> Result<ClientFacts, FactsError>,
) -> Vec<PlanFinding> {
    let keys_of = |comparison: Comparison| {
        let own = changes.iter().filter(move |change| covers(comparison, change));
        own.map(|change| change.key.clone())
    };
    let mut findings = Vec::from_iter(comparison::lost_words(old, new));
    let needed: Vec<Comparison> =
        Comparison::ALL.into_iter().filter(|comparison| comparison.is_needed(old, new)).collect();
    if needed.is_empty() {
        return findings;
    }
    let all_keys = || Vec::from_iter(needed.iter().copied().flat_map(keys_of).collect::<BTreeSet<_>>());
    let facts = ask(&comparison::query(&needed, old, new));
    let scene = facts.map_err(Into::into).and_then(|facts| Scene::new(old, new, facts));
    match scene {
        Ok(scene) => {
            for comparison in needed.iter().copied() {
                findings.extend(comparison.judge(&scene, &keys_of(comparison).collect::<Vec<_>>()));
            }
            if scene.is_truncated {
                let subject = "some of the sessions, because the server has too many to list";
                findings.push(PlanFinding::unchecked(all_keys(), subject));
            }
        }
        Err(why) => {
            findings.push(PlanFinding::unchecked(all_keys(), format!("the effect on clients: {why}")))
        }
    }
    findings
}

impl Plan {
    fn print(&self, out: &mut dyn Write) -> io::Result<()> {
        let width = self.changes.iter().map(|change| change.key.chars().count()).max().unwrap_or(0);
        for change in &self.changes {
            writeln!(out, "    {:<width$}    {}", escape(&change.key), escape(&change.summary))?;
        }
        for finding in &self.findings {
            writeln!(out, "{}: {}", finding.kind, escape(&finding.text))?;
        }
        writeln!(out, "{}", self.verdict())
    }

    fn verdict(&self) -> &'static str {
        let has = |kind| self.findings.iter().any(|finding| finding.kind == kind);
        if self.refused {
            "the new files would turn away clients of this server; correct them, or move those clients first"
        } else if has(FindingKind::NotChecked) {
            "nothing is refused, but not everything was checked"
        } else if has(FindingKind::Warning) || has(FindingKind::Hit) {
            "nothing is refused, but the new files affect the clients that are listed above"
        } else if self.changes.is_empty() {
            "no setting changes"
        } else {
            "the new files turn away no client of this server"
        }
    }
}
