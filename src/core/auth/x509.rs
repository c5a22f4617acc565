//! The `x509` scheme, which corresponds to ZooKeeper's `X509AuthenticationProvider`. This module derives
//! identities from a client certificate and validates the distinguished names in ACLs.
//!
//! # Invariants
//!
//! * Names are compared exactly and in full.
//! * A client's name always comes from a verified certificate, never from an auth packet.

use crate::types::Id;

/// What a client has offered in its first TLS message.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct TlsOffer {
    /// A hash of all its cipher suites, which tells a client from a port scanner on the same host.
    pub fingerprint: u32,
    /// Those of its cipher suites that the server implements.
    pub suites: Vec<u16>,
}

/// What a client has presented in a TLS handshake.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct TlsPeer {
    pub offer: TlsOffer,
    /// The negotiated version, as it is encoded in the handshake.
    pub version: Option<u16>,
    /// The DER encoding of its certificates, if it has sent any.
    pub chain: Vec<Vec<u8>>,
}

/// Returns the identities of a client whose certificate has the subject `name`, in Java's RFC 2253 format.
///
/// The client always gets `x509:<name>`. If `name` equals `super_user`
/// (`X509AuthenticationProvider.superUser`), the client also gets a `super` identity, which comes first in
/// the list.
pub fn identities(name: &str, super_user: Option<&str>) -> Vec<Id> {
    let mut ids = Vec::with_capacity(2);
    if super_user == Some(name) {
        ids.push(Id::new("super", name));
    }
    ids.push(Id::new("x509", name));
    ids
}

/// The attribute keywords that Java recognizes (`AVAKeyword`), in upper case.
const KEYWORDS: [&str; 21] = [
    "CN",
    "C",
    "L",
    "S",
    "ST",
    "O",
    "OU",
    "T",
    "IP",
    "STREET",
    "DC",
    "DNQUALIFIER",
    "DNQ",
    "SURNAME",
    "GIVENNAME",
    "INITIALS",
    "GENERATION",
    "EMAIL",
    "EMAILADDRESS",
    "UID",
    "SERIALNUMBER",
];

/// The characters that a backslash may escape. A backslash may also be followed by two hexadecimal digits.
const ESCAPED: &str = ",+<>#;\"\\= ";

/// Returns whether `id` may be used in an ACL, which is the case if Java's `X500Principal` accepts it.
///
/// A name is a list of `keyword=value` attributes separated by `,`, `;` or `+`. A keyword is either one that
/// Java knows or a numeric OID. Special characters in a value must be escaped or quoted.
pub(crate) fn valid(id: &str) -> bool {
    // Java accepts the empty name, but not one that consists of whitespace.
    if id.trim().is_empty() {
        return id.is_empty();
    }
    let mut rest = id;
    loop {
        let Some((keyword, value)) = rest.split_once('=') else { return false };
        if !valid_keyword(keyword.trim()) {
            return false;
        }
        match split_value(value) {
            Some((_, None)) => return true,
            Some((_, Some(next))) => rest = next,
            None => return false,
        }
    }
}

/// Returns whether `id` is in the RFC 2253 format in which subjects are compared. Tools such as keytool print
/// them with spaces and with further keywords.
pub fn is_subject(id: &str) -> bool {
    const PRINTED: [&str; 9] = ["CN", "C", "L", "ST", "STREET", "O", "OU", "DC", "UID"];
    let mut rest = Some(id);
    while let Some(attribute) = rest {
        let Some((keyword, value)) = attribute.split_once('=') else { return false };
        let is_printed = PRINTED.contains(&keyword) || keyword.starts_with(|c: char| c.is_ascii_digit());
        match split_value(value) {
            Some((_, next)) if is_printed && !value.starts_with([' ', '"']) => rest = next,
            _ => return false,
        }
    }
    true
}

fn valid_keyword(keyword: &str) -> bool {
    let upper = keyword.to_ascii_uppercase();
    if KEYWORDS.contains(&upper.as_str()) {
        return true;
    }
    let numbers = upper.strip_prefix("OID.").unwrap_or(&upper);
    let mut arcs = numbers.split('.').map(|arc| arc.parse::<u32>().ok().filter(|_| !arc.starts_with('+')));
    // The first component of an OID is 0, 1 or 2. After 0 or 1, the second must be less than 40.
    match (arcs.next().flatten(), arcs.next().flatten()) {
        (Some(0 | 1), Some(second)) => second < 40 && arcs.all(|arc| arc.is_some()),
        (Some(2), Some(_)) => arcs.all(|arc| arc.is_some()),
        _ => false,
    }
}

