//! Reduces the clients' events to the figures that are compared.

use std::collections::BTreeMap;
use std::ops::Range;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::Result;
use crate::fault::Millis;

/// Returns the wall-clock time, which the clients' events and the members' logs also use.
pub fn now() -> Millis {
    Timestamp::now().as_millisecond()
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum EventKind {
    Wrote { epoch: u64 },
    Read,
    Failed,
    Dialing,
    Connected,
    Disconnected,
    Expired,
    Other,
}

pub struct Event {
    pub time: Millis,
    pub session: String,
    kind: EventKind,
}

impl Event {
    pub fn parse(line: &str) -> Result<Event> {
        let [time, session, kind, detail] = line.split_whitespace().collect::<Vec<_>>()[..] else {
            return Err(format!("malformed event: {line}").into());
        };
        let kind = match kind {
            "Wrote" => EventKind::Wrote { epoch: detail.parse()? },
            "Read" => EventKind::Read,
            "Failed" => EventKind::Failed,
            "Dialing" => EventKind::Dialing,
            "SyncConnected" => EventKind::Connected,
            "Disconnected" => EventKind::Disconnected,
            // The application loses its session in both cases.
            "Expired" | "AuthFailed" => EventKind::Expired,
            _ => EventKind::Other,
        };
        Ok(Event { time: time.parse::<Timestamp>()?.as_millisecond(), session: session.to_owned(), kind })
    }

    pub fn is_success(&self) -> bool {
        matches!(self.kind, EventKind::Wrote { .. } | EventKind::Read)
    }

    fn written_epoch(&self) -> Option<u64> {
        if let EventKind::Wrote { epoch } = self.kind { Some(epoch) } else { None }
    }
}

#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct Outcome {
    /// The longest time in which no client completed a write.
    pub outage: Millis,
    /// The longest time in which no client completed a read. It is not judged, because ZooKeeper answers
    /// reads on a member that is cut off, and Oxkeeper deliberately does not.
    pub read_outage: Millis,
    /// The longest time from a client's first attempt to reconnect until it had a session. This excludes the
    /// random pause of up to a second that the client makes before that attempt.
    pub resume: Option<Millis>,
    pub failed: usize,
    pub disconnects: usize,
    pub expired: usize,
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
            read_outage: longest_gap(of_kind(EventKind::Read), window),
            resume: longest_resume(within(), window.end),
            failed: of_kind(EventKind::Failed).count(),
            // The client reports a state only when it changes, so failed attempts do not count again.
            disconnects: of_kind(EventKind::Disconnected).count(),
            expired: of_kind(EventKind::Expired).count(),
            elections: epoch_at(window.end) - epoch_at(window.start),
            ..Outcome::default()
        }
    }
}

fn longest_gap<'a>(events: impl Iterator<Item = &'a Event>, window: &Range<Millis>) -> Millis {
    let mut times = vec![window.start];
    times.extend(events.map(|event| event.time));
    times.push(window.end);
    times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or(0)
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
    fn a_resume_includes_failed_attempts() {
        assert_eq!(outcome(&["2 a Dialing -", "4 a Dialing -", "5 a SyncConnected -"]).resume, Some(3000));
    }
}
