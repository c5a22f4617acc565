//! Fallback storage for ensemble configurations that cannot be written next to `zoo.cfg`.
//!
//! When ZooKeeper cannot write these files, it logs the error and continues. After a restart it then uses an
//! outdated configuration, and could form a quorum with members that have been removed. Oxkeeper saves the
//! configuration in `dataLogDir/oxkeeper` instead, and reads it back at startup.
//!
//! # Invariants
//!
//! * A member that has acknowledged a configuration still knows it after a restart. If it cannot save or read
//!   the configuration, it stops.
//! * A fallback file is removed as soon as the corresponding file next to `zoo.cfg` has been written again.

use crate::config::dynamic::dynamic_text;
use crate::config::quorum::Ensemble;
use crate::config::settings::QuorumSettings;
use crate::disk::Disk;
use crate::limits::CONFIG_MAX_BYTES;
use crate::storage::names;
use std::io;
use std::path::{Path, PathBuf};

const REMEDY: &str = "write the current ensemble configuration next to zoo.cfg and remove this file";

/// A fallback file exists, but cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FallbackError {
    #[error("disk: {} cannot be read: {cause}; {REMEDY}", .0.display(), cause = .1)]
    Unreadable(PathBuf, io::Error),
    #[error("disk: {} is not a valid ensemble configuration; {REMEDY}", .0.display())]
    Invalid(PathBuf),
}

/// The two fallback files: `configuration` for the active configuration and `configuration.next` for a
/// proposed one.
#[derive(Clone, Debug)]
pub(crate) struct FallbackConfig<D> {
    disk: D,
    folder: PathBuf,
}

impl<D: Disk> FallbackConfig<D> {
    /// Uses files in `folder`, which is created when the first file is written.
    pub(crate) fn new(disk: D, folder: PathBuf) -> FallbackConfig<D> {
        FallbackConfig { disk, folder }
    }

    fn path(&self, active: bool) -> PathBuf {
        self.folder.join(if active { names::CONFIGURATION } else { names::NEXT_CONFIGURATION })
    }

    /// Durably saves the active or the proposed configuration, and returns the path of the file.
    ///
    /// # Errors
    ///
    /// Returns the I/O error. The previous file is then left in place.
    pub(crate) fn save(&self, ensemble: &Ensemble, active: bool) -> io::Result<PathBuf> {
        self.disk.create_dir_all(&self.folder)?;
        let path = self.path(active);
        let _durable = self.disk.replace(&path, dynamic_text(ensemble, true).as_bytes())?;
        Ok(path)
    }

    /// Removes the fallback file, after the configuration has been written next to `zoo.cfg`.
    ///
    /// # Errors
    ///
    /// Returns the I/O error. A leftover file is harmless, because it is ignored unless it is newer than the
    /// files next to `zoo.cfg`.
    pub(crate) fn remove(&self, active: bool) -> io::Result<()> {
        let path = self.path(active);
        if self.disk.exists(&path)? { self.disk.remove(&path) } else { Ok(()) }
    }

    /// Replaces the configurations in `quorum` with those in the fallback files, where these are newer.
    /// Returns a warning for the operator if it replaced any.
    ///
    /// # Errors
    ///
    /// Fails if a file cannot be read or parsed.
    pub(crate) fn load_if_newer(&self, quorum: &mut QuorumSettings) -> Result<Option<String>, FallbackError> {
        let mut notice = None;
        for active in [true, false] {
            let path = self.path(active);
            let Some(kept) = self.read(&path, quorum.multi_address_enabled)? else { continue };
            // A proposed configuration must be newer than both the active one and the last known proposal.
            let seen = quorum.last_seen.as_ref().map_or(0, |next| next.version);
            if kept.version <= quorum.ensemble.version || (!active && kept.version <= seen) {
                continue;
            }
            notice = Some(format!(
                "config: using the ensemble configuration in {}, which could not be written next to \
                 zoo.cfg and is newer than the one there; make the directory of zoo.cfg writable, or \
                 remove this file if it should no longer apply",
                path.display()
            ));
            match active {
                true => quorum.ensemble = kept,
                false => quorum.last_seen = Some(kept),
            }
        }
        Ok(notice)
    }

