//! The contents of a report, and the archive that holds them.

use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;

use flate2::Compression;
use flate2::write::GzEncoder;

use crate::common::progress::Progress;
use crate::host::redaction::redactor::Redactor;
use crate::os::clock;

/// The redacted files of a report, and the reasons why it is incomplete.
pub(super) struct Bundle {
    redactor: Redactor,
    files: Vec<(String, String)>,
    problems: Vec<String>,
}

impl Bundle {
    pub(super) fn new(redactor: Redactor) -> Bundle {
        Bundle { redactor, files: Vec::new(), problems: Vec::new() }
    }

    pub(super) fn add(&mut self, name: &str, text: &str) {
        self.add_lines(name, text, Redactor::line);
    }

    pub(super) fn add_log(&mut self, name: &str, text: &str) {
        self.add_lines(name, text, Redactor::log_line);
    }

    fn add_lines(&mut self, name: &str, text: &str, redact: fn(&Redactor, &str) -> String) {
        let mut progress = Progress::on_terminal();
        let mut redacted = String::new();
        for (done, line) in (0..).zip(text.lines()) {
            redacted.push_str(&redact(&self.redactor, line));
            redacted.push('\n');
            progress.count(done, "lines");
        }
        self.files.push((name.to_owned(), redacted));
    }

    pub(super) fn add_problem(&mut self, part: impl Display, why: impl Display) {
        self.problems.push(self.redactor.line(&format!("{part}: {why}")));
    }

    pub(super) fn names(&self) -> Vec<&str> {
        self.files.iter().map(|(name, _)| name.as_str()).collect()
    }

    pub(super) fn problems(&self) -> &[String] {
        &self.problems
    }

    /// Creates a compressed tar file at `path` that unpacks into the directory `folder`.
    pub(super) fn write(&mut self, path: &Path, folder: &str) -> io::Result<()> {
        if !self.problems.is_empty() {
            self.files.push(("incomplete.txt".to_owned(), self.problems.join("\n") + "\n"));
        }
        let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
        for (name, text) in &self.files {
            let mut header = tar::Header::new_gnu();
            header.set_size(text.len() as u64);
            header.set_mode(0o600);
            header.set_uid(0);
            header.set_gid(0);
            header.set_mtime(clock::wall_ms().unsigned_abs() / 1000);
            archive.append_data(&mut header, format!("{folder}/{name}"), text.as_bytes())?;
        }
        let bytes = archive.into_inner()?.finish()?;
        let mut file = File::create_new(path)?;
        file.write_all(&bytes).and_then(|()| file.sync_all()).inspect_err(|_| {
            let _ = fs::remove_file(path); // The error of the write is the one to report.
        })
    }
}
