//! Searches the transaction log of a data directory, whose server may be running.
//!
//! Unlike recovery, a search continues after a missing or damaged segment, and reports it as a [`Gap`].

use std::ops::ControlFlow::{self, Break, Continue};

use super::ephemerals::EphemeralOwners;
use super::query::{EventKind, Gap, LogEvent, LogExcerpt, LogQuery, Subject};
use crate::limits::{TIMELINE_EVENTS, TIMELINE_PATH_CHARS};
use crate::os::disk::RealDisk;
use crate::storage::log::follows;
use crate::storage::log::read::SegmentReader;
use crate::storage::log::walk::{Gaps, LogWalk};
use crate::storage::names::{self, SegmentFile};
use crate::storage::{Dirs, SnapshotFile, StorageError};
use crate::txn::{self, Change, Record, Txn, TxnHeader};
use crate::types::Zxid;

/// How far a search reads beyond each end of its period, because the clocks of successive leaders can differ.
const TIMELINE_CLOCK_SKEW_MS: i64 = 600_000;

/// Maximum number of gaps that a search lists. One is enough to make the result incomplete.
const TIMELINE_GAPS: usize = 20;

/// The number of records between two reports of progress.
const PROGRESS_RECORDS: u64 = 128;

/// Runs a query. `progress` receives the number of records read so far, and returns whether to continue.
///
/// # Errors
///
/// Fails if a directory cannot be listed.
pub fn search(
    dirs: &Dirs,
    query: &LogQuery,
    progress: &mut dyn FnMut(u64) -> bool,
) -> Result<LogExcerpt, StorageError> {
    let disk = RealDisk::new();
    // In this order, a snapshot that is taken meanwhile does not seem to be ahead of the log.
    let snapshots = names::snapshots(&disk, &dirs.snap())?;
    let logs = names::logs(&disk, &dirs.log())?;
    let mut records = 0_u64;
    let mut is_wanted = true;
    let mut proceed = || {
        records += 1;
        is_wanted = is_wanted && (!records.is_multiple_of(PROGRESS_RECORDS) || progress(records));
        is_wanted
    };
    let mut selected = select(&logs, query);
    let mut scan = Scan::new(query, None);
    // Most logs list the ephemerals of each closed session, so a snapshot is read only once it proves necessary.
    if scan.read_all(selected, &snapshots, &mut proceed) == Break(Interruption::NeedsOwners) {
        let first = selected[0].first;
        let mut owners = EphemeralOwners::new(&query.subject, None);
        if is_first_ever(first, &snapshots) {
            owners = EphemeralOwners::new(&query.subject, Some(Zxid::ZERO));
        } else {
            let older = snapshots.iter().filter(|file| {
                file.zxid < first && (file.zxid >= logs[0].first || follows(file.zxid, logs[0].first))
            });
            for snapshot in older.chain(snapshots.iter().rev().filter(|file| file.zxid >= first)) {
                if let Some(loaded) = EphemeralOwners::load(&query.subject, snapshot, &mut proceed) {
                    owners = loaded;
                    selected = names::logs_after(&logs, snapshot.zxid.min(first));
                    break;
                }
            }
        }
        scan = Scan::new(query, Some(owners));
        let _ = scan.read_all(selected, &snapshots, &mut proceed);
    }
    Ok(scan.excerpt)
}

/// Leaves out the oldest segments if the query does not need them.
fn select<'a>(logs: &'a [SegmentFile], query: &LogQuery) -> &'a [SegmentFile] {
    let earlier = query.since_ms.map_or(0, |since| {
        let since = since.saturating_sub(TIMELINE_CLOCK_SKEW_MS);
        logs.iter().take_while(|log| first_time(log).is_some_and(|time| time < since)).count()
    });
    let excess = query.segments.map_or(0, |segments| logs.len().saturating_sub(segments));
    &logs[earlier.saturating_sub(1).max(excess)..]
}

fn first_time(log: &SegmentFile) -> Option<i64> {
    let mut reader = SegmentReader::open(&RealDisk::new(), &log.path).ok()?;
    let entry = reader.next_entry().ok()??;
    Some(txn::decode(entry.bytes).ok()?.header.time)
}

