//! Loads a configuration as it will be once some of its files have been replaced.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::ensemble::{ComparisonOutcome, EnsembleFinding};
use crate::common::exit::ExitStatus;
use crate::common::output;
use crate::config::{ConfigFileReader, Invocation, LoadRequest, LoadedConfig, Secret, Settings, jaas, load};
use crate::host::configuration::OnDisk;
use crate::host::service::paths;
use crate::net::peering::auth::PeerAuthError;

/// The options by which Sun's and IBM's login modules name a keytab.
const KEYTAB_OPTIONS: [&str; 2] = ["keyTab", "useKeytab"];

/// Why the new files could not be tried.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DraftError {
    #[error("cannot read the directory {}: {}", .0.display(), .1)]
    Directory(PathBuf, io::Error),
    #[error("nothing was checked; put each new file below the directory under its full path, such as {}", .0.display())]
    Misplaced(PathBuf),
    #[error("a server cannot start with the new files: {0}")]
    Config(String),
    #[error("a server cannot start with the new files: {0}")]
    Credentials(#[from] PeerAuthError),
    #[error("cannot prepare the connections: {0}")]
    Runtime(io::Error),
}

/// Prints the findings about a draft, followed by `refusal` if one of them fails the check.
pub(super) fn print_verdict(result: Result<Vec<EnsembleFinding>, DraftError>, refusal: &str) -> ExitStatus {
    let (lines, status) = match result {
        Ok(findings) => {
            let fails = findings.iter().any(|finding| finding.weight == ComparisonOutcome::Differs);
            let lines = findings.iter().map(ToString::to_string).chain(fails.then(|| refusal.to_owned()));
            (lines.collect(), ExitStatus::failure_if(fails))
        }
        Err(error) => (vec![format!("error: {error}")], ExitStatus::Usage),
    };
    let out = &mut output::stdout();
    output::report_write_error("check", writeln!(out, "{}", lines.join("\n")).and_then(|()| out.flush()));
    status
}

/// New files in a directory that mirrors the root directory.
pub(crate) struct Draft {
    root: PathBuf,
    /// The path at which each file will be installed, and its present path.
    files: Vec<(PathBuf, PathBuf)>,
}

impl Draft {
    pub(crate) fn open(root: &Path) -> Result<Draft, DraftError> {
        Draft::list(root).map_err(|error| DraftError::Directory(root.to_owned(), error))
    }

    fn list(root: &Path) -> io::Result<Draft> {
        let mut files = Vec::new();
        let mut directories = vec![(PathBuf::from("/"), std::path::absolute(root)?)];
        while let Some((target, directory)) = directories.pop() {
            for entry in directory.read_dir()? {
                let entry = entry?;
                let list = if entry.file_type()?.is_dir() { &mut directories } else { &mut files };
                list.push((target.join(entry.file_name()), entry.path()));
            }
        }
        Ok(Draft { root: root.to_owned(), files })
    }

    /// Returns the new settings, with a note if the draft has no zoo.cfg. Fails if they use none of its files.
    pub(super) fn load(&self, request: &LoadRequest) -> Result<(Settings, Vec<EnsembleFinding>), DraftError> {
        self.accept(request, &load(request, self))
    }

    /// Like [`Draft::load`], for a configuration that has been loaded from this draft.
    pub(super) fn accept(
        &self,
        request: &LoadRequest,
        loaded: &LoadedConfig,
    ) -> Result<(Settings, Vec<EnsembleFinding>), DraftError> {
        let errors: Vec<String> = loaded.findings.errors().map(ToString::to_string).collect();
        let new = loaded.settings.clone().ok_or_else(|| DraftError::Config(errors.join("; ")))?;
        let mut notes = Vec::new();
        if let Invocation::File(file) = &request.invocation
            && self.replacement(file).is_none()
        {
            let used = paths::needed(&new);
            let environment = file.with_file_name("java.env");
            let secrets = new.secret_files.iter().map(|secret| &secret.path);
            let mut others = used.iter().map(|(path, _)| path).chain(secrets).chain([&environment]);
            if self.has_namesake(file) || others.all(|path| self.replacement(path).is_none()) {
                let file = std::path::absolute(file).unwrap_or_else(|_| file.clone());
                return Err(DraftError::Misplaced(self.root.join(file.strip_prefix("/").unwrap_or(&file))));
            }
            notes.push(EnsembleFinding::note(format!(
                "{} has no new {}",
                self.root.display(),
                file.display()
            )));
        }
        Ok((new, notes))
    }

    /// Returns whether a new drop-in may change settings. [`Draft::load`] takes those from the installed unit.
    pub(super) fn changes_flags_of_unit(&self) -> bool {
        let flags = |path: &Path| {
            let bytes = std::fs::read(path).unwrap_or_default();
            let sets_flags =
                |line: &&str| ["-D", "KRB5_CONFIG", "EnvironmentFile"].iter().any(|word| line.contains(word));
            String::from_utf8_lossy(&bytes).lines().filter(sets_flags).collect::<String>()
        };
        self.files
            .iter()
            .any(|(target, new)| target.starts_with("/etc/systemd") && flags(target) != flags(new))
    }

    /// Returns the new version of `path`, which may be a link to the file that is replaced.
    pub(crate) fn replacement(&self, path: &Path) -> Option<&Path> {
        let found = self.files.iter().find(|(target, _)| target == path || OnDisk.is_same(target, path));
        found.map(|(_, new)| new.as_path())
    }

    /// Returns whether the new version of `path` differs from the installed one.
    pub(crate) fn changes(&self, path: &Path) -> bool {
        self.replacement(path).is_some_and(|new| std::fs::read(new).ok() != std::fs::read(path).ok())
    }

    /// Returns whether any new file has the same name as `path`, in whatever directory.
    fn has_namesake(&self, path: &Path) -> bool {
        self.files.iter().any(|(target, _)| target.file_name() == path.file_name())
    }

    /// Makes `settings` name the new versions of the files that connections of members and clients need.
    pub(super) fn redirect(&self, settings: &mut Settings) {
        let paths = [&mut settings.tls.quorum, &mut settings.tls.client].into_iter().flat_map(|tls| {
            let stores = [
                &mut tls.key_store,
                &mut tls.trust_store,
                &mut tls.client_key_store,
                &mut tls.server_trust_store,
            ]
            .into_iter();
            let paths = stores.flat_map(|store| store.location.iter_mut().chain(&mut store.password_path));
            paths.chain(&mut tls.crl_path)
        });
        for path in paths.chain(&mut settings.auth.krb5_conf).chain(&mut settings.auth.kerberos_keytab) {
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
