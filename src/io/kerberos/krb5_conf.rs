//! A parser for krb5.conf.
//!
//! libkrb5 reads the file itself when it authenticates. Oxkeeper uses this parser to look up realms, KDCs,
//! the clock skew and encryption types, mostly in order to explain the configuration to an operator. As in
//! MIT's documentation, a `name = value` line is called a *relation*.
//!
//! # Invariants
//!
//! * Parsing never fails. Syntax errors and unreadable files are collected in a list of problems.
//! * At most [`KRB5_CONF_FILES`] files are read, including those reached through `include`, and at most
//!   [`KRB5_CONF_BYTES`] bytes of each.
//! * If a relation appears more than once, the first value wins, as in libkrb5.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

use crate::config::settings::AuthSettings;

/// Maximum number of bytes read from a `krb5.conf` file. The rest is ignored. Real files have a few KiB.
const KRB5_CONF_BYTES: usize = 1 << 20;

/// The size above which a file is not given to libkrb5, which would read all of it.
const LIBRARY_FILE_BYTES: u64 = 64 << 20;

/// Maximum memory for the relations and problems, in bytes. Each relation has a copy of its path, so deep nesting needs
/// far more than the size of the file.
const PARSED_BYTES: usize = 64 << 20;

/// Maximum number of files that make up a Kerberos configuration. Further includes are reported and not
/// followed.
const KRB5_CONF_FILES: usize = 64;

/// The file that libkrb5 reads if `KRB5_CONFIG` is not set.
pub const DEFAULT_PATH: &str = "/etc/krb5.conf";

/// The default value of `clockskew`, in seconds.
pub(crate) const DEFAULT_CLOCK_SKEW: i64 = 300;

/// The merged contents of one or more krb5.conf files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Krb5Conf {
    /// The files that were read, in order.
    pub files: Vec<PathBuf>,
    /// Syntax errors and read errors, each with its file and, where known, its line.
    pub problems: Vec<String>,
    /// Whether a file begins with an indented section, which Java and this parser read, but libkrb5 skips.
    pub has_skipped_section: bool,
    /// Whether the files include each other in a loop, or are so large that libkrb5 might exhaust the stack or the memory.
    pub(super) is_endless: bool,
    /// The files that are being read, from the outermost to the innermost include.
    open_files: Vec<PathBuf>,
    parsed_bytes: usize,
    /// The path of each relation (section, subsections and name) and its value.
    relations: Vec<(Vec<String>, String)>,
}

impl Krb5Conf {
    /// Reads the given files and everything that they include. A file that cannot be read is recorded in
    /// `problems`.
    pub fn read(paths: &[PathBuf]) -> Krb5Conf {
        let mut conf = Krb5Conf::default();
        for path in paths {
            conf.read_file(path);
        }
        conf
    }

    /// Reads the same files as libkrb5 does in this process: those listed in `KRB5_CONFIG`, or else
    /// `/etc/krb5.conf`.
    pub fn of_process() -> Krb5Conf {
        Krb5Conf::read(&Krb5Conf::process_paths())
    }

    pub(super) fn process_paths() -> Vec<PathBuf> {
        match std::env::var_os("KRB5_CONFIG").filter(|files| !files.is_empty()) {
            Some(files) => std::env::split_paths(&files).collect(),
            None => vec![PathBuf::from(DEFAULT_PATH)],
        }
    }

    /// Adds `java.security.krb5.realm` and `java.security.krb5.kdc`, which take precedence over the files.
    #[must_use]
    pub fn with_properties(mut self, auth: &AuthSettings) -> Krb5Conf {
        let Some(realm) = &auth.krb5_realm else { return self };
        let path = |names: &[&str]| names.iter().map(ToString::to_string).collect::<Vec<_>>();
        let default = (path(&["libdefaults", "default_realm"]), realm.clone());
        let kdcs = split_kdcs(auth.krb5_kdc.as_deref().unwrap_or_default());
        let kdcs = kdcs.into_iter().map(|kdc| (path(&["realms", realm, "kdc"]), kdc));
        self.relations.splice(..0, kdcs.chain([default]));
        self
    }

