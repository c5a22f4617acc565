//! Restores the data versions of recreated znodes.
//!
//! Applications use a version as an epoch. Kafka's brokers, for example, ignore a partition state whose version
//! is lower than one that they have seen. No request can set a version, so the znode is written as often as
//! necessary. Each write is a *step*.
//!
//! # Invariants
//!
//! * Clients never read other data than the znode already had. Most steps write no data, which keeps the log
//!   small, but the last step for a znode in each multi writes the data again.
//! * A concurrent write is never lost, because every step is conditional on the version.

use std::collections::VecDeque;

use bytes::Bytes;
use serde::Serialize;

use super::event::{Event, EventSink, RaiseError};
use super::recreate::{LowVersion, RecreateOptions};
use crate::client::{Blocking, ClientError, MultiOperation};
use crate::common::error::CommandError;
use crate::common::limits::{RESTORE_BATCH_BYTES, RESTORE_STEPS_PER_WRITE, WALK_AHEAD};
use crate::common::pacer::Pacer;
use crate::common::progress::Progress;
use crate::common::window::in_windows;
use crate::error::Code;

/// Bytes of repeated data that count as one more step, so that the limit also bounds the growth of the log.
const STEP_BYTES: usize = 1024;

/// Estimated size of a `setData` in a multi without its path and data, with room for a chroot.
const STEP_OVERHEAD_BYTES: usize = 100;

/// The number of versions with each outcome.
#[derive(Default, Serialize)]
pub(crate) struct VersionCounts {
    pub raised: u64,
    /// Versions that should have been raised, but were not.
    pub too_low: u64,
    /// Versions that stay low because the operator has asked for that.
    pub skipped: u64,
}

impl VersionCounts {
    /// Describes the outcome, unless no znode needed a higher version.
    pub(crate) fn summary(&self) -> Option<String> {
        let went_back = self.too_low + self.skipped;
        (self.raised + went_back > 0)
            .then(|| format!("versions restored: {}, versions that went back: {went_back}", self.raised))
    }
}

/// A znode whose version is being raised, and the data that it has in the ensemble.
struct Pending {
    znode: LowVersion,
    data: Option<Bytes>,
}

/// Raises versions, using at most `steps` steps for all of them together.
pub(crate) struct VersionRaiser<'a> {
    session: &'a Blocking,
    events: &'a dyn EventSink,
    steps: u64,
    dry_run: bool,
    pacer: Pacer,
    counts: VersionCounts,
}

