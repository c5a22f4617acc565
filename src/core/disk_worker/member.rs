//! Executes the disk operations of an ensemble member from a single queue, and reports their completion.
//!
//! ZAB depends on the order of these writes. For example, a learner queues the leader's history and then
//! `currentEpoch`, and relies on the epoch never becoming durable before the history does.
//!
//! Work whose duration depends on the size of the log or the tree is moved to another thread where possible.
//! See [`BackgroundWork`].
//!
//! # Invariants
//!
//! * Operations are executed in the order in which they were submitted. Consecutive appends share one write
//!   and one sync. An epoch that was queued after them is written only after that sync.
//! * While an append, an epoch or the place for a last copy is waiting for disk space, all later operations wait too.
//! * After a permanent failure, no further operation is executed and nothing more is reported as durable. A
//!   failed search of the log is not such a failure.
//! * A snapshot received from a leader is *staged*: it changes nothing until a [`DiskOp::Install`] is
//!   executed for it. If an append, a write of `currentEpoch` or a `Settle` comes first, the learner has
//!   abandoned the snapshot, and the worker frees it.
//! * An I/O error while writing a received snapshot is a permanent failure, like one while writing the log.
//! * Damaged files stay in place until a leader proposes an epoch. That leader was elected without this
//!   member's vote, and the member has compared it with what it can still read. The files are then moved aside
//!   before anything but the record of a conflict is written.

use super::checkpoint::{CheckpointSchedule, CheckpointTask};
use super::exact::ExactFrom;
use super::history_lock::HistoryLock;
use super::lineage::LineageWriter;
use super::load::DiskLoader;
use super::policy::SnapshotPolicy;
use super::receive::StagedSnapshot;
use super::search::LogSearch;
use super::worker::{AppendOutcome, LogWorker};
use crate::disk::{Disk, Durable};
use crate::lineage::LineageTracker;
use crate::replica::{DiskDone, DiskOp, StorageState, TreeSource};
use crate::storage::error::WithoutRemedy;
use crate::storage::mark::MarkSync;
use crate::storage::replaced::last_copy;
use crate::storage::{Database, Epochs, Notice, Result, Storage, StorageError, StorageErrorKind};
use crate::tree::TreeConfig;
use crate::types::room::FreeSpace;
use crate::types::{LinkId, Zxid, mutant};
use crate::zab::Proposal;
use std::collections::VecDeque;

/// For how many checks of the free space a member stays out after it could not fill a last copy. No trial shows whether
/// the files can be moved, so each attempt takes a synchronization.
const LAST_COPY_RETRY_CHECKS: u32 = 10;

/// Slow work that the disk thread hands to a background thread, so that it does not delay log writes.
pub enum BackgroundWork<D: Disk> {
    /// Look up a learner's last zxid in the log.
    Search(LogSearch<D>),
    /// Free a received snapshot that is no longer needed.
    Free(Box<StagedSnapshot<D>>),
    /// Make the committed zxid and the ensemble id durable.
    Checkpoint(CheckpointTask<D>),
    /// Make a copy of the marks durable while the log is idle.
    SyncMark(MarkSync<D>),
}

impl<D: Disk> BackgroundWork<D> {
    /// Runs the task. Returns the completion to pass to the member, if there is one, and the error if a
    /// search failed.
    pub fn run(self) -> (Option<DiskDone>, Option<StorageError>) {
        match self {
            BackgroundWork::Search(search) => {
                let (found, failure) = search.run();
                (Some(found), failure)
            }
            BackgroundWork::Checkpoint(task) => {
                task.run();
                (None, None)
            }
            BackgroundWork::SyncMark(sync) => {
                sync.run();
                (None, None)
            }
            BackgroundWork::Free(staged) => {
                drop(staged);
                (None, None)
            }
        }
    }
}

/// The settings that a [`MemberWorker`] needs.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct MemberWorkerConfig {
    /// The settings for rebuilding the tree, such as whether digests and extended types are enabled.
    pub tree: TreeConfig,
    /// `commitLogCount`: how many of the last transactions are returned with a reloaded database.
    pub window: usize,
    /// `snapshotSizeFactor`: a learner is synchronized from the log only if the missing part is at most this
    /// fraction of the size of the newest snapshot. With `None`, it is never synchronized from the log.
    pub snapshot_size_factor: Option<f64>,
}

