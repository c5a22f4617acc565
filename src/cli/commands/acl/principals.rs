//! The list of existing principals for `acl audit --principals`.
//!
//! An ACL entry for anybody else is reported as an orphan, which the operator may then remove. A line that is not one name,
//! such as a row of a table, is therefore an error: taken literally, it would make an orphan of the principal in it.

use std::collections::BTreeSet;
use std::path::Path;

use crate::auth::names::NamePolicy;
use crate::common::error::{CommandError, sanitize};
use crate::common::list_file::{ListEntry, read_list};
use crate::config::grammar::{is_digest, is_principal, is_subject};
use crate::host::server_config::{ServerConfig, qualified};
use crate::kerberos;
use crate::types::Id;

/// The reason why a line is refused. Only its beginning is quoted, because a password hash may follow a colon.
#[derive(Debug, thiserror::Error)]
enum EntryError {
    #[error(
        "\"{0}\" is not one principal, user name or scheme:id; put one on each line, without headings, other columns or \
         comments after it, and write an unusual name in double quotes"
    )]
    NotAName(String),
    #[error("\"{0}\" stands for several principals; list the principal of each host")]
    Placeholder(String),
}

/// What a list says about an identity.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Listing {
    Listed,
    Absent,
    /// It is not listed, but the server may map one of the listed principals to it.
    Unknown,
}

#[derive(Default)]
pub(crate) struct KnownPrincipals {
    /// The entries, and the identities that they are mapped to.
    names: BTreeSet<String>,
    /// Whether the list has Kerberos principals, and the server's rules for mapping them are not available.
    lacks_rules: bool,
}

impl KnownPrincipals {
    pub(super) fn read(file: &Path, context: &ServerConfig) -> Result<KnownPrincipals, CommandError> {
        let policy = kerberos::name_policy(&context.settings, &context.krb5)
            .map_err(|e| CommandError::Usage(e.to_string()))?;
        let mut known = KnownPrincipals::default();
        read_list(file, |entry| known.add(entry, &policy, context))?;
        if known.names.is_empty() {
            let why = "lists no principals, so every entry would be an orphan; check the name of the file";
            return Err(CommandError::Usage(format!("{} {why}", file.display())));
        }
        Ok(known)
    }

    fn add(
        &mut self,
        entry: ListEntry<'_>,
        policy: &NamePolicy,
        context: &ServerConfig,
    ) -> Result<(), EntryError> {
        let text = entry.text();
        if matches!(entry, ListEntry::Plain(_)) && !is_one_name(text) {
            return Err(EntryError::NotAName(beginning(text)));
        }
        self.names.insert(text.to_owned());
        if let Some(("digest", id)) = text.split_once(':') {
            self.names.insert(Id::new("digest", id).to_string());
        }
        if text.contains([':', '=']) {
            return Ok(());
        }
        self.lacks_rules |= context.config.is_none() && text.contains(['@', '/']);
        // An entry that the rules reject is still compared as it is written.
        let id = policy.id_of(&qualified(text, context)).ok();
        if id.as_deref().unwrap_or(text).contains("/_HOST") {
            return Err(EntryError::Placeholder(beginning(text)));
        }
        // The scheme makes the mapped id match exactly. As a bare user name, it would also match the same name in any
        // other realm.
        self.names.extend(id.map(|id| format!("sasl:{id}")));
        Ok(())
    }

    /// An identity may be listed by its whole id, by its first component (the user name), or as `scheme:id`, for a digest
    /// also without the hash.
    pub(super) fn look_up(&self, scheme: &str, id: &str) -> Listing {
        let first = match scheme {
            "sasl" => id.split(['/', '@']).next(),
            "digest" => id.split(':').next(),
            _ => None,
        };
        let with_scheme = Id::new(scheme, id).to_string();
        if [Some(id), first, Some(with_scheme.as_str())]
            .into_iter()
            .flatten()
            .any(|name| self.names.contains(name))
        {
            Listing::Listed
        } else if scheme == "sasl" && self.lacks_rules {
            Listing::Unknown
        } else {
            Listing::Absent
        }
    }

    #[cfg(test)]
    pub(super) fn of(names: &[&str]) -> KnownPrincipals {
        KnownPrincipals { names: names.iter().map(|&name| name.to_owned()).collect(), lacks_rules: false }
    }
}

