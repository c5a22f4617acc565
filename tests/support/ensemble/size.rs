//! How much a scenario does: little in `make test`, everything with `OXKEEPER_PROCESS=full`.

pub fn is_full() -> bool {
    std::env::var("OXKEEPER_PROCESS").is_ok_and(|value| value == "full")
}

/// The number in the environment variable `name`; without one, `short` or `full`.
pub fn count(name: &str, short: usize, full: usize) -> usize {
    match std::env::var(name) {
        Ok(text) => text.parse().unwrap_or_else(|e| panic!("{name}={text}: {e}")),
        Err(_) if is_full() => full,
        Err(_) => short,
    }
}
