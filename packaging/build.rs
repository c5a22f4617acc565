//! Cargo's build script: passes the commit and the date of a release build to `src/types/version.rs`, and links the allocator's
//! options into the binary.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

/// The options of jemalloc, on which the memory budget depends.
const ALLOCATOR_OPTIONS: [&str; 5] = [
    // Memory that is free in one arena is of no use to the threads of another, and the tree is changed by many
    // threads. Their own caches serve most allocations without the arena's locks.
    "narenas:1",
    "oversize_threshold:0",
    // Freed pages count towards the memory limit until they are returned.
    "dirty_decay_ms:1000",
    // Until then, a new tree must be able to reuse the long runs of pages that the old one leaves.
    "lg_extent_max_active_fit:32",
    // With transparent huge pages, one live allocation would keep a whole huge page resident.
    "thp:never",
];

fn main() {
    println!("cargo::rerun-if-env-changed=SOURCE_DATE_EPOCH");
    println!("cargo::rerun-if-env-changed=OXKEEPER_COMMIT");
    // A new stamp recompiles the crate, which is too slow for every commit during development.
    let is_release = env::var("OPT_LEVEL").is_ok_and(|level| level == "3");
    let given = env::var("OXKEEPER_COMMIT").ok();
    let (commit, time) = (is_release && given.is_none()).then(stamp).flatten().unzip();
    let commit = given.or(commit);
    let otherwise = if is_release { "unknown" } else { "dev" };
    println!("cargo::rustc-env=OXKEEPER_COMMIT={}", commit.as_deref().unwrap_or(otherwise));
    println!("cargo::rustc-env=OXKEEPER_BUILD_DATE={}", build_date(is_release, time));
    if is_release {
        for input in ["src", "Cargo.toml", "Cargo.lock"] {
            println!("cargo::rerun-if-changed={input}");
        }
    }
    link_allocator_options();
}

/// Defines the variable from which jemalloc reads its options. Its build also takes them from the environment, but
/// `cargo install --git` ignores the repository's `.cargo/config.toml`, which could set that.
fn link_allocator_options() {
    let source =
        PathBuf::from(env::var_os("OUT_DIR").expect("Cargo sets OUT_DIR")).join("allocator_options.c");
    let definition = format!("const char *_rjem_malloc_conf = \"{}\";\n", ALLOCATOR_OPTIONS.join(","));
    fs::write(&source, definition).expect("OUT_DIR is writable");
    // The linker would not take the definition from an archive, because jemalloc has a weak one of its own.
    for object in cc::Build::new().file(source).debug(false).compile_intermediates() {
        println!("cargo::rustc-link-arg-bins={}", object.display());
    }
}

/// The last commit to the binary's inputs, and its time.
fn stamp() -> Option<(String, String)> {
    let stamp = output("sh", &["packaging/stamp.sh"])?;
    // Git appends to the reflog whenever HEAD moves. A file that is missing would make Cargo rebuild every
    // time.
    for name in ["HEAD", "logs/HEAD"] {
        let path = output("git", &["rev-parse", "--git-path", name])?;
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    stamp.split_once(' ').map(|(commit, time)| (commit.to_owned(), time.to_owned()))
}

/// The date in the format of ZooKeeper's version line. `SOURCE_DATE_EPOCH` overrides the time of the
/// commit. A development build has the first day of 1970.
fn build_date(is_release: bool, commit_time: Option<String>) -> String {
    let otherwise = if is_release { "now" } else { "@0" };
    let seconds = env::var("SOURCE_DATE_EPOCH").ok().or(commit_time);
    let when = seconds.map_or_else(|| otherwise.to_owned(), |seconds| format!("@{seconds}"));
    output("date", &["-u", "-d", &when, "+%Y-%m-%d %H:%M UTC"])
        .expect("`date` failed: SOURCE_DATE_EPOCH, if set, must be a number of seconds since 1970")
}

fn output(program: &str, args: &[&str]) -> Option<String> {
    let output = Command::new(program).args(args).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
