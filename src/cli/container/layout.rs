//! Decides whose directories and defaults apply, from the volumes that are mounted.
//!
//! The image contains an empty `/bitnami/zookeeper`, so that a new named volume inherits a writable owner from it.
//! The mere existence of that directory therefore says nothing.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use super::report::SetupError;
use super::variables::Variables;

/// The image whose defaults apply. The variables of both are accepted in either case.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Image {
    /// `/data`, `/datalog`, `/conf`.
    Official,
    /// `/bitnami/zookeeper`.
    Bitnami,
}

/// The directories of a generated zoo.cfg.
#[derive(Debug, PartialEq, Eq)]
pub struct Layout {
    pub image: Image,
    pub data: PathBuf,
    pub data_log: Option<PathBuf>,
}

/// A container's file system.
pub struct Volumes {
    root: PathBuf,
    /// The text of `/proc/self/mountinfo`, or nothing without `/proc`.
    mount_table: String,
}

impl Volumes {
    pub fn of_process() -> Self {
        let table = fs::read("/proc/self/mountinfo").unwrap_or_default();
        Volumes::new(Path::new("/"), &String::from_utf8_lossy(&table))
    }

    pub fn new(root: &Path, mount_table: &str) -> Self {
        Volumes { root: root.to_owned(), mount_table: mount_table.to_owned() }
    }

    /// Chooses the directories. Variables take precedence, then existing data, then the mounted volumes.
    pub fn layout(&self, variables: &Variables) -> Result<Layout, SetupError> {
        let official_data = self.root.join("data");
        let official_log = self.root.join("datalog");
        let bitnami_data = self.root.join("bitnami/zookeeper/data");
        // Version 0.1.0 ignored an empty volume at /bitnami and stored its data in the official image's directories.
        // Switching to the volume would start such a container with an empty tree.
        let stays = official_data.join("version-2").is_dir() && !bitnami_data.exists();
        let image = if self.has_bitnami_volume() && !stays { Image::Bitnami } else { Image::Official };
        let data = variables.text("ZOO_DATA_DIR")?.map(PathBuf::from).unwrap_or(match image {
            Image::Official => official_data,
            Image::Bitnami => bitnami_data,
        });
        // The same holds for the transaction logs of a container that only had ZOO_DATA_DIR set.
        let logs_stay = has_logs(&official_log) && data.join("version-2").is_dir() && !has_logs(&data);
        let default_log = (image == Image::Official || logs_stay).then_some(official_log);
        let data_log = variables.text("ZOO_DATA_LOG_DIR")?.map(PathBuf::from).or(default_log);
        Ok(Layout { image, data, data_log })
    }

    /// Whether Bitnami's volume is mounted and `data` is not in it.
    pub fn is_outside_bitnami_volume(&self, data: &Path) -> bool {
        self.has_bitnami_volume() && !data.starts_with(self.root.join("bitnami"))
    }

    /// Whether `/bitnami` is anything other than the image's own empty directories.
    fn has_bitnami_volume(&self) -> bool {
        let top = self.root.join("bitnami");
        let volume = top.join("zookeeper");
        let is_empty = fs::read_dir(&volume).is_ok_and(|mut entries| entries.next().is_none());
        top.is_dir() && (!is_empty || self.is_mount_point(&top) || self.is_mount_point(&volume))
    }

    fn is_mount_point(&self, path: &Path) -> bool {
        // The table is needed for a bind mount within one file system, and the device where there is no /proc.
        let listed = self.mount_table.lines().any(|line| line.split(' ').nth(4).map(Path::new) == Some(path));
        let device = |path: &Path| fs::metadata(path).map(|metadata| metadata.dev()).ok();
        listed || device(path) != device(&self.root)
    }
}

fn has_logs(directory: &Path) -> bool {
    let entries = fs::read_dir(directory.join("version-2")).into_iter().flatten().flatten();
    entries.map(|entry| entry.file_name()).any(|name| name.as_encoded_bytes().starts_with(b"log."))
}
