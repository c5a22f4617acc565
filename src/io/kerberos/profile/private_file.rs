//! A file without a name, which libkrb5 reads through `/proc/self/fd`.
//!
//! It lasts exactly as long as this value, whatever happens to the temporary directory.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, Write as _};
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::PathBuf;

use rustix::fs::{MemfdFlags, memfd_create};
use rustix::process::{DumpableBehavior, dumpable_behavior, set_dumpable_behavior};

use crate::os::entropy;

#[derive(Debug)]
pub(super) struct PrivateFile(OwnedFd);

impl PrivateFile {
    pub(super) fn new(contents: &[u8]) -> io::Result<PrivateFile> {
        // Linux before 3.17 has no files in memory.
        let in_memory = memfd_create("krb5.conf", MemfdFlags::CLOEXEC).map(File::from);
        let in_memory = in_memory.map_err(io::Error::from).and_then(|file| PrivateFile::fill(file, contents));
        in_memory.or_else(|_| PrivateFile::fill(unlinked_file()?, contents))
    }

    fn fill(mut file: File, contents: &[u8]) -> io::Result<PrivateFile> {
        file.write_all(contents)?;
        // The file has to stay readable if the process changes its user.
        file.set_permissions(Permissions::from_mode(0o444))?;
        let private = PrivateFile(file.into());
        // libkrb5 silently skips a file that it cannot open.
        File::open(private.path())?;
        Ok(private)
    }

    pub(super) fn path(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.0.as_raw_fd()).into()
    }

    /// Fails unless all threads can open the file. Once a process has forbidden core dumps, Linux before 3.12
    /// lets only its main thread into `/proc/self/fd`.
    pub(super) fn check_access_from_threads(&self) -> io::Result<()> {
        let path = self.path();
        let previous = dumpable_behavior()?;
        set_dumpable_behavior(DumpableBehavior::NotDumpable)?;
        let opened = std::thread::Builder::new().spawn(move || File::open(path).map(drop));
        let opened = opened.and_then(|thread| thread.join().expect("opening a file does not panic"));
        // Only the kernel can select the third state, in which the process is no more open than it is now.
        if previous == DumpableBehavior::Dumpable {
            set_dumpable_behavior(previous)?;
        }
        opened
    }
}

fn unlinked_file() -> io::Result<File> {
    let path = std::env::temp_dir().join(format!("oxkeeper-krb5-{:016x}", entropy::seed()));
    let created = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path);
    let file = created.map_err(|error| io::Error::other(format!("{}: {error}", path.display())))?;
    fs::remove_file(&path)?;
    Ok(file)
}
