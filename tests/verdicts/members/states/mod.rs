//! The rows, by subject. Unless its name says otherwise, a fault is that of the member that is to be restarted.

mod certificates;
mod kerberos;
mod quorum;
mod settings;
mod storage;

use std::fs;
use std::path::Path;

use super::state::State;
use crate::support::secrets::install;

pub fn all() -> Vec<State> {
    [quorum::rows(), kerberos::rows(), certificates::rows(), storage::rows(), settings::rows()]
        .into_iter()
        .flatten()
        .collect()
}

/// Changes a file, and keeps a copy for [`put_back`].
fn edit(path: &Path, change: impl FnOnce(&str) -> String) {
    let good = fs::read(path).unwrap();
    fs::write(path.with_extension("good"), &good).unwrap();
    install(path, change(&String::from_utf8_lossy(&good)));
}

fn corrupt(path: &Path) {
    edit(path, |_| "[broken\n}\n".to_owned());
}

fn put_back(path: &Path) {
    install(path, fs::read(path.with_extension("good")).unwrap());
}
