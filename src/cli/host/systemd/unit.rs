//! Reads the `[Service]` section of a systemd unit and its drop-ins.
//!
//! The files are read directly, because `systemctl show` omits the sandbox in old versions, and does not show a
//! new drop-in before `daemon-reload`.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{ErrorKind, Read as _};
use std::path::{Path, PathBuf};

use super::host::Systemd;
use crate::types::text_file::TextFile;

/// The directories of system units, in the order of precedence.
const DIRECTORIES: &str = "/etc/systemd/system:/run/systemd/system:/usr/local/lib/systemd/system:/usr/lib/systemd/system:/lib/systemd/system";
/// systemd's variable that replaces [`DIRECTORIES`], or precedes them if it ends with a colon.
const PATH_VARIABLE: &str = "SYSTEMD_UNIT_PATH";
/// Maximum number of bytes that are read from one file.
const MAX_FILE_BYTES: u64 = 1 << 20;

/// Returns whether units matter on this host. A container may have their files without systemd.
pub(crate) fn are_in_use() -> bool {
    Path::new("/run/systemd/system").is_dir() || std::env::var_os(PATH_VARIABLE).is_some()
}

#[derive(Debug, Default)]
pub(crate) struct Unit {
    name: String,
    /// All assignments, in the order in which systemd applies them.
    assignments: Vec<(String, String)>,
    /// The files that could not be read.
    unread: Vec<PathBuf>,
}

impl Unit {
    /// Returns `None` if the unit is not installed, or is masked.
    pub(crate) fn load(name: &str) -> Option<Unit> {
        let mut path = std::env::var_os(PATH_VARIABLE).unwrap_or_else(|| DIRECTORIES.into());
        if path.as_encoded_bytes().ends_with(b":") {
            path.push(DIRECTORIES);
        }
        let directories: Vec<PathBuf> = std::env::split_paths(&path).collect();
        let stem = name.trim_end_matches(".service");
        let mut unit = Unit { name: format!("{stem}.service"), ..Unit::default() };
        let mut names = vec![unit.name.clone()];
        names.extend(stem.split_once('@').map(|(template, _)| format!("{template}@.service")));
        let mut files = names.iter().flat_map(|name| directories.iter().map(move |dir| dir.join(name)));
        let main = files.find(|file| file.exists()).filter(|file| file.is_file())?;
        for file in std::iter::once(main).chain(drop_ins(&directories, &names)) {
            match read(&file) {
                Some(text) => unit.apply(&text),
                None => unit.unread.push(file),
            }
        }
        Some(unit)
    }

    pub(crate) fn apply(&mut self, text: &str) {
        let instance = self.name.trim_end_matches(".service").split_once('@').map_or("", |(_, name)| name);
        let credentials = self.credentials_directory();
        let specifiers = [
            ("%i", instance),
            ("%I", instance),
            ("%d", &credentials),
            ("%E", "/etc"),
            ("%S", "/var/lib"),
            ("%L", "/var/log"),
            ("%t", "/run"),
        ];
        let mut in_service = false;
        for line in logical_lines(text) {
            if line.starts_with('[') {
                in_service = line == "[Service]";
            } else if let Some((key, value)) = line.split_once('=').filter(|_| in_service) {
                let value =
                    specifiers.iter().fold(value.to_owned(), |value, (from, to)| value.replace(from, to));
                self.assignments.push((key.trim().to_owned(), value.trim().to_owned()));
            }
        }
    }

    /// Removes the assignments that `systemd` ignores.
    pub(crate) fn restrict_to(&mut self, systemd: Systemd) {
        self.assignments.retain(|(key, value)| systemd.applies(key, value));
    }

    /// Returns whether `CapabilityBoundingSet` leaves root the capability `name`.
    pub(crate) fn has_capability(&self, name: &str) -> bool {
        let mut is_kept = None;
        for value in self.history("CapabilityBoundingSet") {
            let is_inverted = value.starts_with('~');
            let names = words(value.trim_start_matches('~'));
            if names.iter().any(|listed| listed.eq_ignore_ascii_case(name)) {
                is_kept = Some(!is_inverted);
            } else if names.is_empty() || is_kept.is_none() {
                is_kept = Some(is_inverted);
            }
        }
        is_kept.unwrap_or(true)
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn unread(&self) -> &[PathBuf] {
        &self.unread
    }

    pub(crate) fn credentials_directory(&self) -> String {
        format!("/run/credentials/{}", self.name)
    }

    /// Returns every value of `key`, including those that a later one overrides.
    pub(crate) fn history(&self, key: &str) -> Vec<&str> {
        // `ReadWriteDirectories` and its like are the older names of the same lists.
        let older = key.replace("Paths", "Directories");
        self.assignments
            .iter()
            .filter(|(name, _)| name == key || *name == older)
            .map(|(_, value)| value.as_str())
            .collect()
    }

    pub(crate) fn value(&self, key: &str) -> Option<&str> {
        self.history(key).pop().filter(|value| !value.is_empty())
    }

    /// Returns the words of a setting whose assignments add up until an empty one resets it.
    pub(crate) fn list(&self, key: &str) -> Vec<String> {
        let history = self.history(key);
        let in_effect = history.rsplit(|value| value.is_empty()).next().unwrap_or_default();
        in_effect.iter().flat_map(|value| words(value)).collect()
    }

    /// Returns the smallest of the unit's memory limits in bytes, on a host that has `host` bytes.
    pub(crate) fn memory_limit(&self, host: u64) -> Option<u64> {
        let bytes = |text: &str| {
            let (number, suffix) =
                text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len()));
            let factor = match suffix.trim() {
                "%" => host / 100,
                suffix => 1 << (10 * ["", "K", "M", "G", "T"].iter().position(|known| *known == suffix)?),
            };
            Some((number.parse::<f64>().ok()? * factor as f64) as u64)
        };
        ["MemoryMax", "MemoryHigh", "MemoryLimit"].iter().filter_map(|key| bytes(self.value(key)?)).min()
    }

    /// Returns the variables of `Environment` and `EnvironmentFile`.
    pub(crate) fn environment(&self) -> BTreeMap<String, String> {
        let mut assignments = self.list("Environment");
        for file in self.list("EnvironmentFile") {
            let text = read(Path::new(file.trim_start_matches('-'))).unwrap_or_default();
            assignments.extend(logical_lines(&text).iter().map(|line| words(line).join(" ")));
        }
        let pairs = assignments.iter().filter_map(|text| text.split_once('='));
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }
}

