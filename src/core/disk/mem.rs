//! An in-memory [`Disk`] with fault injection, used by the simulator and the crash tests.
//!
//! A running process sees its own writes immediately, as it would through the page cache. A simulated crash
//! leaves one of the states that the model in [`super::media`] allows.
//!
//! Changes and syncs are counted, so a test can make the n-th operation fail, either once or from then on. A
//! write that fails with an injected ENOSPC may still store a part of its data.

use super::media::{DiskLies, Fate, FsOp, FsState, Ino, Media};
use super::{DirEntry, Disk, DiskFile, DiskSpace, Synced};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The error that an injected failure returns.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum InjectedIoError {
    /// EIO.
    Io,
    /// ENOSPC.
    NoSpace,
}

impl InjectedIoError {
    fn error(self) -> io::Error {
        match self {
            InjectedIoError::Io => io::Error::other("injected input/output error"),
            InjectedIoError::NoSpace => {
                io::Error::new(io::ErrorKind::StorageFull, "injected: no space left on device")
            }
        }
    }
}

/// A scheduled failure of operation number `at`, and of all later operations if `sticky` is set.
#[derive(Clone, Copy, Debug)]
struct ScheduledDiskFault {
    at: u64,
    fault: InjectedIoError,
    sticky: bool,
}

#[derive(Default)]
struct MemDiskState {
    /// The file system as the running process sees it, including unsynced changes.
    now: FsState,
    media: Media,
    history: Vec<FsOp>,
    recording: bool,
    next_ino: Ino,
    ops: u64,
    bytes_read: u64,
    plan: Option<ScheduledDiskFault>,
    capacity: Option<u64>,
    /// Whether the capacity is missing from the reported free space.
    is_quota: bool,
    free_inodes: Option<u64>,
    refuses_directories: bool,
    /// Nothing can be renamed to a path that ends like this.
    refused_target: Option<PathBuf>,
    /// Directories whose file system reports no size.
    without_size: Vec<PathBuf>,
    unreadable: Vec<PathBuf>,
}

impl MemDiskState {
    /// Counts an operation, and fails it if a fault is scheduled for it.
    fn count_op(&mut self) -> io::Result<()> {
        self.ops += 1;
        match self.plan {
            Some(p) if self.ops == p.at || (p.sticky && self.ops > p.at) => Err(p.fault.error()),
            _ => Ok(()),
        }
    }

    fn perform(&mut self, op: FsOp) {
        self.now.apply(&op);
        self.media.record(&op);
        if self.recording {
            self.history.push(op);
        }
    }

    fn used(&self) -> u64 {
        self.now.names.values().filter_map(|i| self.now.files.get(i)).map(|f| f.len() as u64).sum()
    }

    /// Fails with ENOSPC if growing the file to `len` bytes would exceed the capacity.
    fn check_capacity(&self, ino: Ino, len: u64) -> io::Result<()> {
        let Some(capacity) = self.capacity else { return Ok(()) };
        let have = self.now.files.get(&ino).map_or(0, |f| f.len() as u64);
        let grow = len.saturating_sub(have);
        if grow > 0 && self.used() + grow > capacity { Err(InjectedIoError::NoSpace.error()) } else { Ok(()) }
    }
}

/// A handle to an in-memory disk. Clones refer to the same disk.
#[derive(Clone, Default)]
pub struct MemDisk(Arc<Mutex<MemDiskState>>);

impl MemDisk {
    /// Creates an empty disk.
    pub fn new() -> MemDisk {
        MemDisk::default()
    }

    /// Creates a disk that contains `state`, all of which is durable.
    pub fn with(state: FsState) -> MemDisk {
        let next_ino = state.files.keys().next_back().map_or(1, |i| i + 1);
        let world = MemDiskState {
            now: state.clone(),
            media: Media::new(state, DiskLies::default()),
            next_ino,
            ..MemDiskState::default()
        };
        MemDisk(Arc::new(Mutex::new(world)))
    }

    fn world(&self) -> MutexGuard<'_, MemDiskState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts recording operations for [`MemDisk::history`], and returns the current state.
    pub fn record(&self) -> FsState {
        let mut w = self.world();
        w.recording = true;
        w.history.clear();
        w.now.clone()
    }

    /// Returns the total size of all files in bytes.
    pub fn used(&self) -> u64 {
        self.world().used()
    }

    /// Returns the operations since the last call to [`MemDisk::record`].
    pub fn history(&self) -> Vec<FsOp> {
        self.world().history.clone()
    }