    fn read(&self, path: &Path, multi: bool) -> Result<Option<Ensemble>, FallbackError> {
        let bytes = match self.disk.read_small(path, CONFIG_MAX_BYTES) {
            Ok(bytes) => bytes,
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(e) => return Err(FallbackError::Unreadable(path.to_owned(), e)),
        };
        let bad = || FallbackError::Invalid(path.to_owned());
        let text = String::from_utf8(bytes).map_err(|_| bad())?;
        Ensemble::parse(&text, multi).map(Some).map_err(|_| bad())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Settings;
    use crate::disk::mem::MemDisk;

    fn ensemble(version: u64) -> Ensemble {
        Ensemble::parse(&format!("server.1=a:1:2\nversion={version:x}"), false).expect("members")
    }

    #[test]
    fn a_newer_fallback_is_used_after_a_restart() {
        let kept = FallbackConfig::new(MemDisk::default(), "/log/oxkeeper".into());
        let mut quorum = Settings::default().quorum;
        quorum.ensemble = ensemble(5);
        assert_eq!(kept.load_if_newer(&mut quorum).unwrap(), None);
        kept.save(&ensemble(6), true).expect("kept");
        kept.save(&ensemble(7), false).expect("kept");
        assert!(
            kept.load_if_newer(&mut quorum).expect("read").is_some_and(|notice| notice.contains("writable"))
        );
        assert_eq!((quorum.ensemble.version, quorum.last_seen.map(|next| next.version)), (6, Some(7)));
    }

    #[test]
    fn an_older_or_removed_fallback_is_ignored() {
        let kept = FallbackConfig::new(MemDisk::default(), "/log/oxkeeper".into());
        let mut quorum = Settings::default().quorum;
        (quorum.ensemble, quorum.last_seen) = (ensemble(6), Some(ensemble(8)));
        kept.save(&ensemble(6), true).expect("kept");
        kept.save(&ensemble(7), false).expect("kept");
        assert_eq!(kept.load_if_newer(&mut quorum).unwrap(), None);
        kept.save(&ensemble(9), true).expect("kept");
        kept.remove(true).expect("removed");
        kept.remove(true).expect("nothing to remove");
        assert_eq!(kept.load_if_newer(&mut quorum).unwrap(), None);
    }

    #[test]
    fn the_error_names_an_invalid_file() {
        let disk = MemDisk::default();
        let kept = FallbackConfig::new(disk.clone(), "/log/oxkeeper".into());
        disk.create_dir_all(Path::new("/log/oxkeeper")).expect("a folder");
        let _synced =
            disk.replace(Path::new("/log/oxkeeper/configuration"), b"server.1=:::").expect("written");
        let why = kept
            .load_if_newer(&mut Settings::default().quorum)
            .expect_err("not a valid ensemble configuration")
            .to_string();
        assert!(why.contains("/log/oxkeeper/configuration") && why.contains("remove this file"), "{why}");
    }

    #[test]
    fn released_fallbacks_have_their_members() {
        for sample in crate::released::samples("fallback") {
            for name in [names::CONFIGURATION, names::NEXT_CONFIGURATION] {
                let text = std::fs::read_to_string(sample.join(name)).unwrap();
                let folder = Path::new("/oxkeeper");
                let kept = FallbackConfig::new(MemDisk::new(), folder.into());
                kept.disk.create_dir_all(folder).unwrap();
                let _synced = kept.disk.replace(&folder.join(name), text.as_bytes()).unwrap();
                let mut quorum = Settings::default().quorum;
                kept.load_if_newer(&mut quorum).unwrap();
                let loaded =
                    if name == names::CONFIGURATION { quorum.ensemble } else { quorum.last_seen.unwrap() };
                assert_eq!((loaded.version, loaded.members.len()), (0x1_0000_0002, 4), "{sample:?}");
                assert_eq!(dynamic_text(&loaded, true), text, "{sample:?}");
            }
        }
    }
}
