//! Limits the length of the text that a client can put into an audit record.
//!
//! A client chooses its digest user names, its paths and its ACLs, and records repeat them. Without limits, a
//! small request could produce records thousands of times its own size. Lengths are measured after escaping,
//! and shortened text is marked as such.

use std::borrow::Cow;

use sha2::{Digest as _, Sha256};

use crate::limits::{AUDIT_DIGEST_IDENTITIES, AUDIT_PATH, AUDIT_TEXT};
use crate::types::audit_event::{AuditedPart, Decision};
use crate::types::text::is_control;
use crate::types::{Acl, Id};

/// Maximum size of one ACL in an audit record, in bytes, which is enough for a few hundred entries. Further
/// entries are replaced by their count.
const AUDIT_ACL: usize = 16 << 10;

/// Maximum length of a digest user name in an audit record, in bytes. Longer names are truncated. The limit
/// is low because any client can choose such a name, and it is repeated for each operation of a multi.
const AUDIT_DIGEST_NAME: usize = 128;

/// Total number of bytes available for the names of digest identities in an audit record. It is divided
/// equally among them.
const AUDIT_DIGEST_NAMES: usize = 256;

/// Total number of bytes available in an audit record for identities that the server has verified, such as
/// SASL and TLS identities. Beyond it, the oldest are omitted.
const AUDIT_PROVEN_NAMES: usize = 2 << 10;

/// The length of an escaped character. No byte of text takes more than this in a record.
const ESCAPE_BYTES: usize = "\\u0000".len();

/// Returns the largest number of bytes that `c` takes in any layout, after escaping.
fn escaped_width(c: char) -> usize {
    if is_control(c) || matches!(c, '?' | '"' | '\\') { ESCAPE_BYTES } else { c.len_utf8() }
}

fn escaped_len(text: &str) -> usize {
    text.chars().map(escaped_width).sum()
}

/// Returns the longest prefix of `text` whose escaped length is within `limit`, or `None` if the whole text
/// fits.
fn prefix_if_too_long(text: &str, limit: usize) -> Option<&str> {
    if text.len() <= limit / ESCAPE_BYTES {
        return None;
    }
    let mut used = 0;
    let (end, _) = text.char_indices().find(|(_, c)| {
        used += escaped_width(*c);
        used > limit
    })?;
    Some(&text[..end])
}

/// Truncates `text` to `limit`, and appends its original length if anything was removed.
fn truncate_text(text: &str, limit: usize) -> Cow<'_, str> {
    match prefix_if_too_long(text, limit) {
        None => text.into(),
        Some(start) => format!("{start}...({} bytes)", text.len()).into(),
    }
}

/// Returns a path in the form in which it is recorded. A long path is truncated and followed by the hash of
/// the full path, so that different znodes remain distinguishable.
pub(crate) fn path(path: &str) -> Cow<'_, str> {
    let Some(start) = prefix_if_too_long(path, AUDIT_PATH) else { return path.into() };
    format!("{start}...(sha256 {})", hex::encode(Sha256::digest(path))).into()
}

/// Returns a copy of `id` in which the name is shortened and the password hash of a digest identity is
/// replaced by `x`.
fn identity(id: &Id, digest_name_limit: usize) -> Id {
    let name = match id.id.rsplit_once(':') {
        Some((user, _)) if id.scheme == "digest" => format!("{}:x", truncate_text(user, digest_name_limit)),
        _ => truncate_text(&id.id, AUDIT_TEXT).into_owned(),
    };
    Id { scheme: truncate_text(&id.scheme, AUDIT_DIGEST_NAME).into_owned(), id: name }
}

/// Selects and shortens the identities to list in a record, keeping their original order.
///
/// Any client can add digest identities without verification. They therefore have a separate size allowance,
/// and cannot displace an identity that was verified by SASL or TLS. Up to [`AUDIT_DIGEST_IDENTITIES`] digest
/// identities share that allowance equally, so they cannot displace each other either. If there are more,
/// only the newest are listed, which ensures that every identity appears at least in the record of its own
/// authentication.
pub(crate) fn identities(all: &[Id]) -> Cow<'_, [Id]> {
    // Nearly every client has only an address and a few short, verified names, which need no copy.
    let is_plain = |id: &Id| id.scheme != "digest" && id.scheme.len() <= AUDIT_DIGEST_NAME / ESCAPE_BYTES;
    let bytes: usize = all.iter().map(|id| id.scheme.len() + id.id.len()).sum();
    if bytes <= AUDIT_TEXT / ESCAPE_BYTES && all.iter().all(is_plain) {
        return all.into();
    }
    let mut digests = all.iter().filter(|id| id.scheme == "digest").count().min(AUDIT_DIGEST_IDENTITIES);
    let name_limit = (AUDIT_DIGEST_NAMES / digests.max(1)).min(AUDIT_DIGEST_NAME);
    let mut proven_room = AUDIT_PROVEN_NAMES;
    let mut named = Vec::new();
    // Go from newest to oldest, so that the oldest identities are the ones omitted.
    for id in all.iter().rev() {
        if id.scheme == "digest" && digests > 0 {
            digests -= 1;
            named.push(identity(id, name_limit));
        } else if id.scheme != "digest" && proven_room > 0 {
            let id = identity(id, name_limit);
            proven_room = proven_room.saturating_sub(id.scheme.len() + escaped_len(&id.id));
            named.push(id);
        }
    }
    named.reverse();
    named.into()
}

