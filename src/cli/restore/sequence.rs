//! Restores the counters from which sequential znodes get their numbers.
//!
//! A znode's counter is the number of children that were ever created below it, and no request sets it. After a subtree
//! was created again, a queue that had lost its first items would hand out numbers below the remaining ones, and then
//! fail with NodeExists for good. So the counter is advanced by multis that create and delete one child many times. Each
//! multi is atomic: no client can read that child, and an interrupted run leaves none behind.

use crate::cli::fault::Fault;
use crate::cli::progress::Progress;
use crate::client::{Blocking, ClientError, Op};
use crate::limits::{RESTORE_BATCH_BYTES, RESTORE_SEQUENCE_BATCH};
use crate::tree::NodeView;
use crate::types::{CreateMode, Owner, Stat};

/// The name of the child that is created and deleted.
const FILLER: &str = "oxkeeper-restore-sequence";

/// A znode whose counter is higher than restoring its children makes it.
pub struct Counter<'t> {
    /// Its path in the ensemble.
    path: String,
    node: NodeView<'t>,
    /// The counter in the backup.
    wanted: u64,
    /// The number of its children that are restored.
    restored: u64,
    /// Whether it has sequential children, so that a lower counter is known to do harm.
    is_in_use: bool,
}

impl<'t> Counter<'t> {
    /// The counter of `node`, which is restored as `path`, if it may have to be advanced.
    pub fn of(path: &str, node: NodeView<'t>) -> Option<Counter<'t>> {
        let wanted = u64::try_from(node.persisted().cversion).ok()?;
        let is_left_out = |child: &NodeView<'_>| {
            matches!(child.owner(), Owner::Session(_)) || (child.name() == "zookeeper" && node.path() == "/")
        };
        let restored = node.children_from(0).filter(|child| !is_left_out(child)).count() as u64;
        (wanted > restored).then(|| {
            let is_in_use = node.children().any(has_sequence_number);
            Counter { path: path.to_owned(), node, wanted, restored, is_in_use }
        })
    }
}

/// Why a counter stays lower than in the backup.
#[derive(Debug, thiserror::Error)]
enum Obstacle {
    #[error(
        "that takes {0} steps, more than --sequence-steps leaves; run the command again with a higher limit"
    )]
    TooFar(u64),
    #[error("a child cannot be created and deleted there: {0}")]
    Refused(ClientError),
}

/// Advances counters within a total number of steps.
pub struct Advance<'a> {
    pub session: &'a Blocking,
    pub steps_left: u64,
    pub dry_run: bool,
}

impl Advance<'_> {
    /// Advances each counter that is lower than in the backup. Returns false if a znode with sequential children is left
    /// with a lower one.
    pub fn all(mut self, mut counters: Vec<Counter<'_>>, progress: &mut Progress) -> Result<bool, Fault> {
        // The steps go to the counters that matter most, and to as many of them as possible.
        counters.sort_by_key(|counter| (!counter.is_in_use, counter.wanted - counter.restored));
        let mut advanced = 0u64;
        let mut is_complete = true;
        for counter in &counters {
            let steps = counter.wanted.saturating_sub(self.current(counter)?);
            if steps == 0 {
                continue;
            }
            let path = counter.path.escape_debug();
            match self.one(counter, steps, progress)? {
                Ok(()) => {
                    advanced += 1;
                    if self.dry_run {
                        println!("advance the sequence counter of {path} to {}", counter.wanted);
                    }
                }
                Err(obstacle) => {
                    let level = if counter.is_in_use { "error" } else { "note" };
                    println!(
                        "{level}: the sequence counter of {path} stays below {}: {obstacle}",
                        counter.wanted
                    );
                    is_complete &= !counter.is_in_use;
                }
            }
        }
        if advanced > 0 {
            println!(
                "sequence counters {}advanced {advanced}",
                if self.dry_run { "that would be " } else { "" }
            );
        }
        Ok(is_complete)
    }

    /// The counter in the ensemble, once the children are restored.
    fn current(&self, counter: &Counter<'_>) -> Result<u64, Fault> {
        let stat = self.session.wait(self.session.client().exists(&counter.path, false))?;
        Ok(match stat {
            // A dry run has created nothing, but every restored child will count.
            _ if self.dry_run => stat.map_or(0, |stat| counter_of(&stat)).max(counter.restored),
            Some(stat) => counter_of(&stat),
            // It was deleted meanwhile, as an empty container is.
            None => counter.wanted,
        })
    }

    /// The outer error ends the restore; an [`Obstacle`] concerns only this znode.
    fn one(
        &mut self,
        counter: &Counter<'_>,
        steps: u64,
        progress: &mut Progress,
    ) -> Result<Result<(), Obstacle>, Fault> {
        let Some(steps_left) = self.steps_left.checked_sub(steps) else {
            return Ok(Err(Obstacle::TooFar(steps)));
        };
        let batch = batch(counter, steps);
        let mut done = if self.dry_run { steps } else { 0 };
        while done < steps {
            let count = (steps - done).min(batch.len() as u64 / 2);
            match self.session.wait(self.session.client().multi(&batch[..2 * count as usize])) {
                Ok(_) => done += count,
                Err(e @ (ClientError::Multi { .. } | ClientError::Refused { .. })) => {
                    return Ok(Err(Obstacle::Refused(e)));
                }
                Err(e) => return Err(e.into()),
            }
            progress.count(done, "sequence numbers");
        }
        self.steps_left = steps_left;
        Ok(Ok(()))
    }
}

/// The operations of up to `steps` steps, as many as fit into one multi.
fn batch(counter: &Counter<'_>, steps: u64) -> Vec<Op> {
    let path = format!("{}/{FILLER}", counter.path.trim_end_matches('/'));
    // The parent's ACL is one that the ensemble is known to accept.
    let acl = counter.node.acl().to_vec();
    let acl_bytes: usize = acl.iter().map(|entry| entry.id.scheme.len() + entry.id.id.len() + 12).sum();
    let fitting = (RESTORE_BATCH_BYTES / (2 * path.len() + acl_bytes + 100)).clamp(1, RESTORE_SEQUENCE_BATCH);
    let create = Op::Create { path: path.clone(), data: None, acl, how: CreateMode::Persistent.into() };
    let step = [create, Op::Delete(path, -1)];
    (0..steps.min(fitting as u64)).flat_map(|_| step.clone()).collect()
}

/// Clients see a `cversion` that counts creates and deletes, modulo 2^32. The creates exceed the deletes by the number
/// of children.
fn counter_of(stat: &Stat) -> u64 {
    u64::from(stat.cversion.wrapping_add(stat.num_children).cast_unsigned() / 2)
}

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
