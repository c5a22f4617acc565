//! Decodes and validates the request target, which consists of the path and the query.
//!
//! # Invariants
//!
//! * A decoded path starts with `/`. It has no `.` or `..` segments, control characters, backslashes or
//!   percent-encoded slashes.
//! * The target is percent-decoded exactly once. If any part of it is invalid, the whole request is rejected.

use crate::limits::HTTP_PARAMETERS;

/// The decoded path and query of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestTarget {
    pub path: String,
    /// The query parameters, in their original order.
    pub query: Vec<(String, String)>,
}

/// Decodes and validates the raw path and query of a request.
///
/// # Errors
///
/// Returns a message for the client that describes what is invalid.
pub fn parse(path: &str, query: Option<&str>) -> Result<RequestTarget, &'static str> {
    if !path.starts_with('/') {
        return Err("the request path must start with a slash");
    }
    let mut segments = Vec::new();
    // Split before decoding, so that an encoded slash can be recognized and rejected.
    for raw in path.split('/').skip(1) {
        let segment = decode(raw, false)?;
        if segment == "." || segment == ".." {
            return Err("the path must not contain . or .. segments");
        }
        if segment.contains(['/', '\\']) || segment.chars().any(char::is_control) {
            return Err("the path contains characters that are not allowed");
        }
        segments.push(segment);
    }
    let path = segments.iter().flat_map(|segment| ["/", segment]).collect();
    let query = query.map(parameters).transpose()?.unwrap_or_default();
    Ok(RequestTarget { path, query })
}

/// Parses a query of the form `name=value&name=value`.
fn parameters(query: &str) -> Result<Vec<(String, String)>, &'static str> {
    let parts = query.split('&').filter(|part| !part.is_empty());
    let mut read = Vec::new();
    for part in parts {
        if read.len() == HTTP_PARAMETERS {
            return Err("the query has too many parameters");
        }
        let (name, value) = part.split_once('=').unwrap_or((part, ""));
        read.push((decode(name, true)?, decode(value, true)?));
    }
    Ok(read)
}

/// Decodes `%XX` escapes. If `form` is set, `+` is also decoded as a space.
fn decode(text: &str, form: bool) -> Result<String, &'static str> {
    const ESCAPE: &str = "a percent sign is not followed by two hexadecimal digits";
    let digit = |byte: Option<u8>| byte.and_then(|b| char::from(b).to_digit(16)).ok_or(ESCAPE);
    let mut bytes = text.bytes();
    let mut decoded = Vec::with_capacity(text.len());
    while let Some(byte) = bytes.next() {
        decoded.push(match byte {
            b'%' => {
                let value = digit(bytes.next())? * 16 + digit(bytes.next())?;
                u8::try_from(value).map_err(|_| ESCAPE)?
            }
            b'+' if form => b' ',
            byte => byte,
        });
    }
    let decoded = String::from_utf8(decoded).map_err(|_| "the path or query is not valid UTF-8")?;
    if decoded.contains('\0') {
        return Err("the path or query contains a NUL byte");
    }
    Ok(decoded)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn paths_and_queries_are_decoded_once() {
        let target = parse("/commands/stmk", Some("traceMask=3%30+6&x&y=%2Fa%2525")).expect("fine");
        assert_eq!(target.path, "/commands/stmk");
        let query: Vec<_> = target.query.iter().map(|(n, v)| (n.as_str(), v.as_str())).collect();
        assert_eq!(query, [("traceMask", "30 6"), ("x", ""), ("y", "/a%25")]);
        assert_eq!(parse("/", None).expect("fine").path, "/");
        assert_eq!(parse("/a%20b/", None).expect("fine").path, "/a b/");
    }

    #[test]
    fn ambiguous_and_malformed_targets_are_refused() {
        for path in [
            "/../etc",
            "/commands/..",
            "/./x",
            "/%2e%2e/x",
            "/a/%2E/b",
            "/a%2fb",
            "/a%5cb",
            "/a\\b",
            "/%00",
            "/a%0d",
            "/%",
            "/%4",
            "/%zz",
            "/%ff",
            "*",
            "",
            "http://x/",
        ] {
            assert!(parse(path, None).is_err(), "{path}");
        }
        let many: String = (0..=HTTP_PARAMETERS).map(|n| format!("{n}=1&")).collect();
        assert!(parse("/", Some(&many)).is_err());
        assert!(parse("/", Some("a=%0")).is_err());
    }

    proptest! {
        #[test]
        fn every_accepted_path_is_normalized(path in "[/.%2eEfF5cC\\\\a-c0 \u{0}-\u{20}]{0,24}", query in ".{0,64}") {
            if let Ok(target) = parse(&path, Some(&query)) {
                prop_assert!(target.path.starts_with('/'));
                prop_assert!(target.path.split('/').all(|s| s != "." && s != ".."));
                prop_assert!(!target.path.chars().any(|c| c.is_control() || c == '\\'));
                prop_assert_eq!(target.path.matches('/').count(), path.matches('/').count());
                prop_assert!(target.query.len() <= HTTP_PARAMETERS);
            }
        }
    }
}
