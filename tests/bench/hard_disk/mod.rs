//! A simulated hard disk with ext4 and a journal.
//!
//! The file system is on a loop device, whose backing file a child process serves from memory through FUSE. The
//! child delays writes and flushes as the [`Model`] says.
//!
//! # Invariants
//!
//! * The child unmounts the disk when its standard input ends, which also releases the loop device. It has a
//!   process group of its own, so it also does so when the benchmark is interrupted or killed.

mod fuse;
mod model;

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;
use std::time::Instant;

use tempfile::TempDir;

use crate::procfs::block_device;
use model::Model;

/// Enough for the logs of the longest warm-up. Only the parts that are written take memory.
const SIZE: usize = 4 << 30;
/// The names of the backing file and of the mount point in the disk's directory.
const IMAGE: &str = "image";
const MOUNT_POINT: &str = "mounted";
/// Index of the completed flush requests in the `stat` file of a block device.
const FLUSHES_FIELD: usize = 15;

/// A mounted disk. It has no delays until [`HardDisk::enable_delays`] is called.
pub struct HardDisk {
    child: Child,
    dir: TempDir,
}

impl HardDisk {
    /// Creates a disk, and mounts it below `base`.
    pub fn mount(base: &Path) -> io::Result<Self> {
        let dir = tempfile::Builder::new().prefix("hard-disk-").tempdir_in(base)?;
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("--hard-disk").arg(dir.path()).process_group(0);
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let mut disk = Self { child, dir };
        let ready = disk.child.stdout.take().expect("the output is a pipe").read_exact(&mut [0]);
        ready.map_err(|_| {
            io::Error::other(
                "cannot mount a hard disk, which needs root, /dev/fuse, loop devices and mkfs.ext4",
            )
        })?;
        Ok(disk)
    }

    /// The root of the file system.
    pub fn path(&self) -> PathBuf {
        self.dir.path().join(MOUNT_POINT)
    }

    /// The process that serves the device.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    pub fn enable_delays(&self) -> io::Result<()> {
        self.child.stdin.as_ref().expect("the input is a pipe").write_all(b"\n")
    }

    /// Returns the number of flush requests that the device has completed.
    pub fn flushes(&self) -> io::Result<u64> {
        let stat = fs::read_to_string(block_device(&self.path())?.join("stat"))?;
        let flushes = stat.split_ascii_whitespace().nth(FLUSHES_FIELD).and_then(|field| field.parse().ok());
        flushes.ok_or_else(|| io::Error::other("the kernel does not count flushes; use Linux 5.5 or later"))
    }
}

impl Drop for HardDisk {
    fn drop(&mut self) {
        // This closes the child's input first.
        let _ = self.child.wait();
    }
}

/// The main function of the child process. It prints a line when the disk is mounted below `dir`.
pub fn serve(dir: &Path) -> io::Result<()> {
    let image = dir.join(IMAGE);
    File::create(&image)?;
    let device = fuse::mount(&image)?;
    let has_delays = AtomicBool::new(false);
    thread::scope(|scope| {
        // This thread ends when the loop device has released the file, after the file system's last write.
        let server = scope.spawn(|| fuse::serve(device, &mut Platter::new(&has_delays)));
        let outcome = mount_until_input_ends(&image, &dir.join(MOUNT_POINT), &has_delays);
        unmount(&image)?;
        server.join().map_err(|_| io::Error::other("the disk's thread panicked"))?.and(outcome)
    })
}

fn mount_until_input_ends(image: &Path, mount_point: &Path, has_delays: &AtomicBool) -> io::Result<()> {
    fs::create_dir(mount_point)?;
    // The disk already contains zeros. Without these options, ext4 would write them again, partly in the
    // background during the measurement.
    run(Command::new("mkfs.ext4")
        .args(["-q", "-F", "-j", "-E", "nodiscard,lazy_journal_init=1"])
        .arg(image))?;
    run(Command::new("mount").args(["-t", "ext4", "-o", "loop,noinit_itable"]).arg(image).arg(mount_point))?;
    if writeln!(io::stdout()).is_ok() {
        io::stdin().lines().map_while(Result::ok).for_each(|_| has_delays.store(true, Relaxed));
    }
    has_delays.store(false, Relaxed);
    unmount(mount_point)
}

/// The unmount is lazy, because after an interruption a server may still have files open.
fn unmount(mount_point: &Path) -> io::Result<()> {
    run(Command::new("umount").arg("--lazy").arg(mount_point))
}

fn run(command: &mut Command) -> io::Result<()> {
    let program = command.get_program().display().to_string();
    let output = command.output().map_err(|e| io::Error::other(format!("cannot run {program}: {e}")))?;
    if !output.status.success() {
        return Err(io::Error::other(format!(
            "{program}: {}",
            String::from_utf8_lossy(&output.stderr).trim()
        )));
    }
    Ok(())
}

/// The contents of the disk, with the timing of the model.
struct Platter<'a> {
    bytes: Vec<u8>,
    model: Model,
    has_delays: &'a AtomicBool,
}

impl<'a> Platter<'a> {
    fn new(has_delays: &'a AtomicBool) -> Self {
        Self { bytes: vec![0; SIZE], model: Model::new(Instant::now()), has_delays }
    }

    fn read(&self, offset: usize, length: usize) -> &[u8] {
        &self.bytes[offset.min(SIZE)..(offset + length).min(SIZE)]
    }

    fn write(&mut self, offset: usize, data: &[u8]) {
        self.bytes[offset..offset + data.len()].copy_from_slice(data);
        if self.has_delays.load(Relaxed) {
            thread::sleep(self.model.write(Instant::now(), offset, data.len()));
        }
    }

    fn flush(&mut self) {
        thread::sleep(self.model.flush(Instant::now()));
    }
}
