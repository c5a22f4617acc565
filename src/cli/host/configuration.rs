//! The command-line arguments that select a server's configuration, and the code that loads it from the file
//! system.
//!
//! Files are only read, and never much beyond their size limit.

use std::ffi::OsString;
use std::fs::File;
use std::io::{ErrorKind, Read};
use std::path::{Path, PathBuf};

use clap::{ArgMatches, Args, Command, FromArgMatches};

use super::systemd::unit::service_config;
use crate::common::input::read_config_file;
use crate::config::properties::parse_properties;
use crate::config::{ConfigFileReader, Invocation, LoadRequest, LoadedConfig, load};

const PACKAGED_CONFIG: &str = "/etc/oxkeeper/zoo.cfg";
/// The file that the package copies to [`PACKAGED_CONFIG`].
const SAMPLE: &str = "/usr/share/oxkeeper/defaults/zoo.cfg";

/// The arguments that select a server's configuration.
#[derive(Debug, Clone)]
pub(crate) struct ConfigArgs {
    /// Either the path of zoo.cfg, or the positional arguments that ZooKeeper accepts instead:
    /// `port dataDir [tickTime [maxClientCnxns]]`.
    pub config: Vec<OsString>,
    /// System properties as `NAME=VALUE`.
    pub property: Vec<String>,
}

/// The form in which clap parses [`ConfigArgs`]. It accepts `--config`, like every other command, as well as
/// ZooKeeper's positional arguments.
#[derive(Debug, Args)]
struct ConfigFlags {
    /// The server's zoo.cfg (the same as --config), or instead of a file:
    /// `port dataDir [tickTime [maxClientCnxns]]`
    #[arg(value_name = "ZOO_CFG", num_args = 1..=4, required_unless_present = "config")]
    arguments: Vec<OsString>,
    /// The server's zoo.cfg
    #[arg(long, value_name = "ZOO_CFG", conflicts_with = "arguments")]
    config: Option<OsString>,
    /// Set a system property, as on Java's command line; overrides the environment and zoo.cfg
    #[arg(short = 'D', value_name = "NAME=VALUE")]
    property: Vec<String>,
}

impl Args for ConfigArgs {
    fn augment_args(command: Command) -> Command {
        ConfigFlags::augment_args(command)
    }

    fn augment_args_for_update(command: Command) -> Command {
        ConfigFlags::augment_args_for_update(command)
    }
}

impl FromArgMatches for ConfigArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let ConfigFlags { arguments, config, property } = ConfigFlags::from_arg_matches(matches)?;
        // Only a command that has made both arguments optional can get neither.
        let config =
            config.or_else(|| arguments.is_empty().then(announce_installed_config).flatten().map(Into::into));
        if config.is_none() && arguments.is_empty() {
            let text = "this host has no installed zoo.cfg; pass its path with --config <ZOO_CFG>\n";
            return Err(clap::Error::raw(clap::error::ErrorKind::MissingRequiredArgument, text));
        }
        Ok(ConfigArgs { config: config.map_or(arguments, |file| vec![file]), property })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl ConfigArgs {
    /// Loads the configuration, taking this process's environment variables into account.
    pub(crate) fn load(&self) -> LoadedConfig {
        load(&self.request(), &OnDisk)
    }

    /// Builds the request to load this configuration. Environment variables that are not valid UTF-8 are
    /// skipped.
    pub(crate) fn request(&self) -> LoadRequest {
        let invocation = match self.config.as_slice() {
            [file] => Invocation::File(PathBuf::from(file)),
            arguments => {
                let text = |a: &OsString| a.to_string_lossy().into_owned();
                Invocation::Arguments(arguments.iter().map(text).collect())
            }
        };
        let readable =
            |(name, value): (OsString, OsString)| Some((name.into_string().ok()?, value.into_string().ok()?));
        LoadRequest {
            invocation,
            properties: self.property.clone(),
            environment: std::env::vars_os().filter_map(readable).collect(),
        }
    }
}

/// Returns the default configuration file: `zoo.cfg` in `$ZOOCFGDIR` if that is set, and otherwise in the
/// first of `CONFIG_DIRS` that contains it. `$ZOOCFG` overrides the file name. A file that a drop-in gives
/// the service replaces those in `/etc`.
pub(crate) fn default_config() -> PathBuf {
    find_config(&CONFIG_DIRS)
}

/// Returns the configuration of the member on this host, if there is one. Unlike [`default_config`], this does not
/// depend on the working directory, so that commands which change data can use it.
pub(crate) fn installed_config() -> Option<PathBuf> {
    Some(find_config(&CONFIG_DIRS[1..])).filter(|file| file.exists())
}

/// Like [`installed_config`], and tells the user which file is used.
pub(crate) fn announce_installed_config() -> Option<PathBuf> {
    installed_config().inspect(|file| announce(file))
}

pub(crate) fn announce(config: &Path) {
    eprintln!("Using config: {}", config.display());
}

/// Like [`installed_config`], but `None` on a host that has the package only for its tools.
pub(crate) fn member_config() -> Option<PathBuf> {
    installed_config().filter(|file| !is_unused_default(file))
}

/// Returns the service's configuration, if `config` is the package's sample and the service reads another file.
pub(crate) fn replacement_of_sample(config: &Path) -> Option<PathBuf> {
    // The sample of an earlier release has other comments.
    let settings = |file: &Path| {
        let entries = parse_properties(&read_config_file(file).ok()?).ok()?;
        Some(entries.into_iter().map(|entry| (entry.key, entry.value)).collect::<Vec<_>>())
    };
    let is_sample = OnDisk.is_same(config, Path::new(PACKAGED_CONFIG))
        && settings(config)? == settings(Path::new(SAMPLE))?;
    service_config().filter(|file| is_sample && file.exists() && !OnDisk.is_same(file, config))
}

