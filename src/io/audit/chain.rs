//! The hash chain that makes changes to audit files detectable.
//!
//! Every line of a file ends with the field `chain=<number>:<hash>`, which is called its *link*. The hash is
//! the SHA-256 of the previous line's hash (32 bytes), followed by every byte of this line that precedes the
//! hash.
//!
//! The chain has no secret key, so a chain that was rewritten completely can only be detected by comparing it
//! with a link stored elsewhere. For this reason the server also writes links to its main log.
//!
//! # Invariants
//!
//! * Record numbers increase by one, also across files and restarts.
//! * A link depends only on the previous link and the bytes of its line, so the files are all that is needed
//!   to verify the chain.

use std::fmt;
use std::io::{self, BufRead as _, BufReader, Read, Write as _};

use openssl::sha::Sha256;

use super::fields::RecordFields;
use super::layout::Layout;
use crate::limits::AUDIT_LINE;

/// A position in the hash chain: the number and the hash of one record.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ChainLink {
    /// The number of the record. The first record has the number 1.
    pub number: u64,
    /// The SHA-256 hash, which covers this record and, indirectly, all earlier ones.
    pub hash: [u8; 32],
}

impl ChainLink {
    /// The link that precedes the first record.
    pub const START: ChainLink = ChainLink { number: 0, hash: [0; 32] };

    /// Parses `<number>:<hash>`. Only the exact form that `Display` writes is accepted: the number has no
    /// leading zeros, and the hash is in lower-case hexadecimal.
    pub(crate) fn parse(text: &str) -> Option<ChainLink> {
        let (number, hash) = text.split_once(':')?;
        let plain = number.bytes().all(|b| b.is_ascii_digit()) && (number == "0" || !number.starts_with('0'));
        // Check every digit here, because `hex` also accepts upper case. The hash digits are not part of
        // the hashed text, so a change from `0a` to `0A` would otherwise go unnoticed.
        let digits = hash.bytes().all(|b| b.is_ascii_digit() || (b'a'..=b'f').contains(&b));
        if !plain || hash.len() != 64 || !digits {
            return None;
        }
        let mut bytes = [0; 32];
        hex::decode_to_slice(hash, &mut bytes).ok()?;
        Some(ChainLink { number: number.parse().ok()?, hash: bytes })
    }

    /// Computes the link of the next record. `front` is the part of that record's line that precedes the
    /// hash.
    fn successor(&self, front: &[u8]) -> ChainLink {
        // OpenSSL has assembly code for arm64, and for x86-64 without the SHA extensions. The `sha2` crate has neither.
        // Do not use `openssl::sha::sha256`, which silently fails if `openssl.cnf` selects no provider of SHA-256.
        let mut hasher = Sha256::new();
        hasher.update(&self.hash);
        hasher.update(front);
        ChainLink { number: self.number.saturating_add(1), hash: hasher.finish() }
    }
}

impl fmt::Display for ChainLink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.number, hex::encode(self.hash))
    }
}

/// Returns the text that precedes the link in a line of this layout, and the text that follows it.
const fn link_delimiters(layout: Layout) -> (&'static str, &'static str) {
    match layout {
        Layout::Java => ("\tchain=", ""),
        Layout::Mrs => ("?chain=", ""),
        Layout::Json => (",\"chain\":\"", "\"}"),
    }
}

/// Appends `record` to `out` as a complete line, with its link and a newline. `last` is the link of the
/// previous record, and is updated to the new link.
pub fn append(out: &mut Vec<u8>, layout: Layout, record: &str, last: &mut ChainLink) {
    let (before, behind) = link_delimiters(layout);
    // In JSON the link becomes the last key of the object, so the closing brace moves to the end of the line.
    let record = match layout {
        Layout::Json => record.strip_suffix('}').unwrap_or(record),
        Layout::Java | Layout::Mrs => record,
    };
    let start = out.len();
    out.extend_from_slice(record.as_bytes());
    out.extend_from_slice(before.as_bytes());
    let _ = write!(out, "{}:", last.number.saturating_add(1));
    let link = last.successor(out.get(start..).unwrap_or_default());
    let mut digits = [0; 64];
    hex::encode_to_slice(link.hash, &mut digits).expect("two digits for each byte");
    out.extend_from_slice(&digits);
    out.extend_from_slice(behind.as_bytes());
    out.push(b'\n');
    *last = link;
}

/// A line of an audit file, split into the record and its link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ChainedLine<'a> {
    /// The record without its `chain` field. A JSON record also lacks its closing brace.
    pub record: &'a str,
    /// The link that is written in the line. It has not been verified.
    pub link: ChainLink,
    /// The part of the line that the hash covers, which is everything before the hash.
    hashed_text: &'a str,
}

