//! ACLs as text: for people, and for commands that an operator pastes.

use crate::cli::fault::plain;
use crate::cli::shell;
use crate::types::{Acl, perms};

/// A permission bit and its spellings.
pub struct Permission {
    pub bit: i32,
    pub letter: char,
    pub name: &'static str,
    pub allows: &'static str,
}

/// In the order of `cdrwa`.
pub const PERMISSIONS: [Permission; 5] = [
    Permission { bit: perms::CREATE, letter: 'c', name: "create", allows: "create children" },
    Permission { bit: perms::DELETE, letter: 'd', name: "delete", allows: "delete children" },
    Permission { bit: perms::READ, letter: 'r', name: "read", allows: "read and list" },
    Permission { bit: perms::WRITE, letter: 'w', name: "write", allows: "set data" },
    Permission { bit: perms::ADMIN, letter: 'a', name: "admin", allows: "set the ACL" },
];

/// Permission bits as letters.
pub fn letters(bits: i32) -> String {
    PERMISSIONS
        .iter()
        .filter(|permission| bits & permission.bit != 0)
        .map(|permission| permission.letter)
        .collect()
}

/// A list for people: escaped, and without password hashes.
pub fn shown(list: &[Acl]) -> String {
    let one = |a: &Acl| format!("{}:{}:{}", plain(&a.id.scheme), plain(a.id.name()), letters(a.perms));
    if list.is_empty() { "(empty)".to_owned() } else { list.iter().map(one).collect::<Vec<_>>().join(",") }
}

/// A list as the argument of `setAcl`, if it can be printed and `setAcl` reads it back unchanged.
///
/// That syntax has no escape for the comma between entries, so an id with a comma would become other entries. A digest
/// is either a secret or, when it was read without the admin permission, only a mask.
pub fn set_acl_argument(list: &[Acl]) -> Option<String> {
    let entry = |a: &Acl| format!("{}:{}:{}", a.id.scheme, a.id.id, letters(a.perms));
    let text = list.iter().map(entry).collect::<Vec<_>>().join(",");
    let is_printable =
        !text.contains(crate::types::text::is_control) && list.iter().all(|a| a.id.scheme != "digest");
    let (parsed, complaints) = shell::acl::parse(&text);
    (is_printable && parsed == list && complaints.is_empty()).then_some(text)
}

/// One word for a POSIX shell.
pub fn quoted(text: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/._-:,@=%+".contains(c);
    if text.chars().all(is_plain) { text.to_owned() } else { format!("'{}'", text.replace('\'', "'\\''")) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Id;

    #[test]
    fn only_lists_that_set_acl_reads_back_become_its_argument() {
        let argument = |scheme: &str, id: &str| {
            set_acl_argument(&[Acl { perms: perms::ALL, id: Id::new(scheme, id) }, Acl::read_only()])
        };
        assert_eq!(argument("ip", "::1").as_deref(), Some("ip:::1:cdrwa,world:anyone:r"));
        for (scheme, id) in [
            ("x509", "CN=ops,O=Example"),
            ("sasl", "hbase:cdrwa,world:anyone"),
            ("sasl", "a\nb"),
            ("digest", "bob:x"),
            ("digest", "bob:c2VjcmV0"),
        ] {
            assert_eq!(argument(scheme, id), None, "{id}");
        }
    }
}
