//! The tar form of an archive. It is written as a stream in one pass, and is read in place through an index
//! of its members.
//!
//! # Invariants
//!
//! * Only regular files and directories are accepted in a tar file. Nothing is ever extracted to a path that
//!   the tar file specifies.
//! * A tar file that lacks the end-of-archive marker, or has nonzero bytes after it, is rejected as truncated
//!   or modified.

use super::checksum::{CopyThrottle, write_all};
use super::disk::MemberLocation;
use super::manifest::{LogMember, MANIFEST, Manifest, SnapshotMember};
use super::plan::{BackupPlan, PlannedMember};
use crate::common::error::CommandError;
use crate::common::limits::{ARCHIVE_MANIFEST_BYTES, ARCHIVE_MEMBERS};
use crate::common::progress::Progress;
use crate::disk::{Disk, DiskFile};
use std::collections::BTreeMap;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

/// The tar block size. Every header and every padded member is a multiple of it.
const RECORD: u64 = 512;
/// The length of the end-of-archive marker, which is two blocks of zeros.
const END: u64 = 2 * RECORD;

/// Writes a full backup as a tar stream, and returns its manifest. `seconds` is the modification time of the
/// members, as a Unix timestamp.
pub(crate) fn write<D: Disk>(
    mut manifest: Manifest,
    plan: BackupPlan<D>,
    seconds: u64,
    pace: &mut CopyThrottle,
    progress: &mut Progress,
    out: &mut dyn Write,
) -> Result<Manifest, CommandError> {
    for (member, piece) in plan.snapshots {
        let file = write_member(&piece, seconds, pace, progress, out)?;
        manifest.snapshots.push(SnapshotMember { file, ..member });
    }
    for (member, piece) in plan.logs {
        let file = write_member(&piece, seconds, pace, progress, out)?;
        manifest.logs.push(LogMember { file, ..member });
    }
    manifest.digest = plan.digest;
    // The manifest comes last, because the checksums are only known once the members have been copied.
    let bytes = manifest.to_bytes();
    write_header(MANIFEST, bytes.len() as u64, seconds, out)?;
    write_all(out, &bytes)?;
    write_padding(bytes.len() as u64, out)?;
    write_all(out, &[0; END as usize])?;
    out.flush().map_err(CommandError::Output)?;
    Ok(manifest)
}

fn write_member<D: Disk>(
    piece: &PlannedMember<D>,
    seconds: u64,
    pace: &mut CopyThrottle,
    progress: &mut Progress,
    out: &mut dyn Write,
) -> Result<super::manifest::FileSums, CommandError> {
    write_header(&piece.name, piece.size(), seconds, out)?;
    let mut at = 0;
    progress.begin(Path::new(&piece.name), 0);
    let sums = piece.copy(pace, &mut |bytes| {
        at += bytes.len() as u64;
        progress.set_offset(at);
        write_all(out, bytes)
    })?;
    write_padding(piece.size(), out)?;
    Ok(sums)
}

fn write_header(name: &str, size: u64, seconds: u64, out: &mut dyn Write) -> Result<(), CommandError> {
    let mut header = tar::Header::new_gnu();
    header.set_path(name).map_err(CommandError::Output)?;
    header.set_size(size);
    header.set_mode(0o600);
    header.set_mtime(seconds);
    header.set_cksum();
    write_all(out, header.as_bytes())
}

fn write_padding(size: u64, out: &mut dyn Write) -> Result<(), CommandError> {
    let rest = usize::try_from(size.next_multiple_of(RECORD) - size).unwrap_or(0);
    write_all(out, [0; RECORD as usize].get(..rest).unwrap_or(&[]))
}

/// The contents of a tar file.
pub(crate) struct TarIndex {
    /// The location of each member, by path. This does not include the manifest.
    pub members: BTreeMap<PathBuf, MemberLocation>,
    /// The contents of the manifest.
    pub manifest: Vec<u8>,
}

/// Reads the headers and the manifest of the tar file `path`, and checks the file's structure.
pub(crate) fn index<D: Disk>(disk: &D, path: &Path) -> Result<TarIndex, CommandError> {
    let open = |e: io::Error| CommandError::io("cannot read", path, &e);
    let file = disk.open_read(path).map_err(open)?;
    let len = file.len().map_err(open)?;
    let mut found = TarIndexBuilder { members: BTreeMap::new(), last: "the first header".to_owned(), end: 0 };
    let mut archive = tar::Archive::new(FileCursor { file, at: 0 });
    // In raw mode, extension headers appear as entries of their own, and are rejected like any other special
    // entry.
    let entries = archive.entries_with_seek().map_err(open)?.raw(true);
    for entry in entries {
        let entry = entry.map_err(|e| found.header_error(len, &e))?;
        found.add_entry(&entry, path, len)?;
    }
    let FileCursor { file, .. } = archive.into_inner();
    found.check_end(&file, path, len)?;
    let Some(slot) = found.members.remove(Path::new(MANIFEST)) else {
        let what = "manifest.json, which is written last, is missing, so the archive is truncated or is not an \
             Oxkeeper backup";
        return Err(CommandError::archive(&found.last, found.end, what));
    };
    if slot.len > ARCHIVE_MANIFEST_BYTES as u64 {
        let what = format!("the manifest has {} bytes, but the limit is {ARCHIVE_MANIFEST_BYTES}", slot.len);
        return Err(CommandError::archive(MANIFEST, 0, what));
    }
    let mut manifest = vec![0; usize::try_from(slot.len).unwrap_or(0)];
    let n = file.read_at(&mut manifest, slot.at).map_err(open)?;
    manifest.truncate(n);
    Ok(TarIndex { members: found.members, manifest })
}

