//! Parses ACLs in the shell's syntax, `scheme:id:perms,…`.

use crate::types::{Acl, Id, perms};

/// Parses an ACL, and returns its entries together with any warnings.
///
/// A malformed entry or an unknown permission letter is skipped, and produces a warning in the wording of
/// `zkCli.sh`.
pub fn parse(text: &str) -> (Vec<Acl>, Vec<String>) {
    let mut list = Vec::new();
    let mut complaints = Vec::new();
    for entry in text.split(',') {
        // The ID may itself contain colons, as IPv6 addresses and digests do, so split at the first and the
        // last.
        let parts = entry.split_once(':').and_then(|(scheme, rest)| Some((scheme, rest.rsplit_once(':')?)));
        let Some((scheme, (id, letters))) = parts else {
            complaints.push(format!("{entry} does not have the form scheme:id:perm"));
            continue;
        };
        let mut bits = 0;
        for letter in letters.chars() {
            bits |= match letter {
                'r' => perms::READ,
                'w' => perms::WRITE,
                'c' => perms::CREATE,
                'd' => perms::DELETE,
                'a' => perms::ADMIN,
                other => {
                    complaints.push(format!("Unknown perm type: {other}"));
                    0
                }
            };
        }
        list.push(Acl { perms: bits, id: Id::new(scheme, id) });
    }
    (list, complaints)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_entries_are_parsed_and_invalid_ones_are_reported() {
        let (list, complaints) = parse("world:anyone:cdrwa,ip:::1:r,nonsense,digest:u:h:rx");
        assert_eq!(
            list,
            [
                Acl::open(),
                Acl { perms: perms::READ, id: Id::new("ip", "::1") },
                Acl { perms: perms::READ, id: Id::new("digest", "u:h") },
            ]
        );
        assert_eq!(complaints, ["nonsense does not have the form scheme:id:perm", "Unknown perm type: x"]);
    }
}
