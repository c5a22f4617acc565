//! The build script of `oxkeeper-io`: passes the commit and the date of a release build to `src/io/version.rs`.

use std::env;
use std::path::Path;
use std::process::Command;

/// The top of the repository, relative to the crate.
const ROOT: &str = "../..";

fn main() {
    env::set_current_dir(ROOT).expect("the repository contains the crate");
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
            println!("cargo::rerun-if-changed={ROOT}/{input}");
        }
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
            println!("cargo::rerun-if-changed={}", Path::new(ROOT).join(path).display());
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
