//! Selectors, with which limits, policies and groups say which clients they mean.

use std::fmt;
use std::net::IpAddr;

use super::finding::clip;
use super::identity::{ConfiguredId, without_hash};

/// The authentication schemes that identify a client.
const SCHEMES: [&str; 4] = ["sasl", "x509", "digest", "ip"];

/// A set of clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Selector {
    /// `world:anyone`.
    Anyone,
    /// `<scheme>:*`: the clients that have an identity of this scheme.
    Scheme(String),
    /// The clients with this identity, which is written as in an ACL.
    Identity(ConfiguredId),
    /// `group:<name>`: the members of a group in the configuration, or else of the operating system's group.
    Group(String),
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SelectorError {
    #[error("\"{0}\" is not of the form scheme:id")]
    Form(String),
    #[error("\"{0}\" does not use one of the schemes sasl, x509, digest, ip or group")]
    Scheme(String),
    #[error("\"{0}\" is not a valid IP address or network")]
    Network(String),
}

impl Selector {
    pub(super) fn parse(text: &str) -> Result<Selector, SelectorError> {
        let quoted = || clip(&without_hash(text));
        match text.split_once(':') {
            Some(("world", "anyone")) => Ok(Selector::Anyone),
            Some(("group", name)) if !name.is_empty() => Ok(Selector::Group(name.to_owned())),
            Some((_, "")) | None => Err(SelectorError::Form(quoted())),
            Some((scheme, _)) if !SCHEMES.contains(&scheme) => Err(SelectorError::Scheme(quoted())),
            Some((scheme, "*")) => Ok(Selector::Scheme(scheme.to_owned())),
            Some(("ip", network)) if !is_network(network) => Err(SelectorError::Network(quoted())),
            Some((scheme, id)) => Ok(Selector::Identity(ConfiguredId::new(scheme, id))),
        }
    }

    /// Parses a comma-separated list. A certificate's subject contains commas itself, so it extends to the next
    /// item that begins with a word and a colon.
    pub(super) fn parse_list(text: &str) -> Result<Vec<Selector>, SelectorError> {
        let has_scheme = |piece: &str| {
            piece
                .split_once(':')
                .is_some_and(|(word, _)| word.trim().bytes().all(|b| b.is_ascii_alphanumeric()))
        };
        let mut items: Vec<String> = Vec::new();
        for piece in text.split(',').filter(|piece| !piece.trim().is_empty()) {
            match items.last_mut() {
                Some(last) if last.starts_with("x509:") && (last.ends_with('\\') || !has_scheme(piece)) => {
                    // Subjects are compared in the form of RFC 2253, which has no space after a separator.
                    let piece = if last.ends_with('\\') { piece } else { piece.trim_start() };
                    last.extend([",", piece]);
                }
                _ => items.push(piece.trim_start().to_owned()),
            }
        }
        items.iter().map(|item| Selector::parse(item.trim_end())).collect()
    }
}

/// Masks any password hash.
impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Selector::Anyone => f.write_str("world:anyone"),
            Selector::Scheme(scheme) => write!(f, "{scheme}:*"),
            Selector::Identity(id) => id.fmt(f),
            Selector::Group(name) => write!(f, "group:{name}"),
        }
    }
}

fn is_network(text: &str) -> bool {
    let (address, bits) = text.split_once('/').unwrap_or((text, "0"));
    match (address.parse::<IpAddr>(), bits.parse::<u8>()) {
        (Ok(IpAddr::V4(_)), Ok(bits)) => bits <= 32,
        (Ok(IpAddr::V6(_)), Ok(bits)) => bits <= 128,
        _ => false,
    }
}
