//! The form of an answer, and the reasons why there may be none.

use std::io;
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde_json::Value;

use crate::config::properties::BadProperties;
use crate::ensemble::connection::survey::SurveyError;
use crate::kerberos::keytab::BadKeytab;
use crate::types::text::escape;

#[derive(Debug, thiserror::Error)]
pub(super) enum DecideError {
    #[error("cannot read {}: {}", .0.display(), .1)]
    Unreadable(PathBuf, io::Error),
    #[error("{}: {}", .0.display(), .1)]
    Properties(PathBuf, BadProperties),
    #[error("{}: {}", .0.display(), .1)]
    Keytab(PathBuf, BadKeytab),
    #[error("no setting could be read: {0}")]
    NoSettings(String),
    #[error("{0} is not a server line")]
    ServerLine(String),
    #[error(transparent)]
    Draft(#[from] crate::commands::check::draft::DraftError),
    #[error(transparent)]
    Survey(#[from] SurveyError),
    #[error("cannot write the answer: {0}")]
    Output(io::Error),
}

/// Returns `None` if the file does not exist.
pub(super) fn read_file(path: &Path) -> Result<Option<Vec<u8>>, DecideError> {
    match std::fs::read(path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(DecideError::Unreadable(path.to_owned(), error)),
    }
}

/// Formats each field of a struct as a line `NAME=VALUE`. A list has one line for each item, and `None` has no line. The
/// fields of a nested struct are named `NAME.FIELD`. A value never contains a line feed.
pub(super) fn format(answer: &impl Serialize) -> String {
    let mut text = String::new();
    add_lines("", &serde_json::to_value(answer).expect("an answer has only text and numbers"), &mut text);
    text
}

fn add_lines(name: &str, value: &Value, text: &mut String) {
    match value {
        Value::Null => {}
        Value::Array(items) => items.iter().for_each(|item| add_lines(name, item, text)),
        Value::Object(fields) => {
            for (field, value) in fields {
                add_lines(format!("{name}.{field}").trim_start_matches('.'), value, text);
            }
        }
        Value::String(value) => text.push_str(&format!("{name}={}\n", escape(value))),
        Value::Bool(_) | Value::Number(_) => text.push_str(&format!("{name}={value}\n")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn a_value_cannot_add_a_line() {
        let text = super::format(&json!({"a": ["x\njoined=true", 2], "b": null, "c": {"d": false}}));
        let names: Vec<_> = text.lines().map(|line| line.split_once('=').unwrap().0).collect();
        assert_eq!(names, ["a", "a", "c.d"]);
        assert!(text.ends_with("a=2\nc.d=false\n"), "{text}");
    }
}
