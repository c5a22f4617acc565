//! Formats and validates Kerberos principal names, such as `name/host@REALM`.
//!
//! Separators and some control characters inside a component are escaped with a backslash, as libkrb5 does.
//! This keeps different principals from having the same text form.

use crate::auth::reason::Reason;
use crate::auth::sasl::AuthRefusal;

/// Converts a name to text, replacing invalid UTF-8.
pub(super) fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Escapes a name component, or a realm if `realm` is true, as libkrb5 does. A slash in a realm is not
/// escaped.
fn escaped(component: &str, realm: bool) -> String {
    let mut out = String::with_capacity(component.len());
    for c in component.chars() {
        match c {
            '\n' => out.push_str("\\n"),
            '\t' => out.push_str("\\t"),
            '\u{8}' => out.push_str("\\b"),
            '\0' => out.push_str("\\0"),
            '/' if realm => out.push('/'),
            '/' | '@' | '\\' => out.extend(['\\', c]),
            c => out.push(c),
        }
    }
    out
}

/// Escapes the components and joins them with slashes.
pub(super) fn join(components: &[String]) -> String {
    let parts: Vec<String> = components.iter().map(|c| escaped(c, false)).collect();
    parts.join("/")
}

/// Appends the realm to a name that is already escaped.
pub(super) fn full(name: &str, realm: &str) -> String {
    format!("{name}@{}", escaped(realm, true))
}

/// Returns the first component of a formatted name.
pub(super) fn primary(name: &str) -> &str {
    name.split(['/', '@']).next().unwrap_or(name)
}

/// Checks that an authenticated principal can be used as an identity. It must have the form `name@REALM` or
/// `name/host@REALM`, and must not contain escaped characters.
///
/// # Errors
///
/// Returns a refusal with [`Reason::NameShape`] for any other name.
pub(super) fn validate_identity(proven: &[u8]) -> Result<&str, AuthRefusal> {
    let shape = |who: &str, what: &str| Err(AuthRefusal::new(Reason::NameShape, what).with_peer_name(who));
    let Ok(name) = std::str::from_utf8(proven) else {
        return shape(&text(proven), "the name is not UTF-8");
    };
    if name.contains('\\') || name.chars().any(char::is_control) {
        return shape(name, "the name has characters that need escaping");
    }
    let Some((local, realm)) = name.split_once('@') else {
        return shape(name, "the name has no realm");
    };
    if realm.is_empty() || realm.contains('@') {
        return shape(name, "the name does not have exactly one realm");
    }
    // RFC 6111 reserves these names. They include the anonymous principal.
    if name.starts_with("WELLKNOWN/") {
        return shape(name, "the name is anonymous or otherwise reserved");
    }
    let mut components = local.split('/');
    let fine = components.clone().count() <= 2 && components.all(|c| !c.is_empty());
    if fine { Ok(name) } else { shape(name, "the name does not have one or two non-empty components") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_written_as_libkrb5_prints_them() {
        let joined = join(&["a/b".to_owned(), "c@d\\e\n".to_owned()]);
        assert_eq!(joined, "a\\/b/c\\@d\\\\e\\n");
        assert_eq!(full("alice", "R/S@T"), "alice@R/S\\@T");
        assert_eq!(primary("zookeeper/zk1@R"), "zookeeper");
        assert_eq!(primary("zookeeper"), "zookeeper");
    }

    #[test]
    fn an_identity_has_one_or_two_components_and_a_realm() {
        for good in ["alice@ZK.TEST", "zookeeper/hadoop.hadoop.com@HADOOP.COM", "a@72C0CF82_CD45"] {
            assert_eq!(validate_identity(good.as_bytes()).unwrap(), good);
        }
        let bad =
            ["alice", "alice@", "@R", "a/b/c@R", "a//b@R", "/b@R", "a/@R", "a@R@S", "a\\/b@R", "a\\@b@R"];
        for bad in bad.into_iter().chain(["a\n@R", "WELLKNOWN/ANONYMOUS@WELLKNOWN:ANONYMOUS"]) {
            assert_eq!(validate_identity(bad.as_bytes()).unwrap_err().reason, Reason::NameShape, "{bad:?}");
        }
        assert!(validate_identity(b"\xff@R").is_err());
    }
}
