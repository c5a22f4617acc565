//! Removes secrets from text.
//!
//! The server does not log secrets, but it quotes invalid configuration lines, and a log can also hold the
//! output of start scripts and of ZooKeeper. Secrets that are still configured are recognized by their value.
//! All others can be recognized only by their form, or by the text that precedes them.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;

use crate::config::ConfigFileReader as _;
use crate::config::properties::decode_text;
use crate::host::configuration::OnDisk;
use crate::limits::CONFIG_MAX_BYTES;
use crate::types::text::escape_lines;

pub(crate) const MASK: &str = "***";
/// Text below this length occurs by chance inside of other words.
const DISTINCTIVE_LENGTH: usize = 6;
/// The endings of names whose values are secret.
const SECRET_NAMES: [&str; 10] = [
    "password",
    "passwd",
    "passphrase",
    "storepass",
    "secret",
    "token",
    "credential",
    "credentials",
    "superdigest",
    "authorization",
];
/// Text after which a log line may quote a setting, credentials or znode data. ZooKeeper prints the data of a
/// transaction after `,#`.
const QUOTE_MARKERS: [&str; 8] =
    ["jvmflags", "command line: ", "addauth ", "digest:", "private key-----", " data=", "\"data\":", ",#"];
/// Labels of secrets in the output of scripts. They also match harmless text such as `PWD=`, so the values that
/// follow them are not masked elsewhere.
const SCRIPT_LABELS: [&str; 10] = [
    "storepass ",
    "keypass ",
    "-password ",
    "store.password ",
    " pass:",
    "_pass=",
    "keypass=",
    "pwd=",
    "access_key=",
    "secret_key=",
];
/// Without `audit.file`, audit records are in the server's log. These identify them in our formats and in ZooKeeper's.
const AUDIT_MARKERS: [&str; 4] = ["INFO  audit: ", "ERROR audit: ", "\"target\":\"audit\"", "4jAuditLogger"];
const CONFIG_ENDINGS: [&str; 5] = [".cfg", ".conf", ".env", ".sh", ".next"];

#[derive(Default)]
pub(crate) struct Redactor {
    secrets: BTreeSet<String>,
    /// The names of the configuration files, in lower case.
    config_names: BTreeSet<String>,
}

/// Returns the text of a small regular file, or nothing if it cannot be read.
pub(crate) fn read_text(path: &Path) -> String {
    let read = || decode_text(&OnDisk.read(path, CONFIG_MAX_BYTES).ok()??).ok();
    path.is_file().then(read).flatten().unwrap_or_default()
}

impl Redactor {
    /// Registers a secret, including the forms in which text and JSON logs would escape it.
    pub(crate) fn learn(&mut self, secret: &str) {
        for line in secret.lines().map(str::trim).filter(|line| !line.is_empty()) {
            let json = line.replace('\\', "\\\\").replace('"', "\\\"");
            self.secrets.extend([line.to_owned(), line.escape_debug().to_string(), json]);
        }
    }

    /// Registers text that may be a secret, unless it is too common to be masked everywhere, like `true`.
    pub(crate) fn suspect(&mut self, text: &str) {
        if text.len() >= DISTINCTIVE_LENGTH {
            self.learn(text);
        }
    }

    /// Registers the values that `text` assigns to secret names. This needs no valid syntax, so it also covers
    /// comments and files that cannot be parsed.
    pub(crate) fn learn_assignments(&mut self, text: &str) {
        for line in text.split(['\n', '\0']) {
            for start in secret_values(line) {
                let rest = line[start..].trim_start();
                let value = match rest.strip_prefix(['"', '\'']) {
                    Some(quoted) => quoted.split(&rest[..1]).next(),
                    None => rest.split([' ', '"', '\'', ';']).next(),
                };
                self.suspect(value.unwrap_or_default());
            }
        }
    }

    pub(crate) fn learn_config_file(&mut self, path: &Path) {
        self.config_names.extend(path.file_name().map(|name| name.to_string_lossy().to_ascii_lowercase()));
        self.learn_assignments(&read_text(path));
    }

    /// Masks the known secrets, and text that has the form of a hash or a key.
    pub(crate) fn line(&self, line: &str) -> String {
        self.mask(line, None)
    }

    /// Like [`Redactor::line`], but also withholds audit records, and cuts the line where a secret of unknown value
    /// may begin.
    pub(crate) fn log_line(&self, line: &str) -> String {
        if AUDIT_MARKERS.iter().any(|marker| line.contains(*marker)) {
            return "(audit record)".to_owned();
        }
        let lower = line.to_ascii_lowercase();
        let markers = QUOTE_MARKERS.iter().chain(&SCRIPT_LABELS);
        let quotes = markers.filter_map(|marker| Some(lower.find(*marker)? + marker.len()));
        self.mask(line, quotes.chain(secret_values(line)).chain(self.finding_start(&lower)).min())
    }