impl<'a> VersionRaiser<'a> {
    pub(crate) fn new(
        session: &'a Blocking,
        steps: u64,
        options: RecreateOptions,
        events: &'a dyn EventSink,
    ) -> VersionRaiser<'a> {
        let pacer = Pacer::new(options.rate.saturating_mul(RESTORE_STEPS_PER_WRITE));
        VersionRaiser {
            session,
            events,
            steps,
            dry_run: options.dry_run,
            pacer,
            counts: VersionCounts::default(),
        }
    }

    /// Raises as many versions as the limit allows, and reports each of the others.
    pub(crate) fn raise_all(
        mut self,
        mut znodes: Vec<LowVersion>,
        progress: &mut Progress,
    ) -> Result<VersionCounts, CommandError> {
        if self.steps == 0 {
            return Ok(VersionCounts { skipped: znodes.len() as u64, ..self.counts });
        }
        znodes.sort_by_key(|znode| self.cost(znode));
        let mut steps_left = self.steps;
        znodes.retain(|znode| {
            let cost = self.cost(znode);
            let rest = steps_left.checked_sub(cost);
            match rest {
                Some(rest) => steps_left = rest,
                None => self.report(znode, &RaiseError::TooManySteps(cost)),
            }
            rest.is_some()
        });
        if self.dry_run {
            return Ok(VersionCounts { raised: znodes.len() as u64, ..self.counts });
        }
        for chunk in znodes.chunks(WALK_AHEAD) {
            let mut queue = self.fetch(chunk)?;
            while !queue.is_empty() {
                self.write_batch(&mut queue)?;
                progress.count(self.counts.raised, "versions");
            }
        }
        Ok(self.counts)
    }

    /// Returns the steps that count against the limit. The first write of each znode is free: it at most
    /// doubles the work of the restore, and many znodes have been written exactly once.
    fn cost(&self, znode: &LowVersion) -> u64 {
        let steps = u64::from(znode.wanted.abs_diff(znode.current));
        let multis = steps.div_ceil(self.steps_per_multi(znode) as u64);
        steps.saturating_sub(1) + multis.saturating_sub(1) * (znode.data_len / STEP_BYTES) as u64
    }

    fn steps_per_multi(&self, znode: &LowVersion) -> usize {
        let room = RESTORE_BATCH_BYTES.saturating_sub(znode.data_len);
        (room / (znode.path.len() + STEP_OVERHEAD_BYTES)).clamp(1, self.pacer.batch_len())
    }

    fn next_steps(&self, znode: &LowVersion) -> usize {
        self.steps_per_multi(znode).min(znode.wanted.abs_diff(znode.current) as usize)
    }

    /// Reads the znodes again, because an application may have used them since they were recreated.
    fn fetch(&mut self, znodes: &[LowVersion]) -> Result<VecDeque<Pending>, CommandError> {
        let session = self.session;
        let reads = in_windows(session, znodes, async |znode| session.client().get(&znode.path, false).await);
        let mut queue = VecDeque::new();
        for (znode, answer) in reads {
            match answer {
                Ok((_, stat)) if stat.version >= znode.wanted => self.counts.raised += 1,
                Ok((data, stat)) => {
                    let data_len = data.as_ref().map_or(0, Bytes::len);
                    let znode = LowVersion { current: stat.version, data_len, ..znode.clone() };
                    queue.push_back(Pending { znode, data });
                }
                Err(e) => self.record_failure(znode, e)?,
            }
        }
        Ok(queue)
    }

    /// Sends one request with steps for the znodes at the front of `queue`, and removes those that are done.
    fn write_batch(&mut self, queue: &mut VecDeque<Pending>) -> Result<(), CommandError> {
        let mut operations = Vec::new();
        let mut owners = Vec::new();
        let mut weight = 0;
        let mut bytes = 0;
        for (index, Pending { znode, data }) in queue.iter().enumerate() {
            let steps = self.next_steps(znode);
            bytes += znode.data_len + steps * (znode.path.len() + STEP_OVERHEAD_BYTES);
            if index > 0 && (weight + steps > self.pacer.batch_len() || bytes > RESTORE_BATCH_BYTES) {
                break;
            }
            // The step that carries the data is an ordinary write.
            weight += steps.max(RESTORE_STEPS_PER_WRITE as usize);
            for (step, version) in (1..=steps).zip(znode.current..) {
                let data = data.clone().filter(|_| step == steps);
                operations.push(MultiOperation::Set(znode.path.clone(), data, version));
                owners.push(index);
            }
        }
        self.pacer.wait(weight);
        if let Err(e) = self.send(&operations) {
            let operation = if let ClientError::Multi { index, .. } = e { index } else { 0 };
            let failed = queue.remove(owners.get(operation).copied().unwrap_or(0));
            return self.record_failure(&failed.expect("every step belongs to a queued znode").znode, e);
        }
        for index in owners {
            queue[index].znode.current += 1;
        }
        let before = queue.len();
        queue.retain(|pending| pending.znode.current < pending.znode.wanted);
        self.counts.raised += (before - queue.len()) as u64;
        Ok(())
    }

    fn send(&self, operations: &[MultiOperation]) -> Result<(), ClientError> {
        let client = self.session.client();
        match operations {
            // The largest znodes fit into a request only without the overhead of a multi.
            [MultiOperation::Set(path, data, version)] => {
                self.session.wait(client.set(path, data.as_deref(), *version)).map(drop)
            }
            several => self.session.wait(client.multi(several)).map(drop),
        }
    }

    /// Reports an error that affects only `znode`, and returns any other.
    fn record_failure(&mut self, znode: &LowVersion, error: ClientError) -> Result<(), CommandError> {
        if !matches!(error, ClientError::Multi { .. } | ClientError::Refused { .. }) {
            self.events.report(Event::VersionsStopped);
            return Err(error.into());
        }
        match error.code() {
            // The znode has been deleted in the meantime, as happens to an empty container.
            Code::NoNode => {}
            Code::BadVersion => self.report(znode, &RaiseError::Changed),
            Code::NoAuth => self.report(znode, &RaiseError::Denied),
            _ => self.report(znode, &RaiseError::Refused(error)),
        }
        Ok(())
    }

    fn report(&mut self, znode: &LowVersion, why: &RaiseError) {
        self.counts.too_low += 1;
        self.events.report(Event::VersionTooLow {
            path: &znode.path,
            current: znode.current,
            wanted: znode.wanted,
            why,
        });
    }
}
