//! Judges a configuration as the service that runs it, for `oxkeeper check` and `oxkeeper doctor`.
//!
//! The service is the systemd unit that starts a server with the same file. It determines the account, the
//! environment and the sandbox. Without such a unit, the account is the owner of the data.
//!
//! # Invariants
//!
//! * Nothing is created or changed.
//! * If the account of a unit cannot be assumed, that is reported.

mod account;
pub(crate) mod inspection;
pub(crate) mod paths;
mod sandbox;
mod working_directory;

use std::path::{Path, PathBuf};

use clap::Args;
use rustix::process::getuid;

use super::configuration::{ConfigArgs, OnDisk};
use super::systemd::host::{Systemd, memory_directive};
use super::systemd::unit::{self, Unit, config_of};
use crate::config::{ConfigFileReader as _, Invocation, LoadRequest, LoadedConfig, Severity, load};
use crate::kerberos::{krb5_conf, use_krb5_conf};
use crate::os::memory::{self, MemoryLimit};
pub(crate) use account::user_name;
use account::{Account, AccountGuard};
use inspection::{Defect, DefectKind, Inspection};
use working_directory::DirectoryGuard;

/// The arguments that say who will run the server.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct ServiceArgs {
    /// Judge the configuration as this systemd unit [default: the unit that reads the file]
    #[arg(long, value_name = "UNIT", global = true, value_parser = installed_unit)]
    unit: Option<String>,
    /// Judge the configuration for a server that the current user starts without systemd
    #[arg(long, global = true, conflicts_with = "unit")]
    current_user: bool,
}

fn installed_unit(name: &str) -> Result<String, &'static str> {
    Unit::load(name).map(|unit| unit.name().to_owned()).ok_or("no such unit is installed")
}

/// A configuration as the service sees it.
pub(crate) struct Assessment {
    pub loaded: LoadedConfig,
    pub defects: Vec<Defect>,
    /// The user and the unit for which the configuration was judged.
    pub checked_as: String,
    pub resources: ServiceResources,
}

/// What the service runs with.
pub(crate) struct ServiceResources {
    /// The name of the unit that reads the configuration, if there is one.
    pub unit: Option<String>,
    pub has_systemd: bool,
    /// The unit's user, or else the owner of the data, if that is known.
    pub uid: Option<u32>,
    pub memory: MemoryLimit,
    /// The account of the unit.
    account: Option<Account>,
    working_directory: Option<PathBuf>,
}

impl ServiceResources {
    /// Resolves relative paths as the unit does, until the guard is dropped.
    pub(crate) fn enter_directory(&self) -> Option<DirectoryGuard> {
        DirectoryGuard::enter(self.working_directory.as_deref()?)
    }

    /// Returns whether [`Self::with_rights`] gives the rights of a unit, and not those of the caller.
    pub(crate) fn has_known_rights(&self) -> bool {
        self.account.is_some()
    }

    pub(crate) fn with_rights<T>(&self, work: impl FnOnce() -> T) -> T {
        let _guard = self.account.as_ref().filter(|_| getuid().is_root()).map(Account::assume);
        work()
    }
}

impl ServiceArgs {
    pub(crate) fn has_unit(&self) -> bool {
        self.unit.is_some()
    }

    fn select_unit(&self, invocation: &Invocation, defects: &mut Vec<Defect>) -> Option<Unit> {
        match (&self.unit, invocation) {
            (Some(name), _) => Unit::load(name),
            (None, Invocation::File(file)) if !self.current_user && unit::are_in_use() => {
                find_unit(file, defects)
            }
            _ => None,
        }
    }

    /// Returns the name and the command line of the unit that runs a server with `file`.
    pub(crate) fn unit_command(&self, file: &Path) -> Option<(String, Vec<String>)> {
        let unit = self.select_unit(&Invocation::File(file.to_owned()), &mut Vec::new())?;
        Some((unit.name().to_owned(), unit::words(unit.value("ExecStart").unwrap_or_default())))
    }

    /// Returns the request to load `config` with the unit's properties and environment.
    pub(crate) fn request(&self, config: &ConfigArgs) -> LoadRequest {
        let mut request = config.request();
        if let Some(unit) = self.select_unit(&request.invocation, &mut Vec::new()) {
            adopt_command(&unit, &mut request);
        }
        request
    }

    /// Returns a setting of the unit that runs a server with `file`.
    pub(crate) fn unit_setting(&self, file: &Path, key: &str) -> Option<String> {
        let unit = self.select_unit(&Invocation::File(file.to_owned()), &mut Vec::new())?;
        unit.value(key).map(str::to_owned)
    }

