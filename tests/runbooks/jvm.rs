//! Starts ZooKeeper cheaply: without logging or metrics, and with a class data sharing archive.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::cache;
use crate::{Result, store_dir, succeed};

const JARS: [&str; 6] =
    ["zookeeper-3", "zookeeper-jute", "slf4j-api", "metrics-core", "snappy", "commons-io"];
const FLAGS: [&str; 12] = [
    "-Xint",
    "-XX:+UseSerialGC",
    "-XX:-UsePerfData",
    "-Xmn8m",
    "-Xmx64m",
    "-Xss256k",
    "-Dzookeeper.jmx.log4j.disable=true",
    "-Dzookeeper.admin.enableServer=false",
    "-Dzookeeper.nio.numSelectorThreads=1",
    "-Dzookeeper.nio.numWorkerThreads=1",
    "-Dzookeeper.commitProcessor.numWorkerThreads=1",
    "-Djava.net.preferIPv4Stack=true",
];
pub const SETTINGS: &str =
    "metricsProvider.className=org.apache.zookeeper.metrics.impl.NullMetricsProvider\n";

pub fn installation() -> std::result::Result<PathBuf, String> {
    cache::jars("zookeeper-3.9.6")
}

fn dir() -> PathBuf {
    store_dir().join("jvm")
}

fn archive() -> PathBuf {
    dir().join("classes.jsa")
}

fn java() -> Result<Command> {
    let is_needed = |name: &str| {
        JARS.iter().any(|jar| name.starts_with(jar))
            || (name.starts_with("netty") && !name.contains("native"))
    };
    let entries = fs::read_dir(installation()?)?.flatten();
    let needed = entries.filter(|entry| is_needed(&entry.file_name().to_string_lossy()));
    let jars: BTreeSet<_> = needed.map(|entry| entry.path()).collect();
    let mut command = Command::new("java");
    command.args(FLAGS).arg("-cp").arg(std::env::join_paths(jars.iter().rev())?);
    Ok(command)
}

/// Unless there is an archive, creates one of the classes that the servers load during `training`.
pub fn prepare(training: impl FnOnce() -> Result<()>) -> Result<()> {
    if archive().exists() {
        return Ok(());
    }
    fs::create_dir_all(dir())?;
    training()?;
    let mut classes = BTreeSet::new();
    for entry in fs::read_dir(dir())? {
        let path = entry?.path();
        // Newer JVMs number the classes, and the numbers of different lists would collide.
        let list = fs::read_to_string(&path)?;
        classes.extend(
            list.lines().filter_map(|line| line.split(" id: ").next()).map(|line| format!("{line}\n")),
        );
        fs::remove_file(path)?;
    }
    let list = dir().join("classes.list");
    fs::write(&list, String::from_iter(classes))?;
    let mut command = java()?;
    command.arg("-Xshare:dump").arg(format!("-XX:SharedClassListFile={}", list.display()));
    succeed(command.arg(format!("-XX:SharedArchiveFile={}", archive().display())))
}

pub fn serve_command(config: &Path) -> Result<Command> {
    let mut command = java()?;
    if archive().exists() {
        command.arg(format!("-XX:SharedArchiveFile={}", archive().display()));
    } else {
        command.arg(format!("-XX:DumpLoadedClassList={}/%p.loaded", dir().display()));
    }
    command.arg("org.apache.zookeeper.server.quorum.QuorumPeerMain").arg(config);
    Ok(command)
}
