//! Parses Java's properties format (`java.util.Properties.load`) and records line numbers.
//!
//! Comments start with `#` or `!`. A key ends at the first unescaped whitespace, `=` or `:`. A backslash at
//! the end of a line continues the entry on the next line. `\uXXXX`, `\t`, `\n`, `\r` and `\f` are escape
//! sequences, and a backslash before any other character is dropped.
//!
//! The input is decoded as UTF-8 if it is valid UTF-8, and otherwise as ISO-8859-1. Java always uses
//! ISO-8859-1 for this format. UTF-16 is detected and rejected with a specific error.
//!
//! # Invariants
//!
//! * Parsing never panics. Time and memory are linear in the input, which is limited to [`CONFIG_MAX_BYTES`].
//! * Entries are returned in file order, including duplicates. If a key is repeated, the caller uses its last
//!   value.

use crate::limits::CONFIG_MAX_BYTES;
use crate::types::text_file::{TextFile, Utf16};

/// One `key=value` entry.
#[derive(Clone, PartialEq, Eq)]
pub struct PropertyEntry {
    /// The line on which the entry starts, counting from 1.
    pub line: usize,
    /// The line on which the entry ends. This differs from `line` if backslashes continue the entry.
    pub last_line: usize,
    /// The unescaped key, trimmed as ZooKeeper trims it after loading.
    pub key: String,
    /// The unescaped and trimmed value.
    pub value: String,
    /// Whether a backslash before a letter or digit in the value was dropped or produced a control character.
    /// This usually indicates a Windows path whose backslashes were not doubled.
    pub lost_backslash: bool,
}

impl std::fmt::Debug for PropertyEntry {
    // The value may be a password.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}=***", self.line, self.key)
    }
}

/// The reason why a file could not be parsed as a properties file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BadProperties {
    /// The file is larger than [`CONFIG_MAX_BYTES`].
    TooLarge(usize),
    /// The variables of a shell file expand to more than [`CONFIG_MAX_BYTES`].
    ExpandsTooFar,
    /// The entry on this line has a `\u` that is not followed by four hexadecimal digits.
    BadEscape(usize),
    /// The file is encoded as UTF-16, which some editors produce. Neither ZooKeeper nor its scripts can read
    /// such a file.
    Utf16,
}

impl BadProperties {
    /// Returns the line of the error, if it concerns a single line.
    pub(crate) fn line(&self) -> Option<usize> {
        match self {
            BadProperties::BadEscape(line) => Some(*line),
            BadProperties::TooLarge(_) | BadProperties::ExpandsTooFar | BadProperties::Utf16 => None,
        }
    }

    /// Returns a message and a remedy for the operator.
    pub fn explain(&self) -> (String, &'static str) {
        match self {
            BadProperties::TooLarge(size) => (
                format!(
                    "the file has at least {size} bytes, but a configuration file may have at most \
                     {CONFIG_MAX_BYTES}"
                ),
                "check that this is the path of a configuration file",
            ),
            BadProperties::ExpandsTooFar => (
                format!("the file's variables expand to more than {CONFIG_MAX_BYTES} bytes"),
                "look for a variable that repeats its own value",
            ),
            BadProperties::BadEscape(_) => (
                "the line contains an invalid \\u escape".to_owned(),
                "follow \\u with four hexadecimal digits, or write \\\\u for a literal backslash and u",
            ),
            BadProperties::Utf16 => ("the file is encoded as UTF-16".to_owned(), "save it as UTF-8"),
        }
    }
}

impl std::fmt::Display for BadProperties {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if let Some(line) = self.line() {
            write!(f, "line {line}: ")?;
        }
        let (message, remedy) = self.explain();
        write!(f, "{message}; {remedy}")
    }
}

