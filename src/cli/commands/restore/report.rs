//! The output of `restore`. Text is printed as the work proceeds, and JSON as one document at the end.

use crate::backup::digest::Unverified;
use serde::Serialize;
use serde_json::{Map, Value, json};

pub(super) struct Report {
    is_json: bool,
    fields: Map<String, Value>,
    warnings: Vec<String>,
}

impl Report {
    pub(super) fn new(is_json: bool) -> Report {
        Report { is_json, fields: Map::new(), warnings: Vec::new() }
    }

    /// Prints a line of the text output.
    pub(super) fn line(&self, text: &str) {
        if !self.is_json {
            println!("{text}");
        }
    }

    /// Sets a field of the JSON document.
    pub(super) fn set(&mut self, name: &str, value: impl Serialize) {
        self.fields.insert(name.to_owned(), json!(value));
    }

    /// Adds a warning to both forms of output. Only the text has the `prefix`.
    pub(super) fn warn(&mut self, prefix: &str, warning: String) {
        self.line(&format!("{prefix}{warning}"));
        self.warnings.push(warning);
    }

    /// Prints a warning on standard error, and adds it to the JSON document.
    pub(super) fn warn_on_stderr(&mut self, warning: String) {
        eprintln!("warning: {warning}");
        self.warnings.push(warning);
    }

    /// Reports whether the restored state is known to be right.
    pub(super) fn verification(&mut self, unverified: Option<Unverified>) {
        self.set("not_verified", unverified.map(|why| why.to_string()));
        if let Some(why) = unverified {
            self.line(&why.notice());
        }
    }

    pub(super) fn finish(mut self, is_complete: bool) {
        if self.is_json {
            self.set("complete", is_complete);
            self.fields.insert("warnings".to_owned(), Value::from(self.warnings));
            println!("{}", Value::Object(self.fields));
        }
    }
}
