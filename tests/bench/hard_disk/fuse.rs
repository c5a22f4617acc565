//! The part of the FUSE protocol that a single file of fixed size needs. The names are those of `linux/fuse.h`.

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;
use std::process::Command;

use rustix::io::Errno;

use super::{Platter, SIZE, run};

const FORGET: u32 = 2;
const GETATTR: u32 = 3;
const OPEN: u32 = 14;
const READ: u32 = 15;
const WRITE: u32 = 16;
const STATFS: u32 = 17;
const FSYNC: u32 = 20;
const INIT: u32 = 26;
const INTERRUPT: u32 = 36;
const BATCH_FORGET: u32 = 42;

/// The sizes of `fuse_in_header`, `fuse_out_header` and `fuse_write_in`.
const IN_HEADER: usize = 40;
const OUT_HEADER: usize = 16;
const WRITE_IN: usize = 40;

const MAX_WRITE: usize = 128 << 10;
const BIG_WRITES: u32 = 1 << 5;
/// Bypasses the page cache, so that the model sees each write of the loop device when it happens.
const FOPEN_DIRECT_IO: u32 = 1;

/// Mounts a FUSE file over `file`, and returns the device from which its requests are read.
pub(super) fn mount(file: &Path) -> io::Result<File> {
    let device = File::options().read(true).write(true).open("/dev/fuse");
    let device = device.map_err(|e| io::Error::other(format!("cannot open /dev/fuse: {e}")))?;
    let mut command = Command::new("mount");
    command.args(["--internal-only", "-t", "fuse", "-o", "fd=0,rootmode=100000,user_id=0,group_id=0"]);
    run(command.arg("hard-disk").arg(file).stdin(device.try_clone()?))?;
    Ok(device)
}

/// Answers requests one after another, until the file is unmounted and no longer in use.
pub(super) fn serve(mut device: File, platter: &mut Platter) -> io::Result<()> {
    let mut request = vec![0; 2 * MAX_WRITE];
    loop {
        let length = match device.read(&mut request) {
            Err(e) if matches!(Errno::from_io_error(&e), Some(Errno::NODEV | Errno::CONNABORTED)) => {
                return Ok(());
            }
            length => length?,
        };
        let (header, body) = request[..length].split_at(IN_HEADER);
        let opcode = u32::from_ne_bytes(field(header, 4));
        if matches!(opcode, FORGET | BATCH_FORGET | INTERRUPT) {
            continue;
        }
        let (error, reply) = match answer(opcode, body, platter) {
            Some(reply) => (0, reply),
            None => (-Errno::NOSYS.raw_os_error(), Vec::new()),
        };
        let length = (OUT_HEADER + reply.len()) as u32;
        let unique: [u8; 8] = field(header, 8);
        // The kernel rejects the reply to a request that it has given up. Other errors recur in the next read.
        let _ =
            device.write_all(&[&length.to_ne_bytes()[..], &error.to_ne_bytes(), &unique, &reply].concat());
    }
}

/// Executes a request, and returns the body of the reply. Returns `None` if the operation is not supported.
fn answer(opcode: u32, body: &[u8], platter: &mut Platter) -> Option<Vec<u8>> {
    let offset = || u64::from_ne_bytes(field(body, 8)) as usize;
    let size = || u32::from_ne_bytes(field(body, 16));
    Some(match opcode {
        INIT => init_out(),
        GETATTR => attr_out(),
        OPEN => structure(16, &[(8, &FOPEN_DIRECT_IO.to_ne_bytes())]),
        STATFS => structure(80, &[]),
        READ => platter.read(offset(), size() as usize).to_vec(),
        WRITE => {
            platter.write(offset(), &body[WRITE_IN..]);
            structure(8, &[(0, &size().to_ne_bytes())])
        }
        FSYNC => {
            platter.flush();
            Vec::new()
        }
        _ => return None,
    })
}

fn init_out() -> Vec<u8> {
    let major = 7_u32.to_ne_bytes();
    let minor = 31_u32.to_ne_bytes();
    let flags = BIG_WRITES.to_ne_bytes();
    let max_write = (MAX_WRITE as u32).to_ne_bytes();
    structure(64, &[(0, &major), (4, &minor), (12, &flags), (20, &max_write)])
}

fn attr_out() -> Vec<u8> {
    let inode = 1_u64.to_ne_bytes();
    let size = (SIZE as u64).to_ne_bytes();
    let mode = 0o100_600_u32.to_ne_bytes();
    let links = 1_u32.to_ne_bytes();
    structure(104, &[(16, &inode), (24, &size), (76, &mode), (80, &links)])
}

/// Builds a structure of `size` bytes from the offsets and values of its fields. All other fields are zero.
fn structure(size: usize, fields: &[(usize, &[u8])]) -> Vec<u8> {
    let mut bytes = vec![0; size];
    for (offset, value) in fields {
        bytes[*offset..offset + value.len()].copy_from_slice(value);
    }
    bytes
}

fn field<const N: usize>(bytes: &[u8], offset: usize) -> [u8; N] {
    *bytes[offset..].first_chunk().expect("the kernel sends whole structures")
}
