//! Builds command lines for Java ZooKeeper: the server, zkCli, and any other class in its jars.
//!
//! The jars come from the cache or from Debian's packages. This module downloads nothing.

use std::path::Path;
use std::process::Command;

use super::pki::require_tool;
use super::server::{Kind, Spec};
use super::skip::Missing;
use super::{Server, cache};

/// Starts Apache ZooKeeper 3.9.6, the reference implementation.
///
/// # Errors
/// Fails if that version is not installed. If the server does not start, the error contains its log.
pub fn start(spec: &Spec) -> Result<Server, String> {
    Server::start(Kind::Java396, spec)
}

/// Checks that this machine can run a server of this kind.
///
/// # Errors
/// Fails if `kind` is a version of ZooKeeper that is not installed.
pub fn installed(kind: Kind) -> Result<(), Missing> {
    if kind == Kind::Oxkeeper { Ok(()) } else { classpath(kind).map(drop) }
}

/// Returns the class path of a ZooKeeper version.
///
/// # Errors
/// Fails if that version is not installed.
pub fn classpath(kind: Kind) -> Result<String, Missing> {
    require_tool("java")?;
    let conf = cache::java_conf();
    let jars = match kind {
        Kind::Java3100 => cache::jars("zookeeper-3.10.0")?.join("*"),
        Kind::Java397 => cache::jars("zookeeper-3.9.7")?.join("*"),
        Kind::Java396 => cache::jars("zookeeper-3.9.6")?.join("*"),
        Kind::Java386 => cache::jars("zookeeper-3.8.6")?.join("*"),
        Kind::Java381 => cache::jars("zookeeper-3.8.1")?.join("*"),
        Kind::Java372 => cache::jars("zookeeper-3.7.2")?.join("*"),
        Kind::Java364 => cache::jars("zookeeper-3.6.4")?.join("*"),
        Kind::Java363 => cache::jars("zookeeper-3.6.3")?.join("*"),
        Kind::Java3510 => cache::jars("zookeeper-3.5.10")?.join("*"),
        Kind::Client3412 => cache::jars("zookeeper-3.4.12")?.join("*"),
        Kind::Java3414 => cache::jars("zookeeper-3.4.14")?.join("*"),
        Kind::Debian380 => cache::debian_jar()?,
        Kind::Oxkeeper => panic!("Oxkeeper has no class path"),
    };
    Ok(format!("{}:{}", conf.display(), jars.display()))
}

/// Returns a `java` command with the class path of `kind`, a small heap, and flags for fast startup.
///
/// # Errors
/// Fails if that version is not installed.
pub fn java(kind: Kind) -> Result<Command, Missing> {
    let mut command = Command::new("java");
    command.args(["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xshare:auto", "-Xmx128m"]);
    // Otherwise Java warns on standard error when JLine loads its native library, and when Netty uses Unsafe.
    command.args(["--enable-native-access=ALL-UNNAMED", "-Dsun.misc.unsafe.memory.access=allow"]);
    command.args(["-Dfile.encoding=UTF-8", "-cp", &classpath(kind)?]);
    Ok(command)
}

/// Returns a command that runs zkCli against `address`. Logging is disabled so that it does not appear in the
/// transcript.
///
/// # Errors
/// Fails if that version is not installed.
pub fn zkcli(kind: Kind, address: &str) -> Result<Command, Missing> {
    let mut command = java(kind)?;
    command.args(["-Doxkeeper.log=OFF", "org.apache.zookeeper.ZooKeeperMain", "-server", address]);
    Ok(command)
}

/// Like [`zkcli`], but without the JLine line editor, which would mix prompts and echoed input into the
/// output of other threads. With input from a file, this command prints only results.
///
/// # Errors
/// Fails if that version is not installed.
pub fn zkcli_plain(kind: Kind, address: &str) -> Result<Command, Missing> {
    let set = classpath(kind)?;
    let (conf, jars) = set.split_once(':').unwrap_or(("", &set));
    let dir = Path::new(jars.strip_suffix("/*").unwrap_or(jars));
    let entries = std::fs::read_dir(dir).map_err(|e| Missing::new(format!("{}: {e}", dir.display())))?;
    let mut path = vec![conf.to_owned()];
    path.extend(entries.flatten().filter_map(|entry| {
        let name = entry.file_name().to_string_lossy().into_owned();
        (!name.starts_with("jline")).then(|| entry.path().display().to_string())
    }));
    let command = zkcli(kind, address)?;
    let mut plain = Command::new(command.get_program());
    let args: Vec<_> = command.get_args().map(|a| a.to_string_lossy().into_owned()).collect();
    plain.args(args.into_iter().map(|a| if a == set { path.join(":") } else { a }));
    Ok(plain)
}

/// Returns a command that runs a ZooKeeper server.
///
/// # Errors
/// Fails if that version is not installed.
pub fn serve_command(kind: Kind, spec: &Spec, config: &Path) -> Result<Command, Missing> {
    let heap = if spec.heap_mib == 0 { 256 } else { spec.heap_mib };
    let jvm = if spec.locale.is_empty() { "java".into() } else { cache::java_17()?.join("java") };
    let mut command = Command::new(jvm);
    command.arg(format!("-Xmx{heap}m"));
    if !spec.full_jit {
        command.args(["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]);
    }
    if spec.locale.is_empty() {
        command.arg("-Dfile.encoding=UTF-8");
    }
    if !spec.minimal {
        command.arg("-Dzookeeper.admin.enableServer=false");
    }
    command.envs(spec.locale.iter().cloned());
    command.args(&spec.flags).args(["-cp", &classpath(kind)?]);
    command.arg("org.apache.zookeeper.server.quorum.QuorumPeerMain").arg(config);
    Ok(command)
}
