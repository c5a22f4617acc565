//! The entry point of the `oxkeeper` binary. All functionality is in the libraries.

// jemalloc's background thread returns freed pages to the operating system within seconds. glibc's allocator
// would keep most of them.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ! {
    let code = oxkeeper_cli::main().number();
    // Exit without running exit handlers. The Kerberos library's handler destroys its locks, which aborts the
    // process if another thread is still using the library.
    oxkeeper::kerberos::exit_immediately(u8::try_from(code).unwrap_or(1))
}
