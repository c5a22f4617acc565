//! Replays the corpus of every fuzz target on stable Rust, and measures how much memory decoding uses.
//!
//! The fuzzer itself needs nightly Rust and runs with `make fuzz`. The inputs that it finds are kept in
//! `corpus/<target>/`. `seeds.py` generates the initial inputs, mostly from recordings of Java servers and
//! clients.
//!
//! Every target must have at least [`CORPUS`] inputs. Decoding an input may use no more memory
//! than a small multiple of its size plus a fixed reserve. The bounds for each target are in
//! `targets/mod.rs`.

mod large;
mod targets;

use peak_alloc::PeakAlloc;
use std::fs;
use std::panic::catch_unwind;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use targets::{TARGETS, Target};

#[global_allocator]
static MEMORY: PeakAlloc = PeakAlloc;

/// Minimum number of inputs in each target's corpus.
const CORPUS: usize = 50;

/// Maximum size of an input that is also tried with each of its bytes damaged.
const MAX_DAMAGED_INPUT_BYTES: usize = 200;

/// Serializes the tests, because the allocation counters are shared by the whole process.
fn exclusive() -> MutexGuard<'static, ()> {
    static ALONE: Mutex<()> = Mutex::new(());
    ALONE.lock().unwrap_or_else(PoisonError::into_inner)
}

fn home() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fuzz"))
}

fn corpus(name: &str) -> Vec<(PathBuf, Vec<u8>)> {
    let dir = home().join("corpus").join(name);
    let entries = fs::read_dir(&dir).unwrap_or_else(|e| panic!("{}: {e}", dir.display()));
    let mut files: Vec<PathBuf> = entries.map(|e| e.expect("an entry").path()).collect();
    files.sort();
    files.into_iter().map(|f| (f.clone(), fs::read(&f).expect("an input"))).collect()
}

#[test]
fn every_target_survives_its_corpus() {
    let _alone = exclusive();
    for target in TARGETS {
        let name = target.name;
        let inputs = corpus(name);
        assert!(inputs.len() >= CORPUS, "{name}: {} inputs, at least {CORPUS} wanted", inputs.len());
        let mut taken = 0;
        for (file, data) in &inputs {
            assert!(catch_unwind(|| (target.check)(data)).is_ok(), "{name} fails on {}", file.display());
            taken += usize::from((target.decode)(data));
        }
        assert!(taken > 0 && taken < inputs.len(), "{name}: {taken} of {} inputs are taken", inputs.len());
        println!("{name}: {} inputs, {taken} of them taken", inputs.len());
    }
}

/// No target may panic when a small input is truncated at any length or has any one byte changed.
#[test]
fn every_target_survives_damaged_inputs() {
    let _alone = exclusive();
    for target in TARGETS {
        for (file, data) in corpus(target.name).iter().filter(|(_, d)| d.len() <= MAX_DAMAGED_INPUT_BYTES) {
            for cut in 0..data.len() {
                let mut flipped = data.clone();
                flipped[cut] ^= 0x81;
                let outcome = catch_unwind(|| {
                    (target.check)(&data[..cut]);
                    (target.check)(&flipped);
                });
                assert!(outcome.is_ok(), "{} fails on {} at byte {cut}", target.name, file.display());
            }
        }
    }
}

/// Decodes one input. Returns the peak of additionally allocated memory, and whether the input was accepted.
fn cost(target: &Target, data: &[u8]) -> (usize, bool) {
    let before = MEMORY.current_usage();
    MEMORY.reset_peak_usage();
    let taken = (target.decode)(data);
    (MEMORY.peak_usage().saturating_sub(before), taken)
}

fn check_cost(target: &Target, what: &str, data: &[u8]) -> usize {
    // The first run may allocate tables that are initialized only once, so it is not measured.
    let _ = (target.decode)(data);
    let (peak, taken) = cost(target, data);
    let factor = if taken { target.factors.1 } else { target.factors.0 };
    let bound = data.len() * factor + target.reserve;
    let name = target.name;
    assert!(
        peak <= bound,
        "{name}: {what} of {} bytes costs {peak}, at most {bound} (taken: {taken})",
        data.len()
    );
    peak
}

#[test]
fn decoding_costs_no_more_than_its_bound() {
    let _alone = exclusive();
    for target in TARGETS {
        let mut most = 0;
        for (file, data) in corpus(target.name) {
            most = most.max(check_cost(target, &file.display().to_string(), &data));
        }
        println!("{}: at most {most} bytes", target.name);
    }
}

#[test]
fn large_hostile_inputs_cost_no_more_than_their_bound() {
    let _alone = exclusive();
    for (name, what, data) in large::inputs() {
        let target = TARGETS.iter().find(|t| t.name == name).expect("a target");
        let peak = check_cost(target, what, &data);
        println!("{name}, {what}: {peak} bytes for {}", data.len());
    }
}
