//! The directory that holds what was true before a change.
//!
//! | path | content |
//! |---|---|
//! | `settings/` | the files that the configuration was read from, under their full paths |
//! | `baseline.json` | this member's counts, and a description of its credentials without any key |
//! | `members/*.json` | the counts of the other members |
//!
//! # Invariants
//!
//! * `baseline.json` is written last and never replaced, so a repeated run cannot take the harm for the baseline.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::causes::SettingsChange;
use super::error::TrialError;
use super::stores::Credentials;
use crate::commands::check::changes::diff;
use crate::commands::check::draft::Draft;
use crate::config::{ConfigFileReader, LoadRequest, load};
use crate::control::activity::Activity;
use crate::host::configuration::OnDisk;

const RECORD: &str = "baseline.json";

#[derive(Serialize, Deserialize)]
struct Record {
    credentials: Credentials,
    activity: Activity,
}

pub(super) struct Baseline {
    directory: PathBuf,
    credentials: Credentials,
    pub own: Activity,
    pub others: Vec<Activity>,
}

/// Remembers every file that is read.
#[derive(Default)]
struct RecordingReader(RefCell<BTreeMap<PathBuf, Vec<u8>>>);

impl ConfigFileReader for RecordingReader {
    fn read(&self, path: &Path, limit: usize) -> Result<Option<Vec<u8>>, String> {
        let contents = OnDisk.read(path, limit)?;
        // The change may create a shell file. An empty one means the same as none.
        let is_shell_file = path.extension().is_some_and(|extension| extension == "env" || extension == "sh");
        if let Some(bytes) = contents.clone().or_else(|| is_shell_file.then(Vec::new)) {
            self.0.borrow_mut().insert(path.to_owned(), bytes);
        }
        Ok(contents)
    }

    fn is_directory(&self, path: &Path) -> bool {
        OnDisk.is_directory(path)
    }

    fn has_entries(&self, path: &Path) -> bool {
        OnDisk.has_entries(path)
    }

    fn is_same(&self, one: &Path, other: &Path) -> bool {
        OnDisk.is_same(one, other)
    }
}

impl Baseline {
    pub(super) fn exists(directory: &Path) -> bool {
        directory.join(RECORD).exists()
    }

    pub(super) fn save(
        directory: &Path,
        request: &LoadRequest,
        activity: Activity,
    ) -> Result<(), TrialError> {
        let reader = RecordingReader::default();
        let settings =
            load(request, &reader).settings.ok_or(TrialError::Config("the installed configuration"))?;
        for (path, bytes) in reader.0.into_inner() {
            // `..` in a path must not lead out of the directory.
            let full =
                path.canonicalize().or_else(|_| std::path::absolute(&path)).map_err(TrialError::at(&path))?;
            if let Ok(relative) = full.strip_prefix("/")
                && relative.iter().all(|part| part != "..")
            {
                write(&directory.join("settings").join(relative), &bytes)?;
            }
        }
        let members = directory.join("members");
        fs::create_dir_all(&members).map_err(TrialError::at(&members))?;
        let record = Record { credentials: Credentials::of(&settings), activity };
        write(&directory.join(RECORD), &serde_json::to_vec(&record).expect("the record has no map"))
    }

    pub(super) fn open(directory: &Path) -> Result<Baseline, TrialError> {
        if !Baseline::exists(directory) {
            return Err(TrialError::NoBaseline(directory.to_owned()));
        }
        let Record { credentials, activity } = read(&directory.join(RECORD))?;
        let members = directory.join("members");
        let mut others = Vec::new();
        for entry in members.read_dir().map_err(TrialError::at(&members))? {
            let path = entry.map_err(TrialError::at(&members))?.path();
            if path.extension().is_some_and(|extension| extension == "json") {
                others.push(read(&path)?);
            }
        }
        Ok(Baseline { directory: directory.to_owned(), credentials, own: activity, others })
    }

    pub(super) fn members(&self) -> impl Iterator<Item = &Activity> {
        std::iter::once(&self.own).chain(&self.others)
    }

    /// Compares the saved settings with the installed ones.
    pub(super) fn change(&self, request: &LoadRequest) -> Result<SettingsChange, TrialError> {
        let saved = Draft::open(&self.directory.join("settings"))?;
        let before = load(request, &saved);
        let installed = load(request, &OnDisk);
        let keys = diff::between(&installed, &before, &saved).into_iter().map(|change| change.key).collect();
        let old = before.settings.ok_or(TrialError::Config("the configuration of the baseline"))?;
        let new = installed.settings.ok_or(TrialError::Config("the installed configuration"))?;
        let new_credentials = Credentials::of(&new);
        Ok(SettingsChange {
            keys,
            old,
            new,
            old_credentials: self.credentials.clone(),
            new_credentials,
            lines: installed.keys,
        })
    }
}

fn read<T: DeserializeOwned>(path: &Path) -> Result<T, TrialError> {
    let parse = |bytes: Vec<u8>| {
        serde_json::from_slice(&bytes).map_err(|why| io::Error::new(ErrorKind::InvalidData, why))
    };
    fs::read(path).and_then(parse).map_err(TrialError::at(path))
}

/// Replaces a file atomically and durably, because a trial has to survive the loss of power.
pub(super) fn write(path: &Path, bytes: &[u8]) -> Result<(), TrialError> {
    let attempt = || {
        let directory = path.parent().expect("the file is in a directory");
        fs::create_dir_all(directory)?;
        let mut file = tempfile::NamedTempFile::new_in(directory)?;
        file.write_all(bytes)?;
        file.as_file().sync_all()?;
        file.persist(path)?;
        File::open(directory)?.sync_all()
    };
    attempt().map_err(TrialError::at(path))
}
