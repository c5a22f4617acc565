//! Finds the files that earlier releases wrote. `tests/data/released/README.md` describes them.

use std::path::PathBuf;

/// Returns the path of the sample `name` of each release that has it.
pub(crate) fn samples(name: &str) -> Vec<PathBuf> {
    let releases =
        std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/data/released")).unwrap();
    let found: Vec<_> =
        releases.map(|release| release.unwrap().path().join(name)).filter(|path| path.exists()).collect();
    assert!(!found.is_empty(), "no release has the sample {name}");
    found
}
