//! Tracks session timeouts and decides when sessions expire. This corresponds to ZooKeeper's
//! `SessionTrackerImpl` and `ExpiryQueue`.
//!
//! Sessions are grouped into buckets by their deadline, rounded up to the next multiple of `tickTime` as in
//! ZooKeeper. Recording activity on a session ("touching" it) is a single relaxed atomic operation, and does
//! not move the session to another bucket. Instead, when a bucket becomes due, each of its sessions either
//! expires or moves to the bucket of its current deadline.
//!
//! A new leader inherits all committed sessions, and their timeouts run from that moment. An inherited
//! session is inserted into the tracker's tables lazily, when it is first used or when
//! [`SessionTracker::expire`] reaches it. Taking over the sessions therefore costs no more than copying the
//! table of timeouts.
//!
//! # Invariants
//!
//! * Every live session has exactly one valid bucket entry, and that entry's bucket is never later than the
//!   bucket of the session's actual deadline. The stale entries of closed or moved sessions are dropped when
//!   their bucket becomes due.

use super::{LearnerReport, LearnerReports, Outages};
use crate::types::{Instant, Rule, ServerId, SessionId, mutant};
use hashbrown::{HashMap, HashSet};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

/// The timeout stored for a session whose removal has started. Such a session cannot be renewed, and expires
/// at the next tick. Only leaders of earlier Oxkeeper releases log this value.
pub const EXPIRED_TIMEOUT: i32 = 0;

/// A live session. It is shared between the tracker and the client's connection.
#[derive(Debug)]
pub struct Session {
    pub id: SessionId,
    timeout_ms: AtomicU32,
    heard_ms: AtomicU64,
    /// The bucket that contains the valid entry for this session. Entries in other buckets are stale.
    bucket_ms: AtomicU64,
    closing: AtomicBool,
    /// Whether this is a local session, which only this server knows about.
    local: AtomicBool,
    /// Whether the leader has inherited the session, and has had no sign of its client since.
    unheard: AtomicBool,
}

impl Session {
    /// Creates a session that is not in any local tracker, because the leader tracks its timeout. The
    /// connection on a learner uses it to record when the client was last active.
    pub(crate) fn untracked(id: SessionId, timeout_ms: u32, now: Instant) -> Arc<Session> {
        Arc::new(Session::new(id, timeout_ms, false, now))
    }

    fn new(id: SessionId, timeout_ms: u32, local: bool, now: Instant) -> Session {
        Session {
            id,
            timeout_ms: AtomicU32::new(timeout_ms),
            heard_ms: AtomicU64::new(now.millis()),
            bucket_ms: AtomicU64::new(0),
            closing: AtomicBool::new(false),
            local: AtomicBool::new(local),
            unheard: AtomicBool::new(false),
        }
    }

    /// Returns the negotiated timeout in milliseconds.
    pub fn timeout_ms(&self) -> u32 {
        self.timeout_ms.load(Ordering::Relaxed)
    }

    /// Records that the client was active at `now`.
    pub(crate) fn touch(&self, now: Instant) {
        // Several threads may touch a session, and the time must never move backwards.
        self.heard_ms.fetch_max(now.millis(), Ordering::Relaxed);
    }

    /// Returns whether the session is being closed.
    pub(crate) fn is_closing(&self) -> bool {
        self.closing.load(Ordering::Acquire)
    }

    /// Marks the session as closing. From now on, this server rejects its requests.
    pub(crate) fn set_closing(&self) {
        self.closing.store(true, Ordering::Release);
    }

    /// Clears the closing mark. This is used when the close request was never proposed, and is about to be
    /// submitted again.
    pub(crate) fn cancel_closing(&self) {
        self.closing.store(false, Ordering::Release);
    }

    /// Returns whether only this server knows the session. A local session has no transaction and owns no
    /// ephemeral znodes.
    pub fn is_local(&self) -> bool {
        self.local.load(Ordering::Acquire)
    }

