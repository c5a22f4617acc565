//! A plan: one JSON object a line, a znode and the ACL it shall have.
//!
//! # Invariants
//!
//! * What was read can be set: a path, a list that is not empty, permissions, no masked digest.

use super::text::{PERMISSIONS, letters};
use crate::cli::fault::{Fault, plain};
use crate::config::properties::byte_order_mark;
use crate::limits::ACL_PLAN_BYTES;
use crate::types::{Acl, Id, path, perms};
use serde::{Deserialize, Serialize};
use std::collections::HashSet;
use std::fs::File;
use std::io::{BufRead, BufReader, ErrorKind, Read as _};
use std::path::Path;

/// An entry of an ACL as a plan has it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EntryText {
    scheme: String,
    id: String,
    perms: String,
}

/// A line of a plan.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Line {
    /// The znode.
    pub path: String,
    /// The ACL it shall have.
    acl: Vec<EntryText>,
    /// The ACL it must have before; without it, any.
    #[serde(skip_serializing_if = "Option::is_none")]
    was: Option<Vec<EntryText>>,
}

/// A znode and what shall become of it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AclChange {
    /// The znode.
    pub path: String,
    /// The ACL it shall have.
    pub acl: Vec<Acl>,
    /// The ACL it must have before.
    pub was: Option<Vec<Acl>>,
}

impl AclChange {
    /// Its line of a plan.
    pub fn to_line(&self) -> String {
        let line =
            Line { path: self.path.clone(), acl: texts(&self.acl), was: self.was.as_deref().map(texts) };
        // Texts alone: nothing that JSON cannot say.
        serde_json::to_string(&line).unwrap_or_default()
    }

    fn of(line: Line) -> Result<AclChange, String> {
        path::validate(&line.path).map_err(|e| format!("the path is none of a znode: {e:?}"))?;
        let acl = entries(&line.acl)?;
        line.acl.iter().try_for_each(|entry| scheme(&entry.scheme))?;
        if acl.is_empty() {
            return Err("the ACL is empty, which would allow everybody everything".to_owned());
        }
        Ok(AclChange { path: line.path, acl, was: line.was.as_deref().map(entries).transpose()? })
    }
}

/// Servers tell schemes apart by each letter: one that was typed otherwise would be refused in the middle of the plan.
fn scheme(text: &str) -> Result<(), String> {
    const KNOWN: [&str; 6] = ["world", "auth", "digest", "ip", "sasl", "x509"];
    let meant = text.trim().to_lowercase();
    match KNOWN.iter().find(|known| **known == meant && **known != text) {
        Some(known) => Err(format!("there is no scheme {text:?}: write {known}")),
        None if text.is_empty() || !text.chars().all(|c| c.is_ascii_graphic()) => {
            Err(format!("there is no scheme {text:?}: write one such as {}", KNOWN.join(", ")))
        }
        None => Ok(()),
    }
}

fn texts(list: &[Acl]) -> Vec<EntryText> {
    let text =
        |a: &Acl| EntryText { scheme: a.id.scheme.clone(), id: a.id.id.clone(), perms: letters(a.perms) };
    list.iter().map(text).collect()
}

fn entries(list: &[EntryText]) -> Result<Vec<Acl>, String> {
    let entry = |e: &EntryText| {
        if is_masked(&e.scheme, &e.id) {
            return Err("a digest is masked (:x): read the ACLs as somebody with ADMIN".to_owned());
        }
        Ok(Acl { perms: bits(&e.perms)?, id: Id::new(e.scheme.as_str(), e.id.as_str()) })
    };
    list.iter().map(entry).collect()
}

/// Does a client without ADMIN see such an id in the place of a digest?
pub fn is_masked(scheme: &str, id: &str) -> bool {
    scheme == "digest" && id.ends_with(":x")
}

/// Letters of `cdrwa` as bits.
pub fn bits(text: &str) -> Result<i32, String> {
    let bit = |c: char| PERMISSIONS.iter().find(|p| p.letter == c).map(|p| p.bit);
    let all = text
        .chars()
        .map(|c| bit(c).ok_or_else(|| format!("{}: permissions are letters of cdrwa", plain(text))));
    all.collect::<Result<Vec<i32>, String>>().map(|bits| bits.into_iter().fold(0, |a, b| a | b))
}

