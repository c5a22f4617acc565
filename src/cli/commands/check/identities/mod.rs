//! `oxkeeper check --ids-after DIR`, which tests whether clients keep their `sasl` ids with new files.
//!
//! Neither a member nor the KDC is contacted. The local data is loaded only if the mapping changes.

pub(super) mod mapping;

use std::path::Path;

use super::draft::{self, Draft, DraftError};
use super::ensemble::EnsembleFinding;
use super::readiness::stored_sasl_ids;
use crate::common::exit::ExitStatus;
use crate::config::finding::clip;
use crate::config::{LoadRequest, Settings, load};
use crate::host::configuration::OnDisk;
use crate::kerberos::krb5_conf::Krb5Conf;
use mapping::{IdMapping, IdOutcome, IdUsage, MappingChange};

const REFUSAL: &str = "clients would lose these ids with the new files; correct the mapping, unless their new ids have the \
     same rights already (oxkeeper doctor map shows the id of a principal)";

/// The number of findings of each kind that are printed. One mistake usually affects every id.
const MAX_LISTED: usize = 5;

/// An id, and the ACL or the key that names it.
struct IdReference {
    usage: IdUsage,
    id: String,
    source: String,
}

/// Compares the files below `root` with the configuration of `request`.
pub(super) fn run(request: &LoadRequest, root: &Path) -> ExitStatus {
    draft::print_verdict(examine(request, root), REFUSAL)
}

fn examine(request: &LoadRequest, root: &Path) -> Result<Vec<EnsembleFinding>, DraftError> {
    let draft = Draft::open(root)?;
    let (mut new, mut findings) = draft.load(request)?;
    draft.redirect(&mut new);
    if draft.changes_flags_of_unit() {
        findings.push(unchecked("a drop-in changes the server's flags or environment"));
    }
    let new_mapping =
        mapping_of(&new).ok_or_else(|| DraftError::Config("security.auth_to_local is invalid".to_owned()))?;
    let installed = load(request, &OnDisk).settings;
    let Some((installed, old_mapping)) = installed.as_ref().and_then(|old| Some((old, mapping_of(old)?)))
    else {
        return Ok(vec![unchecked("the installed configuration has errors")]);
    };
    let has_sasl = installed.accepts_kerberos() || !installed.password_users().is_empty();
    if has_sasl && old_mapping.inputs() != new_mapping.inputs() {
        let mut references = Vec::new();
        if !new.auth.skip_acl {
            let stored = stored_sasl_ids(installed);
            findings.extend(stored.gap.map(|gap| unchecked(&gap.to_string())));
            references.extend(stored.ids.into_iter().map(|(id, znode)| IdReference {
                usage: IdUsage::Acl,
                id,
                source: format!("the ACL of {}", clip(&znode)),
            }));
        }
        references.extend(configured_ids(&new));
        findings.extend(judge(&MappingChange::new(old_mapping, new_mapping), &references));
    }
    if findings.is_empty() {
        findings.push(EnsembleFinding::agrees("no id in an ACL, a policy or superUser is lost".to_owned()));
    }
    Ok(findings)
}

fn unchecked(why: &str) -> EnsembleFinding {
    EnsembleFinding::unchecked(format!("whether clients keep their ids: {why}"))
}

pub(super) fn mapping_of(settings: &Settings) -> Option<IdMapping<'_>> {
    let conf =
        settings.auth.krb5_conf.clone().map_or_else(Krb5Conf::of_process, |file| Krb5Conf::read(&[file]));
    IdMapping::new(settings, &conf)
}

/// Returns the ids to which `settings` grant something.
fn configured_ids(settings: &Settings) -> Vec<IdReference> {
    let mut references = Vec::new();
    for id in &settings.auth.super_users {
        references.push(IdReference {
            usage: IdUsage::SuperUser,
            id: id.clone(),
            source: "superUser".to_owned(),
        });
    }
    for (key, items) in settings.access.keys().into_iter().filter(|(key, _)| !key.starts_with("access.deny."))
    {
        for id in items.iter().filter_map(|item| item.strip_prefix("sasl:")).filter(|id| *id != "*") {
            references.push(IdReference {
                usage: IdUsage::AccessRule,
                id: id.to_owned(),
                source: clip(&key),
            });
        }
    }
    references
}

fn judge(change: &MappingChange<'_>, references: &[IdReference]) -> Vec<EnsembleFinding> {
    let mut lost = Vec::new();
    let mut doubtful = Vec::new();
    for IdReference { usage, id, source } in references {
        let subject = format!("sasl:{} in {source}", clip(id));
        match change.outcome(*usage, id) {
            IdOutcome::Kept => {}
            IdOutcome::Lost(name) => {
                lost.push(format!("a client such as {} would no longer match {subject}", clip(&name)));
            }
            IdOutcome::Narrowed(name) => {
                doubtful
                    .push(format!("whether {} exists, which would no longer match {subject}", clip(&name)));
            }
            IdOutcome::Unknown => {
                doubtful.push(format!("{subject}, because no principal that gets this id was found"));
            }
        }
    }
    let lost = abridged(lost).map(EnsembleFinding::differs);
    abridged(doubtful).map(EnsembleFinding::unchecked).chain(lost).collect()
}

fn abridged(lines: Vec<String>) -> impl Iterator<Item = String> {
    let rest = (lines.len() > MAX_LISTED).then(|| format!("and {} more", lines.len() - MAX_LISTED));
    lines.into_iter().take(MAX_LISTED).chain(rest)
}
