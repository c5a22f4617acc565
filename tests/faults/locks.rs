//! Follows the clients' locks through their events. A lock is identified by the id of its first holder's session.

use std::collections::BTreeMap;

use crate::fault::Millis;
use crate::outcome::{Event, EventKind};

fn time_taken(events: &[Event], lock: i64) -> Option<Millis> {
    events.iter().find(|event| event.kind == EventKind::Took { lock }).map(|event| event.time)
}

/// Returns, for each dead client, when it died and when another client took its lock.
fn releases(events: &[Event]) -> impl Iterator<Item = (Millis, Option<Millis>)> {
    events.iter().filter_map(|event| match event.kind {
        EventKind::Died { lock } => Some((event.time, time_taken(events, lock))),
        _ => None,
    })
}

pub fn are_released(events: &[Event]) -> bool {
    releases(events).all(|(_, taken)| taken.is_some())
}

pub fn longest_release(events: &[Event], end: Millis) -> Millis {
    releases(events).map(|(died, taken)| taken.unwrap_or(end) - died).max().unwrap_or(0)
}

/// Returns the longest time for which a client was connected although another client had taken its lock.
pub fn longest_overlap(events: &[Event], end: Millis) -> Millis {
    let mut locks = BTreeMap::new();
    let mut holding = BTreeMap::new();
    let mut periods = Vec::new();
    for Event { time, session, kind } in events {
        match *kind {
            EventKind::Locked { lock } => {
                locks.insert(session, lock);
                holding.insert(session, (lock, *time));
            }
            EventKind::Connected => holding.extend(locks.get(session).map(|lock| (session, (*lock, *time)))),
            EventKind::Disconnected
            | EventKind::Suspended
            | EventKind::GaveUp
            | EventKind::Expired
            | EventKind::Died { .. } => {
                periods.extend(holding.remove(session).map(|(lock, since)| (lock, since..*time)));
                if !matches!(kind, EventKind::Disconnected | EventKind::Suspended) {
                    locks.remove(session);
                }
            }
            _ => {}
        }
    }
    periods.extend(holding.into_values().map(|(lock, since)| (lock, since..end)));
    let overlaps =
        periods.iter().filter_map(|(lock, held)| Some(held.end - time_taken(events, *lock)?.max(held.start)));
    overlaps.fold(0, Millis::max)
}
