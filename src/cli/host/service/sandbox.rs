//! Works out what a unit's sandbox lets the server do with a path, following systemd.exec(5).

use std::path::{Path, PathBuf};

use crate::host::systemd::unit::Unit;
use crate::server::lifecycle::private_tmp::resolve;

/// How a path appears to the service. The text is the setting that restricts it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mount {
    Writable,
    /// Writable, and systemd creates the directory for the service's user.
    Managed,
    ReadOnly(&'static str),
    Hidden(&'static str),
}

const HOMES: &[&str] = &["/home", "/root", "/run/user"];

/// The mounts of a unit. The longest path applies, and the last of equal ones.
#[derive(Debug, Default)]
pub(super) struct Sandbox(Vec<(PathBuf, Mount)>);

impl Sandbox {
    pub(super) fn of(unit: &Unit) -> Sandbox {
        let mut sandbox = Sandbox::default();
        sandbox.add_protections(unit);
        let lists = [
            ("ReadOnlyPaths", Mount::ReadOnly("ReadOnlyPaths")),
            ("ReadWritePaths", Mount::Writable),
            ("InaccessiblePaths", Mount::Hidden("InaccessiblePaths")),
        ];
        for (key, mount) in lists {
            for entry in unit.list(key) {
                // These settings neither create a directory nor bring back a hidden one.
                let path = Path::new(entry.trim_start_matches(['-', '+']));
                if path.try_exists().unwrap_or(true) && !matches!(sandbox.mount_of(path), Mount::Hidden(_)) {
                    sandbox.add(&[path], mount);
                }
            }
        }
        for (key, mount) in
            [("BindPaths", Mount::Writable), ("BindReadOnlyPaths", Mount::ReadOnly("BindReadOnlyPaths"))]
        {
            for entry in unit.list(key) {
                sandbox.add(&[entry.split(':').nth(1).unwrap_or(entry.trim_start_matches('-'))], mount);
            }
        }
        for (_, directory) in managed_directories(unit) {
            sandbox.add(&[directory], Mount::Managed);
        }
        sandbox
    }

    fn add_protections(&mut self, unit: &Unit) {
        let level = |key| unit.value(key).filter(|value| !["no", "false", "off", "0"].contains(value));
        let protected: &[&str] = match level("ProtectSystem") {
            None => &[],
            Some("strict") => &["/"],
            Some("full") => &["/usr", "/boot", "/etc"],
            Some(_) => &["/usr", "/boot"],
        };
        self.add(protected, Mount::ReadOnly("ProtectSystem"));
        self.add(&["/dev", "/proc"], Mount::Writable);
        let homes = match level("ProtectHome") {
            None => Mount::Writable,
            Some("read-only") => Mount::ReadOnly("ProtectHome"),
            Some(_) => Mount::Hidden("ProtectHome"),
        };
        self.add(HOMES, homes);
        if level("PrivateTmp").is_some() {
            self.add(&["/tmp", "/var/tmp"], Mount::Hidden("PrivateTmp"));
        }
    }

    fn add(&mut self, paths: &[impl AsRef<Path>], mount: Mount) {
        self.0.extend(paths.iter().map(|path| (resolve(path.as_ref()), mount)));
    }

    pub(super) fn mount_of(&self, path: &Path) -> Mount {
        self.find(path).map_or(Mount::Writable, |(_, mount)| *mount)
    }

    /// Returns the directory above or at `path` that systemd creates for the service.
    pub(super) fn managed_root(&self, path: &Path) -> Option<&Path> {
        self.find(path).filter(|(_, mount)| *mount == Mount::Managed).map(|(root, _)| root.as_path())
    }

    fn find(&self, path: &Path) -> Option<&(PathBuf, Mount)> {
        let path = resolve(path);
        self.0
            .iter()
            .filter(|(root, _)| path.starts_with(root))
            .max_by_key(|(root, _)| root.as_os_str().len())
    }
}

/// Returns the directories that systemd creates for the service, each with its setting.
pub(super) fn managed_directories(unit: &Unit) -> impl Iterator<Item = (&'static str, PathBuf)> {
    let bases = [
        ("StateDirectory", "/var/lib"),
        ("LogsDirectory", "/var/log"),
        ("RuntimeDirectory", "/run"),
        ("CacheDirectory", "/var/cache"),
    ];
    bases
        .into_iter()
        .flat_map(|(key, base)| unit.list(key).into_iter().map(move |name| (key, Path::new(base).join(name))))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn packaged(name: &str) -> &'static str {
        std::fs::read_to_string(format!("{}/systemd/{name}", env!("CARGO_MANIFEST_DIR"))).expect(name).leak()
    }

    #[test]
    fn the_packaged_unit_and_its_drop_ins_are_understood() {
        let read_only = Mount::ReadOnly("ProtectSystem");
        for (drop_in, path, expected) in [
            ("", "/var/lib/oxkeeper/log", Mount::Managed),
            ("", "/var/lib/oxkeeper2", read_only),
            ("", "/home/ops/zk.keytab", Mount::Hidden("ProtectHome")),
            ("[Service]\nReadWritePaths=/var", "/var/txn", Mount::Writable),
            ("[Service]\nReadWritePaths=-/var/not-created", "/var/not-created", read_only),
            ("[Service]\nPrivateTmp=yes\nReadWritePaths=/tmp", "/tmp/zookeeper", Mount::Hidden("PrivateTmp")),
            (packaged("zookeeper.conf"), "/tmp/zookeeper", Mount::Writable),
            (packaged("old-systemd.conf"), "/srv/txn", Mount::Writable),
            (packaged("old-systemd-mounts.conf"), "/etc/txn", read_only),
            (packaged("zookeeper.conf"), "/home/ops/data", Mount::Writable),
        ] {
            let mut unit = Unit::default();
            unit.apply(packaged("oxkeeper.service"));
            unit.apply(drop_in);
            assert_eq!(Sandbox::of(&unit).mount_of(Path::new(path)), expected, "{path}");
        }
    }
}