/// Owns a member's storage and epoch files, and executes its disk operations.
pub struct MemberWorker<D: Disk> {
    worker: LogWorker<D>,
    /// `None` on a standalone server.
    epochs: Option<Epochs<D>>,
    rules: MemberWorkerConfig,
    /// Sends long-running work to another thread. If this is `None`, the work runs on the calling thread.
    background: Option<Box<dyn Fn(BackgroundWork<D>) + Send>>,
    history_lock: HistoryLock,
    lineage: LineageWriter,
    checkpoints: CheckpointSchedule,
    /// The operations that have not been executed yet, oldest first.
    waiting: VecDeque<DiskOp>,
    /// A complete snapshot that is waiting to be installed, and the link on which it arrived. It is boxed
    /// because it is large, and every group of appends moves this field.
    staged: Option<(LinkId, Box<StagedSnapshot<D>>)>,
    /// The zxid of a snapshot installed from a leader, and the last transaction appended after it. This is
    /// kept until `currentEpoch` is written.
    installed: Option<(Zxid, Option<Proposal>)>,
    /// The last durable zxid.
    last: Durable<Zxid>,
    /// A committed zxid that [`MemberWorker::refresh`] has not recorded yet.
    committed: Option<Zxid>,
    /// The committed zxid that was last recorded.
    recorded: Zxid,
    /// Whether the permanent failure has been reported to the member.
    is_failure_reported: bool,
    /// The storage state that was last reported to the member. This is `Full` if either the log or an epoch
    /// file could not be written for lack of space. In both cases, the member must be notified when space is
    /// available again.
    reported_state: StorageState,
    /// Whether the last report to the member said that operations were waiting for disk space.
    reported_waiting: bool,
    reported_space: FreeSpace,
    /// Whether a leader's snapshot has not fitted, and the member does not know that yet.
    has_unreported_snapshot: bool,
    /// The write for which there was no space, until such a write or a trial of it has succeeded.
    blocked: Option<RequiredWrite>,
    /// The number of calls of [`MemberWorker::check_space`] that pass before the blocked write is tried.
    trial_delay: u32,
    /// The link whose snapshot was last given up because a last copy could not be moved, and the cause.
    undone_install: Option<(LinkId, StorageError)>,
}

impl<D: Disk> MemberWorker<D> {
    /// Creates the worker for a recovered member. `last` is the last zxid of its history.
    pub fn new(
        storage: Storage<D>,
        epochs: Epochs<D>,
        last: Durable<Zxid>,
        policy: SnapshotPolicy,
        rules: MemberWorkerConfig,
    ) -> MemberWorker<D> {
        MemberWorker { epochs: Some(epochs), ..MemberWorker::without_epochs(storage, last, policy, rules) }
    }

    /// Creates the worker for a standalone server, which has no epoch files.
    pub fn standalone(
        storage: Storage<D>,
        recovered: &LineageTracker,
        last: Durable<Zxid>,
        policy: SnapshotPolicy,
        rules: MemberWorkerConfig,
    ) -> MemberWorker<D> {
        let lineage = LineageWriter::standalone(recovered.lineage().clone());
        MemberWorker { lineage, ..MemberWorker::without_epochs(storage, last, policy, rules) }
    }

    fn without_epochs(
        storage: Storage<D>,
        last: Durable<Zxid>,
        policy: SnapshotPolicy,
        rules: MemberWorkerConfig,
    ) -> MemberWorker<D> {
        let history_lock = HistoryLock::default();
        if storage.database() == Database::Missing {
            // Block snapshots until a leader has supplied a database. A snapshot of the empty placeholder
            // tree would be taken for a valid database at the next start.
            history_lock.lock().mark_files_replaced();
        }
        MemberWorker {
            worker: LogWorker::new(storage, policy),
            epochs: None,
            rules,
            background: None,
            history_lock,
            lineage: LineageWriter::default(),
            checkpoints: CheckpointSchedule::default(),
            waiting: VecDeque::new(),
            staged: None,
            installed: None,
            last,
            committed: None,
            recorded: Zxid::ZERO,
            is_failure_reported: false,
            reported_state: StorageState::Good,
            reported_waiting: false,
            reported_space: FreeSpace::default(),
            blocked: None,
            trial_delay: 0,
            has_unreported_snapshot: false,
            undone_install: None,
        }
    }

    /// Sets the function that sends long-running work to another thread. That thread must deliver any
    /// resulting completion to the member.
    pub fn set_background(&mut self, background: impl Fn(BackgroundWork<D>) + Send + 'static) {
        self.background = Some(Box::new(background));
    }

