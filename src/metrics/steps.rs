//! The steps that a server's life depends on, and the longest one of each kind.
//!
//! A step is work in one piece on a thread that others need to go on: the core, the disk thread, a link between
//! members. None may take longer than 10 ms, whatever clients hold or ask for. This is the list of what that covers.
//!
//! # Invariants
//!
//! * A short step costs a few comparisons. A thread's processor time is read once a millisecond and after a longer step,
//!   so the figure is up to a millisecond too high, and never too low.
//! * A step that took too long is named in the log, each kind once in a while.

use std::cell::Cell;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tracing::warn;

use crate::limits::{STEP_WARNING_EVERY_MS, STEP_WARNING_MS};
use crate::os::clock;
use crate::types::{Instant, OnceEvery};

/// The name of the series; label `step`.
pub const NAME: &str = "oxkeeper_longest_step_seconds";
/// The same in processor time.
pub const CPU_NAME: &str = "oxkeeper_longest_step_cpu_seconds";

const CPU_READ_EVERY: Duration = Duration::from_millis(1);

macro_rules! steps {
    ($($step:ident $name:literal $is:literal;)*) => {
        /// A kind of step.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Step {
            $(#[doc = $is] $step,)*
        }

        impl Step {
            /// All kinds.
            pub const ALL: &[Step] = &[$(Step::$step,)*];

            /// As metric and log line write it.
            pub fn name(self) -> &'static str {
                match self {
                    $(Step::$step => $name,)*
                }
            }
        }

        const KINDS: usize = [$($name),*].len();
    };
}

steps! {
    CoreMessages "core_messages" "The core takes messages, up to its budget.";
    CoreTimeouts "core_timeouts" "The core does what is due: sessions that end, containers and znodes that expire, elections.";
    CoreOutputs "core_outputs" "The core hands on what came of that: packets, disk operations, replies.";
    DiskAppend "disk_append" "The disk thread, or an idle core in its place, writes transactions; without the syncs.";
    DiskSync "disk_sync" "The syncs of one batch: the disk's time.";
    DiskOther "disk_other" "The disk thread does anything else: epochs, look-ups in the log, truncation, installation, purges.";
    LinkPackets "link_packets" "The thread of a link hands packets of another member to the core, and runs the core if it is idle.";
}

/// When a step began. It ends on the same thread.
#[derive(Debug, Clone, Copy)]
pub struct StepStart {
    /// On the monotonic clock.
    pub at: Instant,
    worked: Instant,
}

impl StepStart {
    /// A step begins now.
    #[inline]
    pub fn new(at: Instant) -> StepStart {
        thread_local! {
            static READ: Cell<StepStart> = const { Cell::new(StepStart { at: Instant(0), worked: Instant(0) }) };
        }
        if at.since(READ.get().at) > CPU_READ_EVERY {
            READ.set(StepStart { at, worked: clock::worked() });
        }
        StepStart { at, ..READ.get() }
    }

    fn cpu(self, took: Duration) -> Duration {
        if took > CPU_READ_EVERY { clock::worked().since(self.worked).min(took) } else { took }
    }
}

#[derive(Debug, Default)]
struct Longest(AtomicU64);

impl Longest {
    #[inline]
    fn record(&self, took: Duration) {
        let nanos = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX);
        if nanos > self.0.load(Ordering::Relaxed) {
            self.0.fetch_max(nanos, Ordering::Relaxed);
        }
    }

    fn get(&self) -> Duration {
        Duration::from_nanos(self.0.load(Ordering::Relaxed))
    }
}

#[derive(Debug, Default)]
struct Kind {
    took: Longest,
    cpu: Longest,
    named_again: OnceEvery,
}

/// The longest step of each kind.
#[derive(Debug, Default)]
pub struct Steps([Kind; KINDS]);

impl Steps {
    /// A step took so long.
    #[inline]
    pub fn record(&self, step: Step, start: StepStart, took: Duration) {
        let (kind, cpu) = (&self.0[step as usize], start.cpu(took));
        kind.took.record(took);
        kind.cpu.record(cpu);
        if took > Duration::from_millis(STEP_WARNING_MS) {
            self.warn(step, took, cpu);
        }
    }

    /// The syncs of a step took so long. The log tells of that by `fsync.warningthresholdms`.
    pub fn record_sync(&self, waited: Duration) {
        self.0[Step::DiskSync as usize].took.record(waited);
    }

    #[cold]
    fn warn(&self, step: Step, took: Duration, cpu: Duration) {
        if self.is_named(step, clock::mono()) {
            let [took_ms, cpu_ms] =
                [took, cpu].map(|time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
            warn!(
                step = step.name(),
                took_ms, cpu_ms, "a step took too long: other members and clients waited for it"
            );
        }
    }

    /// Is this kind of step named in the log now?
    fn is_named(&self, step: Step, now: Instant) -> bool {
        self.0[step as usize].named_again.passes(now, STEP_WARNING_EVERY_MS)
    }

    /// The longest step of a kind since the start.
    pub fn longest(&self, step: Step) -> Duration {
        self.0[step as usize].took.get()
    }

    /// The most processor time that one has used.
    pub fn longest_cpu(&self, step: Step) -> Duration {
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
        let (steps, work, pause) = (Steps::default(), Duration::from_millis(3), Duration::from_millis(50));
        let (start, worked) = (StepStart::new(clock::mono()), clock::worked());
        while clock::worked().since(worked) < work {}
        std::thread::sleep(pause);
        steps.record(Step::DiskOther, start, clock::mono().since(start.at));
        let cpu = steps.longest_cpu(Step::DiskOther);
        assert!(cpu >= work && cpu + pause / 2 < steps.longest(Step::DiskOther), "{steps:?}");
    }

    #[test]
    fn each_kind_is_named_once_in_a_while() {
        let (steps, at) = (Steps::default(), Instant::from_millis);
        let named = |step, ms| steps.is_named(step, at(ms));
        assert!(named(Step::DiskOther, 5) && !named(Step::DiskOther, 6));
        assert!(named(Step::CoreMessages, 6), "one kind does not hide another");
        assert!(
            !named(Step::DiskOther, 4 + STEP_WARNING_EVERY_MS)
                && named(Step::DiskOther, 5 + STEP_WARNING_EVERY_MS)
        );
    }
}