    /// Marks the session as global, because the ensemble knows about it or is about to.
    pub(crate) fn set_global(&self) {
        self.local.store(false, Ordering::Release);
    }

    /// Returns when the client was last active, in milliseconds on the monotonic clock.
    pub fn heard_ms(&self) -> u64 {
        self.heard_ms.load(Ordering::Relaxed)
    }
}

/// The state of a session at one point in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SessionStatus {
    /// The negotiated timeout in milliseconds.
    pub timeout_ms: u32,
    /// The time from which the timeout runs: the client's last activity, or the end of a later pause of this
    /// server.
    pub heard: Instant,
    /// Whether the session is being closed.
    pub is_closing: bool,
    /// Whether only this server knows the session.
    pub is_local: bool,
}

/// The timeout in milliseconds of each committed session, by session id.
type Timeouts = std::collections::HashMap<i64, i32>;

/// Session ids, grouped by the time at which their bucket is due, in milliseconds on the monotonic clock.
pub(crate) type ExpirySets = Vec<(u64, Vec<SessionId>)>;

/// The sessions whose timeouts this server tracks.
#[derive(Debug)]
pub struct SessionTracker {
    tick_ms: u64,
    sessions: HashMap<SessionId, Arc<Session>>,
    /// The local sessions. A session is removed from this set when the transaction that makes it global is
    /// applied.
    locals: HashSet<SessionId>,
    /// Session ids by the time at which their bucket is due, in milliseconds.
    buckets: BTreeMap<u64, Vec<SessionId>>,
    /// The sessions that a new leader has inherited and has not yet inserted into `sessions`.
    inherited: Timeouts,
    reports: LearnerReports,
    outages: Outages,
    /// When this leader took over the sessions.
    term_start: Instant,
    /// See [`SessionTracker::set_stranded_until`].
    stranded_until: Instant,
    /// The end of this server's last pause. No timeout starts earlier than this.
    resumed: Instant,
    /// When `expire` was last called.
    last_check: Instant,
}

impl SessionTracker {
    /// Creates an empty tracker. `tick` is `tickTime`, which is the width of a bucket.
    pub(crate) fn new(tick: Duration, now: Instant) -> SessionTracker {
        let tick_ms = u64::try_from(tick.as_millis()).unwrap_or(u64::MAX).max(1);
        SessionTracker {
            tick_ms,
            sessions: HashMap::new(),
            locals: HashSet::new(),
            buckets: BTreeMap::new(),
            inherited: Timeouts::new(),
            reports: LearnerReports::default(),
            outages: Outages::default(),
            term_start: now,
            stranded_until: Instant::default(),
            resumed: Instant::default(),
            last_check: now,
        }
    }

    /// Takes over the committed sessions when this server becomes the leader. Each session gets a full
    /// timeout from `now`, as in ZooKeeper.
    pub(crate) fn inherit(&mut self, timeouts: Timeouts, now: Instant) {
        assert!(self.is_empty(), "sessions are inherited at the start of a role");
        self.sessions.reserve(timeouts.len());
        // All sessions go into a bucket that is due immediately. `expire` then moves them to their real
        // buckets in batches.
        if !timeouts.is_empty() {
            self.buckets.insert(now.millis(), timeouts.keys().copied().map(SessionId).collect());
        }
        self.term_start = now;
        self.inherited = timeouts;
    }

    fn inherited_status(&self, id: SessionId) -> Option<SessionStatus> {
        let timeout_ms = u32::try_from(*self.inherited.get(&id.0)?).unwrap_or(0);
        let heard = self.term_start.max(self.resumed);
        Some(SessionStatus { timeout_ms, heard, is_closing: false, is_local: false })
    }

    fn insert_if_inherited(&mut self, id: SessionId) {
        if let Some(status) = self.inherited_status(id) {
            self.inherited.remove(&id.0);
            let session = Session::new(id, status.timeout_ms, false, status.heard);
            self.insert(Session { unheard: AtomicBool::new(true), ..session });
        }
    }

