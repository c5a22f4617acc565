//! Validated host, realm and user names for `oxkeeper setup`.
//!
//! # Invariants
//!
//! * A name consists of ASCII letters, digits, `.`, `-` and `_`, and does not start with `.` or `-`. It
//!   therefore needs no quoting in a shell word, a kadmin command, or a properties, JAAS or XML file, and it
//!   is a single path component. The templates rely on this instead of escaping.
//! * Names that are read back from files go through the same checks.

use std::fmt;
use std::net::Ipv4Addr;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The maximum length of a DNS name.
const LONGEST_NAME: usize = 253;
/// The maximum length of one label of a DNS name.
const LONGEST_LABEL: usize = 63;

#[derive(Debug, thiserror::Error)]
pub(crate) enum BadName {
    #[error("expected a host name without a port, consisting of letters, digits, hyphens and dots")]
    Host,
    #[error("expected a realm of letters, digits, '.', '-' and '_', such as EXAMPLE.COM")]
    Realm,
    #[error("expected a name of letters, digits, '.', '-' and '_', without a host or realm")]
    User,
}

/// An IPv4 address, or a host name in lower case, which is how Kerberos clients spell it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Host(String);

/// A Kerberos realm.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Realm(String);

/// A Kerberos principal with a single component, without its realm.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct User(String);

impl Host {
    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    pub(crate) fn is_address(&self) -> bool {
        self.0.parse::<Ipv4Addr>().is_ok()
    }
}

impl FromStr for Host {
    type Err = BadName;

    fn from_str(text: &str) -> Result<Self, BadName> {
        let is_label = |label: &str| {
            (1..=LONGEST_LABEL).contains(&label.len())
                && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
                && !label.starts_with('-')
                && !label.ends_with('-')
        };
        let host = Host(text.to_ascii_lowercase());
        // A numeric last label is a mistyped address, which TLS clients do not accept as a name either.
        let ends_in_number = text.rsplit('.').take(1).all(|label| label.bytes().all(|b| b.is_ascii_digit()));
        let is_name = text.len() <= LONGEST_NAME && text.split('.').all(is_label) && !ends_in_number;
        if is_name || host.is_address() { Ok(host) } else { Err(BadName::Host) }
    }
}

pub(super) fn is_plain_word(text: &str) -> bool {
    (1..=LONGEST_NAME).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
        && !text.starts_with(['.', '-'])
}

impl FromStr for Realm {
    type Err = BadName;

    fn from_str(text: &str) -> Result<Self, BadName> {
        is_plain_word(text).then(|| Realm(text.to_owned())).ok_or(BadName::Realm)
    }
}

impl FromStr for User {
    type Err = BadName;

    fn from_str(text: &str) -> Result<Self, BadName> {
        is_plain_word(text).then(|| User(text.to_owned())).ok_or(BadName::User)
    }
}

impl TryFrom<String> for Host {
    type Error = BadName;

    fn try_from(text: String) -> Result<Self, BadName> {
        text.parse()
    }
}

impl TryFrom<String> for Realm {
    type Error = BadName;

    fn try_from(text: String) -> Result<Self, BadName> {
        text.parse()
    }
}

impl TryFrom<String> for User {
    type Error = BadName;

    fn try_from(text: String) -> Result<Self, BadName> {
        text.parse()
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Display for Realm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Display for User {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