impl<'a> ChainedLine<'a> {
    /// Parses a line without its newline. Returns `None` if it is not valid UTF-8 or does not end with a
    /// `chain` field.
    pub(crate) fn parse(line: &'a [u8]) -> Option<ChainedLine<'a>> {
        let line = std::str::from_utf8(line).ok()?;
        // Parse backward from the end of the line, where the format is fixed. The content of the record then
        // cannot affect the result.
        let json = line.strip_suffix(link_delimiters(Layout::Json).1);
        let inner = json.unwrap_or(line);
        let front = inner.get(..inner.len().checked_sub(64)?)?;
        let before_link = front.strip_suffix(':')?.trim_end_matches(|c: char| c.is_ascii_digit());
        let link = ChainLink::parse(inner.get(before_link.len()..)?)?;
        let without_field = |layout| before_link.strip_suffix(link_delimiters(layout).0);
        let record = match json {
            Some(_) => without_field(Layout::Json)?,
            None => without_field(Layout::Java).or_else(|| without_field(Layout::Mrs))?,
        };
        Some(ChainedLine { record, link, hashed_text: front })
    }

    /// Computes the link that this line must have if it follows `last`.
    pub(crate) fn expected_link(&self, last: &ChainLink) -> ChainLink {
        last.successor(self.hashed_text.as_bytes())
    }

    /// Returns whether this line is unmodified and directly follows `last`.
    pub(crate) fn follows(&self, last: &ChainLink) -> bool {
        self.expected_link(last) == self.link
    }

    /// Returns the value of a field, without unescaping it.
    pub(crate) fn value(&self, key: &str) -> Option<&'a str> {
        RecordFields::of(self.record).value(key)
    }
}

/// Calls `visit` with each line of `input`, without the newline. To bound memory use, a line longer than
/// [`AUDIT_LINE`] is passed in pieces.
pub(super) fn for_each_line(
    input: impl Read,
    mut visit: impl FnMut(&[u8]) -> io::Result<()>,
) -> io::Result<()> {
    let mut input = BufReader::with_capacity(1 << 18, input);
    let mut line = Vec::new();
    while input.by_ref().take(AUDIT_LINE as u64).read_until(b'\n', &mut line)? > 0 {
        visit(line.strip_suffix(b"\n").unwrap_or(&line))?;
        line.clear();
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const LAYOUTS: [Layout; 3] = [Layout::Java, Layout::Mrs, Layout::Json];

    fn records(layout: Layout) -> Vec<String> {
        let texts = ["one", "two", "three"];
        texts
            .map(|t| if layout == Layout::Json { format!("{{\"a\":\"{t}\"}}") } else { format!("a={t}") })
            .into()
    }

    #[test]
    fn appended_lines_parse_and_form_a_chain() {
        for layout in LAYOUTS {
            let mut out = Vec::new();
            let mut last = ChainLink::START;
            records(layout).iter().for_each(|record| append(&mut out, layout, record, &mut last));
            let mut link = ChainLink::START;
            for (line, text) in out.split(|b| *b == b'\n').zip(["one", "two", "three"]) {
                let line = ChainedLine::parse(line).expect("a line");
                assert!(line.follows(&link), "{layout:?} {text}");
                assert_eq!(line.value("a"), Some(text));
                assert!(!line.follows(&ChainLink { number: link.number + 1, ..link }));
                assert!(!line.follows(&ChainLink { hash: [1; 32], ..link }));
                link = line.link;
            }
            assert_eq!((link, link.number), (last, 3));
            if layout == Layout::Json {
                let first = out.split(|b| *b == b'\n').next().expect("a line");
                assert!(serde_json::from_slice::<serde_json::Value>(first).is_ok());
            }
        }
    }

    #[test]
    fn a_line_has_the_documented_hash() {
        use sha2::Digest as _;
        let mut out = Vec::new();
        let mut last = ChainLink { number: 9, hash: [7; 32] };
        append(&mut out, Layout::Java, "a=b", &mut last);
        let hash = sha2::Sha256::new().chain_update([7; 32]).chain_update("a=b\tchain=10:").finalize();
        assert_eq!(String::from_utf8(out).unwrap(), format!("a=b\tchain=10:{}\n", hex::encode(hash)));
    }

    #[test]
    fn every_changed_byte_is_noticed() {
        for layout in LAYOUTS {
            let mut out = Vec::new();
            let mut last = ChainLink::START;
            append(&mut out, layout, &records(layout)[0], &mut last);
            out.pop();
            for at in 0..out.len() {
                for flip in 1..=255 {
                    let mut line = out.clone();
                    line[at] ^= flip;
                    let fits = ChainedLine::parse(&line).is_some_and(|l| l.follows(&ChainLink::START));
                    assert!(!fits, "{layout:?}: byte {at} ^ {flip}");
                }
            }
        }
    }

    #[test]
    fn links_are_read_strictly() {
        let text = ChainLink { number: 7, hash: [0xab; 32] }.to_string();
        assert_eq!(ChainLink::parse(&text).map(|l| l.number), Some(7));
        assert_eq!(ChainLink::parse(&ChainLink::START.to_string()), Some(ChainLink::START));
        let hash = "ab".repeat(32);
        for bad in ["", "7", "7:", "07:", "+7:", ":"].map(|n| format!("{n}{hash}")) {
            assert_eq!(ChainLink::parse(&bad).filter(|_| bad != format!("7:{hash}")), None, "{bad}");
        }
        assert_eq!(ChainLink::parse(&text.to_uppercase()), None);
        assert_eq!(ChainLink::parse(&format!("{text}0")), None);
        let signed = ChainLink { number: 7, hash: [0x0a; 32] }.to_string().replacen("0a", "+a", 1);
        assert_eq!(ChainLink::parse(&signed), None);
    }
}
