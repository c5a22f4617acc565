//! Reads and changes the `server.N` lines of a configuration.
//!
//! The lines are compared as text with those of a setup directory, so they are neither validated nor completed with defaults.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::Args;
use serde::Serialize;

use super::answer::{DecideError, read_file};
use crate::config::properties::{PropertyEntry, parse_properties};
use crate::config::{LoadRequest, load};
use crate::host::configuration::OnDisk;

const ANY_ADDRESS: &str = "0.0.0.0:";

#[derive(Debug, Clone, Args)]
pub(super) struct MembersArgs {
    config: PathBuf,
    /// This member's name, which replaces 0.0.0.0
    #[arg(long)]
    host: String,
}

#[derive(Debug, Serialize)]
pub(super) struct ListedMembers {
    /// The file with the lines: `zoo.cfg`, or its `dynamicConfigFile`.
    file: String,
    /// The lines in the form that `oxkeeper setup` writes. A missing file has none.
    server: Vec<String>,
    has_groups: bool,
}

pub(super) fn read(args: &MembersArgs) -> Result<ListedMembers, DecideError> {
    let loaded = load(&LoadRequest::file(&args.config), &OnDisk);
    let settings = loaded.settings.as_ref().or(loaded.rejected_settings.as_deref());
    let file =
        settings.and_then(|settings| settings.quorum.dynamic_config_file.as_ref()).unwrap_or(&args.config);
    let entries = entries_of(file, &read_file(file)?.unwrap_or_default())?;
    Ok(ListedMembers {
        file: file.display().to_string(),
        server: server_lines(&entries, &args.host),
        has_groups: entries.iter().any(|entry| entry.key.starts_with("group.")),
    })
}

fn entries_of(file: &Path, bytes: &[u8]) -> Result<Vec<PropertyEntry>, DecideError> {
    parse_properties(bytes).map_err(|error| DecideError::Properties(file.to_owned(), error))
}

fn id_of(key: &str) -> Option<u64> {
    key.strip_prefix("server.")?.parse().ok()
}

/// The last line for an ID counts.
fn server_lines(entries: &[PropertyEntry], host: &str) -> Vec<String> {
    let values: BTreeMap<u64, &str> =
        entries.iter().filter_map(|entry| Some((id_of(&entry.key)?, entry.value.as_str()))).collect();
    let line = |(id, value): (u64, &str)| {
        let value =
            value.split_whitespace().collect::<String>().to_lowercase().replacen(":participant", "", 1);
        match value.strip_prefix(ANY_ADDRESS) {
            Some(ports) => format!("server.{id}={host}:{ports}"),
            None => format!("server.{id}={value}"),
        }
    };
    values.into_iter().map(line).collect()
}

/// Returns the contents of `config` with the members of `servers`. Only the lines of members that join, leave or get
/// another role change.
pub(super) fn rewrite(config: &Path, servers: &[String]) -> Result<Vec<u8>, DecideError> {
    let mut wanted = BTreeMap::new();
    for line in servers {
        let parts = line.split_once('=').and_then(|(key, value)| Some((id_of(key)?, value)));
        let (id, value) = parts.ok_or_else(|| DecideError::ServerLine(line.clone()))?;
        wanted.insert(id, value);
    }
    let bytes = std::fs::read(config).map_err(|error| DecideError::Unreadable(config.to_owned(), error))?;
    Ok(replace_lines(&bytes, &entries_of(config, &bytes)?, &wanted))
}

fn replace_lines(bytes: &[u8], entries: &[PropertyEntry], wanted: &BTreeMap<u64, &str>) -> Vec<u8> {
    let is_observer = |value: &str| value.to_lowercase().contains(":observer");
    let mut lines = natural_lines(bytes);
    let mut joining = wanted.clone();
    for entry in entries {
        let Some(id) = id_of(&entry.key) else { continue };
        joining.remove(&id);
        let replacement = match wanted.get(&id) {
            Some(value) if is_observer(value) == is_observer(&entry.value) => continue,
            Some(value) => match value.split_once(':').filter(|_| entry.value.starts_with(ANY_ADDRESS)) {
                Some((_, ports)) => format!("server.{id}={ANY_ADDRESS}{ports}\n"),
                None => format!("server.{id}={value}\n"),
            },
            None => String::new(),
        };
        lines[entry.line - 1..entry.last_line].fill(Vec::new());
        lines[entry.line - 1] = replacement.into_bytes();
    }
    let mut contents = lines.concat();
    for (id, value) in joining {
        if contents.last().is_some_and(|last| *last != b'\n') {
            contents.push(b'\n');
        }
        contents.extend(format!("server.{id}={value}\n").bytes());
    }
    contents
}

/// Splits after each LF, CR or CRLF, which is how the entries are numbered.
fn natural_lines(bytes: &[u8]) -> Vec<Vec<u8>> {
    let continues = |byte: &u8, next: &u8| *byte != b'\n' && (*byte != b'\r' || *next == b'\n');
    bytes.chunk_by(continues).map(<[u8]>::to_vec).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_get_the_form_that_setup_writes() {
        let text = b"server.2=zk9:1:2\rserver.02 : ZK2:1:\\\n  2:participant ; 2181\nserver.1 0.0.0.0:1:2\nserver.realm=R\n#server.3=a";
        assert_eq!(
            server_lines(&parse_properties(text).unwrap(), "zk1"),
            ["server.1=zk1:1:2", "server.2=zk2:1:2;2181"]
        );
    }

    #[test]
    fn only_the_lines_of_changed_members_are_rewritten() {
        let text = b"# \xb0\xa1\r\nserver.1 = ZK1:1:2\rserver.2=zk2:\\\r\n 1:2\nserver.3=0.0.0.0:1:2:OBSERVER\n\na=b";
        let wanted = BTreeMap::from([(1, "zk1:1:2"), (3, "zk3:1:2"), (4, "zk4:1:2:observer")]);
        assert_eq!(
            replace_lines(text, &parse_properties(text).unwrap(), &wanted),
            b"# \xb0\xa1\r\nserver.1 = ZK1:1:2\rserver.3=0.0.0.0:1:2\n\na=b\nserver.4=zk4:1:2:observer\n"
        );
    }
}
