//! Fuzz target for the handling of HTTP requests after hyper has parsed them.

/// A request target (`path?query`) on the first line, followed by header lines. Covers the parsing of the
/// target and the authentication of the caller.
pub mod http {
    use oxkeeper::limits::HTTP_PARAMETERS;
    use oxkeeper::net::http::target::{self, RequestTarget};
    use oxkeeper::net::http::{Body, HeaderMap, HeaderName, HeaderValue, HttpRequest, Method};
    use oxkeeper::server::admin::identity::Authenticator;
    use oxkeeper_core::auth::Providers;
    use oxkeeper_core::config::ConfiguredId;
    use oxkeeper_core::config::settings::DigestAlgorithm;
    use oxkeeper_core::config::settings::{AdminAuth, Settings};

    /// A configured reader whose password no input can contain.
    const READER: &str = "digest:nobody:bm90IGEgaGFzaCBvZiBhbnl0aGluZw==";

    fn authenticator() -> Authenticator {
        let digest = Settings::default().admin.auth;
        let auth = AdminAuth { digest: true, readers: vec![ConfiguredId::parse(READER)], ..digest };
        let providers = Providers { digest: Some(DigestAlgorithm::Sha1), x509: true, ..Default::default() };
        Authenticator::new(&auth, &providers, None, None)
    }

    fn parse_target(line: &[u8]) -> Option<RequestTarget> {
        let line = std::str::from_utf8(line).ok()?;
        let (path, query) = line.split_once('?').map_or((line, None), |(path, query)| (path, Some(query)));
        target::parse(path, query).ok()
    }

    /// Builds a request from the input. Returns `None` if the target or a header is invalid.
    fn parse_request(data: &[u8]) -> Option<HttpRequest> {
        let mut lines = data.split(|b| *b == b'\n');
        let RequestTarget { path, query } = parse_target(lines.next()?)?;
        let mut headers = HeaderMap::new();
        for line in lines.take(oxkeeper::limits::HTTP_HEADERS) {
            let at = line.iter().position(|b| *b == b':')?;
            let name = line.get(..at)?;
            let value = line.get(at + 1..)?.trim_ascii();
            headers.append(HeaderName::from_bytes(name).ok()?, HeaderValue::from_bytes(value).ok()?);
        }
        let peer = ([127, 0, 0, 1], 40_000).into();
        let method = Method::GET;
        let body = Body::default();
        Some(HttpRequest {
            method,
            path,
            query,
            headers,
            body,
            peer,
            local_peer: None,
            secure: true,
            certificate: None,
        })
    }

    pub fn decode(data: &[u8]) -> bool {
        parse_request(data).is_some()
    }

    pub fn check(data: &[u8]) {
        let first = data.split(|b| *b == b'\n').next().unwrap_or_default();
        if let Some(whole) = parse_target(first) {
            check_target(first, &whole);
        }
        let Some(mut asked) = parse_request(data) else { return };
        let gatekeeper = authenticator();
        let who = |asked: &HttpRequest| match gatekeeper.identify(asked) {
            // Any digest credentials yield an identity, but one that is not configured must have no role.
            Ok(Some(known)) => {
                assert_eq!(known.role, None);
                Ok(Some((known.name, known.ids)))
            }
            Ok(None) => Ok(None),
            Err(refusal) => Err(refusal.reason),
        };
        let before = who(&asked);
        for (name, value) in [
            ("x-forwarded-for", "127.0.0.1"),
            ("forwarded", "for=127.0.0.1;proto=https"),
            ("x-ssl-client-s-dn", "CN=super"),
            ("remote-user", "super"),
        ] {
            asked.headers.append(name, HeaderValue::from_static(value));
        }
        assert_eq!(who(&asked), before, "headers that claim an identity must be ignored");
    }

    /// Checks that decoding a target cannot introduce extra path segments, dot segments or control
    /// characters.
    fn check_target(line: &[u8], whole: &RequestTarget) {
        let RequestTarget { path, query } = whole;
        assert!(path.starts_with('/') && path.split('/').all(|s| s != "." && s != ".."), "{path:?}");
        assert!(!path.chars().any(|c| c.is_control() || c == '\\'), "{path:?}");
        let raw = line.split(|b| *b == b'?').next().unwrap_or_default();
        assert_eq!(path.matches('/').count(), raw.iter().filter(|b| **b == b'/').count(), "{path:?}");
        assert!(query.len() <= HTTP_PARAMETERS);
        // The same target with every byte percent-encoded must parse to the same value.
        let escape = |text: &str| text.bytes().map(|b| format!("%{b:02X}")).collect::<String>();
        let again: String = path.split('/').skip(1).map(|s| format!("/{}", escape(s))).collect();
        let parts: Vec<_> = query.iter().map(|(n, v)| format!("{}={}", escape(n), escape(v))).collect();
        let again = target::parse(&again, Some(&parts.join("&")))
            .expect("an accepted target is accepted when fully encoded");
        assert_eq!(again, *whole);
    }
}