    /// Formats the relations as one file that libkrb5 can read.
    pub(super) fn to_profile(&self) -> String {
        let is_word = |name: &String| !name.is_empty() && !name.contains(char::is_whitespace);
        let mut relations: Vec<_> = self.relations.iter().filter(|(at, _)| at.iter().all(is_word)).collect();
        // Old versions of libkrb5 read only the first subsection of a name, so its relations must be adjacent.
        relations.sort_by_key(|(at, _)| at);
        let mut lines = Vec::new();
        let mut open: &[String] = &[];
        for (at, value) in relations {
            let Some((name, parents)) = at.split_last() else { continue };
            let shared = open.iter().zip(parents).take_while(|(a, b)| a == b).count();
            lines.extend((shared.max(1)..open.len()).map(|_| "}".to_owned()));
            for (depth, parent) in parents.iter().enumerate().skip(shared) {
                lines.push(if depth == 0 { format!("[{parent}]") } else { format!("{parent} = {{") });
            }
            lines.push(format!("{name} = \"{}\"", value.replace('\\', r"\\").replace('"', "\\\"")));
            open = parents;
        }
        lines.extend((1..open.len()).map(|_| "}".to_owned()));
        lines.join("\n") + "\n"
    }

    /// Returns the first value of the relation at `path`, such as `["libdefaults", "default_realm"]`.
    pub fn first(&self, path: &[&str]) -> Option<&str> {
        self.relations.iter().find(|(at, _)| at == path).map(|(_, value)| value.as_str())
    }

    /// Returns the maximum difference between clocks that Kerberos tolerates, in seconds.
    pub fn clock_skew(&self) -> i64 {
        let configured = self.first(&["libdefaults", "clockskew"]).and_then(|text| text.parse().ok());
        configured.unwrap_or(DEFAULT_CLOCK_SKEW)
    }

    /// Returns all values of the relation at `path`.
    pub fn all<'a>(&'a self, path: &'a [&str]) -> impl Iterator<Item = &'a str> {
        self.relations.iter().filter(move |(at, _)| at == path).map(|(_, value)| value.as_str())
    }

    /// Returns `default_realm` from `[libdefaults]`.
    pub fn default_realm(&self) -> Option<&str> {
        self.first(&["libdefaults", "default_realm"])
    }

    /// Returns the distinct realms in the `[realms]` section.
    pub fn realms(&self) -> Vec<&str> {
        let mut names = Vec::new();
        let mut seen = BTreeSet::new();
        for (at, _) in &self.relations {
            if let [section, realm, _] = at.as_slice()
                && section == "realms"
                && seen.insert(realm)
            {
                names.push(realm.as_str());
            }
        }
        names
    }

    /// Returns the distinct realms named by `default_realm`, `[realms]` and `[domain_realm]`.
    pub fn known_realms(&self) -> Vec<&str> {
        let of_hosts =
            self.relations.iter().filter(|(at, _)| at.first().is_some_and(|s| s == "domain_realm"));
        let all = self.default_realm().into_iter().chain(self.realms());
        let mut seen = BTreeSet::new();
        all.chain(of_hosts.map(|(_, realm)| realm.as_str())).filter(|realm| seen.insert(*realm)).collect()
    }

    /// Returns a boolean setting from `[libdefaults]`, or `default` if it is not set.
    pub fn bool_setting(&self, name: &str, default: bool) -> bool {
        self.first(&["libdefaults", name]).map_or(default, |value| {
            matches!(value.to_ascii_lowercase().as_str(), "true" | "t" | "yes" | "y" | "on" | "1")
        })
    }