/// Collects the members of a tar file while its headers are read.
struct TarIndexBuilder {
    members: BTreeMap<PathBuf, MemberLocation>,
    /// The name of the last entry that was read, for error messages.
    last: String,
    /// The offset of the next header.
    end: u64,
}

impl TarIndexBuilder {
    fn header_error(&self, len: u64, e: &io::Error) -> CommandError {
        let what = match self.end >= len || e.kind() == io::ErrorKind::UnexpectedEof {
            true => format!("the archive ends at byte {len}, in the middle of a header, so it is truncated"),
            false => format!("the header at byte {} of the archive cannot be read: {e}", self.end),
        };
        CommandError::archive(&self.last, self.end, what)
    }

    fn add_entry<R: Read>(
        &mut self,
        entry: &tar::Entry<'_, R>,
        path: &Path,
        len: u64,
    ) -> Result<(), CommandError> {
        let name = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
        let name = name.trim_start_matches("./").trim_end_matches('/').to_owned();
        let at = entry.raw_file_position();
        let size = entry.size();
        let kind = entry.header().entry_type();
        self.last.clone_from(&name);
        self.end = at.saturating_add(size).checked_next_multiple_of(RECORD).unwrap_or(u64::MAX);
        if kind.is_dir() && size == 0 {
            return Ok(());
        }
        if !kind.is_file() {
            return Err(CommandError::archive(
                &name,
                0,
                "the entry is not a regular file, which never occurs in an Oxkeeper backup",
            ));
        }
        if self.end > len {
            let what =
                format!("the archive ends at byte {len}, in the middle of this file, so it is truncated");
            return Err(CommandError::archive(&name, len.saturating_sub(at).min(size), what));
        }
        let slot = MemberLocation { file: path.to_owned(), at, len: size };
        if self.members.insert(PathBuf::from(&name), slot).is_some() {
            return Err(CommandError::archive(&name, 0, "the file appears twice in the archive"));
        }
        if self.members.len() > ARCHIVE_MEMBERS {
            return Err(CommandError::archive(
                &name,
                0,
                format!("the archive contains more than {ARCHIVE_MEMBERS} files"),
            ));
        }
        Ok(())
    }

    /// Checks that the last member is followed by the end-of-archive marker, and by nothing but zeros.
    fn check_end<F: DiskFile>(&self, file: &F, path: &Path, len: u64) -> Result<(), CommandError> {
        if len < self.end.saturating_add(END) {
            let what = format!(
                "the archive ends at byte {len} without an end-of-archive marker, so it is truncated"
            );
            return Err(CommandError::archive(&self.last, self.end, what));
        }
        let mut at = self.end;
        let mut buf = vec![0; 64 << 10];
        while at < len {
            let n = file.read_at(&mut buf, at).map_err(|e| CommandError::io("cannot read", path, &e))?;
            let Some(bytes) = buf.get(..n).filter(|b| !b.is_empty()) else { break };
            if let Some(i) = bytes.iter().position(|b| *b != 0) {
                let what = format!("byte {} of the archive, after the last file, is not zero", at + i as u64);
                return Err(CommandError::archive(
                    "the end-of-archive marker",
                    at + i as u64 - self.end,
                    what,
                ));
            }
            at += n as u64;
        }
        self.check_padding(file, path)
    }

    /// Checks that the padding between each member and the next header consists of zeros.
    fn check_padding<F: DiskFile>(&self, file: &F, path: &Path) -> Result<(), CommandError> {
        let mut buf = [0; RECORD as usize];
        for (name, slot) in &self.members {
            let end = slot.at + slot.len;
            let rest = usize::try_from(end.next_multiple_of(RECORD) - end).unwrap_or(0);
            let padding = buf.get_mut(..rest).unwrap_or(&mut []);
            file.read_at(padding, end).map_err(|e| CommandError::io("cannot read", path, &e))?;
            if padding.iter().any(|b| *b != 0) {
                return Err(CommandError::archive(
                    &name.to_string_lossy(),
                    slot.len,
                    "the padding after the file is not all zeros",
                ));
            }
        }
        Ok(())
    }
}

/// Adapts a [`DiskFile`] to `Read` and `Seek`, which the `tar` crate requires.
struct FileCursor<F: DiskFile> {
    file: F,
    at: u64,
}

impl<F: DiskFile> Read for FileCursor<F> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        let n = self.file.read_at(buf, self.at)?;
        self.at += n as u64;
        Ok(n)
    }
}

impl<F: DiskFile> Seek for FileCursor<F> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let at = match to {
            SeekFrom::Start(at) => Some(at),
            SeekFrom::Current(by) => self.at.checked_add_signed(by),
            SeekFrom::End(by) => self.file.len()?.checked_add_signed(by),
        };
        self.at = at.ok_or(io::ErrorKind::InvalidInput)?;
        Ok(self.at)
    }
}
