//! Saves the subtrees of a plan in the undo file, and deletes them.
//!
//! A delete is conditional only on the data version and on the absence of children. A new ACL, or a new znode
//! with the same name and version, would pass. The stats are therefore compared again directly before each
//! multi, after all waiting. The protocol cannot close the remaining gap of one round trip.
//!
//! # Invariants
//!
//! * A whole subtree is synced to the undo file before any of it is deleted.
//! * A subtree that fits into one multi is deleted atomically.

use std::ops::Range;

use super::plan::{KeepReason, KeptByReason, Plan, PlannedZnode};
use super::restore::Restoration;
use super::undo::{Record, SavedZnode, UndoWriter};
use crate::acl::text::is_masked;
use crate::client::{Blocking, ClientError, MultiOperation};
use crate::common::error::{CommandError, sanitize};
use crate::common::limits::{PRUNE_BATCH, WALK_AHEAD};
use crate::common::pacer::Pacer;
use crate::common::progress::Progress;
use crate::common::window::in_windows;
use crate::error::Code;
use crate::types::{Stat, path};

/// Bytes of undo records that share one sync, so that `prune` rarely competes with a server for the disk.
const PRUNE_SYNC_BYTES: u64 = 256 << 10;

/// Number of denied deletions after which `prune` stops if none has succeeded. Each one adds to the transaction
/// log and the audit log.
const PRUNE_DENIALS: usize = 1000;

/// A subtree that is being saved or deleted.
struct Subtree<'p> {
    znodes: &'p [PlannedZnode],
    /// The position of its records in the undo file.
    records: Range<u64>,
    /// Set once it is known that the subtree stays.
    obstacle: Option<KeepReason>,
}

/// A deletion in progress.
pub(super) struct Deletion<'a> {
    pub session: &'a Blocking,
    pub undo: UndoWriter,
    pub restoration: Restoration<'a>,
    pub writes: Pacer,
    /// Maximum estimated size of a multi.
    pub multi_bytes: usize,
    pub kept: KeptByReason,
    pub deleted: u64,
}

