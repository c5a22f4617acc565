//! The libFuzzer entry point for the `names` target, which is defined in `tests/fuzz/targets`.
#![no_main]
#[path = "../targets/mod.rs"]
mod targets;

libfuzzer_sys::fuzz_target!(|data: &[u8]| targets::run("names", data));
