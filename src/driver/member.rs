//! The disk of a member: carries out its operations, one queue of them, and answers each.
//!
//! # Invariants
//!
//! * Operations are carried out in the order in which they were made. Appends that follow each other
//!   are one write and one sync; an epoch behind them is written after that sync.
//! * While there is no room everything waits behind the append that found none.
//! * After a failure that latched nothing is carried out any more, and nothing is promised.
//! * What takes as long as the log or a tree is large is no work for the log's thread: see [`BackgroundWork`]. A search
//!   that fails is no failure of the log.
//! * A staged snapshot waits for its installation alone: any other operation of a learner means that it was given up.
//! * Damaged files stay in their place until a leader proposes an epoch: it was elected without this member's vote, so
//!   that a majority of the others holds everything. They are set aside then, before anything is written.
//! * A staged snapshot changes nothing before its [`DiskOp::Install`]; one that the disk did not take
//!   is a failure like that of the log.

use super::background::BackgroundWork;
use super::branch::Branch;
use super::exact::ExactFrom;
use super::load::Load;
use super::policy::SnapshotPolicy;
use super::receive::Staged;
use super::search::LogSearch;
use super::worker::{Completion, Worker};
use crate::disk::{Disk, Durable};
use crate::replica::{DiskDone, DiskOp, StorageState};
use crate::storage::{Database, Epochs, Notice, Result, Storage, StorageError, Trouble};
use crate::tree::TreeConfig;
use crate::types::{LinkId, Zxid, mutant};
use crate::zab::Proposal;
use std::collections::VecDeque;

/// What a member's disk has to know of the configuration.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct MemberRules {
    /// Digests, extended types: how a database is rebuilt.
    pub tree: TreeConfig,
    /// Transactions of late that are handed back with a reloaded database (`commitLogCount`).
    pub window: usize,
    /// `snapshotSizeFactor`: how much log, against the newest snapshot, is sent in its place;
    /// `None` is nothing.
    pub snapshot_size_factor: Option<f64>,
}

/// Owns storage and epochs of a member.
pub struct MemberWorker<D: Disk> {
    worker: Worker<D>,
    /// `None` on a standalone server.
    epochs: Option<Epochs<D>>,
    rules: MemberRules,
    /// Takes what is no work for this thread; without it everything is done here.
    background: Option<Box<dyn Fn(BackgroundWork<D>) + Send>>,
    branch: Branch,
    waiting: VecDeque<DiskOp>,
    staged: Option<(LinkId, Staged<D>)>,
    /// The snapshot that a leader sent, until the epoch is adopted, and the last transaction behind it.
    installed: Option<(Zxid, Option<Proposal>)>,
    /// Where history ends.
    last: Durable<Zxid>,
    /// A committed zxid that [`MemberWorker::refresh`] has yet to record.
    committed: Option<Zxid>,
    /// The committed zxid that it recorded last.
    recorded: Zxid,
    /// The failure was told.
    told: bool,
    /// How the storage is, as it was told last: that there is room again is told whatever had none.
    said: StorageState,
    /// Something waited for room when that was told.
    starved: bool,
}

impl<D: Disk> MemberWorker<D> {
    /// Goes on with what a start found; `last` is the end of its history.
    pub fn new(
        storage: Storage<D>,
        epochs: Epochs<D>,
        last: Durable<Zxid>,
        policy: SnapshotPolicy,
        rules: MemberRules,
    ) -> MemberWorker<D> {
        MemberWorker { epochs: Some(epochs), ..MemberWorker::standalone(storage, last, policy, rules) }
    }

    /// The disk of a standalone server, which promises no epochs.
    pub fn standalone(
        storage: Storage<D>,
        last: Durable<Zxid>,
        policy: SnapshotPolicy,
        rules: MemberRules,
    ) -> MemberWorker<D> {
        let branch = Branch::default();
        if storage.database() == Database::Missing {
            // A snapshot of a database that is not to be trusted would be trusted by the next start.
            branch.hold().replace();
        }
        MemberWorker {
            worker: Worker::new(storage, policy),
            epochs: None,
            rules,
            background: None,
            branch,
            waiting: VecDeque::new(),
            staged: None,
            installed: None,
            last,
            committed: None,
            recorded: Zxid::ZERO,
            told: false,
            said: StorageState::Good,
            starved: false,
        }
    }

