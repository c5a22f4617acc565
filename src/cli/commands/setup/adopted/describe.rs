//! Describes the member on this host, with the contents of its files.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde::{Deserialize, Serialize};

use super::config::{ALL_ADDRESSES, server_value};
use super::lines::Lines;
use super::site::{CONFIG, FileKind, Installation, InstalledFile, JAAS, KEYTAB};
use crate::commands::setup::directory::{Directory, File, read_file};
use crate::commands::setup::error::SetupError;
use crate::commands::setup::installer::DROP_INS;
use crate::commands::setup::names::Host;
use crate::commands::setup::session_secret::SESSION_SECRET;
use crate::config::myid::parse_myid;
use crate::config::quorum::parse_member;
use crate::config::{LoadedConfig, Settings};
use crate::host::configuration::ConfigArgs;
use crate::host::service::ServiceArgs;
use crate::host::service::paths::{self, Need};
use crate::kerberos::keytab_of;

const DESCRIPTION: &str = "member.json";
/// Files that belong to the host or to systemd, although the server reads them.
const NOT_ADOPTED: [&str; 2] = ["/etc/krb5.conf", "/run"];

#[derive(Serialize, Deserialize)]
pub(super) struct Description {
    pub id: u64,
    /// The values of the server lines.
    pub servers: BTreeMap<u64, String>,
    /// Whether the server keeps the list of members itself.
    pub reconfig: bool,
    pub installation: Installation,
    /// The files, by their names in the member's folder.
    pub contents: BTreeMap<String, Vec<u8>>,
}

/// Describes the service that reads `config`.
pub(in crate::commands::setup) fn write(out: &mut Directory, config: &Path) -> Result<(), SetupError> {
    out.require_empty()?;
    let service = ServiceArgs::default();
    let assessment = service.assess(&ConfigArgs { config: vec![config.into()], property: Vec::new() });
    if assessment.resources.unit.is_none() {
        return Err(SetupError::unadoptable(
            config,
            "no unit of Oxkeeper reads this file; run the playbook migrate",
        ));
    }
    let mut description = Description::of(config, &assessment.loaded, Path::new(DROP_INS))?;
    let installation = &mut description.installation;
    installation.account = service.unit_setting(config, "User").unwrap_or_else(|| "root".to_owned());
    installation.group = service.unit_setting(config, "Group").unwrap_or_default();
    installation.full_name = full_name();
    out.put(File::private(DESCRIPTION, serde_json::to_vec(&description).expect("it has only plain values")));
    Ok(())
}

fn full_name() -> Option<Host> {
    let output = Command::new("hostname").arg("-f").output().ok()?;
    let name = String::from_utf8(output.stdout).ok().filter(|name| !name.starts_with("localhost"))?;
    name.trim().parse().ok()
}

impl Description {
    /// Describes the files. The caller adds the account and the host's name.
    pub(super) fn of(config: &Path, loaded: &LoadedConfig, drop_ins: &Path) -> Result<Self, SetupError> {
        let refusal = |why| SetupError::unadoptable(config, why);
        let settings =
            loaded.settings.as_ref().ok_or_else(|| refusal("it has errors; run oxkeeper check on it"))?;
        if settings.storage.data_dir.is_relative() || settings.storage.data_log_dir.is_relative() {
            return Err(refusal("a data directory is relative; write its absolute path"));
        }
        let myid = read_file(&settings.storage.data_dir.join("myid"))?;
        let id = parse_myid(&myid).ok();
        let servers = server_lines(settings.quorum.dynamic_config_file.as_deref().unwrap_or(config))?;
        let id = id.filter(|id| servers.contains_key(id));
        let id = id.ok_or_else(|| refusal("it has no server line for this member's myid; add one"))?;
        let (principal, keytab) = server_login(settings);
        let mut installation = Installation {
            account: String::new(),
            group: String::new(),
            full_name: None,
            principal,
            binds_all: servers[&id].starts_with(ALL_ADDRESSES),
            config: InstalledFile::at(config, FileKind::Settings)?,
            files: BTreeMap::new(),
        };
        let mut contents = BTreeMap::from([(CONFIG.to_owned(), read_file(config)?.to_vec())]);
        let auth = &settings.auth;
        let usual =
            [(&auth.login_config, JAAS), (&keytab, KEYTAB), (&auth.session_secret_file, SESSION_SECRET)];
        for (path, kind) in other_files(config, loaded, settings, drop_ins) {
            let file = InstalledFile::at(&path, kind)?;
            if file.is_system_bundle() {
                continue;
            }
            let name = match usual.iter().find(|(usual, _)| usual.as_ref() == Some(&path)) {
                Some((_, name)) => (*name).to_owned(),
                None => unused_name(&path, &contents),
            };
            installation.files.insert(name.clone(), file);
            contents.insert(name, read_file(&path)?.to_vec());
        }
        let reconfig = settings.quorum.reconfig_enabled || settings.quorum.dynamic_config_file.is_some();
        Ok(Description { id, servers, reconfig, installation, contents })
    }
}

