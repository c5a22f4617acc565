//! Parses the fields of an X.509 certificate that the server needs: subject, validity period, serial number,
//! host names, public key and extensions.
//!
//! This module makes no trust decisions. Chains and signatures are verified by the `trust` module.
//!
//! The parser is built on the DER reader that key stores and revocation lists need anyway. A library such as
//! `x509-parser` would replace only [`Certificate::read`] and add a second DER parser to the server.
//!
//! # Invariants
//!
//! * A certificate has exactly one identity: its complete subject, never a single attribute of it.

use std::fmt::Write as _;
use std::net::IpAddr;

use super::name::{InvalidSubject, rfc2253};
use crate::types::calendar;
use crate::types::der::{
    BIT_STRING, BOOLEAN, Der, Element, GENERALIZED_TIME, INTEGER, Malformed, OCTET_STRING, OID, SEQUENCE,
    SET, UTC_TIME,
};

/// The OID of the `subjectAltName` extension (2.5.29.17). Like all OIDs here, it is DER-encoded without tag
/// and length.
pub(super) const ALTERNATIVE_NAMES: &[u8] = &[0x55, 0x1d, 17];
/// The OID of the `basicConstraints` extension (2.5.29.19), which marks a certificate authority (CA).
const BASIC_CONSTRAINTS: &[u8] = &[0x55, 0x1d, 19];
/// The OID of the `nameConstraints` extension (2.5.29.30), which restricts the names that a CA may certify.
pub(super) const NAME_CONSTRAINTS: &[u8] = &[0x55, 0x1d, 30];
/// The OID of the `keyUsage` extension (2.5.29.15).
const KEY_USAGE: &[u8] = &[0x55, 0x1d, 15];
/// The OID of the `commonName` attribute (2.5.4.3).
const COMMON_NAME: &[u8] = &[0x55, 4, 3];
/// The tag of a `dNSName` in the list of subject alternative names.
pub(super) const DNS_NAME: u8 = 0x82;
/// The tag of an `iPAddress` in the list of subject alternative names.
pub(super) const IP_ADDRESS: u8 = 0x87;
/// The tags of the string types that are decoded as UTF-8: `UTF8String`, `PrintableString`, `T61String` and
/// `IA5String`.
const STRING_TAGS: [u8; 4] = [0x0c, 0x13, 0x14, 0x16];

/// A use of a key, as its bit in the first byte of the `keyUsage` extension.
#[derive(Debug, Clone, Copy)]
pub(super) enum KeyUsage {
    DigitalSignature = 0x80,
    CertificateSign = 0x04,
    CrlSign = 0x02,
}

/// The parsed fields of a certificate, borrowed from its DER encoding.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Certificate<'a> {
    /// The X.509 version, where 1 means v1.
    pub version: u8,
    /// The contents of the subject's `SEQUENCE`.
    pub subject: &'a [u8],
    /// The contents of the issuer's `SEQUENCE`.
    pub issuer: &'a [u8],
    /// The serial number as big-endian bytes.
    pub serial: &'a [u8],
    /// The start of the validity period (inclusive), in seconds since the Unix epoch.
    pub not_before: i64,
    /// The end of the validity period (inclusive), in seconds since the Unix epoch.
    pub not_after: i64,
    /// The OID of the signature algorithm, without tag and length.
    pub signature_algorithm: &'a [u8],
    /// The complete DER encoding of the `SubjectPublicKeyInfo`.
    pub public_key: &'a [u8],
    /// The complete DER encoding of the `TBSCertificate`, which is the part that the issuer signed.
    pub tbs_certificate: &'a [u8],
    extensions: Der<'a>,
}

