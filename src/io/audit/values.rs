//! Formats the values that are the same in every layout.

use std::fmt::Write as _;

use crate::types::audit_event::Outcome;
use crate::types::{Acl, CreateMode, perms};

/// Returns the value of the `result` field. ZooKeeper does not distinguish an operation that was denied from
/// one that failed.
pub(super) fn result(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Ok => "success",
        Outcome::Denied | Outcome::Failed => "failure",
        Outcome::Invoked => "invoked",
    }
}

/// Returns the value of the `znode_type` field, which is the name of Java's `CreateMode` in lower case.
pub(super) fn znode_type(mode: CreateMode) -> &'static str {
    match mode {
        CreateMode::Persistent => "persistent",
        CreateMode::Ephemeral => "ephemeral",
        CreateMode::PersistentSequential => "persistent_sequential",
        CreateMode::EphemeralSequential => "ephemeral_sequential",
        CreateMode::Container => "container",
        CreateMode::PersistentTtl => "persistent_with_ttl",
        CreateMode::PersistentSequentialTtl => "persistent_sequential_with_ttl",
    }
}

/// Appends one ACL entry in the form `scheme:id:perms`.
pub(super) fn push_entry(text: &mut String, entry: &Acl) {
    let id = redacted_id(&entry.id.scheme, &entry.id.id);
    let _ = write!(text, "{}:{id}:", entry.id.scheme);
    let letters = [
        (perms::CREATE, 'c'),
        (perms::DELETE, 'd'),
        (perms::READ, 'r'),
        (perms::WRITE, 'w'),
        (perms::ADMIN, 'a'),
    ];
    let given = letters.iter().filter(|(bit, _)| entry.perms & bit != 0);
    text.extend(given.map(|(_, letter)| letter));
}

/// Returns an id with its secret part replaced by `x`.
///
/// This applies to two schemes. The hash in a `digest` id allows the password to be guessed. The server
/// ignores the id of an `auth` entry, but users often put a password there: `auth:<user>:<password>`.
pub(super) fn redacted_id<'a>(scheme: &str, id: &'a str) -> std::borrow::Cow<'a, str> {
    match id.split_once(':') {
        Some((user, _)) if matches!(scheme, "digest" | "auth") => format!("{user}:x").into(),
        _ => id.into(),
    }
}