    /// Returns the lock that snapshot writers use to detect that the history was replaced.
    pub fn history_lock(&self) -> HistoryLock {
        self.history_lock.clone()
    }

    /// Keeps a complete snapshot received on `link` until a [`DiskOp::Install`] is executed for that link.
    ///
    /// Only the snapshot from the most recent link is kept. The member has abandoned any earlier link, even
    /// if the snapshot from that link is completed later.
    pub fn stage(&mut self, link: LinkId, staged: StagedSnapshot<D>) {
        let staged = Box::new(staged);
        // The ids of outgoing links increase, so a lower id means an earlier link.
        let late = self.staged.as_ref().is_some_and(|(of, _)| *of > link);
        let given_up = if late { Some((link, staged)) } else { self.staged.replace((link, staged)) };
        self.free(given_up);
    }

    /// Frees an abandoned snapshot in the background, because dropping a large tree can take seconds.
    fn free(&self, given_up: Option<(LinkId, Box<StagedSnapshot<D>>)>) {
        if let Some((_, staged)) = given_up {
            self.in_background(BackgroundWork::Free(staged));
        }
    }

    fn in_background(&self, work: BackgroundWork<D>) -> Option<DiskDone> {
        match &self.background {
            Some(background) => {
                background(work);
                None
            }
            None => work.run().0,
        }
    }

    /// Called when a snapshot that was being received could not be written to disk.
    ///
    /// If the disk was full, the member leaves the ensemble until there is space again. Any other error is a
    /// permanent failure, as it is for the log. If such an error were not permanent, the member would request
    /// a snapshot from every leader and never finish synchronizing, and its broken disk would never be
    /// reported.
    pub fn snapshot_write_failed(&mut self, e: StorageError) {
        if e.is_full() {
            self.worker.storage_mut().record_exhaustion();
            self.has_unreported_snapshot = true;
        } else if !mutant::on("broken-disk-receives") {
            self.worker.fail(e);
        }
    }

    /// Reports a snapshot that did not fit as an operation that waits for space. This has to follow the completion of
    /// `Settle`, because a member that is still settling ignores it.
    fn report_lost_snapshot(&mut self, done: &mut Vec<DiskDone>) {
        if std::mem::take(&mut self.has_unreported_snapshot) && self.worker.failure().is_none() {
            let state = StorageState::Full;
            (self.reported_state, self.reported_waiting) = (state, true);
            done.push(DiskDone::Logged {
                durable: None,
                state,
                snapshot_due: false,
                written: (0, 0),
                waiting: 1,
            });
        }
    }

    /// Queues `ops`, leaving the vector empty, and executes as many queued operations as disk space allows.
    /// Returns their completions.
    pub fn handle(&mut self, ops: &mut Vec<DiskOp>) -> Vec<DiskDone> {
        for op in ops.drain(..) {
            match op {
                // `refresh` records the committed zxid later. Queuing this operation would split a group
                // commit in two.
                DiskOp::Committed(zxid) => self.committed = Some(zxid),
                DiskOp::Truncate(_) | DiskOp::Install { .. } => {
                    // A pending committed zxid refers to the history that is about to be replaced, and may be
                    // wrong for the new one.
                    self.committed = None;
                    self.waiting.push_back(op);
                }
                // A refusal must be recorded even if the operations of its role are dropped.
                DiskOp::SaveConflict(conflict) => {
                    self.lineage.set_conflict(conflict);
                    self.flush_lineage();
                }
                op => self.waiting.push_back(op),
            }
        }
        let mut done = Vec::new();
        self.process_queue(&mut done);
        self.report_lost_snapshot(&mut done);
        self.report_free_space(&mut done);
        done
    }

    /// Checks the free disk space, and retries the operations that are waiting for it. This is called about
    /// once a second. It returns completions only if there is something to report.
    pub fn check_space(&mut self) -> Vec<DiskDone> {
        let completion = self.worker.check_space();
        let mut done = Vec::new();
        let worse = completion.state != self.reported_state && completion.state != StorageState::Good;
        if completion.durable.is_some() || worse {
            done.push(self.report_logged(completion));
        }
        self.try_blocked_write();
        self.process_queue(&mut done);
        let waits = self.blocked.is_some() || !self.waiting.is_empty() || self.worker.is_waiting_for_space();
        let state = self.worker.state();
        // A disk that is small or fills slowly may stay in the `Full` state, in which the database must not
        // grow but the log can still be written. If the member left the ensemble because its log was blocked,
        // it must be notified that the log is writable again even though the state is still `Full`.
        let goes_on =
            state == StorageState::Full && self.reported_waiting && self.worker.storage().has_room();
        // Report available space only after the queue has drained, because the member rejoins the ensemble in
        // response.
        if !waits && (goes_on || (state == StorageState::Good && self.reported_state == StorageState::Full)) {
            done.push(self.report_state(state));
        }
        self.report_free_space(&mut done);
        done
    }