impl Deletion<'_> {
    pub(super) fn run(&mut self, parent: &str, plan: &Plan, reads: Pacer) -> Result<(), CommandError> {
        self.save_ancestors(parent)?;
        let mut contents = read_contents(self.session, plan, reads);
        let mut progress = Progress::on_terminal();
        let mut planned = plan.subtrees().peekable();
        let mut denials = 0;
        while planned.peek().is_some() {
            let start = self.undo.offset();
            let mut batches = Vec::new();
            while planned.peek().is_some() && self.undo.offset() - start < PRUNE_SYNC_BYTES {
                let mut batch = self.next_batch(&mut planned);
                self.save(&mut batch, &mut contents)?;
                batches.push(batch);
            }
            self.undo.sync()?;
            for mut batch in batches {
                self.delete(&mut batch, &mut progress)?;
                for subtree in batch {
                    let Some(reason) = subtree.obstacle else { continue };
                    denials += usize::from(reason == KeepReason::Denied);
                    self.kept.entry(reason).or_default().add(&subtree.znodes[0].path);
                    self.undo.append(&Record::Cancel(subtree.records))?;
                }
            }
            if self.deleted == 0 && denials >= PRUNE_DENIALS {
                self.undo.sync()?;
                return Err(CommandError::Refused(format!(
                    "stopped because the first {denials} deletions were denied; authenticate as a user who may \
                     delete the children of {}",
                    sanitize(parent)
                )));
            }
        }
        self.undo.append(&Record::End)?;
        self.undo.sync()
    }

    fn save_ancestors(&mut self, parent: &str) -> Result<(), CommandError> {
        let ancestors =
            std::iter::successors(Some(parent), |&child| path::split(child).map(|(above, _)| above));
        for ancestor in ancestors.take_while(|ancestor| ancestor.len() > 1) {
            match self.session.wait(SavedZnode::fetch(self.session.client(), ancestor)) {
                Ok((znode, _)) if znode.acl().iter().any(|acl| is_masked(&acl.id.scheme, &acl.id.id)) => {}
                Ok((znode, _)) => self.undo.append(&Record::Ancestor(znode))?,
                Err(ClientError::Refused { code: Code::NoAuth, .. }) => {}
                Err(e) => return Err(e.into()),
            }
        }
        Ok(())
    }

    fn batch_len(&self) -> usize {
        PRUNE_BATCH.min(self.writes.batch_len())
    }

    /// Takes as many whole subtrees as belong into one multi, and at least one.
    fn next_batch<'p>(
        &self,
        planned: &mut std::iter::Peekable<impl Iterator<Item = &'p [PlannedZnode]>>,
    ) -> Vec<Subtree<'p>> {
        let mut batch = Vec::new();
        let mut count = 0;
        let mut bytes = 0;
        while let Some(&znodes) = planned.peek() {
            count += znodes.len();
            bytes += request_bytes(znodes);
            if !batch.is_empty() && (count > self.batch_len() || bytes > self.multi_bytes) {
                break;
            }
            batch.push(Subtree { znodes, records: 0..0, obstacle: None });
            planned.next();
        }
        batch
    }

    /// Takes the contents of a batch from the front of `contents`, and appends them to the undo file.
    fn save(
        &mut self,
        batch: &mut [Subtree<'_>],
        contents: &mut impl Iterator<Item = Result<(SavedZnode, Stat), ClientError>>,
    ) -> Result<(), CommandError> {
        for subtree in batch {
            for planned in subtree.znodes {
                match contents.next().expect("every planned znode is read") {
                    Ok((znode, stat)) if stat.mzxid == planned.mzxid && stat.aversion == planned.aversion => {
                        if subtree.records.is_empty() {
                            subtree.records.start = self.undo.offset();
                        }
                        self.undo.append(&Record::Znode(znode))?;
                        subtree.records.end = self.undo.offset();
                    }
                    Ok(_) => subtree.obstacle = Some(KeepReason::Changed),
                    Err(e) => subtree.obstacle = Some(obstacle_of(e)?),
                }
            }
        }
        Ok(())
    }

    /// Deletes each subtree of a saved batch, or sets its obstacle.
    fn delete(&mut self, batch: &mut [Subtree<'_>], progress: &mut Progress) -> Result<(), CommandError> {
        // Every further round has one subtree fewer.
        loop {
            let is_large = request_bytes(batch[0].znodes) > self.multi_bytes;
            let znodes = remaining(batch);
            if !is_large {
                self.writes.wait(znodes.len());
            }
            for index in self.changed(&znodes, true)? {
                batch[index].obstacle = Some(KeepReason::Changed);
            }
            let mut znodes = remaining(batch);
            znodes.reverse();
            if znodes.is_empty() {
                return Ok(());
            }
            if is_large {
                return self.delete_in_parts(&mut batch[0], &znodes, progress);
            }
            let Some((index, reason)) = self.send(&znodes, progress)? else { return Ok(()) };
            batch[index].obstacle = Some(reason);
        }
    }

    /// Deletes a subtree that needs several multis. If one of them fails, the deleted part is brought back.
    fn delete_in_parts(
        &mut self,
        subtree: &mut Subtree<'_>,
        znodes: &[BatchZnode<'_>],
        progress: &mut Progress,
    ) -> Result<(), CommandError> {
        let root = &subtree.znodes[0];
        let first = znodes.first().map(|(_, znode)| znode.path.to_string());
        self.undo.append(&Record::Begin { path: root.path.to_string(), mzxid: root.mzxid, first })?;
        self.undo.sync()?;
        let before = self.deleted;
        let longest = subtree.znodes.chunks(1).map(request_bytes).max().unwrap_or(1);
        for part in znodes.chunks((self.multi_bytes / longest).clamp(1, self.batch_len())) {
            self.writes.wait(part.len());
            subtree.obstacle = if self.changed(part, false)?.is_empty() {
                self.send(part, progress)?.map(|(_, reason)| reason)
            } else {
                Some(KeepReason::Changed)
            };
            if subtree.obstacle.is_some() {
                let count = (self.deleted - before) as usize;
                self.restoration.roll_back(self.undo.path(), &subtree.records, count).map_err(|e| {
                    CommandError::Refused(format!(
                        "{0} is partly deleted, and could not be brought back ({e}); run oxkeeper prune {0} \
                         --restore with the undo file",
                        root.path.escape_debug()
                    ))
                })?;
                self.deleted = before;
                break;
            }
        }
        Ok(())
    }

    /// Returns the subtrees of those znodes that differ from the plan.
    fn changed(&self, znodes: &[BatchZnode<'_>], compare_children: bool) -> Result<Vec<usize>, CommandError> {
        let client = self.session.client();
        let replies =
            in_windows(self.session, znodes.iter().enumerate(), async |&(position, (_, planned))| {
                // The member may lag behind the leader. It answers the reads only after the sync that precedes them.
                let sync = async { if position == 0 { client.sync("/").await.map(drop) } else { Ok(()) } };
                tokio::join!(biased; sync, client.exists(&planned.path, false))
            });
        let mut changed = Vec::new();
        for ((_, &(index, planned)), (synced, answer)) in replies {
            synced?;
            let is_same = answer.or_else(|e| obstacle_of(e).map(|_| None))?.is_some_and(|stat| {
                stat.mzxid == planned.mzxid
                    && stat.aversion == planned.aversion
                    && (!compare_children || stat.pzxid == planned.pzxid)
            });
            if !is_same {
                changed.push(index);
            }
        }
        Ok(changed)
    }

    /// Deletes znodes in one multi. If that fails, returns the responsible subtree and the reason.
    fn send(
        &mut self,
        znodes: &[BatchZnode<'_>],
        progress: &mut Progress,
    ) -> Result<Option<(usize, KeepReason)>, CommandError> {
        let deletes: Vec<_> = znodes
            .iter()
            .map(|(_, znode)| MultiOperation::Delete(znode.path.to_string(), znode.version))
            .collect();
        match self.session.wait(self.session.client().multi(&deletes)) {
            Ok(_) => {
                self.deleted += znodes.len() as u64;
                progress.count(self.deleted, "znodes deleted");
                Ok(None)
            }
            Err(e @ ClientError::Multi { index, .. }) if index < znodes.len() => {
                Ok(Some((znodes[index].0, obstacle_of(e)?)))
            }
            Err(e) => Err(e.into()),
        }
    }
}

/// A znode, and the index of its subtree in the batch.
type BatchZnode<'p> = (usize, &'p PlannedZnode);

/// Returns the znodes of the subtrees that have no obstacle, with parents before their children.
fn remaining<'p>(batch: &[Subtree<'p>]) -> Vec<BatchZnode<'p>> {
    let subtrees = batch.iter().enumerate().filter(|(_, subtree)| subtree.obstacle.is_none());
    subtrees.flat_map(|(index, subtree)| subtree.znodes.iter().map(move |znode| (index, znode))).collect()
}

