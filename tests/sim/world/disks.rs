//! Simulates a member's disk thread and snapshot thread, by running the production code at virtual times.
//!
//! # Invariants
//!
//! * Queueing an operation, executing it, and reporting its completion are three separate events. A crash can
//!   occur between any two of them.
//! * The durable state in a member's record is updated when an operation is executed, which is before the
//!   member learns of it.

use super::{Event, TICK, World};
use crate::book::id;
use crate::check::Observation;
use crate::faults::FaultKind;
use crate::heap::MS;
use crate::history::{self, count_up_to};
use crate::net::{MemberIndex, exponential};
use oxkeeper_core::disk::Disk as _;
use oxkeeper_core::disk_worker::SnapshotJob;
use oxkeeper_core::member::MemberInput;
use oxkeeper_core::replica::{DiskDone, DiskOp};
use oxkeeper_core::types::{ServerRole, Zxid};
use std::hash::Hash;

/// The number of bytes of a snapshot that are written in one step.
const CHUNK: usize = 8 << 10;

/// The maximum number of bytes that a leader may read to find a learner's position in its log (I15).
const LONGEST_SEARCH: u64 = 4 << 20;

/// Moves a failure that began between two counts of disk operations to the next operation. A member tolerates a failed
/// checkpoint or snapshot of its own, so it need not notice before its next write.
fn tolerate_failure(fails_at: &mut Option<u64>, before: u64, after: u64) {
    if let Some(at) = fails_at.as_mut().filter(|at| **at > before) {
        *at = (*at).max(after + 1);
    }
}

impl World {
    /// Queues an operation for the disk thread, and updates the log in the member's record.
    pub(super) fn queue_disk_op(&mut self, who: MemberIndex, op: DiskOp) {
        self.guard_last_copy(who, &op);
        self.count_report(who, &op);
        let page = &mut self.book.members[who];
        match &op {
            DiskOp::Append(p) => {
                let before = history::last(&page.log);
                let zxid = p.zxid.0;
                history::push(&mut page.log, zxid, p.bytes.clone());
                page.log_with_dropped = None;
                (who, zxid, &p.bytes[..]).hash(&mut self.hash);
                self.see(&Observation::Appended { who, before, zxid });
            }
            DiskOp::Truncate(to) => {
                let end = count_up_to(&page.log, to.0);
                let log = page.log.clone();
                page.previous_log.get_or_insert(log);
                page.log.truncate(end);
                self.trace(|| format!("{} truncates its log after {to}", id(who)));
            }
            DiskOp::Install { link } => {
                let log = page.log.clone();
                page.previous_log.get_or_insert(log);
                let pipe =
                    self.machines[who].process.as_ref().and_then(|p| p.links.get(&link.0)).map(|l| l.pipe);
                let sent = pipe.and_then(|p| self.net.pipes.get(&p)).and_then(|p| p.snapshot.clone());
                self.book.members[who].log = sent.unwrap_or_default();
                self.trace(|| {
                    format!(
                        "{} installs a snapshot up to {}",
                        id(who),
                        history::z(history::last(&self.book.members[who].log))
                    )
                });
            }
            _ => {}
        }
        let Some(p) = &mut self.machines[who].process else { return };
        p.queue.push(op);
        if !p.busy {
            p.busy = true;
            self.schedule_disk_work(who);
        }
    }

    fn schedule_disk_work(&mut self, who: MemberIndex) {
        let mean = self.plan.shape.sync_time;
        let machine = &mut self.machines[who];
        let wait = MS / 20 + exponential(&mut machine.rng, mean) + machine.stall;
        let life = machine.life;
        self.heap.after(wait, Event::DiskWork { who, life });
    }

    /// Applies any [`FaultKind::DiskStaysFull`] of this member.
    pub(super) fn refill_disk(&self, member: MemberIndex) {
        for fault in &self.schedule {
            if let FaultKind::DiskStaysFull { who, free } = fault.what
                && who == member
                && fault.is_active(self.heap.now())
            {
                let disk = &self.machines[who].disk;
                disk.set_capacity(Some(disk.used() + free));
            }
        }
    }

