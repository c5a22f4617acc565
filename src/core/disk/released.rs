//! Loads the files that earlier releases wrote. `tests/data/released/README.md` describes them.

use super::Disk as _;
use super::mem::MemDisk;
use std::fs;
use std::path::Path;

/// Returns each release that has the sample `name`, with a disk that holds the sample at `/<name>`.
pub(crate) fn samples(name: &str) -> Vec<(String, MemDisk)> {
    let mut found = Vec::new();
    for release in fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/data/released")).unwrap() {
        let release = release.unwrap();
        let sample = release.path().join(name);
        if sample.exists() {
            let disk = MemDisk::new();
            load(&sample, &disk, &Path::new("/").join(name));
            found.push((release.file_name().into_string().unwrap(), disk));
        }
    }
    assert!(!found.is_empty(), "no release has the sample {name}");
    found
}

fn load(from: &Path, disk: &MemDisk, to: &Path) {
    if from.is_dir() {
        disk.create_dir_all(to).unwrap();
        for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
            load(&entry.path(), disk, &to.join(entry.file_name()));
        }
    } else {
        disk.create_dir_all(to.parent().unwrap()).unwrap();
        let _synced = disk.replace(to, &fs::read(from).unwrap()).unwrap();
    }
}
