//! Collects the metrics of one step of the applier, so that the observer and the shared counters are updated
//! once per step rather than once per request.

use super::pipeline::Pipeline;
use crate::replica::context::Context;
use crate::replica::observe::{AppliedStats, Event, RoundStats, TimedWork};
use crate::replica::shared::Shared;

#[derive(Default)]
pub(super) struct StepMetrics {
    /// The statistics of the current round. A round is a step that has commits to apply, and corresponds to
    /// one iteration of ZooKeeper's `CommitProcessor`.
    round: RoundStats,
    /// The number of writes that were answered in this step but are still counted as outstanding.
    answered: usize,
    /// The statistics of the last transaction, and the number of consecutive transactions with identical
    /// statistics that have not been reported yet.
    repeated: Option<(AppliedStats, usize)>,
}

impl StepMetrics {
    pub(crate) fn begin_round(&mut self, cx: &Context<'_>, pipeline: &Pipeline) {
        let waiting_writes = pipeline.transactions();
        // Waiting reads are in the session queues on a learner, and in the pipeline on any other server.
        let waiting_reads = cx.role.waiting_requests().max(pipeline.len() - waiting_writes);
        self.round = RoundStats {
            role: cx.role.for_metrics(),
            waiting_writes,
            waiting_reads,
            ..RoundStats::default()
        };
        cx.shared.note(&Event::Begins(TimedWork::Round));
    }

    pub(crate) fn end_round(&mut self, shared: &Shared) {
        shared.note(&Event::Ends(TimedWork::Round));
        shared.note(&Event::Round(std::mem::take(&mut self.round)));
    }

    #[inline]
    pub(crate) fn count_read(&mut self) {
        self.round.reads += 1;
    }

    /// Returns the number of reads answered so far in this round.
    #[inline]
    pub(crate) fn reads(&self) -> usize {
        self.round.reads
    }

    /// Counts a write that has been answered. [`StepMetrics::end_step`] subtracts it from the outstanding
    /// requests.
    #[inline]
    pub(crate) fn count_reply(&mut self) {
        self.answered += 1;
    }

    #[inline]
    pub(crate) fn count_transaction(&mut self, shared: &Shared, applied: AppliedStats) {
        self.round.writes += 1;
        if applied.queue.is_some() {
            self.round.drained += 1;
        }
        match &mut self.repeated {
            Some((previous, times)) if *previous == applied => *times += 1,
            _ => {
                self.flush(shared);
                self.repeated = Some((applied, 1));
            }
        }
    }

    #[inline]
    pub(crate) fn end_step(&mut self, shared: &Shared) {
        self.flush(shared);
        if self.answered > 0 {
            shared.subtract_outstanding(std::mem::take(&mut self.answered));
        }
    }

    fn flush(&mut self, shared: &Shared) {
        if let Some((applied, times)) = self.repeated.take() {
            shared.note(&Event::Applied { applied: &applied, times });
        }
    }
}