    /// Returns the free space on a member's disk, in bytes.
    pub(super) fn free_space(&self, who: MemberIndex) -> u64 {
        self.machines[who].disk.space(&self.dirs.log()).ok().flatten().map_or(u64::MAX, |space| space.free)
    }

    /// Executes the queued disk operations.
    pub(super) fn execute_disk_ops(&mut self, who: MemberIndex) {
        self.refill_disk(who);
        let machine = &mut self.machines[who];
        let Some(p) = &mut machine.process else { return };
        // Like a real disk thread, this one blocks on a frozen device only if it has something to write.
        let writes = p.queue.iter().any(|op| !matches!(op, DiskOp::Settle | DiskOp::Committed(_)));
        if writes && self.heap.now() < machine.frozen_until {
            return self.heap.at(machine.frozen_until, Event::DiskWork { who, life: machine.life });
        }
        let mut ops = std::mem::take(&mut p.queue);
        let searches = ops.iter().filter(|op| matches!(op, DiskOp::Find { .. })).count() as u64;
        let before = machine.disk.bytes_read();
        let done = p.worker.handle(&mut ops);
        let read = (machine.disk.bytes_read() - before).checked_div(searches).unwrap_or(0);
        assert!(
            read <= LONGEST_SEARCH,
            "I15: {} reads {read} bytes to find a learner's position in the log",
            id(who)
        );
        self.finish_disk_ops(who, done);
    }

    /// Runs the periodic disk check, unless the disk thread is busy, and schedules the next one.
    pub(super) fn check_disk(&mut self, who: MemberIndex) {
        self.refill_disk(who);
        let life = self.machines[who].life;
        self.heap.after(TICK, Event::DiskCheck { who, life });
        let machine = &mut self.machines[who];
        let Some(p) = &mut machine.process else { return };
        if p.busy {
            return;
        }
        if self.plan.shape.guards_data {
            let before = machine.disk.ops();
            p.worker.refresh();
            tolerate_failure(&mut machine.fails_at, before, machine.disk.ops());
        }
        let done = p.worker.check_space();
        if !done.is_empty() {
            if let Some(p) = &mut self.machines[who].process {
                p.busy = true;
            }
            self.finish_disk_ops(who, done);
        }
    }

    /// Records the results of executed disk operations, and schedules their report to the member.
    fn finish_disk_ops(&mut self, who: MemberIndex, done: Vec<DiskDone>) {
        if self.crash_if_due(who) {
            return;
        }
        let machine = &self.machines[who];
        if machine.fails_at.is_some_and(|at| machine.disk.ops() >= at) {
            self.book.members[who].disk_failed_at.get_or_insert(self.heap.now());
        }
        for d in &done {
            self.check_stray_disk(who, d);
            self.record_completion(who, d);
        }
        let life = self.machines[who].life;
        if let Some(p) = &mut self.machines[who].process {
            p.done.extend(done);
        }
        self.heap.after(MS / 20, Event::DiskCompletion { who, life });
    }

    /// Crashes the member if its disk has reached the operation at which a crash was scheduled. Returns
    /// whether it crashed.
    fn crash_if_due(&mut self, who: MemberIndex) -> bool {
        let machine = &self.machines[who];
        let dies = machine.dies_at.is_some_and(|at| machine.disk.ops() >= at);
        if dies {
            self.kill(who, true);
        }
        dies
    }