/// Reads the znodes of a plan in order. A window spans several batches, because a batch can be small.
fn read_contents<'a>(
    session: &'a Blocking,
    plan: &'a Plan,
    mut pacer: Pacer,
) -> impl Iterator<Item = Result<(SavedZnode, Stat), ClientError>> + use<'a> {
    let paced = plan.subtrees().flatten().enumerate().map(move |(position, planned)| {
        if position.is_multiple_of(WALK_AHEAD) {
            pacer.wait(WALK_AHEAD);
        }
        planned
    });
    in_windows(session, paced, async move |planned| SavedZnode::fetch(session.client(), &planned.path).await)
        .map(|(_, contents)| contents)
}

/// Estimates the size of a multi that deletes `znodes`, with room for the headers and a chroot.
fn request_bytes(znodes: &[PlannedZnode]) -> usize {
    znodes.iter().map(|znode| znode.path.len() + 64).sum()
}

/// Separates the errors that affect one subtree from those that end the run.
fn obstacle_of(error: ClientError) -> Result<KeepReason, CommandError> {
    match error.code() {
        Code::NoNode | Code::BadVersion | Code::NotEmpty => Ok(KeepReason::Changed),
        Code::NoAuth => Ok(KeepReason::Denied),
        _ => Err(error.into()),
    }
}
