//! A model of what a POSIX file system may leave on disk after a crash.
//!
//! The model tracks the durable state and the *pending* operations, which no sync has covered yet. From these
//! it can produce every *image*, that is, every state of the disk that a crash could leave. [`super::mem`]
//! feeds it with operations and injects faults. The simulator picks images at random, and the crash tests
//! enumerate them.
//!
//! The model makes the following assumptions. [`DiskLies`] can break them one at a time, to show that the
//! tests would notice.
//!
//! * Any subset of the pending operations may reach the disk, and a write may do so only in part
//!   ([`Fate::Torn`]), split at any byte.
//! * Syncing a file makes its contents and length durable, but not its directory entry. Syncing a directory
//!   makes its entries durable, but not the contents of its files.
//! * A rename is atomic: a crash leaves either the old name or the new one.
//! * A torn write does not affect any bytes outside the written range.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// An inode number, which identifies a file independently of its name.
pub(crate) type Ino = u64;

/// An operation that changes or syncs the disk.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum FsOp {
    /// Creates an empty file.
    Create(PathBuf, Ino),
    /// Writes bytes at an offset.
    Write(Ino, u64, Arc<[u8]>),
    /// Truncates the file, or extends it with zeros.
    SetLen(Ino, u64),
    /// Extends the file with zeros if it is shorter than the given length.
    Extend(Ino, u64),
    /// Renames a file. The fields are the old path, the new path and the file's inode.
    Rename(PathBuf, PathBuf, Ino),
    /// Removes a file or an empty directory.
    Remove(PathBuf),
    /// Creates a directory.
    Mkdir(PathBuf),
    /// Makes the contents and length of a file durable.
    SyncFile(Ino),
    /// A failed sync of a file. No later sync covers the operations that were pending on that file.
    SyncFailed(Ino),
    /// Makes the entries of a directory durable.
    SyncDir(PathBuf),
}

impl FsOp {
    /// Returns the file whose sync makes this operation durable.
    fn file(&self) -> Option<Ino> {
        match self {
            FsOp::Write(i, ..) | FsOp::SetLen(i, _) | FsOp::Extend(i, _) => Some(*i),
            _ => None,
        }
    }

    /// Returns whether both operations write exactly the same range of one file.
    fn overwrites(&self, earlier: &FsOp) -> bool {
        let range = |op: &FsOp| match op {
            FsOp::Write(ino, at, bytes) => Some((*ino, *at, bytes.len())),
            _ => None,
        };
        range(self).is_some() && range(self) == range(earlier)
    }

    /// Returns the directory whose sync makes this operation durable.
    fn directory(&self) -> Option<&Path> {
        match self {
            FsOp::Create(p, _) | FsOp::Rename(_, p, _) | FsOp::Remove(p) | FsOp::Mkdir(p) => p.parent(),
            _ => None,
        }
    }
}

/// The contents of a file system at one point in time.
#[derive(Clone, Default, Debug)]
pub struct FsState {
    /// File contents by inode.
    pub files: BTreeMap<Ino, Arc<Vec<u8>>>,
    /// The inode that each file path refers to.
    pub names: BTreeMap<PathBuf, Ino>,
    /// The paths of all directories.
    pub dirs: BTreeSet<PathBuf>,
}

impl FsState {
    /// Returns the contents of the file at `path`.
    pub fn read(&self, path: &Path) -> Option<&[u8]> {
        self.names.get(path).and_then(|i| self.files.get(i)).map(|v| v.as_slice())
    }

    /// Returns the contents of the file at `path` for modification.
    pub(crate) fn edit(&mut self, path: &Path) -> Option<&mut Vec<u8>> {
        let ino = self.names.get(path)?;
        self.files.get_mut(ino).map(Arc::make_mut)
    }

    fn contents(&mut self, ino: Ino) -> &mut Vec<u8> {
        Arc::make_mut(self.files.entry(ino).or_default())
    }

    /// Applies one operation in full.
    pub(crate) fn apply(&mut self, op: &FsOp) {
        match op {
            FsOp::Create(path, ino) => {
                self.files.entry(*ino).or_default();
                self.names.insert(path.clone(), *ino);
            }
            FsOp::Write(ino, at, bytes) => write_at(self.contents(*ino), *at, bytes),
            FsOp::SetLen(ino, len) => self.contents(*ino).resize(index(*len), 0),
            FsOp::Extend(ino, len) => {
                let file = self.contents(*ino);
                if file.len() < index(*len) {
                    file.resize(index(*len), 0);
                }
            }
            FsOp::Rename(from, to, ino) => {
                // In a crash image, an earlier operation on the old name may have been lost, so that name may
                // be missing or refer to another file.
                if self.names.get(from) == Some(ino) {
                    self.names.remove(from);
                }
                self.names.insert(to.clone(), *ino);
            }
            FsOp::Remove(path) => {
                self.names.remove(path);
                self.dirs.remove(path);
            }
            FsOp::Mkdir(path) => {
                self.dirs.insert(path.clone());
            }
            FsOp::SyncFile(_) | FsOp::SyncFailed(_) | FsOp::SyncDir(_) => {}
        }
    }
}

