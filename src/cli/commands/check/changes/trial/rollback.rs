//! Takes out of a rollback whatever must not return: outdated keys, lifted denials and earlier steps of a rotation.
//!
//! `install.sh --save` has copied the replaced files to a directory, from which `install.sh --undo` installs them. A
//! file that is removed from that directory stays as it is, and a line that is added to its zoo.cfg stays in effect.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use super::baseline::write;
use super::causes::SettingsChange;
use super::error::TrialError;
use super::stores::{FileDigest, Stores, digest_of};
use crate::config::effective;
use crate::config::properties::escape;
use crate::config::report::KeyVerdict;
use crate::config::selector::Selector;
use crate::config::settings::TlsSide;
use crate::kerberos::keytab;
use crate::tls::renewal::preview::PortPreview;

const OUTDATED: &str = "the previous certificate has expired or is revoked";

/// Returns a line for each file and setting that is kept.
pub(super) fn prepare(
    change: &SettingsChange,
    saved: &Path,
    is_rotating: bool,
) -> Result<Vec<String>, TrialError> {
    let old = &change.old_credentials;
    let sides =
        [("ssl.", &old.client, &change.new.tls.client), ("ssl.quorum.", &old.quorum, &change.new.tls.quorum)];
    let outdated: Vec<(&str, &Stores)> = sides
        .into_iter()
        .filter(|(_, stores, side)| is_outdated(stores, side))
        .map(|(prefix, stores, _)| (prefix, stores))
        .collect();
    let mut names: Vec<String> = Vec::new();
    for entry in saved.read_dir().map_err(TrialError::at(saved))? {
        names.extend(entry.map_err(TrialError::at(saved))?.file_name().into_string());
    }
    names.sort();
    let mut kept = Vec::new();
    for name in &names {
        // The CA alone changes only in the first and the last step of its rotation.
        let is_step = is_rotating || !names.iter().any(|name| name == "server.pem");
        let Some(why) = reason_to_keep(change, &outdated, &saved.join(name), is_step) else { continue };
        kept.push(format!("{}, because {why}", name.strip_prefix("site-").unwrap_or(name)));
        for path in ["", ".record", ".origin"].map(|suffix| saved.join(format!("{name}{suffix}"))) {
            if path.exists() {
                fs::remove_file(&path).map_err(TrialError::at(&path))?;
            }
        }
    }
    kept.extend(keep_lines(change, &outdated, &saved.join("zoo.cfg"))?);
    Ok(kept)
}

fn is_outdated(previous: &Stores, side: &TlsSide) -> bool {
    PortPreview::load(side).is_ok_and(|port| port.finds_outdated(&previous.chain))
}

fn reason_to_keep(
    change: &SettingsChange,
    outdated: &[(&str, &Stores)],
    file: &Path,
    is_step: bool,
) -> Option<&'static str> {
    let digest: FileDigest = digest_of(file)?;
    let old = &change.old_credentials;
    // The previous principal needs its keytab.
    let changes_principal = change.keys.iter().any(|key| key.ends_with(".principal"));
    match file.file_name()?.to_str()? {
        "session.secret" => Some("sessions may depend on the new secret"),
        "ca.pem" | "server.pem" if is_step => Some("it belongs to a rotation of the CA"),
        _ if old.client.lists.contains(&digest) || old.quorum.lists.contains(&digest) => {
            Some("it may revoke certificates")
        }
        _ if outdated
            .iter()
            .any(|(_, stores)| [stores.key_store, stores.trust_store].contains(&Some(digest))) =>
        {
            Some(OUTDATED)
        }
        _ if !changes_principal && keytab::read(file).is_ok() => Some("the previous keytab may be outdated"),
        _ => None,
    }
}

fn keep_lines(
    change: &SettingsChange,
    outdated: &[(&str, &Stores)],
    config: &Path,
) -> Result<Vec<String>, TrialError> {
    if !config.exists() {
        return Ok(Vec::new());
    }
    let selectors = change.new.access.denied.values().flatten();
    let denied_groups: BTreeSet<String> = selectors
        .filter_map(|selector| match selector {
            Selector::Group(name) => Some(format!("access.group.{name}")),
            _ => None,
        })
        .collect();
    let reason = |key: &str| {
        let is_store = |(prefix, _): &(&str, &Stores)| {
            ["keyStore.", "trustStore.", "server.trustStore."]
                .iter()
                .any(|store| key.starts_with(&format!("{prefix}{store}")))
        };
        match key {
            _ if key.starts_with("access.deny.") || denied_groups.contains(key) => Some("it denies clients"),
            _ if key.starts_with("ssl.crl") || key.starts_with("ssl.quorum.crl") => {
                Some("it may revoke certificates")
            }
            "sessionSecret.file" => Some("sessions may depend on the new secret"),
            _ => outdated.iter().any(is_store).then_some(OUTDATED),
        }
    };
    let mut text = fs::read(config).map_err(TrialError::at(config))?;
    let mut kept = Vec::new();
    for setting in
        change.lines.iter().filter(|setting| !matches!(setting.verdict, KeyVerdict::Overridden { .. }))
    {
        let Some((_, key)) = effective::identify(setting).filter(|(_, key)| change.keys.contains(key)) else {
            continue;
        };
        let Some(why) = reason(&key) else { continue };
        // The last line for a key counts.
        let line = format!("\n{}={}\n", escape(&key, " :="), escape(setting.written().reveal(), ""));
        if !text.windows(line.len()).any(|window| window == line.as_bytes()) {
            text.extend_from_slice(line.as_bytes());
        }
        kept.push(format!("{key}, because {why}"));
    }
    write(config, &text)?;
    Ok(kept)
}
