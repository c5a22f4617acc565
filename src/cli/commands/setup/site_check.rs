//! Checks the site's settings with the server's own configuration loader, before they reach a member.
//!
//! The members' other files are not available here. `install.sh` runs `oxkeeper check` for the rest.

use std::path::Path;

use super::directory::{Directory, File};
use super::error::SetupError;
use super::plan::Member;
use super::report::Warnings;
use super::site_settings::{self, SiteFile};
use crate::config::finding::Finding;
use crate::config::properties::parse_properties;
use crate::config::{ConfigFileReader, LoadRequest, LoadedConfig, Severity, keys, load};
use crate::ensemble::stage::StageConflict;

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
    for member in members {
        let site = site_settings::read(directory, member)?;
        let path = member.folder().join(CONFIG);
        let Some(config) = files.iter().find(|file| file.path == path) else { continue };
        let loaded = load_draft(CONFIG, &GeneratedConfig { content: &config.content, id: member.id });
        for finding in findings(directory, &loaded, CONFIG, &config.content, &site) {
            match finding.severity {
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

/// Loads the configuration at `path` from `files`.
pub(super) fn load_draft(path: &str, files: &impl ConfigFileReader) -> LoadedConfig {
    let mut request = LoadRequest::file(path);
    // The unit may pass keys as credentials, which only systemd can provide.
    request.environment.insert("CREDENTIALS_DIRECTORY".to_owned(), "/run/credentials".to_owned());
    load(&request, files)
}

/// Returns the findings about those lines of the file at `path` that come from `site`, with their locations there.
pub(super) fn findings(
    directory: &Directory,
    loaded: &LoadedConfig,
    path: &str,
    content: &[u8],
    site: &[SiteFile],
) -> Vec<Finding> {
    let entries = parse_properties(content).unwrap_or_default();
    let locate = |finding: &Finding| {
        let key = &entries.iter().find(|entry| Some(entry.line) == finding.line)?.key;
        let (file, entry) = site_settings::last_entry(site, key)?;
        let source = directory.path(&file.path).display().to_string();
        Some(Finding { source, line: Some(entry.line), ..finding.clone() })
    };
    loaded
        .findings
        .iter()
        .filter(|finding| finding.source == path && finding.key.as_deref() != Some(keys::JAAS_CONFIG.id()))
        .filter_map(locate)
        .collect()
}
