//! A replay cache for use with MIT Kerberos before 1.18.
//!
//! Since version 1.18, the library can keep its replay cache in a file that the caller names (cache type
//! `file2`). Older versions offer only the type `dfl`, which is unsuitable for a server: its directory can be
//! set only through the environment, it syncs the disk for every authentication, and two credentials that
//! share a file do not see each other's entries. With those versions, the acceptor disables the library's
//! cache and uses this one.
//!
//! The cache stores a hash of each accepted authenticator, in two generations. New entries go into the
//! current generation. Once that generation is older than the retention time, all entries of the previous
//! generation have expired. The current generation then becomes the previous one, and a new one is started.
//! Entries are also appended to one file per generation, so that they survive a restart. As with the
//! library's `file2`, the files are not synced.

use std::collections::HashSet;
use std::fs::{self, File, OpenOptions};
use std::io::{self, BufReader, ErrorKind, Read as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use sha2::{Digest as _, Sha256};

use crate::limits::REPLAY_CACHE_ENTRIES;

/// The first half of the SHA-256 hash of an encrypted authenticator.
type Tag = [u8; 16];

/// The size of a record in a cache file: the time of acceptance (seconds since the Unix epoch, big-endian),
/// followed by the tag.
const RECORD_BYTES: u64 = 8 + 16;

/// Whether an authenticator has been accepted before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Freshness {
    Fresh,
    Replayed,
}

#[derive(Default)]
struct ReplayGeneration {
    /// When the first entry was added, in seconds since the Unix epoch.
    started: Option<i64>,
    tags: HashSet<Tag>,
}

impl ReplayGeneration {
    /// Reads a generation from its file. A missing file is treated as empty, and an incomplete last record is
    /// ignored.
    fn load(path: &Path) -> io::Result<ReplayGeneration> {
        let mut generation = ReplayGeneration::default();
        let file = match File::open(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(generation),
            other => other?,
        };
        let records = file.metadata()?.len() / RECORD_BYTES;
        let mut reader = BufReader::new(file);
        for _ in 0..records.min(REPLAY_CACHE_ENTRIES as u64) {
            let mut time = [0; 8];
            let mut tag = Tag::default();
            reader.read_exact(&mut time)?;
            reader.read_exact(&mut tag)?;
            generation.insert(tag, i64::from_be_bytes(time));
        }
        Ok(generation)
    }

    fn insert(&mut self, tag: Tag, now: i64) {
        self.started.get_or_insert(now);
        self.tags.insert(tag);
    }
}

/// The authenticators that were accepted recently.
pub(super) struct ReplayCache {
    current: ReplayGeneration,
    previous: ReplayGeneration,
    current_path: PathBuf,
    previous_path: PathBuf,
    /// The file of the current generation. It is opened on the first write, because the data directory may
    /// not exist yet when the cache is loaded.
    file: Option<File>,
    retention_seconds: i64,
}

impl ReplayCache {
    /// Loads the cache from two files, whose names are `path` with the extension replaced by `seen` and
    /// `seen.old`.
    ///
    /// `clock_skew` is the clock difference that the library tolerates, in seconds. An authenticator's
    /// timestamp may be that far in the future, and the authenticator stays valid for that long after its
    /// timestamp. Entries are therefore retained for twice the clock skew.
    pub(crate) fn load(path: &Path, clock_skew: i64) -> io::Result<ReplayCache> {
        let current_path = path.with_extension("seen");
        let previous_path = path.with_extension("seen.old");
        Ok(ReplayCache {
            current: ReplayGeneration::load(&current_path)?,
            previous: ReplayGeneration::load(&previous_path)?,
            current_path,
            previous_path,
            file: None,
            retention_seconds: clock_skew.saturating_mul(2),
        })
    }

    /// Returns the file that new entries are written to.
    pub(crate) fn path(&self) -> &Path {
        &self.current_path
    }