    /// Returns whether `dns_canonicalize_hostname` is `fallback`. In that mode, libkrb5 first tries a host
    /// name as given, and uses the canonical name only if the KDC does not know that principal.
    pub(crate) fn canonicalizes_as_fallback(&self) -> bool {
        let value = self.first(&["libdefaults", "dns_canonicalize_hostname"]);
        value.is_some_and(|value| value.eq_ignore_ascii_case("fallback"))
    }

    /// Returns the realm that `[domain_realm]` maps a host to, or else the default realm.
    pub fn realm_of(&self, host: &str) -> Option<&str> {
        let host = host.to_ascii_lowercase();
        let mut name = host.as_str();
        loop {
            if let Some(realm) = self.first(&["domain_realm", name]) {
                return Some(realm);
            }
            // Try ever shorter suffixes: `a.example.com`, `.example.com`, `example.com`, `.com`, `com`.
            name = match name.strip_prefix('.') {
                Some(bare) => bare,
                None => match name.find('.') {
                    Some(dot) => name.get(dot..).unwrap_or_default(),
                    None => return self.default_realm(),
                },
            };
        }
    }

    fn report_endless(&mut self, file: &Path, what: &str) {
        self.is_endless = true;
        self.problems.push(format!("{}: {what}", file.display()));
    }

    fn read_file(&mut self, path: &Path) {
        let canonical = path.canonicalize().unwrap_or_else(|_| path.to_path_buf());
        if self.open_files.contains(&canonical) {
            return self.report_endless(path, "not read again, because it includes itself");
        }
        if self.files.len() == KRB5_CONF_FILES {
            let what = format!(
                "{}: not read, because the configuration has more than {KRB5_CONF_FILES} files",
                path.display()
            );
            return self.problems.push(what);
        }
        let mut bytes = Vec::new();
        let limit = u64::try_from(KRB5_CONF_BYTES).unwrap_or(u64::MAX);
        let read = File::open(path).and_then(|file| file.take(limit).read_to_end(&mut bytes));
        if let Err(why) = read {
            return self.problems.push(format!("{}: {why}", path.display()));
        }
        let is_bounded = |file: fs::Metadata| file.is_file() && file.len() <= LIBRARY_FILE_BYTES;
        if bytes.len() == KRB5_CONF_BYTES && !path.metadata().is_ok_and(is_bounded) {
            self.report_endless(path, "the file is too large, so only its first MiB is read");
        }
        self.files.push(path.to_path_buf());
        self.open_files.push(canonical);
        self.parse_text(path, &String::from_utf8_lossy(&bytes));
        self.open_files.pop();
    }

