//! Creates the files that a container is missing, and warns if existing files contradict its environment
//! variables.
//!
//! # Invariants
//!
//! * An existing `zoo.cfg`, JAAS file or `myid` is never modified.
//! * New files are accessible only to their owner, because they may contain passwords.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use super::environment::{enables_passwords, jaas, zoo_cfg};
use super::layout::{ContainerLayout, ImageFlavor, Volumes};
use super::members::MemberHosts;
use super::report::{ContainerError, ContainerWarning};
use super::variables::ContainerEnv;
use crate::config::myid::parse_myid;
use crate::config::properties::parse_properties;
use crate::config::sources::FLAG_VARIABLES;
use crate::storage::names;

/// The name of the generated JAAS file, which is the same as in the Bitnami image.
pub(crate) const JAAS_FILE: &str = "zoo_jaas.conf";
pub(crate) const JAAS_PROPERTY: &str = "java.security.auth.login.config";
const BITNAMI_CONFIG: &str = "/opt/bitnami/zookeeper/conf/zoo.cfg";

/// Returns the directory for the generated configuration files.
pub(crate) fn config_directory(variables: &ContainerEnv) -> Result<PathBuf, ContainerError> {
    Ok(variables.text("ZOO_CONF_DIR")?.unwrap_or_else(|| "/conf".to_owned()).into())
}

/// Creates the files and directories needed to start a server from `config`. A missing `config` is generated
/// only if it is the default `zoo.cfg`.
pub(crate) fn prepare(
    config: &Path,
    variables: &ContainerEnv,
    volumes: &Volumes,
) -> Result<(), ContainerError> {
    let directory = config_directory(variables)?;
    let layout = volumes.layout(variables)?;
    let is_default = config == directory.join("zoo.cfg");
    if is_default {
        warn_of_unused_configs(config, variables)?;
    }
    if config.exists() {
        warn_of_ignored_variables(config, &directory, variables, layout.image);
    } else if is_default {
        generate(config, &directory, variables, &layout)?;
    }
    // If the configuration is missing, is unreadable or has no `dataDir`, leave it to the server to report
    // the error.
    let mut keys = read_keys(config);
    if let Some(dynamic) = keys.get("dynamicConfigFile") {
        keys.extend(read_keys(Path::new(dynamic)));
    }
    let Some(data) = keys.get("dataDir").filter(|data| !data.is_empty()).map(Path::new) else {
        return Ok(());
    };
    if volumes.is_outside_bitnami_volume(data) {
        variables.warn(ContainerWarning::DataOutsideVolume { data: data.to_owned() });
    }
    // Create only the data directory that the entry point chose. Any other is left to the server, which
    // respects `datadir.autocreate`.
    if data == layout.data {
        create_directory(data)?;
    } else if !data.is_dir() {
        return Ok(());
    }
    prepare_id(&data.join("myid"), &MemberHosts::from_config(&keys), variables)
}

/// Returns the path of the container's JAAS file if the variables enable password authentication but neither
/// `config` nor the JVM flags select a JAAS file. The file is generated if it is missing.
///
/// This handles containers that mount only one of `zoo.cfg` and the JAAS file.
pub(crate) fn implicit_jaas_file(
    config: &Path,
    variables: &ContainerEnv,
) -> Result<Option<PathBuf>, ContainerError> {
    let in_flags = |name| variables.list(name).is_ok_and(|flags| flags.contains(JAAS_PROPERTY));
    let is_named = read_keys(config).contains_key(JAAS_PROPERTY) || FLAG_VARIABLES.into_iter().any(in_flags);
    if is_named || !enables_passwords(variables) {
        return Ok(None);
    }
    let path = config_directory(variables)?.join(JAAS_FILE);
    if !path.exists() {
        let Some(users) = jaas(variables)? else { return Ok(None) };
        create_file(&path, &users)?;
    }
    Ok(Some(path))
}

/// Writes a new `zoo.cfg` and, if the variables define users, a JAAS file.
fn generate(
    config: &Path,
    directory: &Path,
    variables: &ContainerEnv,
    layout: &ContainerLayout,
) -> Result<(), ContainerError> {
    // Validate all variables before writing the first file. A file left by a failed start would be used
    // unchanged by the next start.
    let settings = zoo_cfg(variables, layout.image)?;
    let users = jaas(variables)?;
    create_directory(&layout.data)?;
    let mut text = format!("dataDir={}\n", layout.data.display());
    if let Some(logs) = &layout.data_log {
        create_directory(logs)?;
        text.push_str(&format!("dataLogDir={}\n", logs.display()));
    }
    create_directory(directory)?;
    if let Some(users) = users {
        let path = directory.join(JAAS_FILE);
        create_file(&path, &users)?;
        warn_of_ignored_users(&path, &users, variables);
        text.push_str(&format!("{JAAS_PROPERTY}={}\n", path.display()));
    }
    if variables.is_enabled("ZOO_ENABLE_AUTH")? && !layout.data.join(names::VERSION_DIR).exists() {
        variables.warn(ContainerWarning::OpenRoot);
    }
    create_file(config, &(text + &settings))
}