impl<'a> Certificate<'a> {
    /// Parses a DER-encoded certificate (RFC 5280, section 4.1).
    ///
    /// # Errors
    ///
    /// Returns [`Malformed`] if `der` is not a certificate or has trailing bytes.
    pub fn read(der: &'a [u8]) -> Result<Certificate<'a>, Malformed> {
        let mut outer = Der(der);
        let mut certificate = outer.expect(SEQUENCE)?.children();
        if !outer.is_empty() {
            return Err(Malformed);
        }
        let covered = certificate.expect(SEQUENCE)?;
        let mut signed = covered.children();
        let version = match signed.optional(0xa0) {
            // The encoded value is the version minus 1. A v1 certificate omits the field.
            Some(number) => {
                number.children().expect(INTEGER)?.value.last().map_or(1, |n| n.saturating_add(1))
            }
            None => 1,
        };
        let serial = signed.expect(INTEGER)?.value;
        let signed_with = signed.expect(SEQUENCE)?.children().expect(OID)?.value;
        let issuer = signed.expect(SEQUENCE)?.value;
        let mut validity = signed.expect(SEQUENCE)?.children();
        let not_before = parse_time(validity.element()?)?;
        let not_after = parse_time(validity.element()?)?;
        let subject = signed.expect(SEQUENCE)?.value;
        let public_key = signed.expect(SEQUENCE)?.whole;
        // Skip the optional `issuerUniqueID` and `subjectUniqueID`, which precede the extensions.
        for unique_id in [0x81, 0x82] {
            signed.optional(unique_id);
        }
        let extensions = match signed.optional(0xa3) {
            Some(list) => list.children().expect(SEQUENCE)?.children(),
            None => Der(&[]),
        };
        // An extension that this parser cannot read must not pass for an absent one: OpenSSL also accepts BER.
        let mut unread = extensions;
        while !unread.is_empty() {
            parse_extension(unread.expect(SEQUENCE)?)?;
        }
        if !signed.is_empty() {
            return Err(Malformed);
        }
        Ok(Certificate {
            version,
            subject,
            issuer,
            serial,
            not_before,
            not_after,
            signature_algorithm: signed_with,
            public_key,
            tbs_certificate: covered.whole,
            extensions,
        })
    }

    /// Returns the DER-encoded value of the extension with the OID `id`.
    pub(super) fn extension(&self, id: &[u8]) -> Option<&'a [u8]> {
        self.extensions
            .elements()
            .flat_map(parse_extension)
            .find(|(own, _)| *own == id)
            .map(|(_, value)| value)
    }

    /// Iterates over the items of an extension whose value is a `SEQUENCE`.
    pub(super) fn extension_items(&self, id: &[u8]) -> impl Iterator<Item = Element<'a>> + use<'a> {
        let list = self.extension(id).and_then(|value| Der(value).optional(SEQUENCE));
        list.map_or(Der(&[]), |list| list.children()).elements()
    }

    /// Returns whether the `keyUsage` extension is absent or includes `usage`.
    pub(super) fn allows(&self, usage: KeyUsage) -> bool {
        self.allows_bit(KEY_USAGE, usage as u8)
    }

    /// Returns whether the extension `id`, a `BIT STRING`, is absent or has `bit` set in its first byte.
    pub(super) fn allows_bit(&self, id: &[u8], bit: u8) -> bool {
        self.extension(id).is_none_or(|value| {
            let bits = Der(value).optional(BIT_STRING).and_then(|bits| bits.value.get(1));
            bits.is_some_and(|bits| bits & bit != 0)
        })
    }

    /// Returns whether the `basicConstraints` extension marks this as a CA certificate.
    pub(crate) fn is_ca(&self) -> bool {
        self.extension_items(BASIC_CONSTRAINTS).any(|field| field.tag == BOOLEAN && field.value != [0])
    }

    /// Returns whether this is a CA's certificate. A version 1 root has no extension to say so.
    pub fn is_authority(&self) -> bool {
        self.is_ca() || (self.version == 1 && self.is_self_issued())
    }

    /// Returns whether this certificate may issue others.
    pub(super) fn may_issue(&self) -> bool {
        self.is_authority() && self.allows(KeyUsage::CertificateSign)
    }

    /// Returns whether the certificate restricts the names for which its subject may issue certificates.
    pub(crate) fn has_name_constraints(&self) -> bool {
        self.extension(NAME_CONSTRAINTS).is_some()
    }

    /// Returns the DNS names and IP addresses among the subject alternative names. If there are none, returns
    /// the common name instead, even if it is not a valid host name.
    ///
    /// # Errors
    ///
    /// Returns [`Malformed`] if the alternative names cannot be parsed. The common name is not used in that
    /// case.
    pub(crate) fn hosts(&self) -> Result<Vec<String>, Malformed> {
        let mut hosts = Vec::new();
        if let Some(names) = self.extension(ALTERNATIVE_NAMES) {
            let mut names = Der(names).expect(SEQUENCE)?.children();
            while !names.is_empty() {
                let name = names.element()?;
                match name.tag {
                    DNS_NAME => {
                        hosts.push(std::str::from_utf8(name.value).map_err(|_| Malformed)?.to_owned())
                    }
                    IP_ADDRESS => hosts.push(parse_ip_address(name.value)?.to_string()),
                    _ => {}
                }
            }
        }
        if hosts.is_empty() {
            hosts.extend(self.common_name().map(str::to_owned));
        }
        Ok(hosts)
    }