/// Reads the lines as they are written. The loaded settings have `clientPort` merged into the member's own line.
fn server_lines(file: &Path) -> Result<BTreeMap<u64, String>, SetupError> {
    let lines = Lines::parse(&read_file(file)?).map_err(|bad| SetupError::unadoptable(file, bad))?;
    let servers =
        lines.settings().filter_map(|line| Some((line.server_id()?, parse_member(&line.value).ok()?)));
    Ok(servers.map(|(id, server)| (id, server_value(&server))).collect())
}

/// Returns the principal and the keytab with which the server accepts clients.
fn server_login(settings: &Settings) -> (Option<String>, Option<PathBuf>) {
    let auth = &settings.auth;
    match settings.jaas.as_ref().and_then(|jaas| jaas.section(&auth.sasl_serverconfig)?.kerberos()) {
        Some(login) => (login.principal.clone(), keytab_of(&login)),
        None if auth.kerberos_keytab.is_none() => (None, None),
        None => {
            // A service name alone stands for that service's principal on this host.
            let complete = |name: String| if name.contains(['/', '@']) { name } else { name + "/_HOST" };
            (auth.kerberos_principal.clone().map(complete), auth.kerberos_keytab.clone())
        }
    }
}

fn other_files(
    config: &Path,
    loaded: &LoadedConfig,
    settings: &Settings,
    drop_ins: &Path,
) -> BTreeMap<PathBuf, FileKind> {
    let mut files = BTreeMap::new();
    let needed = paths::needed(settings).into_iter().filter(|(_, need)| *need == Need::Credentials);
    let secrets = settings.secret_files.iter().map(|file| file.path.clone());
    files.extend(needed.map(|(path, _)| path).chain(secrets).map(|path| (path, FileKind::Credentials)));
    let sources = loaded.keys.iter().filter(|key| key.line.is_some()).map(|key| PathBuf::from(&key.source));
    let named = [&settings.auth.login_config, &settings.auth.krb5_conf].into_iter().flatten().cloned();
    files.extend(sources.chain(named).map(|path| (path, FileKind::Settings)));
    // The package manages the links among the drop-ins.
    let units = fs::read_dir(drop_ins).into_iter().flatten().flatten().map(|entry| entry.path());
    let units = units.filter(|path| path.extension().is_some_and(|end| end == "conf") && !path.is_symlink());
    files.extend(units.map(|path| (path, FileKind::DropIn)));
    files.retain(|path, _| {
        path != config
            && Some(path) != settings.quorum.dynamic_config_file.as_ref()
            && !NOT_ADOPTED.iter().any(|prefix| path.starts_with(prefix))
            && path.is_absolute()
            && path.is_file()
    });
    files
}

/// Returns a name that needs no quoting. Its prefix keeps it apart from the files that `setup` generates.
fn unused_name(path: &Path, taken: &BTreeMap<String, Vec<u8>>) -> String {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let mut name = name.replace(|c: char| !c.is_ascii_alphanumeric() && !".-".contains(c), "_");
    loop {
        name.insert_str(0, "site-");
        if !taken.contains_key(&name) {
            return name;
        }
    }
}

impl InstalledFile {
    fn at(path: &Path, kind: FileKind) -> Result<Self, SetupError> {
        let text = |path: &Path| match path.to_str().filter(|_| path.is_absolute()) {
            Some(text) => Ok(text.to_owned()),
            None => {
                Err(SetupError::unadoptable(path, "the path is relative, or not in UTF-8; use another one"))
            }
        };
        let target = path.canonicalize().ok().filter(|_| path.is_symlink());
        Ok(InstalledFile { path: text(path)?, link_target: target.as_deref().map(text).transpose()?, kind })
    }
}