    /// Reports a change of the free space. It comes first, so that a member which learns from one of the other
    /// completions that its disk is full already knows which writes still fit.
    fn report_free_space(&mut self, done: &mut Vec<DiskDone>) {
        let space = self.worker.free_space();
        if std::mem::replace(&mut self.reported_space, space) != space {
            done.insert(0, DiskDone::SpaceChanged(space));
        }
    }

    /// Finds out whether the blocked write is possible again. Until then the member must stay out of elections, because
    /// it could win each of them without being able to lead, or fetch one snapshot after another in vain.
    fn try_blocked_write(&mut self) {
        if let Some(rest) = self.trial_delay.checked_sub(1) {
            self.trial_delay = rest;
            return;
        }
        let tried = match self.blocked.filter(|_| self.worker.failure().is_none()) {
            None => return,
            Some(RequiredWrite::Epoch) => self.storage().try_epoch_write(),
            Some(RequiredWrite::LastCopy) => last_copy::try_begin(self.storage()),
        };
        match tried {
            Ok(()) => self.blocked = None,
            Err(e) if e.is_shortage() => {}
            Err(e) => self.worker.fail(e),
        }
    }

    /// Executes queued operations until the queue is empty, the disk is full or the storage has failed.
    fn process_queue(&mut self, done: &mut Vec<DiskDone>) {
        let mut group: Vec<Proposal> = Vec::new();
        while self.worker.failure().is_none() {
            // No operation may overtake an append that is waiting for disk space. In particular,
            // `currentEpoch` must not be written before the history of that epoch's leader.
            if self.worker.is_waiting_for_space() && !self.drop_ops_before_settle() {
                break;
            }
            let op = self.waiting.pop_front();
            // A learner always queues `Install` before any of these operations. A snapshot that is still
            // staged at this point has therefore been abandoned.
            if matches!(op, Some(DiskOp::Append(_) | DiskOp::SetCurrentEpoch(_) | DiskOp::Settle)) {
                let given_up = self.staged.take();
                self.free(given_up);
            }
            match op {
                None => break,
                Some(DiskOp::Append(first)) => done.push(self.append_group(first, &mut group)),
                Some(DiskOp::SaveLineage(lineage)) => {
                    self.lineage.set_lineage(*lineage);
                    self.flush_lineage();
                }
                Some(DiskOp::Find { link, zxid }) => done.extend(self.find(link, zxid)),
                Some(op) => match (self.execute(&op), RequiredWrite::of(&op)) {
                    (Ok(answer), write) => {
                        self.blocked.take_if(|blocked| Some(*blocked) == write);
                        done.push(answer);
                    }
                    // The operation goes back to the front of the queue, unless the role that requested it has ended.
                    // It is retried at once if the reserve has made room, and otherwise in the next call.
                    (Err(e), Some(write)) if e.is_full() => {
                        self.waiting.push_front(op);
                        if !self.drop_ops_before_settle()
                            && !self.worker.storage_mut().release_reserve_for_data_dir()
                        {
                            self.block(write, e, done);
                            break;
                        }
                    }
                    (Err(e), _) => self.worker.fail(e),
                },
            }
        }
        // The failure is reported once. The queued operations are dropped, because none of them can be made
        // durable any more.
        if let Some(e) = self.worker.failure().filter(|_| !self.is_failure_reported) {
            self.is_failure_reported = true;
            done.push(DiskDone::Failed(e.to_string()));
            self.waiting.clear();
        }
    }

