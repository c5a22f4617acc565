//! Encodes the DER elements that make up an AS-REQ. As DER requires, lengths are definite and use the
//! shortest form.

use super::super::der::{element, tag};
use crate::types::calendar::UtcTime;

/// Wraps an element in the context-specific tag `[n]`.
pub(super) fn field(n: u8, inside: Vec<u8>) -> Vec<u8> {
    element(tag::context(n), &inside)
}

/// Encodes a SEQUENCE of elements that are already encoded.
pub(super) fn sequence(parts: &[Vec<u8>]) -> Vec<u8> {
    element(tag::SEQUENCE, &parts.concat())
}

pub(super) fn integer(value: i64) -> Vec<u8> {
    let bytes = value.to_be_bytes();
    let sign = if value < 0 { 0xff } else { 0 };
    // DER requires the shortest encoding, so drop leading bytes that only repeat the sign bit.
    let spare = bytes
        .windows(2)
        .take_while(|pair| matches!(pair, [a, b] if *a == sign && (b & 0x80) == (sign & 0x80)))
        .count();
    element(tag::INTEGER, bytes.get(spare..).unwrap_or(&bytes))
}

/// Encodes a GeneralString.
pub(super) fn string(text: &str) -> Vec<u8> {
    element(tag::GENERAL_STRING, text.as_bytes())
}

/// Encodes an OCTET STRING.
pub(super) fn octets(bytes: &[u8]) -> Vec<u8> {
    element(tag::OCTETS, bytes)
}

/// Encodes 32 flags as a BIT STRING.
pub(super) fn flags(bits: u32) -> Vec<u8> {
    let [a, b, c, d] = bits.to_be_bytes();
    // The leading zero is the number of unused bits in the last byte.
    element(tag::BIT_STRING, &[0, a, b, c, d])
}

/// Encodes a `PrincipalName` of the name type `kind`. The components of `name` are separated by slashes.
pub(super) fn name(kind: i64, name: &str) -> Vec<u8> {
    let parts: Vec<Vec<u8>> = name.split('/').map(string).collect();
    sequence(&[field(0, integer(kind)), field(1, sequence(&parts))])
}

/// Encodes seconds since the Unix epoch as a `KerberosTime`.
pub(super) fn time(seconds: i64) -> Vec<u8> {
    let UtcTime { year, month, day, hour, minute, second, .. } = UtcTime::from_unix_seconds(seconds);
    let text = format!("{year:04}{month:02}{day:02}{hour:02}{minute:02}{second:02}Z");
    element(tag::TIME, text.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::super::super::der::DerReader;
    use super::*;

    #[test]
    fn what_is_written_is_read_again() {
        for value in [0, 1, -1, 127, 128, 255, 256, 65_535, 0x7fff_ffff, -129] {
            assert_eq!(DerReader(&integer(value)).integer(), Some(value), "{value}");
        }
        assert_eq!(integer(127).len(), 3);
        for seconds in [0, 951_825_600, 1_795_173_081, 4_102_444_800] {
            assert_eq!(DerReader(&time(seconds)).time(), Some(seconds), "{seconds}");
        }
        for size in [0, 127, 128, 255, 256, 70_000] {
            assert_eq!(DerReader(&octets(&vec![7; size])).octets().map(<[u8]>::len), Some(size));
        }
    }
}