    /// Loads and judges a configuration. This selects krb5.conf, so it must precede the start of any thread.
    pub(crate) fn assess(&self, config: &ConfigArgs) -> Assessment {
        let mut request = config.request();
        let mut defects = Vec::new();
        let unit = self.select_unit(&request.invocation, &mut defects);
        let unit = unit.map(|unit| adapt_to_host(unit, &mut defects));
        let own_file = unit.as_ref().and_then(|unit| adopt_command(unit, &mut request));
        let working_directory = unit.as_ref().and_then(|unit| working_directory_of(unit, &request));
        let _directory = working_directory.as_deref().and_then(DirectoryGuard::enter);
        let loaded = load(&request, &OnDisk);
        let (account, _guard) = match (&unit, &loaded.directories) {
            (Some(unit), _) => assume_user(unit, &mut defects),
            (None, Some((data, _))) if !self.current_user => assume_owner(data),
            _ => (None, None),
        };
        let user =
            account.as_ref().map_or("the current user".to_owned(), |own| format!("the user {}", own.name));
        if let Some(settings) = &loaded.settings {
            // A draft may be anywhere, but the unit's own file and those beside it must be readable.
            let sources = loaded.keys.iter().filter(|key| key.line.is_some() && own_file.is_some());
            let sources = sources.map(|key| PathBuf::from(&key.source)).collect();
            let denial = if account.is_some() { Severity::Error } else { Severity::Warning };
            defects.extend(Inspection::new(unit.as_ref(), &user, denial).run(settings, sources));
        }
        let resources = ServiceResources {
            unit: unit.as_ref().map(|unit| unit.name().to_owned()),
            has_systemd: !self.current_user && unit::are_in_use(),
            uid: account.as_ref().map(|account| account.uid.as_raw()),
            memory: unit.as_ref().map_or_else(memory::limit, |unit| {
                memory::limit_of_service(unit.memory_limit(memory::limit_of_service(None).bytes))
            }),
            account: account.filter(|_| unit.is_some()),
            working_directory,
        };
        let sandbox = unit.map(|unit| format!(", in the sandbox of {}", unit.name()));
        Assessment { loaded, defects, checked_as: user + &sandbox.unwrap_or_default(), resources }
    }
}

/// Returns the unit as the host's systemd runs it. Reports the limits that it ignores, and what it refuses.
fn adapt_to_host(mut unit: Unit, defects: &mut Vec<Defect>) -> Unit {
    let Some(systemd) = Systemd::of_host() else { return unit };
    for key in ["MemoryMax", "MemoryHigh", "MemoryLimit", "IPAddressDeny"] {
        if unit.value(key).is_some_and(|value| !systemd.applies(key, value)) {
            let what = format!("{key}= has no effect with the systemd and the control groups of this host");
            let remedy = match key {
                "IPAddressDeny" => "use a firewall".to_owned(),
                _ => format!("use {}=", memory_directive()),
            };
            defects.push(Defect::warning(DefectKind::Access, Path::new(unit.name()), what, remedy));
        }
    }
    unit.restrict_to(systemd);
    // With DynamicUser=, systemd creates such links itself.
    if systemd.refuses_linked_directories() && unit.value("DynamicUser").is_none() {
        for (key, link) in sandbox::managed_directories(&unit).filter(|(_, path)| path.is_symlink()) {
            let what = format!("{key}= does not work with a symbolic link in systemd {}", systemd.version);
            let remedy = format!(
                "add two lines to [Service] with `systemctl edit {}`: {key}= and ReadWriteDirectories={}",
                unit.name(),
                link.display()
            );
            defects.push(Defect::warning(DefectKind::Access, &link, what, remedy).with(Severity::Error));
        }
    }
    unit
}

/// `request` must have the unit's environment.
fn working_directory_of(unit: &Unit, request: &LoadRequest) -> Option<PathBuf> {
    match unit.value("WorkingDirectory").unwrap_or("/").trim_start_matches('-') {
        "~" => request.environment.get("HOME").map(PathBuf::from),
        directory => Some(directory.into()),
    }
}