/// Returns whether no transaction precedes `zxid`. An ensemble can hold several elections before its first write.
fn is_first_ever(zxid: Zxid, snapshots: &[SnapshotFile]) -> bool {
    let began_empty = zxid.epoch() <= 1 || snapshots.iter().any(|file| file.zxid == Zxid::ZERO);
    zxid.counter() == 1
        && began_empty
        && snapshots.iter().all(|file| file.zxid >= zxid || file.zxid.counter() == 0)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Interruption {
    Finished,
    /// A session ended without a list of its ephemerals, and their owners are not being tracked.
    NeedsOwners,
}

/// One pass over the log.
struct Scan<'a> {
    query: &'a LogQuery,
    owners: Option<EphemeralOwners<'a>>,
    previous: Option<TxnHeader>,
    excerpt: LogExcerpt,
}

impl<'a> Scan<'a> {
    fn new(query: &'a LogQuery, owners: Option<EphemeralOwners<'a>>) -> Self {
        Scan { query, owners, previous: None, excerpt: LogExcerpt::default() }
    }

    fn read_all(
        &mut self,
        logs: &[SegmentFile],
        snapshots: &[SnapshotFile],
        proceed: &mut dyn FnMut() -> bool,
    ) -> ControlFlow<Interruption> {
        let disk = RealDisk::new();
        let mut walk = LogWalk::new(&disk, logs, Gaps::Anywhere);
        for (segment, log) in logs.iter().enumerate() {
            let mut flow = Continue(());
            let outcome = walk.read_segment(segment, &mut |step| {
                flow = if proceed() {
                    self.visit(&step.decode(&log.path)?, snapshots)
                } else {
                    self.add_gap(Gap::Stopped);
                    Break(Interruption::Finished)
                };
                Ok(flow.map_break(drop))
            });
            flow?;
            if let Err(error) = outcome {
                self.add_gap(Gap::Unreadable(error.to_string()));
            }
        }
        let Some(last) = self.previous else {
            self.add_gap(Gap::NoLog);
            return Continue(());
        };
        let is_behind = snapshots.iter().any(|file| file.zxid > last.zxid && file.zxid.counter() > 0);
        if is_behind && self.query.overlaps(last.time, i64::MAX) {
            self.add_gap(Gap::EndsEarly { last_ms: last.time });
        }
        Continue(())
    }

    fn visit(&mut self, record: &Record, snapshots: &[SnapshotFile]) -> ControlFlow<Interruption> {
        let header = &record.header;
        match self.previous {
            Some(previous) if header.zxid.0 == previous.zxid.0 + 1 => {}
            Some(previous) => self.discontinuity(&previous, header, snapshots),
            None => {
                let earliest = self.query.since_ms.or(self.query.until_ms);
                if earliest.is_some_and(|ms| ms < header.time) && !is_first_ever(header.zxid, snapshots) {
                    self.add_gap(Gap::Purged { first_ms: header.time });
                }
            }
        }
        self.previous = Some(*header);
        self.excerpt.searched_ms.get_or_insert((header.time, header.time)).1 = header.time;
        if self.query.until_ms.is_some_and(|until| header.time.saturating_sub(until) > TIMELINE_CLOCK_SKEW_MS)
        {
            return Break(Interruption::Finished);
        }
        self.apply(header, &record.txn)
    }

    /// Handles a jump in the zxids, which is an election, a gap or both.
    fn discontinuity(&mut self, previous: &TxnHeader, next: &TxnHeader, snapshots: &[SnapshotFile]) {
        // A member that receives a snapshot from the leader does not log the transactions in it.
        let is_between = |zxid: Zxid| previous.zxid < zxid && zxid < next.zxid && zxid.counter() > 0;
        let is_gap = !follows(previous.zxid, next.zxid) || snapshots.iter().any(|file| is_between(file.zxid));
        if is_gap && self.owners.is_some() {
            self.owners = Some(EphemeralOwners::new(&self.query.subject, None));
        }
        if !self.query.overlaps(previous.time, next.time) {
            return;
        }
        if is_gap {
            self.add_gap(Gap::Missing { from_ms: previous.time, to_ms: next.time });
        }
        if next.zxid.epoch() != previous.zxid.epoch() {
            let kind = EventKind::Election { after_ms: previous.time };
            self.push(LogEvent { at_ms: next.time, zxid: next.zxid.0, session: None, kind, path: None });
        }
    }

