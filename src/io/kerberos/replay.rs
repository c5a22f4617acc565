//! The replay cache, which makes sure that no Kerberos authenticator is accepted twice.
//!
//! The acceptor disables the caches of MIT Kerberos, because they refuse every client that they cannot record
//! on disk. A full disk would then lock out the clients that could free space, and the other members. Before
//! version 1.18, the library also syncs the disk for every authentication.
//!
//! The cache stores a hash of each accepted authenticator, in two generations. New entries go into the
//! current generation. Once that generation is older than the retention time, all entries of the previous
//! generation have expired. The current generation then becomes the previous one, and a new one is started.
//!
//! Replays are detected in memory. Entries are also appended to one file per generation, without a sync, so
//! that they survive a restart. The current file has space allocated in advance. An entry that still cannot be
//! written is kept in memory only.

use std::collections::HashSet;
use std::fs::{self, File, OpenOptions};
use std::io::{self, BufReader, Read as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::{FallocateFlags, fallocate};
use sha2::{Digest as _, Sha256};
use tracing::{info, warn};

/// Maximum number of entries in each of the two generations of a Kerberos replay cache. While the current
/// generation is full, authentications fail. With the default clock skew, this allows 5,800 authentications
/// per second and takes 70 MB of memory per generation.
const REPLAY_CACHE_ENTRIES: usize = 3_500_000;

/// Disk space that is allocated ahead of the end of a replay cache's file, in bytes. It holds 43,000 entries.
const REPLAY_CACHE_RESERVE: u64 = 1 << 20;

/// Number of entries after which [`REPLAY_CACHE_RESERVE`] is topped up.
const REPLAY_CACHE_RESERVE_EVERY: usize = 1024;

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

/// The current generation has reached [`REPLAY_CACHE_ENTRIES`].
#[derive(Debug, thiserror::Error)]
#[error("the cache is full; look for a client that authenticates in a loop")]
pub(super) struct ReplayCacheFull;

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
        // `oxkeeper check` may run as a user who cannot look into the data directory, which is not an error.
        if !path.exists() {
            return Ok(generation);
        }
        let file = File::open(path)?;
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
    /// The number of entries that could not be written since the last one that could.
    unwritten: u64,
    retention_seconds: i64,
    /// The maximum number of entries in a generation.
    capacity: usize,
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
            unwritten: 0,
            retention_seconds: clock_skew.saturating_mul(2),
            capacity: REPLAY_CACHE_ENTRIES,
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
    /// Fails if the cache is full. The client must then not be authenticated.
    pub(crate) fn record(&mut self, authenticator: &[u8], now: i64) -> Result<Freshness, ReplayCacheFull> {
        let mut tag = Tag::default();
        tag.copy_from_slice(&Sha256::digest(authenticator)[..size_of::<Tag>()]);
        if self.current.tags.contains(&tag) || self.previous.tags.contains(&tag) {
            return Ok(Freshness::Replayed);
        }
        // After the clock has been set back, a start in the future would keep the generation from ever ending.
        // Its entries are still retained for the whole time from now on.
        self.current.started = self.current.started.map(|started| started.min(now));
        if self.has_ended(now) {
            self.rotate();
        }
        // Entries cannot be evicted to make room, because each one is needed until it expires.
        if self.is_full(now) {
            return Err(ReplayCacheFull);
        }
        self.persist(tag, now);
        self.current.insert(tag, now);
        Ok(Freshness::Fresh)
    }

    /// Returns whether [`ReplayCache::record`] has no room for a new entry at `now`.
    pub(crate) fn is_full(&self, now: i64) -> bool {
        self.current.tags.len() >= self.capacity && !self.has_ended(now)
    }

    /// Returns whether the current generation is old enough to become the previous one.
    fn has_ended(&self, now: i64) -> bool {
        self.current.started.is_some_and(|started| now.saturating_sub(started) > self.retention_seconds)
    }

    fn rotate(&mut self) {
        // If the rename fails, the current file holds both generations, so no entry is lost.
        let _ = fs::rename(&self.current_path, &self.previous_path);
        self.file = None;
        self.previous = std::mem::take(&mut self.current);
    }

    /// Writes an entry if possible, and logs when writes start or stop failing.
    fn persist(&mut self, tag: Tag, now: i64) {
        let result = self.append(tag, now);
        let file = self.current_path.display();
        match (&result, self.unwritten) {
            (Err(error), 0) => warn!(
                %file,
                "cannot write the Kerberos replay cache: {error}; clients can still authenticate, but a \
                 restart forgets the new entries: free some disk space, or check the file"
            ),
            (Ok(()), unwritten @ 1..) => {
                info!(%file, unwritten, "the Kerberos replay cache is written again")
            }
            _ => {}
        }
        self.unwritten = if result.is_ok() { 0 } else { self.unwritten + 1 };
    }

    fn append(&mut self, tag: Tag, now: i64) -> io::Result<()> {
        // The file is put back into `self.file` only after a successful write. After a failure, the next call
        // reopens it, which truncates the incomplete record.
        let needs_reserve =
            self.file.is_none() || self.current.tags.len().is_multiple_of(REPLAY_CACHE_RESERVE_EVERY);
        let mut file = match self.file.take() {
            Some(file) => file,
            None => open_at_record_boundary(&self.current_path)?,
        };
        if needs_reserve {
            // The write may succeed even if there is no room for the whole reserve.
            let _ = fallocate(&file, FallocateFlags::KEEP_SIZE, file.metadata()?.len(), REPLAY_CACHE_RESERVE);
        }
        file.write_all(&[&now.to_be_bytes()[..], &tag].concat())?;
        self.file = Some(file);
        Ok(())
    }
}

