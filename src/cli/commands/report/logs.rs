//! Finds the server's logs and adds their most recent lines to a report.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::bundle::Bundle;
use crate::config::properties::parse_properties;
use crate::config::shell::parse_assignments;
use crate::host::configuration::unquote;
use crate::host::local_server::ServerProcess;
use crate::host::redaction::redactor::read_text;

/// Returns the log files of the server that reads `config`. `command` is its command line, if that is known.
pub(super) fn locate(config: &Path, command: &[String], process: Option<&ServerProcess>) -> Vec<PathBuf> {
    let directory = process.map(|process| process.file("cwd")).unwrap_or_default();
    let words: Vec<&str> = command.iter().flat_map(|word| word.splitn(2, '=')).collect();
    let option =
        |name: &str| words.windows(2).find(|pair| pair[0] == name).map(|pair| directory.join(pair[1]));
    let logging = option("--logging").unwrap_or_else(|| config.with_file_name("logging"));
    // The other keys are not validated, because an error in them may be the subject of the report.
    let entries = parse_properties(read_text(&logging).as_bytes()).unwrap_or_default();
    let named = entries.iter().rfind(|entry| entry.key == "file").map(|entry| unquote(&entry.value));
    let named = named.filter(|file| !file.is_empty()).map(|file| directory.join(file));
    let mut files = Vec::from_iter(option("--log-file").or(named));
    files.extend(
        process.and_then(|process| process.file("fd/2").canonicalize().ok()).filter(|file| file.is_file()),
    );
    if files.is_empty() {
        files = script_logs(config);
    }
    files
}

/// Returns the files that `zkServer.sh` has written to `ZOO_LOG_DIR`.
fn script_logs(config: &Path) -> Vec<PathBuf> {
    let scripts =
        ["environment", "zookeeper-env.sh", "java.env"].map(|name| read_text(&config.with_file_name(name)));
    let environment = |name: &str| std::env::var(name).ok();
    let assigned = parse_assignments(&scripts.join("\n"), &environment).unwrap_or_default().vars;
    let variable =
        |name: &str| assigned.get(name).map(|(value, _)| value.clone()).or_else(|| environment(name));
    let own_name = variable("ZOO_LOG_FILE");
    let is_log = |name: &str| {
        own_name.as_deref() == Some(name)
            || (name.contains("-server-") && (name.ends_with(".log") || name.ends_with(".out")))
    };
    let entries = variable("ZOO_LOG_DIR").into_iter().flat_map(fs::read_dir).flatten().flatten();
    entries.filter(|entry| is_log(&entry.file_name().to_string_lossy())).map(|entry| entry.path()).collect()
}

/// Adds at most `limit` bytes of each file, and of the journal of `unit`.
pub(super) fn collect(bundle: &mut Bundle, files: &[PathBuf], unit: Option<&str>, limit: u64) {
    let files: BTreeSet<PathBuf> =
        files.iter().map(|file| file.canonicalize().unwrap_or_else(|_| file.clone())).collect();
    for (index, file) in files.iter().enumerate() {
        match recent_lines(file, limit) {
            Ok(text) => bundle.add_log(
                &format!("log-{}.txt", index + 1),
                &format!("The end of {}\n{text}", file.display()),
            ),
            Err(error) => bundle.add_problem(file.display(), error),
        }
    }
    match unit.map(|unit| journal(unit, limit)) {
        Some(Ok(text)) if text.is_empty() => {
            bundle.add_problem("journal", "it has no lines that this user can read")
        }
        Some(Ok(text)) => bundle.add_log("journal.txt", &text),
        Some(Err(error)) => bundle.add_problem("journalctl", error),
        None if files.is_empty() => {
            bundle.add_problem("logs", "none were found; pass --log FILE or --unit UNIT")
        }
        None => {}
    }
}

/// Reads the end of a log, and continues in its rotated files until `limit` is reached.
fn recent_lines(path: &Path, mut limit: u64) -> io::Result<String> {
    let mut parts = vec![tail(path, &mut limit)?];
    loop {
        let older = PathBuf::from(format!("{}.{}", path.display(), parts.len()));
        if limit == 0 || !older.is_file() {
            return Ok(parts.into_iter().rev().collect());
        }
        parts.push(tail(&older, &mut limit)?);
    }
}

/// Reads the whole lines among the last `budget` bytes of a file, and reduces `budget` accordingly.
fn tail(path: &Path, budget: &mut u64) -> io::Result<String> {
    let metadata = path.metadata()?;
    if !metadata.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let mut file = File::open(path)?;
    let mut bytes = Vec::new();
    (&file).take(64).read_to_end(&mut bytes)?;
    // Data files and keytabs have zeros in their headers. A text log begins with zeros after `copytruncate`.
    if bytes.iter().skip_while(|byte| **byte == 0).any(|byte| *byte == 0) {
        return Err(io::Error::other("it is not a text log, and may contain secrets or znode data"));
    }
    let start = file.seek(SeekFrom::Start(metadata.len().saturating_sub(*budget)))?;
    bytes.clear();
    file.take(metadata.len() - start).read_to_end(&mut bytes)?;
    *budget -= bytes.len() as u64;
    bytes.retain(|byte| *byte != 0);
    // A secret could not be recognized in a line whose beginning is missing.
    Ok(String::from_utf8_lossy(&bytes).split_inclusive('\n').skip(usize::from(start > 0)).collect())
}

fn journal(unit: &str, limit: u64) -> io::Result<String> {
    let mut child = Command::new("journalctl")
        .args(["--no-pager", "--quiet", "--reverse", "--output=short-iso", "--unit", unit])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()?;
    let mut bytes = Vec::new();
    let read = child.stdout.take().expect("the output is piped").take(limit).read_to_end(&mut bytes);
    let _ = child.kill(); // It has already exited unless the limit was reached.
    child.wait()?;
    read?;
    Ok(String::from_utf8_lossy(&bytes)
        .split_inclusive('\n')
        .rev()
        .filter(|line| line.ends_with('\n'))
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_spans_rotated_files_and_keeps_whole_lines() {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in [("log", "four\n"), ("log.1", "two\nthree\n"), ("log.2", "one\n")] {
            fs::write(folder.path().join(name), text).unwrap();
        }
        let log = folder.path().join("log");
        assert_eq!(recent_lines(&log, 13).unwrap(), "three\nfour\n");
        assert_eq!(recent_lines(&log, 99).unwrap(), "one\ntwo\nthree\nfour\n");
    }
}
