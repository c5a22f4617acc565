//! Translates the regular expressions in `auth_to_local` rules from Java's syntax to that of the `regex`
//! crate, which matches in linear time.
//!
//! Constructs that mean the same in both syntaxes are passed through, and those that differ are rewritten.
//! The following are rejected when the rules are parsed: backreferences, look-around, possessive quantifiers,
//! `\p`, `\B`, `\G`, `\Q`, nested character classes, and every group that starts with `(?` except `(?:`. The
//! last of these includes flags such as `(?i)`.
//!
//! # Invariants
//!
//! * An accepted pattern matches exactly the same names as it does in Java. Names never contain line
//!   separators, so `.`, `$` and `\Z` behave identically. `\b` considers only ASCII word characters, as in
//!   Java 19 and later.
//! * The size of a compiled pattern is limited to [`NAME_PATTERN_BYTES`].

use crate::limits::NAME_PATTERN_BYTES;
use regex::{Regex, RegexBuilder};
use std::fmt::Write as _;
use std::iter::Peekable;
use std::str::Chars;

/// A message that explains why a pattern or a replacement is rejected.
type PatternError = String;

/// The contents of Java's `\d`, `\w` and `\s` classes. They are ASCII-only in Java, but would match Unicode
/// characters in the `regex` crate.
const DIGIT: &str = "0-9";
const WORD: &str = "0-9A-Z_a-z";
const SPACE: &str = r"\x09-\x0d\x20";

/// Compiles a pattern written in Java's syntax. If `whole` is true, the pattern must match the entire input.
pub(super) fn compile(java: &str, whole: bool) -> Result<Regex, PatternError> {
    let inner = translate(java)?;
    // Compile the pattern on its own first. Otherwise an unbalanced pattern such as `a)(b` would be accepted,
    // because wrapping it in a group balances the parentheses.
    build(&inner)?;
    if whole { build(&format!(r"\A(?:{inner})\z")) } else { build(&inner) }
}

fn build(pattern: &str) -> Result<Regex, PatternError> {
    let limited =
        RegexBuilder::new(pattern).size_limit(NAME_PATTERN_BYTES).dfa_size_limit(NAME_PATTERN_BYTES).build();
    limited.map_err(|e| match e {
        regex::Error::CompiledTooBig(_) => "the pattern is too large".to_owned(),
        // The last line of the message describes the problem. The earlier lines only point to its position.
        other => other.to_string().lines().last().unwrap_or_default().trim().to_owned(),
    })
}

fn translate(java: &str) -> Result<String, PatternError> {
    let mut chars = java.chars().peekable();
    let mut out = String::with_capacity(java.len() + 8);
    while let Some(c) = chars.next() {
        match c {
            '\\' => match parse_escape(&mut chars)? {
                Escaped::Char(c) => push_literal(c, &mut out),
                Escaped::Set(set, false) => push(&mut out, &["[", set, "]"]),
                Escaped::Set(set, true) => push(&mut out, &["[^", set, "]"]),
                Escaped::Assertion(text) => out.push_str(text),
            },
            '[' => translate_class(&mut chars, &mut out)?,
            '(' => translate_group(&mut chars, &mut out)?,
            '*' | '+' | '?' | '{' => translate_quantifier(c, &mut chars, &mut out)?,
            '.' | '^' | '$' | '|' | ')' => out.push(c),
            other => push_literal(other, &mut out),
        }
    }
    Ok(out)
}

fn push(out: &mut String, parts: &[&str]) {
    parts.iter().for_each(|part| out.push_str(part));
}

/// Appends `c` to the pattern so that it matches only itself.
fn push_literal(c: char, out: &mut String) {
    if c.is_alphanumeric() {
        out.push(c);
    } else {
        // A hexadecimal escape is a literal in every context, both inside and outside a character class.
        let _ = write!(out, r"\x{{{:x}}}", u32::from(c));
    }
}

