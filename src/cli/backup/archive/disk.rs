//! Presents an archive as a read-only [`Disk`], so that the storage code can read it like a data directory.
//!
//! In this module, a *member* is a file in the archive. It is stored either as a separate file or as a range
//! of bytes inside a tar file.
//!
//! # Invariants
//!
//! * The disk contains only the archive's members, each with exactly the length that the archive specifies.

use crate::common::error::ArchiveDamage;
use crate::disk::{DirEntry, Disk, DiskFile, DiskSpace, Synced};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The location of a member's bytes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct MemberLocation {
    /// The file that contains the member.
    pub file: PathBuf,
    /// The offset of the member in that file.
    pub at: u64,
    /// The length of the member in bytes.
    pub len: u64,
}

/// A read-only disk whose files are the members of an archive.
#[derive(Clone)]
pub struct ArchiveDisk<D: Disk> {
    inner: D,
    members: Arc<BTreeMap<PathBuf, MemberLocation>>,
    /// The members that the manifest lists, but that are missing or have failed verification, by name.
    damaged: BTreeMap<String, ArchiveDamage>,
}

impl<D: Disk> ArchiveDisk<D> {
    /// Creates a disk with the given members, whose bytes are stored on `under`.
    pub(crate) fn new(under: D, members: BTreeMap<PathBuf, MemberLocation>) -> ArchiveDisk<D> {
        ArchiveDisk { inner: under, members: Arc::new(members), damaged: BTreeMap::new() }
    }

    /// Removes a damaged member, so that nothing can read it.
    pub(super) fn exclude(&mut self, damage: ArchiveDamage) {
        Arc::make_mut(&mut self.members).remove(Path::new(&damage.member));
        self.damaged.insert(damage.member.clone(), damage);
    }

    pub(crate) fn damaged(&self) -> &BTreeMap<String, ArchiveDamage> {
        &self.damaged
    }
}

fn read_only<T>() -> io::Result<T> {
    Err(io::Error::new(io::ErrorKind::ReadOnlyFilesystem, "a backup archive is read-only"))
}

impl<D: Disk> Disk for ArchiveDisk<D> {
    type File = MemberFile<D::File>;

    fn open_read(&self, path: &Path) -> io::Result<MemberFile<D::File>> {
        let Some(slot) = self.members.get(path) else {
            let what = format!("{}: no such file in the archive", path.display());
            return Err(io::Error::new(io::ErrorKind::NotFound, what));
        };
        Ok(MemberFile { file: self.inner.open_read(&slot.file)?, at: slot.at, len: slot.len })
    }

    fn open_write(&self, _: &Path) -> io::Result<MemberFile<D::File>> {
        read_only()
    }

    fn create_new(&self, _: &Path) -> io::Result<MemberFile<D::File>> {
        read_only()
    }

    fn rename(&self, _: &Path, _: &Path) -> io::Result<()> {
        read_only()
    }

    fn remove(&self, _: &Path) -> io::Result<()> {
        read_only()
    }

    fn remove_dir(&self, _: &Path) -> io::Result<()> {
        read_only()
    }

    fn create_dir_all(&self, _: &Path) -> io::Result<()> {
        read_only()
    }

    fn list(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        let inside = self.members.keys().filter(|m| m.parent() == Some(path));
        let name = |m: &PathBuf| m.file_name().map(|n| n.to_string_lossy().into_owned());
        Ok(inside.filter_map(|m| Some(DirEntry { name: name(m)?, is_dir: false })).collect())
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        Ok(self.members.keys().any(|m| m.starts_with(path)))
    }

    fn writable(&self, _: &Path) -> io::Result<bool> {
        Ok(false)
    }

    fn sync_dir(&self, _: &Path) -> io::Result<Synced> {
        read_only()
    }

    fn lock(&self, _: &Path) -> io::Result<()> {
        read_only()
    }

    fn space(&self, _: &Path) -> io::Result<Option<DiskSpace>> {
        Ok(None)
    }
}

/// An open member, which is a range of bytes in the underlying file.
pub struct MemberFile<F: DiskFile> {
    file: F,
    at: u64,
    len: u64,
}

impl<F: DiskFile> DiskFile for MemberFile<F> {
    fn len(&self) -> io::Result<u64> {
        Ok(self.len)
    }

    fn read_at(&self, buf: &mut [u8], at: u64) -> io::Result<usize> {
        let left = usize::try_from(self.len.saturating_sub(at)).unwrap_or(usize::MAX);
        let want = buf.len().min(left);
        match buf.get_mut(..want) {
            Some(part) if want > 0 => self.file.read_at(part, self.at + at),
            _ => Ok(0),
        }
    }

    fn write_all_at(&mut self, _: &[u8], _: u64) -> io::Result<()> {
        read_only()
    }

    fn set_len(&mut self, _: u64) -> io::Result<()> {
        read_only()
    }

    fn preallocate(&mut self, _: u64) -> io::Result<()> {
        read_only()
    }

    fn release(&mut self, _: u64) {}

    fn evict_from_cache(&self, at: u64, len: u64) {
        self.file.evict_from_cache(self.at + at, len);
    }

    fn sync(&mut self) -> io::Result<Synced> {
        read_only()
    }
}
