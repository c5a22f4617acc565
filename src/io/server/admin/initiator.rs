//! Protection against cross-site request forgery. This module distinguishes requests made by scripts or by
//! this server's own pages from requests that a browser sends on behalf of another site.
//!
//! Authentication does not prove that the user intended a request. A browser attaches Kerberos tickets,
//! client certificates and remembered passwords to every request, and on loopback no authentication may be
//! required at all.
//!
//! The absence of `Sec-Fetch-Site`, `Origin` and `Referer` proves nothing either. Browsers omit
//! `Sec-Fetch-Site` over plain HTTP and `Origin` on GET requests, and a page can suppress `Referer`.
//!
//! A request from a browser is therefore trusted only if it carries evidence that another site cannot
//! produce.
//!
//! # Invariants
//!
//! * This server never approves a CORS preflight, never sends a redirect, and never allows its pages to be
//!   framed. The checks in this module rely on all three.

use crate::net::http::{HttpRequest, header};

/// The source that caused a request to be sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RequestInitiator {
    /// A program other than a browser.
    Program,
    /// A link or form on one of this server's pages.
    OwnPage,
    /// A page of another site.
    OtherSite,
    /// A browser request that does not identify the page it came from. This includes a URL typed by the user,
    /// because the user may have typed the address of another site that redirected here.
    UnknownPage,
}

impl RequestInitiator {
    /// Classifies a request by its headers. A single header that points to another site is enough to classify
    /// it as `OtherSite`.
    pub(crate) fn of(request: &HttpRequest) -> RequestInitiator {
        let mut is_own_page = false;
        for site in request.headers.get_all("sec-fetch-site") {
            match site.as_bytes() {
                b"same-origin" => is_own_page = true,
                b"none" => return RequestInitiator::UnknownPage,
                _ => return RequestInitiator::OtherSite,
            }
        }
        for url in [header::ORIGIN, header::REFERER].iter().flat_map(|name| request.headers.get_all(name)) {
            if !url.to_str().is_ok_and(|url| is_own_url(url, request)) {
                return RequestInitiator::OtherSite;
            }
            is_own_page = true;
        }
        if is_own_page {
            RequestInitiator::OwnPage
        } else if needs_preflight(request) || !may_be_browser(request) {
            RequestInitiator::Program
        } else {
            RequestInitiator::UnknownPage
        }
    }
}

fn is_own_url(url: &str, request: &HttpRequest) -> bool {
    let Some((scheme, rest)) = url.split_once("://") else { return false };
    // A request over plain HTTP may still come from one of this server's pages loaded over HTTPS, if a proxy
    // terminates TLS.
    let is_own_scheme = scheme == "https" || (scheme == "http" && !request.secure);
    is_own_scheme && rest.split('/').next() == request.header(header::HOST)
}

/// Returns whether the request has a header that browsers never add on their own, and that another site could
/// set only after a CORS preflight.
fn needs_preflight(request: &HttpRequest) -> bool {
    let scheme = request.header(header::AUTHORIZATION).and_then(|value| value.split(' ').next());
    request.headers.contains_key("x-requested-with") && !is_web_view(request)
        || matches!(scheme, Some("digest" | "x509"))
}

/// Returns whether the request comes from a browser embedded in an Android app. These add `X-Requested-With`
/// on their own, with the app's dotted package name as the value.
fn is_web_view(request: &HttpRequest) -> bool {
    request.headers.get_all("x-requested-with").iter().any(|value| value.as_bytes().contains(&b'.'))
}

