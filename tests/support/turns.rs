//! Limits how many of a test program's ensembles run under load at the same time.
//!
//! Such a test spends much of its time waiting for elections and timeouts, so several can share the machine. One
//! that measures an outage, or counts elections, takes all the turns.

use std::sync::{Condvar, LazyLock, Mutex, PoisonError};

static TURNS: LazyLock<Turns> =
    LazyLock::new(|| Turns::new(std::thread::available_parallelism().map_or(1, usize::from)));

/// Waits until fewer ensembles are running than there are processors.
pub fn run_beside_others() -> Turn<'static> {
    TURNS.take(1)
}

/// Waits until no other ensemble is running.
pub fn run_exclusively() -> Turn<'static> {
    TURNS.take(TURNS.total)
}

struct Turns {
    total: usize,
    /// Held while a test waits, so that later ones cannot keep overtaking one that needs all the turns.
    next: Mutex<()>,
    free: Mutex<usize>,
    returned: Condvar,
}

/// Lets the test run until it is dropped.
#[must_use]
pub struct Turn<'a> {
    turns: &'a Turns,
    count: usize,
}

impl Turns {
    fn new(total: usize) -> Turns {
        Turns { total, next: Mutex::new(()), free: Mutex::new(total), returned: Condvar::new() }
    }

    fn take(&self, count: usize) -> Turn<'_> {
        let _next = self.next.lock().unwrap_or_else(PoisonError::into_inner);
        let free = self.free.lock().unwrap_or_else(PoisonError::into_inner);
        let mut free =
            self.returned.wait_while(free, |free| *free < count).unwrap_or_else(PoisonError::into_inner);
        *free -= count;
        Turn { turns: self, count }
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        *self.turns.free.lock().unwrap_or_else(PoisonError::into_inner) += self.count;
        self.turns.returned.notify_all();
    }
}
