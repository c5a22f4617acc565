//! Reads and writes ACL plans. A plan has one JSON object per line, which gives a znode and its new ACL.
//!
//! # Invariants
//!
//! * A plan is validated completely before any of it is applied. Every change that [`read`] returns has a
//!   valid path, a non-empty ACL, valid permissions and no masked digest.

use crate::acl::text::is_masked;
use crate::acl::text::{PERMISSIONS, letters};
use crate::common::error::{CommandError, sanitize};
use crate::types::text_file::{TextFile, Utf16};
use crate::types::{Acl, Id, path, perms};
use serde::{Deserialize, Serialize};
use std::collections::HashSet;
use std::fs::File;
use std::io::{BufRead, BufReader, ErrorKind, Read as _};
use std::path::Path;

/// Maximum size of an ACL plan, in bytes, which is enough for a million znodes. A larger plan is rejected and
/// has to be split.
const ACL_PLAN_BYTES: usize = 256 << 20;

/// The JSON form of an ACL entry.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct EntryText {
    scheme: String,
    id: String,
    perms: String,
}

/// The JSON form of one line of a plan.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Line {
    /// The path of the znode.
    pub path: String,
    /// The new ACL.
    acl: Vec<EntryText>,
    /// The ACL that the znode must currently have. If this is absent, any ACL is replaced.
    #[serde(skip_serializing_if = "Option::is_none")]
    was: Option<Vec<EntryText>>,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum ChangeError {
    #[error("invalid znode path: {0}")]
    Path(path::PathError),
    #[error("the ACL is empty, which would give every client all permissions")]
    EmptyAcl,
    #[error("unknown scheme {text:?}: write {known} instead")]
    MisspelledScheme { text: String, known: &'static str },
    #[error("invalid scheme {text:?}: use a scheme such as {known}")]
    InvalidScheme { text: String, known: String },
    #[error(
        "a digest is masked (it ends with :x): read the ACLs as a user with ADMIN permission to get the \
         real digests"
    )]
    MaskedDigest,
    #[error("invalid permissions {0}: use only the letters cdrwa")]
    Permissions(String),
}

/// A validated change to the ACL of one znode.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct AclChange {
    /// The path of the znode.
    pub path: String,
    /// The new ACL.
    pub acl: Vec<Acl>,
    /// The ACL that the znode must currently have, or `None` to replace any ACL.
    pub was: Option<Vec<Acl>>,
}

impl AclChange {
    /// Formats the change as a line of a plan, without the line feed.
    pub(crate) fn to_line(&self) -> String {
        let line = Line {
            path: self.path.clone(),
            acl: format_entries(&self.acl),
            was: self.was.as_deref().map(format_entries),
        };
        // Serialization cannot fail, because all values are strings.
        serde_json::to_string(&line).unwrap_or_default()
    }

    fn from_line(line: Line) -> Result<AclChange, ChangeError> {
        path::validate(&line.path).map_err(ChangeError::Path)?;
        let acl = parse_entries(&line.acl)?;
        line.acl.iter().try_for_each(|entry| check_scheme(&entry.scheme))?;
        if acl.is_empty() {
            return Err(ChangeError::EmptyAcl);
        }
        Ok(AclChange { path: line.path, acl, was: line.was.as_deref().map(parse_entries).transpose()? })
    }
}

/// Rejects a scheme that is malformed, or that differs from a built-in one only in case or surrounding
/// whitespace.
///
/// Servers compare schemes exactly. Without this check, the server would refuse such an entry only after part
/// of the plan had been applied. Any other name is accepted, because it may belong to a custom provider.
fn check_scheme(text: &str) -> Result<(), ChangeError> {
    const KNOWN: [&str; 6] = ["world", "auth", "digest", "ip", "sasl", "x509"];
    let meant = text.trim().to_lowercase();
    match KNOWN.iter().find(|known| **known == meant && **known != text) {
        Some(&known) => Err(ChangeError::MisspelledScheme { text: text.to_owned(), known }),
        None if text.is_empty() || !text.chars().all(|c| c.is_ascii_graphic()) => {
            Err(ChangeError::InvalidScheme { text: text.to_owned(), known: KNOWN.join(", ") })
        }
        None => Ok(()),
    }
}

fn format_entries(list: &[Acl]) -> Vec<EntryText> {
    let text =
        |a: &Acl| EntryText { scheme: a.id.scheme.clone(), id: a.id.id.clone(), perms: letters(a.perms) };
    list.iter().map(text).collect()
}

fn parse_entries(list: &[EntryText]) -> Result<Vec<Acl>, ChangeError> {
    let entry = |e: &EntryText| {
        if is_masked(&e.scheme, &e.id) {
            return Err(ChangeError::MaskedDigest);
        }
        Ok(Acl { perms: parse_permissions(&e.perms)?, id: Id::new(e.scheme.as_str(), e.id.as_str()) })
    };
    list.iter().map(entry).collect()
}

/// Converts a combination of the letters `cdrwa` to permission bits.
pub(crate) fn parse_permissions(text: &str) -> Result<i32, ChangeError> {
    let bit = |c: char| PERMISSIONS.iter().find(|p| p.letter == c).map(|p| p.bit);
    let all = text.chars().map(|c| bit(c).ok_or_else(|| ChangeError::Permissions(sanitize(text))));
    all.collect::<Result<Vec<i32>, ChangeError>>().map(|bits| bits.into_iter().fold(0, |a, b| a | b))
}

