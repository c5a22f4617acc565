//! The entry point for libFuzzer. The variable `FUZZ_TARGET` selects one of the [`targets`].
#![no_main]

mod targets;

use std::sync::LazyLock;
use targets::{TARGETS, Target};

static TARGET: LazyLock<&Target> = LazyLock::new(|| {
    let name = std::env::var("FUZZ_TARGET").unwrap_or_default();
    TARGETS.iter().find(|target| target.name == name).expect("FUZZ_TARGET must name a target")
});

libfuzzer_sys::fuzz_target!(|data: &[u8]| (TARGET.check)(data));
