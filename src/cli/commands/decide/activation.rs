//! Decides what a running server needs after `install.sh` has changed one of its files.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Args;
use serde::Serialize;

use super::answer::{DecideError, read_file};
use crate::config::keys;
use crate::config::properties::parse_properties;

#[derive(Debug, Clone, Args)]
pub(super) struct ActivationArgs {
    /// The installed version of the file, which need not exist
    old: PathBuf,
    /// The new version, under its name in the setup directory
    new: PathBuf,
    /// The file's kind in install.sh
    #[arg(long)]
    kind: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
enum Need {
    Nothing,
    Reload,
    Restart,
}

#[derive(Debug, Serialize)]
pub(super) struct Activation {
    need: Need,
}

pub(super) fn find(args: &ActivationArgs) -> Result<Activation, DecideError> {
    let name = args.new.file_name().unwrap_or_default().to_string_lossy();
    // The server loads keys and certificates by itself.
    let is_credential =
        args.kind == "site-credentials" || name.ends_with(".pem") || name.ends_with(".keytab");
    let need = match name.as_ref() {
        "session.secret" => Need::Reload,
        "backup.conf" => Need::Nothing,
        _ if is_credential => Need::Nothing,
        _ => match read_file(&args.old)?.zip(read_file(&args.new)?) {
            Some((old, new)) if name == "zoo.cfg" => of_settings(&old, &new),
            Some((old, new)) if statements(&old).eq(statements(&new)) => Need::Nothing,
            _ => Need::Restart,
        },
    };
    Ok(Activation { need })
}

fn of_settings(old: &[u8], new: &[u8]) -> Need {
    // The last line for a key counts.
    let values = |bytes| -> Option<BTreeMap<String, String>> {
        Some(parse_properties(bytes).ok()?.into_iter().map(|entry| (entry.key, entry.value)).collect())
    };
    let Some((old, new)) = values(old).zip(values(new)) else { return Need::Restart };
    let changed = old.keys().chain(new.keys()).filter(|key| old.get(*key) != new.get(*key));
    let need = |key: &String| match keys::by_name(key) {
        Some(key) if key.is_reloadable => Need::Reload,
        _ => Need::Restart,
    };
    changed.map(need).max().unwrap_or(Need::Nothing)
}

/// Returns the lines of a JAAS file, a shell file or a drop-in that are neither empty nor comments.
fn statements(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    let is_statement = |line: &&[u8]| !matches!(line.trim_ascii_start(), [] | [b'#', ..] | [b'/', b'/', ..]);
    bytes.split(|byte| *byte == b'\n').filter(is_statement)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restart_is_needed_only_if_a_startup_setting_gets_another_value() {
        let old = b"tickTime=1\ntickTime=2\nmaxCnxns=5\n";
        for (new, need) in [
            ("# A comment. \\\nmaxCnxns 5\r\ntickTime = 2", Need::Nothing),
            ("tickTime=2\nmaxCnxns=6", Need::Reload),
            ("tickTime=2\nmaxCnxns=5\naccess.deny.a=sasl:a,\\\n  sasl:b", Need::Reload),
            ("tickTime=2\ntickTime=1\nmaxCnxns=6", Need::Restart),
            ("maxCnxns=5", Need::Restart),
            ("tickTime=2\nmaxCnxns=5\nunknown=1", Need::Restart),
            ("tickTime=\\u", Need::Restart),
        ] {
            assert_eq!(of_settings(old, new.as_bytes()), need, "{new}");
        }
    }
}