    /// Records an encrypted authenticator that the library has accepted, and returns whether it is new. `now`
    /// is in seconds since the Unix epoch.
    ///
    /// # Errors
    ///
    /// Fails if the cache is full or cannot be written. The client must then not be authenticated.
    pub(crate) fn record(&mut self, authenticator: &[u8], now: i64) -> io::Result<Freshness> {
        let mut tag = Tag::default();
        tag.copy_from_slice(&Sha256::digest(authenticator)[..size_of::<Tag>()]);
        if self.current.tags.contains(&tag) || self.previous.tags.contains(&tag) {
            return Ok(Freshness::Replayed);
        }
        if self.current.started.is_some_and(|started| now.saturating_sub(started) > self.retention_seconds) {
            self.rotate()?;
        }
        // Entries cannot be evicted to make room, because each one is needed until it expires.
        if self.current.tags.len() >= REPLAY_CACHE_ENTRIES {
            return Err(io::Error::other(
                "the cache is full; look for a client that authenticates in a loop",
            ));
        }
        self.append(tag, now)?;
        self.current.insert(tag, now);
        Ok(Freshness::Fresh)
    }

    fn rotate(&mut self) -> io::Result<()> {
        match fs::rename(&self.current_path, &self.previous_path) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            _ => self.file = None,
        }
        self.previous = std::mem::take(&mut self.current);
        Ok(())
    }

    fn append(&mut self, tag: Tag, now: i64) -> io::Result<()> {
        // The file is put back into `self.file` only after a successful write. After a failure, the next call
        // reopens it, which truncates the incomplete record.
        let mut file = match self.file.take() {
            Some(file) => file,
            None => open_at_record_boundary(&self.current_path)?,
        };
        file.write_all(&[&now.to_be_bytes()[..], &tag].concat())?;
        self.file = Some(file);
        Ok(())
    }
}

fn open_at_record_boundary(path: &Path) -> io::Result<File> {
    let file = OpenOptions::new().create(true).append(true).mode(0o600).open(path)?;
    let length = file.metadata()?.len();
    file.set_len(length - length % RECORD_BYTES)?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SKEW: i64 = 300;

    fn load(directory: &Path) -> ReplayCache {
        ReplayCache::load(&directory.join("krb5.rcache2"), SKEW).unwrap()
    }

    #[test]
    fn an_authenticator_is_refused_for_twice_the_skew_across_restarts_and_then_forgotten() {
        let directory = tempfile::tempdir().unwrap();
        let mut cache = load(directory.path());
        for now in (0..5_000_i64).step_by(50) {
            if now % 350 == 0 {
                cache = load(directory.path());
            }
            assert_eq!(cache.record(&now.to_be_bytes(), now).unwrap(), Freshness::Fresh);
            for earlier in ((now - 2 * SKEW).max(0)..=now).step_by(50) {
                let again = cache.record(&earlier.to_be_bytes(), now).unwrap();
                assert_eq!(again, Freshness::Replayed, "{earlier} at {now}");
            }
            assert!(cache.current.tags.len() + cache.previous.tags.len() <= 26);
        }
    }

    #[test]
    fn an_incomplete_record_does_not_hide_later_ones() {
        let directory = tempfile::tempdir().unwrap();
        let mut cache = load(directory.path());
        cache.record(b"first", 1).unwrap();
        OpenOptions::new().append(true).open(cache.path()).unwrap().write_all(b"torn").unwrap();
        load(directory.path()).record(b"second", 2).unwrap();
        let mut cache = load(directory.path());
        assert_eq!(cache.record(b"first", 3).unwrap(), Freshness::Replayed);
        assert_eq!(cache.record(b"second", 3).unwrap(), Freshness::Replayed);
    }

    #[test]
    fn an_authenticator_that_cannot_be_written_is_an_error() {
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path().join("data");
        let mut cache = load(&data);
        assert_eq!(cache.record(b"first", 1).unwrap_err().kind(), ErrorKind::NotFound);
        fs::create_dir(&data).unwrap();
        assert_eq!(cache.record(b"first", 1).unwrap(), Freshness::Fresh);
    }
}
