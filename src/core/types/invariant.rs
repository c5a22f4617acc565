//! The `invariant!` macro, an assertion that is also checked in release builds. A server that violates an
//! invariant stops, and recovers from its disk when it is restarted.
//!
//! Use the macro only for conditions that Oxkeeper's own code guarantees. Invalid input from a client or a
//! peer must be handled as an error instead.
//!
//! The checks are disabled while a test has enabled a mutant (see [`super::mutant`]), so that the test
//! observes the consequences of the injected defect rather than a panic.

/// Asserts that an invariant holds.
macro_rules! invariant {
    ($holds:expr, $($text:tt)+) => {
        assert!($holds || $crate::types::mutant::is_any_on(), $($text)+)
    };
}

pub(crate) use invariant;
