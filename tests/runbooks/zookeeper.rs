//! The settings with which ZooKeeper runs cheaply: with few threads, and without logging or metrics.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use crate::support::cache;
use crate::support::jvm::Jvm;
use crate::support::skip::Missing;
use crate::{Result, store_dir};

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

pub fn installation() -> std::result::Result<PathBuf, Missing> {
    cache::jars("zookeeper-3.9.6")
}

pub fn jvm() -> Result<Jvm> {
    let is_needed = |name: &str| {
        JARS.iter().any(|jar| name.starts_with(jar))
            || (name.starts_with("netty") && !name.contains("native"))
    };
    let entries = fs::read_dir(installation()?)?.flatten();
    let needed = entries.filter(|entry| is_needed(&entry.file_name().to_string_lossy()));
    let jars: BTreeSet<_> = needed.map(|entry| entry.path()).collect();
    let jars = jars.iter().rev().map(|jar| jar.display().to_string()).collect();
    Ok(Jvm { dir: store_dir().join("jvm"), flags: &FLAGS, jars })
}
