//! Parses Kerberos principals of the form `primary@REALM` or `primary/instance@REALM`.
//!
//! # Invariants
//!
//! * Each accepted string denotes exactly one principal. libkrb5 uses a backslash escape when a component
//!   contains a separator or a control character. ZooKeeper's `KerberosName` does not understand escapes and
//!   could read such a string as a different principal, so names with escapes are rejected.
//! * Parsing never panics and takes linear time. The input is limited to [`PRINCIPAL_MAX`] bytes.

use crate::limits::PRINCIPAL_MAX;
use std::fmt;

/// A Kerberos principal with one or two components and a realm, none of which is empty.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Principal {
    /// The first component: the name of the user or service.
    pub primary: String,
    /// The second component, which is the host in a service principal.
    pub instance: Option<String>,
    /// The realm. It is case-sensitive.
    pub realm: String,
}

/// The reason why a string is not a valid [`Principal`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum InvalidPrincipal {
    /// The name is longer than [`PRINCIPAL_MAX`] bytes.
    #[error("the name is too long")]
    TooLong,
    /// There is no realm.
    #[error("the name has no realm")]
    NoRealm,
    /// The realm contains `@` or `/`.
    #[error("the realm contains @ or /")]
    BadRealm,
    /// There are more than two components.
    #[error("the name has more than two components")]
    TooManyComponents,
    /// A component or the realm is empty.
    #[error("a part of the name is empty")]
    Empty,
    /// The name contains a backslash, which escapes a `/`, an `@`, a backslash or a control character in a
    /// component.
    #[error("a component of the name contains an escaped character")]
    Escape,
    /// The name contains a control character or a line separator.
    #[error("the name contains a control character")]
    Control,
    /// The name contains U+FFFD, which is substituted for invalid UTF-8. Different principals could therefore
    /// have produced the same string.
    #[error("the name is not valid UTF-8")]
    NotText,
}

/// Returns whether `c` is a control character or a Unicode line or paragraph separator.
pub(super) fn is_control(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}' | '\u{2029}')
}

impl Principal {
    /// Parses a full principal, including its realm.
    ///
    /// # Errors
    ///
    /// Returns an error that describes what is wrong with the name.
    pub fn parse(text: &str) -> Result<Principal, InvalidPrincipal> {
        if text.len() > PRINCIPAL_MAX {
            return Err(InvalidPrincipal::TooLong);
        }
        if text.chars().any(is_control) {
            return Err(InvalidPrincipal::Control);
        }
        if text.contains('\u{fffd}') {
            return Err(InvalidPrincipal::NotText);
        }
        if text.contains('\\') {
            return Err(InvalidPrincipal::Escape);
        }
        let (name, realm) = text.split_once('@').ok_or(InvalidPrincipal::NoRealm)?;
        if realm.contains(['@', '/']) {
            return Err(InvalidPrincipal::BadRealm);
        }
        let mut components = name.split('/');
        let primary = components.next().unwrap_or_default();
        let instance = components.next();
        if components.next().is_some() {
            return Err(InvalidPrincipal::TooManyComponents);
        }
        if primary.is_empty() || instance == Some("") || realm.is_empty() {
            return Err(InvalidPrincipal::Empty);
        }
        Ok(Principal {
            primary: primary.to_owned(),
            instance: instance.map(str::to_owned),
            realm: realm.to_owned(),
        })
    }

    /// Returns the realm, the primary and the instance if there is one. A rule refers to them as `$0`, `$1`
    /// and `$2`.
    pub(super) fn parts(&self) -> Vec<&str> {
        let named = [self.realm.as_str(), self.primary.as_str()];
        named.into_iter().chain(self.instance.as_deref()).collect()
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.primary)?;
        if let Some(instance) = &self.instance {
            write!(f, "/{instance}")?;
        }
        write!(f, "@{}", self.realm)
    }
}

/// Returns whether `id` may be used in a `sasl` ACL entry.
///
/// This follows ZooKeeper's name parser, which is more lenient than [`Principal::parse`]. That parser accepts
/// any string without `@`. A string with `@` may have up to two components and one realm, any of which may be
/// empty.
pub(in crate::auth) fn valid_acl_id(id: &str) -> bool {
    let Some((name, realm)) = id.split_once('@') else { return true };
    name.matches('/').count() <= 1 && !realm.contains(['@', '/'])
}

/// Returns the first component and the realm of a `sasl` ID.
pub(in crate::auth) fn short_and_realm(id: &str) -> (&str, Option<&str>) {
    let (name, realm) = match id.split_once('@') {
        Some((name, realm)) => (name, Some(realm)),
        None => (id, None),
    };
    (name.split('/').next().unwrap_or_default(), realm)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_principals_round_trip() {
        for good in ["hdfs@R", "hdfs/hadoop.r.com@R.COM", "a b@R", "ü@R", "72C0CF82_CD45@72C0_CF"] {
            assert_eq!(Principal::parse(good).map(|p| p.to_string()), Ok(good.to_owned()), "{good}");
        }
    }

    #[test]
    fn invalid_principals_are_rejected_with_the_right_reason() {
        for (bad, why) in [
            ("", InvalidPrincipal::NoRealm),
            ("hdfs", InvalidPrincipal::NoRealm),
            ("hdfs/h", InvalidPrincipal::NoRealm),
            ("a/b/c@R", InvalidPrincipal::TooManyComponents),
            ("a/b/@R", InvalidPrincipal::TooManyComponents),
            ("@R", InvalidPrincipal::Empty),
            ("/h@R", InvalidPrincipal::Empty),
            ("a/@R", InvalidPrincipal::Empty),
            ("a@", InvalidPrincipal::Empty),
            ("a@R@S", InvalidPrincipal::BadRealm),
            ("a@R/S", InvalidPrincipal::BadRealm),
            (r"a\/b@R", InvalidPrincipal::Escape),
            (r"a\@S@R", InvalidPrincipal::Escape),
            ("a\n@R", InvalidPrincipal::Control),
            ("a@R\0", InvalidPrincipal::Control),
            ("a\u{2028}@R", InvalidPrincipal::Control),
            ("a\u{fffd}@R", InvalidPrincipal::NotText),
        ] {
            assert_eq!(Principal::parse(bad), Err(why), "{bad:?}");
        }
        assert_eq!(
            Principal::parse(&format!("{}@R", "a".repeat(PRINCIPAL_MAX))),
            Err(InvalidPrincipal::TooLong)
        );
    }

    #[test]
    fn acl_ids_are_validated_as_in_zookeeper() {
        for good in ["", "hdfs", "a/b/c", "hdfs/h@R", "@R", "a@", "a/@R", "/h"] {
            assert!(valid_acl_id(good), "{good}");
        }
        for bad in ["a/b/c@R", "a@R@S", "a@R/S", "@@"] {
            assert!(!valid_acl_id(bad), "{bad}");
        }
    }
}
