//! Parses the fields of an audit record in any of the three layouts.
//!
//! The layout and the position of the first field are detected from the beginning of the line, which contains
//! no text from a client. Separators inside values are escaped, so a value can neither imitate a field nor
//! hide one.

use jiff::tz::Offset;

use super::layout::{Layout, UTC_OFFSET};
use crate::types::Zxid;
use crate::types::java::java_iso8601;

/// Parses the form that [`Zxid`] displays.
pub(super) fn parse_zxid(text: &str) -> Option<Zxid> {
    i64::from_str_radix(text.strip_prefix("0x")?, 16).ok().map(Zxid)
}

/// The length of a timestamp such as `2026-12-21 20:55:00,619`.
const TIMESTAMP_LEN: usize = 23;

/// A view of the fields of one record. The record may or may not include its `chain` field.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RecordFields<'a> {
    layout: Layout,
    record: &'a str,
}

impl<'a> RecordFields<'a> {
    /// Wraps a record and detects its layout.
    pub(crate) fn of(record: &'a str) -> RecordFields<'a> {
        let layout = if record.starts_with('{') {
            Layout::Json
        } else if record.get(TIMESTAMP_LEN..).is_some_and(|rest| rest.starts_with(" | ")) {
            Layout::Mrs
        } else {
            Layout::Java
        };
        RecordFields { layout, record }
    }

    pub(crate) fn layout(self) -> Layout {
        self.layout
    }

    /// Returns the record's timestamp in UTC. All layouts yield the format `2026-12-21 20:55:00,619`, so
    /// timestamps can be compared as strings.
    pub(crate) fn time(self) -> Option<String> {
        match self.layout {
            Layout::Json => {
                Some(self.value("time")?.get(..TIMESTAMP_LEN)?.replace('T', " ").replace('.', ","))
            }
            Layout::Java | Layout::Mrs => {
                let local = self.record.get(..TIMESTAMP_LEN)?;
                let Some(offset) = self.value(UTC_OFFSET) else { return Some(local.to_owned()) };
                let offset = Offset::from_seconds(offset.parse().ok()?).ok()?;
                Some(java_iso8601(offset.to_timestamp(local.parse().ok()?).ok()?.as_millisecond()))
            }
        }
    }

    /// Returns the value of the first field named `key`, without unescaping it. A JSON value is cut off at
    /// the first quotation mark in it, even an escaped one.
    pub(crate) fn value(self, key: &str) -> Option<&'a str> {
        if self.layout != Layout::Json {
            return self.pairs().find(|(name, _)| *name == key).map(|(_, value)| value);
        }
        let (_, rest) = self.record.split_once(&format!("\"{key}\":\""))?;
        rest.split('"').next()
    }

    /// Returns the keys and the escaped values of a record. Only the `java` and `mrs` layouts are supported.
    pub(crate) fn pairs(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        let (logger, separator) = match self.layout {
            Layout::Mrs => (" | audit | ", '?'),
            Layout::Java | Layout::Json => (" audit.Slf4jAuditLogger: ", '\t'),
        };
        let fields = self.record.split_once(logger).map_or(self.record, |(_, fields)| fields);
        fields.split(separator).filter_map(|field| field.split_once('='))
    }
}