/// The meaning of a backslash escape.
enum Escaped {
    Char(char),
    /// The contents of a character class, and whether the class is negated.
    Set(&'static str, bool),
    Assertion(&'static str),
}

/// Parses the escape that follows a backslash.
fn parse_escape(chars: &mut Peekable<Chars<'_>>) -> Result<Escaped, PatternError> {
    let c = chars.next().ok_or("the pattern ends with a backslash")?;
    Ok(match c {
        'd' | 'D' => Escaped::Set(DIGIT, c == 'D'),
        'w' | 'W' => Escaped::Set(WORD, c == 'W'),
        's' | 'S' => Escaped::Set(SPACE, c == 'S'),
        'b' => Escaped::Assertion(r"(?-u:\b)"),
        'A' => Escaped::Assertion(r"\A"),
        'z' | 'Z' => Escaped::Assertion(r"\z"),
        't' => Escaped::Char('\t'),
        'n' => Escaped::Char('\n'),
        'r' => Escaped::Char('\r'),
        'f' => Escaped::Char('\u{c}'),
        'a' => Escaped::Char('\u{7}'),
        'e' => Escaped::Char('\u{1b}'),
        'x' => Escaped::Char(parse_hex_escape(chars, 2)?),
        'u' => Escaped::Char(parse_hex_escape(chars, 4)?),
        _ if c.is_ascii_alphanumeric() => return Err(format!(r"\{c} is not supported")),
        other => Escaped::Char(other),
    })
}

fn parse_hex_escape(chars: &mut Peekable<Chars<'_>>, digits: usize) -> Result<char, PatternError> {
    let text: String = chars.by_ref().take(digits).collect();
    let whole = text.len() == digits && text.chars().all(|c| c.is_ascii_hexdigit());
    let number = whole.then(|| u32::from_str_radix(&text, 16).ok()).flatten();
    number.and_then(char::from_u32).ok_or_else(|| "the pattern has a malformed hexadecimal escape".to_owned())
}

/// Translates the start of a group. The opening parenthesis has already been consumed.
fn translate_group(chars: &mut Peekable<Chars<'_>>, out: &mut String) -> Result<(), PatternError> {
    out.push('(');
    if chars.next_if_eq(&'?').is_some() {
        if chars.next() != Some(':') {
            return Err("groups of the form (?...) are not supported, except for (?:...)".to_owned());
        }
        out.push_str("?:");
    }
    Ok(())
}

/// Translates the quantifier that starts with `first`.
fn translate_quantifier(
    first: char,
    chars: &mut Peekable<Chars<'_>>,
    out: &mut String,
) -> Result<(), PatternError> {
    if first == '{' {
        let inside: String = std::iter::from_fn(|| chars.next_if(|c| *c != '}')).collect();
        if chars.next().is_none() {
            return Err("a {n,m} quantifier has no closing brace".to_owned());
        }
        let mut numbers = inside.splitn(2, ',');
        let low = numbers.next().unwrap_or_default();
        let number =
            |text: &str| !text.is_empty() && text.len() <= 4 && text.chars().all(|c| c.is_ascii_digit());
        if !number(low) || numbers.next().is_some_and(|high| !high.is_empty() && !number(high)) {
            return Err("the pattern has a malformed {n,m} quantifier".to_owned());
        }
        push(out, &["{", &inside, "}"]);
    } else {
        out.push(first);
    }
    // A trailing `?` makes the quantifier lazy in both syntaxes.
    if chars.next_if_eq(&'?').is_some() {
        out.push('?');
    }
    // The `regex` crate would read a possessive quantifier such as `a*+` as a nested repetition, which
    // matches differently.
    match chars.peek() {
        Some('+') => Err("possessive quantifiers are not supported".to_owned()),
        Some('*' | '?' | '{') => Err("a quantifier directly follows another quantifier".to_owned()),
        _ => Ok(()),
    }
}

/// An item in a character class: a single character, or a predefined class such as `\d`.
enum ClassItem {
    Char(char),
    Set(&'static str),
}

/// Translates a character class. The opening bracket has already been consumed.
fn translate_class(chars: &mut Peekable<Chars<'_>>, out: &mut String) -> Result<(), PatternError> {
    out.push('[');
    if chars.next_if_eq(&'^').is_some() {
        out.push('^');
    }
    // A `]` in the first position is a literal character, not the end of the class.
    let mut first = true;
    loop {
        let item = match chars.next().ok_or("a character class has no closing bracket")? {
            ']' if !first => break,
            c => parse_class_item(c, chars)?,
        };
        first = false;
        match item {
            ClassItem::Char(low) => push_literal(low, out),
            ClassItem::Set(set) => {
                out.push_str(set);
                continue;
            }
        }
        // A `-` forms a range unless it is the last character in the class.
        let mut ahead = chars.clone();
        if ahead.next() == Some('-') && !matches!(ahead.peek(), None | Some(']')) {
            chars.next();
            let c = chars.next().ok_or("a character class has no closing bracket")?;
            let ClassItem::Char(high) = parse_class_item(c, chars)? else {
                return Err("a range in a character class must end with a single character".to_owned());
            };
            out.push('-');
            push_literal(high, out);
        }
    }
    out.push(']');
    Ok(())
}

fn parse_class_item(c: char, chars: &mut Peekable<Chars<'_>>) -> Result<ClassItem, PatternError> {
    match c {
        '[' => Err("nested character classes are not supported".to_owned()),
        '&' if chars.peek() == Some(&'&') => Err("&& is not supported in a character class".to_owned()),
        '\\' => match parse_escape(chars)? {
            Escaped::Char(c) => Ok(ClassItem::Char(c)),
            Escaped::Set(set, false) => Ok(ClassItem::Set(set)),
            Escaped::Set(_, true) => Err(r"\D, \S and \W are not supported in a character class".to_owned()),
            Escaped::Assertion(_) => {
                Err("anchors and word boundaries are not allowed in a character class".to_owned())
            }
        },
        other => Ok(ClassItem::Char(other)),
    }
}

/// A parsed replacement string, in the syntax of Java's `Matcher.appendReplacement`.
#[derive(Clone, Debug)]
pub(super) struct Replacement(Vec<ReplacementPart>);

#[derive(Clone, Debug)]
enum ReplacementPart {
    Text(String),
    Group(usize),
}

impl Replacement {
    /// Parses the replacement for a pattern that has `groups` capture groups. Errors that Java would report
    /// only when the replacement is applied are reported here.
    pub(super) fn parse(text: &str, groups: usize) -> Result<Replacement, PatternError> {
        let mut pieces = vec![];
        let mut plain = String::new();
        let mut chars = text.chars().peekable();
        while let Some(c) = chars.next() {
            match c {
                '\\' => plain.push(chars.next().ok_or("the replacement ends with a backslash")?),
                '$' => {
                    pieces.push(ReplacementPart::Text(std::mem::take(&mut plain)));
                    pieces.push(ReplacementPart::Group(group_number(&mut chars, groups)?));
                }
                other => plain.push(other),
            }
        }
        pieces.push(ReplacementPart::Text(plain));
        Ok(Replacement(pieces))
    }

    fn write(&self, found: &regex::Captures<'_>, out: &mut String) {
        for piece in &self.0 {
            match piece {
                ReplacementPart::Text(text) => out.push_str(text),
                ReplacementPart::Group(n) => out.push_str(found.get(*n).map_or("", |m| m.as_str())),
            }
        }
    }

    /// Replaces the first match of `from` in `base`, or every match if `all` is true. Returns `None` if the
    /// result is longer than `limit` bytes.
    ///
    /// Unlike `Regex::replace_all`, and like Java's `Matcher`, this also replaces an empty match that
    /// directly follows another match.
    pub(super) fn replace(&self, base: &str, from: &Regex, all: bool, limit: usize) -> Option<String> {
        let mut out = String::with_capacity(base.len());
        let mut copied = 0;
        let mut at = 0;
        while let Some(found) = base.get(at..).and_then(|_| from.captures_at(base, at)) {
            let whole = found.get(0)?;
            out.push_str(base.get(copied..whole.start())?);
            self.write(&found, &mut out);
            if out.len() > limit {
                return None;
            }
            copied = whole.end();
            // After an empty match, advance by one character so that the same position does not match again.
            let step = base.get(copied..)?.chars().next().map_or(1, char::len_utf8);
            at = if whole.is_empty() { copied + step } else { copied };
            if !all {
                break;
            }
        }
        out.push_str(base.get(copied..)?);
        (out.len() <= limit).then_some(out)
    }
}

/// Parses the group number after a `$`. As in Java, the first digit is always consumed, and further digits
/// only while they form the number of an existing group.
fn group_number(chars: &mut Peekable<Chars<'_>>, groups: usize) -> Result<usize, PatternError> {
    let digit = |c: &char| c.to_digit(10).map(|d| d as usize);
    let mut number =
        chars.peek().and_then(digit).ok_or("a $ in the replacement is not followed by a group number")?;
    chars.next();
    while let Some(longer) = chars.peek().and_then(digit).map(|d| number * 10 + d).filter(|n| *n <= groups) {
        chars.next();
        number = longer;
    }
    if number <= groups {
        Ok(number)
    } else {
        Err(format!("the replacement refers to group {number}, which the pattern does not have"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matches(pattern: &str, text: &str) -> bool {
        compile(pattern, true).unwrap().is_match(text)
    }

    #[test]
    fn classes_are_ascii_and_punctuation_is_literal() {
        assert!(matches(r".*@EXAMPLE\.COM", "hdfs@EXAMPLE.COM"));
        assert!(!matches(r".*@EXAMPLE\.COM", "hdfs@EXAMPLExCOM"));
        assert!(matches(r"\w+\d@\S+", "nn1@R"));
        assert!(!matches(r"\w+", "ü"));
        assert!(!matches(r"\d", "٣"));
        assert!(matches(r"\<a\>", "<a>"));
        assert!(matches(r"a|b", "b") && !matches("a|b", "ab"));
        assert!(matches(r"[]a]", "]") && matches("[a-]", "-") && matches(r"[\w-]+", "a-b"));
        assert!(matches("[a-c~~x]+", "~x") && matches("[#--]", "$"));
    }

    #[test]
    fn unsupported_and_malformed_patterns_are_rejected() {
        for bad in [
            "(a)\\1",
            "(?=a)",
            "(?i)a",
            "a*+",
            "a**",
            "[a[b]]",
            "[a&&b]",
            r"\p{L}",
            r"\B",
            r"\Q",
            "(",
            ")",
            "[a",
            "*a",
            r"[\W]",
            r"\u12",
            "a{",
            "a{2",
            "a{2,",
            "a{x}",
            "a)(b",
            r"\",
            "a{9999}{9999}",
            "(a{999}){999}",
        ] {
            assert!(compile(bad, true).is_err(), "{bad}");
        }
    }

    #[test]
    fn replacement_behaves_as_in_java() {
        let replace = |base: &str, from: &str, to: &str, all: bool| {
            let from = compile(from, false).unwrap();
            Replacement::parse(to, from.captures_len() - 1).unwrap().replace(base, &from, all, 100).unwrap()
        };
        assert_eq!(replace("baaac", "a*", "X", true), "XbXXcX");
        assert_eq!(replace("abc", "x*", "-", true), "-a-b-c-");
        assert_eq!(replace("hdfs@R", "@.*", "", false), "hdfs");
        assert_eq!(replace("a1b1", "(.)1", r"$11\$", true), "a1$b1$");
        assert_eq!(replace("aa", "^a", "b", true), "ba");
        let wide = compile("a", false).unwrap();
        assert_eq!(Replacement::parse("xx", 0).unwrap().replace("aaa", &wide, true, 5), None);
        for bad in ["$", "$x", "${a}", "$2", "\\"] {
            assert!(Replacement::parse(bad, 1).is_err(), "{bad}");
        }
    }
}
