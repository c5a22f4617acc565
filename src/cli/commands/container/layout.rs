//! Decides from the mounted volumes whether to use the directories and defaults of the official image or of
//! the Bitnami image.
//!
//! The Oxkeeper image contains an empty `/bitnami/zookeeper`, so that a new named volume mounted there
//! inherits an owner that can write to it. The existence of that directory therefore does not show that a
//! volume is mounted.

use crate::storage::names;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use super::report::ContainerError;
use super::variables::ContainerEnv;

/// The image whose defaults apply. The variables of both images are accepted either way.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ImageFlavor {
    /// The official ZooKeeper image, which uses `/data`, `/datalog` and `/conf`.
    Official,
    /// The Bitnami image, which uses `/bitnami/zookeeper`.
    Bitnami,
}

/// The data directories to write into a generated `zoo.cfg`.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ContainerLayout {
    pub image: ImageFlavor,
    pub data: PathBuf,
    pub data_log: Option<PathBuf>,
}

impl ContainerLayout {
    /// Returns whether changing from the directories of `old` to these would leave snapshots or logs behind.
    pub(crate) fn would_abandon(&self, old: &ContainerLayout) -> bool {
        let has_data = |layout: &ContainerLayout| layout.data.join(names::VERSION_DIR).is_dir();
        let logs_in = |layout: &ContainerLayout| has_logs(layout.data_log.as_ref().unwrap_or(&layout.data));
        (has_data(old) && !has_data(self)) || (logs_in(old) && !logs_in(self))
    }
}

/// A container's file system and its mount points.
pub(crate) struct Volumes {
    root: PathBuf,
    /// The contents of `/proc/self/mountinfo`. Empty if `/proc` is not mounted.
    mount_table: String,
}

impl Volumes {
    pub(crate) fn of_process() -> Self {
        let table = fs::read("/proc/self/mountinfo").unwrap_or_default();
        Volumes::new(Path::new("/"), &String::from_utf8_lossy(&table))
    }

    pub(crate) fn new(root: &Path, mount_table: &str) -> Self {
        Volumes { root: root.to_owned(), mount_table: mount_table.to_owned() }
    }

    /// Chooses the data directories. Variables take precedence, then the location of existing data, then the
    /// mounted volumes.
    pub(crate) fn layout(&self, variables: &ContainerEnv) -> Result<ContainerLayout, ContainerError> {
        let official_data = self.root.join("data");
        let official_log = self.root.join("datalog");
        let bitnami_data = self.root.join("bitnami/zookeeper/data");
        // Oxkeeper 0.1.0 ignored an empty volume at `/bitnami` and stored its data in the official image's
        // directories. Keep using them, because switching to the volume would start such a container with an
        // empty tree.
        let stays = official_data.join(names::VERSION_DIR).is_dir() && !bitnami_data.exists();
        let image =
            if self.has_bitnami_volume() && !stays { ImageFlavor::Bitnami } else { ImageFlavor::Official };
        let data = variables.text("ZOO_DATA_DIR")?.map(PathBuf::from).unwrap_or(match image {
            ImageFlavor::Official => official_data,
            ImageFlavor::Bitnami => bitnami_data,
        });
        // Likewise, keep using existing transaction logs in `/datalog`, so that their transactions are not
        // lost. A container that set `ZOO_DATA_DIR` but not `ZOO_DATA_LOG_DIR` wrote its logs there.
        let logs_stay = has_logs(&official_log) && data.join(names::VERSION_DIR).is_dir() && !has_logs(&data);
        let default_log = (image == ImageFlavor::Official || logs_stay).then_some(official_log);
        let data_log = variables.text("ZOO_DATA_LOG_DIR")?.map(PathBuf::from).or(default_log);
        Ok(ContainerLayout { image, data, data_log })
    }

    /// Returns whether the Bitnami volume is mounted but `data` is outside it.
    pub(crate) fn is_outside_bitnami_volume(&self, data: &Path) -> bool {
        self.has_bitnami_volume() && !data.starts_with(self.root.join("bitnami"))
    }

    /// Returns whether `/bitnami` differs from the empty directories that are built into the image, which
    /// means that a volume is mounted there.
    fn has_bitnami_volume(&self) -> bool {
        let top = self.root.join("bitnami");
        let volume = top.join("zookeeper");
        let is_empty = fs::read_dir(&volume).is_ok_and(|mut entries| entries.next().is_none());
        top.is_dir() && (!is_empty || self.is_mount_point(&top) || self.is_mount_point(&volume))
    }

    fn is_mount_point(&self, path: &Path) -> bool {
        // Two tests are needed. Only the mount table reveals a bind mount within one file system, and only
        // the device number is available without `/proc`.
        let device = |path: &Path| fs::metadata(path).map(|metadata| metadata.dev()).ok();
        self.is_in_mount_table(path) || device(path) != device(&self.root)
    }

    pub(crate) fn is_in_mount_table(&self, path: &Path) -> bool {
        // The fifth field of a `mountinfo` line is the mount point.
        self.mount_table.lines().any(|line| line.split(' ').nth(4).map(Path::new) == Some(path))
    }
}

fn has_logs(directory: &Path) -> bool {
    let entries = fs::read_dir(directory.join(names::VERSION_DIR)).into_iter().flatten().flatten();
    entries
        .map(|entry| entry.file_name())
        .any(|name| name.as_encoded_bytes().starts_with(names::LOG_PREFIX.as_bytes()))
}
