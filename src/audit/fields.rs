//! Reads the fields of a record, in any layout.
//!
//! The layout and the start of the fields are recognised from the beginning of the line, which no client can
//! influence. Separators are escaped in values, so a value can neither imitate a field nor hide one.

use super::layout::Layout;

/// Length of a time such as `2026-12-21 20:55:00,619`.
const TIME: usize = 23;

/// A record, with or without its chain field.
#[derive(Clone, Copy, Debug)]
pub struct Fields<'a> {
    layout: Layout,
    record: &'a str,
}

impl<'a> Fields<'a> {
    pub fn of(record: &'a str) -> Fields<'a> {
        let layout = if record.starts_with('{') {
            Layout::Json
        } else if record.get(TIME..).is_some_and(|rest| rest.starts_with(" | ")) {
            Layout::Mrs
        } else {
            Layout::Java
        };
        Fields { layout, record }
    }

    pub fn layout(self) -> Layout {
        self.layout
    }

    /// When the record was made, in UTC, in one notation for all layouts. Times sort as text.
    pub fn time(self) -> Option<String> {
        match self.layout {
            Layout::Json => Some(self.value("time")?.get(..TIME)?.replace('T', " ").replace('.', ",")),
            Layout::Java | Layout::Mrs => self.record.get(..TIME).map(str::to_owned),
        }
    }

    /// The first value of `key`, still escaped. In JSON it ends at the first quotation mark, even an escaped one.
    pub fn value(self, key: &str) -> Option<&'a str> {
        if self.layout != Layout::Json {
            return self.pairs().find(|(name, _)| *name == key).map(|(_, value)| value);
        }
        let (_, rest) = self.record.split_once(&format!("\"{key}\":\""))?;
        rest.split('"').next()
    }

    /// Keys and escaped values of a record in the layout `java` or `mrs`.
    pub fn pairs(self) -> impl Iterator<Item = (&'a str, &'a str)> {
        let (logger, separator) = match self.layout {
            Layout::Mrs => (" | audit | ", '?'),
            Layout::Java | Layout::Json => (" audit.Slf4jAuditLogger: ", '\t'),
        };
        let fields = self.record.split_once(logger).map_or(self.record, |(_, fields)| fields);
        fields.split(separator).filter_map(|field| field.split_once('='))
    }
}