    /// Returns the last, and therefore most specific, common name in the subject, if it is a valid string.
    pub(crate) fn common_name(&self) -> Option<&'a str> {
        let mut names = Der(self.subject);
        let mut found = None;
        while let Ok(relative) = names.expect(SET) {
            let mut attributes = relative.children();
            while let Ok(attribute) = attributes.expect(SEQUENCE) {
                let mut attribute = attribute.children();
                if attribute.expect(OID).is_ok_and(|id| id.value == COMMON_NAME) {
                    found = attribute.element().ok();
                }
            }
        }
        found
            .filter(|text| STRING_TAGS.contains(&text.tag))
            .and_then(|text| std::str::from_utf8(text.value).ok())
    }

    /// Returns a name for the certificate in messages: its subject, or its serial number if the subject
    /// cannot be formatted.
    pub fn display_name(&self) -> String {
        self.name().unwrap_or_else(|_| format!("serial number {}", self.serial_text()))
    }

    /// Returns the subject in Java's RFC 2253 format. This is the identity of the certificate's owner.
    ///
    /// # Errors
    ///
    /// Returns an error if the subject cannot be used as an identity.
    pub fn name(&self) -> Result<String, InvalidSubject> {
        rfc2253(self.subject)
    }

    /// Returns whether the subject and the issuer are the same name. The signature is not checked.
    pub(crate) fn is_self_issued(&self) -> bool {
        self.subject == self.issuer
    }

    /// Returns whether the validity period includes the given time, in seconds since the Unix epoch.
    pub fn is_valid_at(&self, seconds: i64) -> bool {
        (self.not_before..=self.not_after).contains(&seconds)
    }

    /// Returns the serial number in upper-case hexadecimal, as `openssl` prints it.
    pub fn serial_text(&self) -> String {
        let digits = self.serial.iter().skip_while(|b| **b == 0);
        digits.fold(String::new(), |mut text, b| {
            let _ = write!(text, "{b:02X}");
            text
        })
    }
}

/// Returns the OID and the value of an extension.
fn parse_extension(extension: Element<'_>) -> Result<(&[u8], &[u8]), Malformed> {
    let mut fields = extension.children();
    let id = fields.expect(OID)?.value;
    fields.optional(BOOLEAN);
    Ok((id, fields.expect(OCTET_STRING)?.value))
}

/// Parses an `iPAddress` alternative name, which has 4 bytes for IPv4 and 16 for IPv6.
fn parse_ip_address(bytes: &[u8]) -> Result<IpAddr, Malformed> {
    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).map_err(|_| Malformed)
}

/// Parses a `UTCTime` or `GeneralizedTime` into seconds since the Unix epoch. Only the formats that RFC 5280
/// allows are accepted.
pub(super) fn parse_time(element: Element<'_>) -> Result<i64, Malformed> {
    let digits = element.value.strip_suffix(b"Z").ok_or(Malformed)?;
    let (year, rest) = match element.tag {
        UTC_TIME => {
            let (year, rest) = parse_digits(digits, 2)?;
            // RFC 5280 maps two-digit years to the range 1950 to 2049.
            (if year < 50 { 2000 + year } else { 1900 + year }, rest)
        }
        GENERALIZED_TIME => parse_digits(digits, 4)?,
        _ => return Err(Malformed),
    };
    let (month, rest) = parse_digits(rest, 2)?;
    let (day, rest) = parse_digits(rest, 2)?;
    let (hour, rest) = parse_digits(rest, 2)?;
    let (minute, rest) = parse_digits(rest, 2)?;
    let (second, rest) = parse_digits(rest, 2)?;
    let in_range =
        (1..=12).contains(&month) && (1..=31).contains(&day) && hour < 24 && minute < 60 && second < 61;
    if !rest.is_empty() || !in_range {
        return Err(Malformed);
    }
    calendar::unix_seconds(year, month, day, hour, minute, second).ok_or(Malformed)
}

/// Parses the first `n` bytes as a decimal number, and returns it with the remaining bytes.
fn parse_digits(digits: &[u8], n: usize) -> Result<(i64, &[u8]), Malformed> {
    let (digits, rest) = digits.split_at_checked(n).ok_or(Malformed)?;
    let value =
        digits.iter().try_fold(0i64, |sum, d| d.is_ascii_digit().then(|| sum * 10 + i64::from(d - b'0')));
    Ok((value.ok_or(Malformed)?, rest))
}

