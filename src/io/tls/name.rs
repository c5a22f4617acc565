//! Formats X.500 names as Java's `X500Principal.getName()` does (RFC 2253). The result is a client's ID in
//! the `x509` ACL scheme.
//!
//! # Invariants
//!
//! * For every accepted name, the output is byte for byte the same as Java's, because it is stored in ACLs.
//! * Different names produce different output. Java's format loses information if a value is not valid UTF-8
//!   or contains a NUL, so such names are rejected as ambiguous. The empty name is also rejected.

use std::fmt::Write as _;

use crate::types::der::{Der, Malformed, OID, SEQUENCE, SET};

/// Maximum size of a certificate's DER-encoded subject, in bytes. A longer subject is not accepted as an
/// identity, because its text would be stored in ACLs.
const X509_NAME_BYTES: usize = 4096;

/// The attribute types for which RFC 2253 defines a keyword, as pairs of OID and keyword.
const KEYWORDS: [(&[u8], &str); 9] = [
    (&[0x55, 4, 3], "CN"),
    (&[0x55, 4, 6], "C"),
    (&[0x55, 4, 7], "L"),
    (&[0x55, 4, 8], "ST"),
    (&[0x55, 4, 9], "STREET"),
    (&[0x55, 4, 10], "O"),
    (&[0x55, 4, 11], "OU"),
    (&[0x09, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 0x64, 1, 25], "DC"),
    (&[0x09, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 0x64, 1, 1], "UID"),
];

/// The tags of the values that Java prints as text: `UTF8String`, `PrintableString`, `T61String`,
/// `IA5String`, `GeneralString` and `BMPString`.
const TEXT_TAGS: [u8; 6] = [0x0c, 0x13, 0x14, 0x16, 0x1b, 0x1e];

/// The reason why a certificate's subject cannot be used as an identity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidSubject {
    /// The bytes are not a DER-encoded name.
    #[error("the subject is malformed")]
    Malformed,
    /// The name has no attributes.
    #[error("the subject is empty")]
    Empty,
    /// The name is longer than [`X509_NAME_BYTES`], or a component of an OID is too large.
    #[error("the subject is too long")]
    TooLong,
    /// Another name could produce the same text.
    #[error("the subject contains invalid UTF-8 or a NUL character")]
    Ambiguous,
}

impl From<Malformed> for InvalidSubject {
    fn from(_: Malformed) -> InvalidSubject {
        InvalidSubject::Malformed
    }
}

/// Formats a name according to RFC 2253. `contents` are the contents of the name's outer `SEQUENCE`.
///
/// # Errors
///
/// Returns an error if the name cannot be used as an identity.
pub fn rfc2253(contents: &[u8]) -> Result<String, InvalidSubject> {
    if contents.len() > X509_NAME_BYTES {
        return Err(InvalidSubject::TooLong);
    }
    let mut parts = Vec::new();
    let mut names = Der(contents);
    while !names.is_empty() {
        parts.push(format_rdn(names.expect(SET)?.children())?);
    }
    if parts.is_empty() {
        return Err(InvalidSubject::Empty);
    }
    parts.reverse(); // RFC 2253 reverses the encoded order, which usually puts the common name first.
    Ok(parts.join(","))
}

/// Formats one relative distinguished name. Its attributes are joined with `+` in the order in which they are
/// encoded.
fn format_rdn(mut attributes: Der<'_>) -> Result<String, InvalidSubject> {
    let mut text = String::new();
    while !attributes.is_empty() {
        let mut attribute = attributes.expect(SEQUENCE)?.children();
        let oid = attribute.expect(OID)?.value;
        let value = attribute.element()?;
        if !attribute.is_empty() {
            return Err(InvalidSubject::Malformed);
        }
        if !text.is_empty() {
            text.push('+');
        }
        match KEYWORDS.iter().find(|(known, _)| *known == oid) {
            Some((_, keyword)) => {
                text.push_str(keyword);
                text.push('=');
                if TEXT_TAGS.contains(&value.tag) {
                    push_escaped(value.value, &mut text)?;
                } else {
                    push_hex(value.whole, &mut text);
                }
            }
            // RFC 2253 writes any other attribute as its numeric OID and the hexadecimal DER of its value.
            None => {
                push_dotted_oid(oid, &mut text)?;
                text.push('=');
                push_hex(value.whole, &mut text);
            }
        }
    }
    if text.is_empty() { Err(InvalidSubject::Malformed) } else { Ok(text) }
}

/// Appends a string value, escaping special characters and any leading or trailing spaces. Like Java, this
/// decodes every string type as UTF-8.
fn push_escaped(bytes: &[u8], into: &mut String) -> Result<(), InvalidSubject> {
    let value = std::str::from_utf8(bytes).map_err(|_| InvalidSubject::Ambiguous)?;
    if value.contains('\0') {
        return Err(InvalidSubject::Ambiguous);
    }
    let space = |c: &char| matches!(c, ' ' | '\r');
    let lead = value.chars().take_while(space).count();
    let trail = value.chars().count() - value.chars().rev().take_while(space).count();
    for (i, c) in value.chars().enumerate() {
        if i < lead || i >= trail || matches!(c, ',' | '=' | '+' | '<' | '>' | '#' | ';' | '"' | '\\') {
            into.push('\\');
        }
        into.push(c);
    }
    Ok(())
}