/// Returns the unit that reads `file`. Reports a unit that an operator would wrongly expect to read it.
fn find_unit(file: &Path, defects: &mut Vec<Defect>) -> Option<Unit> {
    let absolute = std::path::absolute(file).ok()?;
    let folders = absolute.ancestors().skip(1).filter_map(|folder| folder.file_name()?.to_str());
    let names = std::iter::once("oxkeeper".to_owned()).chain(folders.map(|name| format!("oxkeeper@{name}")));
    let mut units: Vec<Unit> = names.filter_map(|name| Unit::load(&name)).collect();
    let is_given = |command: &str| config_of(command).is_some_and(|read| OnDisk.is_same(&read, file));
    if let Some(index) = units.iter().position(|unit| unit.value("ExecStart").is_some_and(is_given)) {
        return Some(units.swap_remove(index));
    }
    let data_of = |file: &Path| load(&LoadRequest::file(file), &OnDisk).directories.map(|(data, _)| data);
    for unit in &units {
        let Some(read) = unit.value("ExecStart").and_then(config_of) else { continue };
        let is_overridden = unit.history("ExecStart").into_iter().any(is_given);
        if is_overridden || data_of(&read).is_some_and(|data| Some(data) == data_of(file)) {
            let what = format!("{} does not read this file, but {}", unit.name(), read.display());
            let remedy = format!("make your changes there; to check a draft, add --unit {}", unit.name());
            defects.push(Defect::warning(DefectKind::OtherFile, file, what, remedy));
        }
    }
    None
}

/// Replaces the caller's environment with the unit's, because a service does not read a login profile.
fn adopt_environment(unit: &Unit, request: &mut LoadRequest) {
    let environment = unit.environment();
    let default = request.environment.contains_key("KRB5_CONFIG").then_some(krb5_conf::DEFAULT_PATH);
    if let Some(file) = environment.get("KRB5_CONFIG").map(String::as_str).or(default) {
        // This fails only without /proc, and therefore not on a host with systemd.
        let _ = use_krb5_conf(Path::new(file));
    }
    request.environment.retain(|name, _| name == "CREDENTIALS_DIRECTORY");
    if let Some(account) = Account::of_unit(unit) {
        request.environment.extend(account.home().map(|home| ("HOME".to_owned(), home)));
        request.environment.extend(["USER", "LOGNAME"].map(|name| (name.to_owned(), account.name.clone())));
    }
    request.environment.extend(environment);
    // The directory exists only while the service runs.
    if Path::new(&unit.credentials_directory()).is_dir() {
        request.environment.entry("CREDENTIALS_DIRECTORY".to_owned()).or_insert(unit.credentials_directory());
    }
}

/// Gives `request` the unit's properties and environment. Returns the unit's file if the request is for it.
fn adopt_command(unit: &Unit, request: &mut LoadRequest) -> Option<PathBuf> {
    adopt_environment(unit, request);
    let command = unit.value("ExecStart").unwrap_or_default();
    let words = unit::words(&command.replace(" -D ", " -D"));
    request
        .properties
        .splice(..0, words.iter().filter_map(|word| word.strip_prefix("-D")).map(str::to_owned));
    // java.env is read from beside the unit's path, which differs from the given one if either is a link.
    let Invocation::File(given) = &mut request.invocation else { return None };
    *given = std::path::absolute(&*given).ok()?;
    *given = config_of(command).filter(|read| OnDisk.is_same(read, given))?;
    Some(given.clone())
}

/// The service's account if this thread now has it, and the guard if that took a change.
type Identity = (Option<Account>, Option<AccountGuard>);

fn assume_user(unit: &Unit, defects: &mut Vec<Defect>) -> Identity {
    let remedy = "run this command as root";
    for file in unit.unread() {
        let what = format!("this part of {} cannot be read, so it was not checked", unit.name());
        defects.push(Defect::warning(DefectKind::NotChecked, file, what, remedy));
    }
    let (why, remedy) = match Account::of_unit(unit) {
        None => ("its user does not exist".to_owned(), "create the user, or correct User="),
        Some(account) if account.uid == getuid() && !account.uid.is_root() => return (Some(account), None),
        Some(account) => match account.assume() {
            Ok(guard) => return (Some(account), Some(guard)),
            Err(error) => (format!("cannot act as {}: {error}", account.name), remedy),
        },
    };
    let what = format!("the permissions of the service were not checked: {why}");
    defects.push(Defect::warning(DefectKind::NotChecked, Path::new(unit.name()), what, remedy));
    (None, None)
}

fn assume_owner(data: &Path) -> Identity {
    let owner = getuid().is_root().then(|| Account::of_data(data)).flatten();
    let guard = owner.as_ref().filter(|owner| !owner.uid.is_root()).and_then(|owner| owner.assume().ok());
    // An owner who cannot reach the data uses it under another path, as in a container.
    if guard.is_some() && data.exists() { (owner, guard) } else { (None, None) }
}
