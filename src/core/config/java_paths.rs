//! Finds the data directories that ZooKeeper has used if their paths in zoo.cfg are not ASCII.
//!
//! Java reads zoo.cfg as ISO-8859-1, and then encodes each path in the character set of its locale. For
//! `dataDir=/data/数据`, ZooKeeper therefore creates `/data/??????` or a directory with a garbled name, and works
//! there. A comment at the end of the line is part of the path too. The configured directory would be empty.
//!
//! # Invariants
//!
//! * A configured directory that holds data is always used, so a site that runs Oxkeeper keeps its directories.
//! * Different paths can have the same garbled name, so such a directory is used only if Oxkeeper has run in it.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};

use super::finding::{Findings, Severity};
use super::keys;
use super::parsed_values::ParsedValues;
use super::settings::Settings;
use super::sources::ConfigFileReader;
use crate::types::Charset;
use crate::types::text::shell_quote;

/// An empty file that marks a garbled directory as Oxkeeper's. With a separate `dataLogDir`, all other evidence in
/// `dataDir` is inside `version-2`, which a restore, a repair or an operator replaces.
const CLAIM: &str = "oxkeeper.claim";

/// What ZooKeeper's spellings of a configured directory hold.
enum Spelling {
    /// Data that is ignored, because the configured directory is in use.
    Leftover(PathBuf),
    Oxkeepers(PathBuf),
    /// Data that may be another server's.
    Unclaimed(PathBuf),
    Ambiguous(PathBuf, PathBuf),
}

pub(super) struct ResolvedDirectories {
    /// `dataDir` and `dataLogDir`. `None` if one is in doubt, so that no tool uses it.
    pub known: Option<(PathBuf, PathBuf)>,
    pub garbled: Vec<GarbledDirectory>,
}

/// Replaces `dataDir` and `dataLogDir` with ZooKeeper's spelling of them, where Oxkeeper has its data there.
pub(super) fn resolve(
    given: &ParsedValues,
    settings: &mut Settings,
    files: &dyn ConfigFileReader,
    findings: &mut Findings,
) -> ResolvedDirectories {
    let storage = &mut settings.storage;
    let mut garbled = Vec::new();
    let mut are_known = given.has(keys::DATA_DIR);
    for (key, directory) in
        [(keys::DATA_DIR, &mut storage.data_dir), (keys::DATA_LOG_DIR, &mut storage.data_log_dir)]
    {
        let Some(spelling) = Spelling::find(directory, files) else { continue };
        let (severity, what, remedy) = spelling.describe(directory, files);
        are_known &= severity != Severity::Error;
        // Without its own key, the log directory is the data directory, which has been reported.
        if given.has(key) {
            let what = format!("ZooKeeper reads this path as {what}");
            findings.add(severity, &given.location_of(key), key.id(), what, remedy);
        }
        if let Spelling::Oxkeepers(found) = spelling {
            garbled.push(GarbledDirectory {
                path: found.clone(),
                remedy: move_remedy(&found, directory, files),
            });
            *directory = found;
        }
    }
    let known = are_known.then(|| (storage.data_dir.clone(), storage.data_log_dir.clone()));
    ResolvedDirectories { known, garbled }
}

/// A directory that is used in place of a configured one.
#[derive(Debug)]
pub struct GarbledDirectory {
    pub path: PathBuf,
    /// What to do if another server has it open.
    pub remedy: String,
}

impl GarbledDirectory {
    pub fn claim_file(&self) -> PathBuf {
        self.path.join(CLAIM)
    }
}

impl Spelling {
    fn find(configured: &Path, files: &dyn ConfigFileReader) -> Option<Spelling> {
        let mut found = java_spellings(configured);
        found.retain(|path| files.has_entries(path) && !files.is_same(path, configured));
        found.first()?;
        // A member whose `version-2` has been emptied still has its `myid`.
        let has_history = |path: &Path| files.has_entries(&path.join("version-2"));
        let is_emptied = !has_history(configured) && !found.iter().any(|path| has_history(path));
        let holds_data = |path: &Path| if is_emptied { files.has_entries(path) } else { has_history(path) };
        let mut found = found.into_iter().filter(|path| holds_data(path));
        let first = found.next()?;
        let is_ours = has_own_files(&first, files);
        Some(match found.next() {
            _ if holds_data(configured) => Spelling::Leftover(first),
            Some(second) => Spelling::Ambiguous(first, second),
            None if is_ours && !files.has_entries(&configured.join("oxkeeper")) => Spelling::Oxkeepers(first),
            None => Spelling::Unclaimed(first),
        })
    }

