//! Refuses an edit that gives an `ssl.*` key a second value.
//!
//! Lines that are appended to `site.cfg` would otherwise replace a site's own certificates or turn off its client
//! authentication. No check on the members can notice that, because only the clients are affected.

use std::collections::BTreeMap;

use super::directory::{Directory, File};
use super::error::SetupError;
use super::plan::{Member, SetupPlan};
use super::report::Warnings;
use super::site_settings::{self, SiteFile, last_entry};
use crate::config::properties::{PropertyEntry, parse_properties};

pub(super) fn check(
    directory: &Directory,
    plan: &SetupPlan,
    members: &[Member],
    files: &[File],
    warnings: &mut Warnings,
) -> Result<(), SetupError> {
    let sites =
        members.iter().map(|member| site_settings::read(directory, member)).collect::<Result<Vec<_>, _>>()?;
    for (member, site) in members.iter().zip(&sites) {
        let path = member.folder().join("zoo.cfg");
        let Some(config) = files.iter().find(|file| file.path == path) else { continue };
        let wanted = tls_settings(&config.content);
        let previous = directory.read(path)?.map_or_else(|| wanted.clone(), |text| tls_settings(&text));
        let mut conflicts = repeated_keys(directory, site, &sites);
        if let Some(adopted) = &plan.adopted {
            for (file, entry) in tls_entries(site).filter(|(_, entry)| !previous.contains_key(&entry.key)) {
                let flag =
                    adopted.flag(directory, member, &entry.key)?.filter(|(_, value)| *value != entry.value);
                conflicts.extend(flag.map(|(path, _)| SetupError::SecondValue {
                    key: entry.key.clone(),
                    first: path.display().to_string(),
                    second: location(directory, file, entry),
                }));
            }
        }
        for conflict in conflicts {
            if previous != wanted {
                return Err(conflict);
            }
            // Releases up to 0.4.0 accepted such lines, so the members may be running with them.
            warnings.push(conflict.to_string());
        }
    }
    Ok(())
}

fn repeated_keys(directory: &Directory, site: &[SiteFile], all: &[Vec<SiteFile>]) -> Vec<SetupError> {
    let mut conflicts = Vec::new();
    for (file, entry) in tls_entries(site) {
        let Some((last_file, last)) = last_entry(site, &entry.key) else { continue };
        // A member may differ from the common settings, as long as those apply to another member.
        let is_used = |site: &Vec<SiteFile>| {
            last_entry(site, &entry.key).is_some_and(|(_, own)| own.value == entry.value)
        };
        if last.value != entry.value && (file.path == last_file.path || !all.iter().any(is_used)) {
            conflicts.push(SetupError::SecondValue {
                key: entry.key.clone(),
                first: location(directory, file, entry),
                second: location(directory, last_file, last),
            });
        }
    }
    conflicts
}

fn is_about_tls(entry: &PropertyEntry) -> bool {
    entry.key.starts_with("ssl.")
}

fn tls_settings(config: &[u8]) -> BTreeMap<String, String> {
    let entries = parse_properties(config).unwrap_or_default();
    entries.into_iter().filter(is_about_tls).map(|entry| (entry.key, entry.value)).collect()
}

fn tls_entries(site: &[SiteFile]) -> impl Iterator<Item = (&SiteFile, &PropertyEntry)> {
    site.iter().flat_map(|file| {
        file.entries.iter().filter(|entry| is_about_tls(entry)).map(move |entry| (file, entry))
    })
}

fn location(directory: &Directory, file: &SiteFile, entry: &PropertyEntry) -> String {
    format!("{}:{}", directory.path(&file.path).display(), entry.line)
}
