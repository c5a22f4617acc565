//! Creates files in the output directory, and reads back the files of an earlier run.
//!
//! # Invariants
//!
//! * No file is replaced, and a file has its final mode from the moment it is created.
//! * Only the owner can enter the output directory and the per-host directories, which will later hold
//!   keytabs.

use std::fs::{self, DirBuilder, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use zeroize::Zeroizing;

use super::authority::CertificateAuthority;
use super::error::SetupError;
use super::plan::{Member, SetupPlan};

pub(crate) const HOSTS: &str = "hosts";
pub(crate) const CA_KEY: &str = "ca/ca.key";
pub(crate) const CA_CERTIFICATE: &str = "ca/ca.pem";
/// The directory of client settings. It is the only directory that other users may read. It holds no secrets,
/// and is copied to hosts where other accounts need to read it.
pub(crate) const CLIENTS: &str = "clients";
const PLAN: &str = "setup.json";

/// A file to create, with a path relative to the output directory.
pub(crate) struct File {
    path: PathBuf,
    content: Zeroizing<Vec<u8>>,
    mode: u32,
}

impl File {
    pub(crate) fn private(path: impl Into<PathBuf>, content: impl Into<Vec<u8>>) -> Self {
        File { path: path.into(), content: Zeroizing::new(content.into()), mode: 0o600 }
    }

    pub(crate) fn public(path: impl Into<PathBuf>, content: impl Into<Vec<u8>>) -> Self {
        File { mode: 0o644, ..File::private(path, content) }
    }

    fn create_in(&self, out: &Path) -> io::Result<()> {
        let path = out.join(&self.path);
        let parent = path.parent().unwrap_or(out);
        let parent_mode = if self.path.starts_with(CLIENTS) { 0o755 } else { 0o700 };
        DirBuilder::new().recursive(true).mode(parent_mode).create(parent)?;
        let mut file = OpenOptions::new().write(true).create_new(true).mode(self.mode).open(&path)?;
        file.write_all(&self.content)?;
        file.sync_all()
    }
}

/// Creates the output directory, or accepts an existing empty one and makes it accessible only to its owner.
pub(crate) fn create_empty(out: &Path) -> Result<(), SetupError> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(out);
    match created.and_then(|()| fs::read_dir(out)).map(|mut entries| entries.next()) {
        Ok(None) => fs::set_permissions(out, fs::Permissions::from_mode(0o700))
            .map_err(|source| SetupError::Write { path: out.to_owned(), source }),
        Ok(Some(_)) => Err(SetupError::NotEmpty(out.to_owned())),
        Err(source) => Err(SetupError::Write { path: out.to_owned(), source }),
    }
}

pub(crate) fn write(out: &Path, files: &[File]) -> Result<(), SetupError> {
    for file in files {
        file.create_in(out).map_err(|source| SetupError::Write { path: out.join(&file.path), source })?;
    }
    Ok(())
}

pub(crate) fn plan_file(plan: &SetupPlan) -> File {
    File::public(PLAN, serde_json::to_string_pretty(plan).expect("a plan has only plain values") + "\n")
}

pub(crate) fn read_plan(out: &Path) -> Result<SetupPlan, SetupError> {
    let path = out.join(PLAN);
    serde_json::from_slice(&read(&path)?).map_err(|why| SetupError::unusable(&path, why))
}

/// Returns the members that have a directory under `hosts`, sorted by server ID.
pub(crate) fn read_members(out: &Path) -> Result<Vec<Member>, SetupError> {
    let hosts = out.join(HOSTS);
    let mut members: Vec<Member> = Vec::new();
    for entry in fs::read_dir(&hosts).map_err(|why| SetupError::unusable(&hosts, why))? {
        let entry = entry.map_err(|why| SetupError::unusable(&hosts, why))?;
        let folder = entry.path();
        if !folder.is_dir() {
            continue;
        }
        let name = entry.file_name();
        let host = name.to_string_lossy().parse().map_err(|why| SetupError::unusable(&folder, why))?;
        let myid = folder.join("myid");
        let text = read(&myid)?;
        let id =
            String::from_utf8_lossy(&text).trim().parse().map_err(|why| SetupError::unusable(&myid, why))?;
        if let Some(other) = members.iter().find(|member| member.id == id) {
            return Err(SetupError::unusable(&myid, format!("{} has the same server ID", other.host)));
        }
        members.push(Member { id, host });
    }
    members.sort_by_key(|member| member.id);
    Ok(members)
}

pub(crate) fn read_authority(out: &Path) -> Result<CertificateAuthority, SetupError> {
    let key = out.join(CA_KEY);
    match CertificateAuthority::from_pem(&read(&key)?, &read(&out.join(CA_CERTIFICATE))?) {
        Ok(Some(authority)) => Ok(authority),
        Ok(None) => Err(SetupError::unusable(&key, "this key does not match the certificate in ca.pem")),
        Err(why) => Err(SetupError::unusable(&key, format!("this key or ca.pem is damaged: {why}"))),
    }
}

fn read(path: &Path) -> Result<Zeroizing<Vec<u8>>, SetupError> {
    fs::read(path).map(Zeroizing::new).map_err(|why| SetupError::unusable(path, why))
}
