//! Tests when sessions expire.

use super::*;
use proptest::prelude::*;

const TICK: u64 = 1000;

fn at(ms: u64) -> Instant {
    Instant::from_millis(ms)
}

fn tracker() -> SessionTracker {
    SessionTracker::new(Duration::from_millis(TICK), at(0))
}

/// Advances the clock to `end` as the core loop does, calling `expire` whenever it is due. Returns each
/// expired session with its time of expiry.
fn run_to(t: &mut SessionTracker, end: u64) -> Vec<(u64, SessionId)> {
    let mut out = Vec::new();
    loop {
        let look = t.next_check().millis();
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
fn a_pause_of_the_server_expires_no_session() {
    let mut t = tracker();
    t.track(SessionId(1), 4000, at(0));
    run_to(&mut t, 1000);
    assert_eq!(t.expire(at(100_000), usize::MAX), vec![]);
    assert_eq!(run_to(&mut t, 104_000), vec![]);
    assert_eq!(run_to(&mut t, 110_000), vec![(105_000, SessionId(1))]);
}

#[test]
fn a_learner_that_rejoins_after_a_pause_of_the_server_does_not_extend_a_dead_session() {
    mutant::assert_detects(&["pause-reopens-report-gap"], || {
        let mut t = tracker();
        t.track(SessionId(1), 10_000, at(0));
        run_to(&mut t, 1000);
        assert_eq!(t.expire(at(100_000), usize::MAX), vec![]);
        for complete_until in [Some(at(104_000)), None, Some(at(104_001))] {
            t.record_report(ServerId(2), LearnerReport { complete_until, answered: at(104_000) });
        }
        assert_eq!(run_to(&mut t, 120_000), vec![(111_000, SessionId(1))]);
    });
}

#[test]
fn many_sessions_expire_in_consecutive_batches() {
    let mut t = tracker();
    let ids: Vec<_> = (1..=10).map(SessionId).collect();
    ids.iter().for_each(|id| _ = t.track(*id, 4000, at(0)));
    run_to(&mut t, 4000);
    let batches: Vec<_> = (0..4).map(|_| t.expire(at(5000), 4)).collect();
    assert_eq!(batches.concat(), ids);
    assert_eq!(batches.iter().map(Vec::len).collect::<Vec<_>>(), [4, 4, 2, 0]);
    let mut t = tracker();
    ids.iter().for_each(|id| _ = t.track(*id, 4000, at(0)));
    run_to(&mut t, 4000);
    assert_eq!((t.expire(at(5000), 4).len(), t.next_check()), (4, at(5000)));
    assert_eq!((t.expire(at(5000), 0).len(), t.next_tick()), (0, at(6000)));
}

#[test]
fn a_shorter_timeout_takes_effect_at_once() {
    let mut t = tracker();
    t.track(SessionId(1), 40_000, at(0));
    assert!(t.renew(SessionId(1), 4000, at(0)).is_some());
    assert_eq!(run_to(&mut t, 60_000), vec![(5000, SessionId(1))]);
    assert!(t.renew(SessionId(1), 4000, at(60_000)).is_none(), "a closing session never revives");
}

/// Returns a tracker with a session that was last active at 0, and a learner that last replied at 2 s.
fn with_a_silent_learner() -> SessionTracker {
    let mut t = tracker();
    t.track(SessionId(1), 6000, at(0));
    t.record_report(ServerId(2), LearnerReport { complete_until: Some(at(1900)), answered: at(2000) });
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
    t.record_report(ServerId(2), LearnerReport { complete_until: Some(at(7400)), answered: at(7500) });
    assert_eq!(run_to(&mut t, 60_000), vec![(8000, SessionId(1))]);
}

fn inheriting(sessions: i64, now: Instant) -> SessionTracker {
    let mut t = SessionTracker::new(Duration::from_millis(TICK), now);
    t.inherit((1..=sessions).map(|id| (id, 6000)).collect(), now);
    t
}

#[test]
fn inherited_sessions_are_counted_immediately_and_inserted_in_batches() {
    let mut t = inheriting(10, at(500));
    for entered in [0, 4, 8] {
        assert_eq!((t.sessions.len(), t.len(), t.next_check()), (entered, 10, at(500)));
        assert_eq!(t.expire(at(500), 4), vec![]);
    }
    assert_eq!((t.sessions.len(), t.next_check()), (10, at(1500)));
}

proptest! {
    #[test]
    fn inherited_sessions_behave_like_tracked_ones(
        steps in proptest::collection::vec((0u8..5, 1i64..10, 1000u32..9000), 0..12),
        pause in prop_oneof![Just(0), Just(50_000u64)],
    ) {
        let mut lazy = inheriting(8, at(0));
        let mut eager = tracker();
        (1..=8).for_each(|id| _ = eager.track(SessionId(id), 6000, at(0)));
        for (step, id, timeout) in steps {
            let id = SessionId(id);
            let [seen, expected] = [&mut lazy, &mut eager].map(|t| {
                match step {
                    0 => _ = t.track(id, timeout, at(100)),
                    1 => _ = t.renew(id, timeout, at(100)),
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
