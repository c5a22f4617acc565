//! Reads a container's environment variables, accepting the spellings that are common in practice.
//!
//! Quotes around a value are usually removed, because Docker's `--env-file` and the list form of Compose's
//! `environment` pass them on as part of the value.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;

use super::report::{ContainerError, ContainerWarning};
use crate::common::input::read_config_file;
use crate::config::Secret;
use crate::config::finding::clip;
use crate::host::configuration::unquote;

/// A container's environment variables, and the warnings collected while processing them.
pub(crate) struct ContainerEnv {
    values: BTreeMap<String, String>,
    read_file: fn(&str) -> io::Result<String>,
    warnings: RefCell<Vec<ContainerWarning>>,
}

impl ContainerEnv {
    /// Creates an environment from `values`. `read_file` is used to read the file given in a variable with
    /// the suffix `_FILE`.
    pub(crate) fn new(values: BTreeMap<String, String>, read_file: fn(&str) -> io::Result<String>) -> Self {
        ContainerEnv { values, read_file, warnings: RefCell::default() }
    }

    pub(crate) fn of_process() -> Self {
        let values = std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
        ContainerEnv::new(values.collect(), |path| {
            String::from_utf8(read_config_file(path)?).map_err(std::io::Error::other)
        })
    }

    /// Returns an empty environment that reads files in the same way.
    pub(crate) fn cleared(&self) -> Self {
        ContainerEnv::new(BTreeMap::new(), self.read_file)
    }

    /// Returns the variables whose names start with `prefix`. The prefix is removed from each name, and the
    /// values are unchanged.
    pub(crate) fn with_prefix<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.values.iter().filter_map(move |(name, value)| Some((name.strip_prefix(prefix)?, value.as_str())))
    }

    /// Returns a variable's value without removing quotes. As in the Bitnami image, `<name>_FILE` takes
    /// precedence and an empty value counts as unset.
    pub(crate) fn raw(&self, name: &str) -> Result<Option<String>, ContainerError> {
        let set = |name: &str| self.values.get(name).filter(|value| !value.is_empty());
        let direct = set(name).cloned();
        let Some(path) = set(&format!("{name}_FILE")).map(|path| unquote(path)) else { return Ok(direct) };
        match (self.read_file)(path) {
            Ok(text) => {
                Ok(Some(text.trim_end_matches(['\n', '\r']).to_owned()).filter(|text| !text.is_empty()))
            }
            Err(_) if direct.is_some() => {
                self.warn(ContainerWarning::UnreadableVariable { variable: name.to_owned() });
                Ok(direct)
            }
            Err(cause) => Err(ContainerError::UnreadableVariable {
                variable: name.to_owned(),
                path: path.to_owned(),
                cause,
            }),
        }
    }

    /// Returns a password. Quotes and spaces are kept, because they may be part of it.
    pub(crate) fn secret(&self, name: &str) -> Result<Option<String>, ContainerError> {
        let value =
            self.raw(name)?.map(|value| one_line(name, value.trim_end_matches(['\n', '\r']))).transpose()?;
        if let Some(mistake) = value.as_deref().and_then(|value| Secret::new(value).likely_mistake()) {
            self.warn(ContainerWarning::SuspectPassword { variable: name.to_owned(), mistake });
        }
        Ok(value)
    }

    /// Returns a value that may span several lines, without surrounding quotes. The result is empty if the
    /// variable is unset.
    pub(crate) fn list(&self, name: &str) -> Result<String, ContainerError> {
        Ok(self.raw(name)?.map(|value| unquote(&value).to_owned()).unwrap_or_default())
    }

    /// Returns a single-line value without surrounding quotes.
    pub(crate) fn text(&self, name: &str) -> Result<Option<String>, ContainerError> {
        let value = self.list(name)?;
        Ok(Some(one_line(name, &value)?).filter(|value| !value.is_empty()))
    }

    /// Parses a boolean. An unrecognized word is an error, because treating it as "no" could silently disable
    /// authentication or TLS.
    pub(crate) fn boolean(&self, name: &'static str) -> Result<Option<bool>, ContainerError> {
        let Some(value) = self.text(name)? else { return Ok(None) };
        match value.to_ascii_lowercase().as_str() {
            "yes" | "y" | "true" | "on" | "1" => Ok(Some(true)),
            "no" | "n" | "false" | "off" | "0" => Ok(Some(false)),
            _ => Err(ContainerError::NotBoolean { variable: name, value: clip(&value) }),
        }
    }

    pub(crate) fn is_enabled(&self, name: &'static str) -> Result<bool, ContainerError> {
        Ok(self.boolean(name)? == Some(true))
    }

    /// Returns JVM flags. Quotes that enclose several flags are removed, because the quoted text would
    /// otherwise be parsed as a single flag.
    pub(crate) fn flags(&self, name: &str) -> Result<Option<String>, ContainerError> {
        Ok(self.raw(name)?.map(|value| {
            let inner = unquote(&value);
            if inner.split_whitespace().skip(1).any(|word| word.starts_with('-')) {
                inner.to_owned()
            } else {
                value
            }
        }))
    }

    /// Records a warning, unless the same warning has already been recorded.
    pub(crate) fn warn(&self, warning: ContainerWarning) {
        let mut warnings = self.warnings.borrow_mut();
        if !warnings.contains(&warning) {
            warnings.push(warning);
        }
    }

    pub(crate) fn into_warnings(self) -> Vec<ContainerWarning> {
        self.warnings.into_inner()
    }
}

/// Returns `value`, or an error if it contains a line break, which would add an extra line to a generated
/// file.
pub(crate) fn one_line(name: &str, value: &str) -> Result<String, ContainerError> {
    if value.contains(['\n', '\r']) {
        return Err(ContainerError::LineBreak { variable: name.to_owned() });
    }
    Ok(value.to_owned())
}