/// Warns about variables that have no effect because `config` already exists.
///
/// Unlike the official image and the Bitnami image, the Oxkeeper image makes `/conf` a volume, so a generated
/// file can outlive the variables that it was generated from.
fn warn_of_ignored_variables(config: &Path, directory: &Path, variables: &ContainerEnv, image: ImageFlavor) {
    // The variables are not used when the file exists, so an invalid one must not prevent the server from
    // starting.
    let keys_of = |variables| zoo_cfg(variables, image).map(|text| parse_keys(text.as_bytes()));
    // Generate the keys once more without any variables, to distinguish values that the operator set from
    // defaults.
    let cleared = variables.cleared();
    if let (Ok(wanted), Ok(defaults)) = (keys_of(variables), keys_of(&cleared)) {
        let existing = read_keys(config);
        let is_dynamic = existing.contains_key("dynamicConfigFile");
        let keys: Vec<String> = wanted
            .into_iter()
            .filter(|(key, value)| defaults.get(key) != Some(value) && existing.get(key) != Some(value))
            .map(|(key, _)| key)
            // With `reconfigEnabled`, the server itself moves these keys to the dynamic configuration file.
            .filter(|key| !(is_dynamic && (key.starts_with("server.") || key == "clientPort")))
            .collect();
        if !keys.is_empty() {
            variables.warn(ContainerWarning::KeysNotApplied { config: config.to_owned(), keys });
        }
    }
    if let Ok(Some(users)) = jaas(variables) {
        warn_of_ignored_users(&directory.join(JAAS_FILE), &users, variables);
    }
}

fn warn_of_ignored_users(path: &Path, users: &str, variables: &ContainerEnv) {
    if fs::read_to_string(path).is_ok_and(|existing| existing != users) {
        variables.warn(ContainerWarning::UsersNotApplied { jaas: path.to_owned() });
    }
}

/// Warns about a configuration file that the official image or the Bitnami image would have used instead of
/// `config`.
fn warn_of_unused_configs(config: &Path, variables: &ContainerEnv) -> Result<(), ContainerError> {
    let mut named = config.to_owned();
    if let Some(directory) = variables.text("ZOOCFGDIR")? {
        named = Path::new(&directory).join("zoo.cfg");
    }
    if let Some(name) = variables.text("ZOOCFG")? {
        named.set_file_name(name);
    }
    for path in [named, PathBuf::from(BITNAMI_CONFIG)] {
        if path != config && path.exists() {
            variables.warn(ContainerWarning::UnusedConfig { path });
        }
    }
    Ok(())
}

/// Creates the `myid` file if it is missing. Otherwise warns if it contradicts the variables.
fn prepare_id(path: &Path, members: &MemberHosts, variables: &ContainerEnv) -> Result<(), ContainerError> {
    if !path.exists() {
        return create_file(path, &format!("{}\n", members.own_id_or_default(variables)?));
    }
    let existing = fs::read(path).ok().and_then(|bytes| parse_myid(&bytes).ok());
    if let (Some(existing), Ok(Some(expected))) = (existing, members.own_id(variables))
        && existing != expected
    {
        variables.warn(ContainerWarning::OtherServerId { path: path.to_owned(), expected });
    }
    Ok(())
}

/// Reads a properties file. A file that is missing or invalid yields an empty map.
pub(crate) fn read_keys(path: &Path) -> BTreeMap<String, String> {
    parse_keys(&fs::read(path).unwrap_or_default())
}

fn parse_keys(bytes: &[u8]) -> BTreeMap<String, String> {
    parse_properties(bytes).unwrap_or_default().into_iter().map(|entry| (entry.key, entry.value)).collect()
}

fn create_directory(path: &Path) -> Result<(), ContainerError> {
    fs::create_dir_all(path).map_err(|cause| ContainerError::Unwritable { path: path.to_owned(), cause })
}

/// Creates a file with the contents `text`. An existing file is left unchanged.
fn create_file(path: &Path, text: &str) -> Result<(), ContainerError> {
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
    match file.and_then(|mut file| file.write_all(text.as_bytes()).and_then(|()| file.sync_all())) {
        Err(cause) if cause.kind() == ErrorKind::AlreadyExists => Ok(()),
        done => done.map_err(|cause| ContainerError::Unwritable { path: path.to_owned(), cause }),
    }
}
