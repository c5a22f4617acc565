//! Selects the size of a scenario: a short run in CI, or a full run with `OXKEEPER_FULL=1`.

pub fn is_full() -> bool {
    std::env::var("OXKEEPER_FULL").is_ok_and(|value| value == "1")
}

/// Returns the number in the environment variable `name`. If it is not set, returns `short` or `full`
/// depending on the kind of run.
pub fn count(name: &str, short: usize, full: usize) -> usize {
    match std::env::var(name) {
        Ok(text) => text.parse().unwrap_or_else(|e| panic!("{name}={text}: {e}")),
        Err(_) if is_full() => full,
        Err(_) => short,
    }
}