    /// Updates the member's record with the result of a disk operation, and reports new epochs and reloaded
    /// state to the checkers.
    fn record_completion(&mut self, who: MemberIndex, done: &DiskDone) {
        match done {
            DiskDone::Logged { durable: Some(d), .. } => {
                let page = &mut self.book.members[who];
                page.durable_before_last_group = page.durable;
                page.durable = page.durable.max(d.get().0);
                (who, page.durable).hash(&mut self.hash);
            }
            DiskDone::AcceptedEpochSet(e) => {
                self.see(&Observation::Epoch { who, accepted: true, epoch: *e.get() });
                self.book.members[who].accepted = *e.get();
            }
            DiskDone::CurrentEpochSet(e) => {
                self.see(&Observation::Epoch { who, accepted: false, epoch: *e.get() });
                let page = &mut self.book.members[who];
                (page.current, page.wiped, page.emptied, page.doubtful_since) =
                    (*e.get(), false, false, None);
            }
            DiskDone::Reloaded { last, recovered, .. } => {
                let page = &mut self.book.members[who];
                page.previous_log = None;
                page.log_with_dropped = None;
                page.durable = last.get().0;
                page.delivered = 0;
                let (last, least) = (last.get().0, history::last(&page.log));
                // A LOOKING member has reloaded its own log, and trusts it from now on. A learner remains in
                // doubt, because a snapshot may not include the leader's whole history.
                page.doubtful_since = page.doubtful_since.filter(|_| page.role != ServerRole::Looking);
                let found = recovered;
                let doubtful = false;
                self.see(&Observation::Recovered { who, last, least, doubtful, found, differences: 0 });
            }
            DiskDone::SecretStored(Ok(_)) => _ = self.book.secret_holders.insert(who as u64 + 1),
            DiskDone::Settled { last } => {
                let page = &mut self.book.members[who];
                let end = count_up_to(&page.log, last.get().0);
                if end < page.log.len() {
                    page.log_with_dropped = Some(page.log.clone());
                }
                page.log.truncate(end);
            }
            _ => {}
        }
    }

    /// Reports the completed disk operations to the member, and schedules the next batch if more are queued.
    pub(super) fn report_completions(&mut self, who: MemberIndex) {
        let life = self.machines[who].life;
        let Some(p) = &mut self.machines[who].process else { return };
        for done in std::mem::take(&mut p.done) {
            let reloaded = matches!(done, DiskDone::Reloaded { .. });
            if let DiskDone::Failed(why) = &done {
                self.trace(|| format!("{}: disk failed: {why}", id(who)));
                self.book.members[who].disk_failed_at.get_or_insert(self.heap.now());
                self.book.members[who].knows_disk_failed = true;
            }
            let due = matches!(done, DiskDone::Logged { snapshot_due: true, .. });
            self.send_input(who, MemberInput::Disk(done));
            if !self.alive(who, life) {
                return;
            }
            if let Some(p) = self.machines[who].process.as_mut().filter(|_| reloaded) {
                p.worker.history_lock().mark_tree_replaced();
            }
            if due {
                self.begin_snapshot(who);
            }
        }
        let Some(p) = &mut self.machines[who].process else { return };
        match p.queue.is_empty() {
            true => p.busy = false,
            false => self.schedule_disk_work(who),
        }
    }

    pub(super) fn begin_snapshot(&mut self, who: MemberIndex) {
        let dir = self.dirs.snap();
        let life = self.machines[who].life;
        let disk = self.machines[who].disk.clone();
        let Some(p) = &mut self.machines[who].process else { return };
        if p.job.is_none() {
            let before = disk.ops();
            p.job = SnapshotJob::begin(&p.shared, &disk, &dir, &self.rules, &p.worker.history_lock())
                .ok()
                .flatten();
            tolerate_failure(&mut self.machines[who].fails_at, before, disk.ops());
            self.heap.after(MS, Event::SnapshotStep { who, life });
        }
    }

    /// Writes the next chunk of the snapshot that is in progress.
    pub(super) fn write_snapshot_chunk(&mut self, who: MemberIndex) {
        let life = self.machines[who].life;
        let before = self.machines[who].disk.ops();
        let Some(p) = &mut self.machines[who].process else { return };
        let Some(mut job) = p.job.take() else { return };
        match job.step(CHUNK) {
            Ok(true) => {
                p.job = Some(job);
                self.heap.after(MS, Event::SnapshotStep { who, life });
            }
            Ok(false) => {
                let zxid = job.zxid();
                let made = job.finish().is_ok();
                self.snapshot_made(who, zxid, made);
            }
            Err(_) => {}
        }
        let machine = &mut self.machines[who];
        tolerate_failure(&mut machine.fails_at, before, machine.disk.ops());
        self.crash_if_due(who);
    }

    fn snapshot_made(&mut self, who: MemberIndex, zxid: Zxid, made: bool) {
        self.trace(|| format!("{}: snapshot {zxid}, made {made}", id(who)));
        let machine = &mut self.machines[who];
        if made
            && machine.rng.below(2) == 0
            && let Some(p) = &mut machine.process
        {
            let _removed = p.worker.purge(3);
        }
    }
}
