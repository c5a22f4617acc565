//! Who is alive: sessions in buckets of expiry time (`SessionTrackerImpl`, `ExpiryQueue`).
//!
//! # Invariants
//!
//! * Touching a session is one relaxed store: buckets are corrected when they come up.
//! * Every live session has exactly one valid bucket entry, never later than its true
//!   deadline's bucket. Entries of closed or moved sessions are dropped when they come up.
//! * Deadlines are rounded up to the next multiple of the tick, as in Java.
//! * A session that a new leader inherits counts from the first moment. It is entered when it is used or when
//!   [`Tracker::expire`] reaches it, so taking over costs no more than a copy of the table.

use super::{Report, Reports, Silence};
use crate::types::{Instant, ServerId, SessionId, mutant};
use hashbrown::{HashMap, HashSet};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

/// The stored time-out of a session whose end has begun. It is not renewed, and expires with the next tick.
pub const EXPIRED: i32 = 0;

/// A live session, shared with the connection that holds it.
#[derive(Debug)]
pub struct Session {
    pub id: SessionId,
    timeout_ms: AtomicU32,
    heard_ms: AtomicU64,
    /// The bucket whose entry is valid; entries elsewhere are left over.
    bucket_ms: AtomicU64,
    closing: AtomicBool,
    /// Known to this server alone.
    local: AtomicBool,
}

impl Session {
    /// A session that somebody else keeps the time of (the leader, for its learners): its
    /// connection notes here when the client was heard.
    pub fn held(id: SessionId, timeout_ms: u32, now: Instant) -> Arc<Session> {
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
        }
    }

    /// Negotiated time-out, ms.
    pub fn timeout_ms(&self) -> u32 {
        self.timeout_ms.load(Ordering::Relaxed)
    }

    /// The client was heard.
    pub fn touch(&self, now: Instant) {
        self.heard_ms.fetch_max(now.millis(), Ordering::Relaxed);
    }

    /// Is a close under way?
    pub fn is_closing(&self) -> bool {
        self.closing.load(Ordering::Acquire)
    }

    /// From now on every check of its own server refuses it.
    pub fn set_closing(&self) {
        self.closing.store(true, Ordering::Release);
    }

    /// The close was never proposed, and is about to be submitted again.
    pub fn cancel_closing(&self) {
        self.closing.store(false, Ordering::Release);
    }

    /// Does only this server know it? Such a session has no transaction and owns no ephemerals.
    pub fn is_local(&self) -> bool {
        self.local.load(Ordering::Acquire)
    }

    /// The ensemble knows it, or is about to.
    pub fn set_global(&self) {
        self.local.store(false, Ordering::Release);
    }

    /// When its client was last heard, ms of the monotonic clock.
    pub fn heard_ms(&self) -> u64 {
        self.heard_ms.load(Ordering::Relaxed)
    }
}

/// What a tracker knows of a session at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SessionStatus {
    /// Negotiated time-out, ms.
    pub timeout_ms: u32,
    /// Its time-out counts from here.
    pub heard: Instant,
    /// A close is under way.
    pub is_closing: bool,
    /// Only this server knows it.
    pub is_local: bool,
}

/// Committed sessions and their time-outs, ms.
type Timeouts = std::collections::HashMap<i64, i32>;

/// Sessions of the last leader that are not entered yet.
#[derive(Debug, Default)]
struct Inherited {
    timeouts: Timeouts,
    since: Instant,
    silence: Option<Box<Silence>>,
}

/// Session ids by the time (ms of the monotonic clock) at which their bucket expires.
pub type ExpirySets = Vec<(u64, Vec<SessionId>)>;

/// All sessions of this server.
#[derive(Debug)]
pub struct Tracker {
    tick_ms: u64,
    sessions: HashMap<SessionId, Arc<Session>>,
    /// Those that no applied transaction has made global.
    locals: HashSet<SessionId>,
    buckets: BTreeMap<u64, Vec<SessionId>>,
    inherited: Inherited,
    reports: Reports,
    /// The end of this server's last pause: no time-out counts from before.
    resumed: Instant,
    last_look: Instant,
}