/// Parses a properties file.
///
/// # Errors
///
/// Returns [`BadProperties`] if the file is too large, is encoded as UTF-16, or has an invalid `\u` escape.
/// Java also throws in the last case.
pub fn parse_properties(bytes: &[u8]) -> Result<Vec<PropertyEntry>, BadProperties> {
    let text = decode_text(bytes)?;
    let mut entries = Vec::new();
    let mut lines = NaturalLines { rest: &text, number: 0 };
    while let Some((number, first)) = lines.next() {
        let first = first.trim_start_matches(is_blank);
        if first.is_empty() || first.starts_with(['#', '!']) {
            continue;
        }
        let mut logical = first.to_owned();
        let mut last = number;
        let mut goes_on = ends_in_backslash(first);
        while goes_on {
            logical.pop();
            // After a line that holds only a backslash, Java treats the next line as the start of a new
            // entry, so that line may be a comment.
            if logical.is_empty() && !lines.rest.is_empty() {
                break;
            }
            let Some((number, next)) = lines.next() else { break };
            last = number;
            let next = next.trim_start_matches(is_blank);
            logical.push_str(next);
            goes_on = ends_in_backslash(next);
        }
        if !logical.is_empty() || lines.rest.is_empty() {
            entries.push(PropertyEntry { last_line: last, ..parse_entry(number, &logical)? });
        }
    }
    Ok(entries)
}

/// Decodes a configuration file as UTF-8, or as ISO-8859-1 if it is not valid UTF-8. A byte order mark is
/// removed.
///
/// # Errors
///
/// Returns [`BadProperties::TooLarge`] if the file exceeds [`CONFIG_MAX_BYTES`], and [`BadProperties::Utf16`]
/// if it is encoded as UTF-16.
pub fn decode_text(bytes: &[u8]) -> Result<String, BadProperties> {
    if bytes.len() > CONFIG_MAX_BYTES {
        return Err(BadProperties::TooLarge(bytes.len()));
    }
    let bytes = TextFile::new(bytes).bytes().map_err(|Utf16| BadProperties::Utf16)?;
    Ok(match std::str::from_utf8(bytes) {
        Ok(text) => text.to_owned(),
        Err(_) => bytes.iter().map(|&b| char::from(b)).collect(),
    })
}

/// Escapes text for a properties file, including the characters in `special`.
pub fn escape(text: &str, special: &str) -> String {
    let escape_unit = |unit: u16| match char::from_u32(unit.into()) {
        Some(c) if c == '\\' || special.contains(c) => format!("\\{c}"),
        Some(c @ ' '..='~') => c.to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    text.encode_utf16().map(escape_unit).collect()
}

/// Iterates over lines that end with LF, CR or CRLF, numbered from 1. Java's documentation calls these
/// "natural lines".
struct NaturalLines<'a> {
    rest: &'a str,
    number: usize,
}

impl<'a> Iterator for NaturalLines<'a> {
    type Item = (usize, &'a str);

    fn next(&mut self) -> Option<Self::Item> {
        if self.rest.is_empty() {
            return None;
        }
        self.number += 1;
        let Some((line, rest)) = self.rest.split_once(['\n', '\r']) else {
            return Some((self.number, std::mem::take(&mut self.rest)));
        };
        let was_cr = self.rest.as_bytes().get(line.len()) == Some(&b'\r');
        self.rest = match rest.strip_prefix('\n') {
            Some(after) if was_cr => after,
            _ => rest,
        };
        Some((self.number, line))
    }
}

fn is_blank(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\x0c')
}

/// Returns whether the entry continues on the next line, which is the case after an odd number of
/// backslashes.
fn ends_in_backslash(line: &str) -> bool {
    line.bytes().rev().take_while(|&b| b == b'\\').count() % 2 == 1
}

/// Splits a logical line, whose continuations have been joined, into key and value.
fn parse_entry(line: usize, logical: &str) -> Result<PropertyEntry, BadProperties> {
    let mut escaped = false;
    let end = logical
        .char_indices()
        .find(|&(_, c)| {
            let ends = !escaped && (is_blank(c) || c == '=' || c == ':');
            escaped = !escaped && c == '\\';
            ends
        })
        .map_or(logical.len(), |(at, _)| at);
    let (key, rest) = logical.split_at(end);
    let rest = rest.trim_start_matches(is_blank);
    let rest = rest.strip_prefix(['=', ':']).unwrap_or(rest);
    let bad = || BadProperties::BadEscape(line);
    let (key, _) = unescape(key).ok_or_else(bad)?;
    let (value, lost_backslash) = unescape(rest.trim_start_matches(is_blank)).ok_or_else(bad)?;
    let key = java_trim(&key).to_owned();
    let value = java_trim(&value).to_owned();
    Ok(PropertyEntry { line, last_line: line, key, value, lost_backslash })
}

/// Trims like Java's `String.trim`, which removes only characters up to U+0020 and keeps other Unicode
/// whitespace.
fn java_trim(text: &str) -> &str {
    text.trim_matches(|c| c <= ' ')
}

/// Resolves escape sequences. Returns the text and the value for `lost_backslash`, or `None` if a `\u` escape
/// is invalid.
fn unescape(text: &str) -> Option<(String, bool)> {
    let mut out = String::with_capacity(text.len());
    let mut lost = false;
    let mut high: Option<u16> = None;
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        let mut unit = None;
        let plain = if c != '\\' {
            Some(c)
        } else {
            match chars.next() {
                Some('u') => {
                    let digits: String = chars.by_ref().take(4).collect();
                    let hex = digits.len() == 4 && digits.bytes().all(|b| b.is_ascii_hexdigit());
                    unit = Some(u16::from_str_radix(&digits, 16).ok().filter(|_| hex)?);
                    None
                }
                Some(c @ ('t' | 'n' | 'r' | 'f')) => {
                    lost = true;
                    Some(match c {
                        't' => '\t',
                        'n' => '\n',
                        'r' => '\r',
                        _ => '\x0c',
                    })
                }
                Some(c) => {
                    lost |= c.is_alphanumeric();
                    Some(c)
                }
                None => None,
            }
        };
        push_utf16(&mut out, &mut high, unit);
        out.extend(plain);
    }
    push_utf16(&mut out, &mut high, None);
    Some((out, lost))
}

