//! Escapes client-supplied text before it is shown to a person or passed to a line-oriented script.
//!
//! Watched paths, ACL IDs, user names and data may contain any character. If they were printed unchanged,
//! they could send control sequences to the operator's terminal, or be mistaken for a line of the server's
//! own output.
//!
//! Only [control characters](is_control) are escaped, so ordinary text keeps ZooKeeper's format. The escapes
//! are those of JSON (`\n`, `\r`, `\t`, `\u001b`), so a JSON document can pass through [`escape_lines`]
//! without changing its value.

use std::borrow::Cow;
use std::fmt::{Display, Write as _};

/// Returns whether a character can affect the display. This covers the C0 and C1 controls, DEL, the Unicode
/// line and paragraph separators, and the bidirectional overrides and isolates.
pub fn is_control(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Returns whether `text` has only printable ASCII characters, which is much faster than to look for
/// [control characters](is_control).
pub fn is_printable_ascii(text: &str) -> bool {
    // Without an early exit, the compiler can vectorize the loop.
    text.bytes().fold(true, |all, byte| all & matches!(byte, b' '..=b'~'))
}

/// Escapes one value, so that it stays within its line and its tab-separated column.
pub fn escape(value: &str) -> Cow<'_, str> {
    escape_where(value, is_control)
}

/// Escapes complete output but keeps its line feeds and tabs, which form its layout. Values that may contain
/// those two characters must go through [`escape`] first.
pub fn escape_lines(output: &str) -> Cow<'_, str> {
    escape_where(output, |c| is_control(c) && !matches!(c, '\n' | '\t'))
}

/// Escapes a value that is used as an identifier, such as a metric label, so that distinct values remain
/// distinct.
///
/// Every control character becomes `\uXXXX`. A backslash is escaped in the same way if it could be mistaken
/// for the start of such an escape.
pub fn escape_key(key: &str) -> Cow<'_, str> {
    if !key.contains(is_control) && !key.contains("\\u") {
        return Cow::Borrowed(key);
    }
    let mut escaped = String::with_capacity(key.len());
    for (at, c) in key.char_indices() {
        if is_control(c) || starts_with_code(&key.as_bytes()[at..]) {
            push_code(&mut escaped, c);
        } else {
            escaped.push(c);
        }
    }
    Cow::Owned(escaped)
}

fn starts_with_code(text: &[u8]) -> bool {
    let digits = text.strip_prefix(b"\\u").and_then(<[u8]>::first_chunk::<4>);
    digits.is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit))
}

fn escape_where(text: &str, needs_escape: impl Fn(char) -> bool) -> Cow<'_, str> {
    if !text.contains(&needs_escape) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            c if !needs_escape(c) => escaped.push(c),
            '\n' => escaped.push_str("\\n"),
            '\r' => escaped.push_str("\\r"),
            '\t' => escaped.push_str("\\t"),
            c => push_code(&mut escaped, c),
        }
    }
    Cow::Owned(escaped)
}

fn push_code(out: &mut String, c: char) {
    // Writing to a string cannot fail.
    let _ = write!(out, "\\u{:04x}", u32::from(c));
}

/// Quotes text as one word of a command that the operator will paste into a POSIX shell.
pub fn shell_quote(text: impl std::fmt::Display) -> String {
    format!("'{}'", text.to_string().replace('\'', r"'\''"))
}

/// Like [`shell_quote`], but leaves a word without special characters as it is.
pub fn shell_word(text: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/._-:,@=%+".contains(c);
    if !text.is_empty() && text.chars().all(is_plain) { text.to_owned() } else { shell_quote(text) }
}

/// Returns whether `text` contains `part`, in any case.
pub fn contains_ignoring_case(text: &str, part: &str) -> bool {
    // Most text has no upper case, and then needs no copy.
    text.contains(part)
        || ((text.contains(char::is_uppercase) || part.contains(char::is_uppercase))
            && text.to_lowercase().contains(&part.to_lowercase()))
}

/// Formats a count with its noun, such as "1 znode" or "2 znodes". The plural of `noun` must end in an added "s".
pub fn counted(count: impl Display, noun: &str) -> String {
    let count = count.to_string();
    let ending = if count == "1" { "" } else { "s" };
    format!("{count} {noun}{ending}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_shell_word_is_quoted_if_the_shell_would_change_it() {
        assert_eq!(["/a-1", "", "it's $x"].map(shell_word), ["/a-1", "''", r"'it'\''s $x'"]);
    }

    #[test]
    fn ordinary_text_is_unchanged() {
        for text in ["/hbase/rs/host,16020,1", "CN=a\\, b", "DOMAIN\\user", "\"zäh\" 'שלום' 数据 e\u{301}"]
        {
            assert_eq!([escape(text), escape_lines(text), escape_key(text)], [text; 3]);
        }
    }

    #[test]
    fn a_value_loses_its_line_breaks_and_finished_output_keeps_them() {
        let text = "a\n\tb\r\u{1b}[2J\u{9b}\u{202e}";
        assert_eq!(escape(text), "a\\n\\tb\\r\\u001b[2J\\u009b\\u202e");
        assert_eq!(escape_lines(text), "a\n\tb\\r\\u001b[2J\\u009b\\u202e");
    }

    #[test]
    fn a_key_cannot_imitate_an_escaped_one() {
        assert_eq!(escape_key("a\n"), "a\\u000a");
        assert_eq!(escape_key("a\\u000a"), "a\\u005cu000a");
    }

    proptest! {
        #[test]
        fn json_keeps_its_value(value in "[\\x00-\\xa0\\u{2020}-\\u{2070}]{0,40}") {
            let json = serde_json::to_string_pretty(&[&value]).unwrap();
            let escaped = escape_lines(&json);
            prop_assert!(!escaped.contains(|c| is_control(c) && c != '\n'));
            prop_assert_eq!(serde_json::from_str::<[String; 1]>(&escaped).unwrap(), [value]);
        }
    }

    #[test]
    fn only_a_count_of_one_is_singular() {
        assert_eq!([0, 1, 11].map(|count| counted(count, "znode")), ["0 znodes", "1 znode", "11 znodes"]);
    }
}
