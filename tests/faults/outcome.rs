//! Reduces the clients' events to the figures that are compared.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::fault::Millis;
use crate::{Result, locks};

/// A reader that has had no reply for this long has missed at least one request.
const READER_SILENCE: Millis = 2000;
/// The time in which a client reports that its connection was closed.
const CLOSE_DELAY: Millis = 500;

/// Returns the wall-clock time, which the clients' events and the members' logs also use.
pub fn now() -> Millis {
    Timestamp::now().as_millisecond()
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum EventKind {
    Wrote {
        epoch: u64,
    },
    /// The client has read data that was written at this time.
    Read {
        written: Millis,
    },
    ReadPinned {
        written: Millis,
    },
    Locked {
        lock: i64,
    },
    /// The client has acquired the lock of another session.
    Took {
        lock: i64,
    },
    Died {
        lock: i64,
    },
    Failed,
    Dialing,
    Connected,
    Disconnected,
    Expired,
    /// An acknowledged write has disappeared.
    LostWrite,
    /// An idle Curator client is connected.
    Holding,
    /// An idle Curator client has lost its connection.
    Suspended,
    /// An idle Curator client has given up its session and its lock.
    GaveUp,
    Other,
}

pub struct Event {
    pub time: Millis,
    pub session: String,
    pub kind: EventKind,
}

impl Event {
    pub fn parse(line: &str) -> Result<Event> {
        let [time, session, kind, detail] = line.split_whitespace().collect::<Vec<_>>()[..] else {
            return Err(format!("malformed event: {line}").into());
        };
        let kind = match kind {
            "Wrote" => EventKind::Wrote { epoch: detail.parse()? },
            "Read" => EventKind::Read { written: detail.parse()? },
            "ReadPinned" => EventKind::ReadPinned { written: detail.parse()? },
            "Locked" => EventKind::Locked { lock: detail.parse()? },
            "Took" => EventKind::Took { lock: detail.parse()? },
            "Died" => EventKind::Died { lock: detail.parse()? },
            "Failed" => EventKind::Failed,
            "Dialing" => EventKind::Dialing,
            "LostWrite" => EventKind::LostWrite,
            "Holding" => EventKind::Holding,
            "SUSPENDED" => EventKind::Suspended,
            "LOST" => EventKind::GaveUp,
            "SyncConnected" | "RECONNECTED" => EventKind::Connected,
            "Disconnected" => EventKind::Disconnected,
            // The application loses its session in both cases.
            "Expired" | "AuthFailed" => EventKind::Expired,
            _ => EventKind::Other,
        };
        Ok(Event { time: time.parse::<Timestamp>()?.as_millisecond(), session: session.to_owned(), kind })
    }

    /// A stale read does not end the wait, because its member may still be following a dead leader.
    pub fn ends_wait_for_service(&self, since: Millis) -> bool {
        match self.kind {
            EventKind::Wrote { .. } | EventKind::Holding => self.time > since,
            EventKind::Read { written } | EventKind::ReadPinned { written } => written > since,
            EventKind::Died { .. } | EventKind::GaveUp => true,
            _ => false,
        }
    }

    fn is_read(&self) -> bool {
        matches!(self.kind, EventKind::Read { .. })
    }

    fn written_epoch(&self) -> Option<u64> {
        if let EventKind::Wrote { epoch } = self.kind { Some(epoch) } else { None }
    }
}

#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct Outcome {
    /// The longest time in which no client completed a write.
    pub outage: Millis,
    /// The longest time in which no client completed a read.
    pub read_outage: Millis,
    /// The longest time in which one of the read-only clients, which stay with one member, completed no read.
    pub read_only_outage: Millis,
    /// The longest time for which a client was connected although another client had taken its lock.
    pub two_holders: Millis,
    /// The longest time from a client's death until another client had taken its lock.
    pub lock_release: Millis,
    /// The longest time from a client's first attempt to reconnect until it had a session. This excludes the
    /// random pause of up to a second that the client makes before that attempt.
    pub resume: Option<Millis>,
    pub failed: usize,
    pub disconnects: usize,
    /// The sessions from before the faults that live clients have lost. How many replacements a client loses depends
    /// on how soon it gets them, so those do not count.
    pub expired: usize,
    /// The locks that idle Curator clients have given up.
    pub idle_locks_lost: usize,
    pub lost_writes: usize,
    /// How far the epoch of the writes has advanced.
    pub elections: u64,
    pub snapshots: u64,
    /// The number of members that exited although no fault killed them.
    pub exited: usize,
    /// Whether every client was served again after the faults had ended.
    pub has_recovered: bool,
}

