//! Builds tokio runtimes that keep working while the account is at its limit of processes.

use std::io;
use std::time::Duration;

use tokio::runtime::{Builder, Runtime};

/// Builds a runtime that always has a thread for blocking work.
///
/// If tokio cannot start a thread, `spawn_blocking` queues the work for an existing one, but panics if there is none.
/// tokio has no minimum size for that pool, so one thread is started now, and idle threads never exit.
pub(crate) fn build_with_blocking_thread(builder: &mut Builder) -> io::Result<Runtime> {
    let runtime = builder.thread_keep_alive(Duration::from_secs(u32::MAX.into())).build()?;
    drop(runtime.spawn_blocking(|| {}));
    Ok(runtime)
}
