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

use crate::cli::fault::CommandError;
use crate::cli::output::counted;
use crate::cli::progress::Progress;
use crate::client::{Blocking, ClientError, MultiOperation};
use crate::limits::{RESTORE_BATCH_BYTES, RESTORE_SEQUENCE_BATCH};
use crate::tree::NodeView;
use crate::types::{CreateMode, Owner, Stat};

/// The name of the child that is created and deleted.
const FILLER: &str = "oxkeeper-restore-sequence";

/// A znode's sequence counter that may have to be advanced, because its value in the backup is higher than
/// the number of children that are restored.
pub(crate) struct SequenceCounter<'t> {
    /// The path of the znode in the ensemble.
    path: String,
    node: NodeView<'t>,
    /// The value of the counter in the backup.
    wanted: u64,
    /// The number of the znode's children that are restored.
    restored: u64,
    /// Whether the znode has sequential children, in which case a counter that is too low is known to cause
    /// harm.
    is_in_use: bool,
}

impl<'t> SequenceCounter<'t> {
    /// Returns the counter of `node`, which is restored to `path`, or `None` if recreating its children is
    /// enough to restore the counter.
    pub(crate) fn of(path: &str, node: NodeView<'t>) -> Option<SequenceCounter<'t>> {
        // The persisted `cversion` counts only creates, unlike the one that clients see.
        let wanted = u64::try_from(node.persisted().cversion).ok()?;
        let is_left_out = |child: &NodeView<'_>| {
            matches!(child.owner(), Owner::Session(_)) || (child.name() == "zookeeper" && node.path() == "/")
        };
        let restored = node.children_from(0).filter(|child| !is_left_out(child)).count() as u64;
        (wanted > restored).then(|| {
            let is_in_use = node.children().any(has_sequence_number);
            SequenceCounter { path: path.to_owned(), node, wanted, restored, is_in_use }
        })
    }
}

/// The reason why a counter could not be advanced to its value in the backup.
#[derive(Debug, thiserror::Error)]
enum AdvanceError {
    #[error(
        "this needs {}, which exceeds what remains of the --sequence-steps limit; run the command again \
         with a higher limit",
        counted(.0, "step")
    )]
    TooManySteps(u64),
    #[error("cannot create and delete a temporary child of that znode: {0}")]
    Refused(ClientError),
}

/// Advances sequence counters, using at most `steps_left` steps for all of them together.
pub(crate) struct CounterAdvancer<'a> {
    pub session: &'a Blocking,
    pub steps_left: u64,
    pub dry_run: bool,
}

impl CounterAdvancer<'_> {
    /// Advances each counter that is lower than in the backup. Returns `false` if the counter of a znode with
    /// sequential children remains too low.
    pub(crate) fn advance_all(
        mut self,
        mut counters: Vec<SequenceCounter<'_>>,
        progress: &mut Progress,
    ) -> Result<bool, CommandError> {
        // The number of steps is limited, so start with the counters that are in use. Among those, take the
        // ones that need the fewest steps first, so that as many as possible are restored.
        counters.sort_by_key(|counter| (!counter.is_in_use, counter.wanted - counter.restored));
        let mut advanced = 0u64;
        let mut is_complete = true;
        for counter in &counters {
            let steps = counter.wanted.saturating_sub(self.current(counter)?);
            if steps == 0 {
                continue;
            }
            let path = counter.path.escape_debug();
            match self.advance_one(counter, steps, progress)? {
                Ok(()) => {
                    advanced += 1;
                    if self.dry_run {
                        println!("advance the sequence counter of {path} to {}", counter.wanted);
                    }
                }
                Err(obstacle) => {
                    let level = if counter.is_in_use { "error" } else { "note" };
                    println!(
                        "{level}: cannot advance the sequence counter of {path} to {}: {obstacle}",
                        counter.wanted
                    );
                    is_complete &= !counter.is_in_use;
                }
            }
        }
        if advanced > 0 {
            println!(
                "sequence counters {}advanced: {advanced}",
                if self.dry_run { "that would be " } else { "" }
            );
        }
        Ok(is_complete)
    }

    /// Returns the value that the counter has in the ensemble after the children have been restored.
    fn current(&self, counter: &SequenceCounter<'_>) -> Result<u64, CommandError> {
        let stat = self.session.wait(self.session.client().exists(&counter.path, false))?;
        Ok(match stat {
            // A dry run has not created the children, but a real run would have counted each of them.
            _ if self.dry_run => stat.map_or(0, |stat| counter_of(&stat)).max(counter.restored),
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
        counter: &SequenceCounter<'_>,
        steps: u64,
        progress: &mut Progress,
    ) -> Result<Result<(), AdvanceError>, CommandError> {
        let Some(steps_left) = self.steps_left.checked_sub(steps) else {
            return Ok(Err(AdvanceError::TooManySteps(steps)));
        };
        let batch = batch(counter, steps);
        let mut done = if self.dry_run { steps } else { 0 };
        while done < steps {
            let count = (steps - done).min(batch.len() as u64 / 2);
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
fn batch(counter: &SequenceCounter<'_>, steps: u64) -> Vec<MultiOperation> {
    let path = format!("{}/{FILLER}", counter.path.trim_end_matches('/'));
    // Use the parent's ACL, because the ensemble is known to accept it.
    let acl = counter.node.acl().to_vec();
    let acl_bytes: usize = acl.iter().map(|entry| entry.id.scheme.len() + entry.id.id.len() + 12).sum();
    let fitting = (RESTORE_BATCH_BYTES / (2 * path.len() + acl_bytes + 100)).clamp(1, RESTORE_SEQUENCE_BATCH);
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
fn counter_of(stat: &Stat) -> u64 {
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
