//! Restores the counters from which sequential znodes get their numbers.
//!
//! A znode's counter is the number of children that have ever been created under it, and no request can set
//! it. Recreating a subtree counts only the children that still exist. A queue whose first items had been
//! deleted would then assign numbers below those of the remaining items, and would eventually fail
//! permanently with `NodeExists`.
//!
//! The counter is therefore advanced with multis that create and delete the same child many times. One create
//! and one delete make a *step*. Because a multi is atomic, no client can read that child, and an interrupted
//! run does not leave it behind.

use super::event::{AdvanceError, Event, EventSink};
use super::recreate::{RecreateOptions, acl_bytes};
use crate::client::{Blocking, ClientError, MultiOperation};
use crate::common::error::CommandError;
use crate::common::limits::{RESTORE_BATCH_BYTES, RESTORE_STEPS_PER_WRITE};
use crate::common::pacer::Pacer;
use crate::common::progress::Progress;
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

/// Advances sequence counters, using at most `steps_left` steps for all of them together.
pub(crate) struct CounterAdvancer<'a> {
    session: &'a Blocking,
    events: &'a dyn EventSink,
    steps_left: u64,
    options: RecreateOptions,
    pacer: Pacer,
}

impl<'a> CounterAdvancer<'a> {
    pub(crate) fn new(
        session: &'a Blocking,
        steps: u64,
        options: RecreateOptions,
        events: &'a dyn EventSink,
    ) -> CounterAdvancer<'a> {
        let pacer = Pacer::new(options.rate.saturating_mul(RESTORE_STEPS_PER_WRITE));
        CounterAdvancer { session, events, steps_left: steps, options, pacer }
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
        let mut counts = CounterCounts::default();
        for counter in &counters {
            let outcome = match self.current(counter) {
                Ok(current) if current >= counter.wanted => continue,
                Ok(current) => self.advance_one(counter, counter.wanted - current, progress)?,
                Err(e @ ClientError::Refused { .. }) => Err(AdvanceError::Refused(e)),
                Err(e) => return Err(e.into()),
            };
            let path = &counter.path;
            let wanted = counter.wanted;
            match outcome {
                Ok(()) => {
                    counts.advanced += 1;
                    self.events.report(Event::CounterAdvanced { path, wanted });
                }
                Err(obstacle) => {
                    counts.too_low += 1;
                    self.events.report(Event::CounterTooLow { path, wanted, why: &obstacle });
                }
            }
        }
        Ok(counts)
    }

    /// Returns the value that the counter has in the ensemble after the children have been restored.
    fn current(&self, counter: &SequenceCounter) -> Result<u64, ClientError> {
        let stat = self.session.wait(self.session.client().exists(&counter.path, false))?;
        Ok(match stat {
            // A dry run has not created the children, but a real run would have counted each of them.
            _ if self.options.dry_run => stat.map_or(0, |stat| counter_of(&stat)).max(counter.restored),
            Some(stat) => counter_of(&stat),
            // The znode has been deleted in the meantime, as happens to an empty container. There is nothing
            // to advance.
            None => counter.wanted,
        })
    }

    /// Advances one counter by `steps`. The outer error aborts the restore, whereas the inner error affects
    /// only this znode.
    fn advance_one(
        &mut self,
        counter: &SequenceCounter,
        steps: u64,
        progress: &mut Progress,
    ) -> Result<Result<(), AdvanceError>, CommandError> {
        let Some(steps_left) = self.steps_left.checked_sub(steps) else {
            return Ok(Err(AdvanceError::TooManySteps(steps)));
        };
        let batch = batch(counter, steps.min(self.pacer.batch_len().div_ceil(2) as u64));
        let mut done = if self.options.dry_run { steps } else { 0 };
        while done < steps {
            let count = (steps - done).min(batch.len() as u64 / 2);
            self.pacer.wait(2 * count as usize);
            match self.session.wait(self.session.client().multi(&batch[..2 * count as usize])) {
                Ok(_) => done += count,
                Err(e @ (ClientError::Multi { .. } | ClientError::Refused { .. })) => {
                    return Ok(Err(AdvanceError::Refused(e)));
                }
                Err(e) => return Err(e.into()),
            }
            progress.count(done, "sequence numbers");
        }
        self.steps_left = steps_left;
        Ok(Ok(()))
    }
}

/// Returns the operations for `steps` steps, or for as many steps as fit into one multi if that is fewer.
fn batch(counter: &SequenceCounter, steps: u64) -> Vec<MultiOperation> {
    let path = format!("{}/{FILLER}", counter.path.trim_end_matches('/'));
    // Use the parent's ACL, because the ensemble is known to accept it.
    let acl = counter.acl.to_vec();
    let fitting = (RESTORE_BATCH_BYTES / (2 * path.len() + acl_bytes(&acl) + 100)).max(1);
    let create = MultiOperation::Create {
        path: path.clone(),
        data: None,
        acl,
        options: CreateMode::Persistent.into(),
    };
    let step = [create, MultiOperation::Delete(path, -1)];
    (0..steps.min(fitting as u64)).flat_map(|_| step.clone()).collect()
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
