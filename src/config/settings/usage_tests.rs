//! Checks that every setting that the key table marks as working is used somewhere outside the `config`
//! module.
//!
//! The test maps each field to its key through the field's doc comment, which must start with the key in
//! backticks. It then searches the other source files for the field's name.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use super::super::keys::{KeySupport, by_name, by_property};

/// Fields that are exempt from the check, although their keys are marked as working. Do not add to this list.
const PENDING: &[&str] = &[];

const SOURCES: [&str; 5] = [
    include_str!("server.rs"),
    include_str!("auth.rs"),
    include_str!("operate.rs"),
    include_str!("quorum.rs"),
    include_str!("tls.rs"),
];

/// Returns the name of each settings field together with its key.
fn fields() -> Vec<(String, String)> {
    let mut fields = Vec::new();
    for source in SOURCES {
        let mut key = None;
        for line in source.lines().map(str::trim) {
            if let Some(text) = line.strip_prefix("/// `") {
                key = key.or(text.split('`').next());
            } else if let Some(field) = line.strip_prefix("pub ").and_then(|l| l.split_once(": ")) {
                let key = key.take().unwrap_or_default().replace("...", "connection_throttle");
                fields.push((field.0.to_owned(), key));
            } else if !line.starts_with("///") {
                key = None;
            }
        }
    }
    fields
}

/// Appends the contents of all Rust files under `folder` to `text`, except for those in `src/config`.
fn append_sources(folder: &Path, text: &mut String) {
    for entry in fs::read_dir(folder).unwrap().flatten() {
        let path = entry.path();
        if path.is_dir() && !path.ends_with("src/config") {
            append_sources(&path, text);
        } else if path.extension().is_some_and(|e| e == "rs") {
            text.push_str(&fs::read_to_string(path).unwrap());
        }
    }
}

#[test]
fn every_working_setting_is_used() {
    let mut text = String::new();
    append_sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"), &mut text);
    let words: BTreeSet<&str> = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').collect();
    let fields = fields();
    assert!(fields.len() > 80);
    let mut unread = Vec::new();
    for (field, key) in &fields {
        let of_tls = format!("ssl.{key}");
        let row = by_name(key).or_else(|| by_property(key)).or_else(|| by_name(&of_tls));
        let works = row.is_some_and(|row| row.status == KeySupport::Works);
        if works && !words.contains(field.as_str()) {
            unread.push(field.as_str());
        }
    }
    unread.retain(|field| !PENDING.contains(field));
    assert_eq!(unread, Vec::<&str>::new(), "these settings are marked as working, but no module reads them");
}
