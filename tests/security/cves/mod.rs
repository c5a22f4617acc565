//! Regression tests for the known vulnerabilities of ZooKeeper and of similar systems, as listed in
//! `security/cves.md`.
//!
//! Each row of that page says how Oxkeeper behaves and names the tests that prove it. Those tests may be
//! anywhere in the repository, and this suite fails if one of them no longer exists. Behaviour that no other
//! test covers is tested here.
//!
//! Set `OXKEEPER_WRITE_DOCS=1` to regenerate `security/cves.md`.

mod behaviour;
mod ciphers;
mod named;
mod rows;
mod served;

use rows::{ROWS, Row};
use std::fmt::Write as _;

/// Minimum number of rows: 11 ZooKeeper CVEs, 5 ZooKeeper issues without a CVE number, and 12 from similar
/// systems.
const MIN_ROWS: usize = 28;

fn page() -> String {
    let mut text = String::from(
        "# Known vulnerabilities and their tests\n\n\
         <!-- Generated from tests/security/cves/rows.rs. Do not edit. -->\n\n\
         These vulnerabilities were published for ZooKeeper and similar systems.\n\n\
         | # | Published as | What Oxkeeper does | Tests |\n|---|---|---|---|\n",
    );
    for (at, row) in ROWS.iter().enumerate() {
        let tests: Vec<String> = row.tests.iter().map(|test| format!("`{test}`")).collect();
        let _ = writeln!(text, "| {} | {} | {} | {} |", at + 1, row.name, row.behaviour, tests.join(", "));
    }
    text
}

#[test]
fn every_row_has_its_tests() {
    assert!(ROWS.len() >= MIN_ROWS, "{} rows", ROWS.len());
    for Row { name, tests, .. } in ROWS {
        assert!(!tests.is_empty(), "{name} has no test");
        for test in *tests {
            assert!(named::exists(test), "{name}: there is no test {test}");
        }
        println!("{name}: {}", tests.join(", "));
    }
    println!("{} rows", ROWS.len());
}

#[test]
fn the_generated_page_is_up_to_date() {
    let path = named::root().join("security/cves.md");
    if std::env::var_os("OXKEEPER_WRITE_DOCS").is_some() {
        std::fs::write(&path, page()).expect("the page can be written");
    }
    let found = std::fs::read_to_string(&path).unwrap_or_default();
    assert_eq!(found, page(), "regenerate it with OXKEEPER_WRITE_DOCS=1 cargo test --test security cves::");
}

/// Every test that a page in `security/` or the compatibility list refers to must exist.
#[test]
fn every_claim_names_a_test_that_exists() {
    let mut claims = 0;
    let files = std::fs::read_dir(named::root().join("security")).expect("security/");
    let pages = files.flatten().map(|e| e.path()).filter(|p| p.extension().is_some_and(|e| e == "md"));
    for page in pages.chain([named::root().join("docs/internals/compatibility.md")]) {
        let text = std::fs::read_to_string(&page).expect("a page");
        for test in named::tests_in(&text) {
            assert!(named::exists(test), "{}: there is no test {test}", page.display());
            claims += 1;
        }
    }
    println!("{claims} claims with a test that exists");
    assert!(claims > MIN_ROWS);
}