fn open_at_record_boundary(path: &Path) -> io::Result<File> {
    crate::os::private_copy::ensure(path)?;
    let file = OpenOptions::new().create(true).append(true).mode(0o600).open(path)?;
    let length = file.metadata()?.len();
    // Truncating releases the reserve, even if the length stays the same.
    if !length.is_multiple_of(RECORD_BYTES) {
        file.set_len(length - length % RECORD_BYTES)?;
    }
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SKEW: i64 = 300;

    fn load(directory: &Path) -> ReplayCache {
        ReplayCache::load(&directory.join("krb5.seen"), SKEW).unwrap()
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
    fn a_full_cache_from_the_future_says_so_and_recovers() {
        let directory = tempfile::tempdir().unwrap();
        load(directory.path()).record(b"first", 1_000_000).unwrap();
        let mut cache = ReplayCache { capacity: 1, ..load(directory.path()) };
        assert!(cache.is_full(0) && cache.record(b"second", 0).is_err());
        let later = 2 * SKEW + 1;
        assert!(!cache.is_full(later));
        assert_eq!(cache.record(b"second", later).unwrap(), Freshness::Fresh);
        assert_eq!(cache.record(b"first", later).unwrap(), Freshness::Replayed);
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
    fn a_hard_linked_copy_stays_as_it_was() {
        let directory = tempfile::tempdir().unwrap();
        let copy = directory.path().join("copy");
        load(directory.path()).record(b"first", 1).unwrap();
        fs::hard_link(load(directory.path()).path(), &copy).unwrap();
        load(directory.path()).record(b"second", 2).unwrap();
        assert_eq!(fs::metadata(copy).unwrap().len(), RECORD_BYTES);
        assert_eq!(load(directory.path()).current.tags.len(), 2);
    }

    #[test]
    fn an_authenticator_that_cannot_be_written_is_accepted_once() {
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path().join("data");
        let mut cache = load(&data);
        assert_eq!(cache.record(b"first", 1).unwrap(), Freshness::Fresh);
        assert_eq!(cache.record(b"first", 1).unwrap(), Freshness::Replayed);
        fs::create_dir(&data).unwrap();
        assert_eq!(cache.record(b"second", 2).unwrap(), Freshness::Fresh);
        assert_eq!(load(&data).record(b"second", 3).unwrap(), Freshness::Replayed);
    }

    #[test]
    fn a_released_cache_refuses_the_token_that_it_has_seen() {
        for sample in crate::released::samples("kerberos") {
            let directory = tempfile::tempdir().unwrap();
            fs::copy(sample.join("krb5.seen"), directory.path().join("krb5.seen")).unwrap();
            let mut cache = load(directory.path());
            let accepted = cache.current.started.unwrap();
            let year_2027_onward = 1_798_761_600..1 << 32;
            assert!(year_2027_onward.contains(&accepted), "{sample:?}: {accepted}");
            let token = fs::read(sample.join("token")).unwrap();
            let authenticator = crate::kerberos::token::ap_req(&token).unwrap().authenticator.cipher;
            assert_eq!(cache.record(authenticator, accepted).unwrap(), Freshness::Replayed, "{sample:?}");
        }
    }
}
