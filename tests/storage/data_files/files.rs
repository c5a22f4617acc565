//! Helpers that copy a data directory to an in-memory disk, recover it, and summarize the result for
//! comparison.

use oxkeeper_core::disk::mem::MemDisk;
use oxkeeper_core::disk::{Disk, DiskFile};
use oxkeeper_core::disk_worker::{LoadedDatabase, start};
use oxkeeper_core::replica::RecoveredDatabase;
use oxkeeper_core::storage::{Dirs, StorageRules};
use oxkeeper_core::tree::TreeConfig;
use oxkeeper_core::types::{Acl, StatPersisted, Zxid};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// Returns the location of the data directory on the in-memory disk.
pub fn dirs() -> Dirs {
    Dirs::new(Path::new("/z"), Path::new("/z"))
}

/// Copies the files in `from` whose names match `want` into the `version-2` directory of a new in-memory
/// disk.
pub fn copy(from: &Path, want: impl Fn(&str) -> bool) -> MemDisk {
    let disk = MemDisk::new();
    disk.create_dir_all(&dirs().log()).unwrap();
    for file in fs::read_dir(from).unwrap() {
        let file = file.unwrap().path();
        let name = file.file_name().unwrap().to_string_lossy().into_owned();
        if file.is_file() && want(&name) {
            let bytes = fs::read(&file).unwrap();
            disk.create_new(&dirs().log().join(&name)).unwrap().write_all_at(&bytes, 0).unwrap();
        }
    }
    disk
}

/// Recovers a disk with TTL nodes enabled.
pub fn recover(disk: &MemDisk, rules: &StorageRules) -> LoadedDatabase<MemDisk> {
    let config = TreeConfig { extended_types: true, ..TreeConfig::default() };
    start(disk, &dirs(), rules, config).unwrap_or_else(|e| panic!("{e}"))
}

/// The parts of a znode that are compared: its data, stat and ACL.
pub type Node = (Option<Vec<u8>>, StatPersisted, Vec<Acl>);

/// The state that must be preserved when another server takes over a data directory.
#[derive(PartialEq, Eq, Debug)]
pub struct Summary {
    pub last: Zxid,
    pub digest: i64,
    pub sessions: BTreeMap<i64, i32>,
    pub nodes: BTreeMap<String, Node>,
}

/// Summarizes a recovered state.
pub fn summary(recovered: &RecoveredDatabase) -> Summary {
    let tree = &recovered.tree;
    let mut nodes = BTreeMap::new();
    let mut todo = vec![String::from("/")];
    while let Some(path) = todo.pop() {
        let node = tree.get(&path).unwrap();
        let parent = if path == "/" { "" } else { &path };
        todo.extend(node.children().map(|c| format!("{parent}/{c}")));
        let acl = node.acl().to_vec();
        nodes.insert(path, (node.data().map(<[u8]>::to_vec), node.persisted(), acl));
    }
    let sessions = recovered.sessions.iter().map(|(id, t)| (*id, *t)).collect();
    Summary { last: tree.last_zxid(), digest: tree.digest(), sessions, nodes }
}

/// Recovers the `version-2` directory of `data_dir` and summarizes it. Panics on a digest mismatch.
pub fn state_of(data_dir: &Path) -> Summary {
    let disk = copy(&data_dir.join("version-2"), |_| true);
    let start = recover(&disk, &StorageRules::default());
    assert!(start.differences.is_empty(), "digests: {:?}", start.differences);
    summary(&start.recovered)
}

/// Returns the data directories that were recorded from ZooKeeper servers.
pub fn recorded() -> Vec<PathBuf> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/disk");
    let mut found: Vec<PathBuf> = fs::read_dir(root).unwrap().map(|d| d.unwrap().path()).collect();
    found.sort();
    assert!(found.len() >= 7, "{found:?}");
    found
}
