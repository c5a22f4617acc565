//! The command lines of ZooKeeper's server and of the Java client program.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::jvm::Jvm;
use crate::support::{Spec, cache};
use crate::{Result, output_of, store};

pub const CLIENT_SOURCE: &str = include_str!("Sessions.java");
const FLAGS: [&str; 5] =
    ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Xmn8m", "-Xmx128m"];

fn dir() -> PathBuf {
    store::root().join("jvm")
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

pub fn jvm() -> Result<Jvm> {
    Ok(Jvm { dir: dir(), flags: &FLAGS, jars: vec![jars()?] })
}

fn logging_config() -> String {
    cache::java_conf().display().to_string()
}

pub fn client_command() -> Result<Command> {
    Ok(jvm()?.command(&[logging_config(), dir().display().to_string(), curator_jars()?]))
}

pub fn serve_command(spec: &Spec, config: &Path) -> Result<Command> {
    let mut flags = vec![
        // With the default of 30 s, each DNS fault would have to begin that much earlier to have an effect.
        "-Dsun.net.inetaddr.ttl=3".to_owned(),
        // With the default of a minute, ZooKeeper would spin instead of renewing the short tickets of some cases.
        "-Dzookeeper.kerberos.minReLoginTimeMs=5000".to_owned(),
    ];
    flags.extend_from_slice(&spec.flags);
    Ok(jvm()?.serve_command(&[logging_config()], &flags, config))
}
