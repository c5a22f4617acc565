//! Reads pages and scripts when a test runs. With `include_str!`, every change to them would recompile the test.

use std::path::Path;

/// Returns the top directory of the repository.
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("this crate is in tests/support")
}

/// Returns the text of a file, given its path from the top of the repository.
pub fn read(path: &str) -> &'static str {
    let file = root().join(path);
    std::fs::read_to_string(file).unwrap_or_else(|e| panic!("{path}: {e}")).leak()
}
