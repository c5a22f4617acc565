//! Judges the keys and certificates that clients depend on. This needs no facts from the server.

use std::collections::BTreeSet;
use std::path::Path;

use super::diff::Change;
use super::finding::{FindingKind, PlanFinding};
use crate::cli::check::draft::Draft;
use crate::config::Settings;
use crate::config::keys::CLIENT_TLS;
use crate::kerberos::keytab_of;
use crate::tls::material::{self, Material};

pub(super) fn serves_tls(settings: &Settings) -> bool {
    settings.client.secure_client_port.is_some() || settings.client.port_unification
}

/// Reports the files whose new contents can turn a client away, although no setting changes.
pub(super) fn unchecked(old: &Settings, new: &Settings, draft: &Draft) -> Vec<PlanFinding> {
    let mut subjects = BTreeSet::new();
    if serves_tls(old) && serves_tls(new) {
        let changed = material::files(&old.tls.client).into_iter().filter(|file| draft.changes(file));
        subjects.extend(
            changed.map(|file| format!("whether all TLS clients work with the new {}", file.display())),
        );
    }
    let of_section = || keytab_of(&old.jaas.as_ref()?.section(&old.auth.sasl_serverconfig)?.kerberos()?);
    let keytab = of_section().or_else(|| old.auth.kerberos_keytab.clone());
    if let Some(keytab) = keytab.filter(|keytab| !keeps_contents(keytab, draft)) {
        subjects
            .insert(format!("whether clients hold tickets for keys that the new {} lacks", keytab.display()));
    }
    if let Some(file) = old.auth.krb5_conf.as_ref().filter(|file| draft.changes(file)) {
        subjects.insert(format!("whether all Kerberos clients work with the new {}", file.display()));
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

/// Refuses TLS settings with which no handshake can succeed. `new` must name the files of the draft.
pub(super) fn judge_suites(
    old: &Settings,
    new: &Settings,
    draft: &Draft,
    changes: &[Change],
) -> Option<PlanFinding> {
    let causes = [
        CLIENT_TLS.protocol.id(),
        CLIENT_TLS.enabled_protocols.id(),
        CLIENT_TLS.ciphersuites.id(),
        CLIENT_TLS.key_store_location.id(),
    ];
    let keys = changes.iter().map(|change| change.key.clone()).filter(|key| causes.contains(&key.as_str()));
    let keys: Vec<String> = keys.collect();
    let has_new_key = old.tls.client.key_store.location.as_ref().is_some_and(|file| draft.changes(file));
    if !serves_tls(new) || (serves_tls(old) && keys.is_empty() && !has_new_key) {
        return None;
    }
    let works = |settings: &Settings| {
        Material::load(&settings.tls.client, CLIENT_TLS.prefix).map(|material| material.has_usable_suite())
    };
    match works(new) {
        Ok(true) => None,
        // TLS does not work now either, so no client depends on it.
        Ok(false) if serves_tls(old) && works(old).is_ok_and(|works| !works) => None,
        Ok(false) => {
            let text = format!(
                "{} and {} leave no cipher suite that fits the server's key, so no TLS client could connect; \
                 enable TLSv1.3, or list TLS_ECDHE_RSA_* suites for an RSA key and TLS_ECDHE_ECDSA_* suites for an EC key",
                CLIENT_TLS.enabled_protocols, CLIENT_TLS.ciphersuites
            );
            Some(PlanFinding::new(FindingKind::Refusal, keys, text))
        }
        Err(why) => {
            Some(PlanFinding::unchecked(keys, format!("whether a cipher suite fits the server's key: {why}")))
        }
    }
}
