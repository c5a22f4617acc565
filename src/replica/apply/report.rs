//! Collects the figures of a step, so that the observer and the shared counters are updated once and not per request.

use super::pipeline::Pipeline;
use crate::replica::context::Context;
use crate::replica::observe::{Applied, Event, Round, Work};
use crate::replica::shared::Shared;

#[derive(Default)]
pub(super) struct Report {
    /// A round is a step that has commits to apply, as in ZooKeeper's `CommitProcessor`.
    round: Round,
    /// Writes that were answered in this step and still count as outstanding.
    answered: usize,
    /// The figures of the latest transactions, and how many in a row had the same ones.
    repeated: Option<(Applied, usize)>,
}

impl Report {
    pub fn begin_round(&mut self, cx: &Context<'_>, pipeline: &Pipeline) {
        let waiting_writes = pipeline.transactions();
        let waiting_reads = cx.role.waiting_requests().max(pipeline.len() - waiting_writes);
        self.round = Round { role: cx.role.for_metrics(), waiting_writes, waiting_reads, ..Round::default() };
        cx.shared.note(&Event::Begins(Work::Round));
    }

    pub fn end_round(&mut self, shared: &Shared) {
        shared.note(&Event::Ends(Work::Round));
        shared.note(&Event::Round(std::mem::take(&mut self.round)));
    }

    #[inline]
    pub fn count_read(&mut self) {
        self.round.reads += 1;
    }

    /// The reads that this round has answered so far.
    #[inline]
    pub fn reads(&self) -> usize {
        self.round.reads
    }

    /// A write has its reply. [`Report::end_step`] takes it off the outstanding requests.
    #[inline]
    pub fn count_reply(&mut self) {
        self.answered += 1;
    }

    #[inline]
    pub fn count_transaction(&mut self, shared: &Shared, applied: Applied) {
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
    pub fn end_step(&mut self, shared: &Shared) {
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
