//! Writes the configuration files during a dynamic reconfiguration: `zoo.cfg.dynamic.next` for a proposed
//! configuration, `zoo.cfg.dynamic.<version>` for a committed one, and zoo.cfg itself.
//!
//! # Invariants
//!
//! * Each file is replaced atomically and durably, so a crash leaves either the old or the new version.
//! * zoo.cfg refers to a dynamic file only after that file is durable.
//! * The proposed configuration is removed only after zoo.cfg refers to the committed one.

use crate::config::dynamic::{backup_path, dynamic_path, dynamic_text, next_path, static_text};
use crate::config::quorum::Ensemble;
use crate::disk::Disk;
use crate::limits::CONFIG_MAX_BYTES;
use std::io;
use std::path::{Path, PathBuf};

/// The configuration files of one member.
#[derive(Clone, Debug)]
pub(crate) struct ConfigFiles<D> {
    disk: D,
    zoo_cfg: PathBuf,
    me: u64,
    /// The version of the configuration in `.dynamic.next`, or 0 if there has been none.
    proposed_version: u64,
}

impl<D: Disk> ConfigFiles<D> {
    /// Creates the writer for the files of server `me`, which are in the same directory as `zoo_cfg`.
    ///
    /// `zoo_cfg` must be an absolute path without symbolic links, because ZooKeeper writes
    /// `dynamicConfigFile` in that form. `proposed` is the configuration that `.dynamic.next` contained at
    /// startup.
    pub(crate) fn new(disk: D, zoo_cfg: PathBuf, me: u64, proposed: Option<&Ensemble>) -> ConfigFiles<D> {
        ConfigFiles { disk, zoo_cfg, me, proposed_version: proposed.map_or(0, |e| e.version) }
    }

    /// Copies zoo.cfg to `zoo.cfg.bak`. ZooKeeper does this at every start if `reconfigEnabled` is set and
    /// the members are still listed in zoo.cfg.
    ///
    /// # Errors
    ///
    /// Returns the I/O error if the copy fails. Nothing has changed in that case.
    pub(crate) fn back_up(&self) -> io::Result<()> {
        let bytes = self.disk.read_small(&self.zoo_cfg, CONFIG_MAX_BYTES)?;
        self.disk.replace(&backup_path(&self.zoo_cfg), &bytes).map(drop)
    }

    /// Writes a proposed configuration to `.dynamic.next`.
    ///
    /// # Errors
    ///
    /// Returns the I/O error if the write fails. The file keeps its previous content in that case.
    pub(crate) fn write_proposed(&mut self, ensemble: &Ensemble) -> io::Result<()> {
        self.proposed_version = ensemble.version;
        let text = dynamic_text(ensemble, true);
        self.disk.replace(&next_path(&self.zoo_cfg), text.as_bytes()).map(drop)
    }

    /// Writes a committed configuration to its dynamic file, and makes zoo.cfg refer to that file. Then
    /// removes `.dynamic.next`, unless it holds a newer proposal.
    ///
    /// # Errors
    ///
    /// Returns an error if a file operation fails or zoo.cfg can no longer be parsed. zoo.cfg is then either
    /// unchanged or completely updated.
    pub(crate) fn write_committed(&self, ensemble: &Ensemble) -> io::Result<()> {
        let dynamic = dynamic_path(&self.zoo_cfg, ensemble.version);
        let _durable = self.disk.replace(&dynamic, dynamic_text(ensemble, false).as_bytes())?;
        let before = self.disk.read_small(&self.zoo_cfg, CONFIG_MAX_BYTES)?;
        let after = static_text(&before, &dynamic.to_string_lossy(), ensemble.members.get(&self.me))
            .map_err(|e| io::Error::new(io::ErrorKind::InvalidData, format!("{e:?}")))?;
        if after != before {
            let _durable = self.disk.replace(&self.zoo_cfg, &after)?;
        }
        let next = next_path(&self.zoo_cfg);
        if self.proposed_version <= ensemble.version && self.disk.exists(&next)? {
            self.disk.remove(&next)?;
            let _durable = self.disk.sync_dir(next.parent().unwrap_or(Path::new(".")))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::mem::MemDisk;

    const OLD: &str = "tickTime=2000\nclientPort=2181\nserver.1=a:1:2\nserver.2=b:1:2\n";

    fn files() -> (MemDisk, ConfigFiles<MemDisk>) {
        let disk = MemDisk::default();
        disk.create_dir_all(Path::new("/c")).expect("a folder");
        let _synced = disk.replace(Path::new("/c/zoo.cfg"), OLD.as_bytes()).expect("zoo.cfg");
        let files = ConfigFiles::new(disk.clone(), "/c/zoo.cfg".into(), 1, None);
        (disk, files)
    }

    fn read(disk: &MemDisk, name: &str) -> Option<String> {
        let bytes = disk.read_small(&Path::new("/c").join(name), 1 << 20).ok()?;
        Some(String::from_utf8(bytes).expect("text"))
    }

    fn ensemble() -> Ensemble {
        Ensemble::parse("server.2=b:1:2\nserver.1=a:1:2;2181\nversion=100000000", false).expect("members")
    }

    #[test]
    fn a_proposed_configuration_becomes_the_committed_one() {
        let (disk, mut files) = files();
        files.write_proposed(&ensemble()).expect("kept");
        let lines = "server.1=a:1:2:participant;0.0.0.0:2181\nserver.2=b:1:2:participant";
        assert_eq!(read(&disk, "zoo.cfg.dynamic.next"), Some(format!("{lines}\nversion=100000000")));
        files.write_committed(&ensemble()).expect("written");
        assert_eq!(read(&disk, "zoo.cfg.dynamic.next"), None);
        assert_eq!(read(&disk, "zoo.cfg.dynamic.100000000").as_deref(), Some(lines));
        let zoo_cfg = "tickTime=2000\ndynamicConfigFile=/c/zoo.cfg.dynamic.100000000\n";
        assert_eq!(read(&disk, "zoo.cfg").as_deref(), Some(zoo_cfg));
    }

    #[test]
    fn a_newer_proposal_stays() {
        let (disk, mut files) = files();
        files.write_proposed(&Ensemble { version: 0x2_0000_0000, ..ensemble() }).expect("kept");
        files.write_committed(&ensemble()).expect("written");
        assert!(read(&disk, "zoo.cfg.dynamic.next").is_some());
    }

    #[test]
    fn zoo_cfg_is_backed_up_in_its_directory() {
        let (disk, files) = files();
        files.back_up().expect("kept");
        assert_eq!(read(&disk, "zoo.cfg.bak").as_deref(), Some(OLD));
    }
}