impl Outcome {
    /// Computes the figures that follow from the events within `window`.
    pub fn of(events: &[Event], window: &Range<Millis>) -> Outcome {
        let within = || events.iter().filter(|event| window.contains(&event.time));
        let of_kind = |kind| within().filter(move |event| event.kind == kind);
        let epoch_at = |time| {
            events
                .iter()
                .filter(|event| event.time < time)
                .filter_map(Event::written_epoch)
                .max()
                .unwrap_or(0)
        };
        Outcome {
            outage: longest_gap(within().filter(|event| event.written_epoch().is_some()), window),
            read_outage: longest_gap(
                within().filter(|event| event.is_read() && !is_released_by_close(event, events)),
                window,
            ),
            read_only_outage: longest_pinned_gap(events, window),
            two_holders: locks::longest_overlap(events, window.end),
            lock_release: locks::longest_release(events, window.end),
            resume: longest_resume(within(), window.end),
            failed: of_kind(EventKind::Failed).count(),
            // The client reports a state only when it changes, so failed attempts do not count again.
            disconnects: of_kind(EventKind::Disconnected).count(),
            expired: of_kind(EventKind::Expired).map(|event| &event.session).collect::<BTreeSet<_>>().len(),
            idle_locks_lost: of_kind(EventKind::GaveUp).count(),
            lost_writes: events.iter().filter(|event| event.kind == EventKind::LostWrite).count(),
            elections: epoch_at(window.end) - epoch_at(window.start),
            ..Outcome::default()
        }
    }
}

/// A member without a lease holds its replies back, but sends them when it closes the connection. Such a reply does
/// not interrupt an outage.
fn is_released_by_close(read: &Event, events: &[Event]) -> bool {
    let own = || events.iter().filter(|event| event.session == read.session);
    own().any(|event| event.kind == EventKind::Disconnected && (event.time - read.time).abs() <= CLOSE_DELAY)
        && !own()
            .any(|event| event.is_read() && (read.time - READER_SILENCE..read.time).contains(&event.time))
}

fn longest_gap<'a>(events: impl Iterator<Item = &'a Event>, window: &Range<Millis>) -> Millis {
    let mut times = vec![window.start];
    times.extend(events.map(|event| event.time));
    times.push(window.end);
    times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or(0)
}

fn longest_pinned_gap(events: &[Event], window: &Range<Millis>) -> Millis {
    let mut reads: BTreeMap<&str, Vec<&Event>> = BTreeMap::new();
    for event in events.iter().filter(|event| matches!(event.kind, EventKind::ReadPinned { .. })) {
        reads.entry(&event.session).or_default().extend(window.contains(&event.time).then_some(event));
    }
    reads.into_values().map(|reads| longest_gap(reads.into_iter(), window)).max().unwrap_or(0)
}

fn longest_resume<'a>(events: impl Iterator<Item = &'a Event>, end: Millis) -> Option<Millis> {
    let mut dialing_since = BTreeMap::new();
    let mut durations = Vec::new();
    for event in events {
        if event.kind == EventKind::Dialing {
            dialing_since.entry(&event.session).or_insert(event.time);
        } else if event.kind == EventKind::Connected {
            durations.extend(dialing_since.remove(&event.session).map(|since| event.time - since));
        }
    }
    durations.into_iter().chain(dialing_since.into_values().map(|since| end - since)).max()
}

