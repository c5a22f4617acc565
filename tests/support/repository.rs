//! Reads pages and scripts when a test runs. With `include_str!`, every change to them would recompile the test.

use std::path::Path;

/// Returns the text of a file, given its path from the top of the repository.
pub fn read(path: &str) -> &'static str {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
    std::fs::read_to_string(file).unwrap_or_else(|e| panic!("{path}: {e}")).leak()
}
