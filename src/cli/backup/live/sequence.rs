//! Restores the counters from which sequential znodes get their numbers.
//!
//! A znode's counter is the number of children that have ever been created under it, and no request can set
//! it. Recreating a subtree counts only the children that still exist. A queue whose first items had been
//! deleted would then assign numbers below those of the remaining items, and would eventually fail
//! permanently with `NodeExists`.
//!
//! The counter is therefore advanced with multis that create and delete the same child many times. One create
//! and one delete make a *step*. Because a multi is atomic, no client can read that child, and an interrupted
//! run does not leave it behind. Most counters need few steps, so several counters share a multi.

use std::collections::VecDeque;

use super::event::{AdvanceError, Event, EventSink};
use super::recreate::{RecreateOptions, acl_bytes};
use crate::client::{Blocking, ClientError, MultiOperation};
use crate::common::error::CommandError;
use crate::common::limits::{RESTORE_BATCH_BYTES, RESTORE_STEPS_PER_WRITE, WALK_AHEAD};
use crate::common::pacer::Pacer;
use crate::common::progress::Progress;
use crate::common::window::in_windows;
use crate::error::Code;
use crate::tree::{AclList, NodeView};
use crate::types::{CreateMode, Owner, Stat};
use serde::Serialize;

/// The name of the child that is created and deleted.
const FILLER: &str = "oxkeeper-restore-sequence";

/// A znode's sequence counter that may have to be advanced, because its value in the backup is higher than
/// the number of children that are restored.
pub(crate) struct SequenceCounter {
    /// The path of the znode in the ensemble.
    path: String,
    acl: AclList,
    /// The value of the counter in the backup.
    wanted: u64,
    /// The number of the znode's children that are restored.
    restored: u64,
    /// Whether the znode has sequential children, in which case a counter that is too low is known to cause
    /// harm.
    is_in_use: bool,
}

impl SequenceCounter {
    /// Returns the counter of `node`, which is restored to `path`, or `None` if recreating its children is
    /// enough to restore the counter.
    pub(crate) fn of(path: &str, node: NodeView<'_>) -> Option<SequenceCounter> {
        let is_left_out = |child: &NodeView<'_>| {
            matches!(child.owner(), Owner::Session(_)) || (child.name() == "zookeeper" && node.path() == "/")
        };
        let children = ChildSummary {
            restored: node.children_from(0).filter(|child| !is_left_out(child)).count() as u64,
            has_sequential: node.children().any(has_sequence_number),
        };
        SequenceCounter::new(path, node.acl(), node.persisted().cversion, children)
    }

    /// Like [`SequenceCounter::of`], for a znode that is not in a tree. `cversion` is the persisted value,
    /// which counts only creates, unlike the one that clients see.
    pub(crate) fn new(
        path: &str,
        acl: &AclList,
        cversion: i32,
        children: ChildSummary,
    ) -> Option<SequenceCounter> {
        let wanted = u64::try_from(cversion).ok()?;
        let ChildSummary { restored, has_sequential: is_in_use } = children;
        (wanted > restored).then(|| SequenceCounter {
            path: path.to_owned(),
            acl: acl.clone(),
            wanted,
            restored,
            is_in_use,
        })
    }

    /// Returns the steps that the counter needs after the children have been restored, given the znode's stat.
    fn missing_steps(&self, stat: Option<Stat>, dry_run: bool) -> u64 {
        let current = match stat {
            // A dry run has not created the children, but a real run would have counted each of them.
            _ if dry_run => stat.map_or(0, |stat| counter_of(&stat)).max(self.restored),
            Some(stat) => counter_of(&stat),
            // The znode has been deleted in the meantime, as happens to an empty container. There is nothing
            // to advance.
            None => self.wanted,
        };
        self.wanted.saturating_sub(current)
    }

    /// Returns the operations of one step, and their estimated size in a multi.
    fn step(&self) -> ([MultiOperation; 2], usize) {
        let path = format!("{}/{FILLER}", self.path.trim_end_matches('/'));
        // Use the parent's ACL, because the ensemble is known to accept it.
        let acl = self.acl.to_vec();
        let bytes = 2 * path.len() + acl_bytes(&acl) + 100;
        let options = CreateMode::Persistent.into();
        let create = MultiOperation::Create { path: path.clone(), data: None, acl, options };
        ([create, MultiOperation::Delete(path, -1)], bytes)
    }
}