mod tests {
    use super::*;

    /// Measures from second 1 to second 9. Each line begins with its second.
    fn outcome(lines: &[&str]) -> Outcome {
        let parse = |line: &&str| Event::parse(&format!("1970-01-01T00:00:0{}", line.replacen(' ', "Z ", 1)));
        Outcome::of(&lines.iter().map(parse).collect::<Result<Vec<_>>>().unwrap(), &(1000..9000))
    }

    #[test]
    fn only_a_write_ends_an_outage() {
        let outcome = outcome(&["0 a Wrote 1", "2 a Wrote 1", "3 b Read 0", "4 a Failed -", "7 c Wrote 3"]);
        assert_eq!((outcome.outage, outcome.failed, outcome.elections), (5000, 1, 2));
    }

    #[test]
    fn an_unfinished_outage_or_resume_lasts_until_the_end() {
        let outcome = outcome(&["0 a Wrote 1", "2 a Disconnected -", "3 a Dialing -"]);
        assert_eq!((outcome.outage, outcome.resume, outcome.disconnects), (8000, Some(6000), 1));
    }

    #[test]
    fn a_held_reply_that_arrives_with_the_close_does_not_split_an_outage() {
        assert_eq!(outcome(&["1 a Read 0", "5 a Read 0", "5.1 a Disconnected -"]).read_outage, 8000);
        assert_eq!(outcome(&["1 a Read 0", "5 a Read 0", "5.1 b Disconnected -"]).read_outage, 4000);
        assert_eq!(outcome(&["4 a Read 0", "5 a Read 0", "5.1 a Disconnected -"]).read_outage, 4000);
    }

    #[test]
    fn replacement_sessions_do_not_count_as_expired() {
        assert_eq!(
            outcome(&["2 a Expired -", "3 a SyncConnected -", "5 a Expired -", "6 b Expired -"]).expired,
            2
        );
    }

    #[test]
    fn each_read_only_client_has_its_own_outage() {
        assert_eq!(outcome(&["0 a ReadPinned 0", "5 b ReadPinned 0"]).read_only_outage, 8000);
    }

    #[test]
    fn a_lock_has_two_holders_only_while_the_first_is_connected() {
        let overlap = |lines: &[&str]| outcome(&[&["0 a Locked 7"], lines].concat()).two_holders;
        assert_eq!(overlap(&["2 b Took 7", "5 a Disconnected -"]), 3000);
        assert_eq!(overlap(&["2 a Disconnected -", "3 b Took 7", "7 a SyncConnected -"]), 2000);
        assert_eq!(overlap(&["2 a Disconnected -", "3 b Took 7", "4 a Expired -", "5 a SyncConnected -"]), 0);
        assert_eq!(overlap(&["2 a Died 7", "3 b Took 7"]), 0);
    }

    #[test]
    fn a_dead_clients_lock_is_held_until_another_client_takes_it() {
        assert_eq!(outcome(&["2 a Died 7", "5 b Took 7"]).lock_release, 3000);
        assert_eq!(outcome(&["2 a Died 7", "5 b Took 8"]).lock_release, 7000);
    }

    #[test]
    fn a_lock_that_curator_gives_up_is_lost_and_has_one_holder() {
        let outcome = outcome(&["0 a Locked 7", "2 a SUSPENDED -", "3 b Took 7", "4 a LOST -"]);
        assert_eq!((outcome.idle_locks_lost, outcome.two_holders, outcome.expired), (1, 0, 0));
    }

    #[test]
    fn a_resume_includes_failed_attempts() {
        assert_eq!(outcome(&["2 a Dialing -", "4 a Dialing -", "5 a SyncConnected -"]).resume, Some(3000));
    }
}