fn index(n: u64) -> usize {
    usize::try_from(n).unwrap_or(usize::MAX)
}

fn write_at(file: &mut Vec<u8>, at: u64, bytes: &[u8]) {
    let start = index(at);
    let end = index(at).saturating_add(bytes.len());
    if file.len() < end {
        file.resize(end, 0);
    }
    if let Some(window) = file.get_mut(start..end) {
        window.copy_from_slice(bytes);
    }
}

/// The outcome of one pending operation in a crash.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fate {
    /// The operation reached the disk.
    Kept,
    /// The operation did not reach the disk.
    Lost,
    /// Only part of a write reached the disk. For other operations this is the same as [`Fate::Kept`].
    Torn(Tear),
}

/// The part of a torn write that reached the disk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Tear {
    /// Only the first `n` bytes. The file is not extended beyond them.
    Prefix(usize),
    /// All but the first `n` bytes, which keep their previous contents.
    Suffix(usize),
    /// All but the bytes in the range `from..to`.
    Hole(usize, usize),
    /// None of the bytes, but the file has its new length.
    LengthOnly,
}

/// Switches that make the model violate the assumptions that the storage layer relies on.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct DiskLies {
    /// Syncing a file succeeds but has no effect.
    pub sync_file: bool,
    /// Syncing a directory succeeds but has no effect.
    pub sync_dir: bool,
    /// A rename first removes both names and then creates the new one, so a crash may leave neither.
    pub rename_in_two_steps: bool,
    /// A torn write zeroes the rest of the 512-byte sectors that it touches, even if those bytes had been
    /// synced.
    pub tear_neighbours: bool,
}

/// The durable state of a disk, and the pending operations that a crash may still lose.
#[derive(Clone, Default, Debug)]
pub struct Media {
    base: FsState,
    pending: Vec<PendingFsOp>,
    /// The assumptions that this model violates.
    pub lies: DiskLies,
}

#[derive(Clone, Debug)]
struct PendingFsOp {
    op: FsOp,
    /// Whether a sync of this operation has failed. No later sync makes it durable, just as Linux does not
    /// retry pages after a failed writeback.
    sync_failed: bool,
}

impl Media {
    /// Creates a model in which `base` is durable and nothing is pending.
    pub fn new(base: FsState, lies: DiskLies) -> Media {
        Media { base, pending: Vec::new(), lies }
    }

    /// Records an operation. A sync makes the pending operations that it covers durable, and other operations
    /// become pending.
    pub fn record(&mut self, op: &FsOp) {
        match op {
            FsOp::SyncFile(ino) if !self.lies.sync_file => self.make_durable(|p| p.file() == Some(*ino)),
            FsOp::SyncDir(dir) if !self.lies.sync_dir => {
                self.make_durable(|p| p.directory() == Some(dir.as_path()));
            }
            FsOp::SyncFailed(ino) => {
                for p in self.pending.iter_mut().filter(|p| p.op.file() == Some(*ino)) {
                    p.sync_failed = true;
                }
            }
            FsOp::SyncFile(_) | FsOp::SyncDir(_) => {}
            // The root has no parent directory that could be synced, so it is durable immediately.
            FsOp::Mkdir(root) if root.parent().is_none() => self.base.apply(op),
            FsOp::Rename(from, to, ino) if self.lies.rename_in_two_steps => {
                for op in
                    [FsOp::Remove(to.clone()), FsOp::Remove(from.clone()), FsOp::Create(to.clone(), *ino)]
                {
                    self.push(op);
                }
            }
            _ => self.push(op.clone()),
        }
    }

    fn push(&mut self, op: FsOp) {
        self.pending.push(PendingFsOp { op, sync_failed: false });
    }

    /// Applies the pending operations that `covered` selects to the durable state.
    fn make_durable(&mut self, covered: impl Fn(&FsOp) -> bool) {
        for p in std::mem::take(&mut self.pending) {
            if p.sync_failed || !covered(&p.op) {
                self.pending.push(p);
                continue;
            }
            self.base.apply(&p.op);
            // A write whose sync failed cannot reappear once the same bytes have been overwritten durably.
            self.pending.retain(|earlier| !p.op.overwrites(&earlier.op));
        }
    }

    /// Returns the operations that a crash may lose, oldest first.
    pub fn pending(&self) -> impl ExactSizeIterator<Item = &FsOp> {
        self.pending.iter().map(|p| &p.op)
    }

    /// Returns the state after a crash in which each pending operation has the corresponding entry of `fates`
    /// as its outcome. Operations beyond the end of `fates` are lost.
    pub fn image(&self, fates: &[Fate]) -> FsState {
        let mut state = self.base.clone();
        for (p, fate) in self.pending.iter().zip(fates) {
            match (fate, &p.op) {
                (Fate::Lost, _) => {}
                (Fate::Torn(tear), FsOp::Write(ino, at, bytes)) => {
                    tear_write(&mut state, *ino, *at, bytes, *tear);
                    if self.lies.tear_neighbours {
                        lose_neighbours(state.contents(*ino), *at, bytes.len());
                    }
                }
                (_, op) => state.apply(op),
            }
        }
        // A file is unreachable if its directory did not survive the crash.
        let dirs = &state.dirs;
        state.names.retain(|path, _| path.parent().is_some_and(|p| dirs.contains(p)));
        state
    }