/// Parses the attribute value at the start of `text`. Returns the value and, if a separator follows, the text
/// after the separator. Returns `None` if the value is malformed.
fn split_value(text: &str) -> Option<(&str, Option<&str>)> {
    let trimmed = text.trim_start_matches(' ');
    // A value that starts with `#` is written in hexadecimal.
    if let Some(hex) = trimmed.strip_prefix('#') {
        let end = hex.find([',', ';', '+']).unwrap_or(hex.len());
        let digits = hex.get(..end)?.trim_end();
        let good =
            !digits.is_empty() && digits.len() % 2 == 0 && digits.bytes().all(|b| b.is_ascii_hexdigit());
        return good.then(|| (digits, hex.get(end + 1..)));
    }
    let mut chars = trimmed.char_indices();
    let quoted = trimmed.starts_with('"');
    if quoted {
        chars.next();
    }
    let mut open = quoted;
    while let Some((at, c)) = chars.next() {
        match c {
            '\\' => {
                let (_, next) = chars.next()?;
                let pair = next.is_ascii_hexdigit() && chars.next()?.1.is_ascii_hexdigit();
                if !pair && !ESCAPED.contains(next) {
                    return None;
                }
            }
            '"' if open => open = false,
            _ if open => {}
            ',' | ';' | '+' => return Some((trimmed.get(..at)?, trimmed.get(at + 1..))),
            '<' | '>' | '"' => return None,
            ' ' => {}
            _ if quoted => return None, // Only spaces may follow the closing quote.
            _ => {}
        }
    }
    (!open).then_some((trimmed, None))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_rfc_2253_format_is_a_subject() {
        assert!(is_subject(r"1.2.840.113549.1.9.1=#160161,CN=a b+UID=c,O=X\, Inc."));
        for other in ["admin", "CN=a, O=b", "CN = a", "cn=a", "/CN=a/O=b", "EMAILADDRESS=a@b,CN=a"] {
            assert!(!is_subject(other), "{other}");
        }
    }

    #[test]
    fn the_super_user_must_match_the_whole_name() {
        let admin = "CN=admin,O=zk";
        assert_eq!(identities(admin, None), [Id::new("x509", admin)]);
        assert_eq!(identities(admin, Some(admin)), [Id::new("super", admin), Id::new("x509", admin)]);
        for other in ["CN=admin", "cn=admin,O=zk", "CN=admin,O=zk,C=DE", ""] {
            assert_eq!(identities(other, Some(admin)), [Id::new("x509", other)], "{other}");
        }
    }

    /// The expected results are those of `new X500Principal(id)` in Java 17.
    #[test]
    fn names_in_acls_are_validated_as_in_java() {
        for good in [
            "",
            "CN=a",
            "CN=a,O=b",
            "O=Example\\, Inc.",
            "CN=a+OU=b",
            "CN=a;O=b",
            "CN=",
            "1.2.3=#0c0178",
            "OID.1.2.3=a",
            "1.2.3=a",
            "CN=#0c0178",
            "CN=\"a,b\"",
            "CN=a=b",
            "CN=a\\2Cb",
            "cn=a",
            " CN = a , O = b ",
            "T=x",
            "serialNumber=1",
            "EMAILADDRESS=a@b",
            "DNQ=x",
            "CN=\\#a",
            "UID=x,DC=y",
            "2.999.3=a",
            "IP=1.2.3.4",
            "CN=\u{e9}",
            "CN=\\ a\\ ",
            "INITIALS=x",
            "SURNAME=s",
            "GENERATION=x",
            "STREET=a",
            "S=a",
            "CN= ",
            "1.2.3=",
            "CN=\"\"",
            "CN=a\\\"b",
            "CN=\\C3\\A9",
        ] {
            assert!(valid(good), "{good}");
        }
        for bad in [
            "CN=a,",
            "=a",
            "CN",
            "XX=a",
            "3.2=a",
            "CN=#0",
            "CN=#zz",
            "CN=\"a,b\"x",
            "CN=\"a",
            "CN=a<b",
            "CN=a\\",
            "CN=a\\2",
            "CN=a\\z",
            "TITLE=x",
            "SN=x",
            "GN=x",
            "E=a@b",
            "CN=a\"b",
            "CN=#a b",
            " ",
            "CN=a,,O=b",
            "CN=a+,O=b",
            "1=a",
            "1.=a",
            "MAIL=a",
            "1.50.3=a",
        ] {
            assert!(!valid(bad), "{bad}");
        }
    }
}
