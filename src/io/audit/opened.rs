//! Opens a set of audit files as they were at one moment, while a server may append to them and rotate them.
//!
//! # Invariants
//!
//! * A head file is read before the length of its chain's files is taken. The server writes in the opposite order, so
//!   the head never names a record that is not in the opened files, unless that record was removed.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufReader, ErrorKind, Read as _};
use std::os::unix::fs::{FileExt as _, FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::Duration;

use super::chain::ChainLink;
use super::files::head_path;
use super::scan::{Scan, scan};

/// How often to look again while a rotation or a write is in progress, and the pause before each attempt.
const ATTEMPTS: usize = 50;
const PAUSE: Duration = Duration::from_millis(20);

/// The number of files that are kept open, within the usual limit of 1,024 descriptors. Further files are opened when
/// they are read.
const HELD_FILES: usize = 900;

/// How the operator has selected a file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Selection {
    Named,
    InDirectory,
}

#[derive(PartialEq, Eq)]
struct Entry {
    path: PathBuf,
    selection: Selection,
    inode: u64,
}

pub(super) struct OpenedFile {
    pub path: PathBuf,
    pub selection: Selection,
    held: Option<File>,
}

pub(super) struct OpenedFiles {
    pub files: Vec<OpenedFile>,
    /// The link in the head file of each chain that has a valid one.
    pub heads: BTreeMap<PathBuf, ChainLink>,
}

impl OpenedFiles {
    pub(super) fn open(paths: &[PathBuf]) -> io::Result<OpenedFiles> {
        for _ in 1..ATTEMPTS {
            match OpenedFiles::try_open(paths) {
                Err(e) if matches!(e.kind(), ErrorKind::NotFound | ErrorKind::Interrupted) => sleep(PAUSE),
                result => return result,
            }
        }
        OpenedFiles::try_open(paths)
    }

    fn try_open(paths: &[PathBuf]) -> io::Result<OpenedFiles> {
        let entries = list_entries(paths)?;
        let chains = entries.iter().map(|entry| chain_path(&entry.path));
        let heads = chains.filter_map(|base| read_link(&head_path(&base)).map(|link| (base, link))).collect();
        let mut files = Vec::new();
        for Entry { path, selection, .. } in &entries {
            let held = (files.len() < HELD_FILES && path.is_file()).then(|| File::open(path));
            let held = held.transpose().map_err(|e| named(path, &e))?;
            files.push(OpenedFile { path: path.clone(), selection: *selection, held });
        }
        if list_entries(paths)? != entries {
            let why = "the files are being renamed all the time; run the command again";
            return Err(io::Error::new(ErrorKind::Interrupted, why));
        }
        Ok(OpenedFiles { files, heads })
    }
}

impl OpenedFile {
    /// Scans the file. If it `may_grow`, a line that the server is writing does not count as cut.
    pub(super) fn scan(&mut self, may_grow: bool) -> io::Result<Scan> {
        let file = self.held.take().map_or_else(|| File::open(&self.path), Ok);
        let scanned = file.and_then(|file| {
            let len = if may_grow { length_between_writes(&file)? } else { u64::MAX };
            scan(BufReader::with_capacity(1 << 18, file.take(len)))
        });
        scanned.map_err(|e| named(&self.path, &e))
    }
}

fn length_between_writes(file: &File) -> io::Result<u64> {
    let mut len = 0;
    for _ in 0..ATTEMPTS {
        len = file.metadata()?.len();
        let mut last = [0];
        if len == 0 || (file.read_at(&mut last, len - 1)? == 1 && last == *b"\n") {
            break;
        }
        sleep(PAUSE);
    }
    Ok(len)
}

fn named(path: &Path, e: &io::Error) -> io::Error {
    io::Error::new(e.kind(), format!("{}: {e}", path.display()))
}

fn read_link(head: &Path) -> Option<ChainLink> {
    ChainLink::parse(std::fs::read_to_string(head).ok()?.trim_end())
}

fn list_entries(paths: &[PathBuf]) -> io::Result<Vec<Entry>> {
    let mut entries = Vec::new();
    for given in paths {
        let selection = if given.is_dir() { Selection::InDirectory } else { Selection::Named };
        for path in list_files(given).map_err(|e| named(given, &e))? {
            let metadata = path.metadata().map_err(|e| named(&path, &e))?;
            // Unlike a file or a pipe, such a device may never end.
            if metadata.file_type().is_char_device() {
                let why = "this is a device; name an audit file or its directory";
                return Err(named(&path, &io::Error::new(ErrorKind::InvalidInput, why)));
            }
            entries.push(Entry { path, selection, inode: metadata.ino() });
        }
    }
    Ok(entries)
}

/// Returns the files in the directory `path`, or else `path` itself. Head files are left out, because a pattern such
/// as `audit.log*` names them too.
pub(super) fn list_files(path: &Path) -> io::Result<Vec<PathBuf>> {
    let is_head = |file: &Path| file.extension().is_some_and(|e| e == "head");
    if !path.is_dir() {
        return Ok(if is_head(path) && read_link(path).is_some() {
            Vec::new()
        } else {
            vec![path.to_owned()]
        });
    }
    let mut files = Vec::new();
    for entry in std::fs::read_dir(path)? {
        let file = entry?.path();
        if file.is_file() && !is_head(&file) {
            files.push(file);
        }
    }
    files.sort();
    Ok(files)
}

/// Returns the path of the chain that a file belongs to, for example `audit.log` for `audit.log.3`.
pub(super) fn chain_path(file: &Path) -> PathBuf {
    let numbered = file.extension().is_some_and(|e| e.to_string_lossy().bytes().all(|b| b.is_ascii_digit()));
    if numbered { file.with_extension("") } else { file.to_owned() }
}