    /// Reports that there is no space for `write`, which makes the member leave the ensemble.
    fn block(&mut self, write: RequiredWrite, cause: StorageError, done: &mut Vec<DiskDone>) {
        if write == RequiredWrite::LastCopy && self.blocked != Some(write) {
            done.push(DiskDone::FilesNotKept(WithoutRemedy(&cause).to_string().into()));
        }
        self.trial_delay = if self.storage().has_waiting_last_copy() { LAST_COPY_RETRY_CHECKS } else { 0 };
        self.blocked = (!mutant::on("unrecorded-epoch-stands-again")).then_some(write);
        done.push(self.report_state(StorageState::Full));
    }

    /// Appends `first` and the appends that directly follow it in the queue, with one write and one sync. The
    /// group ends at any other operation, which preserves the order. `group` is an empty buffer.
    fn append_group(&mut self, first: Proposal, group: &mut Vec<Proposal>) -> DiskDone {
        if self.lineage.before_append(&first) {
            self.flush_lineage();
        }
        group.reserve(1 + self.waiting.len());
        group.push(first);
        while matches!(self.waiting.front(), Some(DiskOp::Append(_))) {
            let Some(DiskOp::Append(next)) = self.waiting.pop_front() else { break };
            group.push(next);
        }
        // The last transaction before `currentEpoch` is the one from which an installed snapshot is exact
        // (see `store_exact_from`).
        if let Some((_, last)) = &mut self.installed {
            *last = group.last().cloned();
        }
        self.lineage.record_appends(group);
        let completion = self.worker.append(group);
        self.report_logged(completion)
    }

    fn flush_lineage(&mut self) {
        if self.worker.failure().is_none()
            && let Err(e) = self.lineage.flush(self.worker.storage())
            && !e.is_shortage()
        {
            self.worker.fail(e);
        }
    }

    /// If a `Settle` is queued, drops all operations before it, including the appends that are waiting for
    /// disk space. Returns whether it did so.
    ///
    /// `Settle` means that the role which submitted those operations has ended. Dropping them is safe because
    /// they were never reported as durable, so this member has not acknowledged them.
    fn drop_ops_before_settle(&mut self) -> bool {
        let Some(at) = self.waiting.iter().position(|op| *op == DiskOp::Settle) else { return false };
        self.waiting.drain(..at);
        self.worker.drop_waiting();
        true
    }

    fn report_logged(&mut self, c: AppendOutcome) -> DiskDone {
        self.last = c.durable.unwrap_or(self.last);
        let AppendOutcome { durable, state, snapshot_due, waiting, written } = c;
        (self.reported_state, self.reported_waiting) = (state, waiting > 0);
        DiskDone::Logged { durable, state, snapshot_due, waiting, written }
    }

    /// Builds a completion that only reports the storage state and the number of waiting operations.
    fn report_state(&mut self, state: StorageState) -> DiskDone {
        let waiting = self.waiting.len();
        (self.reported_state, self.reported_waiting) = (state, waiting > 0);
        DiskDone::Logged { durable: None, state, snapshot_due: false, written: (0, 0), waiting }
    }

    /// Executes one operation that has a completion of its own, other than a search.
    fn execute(&mut self, op: &DiskOp) -> Result<DiskDone> {
        if matches!(op, DiskOp::Truncate(_) | DiskOp::Install { .. }) {
            self.checkpoints.cancel();
        }
        match *op {
            DiskOp::Append(_)
            | DiskOp::Find { .. }
            | DiskOp::Committed(_)
            | DiskOp::SaveLineage(_)
            | DiskOp::SaveConflict(_) => Err(StorageError::bug(
                "this disk operation must be handled by the queue, not executed on its own",
            )),
            DiskOp::SetAcceptedEpoch(epoch) => {
                // `acceptedEpoch` is the first write after a leader has been found, so this is when damaged
                // files are moved aside.
                self.set_damage_aside()?;
                self.epochs()?.set_accepted(epoch).map(DiskDone::AcceptedEpochSet)
            }
            DiskOp::SetCurrentEpoch(epoch) => {
                self.store_exact_from();
                // All earlier appends are durable at this point. The order of the two steps matters: the log
                // stops being marked as possibly incomplete only after the epoch is durable, so a crash in
                // between leaves the member abstaining.
                let adopted = self.epochs()?.set_current(epoch)?;
                self.worker.storage_mut().clear_doubtful()?;
                Ok(DiskDone::CurrentEpochSet(adopted))
            }
            // If `Preserve` fails, the storage fails permanently. That keeps later operations from
            // destroying what may be the only copy of committed data.
            DiskOp::Preserve(generation) => {
                self.worker.storage().preserve_before_promotion(generation).map(DiskDone::Preserved)
            }
            DiskOp::KeepFiles => last_copy::begin(self.storage()).map(DiskDone::FilesKept),
            DiskOp::CopyOrKeepFiles(last) => {
                let copied = self.worker.storage_mut().preserve_before_resync(last);
                copied.or_else(|_| last_copy::begin(self.storage())).map(DiskDone::FilesCopiedOrKept)
            }
            // An error of the next two operations is reported, but does not fail the storage.
            DiskOp::CopyHistory(last) => Ok(DiskDone::HistoryCopied(
                self.worker.storage_mut().preserve_before_resync(last).map_err(Into::into),
            )),
            DiskOp::SaveTail(ref tail) => {
                Ok(DiskDone::TailSaved(self.worker.storage_mut().save_tail(tail).map_err(Into::into)))
            }
            DiskOp::StoreSecret(ref secret) => Ok(DiskDone::SecretStored(
                self.storage()
                    .store_secret(**secret)
                    .map(Box::new)
                    .map_err(|e| WithoutRemedy(&e).to_string().into()),
            )),
            DiskOp::Truncate(to) => self.truncate(to),
            DiskOp::Install { link } => self.install(link),
            DiskOp::SaveDivergence(ref evidence) => Ok(DiskDone::DivergenceSaved(
                self.worker
                    .storage()
                    .write_text_file(&evidence.file_name(), &evidence.report())
                    .map_err(Into::into),
            )),
            // The queue is processed in order, so every earlier operation has been completed or dropped, and
            // `last` is final.
            DiskOp::Settle => Ok(DiskDone::Settled { last: self.last }),
        }
    }