    /// From now on `background` hands long work to another thread, and the member is told what comes of it.
    pub fn set_background(&mut self, background: impl Fn(BackgroundWork<D>) + Send + 'static) {
        self.background = Some(Box::new(background));
    }

    /// For those who write snapshots.
    pub fn branch(&self) -> Branch {
        self.branch.clone()
    }

    /// Keeps what `link` brought, complete, until its [`DiskOp::Install`]; that of an earlier link is dropped,
    /// also where it comes later: it was given up.
    pub fn stage(&mut self, link: LinkId, staged: Staged<D>) {
        let late = self.staged.as_ref().is_some_and(|(of, _)| *of > link);
        let given_up = if late { Some((link, staged)) } else { self.staged.replace((link, staged)) };
        self.free(given_up);
    }

    fn free(&self, given_up: Option<(LinkId, Staged<D>)>) {
        if let Some((_, staged)) = given_up {
            self.in_background(BackgroundWork::Free(Box::new(staged)));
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

    /// A snapshot that was coming could not be written. For want of room it comes again with the next
    /// leader; anything else is final, as it is for the log: a member that asked every leader anew for
    /// what its disk does not take would never be one, and never be missed.
    pub fn not_received(&mut self, e: StorageError) {
        if !e.is_full() && !mutant::on("broken-disk-receives") {
            self.worker.fail(e);
        }
    }

    /// Carries out what waits and `ops`, as far as there is room; `ops` is empty afterwards.
    pub fn handle(&mut self, ops: &mut Vec<DiskOp>) -> Vec<DiskDone> {
        for op in ops.drain(..) {
            match op {
                // Kept out of the queue, where it would split a group commit in two.
                DiskOp::Committed(zxid) => self.committed = Some(zxid),
                DiskOp::Truncate(_) | DiskOp::Install { .. } => {
                    self.committed = None;
                    self.waiting.push_back(op);
                }
                op => self.waiting.push_back(op),
            }
        }
        let mut done = Vec::new();
        self.work(&mut done);
        done
    }

    /// Looks at the room left, and tries again what waits for it: called about once a second.
    /// Answers when something changed.
    pub fn check(&mut self) -> Vec<DiskDone> {
        let completion = self.worker.check();
        let mut done = Vec::new();
        let worse = completion.state != self.said && completion.state != StorageState::Good;
        if completion.durable.is_some() || worse {
            done.push(self.logged(completion));
        }
        self.work(&mut done);
        let waits = !self.waiting.is_empty() || self.worker.is_stalled();
        let state = self.worker.state();
        // A disk that stays small, or fills slowly, is full for growth alone: its log goes on.
        let goes_on = state == StorageState::Full && self.starved && self.worker.storage().has_room();
        if !waits && (goes_on || (state == StorageState::Good && self.said == StorageState::Full)) {
            done.push(self.room(state));
        }
        done
    }

    fn work(&mut self, done: &mut Vec<DiskDone>) {
        let mut group: Vec<Proposal> = Vec::new();
        while self.worker.failure().is_none() {
            if self.worker.is_stalled() && !self.give_up() {
                break;
            }
            let op = self.waiting.pop_front();
            if matches!(op, Some(DiskOp::Append(_) | DiskOp::Current(_) | DiskOp::Settle)) {
                let given_up = self.staged.take();
                self.free(given_up);
            }
            match op {
                None => break,
                Some(DiskOp::Append(first)) => {
                    group.push(first);
                    while matches!(self.waiting.front(), Some(DiskOp::Append(_))) {
                        let Some(DiskOp::Append(next)) = self.waiting.pop_front() else { break };
                        group.push(next);
                    }
                    if let Some((_, last)) = &mut self.installed {
                        *last = group.last().cloned();
                    }
                    let completion = self.worker.append(&mut group);
                    done.push(self.logged(completion));
                }
                Some(DiskOp::Find { link, zxid }) => done.extend(self.find(link, zxid)),
                Some(op) => match self.one(&op) {
                    Ok(answer) => done.push(answer),
                    // It is tried again with the next call, unless nobody waits for it any more.
                    Err(e) if e.is_full() && is_epoch(&op) => {
                        self.waiting.push_front(op);
                        if !self.give_up() {
                            done.push(self.room(StorageState::Full));
                            break;
                        }
                    }
                    Err(e) => self.worker.fail(e),
                },
            }
        }
        if let Some(e) = self.worker.failure().filter(|_| !self.told) {
            self.told = true;
            done.push(DiskDone::Failed(e.to_string()));
            self.waiting.clear();
        }
    }

    /// What waits for room is given up if somebody asks where history ends.
    fn give_up(&mut self) -> bool {
        let Some(at) = self.waiting.iter().position(|op| *op == DiskOp::Settle) else { return false };
        self.waiting.drain(..at);
        self.worker.drop_waiting();
        true
    }

    fn logged(&mut self, c: Completion) -> DiskDone {
        self.last = c.durable.unwrap_or(self.last);
        let Completion { durable, state, snapshot_due, waiting, written } = c;
        (self.said, self.starved) = (state, waiting > 0);
        DiskDone::Logged { durable, state, snapshot_due, waiting, written }
    }

    /// There is room again, or none for what waits.
    fn room(&mut self, state: StorageState) -> DiskDone {
        let waiting = self.waiting.len();
        (self.said, self.starved) = (state, waiting > 0);
        DiskDone::Logged { durable: None, state, snapshot_due: false, written: (0, 0), waiting }
    }

    fn one(&mut self, op: &DiskOp) -> Result<DiskDone> {
        match *op {
            DiskOp::Append(_) | DiskOp::Find { .. } | DiskOp::Committed(_) => {
                Err(StorageError::bug("this operation stands alone"))
            }
            DiskOp::Accepted(epoch) => {
                self.set_damage_aside()?;
                self.epochs()?.set_accepted(epoch).map(DiskDone::Accepted)
            }
            DiskOp::Current(epoch) => {
                self.keep_exact();
                let adopted = self.epochs()?.set_current(epoch)?;
                self.worker.storage_mut().adopted()?;
                Ok(DiskDone::Current(adopted))
            }
            DiskOp::Preserve(generation) => {
                self.worker.storage().preserve(generation).map(DiskDone::Preserved)
            }
            DiskOp::Copy(last) => self.worker.storage().copy(last).map(DiskDone::Preserved),
            DiskOp::CopyIfPossible(last) => {
                Ok(DiskDone::TailKept(self.worker.storage().copy(last).map_err(|e| e.to_string())))
            }
            DiskOp::KeepTail(ref tail) => {
                Ok(DiskDone::TailKept(self.worker.storage().keep_tail(tail).map_err(|e| e.to_string())))
            }
            DiskOp::Truncate(to) => self.truncate(to),
            DiskOp::Install { link } => self.install(link),
            DiskOp::Keep(ref evidence) => Ok(DiskDone::Kept(
                self.worker
                    .storage()
                    .keep(&evidence.file_name(), &evidence.report())
                    .map_err(|e| e.to_string()),
            )),
            DiskOp::Settle => Ok(DiskDone::Settled { last: self.last }),
        }
    }

    /// There is a leader to learn from: makes place for what it sends.
    fn set_damage_aside(&mut self) -> Result<()> {
        match &mut self.epochs {
            Some(epochs) => self.worker.storage_mut().set_aside(|| epochs.renew()),
            None => Ok(()),
        }
    }

    fn epochs(&mut self) -> Result<&mut Epochs<D>> {
        self.epochs.as_mut().ok_or_else(|| StorageError::bug("a standalone server promises no epochs"))
    }

    fn truncate(&mut self, to: Zxid) -> Result<DiskDone> {
        let branch = self.branch.clone();
        let mut held = branch.hold();
        let storage = self.worker.storage_mut();
        let last: Durable<Zxid> = match storage.truncate(to) {
            Ok(last) => last,
            Err(e) if e.trouble == Trouble::Unavailable => {
                return Ok(DiskDone::NotTruncated(e.to_string()));
            }
            Err(e) => return Err(e.final_even_if_full()),
        };
        held.replace();
        let mut load = Load::new(self.rules.tree, self.rules.window);
        let found = storage.reload(&mut load)?;
        if found.last != *last.get() {
            let text = format!("history was cut at {} and reads up to {}", last.get(), found.last);
            return Err(StorageError::bug(text));
        }
        let (recovered, window) = load.finish();
        self.last = last;
        Ok(DiskDone::Reloaded { last, recovered: Box::new(recovered), window })
    }

    fn install(&mut self, link: LinkId) -> Result<DiskDone> {
        let staged = self.staged.take().filter(|(of, _)| *of == link);
        let Some((_, staged)) = staged else {
            return Err(StorageError::bug(format!("{link} brought no snapshot to install")));
        };
        let branch = self.branch.clone();
        let mut held = branch.hold();
        let Staged { writer, tail, recovered } = staged;
        // Final even for want of room: the marks say already that a snapshot is coming.
        let zxid = writer.zxid();
        let last = match mutant::on("snapshot-in-memory") {
            true => Ok(self.last.map(|_| zxid)),
            false => self.worker.storage_mut().install(writer, tail),
        };
        let last = last.map_err(StorageError::final_even_if_full)?;
        held.replace();
        self.last = last;
        self.installed = self.epochs.is_some().then_some((zxid, None));
        Ok(DiskDone::Reloaded { last, recovered: Box::new(recovered), window: Vec::new() })
    }

    /// NEWLEADER came: with the last transaction before it the tree that the leader sent is exact.
    fn keep_exact(&mut self) {
        if let Some((snapshot, Some(last))) = self.installed.take()
            && let Some(exact) = ExactFrom::new(snapshot, &last)
        {
            exact.keep(self.worker.storage());
        }
    }

    fn find(&self, link: LinkId, zxid: Zxid) -> Option<DiskDone> {
        let search = LogSearch::new(self.worker.storage(), link, zxid, self.rules.snapshot_size_factor);
        self.in_background(BackgroundWork::Search(search))
    }

    /// Updates the durable marks and the committed zxid on disk. Called about once a second, and at the end.
    pub fn refresh(&mut self) {
        if self.worker.failure().is_some() {
            return;
        }
        // A standalone server commits whatever it logs. The record protects that when it later joins an ensemble.
        if self.epochs.is_none() && *self.last.get() != self.recorded {
            self.committed = Some(*self.last.get());
        }
        match self.worker.storage_mut().refresh(self.committed) {
            Ok(()) => self.recorded = self.committed.take().unwrap_or(self.recorded),
            Err(e) if e.is_full() => {}
            Err(e) => self.worker.fail(e),
        }
    }

    /// The log is idle, or ends: the durable marks become exact.
    pub fn settle(&mut self) {
        self.worker.settle();
    }

    /// Removes snapshots and logs beyond the newest `keep` snapshots.
    pub fn purge(&mut self, keep: usize) -> Result<Vec<Notice>> {
        self.worker.purge(keep)
    }

    /// The error after which nothing is promised any more.
    pub fn failure(&self) -> Option<&StorageError> {
        self.worker.failure()
    }

    pub fn storage(&self) -> &Storage<D> {
        self.worker.storage()
    }
}

fn is_epoch(op: &DiskOp) -> bool {
    matches!(op, DiskOp::Accepted(_) | DiskOp::Current(_))
}
