//! A minimal reader for ASN.1 DER that returns one tag-length-value element at a time.
//!
//! It is used to inspect certificates, key stores and Kerberos messages, and verifies nothing. Signatures and
//! certificate chains are verified by rustls-webpki or OpenSSL, and tickets by libkrb5.
//!
//! The reader never panics or allocates; invalid input gives [`Malformed`]. It supports only single-byte tags
//! and definite lengths. Lengths must use the shortest encoding, as they do in certificates and key stores.
//! [`Der::loose_element`] drops that last rule, because Kerberos libraries accept longer encodings.

/// `BOOLEAN`.
pub const BOOLEAN: u8 = 0x01;
/// `INTEGER`.
pub const INTEGER: u8 = 0x02;
/// `BIT STRING`.
pub const BIT_STRING: u8 = 0x03;
/// `OCTET STRING`.
pub const OCTET_STRING: u8 = 0x04;
/// `OBJECT IDENTIFIER`.
pub const OID: u8 = 0x06;
/// `SEQUENCE`.
pub const SEQUENCE: u8 = 0x30;
/// `SET`.
pub const SET: u8 = 0x31;
/// `UTCTime`.
pub const UTC_TIME: u8 = 0x17;
/// `GeneralizedTime`.
pub const GENERALIZED_TIME: u8 = 0x18;

/// The input is not valid DER, or does not have the expected structure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("malformed DER")]
pub struct Malformed;

/// One DER element.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Element<'a> {
    /// The tag byte, including the class and the constructed bit.
    pub tag: u8,
    /// The contents, without the tag and length.
    pub value: &'a [u8],
    /// The complete encoding, including the tag and length.
    pub whole: &'a [u8],
}

impl<'a> Element<'a> {
    /// Returns a reader over the nested elements.
    pub fn children(&self) -> Der<'a> {
        Der(self.value)
    }

    /// Returns whether the element is constructed, that is, whether it contains other elements.
    pub fn is_constructed(&self) -> bool {
        self.tag & 0x20 != 0
    }
}

/// A reader over a sequence of DER elements.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Der<'a>(pub &'a [u8]);

impl<'a> Der<'a> {
    /// Returns whether all input has been read.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Reads the next element, regardless of its tag.
    ///
    /// # Errors
    ///
    /// Returns [`Malformed`] at the end of the input, or if the tag or length is not valid DER.
    pub fn element(&mut self) -> Result<Element<'a>, Malformed> {
        let mut ahead = *self;
        let element = ahead.loose_element()?;
        let header = element.whole.len() - element.value.len();
        // DER requires the shortest encoding of the length, which determines the size of the header.
        let least = match element.value.len() {
            0..0x80 => 2,
            length => 2 + (usize::BITS - length.leading_zeros()).div_ceil(8) as usize,
        };
        if header != least {
            return Err(Malformed);
        }
        *self = ahead;
        Ok(element)
    }

    /// Reads the next element, and allows its length to be encoded with more bytes than necessary.
    ///
    /// # Errors
    ///
    /// Apart from the encoding of the length, fails in the same cases as [`Der::element`].
    pub fn loose_element(&mut self) -> Result<Element<'a>, Malformed> {
        let input = self.0;
        let [tag, first, rest @ ..] = input else { return Err(Malformed) };
        // These bits announce a multi-byte tag, which is not supported.
        if tag & 0x1f == 0x1f {
            return Err(Malformed);
        }
        let (length, header) = match first {
            0..=0x7f => (usize::from(*first), 2),
            0x81..=0x84 => {
                let bytes = usize::from(first & 0x7f);
                let digits = rest.get(..bytes).ok_or(Malformed)?;
                (digits.iter().fold(0, |length, b| length << 8 | usize::from(*b)), 2 + bytes)
            }
            _ => return Err(Malformed),
        };
        let end = header.checked_add(length).ok_or(Malformed)?;
        let whole = input.get(..end).ok_or(Malformed)?;
        let value = whole.get(header..).ok_or(Malformed)?;
        self.0 = input.get(end..).ok_or(Malformed)?;
        Ok(Element { tag: *tag, value, whole })
    }

    /// Reads the next element, which must have the given tag.
    ///
    /// # Errors
    ///
    /// Returns [`Malformed`] if the element is invalid or has a different tag. No input is consumed in that
    /// case.
    pub fn expect(&mut self, tag: u8) -> Result<Element<'a>, Malformed> {
        let mut ahead = *self;
        let element = ahead.element()?;
        if element.tag != tag {
            return Err(Malformed);
        }
        *self = ahead;
        Ok(element)
    }

    /// Iterates over the remaining elements, stopping at the first malformed one.
    pub fn elements(mut self) -> impl Iterator<Item = Element<'a>> {
        std::iter::from_fn(move || self.element().ok())
    }

    /// Reads the next element if it has the given tag.
    pub fn optional(&mut self, tag: u8) -> Option<Element<'a>> {
        self.expect(tag).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn elements_are_read_and_other_forms_refused() {
        let mut der = Der(&[0x30, 3, 2, 1, 5, 4, 0]);
        let sequence = der.expect(SEQUENCE).unwrap();
        assert!(sequence.is_constructed());
        assert_eq!(sequence.children().expect(INTEGER).unwrap().value, [5]);
        assert_eq!(der.expect(INTEGER), Err(Malformed));
        assert_eq!(der.optional(OCTET_STRING).unwrap().whole, [4, 0]);
        assert!(der.is_empty());
        for bad in [&[][..], &[2], &[2, 2, 0], &[2, 0x80, 0, 0], &[2, 0x81, 5, 0], &[0x1f, 1, 0], &[2, 0x85]]
        {
            assert_eq!(Der(bad).element(), Err(Malformed), "{bad:?}");
        }
        let mut long = vec![4, 0x81, 0x80];
        long.extend([7; 0x80]);
        assert_eq!(Der(&long).element().unwrap().value.len(), 0x80);
    }

    proptest! {
        #[test]
        fn reading_arbitrary_bytes_terminates(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let mut der = Der(&bytes);
            let mut read = 0;
            while let Ok(element) = der.element() {
                read += element.whole.len();
            }
            prop_assert!(read <= bytes.len());
        }
    }
}