impl Tracker {
    /// `tick` is tickTime: the width of a bucket.
    pub fn new(tick: Duration, now: Instant) -> Tracker {
        let tick_ms = u64::try_from(tick.as_millis()).unwrap_or(u64::MAX).max(1);
        Tracker {
            tick_ms,
            sessions: HashMap::new(),
            locals: HashSet::new(),
            buckets: BTreeMap::new(),
            inherited: Inherited::default(),
            reports: Reports::default(),
            resumed: Instant::default(),
            last_look: now,
        }
    }

    /// Takes over the committed sessions. Each has a full time-out from now, less what `silence` knows of it.
    pub fn inherit(&mut self, timeouts: Timeouts, silence: Option<Silence>, now: Instant) {
        assert!(self.is_empty(), "sessions are inherited at the start of a role");
        self.sessions.reserve(timeouts.len());
        if !timeouts.is_empty() {
            self.buckets.insert(now.millis(), timeouts.keys().copied().map(SessionId).collect());
        }
        self.inherited = Inherited { timeouts, since: now, silence: silence.map(Box::new) };
    }

    /// Gives back the `silence` of [`Tracker::inherit`] once all sessions are entered, to be freed elsewhere.
    pub fn take_unused_silence(&mut self) -> Option<Silence> {
        let inherited = self.inherited.timeouts.is_empty().then(|| std::mem::take(&mut self.inherited))?;
        inherited.silence.map(|silence| *silence)
    }

    fn inherited_status(&self, id: SessionId) -> Option<SessionStatus> {
        let Inherited { timeouts, since, silence } = &self.inherited;
        let timeout_ms = u32::try_from(*timeouts.get(&id.0)?).unwrap_or(0);
        let silent = silence.as_ref().map_or(0, |silence| silence.of(id).as_millis() as u64);
        let heard = Instant::from_millis(since.millis().saturating_sub(silent)).max(self.resumed);
        Some(SessionStatus { timeout_ms, heard, is_closing: false, is_local: false })
    }

    fn enter_if_inherited(&mut self, id: SessionId) {
        if let Some(status) = self.inherited_status(id) {
            self.inherited.timeouts.remove(&id.0);
            self.enter(Session::new(id, status.timeout_ms, false, status.heard));
        }
    }

    fn enter(&mut self, session: Session) -> Arc<Session> {
        let session = Arc::new(session);
        self.put(&session, self.bucket(self.status(&session)));
        self.sessions.insert(session.id, session.clone());
        session
    }

    /// Tracks a session with a full time-out from now; a known one is touched instead.
    pub fn track(&mut self, id: SessionId, timeout_ms: u32, now: Instant) -> Arc<Session> {
        self.begin(id, timeout_ms, false, now)
    }

    /// [`Tracker::track`] for a session that no other server shall know.
    pub fn track_local(&mut self, id: SessionId, timeout_ms: u32, now: Instant) -> Arc<Session> {
        self.locals.insert(id);
        self.begin(id, timeout_ms, true, now)
    }

    fn begin(&mut self, id: SessionId, timeout_ms: u32, local: bool, now: Instant) -> Arc<Session> {
        self.enter_if_inherited(id);
        if let Some(known) = self.sessions.get(&id) {
            known.touch(now);
            return known.clone();
        }
        self.enter(Session::new(id, timeout_ms, local, now))
    }

    /// Tracks the session of a connection that was held through an election. The connection reports activity to this
    /// very object, so it replaces the inherited entry.
    pub fn adopt(&mut self, session: &Arc<Session>, now: Instant) {
        session.touch(self.inherited_status(session.id).map_or(now, |status| status.heard));
        self.inherited.timeouts.remove(&session.id.0);
        if session.is_local() {
            self.locals.insert(session.id);
        }
        // The bucket belongs to an earlier tracker.
        session.bucket_ms.store(0, Ordering::Relaxed);
        self.put(session, self.bucket(self.status(session)));
        self.sessions.insert(session.id, session.clone());
    }