    fn describe(&self, configured: &Path, files: &dyn ConfigFileReader) -> (Severity, String, String) {
        match self {
            Spelling::Leftover(path) => (
                Severity::Warning,
                format!("{}, which also holds data", path.display()),
                "if you need that data, move it here; otherwise rename its directory".to_owned(),
            ),
            Spelling::Oxkeepers(path) => (
                Severity::Warning,
                format!("{}, so the data there is used", path.display()),
                "while the server is stopped, rename that directory and this path to a name in ASCII"
                    .to_owned(),
            ),
            Spelling::Unclaimed(path) => (
                Severity::Error,
                format!("{}, which holds data that may be another server's", path.display()),
                move_remedy(path, configured, files),
            ),
            Spelling::Ambiguous(one, other) => (
                Severity::Error,
                format!(
                    "{} or as {}, depending on its locale, and both hold data",
                    one.display(),
                    other.display()
                ),
                "rename the directory that is outdated".to_owned(),
            ),
        }
    }
}

/// Oxkeeper has a directory beside its logs, and single files among its snapshots.
fn has_own_files(directory: &Path, files: &dyn ConfigFileReader) -> bool {
    // The user of a tool may lack the right to read them.
    let exists = |name: &&str| files.read(&directory.join(name), 0) != Ok(None);
    files.has_entries(&directory.join("oxkeeper"))
        || [CLAIM, "version-2/oxkeeper.has-log-dir", "version-2/oxkeeper.lineage"].iter().any(exists)
}

fn move_remedy(garbled: &Path, configured: &Path, files: &dyn ConfigFileReader) -> String {
    let from = quote(garbled);
    let to = quote(configured);
    let command = match configured.parent().filter(|parent| !files.is_directory(&parent.join("."))) {
        Some(parent) => format!("mkdir -p {} && mv -T {from} {to}", quote(parent)),
        None if files.has_entries(configured) => format!("mv {from}/* {to}"),
        None => format!("mv -T {from} {to}"),
    };
    format!(
        "for a new server, or to be able to go back to ZooKeeper, use a path in ASCII; if the data is this \
         server's, stop the server that uses it, and run: {command}"
    )
}

/// Quotes a path for bash. A garbled name may have bytes that can be neither printed nor typed.
fn quote(path: &Path) -> String {
    match path.to_str().filter(|text| !text.contains(|c| matches!(c, '\u{80}'..='\u{ff}'))) {
        Some(text) => shell_quote(text),
        None => format!("$'{}'", path.as_os_str().as_encoded_bytes().escape_ascii()),
    }
}

/// Returns the other paths that ZooKeeper may have made of `configured`.
fn java_spellings(configured: &Path) -> Vec<PathBuf> {
    let Some(text) = configured.to_str().filter(|text| !text.is_ascii()) else { return Vec::new() };
    // Java has the same text as Oxkeeper if the file is not in UTF-8, or if it uses `\u` escapes.
    let readings = [Charset::Latin1.decode(text.as_bytes()), text.to_owned()];
    let encoded = readings.iter().flat_map(|reading| Charset::ALL.map(|charset| charset.encode(reading)));
    let mut paths: Vec<PathBuf> = encoded.map(|bytes| OsString::from_vec(bytes).into()).collect();
    paths.sort();
    paths.dedup();
    paths.retain(|path| path != configured);
    paths
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{LoadRequest, LoadedConfig, load};

    struct Host(&'static [&'static str]);

    impl ConfigFileReader for Host {
        fn read(&self, path: &Path, _: usize) -> Result<Option<Vec<u8>>, String> {
            Ok((path == Path::new("zoo.cfg")).then(|| "clientPort=1\ndataDir=/d/数\n".into()))
        }

        fn has_entries(&self, path: &Path) -> bool {
            self.0.iter().any(|directory| Path::new(directory).join("version-2").starts_with(path))
        }
    }

    fn loaded(with_data: &'static [&'static str]) -> LoadedConfig {
        load(&LoadRequest::file("zoo.cfg"), &Host(with_data))
    }

    #[test]
    fn a_garbled_directory_is_used_only_if_oxkeeper_has_run_in_it() {
        for (with_data, used, warnings) in [
            (&[][..], "/d/数", 0),
            (&["/d/数"], "/d/数", 0),
            (&["/d/???", "/d/???/oxkeeper"], "/d/???", 1),
            (&["/d/æ\u{95}°", "/d/æ\u{95}°/oxkeeper"], "/d/æ\u{95}°", 1),
            (&["/d/数", "/d/???"], "/d/数", 1),
            (&["/d/???/oxkeeper"], "/d/???", 1),
            (&["/d/数/myid", "/d/???", "/d/???/oxkeeper"], "/d/???", 1),
        ] {
            let loaded = loaded(with_data);
            assert_eq!(loaded.directories, Some((used.into(), used.into())), "{with_data:?}");
            assert_eq!(loaded.findings.iter().count(), warnings, "{:?}", loaded.findings);
        }
        for with_data in [
            &["/d/???"][..],
            &["/d/???/myid"],
            &["/d/???", "/d/æ\u{95}°"],
            &["/d/数/oxkeeper", "/d/???", "/d/???/oxkeeper"],
        ] {
            let loaded = loaded(with_data);
            assert!(loaded.settings.is_none() && loaded.directories.is_none(), "{with_data:?}");
        }
    }
}