/// Does anybody hold ADMIN?
pub fn somebody_rules(list: &[Acl]) -> bool {
    list.iter().any(|a| a.perms & perms::ADMIN != 0)
}

/// Opens a plan behind its byte order mark, if it has one.
fn open(file: &Path) -> Result<impl BufRead, Fault> {
    let open = File::open(file).map_err(|e| Fault::io("cannot read", file, &e))?;
    let len = open.metadata().map_err(|e| Fault::io("cannot read", file, &e))?.len();
    if len > ACL_PLAN_BYTES as u64 {
        let what =
            format!("{}: {len} bytes, at most {ACL_PLAN_BYTES} are read: split the plan", file.display());
        return Err(Fault::Usage(what));
    }
    let mut lines = BufReader::new(open.take(ACL_PLAN_BYTES as u64));
    let start = lines.fill_buf().map_err(|e| Fault::io("cannot read", file, &e))?;
    let mark = byte_order_mark(start).map_err(|bad| {
        let (what, cure) = bad.explain();
        Fault::Usage(format!("{}: {what}: {cure}", file.display()))
    })?;
    lines.consume(mark);
    Ok(lines)
}

/// Reads a plan whole.
pub fn read(file: &Path) -> Result<Vec<AclChange>, Fault> {
    let (mut changes, mut seen) = (Vec::new(), HashSet::new());
    for (i, text) in open(file)?.lines().enumerate() {
        let wrong = |what: String| {
            Fault::Usage(format!("{}, line {}: {what}; nothing was changed", file.display(), i + 1))
        };
        let text = match text {
            Ok(text) => text,
            Err(e) if e.kind() == ErrorKind::InvalidData => {
                return Err(wrong("its letters are not in UTF-8: save the plan as UTF-8".to_owned()));
            }
            Err(e) => return Err(Fault::io("cannot read", file, &e)),
        };
        if text.trim().is_empty() || text.starts_with('#') {
            continue;
        }
        let line: Line = serde_json::from_str(&text)
            .map_err(|e| wrong(format!("{e} (each line is one JSON object, whole)")))?;
        let change = AclChange::of(line).map_err(wrong)?;
        if !seen.insert(change.path.clone()) {
            return Err(wrong(format!("{} comes twice", plain(&change.path))));
        }
        changes.push(change);
    }
    Ok(changes)
}

#[cfg(test)]
mod tests {
    use super::super::text::shown;
    use super::*;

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
            assert!(matches!(read(&file), Err(Fault::Usage(_))), "{bad}");
        }
    }

    #[test]
    fn schemes_are_judged_before_anything_is_set() {
        let of = |scheme: &str| {
            let entry = EntryText { scheme: scheme.into(), id: "app".into(), perms: "r".into() };
            AclChange::of(Line { path: "/a".into(), acl: vec![entry], was: None })
        };
        assert!(of("sasl").is_ok() && of("mykdc").is_ok(), "a provider of one's own has its own name");
        for (typed, cure) in
            [("SASL", "write sasl"), (" sasl", "write sasl"), ("", "such as"), ("ｓasl", "such as")]
        {
            assert!(of(typed).unwrap_err().contains(cure), "{typed:?}");
        }
    }

    #[test]
    fn a_plan_may_have_been_through_an_editor() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("plan");
        let change = AclChange { path: "/a".into(), acl: vec![Acl::read_only()], was: None };
        let text = format!("\u{feff}{}\r\n", change.to_line());
        std::fs::write(&file, &text).unwrap();
        assert_eq!(read(&file).unwrap(), [change]);
        let told = |bytes: &[u8]| {
            std::fs::write(&file, bytes).unwrap();
            read(&file).unwrap_err().to_string()
        };
        let wide: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert!(told(&wide).contains("saved as UTF-16: save it as UTF-8"));
        assert!(told(b"{\"path\":\"/\xfc\"").contains("line 1: its letters are not in UTF-8"));
    }

    #[test]
    fn no_hash_of_a_password_is_shown() {
        let list = [Acl { perms: 9, id: Id::new("digest", "bob:c2VjcmV0") }];
        assert_eq!(shown(&list), "digest:bob:dr");
        assert!(!somebody_rules(&list));
    }
}