    /// Moves any damaged files aside and creates new epoch files. Called once there is a leader that can
    /// supply the data again.
    fn set_damage_aside(&mut self) -> Result<()> {
        match &mut self.epochs {
            Some(epochs) => self.worker.storage_mut().set_aside(|| epochs.recreate()),
            None => Ok(()),
        }
    }

    fn epochs(&mut self) -> Result<&mut Epochs<D>> {
        self.epochs
            .as_mut()
            .ok_or_else(|| StorageError::bug("a standalone server has no epoch files to write"))
    }

    /// Removes all transactions after `to`, and rebuilds the database from the remaining files.
    fn truncate(&mut self, to: Zxid) -> Result<DiskDone> {
        let history_lock = self.history_lock.clone();
        // The lock prevents a snapshot that contains the removed transactions from being completed during or
        // after the truncation.
        let mut held = history_lock.lock();
        let storage = self.worker.storage_mut();
        let last: Durable<Zxid> = match storage.truncate(to) {
            Ok(last) => last,
            // The remaining files would not be enough to rebuild the tree at `to`. Nothing was changed, so
            // the member can still recover by requesting a snapshot.
            Err(e) if e.kind == StorageErrorKind::Unavailable => {
                return Ok(DiskDone::NotTruncated(e.to_string()));
            }
            // The files may be partly truncated, so the error is permanent even if the cause is a full disk.
            Err(e) => return Err(e.into_fatal()),
        };
        held.mark_files_replaced();
        // Applied transactions cannot be undone, so the tree is rebuilt from the snapshot and the log.
        let mut load = DiskLoader::new(self.rules.tree, self.rules.window, D::spawn_loader);
        let found = storage.reload(&mut load)?;
        if found.last != *last.get() {
            let text =
                format!("the log was truncated to {}, but reloading it ended at {}", last.get(), found.last);
            return Err(StorageError::bug(text));
        }
        let is_wrong = load.ends_in_mismatch(storage.side_files().authorship(found.last));
        let source = if is_wrong { TreeSource::MismatchingFiles } else { TreeSource::Files };
        let (recovered, window) = load.finish();
        self.last = last;
        Ok(DiskDone::Reloaded { last, recovered: Box::new(recovered), window, source })
    }

