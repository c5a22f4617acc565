//! The CPU time of a thread, with which tests tell quadratic work from linear work on a busy machine.

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

pub(crate) fn thread_cpu_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().expect("CPU time is not negative")
}