    /// Changes the time-out, as a renewal with another value does, and touches. A shorter
    /// deadline needs an earlier bucket at once; a later one is corrected when its turn comes.
    pub fn retime(&mut self, id: SessionId, timeout_ms: u32, now: Instant) -> Option<Arc<Session>> {
        self.enter_if_inherited(id);
        let session = self
            .sessions
            .get(&id)
            .filter(|s| !s.is_closing() && s.timeout_ms() != EXPIRED.unsigned_abs())?
            .clone();
        let before = session.timeout_ms.swap(timeout_ms, Ordering::Relaxed);
        session.touch(now);
        if timeout_ms < before {
            self.put(&session, self.bucket(self.status(&session)));
        }
        Some(session)
    }

    /// The session, closing or not.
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

    /// On a leader: a learner has answered.
    pub fn record_report(&mut self, learner: ServerId, report: Report) {
        self.reports.record(learner, report);
    }

    /// The time from which the session's timeout counts: later than `heard` if its client may be at a silent learner.
    pub(super) fn timeout_start(&self, session: SessionStatus) -> Instant {
        if session.is_local || mutant::on("silent-learner-unawaited") {
            return session.heard;
        }
        self.reports.timeout_start(session.heard, Duration::from_millis(session.timeout_ms.into()))
    }

    /// Marks the session: from now on every check refuses it.
    pub fn set_closing(&mut self, id: SessionId) {
        self.enter_if_inherited(id);
        if let Some(s) = self.sessions.get(&id) {
            s.closing.store(true, Ordering::Release);
        }
    }

    /// The close is committed, or somebody else keeps its time from now on.
    pub fn remove(&mut self, id: SessionId) -> Option<Arc<Session>> {
        self.enter_if_inherited(id);
        self.locals.remove(&id);
        self.sessions.remove(&id)
    }

    /// The transaction that makes a session global is applied.
    pub fn set_global(&mut self, id: SessionId) {
        self.locals.remove(&id);
        if let Some(session) = self.sessions.get(&id) {
            session.set_global();
        }
    }

    /// Sessions that only this server knows.
    pub fn locals(&self) -> usize {
        self.locals.len()
    }

    /// Number of sessions.
    pub fn len(&self) -> usize {
        self.sessions.len() + self.inherited.timeouts.len()
    }

    /// Is there none?
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// When to look again: the next bucket, and at least once a tick so that a pause is noticed.
    pub fn next_look(&self) -> Instant {
        let tick = self.last_look.millis().saturating_add(self.tick_ms);
        let bucket = self.buckets.keys().next().copied().unwrap_or(u64::MAX);
        Instant::from_millis(tick.min(bucket.max(self.last_look.millis())))
    }

    /// When it was looked for silent sessions last: a server that stands still does not look.
    pub fn last_look(&self) -> Instant {
        self.last_look
    }

    /// When a look is due although nobody may expire yet.
    pub fn next_tick(&self) -> Instant {
        Instant::from_millis(self.last_look.millis().saturating_add(self.tick_ms))
    }