    /// Returns the offset after `FILE:LINE: `. The message may quote a line that has since been corrected.
    fn finding_start(&self, lower: &str) -> Option<usize> {
        lower.match_indices(": ").find_map(|(at, _)| {
            let file = lower[..at].trim_end_matches(|c: char| c.is_ascii_digit()).strip_suffix(':')?;
            let is_config = CONFIG_ENDINGS.iter().any(|ending| file.ends_with(*ending))
                || self.config_names.iter().any(|name| file.ends_with(name.as_str()));
            is_config.then_some(at + 2)
        })
    }

    /// All ranges are found before any is replaced, because secrets can overlap.
    fn mask(&self, line: &str, cut: Option<usize>) -> String {
        let mut ranges = encoded_keys(line);
        ranges.extend(url_credentials(line));
        ranges.extend(cut.map(|start| start..line.len()));
        for secret in self.secrets.iter().filter(|secret| line.contains(secret.as_str())) {
            let found = line.match_indices(secret.as_str()).map(|(at, _)| at..at + secret.len());
            ranges.extend(found.filter(|range| secret.len() >= DISTINCTIVE_LENGTH || is_word(line, range)));
        }
        ranges.sort_by_key(|range| range.start);
        let mut masked = String::new();
        let mut done = 0;
        for range in ranges {
            if range.start >= done {
                masked.push_str(&line[done..range.start]);
                masked.push_str(MASK);
            }
            done = done.max(range.end);
        }
        masked.push_str(&line[done..]);
        escape_lines(&masked).into_owned()
    }
}

fn is_word(line: &str, range: &Range<usize>) -> bool {
    !line[..range.start].ends_with(char::is_alphanumeric)
        && !line[range.end..].starts_with(char::is_alphanumeric)
}

/// Returns the offsets at which the values of secret names begin, as in `password=` and JAAS's `user_bob=`.
pub(crate) fn secret_values(line: &str) -> Vec<usize> {
    let lower = line.to_ascii_lowercase();
    let starts = lower.match_indices(['=', ':']).filter_map(|(at, sign)| {
        let before = lower[..at].trim_end_matches([' ', '\t', '"', '\'', '\\']);
        let name = before.rsplit([' ', '\t', '=', ':']).next()?;
        // A message about a file such as `/etc/oxkeeper/session.secret: ` is not an assignment.
        let is_file = sign == ":" && name.starts_with('/');
        let is_secret = name.split(['{', '"', ',']).any(|part| part.starts_with("user_"))
            || SECRET_NAMES.iter().any(|ending| name.ends_with(*ending));
        (is_secret && !is_file).then_some(at + 1)
    });
    starts.collect()
}

/// Finds the `user:password` of URLs.
fn url_credentials(line: &str) -> impl Iterator<Item = Range<usize>> {
    line.match_indices("://").filter_map(move |(at, separator)| {
        let start = at + separator.len();
        let length = line[start..].split(['/', ' ']).next()?.rfind('@')?;
        Some(start..start + length)
    })
}

/// Finds the hashes of digest ids, the lines of PEM files, and hexadecimal keys of at least 256 bits.
fn encoded_keys(line: &str) -> Vec<Range<usize>> {
    let is_base64 = |byte: &u8| byte.is_ascii_alphanumeric() || b"+/".contains(byte);
    let mut ranges = Vec::new();
    let mut start = 0;
    for run in line.as_bytes().split(|byte| !is_base64(byte)) {
        let end = start + run.len();
        // The shortest hash, that of MD5, has 22 characters before its padding.
        if run.len() >= 22 {
            let is_hash = line[..start].ends_with(':') && line[end..].starts_with('=');
            let is_alone = start == 0 && line[end..].bytes().all(|byte| byte == b'=');
            let is_key = run.len() == 64 || (run.len() > 64 && run[0] != b'/');
            if is_hash || is_alone || is_key {
                ranges.push(start..end);
            }
        }
        start = end + 1;
    }
    ranges
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_short_and_escaped_secrets_are_masked() {
        let mut redactor = Redactor::default();
        for secret in ["abcdefg", "efghijk", "le", "qu\"oté", ""] {
            redactor.learn(secret);
        }
        assert_eq!(redactor.line("é abcdefghijk leader le qu\\\"oté"), "é *** leader *** ***");
    }

    #[test]
    fn ordinary_log_lines_are_unchanged() {
        for line in [
            "03:12:00 WARN cannot connect to zk2.example.com:2888: refused zxid=0x100000002",
            "/etc/oxkeeper/session.secret: permission denied",
            "sessionRequireClientSASLAuth=true path=/hadoop-ha/prod/ActiveStandbyElectorLock",
        ] {
            assert_eq!(Redactor::default().log_line(line), line);
        }
    }
}