    fn insert(&mut self, session: Session) -> Arc<Session> {
        let session = Arc::new(session);
        self.move_to_bucket(&session, self.expiry_bucket(self.status(&session)));
        self.sessions.insert(session.id, session.clone());
        session
    }

    /// Starts tracking a session, with a full timeout from `now`. If the session is already tracked, it is
    /// touched instead.
    pub(crate) fn track(&mut self, id: SessionId, timeout_ms: u32, now: Instant) -> Arc<Session> {
        self.track_or_touch(id, timeout_ms, false, now)
    }

    /// Like [`SessionTracker::track`], for a local session.
    pub(crate) fn track_local(&mut self, id: SessionId, timeout_ms: u32, now: Instant) -> Arc<Session> {
        self.locals.insert(id);
        self.track_or_touch(id, timeout_ms, true, now)
    }

    fn track_or_touch(&mut self, id: SessionId, timeout_ms: u32, local: bool, now: Instant) -> Arc<Session> {
        self.insert_if_inherited(id);
        if let Some(known) = self.sessions.get(&id) {
            known.touch(now);
            known.unheard.store(false, Ordering::Relaxed);
            return known.clone();
        }
        self.insert(Session::new(id, timeout_ms, local, now))
    }

    /// Tracks the session of a connection that stayed open through an election. The connection records
    /// activity on this particular `Session` object, so the object replaces the inherited entry.
    pub(crate) fn adopt(&mut self, session: &Arc<Session>, now: Instant) {
        session.touch(now);
        self.inherited.remove(&session.id.0);
        if session.is_local() {
            self.locals.insert(session.id);
        }
        // The stored bucket refers to a previous tracker. Reset it, so that `move_to_bucket` always adds an
        // entry to this tracker.
        session.bucket_ms.store(0, Ordering::Relaxed);
        self.move_to_bucket(session, self.expiry_bucket(self.status(session)));
        self.sessions.insert(session.id, session.clone());
    }

    /// Touches a session and sets its timeout, which may differ from the previous one. Returns `None` if the
    /// session is unknown, closing or expired.
    pub(crate) fn renew(&mut self, id: SessionId, timeout_ms: u32, now: Instant) -> Option<Arc<Session>> {
        self.insert_if_inherited(id);
        let session = self
            .sessions
            .get(&id)
            .filter(|s| !s.is_closing() && s.timeout_ms() != EXPIRED_TIMEOUT.unsigned_abs())?
            .clone();
        let before = session.timeout_ms.swap(timeout_ms, Ordering::Relaxed);
        session.touch(now);
        session.unheard.store(false, Ordering::Relaxed);
        // A shorter timeout may need an earlier bucket, so the session is moved now. With a longer timeout,
        // it is moved when its current bucket becomes due.
        if timeout_ms < before {
            self.move_to_bucket(&session, self.expiry_bucket(self.status(&session)));
        }
        Some(session)
    }

    /// Returns the state of a session, even if it is closing.
    pub fn get(&self, id: SessionId) -> Option<SessionStatus> {
        self.sessions.get(&id).map(|session| self.status(session)).or_else(|| self.inherited_status(id))
    }

    fn status(&self, session: &Session) -> SessionStatus {
        SessionStatus {
            timeout_ms: session.timeout_ms(),
            heard: Instant::from_millis(session.heard_ms()).max(self.resumed),
            is_closing: session.is_closing(),
            is_local: session.is_local(),
        }
    }

    /// Returns whether this leader has inherited the session, and has had no sign of its client since.
    fn is_unheard(&self, id: SessionId) -> bool {
        self.sessions.get(&id).is_none_or(|session| session.unheard.load(Ordering::Relaxed))
    }

    /// On a leader, records a reply from a learner.
    pub(crate) fn record_report(&mut self, learner: ServerId, report: LearnerReport) {
        self.reports.record(learner, report);
    }

    pub(crate) fn outages(&mut self) -> &mut Outages {
        &mut self.outages
    }