    /// Marks as closing and returns the sessions whose time is over, of the next `limit` whose turn it
    /// is; the rest is due at once. If this call comes more than a tick late, the server itself was away:
    /// everybody gets the lost time back.
    pub fn expire(&mut self, now: Instant, limit: usize) -> Vec<SessionId> {
        // What the last portion left over may wait for its turn as long as anything else.
        let first = self.buckets.keys().next().copied().unwrap_or(u64::MAX);
        let due = if first <= self.last_look.millis() { self.next_tick() } else { self.next_look() };
        let late = now.millis().saturating_sub(due.millis());
        self.last_look = now;
        if late > self.tick_ms && !mutant::on("pause-expires") {
            self.resumed = now;
            return Vec::new();
        }
        let (mut gone, mut left) = (Vec::new(), limit);
        while left > 0
            && let Some(mut entry) = self.buckets.first_entry()
            && *entry.key() <= now.millis()
        {
            let (at, ids) = (*entry.key(), entry.get_mut());
            // Same inputs, same outputs: not the order of a hash table. The least stands last.
            ids.sort_unstable_by(|a, b| b.cmp(a));
            let portion = ids.split_off(ids.len().saturating_sub(left));
            if ids.is_empty() {
                entry.remove();
            }
            left -= portion.len();
            for id in portion.into_iter().rev() {
                self.expire_one(id, at, now, &mut gone);
            }
        }
        gone
    }

    fn expire_one(&mut self, id: SessionId, entry_of: u64, now: Instant, gone: &mut Vec<SessionId>) {
        self.enter_if_inherited(id);
        let Some(session) = self.sessions.get(&id) else { return };
        if session.bucket_ms.load(Ordering::Relaxed) != entry_of {
            return;
        }
        let status = self.status(session);
        let mut bucket = self.bucket(status);
        if bucket <= now.millis() {
            // The missing report may arrive at any time, so a session that waits for one is examined every tick.
            let extended = self.bucket(SessionStatus { heard: self.timeout_start(status), ..status });
            bucket = extended.min((now.millis() / self.tick_ms + 1) * self.tick_ms);
        }
        if bucket > now.millis() {
            let session = session.clone();
            self.put(&session, bucket);
        } else if !session.closing.swap(true, Ordering::AcqRel) {
            gone.push(id);
        }
    }

    fn put(&mut self, session: &Session, bucket: u64) {
        if session.bucket_ms.swap(bucket, Ordering::Relaxed) != bucket {
            self.buckets.entry(bucket).or_default().push(session.id);
        }
    }

    /// The buckets as the `dump` word shows them.
    pub fn expiry_sets(&self) -> ExpirySets {
        let mut sets: BTreeMap<u64, Vec<SessionId>> = BTreeMap::new();
        let entered = self.sessions.values().map(|session| (session.id, self.status(session)));
        let inherited = self.inherited.timeouts.keys().copied().map(SessionId);
        let inherited = inherited.filter_map(|id| Some((id, self.inherited_status(id)?)));
        for (id, status) in entered.chain(inherited).filter(|(_, status)| !status.is_closing) {
            sets.entry(self.bucket(status)).or_default().push(id);
        }
        sets.into_iter()
            .map(|(at, mut ids)| {
                ids.sort_unstable();
                (at, ids)
            })
            .collect()
    }