/// Appends a UTF-16 code unit to `out`. A high surrogate is held in `high` until its low surrogate arrives,
/// and an unpaired surrogate becomes U+FFFD. Passing `None` as `unit` flushes a pending high surrogate.
fn push_utf16(out: &mut String, high: &mut Option<u16>, unit: Option<u16>) {
    let waiting = high.take();
    match unit {
        Some(u) if (0xd800..0xdc00).contains(&u) => {
            out.extend(waiting.map(|_| char::REPLACEMENT_CHARACTER));
            *high = Some(u);
        }
        Some(u) => {
            let units = waiting.into_iter().chain([u]);
            out.extend(char::decode_utf16(units).map(|r| r.unwrap_or(char::REPLACEMENT_CHARACTER)));
        }
        None => out.extend(waiting.map(|_| char::REPLACEMENT_CHARACTER)),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn pairs(text: &str) -> Vec<(usize, String, String)> {
        parse_properties(text.as_bytes()).unwrap().into_iter().map(|e| (e.line, e.key, e.value)).collect()
    }

    fn row(line: usize, key: &str, value: &str) -> (usize, String, String) {
        (line, key.to_owned(), value.to_owned())
    }

    #[test]
    fn separators_comments_and_whitespace_follow_java() {
        let text = "# c\n ! c\n\na=1\r\nb : 2\rc 3\n\td = x = y \ne\nf=\n";
        assert_eq!(
            pairs(text),
            [
                row(4, "a", "1"),
                row(5, "b", "2"),
                row(6, "c", "3"),
                row(7, "d", "x = y"),
                row(8, "e", ""),
                row(9, "f", ""),
            ]
        );
    }

    #[test]
    fn a_backslash_continues_a_line_and_two_do_not() {
        let text = "a=1,\\\n   2,\\\n#3\nb=x\\\\\nc=y\nd=end\\";
        assert_eq!(
            pairs(text),
            [row(1, "a", "1,2,#3"), row(4, "b", "x\\"), row(5, "c", "y"), row(6, "d", "end")]
        );
    }

    #[test]
    fn a_blank_line_ends_a_continuation() {
        assert_eq!(pairs("a=1\\\n\nb=2"), [row(1, "a", "1"), row(3, "b", "2")]);
        assert_eq!(pairs("\\\na=1"), [row(2, "a", "1")]);
    }

    #[test]
    fn escapes_are_resolved() {
        assert_eq!(
            pairs("a\\=b\\ c=\\u00e9\\uD83D\\uDE00\\uD83Dx\\#"),
            [row(1, "a=b c", "\u{e9}\u{1f600}\u{fffd}x#")]
        );
        assert_eq!(parse_properties(b"a=1\nb=\\u00g0"), Err(BadProperties::BadEscape(2)));
        assert_eq!(parse_properties(b"b=\\u00"), Err(BadProperties::BadEscape(1)));
        assert_eq!(parse_properties(b"b=\\u+0e9"), Err(BadProperties::BadEscape(1)));
    }

    #[test]
    fn utf_16_is_rejected_instead_of_being_misread() {
        let little: Vec<u8> = "\u{feff}a=1\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = "\u{feff}a=1\n".encode_utf16().flat_map(u16::to_be_bytes).collect();
        for bytes in [&little[..], &big, &little[2..], &big[2..]] {
            assert_eq!(parse_properties(bytes), Err(BadProperties::Utf16));
        }
        assert_eq!(parse_properties(b"\xef\xbb\xbfa=1\n").unwrap()[0].key, "a");
    }

    #[test]
    fn an_eaten_backslash_is_remembered() {
        let lost = |text: &str| parse_properties(text.as_bytes()).unwrap()[0].lost_backslash;
        assert!(lost("dataDir=C:\\data"));
        assert!(lost("dataDir=C:\\temp"));
        assert!(!lost("dataDir=C:\\\\data"));
        assert!(!lost("dataDir=/a\\ b\\:c"));
    }

    #[test]
    fn text_is_utf8_or_latin1() {
        assert_eq!(pairs("\u{feff}a=\u{e9}"), [row(1, "a", "\u{e9}")]);
        assert_eq!(parse_properties(b"a=\xe9").unwrap()[0].value, "\u{e9}");
        let large = vec![b'#'; CONFIG_MAX_BYTES + 1];
        assert_eq!(parse_properties(&large), Err(BadProperties::TooLarge(large.len())));
    }

    #[test]
    fn a_value_is_not_in_debug_output() {
        let entries = parse_properties(b"superPassword=hunter2").unwrap();
        assert_eq!(format!("{entries:?}"), "[1: superPassword=***]");
    }

    /// Random inputs in hexadecimal, each with the result that `java.util.Properties` produces for it.
    const JAVA: &str = include_str!("../../../tests/data/properties-java.txt");

    fn from_hex(text: &str) -> Vec<u8> {
        let digits: Vec<u8> = text.bytes().map(|b| (b as char).to_digit(16).unwrap() as u8).collect();
        digits.chunks(2).map(|pair| pair[0] << 4 | pair[1]).collect()
    }

    #[test]
    fn texts_are_read_as_java_reads_them() {
        let mut cases = 0;
        for line in JAVA.lines().filter(|line| !line.starts_with('#')) {
            let (text, expected) = line.split_once('|').unwrap();
            let hex = |text: &str| text.bytes().map(|b| format!("{b:02x}")).collect::<String>();
            let read = match parse_properties(&from_hex(text)) {
                Ok(entries) => entries
                    .iter()
                    .map(|e| format!("{}={}", hex(&e.key), hex(&e.value)))
                    .collect::<Vec<_>>()
                    .join(","),
                Err(_) => "bad".to_owned(),
            };
            assert_eq!(read, expected, "{text}");
            cases += 1;
        }
        assert!(cases >= 100);
    }

    fn escape(text: &str) -> String {
        let mut out = String::new();
        for c in text.chars() {
            match c {
                '\\' | '=' | ':' | '#' | '!' | ' ' => out.extend(['\\', c]),
                c if c.is_ascii_graphic() => out.push(c),
                c => c.encode_utf16(&mut [0; 2]).iter().for_each(|u| out += &format!("\\u{u:04x}")),
            }
        }
        out
    }

    proptest! {
        #[test]
        fn any_bytes_are_read_without_panic(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
            let _ = parse_properties(&bytes);
        }

        #[test]
        fn escaped_entries_round_trip(list in proptest::collection::vec(("\\PC{1,12}", "\\PC{0,12}"), 0..8)) {
            let text: String = list
                .iter()
                .map(|(k, v)| format!("  {} = {}\n", escape(k), escape(v)))
                .collect();
            let read = parse_properties(text.as_bytes()).unwrap();
            prop_assert_eq!(read.len(), list.len());
            for (entry, (key, value)) in read.iter().zip(&list) {
                prop_assert_eq!(&entry.key, java_trim(key));
                prop_assert_eq!(&entry.value, java_trim(value));
            }
        }
    }
}