/// Returns the configuration file that `oxkeeper.service` reads.
pub(crate) fn service_config() -> Option<PathBuf> {
    config_of(Unit::load("oxkeeper").filter(|_| are_in_use())?.value("ExecStart")?)
}

/// Returns the configuration file of an `oxkeeper serve` command. Every option of `serve` has a value.
pub(crate) fn config_of(command: &str) -> Option<PathBuf> {
    let mut words = words(command).into_iter().skip_while(|word| word != "serve").skip(1);
    while let Some(word) = words.next() {
        let file = word.strip_prefix("--config=").unwrap_or(&word);
        if !file.starts_with('-') {
            return Some(PathBuf::from(file)).filter(|file| file.is_absolute());
        }
        if word == "-D" || (word.starts_with("--") && word != "--config" && !word.contains('=')) {
            words.next();
        }
    }
    None
}

/// Drop-ins apply in the order of their names. Of several with the same name, only the first found counts.
fn drop_ins(directories: &[PathBuf], names: &[String]) -> Vec<PathBuf> {
    let mut found: BTreeMap<OsString, PathBuf> = BTreeMap::new();
    let folders =
        directories.iter().flat_map(|dir| names.iter().map(move |name| dir.join(format!("{name}.d"))));
    for entry in folders.flat_map(fs::read_dir).flatten().flatten() {
        found.entry(entry.file_name()).or_insert_with(|| entry.path());
    }
    found.into_values().filter(|file| file.extension().is_some_and(|end| end == "conf")).collect()
}

/// A file that does not exist counts as empty.
fn read(file: &Path) -> Option<String> {
    let mut bytes = Vec::new();
    match File::open(file).and_then(|file| file.take(MAX_FILE_BYTES).read_to_end(&mut bytes)) {
        Err(error) if error.kind() != ErrorKind::NotFound => None,
        _ => Some(TextFile::new(&bytes).lossy().into_owned()),
    }
}

/// Removes comments, and joins continued lines.
fn logical_lines(text: &str) -> Vec<String> {
    let lines = text.lines().map(str::trim);
    let lines: Vec<&str> = lines.filter(|line| !line.starts_with(['#', ';'])).collect();
    lines.join("\n").replace("\\\n", " ").lines().map(str::to_owned).collect()
}

/// Splits at white space that is neither quoted nor escaped.
pub(crate) fn words(value: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut word = String::new();
    let mut quote = None;
    let mut chars = value.chars();
    while let Some(next) = chars.next() {
        match next {
            '\\' => word.extend(chars.next()),
            _ if quote == Some(next) => quote = None,
            '"' | '\'' if quote.is_none() => quote = Some(next),
            ' ' | '\t' if quote.is_none() => words.push(std::mem::take(&mut word)),
            _ => word.push(next),
        }
    }
    words.push(word);
    words.retain(|word| !word.is_empty());
    words
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::systemd::host::Hierarchy;

    #[test]
    fn only_directives_that_the_host_applies_count() {
        for (version, hierarchy, limit, writable) in
            [(219, Hierarchy::Legacy, 3, 1), (239, Hierarchy::Hybrid, 2, 2), (252, Hierarchy::Unified, 1, 2)]
        {
            let mut unit = Unit::default();
            unit.apply("[Service]\nMemoryHigh=1\nMemoryMax=2\nMemoryLimit=3");
            unit.apply("[Service]\nReadWritePaths=/a\nReadWriteDirectories=/b");
            unit.restrict_to(Systemd { version, hierarchy });
            assert_eq!((unit.memory_limit(100), unit.list("ReadWritePaths").len()), (Some(limit), writable));
        }
    }

    #[test]
    fn capabilities_are_added_removed_and_reset() {
        let mut unit = Unit::default();
        assert!(unit.has_capability("CAP_A"));
        for (value, is_kept) in
            [("CAP_B", false), ("cap_a", true), ("CAP_C", true), ("~CAP_A", false), ("~", true), ("", false)]
        {
            unit.apply(&format!("[Service]\nCapabilityBoundingSet={value}"));
            assert_eq!(unit.has_capability("CAP_A"), is_kept, "{value}");
        }
    }

    #[test]
    fn later_assignments_override_extend_or_reset() {
        let mut unit = Unit { name: "oxkeeper@a.service".to_owned(), ..Unit::default() };
        unit.apply(
            "[Service]\nUser=one\nReadWritePaths=/gone\nEnvironment=\"A=b c\" D=e\n[Install]\nUser=no\n",
        );
        let file = tempfile::NamedTempFile::new().unwrap();
        let text =
            "\u{feff}[Service]\r\nReadWriteDirectories=\r\nReadWritePaths = /%i \\\r\n# note\r\n '/b c'";
        fs::write(&file, text).unwrap();
        unit.apply(&read(file.path()).unwrap());
        assert_eq!(unit.value("User"), Some("one"));
        assert_eq!(unit.list("ReadWritePaths"), ["/a", "/b c"]);
        assert_eq!(unit.environment()["A"], "b c");
    }
}
