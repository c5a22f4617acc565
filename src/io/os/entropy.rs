//! Random numbers from the operating system.
//!
//! The sans-I/O state machines never call this module. They receive random values as arguments, which keeps
//! them deterministic in the simulator.

use std::hash::{BuildHasher as _, Hasher as _, RandomState};

use crate::types::session_secret::SecretKey;

pub(crate) fn key() -> Result<SecretKey, getrandom::Error> {
    let mut key = SecretKey([0; 32]);
    getrandom::fill(&mut key.0)?;
    Ok(key)
}

/// Returns 64 random bits from the operating system.
///
/// If the system's generator fails, which should not happen on a supported system, this falls back to the
/// standard library's hash seed. The result must therefore not be used for secrets.
pub(crate) fn seed() -> u64 {
    getrandom::u64().unwrap_or_else(|_| RandomState::new().build_hasher().finish())
}

/// Returns a random number that is at least 0 and less than 1.
pub(crate) fn fraction() -> f64 {
    // An `f64` has 53 bits of precision, so only that many random bits are used.
    (seed() >> 11) as f64 / (1u64 << 53) as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_differ_and_fractions_stay_in_range() {
        assert_ne!(seed(), seed());
        let fractions: Vec<_> = (0..100).map(|_| fraction()).collect();
        assert!(fractions.iter().all(|f| (0.0..1.0).contains(f)));
        assert!(fractions.iter().any(|f| *f < 0.5) && fractions.iter().any(|f| *f > 0.5));
    }
}