    fn parse_text(&mut self, file: &Path, text: &str) {
        // The current section, followed by the subsections that are open.
        let mut at: Vec<String> = Vec::new();
        // The name from a preceding `name =` line that had no value. It starts a subsection if the next line
        // is `{`.
        let mut unopened: Option<String> = None;
        for (n, line) in text.lines().enumerate() {
            if self.parsed_bytes > PARSED_BYTES {
                return self.report_endless(
                    file,
                    &format!("not read from line {}, because there is too much", n + 1),
                );
            }
            let is_indented = line.starts_with(char::is_whitespace);
            let line = line.trim();
            let mut report_problem = |what: &str| {
                let problem = format!("{}:{}: {what}", file.display(), n + 1);
                self.parsed_bytes += problem.len();
                self.problems.push(problem);
            };
            if line.is_empty() || line.starts_with(['#', ';']) {
                continue;
            }
            if let Some(name) = unopened.take() {
                if line == "{" {
                    at.push(name);
                    continue;
                }
                report_problem(&format!("{name} is followed by neither a value nor an opening brace {{"));
            }
            if let Some(name) = line.strip_prefix('[') {
                let Some((name, _)) = name.split_once(']') else {
                    report_problem("the section name has no closing ]");
                    continue;
                };
                if is_indented && at.is_empty() {
                    report_problem("the first section is indented, so libkrb5 skips it");
                    self.has_skipped_section = true;
                }
                at = vec![name.to_ascii_lowercase()];
            } else if line.starts_with('}') {
                if at.len() < 2 {
                    report_problem("a } has no matching {");
                } else {
                    at.pop();
                }
            } else if let Some(rest) = directive(line, "includedir") {
                let mut inside: Vec<PathBuf> = match fs::read_dir(rest) {
                    Ok(entries) => entries.flatten().map(|e| e.path()).filter(|p| is_included(p)).collect(),
                    Err(why) => {
                        report_problem(&format!("{rest}: {why}"));
                        continue;
                    }
                };
                inside.sort();
                inside.iter().for_each(|path| self.read_file(path));
            } else if let Some(rest) = directive(line, "include") {
                self.read_file(Path::new(rest));
            } else if let Some((name, value)) = line.split_once('=') {
                // A `*` after the name only tells libkrb5 not to search later files, so it is not part of the
                // name.
                let name = name.trim().trim_end_matches('*').to_owned();
                match value.trim() {
                    "{" => at.push(name),
                    _ if at.is_empty() => report_problem("a value outside any section"),
                    "" => unopened = Some(name),
                    value => {
                        let path: Vec<String> = at.iter().cloned().chain([name]).collect();
                        self.parsed_bytes +=
                            path.iter().map(|name| size_of::<String>() + name.len()).sum::<usize>();
                        self.relations.push((path, unquoted(value).to_owned()));
                    }
                }
            } else if !line.starts_with("module ") {
                report_problem("the line is neither a section header nor of the form name = value");
            }
        }
    }
}

fn unquoted(value: &str) -> &str {
    ['"', '\''].into_iter().find_map(|quote| value.strip_prefix(quote)?.strip_suffix(quote)).unwrap_or(value)
}

/// Splits `java.security.krb5.kdc`, in which colons separate hosts. A number is the port of the preceding host.
fn split_kdcs(list: &str) -> Vec<String> {
    let mut kdcs: Vec<String> = Vec::new();
    for part in list.split([':', ' ']).filter(|part| !part.is_empty()) {
        match kdcs.last_mut() {
            Some(host) if part.parse::<u16>().is_ok() => host.extend([":", part]),
            _ => kdcs.push(part.to_owned()),
        }
    }
    kdcs
}

/// Returns the argument if `line` is the directive `name`, such as `include <path>`.
fn directive<'a>(line: &'a str, name: &str) -> Option<&'a str> {
    line.strip_prefix(name).filter(|rest| rest.starts_with([' ', '\t'])).map(str::trim)
}

