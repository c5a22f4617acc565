//! The paths that Cargo gives to the test programs at compile time, but not to their dependencies.

#[doc(hidden)]
pub use inventory;

/// The paths of the running test program. [`test_program!`](crate::test_program) registers them.
pub struct Paths {
    /// The `oxkeeper` binary that Cargo has built.
    pub binary: &'static str,
    /// Cargo's temporary directory for tests.
    pub target_tmp: &'static str,
}

inventory::collect!(Paths);

pub(crate) fn paths() -> &'static Paths {
    inventory::iter::<Paths>().next().expect("the test program calls `support::test_program!()`")
}

/// Passes Cargo's paths to this crate. Each test program calls it once, in its root module.
#[macro_export]
macro_rules! test_program {
    () => {
        $crate::cargo::inventory::submit! {
            $crate::cargo::Paths {
                binary: env!("CARGO_BIN_EXE_oxkeeper"),
                target_tmp: env!("CARGO_TARGET_TMPDIR"),
            }
        }
    };
}