fn is_one_name(text: &str) -> bool {
    // The shortest hash is that of SHA-1. Without this, a name that is followed by permissions would pass.
    let has_hash = |id: &str| is_digest(id) && id.rsplit(':').next().is_some_and(|hash| hash.len() >= 28);
    match text.split_once(':') {
        Some(("sasl", id)) => is_principal(id),
        Some(("digest", id)) => is_principal(id) || has_hash(id),
        Some(("x509", id)) => is_subject(id),
        // Such entries are never orphans.
        Some(("ip" | "world", id)) => !id.contains([' ', '\t', ',', ';']),
        _ => is_principal(text) || is_subject(text) || has_hash(text),
    }
}

/// Returns `text` up to where a password hash could begin.
fn beginning(text: &str) -> String {
    let scheme =
        ["sasl:", "digest:", "x509:"].into_iter().find(|scheme| text.starts_with(scheme)).unwrap_or_default();
    match text[scheme.len()..].split_once(':') {
        Some((name, _)) => sanitize(&format!("{scheme}{name}:...")),
        None => sanitize(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HASH: &str = "VGhpcyBpcyBub2JvZHkncyBrZXk=";

    /// Reads `text` with the rules of a site that removes the realm from principals.
    fn read(text: &str, has_rules: bool) -> Result<KnownPrincipals, String> {
        let dir = tempfile::tempdir().unwrap();
        let [krb5_conf, list] = ["krb5.conf", "principals"].map(|name| dir.path().join(name));
        std::fs::write(&krb5_conf, "[libdefaults]\ndefault_realm = EXAMPLE.COM\n").unwrap();
        std::fs::write(&list, text).unwrap();
        let mut context = ServerConfig::new(None, &[], Some(krb5_conf));
        context.settings.auth.kerberos_remove_realm_from_principal = has_rules;
        context.config = has_rules.then(|| "zoo.cfg".into());
        KnownPrincipals::read(&list, &context).map_err(|error| error.to_string())
    }

    #[test]
    fn a_principal_is_known_by_its_mapped_id_or_by_its_identity() {
        let text = format!(
            "\u{feff}alice@EXAMPLE.COM\r\nsasl:bob\ndigest:carol\ndigest:dave:{HASH}\nCN=ops,O=Example\n\
             \"odd name\"\n\"nn/h1@EXAMPLE.COM\"\nK/M@EXAMPLE.COM\nip:10.0.0.0/8\n"
        );
        let known = read(&text, true).unwrap();
        for id in ["alice", "alice@EXAMPLE.COM", "bob", "odd name", "nn/h1"] {
            assert_eq!(known.look_up("sasl", id), Listing::Listed, "{id}");
        }
        for user in ["carol", "dave"] {
            assert_eq!(known.look_up("digest", &format!("{user}:{HASH}")), Listing::Listed, "{user}");
        }
        assert_eq!(known.look_up("x509", "CN=ops,O=Example"), Listing::Listed);
        for id in ["alice@OTHER.COM", "carol", "dave"] {
            assert_eq!(known.look_up("sasl", id), Listing::Absent, "{id}");
        }
    }

    #[test]
    fn a_line_that_is_not_one_name_is_refused() {
        let digest = format!("digest:a:{HASH}:cdrwa");
        for line in [
            "host,description,principal name,principal type",
            "h1.example.com,/HDFS/NAMENODE,nn/h1.example.com@EXAMPLE.COM,SERVICE",
            "Keytab name: FILE:/etc/security/keytabs/nn.keytab",
            "   2 nn/h1.example.com@EXAMPLE.COM",
            "alice;bob",
            "alice,",
            "alice # operations",
            "'alice'",
            "alice\u{200b}",
            "sasl:alice:cdrwa",
            "alice:cdrwa",
            "nn/_HOST@EXAMPLE.COM",
            "x509:CN=ops, O=Example",
            &digest,
        ] {
            let error = read(&format!("bob\n{line}\n"), true).err().unwrap_or_default();
            assert!(error.contains("principals: line 2: ") && !error.contains(HASH), "{line}: {error}");
        }
        assert!(read("# nobody\n", true).err().unwrap().contains("lists no principals"));
    }

    #[test]
    fn without_the_rules_of_the_server_an_unlisted_id_is_no_orphan() {
        let principals = read("alice@EXAMPLE.COM\n", false).unwrap();
        assert_eq!(principals.look_up("sasl", "alice@EXAMPLE.COM"), Listing::Listed);
        assert_eq!(principals.look_up("sasl", "alice"), Listing::Unknown);
        assert_eq!(principals.look_up("x509", "CN=a"), Listing::Absent);
        assert_eq!(read("alice\nsasl:nn/h1@R\n", false).unwrap().look_up("sasl", "bob"), Listing::Absent);
    }
}
