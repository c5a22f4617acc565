//! Tracks the longest step of each kind on the server's latency-critical threads.
//!
//! A *step* is an uninterrupted piece of work on a thread that clients and other members wait for: the core
//! loop, the disk thread, or the thread of a link between members. No step should take longer than 10 ms,
//! regardless of how much data clients store or request. [`Step`] lists the kinds of work to which this goal
//! applies. A step that takes far too long is logged, with a separate rate limit for each kind.
//!
//! Measuring a short step costs only a few comparisons. Reading a thread's CPU time needs a system call, so
//! the start of a step reuses a reading until the thread has probably used another millisecond of CPU time.
//! At the end of a step, the CPU time is read only if the step took longer than a millisecond. The reported
//! CPU time can therefore be about a millisecond too high, and up to four when the load has just risen. It is
//! never too low, and never higher than the elapsed time.

use std::cell::Cell;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tracing::warn;

use crate::os::clock;
use crate::types::{Frequency, Instant, IntervalLimiter};

/// Duration beyond which a step is logged as slow, in milliseconds. It is ten times the allowed duration.
const STEP_WARNING_MS: u64 = 100;

/// Minimum interval between two warnings about slow steps of the same kind, in milliseconds.
const STEP_WARNING_EVERY_MS: u64 = 10_000;

/// The name of the metric for the elapsed time, which has the label `step`.
pub(crate) const NAME: &str = "oxkeeper_longest_step_seconds";
/// The name of the metric for the CPU time, which has the label `step`.
pub(crate) const CPU_NAME: &str = "oxkeeper_longest_step_cpu_seconds";

/// The CPU time after which a thread reads its CPU clock again.
const CPU_READ_EVERY: Duration = Duration::from_millis(1);

/// The longest time for which a reading is reused, however idle the thread was before it.
const CPU_REUSED_FOR: Duration = Duration::from_millis(4);

macro_rules! steps {
    ($($step:ident $name:literal $is:literal;)*) => {
        /// A kind of step.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(crate) enum Step {
            $(#[doc = $is] $step,)*
        }

        impl Step {
            /// All kinds of step.
            pub(crate) const ALL: &[Step] = &[$(Step::$step,)*];

            /// Returns the name that is used in the metric's label and in log messages.
            pub(crate) fn name(self) -> &'static str {
                match self {
                    $(Step::$step => $name,)*
                }
            }
        }

        const KINDS: usize = [$($name),*].len();
    };
}

steps! {
    CoreMessages "core_messages" "The core loop processes incoming messages, up to its budget for one turn.";
    CoreTimeouts "core_timeouts" "The core loop handles timers: session expiry, container and TTL expiry, and elections.";
    CoreOutputs "core_outputs" "The core loop dispatches its outputs: packets, disk operations and replies.";
    DiskAppend "disk_append" "The disk thread, or an idle core loop in its place, writes transactions to the log. Syncs are \
         not included.";
    DiskSync "disk_sync" "The disk syncs one batch. This measures the device, not the server.";
    DiskOther "disk_other" "The disk thread does other work: writing epochs, log lookups, truncation, installing a \
         snapshot, and purges.";
    LinkPackets "link_packets" "A link's thread passes another member's packets to the core loop, and runs the core loop \
         itself if that is idle.";
}

/// The start of a step. The step must end on the same thread, because CPU time is measured per thread.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StepStart {
    /// The start time on the monotonic clock.
    pub at: Instant,
    /// The thread's CPU time, read at most `CPU_REUSED_FOR` before the start.
    cpu_time: Instant,
}

impl StepStart {
    /// Starts a step. `at` is the current time.
    #[inline]
    pub(crate) fn new(at: Instant) -> StepStart {
        thread_local! {
            static LAST: Cell<CpuReading> = const { Cell::new(CpuReading::NONE) };
        }
        if at > LAST.get().valid_until {
            LAST.set(LAST.get().followed_by(at, clock::thread_cpu_time()));
        }
        StepStart { at, cpu_time: LAST.get().cpu_time }
    }

    /// Returns the CPU time of a step that ends now and lasted for `took`. For a short step, `took` itself
    /// serves as an upper bound, which saves a system call.
    fn cpu(self, took: Duration) -> Duration {
        if took > CPU_READ_EVERY { clock::thread_cpu_time().since(self.cpu_time).min(took) } else { took }
    }
}

/// A reading of a thread's CPU clock.
#[derive(Debug, Clone, Copy)]
struct CpuReading {
    at: Instant,
    cpu_time: Instant,
    valid_until: Instant,
}

impl CpuReading {
    const NONE: CpuReading = CpuReading { at: Instant(0), cpu_time: Instant(0), valid_until: Instant(0) };

    /// Returns the next reading. The less CPU time the thread has used since this one, the longer it is valid.
    fn followed_by(self, at: Instant, cpu_time: Instant) -> CpuReading {
        let used = cpu_time.since(self.cpu_time).as_nanos().max(1);
        let elapsed_per_used = u32::try_from(at.since(self.at).as_nanos() / used).unwrap_or(u32::MAX);
        let validity = (CPU_READ_EVERY * elapsed_per_used).clamp(CPU_READ_EVERY, CPU_REUSED_FOR);
        CpuReading { at, cpu_time, valid_until: at + validity }
    }
}

