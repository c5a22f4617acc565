//! Measures how long each thread waits for the storage device, so that disk latency can be distinguished from
//! the server's own processing time.
//!
//! Syncs and direct writes are measured. Reads and writes that go through the page cache are not.

use std::cell::Cell;
use std::time::Duration;

use super::clock;

thread_local! {
    static WAITED: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// Runs `work`, which blocks on the storage device, and adds its duration to the current thread's total.
pub(super) fn wait<T>(work: impl FnOnce() -> T) -> T {
    let begun = clock::mono();
    let done = work();
    WAITED.set(WAITED.get() + clock::mono().since(begun));
    done
}

/// Returns how long the current thread has waited for the storage device since the last call.
pub(crate) fn take_waited() -> Duration {
    WAITED.take()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_of_this_thread_add_up_until_they_are_taken() {
        let pause = Duration::from_millis(2);
        assert_eq!(wait(|| 7), 7);
        wait(|| std::thread::sleep(pause));
        assert!(take_waited() >= pause);
        assert_eq!(take_waited(), Duration::ZERO);
    }
}