    /// Returns the durable contents of a file for modification, to simulate corruption on disk.
    pub(crate) fn edit(&mut self, path: &Path) -> Option<&mut Vec<u8>> {
        self.base.edit(path)
    }
}

fn tear_write(state: &mut FsState, ino: Ino, at: u64, bytes: &[u8], tear: Tear) {
    let file = state.contents(ino);
    let n = bytes.len();
    match tear {
        Tear::Prefix(k) => write_at(file, at, bytes.get(..k).unwrap_or(bytes)),
        Tear::Suffix(k) => {
            let k = k.min(n);
            write_at(file, at + k as u64, bytes.get(k..).unwrap_or(&[]));
        }
        Tear::Hole(from, to) => {
            let (from, to) = (from.min(n), to.clamp(from.min(n), n));
            write_at(file, at, bytes.get(..from).unwrap_or(&[]));
            write_at(file, at + to as u64, bytes.get(to..).unwrap_or(&[]));
        }
        Tear::LengthOnly => {
            let end = index(at).saturating_add(n);
            if file.len() < end {
                file.resize(end, 0);
            }
        }
    }
}

/// Zeroes the bytes that share a sector with the write but are not part of it.
fn lose_neighbours(file: &mut [u8], at: u64, len: usize) {
    let start = index(at);
    let end = index(at).saturating_add(len);
    let first = start - start % SECTOR;
    let last = end.next_multiple_of(SECTOR).min(file.len());
    if let Some(before) = file.get_mut(first..start.min(last)) {
        before.fill(0);
    }
    if let Some(after) = file.get_mut(end.min(last)..last) {
        after.fill(0);
    }
}

/// The smallest unit that a disk writes atomically, in bytes.
pub const SECTOR: usize = 512;

#[cfg(test)]
mod tests {
    use super::*;

    fn write(ino: Ino, at: u64, bytes: &[u8]) -> FsOp {
        FsOp::Write(ino, at, Arc::from(bytes))
    }

    fn dir() -> PathBuf {
        PathBuf::from("/d")
    }

    fn two_ops() -> Media {
        let mut base = FsState::default();
        base.dirs.insert(dir());
        let mut m = Media::new(base, DiskLies::default());
        m.record(&FsOp::Create(dir().join("a"), 1));
        m.record(&write(1, 0, b"hello"));
        m
    }

    #[test]
    fn an_unsynced_name_may_be_lost_although_its_contents_are_durable() {
        let mut m = two_ops();
        m.record(&FsOp::SyncFile(1));
        assert_eq!(m.pending().len(), 1);
        assert_eq!(m.image(&[Fate::Lost]).read(&dir().join("a")), None);
        assert_eq!(m.image(&[Fate::Kept]).read(&dir().join("a")), Some(&b"hello"[..]));
    }

    #[test]
    fn a_synced_name_without_synced_contents_is_an_empty_file() {
        let mut m = two_ops();
        m.record(&FsOp::SyncDir(dir()));
        assert_eq!(m.image(&[Fate::Lost]).read(&dir().join("a")), Some(&b""[..]));
        let torn = m.image(&[Fate::Torn(Tear::Hole(1, 3))]);
        assert_eq!(torn.read(&dir().join("a")), Some(&b"h\0\0lo"[..]));
    }

    #[test]
    fn a_later_sync_does_not_cover_writes_whose_sync_failed() {
        let mut m = two_ops();
        m.record(&FsOp::SyncDir(dir()));
        m.record(&FsOp::SyncFailed(1));
        m.record(&FsOp::SyncFile(1));
        assert_eq!(m.image(&[Fate::Lost]).read(&dir().join("a")), Some(&b""[..]));
    }

    #[test]
    fn a_write_whose_sync_failed_does_not_undo_its_durable_replacement() {
        let mut m = two_ops();
        for op in [FsOp::SyncDir(dir()), FsOp::SyncFailed(1), write(1, 0, b"again"), FsOp::SyncFile(1)] {
            m.record(&op);
        }
        assert_eq!(m.image(&[Fate::Kept]).read(&dir().join("a")), Some(&b"again"[..]));
    }

    #[test]
    fn a_rename_keeps_one_of_the_two_names() {
        let mut m = two_ops();
        m.record(&FsOp::SyncFile(1));
        m.record(&FsOp::SyncDir(dir()));
        m.record(&FsOp::Rename(dir().join("a"), dir().join("b"), 1));
        let names = |s: FsState| s.names.into_keys().collect::<Vec<_>>();
        assert_eq!(names(m.image(&[Fate::Lost])), vec![dir().join("a")]);
        assert_eq!(names(m.image(&[Fate::Kept])), vec![dir().join("b")]);
    }
}
