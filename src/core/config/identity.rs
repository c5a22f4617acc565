//! Identities in the configuration (`admin.auth.<role>.<n>`, `limit.<name>.who`), which may contain a
//! password hash.

use std::borrow::Cow;
use std::fmt;

use super::secret::Secret;

/// Schemes whose ids are not secret.
const PUBLIC_SCHEMES: [&str; 5] = ["sasl", "x509", "ip", "world", "group"];

/// A configured `scheme:id`. Its `Display` output masks any password hash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfiguredId {
    scheme: String,
    id: Secret,
}

impl ConfiguredId {
    pub fn new(scheme: &str, id: &str) -> ConfiguredId {
        ConfiguredId { scheme: scheme.to_owned(), id: Secret::new(id) }
    }

    /// Splits `scheme:id`. Text without a colon gets an empty scheme, which matches no client.
    pub fn parse(text: &str) -> ConfiguredId {
        let (scheme, id) = text.split_once(':').unwrap_or(("", text));
        ConfiguredId::new(scheme, id)
    }

    pub fn scheme(&self) -> &str {
        &self.scheme
    }

    /// Returns the name in `group:<name>`.
    pub fn group(&self) -> Option<&str> {
        (self.scheme == "group").then(|| self.id.reveal())
    }

    pub fn id(&self) -> &Secret {
        &self.id
    }
}

impl fmt::Display for ConfiguredId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.scheme, shown_id(&self.scheme, self.id.reveal()))
    }
}

/// Returns a configured value with any password hash replaced by `***`.
///
/// Error messages quote mistyped values such as `user:hash` and `Digest:user:hash`. To cover those as well,
/// this masks the id of every scheme that is not known to be public.
pub(crate) fn without_hash(text: &str) -> Cow<'_, str> {
    match text.split_once(':') {
        // A value that starts with a slash is a znode path, which may contain a colon.
        Some((scheme, id)) if !text.starts_with('/') => format!("{scheme}:{}", shown_id(scheme, id)).into(),
        _ => text.into(),
    }
}

fn shown_id<'a>(scheme: &str, id: &'a str) -> Cow<'a, str> {
    // A digest identity can be embedded in the id of a public scheme by mistake, as in
    // `sasl:ops,digest:bob:hash`.
    let has_digest = id.to_ascii_lowercase().contains("digest:");
    if matches!(id, "" | "*") || (PUBLIC_SCHEMES.contains(&scheme) && !has_digest) {
        return id.into();
    }
    match id.split_once(':') {
        Some((user, _hash)) if scheme == "digest" => format!("{user}:***").into(),
        _ => "***".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_are_hidden_also_in_mistyped_values() {
        for (text, shown) in [
            ("digest:bob:HASH", "digest:bob:***"),
            ("digest:bob:HASH:cdrwa", "digest:bob:***"),
            ("digest:HASH", "digest:***"),
            ("bob:HASH", "bob:***"),
            ("Digest:bob:HASH", "Digest:***"),
            ("sasl:ops,digest:bob:HASH", "sasl:***"),
        ] {
            let id = ConfiguredId::parse(text);
            assert_eq!([without_hash(text).into_owned(), id.to_string()], [shown; 2]);
            assert!(!format!("{id:?}").contains("HASH"));
        }
        for text in ["digest:*", "sasl:ops@EXAMPLE.COM", "ip:::1", "x509:CN=a,O=b", "/a:b", "100"] {
            assert_eq!(without_hash(text), text);
        }
    }
}