    /// Returns the number of changes and syncs so far. Reads are not counted.
    pub fn ops(&self) -> u64 {
        self.world().ops
    }

    /// Returns the number of bytes read so far.
    pub fn bytes_read(&self) -> u64 {
        self.world().bytes_read
    }

    /// Makes operation number `at` fail, counted from the creation of the disk. If `sticky` is set, all later
    /// operations fail too.
    pub fn fail_at(&self, at: u64, fault: InjectedIoError, sticky: bool) {
        self.world().plan = Some(ScheduledDiskFault { at, fault, sticky });
    }

    /// Cancels the scheduled failure and makes all files readable again.
    pub fn heal(&self) {
        let mut w = self.world();
        w.plan = None;
        w.unreadable.clear();
    }

    /// Limits the total size of all files to `bytes`. `None` removes the limit.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        self.world().capacity = bytes;
    }

    /// Makes the creation of directories fail for lack of space, as when the last free inodes were used for files.
    #[cfg(test)]
    pub(crate) fn refuse_directories(&self, refuses: bool) {
        self.world().refuses_directories = refuses;
    }

    /// Makes a rename to a path that ends with `target` fail for lack of space, as when a directory cannot grow.
    #[cfg(test)]
    pub(crate) fn refuse_rename(&self, target: Option<&str>) {
        self.world().refused_target = target.map(PathBuf::from);
    }

    /// Turns the capacity into a quota, which the reported free space does not show.
    #[cfg(test)]
    pub(crate) fn hide_capacity(&self) {
        self.world().is_quota = true;
    }

    /// Sets the number that is reported. It does not limit the creation of files.
    #[cfg(test)]
    pub(crate) fn set_free_inodes(&self, free: u64) {
        self.world().free_inodes = Some(free);
    }

    /// Makes the file system at and below `dir` report no size. The capacity still applies.
    #[cfg(test)]
    pub(crate) fn hide_size(&self, dir: &Path) {
        self.world().without_size.push(dir.to_owned());
    }

    /// Makes reads of this file fail with EIO.
    pub fn make_unreadable(&self, path: &Path) {
        self.world().unreadable.push(path.to_owned());
    }

    /// Simulates silent corruption by applying `edit` to both the durable and the cached contents of a file.
    /// Returns whether the file exists.
    pub fn damage(&self, path: &Path, edit: impl Fn(&mut Vec<u8>)) -> bool {
        let mut w = self.world();
        if let Some(file) = w.media.edit(path) {
            edit(file);
        }
        w.now.edit(path).map(edit).is_some()
    }

    /// Returns the file system as the running process sees it.
    pub fn state(&self) -> FsState {
        self.world().now.clone()
    }

    /// Returns the disk as it could be after a crash at this moment.
    ///
    /// `choose(n)` must return a number less than `n`. For each pending operation, `choose(4)` decides the
    /// outcome: 0 and 1 keep the operation, 2 loses it, and 3 tears it if it is a write and loses it
    /// otherwise.
    pub fn crash(&self, choose: &mut dyn FnMut(usize) -> usize) -> MemDisk {
        self.crash_with(|media| media.pending().map(|op| draw(op, choose)).collect())
    }

    /// Returns the disk after a crash at this moment, with `fates` deciding the outcome of each pending
    /// operation.
    pub fn crash_with(&self, fates: impl FnOnce(&Media) -> Vec<Fate>) -> MemDisk {
        let w = self.world();
        MemDisk::with(w.media.image(&fates(&w.media)))
    }

    /// Returns the disk after a crash that loses every pending operation.
    pub fn crash_losing_all(&self) -> MemDisk {
        MemDisk::with(self.world().media.image(&[]))
    }
}

fn draw(op: &FsOp, choose: &mut dyn FnMut(usize) -> usize) -> Fate {
    use super::media::Tear;
    match (choose(4), op) {
        (0 | 1, _) => Fate::Kept,
        (3, FsOp::Write(_, _, bytes)) => {
            let cut = choose(bytes.len() + 1);
            Fate::Torn(match choose(4) {
                0 => Tear::Prefix(cut),
                1 => Tear::Suffix(cut),
                2 => Tear::Hole(cut, cut + choose(bytes.len() + 1)),
                _ => Tear::LengthOnly,
            })
        }
        _ => Fate::Lost,
    }
}

fn missing(path: &Path) -> io::Error {
    io::Error::new(io::ErrorKind::NotFound, format!("{}: no such file or directory", path.display()))
}

impl Disk for MemDisk {
    type File = MemFile;

