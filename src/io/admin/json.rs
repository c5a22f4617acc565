//! Makes `serde_json` reproduce the output of ZooKeeper's admin server.
//!
//! A response is built as a [`JsonObject`], whose fields can be anything that implements `Serialize`.
//! `serde_json::Map` would not do: it sorts its keys, merges duplicates, and cannot hold the `NaN` that
//! ZooKeeper prints for the quantiles of an empty summary.
//!
//! # Invariants
//!
//! * The output matches Jackson's default pretty printer byte for byte.
//! * Quotes, backslashes and control characters in strings and field names are always escaped.

use std::io::{self, Write};
use std::net::SocketAddr;

use serde::{Serialize, Serializer};
use serde_json::ser::{CharEscape, CompactFormatter, Formatter};

use crate::types::java::java_double;
use crate::types::text::is_control;

/// A JSON object whose fields keep their insertion order.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct JsonObject(Vec<(String, Fragment)>);

impl JsonObject {
    /// Creates an empty object.
    pub(crate) fn new() -> JsonObject {
        JsonObject::default()
    }

    /// Appends a field. If the field already exists, it keeps its position and its value is replaced.
    pub(crate) fn put(&mut self, name: impl Into<String>, value: impl Serialize) {
        let name = name.into();
        match self.0.iter_mut().find(|(existing, _)| *existing == name) {
            Some((_, old)) => *old = Fragment(print(&value)),
            None => self.push(name, value),
        }
    }

    /// Appends a field without checking for a duplicate name. This avoids the linear search of `put`, which
    /// matters for objects with many fields.
    pub(crate) fn push(&mut self, name: impl Into<String>, value: impl Serialize) {
        self.0.push((name.into(), Fragment(print(&value))));
    }

    /// Sets a field like `put` and returns the object, so that calls can be chained.
    #[must_use]
    pub(crate) fn with(mut self, name: &str, value: impl Serialize) -> JsonObject {
        self.put(name, value);
        self
    }

    /// Returns whether the object has a field with this name.
    pub(crate) fn contains(&self, name: &str) -> bool {
        self.0.iter().any(|(existing, _)| existing == name)
    }
}

impl Serialize for JsonObject {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(name, value)| (name, value)))
    }
}

/// A number that may be `NaN` or infinite. It is printed as in Java, whereas a plain `f64` that is not finite
/// becomes `null`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct JavaDouble(pub f64);

impl Serialize for JavaDouble {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Fragment(java_double(self.0)).serialize(serializer)
    }
}

/// A value that has already been serialized to JSON text.
///
/// `serde_json`'s `RawValue` rejects `NaN`, so a fragment reaches [`JacksonFormatter`] as a byte string
/// instead. Responses contain no other byte strings.
#[derive(Debug, Clone, PartialEq)]
struct Fragment(String);

impl Serialize for Fragment {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0.as_bytes())
    }
}

/// Serializes a value to pretty-printed JSON.
pub(crate) fn print(value: &impl Serialize) -> String {
    let mut text = Vec::new();
    let mut serializer = serde_json::Serializer::with_formatter(&mut text, JacksonFormatter::default());
    value.serialize(&mut serializer).expect("a response has only plain values and string keys");
    String::from_utf8(text).expect("JSON is UTF-8")
}

/// The layout of Jackson's default pretty printer: each field of an object is on its own line, indented by
/// two spaces per object, and an array adds neither line breaks nor indentation.
#[derive(Default)]
struct JacksonFormatter {
    /// The number of open objects.
    depth: usize,
    /// Whether the innermost open object has a complete field.
    has_field: bool,
}

impl JacksonFormatter {
    fn new_line<W: ?Sized + Write>(&self, out: &mut W) -> io::Result<()> {
        out.write_all(b"\n")?;
        (0..self.depth).try_for_each(|_| out.write_all(b"  "))
    }
}

impl Formatter for JacksonFormatter {
    /// Caps the number at the largest Java `long`.
    fn write_u64<W: ?Sized + Write>(&mut self, out: &mut W, value: u64) -> io::Result<()> {
        self.write_i64(out, i64::try_from(value).unwrap_or(i64::MAX))
    }

    fn write_f64<W: ?Sized + Write>(&mut self, out: &mut W, value: f64) -> io::Result<()> {
        out.write_all(java_double(value).as_bytes())
    }

    /// Escapes even those control characters that JSON allows unescaped, because responses are read on
    /// terminals.
    fn write_string_fragment<W: ?Sized + Write>(&mut self, out: &mut W, text: &str) -> io::Result<()> {
        text.chars().try_for_each(|c| {
            if is_control(c) {
                write!(out, "\\u{:04X}", u32::from(c))
            } else {
                out.write_all(c.encode_utf8(&mut [0; 4]).as_bytes())
            }
        })
    }

