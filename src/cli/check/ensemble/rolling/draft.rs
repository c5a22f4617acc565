//! Loads a configuration as it will be once some of its files have been replaced.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::cli::configuration::OnDisk;
use crate::config::{ConfigFileReader, Secret, Settings, jaas};

/// The options by which Sun's and IBM's login modules name a keytab.
const KEYTAB_OPTIONS: [&str; 2] = ["keyTab", "useKeytab"];

/// New files in a directory that mirrors the root directory.
pub(super) struct Draft {
    /// The path at which each file will be installed, and its present path.
    files: Vec<(PathBuf, PathBuf)>,
}

impl Draft {
    pub(super) fn open(root: &Path) -> io::Result<Draft> {
        let mut files = Vec::new();
        let mut directories = vec![(PathBuf::from("/"), std::path::absolute(root)?)];
        while let Some((target, directory)) = directories.pop() {
            for entry in directory.read_dir()? {
                let entry = entry?;
                let list = if entry.file_type()?.is_dir() { &mut directories } else { &mut files };
                list.push((target.join(entry.file_name()), entry.path()));
            }
        }
        Ok(Draft { files })
    }

    /// Returns the new version of `path`, which may be a link to the file that is replaced.
    pub(super) fn replacement(&self, path: &Path) -> Option<&Path> {
        let found = self.files.iter().find(|(target, _)| target == path || OnDisk.is_same(target, path));
        found.map(|(_, new)| new.as_path())
    }

    /// Returns whether the new version of `path` differs from the installed one.
    pub(super) fn changes(&self, path: &Path) -> bool {
        self.replacement(path).is_some_and(|new| std::fs::read(new).ok() != std::fs::read(path).ok())
    }

    /// Returns whether any new file has the same name as `path`, in whatever directory.
    pub(super) fn has_namesake(&self, path: &Path) -> bool {
        self.files.iter().any(|(target, _)| target.file_name() == path.file_name())
    }

    /// Makes `settings` name the new versions of the files that connections between members need.
    pub(super) fn redirect(&self, settings: &mut Settings) {
        let tls = &mut settings.tls.quorum;
        let stores = [&mut tls.key_store, &mut tls.trust_store];
        let paths =
            stores.into_iter().flat_map(|store| store.location.iter_mut().chain(&mut store.password_path));
        for path in paths.chain(&mut tls.crl_path).chain(&mut settings.auth.krb5_conf) {
            if let Some(new) = self.replacement(path) {
                new.clone_into(path);
            }
        }
        let sections = settings.jaas.iter_mut().flat_map(|jaas| &mut Arc::make_mut(jaas).sections);
        let options =
            sections.flat_map(|section| &mut section.modules).flat_map(|module| &mut module.options);
        for (_, value) in options.filter(|(name, _)| KEYTAB_OPTIONS.contains(&name.as_str())) {
            if let Some(new) = self.replacement(&jaas::path(value.reveal())) {
                *value = Secret::new(new.display().to_string());
            }
        }
    }
}

impl ConfigFileReader for Draft {
    fn read(&self, path: &Path, limit: usize) -> Result<Option<Vec<u8>>, String> {
        OnDisk.read(self.replacement(path).unwrap_or(path), limit)
    }

    fn is_directory(&self, path: &Path) -> bool {
        OnDisk.is_directory(path)
    }

    fn has_entries(&self, path: &Path) -> bool {
        OnDisk.has_entries(path)
    }

    fn is_same(&self, one: &Path, other: &Path) -> bool {
        OnDisk.is_same(one, other)
    }
}
