//! The libFuzzer entry point for the `subject` target, which is defined in `tests/fuzz/targets`.
#![no_main]
#[path = "../targets/mod.rs"]
mod targets;

libfuzzer_sys::fuzz_target!(|data: &[u8]| targets::run("subject", data));
