//! The locales of users' hosts. They are compiled into a temporary directory, so that the tests neither need
//! nor change the machine's own locales.

use std::process::Command;
use std::time::Duration;

use super::dirs::Dir;
use super::process;
use super::skip::Missing;

/// The values of `LANG` that the tests of migration use.
pub const NAMES: [&str; 3] = ["C", "zh_CN.GBK", "zh_CN.UTF-8"];

const LIMIT: Duration = Duration::from_secs(120);

/// A locale that programs can use as long as this value exists.
pub struct Locale {
    name: String,
    dir: Dir,
}

impl Locale {
    /// Compiles a locale such as `zh_CN.GBK`. The locale `C` is built in.
    ///
    /// # Errors
    /// Fails if the machine lacks `localedef` or the locale's sources.
    pub fn new(name: &str) -> Result<Locale, Missing> {
        let locale = Locale { name: name.to_owned(), dir: Dir::new("locale") };
        let Some((language, charset)) = name.split_once('.') else { return Ok(locale) };
        let mut compile = Command::new("localedef");
        compile.args(["-i", language, "-f", charset]).arg(locale.dir.path().join(name));
        let (_, messages) = process::run(compile, None, LIMIT).map_err(Missing::new)?;
        // A program that cannot load its locale silently uses `C`.
        let mut query = Command::new("locale");
        query.arg("charmap").envs(locale.env());
        let (_, loaded) = process::run(query, None, LIMIT).map_err(Missing::new)?;
        if loaded.trim() != charset {
            return Err(Missing::new(format!("the locale {name} cannot be compiled: {messages}")));
        }
        Ok(locale)
    }

    /// Returns the environment of a host in Shanghai that has this locale.
    pub fn env(&self) -> Vec<(String, String)> {
        let path = self.dir.path().display().to_string();
        // Empty values keep the caller's own variables from overriding `LANG`.
        let variables = [
            ("LANG", &*self.name),
            ("LC_ALL", ""),
            ("LC_CTYPE", ""),
            ("LOCPATH", &path),
            ("TZ", "Asia/Shanghai"),
        ];
        variables.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec()
    }
}
