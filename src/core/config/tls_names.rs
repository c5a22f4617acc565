//! The supported TLS protocol versions and cipher suites, under their Java names.
//!
//! The `tls` module configures the TLS library from these names, and has a test that the library supports
//! each of them.

/// The supported cipher suites under their Java (IANA) names, in order of preference. All of them use
/// authenticated encryption.
pub const SUITES: [&str; 9] = [
    "TLS_AES_256_GCM_SHA384",
    "TLS_AES_128_GCM_SHA256",
    "TLS_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256",
];

/// The supported protocol versions.
pub(crate) const PROTOCOLS: [&str; 2] = ["TLSv1.3", "TLSv1.2"];

/// Returns the names in `asked` that are not in `known`, in their original order.
pub(crate) fn unknown<'a>(asked: &'a [String], known: &[&str]) -> Vec<&'a str> {
    asked.iter().map(|s| s.trim()).filter(|s| !s.is_empty() && !known.contains(s)).collect()
}

/// Returns the supported protocol versions that a TLS configuration allows.
///
/// `enabled` takes precedence if it is not empty. Otherwise `protocol` selects a single version. If
/// `protocol` is unset or is `TLS`, Java's name for the whole family, both versions are allowed.
pub fn versions(protocol: Option<&str>, enabled: &[String]) -> Vec<&'static str> {
    let asked: Vec<&str> = match (enabled, protocol) {
        ([], None | Some("TLS")) => PROTOCOLS.to_vec(),
        ([], Some(one)) => vec![one],
        (listed, _) => listed.iter().map(|s| s.trim()).collect(),
    };
    PROTOCOLS.into_iter().filter(|p| asked.contains(p)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exactly_the_listed_versions_are_allowed() {
        let list =
            |text: &str| text.split(',').filter(|s| !s.is_empty()).map(str::to_owned).collect::<Vec<_>>();
        assert_eq!(versions(None, &[]), ["TLSv1.3", "TLSv1.2"]);
        assert_eq!(versions(Some("TLS"), &[]), ["TLSv1.3", "TLSv1.2"]);
        assert_eq!(versions(Some("TLSv1.2"), &[]), ["TLSv1.2"]);
        assert_eq!(versions(Some("TLSv1.2"), &list("TLSv1.3")), ["TLSv1.3"]);
        assert_eq!(versions(None, &list("TLSv1.1, TLSv1.2")), ["TLSv1.2"]);
        assert!(versions(Some("TLSv1.1"), &[]).is_empty());
        let asked = list("TLS_AES_128_GCM_SHA256, TLS_RSA_WITH_AES_128_CBC_SHA");
        assert_eq!(unknown(&asked, &SUITES), ["TLS_RSA_WITH_AES_128_CBC_SHA"]);
    }
}