fn push_hex(bytes: &[u8], into: &mut String) {
    into.push('#');
    into.push_str(&hex::encode(bytes));
}

/// Appends an OID in dotted decimal notation.
fn push_dotted_oid(oid: &[u8], into: &mut String) -> Result<(), InvalidSubject> {
    // Each number is encoded in base 128, with the high bit set on all of its bytes but the last.
    if oid.last().is_none_or(|last| last & 0x80 != 0) {
        return Err(InvalidSubject::Malformed);
    }
    let mut first = true;
    let mut arc: u64 = 0;
    for byte in oid {
        if arc == 0 && *byte == 0x80 {
            return Err(InvalidSubject::Malformed); // DER does not allow leading zeros.
        }
        if arc >> 56 != 0 {
            return Err(InvalidSubject::TooLong);
        }
        arc = arc << 7 | u64::from(byte & 0x7f);
        if byte & 0x80 != 0 {
            continue;
        }
        // The first encoded number combines the first two components as `40 * first + second`.
        let (head, tail) =
            if first { (Some((arc / 40).min(2)), arc - 40 * (arc / 40).min(2)) } else { (None, arc) };
        if let Some(head) = head {
            let _ = write!(into, "{head}");
        }
        let _ = write!(into, ".{tail}");
        (first, arc) = (false, 0);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn tlv(tag: u8, value: &[u8]) -> Vec<u8> {
        let mut out = vec![tag, u8::try_from(value.len()).unwrap()];
        out.extend(value);
        out
    }

    fn attribute(oid: &[u8], tag: u8, value: &[u8]) -> Vec<u8> {
        tlv(SEQUENCE, &[tlv(OID, oid), tlv(tag, value)].concat())
    }

    fn name(parts: &[&[Vec<u8>]]) -> Vec<u8> {
        parts.iter().flat_map(|p| tlv(SET, &p.concat())).collect()
    }

    const CN: &[u8] = &[0x55, 4, 3];
    const O: &[u8] = &[0x55, 4, 10];

    #[test]
    fn names_are_reversed_escaped_and_joined() {
        let der = name(&[
            &[attribute(&[0x55, 4, 6], 0x13, b"DE")],
            &[attribute(O, 0x0c, b" A, B+C "), attribute(&[0x55, 4, 11], 0x0c, "Zo\u{eb}".as_bytes())],
            &[attribute(CN, 0x0c, b"#x=\"y\"<z>;\\")],
        ]);
        let text = rfc2253(&der).unwrap();
        assert_eq!(text, "CN=\\#x\\=\\\"y\\\"\\<z\\>\\;\\\\,O=\\ A\\, B\\+C\\ +OU=Zo\u{eb},C=DE");
    }

    #[test]
    fn attributes_without_keyword_are_numbers_and_hex() {
        let mail = [0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 9, 1];
        let der = name(&[&[attribute(&mail, 0x16, b"a@b")], &[attribute(CN, 0x02, &[7])]]);
        assert_eq!(rfc2253(&der).unwrap(), "CN=#020107,1.2.840.113549.1.9.1=#1603614062");
        let far = name(&[&[attribute(&[0x88, 0x37, 3], 0x0c, b"x")]]);
        assert_eq!(rfc2253(&far).unwrap(), "2.999.3=#0c0178");
        assert_eq!(rfc2253(&name(&[&[attribute(CN, 0x0c, b"")]])).unwrap(), "CN=");
        assert_eq!(rfc2253(&name(&[&[attribute(CN, 0x0c, b"  ")]])).unwrap(), "CN=\\ \\ ");
    }

    #[test]
    fn ambiguous_and_malformed_names_are_rejected() {
        assert_eq!(rfc2253(&[]), Err(InvalidSubject::Empty));
        for bytes in [&b"a\0b"[..], &[0xff], &[0, b'a']] {
            assert_eq!(rfc2253(&name(&[&[attribute(CN, 0x1e, bytes)]])), Err(InvalidSubject::Ambiguous));
        }
        assert_eq!(rfc2253(&vec![0; X509_NAME_BYTES + 1]), Err(InvalidSubject::TooLong));
        assert_eq!(rfc2253(&tlv(SET, &[])), Err(InvalidSubject::Malformed));
        assert_eq!(rfc2253(&name(&[&[attribute(&[0x80], 0x0c, b"x")]])), Err(InvalidSubject::Malformed));
        assert_eq!(
            rfc2253(&name(&[&[attribute(&[1, 0x80, 1], 0x0c, b"x")]])),
            Err(InvalidSubject::Malformed)
        );
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_do_not_panic(bytes in proptest::collection::vec(any::<u8>(), 0..120)) {
            let _ = rfc2253(&bytes);
        }

        #[test]
        fn different_values_have_different_texts(a in "[ -~\r]{0,12}", b in "[ -~\r]{0,12}") {
            let text = |v: &str| rfc2253(&name(&[&[attribute(CN, 0x0c, v.as_bytes())]])).unwrap();
            prop_assert_eq!(a == b, text(&a) == text(&b));
        }
    }
}