    /// Sets the time until which clients may be served by learners of an earlier leader. The timeout of a session
    /// that this leader has not heard from starts no earlier than that.
    pub(crate) fn set_stranded_until(&mut self, until: Instant) {
        self.stranded_until = until;
    }

    /// Returns the time at which the session's timeout starts, as seen at `now`. This is later than its last known
    /// activity if later activity might not have reached the leader.
    fn timeout_start(&self, id: SessionId, session: SessionStatus, now: Instant) -> Instant {
        // The client of a local session can only be connected to this server, so the other members do not matter.
        if session.is_local {
            return session.heard;
        }
        let timeout = Duration::from_millis(session.timeout_ms.into());
        // A pause of this server restarts the timeout here, but not in ZooKeeper.
        let active =
            self.sessions.get(&id).map_or(session.heard, |session| Instant::from_millis(session.heard_ms()));
        let mut start = self.outages.timeout_start(session.heard, session.heard.max(active + timeout), now);
        Rule::OutageExtendsSession.mark_if(start > session.heard);
        if !mutant::on("silent-learner-unawaited") {
            let heard = if mutant::on("pause-reopens-report-gap") { session.heard } else { active };
            start = start.max(self.reports.timeout_start(heard, timeout));
        }
        let may_be_stranded = self.is_unheard(id);
        Rule::StrandedLearnerExtendsSession.mark_if(may_be_stranded && self.stranded_until > start);
        if may_be_stranded { start.max(self.stranded_until) } else { start }
    }

    /// Marks a session as closing. From now on, every check of the session fails.
    pub(crate) fn set_closing(&mut self, id: SessionId) {
        self.insert_if_inherited(id);
        if let Some(s) = self.sessions.get(&id) {
            s.closing.store(true, Ordering::Release);
        }
    }

    /// Stops tracking a session, because its close was committed or because another server now tracks its
    /// timeout.
    pub(crate) fn remove(&mut self, id: SessionId) -> Option<Arc<Session>> {
        self.insert_if_inherited(id);
        self.locals.remove(&id);
        self.sessions.remove(&id)
    }

    /// Called when the transaction that makes a session global is applied.
    pub(crate) fn set_global(&mut self, id: SessionId) {
        self.locals.remove(&id);
        if let Some(session) = self.sessions.get(&id) {
            session.set_global();
        }
    }

    /// Returns the number of local sessions.
    pub fn local_count(&self) -> usize {
        self.locals.len()
    }

