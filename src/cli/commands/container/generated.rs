//! Tells the files that the entry point has generated from those that an operator has edited or mounted.
//!
//! The entry point keeps a hidden copy of what it has generated, such as `.zoo.cfg.generated`. A file that still equals
//! its copy may be replaced. The file itself has no mark, so it stays as it is if an operator mounts it elsewhere.

use std::ffi::OsString;
use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use super::layout::Volumes;
use super::report::ContainerError;

/// Who is responsible for the content of a file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Origin {
    Missing,
    /// The file is as the entry point left it.
    Generated,
    /// The file is as the entry point left it, apart from the changes of a reconfiguration.
    Reconfigured,
    /// The file was edited or mounted, or nothing shows that it was not.
    Operator,
}

/// A file that the entry point can generate.
pub(super) struct GeneratedFile<'a> {
    path: &'a Path,
}

impl GeneratedFile<'_> {
    pub(super) fn at(path: &Path) -> GeneratedFile<'_> {
        GeneratedFile { path }
    }

    /// Finds the origin of the file. `wanted` is what the variables give now, and `reconfigured` returns what the
    /// server has made of a generated text.
    ///
    /// A file that equals `wanted` counts as generated even without a copy. That covers the files of earlier releases,
    /// and a crash between writing a file and its copy.
    pub(super) fn origin(
        &self,
        volumes: &Volumes,
        wanted: Option<&str>,
        reconfigured: impl Fn(&str) -> Option<Vec<u8>>,
    ) -> Origin {
        if !self.path.exists() {
            return Origin::Missing;
        }
        if volumes.is_in_mount_table(self.path) {
            return Origin::Operator;
        }
        let Ok(existing) = fs::read(self.path) else { return Origin::Operator };
        let copy = fs::read_to_string(self.sibling("generated")).ok();
        let mut texts = copy.as_deref().into_iter().chain(wanted);
        if texts.clone().any(|text| text.as_bytes() == existing) {
            Origin::Generated
        } else if texts.any(|text| reconfigured(text).is_some_and(|text| text == existing)) {
            Origin::Reconfigured
        } else {
            Origin::Operator
        }
    }

    /// Gives the file the contents `bytes`, and remembers that they come from the text `generated`.
    pub(super) fn write(&self, bytes: &[u8], generated: &str) -> Result<(), ContainerError> {
        let copy = self.sibling("generated");
        if has_contents(self.path, bytes) {
            // The file may be on a read-only mount. Without a copy, it merely counts as the operator's later.
            if !has_contents(&copy, generated.as_bytes()) {
                let _ = self.replace(&copy, generated.as_bytes());
            }
            return Ok(());
        }
        let written = self.replace(self.path, bytes).and_then(|()| self.replace(&copy, generated.as_bytes()));
        written.map_err(|cause| self.failure(cause))
    }

    pub(super) fn remove(&self) -> Result<(), ContainerError> {
        let removed =
            remove_if_present(self.path).and_then(|()| remove_if_present(&self.sibling("generated")));
        removed.map_err(|cause| self.failure(cause))
    }

    /// Replaces `target` atomically and durably. Only the owner may read it, because it may contain passwords.
    fn replace(&self, target: &Path, bytes: &[u8]) -> io::Result<()> {
        let temporary = self.sibling("new");
        remove_if_present(&temporary)?;
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temporary)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        fs::rename(&temporary, target)?;
        File::open(target.with_file_name("."))?.sync_all()
    }

    fn sibling(&self, suffix: &str) -> PathBuf {
        let mut name = OsString::from(".");
        name.push(self.path.file_name().unwrap_or_default());
        name.push(format!(".{suffix}"));
        self.path.with_file_name(name)
    }

    fn failure(&self, cause: io::Error) -> ContainerError {
        let path = self.path.to_owned();
        let copy = self.sibling("generated");
        if path.exists() && copy.exists() {
            ContainerError::Outdated { path, copy, cause }
        } else {
            ContainerError::Unwritable { path, cause }
        }
    }
}

fn has_contents(path: &Path, bytes: &[u8]) -> bool {
    fs::read(path).is_ok_and(|existing| existing == bytes)
}

fn remove_if_present(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(e) if e.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}
