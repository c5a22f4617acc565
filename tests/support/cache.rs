//! Locates the third-party servers, clients and tools that `packaging/setup.sh` has installed.
//!
//! The lookup functions return a path only if it exists. Otherwise they return the reason that the setup
//! script recorded.

use std::path::{Path, PathBuf};
use std::{env, fs};

use super::skip::Missing;

/// Returns the cache directory: `OXKEEPER_CACHE`, or `.cache/oxkeeper` in the home directory.
pub fn root() -> PathBuf {
    match env::var_os("OXKEEPER_CACHE") {
        Some(dir) if !dir.is_empty() => PathBuf::from(dir),
        _ => PathBuf::from(env::var_os("HOME").unwrap_or_default()).join(".cache/oxkeeper"),
    }
}

/// Returns the directory of a downloaded set of jars, such as `zookeeper-3.9.6` or `curator-5.9.0`.
pub fn jars(set: &str) -> Result<PathBuf, Missing> {
    let dir = root().join("java").join(set);
    if dir.join(".complete").is_file() { Ok(dir) } else { Err(why_not(set)) }
}

/// Returns the directory with the logback and log4j configuration for Java programs.
pub fn java_conf() -> PathBuf {
    root().join("java/conf")
}

/// Returns the directory with the programs of Java 17. Hadoop 3.4 does not run on Java 24 and later, and only
/// up to Java 17 does ZooKeeper's text depend on its locale.
pub fn java_17() -> Result<PathBuf, Missing> {
    root().join("java-17/bin").canonicalize().map_err(|_| why_not("java-17"))
}

/// Returns the path of Debian's ZooKeeper 3.8.0 jar. Its manifest lists its dependencies.
pub fn debian_jar() -> Result<PathBuf, Missing> {
    existing("/usr/share/java/zookeeper.jar", "debian-zkcli")
}

/// Returns the path of Debian's `zkCli.sh`.
pub fn debian_zkcli() -> Result<PathBuf, Missing> {
    existing("/usr/share/zookeeper/bin/zkCli.sh", "debian-zkcli")
}

/// Returns the path of `cli_mt`, the C client's shell from Debian's `zookeeper-bin` package.
pub fn c_client() -> Result<PathBuf, Missing> {
    existing("/usr/lib/zookeeper/bin/cli_mt", "c-client")
}

/// Returns the path of a program that authenticates using the C client with Cyrus SASL. Its source is
/// `tests/interop/clients/sasl/login.c`.
pub fn c_sasl() -> Result<PathBuf, Missing> {
    built("c-sasl", "login", "c-sasl")
}

/// Returns the path of a program that authenticates using the `zookeeper-client` crate. Its source is in
/// `tests/interop/clients/sasl/rust`.
pub fn rust_client() -> Result<PathBuf, Missing> {
    built("rust-client", "login", "rust-client")
}

/// Returns the path of a program that uses `go-zookeeper`. Its source is in `tests/interop/clients/refusals/go`.
pub fn go_client() -> Result<PathBuf, Missing> {
    built("go-client", "refused", "go-client")
}

/// Returns the library directory of the oldest MIT Kerberos version that the server supports.
pub fn old_kerberos() -> Result<PathBuf, Missing> {
    built("old-krb5", "lib", "old-krb5")
}

/// Returns the Python interpreter of the virtual environment that contains kazoo and its test dependencies.
pub fn kazoo_python() -> Result<PathBuf, Missing> {
    built("venv", "bin/python", "kazoo")
}

/// Returns the directory that holds the Python package of Grafana's Foundation SDK.
pub fn grafana_sdk() -> Result<PathBuf, Missing> {
    let dir = root().join("grafana-sdk");
    if dir.join(".complete").is_file() { Ok(dir) } else { Err(why_not("grafana-sdk")) }
}

/// Returns the directory of kazoo's source distribution, which includes its upstream tests.
pub fn kazoo_source() -> Result<PathBuf, Missing> {
    let entries = fs::read_dir(root()).map_err(|_| why_not("kazoo"))?;
    entries
        .flatten()
        .filter(|entry| entry.file_name().to_string_lossy().starts_with("kazoo-"))
        .map(|entry| entry.path())
        .find(|path| path.join("kazoo/tests").is_dir())
        .ok_or_else(|| why_not("kazoo"))
}

/// Returns the prefix of Heimdal's KCM daemon and its libraries.
pub fn kcm() -> Result<PathBuf, Missing> {
    Some(root().join("kcm/usr")).filter(|path| path.is_dir()).ok_or_else(|| why_not("kcm"))
}

/// Finds `prometheus` or `promtool` on the `PATH`, or else in the copy of Debian's package in the cache.
pub fn prometheus(tool: &str) -> Result<PathBuf, Missing> {
    let path = env::var_os("PATH").unwrap_or_default();
    let dirs = env::split_paths(&path).chain([root().join("prometheus")]);
    dirs.map(|dir| dir.join(tool)).find(|file| file.is_file()).ok_or_else(|| why_not("prometheus"))
}

/// Returns the reason why the setup script could not install `what`.
pub fn why_not(what: &str) -> Missing {
    let listed = fs::read_to_string(root().join("not-had.txt")).unwrap_or_default();
    let why =
        listed.lines().filter_map(|line| line.split_once('\t')).find(|(name, _)| *name == what).map_or_else(
            || format!("{what} is not in the cache; run packaging/setup.sh test"),
            |(name, reason)| format!("{name}: {reason}"),
        );
    Missing::new(why)
}

/// Returns the path of `program` in a locally built component, if that build has completed.
fn built(part: &str, program: &str, named: &str) -> Result<PathBuf, Missing> {
    let (part, complete) = (root().join(part), root().join(part).join(".complete"));
    let program = part.join(program);
    if complete.is_file() && program.exists() { Ok(program) } else { Err(why_not(named)) }
}

fn existing(path: &str, name: &str) -> Result<PathBuf, Missing> {
    let path = Path::new(path);
    if path.exists() { Ok(path.to_path_buf()) } else { Err(why_not(name)) }
}
