//! Edits a properties file without touching the bytes of its other lines, which may be in any character set.

use std::path::Path;

use crate::commands::setup::directory::Directory;
use crate::commands::setup::error::SetupError;
use crate::config::properties::{BadProperties, parse_properties};
use crate::types::text_file::{TextFile, Utf16};

#[derive(Clone)]
pub(super) struct Setting {
    pub key: String,
    pub value: String,
    /// The lines of the entry, as they were written.
    text: Vec<u8>,
}

impl Setting {
    /// Creates a setting whose key and value need no escapes.
    pub(super) fn new(key: &str, value: &str) -> Self {
        Setting { key: key.to_owned(), value: value.to_owned(), text: format!("{key}={value}\n").into() }
    }

    pub(super) fn server_id(&self) -> Option<u64> {
        self.key.strip_prefix("server.")?.parse().ok()
    }

    /// The same bytes can have different values, because a comment decides how the whole file is decoded.
    pub(super) fn is_same(&self, other: &Setting) -> bool {
        self.key == other.key
            && (self.value == other.value || self.text.trim_ascii() == other.text.trim_ascii())
    }
}

#[derive(Clone)]
enum Part {
    Setting(Setting),
    Comment(Vec<u8>),
}

#[derive(Clone, Default)]
pub(super) struct Lines(Vec<Part>);

impl Lines {
    /// A missing file has no lines.
    pub(super) fn read(directory: &Directory, path: impl AsRef<Path>) -> Result<Self, SetupError> {
        Lines::parse(&directory.read(&path)?.unwrap_or_default())
            .map_err(|bad| SetupError::Settings { path: directory.path(path), why: bad.explain().0 })
    }

    pub(super) fn parse(bytes: &[u8]) -> Result<Self, BadProperties> {
        let rest = TextFile::new(bytes).bytes().map_err(|Utf16| BadProperties::Utf16)?;
        let mark = &bytes[..bytes.len() - rest.len()];
        let continues_line = |this: &u8, next: &u8| *this != b'\n' && (*this != b'\r' || *next == b'\n');
        let lines: Vec<&[u8]> = rest.chunk_by(continues_line).collect();
        let mut parts = vec![Part::Comment(mark.to_vec())];
        let mut done = 0;
        for entry in parse_properties(bytes)? {
            parts.push(Part::Comment(lines[done..entry.line - 1].concat()));
            done = entry.last_line;
            let text = lines[entry.line - 1..done].concat();
            parts.push(Part::Setting(Setting { key: entry.key, value: entry.value, text }));
        }
        parts.push(Part::Comment(lines[done..].concat()));
        Ok(Lines(parts))
    }

    fn all(&self) -> impl DoubleEndedIterator<Item = &Setting> {
        self.0.iter().filter_map(|part| match part {
            Part::Setting(setting) => Some(setting),
            Part::Comment(_) => None,
        })
    }

    /// Returns the last entry of each key.
    pub(super) fn settings(&self) -> impl Iterator<Item = &Setting> {
        self.all().filter(|setting| self.get(&setting.key).is_some_and(|last| std::ptr::eq(last, *setting)))
    }

    pub(super) fn get(&self, key: &str) -> Option<&Setting> {
        self.all().rfind(|setting| setting.key == key)
    }

    pub(super) fn has(&self, setting: &Setting) -> bool {
        self.get(&setting.key).is_some_and(|own| own.is_same(setting))
    }

    pub(super) fn retain(&mut self, keep: impl Fn(&Setting) -> bool) {
        self.0.retain(|part| !matches!(part, Part::Setting(setting) if !keep(setting)));
    }

    /// Replaces the last entry of the key if its value differs, or appends one.
    pub(super) fn set(&mut self, setting: &Setting) {
        if self.has(setting) {
            return;
        }
        let mut new = setting.clone();
        end_line(&mut new.text);
        match self.0.iter_mut().rfind(|part| matches!(part, Part::Setting(own) if own.key == new.key)) {
            Some(part) => *part = Part::Setting(new),
            None => self.0.push(Part::Setting(new)),
        }
    }

    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        for part in &self.0 {
            match part {
                Part::Comment(text) => bytes.extend(text),
                Part::Setting(setting) => {
                    end_line(&mut bytes);
                    bytes.extend(&setting.text);
                }
            }
        }
        bytes
    }
}

fn end_line(text: &mut Vec<u8>) {
    let body = TextFile::new(text).bytes().unwrap_or(text);
    if body.last().is_some_and(|last| !b"\r\n".contains(last)) {
        text.push(b'\n');
    }
}
