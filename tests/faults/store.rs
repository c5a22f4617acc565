//! Stores the outcome of each run next to its logs, so that later comparisons can use it again.
//!
//! The name of a run's directory is a checksum of the case, the client program and the members' programs.

use std::fs;
use std::path::{Path, PathBuf};

use crate::cases::Case;
use crate::outcome::Outcome;
use crate::release::{Release, Variant};
use crate::{Result, zookeeper};

const RESULT: &str = "result.json";

pub fn root() -> PathBuf {
    std::env::var_os("OXKEEPER_FAULTS_DIR")
        .map_or_else(|| Path::new(env!("CARGO_TARGET_TMPDIR")).join("faults"), PathBuf::from)
}

/// Returns the directory of a variant's first run.
pub fn dir(case: &Case, variant: Variant) -> Result<PathBuf> {
    let programs = case.releases(variant).into_iter().map(Release::checksum).collect::<Result<Vec<_>>>()?;
    let scenario = &case.scenario;
    let definition =
        format!("{:?} {:?} {programs:?} {}", scenario.setup, scenario.steps, zookeeper::CLIENT_SOURCE);
    Ok(root().join(case.name()).join(format!("{:08x}", crc32fast::hash(definition.as_bytes()))))
}

/// Returns the directory of a repeated run. It lies within the first tested run, so that
/// another binary gets fresh controls.
pub fn repeat_dir(case: &Case, variant: Variant, repeat: usize) -> Result<PathBuf> {
    let first = dir(case, variant)?;
    let checksum = first.file_name().unwrap_or_default().display();
    Ok(dir(case, Variant::Tested)?.join(format!("repeat{repeat}-{}-{checksum}", variant.name())))
}

/// Points `<case>/<variant>` to the variant's first run, for people who look for its logs.
pub fn link(case: &Case, variant: Variant) -> Result<()> {
    let dir = dir(case, variant)?;
    let link = dir.with_file_name(variant.name());
    if link.is_symlink() {
        fs::remove_file(&link)?;
    }
    if dir.exists() {
        std::os::unix::fs::symlink(dir.file_name().unwrap_or_default(), link)?;
    }
    Ok(())
}

pub fn remove(dir: &Path) -> Result<()> {
    if dir.exists() {
        fs::remove_dir_all(dir)?;
    }
    Ok(())
}

pub fn save(dir: &Path, outcome: &Outcome) -> Result<()> {
    Ok(fs::write(dir.join(RESULT), serde_json::to_string_pretty(outcome)?)?)
}

pub fn load(dir: &Path) -> Option<Outcome> {
    serde_json::from_slice(&fs::read(dir.join(RESULT)).ok()?).ok()
}
