//! Reads and writes the subset of DER that Kerberos messages use.
//!
//! The reader parses untrusted input, so it never panics and never allocates. Malformed input yields `None`.
//! Only definite lengths are accepted, as RFC 4120 requires, and a length may take at most four bytes.

use crate::types::{calendar, der};

/// A cursor over consecutive DER elements. Reading an element returns another cursor over its contents.
#[derive(Clone, Copy, Debug)]
pub(super) struct DerReader<'a>(pub &'a [u8]);

/// The DER tags that occur in Kerberos messages.
pub(super) mod tag {
    pub(crate) const INTEGER: u8 = 0x02;
    pub(crate) const BIT_STRING: u8 = 0x03;
    pub(crate) const OCTETS: u8 = 0x04;
    pub(crate) const OID: u8 = 0x06;
    pub(crate) const GENERAL_STRING: u8 = 0x1b;
    pub(crate) const TIME: u8 = 0x18;
    pub(crate) const SEQUENCE: u8 = 0x30;
    /// Returns the tag of a constructed `[APPLICATION n]` element.
    pub(crate) const fn application(n: u8) -> u8 {
        0x60 | n
    }
    /// Returns the tag of a constructed context-specific element, written `[n]` in ASN.1.
    pub(crate) const fn context(n: u8) -> u8 {
        0xa0 | n
    }
}

/// Encodes an element. As DER requires, its length is definite and uses the shortest form.
pub(super) fn element(tag: u8, inside: &[u8]) -> Vec<u8> {
    let mut out = vec![tag];
    let length = inside.len();
    match u8::try_from(length) {
        Ok(short @ 0..0x80) => out.push(short),
        _ => {
            let digits = length.to_be_bytes();
            let zeroes = digits.iter().take_while(|&&b| b == 0).count();
            let digits = digits.get(zeroes..).unwrap_or_default();
            out.push(0x80 | u8::try_from(digits.len()).unwrap_or(0x7f));
            out.extend_from_slice(digits);
        }
    }
    out.extend_from_slice(inside);
    out
}

impl<'a> DerReader<'a> {
    /// Reads the next element and returns its tag and contents.
    pub(crate) fn element(&mut self) -> Option<(u8, DerReader<'a>)> {
        let mut reader = der::Der(self.0);
        let element = reader.loose_element().ok()?;
        self.0 = reader.0;
        Some((element.tag, DerReader(element.value)))
    }

    /// Reads the next element and returns its contents, or `None` if it has a different tag.
    pub(crate) fn expect(&mut self, tag: u8) -> Option<DerReader<'a>> {
        self.element().filter(|(found, _)| *found == tag).map(|(_, inside)| inside)
    }

    /// Reads the next element if it has this tag. Otherwise, no input is consumed.
    pub(crate) fn optional(&mut self, tag: u8) -> Option<DerReader<'a>> {
        let mut ahead = *self;
        let inside = ahead.expect(tag)?;
        *self = ahead;
        Some(inside)
    }

    /// Reads an INTEGER of up to five bytes, which covers both signed and unsigned 32-bit values.
    pub(crate) fn integer(&mut self) -> Option<i64> {
        let digits = self.expect(tag::INTEGER)?.0;
        let (&first, _) = digits.split_first()?;
        // The encoding is two's complement, so start with the sign extension.
        let start = if first & 0x80 == 0 { 0 } else { -1 };
        (digits.len() <= 5).then(|| digits.iter().fold(start, |n: i64, &b| n << 8 | i64::from(b)))
    }

    /// Reads a GeneralString. It is returned as bytes, because Kerberos does not guarantee an encoding.
    pub(crate) fn string(&mut self) -> Option<&'a [u8]> {
        self.expect(tag::GENERAL_STRING).map(|inside| inside.0)
    }

    /// Reads an OCTET STRING.
    pub(crate) fn octets(&mut self) -> Option<&'a [u8]> {
        self.expect(tag::OCTETS).map(|inside| inside.0)
    }

    /// Reads a `KerberosTime` (`YYYYMMDDHHMMSSZ`) and returns it as seconds since the Unix epoch.
    pub(crate) fn time(&mut self) -> Option<i64> {
        let text: &[u8; 15] = self.expect(tag::TIME)?.0.try_into().ok()?;
        let (digits, zone) = text.split_at(14);
        if zone != b"Z" || !digits.iter().all(u8::is_ascii_digit) {
            return None;
        }
        let mut number = digits.iter().map(|b| i64::from(b - b'0'));
        let mut take = |n: usize| (0..n).fold(0, |sum, _| sum * 10 + number.next().unwrap_or(0));
        let year = take(4);
        let month = take(2);
        let day = take(2);
        let hour = take(2);
        let minute = take(2);
        let second = take(2);
        calendar::unix_seconds(year, month, day, hour, minute, second)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elements_are_taken_in_turn_and_never_past_their_end() {
        let mut der = DerReader(&[0x30, 0x03, 0x02, 0x01, 0x05, 0x04, 0x81, 0x01, 0x07]);
        let mut inside = der.expect(tag::SEQUENCE).unwrap();
        assert_eq!(inside.integer(), Some(5));
        assert!(der.optional(tag::OID).is_none());
        assert_eq!(der.octets(), Some(&[7][..]));
        assert!(der.element().is_none());
        for bad in
            [&[0x30][..], &[0x30, 0x05, 0x01], &[0x30, 0x80], &[0x30, 0x85, 0, 0, 0, 0, 0], &[0x04, 0x82, 1]]
        {
            assert!(DerReader(bad).element().is_none(), "{bad:?}");
        }
        assert_eq!(DerReader(&[0x02, 0x01, 0xff]).integer(), Some(-1));
        assert_eq!(DerReader(&[0x02, 0x05, 0, 0xff, 0xff, 0xff, 0xff]).integer(), Some(0xffff_ffff));
    }

    #[test]
    fn kerberos_times_are_converted_to_unix_time() {
        let at = |text: &str| DerReader(&[&[tag::TIME, 15][..], text.as_bytes()].concat()).time();
        assert_eq!(at("19700101000000Z"), Some(0));
        assert_eq!(at("20000229120000Z"), Some(951_825_600));
        assert_eq!(at("20261120111121Z"), Some(1_795_173_081));
        assert_eq!(at("2026112011112xZ"), None);
        assert_eq!(at("20261120111121+"), None);
    }
}