    /// Returns the number of sessions, including the inherited ones.
    pub(crate) fn len(&self) -> usize {
        self.sessions.len() + self.inherited.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns when [`SessionTracker::expire`] must be called next. This is when the next bucket is due, but
    /// at most one tick after the last call, so that a pause of the server can be detected.
    pub(crate) fn next_check(&self) -> Instant {
        let tick = self.last_check.millis().saturating_add(self.tick_ms);
        let bucket = self.buckets.keys().next().copied().unwrap_or(u64::MAX);
        Instant::from_millis(tick.min(bucket.max(self.last_check.millis())))
    }

    /// Returns the time one tick after the last call of [`SessionTracker::expire`]. Even a caller that cannot
    /// close any sessions must call it again by then, or the delay may be mistaken for a pause.
    pub(crate) fn next_tick(&self) -> Instant {
        Instant::from_millis(self.last_check.millis().saturating_add(self.tick_ms))
    }

    /// Marks the sessions whose timeout has elapsed as closing, and returns them.
    ///
    /// At most `limit` bucket entries are examined. If more are due, the next call is due immediately.
    ///
    /// If this call is more than a tick late, the server itself must have been paused, and could not receive
    /// anything from its clients. No session expires in that case, and every timeout starts again from `now`.
    pub(crate) fn expire(&mut self, now: Instant, limit: usize) -> Vec<SessionId> {
        // If the previous call left due entries behind because of `limit`, the next call was due immediately.
        // Missing that immediate deadline does not indicate a pause, so lateness is then measured from the
        // regular tick instead.
        let first = self.buckets.keys().next().copied().unwrap_or(u64::MAX);
        let due = if first <= self.last_check.millis() { self.next_tick() } else { self.next_check() };
        let late = now.millis().saturating_sub(due.millis());
        self.last_check = now;
        if late > self.tick_ms && !mutant::on("pause-expires") {
            Rule::PauseRestartsTimeouts.mark();
            // Setting `resumed` restarts all timeouts at once, without visiting the sessions (see `status`).
            self.resumed = now;
            return Vec::new();
        }
        let mut gone = Vec::new();
        let mut left = limit;
        while left > 0
            && let Some(mut entry) = self.buckets.first_entry()
            && *entry.key() <= now.millis()
        {
            let at = *entry.key();
            let ids = entry.get_mut();
            // Sort so that the result is deterministic, and does not depend on the iteration order of a hash
            // table. The order is descending because entries are taken from the end.
            ids.sort_unstable_by(|a, b| b.cmp(a));
            let batch = ids.split_off(ids.len().saturating_sub(left));
            if ids.is_empty() {
                entry.remove();
            }
            left -= batch.len();
            for id in batch.into_iter().rev() {
                self.expire_one(id, at, now, &mut gone);
            }
        }
        gone
    }

    /// Handles the entry for `id` in the due bucket `entry_of`. The session is either added to `gone` or
    /// moved to a later bucket.
    fn expire_one(&mut self, id: SessionId, entry_of: u64, now: Instant, gone: &mut Vec<SessionId>) {
        self.insert_if_inherited(id);
        let Some(session) = self.sessions.get(&id) else { return };
        // The entry is stale, because the session has since been moved to another bucket.
        if session.bucket_ms.load(Ordering::Relaxed) != entry_of {
            return;
        }
        let status = self.status(session);
        // Touching a session does not move it, so its deadline may now be later than this bucket.
        let mut bucket = self.expiry_bucket(status);
        if bucket <= now.millis() {
            // The timeout has elapsed since the last known activity, but it may be extended. A learner's
            // report can arrive at any time and end the extension, so the session is checked again at every
            // tick.
            let extended =
                self.expiry_bucket(SessionStatus { heard: self.timeout_start(id, status, now), ..status });
            bucket = extended.min((now.millis() / self.tick_ms + 1) * self.tick_ms);
        }
        if bucket > now.millis() {
            let session = session.clone();
            self.move_to_bucket(&session, bucket);
        } else if !session.closing.swap(true, Ordering::AcqRel) {
            // A session that was already closing is not reported again.
            gone.push(id);
        }
    }

    fn move_to_bucket(&mut self, session: &Session, bucket: u64) {
        // The old entry stays where it is, and is recognized as stale when its bucket becomes due.
        if session.bucket_ms.swap(bucket, Ordering::Relaxed) != bucket {
            self.buckets.entry(bucket).or_default().push(session.id);
        }
    }

    /// Returns the buckets as the `dump` command shows them. Each session is listed under its current
    /// deadline.
    pub fn expiry_sets(&self) -> ExpirySets {
        let mut sets: BTreeMap<u64, Vec<SessionId>> = BTreeMap::new();
        let entered = self.sessions.values().map(|session| (session.id, self.status(session)));
        let inherited = self.inherited.keys().copied().map(SessionId);
        let inherited = inherited.filter_map(|id| Some((id, self.inherited_status(id)?)));
        for (id, status) in entered.chain(inherited).filter(|(_, status)| !status.is_closing) {
            sets.entry(self.expiry_bucket(status)).or_default().push(id);
        }
        sets.into_iter()
            .map(|(at, mut ids)| {
                ids.sort_unstable();
                (at, ids)
            })
            .collect()
    }

    /// Returns the bucket for the session's deadline, which is the first multiple of the tick after that
    /// deadline.
    fn expiry_bucket(&self, session: SessionStatus) -> u64 {
        let deadline_ms = session.heard.millis().saturating_add(session.timeout_ms.into());
        (deadline_ms / self.tick_ms + 1).saturating_mul(self.tick_ms)
    }
}

#[cfg(test)]
mod tests;
