//! Checks that every setting that the key table marks as working is read outside the `config` module.
//!
//! The compiler cannot do this, because the fields are public for the test programs. A field's doc comment
//! starts with its key in backticks. A read is an expression such as `audit.file` in production code, where
//! `audit` is recognizable as the struct that has the field.

use std::fs;
use std::path::Path;

use super::super::keys::{KeySupport, by_name, by_property};

const SOURCES: [&str; 6] = [
    include_str!("mod.rs"),
    include_str!("server.rs"),
    include_str!("auth.rs"),
    include_str!("operate.rs"),
    include_str!("quorum.rs"),
    include_str!("tls.rs"),
];

struct Field {
    /// The struct that has the field.
    owner: &'static str,
    name: &'static str,
    type_name: &'static str,
    key: &'static str,
}

impl Field {
    fn has_working_key(&self) -> bool {
        let key = self.key.replace("...", "connection_throttle");
        let row = by_name(&key).or_else(|| by_property(&key)).or_else(|| by_name(&format!("ssl.{key}")));
        row.is_some_and(|row| row.status == KeySupport::Works)
    }

    /// Returns whether `code`, which is one file, reads this field.
    fn is_read_in(&self, code: &str, fields: &[Field]) -> bool {
        let parents = || fields.iter().filter(|field| field.type_name == self.owner).map(|field| field.name);
        // Matches `name: &AuditSettings` and `let name = &settings.audit;`.
        let binds_owner = |line: &str| {
            has_word(line, self.owner) || parents().any(|parent| line.ends_with(&format!(".{parent};")))
        };
        let access = format!(".{}", self.name);
        code.contains(&access)
            && code.match_indices(&access).any(|(at, _)| {
                let is_field = code[at + access.len()..].starts_with(|c| is_separator(c) && c != '(');
                let receiver = code[..at].trim_end().rsplit(is_separator).next().unwrap_or_default();
                is_field
                    && (parents().any(|parent| parent == receiver)
                        || code.lines().any(|line| has_word(line, receiver) && binds_owner(line)))
            })
    }
}

fn is_separator(c: char) -> bool {
    !c.is_ascii_alphanumeric() && c != '_'
}

fn has_word(line: &str, word: &str) -> bool {
    !word.is_empty() && line.contains(word) && line.split(is_separator).any(|other| other == word)
}

fn fields() -> Vec<Field> {
    let mut fields = Vec::new();
    let mut owner = "";
    let mut key = None;
    for line in SOURCES.into_iter().flat_map(str::lines).map(str::trim) {
        if let Some(text) = line.strip_prefix("/// `") {
            key = key.or(text.split('`').next());
        } else if !line.starts_with("///") {
            let key = key.take().unwrap_or_default();
            let Some(item) = line.strip_prefix("pub ") else { continue };
            if let Some(name) = item.strip_prefix("struct ") {
                owner = name.trim_end_matches(" {");
            } else if let Some((name, type_name)) =
                item.strip_suffix(',').and_then(|item| item.split_once(": "))
            {
                fields.push(Field { owner, name, type_name, key });
            }
        }
    }
    fields
}

/// Removes the comments, the string literals and the test module from a source file.
fn production_code(text: &str) -> String {
    let text = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let lines: Vec<&str> = text.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
    // A string literal may continue on the next line, and may contain escaped quotes.
    let text = lines.join("\n").replace("\\\n", "").replace("\\\"", "");
    let code = |line: &str| {
        let unquoted: String = line.split('"').step_by(2).collect();
        unquoted.split("//").next().unwrap_or_default().to_owned() + "\n"
    };
    text.lines().map(code).collect()
}

/// Appends the production code of each Rust file under `folder`, except for those in `src/core/config`.
fn append_sources(folder: &Path, sources: &mut Vec<String>) {
    for entry in fs::read_dir(folder).unwrap().flatten() {
        let path = entry.path();
        if path.ends_with("core/config") || entry.file_name().to_string_lossy().contains("tests") {
            continue;
        }
        if path.is_dir() {
            append_sources(&path, sources);
        } else if path.extension().is_some_and(|e| e == "rs") {
            sources.push(production_code(&fs::read_to_string(path).unwrap()));
        }
    }
}

#[test]
fn every_working_setting_is_used() {
    let mut sources = Vec::new();
    append_sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join(".."), &mut sources);
    let fields = fields();
    let working: Vec<&Field> = fields.iter().filter(|field| field.has_working_key()).collect();
    assert!(working.len() > 150);
    let unread: Vec<&str> = working
        .iter()
        .filter(|field| !sources.iter().any(|code| field.is_read_in(code, &fields)))
        .map(|field| field.key)
        .collect();
    assert!(unread.is_empty(), "these keys are marked as working, but no module reads them: {unread:?}");
}

#[test]
fn a_mention_of_a_name_is_not_a_read() {
    let fields = fields();
    let file = fields.iter().find(|field| field.key == "audit.file").unwrap();
    for (text, is_read) in [
        ("open(settings.audit.file);", true),
        ("let own = &settings.audit;\nopen(own.file);", true),
        ("fn f(own: &AuditSettings) {\nopen(own.file);", true),
        ("open(logging.file);", false),
        ("audit.file(); audit.file_max_count;", false),
        ("// open(audit.file);", false),
        ("warn(\"set audit.file first\");", false),
        ("#[cfg(test)]\nmod tests { open(audit.file); }", false),
    ] {
        assert_eq!(file.is_read_in(&production_code(text), &fields), is_read, "{text}");
    }
}