    fn bucket(&self, session: SessionStatus) -> u64 {
        let deadline_ms = session.heard.millis().saturating_add(session.timeout_ms.into());
        (deadline_ms / self.tick_ms + 1).saturating_mul(self.tick_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const TICK: u64 = 1000;

    fn at(ms: u64) -> Instant {
        Instant::from_millis(ms)
    }

    fn tracker() -> Tracker {
        Tracker::new(Duration::from_millis(TICK), at(0))
    }

    /// Runs the clock as the core does: it looks whenever it is asked to.
    fn run_to(t: &mut Tracker, end: u64) -> Vec<(u64, SessionId)> {
        let mut out = Vec::new();
        loop {
            let look = t.next_look().millis();
            if look > end {
                return out;
            }
            out.extend(t.expire(at(look), usize::MAX).into_iter().map(|id| (look, id)));
        }
    }

    #[test]
    fn a_silent_session_expires_after_its_timeout_rounded_up_to_a_tick() {
        let mut t = tracker();
        t.track(SessionId(1), 4000, at(500));
        assert_eq!(run_to(&mut t, 4999), vec![]);
        assert_eq!(run_to(&mut t, 60_000), vec![(5000, SessionId(1))]);
        assert!(t.get(SessionId(1)).unwrap().is_closing);
    }

    #[test]
    fn a_touched_session_lives_on() {
        let mut t = tracker();
        let s = t.track(SessionId(1), 4000, at(0));
        run_to(&mut t, 3999);
        s.touch(at(3999));
        assert_eq!(run_to(&mut t, 7999), vec![]);
        assert_eq!(run_to(&mut t, 9000), vec![(8000, SessionId(1))]);
    }

    #[test]
    fn a_pause_of_the_server_expires_nobody() {
        let mut t = tracker();
        t.track(SessionId(1), 4000, at(0));
        run_to(&mut t, 1000);
        assert_eq!(t.expire(at(100_000), usize::MAX), vec![]);
        assert_eq!(run_to(&mut t, 104_000), vec![]);
        assert_eq!(run_to(&mut t, 110_000), vec![(105_000, SessionId(1))]);
    }

    #[test]
    fn a_crowd_expires_in_portions_that_follow_each_other_at_once() {
        let mut t = tracker();
        let ids: Vec<_> = (1..=10).map(SessionId).collect();
        ids.iter().for_each(|id| _ = t.track(*id, 4000, at(0)));
        run_to(&mut t, 4000);
        let portions: Vec<_> = (0..4).map(|_| t.expire(at(5000), 4)).collect();
        assert_eq!(portions.concat(), ids);
        assert_eq!(portions.iter().map(Vec::len).collect::<Vec<_>>(), [4, 4, 2, 0]);
        let mut t = tracker();
        ids.iter().for_each(|id| _ = t.track(*id, 4000, at(0)));
        run_to(&mut t, 4000);
        assert_eq!((t.expire(at(5000), 4).len(), t.next_look()), (4, at(5000)));
        assert_eq!((t.expire(at(5000), 0).len(), t.next_tick()), (0, at(6000)));
    }

    #[test]
    fn a_shorter_timeout_takes_effect_at_once() {
        let mut t = tracker();
        t.track(SessionId(1), 40_000, at(0));
        assert!(t.retime(SessionId(1), 4000, at(0)).is_some());
        assert_eq!(run_to(&mut t, 60_000), vec![(5000, SessionId(1))]);
        assert!(t.retime(SessionId(1), 4000, at(60_000)).is_none(), "a closing session never revives");
    }

    /// A session that was last heard at 0, and a learner that last answered at 2 s.
    fn with_a_silent_learner() -> Tracker {
        let mut t = tracker();
        t.track(SessionId(1), 6000, at(0));
        t.record_report(ServerId(2), Report { complete_until: Some(at(1900)), answered: at(2000) });
        t
    }

    #[test]
    fn a_global_session_gets_a_full_timeout_from_the_last_answer_of_a_silent_learner() {
        let mut t = with_a_silent_learner();
        t.track_local(SessionId(2), 6000, at(0));
        assert_eq!(run_to(&mut t, 60_000), vec![(7000, SessionId(2)), (9000, SessionId(1))]);
    }

    #[test]
    fn a_session_expires_in_the_tick_after_the_missing_report() {
        let mut t = with_a_silent_learner();
        assert_eq!(run_to(&mut t, 7500), vec![]);
        t.record_report(ServerId(2), Report { complete_until: Some(at(7400)), answered: at(7500) });
        assert_eq!(run_to(&mut t, 60_000), vec![(8000, SessionId(1))]);
    }

    #[test]
    fn the_next_term_counts_silence_from_the_last_answer_of_a_silent_learner() {
        let mut t = with_a_silent_learner();
        run_to(&mut t, 6000);
        assert_eq!(Silence::new(1, t, std::iter::empty()).of(SessionId(1)), Duration::from_secs(4));
    }

    fn inheriting(sessions: i64, silence: Option<Silence>, now: Instant) -> Tracker {
        let mut t = Tracker::new(Duration::from_millis(TICK), now);
        t.inherit((1..=sessions).map(|id| (id, 6000)).collect(), silence, now);
        t
    }

    #[test]
    fn inherited_sessions_count_at_once_and_are_entered_in_portions() {
        let mut t = inheriting(10, None, at(500));
        for entered in [0, 4, 8] {
            assert_eq!((t.sessions.len(), t.len(), t.next_look()), (entered, 10, at(500)));
            assert_eq!(t.expire(at(500), 4), vec![]);
        }
        assert_eq!((t.sessions.len(), t.next_look()), (10, at(1500)));
    }

    #[test]
    fn silence_outlasts_a_role_that_ended_before_its_sessions_were_entered() {
        let mut first = inheriting(1, None, at(0));
        run_to(&mut first, 5000);
        let mut second = inheriting(1, Some(Silence::new(1, first, std::iter::empty())), at(20_000));
        assert!(second.take_unused_silence().is_none());
        let mut third = inheriting(1, Some(Silence::new(2, second, std::iter::empty())), at(30_000));
        assert_eq!(run_to(&mut third, 60_000), vec![(32_000, SessionId(1))]);
        assert!(third.take_unused_silence().is_some());
    }

    proptest! {
        #[test]
        fn inherited_sessions_behave_like_tracked_ones(
            steps in proptest::collection::vec((0u8..5, 1i64..10, 1000u32..9000), 0..12),
            pause in prop_oneof![Just(0), Just(50_000u64)],
        ) {
            let (mut lazy, mut eager) = (inheriting(8, None, at(0)), tracker());
            (1..=8).for_each(|id| _ = eager.track(SessionId(id), 6000, at(0)));
            for (step, id, timeout) in steps {
                let id = SessionId(id);
                let [seen, expected] = [&mut lazy, &mut eager].map(|t| {
                    match step {
                        0 => _ = t.track(id, timeout, at(100)),
                        1 => _ = t.retime(id, timeout, at(100)),
                        2 => t.set_closing(id),
                        3 => _ = t.remove(id),
                        _ => _ = t.expire(at(100), 2),
                    }
                    (t.get(id), t.len(), t.expiry_sets())
                });
                prop_assert_eq!(seen, expected);
            }
            let [seen, expected] = [lazy, eager].map(|mut t| (t.expire(at(100 + pause), 0), run_to(&mut t, 100_000)));
            prop_assert_eq!(seen, expected);
        }

        #[test]
        fn nobody_dies_early_nor_lives_much_longer(
            sessions in proptest::collection::vec((1u32..20_000, proptest::collection::vec(0u64..30_000, 0..6)), 1..8)
        ) {
            let mut t = tracker();
            let mut touches: Vec<(u64, usize)> = Vec::new();
            let mut last = Vec::new();
            let mut handles = Vec::new();
            for (i, (timeout, at_ms)) in sessions.iter().enumerate() {
                handles.push(t.track(SessionId(i as i64 + 1), *timeout, at(0)));
                last.push(0u64);
                touches.extend(at_ms.iter().map(|m| (*m, i)));
            }
            touches.sort_unstable();
            let mut dead = vec![None; sessions.len()];
            let mut note = |out: Vec<(u64, SessionId)>| for (when, id) in out { dead[id.0 as usize - 1] = Some(when); };
            for (when, i) in touches {
                note(run_to(&mut t, when));
                if !handles[i].is_closing() {
                    handles[i].touch(at(when));
                    last[i] = when;
                }
            }
            note(run_to(&mut t, 100_000));
            for (i, (timeout, _)) in sessions.iter().enumerate() {
                let when = dead[i].expect("silent for long: must be expired");
                let deadline = last[i] + u64::from(*timeout);
                prop_assert!(when > deadline, "session {} died at {when}, deadline {deadline}", i + 1);
                prop_assert!(when <= deadline + 2 * TICK);
            }
        }
    }
}
