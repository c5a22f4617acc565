//! Brings derived files up to date without discarding an operator's edits.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use sha2::{Digest as _, Sha256};

use super::directory::{CHECKSUMS, Directory, File, SITE_SETTINGS};
use super::error::SetupError;
use super::plan::{MRS_PORT, PEER_PORTS, TLS_PORT};
use super::report::Warnings;
use super::withheld::Baseline;

/// For each edited `zoo.cfg`, the keys whose change it lacks.
pub(super) type WithheldKeys = BTreeMap<PathBuf, Vec<String>>;

/// The checksum of each derived file as it was last generated. A file with another checksum has been edited.
///
/// Each `zoo.cfg` has a second entry for its [`Baseline`]. Earlier releases drop it, so it cannot become outdated.
#[derive(Default)]
pub(super) struct Checksums(BTreeMap<PathBuf, String>);

impl Checksums {
    /// Reads the checksums. The directories of earlier releases have none, so their files count as unedited
    /// if they have the same settings as those that `derive` returns for the saved options.
    pub(super) fn load(
        directory: &Directory,
        derive: impl FnOnce() -> Result<Vec<File>, SetupError>,
    ) -> Result<Self, SetupError> {
        if let Some(text) = directory.read(CHECKSUMS)? {
            let parsed = serde_json::from_slice(&text).map(Checksums);
            return parsed.map_err(|why| SetupError::unusable(&directory.path(CHECKSUMS), why));
        }
        let mut checksums = BTreeMap::new();
        for file in derive()? {
            let Some(present) = directory.read(&file.path)? else { continue };
            if settings(&present) == settings(&file.content) {
                checksums.insert(file.path, checksum(&present));
            }
        }
        Ok(Checksums(checksums))
    }

    pub(super) fn update(
        mut self,
        directory: &mut Directory,
        files: Vec<File>,
        warnings: &mut Warnings,
    ) -> Result<WithheldKeys, SetupError> {
        let mut withheld = WithheldKeys::new();
        self.0.retain(|path, _| {
            files.iter().any(|file| file.path == *path || baseline_of(&file.path) == *path)
        });
        for file in files {
            let recorded = self.0.get(&file.path);
            let wanted = checksum(&file.content);
            let present = directory.read(&file.path)?;
            let is_script = file.path.extension().is_some_and(|extension| extension == "sh");
            let is_config = file.path.ends_with("zoo.cfg");
            match present.filter(|present| *present != file.content && recorded != Some(&checksum(present))) {
                None => {}
                // The scripts of an earlier release cannot carry out this release's procedures.
                Some(script) if is_script && recorded.is_none() => {
                    directory.put(File::public(file.path.with_extension("sh.old"), script.to_vec()));
                }
                Some(_) if recorded == Some(&wanted) && !is_config => continue,
                Some(edited) => {
                    if is_config {
                        let site = site_settings_of(directory, &file.path)?;
                        withheld.insert(file.path.clone(), self.withheld_keys(&file, &edited, &site));
                    }
                    let advice =
                        if is_config { "move your settings to site.cfg" } else { "save your changes" };
                    warnings.push(format!(
                        "{} has been edited, so it is not kept up to date; {advice}, delete the file, and \
                         run setup again",
                        directory.path(&file.path).display()
                    ));
                    continue;
                }
            }
            if is_config {
                self.0.insert(baseline_of(&file.path), Baseline::of(&file.content).to_text());
            }
            self.0.insert(file.path.clone(), wanted);
            directory.put(file);
        }
        let text = serde_json::to_string_pretty(&self.0).expect("the paths are ASCII");
        directory.put(File::private(CHECKSUMS, text + "\n"));
        Ok(withheld)
    }

    fn withheld_keys(&mut self, generated: &File, edited: &[u8], site: &[u8]) -> Vec<String> {
        let entry = baseline_of(&generated.path);
        // If the file was edited under an earlier release, a value that differs may well be that edit.
        let mut baseline =
            self.0.get(&entry).map_or_else(|| Baseline::of(&generated.content), |text| Baseline::parse(text));
        let keys = baseline.advance(&generated.content, edited, site);
        self.0.insert(entry, baseline.to_text());
        keys
    }
}

/// Returns the text of the `site.cfg` files from which `config` is generated.
fn site_settings_of(directory: &Directory, config: &Path) -> Result<Vec<u8>, SetupError> {
    let mut text = Vec::new();
    for path in [PathBuf::from(SITE_SETTINGS), config.with_file_name(SITE_SETTINGS)] {
        text.extend_from_slice(&directory.read(path)?.unwrap_or_default());
        text.push(b'\n');
    }
    Ok(text)
}

fn baseline_of(config: &Path) -> PathBuf {
    config.join("settings")
}

fn checksum(content: &[u8]) -> String {
    hex::encode(Sha256::digest(content))
}

/// Returns a file's lines without comments, and without the lists of members, which earlier releases did not
/// keep up to date.
fn settings(content: &[u8]) -> Vec<String> {
    let endings = [
        PEER_PORTS.to_owned(),
        format!("{PEER_PORTS}:observer"),
        format!(":{TLS_PORT}</value>"),
        format!(":{TLS_PORT}/kafka"),
        format!(":{MRS_PORT}</value>"),
        format!(":{MRS_PORT}/kafka"),
    ];
    String::from_utf8_lossy(content)
        .lines()
        .filter(|line| !(line.is_empty() || line.starts_with('#') || line.starts_with("//")))
        .filter(|line| !endings.iter().any(|ending| line.ends_with(ending)))
        .map(str::to_owned)
        .collect()
}