/// Returns whether the request may come from a browser.
///
/// Another site cannot change or remove `User-Agent` without a preflight. The browser's user can change it,
/// however, so the other headers that browsers send with every request are checked as well.
fn may_be_browser(request: &HttpRequest) -> bool {
    // Node.js sends `Accept-Language: *`, so that value does not indicate a browser.
    let has_language = request.headers.get_all(header::ACCEPT_LANGUAGE).iter().any(|value| value != "*");
    match request.header(header::USER_AGENT).filter(|agent| !agent.is_empty()) {
        Some(agent) => has_language || agent.contains("Mozilla") || agent.contains("Opera"),
        None => [header::USER_AGENT, header::ACCEPT, header::ACCEPT_LANGUAGE]
            .iter()
            .any(|name| request.headers.contains_key(name)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::http::{Body, HeaderMap, HeaderValue, Method};

    type Header = (&'static str, &'static str);

    const FIREFOX: Header = ("user-agent", "Mozilla/5.0 (X11; Linux x86_64) Gecko/20100101 Firefox/128.0");

    fn initiator(secure: bool, lines: &[Header]) -> RequestInitiator {
        let mut headers = HeaderMap::new();
        for (name, value) in [("host", "zk1:8080")].iter().chain(lines) {
            headers.append(*name, HeaderValue::from_static(value));
        }
        RequestInitiator::of(&HttpRequest {
            method: Method::GET,
            path: "/commands/stat_reset".to_owned(),
            query: Vec::new(),
            headers,
            body: Body::default(),
            peer: ([127, 0, 0, 1], 1).into(),
            local_peer: None,
            secure,
            certificate: None,
        })
    }

    #[test]
    fn a_browser_is_not_trusted_whichever_headers_it_omits() {
        let sent = [
            FIREFOX,
            ("accept-language", "en-US,en;q=0.5"),
            ("sec-fetch-site", "cross-site"),
            ("origin", "http://other.example"),
            ("referer", "http://other.example/page"),
            ("authorization", "Negotiate YII="),
            ("x-requested-with", "com.example.app"),
        ];
        for kept in 0..1 << sent.len() {
            // The Fetch standard makes a browser send `Accept` with every request.
            let mut headers = vec![("accept", "*/*")];
            headers.extend((0..sent.len()).filter(|n| kept >> n & 1 == 1).map(|n| sent[n]));
            let found = initiator(false, &headers);
            assert!(
                matches!(found, RequestInitiator::OtherSite | RequestInitiator::UnknownPage),
                "{headers:?}"
            );
        }
    }

    #[test]
    fn only_the_same_origin_is_an_own_page() {
        for (header, expected) in [
            (("sec-fetch-site", "same-origin"), RequestInitiator::OwnPage),
            (("origin", "https://zk1:8080"), RequestInitiator::OwnPage),
            (("referer", "https://zk1:8080/commands/"), RequestInitiator::OwnPage),
            (("sec-fetch-site", "none"), RequestInitiator::UnknownPage),
            (("authorization", "Basic YTpi"), RequestInitiator::UnknownPage),
            (("sec-fetch-site", "same-site"), RequestInitiator::OtherSite),
            (("origin", "null"), RequestInitiator::OtherSite),
            (("origin", "http://zk1:8080"), RequestInitiator::OtherSite),
            (("origin", "https://zk1:8081"), RequestInitiator::OtherSite),
            (("referer", "https://other.example/https://zk1:8080/"), RequestInitiator::OtherSite),
        ] {
            assert_eq!(initiator(true, &[FIREFOX, header]), expected, "{header:?}");
        }
    }

    #[test]
    fn scripts_are_recognized() {
        let any = ("accept", "*/*");
        let powershell = ("user-agent", "Mozilla/5.0 (Windows NT 10.0) PowerShell/7.4");
        for headers in [
            &[][..],
            &[("user-agent", "curl/8.5.0"), any],
            &[("user-agent", "Java/17"), ("accept", "text/html, image/gif, */*; q=.2")],
            &[("user-agent", "node"), any, ("accept-language", "*"), ("sec-fetch-mode", "cors")],
            &[powershell, ("x-requested-with", "script")],
            &[powershell, ("authorization", "digest ops:pw")],
        ] {
            assert_eq!(initiator(false, headers), RequestInitiator::Program, "{headers:?}");
        }
    }
}
