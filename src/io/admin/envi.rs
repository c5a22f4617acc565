//! The output of the four-letter word `envi`, modeled on ZooKeeper's `Environment` class.
//!
//! All of ZooKeeper's keys are present, in the same order. Keys that only apply to a JVM have the value
//! `<NA>`, which is what ZooKeeper prints for an unknown value.

use crate::types::process::EnvironmentFacts;
use crate::version::FULL_VERSION;

/// The placeholder for an unknown value.
pub(crate) const NOT_AVAILABLE: &str = "<NA>";

/// Returns the CPU architecture under the name that Java uses in `os.arch`.
fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "x86" => "i386",
        "powerpc64" => "ppc64le",
        other => other,
    }
}

/// Returns the keys and values of `envi`.
///
/// ZooKeeper's `os.memory.*` keys describe the Java heap. Here, `os.memory.max` is the memory limit of the
/// process and `os.memory.total` is its resident memory.
pub(crate) fn environment(facts: &EnvironmentFacts) -> Vec<(&'static str, String)> {
    let known = |fact: &Option<String>| fact.clone().unwrap_or_else(|| NOT_AVAILABLE.to_owned());
    let absent = || NOT_AVAILABLE.to_owned();
    let megabytes = |bytes: Option<u64>| match bytes {
        Some(bytes) => format!("{}MB", bytes / (1024 * 1024)),
        None => absent(),
    };
    vec![
        ("zookeeper.version", FULL_VERSION.to_owned()),
        ("host.name", known(&facts.host_name)),
        ("java.version", absent()),
        ("java.vendor", absent()),
        ("java.home", absent()),
        ("java.class.path", absent()),
        ("java.library.path", absent()),
        ("java.io.tmpdir", known(&facts.temp_dir)),
        ("java.compiler", absent()),
        ("os.name", "Linux".to_owned()),
        ("os.arch", architecture().to_owned()),
        ("os.version", known(&facts.os_version)),
        ("user.name", known(&facts.user_name)),
        ("user.home", known(&facts.user_home)),
        ("user.dir", known(&facts.user_dir)),
        ("os.memory.free", megabytes(facts.memory_free)),
        ("os.memory.max", megabytes(facts.memory_limit)),
        ("os.memory.total", megabytes(facts.resident)),
    ]
}