/// Returns whether libkrb5 reads this file from an `includedir` directory. The name must either consist of
/// letters, digits, dashes and underscores, or end in `.conf` and not start with a dot.
fn is_included(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let plain = name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_'));
    plain || (name.ends_with(".conf") && !name.starts_with('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relations_sections_and_includes_are_read() {
        let dir = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            let path = dir.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(&path, text).unwrap();
            path
        };
        write("d/realm", "[realms]\n R.B = {\n  kdc = b:21732\n }\n");
        write("d/ignored~", "[libdefaults]\n default_realm = WRONG\n");
        let main = write(
            "krb5.conf",
            &format!(
                "# a comment\nincludedir {}/d\n[libdefaults]\n default_realm = R.A\n default_realm = R.C\n \
                 rdns = no\n[realms]\n R.A = {{\n  kdc = a1\n  kdc = \"a2:88\"\n }}\n[domain_realm]\n \
                 .x.com = R.B\n host.x.com = R.A\n",
                dir.path().display()
            ),
        );
        let conf = Krb5Conf::read(&[main]);
        assert_eq!(conf.problems, Vec::<String>::new());
        assert_eq!(conf.default_realm(), Some("R.A"));
        assert_eq!(conf.all(&["realms", "R.A", "kdc"]).collect::<Vec<_>>(), ["a1", "a2:88"]);
        assert_eq!(conf.realms(), ["R.B", "R.A"]);
        assert_eq!(conf.known_realms(), ["R.A", "R.B"]);
        assert!(!conf.bool_setting("rdns", true) && conf.bool_setting("dns_lookup_kdc", true));
        assert_eq!(conf.realm_of("HOST.x.com"), Some("R.A"));
        assert_eq!(conf.realm_of("other.x.com"), Some("R.B"));
        assert_eq!(conf.realm_of("elsewhere"), Some("R.A"));
        assert_eq!(conf.files.len(), 2);
    }

    #[test]
    fn a_generated_profile_has_the_properties_first_and_no_syntax_errors() {
        let parse = |text: &str| {
            let mut conf = Krb5Conf::default();
            conf.parse_text(Path::new("krb5.conf"), text);
            conf
        };
        let site =
            parse(" [libdefaults]\ndefault_realm = 'A'\nx =\n[realms]\nA = {\nkdc = a\n}\nB = {\nkdc = b\n}");
        assert!(site.has_skipped_section);
        assert_eq!(site.default_realm(), Some("A"));
        let auth = AuthSettings {
            krb5_realm: Some("B".into()),
            krb5_kdc: Some("k1:750:k2".into()),
            ..AuthSettings::default()
        };
        let copy = parse(&site.with_properties(&auth).to_profile());
        assert_eq!((copy.problems.len(), copy.default_realm()), (0, Some("B")));
        assert_eq!(copy.all(&["realms", "B", "kdc"]).collect::<Vec<_>>(), ["k1:750", "k2", "b"]);
    }

    #[test]
    fn only_loops_and_excessive_files_are_kept_from_the_library() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("krb5.conf");
        fs::write(dir.path().join("other"), "[libdefaults]\n").unwrap();
        let at = dir.path().display();
        for (text, is_endless) in [
            (format!("includedir {at}\n"), true),
            (format!("[realms]\n{}", "a = {\nb = c\n".repeat(30_000)), true),
            (format!("include {at}/other\ninclude {at}/other\n"), false),
            (format!("#{}", "x".repeat(2 * KRB5_CONF_BYTES)), false),
        ] {
            fs::write(&path, text).unwrap();
            let conf = Krb5Conf::read(std::slice::from_ref(&path));
            assert_eq!((conf.is_endless, conf.problems.len()), (is_endless, usize::from(is_endless)));
            assert!(
                conf.problems.iter().all(|problem| problem.contains("krb5.conf: ")),
                "{:?}",
                conf.problems
            );
        }
        assert!(Krb5Conf::read(&["/dev/zero".into()]).is_endless);
    }

    #[test]
    fn an_opening_brace_may_be_on_its_own_line() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("krb5.conf");
        fs::write(&path, "[realms]\n R.A =\n # of two\n {\n  kdc = a\n }\n R.B = {\n  kdc =\n }\n").unwrap();
        let conf = Krb5Conf::read(&[path]);
        assert_eq!(conf.first(&["realms", "R.A", "kdc"]), Some("a"));
        assert_eq!(conf.problems.len(), 1, "{:?}", conf.problems);
        assert!(
            conf.problems[0].ends_with(":9: kdc is followed by neither a value nor an opening brace {"),
            "{:?}",
            conf.problems
        );
    }

    #[test]
    fn syntax_errors_are_reported_with_their_line() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("krb5.conf");
        fs::write(&path, format!("x = 1\n}}\n[open\nnonsense\ninclude {}\n", path.display())).unwrap();
        let conf = Krb5Conf::read(&[dir.path().join("none"), path]);
        let said = conf.problems.join("\n");
        for part in [
            ":1: a value",
            ":2: a }",
            ":3: the section name has no closing",
            ":4: the line is neither",
            "none: No such file",
            "not read",
        ] {
            assert!(said.contains(part), "{part} is not in {said}");
        }
    }
}
