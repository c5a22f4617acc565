//! Waits for something that a server does in its own time.

use std::thread::sleep;
use std::time::{Duration, Instant};

/// The time that [`eventually`] allows. It is generous, because the machine may be busy.
const LIMIT: Duration = Duration::from_secs(90);
const FIRST_PAUSE: Duration = Duration::from_millis(10);
const LONGEST_PAUSE: Duration = Duration::from_millis(100);

/// Repeats `attempt` until it succeeds. Returns its last error once `limit` has passed.
pub fn retry<T, E>(limit: Duration, mut attempt: impl FnMut() -> Result<T, E>) -> Result<T, E> {
    let deadline = Instant::now() + limit;
    let mut pause = FIRST_PAUSE;
    loop {
        match attempt() {
            Err(_) if Instant::now() < deadline => sleep(pause),
            result => return result,
        }
        pause = LONGEST_PAUSE.min(2 * pause);
    }
}

/// Returns whether `holds` becomes true within `limit`.
pub fn within(limit: Duration, mut holds: impl FnMut() -> bool) -> bool {
    retry(limit, || holds().then_some(()).ok_or(())).is_ok()
}

/// Waits until `holds` is true. Panics with `what` if it does not become true.
#[track_caller]
pub fn eventually(what: &str, holds: impl FnMut() -> bool) {
    assert!(within(LIMIT, holds), "not within {LIMIT:?}: {what}");
}