    /// Uses upper-case hexadecimal digits, as Jackson does.
    fn write_char_escape<W: ?Sized + Write>(&mut self, out: &mut W, escape: CharEscape) -> io::Result<()> {
        match escape {
            CharEscape::AsciiControl(byte) => write!(out, "\\u{byte:04X}"),
            other => CompactFormatter.write_char_escape(out, other),
        }
    }

    /// Writes a [`Fragment`], indented to the current depth. Line feeds in strings are escaped, so every line
    /// feed in a fragment belongs to its layout.
    fn write_byte_array<W: ?Sized + Write>(&mut self, out: &mut W, fragment: &[u8]) -> io::Result<()> {
        for (n, line) in fragment.split(|byte| *byte == b'\n').enumerate() {
            if n > 0 {
                self.new_line(out)?;
            }
            out.write_all(line)?;
        }
        Ok(())
    }

    fn begin_array_value<W: ?Sized + Write>(&mut self, out: &mut W, first: bool) -> io::Result<()> {
        out.write_all(if first { b" " } else { b", " })
    }

    fn end_array<W: ?Sized + Write>(&mut self, out: &mut W) -> io::Result<()> {
        out.write_all(b" ]")
    }

    fn begin_object<W: ?Sized + Write>(&mut self, out: &mut W) -> io::Result<()> {
        self.depth += 1;
        self.has_field = false;
        out.write_all(b"{")
    }

    fn begin_object_key<W: ?Sized + Write>(&mut self, out: &mut W, first: bool) -> io::Result<()> {
        if !first {
            out.write_all(b",")?;
        }
        self.new_line(out)
    }

    fn begin_object_value<W: ?Sized + Write>(&mut self, out: &mut W) -> io::Result<()> {
        out.write_all(b" : ")
    }

    fn end_object_value<W: ?Sized + Write>(&mut self, _: &mut W) -> io::Result<()> {
        self.has_field = true;
        Ok(())
    }

    fn end_object<W: ?Sized + Write>(&mut self, out: &mut W) -> io::Result<()> {
        self.depth -= 1;
        if !self.has_field {
            return out.write_all(b" }");
        }
        self.new_line(out)?;
        out.write_all(b"}")
    }
}

/// Formats a socket address as `host:port`, which is how Jackson serializes it.
pub(super) fn host_and_port(address: SocketAddr) -> String {
    SocketAddr::new(address.ip().to_canonical(), address.port()).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_matches_jackson() {
        let inner = JsonObject::new().with("a", 1).with("b", 0.5).with("none", None::<i32>);
        let list = (1, "x\"\\\n\u{1}é");
        let rows = vec![inner.clone(), JsonObject::new()];
        let fields = JsonObject::new()
            .with("inner", inner)
            .with("list", list)
            .with("rows", rows)
            .with("empty", Vec::<i32>::new())
            .with("on", true);
        let expected = "{\n  \"inner\" : {\n    \"a\" : 1,\n    \"b\" : 0.5,\n    \"none\" : null\n  },\n  \
             \"list\" : [ 1, \"x\\\"\\\\\\n\\u0001é\" ],\n  \"rows\" : [ {\n    \"a\" : 1,\n    \"b\" : 0.5,\n    \
             \"none\" : null\n  }, { } ],\n  \"empty\" : [ ],\n  \"on\" : true\n}";
        assert_eq!(print(&fields), expected);
        assert!(serde_json::from_str::<serde_json::Value>(&print(&fields)).is_ok());
    }

    #[test]
    fn numbers_are_printed_as_in_java() {
        let numbers = (1e7, u64::MAX, JavaDouble(f64::NAN), JavaDouble(f64::NEG_INFINITY));
        assert_eq!(print(&numbers), "[ 1.0E7, 9223372036854775807, NaN, -Infinity ]");
    }

    #[test]
    fn control_characters_are_escaped_in_names_and_values() {
        let fields = JsonObject::new().with("\u{1b}\u{9b}", "\u{8}\u{c}\u{7f}\u{202e}/");
        assert_eq!(print(&fields), "{\n  \"\\u001B\\u009B\" : \"\\b\\f\\u007F\\u202E/\"\n}");
    }

    #[test]
    fn a_replaced_field_keeps_its_position() {
        let mut fields = JsonObject::new().with("a", 1).with("b", 2);
        fields.put("a", 3);
        assert_eq!(print(&fields), "{\n  \"a\" : 3,\n  \"b\" : 2\n}");
    }
}