/// Returns the entries of an ACL that fit into the size limit. If there are more, a final entry
/// `omitted:<count>:` gives their number.
fn acl(entries: &[Acl]) -> Vec<Acl> {
    const PUNCTUATION_AND_PERMISSIONS: usize = "\"::cdrwa\",".len();
    let mut room = AUDIT_ACL;
    let mut shown = Vec::new();
    for entry in entries {
        if room == 0 {
            let omitted = entries.len() - shown.len();
            shown.push(Acl { perms: 0, id: Id::new("omitted", omitted.to_string()) });
            break;
        }
        let id = identity(&entry.id, AUDIT_DIGEST_NAME);
        room =
            room.saturating_sub(escaped_len(&id.scheme) + escaped_len(&id.id) + PUNCTUATION_AND_PERMISSIONS);
        shown.push(Acl { perms: entry.perms, id });
    }
    shown
}

/// Calls `format` with a copy of `decision` in which all text is within its limits.
///
/// The list of identities is not shortened here. The caller must shorten it with [`identities`] first,
/// because the caller derives the record's user names from the shortened list.
pub(crate) fn bounded<R>(decision: &Decision<'_>, format: impl FnOnce(&Decision<'_>) -> R) -> R {
    let user = decision.who.user.map(|user| truncate_text(user, 2 * AUDIT_PROVEN_NAMES));
    let principal = decision.who.principal.map(|principal| truncate_text(principal, AUDIT_TEXT));
    let znode = decision.path.map(path);
    let [asked, before, after] =
        [decision.acl, decision.acl_before, decision.acl_after].map(|list| list.map(acl));
    let paths: Vec<_> = decision.parts.iter().map(|part| path(part.path)).collect();
    let parts: Vec<_> =
        decision.parts.iter().zip(&paths).map(|(part, path)| AuditedPart { path, ..*part }).collect();
    let values: Vec<_> =
        decision.extra.iter().map(|(key, value)| (*key, truncate_text(value, AUDIT_TEXT))).collect();
    let extra: Vec<_> = values.iter().map(|(key, value)| (*key, &**value)).collect();
    let mut bounded = Decision {
        path: znode.as_deref(),
        acl: asked.as_deref(),
        acl_before: before.as_deref(),
        acl_after: after.as_deref(),
        parts: &parts,
        extra: &extra,
        ..*decision
    };
    bounded.who.user = user.as_deref();
    bounded.who.principal = principal.as_deref();
    format(&bounded)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::audit::Layout;
    use crate::error::Code;
    use crate::types::audit_event::{AuditSubject, Operation};

    #[test]
    fn the_size_of_a_record_is_bounded_for_any_input() {
        for filler in ["x", "\u{1b}", "?", "\"", "\u{2028}", "é"] {
            let long = filler.repeat(100_000);
            let ids = vec![Id::new("digest", format!("{long}:hash")); 50];
            let list: Vec<_> =
                ids.iter().map(|id| Acl { perms: 31, id: id.clone() }).cycle().take(200).collect();
            let named = identities(&ids);
            let who = AuditSubject {
                user: Some(&long),
                principal: Some(&long),
                identities: &named,
                ..AuditSubject::default()
            };
            let decision = Decision {
                acl: Some(&list),
                acl_before: Some(&list),
                acl_after: Some(&list),
                extra: &[("detail", &long)],
                ..Decision::new(who, Operation::Admin, Code::Ok, 0).at(&long)
            };
            for layout in [Layout::Java, Layout::Mrs, Layout::Json] {
                let line = bounded(&decision, |decision| layout.line(decision));
                assert!(line.len() < 64 << 10, "{layout:?}, {filler:?}: {} bytes", line.len());
                assert!(line.contains("omitted:") && !line.contains(":hash"), "{line}");
            }
        }
    }

    #[test]
    fn digest_names_do_not_displace_a_proven_name() {
        let mut all = vec![Id::new("ip", "10.0.0.1"), Id::new("sasl", "alice")];
        all.extend((0..200).map(|n| Id::new("digest", format!("filler{n}:hash"))));
        let named = identities(&all);
        assert_eq!(named[..2], all[..2]);
        assert_eq!(named.last(), Some(&Id::new("digest", "filler199:x")));
        assert!(named.len() < 30, "{named:?}");
    }

    #[test]
    fn long_digest_names_do_not_displace_a_short_one() {
        let mut all = vec![Id::new("digest", "writer:hash")];
        all.extend((1..AUDIT_DIGEST_IDENTITIES).map(|n| Id::new("digest", format!("{n:0120}:hash"))));
        let named = identities(&all);
        assert_eq!((named.len(), &named[0]), (all.len(), &Id::new("digest", "writer:x")));
    }

    #[test]
    fn long_paths_stay_distinct() {
        let start = "/a".repeat(AUDIT_PATH);
        let one = format!("{start}/1");
        let shortened = path(&one);
        assert_ne!(shortened, path(&format!("{start}/2")));
        assert_ne!(
            shortened,
            path(&shortened),
            "a znode named like the shortened form of another path must be recorded differently"
        );
        assert_eq!(path("/short"), "/short");
    }
}
