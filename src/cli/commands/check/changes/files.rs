//! Judges the keys and certificates that clients depend on. This needs no facts from the server.

use std::collections::BTreeSet;
use std::path::Path;

use super::credentials::{keytab_in_use, serves_tls};
use super::diff::Change;
use super::finding::{FindingKind, PlanFinding};
use crate::commands::check::draft::{Draft, DraftError};
use crate::config::Settings;
use crate::config::keys::CLIENT_TLS;
use crate::tls::material::{self, Material};
use crate::types::text_file::TextFile;

/// Reports the files whose new contents can make a handshake or an authentication fail, although no setting changes.
pub(super) fn shown_by_trial(old: &Settings, new: &Settings, draft: &Draft) -> Vec<PlanFinding> {
    let mut subjects = BTreeSet::new();
    if serves_tls(old) && serves_tls(new) {
        let changed = material::files(&old.tls.client).into_iter().filter(|file| draft.changes(file));
        subjects.extend(
            changed.map(|file| format!("whether all TLS clients work with the new {}", file.display())),
        );
    }
    if let Some(keytab) = keytab_in_use(old).filter(|keytab| !keeps_contents(keytab, draft)) {
        subjects.insert(format!(
            "whether clients that are not connected hold tickets for keys that the new {} lacks",
            keytab.display()
        ));
    }
    if let Some(file) = old.auth.krb5_conf.as_ref().filter(|file| draft.changes(file)) {
        subjects.insert(format!("whether all Kerberos clients work with the new {}", file.display()));
    }
    subjects.into_iter().map(|subject| PlanFinding::left_to_trial(Vec::new(), subject)).collect()
}

/// Reports the other files whose new contents can turn a client away.
pub(super) fn unchecked(old: &Settings, draft: &Draft) -> Vec<PlanFinding> {
    let mut subjects = BTreeSet::new();
    if let Some(file) = old.auth.session_secret_file.as_ref().filter(|file| !keeps_secrets(file, draft)) {
        subjects.insert(format!("whether sessions depend on a secret that the new {} lacks", file.display()));
    }
    if draft.changes_flags_of_unit() {
        subjects.insert("the flags and the environment in a new drop-in".to_owned());
    }
    subjects.into_iter().map(|subject| PlanFinding::unchecked(Vec::new(), subject)).collect()
}

/// `ktadd` appends, which takes no key away.
fn keeps_contents(keytab: &Path, draft: &Draft) -> bool {
    let Some(new) = draft.replacement(keytab) else { return true };
    matches!((std::fs::read(keytab), std::fs::read(new)), (Ok(old), Ok(new)) if new.starts_with(&old))
}

fn keeps_secrets(file: &Path, draft: &Draft) -> bool {
    let Some(new) = draft.replacement(file) else { return true };
    let (Ok(old), Ok(new)) = (std::fs::read(file), std::fs::read(new)) else {
        return false;
    };
    let [Some(old), Some(new)] = [&old, &new].map(|bytes| TextFile::new(bytes).utf8()) else { return false };
    let mut secrets = old.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    secrets.all(|secret| new.lines().any(|line| line.trim() == secret))
}

/// Refuses TLS settings with which no handshake can succeed. `new` must name the files of the draft.
pub(super) fn judge_suites(
    old: &Settings,
    new: &Settings,
    changes: &[Change],
) -> Result<Option<PlanFinding>, DraftError> {
    let is_same = serves_tls(old) && old.tls.client == new.tls.client;
    if !serves_tls(new) || is_same {
        return Ok(None);
    }
    let causes = [CLIENT_TLS.protocol.id(), CLIENT_TLS.enabled_protocols.id(), CLIENT_TLS.ciphersuites.id()];
    let keys = changes
        .iter()
        .map(|change| change.key.clone())
        .filter(|key| causes.contains(&key.as_str()))
        .collect();
    let works = |settings: &Settings| {
        Material::load(&settings.tls.client, CLIENT_TLS.prefix).map(|material| material.has_usable_suite())
    };
    let worked = || serves_tls(old).then(|| works(old).ok()).flatten();
    match works(new) {
        Ok(true) => Ok(None),
        // TLS does not work now either, so no client depends on it.
        Ok(false) if worked() == Some(false) => Ok(None),
        Ok(false) => {
            let text = format!(
                "{} and {} leave no cipher suite that fits the server's key, so no TLS client could connect; \
                 enable TLSv1.3, or list TLS_ECDHE_RSA_* suites for an RSA key and TLS_ECDHE_ECDSA_* suites for an EC key",
                CLIENT_TLS.enabled_protocols, CLIENT_TLS.ciphersuites
            );
            Ok(Some(PlanFinding::new(FindingKind::Refusal, keys, text)))
        }
        Err(why) if worked().is_some() => Err(DraftError::Config(why.to_string())),
        // The caller may lack the rights to read the stores.
        Err(why) => Ok(Some(PlanFinding::unchecked(
            keys,
            format!("whether a cipher suite fits the server's key: {why}"),
        ))),
    }
}
