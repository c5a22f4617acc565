//! A site's own additions to `zoo.cfg`: `site.cfg` for all members, and `hosts/HOST/site.cfg` for one.

use std::path::PathBuf;

use super::directory::{Directory, File, SITE_SETTINGS};
use super::error::SetupError;
use super::plan::Member;
use crate::config::properties::{PropertyEntry, decode_text, parse_properties};

const TEMPLATE: &str = include_str!("templates/site.cfg");

pub(super) fn create(directory: &mut Directory) -> Result<(), SetupError> {
    if directory.read(SITE_SETTINGS)?.is_none() {
        directory.put(File::private(SITE_SETTINGS, TEMPLATE));
    }
    Ok(())
}

/// One file with the site's settings.
pub(super) struct SiteFile {
    pub path: PathBuf,
    pub entries: Vec<PropertyEntry>,
    text: String,
}

/// Returns the files that have settings for `member`. A later file overrides an earlier one.
pub(super) fn read(directory: &Directory, member: &Member) -> Result<Vec<SiteFile>, SetupError> {
    let mut files = Vec::new();
    for path in [PathBuf::from(SITE_SETTINGS), member.folder().join(SITE_SETTINGS)] {
        let Some(bytes) = directory.read(&path)? else { continue };
        let invalid = |why: String| SetupError::Settings { path: directory.path(&path), why };
        let text = decode_text(&bytes).map_err(|bad| invalid(bad.explain().0))?;
        let text = text.replace("\r\n", "\n").replace('\r', "\n");
        let entries = parse_properties(text.as_bytes()).map_err(|bad| invalid(bad.explain().0))?;
        if !entries.is_empty() {
            files.push(SiteFile { path, entries, text });
        }
    }
    Ok(files)
}

/// Returns the entry that takes effect for `key`.
pub(super) fn last_entry<'a>(site: &'a [SiteFile], key: &str) -> Option<(&'a SiteFile, &'a PropertyEntry)> {
    site.iter().rev().find_map(|file| Some((file, file.entries.iter().rfind(|entry| entry.key == key)?)))
}

/// Appends the site's settings to `config`, and removes the entries that they replace.
pub(super) fn apply(
    directory: &Directory,
    member: &Member,
    mut config: String,
) -> Result<String, SetupError> {
    for SiteFile { path, entries: own, text } in read(directory, member)? {
        if let Some(PropertyEntry { line, key, .. }) = own.iter().find(|entry| is_reserved(&entry.key)) {
            let why = format!("line {line} sets {key}, which setup and install.sh manage");
            return Err(SetupError::Settings { path: directory.path(&path), why });
        }
        let mut replaced = parse_properties(config.as_bytes())
            .map_err(|bad| SetupError::Settings { path: directory.path(&path), why: bad.explain().0 })?;
        replaced.retain(|entry| own.iter().any(|other| other.key == entry.key));
        config = select_lines(&config, |number| !covers(&replaced, number));
        config += &format!("\n# From {}.\n", path.display());
        config += &select_lines(&text, |number| covers(&own, number));
    }
    Ok(config)
}

fn is_reserved(key: &str) -> bool {
    ["dataDir", "dynamicConfigFile", "reconfigEnabled", "standaloneEnabled"].contains(&key)
        || key.strip_prefix("server.").is_some_and(|id| id.parse::<u64>().is_ok())
}

fn covers(entries: &[PropertyEntry], line: usize) -> bool {
    entries.iter().any(|entry| (entry.line..=entry.last_line).contains(&line))
}

fn select_lines(text: &str, keep: impl Fn(usize) -> bool) -> String {
    (1..).zip(text.lines()).filter(|(number, _)| keep(*number)).flat_map(|(_, line)| [line, "\n"]).collect()
}
