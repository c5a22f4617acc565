//! Cargo's build script: passes the commit and the build date to `src/types/version.rs`.

use std::env;
use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-env-changed=SOURCE_DATE_EPOCH");
    println!("cargo::rerun-if-env-changed=OXKEEPER_COMMIT");
    for input in ["src", "Cargo.toml", "Cargo.lock"] {
        println!("cargo::rerun-if-changed={input}");
    }
    let commit = env::var("OXKEEPER_COMMIT").ok().or_else(checked_out_commit);
    println!("cargo::rustc-env=OXKEEPER_COMMIT={}", commit.as_deref().unwrap_or("unknown"));
    println!("cargo::rustc-env=OXKEEPER_BUILD_DATE={}", build_date());
}

/// The abbreviated commit, with `.modified` appended if the sources differ from it.
fn checked_out_commit() -> Option<String> {
    // Without this check, sources unpacked inside another repository would report that repository's commit.
    if !Path::new(".git").exists() {
        return None;
    }
    // Git appends to the reflog whenever HEAD moves. A file that is missing would make Cargo rebuild every
    // time.
    for name in ["HEAD", "logs/HEAD"] {
        let path = output("git", &["rev-parse", "--git-path", name])?;
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    let commit = output("git", &["rev-parse", "--short=10", "HEAD"])?;
    let changes = output("git", &["--no-optional-locks", "status", "--porcelain", "src", "Cargo.*"])?;
    Some(if changes.is_empty() { commit } else { format!("{commit}.modified") })
}

/// The date in the format of ZooKeeper's version line. Reproducible builds set it through
/// `SOURCE_DATE_EPOCH`.
fn build_date() -> String {
    let when =
        env::var("SOURCE_DATE_EPOCH").map_or_else(|_| "now".to_owned(), |seconds| format!("@{seconds}"));
    output("date", &["-u", "-d", &when, "+%Y-%m-%d %H:%M UTC"])
        .expect("`date` failed: SOURCE_DATE_EPOCH, if set, must be a number of seconds since 1970")
}

fn output(program: &str, args: &[&str]) -> Option<String> {
    let output = Command::new(program).args(args).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