    /// Replaces all local data with the staged snapshot from `link`.
    fn install(&mut self, link: LinkId) -> Result<DiskDone> {
        let staged = self.staged.take().filter(|(of, _)| *of == link);
        let Some((_, staged)) = staged else {
            return Err(match &self.undone_install {
                // The operation holds back those after it until the role has ended.
                Some((of, cause)) if *of == link => cause.clone(),
                _ => StorageError::bug(format!("there is no snapshot from {link} to install")),
            });
        };
        let history_lock = self.history_lock.clone();
        let mut held = history_lock.lock();
        let StagedSnapshot { writer, tail, recovered } = *staged;
        let zxid = writer.zxid();
        let last = match mutant::on("snapshot-in-memory") {
            true => Ok(self.last.map(|_| zxid)),
            false => self.worker.storage_mut().install(writer, tail),
        };
        let last = last.inspect_err(|cause| self.undone_install = Some((link, cause.clone())))?;
        held.mark_files_replaced();
        self.last = last;
        self.lineage.snapshot_installed(zxid, self.epochs.is_none());
        self.installed = self.epochs.is_some().then_some((zxid, None));
        // The tree was built while the snapshot was being received, so the file does not have to be read
        // back.
        Ok(DiskDone::Reloaded {
            last,
            recovered: Box::new(recovered),
            window: Vec::new(),
            source: TreeSource::Snapshot,
        })
    }

    /// Records the zxid from which an installed snapshot is exact. This is called when NEWLEADER has arrived,
    /// because a fuzzy snapshot is exact once the last transaction before NEWLEADER has been applied.
    fn store_exact_from(&mut self) {
        if let Some((snapshot, Some(last))) = self.installed.take()
            && let Some(exact) = ExactFrom::new(snapshot, &last)
        {
            exact.store(self.worker.storage());
        }
    }

    fn find(&self, link: LinkId, zxid: Zxid) -> Option<DiskDone> {
        let search = LogSearch::new(self.worker.storage(), link, zxid, self.rules.snapshot_size_factor);
        self.in_background(BackgroundWork::Search(search))
    }

    /// Writes the committed zxid, and the marks that record how far the log is synced. This is called about
    /// once a second, and at shutdown.
    pub fn refresh(&mut self) {
        self.flush_lineage();
        if self.worker.failure().is_some() {
            return;
        }
        // A standalone server commits every transaction that it logs. Recording its last zxid as committed
        // protects that data if the server later joins an ensemble.
        if self.epochs.is_none() && *self.last.get() != self.recorded {
            self.committed = Some(*self.last.get());
        }
        match self.worker.storage_mut().refresh(self.committed) {
            Ok(()) => self.recorded = self.committed.take().unwrap_or(self.recorded),
            // `committed` stays set, so the next call tries again.
            Err(e) if e.is_shortage() => {}
            Err(e) => return self.worker.fail(e),
        }
        // The lineage of a standalone server shows that its whole log is committed.
        if self.epochs.is_some()
            && let Some(task) = self.checkpoints.poll(self.worker.storage())
        {
            self.in_background(BackgroundWork::Checkpoint(task));
        }
    }

    /// Durably records exactly how far the log is synced. Called at shutdown.
    pub fn settle(&mut self) {
        self.worker.settle();
    }

    /// Takes a step towards the result of [`MemberWorker::settle`], but leaves the sync to the background thread, so
    /// that the next append does not wait for it. This is called about once a second while the log is idle.
    pub fn settle_in_background(&mut self) {
        // A full disk only postpones the marks, and the storage keeps any other error as its permanent failure.
        if self.worker.failure().is_none()
            && let Ok(Some(sync)) = self.worker.storage_mut().begin_mark_sync()
        {
            self.in_background(BackgroundWork::SyncMark(sync));
        }
    }

    /// Removes all but the newest `keep` snapshots, and the log files that are no longer needed.
    pub fn purge(&mut self, keep: usize) -> Result<Vec<Notice>> {
        self.worker.purge(keep)
    }

    /// Returns a notice for each set or copy of old data that was deleted since the last call, other than by a purge.
    pub fn take_deletions(&mut self) -> Vec<Notice> {
        self.worker.storage_mut().take_deletions()
    }

    pub fn storage(&self) -> &Storage<D> {
        self.worker.storage()
    }
}

/// A small write besides the log, without which a member cannot join its leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum RequiredWrite {
    Epoch,
    /// The directories for files that must survive the installation of a snapshot, and their entries.
    LastCopy,
}

impl RequiredWrite {
    fn of(op: &DiskOp) -> Option<RequiredWrite> {
        match op {
            DiskOp::SetAcceptedEpoch(_) | DiskOp::SetCurrentEpoch(_) => Some(RequiredWrite::Epoch),
            DiskOp::KeepFiles | DiskOp::CopyOrKeepFiles(_) | DiskOp::Install { .. } => {
                Some(RequiredWrite::LastCopy)
            }
            _ => None,
        }
    }
}
