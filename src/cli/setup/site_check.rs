//! Checks the site's settings with the server's own configuration loader, before they reach a member.
//!
//! The members' other files are not available here. `install.sh` runs `oxkeeper check` for the rest.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::directory::{Directory, File};
use super::error::SetupError;
use super::plan::Member;
use super::report::Warnings;
use super::site_settings::{self, SiteFile};
use crate::cli::check::ensemble::rolling::stage::StageConflict;
use crate::config::finding::Finding;
use crate::config::properties::parse_properties;
use crate::config::{ConfigFileReader, LoadRequest, Severity, keys, load};

const CONFIG: &str = "zoo.cfg";

/// Presents a generated `zoo.cfg` and the member's `myid` to the loader, and no other files.
struct GeneratedConfig<'a> {
    content: &'a [u8],
    id: u64,
}

impl ConfigFileReader for GeneratedConfig<'_> {
    fn read(&self, path: &Path, _limit: usize) -> Result<Option<Vec<u8>>, String> {
        if path == Path::new(CONFIG) {
            return Ok(Some(self.content.to_vec()));
        }
        Ok(path.ends_with("myid").then(|| self.id.to_string().into_bytes()))
    }
}

/// Refuses settings with which a member would not start, and passes on the loader's warnings.
pub(super) fn check(
    directory: &Directory,
    members: &[Member],
    files: &[File],
    warnings: &mut Warnings,
) -> Result<(), SetupError> {
    // The settings for all members would otherwise be reported once for each member.
    let mut reported = BTreeSet::new();
    for member in members {
        let site = site_settings::read(directory, member)?;
        let path = member.folder().join(CONFIG);
        let Some(config) = files.iter().find(|file| file.path == path) else { continue };
        for finding in findings(&GeneratedConfig { content: &config.content, id: member.id }, &site) {
            let source = directory.path(&finding.source).display().to_string();
            let finding = Finding { source, ..finding };
            match finding.severity {
                _ if !reported.insert(finding.to_string()) => {}
                Severity::Error => warnings.refuse(SetupError::InvalidSetting(finding.to_string()))?,
                Severity::Warning => warnings.push(finding.to_string()),
                Severity::Note => {}
            }
        }
    }
    check_stages(members, files, warnings)
}

/// Refuses settings with which two members could not connect to each other. No member can see that in its own files.
fn check_stages(members: &[Member], files: &[File], warnings: &mut Warnings) -> Result<(), SetupError> {
    let mut earlier = Vec::new();
    for member in members {
        let path = member.folder().join(CONFIG);
        let Some(config) = files.iter().find(|file| file.path == path) else { continue };
        let loaded =
            load(&LoadRequest::file(CONFIG), &GeneratedConfig { content: &config.content, id: member.id });
        // The JAAS file is not available here, which the loader counts as an error.
        let Some(settings) = loaded.settings.or(loaded.rejected_settings.map(|settings| *settings)) else {
            continue;
        };
        for (host, other) in &earlier {
            if let Some(conflict) = StageConflict::between(other, &settings) {
                return warnings.refuse(SetupError::InvalidSetting(format!(
                    "{host} and {} would be more than one stage apart: {conflict}; compare their files site.cfg",
                    member.host
                )));
            }
        }
        earlier.push((&member.host, settings));
    }
    Ok(())
}

/// Returns the findings about lines that come from `site`, with their locations there.
fn findings(config: &GeneratedConfig, site: &[SiteFile]) -> Vec<Finding> {
    let mut request = LoadRequest::file(PathBuf::from(CONFIG));
    // The unit may pass keys as credentials, which only systemd can provide.
    request.environment.insert("CREDENTIALS_DIRECTORY".to_owned(), "/run/credentials".to_owned());
    let entries = parse_properties(config.content).unwrap_or_default();
    let locate = |finding: Finding| {
        let key = &entries.iter().find(|entry| Some(entry.line) == finding.line)?.key;
        let (file, entry) = site.iter().rev().find_map(|file| {
            file.entries.iter().rfind(|entry| entry.key == *key).map(|entry| (file, entry))
        })?;
        Some(Finding { source: file.path.display().to_string(), line: Some(entry.line), ..finding })
    };
    let all = load(&request, config).findings.0.into_iter();
    all.filter(|finding| finding.source == CONFIG && finding.key.as_deref() != Some(keys::JAAS_CONFIG.id()))
        .filter_map(locate)
        .collect()
}
