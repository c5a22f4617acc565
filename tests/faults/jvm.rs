//! Starts Java programs cheaply. The comparison starts hundreds of JVMs, which would spend most of their
//! processor time on loading classes without a class data sharing archive.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::{Spec, cache};
use crate::{Result, output_of, store};

pub const CLIENT_SOURCE: &str = include_str!("Sessions.java");
const FLAGS: [&str; 5] =
    ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Xmn8m", "-Xmx128m"];

fn dir() -> PathBuf {
    store::root().join("jvm")
}

fn archive() -> PathBuf {
    dir().join("classes.jsa")
}

fn jars() -> Result<String> {
    Ok(format!("{}/*", cache::jars("zookeeper-3.9.6")?.display()))
}

fn curator_jars() -> Result<String> {
    Ok(format!("{}/*", cache::jars("curator-5.9.0")?.display()))
}

pub fn server_jar() -> Result<PathBuf> {
    Ok(cache::jars("zookeeper-3.9.6")?.join("zookeeper-3.9.6.jar"))
}

/// Compiles the client program unless it is up to date.
pub fn compile_client() -> Result<()> {
    let source = dir().join("Sessions.java");
    let compiled = dir().join("Sessions.java.compiled");
    if fs::read_to_string(&compiled).is_ok_and(|text| text == CLIENT_SOURCE) {
        return Ok(());
    }
    fs::create_dir_all(dir())?;
    fs::write(&source, CLIENT_SOURCE)?;
    let class_path = [jars()?, curator_jars()?].join(":");
    output_of(Command::new("javac").args(["-proc:none", "-cp", &class_path, "-d"]).arg(dir()).arg(&source))?;
    Ok(fs::rename(source, compiled)?)
}

pub fn has_archive() -> bool {
    archive().exists()
}

/// Archives the classes that the JVMs of earlier runs have loaded.
pub fn create_archive() -> Result<()> {
    let mut classes = BTreeSet::new();
    for entry in fs::read_dir(dir())? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "loaded") {
            // Newer JVMs number the classes, and the numbers of different lists would collide.
            let list = fs::read_to_string(path)?;
            classes.extend(
                list.lines().filter_map(|line| line.split(" id: ").next()).map(|line| format!("{line}\n")),
            );
        }
    }
    let list = dir().join("classes.list");
    fs::write(&list, classes.into_iter().collect::<String>())?;
    let mut command = Command::new("java");
    command.args(FLAGS).args(["-Xshare:dump", "-cp", &jars()?]);
    command.arg(format!("-XX:SharedClassListFile={}", list.display()));
    output_of(command.arg(format!("-XX:SharedArchiveFile={}", archive().display()))).map(drop)
}

/// Returns a `java` command that uses the archive, or records its classes if there is none yet.
fn command(more_classes: &[String]) -> Result<Command> {
    let mut command = Command::new("java");
    command.args(FLAGS);
    if has_archive() {
        command.arg(format!("-XX:SharedArchiveFile={}", archive().display()));
    } else {
        command.arg(format!("-XX:DumpLoadedClassList={}/%p.loaded", dir().display()));
    }
    // The archive is used only if the class path begins with the one that it was created for.
    let class_path = [&[jars()?, cache::java_conf().display().to_string()], more_classes].concat();
    command.arg("-cp").arg(class_path.join(":"));
    Ok(command)
}

pub fn client_command() -> Result<Command> {
    command(&[dir().display().to_string(), curator_jars()?])
}

pub fn serve_command(spec: &Spec, config: &Path) -> Result<Command> {
    let mut command = command(&[])?;
    // With the default of 30 s, each DNS fault would have to begin that much earlier to have an effect.
    command.arg("-Dsun.net.inetaddr.ttl=3");
    // With the default of a minute, ZooKeeper would spin instead of renewing the short tickets of some cases.
    command.arg("-Dzookeeper.kerberos.minReLoginTimeMs=5000");
    command.args(&spec.flags).arg("org.apache.zookeeper.server.quorum.QuorumPeerMain").arg(config);
    Ok(command)
}
