//! Formats a decision as one line of the audit log, in the `java`, `mrs` or `json` layout.
//!
//! # Invariants
//!
//! * Each record is exactly one line, and a value never contains the field separator. Control characters in
//!   values are written as `\uXXXX`, and so is the separator `?` in the `mrs` layout.
//! * In the `java` layout, an event that ZooKeeper also audits is identical, byte for byte, to the output of
//!   ZooKeeper's `AuditEvent`. The exception is that the password hash of a digest entry in an ACL is
//!   replaced by `x`.
//! * A line never contains znode data, a password or a token.

use std::fmt::{Display, Write as _};

use super::json;
use super::values::{push_entry, result, znode_type};
use crate::os::zone::LocalTime;
use crate::types::audit_event::{Decision, Operation};
use crate::types::java::java_ip;
use crate::types::text::{is_control, is_printable_ascii};

/// The format of audit records (`audit.layout`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Layout {
    /// ZooKeeper's format: `key=value` fields separated by tabs.
    #[default]
    Java,
    /// The format of FusionInsight MRS: `key=value` fields separated by question marks.
    Mrs,
    /// One JSON object per line.
    Json,
}

impl Layout {
    /// Parses a value of `audit.layout`.
    pub(crate) fn from_name(name: &str) -> Option<Layout> {
        Some(match name {
            "java" => Layout::Java,
            "mrs" => Layout::Mrs,
            "json" => Layout::Json,
            _ => return None,
        })
    }

    /// Formats a record for the server's main log, without the timestamp and level that the logger adds.
    pub(crate) fn event(self, decision: &Decision<'_>) -> String {
        match self {
            Layout::Java => FieldWriter::new('\t', &[]).event(decision).line,
            Layout::Mrs => FieldWriter::new('?', &[]).event(decision).line,
            Layout::Json => json::event(decision),
        }
    }

    /// Formats a record as a line of an audit file, without the `chain` field and the newline.
    ///
    /// The line starts with the timestamp and the level, in the format of ZooKeeper's sample logging
    /// configuration or of MRS. A JSON record has no such prefix.
    pub(crate) fn line(self, decision: &Decision<'_>) -> String {
        if self == Layout::Json {
            return json::event(decision);
        }
        let local = LocalTime::of(decision.wall_ms);
        self.line_at(decision, &local.iso8601(), local.offset_seconds())
    }

    /// Formats a line in the `java` or `mrs` layout. The prefix has the local `time`, as in ZooKeeper. It names no
    /// zone, so a last field gives its `offset` from UTC in seconds, unless that is zero.
    pub(super) fn line_at(self, decision: &Decision<'_>, time: &str, offset: i32) -> String {
        let (separator, prefix) = match (self == Layout::Mrs, is_error(decision)) {
            (false, false) => ('\t', " INFO audit.Slf4jAuditLogger: "),
            (false, true) => ('\t', " ERROR audit.Slf4jAuditLogger: "),
            (true, false) => ('?', " | INFO  | audit | "),
            (true, true) => ('?', " | ERROR | audit | "),
        };
        let mut fields = FieldWriter::new(separator, &[time, prefix]).event(decision);
        if offset != 0 {
            fields.put_unescaped(UTC_OFFSET, offset);
        }
        fields.line
    }
}

/// The field that holds the offset of the time in the prefix.
pub(super) const UTC_OFFSET: &str = "utc_offset";

/// Returns whether the record is logged at the `ERROR` level. As in ZooKeeper's `Slf4jAuditLogger`, every
/// failure is logged at that level.
pub(crate) fn is_error(decision: &Decision<'_>) -> bool {
    result(decision.outcome) == "failure"
}

/// Appends `value` to `line`, writing control characters and `separator` as `\uXXXX`.
fn push_escaped(line: &mut String, value: &str, separator: char) {
    if is_printable_ascii(value) && !value.contains(separator) {
        return line.push_str(value);
    }
    for c in value.chars() {
        if c == separator || is_control(c) {
            let _ = write!(line, "\\u{:04x}", c as u32);
        } else {
            line.push(c);
        }
    }
}

/// Returns `value` with control characters and `separator` written as `\uXXXX`.
pub fn escaped(value: &str, separator: char) -> String {
    let mut text = String::with_capacity(value.len());
    push_escaped(&mut text, value, separator);
    text
}

/// Builds a record in the `java` or `mrs` layout, as `key=value` fields with a separator between them.
struct FieldWriter {
    separator: char,
    line: String,
    /// The length of the text that precedes the first field.
    prefix_len: usize,
}

impl FieldWriter {
    fn new(separator: char, prefix: &[&str]) -> FieldWriter {
        let mut line = String::with_capacity(256);
        line.extend(prefix.iter().copied());
        FieldWriter { separator, prefix_len: line.len(), line }
    }

    fn put(&mut self, key: &str, value: &str) {
        self.begin_field(key);
        push_escaped(&mut self.line, value, self.separator);
    }

    /// Appends a field whose value cannot contain text from a client.
    fn put_unescaped(&mut self, key: &str, value: impl Display) {
        self.begin_field(key);
        let _ = write!(self.line, "{value}");
    }

    fn begin_field(&mut self, key: &str) {
        if self.line.len() > self.prefix_len {
            self.line.push(self.separator);
        }
        self.line.push_str(key);
        self.line.push('=');
    }

    /// Formats `decision` with the fields in ZooKeeper's order: `session`, `user`, `ip`, `operation`,
    /// `znode`, `znode_type`, `acl` and `result`. Fields without a value are omitted.
    fn event(mut self, decision: &Decision<'_>) -> FieldWriter {
        let java = decision.operation.audit_name().is_some();
        let mrs = self.separator == '?';
        let who = &decision.who;
        if let Some(session) = who.session {
            self.put_unescaped("session", session);
        }
        if let Some(user) = who.user {
            self.put("user", user);
        }
        if let Some(address) = who.address {
            self.put("ip", &java_ip(address));
        }
        self.put(
            "operation",
            if mrs { mrs_name(decision.operation) } else { decision.operation.record_name() },
        );
        if mrs {
            self.put("target", "ZooKeeperServer");
        }
        if let Some(path) = decision.path {
            self.put("znode", path);
        }
        if let Some(mode) = decision.mode.filter(|_| decision.zookeeper_logs_mode && !mrs) {
            self.put("znode_type", znode_type(mode));
        }
        if let Some(acl) = decision.acl {
            // ZooKeeper writes the entries of an ACL with no separator between them.
            let mut text = String::new();
            acl.iter().for_each(|entry| push_entry(&mut text, entry));
            self.put("acl", &text);
        }
        // An operation that ZooKeeper does not audit has no format to match, so its record can have
        // additional fields.
        if !java {
            if let Some(principal) = who.principal {
                self.put("principal", principal);
            }
            decision.extra.iter().for_each(|(key, value)| self.put(key, value));
            for part in decision.parts {
                self.put("part", &format!("{} {}", part.operation.record_name(), part.path));
            }
        }
        self.put("result", result(decision.outcome));
        self
    }
}

/// Returns the name of an operation in the `mrs` layout. The MRS manual shows `create znode`, and the other
/// operations on znodes follow that pattern.
fn mrs_name(operation: Operation) -> &'static str {
    match operation {
        Operation::Create => "create znode",
        Operation::Delete => "delete znode",
        Operation::SetData => "setData znode",
        Operation::SetAcl => "setAcl znode",
        other => other.record_name(),
    }
}

#[cfg(test)]
#[path = "layout_tests.rs"]
mod tests;