fn find_config(dirs: &[&str]) -> PathBuf {
    let name = std::env::var_os("ZOOCFG").filter(|n| !n.is_empty()).unwrap_or_else(|| "zoo.cfg".into());
    if let Some(dir) = std::env::var_os("ZOOCFGDIR").filter(|d| !d.is_empty()) {
        return Path::new(&dir).join(name);
    }
    let found = find_in_dirs(dirs, &name);
    if found.is_absolute()
        && name == "zoo.cfg"
        && let Some(file) = service_config().filter(|file| file != Path::new(PACKAGED_CONFIG))
        // The path may contain a variable that only systemd expands, or be closed to this user.
        && file.exists()
    {
        return file;
    }
    let zookeepers = Path::new("/etc/zookeeper/conf/zoo.cfg");
    if zookeepers.exists() && is_unused_default(&found) { zookeepers.to_owned() } else { found }
}

/// Returns whether `config` is the package's configuration, and has been neither edited nor used. That is
/// the case during a migration, and on MRS. `zkEnv.sh` applies the same rule.
fn is_unused_default(config: &Path) -> bool {
    let Ok(default) = std::fs::read(SAMPLE) else { return false };
    read_config_file(config).is_ok_and(|text| text == default)
        && !Path::new("/var/lib/oxkeeper/version-2").exists()
}

/// The directories to search for the configuration: `conf` in the working directory, which holds the sample
/// configuration, and then the directories that the start scripts search, in the same order.
const CONFIG_DIRS: [&str; 3] = ["conf", "/etc/oxkeeper", "/etc/zookeeper/conf"];

/// Returns the path of `name` in the first directory that contains it, or in the last directory if none does.
fn find_in_dirs(dirs: &[&str], name: &std::ffi::OsStr) -> PathBuf {
    let files = dirs.iter().map(|dir| Path::new(dir).join(name));
    files.reduce(|found, next| if found.exists() { found } else { next }).unwrap_or_default()
}

/// Reads configuration files from the real file system.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OnDisk;

impl ConfigFileReader for OnDisk {
    fn read(&self, path: &Path, limit: usize) -> Result<Option<Vec<u8>>, String> {
        let file = match File::open(path) {
            Ok(file) => file,
            Err(e) if e.kind() == ErrorKind::NotFound => return Ok(None),
            Err(e) => return Err(e.to_string()),
        };
        // Read one byte more than the limit, so that the caller can detect a file that is too large.
        let most = u64::try_from(limit).unwrap_or(u64::MAX).saturating_add(1);
        let mut bytes = Vec::new();
        file.take(most).read_to_end(&mut bytes).map_err(|e| e.to_string())?;
        Ok(Some(bytes))
    }

    fn is_directory(&self, path: &Path) -> bool {
        path.is_dir()
    }

    fn has_entries(&self, path: &Path) -> bool {
        // A directory that exists but cannot be read must not pass for an empty one.
        path.read_dir().map_or_else(|_| path.is_dir(), |mut entries| entries.next().is_some())
    }

    fn is_same(&self, one: &Path, other: &Path) -> bool {
        // The parent of a bare file name is the empty path, which cannot be canonicalized. Joining it to `.`
        // turns it into the working directory.
        let resolved = |path: &Path| Path::new(".").join(path).canonicalize().ok();
        resolved(one).is_some_and(|one| Some(one) == resolved(other))
    }
}

/// Trims whitespace and removes one pair of surrounding quotes from a value that was quoted as if for a
/// shell.
pub(crate) fn unquote(value: &str) -> &str {
    let value = value.trim();
    let inside =
        |quote: char| value.strip_prefix(quote)?.strip_suffix(quote).filter(|rest| !rest.contains(quote));
    inside('"').or_else(|| inside('\'')).map_or(value, str::trim)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_read_up_to_their_bound() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("zoo.cfg");
        assert_eq!(OnDisk.read(&path, 10), Ok(None));
        std::fs::write(&path, "0123456789abc").unwrap();
        assert_eq!(OnDisk.read(&path, 10), Ok(Some(b"0123456789a".to_vec())));
        assert!(OnDisk.read(folder.path(), 10).is_err());
    }

    #[test]
    fn the_first_directory_with_a_configuration_is_taken() {
        let homes = [(); 3].map(|()| tempfile::tempdir().unwrap());
        let dirs = homes.each_ref().map(|home| home.path().to_str().unwrap());
        for home in homes.iter().rev() {
            let file = home.path().join("zoo.cfg");
            std::fs::write(&file, "").unwrap();
            assert_eq!(find_in_dirs(&dirs, "zoo.cfg".as_ref()), file);
        }
        assert_eq!(find_in_dirs(&dirs, "none.cfg".as_ref()), homes[2].path().join("none.cfg"));
    }

    #[test]
    fn one_argument_is_a_file_and_several_are_positional_settings() {
        let args = |config: &[&str]| ConfigArgs {
            config: config.iter().map(OsString::from).collect(),
            property: vec!["a=b".to_owned()],
        };
        assert_eq!(args(&["a"]).request().invocation, Invocation::File(PathBuf::from("a")));
        let several = args(&["1", "/d"]).request();
        assert_eq!(several.invocation, Invocation::Arguments(vec!["1".to_owned(), "/d".to_owned()]));
        assert_eq!(several.properties, ["a=b"]);
    }
}