    fn open_read(&self, path: &Path) -> io::Result<MemFile> {
        let ino = *self.world().now.names.get(path).ok_or_else(|| missing(path))?;
        Ok(MemFile { disk: self.clone(), ino, path: path.to_owned(), log_end: None })
    }

    fn open_write(&self, path: &Path) -> io::Result<MemFile> {
        self.open_read(path)
    }

    fn create_new(&self, path: &Path) -> io::Result<MemFile> {
        let mut w = self.world();
        w.count_op()?;
        if w.now.names.contains_key(path) {
            return Err(io::Error::new(io::ErrorKind::AlreadyExists, format!("{}: exists", path.display())));
        }
        if !path.parent().is_some_and(|p| w.now.dirs.contains(p)) {
            return Err(missing(path));
        }
        let ino = w.next_ino;
        w.next_ino += 1;
        w.perform(FsOp::Create(path.to_owned(), ino));
        drop(w);
        Ok(MemFile { disk: self.clone(), ino, path: path.to_owned(), log_end: None })
    }

    fn create_log(&self, path: &Path) -> io::Result<MemFile> {
        Ok(MemFile { log_end: Some(0), ..self.create_new(path)? })
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut w = self.world();
        w.count_op()?;
        let ino = *w.now.names.get(from).ok_or_else(|| missing(from))?;
        if w.refused_target.as_ref().is_some_and(|target| to.ends_with(target)) {
            return Err(InjectedIoError::NoSpace.error());
        }
        w.perform(FsOp::Rename(from.to_owned(), to.to_owned(), ino));
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let mut w = self.world();
        w.count_op()?;
        if !w.now.names.contains_key(path) {
            return Err(missing(path));
        }
        w.perform(FsOp::Remove(path.to_owned()));
        Ok(())
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        if !self.list(path)?.is_empty() {
            return Err(io::ErrorKind::DirectoryNotEmpty.into());
        }
        let mut w = self.world();
        w.count_op()?;
        w.perform(FsOp::Remove(path.to_owned()));
        Ok(())
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        let mut w = self.world();
        let mut todo: Vec<PathBuf> =
            path.ancestors().filter(|p| !w.now.dirs.contains(*p)).map(Path::to_owned).collect();
        while let Some(dir) = todo.pop() {
            w.count_op()?;
            if w.refuses_directories {
                return Err(InjectedIoError::NoSpace.error());
            }
            w.perform(FsOp::Mkdir(dir));
        }
        Ok(())
    }

    fn list(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        let w = self.world();
        if !w.now.dirs.contains(path) {
            return Err(missing(path));
        }
        let here = |p: &Path| p.parent() == Some(path);
        let name = |p: &Path| p.file_name().map(|n| n.to_string_lossy().into_owned());
        let files = w.now.names.keys().filter(|p| here(p)).filter_map(|p| name(p));
        let dirs = w.now.dirs.iter().filter(|p| here(p)).filter_map(|p| name(p));
        Ok(files
            .map(|name| DirEntry { name, is_dir: false })
            .chain(dirs.map(|name| DirEntry { name, is_dir: true }))
            .collect())
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        let w = self.world();
        Ok(w.now.names.contains_key(path) || w.now.dirs.contains(path))
    }

    fn writable(&self, path: &Path) -> io::Result<bool> {
        Ok(self.world().now.dirs.contains(path))
    }

    fn sync_dir(&self, path: &Path) -> io::Result<Synced> {
        let mut w = self.world();
        w.count_op()?;
        w.perform(FsOp::SyncDir(path.to_owned()));
        Ok(Synced::by_disk())
    }

    fn lock(&self, _folder: &Path) -> io::Result<()> {
        // Only one process ever uses an in-memory disk.
        Ok(())
    }

    fn is_same_file_system(&self, a: &Path, b: &Path) -> bool {
        self.world().without_size.iter().all(|dir| a.starts_with(dir) == b.starts_with(dir))
    }

    fn space(&self, path: &Path) -> io::Result<Option<DiskSpace>> {
        let w = self.world();
        if w.without_size.iter().any(|dir| path.starts_with(dir)) {
            return Ok(None);
        }
        let total = w.capacity.filter(|_| !w.is_quota).unwrap_or(1 << 40);
        Ok(Some(DiskSpace { free: total.saturating_sub(w.used()), total, free_inodes: w.free_inodes }))
    }
}

/// An open file of a [`MemDisk`]. Like a file descriptor, it keeps referring to the same file after a rename
/// or removal.
pub struct MemFile {
    disk: MemDisk,
    ino: Ino,
    path: PathBuf,
    /// For a file from [`Disk::create_log`], the offset at which the next write must start.
    log_end: Option<u64>,
}