/// The longest duration recorded so far, in nanoseconds.
#[derive(Debug, Default)]
struct MaxDuration(AtomicU64);

impl MaxDuration {
    #[inline]
    fn record(&self, took: Duration) {
        let nanos = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX);
        // A new maximum is rare, so check with a plain load before using an atomic read-modify-write.
        if nanos > self.0.load(Ordering::Relaxed) {
            self.0.fetch_max(nanos, Ordering::Relaxed);
        }
    }

    fn get(&self) -> Duration {
        Duration::from_nanos(self.0.load(Ordering::Relaxed))
    }
}

/// The maxima and the log rate limit for one kind of step.
#[derive(Debug, Default)]
struct StepStats {
    elapsed: MaxDuration,
    cpu: MaxDuration,
    warning_limit: IntervalLimiter,
}

/// The longest step of each kind.
#[derive(Debug, Default)]
pub struct Steps([StepStats; KINDS]);

impl Steps {
    /// Records a step that started at `start` and lasted for `took`. Logs a warning if it took far too long.
    #[inline]
    pub(crate) fn record(&self, step: Step, start: StepStart, took: Duration) {
        let kind = &self.0[step as usize];
        let cpu = start.cpu(took);
        kind.elapsed.record(took);
        kind.cpu.record(cpu);
        if took > Duration::from_millis(STEP_WARNING_MS) {
            self.warn(step, took, cpu);
        }
    }

    /// Records how long a step waited for disk syncs. This logs nothing, because `fsync.warningthresholdms`
    /// already controls the warning about slow syncs.
    pub(crate) fn record_sync(&self, waited: Duration) {
        self.0[Step::DiskSync as usize].elapsed.record(waited);
    }

    #[cold]
    fn warn(&self, step: Step, took: Duration, cpu: Duration) {
        if self.try_claim_warning(step, clock::mono()) {
            let [took_ms, cpu_ms] =
                [took, cpu].map(|time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
            warn!(
                step = step.name(),
                took_ms, cpu_ms, "a single piece of work took too long and delayed clients and other members"
            );
        }
    }

    /// Returns whether the rate limit allows a warning for this kind of step now. If it does, further
    /// warnings are suppressed for `STEP_WARNING_EVERY_MS`.
    fn try_claim_warning(&self, step: Step, now: Instant) -> bool {
        self.0[step as usize].warning_limit.allow(Frequency::once_every_ms(STEP_WARNING_EVERY_MS), now)
    }

    /// Returns the duration of the longest step of this kind since the server started.
    pub(crate) fn longest(&self, step: Step) -> Duration {
        self.0[step as usize].elapsed.get()
    }

    /// Returns the highest CPU time that a step of this kind has used since the server started.
    pub(crate) fn longest_cpu(&self, step: Step) -> Duration {
        self.0[step as usize].cpu.get()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_step_of_each_kind_is_kept() {
        let steps = Steps::default();
        for ms in [3, 7, 5] {
            steps.record(Step::CoreTimeouts, StepStart::new(clock::mono()), Duration::from_millis(ms));
        }
        for &step in Step::ALL {
            let want = if step == Step::CoreTimeouts { 7 } else { 0 };
            assert_eq!(steps.longest(step), Duration::from_millis(want), "{step:?}");
        }
    }

    #[test]
    fn processor_time_counts_work_and_not_waiting() {
        let steps = Steps::default();
        let work = Duration::from_millis(3);
        let pause = Duration::from_millis(50);
        let start = StepStart::new(clock::mono());
        let worked = clock::thread_cpu_time();
        while clock::thread_cpu_time().since(worked) < work {}
        std::thread::sleep(pause);
        steps.record(Step::DiskOther, start, clock::mono().since(start.at));
        let cpu = steps.longest_cpu(Step::DiskOther);
        assert!(cpu >= work && cpu + pause / 2 < steps.longest(Step::DiskOther), "{steps:?}");
    }

    #[test]
    fn a_busy_thread_reads_its_cpu_clock_more_often_than_an_idle_one() {
        let ms = Instant::from_millis;
        let first = CpuReading { at: ms(100), cpu_time: ms(10), ..CpuReading::NONE };
        let valid_until = |cpu_time| first.followed_by(ms(112), ms(cpu_time)).valid_until;
        assert_eq!([23, 22, 16, 11, 10].map(valid_until), [113, 113, 114, 116, 116].map(ms));
    }

    #[test]
    fn warnings_are_rate_limited_per_kind() {
        let steps = Steps::default();
        let at = Instant::from_millis;
        let named = |step, ms| steps.try_claim_warning(step, at(ms));
        assert!(named(Step::DiskOther, 5) && !named(Step::DiskOther, 6));
        assert!(
            named(Step::CoreMessages, 6),
            "a warning for one kind must not suppress warnings for another"
        );
        assert!(
            !named(Step::DiskOther, 4 + STEP_WARNING_EVERY_MS)
                && named(Step::DiskOther, 5 + STEP_WARNING_EVERY_MS)
        );
    }
}
