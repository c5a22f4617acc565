//! Resolves references to tests. A reference has the form `file.rs:function`, where the file is relative to
//! the repository root.

use std::path::{Path, PathBuf};

/// The root of the repository.
pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).to_path_buf()
}

/// Returns whether the referenced function exists and has a test attribute.
pub fn exists(test: &str) -> bool {
    let Some((file, function)) = test.split_once(':') else { return false };
    let Ok(text) = std::fs::read_to_string(root().join(file)) else { return false };
    let wanted = format!("fn {function}(");
    let lines: Vec<&str> = text.lines().collect();
    // Search the four preceding lines, because other attributes may come between `#[test]` and the function.
    // This also finds property tests, whose attribute is inside a macro call.
    let marked = |at: usize| {
        lines[at.saturating_sub(4)..at].iter().any(|l| l.contains("test]") || l.contains("::test("))
    };
    (0..lines.len()).any(|at| lines[at].contains(&wanted) && marked(at))
}

/// Returns every `file.rs:function` reference that appears in backticks in `text`.
pub fn tests_in(text: &str) -> Vec<&str> {
    let inside = text.split('`').skip(1).step_by(2);
    inside
        .filter(|word| word.split_once(".rs:").is_some_and(|(_, f)| !f.is_empty() && f.chars().all(is_name)))
        .collect()
}

fn is_name(c: char) -> bool {
    c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_'
}

#[test]
fn tests_are_found_by_their_mark() {
    assert!(exists("tests/security/cves/named.rs:tests_are_found_by_their_mark"));
    assert!(
        !exists("tests/security/cves/named.rs:root")
            && !exists("tests/security/cves/none.rs:root")
            && !exists("root")
    );
    assert_eq!(tests_in("see `a/b.rs:c_d` and `a.rs`, `x: y`"), ["a/b.rs:c_d"]);
}
