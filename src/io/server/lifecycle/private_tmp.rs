//! Finds data directories in `/tmp` and `/var/tmp`, where ZooKeeper's sample configuration puts them.
//!
//! With `PrivateTmp=yes`, systemd mounts empty directories there and deletes them when the service stops. The
//! server would not see its existing data, and would lose all writes at every restart.

use std::path::{Path, PathBuf};

use crate::config::Settings;
use crate::server::failure::ServerFailure;

/// Returns the key and the resolved path of each data directory that is in a temporary directory.
pub fn temporary_directories(settings: &Settings) -> Vec<(&'static str, PathBuf)> {
    let storage = &settings.storage;
    let mut found =
        vec![("dataDir", resolve(&storage.data_dir)), ("dataLogDir", resolve(&storage.data_log_dir))];
    found.dedup_by(|log, data| log.1 == data.1);
    found
        .retain(|(_, path)| ["/tmp", "/var/tmp"].iter().any(|tmp| path.starts_with(resolve(Path::new(tmp)))));
    found
}

/// Resolves the symbolic links in the part of `path` that exists.
pub fn resolve(path: &Path) -> PathBuf {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let resolved = path.ancestors().find_map(|ancestor| {
        let mut resolved = ancestor.canonicalize().ok()?;
        resolved.extend(path.strip_prefix(ancestor).ok()?);
        Some(resolved)
    });
    resolved.unwrap_or(path)
}

/// Fails if systemd would delete a data directory when the server stops.
pub(crate) fn refuse_private_data(settings: &Settings) -> Result<(), ServerFailure> {
    for (key, path) in temporary_directories(settings) {
        let mounts = std::fs::read("/proc/self/mountinfo").unwrap_or_default();
        if is_private(&path, &String::from_utf8_lossy(&mounts)) {
            let text = format!(
                "{0} is in the service's private temporary directory, which systemd deletes at \
                 every stop: move the data to /var/lib/oxkeeper, or set PrivateTmp=no and \
                 ReadWriteDirectories={0} in a drop-in",
                path.display()
            );
            return Err(ServerFailure::config(Some(key), text));
        }
    }
    Ok(())
}

/// Returns whether `path` is on a private temporary directory of one of Oxkeeper's units. That of another
/// unit, such as a build agent that starts servers for its tests, outlives the server.
fn is_private(path: &Path, mountinfo: &str) -> bool {
    let mounts = mountinfo.lines().filter_map(|line| {
        let mut fields = line.split(' ').skip(3);
        Some((fields.next()?, fields.next()?))
    });
    // Of several mounts on one point, the last is visible, and `max_by_key` returns the last.
    let mount = mounts.filter(|(_, point)| path.starts_with(point)).max_by_key(|(_, point)| point.len());
    mount
        .and_then(|(root, _)| root.split_once("/systemd-private-"))
        .is_some_and(|(_, unit)| unit.contains("-oxkeeper.service-") || unit.contains("-oxkeeper@"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MOUNTS: &str = "\
20 1 8:1 / / ro - ext4 /dev/sda1 rw
21 20 0:30 / /tmp rw - tmpfs tmpfs rw
22 21 0:30 /systemd-private-5e1f-oxkeeper.service-Ab12Cd/tmp /tmp rw - tmpfs tmpfs rw
23 20 8:1 /var/tmp/systemd-private-5e1f-oxkeeper@a.service-Ef34Gh/tmp /var/tmp rw - ext4 /dev/sda1 rw
24 22 0:30 /bound /tmp/bound rw - tmpfs tmpfs rw";

    #[test]
    fn only_directories_that_end_with_the_service_are_private() {
        for path in ["/tmp", "/tmp/zookeeper", "/var/tmp/logs"].map(Path::new) {
            assert!(is_private(path, MOUNTS));
            assert!(!is_private(path, &MOUNTS.replace("oxkeeper", "jenkins")));
        }
        for path in ["/tmpdata", "/tmp/bound/data", "/var/lib/oxkeeper"].map(Path::new) {
            assert!(!is_private(path, MOUNTS));
        }
    }
}
