//! Opens the files that earlier releases wrote, through today's server and commands.
//!
//! `tests/data/released/README.md` describes the samples. Files whose content no command shows are opened by
//! the unit tests with `released` in their names.

mod data;
mod formats;
mod setup;
mod tools;

use crate::data_files::backup::path_str;
use crate::support::dirs::{Dir, copy_into};
use std::fs;
use std::path::{Path, PathBuf};

/// Returns the names of the releases' directories, oldest version first.
fn releases() -> Vec<String> {
    let entries = fs::read_dir(samples_dir()).unwrap().map(Result::unwrap);
    let folders = entries.filter(|entry| entry.path().is_dir());
    let mut names: Vec<String> = folders.map(|entry| entry.file_name().into_string().unwrap()).collect();
    names.sort_by_key(|name| (version(name), name.clone()));
    names
}

fn version(release: &str) -> Vec<u32> {
    release.split(['.', '-']).take(3).map(|number| number.parse().unwrap()).collect()
}

fn samples_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/released")
}

/// A copy of one release's sample, which a test may change.
struct Sample {
    release: String,
    original: PathBuf,
    path: PathBuf,
    home: Dir,
}

impl Sample {
    /// Returns the sample `name` of each release that has it, oldest first.
    fn all(name: &str) -> impl Iterator<Item = Sample> {
        let mut releases = releases();
        releases.retain(|release| samples_dir().join(release).join(name).exists());
        assert!(!releases.is_empty(), "no release has the sample {name}");
        releases.into_iter().map(move |release| Sample::copy(release, name))
    }

    fn copy(release: String, name: &str) -> Sample {
        println!("opening {release}/{name}");
        let original = samples_dir().join(&release).join(name);
        let home = Dir::new("released");
        let path = home.path().join("sample");
        if original.is_dir() {
            copy_into(&original, &path).unwrap();
        } else {
            fs::copy(&original, &path).unwrap();
        }
        Sample { release, original, path, home }
    }

    fn arg(&self) -> &str {
        path_str(&self.path)
    }

    /// Returns a path beside the copy.
    fn scratch(&self, name: &str) -> String {
        path_str(&self.home.path().join(name)).to_owned()
    }

    fn is_since(&self, release: &str) -> bool {
        version(&self.release) >= version(release)
    }
}

#[track_caller]
fn assert_says(output: &str, parts: &[&str]) {
    for part in parts {
        assert!(output.contains(part), "{part:?} is not in:\n{output}");
    }
}