/// The facts about a znode's children that matter for its counter.
#[derive(Clone, Copy, Default)]
pub(crate) struct ChildSummary {
    restored: u64,
    has_sequential: bool,
}

impl ChildSummary {
    /// Adds a child that is restored.
    pub(crate) fn add(&mut self, name: &str) {
        self.restored += 1;
        self.has_sequential |= has_sequence_number(name);
    }
}

/// The number of counters with each outcome.
#[derive(Default, Serialize)]
pub(crate) struct CounterCounts {
    pub advanced: u64,
    pub too_low: u64,
}

/// A counter that waits for its steps.
struct Pending {
    counter: SequenceCounter,
    /// All of its steps, which have been subtracted from the limit.
    reserved: u64,
    remaining: u64,
}

/// Advances sequence counters, using at most `steps_left` steps for all of them together.
pub(crate) struct CounterAdvancer<'a> {
    session: &'a Blocking,
    events: &'a dyn EventSink,
    steps_left: u64,
    options: RecreateOptions,
    pacer: Pacer,
    queue: VecDeque<Pending>,
    /// The most counters that share a multi.
    most_shared: usize,
    steps_done: u64,
    counts: CounterCounts,
}

impl<'a> CounterAdvancer<'a> {
    pub(crate) fn new(
        session: &'a Blocking,
        steps: u64,
        options: RecreateOptions,
        events: &'a dyn EventSink,
    ) -> CounterAdvancer<'a> {
        let pacer = Pacer::new(options.rate.saturating_mul(RESTORE_STEPS_PER_WRITE));
        CounterAdvancer {
            session,
            events,
            steps_left: steps,
            options,
            pacer,
            queue: VecDeque::new(),
            most_shared: WALK_AHEAD,
            steps_done: 0,
            counts: CounterCounts::default(),
        }
    }

    /// Advances each counter that is lower than in the backup.
    pub(crate) fn advance_all(
        mut self,
        mut counters: Vec<SequenceCounter>,
        progress: &mut Progress,
    ) -> Result<CounterCounts, CommandError> {
        // The number of steps is limited, so start with the counters that are in use. Among those, take the
        // ones that need the fewest steps first, so that as many as possible are restored.
        counters.sort_by_key(|counter| (!counter.is_in_use, counter.wanted - counter.restored));
        let session = self.session;
        let stats = in_windows(session, counters, async |counter| {
            session.client().exists(&counter.path, false).await
        });
        for (counter, reply) in stats {
            match reply.map(|stat| counter.missing_steps(stat, self.options.dry_run)) {
                Ok(0) => {}
                Ok(steps) => self.enqueue(counter, steps, progress)?,
                Err(e @ ClientError::Refused { .. }) => {
                    // The problems of earlier counters are reported first.
                    self.flush(progress)?;
                    self.record(&counter, Err(AdvanceError::Refused(e)));
                }
                Err(e) => return Err(e.into()),
            }
        }
        self.flush(progress)?;
        Ok(self.counts)
    }

    fn enqueue(
        &mut self,
        counter: SequenceCounter,
        steps: u64,
        progress: &mut Progress,
    ) -> Result<(), CommandError> {
        // A queued counter that is refused gives its steps back, which may leave enough for this one.
        if steps > self.steps_left || self.queue.len() >= WALK_AHEAD {
            self.flush(progress)?;
        }
        let Some(steps_left) = self.steps_left.checked_sub(steps) else {
            self.record(&counter, Err(AdvanceError::TooManySteps(steps)));
            return Ok(());
        };
        self.steps_left = steps_left;
        if self.options.dry_run {
            self.record(&counter, Ok(()));
        } else {
            self.queue.push_back(Pending { counter, reserved: steps, remaining: steps });
        }
        Ok(())
    }

    /// Advances all queued counters. If a shared multi is refused, each of them gets multis of its own, so that one
    /// counter does not hold up the others.
    fn flush(&mut self, progress: &mut Progress) -> Result<(), CommandError> {
        let mut counters_per_multi = self.most_shared;
        while !self.queue.is_empty() {
            let (operations, shares) = self.next_multi(counters_per_multi);
            self.pacer.wait(operations.len());
            match self.session.wait(self.session.client().multi(&operations)) {
                Ok(_) => self.record_steps(&shares),
                Err(ClientError::Multi { .. } | ClientError::Refused { .. }) if shares.len() > 1 => {
                    counters_per_multi = 1;
                }
                // If the connection was lost for another reason than the size, the multi may have been applied. Its
                // counters then end up too high, which does no harm.
                Err(e) if e.may_be_too_large() && shares.len() > 1 => {
                    self.most_shared = shares.len() / 2;
                    counters_per_multi = self.most_shared;
                }
                Err(e @ (ClientError::Multi { .. } | ClientError::Refused { .. })) => self.record_refusal(e),
                Err(e) => return Err(e.into()),
            }
            progress.count(self.steps_done, "sequence numbers");
        }
        Ok(())
    }

    /// Returns a multi for at most `counters` counters from the front of the queue, and the steps that each has in it.
    fn next_multi(&self, counters: usize) -> (Vec<MultiOperation>, Vec<u64>) {
        let mut operations = Vec::new();
        let mut shares = Vec::new();
        let mut free_steps = self.pacer.batch_len().div_ceil(2);
        let mut free_bytes = RESTORE_BATCH_BYTES;
        for pending in self.queue.iter().take(counters) {
            let (step, bytes) = pending.counter.step();
            let fitting = (free_bytes / bytes).min(free_steps).max(usize::from(shares.is_empty()));
            let steps = pending.remaining.min(fitting as u64) as usize;
            if steps == 0 {
                break;
            }
            operations.extend(std::iter::repeat_n(step, steps).flatten());
            shares.push(steps as u64);
            free_steps -= steps;
            free_bytes = free_bytes.saturating_sub(steps * bytes);
        }
        (operations, shares)
    }

    fn record_steps(&mut self, shares: &[u64]) {
        for (pending, steps) in self.queue.iter_mut().zip(shares) {
            pending.remaining -= steps;
            self.steps_done += steps;
        }
        for pending in std::mem::take(&mut self.queue) {
            match pending.remaining {
                0 => self.record(&pending.counter, Ok(())),
                _ => self.queue.push_back(pending),
            }
        }
    }

    /// Gives up the first counter of the queue.
    fn record_refusal(&mut self, error: ClientError) {
        let refused = self.queue.pop_front().expect("the multi was made from the queue");
        self.steps_left += refused.reserved;
        // A znode that has been deleted since it was read has no counter to advance.
        if error.code() != Code::NoNode {
            self.record(&refused.counter, Err(AdvanceError::Refused(error)));
        }
    }

    fn record(&mut self, counter: &SequenceCounter, outcome: Result<(), AdvanceError>) {
        let path = &counter.path;
        let wanted = counter.wanted;
        match outcome {
            Ok(()) => {
                self.counts.advanced += 1;
                self.events.report(Event::CounterAdvanced { path, wanted });
            }
            Err(obstacle) => {
                self.counts.too_low += 1;
                self.events.report(Event::CounterTooLow { path, wanted, why: &obstacle });
            }
        }
    }
}

/// Derives the sequence counter, which is the number of creates, from the stat that a client sees.
///
/// The `cversion` in that stat is creates plus deletes, modulo 2^32, and the number of children is creates
/// minus deletes. Their sum is therefore twice the number of creates.
pub(crate) fn counter_of(stat: &Stat) -> u64 {
    u64::from(stat.cversion.wrapping_add(stat.num_children).cast_unsigned() / 2)
}

/// Returns whether `name` ends in at least ten digits, like the name of a sequential znode.
fn has_sequence_number(name: &str) -> bool {
    name.bytes().rev().take_while(u8::is_ascii_digit).count() >= 10
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_counter_is_derived_from_a_cversion_that_has_wrapped() {
        for (creates, num_children) in [(0i32, 0), (6, 2), (1 << 30, 0), (i32::MAX, 5)] {
            let cversion = creates.wrapping_mul(2).wrapping_sub(num_children);
            assert_eq!(counter_of(&Stat { cversion, num_children, ..Stat::default() }), creates as u64);
        }
    }
}
