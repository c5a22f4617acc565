//! Checks that `security/ciphers.md` lists exactly the cipher suites and key exchange groups that the TLS
//! library offers.

use crate::cves::named::root;
use rustls::crypto::aws_lc_rs;
use std::collections::BTreeSet;

/// Returns the name in backticks at the end of each table row.
fn cells(text: &str) -> BTreeSet<String> {
    let last = |line: &str| Some(line.strip_suffix("` |")?.rsplit('`').next()?.to_owned());
    text.lines().filter(|line| line.starts_with('|')).filter_map(last).collect()
}

#[test]
fn documented_ciphers_match_the_tls_library() {
    let page = std::fs::read_to_string(root().join("security/ciphers.md")).expect("the page");
    let provider = aws_lc_rs::default_provider();
    let suites = provider.cipher_suites.iter().map(|s| format!("{:?}", s.suite()).replace("TLS13_", "TLS_"));
    let groups = provider.kx_groups.iter().map(|g| format!("{:?}", g.name()));
    assert_eq!(cells(&page), suites.chain(groups).collect::<BTreeSet<String>>());
}
