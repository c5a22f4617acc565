//! A builder for request records, both valid and malformed.

use super::control::put;
use super::script::{Frame, Piece};

/// A request record under construction, with a readable description of its fields.
#[derive(Clone, Debug, Default)]
pub struct Record {
    pieces: Vec<Piece>,
    text: String,
}

impl Record {
    fn bytes(&mut self) -> &mut Vec<u8> {
        if !matches!(self.pieces.last(), Some(Piece::Bytes(_))) {
            self.pieces.push(Piece::Bytes(Vec::new()));
        }
        match self.pieces.last_mut() {
            Some(Piece::Bytes(bytes)) => bytes,
            _ => unreachable!("just pushed"),
        }
    }

    pub fn string(mut self, value: Option<&[u8]>) -> Record {
        put(self.bytes(), value);
        let shown = match value {
            None => "null".to_owned(),
            Some(bytes) if bytes.len() > 60 => format!("<{} bytes>", bytes.len()),
            Some(bytes) => format!("\"{}\"", bytes.escape_ascii()),
        };
        self.describe(&shown)
    }

    /// Appends a 32-bit integer.
    pub fn int(mut self, value: i32) -> Record {
        self.bytes().extend_from_slice(&value.to_be_bytes());
        self.describe(&value.to_string())
    }

    /// Appends a 64-bit integer.
    pub fn long(mut self, value: i64) -> Record {
        self.bytes().extend_from_slice(&value.to_be_bytes());
        self.describe(&value.to_string())
    }

    /// Appends a zxid that is relative to the start of the script.
    pub fn zxid(mut self, relative: i64) -> Record {
        self.pieces.push(Piece::Zxid(relative));
        self.describe(&format!("zxid{relative:+}"))
    }

    /// Appends a boolean as one byte.
    pub fn flag(mut self, value: u8) -> Record {
        self.bytes().push(value);
        self.describe(&value.to_string())
    }

    /// Appends bytes without a length prefix.
    pub fn raw(mut self, bytes: &[u8]) -> Record {
        self.bytes().extend_from_slice(bytes);
        self.describe(&format!("raw<{}>", bytes.len()))
    }

    /// Appends the fields of another record.
    pub fn with(mut self, other: Record) -> Record {
        self.pieces.extend(other.pieces);
        let text = other.text;
        self.describe(&text)
    }

    fn describe(mut self, word: &str) -> Record {
        if !self.text.is_empty() {
            self.text.push(' ');
        }
        self.text.push_str(word);
        self
    }

    /// Turns the record into a request frame.
    pub fn frame(self, xid: i32, op: i32, name: &str) -> Frame {
        Frame { xid, op, body: self.pieces, length: None, text: format!("{name} {}", self.text) }
    }
}
