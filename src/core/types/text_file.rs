//! Turns the bytes of a file that an operator has saved into text.
//!
//! Only a byte order mark selects an encoding. Editors on Windows write one, and it is never a part of the text.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8};

/// The file is encoded as UTF-16, which its format does not allow.
#[derive(Debug, PartialEq, Eq)]
pub struct Utf16;

/// The contents of a text file, without the byte order mark. It does not implement `Debug`, because it may be a secret.
#[derive(Clone, Copy)]
pub struct TextFile<'a> {
    marked_as: Option<&'static Encoding>,
    body: &'a [u8],
}

impl<'a> TextFile<'a> {
    pub fn new(bytes: &'a [u8]) -> TextFile<'a> {
        match Encoding::for_bom(bytes) {
            Some((encoding, length)) => TextFile { marked_as: Some(encoding), body: &bytes[length..] },
            None => TextFile { marked_as: None, body: bytes },
        }
    }

    pub fn has_byte_order_mark(self) -> bool {
        self.marked_as.is_some()
    }

    fn encoding(self) -> &'static Encoding {
        self.marked_as.unwrap_or(UTF_8)
    }

    /// Returns the bytes, for a format that allows any character set that is based on ASCII.
    ///
    /// # Errors
    ///
    /// Fails for UTF-16. Without a mark, that shows in the zero byte of the first character, which no other text has.
    pub fn bytes(self) -> Result<&'a [u8], Utf16> {
        if self.encoding() != UTF_8 || matches!(self.body, [0, _, ..] | [_, 0, ..]) {
            return Err(Utf16);
        }
        Ok(self.body)
    }

    /// Returns the text if it is valid UTF-8. This makes no copy, so it is suitable for secrets.
    pub fn utf8(self) -> Option<&'a str> {
        str::from_utf8(self.body).ok().filter(|_| self.encoding() == UTF_8)
    }

    /// Decodes UTF-8, or UTF-16 that has a mark, with U+FFFD in place of anything that is invalid.
    pub fn lossy(self) -> Cow<'a, str> {
        self.encoding().decode_without_bom_handling(self.body).0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mark_selects_the_encoding_and_is_removed() {
        for bytes in ["a=表", "\u{feff}a=表"].map(str::as_bytes) {
            let file = TextFile::new(bytes);
            assert_eq!((file.bytes(), file.utf8()), (Ok("a=表".as_bytes()), Some("a=表")));
            assert_eq!(file.lossy(), "a=表");
        }
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            let bytes: Vec<u8> = "\u{feff}a=1".encode_utf16().flat_map(order).collect();
            let file = TextFile::new(&bytes);
            assert_eq!((file.bytes(), file.utf8()), (Err(Utf16), None));
            assert_eq!(file.lossy(), "a=1");
            assert_eq!(TextFile::new(&bytes[2..]).bytes(), Err(Utf16));
        }
    }

    #[test]
    fn other_character_sets_are_not_guessed() {
        let file = TextFile::new(b"a\xb1");
        assert_eq!((file.bytes(), file.utf8()), (Ok(&b"a\xb1"[..]), None));
        assert_eq!(file.lossy(), "a\u{fffd}");
    }
}
