//! Finds what would keep a server with the current thread's identity, and a unit's sandbox, from working.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use rustix::process::getuid;

use super::paths::{self, Need, Obstacle};
use super::sandbox::{Mount, Sandbox};
use crate::config::{Settings, Severity};
use crate::host::systemd::unit::Unit;
use crate::kerberos::configure_library;
use crate::os::secrecy::{exposed, is_readable_by_other_group};
use crate::server::ServerFailure;
use crate::server::lifecycle::preflight;
use crate::server::lifecycle::private_tmp::resolve;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum DefectKind {
    /// The server's own startup code fails.
    Startup(ServerFailure),
    /// The service cannot use a path, or a directive of its unit.
    Access,
    /// Other users can read a secret.
    Exposure,
    /// The service reads another configuration file.
    OtherFile,
    NotChecked,
}

#[derive(Debug)]
pub(crate) struct Defect {
    pub kind: DefectKind,
    /// An error means that the server would not start.
    pub severity: Severity,
    /// Empty for a startup failure, whose text includes its path and its remedy.
    pub path: PathBuf,
    pub what: String,
    pub remedy: String,
}

impl Defect {
    pub(super) fn warning(kind: DefectKind, path: &Path, what: String, remedy: impl Into<String>) -> Defect {
        Defect { kind, severity: Severity::Warning, path: path.to_owned(), what, remedy: remedy.into() }
    }

    pub(super) fn with(self, severity: Severity) -> Defect {
        Defect { severity, ..self }
    }
}

pub(super) struct Inspection<'a> {
    unit: Option<&'a Unit>,
    sandbox: Sandbox,
    user: &'a str,
    /// The severity of a missing permission. It is a warning if the server may run as another user.
    denial: Severity,
}

impl<'a> Inspection<'a> {
    pub(super) fn new(unit: Option<&'a Unit>, user: &'a str, denial: Severity) -> Inspection<'a> {
        Inspection { unit, sandbox: unit.map(Sandbox::of).unwrap_or_default(), user, denial }
    }

    /// `sources` are configuration files that `settings` does not name.
    pub(super) fn run(&self, settings: &Settings, sources: Vec<PathBuf>) -> Vec<Defect> {
        let mut failures = match configure_library(&settings.auth) {
            Ok(()) => preflight::failures(settings),
            Err(why) => vec![why.into()],
        };
        let sources = sources.into_iter().map(|path| (path, Need::Configuration));
        let needed: BTreeMap<PathBuf, Need> = sources.chain(paths::needed(settings)).collect();
        let mut defects = Vec::new();
        for (path, need) in &needed {
            defects.extend(self.check_sandbox(path, *need));
            defects.extend(self.check_permissions(path, *need, &mut failures));
        }
        let startup = |failure: ServerFailure| {
            let text = failure.text.clone();
            Defect::warning(DefectKind::Startup(failure), Path::new(""), text, "").with(Severity::Error)
        };
        defects.extend(failures.into_iter().map(startup));
        defects.extend(exposed_secrets(settings));
        defects
    }

    fn check_sandbox(&self, path: &Path, need: Need) -> Option<Defect> {
        let unit = self.unit?;
        let name = unit.name();
        let (what, remedy) = match (self.sandbox.mount_of(path), need) {
            (Mount::Hidden(setting), _) => (
                format!("{setting}= hides this path from {name}"),
                format!("use another directory, or change that setting with `systemctl edit {name}`"),
            ),
            (Mount::ReadOnly(setting), Need::Directory | Need::Output) => {
                let directory = path.parent().filter(|_| need == Need::Output).unwrap_or(path);
                // SELinux does not let systemd read the links in places such as /data.
                let has_selinux = Path::new("/sys/fs/selinux/enforce").exists();
                let directory = if has_selinux { resolve(directory) } else { directory.to_owned() };
                let directory = directory.display();
                (
                    format!("{setting}= makes this path read-only for {name}"),
                    format!(
                        "create the directory, and add to [Service] with `systemctl edit {name}`: \
                         ReadWriteDirectories={directory}"
                    ),
                )
            }
            _ if path.is_relative() && unit.value("WorkingDirectory").is_none() => {
                let what = format!("{name} looks for this path in /");
                return Some(Defect::warning(DefectKind::Access, path, what, "use an absolute path"));
            }
            _ => return None,
        };
        Some(Defect::warning(DefectKind::Access, path, what, remedy).with(Severity::Error))
    }

    /// Removes the startup `failures` that the result explains better.
    fn check_permissions(
        &self,
        path: &Path,
        need: Need,
        failures: &mut Vec<ServerFailure>,
    ) -> Option<Defect> {
        let obstacle = paths::obstacle(path, need)?;
        let is_about_path = |failure: &ServerFailure| failure.file.as_deref() == Some(path);
        if self.is_prepared_at_start(path, need) {
            failures.retain(|failure| !is_about_path(failure));
            return None;
        }
        let fails = failures.iter().any(is_about_path);
        let (what, remedy, severity) = match obstacle {
            Obstacle::Missing if fails || need == Need::Configuration => return None,
            Obstacle::Missing => {
                let what = if need == Need::Output { "its directory" } else { "this file" };
                (
                    format!("{what} does not exist"),
                    "create it, or correct the path".to_owned(),
                    Severity::Warning,
                )
            }
            // A command would give access to the caller, who may not be the service.
            Obstacle::Denied { .. } if fails && self.denial != Severity::Error => return None,
            Obstacle::Denied { action, .. } if self.denial != Severity::Error => {
                let remedy = "run the check as root, or give the server's user access";
                (format!("{} cannot {action}", self.user), remedy.to_owned(), self.denial)
            }
            Obstacle::Denied { action, command } => {
                failures.retain(|failure| !is_about_path(failure));
                let severity =
                    if fails || need != Need::Credentials { self.denial } else { Severity::Warning };
                (format!("{} cannot {action}", self.user), format!("run {command}"), severity)
            }
        };
        Some(Defect::warning(DefectKind::Access, path, what, remedy).with(severity))
    }

    /// Returns whether the directory is created for the service, or given to it, only when it starts.
    fn is_prepared_at_start(&self, path: &Path, need: Need) -> bool {
        let is_pending = |root: &Path| !root.metadata().is_ok_and(|data| data.uid() == getuid().as_raw());
        matches!(need, Need::Directory | Need::Output)
            && (path.starts_with("/run/oxkeeper") || self.sandbox.managed_root(path).is_some_and(is_pending))
    }
}

fn exposed_secrets(settings: &Settings) -> impl Iterator<Item = Defect> {
    let severity = if settings.safety.strict_permissions { Severity::Error } else { Severity::Warning };
    settings.secret_files.iter().filter_map(move |file| {
        let defect = |readers: &str, remedy: &str| {
            let what = format!("{} is readable by {readers}", file.description);
            Defect::warning(DefectKind::Exposure, &file.path, what, remedy)
        };
        if let Some(open) = exposed(&file.path) {
            let readers = format!("other users (mode {:04o})", open.mode);
            return Some(defect(&readers, &format!("run {}", open.remedy)).with(severity));
        }
        is_readable_by_other_group(&file.path)
            .then(|| defect("a group that the server's user is not in", "check who is in that group"))
    })
}
