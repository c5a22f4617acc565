//! The session journal: files of [`SessionRecord`]s, one per line, which survive a restart.
//!
//! # Invariants
//!
//! * Adding a record never blocks. If the disk is slow, full or failing, records are dropped.
//! * The files are never synced, and the server does not need them to start.

use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Receiver, Sender, SyncSender};
use std::thread;
use std::time::Duration;

use tracing::warn;

use super::session::{SessionRecord, SessionRecords};
use crate::disk::Disk as _;
use crate::limits::JOURNAL_FILE_BYTES;
use crate::os::disk::{DATA_FILE_MODE, RealDisk};
use crate::storage::names;
use crate::storage::{Dirs, StorageError};

/// How long a search or a shutdown waits for the journal's queue to be written.
const JOURNAL_FLUSH_MS: u64 = 500;

/// Free space below which the journal is not written, so that it never takes space that the log needs.
const JOURNAL_FREE_BYTES: u64 = 128 << 20;

/// Pause of the journal's thread after a write, so that a busy server rarely has to wake it.
const JOURNAL_PAUSE_MS: u64 = 50;

/// Records that may wait for the journal's thread. Further records are dropped.
const JOURNAL_QUEUE: usize = 16_384;

/// Each series is rotated separately, so that short-lived clients do not displace the record of a lost lock.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Series {
    Routine,
    /// Lost connections, and the ends of sessions that owned ephemerals, or that their clients did not close.
    Notable,
}

impl Series {
    const ALL: [Series; 2] = [Series::Routine, Series::Notable];

    /// Returns the older and the current file.
    fn files(self, folder: &Path) -> [PathBuf; 2] {
        let name = match self {
            Series::Routine => names::SESSIONS,
            Series::Notable => names::SESSION_ENDS,
        };
        [folder.join(format!("{name}.old")), folder.join(name)]
    }
}

enum Message {
    Record(Series, Box<SessionRecord>),
    Flush(Sender<()>),
}

/// The handle to the thread that writes the journal.
#[derive(Clone)]
pub(crate) struct Journal(SyncSender<Message>);

impl Journal {
    /// Starts the thread. It touches no file until there is a record.
    pub(crate) fn start(dirs: &Dirs) -> Journal {
        let (sender, receiver) = mpsc::sync_channel(JOURNAL_QUEUE);
        let folder = dirs.oxkeeper();
        let spawned = thread::Builder::new()
            .name("journal".to_owned())
            .spawn(move || write_batches(&folder, &receiver));
        if let Err(error) = spawned {
            warn!("cannot start the session journal, so oxkeeper history will lack clients: {error}");
        }
        Journal(sender)
    }

    pub(crate) fn add(&self, series: Series, record: SessionRecord) {
        let _ = self.0.try_send(Message::Record(series, Box::new(record)));
    }

    /// Waits briefly, and at most for `limit`, until the records that were added so far have been written.
    pub(crate) fn flush(&self, limit: Duration) {
        let (done, wait) = mpsc::channel();
        if self.0.try_send(Message::Flush(done)).is_ok() {
            let _ = wait.recv_timeout(limit.min(Duration::from_millis(JOURNAL_FLUSH_MS)));
        }
    }
}

fn write_batches(folder: &Path, messages: &Receiver<Message>) {
    let mut has_warned = false;
    while let Ok(first) = messages.recv() {
        let mut batches: [Vec<u8>; 2] = Default::default();
        let mut waiting = Vec::new();
        for message in std::iter::once(first).chain(messages.try_iter().take(JOURNAL_QUEUE)) {
            match message {
                Message::Record(series, record) => {
                    let batch = &mut batches[series as usize];
                    // The line feed comes first, so that a line that was cut short does not spoil the next one.
                    batch.push(b'\n');
                    let _ = serde_json::to_writer(batch, &record);
                }
                Message::Flush(done) => waiting.push(done),
            }
        }
        for (series, batch) in Series::ALL.into_iter().zip(batches).filter(|(_, batch)| !batch.is_empty()) {
            if let Err(error) = append(folder, series, &batch)
                && !has_warned
            {
                has_warned = true;
                warn!(
                    "cannot write the session journal in {}: {error}; oxkeeper history will lack clients",
                    folder.display()
                );
            }
        }
        for done in waiting {
            let _ = done.send(());
        }
        thread::sleep(Duration::from_millis(JOURNAL_PAUSE_MS));
    }
}

pub(super) fn append(folder: &Path, series: Series, lines: &[u8]) -> io::Result<()> {
    if RealDisk::new().space(folder).ok().flatten().is_some_and(|space| space.free < JOURNAL_FREE_BYTES) {
        return Err(io::Error::other("the remaining disk space is left to the transaction log"));
    }
    let [older, current] = series.files(folder);
    if fs::metadata(&current).is_ok_and(|file| file.len() + lines.len() as u64 > JOURNAL_FILE_BYTES) {
        fs::rename(&current, older)?;
    }
    crate::os::private_copy::ensure(&current)?;
    OpenOptions::new().create(true).append(true).mode(DATA_FILE_MODE).open(current)?.write_all(lines)
}

/// Reads the records of the sessions `ids`. Missing files and damaged lines are skipped.
pub fn read(dirs: &Dirs, ids: &BTreeSet<i64>) -> Result<SessionRecords, StorageError> {
    let mut records = SessionRecords::default();
    for path in Series::ALL.into_iter().flat_map(|series| series.files(&dirs.oxkeeper())) {
        if let Err(error) = read_file(&path, ids, &mut records)
            && error.kind() != io::ErrorKind::NotFound
        {
            return Err(StorageError::io("cannot read", &path, &error));
        }
    }
    Ok(records)
}

fn read_file(path: &Path, ids: &BTreeSet<i64>, records: &mut SessionRecords) -> io::Result<()> {
    // A single batch can be larger than the size at which a file is rotated.
    for line in BufReader::new(File::open(path)?.take(4 * JOURNAL_FILE_BYTES)).split(b'\n') {
        let line = line?;
        if session_of(&line).is_some_and(|id| ids.contains(&id)) {
            records.add(None, serde_json::from_slice::<SessionRecord>(&line).ok());
        }
    }
    Ok(())
}

fn session_of(line: &[u8]) -> Option<i64> {
    let digits = line.strip_prefix(b"{\"id\":")?.split(|byte| *byte == b',').next()?;
    std::str::from_utf8(digits).ok()?.parse().ok()
}