/// Returns whether any entry grants the ADMIN permission.
pub(crate) fn grants_admin(list: &[Acl]) -> bool {
    list.iter().any(|a| a.perms & perms::ADMIN != 0)
}

/// Opens a plan, checks its size, and skips its byte order mark if it has one.
fn open(file: &Path) -> Result<impl BufRead, CommandError> {
    let open = File::open(file).map_err(|e| CommandError::named_file("cannot read", file, &e))?;
    let len = open.metadata().map_err(|e| CommandError::io("cannot read", file, &e))?.len();
    if len > ACL_PLAN_BYTES as u64 {
        let what = format!(
            "{}: the plan has {len} bytes, but the limit is {ACL_PLAN_BYTES}: split it into several \
                 plans",
            file.display()
        );
        return Err(CommandError::Usage(what));
    }
    let mut lines = BufReader::new(open.take(ACL_PLAN_BYTES as u64));
    let start = lines.fill_buf().map_err(|e| CommandError::named_file("cannot read", file, &e))?;
    let text = TextFile::new(start).bytes().map_err(|Utf16| {
        CommandError::Usage(format!("{}: the file is encoded as UTF-16: save it as UTF-8", file.display()))
    })?;
    let mark = start.len() - text.len();
    lines.consume(mark);
    Ok(lines)
}

/// Reads and validates a whole plan. Empty lines and lines that start with `#` are skipped.
pub(crate) fn read(file: &Path) -> Result<Vec<AclChange>, CommandError> {
    let mut changes = Vec::new();
    let mut seen = HashSet::new();
    for (i, text) in open(file)?.lines().enumerate() {
        let wrong = |what: String| {
            CommandError::Usage(format!("{}, line {}: {what}; nothing was changed", file.display(), i + 1))
        };
        let text = match text {
            Ok(text) => text,
            Err(e) if e.kind() == ErrorKind::InvalidData => {
                return Err(wrong("the line is not valid UTF-8: save the plan as UTF-8".to_owned()));
            }
            Err(e) => return Err(CommandError::io("cannot read", file, &e)),
        };
        if text.trim().is_empty() || text.starts_with('#') {
            continue;
        }
        let line: Line = serde_json::from_str(&text)
            .map_err(|e| wrong(format!("{e} (each line must be one complete JSON object)")))?;
        let change = AclChange::from_line(line).map_err(|e| wrong(e.to_string()))?;
        if !seen.insert(change.path.clone()) {
            return Err(wrong(format!("{} appears more than once", sanitize(&change.path))));
        }
        changes.push(change);
    }
    Ok(changes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::acl::text::display_acl;

    #[test]
    fn a_plan_is_read_as_it_was_written() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("plan");
        let change = AclChange {
            path: "/a \"b\"".into(),
            acl: vec![Acl { perms: 31, id: Id::new("x509", "CN=a,O=b:c") }, Acl::read_only()],
            was: Some(vec![Acl::open()]),
        };
        std::fs::write(&file, format!("# what\n\n{}\n", change.to_line())).unwrap();
        assert_eq!(read(&file).unwrap(), std::slice::from_ref(&change));
        for bad in [
            "{}",
            r#"{"path":"a","acl":[{"scheme":"world","id":"anyone","perms":"r"}]}"#,
            r#"{"path":"/a","acl":[]}"#,
            r#"{"path":"/a","acl":[{"scheme":"world","id":"anyone","perms":"z"}]}"#,
            r#"{"path":"/a","acl":[{"scheme":"digest","id":"bob:x","perms":"r"}]}"#,
            r#"{"path":"/a","acl":[{"scheme":"world","id":"anyone","perms":"r"}],"version":1}"#,
            &format!("{0}\n{0}", change.to_line()),
        ] {
            std::fs::write(&file, bad).unwrap();
            assert!(matches!(read(&file), Err(CommandError::Usage(_))), "{bad}");
        }
    }

    #[test]
    fn schemes_are_validated_before_anything_is_set() {
        let of = |scheme: &str| {
            let entry = EntryText { scheme: scheme.into(), id: "app".into(), perms: "r".into() };
            AclChange::from_line(Line { path: "/a".into(), acl: vec![entry], was: None })
                .map_err(|e| e.to_string())
        };
        assert!(of("sasl").is_ok() && of("mykdc").is_ok(), "a custom provider may use any scheme name");
        for (typed, remedy) in
            [("SASL", "write sasl"), (" sasl", "write sasl"), ("", "such as"), ("ｓasl", "such as")]
        {
            assert!(of(typed).unwrap_err().contains(remedy), "{typed:?}");
        }
    }

    #[test]
    fn bom_and_crlf_are_accepted_and_other_encodings_are_reported() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("plan");
        let change = AclChange { path: "/a".into(), acl: vec![Acl::read_only()], was: None };
        let text = format!("\u{feff}{}\r\n", change.to_line());
        std::fs::write(&file, &text).unwrap();
        assert_eq!(read(&file).unwrap(), [change]);
        let error_of = |bytes: &[u8]| {
            std::fs::write(&file, bytes).unwrap();
            read(&file).unwrap_err().to_string()
        };
        let wide: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert!(error_of(&wide).contains("the file is encoded as UTF-16: save it as UTF-8"));
        assert!(error_of(b"{\"path\":\"/\xfc\"").contains("line 1: the line is not valid UTF-8"));
    }

    #[test]
    fn no_hash_of_a_password_is_shown() {
        let list = [Acl { perms: 9, id: Id::new("digest", "bob:c2VjcmV0") }];
        assert_eq!(display_acl(&list), "digest:bob:dr");
        assert!(!grants_admin(&list));
    }
}