    fn apply(&mut self, header: &TxnHeader, txn: &Txn) -> ControlFlow<Interruption> {
        if let Txn::CloseSession { paths } = txn {
            return self.close(header, paths.as_deref());
        }
        if let Txn::CreateSession { .. } = txn {
            self.open(header);
        }
        for (change, path) in txn.changes() {
            match change {
                Change::Create => self.change(header, EventKind::Created, path),
                Change::CreateEphemeral => {
                    if let Some(owners) = &mut self.owners {
                        owners.insert(header.client_id, path);
                    }
                    self.change(header, EventKind::CreatedEphemeral, path);
                }
                Change::Delete | Change::DeleteWithSession => self.delete(header, EventKind::Deleted, path),
                Change::SetData => self.change(header, EventKind::DataChanged, path),
                Change::SetAcl => self.change(header, EventKind::AclChanged, path),
            }
        }
        Continue(())
    }

    fn open(&mut self, header: &TxnHeader) {
        // The same transaction also raises the timeout of an existing session.
        if self.query.subject == Subject::Session(header.client_id)
            && self.excerpt.events.iter().all(|event| event.session.is_none())
        {
            // Earlier elections do not concern this session.
            self.excerpt.events.clear();
            self.excerpt.is_truncated = false;
            self.add_event(header, EventKind::SessionOpened, None);
        }
    }

    fn close(&mut self, header: &TxnHeader, listed: Option<&[String]>) -> ControlFlow<Interruption> {
        if matches!(self.query.subject, Subject::Session(id) if id != header.client_id) {
            return Continue(());
        }
        if !listed.is_some_and(txn::close_paths_are_complete) && self.query.overlaps(header.time, header.time)
        {
            let Some(owners) = &self.owners else { return Break(Interruption::NeedsOwners) };
            if !owners.is_complete_at(header.zxid) {
                self.add_gap(Gap::UnknownEphemerals);
            }
        }
        // A close that a server started has xid 0, whereas clients number their requests from 1.
        let by_client = header.cxid != 0;
        for path in listed.unwrap_or_default() {
            self.delete(header, EventKind::DeletedWithSession { by_client }, path);
        }
        while let Some(path) = self.owners.as_mut().and_then(|owners| owners.pop(header.client_id)) {
            self.change(header, EventKind::DeletedWithSession { by_client }, &path);
        }
        if self.query.subject == Subject::Session(header.client_id) {
            self.add_event(header, EventKind::SessionEnded { by_client }, None);
            return Break(Interruption::Finished);
        }
        Continue(())
    }

    fn delete(&mut self, header: &TxnHeader, kind: EventKind, path: &str) {
        if let Some(owners) = &mut self.owners {
            owners.remove(path);
        }
        self.change(header, kind, path);
    }

    fn change(&mut self, header: &TxnHeader, kind: EventKind, path: &str) {
        if self.query.subject.covers(header.client_id, path) {
            self.add_event(header, kind, Some(path));
        }
    }

    fn add_event(&mut self, header: &TxnHeader, kind: EventKind, path: Option<&str>) {
        if self.query.overlaps(header.time, header.time) {
            let session = (header.client_id != 0).then_some(header.client_id);
            self.push(LogEvent {
                at_ms: header.time,
                zxid: header.zxid.0,
                session,
                kind,
                path: path.map(shorten),
            });
        }
    }

    fn push(&mut self, event: LogEvent) {
        self.excerpt.events.push_back(event);
        if self.excerpt.events.len() > self.query.limit.min(usize::from(TIMELINE_EVENTS)) {
            self.excerpt.events.pop_front();
            self.excerpt.is_truncated = true;
        }
    }

    fn add_gap(&mut self, gap: Gap) {
        if self.excerpt.gaps.len() < TIMELINE_GAPS && !self.excerpt.gaps.contains(&gap) {
            self.excerpt.gaps.push(gap);
        }
    }
}

fn shorten(path: &str) -> String {
    if path.len() > TIMELINE_PATH_CHARS
        && let Some((end, _)) = path.char_indices().nth(TIMELINE_PATH_CHARS)
    {
        return format!("{}…", &path[..end]);
    }
    path.to_owned()
}
