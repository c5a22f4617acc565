//! Opens a backup directory or tar file, and presents its members as the files of a read-only disk.
//!
//! # Invariants
//!
//! * An open archive contains only members that its manifest lists, each with the listed length. Their
//!   contents have not been verified yet.

use super::disk::{ArchiveDisk, MemberLocation};
use super::manifest::{FileSums, Manifest};
use super::{folder, tar};
use crate::common::error::{ArchiveDamage, CommandError};
use crate::disk::{Disk, DiskFile};
use crate::storage::Dirs;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// An open archive.
pub struct Archive<D: Disk> {
    /// A read-only disk that contains the members.
    pub disk: ArchiveDisk<D>,
    /// The data directories on `disk`.
    pub dirs: Dirs,
    pub manifest: Manifest,
    /// The path of the backup directory or tar file.
    pub path: PathBuf,
}

impl<D: Disk> Archive<D> {
    /// Fails if `file` is known to be missing or damaged.
    pub(crate) fn require(&self, file: &FileSums) -> Result<(), CommandError> {
        self.disk
            .damaged()
            .get(&file.name)
            .map_or(Ok(()), |damage| Err(CommandError::Archive(damage.clone())))
    }
}

/// Returns whether `path` is a backup directory, that is, whether it contains a manifest.
pub(crate) fn is_folder<D: Disk>(disk: &D, path: &Path) -> Result<bool, CommandError> {
    let manifest = path.join(super::manifest::MANIFEST);
    disk.exists(&manifest).map_err(|e| CommandError::io("cannot access", &manifest, &e))
}

/// Opens the backup directory or tar file `path`.
pub fn open<D: Disk>(disk: &D, path: &Path) -> Result<Archive<D>, CommandError> {
    let archive = open_partial(disk, path)?;
    archive.manifest.files().try_for_each(|file| archive.require(file))?;
    Ok(archive)
}

/// Like [`open`], but excludes the members that are missing or have the wrong length, instead of failing.
pub(crate) fn open_partial<D: Disk>(disk: &D, path: &Path) -> Result<Archive<D>, CommandError> {
    let (manifest, members) = match folder::read_manifest(disk, path) {
        Ok(Some(manifest)) => {
            let members = locate_in_directory(disk, path, &manifest)?;
            (manifest, members)
        }
        Ok(None) if disk.list(path).is_ok() => {
            return Err(CommandError::Refused(format!(
                "{} holds no finished backup, because it has no manifest.json; run oxkeeper backup again, or \
                 pass another directory",
                path.display()
            )));
        }
        // If `path` is a tar file, looking for a manifest inside it either finds nothing or fails with an I/O
        // error. This arm and the next one handle the two cases.
        Ok(None) => locate_in_tar(disk, path)?,
        Err(CommandError::Storage(_)) if disk.list(path).is_err() && disk.open_read(path).is_ok() => {
            locate_in_tar(disk, path)?
        }
        Err(e) => return Err(e),
    };
    let dirs = Dirs::new(Path::new(""), Path::new(""));
    let damaged: Vec<_> =
        manifest.files().filter_map(|file| length_damage(file, members.get(Path::new(&file.name)))).collect();
    let mut disk = ArchiveDisk::new(disk.clone(), members);
    damaged.into_iter().for_each(|damage| disk.exclude(damage));
    Ok(Archive { disk, dirs, manifest, path: path.to_owned() })
}

/// Locates the members that exist in a backup directory.
fn locate_in_directory<D: Disk>(
    disk: &D,
    root: &Path,
    manifest: &Manifest,
) -> Result<BTreeMap<PathBuf, MemberLocation>, CommandError> {
    let mut members = BTreeMap::new();
    for f in manifest.files() {
        let file = root.join(&f.name);
        if !disk.exists(&file).map_err(|e| CommandError::io("cannot access", &file, &e))? {
            continue;
        }
        let len = disk
            .open_read(&file)
            .and_then(|f| f.len())
            .map_err(|e| CommandError::io("cannot read", &file, &e))?;
        members.insert(PathBuf::from(&f.name), MemberLocation { file, at: 0, len });
    }
    Ok(members)
}

/// Reads the manifest of a tar file and locates its members. The file must contain no unlisted member.
fn locate_in_tar<D: Disk>(
    disk: &D,
    path: &Path,
) -> Result<(Manifest, BTreeMap<PathBuf, MemberLocation>), CommandError> {
    let index = tar::index(disk, path)?;
    let manifest = Manifest::parse(&index.manifest)?;
    let known = |m: &PathBuf| manifest.files().any(|f| Path::new(&f.name) == m);
    if let Some(other) = index.members.keys().find(|m| !known(m)) {
        return Err(CommandError::archive(
            &other.to_string_lossy(),
            0,
            "the file is not listed in the manifest",
        ));
    }
    Ok((manifest, index.members))
}

fn length_damage(file: &FileSums, found: Option<&MemberLocation>) -> Option<ArchiveDamage> {
    let stated = file.size;
    let (offset, what) = match found.map(|location| location.len) {
        None => (0, "the file is missing".to_owned()),
        Some(len) if len == stated => return None,
        Some(len) => (
            len.min(stated),
            format!("the file has {len} bytes instead of {stated}, so it was truncated or modified"),
        ),
    };
    Some(ArchiveDamage { member: file.name.clone(), offset, what })
}
