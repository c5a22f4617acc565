//! The build script of the binary: links the allocator's options into it.

use std::path::PathBuf;
use std::{env, fs};

/// The options of jemalloc, on which the memory budget depends.
const ALLOCATOR_OPTIONS: [&str; 5] = [
    // Memory that is free in one arena is of no use to the threads of another, and the tree is changed by many
    // threads. Their own caches serve most allocations without the arena's locks.
    "narenas:1",
    "oversize_threshold:0",
    // Freed pages count towards the memory limit until they are returned.
    "dirty_decay_ms:1000",
    // Until then, a new tree must be able to reuse the long runs of pages that the old one leaves.
    "lg_extent_max_active_fit:32",
    // With transparent huge pages, one live allocation would keep a whole huge page resident.
    "thp:never",
];

/// Defines the variable from which jemalloc reads its options. Its build also takes them from the environment, but
/// `cargo install --git` ignores the repository's `.cargo/config.toml`, which could set that.
fn main() {
    println!("cargo::rerun-if-changed=packaging/build.rs");
    let source =
        PathBuf::from(env::var_os("OUT_DIR").expect("Cargo sets OUT_DIR")).join("allocator_options.c");
    let definition = format!("const char *_rjem_malloc_conf = \"{}\";\n", ALLOCATOR_OPTIONS.join(","));
    fs::write(&source, definition).expect("OUT_DIR is writable");
    // The linker would not take the definition from an archive, because jemalloc has a weak one of its own.
    for object in cc::Build::new().file(source).debug(false).compile_intermediates() {
        println!("cargo::rustc-link-arg-bins={}", object.display());
    }
}
