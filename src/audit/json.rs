//! The `json` layout, which is the most detailed one. It formats a decision as a JSON object.
//!
//! # Invariants
//!
//! * The object is written on one line. Its keys have a fixed order, and keys without a value are omitted.
//! * The password hash of a digest identity is replaced by `x`.

use serde::Serialize;

use super::values::{push_entry, redacted_id, result, znode_type};
use crate::types::Acl;
use crate::types::decision::Decision;
use crate::types::java::{java_ip, rfc3339};
use crate::types::text::is_control;

/// The JSON object of one record. The keys are written in the order of these fields.
#[derive(Serialize)]
struct JsonRecord<'a> {
    time: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    session: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    user: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    principal: Option<&'a str>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    identities: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ip: Option<String>,
    operation: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    znode: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    znode_type: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    acl: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    acl_before: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    acl_after: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    zxid: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    parts: Vec<JsonPart<'a>>,
    #[serde(flatten)]
    extra: serde_json::Map<String, serde_json::Value>,
    result: &'static str,
    outcome: &'static str,
    code: i32,
}

/// One operation of a multi.
#[derive(Serialize)]
struct JsonPart<'a> {
    operation: &'static str,
    znode: &'a str,
    code: i32,
}

/// Formats `decision` as a JSON object on one line.
pub(super) fn event(decision: &Decision<'_>) -> String {
    let who = &decision.who;
    let shown = |scheme: &str, id: &str| format!("{scheme}:{}", redacted_id(scheme, id));
    let extra = decision.extra.iter().map(|(k, v)| ((*k).to_owned(), (*v).into()));
    let event = JsonRecord {
        time: rfc3339(decision.wall_ms),
        session: who.session.map(|id| id.to_string()),
        user: who.user,
        principal: who.principal,
        identities: who.identities.iter().map(|id| shown(&id.scheme, &id.id)).collect(),
        ip: who.address.map(java_ip),
        operation: decision.operation.record_name(),
        znode: decision.path,
        znode_type: decision.mode.map(znode_type),
        acl: decision.acl.map(entries),
        acl_before: decision.acl_before.map(entries),
        acl_after: decision.acl_after.map(entries),
        zxid: decision.zxid.map(|zxid| zxid.to_string()),
        parts: decision.parts.iter().map(part).collect(),
        extra: extra.collect(),
        result: result(decision.outcome),
        outcome: decision.outcome.name(),
        code: decision.code.number(),
    };
    // Serialization cannot fail, because all keys are strings and all numbers are integers.
    escape_controls(serde_json::to_string(&event).unwrap_or_default())
}

fn part<'a>(part: &crate::types::decision::AuditedPart<'a>) -> JsonPart<'a> {
    JsonPart { operation: part.operation.record_name(), znode: part.path, code: part.code.number() }
}

/// Formats each entry of an ACL as `scheme:id:perms`.
fn entries(acl: &[Acl]) -> Vec<String> {
    let text = |entry: &Acl| {
        let mut text = String::new();
        push_entry(&mut text, entry);
        text
    };
    acl.iter().map(text).collect()
}

/// Escapes the control characters that `serde_json` leaves as they are, so that no tool sees a line break
/// inside the record. JSON itself only requires escapes for U+0000 to U+001F. The other control characters
/// can only occur inside strings, so the result is still valid JSON.
fn escape_controls(json: String) -> String {
    use std::fmt::Write as _;
    if !json.contains(is_control) {
        return json;
    }
    let mut out = String::with_capacity(json.len() + 16);
    for c in json.chars() {
        if is_control(c) {
            let _ = write!(out, "\\u{:04x}", c as u32);
        } else {
            out.push(c);
        }
    }
    out
}