impl DiskFile for MemFile {
    fn len(&self) -> io::Result<u64> {
        Ok(self.disk.world().now.files.get(&self.ino).map_or(0, |f| f.len() as u64))
    }

    fn read_at(&self, buf: &mut [u8], at: u64) -> io::Result<usize> {
        let mut w = self.disk.world();
        if w.unreadable.contains(&self.path) {
            return Err(InjectedIoError::Io.error());
        }
        let file = w.now.files.get(&self.ino).map_or(&[][..], |f| f.as_slice());
        let rest = usize::try_from(at).ok().and_then(|at| file.get(at..)).unwrap_or(&[]);
        let n = rest.len().min(buf.len());
        if let (Some(to), Some(from)) = (buf.get_mut(..n), rest.get(..n)) {
            to.copy_from_slice(from);
        }
        w.bytes_read += n as u64;
        Ok(n)
    }

    fn write_all_at(&mut self, bytes: &[u8], at: u64) -> io::Result<()> {
        if let Some(end) = &mut self.log_end {
            assert_eq!(at, *end, "a log is only appended to");
            *end += bytes.len() as u64;
        }
        let mut w = self.disk.world();
        let fits = w.count_op().and_then(|()| w.check_capacity(self.ino, at + bytes.len() as u64));
        if let Err(e) = fits {
            // An injected ENOSPC stores half of the data, as a real partial write might. With a capacity
            // limit, nothing is stored.
            if super::is_full(&e) && bytes.len() > 1 && w.capacity.is_none() {
                let part = bytes.get(..bytes.len() / 2).unwrap_or(&[]);
                w.perform(FsOp::Write(self.ino, at, Arc::from(part)));
            }
            return Err(e);
        }
        w.perform(FsOp::Write(self.ino, at, Arc::from(bytes)));
        Ok(())
    }

    fn set_len(&mut self, len: u64) -> io::Result<()> {
        self.log_end = self.log_end.map(|end| end.min(len));
        let mut w = self.disk.world();
        w.count_op()?;
        w.perform(FsOp::SetLen(self.ino, len));
        Ok(())
    }

    fn preallocate(&mut self, len: u64) -> io::Result<()> {
        let mut w = self.disk.world();
        w.count_op()?;
        w.check_capacity(self.ino, len)?;
        w.perform(FsOp::Extend(self.ino, len));
        Ok(())
    }

    fn release(&mut self, _from: u64) {
        // This disk accounts for space by file length, so there is nothing to free.
    }

    fn sync(&mut self) -> io::Result<Synced> {
        let mut w = self.disk.world();
        if let Err(e) = w.count_op() {
            w.perform(FsOp::SyncFailed(self.ino));
            return Err(e);
        }
        w.perform(FsOp::SyncFile(self.ino));
        Ok(Synced::by_disk())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn disk() -> MemDisk {
        let d = MemDisk::new();
        d.create_dir_all(Path::new("/d")).unwrap();
        d
    }

    #[test]
    fn replace_survives_every_loss_with_the_old_or_the_new_text() {
        let d = disk();
        let p = Path::new("/d/f");
        let _ = d.sync_dir(Path::new("/")).unwrap();
        let _ = d.replace(p, b"old").unwrap();
        let _ = d.replace(p, b"new").unwrap();
        assert_eq!(d.crash_losing_all().read_small(p, 10).unwrap(), b"new");
    }

    #[test]
    fn the_chosen_operation_fails_and_only_that_one() {
        let d = disk();
        let mut f = d.create_new(Path::new("/d/f")).unwrap();
        d.fail_at(d.ops() + 2, InjectedIoError::Io, false);
        f.write_all_at(b"x", 0).unwrap();
        assert!(f.sync().is_err());
        assert!(f.sync().is_ok());
        assert!(!d.crash_losing_all().exists(Path::new("/d/f")).unwrap());
    }

    #[test]
    fn a_full_disk_accepts_writes_again_after_a_removal() {
        let d = disk();
        d.set_capacity(Some(10));
        let mut f = d.create_new(Path::new("/d/f")).unwrap();
        f.write_all_at(&[1; 8], 0).unwrap();
        let mut g = d.create_new(Path::new("/d/g")).unwrap();
        assert!(super::super::is_full(&g.write_all_at(&[1; 8], 0).unwrap_err()));
        d.remove(Path::new("/d/f")).unwrap();
        g.write_all_at(&[1; 8], 0).unwrap();
    }
}
