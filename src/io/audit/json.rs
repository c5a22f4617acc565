//! The `json` layout, which is the most detailed one. It formats a decision as a JSON object.
//!
//! # Invariants
//!
//! * The object is written on one line. Its keys have a fixed order, and keys without a value are omitted.
//! * The password hash of a digest identity is replaced by `x`.

use std::collections::BTreeMap;
use std::fmt::{Display, Write as _};

use super::values::{push_entry, redacted_id, result, znode_type};
use crate::types::Acl;
use crate::types::audit_event::Decision;
use crate::types::java::{java_ip, rfc3339};
use crate::types::text::{is_control, is_printable_ascii};

/// Formats `decision` as a JSON object on one line.
///
/// The core loop does this for every write. A derived serializer takes several times as long, because it needs a
/// string for each formatted value, and checks each key for characters to escape.
pub(super) fn event(decision: &Decision<'_>) -> String {
    let who = &decision.who;
    // The server's own deletions have shorter records, and the queue may hold 100,000 of them.
    let mut json = JsonWriter(String::with_capacity(if who.identities.is_empty() { 256 } else { 448 }));
    json.0.push('{');
    json.text("time", Some(&rfc3339(decision.wall_ms)));
    json.id("session", who.session);
    json.text("user", who.user);
    json.text("principal", who.principal);
    if !who.identities.is_empty() {
        json.array("identities", who.identities, |json, id| {
            json.string(&[&id.scheme, ":", &redacted_id(&id.scheme, &id.id)]);
        });
    }
    json.text("ip", who.address.map(java_ip).as_deref());
    json.text("operation", Some(decision.operation.record_name()));
    json.text("znode", decision.path);
    json.text("znode_type", decision.mode.map(znode_type));
    json.acl("acl", decision.acl);
    json.acl("acl_before", decision.acl_before);
    json.acl("acl_after", decision.acl_after);
    json.id("zxid", decision.zxid);
    if !decision.parts.is_empty() {
        json.array("parts", decision.parts, |json, part| {
            json.0.push('{');
            json.text("operation", Some(part.operation.record_name()));
            json.text("znode", Some(part.path));
            json.end_with_code(part.code.number());
        });
    }
    for (key, value) in decision.extra.iter().copied().collect::<BTreeMap<_, _>>() {
        json.text(key, Some(value));
    }
    json.text("result", Some(result(decision.outcome)));
    json.text("outcome", Some(decision.outcome.name()));
    json.end_with_code(decision.code.number());
    json.0
}

/// The text of a record. The methods that take an `Option` omit the key if there is no value.
struct JsonWriter(String);

impl JsonWriter {
    fn begin_item(&mut self) {
        if !self.0.ends_with(['{', '[']) {
            self.0.push(',');
        }
    }

    /// Keys are literals, so they need no escapes.
    fn key(&mut self, key: &'static str) {
        self.begin_item();
        self.0.extend(["\"", key, "\":"]);
    }

    fn text(&mut self, key: &'static str, value: Option<&str>) {
        if let Some(value) = value {
            self.key(key);
            self.string(&[value]);
        }
    }

    /// Appends a session id or a zxid, which is a hexadecimal number in a string.
    fn id(&mut self, key: &'static str, value: Option<impl Display>) {
        if let Some(value) = value {
            self.key(key);
            let _ = write!(self.0, "\"{value}\"");
        }
    }

    fn acl(&mut self, key: &'static str, entries: Option<&[Acl]>) {
        let Some(entries) = entries else { return };
        self.array(key, entries, |json, entry| {
            let mut text = String::new();
            push_entry(&mut text, entry);
            json.string(&[&text]);
        });
    }

    fn array<T>(&mut self, key: &'static str, items: &[T], write: impl Fn(&mut JsonWriter, &T)) {
        self.key(key);
        self.0.push('[');
        for item in items {
            self.begin_item();
            write(self, item);
        }
        self.0.push(']');
    }

    fn end_with_code(&mut self, code: i32) {
        self.key("code");
        let _ = write!(self.0, "{code}}}");
    }

    /// Appends the concatenation of `pieces` as one string.
    fn string(&mut self, pieces: &[&str]) {
        let is_plain =
            |piece: &&str| is_printable_ascii(piece) && !piece.contains('"') && !piece.contains('\\');
        if pieces.iter().all(is_plain) {
            self.0.push('"');
            self.0.extend(pieces.iter().copied());
            return self.0.push('"');
        }
        // JSON itself requires escapes only for U+0000 to U+001F. The other control characters get one too, so that
        // no tool sees a line break inside the record.
        for c in serde_json::Value::from(pieces.concat()).to_string().chars() {
            if is_control(c) {
                let _ = write!(self.0, "\\u{:04x}", c as u32);
            } else {
                self.0.push(c);
            }
        }
    }
}