pub(super) fn parse_all(encoded: &[impl AsRef<[u8]>]) -> impl Iterator<Item = Certificate<'_>> {
    encoded.iter().filter_map(|der| Certificate::read(der.as_ref()).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subject_validity_and_serial_are_parsed() {
        let mut params = rcgen::CertificateParams::new(vec!["zk1.example".to_owned()]).unwrap();
        params.distinguished_name.push(rcgen::DnType::CommonName, "client");
        params.not_before = rcgen::date_time_ymd(2024, 2, 29);
        params.not_after = rcgen::date_time_ymd(2051, 1, 1);
        params.serial_number = Some(vec![0x0a, 0xbc].into());
        let key = rcgen::KeyPair::generate().unwrap();
        let made = params.self_signed(&key).unwrap();
        let read = Certificate::read(made.der()).unwrap();
        assert_eq!(read.name().unwrap(), "CN=client");
        assert_eq!((read.not_before, read.not_after), (1_709_164_800, 2_556_144_000));
        assert_eq!(read.serial_text(), "0ABC");
        assert_eq!(read.version, 3);
        assert!(read.is_self_issued() && read.is_valid_at(1_709_164_800) && !read.is_valid_at(1_709_164_799));
        for cut in [0, 1, 10, made.der().len() - 1] {
            assert_eq!(Certificate::read(&made.der()[..cut]), Err(Malformed));
        }
    }

    #[test]
    fn hosts_are_the_alternative_names_or_else_the_common_name() {
        let hosts = |names: &[&str], common: &[&str], other: Option<rcgen::SanType>| {
            let names: Vec<String> = names.iter().map(|n| (*n).to_owned()).collect();
            let mut params = rcgen::CertificateParams::new(names).unwrap();
            params.subject_alt_names.extend(other);
            for name in common {
                params.distinguished_name.push(rcgen::DnType::CommonName, *name);
            }
            let made = params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap();
            Certificate::read(made.der()).unwrap().hosts().unwrap()
        };
        let mail = || Some(rcgen::SanType::Rfc822Name("a@example.org".try_into().unwrap()));
        assert_eq!(
            hosts(&["zk1.example", "10.0.0.7", "::1"], &["zk9"], None),
            ["zk1.example", "10.0.0.7", "::1"]
        );
        assert_eq!(hosts(&[], &["zk1.example"], None), ["zk1.example"]);
        assert_eq!(hosts(&[], &["zk1.example"], mail()), ["zk1.example"], "as in Java");
        assert_eq!(hosts(&["zk1.example"], &["zk9"], mail()), ["zk1.example"]);
    }

    #[test]
    fn the_version_is_parsed() {
        let key = rcgen::KeyPair::generate().unwrap();
        let made = rcgen::CertificateParams::default().self_signed(&key).unwrap();
        let mut der = made.der().to_vec();
        let at = der.windows(5).position(|bytes| bytes == [0xa0, 3, 2, 1, 2]).unwrap();
        der[at + 4] = 0;
        assert_eq!(Certificate::read(&der).unwrap().version, 1);
        // Remove the version field, and shorten the two enclosing sequences by its five bytes.
        der.drain(at..at + 5);
        for length in [2, at - 2] {
            let old = u16::from_be_bytes([der[length], der[length + 1]]);
            der[length..length + 2].copy_from_slice(&(old - 5).to_be_bytes());
        }
        assert_eq!(Certificate::read(&der).unwrap().version, 1);
    }

    #[test]
    fn dates_are_counted_by_the_gregorian_calendar() {
        let at = |tag, value| parse_time(Element { tag, value, whole: value });
        assert_eq!(at(UTC_TIME, b"700101000000Z"), Ok(0));
        assert_eq!(at(UTC_TIME, b"000301000000Z"), Ok(11_017 * 86_400));
        assert_eq!(at(GENERALIZED_TIME, b"19000228000000Z"), Ok(-25_509 * 86_400));
        assert_eq!(at(GENERALIZED_TIME, b"19000301000000Z"), Ok(-25_508 * 86_400));
        assert_eq!(at(GENERALIZED_TIME, b"99991231235959Z"), Ok(253_402_300_799));
        assert_eq!(at(GENERALIZED_TIME, b"19700101000001Z"), Ok(1));
        for bad in
            [&b"700101000000"[..], b"7001010000Z", b"701301000000Z", b"70010100000xZ", b"7001010000000Z"]
        {
            assert_eq!(at(UTC_TIME, bad), Err(Malformed));
        }
    }
}
